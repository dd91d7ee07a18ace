package attempts

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/superstep"
	"farm/internal/work/taskopts"
)

// callRun is a running call.
type callRun struct {
	*Attempt
	isCancelled, isDiscarded bool
}

func (x *callRun) Cancel()  { x.isCancelled = true }
func (x *callRun) Discard() { x.isDiscarded = true }

// onFastPath returns a worker with c0 and c1 of three members, whose parts of round 5 wait for a
// slot.
func onFastPath(t *testing.T) *fastPathWorker {
	w := newFastPathWorker(t, 3, 0, 1)
	w.open(5)
	w.tell(w.firstBatch(5))
	return w
}

func (w *fastPathWorker) startCall() *callRun {
	w.t.Helper()
	x := &callRun{Attempt: w.Next()}
	if x.Attempt == nil {
		w.t.Fatal("no call waits")
	}
	w.Start(x.Attempt, x, time.Time{})
	return x
}

// endCall ends a call with a success, which edit can change. It can be nil.
func (w *fastPathWorker) endCall(x *callRun, edit func(*Report)) {
	r := successOf(x.Attempt)
	r.Outcome = &api.Outcome{}
	if edit != nil {
		edit(&r)
	}
	w.Finish(x.Attempt, r, time.Time{})
}

// runParts lets both parts succeed, and returns the answer. edit changes the report of c0.
func (w *fastPathWorker) runParts(edit func(*Report)) *superstep.Answer {
	w.t.Helper()
	w.endCall(w.startCall(), edit)
	w.endCall(w.startCall(), nil)
	return w.takeAnswer()
}

func sending(subtasks ...*api.Submit) func(*Report) { return func(r *Report) { r.Submits = subtasks } }

func failing(r *Report) {
	r.Ending, r.Cause, r.Outcome.Error = api.Ending_PERMANENT, "panic: no", &api.TaskError{Kind: "panic", Message: "no"}
}

func directMessageTo(to int, call string) superstep.DirectMessage {
	return superstep.DirectMessage{From: 2, To: to, Call: call}
}

// wantLost checks that no member can report the fast-path run, and that nothing is left of it.
func (w *fastPathWorker) wantLost(round uint64) {
	w.t.Helper()
	for _, position := range w.members {
		if c := w.reportOf(position, round); c.Ending != api.Ending_DRAFT_LOST {
			w.t.Errorf("position %d reports %v", position, c)
		}
	}
	if w.Len() > 0 || len(w.fastPaths.byNumber) > 0 || w.HasWorkingCopies() {
		w.t.Errorf("the worker keeps %d attempts and %d sprints", w.Len(), len(w.fastPaths.byNumber))
	}
}

