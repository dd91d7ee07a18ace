package loops

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// Store holds the open steps in memory, and keeps the closed ones on disk (see closed.go).
//
// An event does not advance a step at once. It calls Changed, which puts the step on two lists: the
// scheduler advances the pending steps before the command ends, and Settle writes the dirty steps.
// A step can also set a timer with SetWake, and WakeDue then makes it pending.
type Store struct {
	records          record.Records
	open             map[string]*Step         // by ID
	loops            []*Step                  // the open loops, sorted by their serial
	intervalByMember map[string]*Step         // the loops with an open store interval, by the namespaces of their groups
	steeredByMember  map[string]*Step         // likewise the loops that let other work run only between rounds
	partsIn          map[string]int           // number of live parts of plain steps, by their namespace
	bufferedFor      map[string]int           // number of buffered messages of loops, by their receiver
	byWake           heap.Heap[wakingStep]    // the open steps with a Wake
	closed           [stepClasses]closedSteps // the totals of the closed steps
	memory           uint64                   // bytes of the open steps in the memory budget
	pending          []*Step                  // the steps that wait for State.advanceStep
	dirty            []*Step                  // the steps that wait for Settle

	Adoption  record.Adoption // tells whether steps leave receipts, or the older loop markers
	Histories Histories
	counts    record.LoopCounts // for the metrics; not replicated
}

// The keys of the records of steps. Each comment names the rest of the key, and then the content.
const (
	StepGroupPrefix  = "Sg/" // + ID: the group and the task
	openStepPrefix   = "So/" // + ID: the progress of an open step
	ClosedStepPrefix = "Sd/" // + ID: the progress of a closed step
	stepExpiryPrefix = "Se/" // + class, time, ID: the bytes of a closed step
	stepTotalsKey    = "St/" // closedSteps of each class, while there is a closed step
)

// NewStore returns a store that has loaded nothing. files holds the files that rounds create.
func NewStore(records record.Records, files *blobs.FileStore) Store {
	return Store{
		records:          records,
		open:             map[string]*Step{},
		intervalByMember: map[string]*Step{},
		steeredByMember:  map[string]*Step{},
		partsIn:          map[string]int{},
		Histories:        Histories{records: records, files: files},
	}
}

// Load reads the open steps, the totals of the closed ones and the expiries of the histories. The
// function each must call load with every record whose key has the prefix.
func (s *Store) Load(each func(prefix string, load func([]byte) error)) {
	each(openStepPrefix, s.loadOpen)
	each(stepTotalsKey, s.loadTotals)
	each(historyExpiryPrefix, s.Histories.loadExpiry)
}

func (s *Store) loadOpen(b []byte) error {
	step, err := s.Decode(b)
	if err == nil {
		s.Add(step)
	}
	return err
}

// Get returns the open step with an ID, or nil.
func (s *Store) Get(id string) *Step { return s.open[id] }

// Find returns an open step, a copy of a closed one, or nil. It panics if a record is damaged.
func (s *Store) Find(id string) *Step {
	if step := s.open[id]; step != nil {
		return step
	}
	b := s.records.Get(ClosedStepPrefix + id)
	if b == nil {
		return nil
	}
	step, err := s.Decode(b)
	if err != nil {
		panic("scheduler: step record: " + err.Error())
	}
	return step
}

// IsOpen reports whether a step is in memory. It is false for a copy of a closed step, and for a
// step that was removed.
func (s *Store) IsOpen(step *Step) bool { return s.open[step.ID] == step }

// HasOpenLoop reports whether a running, failed or stopped loop has an ID. No task can take that
// ID, because "farm task wait" and "farm task cancel" would find the task, and miss the loop.
func (s *Store) HasOpenLoop(id string) bool {
	step := s.open[id]
	return step != nil && step.IsLoop()
}

// OpenLoops returns the running, failed and recently stopped loops, the oldest first. The caller
// must not change the list.
func (s *Store) OpenLoops() []*Step { return s.loops }

