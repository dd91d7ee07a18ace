package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/placement"
)

// Records is the durable part of the state: an ordered map. Neither side changes a value after
// passing it. Implementations need not be safe for concurrent use.
type Records interface {
	Get(key string) []byte // nil if the key is absent
	Put(key string, value []byte)
	Delete(key string) // does nothing if the key is absent
	// Scan calls fn in ascending order for the keys that begin with prefix and are not below
	// from, until fn returns false.
	Scan(prefix, from string, fn func(key string, value []byte) bool)
}

// recordVersion is the basic format of each record, stored in its first byte.
const recordVersion = 1

// VersionError is the error for data whose format or type this build does not know.
type VersionError struct {
	What      string
	Got, Want byte // Want is the newest known format
}

// Error implements error.
func (e *VersionError) Error() string {
	return fmt.Sprintf("%s has format %d, this farm knows up to %d: it was written by a newer farm", e.What, e.Got, e.Want)
}

// Limits of the state. Step refuses a command that exceeds one with the code Limit. It never
// removes accepted work because of a limit.
const (
	MaxLive           = 1_000_000 // tasks of one queue that are not final
	MaxLiveTotal      = 1_250_000 // tasks and changes of namespaces that are not final; see maxLive
	MaxNamespaceQueue = 100_000   // tasks of one namespace that are not final
	MaxNamespaces     = 1_000_000 // namespaces; see maxNamespaces
	MaxItems          = 100_000   // items of one namespace
	MaxItemKey        = 512       // bytes of an item's key
	MaxChangeBytes    = 1 << 20   // bytes of the keys and values that one task puts, without values in chunks
	MaxNamespaceBytes = 1 << 30   // bytes of the keys and values of a namespace, without its history
	MaxWholeBytes     = 32 << 20  // bytes of the keys and values of a namespace that are not in chunks
	MaxWorkers        = 6_000     // workers at the same time; see maxWorkers
	MaxSlots          = 4_096     // slots of one worker
	MaxJobs           = 10_000    // open jobs
	MaxFinished       = 1_000_000 // finished tasks and jobs of one class, see retention_outcome.go
	MaxFinishedBytes  = 4 << 30   // bytes of their records and large results
	Retention         = 7 * 24 * 3600 * second
	maxDelay          = 366 * 24 * 3600 * second // longest wait of a snoozed or blocked task
	second            = int64(1e9)
)

// counters is the record "m".
type counters struct {
	Level     uint64 // feature level, see RaiseLevel
	Clock     int64  // log time in unix nanoseconds, see calendar.go
	Shift     int64  // nanoseconds from log time to calendar time
	Order     uint64
	Seq       uint64 // number of assignments so far
	Epoch     uint64
	Succeeded uint64 // total since the farm was founded, like Failed and Cancelled
	Failed    uint64
	Cancelled uint64
}

// State is the replicated state of a farm. It is not safe for concurrent use. The package documentation
// lists its parts, and [TaskState] explains how tasks move through them.
type State struct {
	rec Records
	counters
	cluster string
	full    string // see Full
	pause   farmPause
	memory  memoryAccount

	blobs      blobStore
	namespaces namespaceStore
	access     accessControl
	retention  retentionStore
	ledgers    ledgers

	// Live tasks, and the places in which they wait.
	tasks        taskTable
	live         liveList // the same tasks by TaskRecord.Order
	dependencies dependencies
	delayed      delayedTasks
	blocked      blockedTasks
	deadlines    deadlineList
	otherTimers  otherTimers
	messages     messageList
	placement    *placement.Placement
	pulled       map[*NamespaceRecord]*TaskRecord // see deployment_turns.go

	secondAttempts int // tasks with two attempts, see task_second.go

	// Work that assignReady does before the command ends.
	workerless []*NamespaceRecord // namespaces whose first task needs no worker
	commits    []*TaskRecord      // tasks of the kind Commit that are first in their lines
	heldBack   []*TaskRecord      // transactions that are first in their lines, but that a limit holds back
	extensible []*NamespaceRecord // namespaces whose series may get more transactions
	cancelled  []*TaskRecord      // tasks that were revoked while they were being cancelled
	stopping   []*Job             // jobs that may have to cancel tasks, see sweep

	// Work that can take several log entries, see portion.go.
	entry   portionUse
	pending pendingChanges

	// Jobs.
	jobs       jobTable
	Pipelines  Pipelines
	unfinished unfinishedTasks
	removals   removalList
	unfolded   map[string]bool // finished tasks whose results wait to be folded in order
	folding    map[string]bool // jobs that can create more fold tasks, or cancel more tasks, with the next entry

	steps       stepStore
	holders     draftHolders
	footholds   footholds
	cutter      roundCutter
	latecomers  latecomers
	gate        groupGate
	workers     workerList
	health      workerHealth
	queues      queueList
	schedules   scheduleList
	deployments deploymentList
	uniqueKeys  uniqueKeys
	checkpoints checkpointList

	fullBackoffs bool // see KeepFullBackoffs

	// DueTask is the ID of the task whose start time or deadline the clock is applying. It is empty
	// between commands, unless a panic has interrupted that work.
	DueTask string

	effects      []Effect
	effectsTaken int // number of effects that the last call of Effects has returned
	encoder      taskEncoder

	dirtyTasks []*TaskRecord
}

