package scheduler

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/receipts"
	"farm/scheduler/internal/retention"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// State is the replicated state of a farm. It is not safe for concurrent use. The package
// documentation shows its layers, and [record.TaskState] explains how tasks move through it.
type State struct {
	rec record.Records

	// The whole farm.

	counters
	assignments uint64                                        // number of attempts that workers have got
	ended       struct{ succeeded, failed, cancelled uint64 } // tasks, since the farm was founded
	cluster     string                                        // ID of the farm
	full        string                                        // reason why the disks allow no new work, or ""
	pause       farmPause                                     // a restored farm can begin paused
	memory      active.MemoryBudget

	// Live tasks, and the lists in which they wait.

	tasks        active.Tasks        // by ID
	live         active.OrderedTasks // the same tasks by Task.Order
	dependencies active.Dependencies // tasks that wait for other tasks
	delayed      active.DelayedTasks // tasks that wait for a time
	blocked      active.BlockedTasks // tasks that wait for a change of a namespace
	deadlines    active.Deadlines
	messages     active.Messages    // messages and timers of methods, by namespace
	otherTimers  active.OtherTimers // timers of cells and clients, by namespace
	uniqueKeys   active.UniqueKeys
	queues       active.Queues
	placement    *placement.Placement // tasks that can start, and the capacity of workers

	// Jobs, schedules and deployments.

	jobs           active.Jobs
	pipelines      active.Pipelines
	unfinished     active.UnfinishedTasks // tasks that a retry of their job must handle
	removals       active.Removals        // removed jobs of which tasks may remain
	secondAttempts int                    // number of stragglers that run twice
	schedules      active.Schedules
	deployments    active.Deployments
	// pulled has the task of each namespace that takes the turn of a waiting call behind it.
	pulled map[*record.Namespace]*record.Task
	// Pipelines lets a node read the links between jobs.
	Pipelines PipelineQueries

	// Steps and loops.

	steps            loops.Store
	deferredTasks    loops.DeferredTasks    // tasks that wait for buffered messages or a store
	homeWorkers      loops.WorkingCopyHomes // workers that have uncommitted state
	slotReservations loops.SlotReservations // slots that loops keep between their tasks
	cutter           loops.RoundCutter      // rounds that stopping loops give up
	gate             loops.GroupGate        // other work in the namespaces of running loops

	// The other components.

	workers     workers.List
	health      workers.Health
	access      access.Control
	blobs       blobs.Store
	checkpoints blobs.Checkpoints
	namespaces  namespaces.Store
	retention   retention.Store
	receipts    receipts.Book

	// Work that assignReady does before the command ends.

	workerless []*record.Namespace // namespaces whose first task needs no worker
	commits    []*record.Task      // tasks of the kind Commit that are first in their queues
	heldBack   []*record.Task      // transactions that are first, but that a limit holds back
	// extensible has the namespaces whose running transactions may be followed by further ones on
	// the same worker.
	extensible []*record.Namespace
	cancelled  []*record.Task // tasks that were revoked while they were being cancelled
	stopping   []*record.Job  // jobs that may have to cancel tasks

	// Work that can take several log entries.

	entry   record.WorkBudgetUse  // what the current entry has done
	pending active.PendingChanges // what later entries must do
	folding map[string]bool       // jobs whose fold, cancellation or digest foldMore must continue

	// What the caller collects with Effects and Settle.

	effects      []record.Effect
	effectsTaken int            // number of effects that the last call of Effects has returned
	dirtyTasks   []*record.Task // tasks that have changed since the last Settle
	encoder      taskEncoder

	fullBackoffs bool // set by KeepFullBackoffs, for tests

	// DueTask is the ID of the task whose start time or deadline the clock is applying. It is empty
	// between commands, unless a panic has interrupted that work.
	DueTask string
}

// counters lets State embed the counters without exporting them as a whole.
type counters = record.Counters