// Plain returns the open steps that are no loops, the oldest first.
func (s *Store) Plain() []*Step { return slices.DeleteFunc(s.sortedOpen(), (*Step).IsLoop) }

// sortedOpen returns the open steps, the oldest first.
func (s *Store) sortedOpen() (list []*Step) {
	for _, step := range s.open { // sorted below
		list = append(list, step)
	}
	slices.SortFunc(list, compareSerials)
	return list
}

func compareSerials(a, b *Step) int { return cmp.Compare(a.Serial, b.Serial) }

// loopWithSerial returns the open loop with a serial, or nil.
func (s *Store) loopWithSerial(serial uint64) *Step {
	i, found := slices.BinarySearchFunc(s.loops, serial, func(loop *Step, serial uint64) int { return cmp.Compare(loop.Serial, serial) })
	if !found {
		return nil
	}
	return s.loops[i]
}

// FirstEnding returns the oldest step whose tasks are being removed, or nil.
func (s *Store) FirstEnding() (first *Step) {
	// Such a step waits for the log entry that removes its next portion, so it has a Wake.
	for _, waking := range s.byWake {
		step := waking.step
		if step.Ending && (first == nil || step.Serial < first.Serial) {
			first = step
		}
	}
	return first
}

// HasPartIn reports whether a namespace has a live part of a plain step.
func (s *Store) HasPartIn(namespace string) bool { return s.partsIn[namespace] > 0 }

// CheckCapacity checks that a step is open or can be opened.
func (s *Store) CheckCapacity(step *Step) record.Result {
	switch {
	case s.open[step.ID] != nil:
		return record.Result{Code: record.OK}
	case len(s.open) >= record.MaxOpenSteps:
		return record.RefuseTemporarily("%d steps are unfinished, which is the limit", record.MaxOpenSteps)
	case step.IsLoop() && len(s.loops) >= record.MaxOpenLoops:
		return record.RefuseTemporarily(`%d loops run, have failed or are stopped, which is the limit: see "farm status"`, record.MaxOpenLoops)
	}
	return record.Result{Code: record.OK}
}

// Add puts a step without live tasks into memory.
func (s *Store) Add(step *Step) {
	s.open[step.ID] = step
	step.liveBySuperstep = map[uint64]int{}
	step.bufferedByGate = map[int]*heap.Heap[bufferedMessage]{}
	step.expectedParts = len(step.PositionsWith(partExpected))
	s.reindex(step)
	s.SetWake(step, step.Wake)
	if step.StoreInterval.IsOpen() {
		s.indexInterval(step)
	}
	if step.steering.phase != unsteered {
		s.indexSteered(step)
	}
	if step.IsLoop() {
		i, _ := slices.BinarySearchFunc(s.loops, step, compareSerials)
		s.loops = slices.Insert(s.loops, i, step)
	}
}

// Define writes the record with the group, the task and the loan of an open step.
func (s *Store) Define(step *Step) {
	s.reindex(step)
	b := record.AppendStrings([]byte{record.RecordVersion}, step.Group)
	b = record.AppendStepTask(b, step.Task)
	s.records.Put(StepGroupPrefix+step.ID, step.Loan.append(b))
}

// reindex rebuilds Step.Positions and counts the step's memory again, after a change of its group
// or task.
func (s *Store) reindex(step *Step) {
	step.Positions = make(map[string]int, len(step.Group))
	for i, name := range step.Group {
		step.Positions[name] = i
	}
	size := StepMemory + record.TextMemory(step.ID) + record.ListMemory(step.Group) + len(step.Group)*record.ElementMemory + len(step.Loan.fields)
	if step.Task != nil {
		size += record.Allocated(len(step.Task.Body)) + step.Task.Options.Footprint()
	}
	s.memory += uint64(size) - step.footprint
	step.footprint = uint64(size)
}

// Footprint returns the bytes of the open steps in the memory budget.
func (s *Store) Footprint() uint64 { return s.memory }

