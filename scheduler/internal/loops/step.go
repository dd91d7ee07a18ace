package loops

import (
	"slices"
	"strconv"

	"farm/internal/work/group"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A task belongs to a step through its [record.StepLink]. The step counts its live tasks, and
// learns from each that enters or leaves. The numbers of live tasks are not stored, but counted
// again when the state is loaded.

// Step is a plain step or a loop.
type Step struct {
	// These fields rarely change, and have a record of their own.
	ID    string
	Group []string       // assignments share it, so it is replaced and never changed
	Task  *record.Submit // the part of a loop, or the code and options of a resumption; can be nil
	Loan  loan           // the arguments that a plain step lends to its messages

	Progress
	Members         []MemberFlags // by position
	StoreInterval   storeIntervals
	SlotReservation slotReservation
	exit            exitPlan         // what lets the loop store before a worker or node stops
	cut             cut              // the order to give up the present round
	steering        steering         // the other work in its group
	Trace           record.StepTrace // what the receipts must know about it

	// The other fields exist only in an open step, and follow from the records.
	Positions         map[string]int                      // the index in Group of each member
	expected          int                                 // members with partExpected
	Live, Parts       int                                 // live tasks, and the parts among them
	lateParts         int                                 // parts that are deferred tasks
	Released          int                                 // live tasks that are not buffered, and have no open dependency
	inSuperstep       map[uint64]int                      // live tasks of a loop by their superstep
	buffered          map[int]*heap.Heap[bufferedMessage] // the buffered messages by their gate
	counted           uint64                              // its bytes in the memory budget
	areMembersCounted bool                                // its members are counted in Worker.FastPathMembers
	wakeIndex         heap.Position                       // in Store.byWake
	dirty             bool                                // it is in Store.dirty

	// Work for advanceStep.
	pending bool     // it is in Store.pending
	Gates   []int    // positions whose parts may release messages now
	Stalled []string // namespaces in which a message of the loop has just failed
}

// Progress has the stored numbers of a step.
type Progress struct {
	Serial     uint64 // distinguishes steps that have had the same ID
	By         string // token that has opened or resumed it
	Began      int64  // log time at which it was created
	Active     int64  // log time of the last event
	Wake       int64  // open: when advanceStep must look again, or 0; closed: when it expires
	lastChange uint64 // Counters.Order when it last set MemberChanged

	Alone   bool   // the step has begun in one namespace, whose part has the ID of the step itself
	AloneAt uint64 // the position of that part, which WithMovedPart can change

	Sealed bool // the client submits no more parts for now
	Holds  bool // it holds the attachments of Task
	Ending bool // its live and failed tasks are being removed
	Shared bool // it can have tasks of other tokens than By

	Interrupted   bool   // the client of a plain step has cancelled its parts
	Repaired      bool   // the undo logs of a loop include a repair
	HadStoreEvery bool   // a command has taken OpenStep.StoreEvery from a loop
	Continued     uint64 // Counters.Order at the last command that has continued a loop

	Undone   bool
	TookBack bool   // the undo has taken back more than failed parts, so the ID cannot run again
	UndoneBy string // token of the last undo of a plain step
	Removed  uint64 // waiting and failed messages that undoes have removed, from the level KeptMessages
	Kept     uint64 // the same for the messages that they have kept

	Resumed    uint64 // Counters.Order at the last resumption
	ResumeFrom uint64 // StepLink.Sent of the next failed task to resume or remove; 0: none

	Rounds    uint64 // 0 in a plain step
	Round     uint64 // the newest that has begun, from 1
	Done      uint64 // completed rounds
	Created   uint64 // parts of the newest round so far
	Superstep uint64 // the one whose messages may run; 0 while the parts do
	Failed    uint64 // failed and cancelled tasks of a loop
	Stopping  bool   // no further round begins
	Agreed    bool   // all namespaces have voted to stop
	Refusal   string // the reason why the next part cannot be created, or empty
	Refused   bool   // that reason does not pass by itself
}

// MemberFlags records what a step has done in one namespace of its group.
type MemberFlags = byte

// The bits of MemberFlags.
const (
	partExpected  MemberFlags = 1 << iota // the client has yet to submit the part
	PartSucceeded                         // only in a plain step
	PartOvertaken                         // a message has succeeded before the part
	MemberChanged                         // the step has changed it, and no undo has restored it
	MemberReset                           // it was set, restored or removed after such a change
	memberVoted                           // it wants the loop to end after this round
	MemberRemoved                         // a method of the step has removed it
	MemberReceipt                         // the step has left a receipt there
)

// NewStep returns the step that a command of the token by begins. It is in no store yet.
func NewStep(c *record.OpenStep, by string, at record.Moment) *Step {
	x := &Step{ID: c.ID, Group: c.Group, Members: make([]MemberFlags, len(c.Group))}
	x.By, x.Began, x.Rounds = by, at.Now, c.Rounds
	x.StoreInterval.cadence.hasDefault = x.IsLoop() && at.Level >= since.DefaultStoreIntervals
	if x.IsLoop() {
		x.StoreInterval.SetStoreEvery(c.StoreEvery, c.Task, at.Level)
	}
	return x
}

// IsLoop reports whether a step has rounds.
func (x *Step) IsLoop() bool { return x.Rounds > 0 }

// IsSingle reports whether a step counts as a single task.
func (x *Step) IsSingle() bool { return len(x.Group) == 1 && !x.IsLoop() }

// Has reports whether a namespace belongs to the group of an open step.
func (x *Step) Has(name string) bool {
	_, inGroup := x.Positions[name]
	return inGroup
}

// PartID returns the ID of the part for a position. In a loop, that part belongs to the given
// round. Its ID is never used again, because a late report must not pass for one of a later round.
func (x *Step) PartID(round uint64, position int) string {
	switch {
	case x.IsLoop():
		return x.ID + "/r" + strconv.FormatUint(round, 10) + "-" + strconv.Itoa(position) + "-" + strconv.FormatUint(x.suffixOf(round), 36)
	case x.Alone && position == int(x.AloneAt):
		return x.ID
	}
	return group.TaskID(x.ID, position)
}

// Expect sets or clears the flag partExpected.
func (x *Step) Expect(position int, expected bool) {
	switch was := x.Members[position]&partExpected != 0; {
	case expected && !was:
		x.Members[position] |= partExpected
		x.expected++
	case was && !expected:
		x.Members[position] &^= partExpected
		x.expected--
	}
}

// PositionsWith returns the positions of the members that have a flag.
func (x *Step) PositionsWith(flag MemberFlags) (list []int) {
	for i, flags := range x.Members {
		if flags&flag != 0 {
			list = append(list, i)
		}
	}
	return list
}

// IsIdle reports whether no live part can explain the silence of the client. A deferred task does
// not count: two steps whose clients have died could otherwise wait for each other for ever.
func (x *Step) IsIdle() bool { return x.Parts == x.lateParts }

// awaitsParts reports whether the client of a plain step is still submitting its parts.
func (x *Step) awaitsParts() bool { return x.expected > 0 && !x.Sealed }

// PartAllowed checks a client's submission that names a step.
func (l *Store) PartAllowed(c *record.Submit) record.Result {
	if c.Step == "" {
		return record.Result{Code: record.OK}
	}
	x := l.Find(c.Step)
	if x == nil {
		return record.Refuse(record.NotFound, "there is no step %.200s", c.Step)
	}
	position, inGroup := x.Positions[c.Namespace]
	if x.Positions == nil { // the step is closed
		position = slices.Index(x.Group, c.Namespace)
		inGroup = position >= 0
	}
	// A fingerprint would let the task reuse an earlier result.
	isOrdinary := c.Kind == record.Run && c.Options.FingerprintOrNil() == nil
	switch {
	case x.Undone:
		return record.Refuse(record.Conflict, "step %s was undone", x.ID)
	case x.IsLoop() || !inGroup || !isOrdinary || c.ID != x.PartID(0, position):
		return record.Refuse(record.Invalid, "task %.200s is not a cell of step %s", c.ID, x.ID)
	}
	return record.Result{Code: record.OK}
}

// LinkPart makes a new task the part of the step that its submission names. sent is its
// StepLink.Sent.
func (l *Store) LinkPart(t *record.Task, c *record.Submit, sent uint64, at record.Moment) {
	x := l.Find(c.Step)
	l.Reopen(x, at.Now)
	x.Sealed = false
	l.recordLoan(x, c, at.Level)
	t.EnsureOptions().Step = x.NewLink(0, uint64(x.Positions[t.Namespace]), sent)
	l.addMarkerForPart(x, x.Positions[t.Namespace], at.Level)
}

// NewLink returns the link for a new task of a step.
func (x *Step) NewLink(superstep, sender, sent uint64) *record.StepLink {
	return &record.StepLink{ID: x.ID, Serial: x.Serial, Superstep: superstep, Sender: sender, Sent: sent, InLoop: x.IsLoop()}
}

// LinkFrom returns the link for a message of one of the step's tasks.
func (x *Step) LinkFrom(parent *record.Task, sent uint64) *record.StepLink {
	sender := parent.Link().Sender
	if position, inGroup := x.Positions[parent.Namespace]; inGroup {
		sender = uint64(position)
	}
	k := x.NewLink(parent.Link().Superstep+1, sender, sent)
	// Rank is the first Order of the parent in a namespace queue. The gate sorts by it.
	k.Parent = parent.Link().Rank
	return k
}

// StepOf returns the step of a live task, or nil.
func (l *Store) StepOf(t *record.Task) *Step {
	if t.Link() == nil {
		return nil
	}
	return l.open[t.Link().ID]
}

// EnterStep counts a task that becomes live.
func (l *Store) EnterStep(t *record.Task, now int64) {
	x := l.StepOf(t)
	if x == nil {
		return
	}
	l.CountLive(t, 1)
	x.Shared = x.Shared || t.By != x.By
	if t.IsPart() {
		x.Expect(x.Positions[t.Namespace], false)
	}
	l.StepEvent(t, now)
}

// CountLive adds a live task to the numbers of its step (by is 1), or subtracts it (-1).
func (l *Store) CountLive(t *record.Task, by int) {
	x, k := l.StepOf(t), t.Link()
	x.Live += by
	// Only parts are in superstep 0.
	if k.Superstep == 0 {
		x.Parts += by
	}
	if k.Phase == record.Released {
		x.Released += by
	}
	switch {
	case k.InLoop:
		record.AddToCount(x.inSuperstep, k.Superstep, by)
	case k.Superstep == 0:
		record.AddToCount(l.partsIn, t.Namespace, by)
	}
}

// StepEvent lets the step of a task look at it again, if there is a step.
func (l *Store) StepEvent(t *record.Task, now int64) {
	x := l.StepOf(t)
	if x == nil {
		return
	}
	if len(x.buffered) > 0 && t.IsPart() && !x.IsLoop() {
		x.Gates = append(x.Gates, x.Positions[t.Namespace])
	}
	l.Changed(x, now)
}

// LeaveStep is the opposite of EnterStep for a task of a step that has just become final. In a
// store interval, the end of a task that has not succeeded drops the interval.
func (l *Store) LeaveStep(x *Step, t *record.Task, at record.Moment) {
	k := t.Link()
	l.CountLive(t, -1)
	// A retry of the task begins in this first phase again.
	k.Phase = record.Arriving
	l.StepEvent(t, at.Now)
	l.leaveStoreInterval(x, t, at)
	if k.InLoop && !t.IsPart() && t.State == record.Succeeded {
		l.counts.Messages++
	}
}

// MarkIfOvertaken sets PartOvertaken if a message of a plain step has succeeded in the member at a
// position before the part there.
func (x *Step) MarkIfOvertaken(position int, message *record.Task, tasks active.Tasks) {
	if x.Members[position]&PartSucceeded != 0 {
		return
	}
	if part := tasks.Live(x.PartID(0, position)); part == nil || part.Order > message.Order { // an older part has waited for it
		x.Members[position] |= PartOvertaken
	}
}

// AllowsRetry checks that the step of a finished task still wants it.
func (l *Store) AllowsRetry(t *record.Task) record.Result {
	if x := l.StepOf(t); x != nil && x.Ending {
		return record.Refuse(record.Conflict, "step %s was undone or removed, so task %s must not run", x.ID, t.ID)
	}
	return record.Result{Code: record.OK}
}

// RejoinStep opens the step of a failed task that runs again. If that step has expired or was
// undone, the task has none.
func (l *Store) RejoinStep(t *record.Task, now int64) {
	k := t.Link()
	if k == nil {
		return
	}
	x := l.Find(k.ID)
	if x == nil || x.Serial != k.Serial || x.Undone {
		t.Options.Step = nil
		return
	}
	l.Reopen(x, now)
	if x.IsLoop() {
		x.Failed--
	}
}

// IsOver reports whether a step can leave the memory.
func (x *Step) IsOver(now int64) bool {
	switch {
	case x.Live > 0 || x.Ending || x.ResumeFrom != 0:
		return false
	case x.Undone: // each restore would load it again
		return x.Sealed || !x.hasChangedMember()
	case x.IsLoop():
		return x.HasSucceeded() || (x.IsStopped() && x.Active+record.Retention <= now)
	}
	return x.Sealed || x.expected == 0
}

// NextTimeout returns the log time at which an open step changes without an event, or 0.
func (x *Step) NextTimeout(now int64) int64 {
	awaitsClient := x.Undone || (x.expected > 0 && x.IsIdle())
	switch {
	case awaitsClient && !x.Sealed:
		return x.Active + record.ClientGracePeriod
	case x.IsStopped():
		return x.Active + record.Retention
	case x.cut.at > now:
		return x.cut.at
	// The refusal of the next part can pass, so the loop tries again every second.
	case x.Refusal != "" && !x.Refused:
		return now + record.Second
	}
	return x.nextReview(now)
}

// ReleaseCode releases the program and the files of a step that needs them no more.
func (x *Step) ReleaseCode(blobs *blobs.Store, now int64) {
	if x.Holds {
		blobs.Release(x.Task.Options.AttachedOrNil(), now)
		x.Holds = false
	}
}