func TestSuperstepsOutOfTurnLoseTheFastPath(t *testing.T) {
	toNeighbour := sending(messageTo("c1"))
	withFiles := func(r *Report) { r.Files = io.NewSectionReader(strings.NewReader("x"), 0, 1) }
	for name, c := range map[string]struct {
		edit           func(*Report)
		round, number  uint64
		directMessages []superstep.DirectMessage
		members        []string
	}{
		"the same wave":           {round: 5},
		"a skipped round":         {round: 7},
		"no parts":                {round: 6, number: 1},
		"members again":           {round: 6, members: []string{"c0", "c1"}},
		"letters with the parts":  {round: 6, directMessages: []superstep.DirectMessage{directMessageTo(0, "f")}},
		"a round before letters":  {edit: toNeighbour, round: 6},
		"a wave before letters":   {edit: toNeighbour, round: 5, number: 2},
		"a round after files":     {edit: withFiles, round: 6},
		"a wave after a failure":  {edit: failing, round: 5, number: 1},
		"a wave after a stranger": {edit: sending(messageTo("other")), round: 5, number: 1},
		"a foreign receiver":      {round: 5, number: 1, directMessages: []superstep.DirectMessage{directMessageTo(2, "f")}},
		"no receiver":             {round: 5, number: 1, directMessages: []superstep.DirectMessage{directMessageTo(-1, "f")}},
		"no sender":               {round: 5, number: 1, directMessages: []superstep.DirectMessage{{From: 3}}},
		"an own sender":           {round: 5, number: 1, directMessages: []superstep.DirectMessage{{From: 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			w.runParts(c.edit)
			b := w.batch(superstep.Run, c.round, c.number, c.directMessages...)
			b.Members = c.members
			w.tell(b)
			if a := w.takeAnswer(); a.Lost == "" || a.FastPath != w.fastPath {
				t.Errorf("the answer is %+v", a)
			}
			w.end(c.round, c.number, true)
			w.wantLost(c.round)
		})
	}
}

func TestWrongFirstBatchesLoseTheFastPath(t *testing.T) {
	for name, edit := range map[string]func(*superstep.Batch){
		"no members":     func(b *superstep.Batch) { b.Members = nil },
		"a stranger":     func(b *superstep.Batch) { b.Members = []string{"c0", "c2"} },
		"a member twice": func(b *superstep.Batch) { b.Members = []string{"c0", "c1", "c1"} },
		"another round":  func(b *superstep.Batch) { b.Round++ },
		"no parts":       func(b *superstep.Batch) { b.Superstep++ },
	} {
		t.Run(name, func(t *testing.T) {
			w := newFastPathWorker(t, 3, 0, 1)
			w.open(5)
			b := w.firstBatch(5)
			edit(b)
			w.tell(b)
			if a := w.takeAnswer(); a.Lost == "" {
				t.Errorf("the answer is %+v", a)
			}
			w.wantLost(5)
		})
	}
}

func TestMemberThatHasMovedLeavesTheFastPath(t *testing.T) {
	w := newFastPathWorker(t, 3, 0, 1)
	w.open(5)
	w.members = []int{1}
	w.tell(w.firstBatch(5))
	w.endCall(w.startCall(), sending(messageTo("c0")))
	if a := w.takeAnswer(); len(a.DirectMessages) != 1 || a.Local != 0 || w.namespaces["c0"].hasUnreportedRounds() {
		t.Errorf("the answer is %+v", a)
	}
}

func TestWrongEndsLoseTheFastPath(t *testing.T) {
	for name, c := range map[string]struct {
		edit          func(*Report)
		round, number uint64
		unheard       bool
	}{
		"a swallowed wave":        {round: 5, number: 1, unheard: true},
		"a swallowed round":       {round: 6, unheard: true},
		"a later round":           {round: 6},
		"an earlier round":        {round: 4},
		"its own letters skipped": {edit: sending(messageTo("c1")), round: 5, number: 1},
		"a subtask skipped":       {edit: sending(messageTo("other")), round: 5, number: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			w.runParts(c.edit)
			w.end(c.round, c.number, c.unheard)
			w.wantLost(5)
		})
	}
}

func TestTasksBeforeTheEndLoseTheFastPath(t *testing.T) {
	for name, place := range map[string]*api.StepPlace{"a report": {Round: 5, ReportsSprint: 41}, "a store": {Stores: true},
		"a message": {Round: 5}, "another sprint": {Round: 6, OpensSprint: 50}} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			w.runParts(nil)
			task := w.assignTo(0, place, &api.Work{})
			w.wantNoCall()
			if c := w.take(task); c.Ending != api.Ending_DRAFT_LOST || w.takeAnswer().Lost == "" {
				t.Errorf("the report is %v", c)
			}
			w.wantLost(5)
		})
	}
}

func TestReportOfAnotherRoundIsALoss(t *testing.T) {
	w := onFastPath(t)
	w.runParts(nil)
	w.end(5, 0, false)
	w.wantLost(6)
}

func TestReportOfAnotherFastPathIsALoss(t *testing.T) {
	w := onFastPath(t)
	w.runParts(nil)
	w.end(5, 0, false)
	w.fastPath++
	w.wantLost(5)
}

func TestRunningSuperstepAcceptsNoSuccessor(t *testing.T) {
	for name, b := range map[string]*superstep.Batch{
		"the next wave":      {Place: superstep.Place{FastPath: 41, Round: 5, Superstep: 1}},
		"an answer as heard": {Place: superstep.Place{FastPath: 41, Round: 5}, Order: superstep.End},
	} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			w.tell(b)
			w.wantLost(5)
		})
	}
}

func TestEndedFastPathRunsNoSuperstep(t *testing.T) {
	w := onFastPath(t)
	w.end(5, 0, true)
	w.endCall(w.startCall(), nil)
	w.endCall(w.startCall(), nil)
	w.tell(w.batch(superstep.Run, 6, 0))
	if a := w.takeAnswer(); a.Lost == "" {
		t.Errorf("the answer is %+v", a)
	}
	w.handle(&api.Instruction{Do: &api.Instruction_Forget{Forget: "c1"}})
	if c := w.reportOf(0, 5); c.Ending != api.Ending_SUCCESS {
		t.Errorf("the report is %v", c)
	}
}

func TestMembersBelongToOneFastPathAndPosition(t *testing.T) {
	for name, place := range map[string]*api.StepPlace{"another sprint": {OpensSprint: 50, Position: 2}, "another position": {OpensSprint: 41, Position: 1}} {
		w := newFastPathWorker(t, 3, 0)
		w.open(5)
		place.Round, place.Stretch, place.Group = 5, 7, w.group
		w.assigned["loop/o"] = true
		w.handle(assign(&api.Assign{Task: "loop/o", Namespace: "c2", Load: &api.Load{}, Step: place}))
		w.wantNoCall()
		w.members = []int{0, 2}
		w.tell(w.firstBatch(5))
		if a := w.takeAnswer(); a.Lost == "" {
			t.Errorf("%s: the answer is %+v", name, a)
		}
	}
}