// Changed makes an open step pending for State.advanceStep, and lets Settle write it.
func (s *Store) Changed(step *Step, now int64) {
	step.Active = now
	if !step.pending {
		step.pending = true
		s.pending = append(s.pending, step)
	}
	s.Touch(step)
}

// HasPending reports whether an event has left work for State.advanceStep.
func (s *Store) HasPending() bool { return len(s.pending) > 0 }

// TakePending returns the step that has waited longest for State.advanceStep.
func (s *Store) TakePending() *Step {
	step := active.TakeFirst(&s.pending)
	step.pending = false
	return step
}

// Touch lets Settle write an open step.
func (s *Store) Touch(step *Step) {
	if !step.dirty {
		step.dirty = true
		s.dirty = append(s.dirty, step)
	}
}

// Settle writes the steps that have changed.
func (s *Store) Settle() {
	for _, step := range s.dirty {
		step.dirty = false
		if s.open[step.ID] == step {
			s.records.Put(openStepPrefix+step.ID, step.Record())
		}
	}
	s.dirty = active.Emptied(s.dirty)
}

// Unsettled returns the number of steps that the next Settle writes.
func (s *Store) Unsettled() int { return len(s.dirty) }

// SetWake sets the log time at which a step becomes pending without an event. 0 means never.
func (s *Store) SetWake(step *Step, at int64) {
	step.Wake = at
	heap.Update(&s.byWake, wakingStep{step}, at != 0)
}

// WakeDue is called at the beginning of a log entry. It makes the steps pending whose Wake has
// come, until their footprints add up to workBudget. It also forgets some closed steps that have
// expired.
func (s *Store) WakeDue(now int64, workBudget uint64) {
	var bytes uint64
	for len(s.byWake) > 0 && s.byWake[0].step.Wake <= now && bytes < workBudget {
		step := s.byWake[0].step
		bytes += step.footprint
		s.SetWake(step, 0)
		step.CheckAllGates()
		// Waking is no event, so Active keeps its value.
		s.Changed(step, step.Active)
	}
	s.expire(now)
}

// expiryDelay postpones the log entry that forgets a closed step, so that one entry serves many.
const expiryDelay = 60 * record.Second

// EachDeadline calls next with the log times at which steps need an entry.
func (s *Store) EachDeadline(next func(int64)) {
	if len(s.byWake) > 0 {
		next(s.byWake[0].step.Wake)
	}
	for _, total := range s.closed {
		if total.bytes > 0 {
			next(total.nextExpiry + expiryDelay)
		}
	}
}

// wakingStep is an entry in Store.byWake.
type wakingStep struct{ step *Step }

// Before orders steps by their Wake.
func (w wakingStep) Before(o wakingStep) bool {
	return cmp.Or(cmp.Compare(w.step.Wake, o.step.Wake), compareSerials(w.step, o.step)) < 0
}

// Position returns the index of the step in the heap.
func (w wakingStep) Position() *heap.Position { return &w.step.wakeIndex }

// Reopen is like Changed, but also accepts a closed step from Find, which it loads into memory.
func (s *Store) Reopen(step *Step, now int64) {
	if s.open[step.ID] == nil {
		s.removeClosed(step.expiryKey())
		step.Wake = 0
		s.Add(step)
		s.Histories.reopen(step)
	}
	s.Changed(step, now)
}

// Remove forgets an open step without live tasks.
func (s *Store) Remove(step *Step) {
	s.unload(step)
	s.Histories.remove(step)
	s.records.Delete(StepGroupPrefix + step.ID)
}

// unload takes an open step without live tasks out of memory.
func (s *Store) unload(step *Step) {
	delete(s.open, step.ID)
	if step.IsLoop() {
		s.loops = slices.DeleteFunc(s.loops, func(other *Step) bool { return other == step })
	}
	s.SetWake(step, 0)
	s.memory -= step.footprint
	s.records.Delete(openStepPrefix + step.ID)
}