func (s *State) moment() record.Moment {
	return record.Moment{Level: s.Level, Now: s.Clock, Today: s.Today(), Cluster: s.cluster, Paused: s.pause.on}
}

// Load builds the state from its records. Errors: *VersionError or wire.ErrCorrupt, wrapped
// with the key of the record.
func Load(rec record.Records) (*State, error) {
	s := emptyState(rec)
	var err error
	load := func(part func() error) {
		if err == nil {
			err = part()
		}
	}
	each := func(prefix string, fn func([]byte) error) { // like load, for each record with a prefix
		if err != nil {
			return
		}
		rec.Scan(prefix, "", func(key string, value []byte) bool {
			if e := fn(value); e != nil {
				err = fmt.Errorf("record %q: %w", key, e)
			}
			return err == nil
		})
	}
	if b := rec.Get("m"); b != nil { // the counters of the whole farm
		if err = s.decodeCounters(b); err != nil {
			return nil, fmt.Errorf("record \"m\": %w", err)
		}
	}
	s.placement.SetTime(s.Clock)
	if err = s.pending.Load(); err != nil {
		return nil, err
	}
	if err = s.loadFull(); err != nil {
		return nil, fmt.Errorf("record %q: %w", fullKey, err)
	}
	if err = s.health.LoadWorks(); err != nil {
		return nil, err
	}
	if s.cluster != "" && rec.Get(pagesMark) == nil {
		return nil, errors.New("an unreleased build of farm founded this farm, and no release can read its data")
	}
	if err = s.access.Load(); err != nil {
		return nil, err
	}
	if err = s.retention.LoadList(); err != nil {
		return nil, err
	}
	each(pauseKey, s.pause.load)
	load(s.memory.Load)
	load(func() error { return s.access.Tokens.Load(s.Clock) })
	load(s.queues.Load)
	load(s.workers.Load)
	s.access.Tokens.UpdateBars(s.workers.All())
	s.workers.Loaded(s.Level)
	load(s.health.Load)
	s.namespaces.Load(each)
	s.receipts.LoadAdoption(each)
	s.steps.Load(each)
	load(s.jobs.Load)
	load(s.pipelines.Load)
	load(s.removals.Load)
	load(s.blobs.Load)
	s.retention.Load(each)
	load(s.checkpoints.Load)
	load(s.schedules.Load)
	load(s.deployments.Load)
	load(s.jobs.LoadWaitingResults)
	load(s.pending.LoadEvents)
	var live []*record.Task
	each("q/", func(b []byte) error { // the live tasks
		t, e := record.DecodeTask(b)
		if e == nil {
			t.LeaveRecord()
			live = append(live, t)
		}
		return e
	})
	if err = cmp.Or(err, s.receipts.Load()); err != nil {
		return nil, err
	}
	if err := s.loadLive(live); err != nil {
		return nil, err
	}
	if err := s.loadTotals(); err != nil {
		return nil, err
	}
	return s, nil
}

