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

// This file has the record of a step, and ties tasks to it. A task belongs to a step through its
// [record.StepLink], which LinkPart or LinkFrom creates. EnterStep and LeaveStep then count the
// task while it is live. These counts are not stored, but computed again when the state is loaded.

// Step is a plain step or a loop.
type Step struct {
	// These fields rarely change, and have a record of their own.
	ID    string
	Group []string       // assignments share it, so it is replaced and never changed
	Task  *record.Submit // the model for the parts of a loop, or the code and options of a resumption; can be nil
	Loan  loan           // the arguments that a plain step lends to its messages

	Progress
	Members         []MemberFlags // by position
	StoreInterval   storeIntervals
	SlotReservation slotReservation
	earlyStore      earlyStorePlan   // lets the loop store before a command or a stop could cost its rounds
	cut             roundCut         // the order to give up the present round
	steering        steering         // tells when other work can run in its group
	Trace           record.StepTrace // what the receipts must know about it

	// The other fields exist only in an open step, and follow from the records.
	Positions          map[string]int                      // the index in Group of each member
	expectedParts      int                                 // members with partExpected
	Live, Parts        int                                 // live tasks, and the parts among them
	deferredParts      int                                 // parts that are deferred tasks
	Released           int                                 // live tasks that are not buffered, and have no open dependency
	liveBySuperstep    map[uint64]int                      // live tasks of a loop by their superstep
	bufferedByGate     map[int]*heap.Heap[bufferedMessage] // the buffered messages by the key from gateOf
	footprint          uint64                              // its bytes in the memory budget
	isCountedOnWorkers bool                                // its members are counted in Worker.FastPathMembers
	wakeIndex          heap.Position                       // in Store.byWake
	dirty              bool                                // it is in Store.dirty

	// Events leave this work for State.advanceStep.
	pending bool     // it is in Store.pending
	Gates   []int    // gates that may be able to release their buffered messages now
	Stalled []string // namespaces in which a message of the loop has just failed
}

