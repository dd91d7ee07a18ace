package scheduler

import (
	"strconv"

	"farm/internal/work/group"
	"farm/scheduler/internal/heap"
)

// A step runs one task in each namespace of a group. That task is the step's part in the namespace: a
// cell, or the call of a method. Released names such as StepInfo.Cells say "cell" for both. The
// namespaces of the group are its members. The step's messages are all descendants of its parts, except
// for timers.
//
// The method State.Step in apply.go is unrelated. A job could not serve as the record of a step,
// because a job has one program, takes no methods, and keeps all its tasks.
//
// The client of a plain step submits the parts, because each can have its own code, and because the
// farm may lack space for all at once. A loop is a step whose parts the farm creates, once a round.
//
//	steps_open.go    OpenStep begins, repeats or resumes a step
//	steps_repeat.go  a plain step meets its command again
//	steps_tasks.go   tasks join and leave their step
//	steps_order.go   messages are held until they may run
//	steps_lending.go messages get the arguments of their step, and it keeps their files
//	steps_loop.go    rounds
//	steps_stretch.go rounds whose variables are stored together
//	steps_foothold.go the slots that a running loop keeps
//	steps_steer.go   other work in the group of a running loop
//	steps_resume.go  failed tasks run again with other code
//	steps_end.go     ChangeStep stops, undoes or removes a step
//	steps_stop.go    a stopping loop gives up a round that cannot end
//	steps_undo.go    an undo keeps the messages of senders that it does not restore
//	steps_trail.go   namespaces keep their content from before the last steps
//	steps_repair.go  an undo takes back the repairs of a loop too
//	steps_marks.go   the rules of earlier levels for a script that starts again; ledger.go has the present ones
//	steps_store.go   the records
//
// A step is open, and in memory, while it has live tasks or expects some. An event only changes
// numbers and calls stepStore.changed. Before the command ends, advanceStep draws the consequences,
// or a portion of them.

// Limits of steps.
const (
	maxGroup     = 10_000 // namespaces of a step
	maxOpenSteps = 100_000
	maxOpenLoops = 1000 // running, failed and stopped loops
	maxRounds    = 1_000_000_000
	// clientPatience is the time for which an idle step expects more from its client.
	clientPatience = 60 * second
)

// memberFlags records what a step has done in one namespace of its group.
type memberFlags = byte

const (
	partExpected  memberFlags = 1 << iota // the client has yet to submit the part
	partSucceeded                         // only in a plain step
	partOvertaken                         // a message has succeeded before the part
	memberChanged                         // the step has changed it, and no undo has restored it
	memberReset                           // it was set, restored or removed after such a change
	memberVoted                           // it wants the loop to end after this round
	memberRemoved                         // a method of the step has removed it
	memberReceipt                         // the step has left a receipt there, see ledger.go
)

// stepRecord is a plain step or a loop.
type stepRecord struct {
	// These fields rarely change, and have a record of their own.
	id    string
	group []string // assignments share it, so it is replaced and never changed
	task  *Submit  // the part of a loop, or the code and options of a resumption; can be nil
	loan  loan     // of a plain step

	stepProgress
	members  []memberFlags // by position
	stretch  stretches
	foothold foothold
	exit     exitPlan
	cut      cut
	steering steering
	trace    stepTrace

	// The other fields exist only in an open step, and follow from the records.
	positions   map[string]int
	expected    int            // members with partExpected
	live, parts int            // live tasks, and the parts among them
	lateParts   int            // parts that are latecomers
	admitted    int            // live tasks in the phase admitted
	inWave      map[uint64]int // live tasks of a loop by their wave
	held        map[int]*heap.Heap[heldMessage]
	counted     uint64 // its bytes in the account of memory
	sprintShows bool   // in Worker.sprinters
	wakeIndex   heap.Position
	dirty       bool

	// Work for advanceStep.
	pending bool     // it is in stepStore.pending
	gates   []int    // positions whose parts may admit messages now
	stalled []string // namespaces in which a message of the loop has just failed
}

// stepProgress has the stored numbers of a step.
type stepProgress struct {
	serial     uint64 // distinguishes steps that have had the same ID
	by         string // token that has opened or resumed it
	began      int64  // log times, like wake
	active     int64  // of the last event
	wake       int64  // open: when advanceStep must look again, or 0; closed: when it expires
	lastChange uint64 // counters.Order when it last set memberChanged

	alone   bool   // the step has begun in one namespace, whose part has the ID of the step itself
	aloneAt uint64 // the position of that part, see withMovedPart

	sealed bool // the client submits no more parts for now
	holds  bool // it holds the attachments of task
	ending bool // its live and failed tasks are being removed
	shared bool // it can have tasks of other tokens than by

	interrupted bool   // the client of a plain step has cancelled its parts
	repaired    bool   // the trails of a loop include a repair
	hadInterval bool   // a command has taken OpenStep.StoreEvery from a loop
	continued   uint64 // counters.Order at the last command that has continued a loop

	undone   bool
	tookBack bool   // the undo has taken back more than failed parts, so the ID cannot run again
	undoneBy string // token of the last undo of a plain step
	removed  uint64 // waiting and failed messages that undoes have removed, from the level keptMessages
	kept     uint64 // the same for the messages that they have kept

	resumed    uint64 // counters.Order at the last resumption
	resumeFrom uint64 // stepLink.sent of the next failed task to resume or remove; 0: none

	rounds   uint64 // 0 in a plain step
	round    uint64 // the newest that has begun, from 1
	done     uint64 // completed rounds
	created  uint64 // parts of the newest round so far
	wave     uint64 // see steps_order.go
	failed   uint64 // failed and cancelled tasks of a loop
	stopping bool   // no further round begins
	agreed   bool   // all namespaces have voted to stop
	refusal  string // the reason why the next part cannot be created, or empty
	refused  bool   // that reason does not pass by itself
}