// emptyState returns a state that has loaded none of its records.
func emptyState(rec record.Records) *State {
	p := placement.New(active.QueueRecords(rec))
	store := blobs.New(rec)
	s := &State{
		rec:          rec,
		pending:      active.NewPendingChanges(rec),
		uniqueKeys:   active.NewUniqueKeys(rec),
		blobs:        store,
		namespaces:   namespaces.New(rec, store.Chunks),
		access:       access.New(rec),
		schedules:    active.NewSchedules(rec),
		deployments:  active.NewDeployments(rec),
		otherTimers:  active.NewOtherTimers(),
		messages:     active.NewMessages(),
		dependencies: active.NewDependencies(),
		blocked:      active.NewBlockedTasks(),
		unfinished:   active.NewUnfinishedTasks(rec),
		workers:      workers.NewList(rec, p),
		queues:       active.NewQueues(rec, p),
		placement:    p,
		pulled:       map[*record.Namespace]*record.Task{},
		tasks:        active.NewTasks(rec),
		live:         active.NewOrderedTasks(),
		jobs:         active.NewJobs(rec),
		memory:       active.NewMemoryBudget(rec),
		removals:     active.NewRemovals(rec),
		folding:      map[string]bool{},
	}
	s.health = workers.NewHealth(&s.workers, &s.Level)
	s.checkpoints = blobs.NewCheckpoints(rec, &s.blobs.Files)
	s.steps = loops.NewStore(rec, &s.blobs.Files)
	s.deferredTasks = loops.NewDeferredTasks(&s.steps, s.tasks, &s.namespaces)
	s.pipelines = active.NewPipelines(rec, s.tasks, &s.jobs)
	s.Pipelines = &s.pipelines
	live := active.NewLiveWork(s.tasks, &s.live, &s.dependencies, &s.jobs, &s.pipelines)
	s.retention = retention.New(rec, live, &s.steps, &s.deployments, &s.blobs, &s.checkpoints)
	s.gate = loops.NewGroupGate(&s.steps, &s.namespaces, &s.deferredTasks, &s.blocked, &s.live)
	s.homeWorkers = loops.NewWorkingCopyHomes(&s.steps, &s.workers, p, &s.namespaces, s.tasks, &s.full)
	s.slotReservations = loops.NewSlotReservations(&s.homeWorkers, p, &s.access.Tokens, &s.health, &s.deployments, &s.counters)
	s.cutter = loops.NewRoundCutter(&s.homeWorkers, &s.live, &s.checkpoints, &s.counters)
	s.receipts = receipts.New(rec, receipts.Parts{Tasks: s.tasks, Steps: &s.steps, Retention: &s.retention, Namespaces: &s.namespaces,
		Live: &s.live, Deployments: &s.deployments, Budget: &s.memory, Gate: &s.gate, Counters: &s.counters, Blobs: &s.blobs, Access: &s.access})
	s.Level = record.FirstLevel
	return s
}

