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

// This file has State, and moves it between memory and its records: Load builds it from the
// records, and Settle writes the changes back.

// These are the keys, and the prefixes of keys, that several files use. docs/develop/format.md
// lists all keys.
const (
	countersKey        = "m" // the counters of the whole farm
	liveTaskPrefix     = "q/"
	finishedTaskPrefix = "t/"
	openJobPrefix      = "j/"
	finishedJobPrefix  = "h/"
	itemPrefix         = "i/" // the items of namespaces
	undoPrefix         = "u/" // the values that a version of a namespace has replaced
	chunkPrefix        = "p/" // the chunks that are stored in records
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
	fullReason  string                                        // reason why the disks allow no new work, or ""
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
	// pulledTasks has the first task of each namespace queue in which a call with a waiting client
	// stands further back. See updatePulled.
	pulledTasks map[*record.Namespace]*record.Task
	// Pipelines lets a node read the links between jobs.
	Pipelines PipelineQueries
	// Cache tells a node whether the state may be able to make room for new files.
	Cache interface{ HasCachedFiles() bool }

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
	// seriesToExtend has the namespaces whose running transactions may be followed by further ones
	// on the same worker.
	seriesToExtend []*record.Namespace
	toCancel       []*record.Task // queued tasks that must end as cancelled
	jobsToSweep    []*record.Job  // jobs that may have to cancel tasks

	// Work that can take several log entries.

	entryWork      record.WorkBudgetUse  // what the current entry has used of its work budgets
	pending        active.PendingChanges // what later entries must do
	jobsToContinue map[string]bool       // IDs of the jobs that have work left for continueJobs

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

// moment returns the facts about the whole farm that the rules of components and records need.
func (s *State) moment() record.Moment {
	return record.Moment{Level: s.Level, Now: s.Clock, Today: s.Today(), Cluster: s.cluster, Paused: s.pause.on}
}

// Load builds the state from its records. Errors: *VersionError or wire.ErrCorrupt, wrapped
// with the key of the record.
func Load(rec record.Records) (*State, error) {
	s := emptyState(rec)
	// load and each do nothing after the first error, which stays in err.
	var err error
	load := func(part func() error) {
		if err == nil {
			err = part()
		}
	}
	each := func(prefix string, fn func([]byte) error) {
		if err != nil {
			return
		}
		rec.Scan(prefix, "", func(key string, value []byte) bool {
			if problem := fn(value); problem != nil {
				err = fmt.Errorf("record %q: %w", key, problem)
			}
			return err == nil
		})
	}
	if b := rec.Get(countersKey); b != nil {
		if err = s.decodeCounters(b); err != nil {
			return nil, fmt.Errorf("record %q: %w", countersKey, err)
		}
	}
	s.placement.SetTime(s.Clock)
	if err = s.pending.Load(); err != nil {
		return nil, err
	}
	if s.fullReason, err = loadFullReason(rec); err != nil {
		return nil, fmt.Errorf("record %q: %w", fullKey, err)
	}
	if err = s.health.LoadWorks(); err != nil {
		return nil, err
	}
	// Each release writes this mark when it founds a farm.
	if s.cluster != "" && rec.Get(pagesMarkKey) == nil {
		return nil, errors.New("an unreleased build of farm founded this farm, and no release can read its data")
	}
	if err = s.access.Load(); err != nil {
		return nil, err
	}
	if err = s.retention.LoadList(); err != nil {
		return nil, err
	}
	// The components come before the live tasks, which refer to them.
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
	each(liveTaskPrefix, func(b []byte) error {
		task, problem := record.DecodeTask(b)
		if problem == nil {
			task.CloneBuffers() // copies its bytes out of the record
			live = append(live, task)
		}
		return problem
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
	placer := placement.New(active.QueueRecords(rec))
	blobStore := blobs.New(rec)
	s := &State{
		rec:            rec,
		pending:        active.NewPendingChanges(rec),
		uniqueKeys:     active.NewUniqueKeys(rec),
		blobs:          blobStore,
		namespaces:     namespaces.New(rec, blobStore.Chunks),
		access:         access.New(rec),
		schedules:      active.NewSchedules(rec),
		deployments:    active.NewDeployments(rec),
		otherTimers:    active.NewOtherTimers(),
		messages:       active.NewMessages(),
		dependencies:   active.NewDependencies(),
		blocked:        active.NewBlockedTasks(),
		unfinished:     active.NewUnfinishedTasks(rec),
		workers:        workers.NewList(rec, placer),
		queues:         active.NewQueues(rec, placer),
		placement:      placer,
		pulledTasks:    map[*record.Namespace]*record.Task{},
		tasks:          active.NewTasks(rec),
		live:           active.NewOrderedTasks(),
		jobs:           active.NewJobs(rec),
		memory:         active.NewMemoryBudget(rec),
		removals:       active.NewRemovals(rec),
		jobsToContinue: map[string]bool{},
	}
	// These components keep pointers to other fields of the state.
	s.health = workers.NewHealth(&s.workers, &s.Level)
	s.checkpoints = blobs.NewCheckpoints(rec, &s.blobs.Files)
	s.steps = loops.NewStore(rec, &s.blobs.Files)
	s.deferredTasks = loops.NewDeferredTasks(&s.steps, s.tasks, &s.namespaces)
	s.pipelines = active.NewPipelines(rec, s.tasks, &s.jobs)
	s.Pipelines, s.Cache = &s.pipelines, &s.retention
	liveWork := active.NewLiveWork(s.tasks, &s.live, &s.dependencies, &s.jobs, &s.pipelines)
	s.retention = retention.New(rec, liveWork, &s.steps, &s.deployments, &s.blobs, &s.checkpoints)
	s.gate = loops.NewGroupGate(&s.steps, &s.namespaces, &s.deferredTasks, &s.blocked, &s.live)
	s.homeWorkers = loops.NewWorkingCopyHomes(&s.steps, &s.workers, placer, &s.namespaces, s.tasks, &s.fullReason)
	s.slotReservations = loops.NewSlotReservations(&s.homeWorkers, placer, &s.access.Tokens, &s.health, &s.deployments, &s.counters)
	s.cutter = loops.NewRoundCutter(&s.homeWorkers, &s.live, &s.checkpoints, &s.counters)
	s.receipts = receipts.New(rec, receipts.Parts{
		Tasks: s.tasks, Steps: &s.steps, Retention: &s.retention, Namespaces: &s.namespaces,
		Live: &s.live, Deployments: &s.deployments, Budget: &s.memory, Gate: &s.gate,
		Counters: &s.counters, Blobs: &s.blobs, Access: &s.access,
	})
	s.Level = record.FirstLevel
	return s
}

// loadLive puts the decoded live tasks into their lists and queues.
func (s *State) loadLive(live []*record.Task) error {
	slices.SortFunc(live, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	for _, task := range live {
		if err := s.loadTask(task.In(s.rec)); err != nil {
			return fmt.Errorf("record %q: %w", liveTaskPrefix+task.ID, err)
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
	s.loadJobsToContinue()
	s.memory.LoadTasks(live, s.Level)
	return nil
}

// loadTask puts a live task where its record says that it waits or runs.
func (s *State) loadTask(task *record.Task) error {
	if s.steps.StepOf(task) != nil {
		s.steps.CountLive(task, 1)
	} else if task.Link() != nil {
		return fmt.Errorf("belongs to unknown step %q", task.Link().ID)
	}
	task.Stored = true
	s.tasks.Add(task)
	s.live.Add(task)
	s.dependencies.Add(task, 1)
	s.otherTimers.Add(task)
	s.registerCall(task)
	s.joinPlacement(task)
	ns := s.namespaces.Get(task.Home())
	if task.State == record.Running { // book its attempt again
		worker := s.workers.Get(task.Worker)
		if worker == nil || worker.Incarnation != task.Incarnation {
			return fmt.Errorf("runs on unknown worker %q", task.Worker)
		}
		// shared means that the attempt uses the slot of an earlier task. The tasks are loaded by
		// their Order, so the earlier ones are in their namespace queues already.
		shared := ns != nil && ns.Running > 0
		if task.InAdvance() {
			first := s.Head(task.Options.Imports()[0].Name)
			shared = first != nil && first.State == record.Running
		}
		s.placement.LoadBooking(s.workers.Attach(task, worker, shared, s.Level))
		if ns != nil {
			ns.Running++
		}
		if err := s.loadSecond(task); err != nil {
			return err
		}
	}
	s.deadlines.Add(task)

	// Put the task into the list or queue in which it waits.
	switch {
	case task.Home() != "" && ns == nil:
		return fmt.Errorf("belongs to unknown namespace %q", task.Namespace)
	case task.Blocked():
		s.blocked.Add(task)
		if task.NotBefore > s.delayClock() { // its wait has a time limit
			s.delayed.Add(task)
		}
	case task.IsBuffered():
		s.bufferMessage(s.steps.StepOf(task), task)
	case task.IsDeferredTask():
		task.Awaiting = true
		s.namespaces.CountAwaiting(task, 1)
		s.deferredTasks.Insert(task)
	case task.Awaits() != nil:
		s.startWaiting(task)
	// A task in its backoff stays in its namespace queue, so only other delays come here.
	case task.NotBefore > s.delayClock() && (ns == nil || !task.InBackoff(s.delayClock())):
		s.delay(task)
	case task.IsTransaction():
		return s.loadPlaces(task)
	case ns == nil && task.State == record.Queued:
		s.addCandidate(task)
	case ns != nil:
		ns.Insert(task)
	}
	return nil
}

// loadPlaces adds a transaction to its namespace queues while the state is loaded.
func (s *State) loadPlaces(task *record.Task) error {
	task.Stranded = task.ShouldBeStranded(s.Level)
	if task.Stranded {
		return nil
	}
	for _, name := range task.PlaceNames() {
		ns := s.namespaces.Get(name)
		if ns == nil {
			return fmt.Errorf("has a place in unknown namespace %q", name)
		}
		ns.Insert(task)
		task.Places = append(task.Places, ns)
	}
	if task.State == record.Queued && task.Standing().Claims() { // it holds a reserved share of its limits
		s.placement.Claim(&task.Placing)
	}
	if len(task.Places) == 0 {
		s.enqueueIfFirst(task)
	}
	return nil
}

// loadCandidates lets the first task of each namespace queue go on. All live tasks must be in their
// queues.
func (s *State) loadCandidates(live []*record.Task) {
	for _, task := range live {
		isFirstTransaction := task.State == record.Queued && len(task.Places) > 0 && task.BehindIn() == nil
		switch {
		// The transaction must take a claim on its limits or step aside, and only a log entry may
		// do that.
		case isFirstTransaction && s.Level >= since.WorkBudgets && task.NeedsClaim(s.Level):
			s.pending.Turns = append(s.pending.Turns, task)
		case isFirstTransaction:
			s.enqueueIfFirst(task)
		case task.State == record.Queued && s.Head(task.Home()) == task:
			s.enqueueNamespace(s.namespaces.Get(task.Namespace))
		case s.Head(task.Home()) == task: // it runs
			s.updatePulled(s.namespaces.Get(task.Namespace))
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

// touch marks a live task as changed, so that the memory budget counts it again and Settle writes
// it.
func (s *State) touch(task *record.Task) {
	s.memory.Touch(task)
	if !task.Dirty {
		task.Dirty = true
		s.dirtyTasks = append(s.dirtyTasks, task)
	}
}

// Settle writes all changed objects to the records. The final content of the records does not
// depend on how often Settle is called.
func (s *State) Settle() {
	for _, task := range s.dirtyTasks {
		task.Dirty = false
		if !task.State.Final() {
			s.rec.Put(liveTaskPrefix+task.ID, s.encoder.record(task))
			task.Stored = true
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
	s.rec.Put(countersKey, s.encodeCounters())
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
func (s *State) UnsettledTasks(skip int, fn func(prefix, id string, size int)) (changed, limit int) {
	for _, task := range s.dirtyTasks[skip:] {
		if !task.State.Final() {
			fn(liveTaskPrefix, task.ID, int(task.Counted))
		}
	}
	return len(s.dirtyTasks), int(s.memory.TaskBytes())
}

// taskEncoder encodes tasks. Several records share one allocation, to save time.
type taskEncoder struct{ buffer []byte }

const (
	taskBufferBytes  = 64 << 10
	usualRecordBytes = 1 << 10 // most records without their body and outcome are smaller
)

// record encodes a task. The result has no spare capacity.
func (e *taskEncoder) record(task *record.Task) []byte {
	need := len(task.Body) + len(task.Outcome) + usualRecordBytes
	switch {
	case need > taskBufferBytes/8: // a large record gets an allocation of its own
		return task.Append(make([]byte, 0, need))
	case cap(e.buffer)-len(e.buffer) < need:
		e.buffer = make([]byte, 0, taskBufferBytes)
	}
	start, capacity := len(e.buffer), cap(e.buffer)
	b := task.Append(e.buffer)
	if cap(b) != capacity { // the record did not fit, and append allocated a new array
		return bytes.Clone(b[start:])
	}
	e.buffer = b
	return b[start:len(b):len(b)]
}

// storedNumbers returns the numbers in the record of the counters, in their order.
func (s *State) storedNumbers() []*uint64 {
	first, next, listBytes := s.retention.ListCounters() // of the list of finished tasks
	return []*uint64{&s.Level, &s.Order, &s.assignments, &s.Epoch, first, next, listBytes,
		&s.ended.succeeded, &s.ended.failed, &s.ended.cancelled}
}

// shiftedVersion is the format of the record of the counters if the calendar differs from log time.
const shiftedVersion = 2

func (s *State) encodeCounters() []byte {
	b := []byte{record.RecordVersion}
	if s.Shift != 0 {
		b = wire.AppendInt([]byte{shiftedVersion}, s.Shift)
	}
	b = wire.AppendInt(b, s.Clock)
	for _, n := range s.storedNumbers() {
		b = wire.AppendUint(b, *n)
	}
	return wire.AppendString(b, s.cluster)
}

func (s *State) decodeCounters(b []byte) error {
	r := wire.NewReader(b)
	switch v := r.Byte(); v {
	case record.RecordVersion: // no shift
	case shiftedVersion:
		s.Shift = r.Int()
	default:
		return &record.VersionError{What: "state record", Got: v, Want: shiftedVersion}
	}
	s.Clock = r.Int()
	for _, n := range s.storedNumbers() {
		*n = r.Uint()
	}
	s.cluster = r.String()
	if s.Level > record.NewestLevel {
		return record.LevelError(s.Level)
	}
	return r.Done()
}