func TestNoMemberJoinsAfterTheFirstSuperstep(t *testing.T) {
	w := onFastPath(t)
	w.runParts(nil)
	w.assignTo(2, &api.StepPlace{Round: 5, OpensSprint: w.fastPath}, &api.Work{})
	w.wantNoCall()
	if w.namespaces["c2"].hasUnreportedRounds() {
		t.Error("the namespace has joined")
	}
}

func TestOtherEffectsEndTheSuperstep(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*Report)
		want superstep.Exit
	}{
		"a removal": {func(r *Report) { r.Removes = true }, superstep.Failure},
		"an import": {func(r *Report) { r.Access = &api.Access{} }, superstep.OtherSubtask},
		"a request": {func(r *Report) { r.Replies = []string{"x"} }, superstep.OtherSubtask},
		"a misfit":  {func(r *Report) { r.Misfits = []*api.Misfit{{}} }, superstep.OtherSubtask},
	} {
		w := onFastPath(t)
		w.runParts(nil)
		w.tell(w.batch(superstep.Run, 5, 1, directMessageTo(0, "f")))
		w.endCall(w.startCall(), c.edit)
		exit := w.takeAnswer().Exit
		w.end(5, 1, true)
		r := w.reportOf(0, 5)
		hasEffect := r.Removes || r.Access != nil || len(r.Replies)+len(r.Misfits) > 0
		if exit != c.want || !hasEffect {
			t.Errorf("%s: the exit is %d, and the report %v", name, exit, r)
		}
	}
}

// The budget for responses could otherwise be full of parts, and no direct message would ever end.
func TestPartKeepsNoBudget(t *testing.T) {
	w, releases := onFastPath(t), 0
	if w.Len() != 2 || w.Count(Waiting) != 2 {
		t.Errorf("the worker counts %d calls, of which %d wait", w.Len(), w.Count(Waiting))
	}
	w.runParts(func(r *Report) { r.Release = func() { releases++ } })
	early := releases
	w.end(5, 0, false)
	w.reportOf(0, 5)
	if early != 1 || releases != 1 {
		t.Errorf("%d releases after the part, and %d in the end", early, releases)
	}
}

func TestDrainWaitsForAnUnreportedFailure(t *testing.T) {
	w := newFastPathWorker(t, 1, 0)
	w.open(5)
	w.tell(w.firstBatch(5))
	w.endCall(w.startCall(), failing)
	if !w.HasWorkingCopies() {
		t.Error("the worker can end")
	}
}

func TestLoopCanDoWithoutAnOpenedFastPath(t *testing.T) {
	w := newFastPathWorker(t, 1, 0)
	w.open(5)
	task := w.assignTo(0, &api.StepPlace{Round: 5}, &api.Work{})
	w.endCall(w.startCall(), nil)
	if c := w.take(task); c.Ending != api.Ending_SUCCESS || c.Draft != 1 {
		t.Errorf("the report is %v", c)
	}
	w.tell(w.firstBatch(5))
	if a := w.takeAnswer(); a.Lost == "" {
		t.Errorf("the answer is %+v", a)
	}
}

func TestInvalidBatchesEndTheStream(t *testing.T) {
	for name, i := range map[string]*api.Instruction{"empty": pieceOf(nil, 0), "nonsense": pieceOf([]byte("nonsense"), 0),
		"too large": pieceOf([]byte("x"), superstep.MaxBytes), "nil": {Do: &api.Instruction_Piece{}}} {
		if onFastPath(t).Handle(i, time.Time{}) {
			t.Errorf("%s: the stream goes on", name)
		}
	}
}

func TestInterruptionsLoseTheFastPath(t *testing.T) {
	for name, interrupt := range map[string]func(*fastPathWorker, *callRun){
		"a returned call":     func(w *fastPathWorker, x *callRun) { w.Tracker.Return(x.Attempt) },
		"a declined call":     func(w *fastPathWorker, _ *callRun) { w.Decline(w.Next()) },
		"a lost leader":       func(w *fastPathWorker, _ *callRun) { w.ReturnWaiting(time.Time{}) },
		"the end of a drain":  func(w *fastPathWorker, _ *callRun) { w.ReturnUnfinished(func(*Attempt) bool { return true }) },
		"the end of a worker": func(w *fastPathWorker, _ *callRun) { w.DiscardRunning() },
	} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			x := w.startCall()
			interrupt(w, x)
			if a := w.takeAnswer(); a.Lost == "" || x.State != Removed || w.Returned > 0 {
				t.Errorf("the answer is %+v, and the call is in state %d", a, x.State)
			}
			w.Finish(x.Attempt, Report{}, time.Time{})
			w.wantLost(5)
		})
	}
}