// loadLive puts the decoded live tasks into their lists and queues.
func (s *State) loadLive(live []*record.Task) error {
	slices.SortFunc(live, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	for _, t := range live {
		if err := s.loadTask(t.In(s.rec)); err != nil {
			return fmt.Errorf("record %q: %w", "q/"+t.ID, err)
		}
	}
	s.loadCandidates(live)
	s.loadTurns()
	s.slotReservations.Loaded()
	s.namespaces.Loaded(s.Level)
	s.placement.Loaded()
	if s.Level >= since.ExactPlacement {
		s.placement.SetExact()
	}
	s.loadFolding()
	s.memory.LoadTasks(live, s.Level)
	return nil
}

// loadTask puts a live task where its record says that it waits or runs.
func (s *State) loadTask(t *record.Task) error {
	if s.steps.StepOf(t) != nil {
		s.steps.CountLive(t, 1)
	} else if t.Link() != nil {
		return fmt.Errorf("belongs to unknown step %q", t.Link().ID)
	}
	t.Stored = true
	s.tasks.Add(t)
	s.live.Add(t)
	s.dependencies.Add(t, 1)
	s.otherTimers.Add(t)
	s.beginCall(t)
	s.joinPlacement(t)
	n := s.namespaces.Get(t.Home())
	if t.State == record.Running {
		w := s.workers.Get(t.Worker)
		if w == nil || w.Incarnation != t.Incarnation {
			return fmt.Errorf("runs on unknown worker %q", t.Worker)
		}
		shared := n != nil && n.Running > 0 // it uses the slot of an earlier task
		if t.InAdvance() {                  // earlier transactions of its series are already in the namespace queues
			first := s.Head(t.Options.Imports()[0].Name)
			shared = first != nil && first.State == record.Running
		}
		s.placement.LoadBooking(s.workers.Attach(t, w, shared, s.Level))
		if n != nil {
			n.Running++
		}
		if err := s.loadSecond(t); err != nil {
			return err
		}
	}
	s.deadlines.Add(t)
	switch {
	case t.Home() != "" && n == nil:
		return fmt.Errorf("belongs to unknown namespace %q", t.Namespace)
	case t.Blocked():
		s.blocked.Add(t)
		if t.NotBefore > s.due() {
			s.delayed.Add(t)
		}
	case t.IsBuffered():
		s.bufferMessage(s.steps.StepOf(t), t)
	case t.IsDeferredTask():
		t.Awaiting = true
		s.namespaces.CountAwaiting(t, 1)
		s.deferredTasks.Insert(t)
	case t.Awaits() != nil:
		s.startWaiting(t)
	// A task in its backoff stays in its namespace queue, so only other delays come here.
	case t.NotBefore > s.due() && (n == nil || !t.InBackoff(s.due())):
		s.delay(t)
	case t.IsTransaction():
		return s.loadPlaces(t)
	case n == nil && t.State == record.Queued:
		s.addCandidate(t)
	case n != nil:
		n.Insert(t)
	}
	return nil
}

// loadPlaces adds a transaction to its namespace queues while the state is loaded.
func (s *State) loadPlaces(t *record.Task) error {
	t.Stranded = t.Strands(s.Level)
	if t.Stranded {
		return nil
	}
	for _, name := range t.PlaceNames() {
		n := s.namespaces.Get(name)
		if n == nil {
			return fmt.Errorf("has a place in unknown namespace %q", name)
		}
		n.Insert(t)
		t.Places = append(t.Places, n)
	}
	if t.State == record.Queued && t.Standing().Claims() { // it holds a reserved share of its limits
		s.placement.Claim(&t.Placing)
	}
	if len(t.Places) == 0 {
		s.enqueueIfFirst(t)
	}
	return nil
}

// loadCandidates queues the first tasks of the namespace queues, once these are complete.
func (s *State) loadCandidates(live []*record.Task) {
	for _, t := range live {
		isFirst := t.State == record.Queued && len(t.Places) > 0 && t.BehindIn() == nil
		switch {
		// The transaction must take a claim on its limits or step aside, and only a log entry may
		// do that.
		case isFirst && s.Level >= since.WorkBudgets && t.NeedsClaim(s.Level):
			s.pending.Turns = append(s.pending.Turns, t)
		case isFirst:
			s.enqueueIfFirst(t)
		case t.State == record.Queued && s.Head(t.Home()) == t:
			s.enqueueNamespace(s.namespaces.Get(t.Namespace))
		case s.Head(t.Home()) == t: // it runs
			s.updatePulled(s.namespaces.Get(t.Namespace))
		}
	}
}

// loadTotals loads the numbers of parked tasks and unique keys, the size of the files, and the
// first entries of the retention classes.
func (s *State) loadTotals() error {
	if err := s.retention.Loaded(); err != nil {
		return err
	}
	if err := s.uniqueKeys.Load(); err != nil {
		return fmt.Errorf("record \"U\": %w", err)
	}
	return s.blobs.Files.LoadTotals()
}

// touch marks a live task that the current command changes.
func (s *State) touch(t *record.Task) {
	s.memory.Touch(t)
	if !t.Dirty {
		t.Dirty = true
		s.dirtyTasks = append(s.dirtyTasks, t)
	}
}

// Settle writes all changed objects to the records. The final content of the records does not
// depend on how often Settle is called.
func (s *State) Settle() {
	for _, t := range s.dirtyTasks {
		t.Dirty = false
		if !t.State.Final() {
			s.rec.Put("q/"+t.ID, s.encoder.record(t))
			t.Stored = true
		}
	}
	s.namespaces.Settle()
	s.workers.Settle()
	s.steps.Settle()
	s.receipts.Settle()
	s.jobs.Settle()
	s.placement.Settle()
	s.retention.Settle()
	s.pending.Settle()
	s.dirtyTasks = active.Emptied(s.dirtyTasks)
	s.rec.Put("m", s.encodeCounters())
}

// Unsettled returns the number of objects that the next Settle writes.
func (s *State) Unsettled() int {
	return len(s.dirtyTasks) + s.steps.Unsettled() + s.namespaces.Unsettled() + s.jobs.Unsettled() + s.workers.Unsettled() +
		s.retention.Unsettled() + s.placement.Unsettled() + s.receipts.Unsettled()
}

// UnsettledTasks helps a node to estimate the memory of its next flush. The record of a live task
// is written only by Settle, so an estimate from the written records would miss a burst of
// submissions.
//
// UnsettledTasks calls fn for each live task that has changed since the last Settle, with the
// prefix and ID that form its key, and with its memory in bytes. changed is the number of all
// changed tasks, including the finished ones. Pass it as skip to the next call before a Settle: if
// one call returns 100 and five further tasks change, the next call visits only these five.
//
// A task that fn has counted can end before the flush. So the caller should cap its sum at limit,
// the memory of all live tasks.
func (s *State) UnsettledTasks(skip int, fn func(prefix, id string, bytes int)) (changed, limit int) {
	for _, t := range s.dirtyTasks[skip:] {
		if !t.State.Final() {
			fn("q/", t.ID, int(t.Counted))
		}
	}
	return len(s.dirtyTasks), int(s.memory.TaskBytes())
}

// taskEncoder encodes tasks. Several records share one allocation, to save time.
type taskEncoder struct{ buffer []byte }

const (
	taskBufferBytes  = 64 << 10
	usualRecordBytes = 1 << 10 // usual greatest size of a record without body and outcome, in bytes
)

// record encodes a task. The result has no spare capacity.
func (e *taskEncoder) record(t *record.Task) []byte {
	need := len(t.Body) + len(t.Outcome) + usualRecordBytes
	switch {
	case need > taskBufferBytes/8: // a large record gets an allocation of its own
		return t.Append(make([]byte, 0, need))
	case cap(e.buffer)-len(e.buffer) < need:
		e.buffer = make([]byte, 0, taskBufferBytes)
	}
	at, capacity := len(e.buffer), cap(e.buffer)
	b := t.Append(e.buffer)
	if cap(b) != capacity { // the record did not fit, and append allocated a new array
		return bytes.Clone(b[at:])
	}
	e.buffer = b
	return b[at:len(b):len(b)]
}

// numbers returns the numbers in the record "m", in their order.
func (s *State) numbers() []*uint64 {
	c := &s.counters
	first, next, bytes := s.retention.ListCounters() // of the list of finished tasks
	return []*uint64{&c.Level, &c.Order, &s.assignments, &c.Epoch, first, next, bytes,
		&s.ended.succeeded, &s.ended.failed, &s.ended.cancelled}
}

// shiftedVersion is the format of the record "m" if the calendar differs from log time.
const shiftedVersion = 2

func (s *State) encodeCounters() []byte {
	b := []byte{record.RecordVersion}
	if s.Shift != 0 {
		b = wire.AppendInt([]byte{shiftedVersion}, s.Shift)
	}
	b = wire.AppendInt(b, s.Clock)
	for _, n := range s.numbers() {
		b = wire.AppendUint(b, *n)
	}
	return wire.AppendString(b, s.cluster)
}

func (s *State) decodeCounters(b []byte) error {
	c := &s.counters
	r := wire.NewReader(b)
	switch v := r.Byte(); v {
	case record.RecordVersion: // no shift
	case shiftedVersion:
		c.Shift = r.Int()
	default:
		return &record.VersionError{What: "state record", Got: v, Want: shiftedVersion}
	}
	c.Clock = r.Int()
	for _, n := range s.numbers() {
		*n = r.Uint()
	}
	s.cluster = r.String()
	if c.Level > record.NewestLevel {
		return record.LevelError(c.Level)
	}
	return r.Done()
}