func (x *stepRecord) isLoop() bool { return x.rounds > 0 }

// isIdle reports whether no live part can explain the silence of the client. A latecomer does not
// count: two steps whose clients have died could otherwise wait for each other for ever.
func (x *stepRecord) isIdle() bool { return x.parts == x.lateParts }

// isUndoneForGood reports whether a repeated step would skip parts whose work an undo has taken back.
func (x *stepRecord) isUndoneForGood() bool { return x.undone && (x.tookBack || x.ending) }

// partID returns the ID of the part for a position. In a loop, that part belongs to the given round.
// Its ID is never used again, because a late report must not pass for one of a later round.
func (x *stepRecord) partID(round uint64, position int) string {
	switch {
	case x.isLoop():
		return x.id + "/r" + strconv.FormatUint(round, 10) + "-" + strconv.Itoa(position) + "-" + strconv.FormatUint(x.suffixOf(round), 36)
	case x.alone && position == int(x.aloneAt):
		return x.id
	}
	return group.TaskID(x.id, position)
}

// expect sets or clears the flag partExpected.
func (x *stepRecord) expect(position int, expected bool) {
	switch was := x.members[position]&partExpected != 0; {
	case expected && !was:
		x.members[position] |= partExpected
		x.expected++
	case was && !expected:
		x.members[position] &^= partExpected
		x.expected--
	}
}

// positionsWith returns the positions of the members that have a flag.
func (x *stepRecord) positionsWith(flag memberFlags) (list []int) {
	for i, flags := range x.members {
		if flags&flag != 0 {
			list = append(list, i)
		}
	}
	return list
}

// wakeSteps begins an entry with a portion of the steps whose time has come.
func (s *State) wakeSteps() {
	l := &s.steps
	var bytes uint64
	for len(l.byWake) > 0 && l.byWake[0].step.wake <= s.Clock && bytes < s.memory.portion() {
		x := l.byWake[0].step
		bytes += x.counted
		l.setWake(x, 0)
		x.checkAllGates()
		l.changed(x, x.active)
	}
	l.expire(s.Clock)
}

// advanceStep does the work that events have made possible for an open step.
func (s *State) advanceStep(x *stepRecord) {
	x.pending = false
	if s.steps.open[x.id] != x {
		return
	}
	defer s.holders.countSprinters(x)
	if x.stretch.phase == lost {
		s.revokeStretch(x)
	}
	if s.pause.on && !x.ending {
		s.putOffStep(x)
		return
	}
	if isDue := x.wake != 0 && x.wake <= s.Clock; isDue && s.mayDo(stepping) {
		x.checkAllGates() // an event has come before wakeSteps, and takes its place
	}
	if x.isIdle() && x.active+clientPatience <= s.Clock {
		x.seal()
	}
	if x.stretch.phase == discarding {
		s.dropStretch(x)
	}
	switch {
	case x.stretch.phase == discarding:
	case x.ending:
		s.footholds.releaseIfHalted(x, s.moment()) // afterwards a removed loop would look like a running one
		s.endTasksOf(x)
	case x.undone:
	case x.isLoop():
		s.resumeTasks(x)
		s.advanceLoop(x)
		if s.cutter.advanceCut(x, s.moment()) {
			s.cancelTasksOf(x)
		}
	default:
		s.resumeTasks(x)
		s.admitBehindParts(x)
	}
	x.gates, x.stalled = nil, nil
	s.gate.review(x, s.mayDo(stepping), s.moment())
	s.footholds.releaseIfHalted(x, s.moment())
	switch {
	case s.steps.open[x.id] != x: // it was removed
	case x.isOver(s.Clock):
		s.ledgers.saveRounds(x)
		x.releaseCode(&s.blobs, s.Clock)
		s.steps.close(x, s.Clock)
	case !s.mayDo(stepping), x.stretch.phase == committing:
		s.steps.setWake(x, max(s.Clock, 1))
	default:
		s.steps.setWake(x, x.nextTimeout(s.Clock))
	}
}

// isOver reports whether a step can leave the memory.
func (x *stepRecord) isOver(now int64) bool {
	switch {
	case x.live > 0 || x.ending || x.resumeFrom != 0:
		return false
	case x.undone: // each restore would load it again
		return x.sealed || !x.hasChangedMember()
	case x.isLoop():
		return x.hasSucceeded() || (x.isStopped() && x.active+Retention <= now)
	}
	return x.sealed || x.expected == 0
}

// nextTimeout returns the log time at which an open step changes without an event, or 0.
func (x *stepRecord) nextTimeout(now int64) int64 {
	awaitsClient := x.undone || (x.expected > 0 && x.isIdle())
	switch {
	case awaitsClient && !x.sealed:
		return x.active + clientPatience
	case x.isStopped():
		return x.active + Retention
	case x.cut.at > now:
		return x.cut.at
	case x.refusal != "" && !x.refused:
		return now + second
	}
	return x.nextReview(now)
}

// releaseCode releases the program and the files of a step that needs them no more.
func (x *stepRecord) releaseCode(blobs *blobStore, now int64) {
	if x.holds {
		blobs.release(x.task.Options.attached(), now)
		x.holds = false
	}
}