func TestDroppedStoreIntervalEndsItsFastPath(t *testing.T) {
	for name, drop := range map[string]func(*fastPathWorker){
		"abandoned": func(w *fastPathWorker) { w.tell(w.batch(superstep.Abandon, 0, 0)) },
		"forgotten": func(w *fastPathWorker) { w.handle(&api.Instruction{Do: &api.Instruction_Forget{Forget: "c0"}}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			isReleased := false
			w.endCall(w.startCall(), func(r *Report) {
				r.Files, r.Release = io.NewSectionReader(strings.NewReader("x"), 0, 1), func() { isReleased = true }
			})
			x := w.startCall()
			drop(w)
			w.endCall(x, nil)
			if !x.isDiscarded || !isReleased || w.Len() > 0 || len(w.fastPaths.byNumber) > 0 || w.HasWorkingCopies() {
				t.Errorf("discarded: %t, released: %t, attempts: %d", x.isDiscarded, isReleased, w.Len())
			}
		})
	}
}

// A failure loses the working copy. If that reached the leader first, the loop would repeat its
// rounds in silence.
func TestFailureWaitsForItsReport(t *testing.T) {
	w := onFastPath(t)
	w.runParts(nil)
	w.tell(w.batch(superstep.Run, 5, 1, directMessageTo(0, "first"), directMessageTo(0, "second"), directMessageTo(0, "third")))
	x := w.startCall()
	x.FurtherBegun = 1
	w.endCall(x, failing)
	if a := w.takeAnswer(); a.Exit != superstep.Failure || a.Lost != "" {
		t.Errorf("the answer is %+v", a)
	}
	w.end(5, 1, true)
	w.reportOf(1, 5)
	w.Evict(0)
	c := w.reportOf(0, 5)
	const want = "message second from c2: no"
	if c.Ending != api.Ending_PERMANENT || c.Outcome.Error.Message != want || c.Cause != "panic: "+want {
		t.Errorf("the report is %v", c)
	}
}

func TestUnreportedFailureIsAnIdleWorkingCopy(t *testing.T) {
	w := onFastPath(t)
	w.runParts(failing)
	names := w.TakeIdleWorkingCopies(time.Time{}.Add(idleWorkingCopyTime))
	for _, name := range names {
		w.handle(&api.Instruction{Do: &api.Instruction_DroppedDraft{DroppedDraft: name}})
	}
	if len(names) != 2 || w.HasWorkingCopies() || len(w.fastPaths.byNumber) > 0 {
		t.Errorf("the worker asks about %v, and keeps %d sprints", names, len(w.fastPaths.byNumber))
	}
}

func stopOf(task string) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Stop{Stop: &api.AttemptRef{Task: task, Attempt: 1}}}
}

func TestReportingTaskStandsInForItsCall(t *testing.T) {
	w := onFastPath(t)
	long := w.startCall()
	w.end(5, 0, true)
	first, second := w.assignReport(0, 5), w.assignReport(1, 5)
	w.expect(t, "started "+first+".1")
	if h := w.reconnect(); len(h.Holds) != 2 || len(h.Began) != 1 {
		t.Errorf("the Hello is %v", h)
	}
	w.expect(t, "started "+first+".1")
	w.startCall()
	w.expect(t, "started "+second+".1")
	w.handle(stopOf(first))
	if !long.isCancelled {
		t.Fatal("the call goes on")
	}
	w.handle(assign(&api.Assign{Task: "other"}))
	w.endCall(long, func(r *Report) { r.Ending = api.Ending_STOPPED })
	w.Next() // the other task, whose lane has no running attempt
	w.Next()
	if c := w.take(first); c.Ending != api.Ending_STOPPED || len(w.answers) > 0 {
		t.Errorf("the report is %v", c)
	}
}