// Progress has the stored counters and flags of a step. Some fields mark a point in the log with a
// value of Counters.Order, the rising number that also orders the tasks of the farm.
type Progress struct {
	Serial          uint64 // Counters.Order at its creation; distinguishes steps with the same ID
	By              string // token that has opened or resumed it
	Began           int64  // log time at which it was created
	Active          int64  // log time of the last event
	Wake            int64  // open: when advanceStep must look again, or 0; closed: when it expires
	lastChangeOrder uint64 // Counters.Order when it last set MemberChanged

	Alone   bool   // the step has begun in one namespace, whose part has the ID of the step itself
	AloneAt uint64 // the position of that part, which WithMovedPart can change

	Sealed bool // the client submits no more parts for now
	Holds  bool // it has a reference to the program and the files of Task
	Ending bool // its live and failed tasks are being removed
	Shared bool // it can have tasks of other tokens than By

	Interrupted   bool   // the client of a plain step has cancelled its parts
	Repaired      bool   // the undo logs of a loop include a repair
	HadStoreEvery bool   // a command has taken OpenStep.StoreEvery from a loop
	Continued     uint64 // Counters.Order at the last command that has continued a loop

	Undone   bool   // a user has taken the step back
	TookBack bool   // the undo has taken back more than failed parts, so the ID cannot run again
	UndoneBy string // token of the last undo of a plain step
	Removed  uint64 // number of waiting and failed messages that undos have removed, from the level KeptMessages
	Kept     uint64 // the same for the messages that they have kept

	Resumed    uint64 // Counters.Order at the last resumption
	ResumeFrom uint64 // StepLink.Sent of the next failed task to resume or remove; 0: none

	Rounds    uint64 // 0 in a plain step
	Round     uint64 // the newest round that has begun, from 1
	Done      uint64 // number of rounds whose changes are committed
	Created   uint64 // number of parts that the newest round has got so far
	Superstep uint64 // the superstep whose messages may run; 0 while the parts run
	Failed    uint64 // failed and cancelled tasks of a loop
	Stopping  bool   // no further round begins
	Agreed    bool   // all namespaces have voted to stop
	Refusal   string // the reason why the next part cannot be created, or empty
	Refused   bool   // that reason lasts until the user acts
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

// NewStep returns the step that a command begins. by is the token of the command. The step is in no
// store yet.
func NewStep(cmd *record.OpenStep, by string, at record.Moment) *Step {
	step := &Step{ID: cmd.ID, Group: cmd.Group, Members: make([]MemberFlags, len(cmd.Group))}
	step.Progress = Progress{By: by, Began: at.Now, Rounds: cmd.Rounds}
	step.StoreInterval.cadence.allowsDefault = step.IsLoop() && at.Level >= since.DefaultStoreIntervals
	if step.IsLoop() {
		step.StoreInterval.SetStoreEvery(cmd.StoreEvery, cmd.Task, at.Level)
	}
	return step
}

// IsLoop reports whether a step has rounds.
func (s *Step) IsLoop() bool { return s.Rounds > 0 }

// IsSingle reports whether a step counts as a single task.
func (s *Step) IsSingle() bool { return len(s.Group) == 1 && !s.IsLoop() }

// Has reports whether a namespace belongs to the group of an open step.
func (s *Step) Has(name string) bool {
	_, inGroup := s.Positions[name]
	return inGroup
}

// noRound is the round for PartID in a plain step.
const noRound = 0

// PartID returns the ID of the part for a position. The round matters only in a loop, whose parts
// have IDs such as "sim/r17-0-5". No such ID is used twice, because a late report must not pass for
// the report of a later round. See suffixOf for the last number.
func (s *Step) PartID(round uint64, position int) string {
	switch {
	case s.IsLoop():
		return s.ID + "/r" + strconv.FormatUint(round, 10) + "-" + strconv.Itoa(position) + "-" + strconv.FormatUint(s.suffixOf(round), 36)
	case s.Alone && position == int(s.AloneAt):
		return s.ID
	}
	return group.TaskID(s.ID, position)
}

// Expect records whether the client has yet to submit the part for a position.
func (s *Step) Expect(position int, expected bool) {
	switch wasExpected := s.Members[position]&partExpected != 0; {
	case expected && !wasExpected:
		s.Members[position] |= partExpected
		s.expectedParts++
	case wasExpected && !expected:
		s.Members[position] &^= partExpected
		s.expectedParts--
	}
}

// PositionsWith returns the positions of the members that have a flag.
func (s *Step) PositionsWith(flag MemberFlags) (list []int) {
	for i, flags := range s.Members {
		if flags&flag != 0 {
			list = append(list, i)
		}
	}
	return list
}

// IsIdle reports whether a step has no live part for which its client could be waiting. A deferred
// part does not count: two steps whose clients have died could otherwise wait for each other for
// ever.
func (s *Step) IsIdle() bool { return s.Parts == s.deferredParts }

// awaitsParts reports whether the client of a plain step is still submitting its parts.
func (s *Step) awaitsParts() bool { return s.expectedParts > 0 && !s.Sealed }

// PartAllowed checks a client's submission that names a step.
func (s *Store) PartAllowed(submit *record.Submit) record.Result {
	if submit.Step == "" {
		return record.Result{Code: record.OK}
	}
	step := s.Find(submit.Step)
	if step == nil {
		return record.Refuse(record.NotFound, "there is no step %.200s", submit.Step)
	}
	position, inGroup := step.Positions[submit.Namespace]
	if step.Positions == nil { // the step is closed
		position = slices.Index(step.Group, submit.Namespace)
		inGroup = position >= 0
	}
	// A fingerprint would let the task reuse an earlier result.
	isOrdinary := submit.Kind == record.Run && submit.Options.FingerprintOrNil() == nil
	switch {
	case step.Undone:
		return record.Refuse(record.Conflict, "step %s was undone", step.ID)
	case step.IsLoop() || !inGroup || !isOrdinary || submit.ID != step.PartID(noRound, position):
		return record.Refuse(record.Invalid, "task %.200s is not a cell of step %s", submit.ID, step.ID)
	}
	return record.Result{Code: record.OK}
}

// LinkPart makes a new task the part of the step that its submission names. sent becomes its
// StepLink.Sent.
func (s *Store) LinkPart(task *record.Task, submit *record.Submit, sent uint64, at record.Moment) {
	step := s.Find(submit.Step)
	s.Reopen(step, at.Now)
	step.Sealed = false
	s.recordLoan(step, submit, at.Level)
	position := step.Positions[task.Namespace]
	task.EnsureOptions().Step = step.NewLink(0, uint64(position), sent) // parts are in superstep 0
	s.addMarkerForPart(step, position, at.Level)
}

// NewLink returns the link for a new task of a step.
func (s *Step) NewLink(superstep, sender, sent uint64) *record.StepLink {
	return &record.StepLink{ID: s.ID, Serial: s.Serial, Superstep: superstep, Sender: sender, Sent: sent, InLoop: s.IsLoop()}
}

// LinkFrom returns the link for a message of one of the step's tasks.
func (s *Step) LinkFrom(parent *record.Task, sent uint64) *record.StepLink {
	sender := parent.Link().Sender
	if position, inGroup := s.Positions[parent.Namespace]; inGroup {
		sender = uint64(position)
	}
	link := s.NewLink(parent.Link().Superstep+1, sender, sent)
	// Messages are released in the order in which their parents have run, which Rank records.
	link.Parent = parent.Link().Rank
	return link
}

// StepOf returns the step of a live task, or nil.
func (s *Store) StepOf(task *record.Task) *Step {
	if task.Link() == nil {
		return nil
	}
	return s.open[task.Link().ID]
}

// EnterStep counts a task that becomes live.
func (s *Store) EnterStep(task *record.Task, now int64) {
	step := s.StepOf(task)
	if step == nil {
		return
	}
	s.CountLive(task, 1)
	step.Shared = step.Shared || task.By != step.By
	if task.IsPart() {
		step.Expect(step.Positions[task.Namespace], false)
	}
	s.MarkStepPending(task, now)
}

// CountLive adds a live task to the numbers of its step (change is 1), or subtracts it (-1).
func (s *Store) CountLive(task *record.Task, change int) {
	step, link := s.StepOf(task), task.Link()
	step.Live += change
	isPart := link.Superstep == 0
	if isPart {
		step.Parts += change
	}
	if link.Phase == record.Released {
		step.Released += change
	}
	switch {
	case link.InLoop:
		record.AddToCount(step.liveBySuperstep, link.Superstep, change)
	case isPart:
		record.AddToCount(s.partsIn, task.Namespace, change)
	}
}

// MarkStepPending makes the step of a task pending, if there is a step. For the part of a plain step, it
// also asks for a check of the messages that wait for that part.
func (s *Store) MarkStepPending(task *record.Task, now int64) {
	step := s.StepOf(task)
	if step == nil {
		return
	}
	if len(step.bufferedByGate) > 0 && task.IsPart() && !step.IsLoop() {
		step.Gates = append(step.Gates, step.Positions[task.Namespace])
	}
	s.Changed(step, now)
}

// LeaveStep is the opposite of EnterStep for a task of a step that has just become final. In a
// store interval, the end of a task that has not succeeded drops the interval.
func (s *Store) LeaveStep(step *Step, task *record.Task, at record.Moment) {
	link := task.Link()
	s.CountLive(task, -1)
	// A retry of the task begins in this first phase again.
	link.Phase = record.Arriving
	s.MarkStepPending(task, at.Now)
	s.leaveStoreInterval(step, task, at)
	if link.InLoop && !task.IsPart() && task.State == record.Succeeded {
		s.counts.Messages++
	}
}

// MarkIfOvertaken sets PartOvertaken if a message of a plain step has succeeded in the member at a
// position before the part there.
func (s *Step) MarkIfOvertaken(position int, message *record.Task, tasks active.Tasks) {
	if s.Members[position]&PartSucceeded != 0 {
		return
	}
	// A live part that is older than the message was not overtaken: it has waited for the message.
	if part := tasks.Live(s.PartID(noRound, position)); part == nil || part.Order > message.Order {
		s.Members[position] |= PartOvertaken
	}
}

// AllowsRetry checks that the step of a finished task still wants it.
func (s *Store) AllowsRetry(task *record.Task) record.Result {
	if step := s.StepOf(task); step != nil && step.Ending {
		return record.Refuse(record.Conflict, "step %s was undone or removed, so task %s must not run", step.ID, task.ID)
	}
	return record.Result{Code: record.OK}
}

// RejoinStep opens the step of a failed task that runs again. If that step has expired or was
// undone, the task loses its link instead.
func (s *Store) RejoinStep(task *record.Task, now int64) {
	link := task.Link()
	if link == nil {
		return
	}
	step := s.Find(link.ID)
	if step == nil || step.Serial != link.Serial || step.Undone {
		task.Options.Step = nil
		return
	}
	s.Reopen(step, now)
	if step.IsLoop() {
		step.Failed--
	}
}

// IsOver reports whether a step can be closed, and so leave the memory.
func (s *Step) IsOver(now int64) bool {
	switch {
	case s.Live > 0 || s.Ending || s.ResumeFrom != 0:
		return false
	case s.Undone:
		// The step stays while its client restores the members, or each restore would load it
		// again.
		return s.Sealed || !s.hasChangedMember()
	case s.IsLoop():
		return s.HasSucceeded() || (s.IsStopped() && s.Active+record.Retention <= now)
	}
	return s.Sealed || s.expectedParts == 0
}

// NextTimeout returns the log time at which an open step changes without an event, or 0.
func (s *Step) NextTimeout(now int64) int64 {
	awaitsClient := s.Undone || (s.expectedParts > 0 && s.IsIdle())
	switch {
	case awaitsClient && !s.Sealed:
		return s.Active + record.ClientGracePeriod
	case s.IsStopped():
		return s.Active + record.Retention
	case s.cut.dueAt > now: // the loop will give up its round, see stop.go
		return s.cut.dueAt
	case s.Refusal != "" && !s.Refused:
		// The refusal of the next part can end by itself, so the loop tries again every second.
		return now + record.Second
	}
	return s.nextGateReview(now)
}

// ReleaseCode releases the program and the files of a step that needs them no more.
func (s *Step) ReleaseCode(blobStore *blobs.Store, now int64) {
	if s.Holds {
		blobStore.Release(s.Task.Options.AttachedOrNil(), now)
		s.Holds = false
	}
}
