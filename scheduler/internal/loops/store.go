package loops

import (
	"cmp"
	"slices"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// Store holds the open steps, and keeps the closed ones on disk.
type Store struct {
	rec     record.Records
	open    map[string]*Step         // by ID
	loops   []*Step                  // the open loops by their serial
	members map[string]*Step         // the loops with an open store interval, by the namespaces of their groups
	steered map[string]*Step         // likewise the loops that let other work run only between rounds
	partsIn map[string]int           // live parts of plain steps by their namespace
	byWake  heap.Heap[wakingStep]    // the open steps with a Wake
	closed  [stepClasses]closedSteps // the totals of the closed steps
	memory  uint64                   // bytes of the open steps in the memory budget
	pending []*Step                  // the steps that wait for State.advanceStep
	dirty   []*Step                  // the steps that wait for Settle

	bufferedFor map[string]int // buffered messages of loops by their receiver

	Adoption  record.Adoption // tells whether steps leave receipts
	Histories Histories
	counts    record.LoopCounts // for the metrics; not replicated
}

// The records of steps.
const (
	StepGroupPrefix  = "Sg/" // + ID: the group and the task
	openStepPrefix   = "So/" // + ID: the progress of an open step
	ClosedStepPrefix = "Sd/" // + ID: the progress of a closed step
	stepExpiryPrefix = "Se/" // + class, time, ID: the bytes of a closed step
	stepTotalsKey    = "St/" // closedSteps of each class, while there is a closed step
)

// NewStore returns a store that has loaded nothing. files holds the files that rounds create.
func NewStore(rec record.Records, files *blobs.FileStore) Store {
	return Store{rec: rec, open: map[string]*Step{}, members: map[string]*Step{}, steered: map[string]*Step{}, partsIn: map[string]int{},
		Histories: Histories{rec: rec, files: files}}
}

// Load reads the open steps, the totals of the closed ones and the expiries of the histories. each
// must call load with every record whose key has the prefix.
func (l *Store) Load(each func(prefix string, load func([]byte) error)) {
	each(openStepPrefix, l.loadOpen)
	each(stepTotalsKey, l.loadTotals)
	each(historyExpiryPrefix, l.Histories.loadExpiry)
}

func (l *Store) loadOpen(b []byte) error {
	x, err := l.Decode(b)
	if err == nil {
		l.Add(x)
	}
	return err
}

// Get returns the open step with an ID, or nil.
func (l *Store) Get(id string) *Step { return l.open[id] }

// Find returns an open step, a copy of a closed one, or nil. It panics if a record is damaged.
func (l *Store) Find(id string) *Step {
	if x := l.open[id]; x != nil {
		return x
	}
	b := l.rec.Get(ClosedStepPrefix + id)
	if b == nil {
		return nil
	}
	x, err := l.Decode(b)
	if err != nil {
		panic("scheduler: step record: " + err.Error())
	}
	return x
}

// IsOpen reports whether a step is in memory. It is false for a copy of a closed step, and for a
// step that was removed.
func (l *Store) IsOpen(x *Step) bool { return l.open[x.ID] == x }

// HasOpenLoop reports whether a running, failed or stopped loop has an ID. No task can take that
// ID, because "farm task wait" and "farm task cancel" would find the task, and miss the loop.
func (l *Store) HasOpenLoop(id string) bool {
	x := l.open[id]
	return x != nil && x.IsLoop()
}

// OpenLoops returns the running, failed and recently stopped loops, the oldest first. The caller
// must not change the list.
func (l *Store) OpenLoops() []*Step { return l.loops }

// Plain returns the open steps that are no loops, the oldest first.
func (l *Store) Plain() []*Step { return slices.DeleteFunc(l.all(), (*Step).IsLoop) }

// all returns the open steps, the oldest first.
func (l *Store) all() (list []*Step) {
	for _, x := range l.open { // sorted below
		list = append(list, x)
	}
	slices.SortFunc(list, compareSerials)
	return list
}

func compareSerials(a, b *Step) int { return cmp.Compare(a.Serial, b.Serial) }

// FirstEnding returns the oldest step whose tasks are being removed, or nil.
func (l *Store) FirstEnding() (first *Step) {
	for _, w := range l.byWake {
		if x := w.step; x.Ending && (first == nil || x.Serial < first.Serial) {
			first = x
		}
	}
	return first
}

// HasPartIn reports whether a namespace has a live part of a plain step.
func (l *Store) HasPartIn(namespace string) bool { return l.partsIn[namespace] > 0 }

// CheckCapacity checks that a step is open or can be opened.
func (l *Store) CheckCapacity(x *Step) record.Result {
	switch {
	case l.open[x.ID] != nil:
	case len(l.open) >= record.MaxOpenSteps:
		return record.Crowded("%d steps are unfinished, which is the limit", record.MaxOpenSteps)
	case x.IsLoop() && len(l.loops) >= record.MaxOpenLoops:
		return record.Crowded(`%d loops run, have failed or are stopped, which is the limit: see "farm status"`, record.MaxOpenLoops)
	}
	return record.Result{Code: record.OK}
}

// Add puts a step without live tasks into memory.
func (l *Store) Add(x *Step) {
	l.open[x.ID] = x
	x.inSuperstep, x.buffered = map[uint64]int{}, map[int]*heap.Heap[bufferedMessage]{}
	x.expected = len(x.PositionsWith(partExpected))
	l.index(x)
	l.SetWake(x, x.Wake)
	if x.StoreInterval.IsOpen() {
		l.addMembers(x)
	}
	if x.steering.phase != unsteered {
		l.addSteered(x)
	}
	if x.IsLoop() {
		at, _ := slices.BinarySearchFunc(l.loops, x, compareSerials)
		l.loops = slices.Insert(l.loops, at, x)
	}
}

// Define stores the group and the task of an open step.
func (l *Store) Define(x *Step) {
	l.index(x)
	l.rec.Put(StepGroupPrefix+x.ID, x.Loan.append(record.AppendStepTask(record.AppendStrings([]byte{record.RecordVersion}, x.Group), x.Task)))
}

// index rebuilds Step.Positions and counts the step's memory again, after a change of its group or
// task.
func (l *Store) index(x *Step) {
	x.Positions = make(map[string]int, len(x.Group))
	for i, name := range x.Group {
		x.Positions[name] = i
	}
	size := StepMemory + record.TextMemory(x.ID) + record.ListMemory(x.Group) + len(x.Group)*record.ElementMemory + len(x.Loan.work)
	if x.Task != nil {
		size += record.Allocated(len(x.Task.Body)) + x.Task.Options.Footprint()
	}
	l.memory += uint64(size) - x.counted
	x.counted = uint64(size)
}

// Footprint returns the bytes of the open steps in the memory budget.
func (l *Store) Footprint() uint64 { return l.memory }

// Changed makes an open step pending for State.advanceStep, and lets Settle write it.
func (l *Store) Changed(x *Step, now int64) {
	x.Active = now
	if !x.pending {
		x.pending = true
		l.pending = append(l.pending, x)
	}
	l.Touch(x)
}

// HasPending reports whether an event has left work for State.advanceStep.
func (l *Store) HasPending() bool { return len(l.pending) > 0 }

// TakePending returns the step that has waited longest for State.advanceStep.
func (l *Store) TakePending() *Step {
	x := active.TakeFirst(&l.pending)
	x.pending = false
	return x
}

// Touch lets Settle write an open step.
func (l *Store) Touch(x *Step) {
	if !x.dirty {
		x.dirty = true
		l.dirty = append(l.dirty, x)
	}
}

// Settle writes the steps that have changed.
func (l *Store) Settle() {
	for _, x := range l.dirty {
		x.dirty = false
		if l.open[x.ID] == x {
			l.rec.Put(openStepPrefix+x.ID, x.Record())
		}
	}
	l.dirty = active.Emptied(l.dirty)
}

// Unsettled returns the number of steps that the next Settle writes.
func (l *Store) Unsettled() int { return len(l.dirty) }

// SetWake sets the log time at which a step becomes pending without an event. 0 means never.
func (l *Store) SetWake(x *Step, at int64) {
	x.Wake = at
	heap.Update(&l.byWake, wakingStep{x}, at != 0)
}

// WakeDue begins a log entry. It makes the steps pending whose time has come, until they have
// workBudget bytes, and forgets some expired ones.
func (l *Store) WakeDue(now int64, workBudget uint64) {
	var bytes uint64
	for len(l.byWake) > 0 && l.byWake[0].step.Wake <= now && bytes < workBudget {
		x := l.byWake[0].step
		bytes += x.counted
		l.SetWake(x, 0)
		x.CheckAllGates()
		// Waking is no event, so Active keeps its value.
		l.Changed(x, x.Active)
	}
	l.expire(now)
}

// EachDeadline calls next with the log times at which steps need an entry.
func (l *Store) EachDeadline(next func(int64)) {
	if len(l.byWake) > 0 {
		next(l.byWake[0].step.Wake)
	}
	for _, total := range l.closed {
		if total.bytes > 0 {
			next(total.next + 60*record.Second) // so that one entry serves many steps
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

// Reopen is Changed for any result of Find. It loads a closed step into memory.
func (l *Store) Reopen(x *Step, now int64) {
	if l.open[x.ID] == nil {
		l.removeClosed(x.expiryKey())
		x.Wake = 0
		l.Add(x)
		l.Histories.reopen(x)
	}
	l.Changed(x, now)
}

// Remove forgets an open step without live tasks.
func (l *Store) Remove(x *Step) {
	l.unload(x)
	l.Histories.remove(x)
	l.rec.Delete(StepGroupPrefix + x.ID)
}

// unload takes an open step without live tasks out of memory.
func (l *Store) unload(x *Step) {
	delete(l.open, x.ID)
	if x.IsLoop() {
		l.loops = slices.DeleteFunc(l.loops, func(y *Step) bool { return y == x })
	}
	l.SetWake(x, 0)
	l.memory -= x.counted
	l.rec.Delete(openStepPrefix + x.ID)
}