// moment is the part of the state that the methods of its parts and records read besides their own data.
type moment struct {
	level   uint64
	now     int64 // log time
	today   int64 // calendar time
	cluster string
	paused  bool // nothing expires, see pause.go
}

func (s *State) moment() moment {
	return moment{level: s.Level, now: s.Clock, today: s.Today(), cluster: s.cluster, paused: s.pause.on}
}

// Load builds the state from its records. Errors: *VersionError or wire.ErrCorrupt, wrapped
// with the key of the record.
func Load(rec Records) (*State, error) {
	s := emptyState(rec)
	var err error
	each := func(prefix string, fn func([]byte) error) {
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
	if b := rec.Get("m"); b != nil {
		if err = s.decodeCounters(b); err != nil {
			return nil, fmt.Errorf("record \"m\": %w", err)
		}
	}
	s.placement.SetTime(s.Clock)
	if err = s.pending.load(rec.Get(pendingKey)); err != nil {
		return nil, fmt.Errorf("record %q: %w", pendingKey, err)
	}
	if err = s.loadFull(); err != nil {
		return nil, fmt.Errorf("record %q: %w", fullKey, err)
	}
	if err = s.health.loadWorks(); err != nil {
		return nil, fmt.Errorf("record %q: %w", asideWorksKey, err)
	}
	if s.cluster != "" && rec.Get(pagesMark) == nil {
		return nil, errors.New("an unreleased build of farm founded this farm, and no release can read its data")
	}
	if err = s.access.load(); err != nil {
		return nil, err
	}
	if err = s.retention.finished.load(); err != nil {
		return nil, fmt.Errorf("record %q: %w", outcomesKey, err)
	}
	each(pauseKey, s.pause.load)
	each(memoryKey, s.memory.load)
	each(heirPrefix, s.access.tokens.handOvers.load)
	each("T/", s.access.tokens.load)
	s.access.tokens.findNextExpiry(s.Clock)
	each("Q/", s.queues.loadQueue)
	each("K/", s.queues.loadKey)
	each(sharePrefix, s.queues.loadShare)
	each("w/", s.workers.load)
	each(standingPrefix, s.workers.loadOrder)
	s.access.tokens.equip(s.workers.list)
	each(unseenPrefix, s.workers.loadUnseen)
	s.workers.loaded(s.Level)
	each(doubtsPrefix, func(b []byte) error { return s.health.loadDoubts(b, &s.workers) })
	each(streaksPrefix, func(b []byte) error { return s.health.loadStreaks(b, &s.workers) })
	each("n/", s.namespaces.load)
	each(droppedKey, s.namespaces.loadDropped)
	each(trailPrefix, s.namespaces.loadTrail)
	each(adoptionKey, s.steps.adoption.load)
	each(openStepPrefix, s.steps.load)
	each(stepTotalsKey, s.steps.loadTotals)
	each(journalExpiryPrefix, s.steps.journals.loadExpiry)
	each("j/", s.loadJob)
	each(linkPrefix, s.Pipelines.load)
	each(removalPrefix, s.removals.load)
	each("l/", s.blobs.chunks.load)
	each(sparePrefix, s.blobs.files.loadSpare)
	each(expiredKey, s.retention.expired.load)
	each("k/", s.retention.kept.load)
	each(shelfPrefix, s.retention.shelves.load)
	each(checkpointPrefix, s.checkpoints.load)
	each("s/", s.schedules.load)
	each(deploymentPrefix, s.deployments.load)
	each("o/", func(b []byte) error { return loadFinishedSpan(b, s.unfolded) })
	for _, q := range []*eventQueue{&s.pending.ended, &s.pending.changed, &s.pending.cancelled, &s.pending.followed} {
		each(q.prefix, q.load)
	}
	var live []*TaskRecord
	each("q/", func(b []byte) error {
		t, e := decodeTask(b)
		if e == nil {
			t.leaveRecord()
			live = append(live, t)
		}
		return e
	})
	if err = cmp.Or(err, s.ledgers.Load()); err != nil {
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

// loadLive puts the decoded live tasks into their places.
func (s *State) loadLive(live []*TaskRecord) error {
	slices.SortFunc(live, func(a, b *TaskRecord) int { return cmp.Compare(a.Order, b.Order) })
	for _, t := range live {
		if err := s.loadTask(t.in(s.rec)); err != nil {
			return fmt.Errorf("record %q: %w", "q/"+t.ID, err)
		}
	}
	s.loadCandidates(live)
	s.loadTurns()
	s.footholds.loaded()
	s.namespaces.countLines()
	s.namespaces.adaptLarge(s.Level)
	s.placement.Loaded()
	if s.Level >= exactPlacement {
		s.placement.SetExact()
	}
	s.loadFolding()
	s.memory.backlogs.byDeployment = s.Level >= ownStocks
	for _, t := range live {
		s.memory.count(t)
		s.memory.waits.add(t)
	}
	return nil
}

// emptyState returns a state that has loaded none of its records.
func emptyState(rec Records) *State {
	p := placement.New(queueRecords{rec})
	blobs := newBlobStore(rec)
	s := &State{
		rec:          rec,
		pending:      newPendingChanges(rec),
		uniqueKeys:   uniqueKeys{rec: rec},
		blobs:        blobs,
		namespaces:   newNamespaceStore(rec, blobs.chunks),
		access:       newAccessControl(rec),
		checkpoints:  checkpointList{rec: rec, byTask: map[string][]*checkpoint{}},
		schedules:    scheduleList{rec: rec, byName: map[string]*Schedule{}},
		deployments:  deploymentList{rec: rec},
		steps:        stepStore{rec: rec, open: map[string]*stepRecord{}, members: map[string]*stepRecord{}, partsIn: map[string]int{}},
		latecomers:   newLatecomers(),
		otherTimers:  otherTimers{},
		messages:     messageList{},
		dependencies: newDependencies(),
		blocked:      newBlockedTasks(),
		unfinished:   unfinishedTasks{rec},
		workers:      workerList{rec: rec, placement: p, orders: map[string]standingOrder{}},
		health:       workerHealth{rec: rec, placement: p, byWorker: map[*Worker][]*doubt{}, streaks: map[*Worker][]*streak{}},
		queues:       queueList{p},
		placement:    p,
		pulled:       map[*NamespaceRecord]*TaskRecord{},
		tasks:        taskTable{rec: rec, byID: map[string]*TaskRecord{}},
		live:         liveList{folds: map[string]int{}, descendants: map[string]int{}, byAuthor: map[string]int{}},
		jobs:         jobTable{rec: rec, open: map[string]*Job{}},
		unfolded:     map[string]bool{},
		folding:      map[string]bool{},
	}
	s.health.machines = machines{workers: &s.workers, level: &s.Level, marks: map[uint64][]placement.Mark{}}
	s.checkpoints.files = &s.blobs.files
	s.steps.journals = journalStore{rec: rec, files: &s.blobs.files}
	s.memory.backlogs.byKey = map[ownerKey]*backlogOwner{}
	s.Pipelines = Pipelines{rec: rec, tasks: s.tasks, jobs: &s.jobs, holds: map[string]int{}}
	live := liveWork{tasks: s.tasks, jobs: &s.jobs, pipelines: &s.Pipelines, unfolded: s.unfolded, folds: s.live.folds,
		descendants: s.live.descendants, dependents: s.dependencies.count}
	s.retention = newRetentionStore(rec, live, &s.blobs, &s.checkpoints)
	s.retention.steps, s.retention.deployments = &s.steps, &s.deployments
	s.steps.steered = map[string]*stepRecord{}
	s.gate = groupGate{steps: &s.steps, namespaces: &s.namespaces, latecomers: &s.latecomers, blocked: &s.blocked, live: &s.live}
	s.holders = draftHolders{steps: &s.steps, workers: &s.workers, namespaces: &s.namespaces, tasks: s.tasks, full: &s.full}
	s.footholds = footholds{draftHolders: &s.holders, placement: p, tokens: &s.access.tokens, health: &s.health,
		deployments: &s.deployments, counters: &s.counters}
	s.cutter = roundCutter{draftHolders: &s.holders, live: &s.live, checkpoints: &s.checkpoints, counters: &s.counters}
	s.ledgers = ledgers{Store: ledger.NewStore(rec), rec: rec, tasks: s.tasks, steps: &s.steps, retention: &s.retention, namespaces: &s.namespaces,
		live: &s.live, deployments: &s.deployments, memory: &s.memory, gate: &s.gate, counters: &s.counters}
	s.Level = FirstLevel
	return s
}

// loadTotals loads the numbers of parked tasks and unique keys, the size of the files, and the first entries of the shelves.
func (s *State) loadTotals() (err error) {
	if err := s.retention.shelves.loaded(); err != nil {
		return err
	}
	if err := s.retention.parked.load(); err != nil {
		return fmt.Errorf("record \"P\": %w", err)
	}
	if err := s.uniqueKeys.load(); err != nil {
		return fmt.Errorf("record \"U\": %w", err)
	}
	if s.blobs.files.bytes, err = readNumber(s.rec.Get(fileBytesKey)); err != nil {
		return fmt.Errorf("record %q: %w", fileBytesKey, err)
	}
	if s.blobs.files.defaultBytes, err = readNumber(s.rec.Get(defaultBytesKey)); err != nil {
		return fmt.Errorf("record %q: %w", defaultBytesKey, err)
	}
	return nil
}

func (s *State) loadTask(t *TaskRecord) error {
	if s.steps.of(t) != nil {
		s.steps.count(t, 1)
	} else if t.link() != nil {
		return fmt.Errorf("belongs to unknown step %q", t.link().id)
	}
	t.stored = true
	s.tasks.byID[t.ID] = t
	s.live.add(t)
	s.dependencies.add(t, 1)
	s.otherTimers.add(t)
	s.beginCall(t)
	s.joinPlacement(t)
	n := s.namespaces.get(t.Home())
	if t.State == Running {
		w := s.workers.get(t.Worker)
		if w == nil || w.Incarnation != t.Incarnation {
			return fmt.Errorf("runs on unknown worker %q", t.Worker)
		}
		shared := n != nil && n.running > 0
		if t.InAdvance() { // earlier transactions of its series are already in the lines
			first := s.Head(t.Options.imports()[0].Name)
			shared = first != nil && first.State == Running
		}
		s.placement.LoadBooking(s.workers.attach(t, w, shared, s.Level))
		if n != nil {
			n.running++
		}
		if err := s.loadSecond(t); err != nil {
			return err
		}
	}
	s.deadlines.add(t)
	switch {
	case t.Home() != "" && n == nil:
		return fmt.Errorf("belongs to unknown namespace %q", t.Namespace)
	case t.Blocked():
		s.blocked.add(t)
		if t.NotBefore > s.due() {
			s.delayed.add(t)
		}
	case t.isWithheld():
		s.withhold(s.steps.of(t), t)
	case t.isLatecomer():
		t.awaiting = true
		s.namespaces.countAwaiting(t, 1)
		s.latecomers.add(t)
		s.steps.countLatePart(t, 1)
	case t.Awaits() != nil:
		s.startWaiting(t)
	case t.NotBefore > s.due() && (n == nil || !t.inBackoff(s.due())):
		s.delay(t)
	case t.IsTransaction():
		return s.loadPlaces(t)
	case n == nil && t.State == Queued:
		s.addCandidate(t)
	case n != nil:
		n.insert(t)
	}
	return nil
}

// loadPlaces adds a transaction to its lines while the state is loaded.
func (s *State) loadPlaces(t *TaskRecord) error {
	t.stranded = t.strands(s.Level)
	if t.stranded {
		return nil
	}
	for _, name := range t.placeNames() {
		n := s.namespaces.get(name)
		if n == nil {
			return fmt.Errorf("has a place in unknown namespace %q", name)
		}
		n.insert(t)
		t.places = append(t.places, n)
	}
	if t.State == Queued && t.standing().claims() {
		s.placement.Claim(&t.placing)
	}
	if len(t.places) == 0 {
		s.enqueueIfFirst(t)
	}
	return nil
}

// loadCandidates queues the first tasks of the lines, once these are complete.
func (s *State) loadCandidates(live []*TaskRecord) {
	for _, t := range live {
		isFirst := t.State == Queued && len(t.places) > 0 && t.behindIn() == nil
		switch {
		case isFirst && s.Level >= portions && t.needsClaim(s.Level): // only a log entry may change it
			s.pending.turns = append(s.pending.turns, t)
		case isFirst:
			s.enqueueIfFirst(t)
		case t.State == Queued && s.Head(t.Home()) == t:
			s.enqueueNamespace(s.namespaces.get(t.Namespace))
		case s.Head(t.Home()) == t:
			s.updatePulled(s.namespaces.get(t.Namespace))
		}
	}
}

// numbers returns the numbers in the record "m", in their order.
func (s *State) numbers() []*uint64 {
	c, f := &s.counters, &s.retention.finished
	return []*uint64{&c.Level, &c.Order, &c.Seq, &c.Epoch, &f.first, &f.next, &f.bytes, &c.Succeeded, &c.Failed, &c.Cancelled}
}

// shiftedVersion is the format of the record "m" if the calendar differs from log time.
const shiftedVersion = 2

func (s *State) encodeCounters() []byte {
	b := []byte{recordVersion}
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
	case recordVersion:
	case shiftedVersion:
		c.Shift = r.Int()
	default:
		return &VersionError{"state record", v, shiftedVersion}
	}
	c.Clock = r.Int()
	for _, n := range s.numbers() {
		*n = r.Uint()
	}
	s.cluster = r.String()
	if c.Level > NewestLevel {
		return levelError(c.Level)
	}
	return r.Done()
}

// Settle writes all changed objects to the records. The final content of the records does not
// depend on how often Settle is called.
func (s *State) Settle() {
	for _, t := range s.dirtyTasks {
		t.dirty = false
		if !t.State.Final() {
			s.rec.Put("q/"+t.ID, s.encoder.record(t))
			t.stored = true
		}
	}
	s.namespaces.settle()
	s.workers.settle()
	s.steps.settle()
	s.ledgers.Settle()
	for _, j := range s.jobs.dirty {
		j.dirty = false
		if j.Finished == 0 {
			s.rec.Put("j/"+j.ID, j.append(nil))
			j.stored = true
		}
	}
	s.placement.Settle()
	s.retention.settle()
	s.pending.settle()
	s.dirtyTasks, s.jobs.dirty = emptied(s.dirtyTasks), emptied(s.jobs.dirty)
	s.rec.Put("m", s.encodeCounters())
}

// Unsettled returns the number of objects that the next Settle writes.
func (s *State) Unsettled() int {
	return len(s.dirtyTasks) + len(s.steps.dirty) + len(s.namespaces.dirty) + len(s.jobs.dirty) + len(s.workers.dirty) +
		len(s.retention.shelves.dirty) + s.placement.Unsettled() + s.ledgers.Unsettled()
}

// touch marks a live task that the current command changes.
func (s *State) touch(t *TaskRecord) {
	if !t.changed {
		t.changed = true
		s.memory.changed = append(s.memory.changed, t)
	}
	if !t.dirty {
		t.dirty = true
		s.dirtyTasks = append(s.dirtyTasks, t)
	}
}