func TestCancellationEndsTheInbox(t *testing.T) {
	for name, cancel := range map[string]func(*fastPathWorker, *api.Instruction){
		"before the call": func(w *fastPathWorker, stop *api.Instruction) { w.handle(stop) },
		"too late for the call": func(w *fastPathWorker, stop *api.Instruction) {
			x := w.startCall()
			w.handle(stop)
			w.endCall(x, nil)
		},
		"while its keeper encodes": func(w *fastPathWorker, stop *api.Instruction) {
			x := w.startCall()
			w.handle(stop)
			w.Encoded(x.Attempt, nil, ItemDelta{}, time.Time{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			w.runParts(nil)
			w.tell(w.batch(superstep.Run, 5, 1, directMessageTo(0, "f"), directMessageTo(0, "f")))
			w.end(5, 1, true)
			task := w.assignReport(0, 5)
			cancel(w, stopOf(task))
			w.wantNoCall()
			if !slices.Contains(w.outbox, "return "+task+".1") || w.Len() > 0 {
				t.Errorf("the messages are %q", w.outbox)
			}
			if c := w.reportOf(1, 5); c.Ending != api.Ending_SUCCESS { // a loss could overtake the cancellation
				t.Errorf("the other member reports %v", c)
			}
		})
	}
}

func TestNewStreamGetsNoAnswerToAnOldBatch(t *testing.T) {
	w := onFastPath(t)
	x := w.startCall()
	w.reconnect()
	w.endCall(x, nil)
	w.endCall(w.startCall(), nil)
	if len(w.answers) > 0 {
		t.Errorf("the new leader gets %+v", w.answers[0])
	}
}

func TestReportHasTheLastPart(t *testing.T) {
	w := onFastPath(t)
	files, value := io.NewSectionReader(strings.NewReader("x"), 0, 1), bytes.Repeat([]byte("1"), 500)
	a := w.runParts(func(r *Report) {
		r.Files, r.Outcome.Value, r.Usage = files, value, &api.Usage{Cpu: 2, PeakMemory: 9}
		r.Submits = []*api.Submit{messageTo("c0")}
	})
	if a.Exit != superstep.AfterRound || a.Local != 1 || len(outcomeIn(t, a.CallOutputs[0].Outcome).Value) != maxHistoryValueBytes {
		t.Errorf("the answer is %+v", a)
	}
	w.tell(w.batch(superstep.Run, 5, 1, directMessageTo(0, "f")))
	isReleased := false
	w.endCall(w.startCall(), func(r *Report) {
		r.Outcome.Value, r.Usage, r.Release = []byte("2"), &api.Usage{Cpu: 3, PeakMemory: 1}, func() { isReleased = true }
		r.Timers = []*api.TimerChange{{}}
	})
	w.endCall(w.startCall(), nil)
	if a := w.takeAnswer(); a.Exit != superstep.OtherSubtask || a.Delivered != 2 || !isReleased {
		t.Errorf("the answer is %+v", a)
	}
	w.end(5, 1, true)
	task := w.assignReport(0, 5)
	w.wantNoCall()
	uploads := w.TakeUploads(Small)
	if len(uploads) != 1 || uploads[0].Upload().Files != files {
		t.Fatalf("the uploads are %v", uploads)
	}
	w.Uploaded(uploads[0], nil)
	c := w.take(task)
	hasUsage := c.Usage.Cpu == 5 && c.Usage.PeakMemory == 9
	if !bytes.Equal(c.Outcome.Value, value) || !hasUsage || len(c.Timers) != 1 || len(c.Submits)+len(c.Notes) > 0 {
		t.Errorf("the report is %v", c)
	}
}

func TestSuperstepKeepsItsNewestOutput(t *testing.T) {
	const size = maxCallOutputBytes/5 - 100
	w := onFastPath(t)
	w.runParts(nil)
	b := w.batch(superstep.Run, 5, 1, slices.Repeat([]superstep.DirectMessage{directMessageTo(0, "f")}, 7)...)
	b.Room = 2 * maxCallOutputBytes
	w.tell(b)
	for i := range 7 {
		w.endCall(w.startCall(), func(r *Report) { r.Outcome.Stdout = make([]byte, size+i) })
	}
	outputs := w.takeAnswer().CallOutputs
	if len(outputs) != 6 || !bytes.Contains(outcomeIn(t, outputs[0].Outcome).Stderr, []byte("missing")) {
		t.Fatalf("the answer has %d notes, or does not show the gap", len(outputs))
	}
	for i, output := range outputs[1:] {
		if o := outcomeIn(t, output.Outcome); len(o.Stdout) != size+2+i || o.StdoutCut {
			t.Errorf("note %d has %d bytes, and cut is %t", i+1, len(o.Stdout), o.StdoutCut)
		}
	}
}

func TestAnswerKeepsToItsRoom(t *testing.T) {
	large := make([]byte, 600<<10)
	for name, c := range map[string]struct {
		edit func(*Report)
		want superstep.Exit
	}{
		"a broadcast":   {sending(messageTo("c2", large), messageTo("c2", large)), superstep.NoExit},
		"local letters": {sending(messageTo("c1", large), messageTo("c1", large[1:])), superstep.NoExit},
		"two letters":   {sending(messageTo("c2", large), messageTo("c2", large[1:])), superstep.FullSuperstep},
		"a letter and a note": {func(r *Report) {
			r.Submits, r.Outcome.Stdout = []*api.Submit{messageTo("c2", large)}, large
		}, superstep.FullSuperstep},
	} {
		a := onFastPath(t).runParts(c.edit)
		carriesTooMuch := a.Exit.EndsSuperstep() && len(a.DirectMessages)+len(a.CallOutputs) > 0
		if a.Exit != c.want || carriesTooMuch {
			t.Errorf("%s: the exit is %d, with %d letters", name, a.Exit, len(a.DirectMessages))
		}
	}
}

func TestLocalDirectMessagesHaveALimit(t *testing.T) {
	const fitting = 256
	memory := make([]byte, maxLocalBytes/fitting+2*fitting)
	distinct := func(count int) (list []*api.Submit) { // the arguments are equal, but begin at different addresses
		for i := range count {
			list = append(list, messageTo("c1", memory[i:][:maxLocalBytes/fitting]))
		}
		return list
	}
	for name, c := range map[string]struct {
		subtasks []*api.Submit
		want     superstep.Exit
	}{
		"at the limit": {distinct(fitting), superstep.NoExit},
		"beyond it":    {distinct(fitting + 1), superstep.FullSuperstep},
		"a broadcast":  {slices.Repeat(distinct(1), fitting+1), superstep.NoExit},
	} {
		w := onFastPath(t)
		w.runParts(sending(messageTo("c0", memory))) // each superstep has the whole limit
		w.tell(w.batch(superstep.Run, 5, 1))
		w.endCall(w.startCall(), sending(c.subtasks...))
		if a := w.takeAnswer(); a.Exit != c.want {
			t.Errorf("%s: the exit is %d, want %d", name, a.Exit, c.want)
		}
	}
}

// ended returns a worker whose member c0 has sent subtasks in the last superstep, and the ID of the
// reporting task.
func ended(t *testing.T, subtasks []*api.Submit) (*fastPathWorker, string) {
	w := onFastPath(t)
	w.runParts(sending(subtasks...))
	w.end(5, 0, true)
	return w, w.assignReport(0, 5)
}

func TestManyUndeliveredMessages(t *testing.T) {
	for count, want := range map[int]api.Ending{taskopts.MaxMessages + 1: api.Ending_SUCCESS, superstep.MaxUndelivered + 1: api.Ending_DRAFT_LOST} {
		w, task := ended(t, slices.Repeat([]*api.Submit{messageTo("c2")}, count))
		w.wantNoCall()
		c := w.take(task)
		isExplained := len(c.Submits) == count || c.Oversized
		if c.Ending != want || !isExplained || c.Shortage != "" || w.namespaces["c0"].fastPathMember != nil {
			t.Errorf("%d messages: %v with %d subtasks", count, c.Ending, len(c.Submits))
		}
	}
}

func TestLargeUndeliveredMessages(t *testing.T) {
	for name, c := range map[string]struct {
		attaches bool
		err      error
		want     api.Ending
	}{
		"attached":  {true, nil, api.Ending_SUCCESS},
		"refused":   {true, errors.New("no memory"), api.Ending_DRAFT_LOST},
		"too large": {false, nil, api.Ending_DRAFT_LOST},
	} {
		w, task := ended(t, []*api.Submit{messageTo("c2", make([]byte, superstep.MaxUndeliveredBytes))})
		a := w.Next()
		if a == nil || !a.ReportsFastPath() {
			t.Fatalf("%s: the next attempt is %v", name, a)
		}
		complete := w.StartReport(a, func(subtasks []*api.Submit, bytes int) ([]chunk.Chunk, error) {
			if c.attaches && bytes == taskopts.MaxSubmissionBytes {
				subtasks[0].Work.Encoded = nil
			}
			return []chunk.Chunk{{Bytes: []byte("arguments")}}, c.err
		}, time.Time{})
		w.Finish(a, complete(), time.Time{})
		if c.want == api.Ending_SUCCESS {
			w.Uploaded(w.TakeUploads(Small)[0], nil)
		}
		if got := w.take(task); got.Ending != c.want || got.Draft != 1 {
			t.Errorf("%s: the report has %v and the draft %d", name, got.Ending, got.Draft)
		}
	}
}

func TestDrainEndsTheFastPathWithItsRound(t *testing.T) {
	w := onFastPath(t)
	w.Draining = true
	w.ReturnWaiting(time.Time{})
	if a := w.runParts(sending(messageTo("c1"))); a.Exit != superstep.AfterRound || !w.HasWorkingCopies() {
		t.Errorf("the answer is %+v", a)
	}
	w.DropsWorkingCopies = true
	w.tell(w.batch(superstep.Run, 5, 1))
	if a := w.takeAnswer(); a.Lost == "" {
		t.Errorf("after the drain, the answer is %+v", a)
	}
}

func TestShortageEndsTheFastPathWithItsRound(t *testing.T) {
	w := onFastPath(t)
	w.Limits = WorkingCopyLimits{Own: 1000, OwnSetting: "its limit"}
	if a := w.runParts(func(r *Report) { r.SetChanges(setTo(strings.Repeat("x", 1100)), 0) }); a.Exit != superstep.AfterRound {
		t.Errorf("the answer is %+v", a)
	}
	w.end(5, 0, false)
	if c := w.reportOf(0, 5); c.Ending != api.Ending_SUCCESS || c.Shortage == "" {
		t.Errorf("the report is %v", c)
	}
}

func TestLossForMemoryReachesTheReport(t *testing.T) {
	w := onFastPath(t)
	w.loseStoreInterval(7, "no memory")
	w.wantNoCall()
	if a := w.takeAnswer(); a.Exit != superstep.Failure {
		t.Errorf("the answer is %+v", a)
	}
	w.end(5, 0, true)
	if c := w.reportOf(0, 5); c.Ending != api.Ending_DRAFT_LOST || c.Shortage != "no memory" {
		t.Errorf("the report is %v", c)
	}
}

// Each turn is one call, so a long inbox delays no task, and a long queue of tasks delays a
// superstep only once.
func TestCallsAndTasksTakeTurns(t *testing.T) {
	w := onFastPath(t)
	w.runParts(nil)
	submit := func(task string) {
		w.assigned[task] = true
		w.handle(assign(&api.Assign{Task: task}))
	}
	submit("before")
	w.tell(w.batch(superstep.Run, 5, 1, directMessageTo(0, "f"), directMessageTo(0, "f")))
	submit("after")
	var order []string
	for range 4 {
		x := w.startCall()
		order = append(order, x.Task)
		w.endCall(x, nil)
	}
	if want := []string{"before", "loop/m15-0-1", "after", "loop/m15-0-2"}; !slices.Equal(order, want) {
		t.Errorf("the order is %q", order)
	}
}

func TestCallsNeverGoBackForLackOfASlot(t *testing.T) {
	w := onFastPath(t)
	w.ReturnWaiting(time.Time{}.Add(time.Hour))
	if a := w.runParts(nil); a.Lost != "" {
		t.Errorf("the answer is %+v", a)
	}
}

func TestOpeningTaskWaitsLongerForASlot(t *testing.T) {
	w := newFastPathWorker(t, 1, 0)
	task := w.assignTo(0, &api.StepPlace{Round: 5, OpensSprint: 41}, &api.Work{})
	w.ReturnWaiting(time.Time{}.Add(openingWait))
	w.expect(t)
	w.ReturnWaiting(time.Time{}.Add(2 * openingWait))
	w.expect(t, "return "+task+".1")
}

func TestCheckpointOfACallStaysHere(t *testing.T) {
	w := onFastPath(t)
	x := w.startCall()
	ask := func(input uint32, data string) (loaded string) {
		loaded = "no reply"
		w.AskCheckpoint(x.Attempt, input, []byte(data), nil, func(r *api.CheckpointReply) { loaded = string(r.Data) + r.Error.GetMessage() })
		return loaded
	}
	if got := []string{ask(0, ""), ask(0, "saved"), ask(0, ""), ask(1, "")}; !slices.Equal(got, []string{"", "", "saved", ""}) {
		t.Errorf("the replies are %q", got)
	}
}

func TestPatternsOfCalls(t *testing.T) {
	files := &api.Manifest{Size: 1}
	in := &api.Assign{Task: "heat/o15-3", Timeout: 9, Left: 4, After: []*api.Dependency{{}}, Load: &api.Load{}, Grants: []string{"grant:x"},
		Attached: &api.Attachments{Shared: files, Input: files}, Step: &api.StepPlace{Position: 3, OpensSprint: 41}}
	args := map[string]string{"n": "1"}
	p := templatesOf(in, &api.Work{Source: "part", Args: args, KeepFiles: true})
	want := &api.Assign{Task: in.Task, Timeout: 9, Grants: in.Grants, Attached: &api.Attachments{Shared: files}, Step: &api.StepPlace{Position: 3}}
	if !proto.Equal(p.messageAssign, want) || !proto.Equal(p.messageWork, &api.Work{IsMessage: true, Args: args, KeepFiles: true}) {
		t.Errorf("a letter has %v and %v", p.messageAssign, p.messageWork)
	}
	if p.partAssign.Attached.Input != files || p.partAssign.Load != nil || p.partID(7) != "heat/r7-3-15" {
		t.Errorf("a part has %v and the ID %s", p.partAssign, p.partID(7))
	}
}

// setField gives a field a value that is not zero.
func setField(m protoreflect.Message, f protoreflect.FieldDescriptor) {
	switch {
	case f.IsMap():
		entries := m.Mutable(f).Map()
		entries.Set(protoreflect.ValueOfString("x").MapKey(), entries.NewValue())
	case f.IsList():
		m.Mutable(f).List().Append(m.Mutable(f).List().NewElement())
	case f.Message() != nil:
		m.Mutable(f)
	default:
		values := map[protoreflect.Kind]any{protoreflect.BoolKind: true, protoreflect.StringKind: "x", protoreflect.BytesKind: []byte("x"),
			protoreflect.Int32Kind: int32(1), protoreflect.Int64Kind: int64(1), protoreflect.Uint32Kind: uint32(1), protoreflect.Uint64Kind: uint64(1),
			protoreflect.EnumKind: protoreflect.EnumNumber(1)}
		m.Set(f, protoreflect.ValueOf(values[f.Kind()]))
	}
}

// If this test fails for a new field, add that field to isDirectMessage. Otherwise a fast-path run
// would ignore it.
func TestEachFurtherFieldMakesAMessageIndirect(t *testing.T) {
	p := templatesOf(&api.Assign{Task: "loop/o", Kind: "program", Step: &api.StepPlace{}}, &api.Work{})
	inDirectMessage := []protoreflect.Name{"namespace", "work", "inputs", "encoded", "is_message"}
	for _, part := range []func(*api.Submit) proto.Message{func(x *api.Submit) proto.Message { return x }, func(x *api.Submit) proto.Message { return x.Work }} {
		fields := part(messageTo("")).ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			x, f := messageTo("c0"), fields.Get(i)
			x.Kind, x.Work.Call = "program", "Grid.Get"
			setField(part(x).ProtoReflect(), f)
			if want := slices.Contains(inDirectMessage, f.Name()); p.isDirectMessage(x) != want {
				t.Errorf("with %s, isDirectMessage returns %t", f.FullName(), !want)
			}
		}
	}
}

func TestDirectMessagesRunLikeTheirParts(t *testing.T) {
	for _, c := range []struct {
		partKind, kind, call string
		needs                []string
		want                 bool
	}{
		{"", "", "get", nil, true},
		{"", "", "", nil, false},
		{"", "", "Grid.Get", nil, false},
		{"program", "", "get", nil, false},
		{"program", "program", "Grid.Get", []string{"grant:a", "level:6"}, true},
		{"program", "program", "Grid.Get", []string{"grant:b"}, false},
	} {
		p := templatesOf(&api.Assign{Task: "loop/o", Kind: c.partKind, Grants: []string{"grant:a"}, Step: &api.StepPlace{}}, &api.Work{})
		x := messageTo("c0")
		x.Kind, x.Work.Call, x.Needs = c.kind, c.call, c.needs
		if p.isDirectMessage(x) != c.want {
			t.Errorf("%+v is wrong", c)
		}
		x.Work.IsMessage = false
		if p.isDirectMessage(x) {
			t.Errorf("%+v is a letter although it is no message", c)
		}
	}
}

// BenchmarkShuffle measures one round in which each of 64 members sends to all of them.
func BenchmarkShuffle(b *testing.B) {
	const size = 64
	var subtasks []*api.Submit
	w := newFastPathWorker(&testing.T{}, size)
	for position, name := range w.group {
		w.members, subtasks = append(w.members, position), append(subtasks, messageTo(name, []byte(name)))
	}
	w.open(1)
	first := w.firstBatch(1)
	b.ReportAllocs()
	for round := uint64(1); b.Loop(); round++ {
		w.tell(first)
		for range size {
			w.endCall(w.startCall(), sending(subtasks...))
		}
		w.tell(w.batch(superstep.Run, round, 1))
		for range size {
			x := w.startCall()
			x.FurtherBegun = len(x.Further)
			w.endCall(x, nil)
		}
		first, w.answers = w.batch(superstep.Run, round+1, 0), nil
	}
}

// Otherwise an executor could end the process of the last store interval, and each interval would
// load all variables again.
func TestLargeMemberAwaitsItsWorkingCopyUntilItsFirstCall(t *testing.T) {
	w := newFastPathWorker(t, 1, 0)
	w.open(5)
	ns := w.namespaces["c0"]
	ns.ItemBytes = LargeWorkingCopyBytes
	if !ns.AwaitsWorkingCopy() {
		t.Error("the opening task takes the protection from the process")
	}
	w.tell(w.firstBatch(5))
	w.endCall(w.startCall(), nil)
	if ns.AwaitsWorkingCopy() {
		t.Error("a process that keeps nothing stays protected")
	}
}
