package attempts

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

// fastPathWorker is a tracker with its outbox. Its helpers play the leader, for a loop with the
// store interval 7.
type fastPathWorker struct {
	*Tracker
	outbox
	t       *testing.T
	group   []string
	members []int // positions on this worker

	fastPath uint64
	tasks    map[int]uint64 // of each working copy
	order    uint64
	reports  map[string]*api.Complete // by task
	answers  []*superstep.Answer
	assigned map[string]bool
}

// fastPathOutbox is the Outbox of a fastPathWorker. It fails the test if the leader hears of an
// unknown attempt.
type fastPathOutbox struct{ *fastPathWorker }

func (o fastPathOutbox) check(task string) {
	if !o.assigned[task] {
		o.t.Fatalf("the leader hears of %s, which it has not assigned", task)
	}
}

func (o fastPathOutbox) Started(r *api.AttemptRef) {
	o.check(r.Task)
	o.outbox.Started(r)
}

func (o fastPathOutbox) Return(r *api.AttemptRef) {
	o.check(r.Task)
	o.outbox.Return(r)
}

func (o fastPathOutbox) Report(c *api.Complete) {
	o.check(c.Task)
	o.reports[c.Task] = c
}

func (o fastPathOutbox) ReportSoon(c *api.Complete)          { o.Report(c) }
func (o fastPathOutbox) Checkpoint(q *api.CheckpointRequest) { o.check(q.Task) }

func (o fastPathOutbox) Answer(encoded superstep.Encoding) {
	a, err := superstep.DecodeAnswer(slices.Concat(encoded...))
	if err != nil {
		o.t.Fatal(err)
	}
	o.answers = append(o.answers, a)
}

func newFastPathWorker(t *testing.T, size int, members ...int) *fastPathWorker {
	w := &fastPathWorker{t: t, members: members, fastPath: 40, tasks: map[int]uint64{}, reports: map[string]*api.Complete{}, assigned: map[string]bool{}}
	for position := range size {
		w.group = append(w.group, fmt.Sprint("c", position))
	}
	w.Tracker = New(fastPathOutbox{w}, 1)
	return w
}

func (w *fastPathWorker) handle(i *api.Instruction) {
	w.t.Helper()
	if !w.Handle(i, time.Time{}) {
		w.t.Fatalf("the worker refuses %v", i)
	}
}

// assignTo assigns the next task of a working copy, and returns its ID.
func (w *fastPathWorker) assignTo(position int, place *api.StepPlace, work *api.Work) string {
	w.order++
	place.Position, place.Group = int32(position), w.group
	place.Stretch, place.Draft = 7, w.tasks[position]
	in := &api.Assign{Task: fmt.Sprintf("loop/t%d-%d", w.order, position), Namespace: w.group[position], Epoch: 1, Order: w.order, Step: place}
	in.Work, _ = proto.Marshal(work)
	if place.Draft == 0 {
		in.Load = &api.Load{Version: 1}
	}
	w.tasks[position]++
	w.assigned[in.Task] = true
	w.handle(assign(in))
	return in.Task
}

// take returns the report of a task, and settles it.
func (w *fastPathWorker) take(task string) *api.Complete {
	w.t.Helper()
	c := w.reports[task]
	if c == nil {
		w.t.Fatalf("task %s has no report", task)
	}
	w.handle(&api.Instruction{Do: &api.Instruction_Settled{Settled: &api.AttemptRef{Task: task, Attempt: 1, Version: 2}}})
	return c
}

func (w *fastPathWorker) wantNoCall() {
	w.t.Helper()
	if a := w.Next(); a != nil {
		w.t.Fatalf("an executor gets %s", a.Task)
	}
}

// open opens a new fast-path run.
func (w *fastPathWorker) open(round uint64) {
	w.t.Helper()
	w.fastPath++
	for _, position := range w.members {
		task := w.assignTo(position, &api.StepPlace{Round: round, OpensSprint: w.fastPath}, &api.Work{Source: "part"})
		w.wantNoCall()
		if c := w.take(task); c.Ending != api.Ending_SUCCESS || c.Draft != w.tasks[position]-1 {
			w.t.Fatalf("the opening task reports %v", c)
		}
	}
	w.outbox = nil
}

func (w *fastPathWorker) batch(order superstep.Order, round, number uint64, messages ...superstep.DirectMessage) *superstep.Batch {
	return &superstep.Batch{Place: superstep.Place{FastPath: w.fastPath, Round: round, Superstep: number}, Order: order, Room: 1 << 20, DirectMessages: messages}
}

func (w *fastPathWorker) firstBatch(round uint64) *superstep.Batch {
	b := w.batch(superstep.Run, round, 0)
	for _, position := range w.members {
		b.Members = append(b.Members, w.group[position])
	}
	return b
}

func pieceOf(data []byte, rest uint64) *api.Instruction {
	return &api.Instruction{Do: &api.Instruction_Piece{Piece: &api.WavePiece{Data: data, Rest: rest}}}
}

// tell sends a batch in two pieces.
func (w *fastPathWorker) tell(b *superstep.Batch) {
	w.t.Helper()
	encoded := slices.Concat(b.Encode()...)
	w.handle(pieceOf(encoded[:3], uint64(len(encoded)-3)))
	w.handle(pieceOf(encoded[3:], 0))
}

func (w *fastPathWorker) end(round, number uint64, unheard bool) {
	b := w.batch(superstep.End, round, number)
	b.Unheard = unheard
	w.tell(b)
}

func (w *fastPathWorker) assignReport(position int, round uint64) string {
	return w.assignTo(position, &api.StepPlace{Round: round, ReportsSprint: w.fastPath}, &api.Work{Source: "part"})
}

// reportOf lets a member without calls report the fast-path run.
func (w *fastPathWorker) reportOf(position int, round uint64) *api.Complete {
	w.t.Helper()
	task := w.assignReport(position, round)
	w.wantNoCall()
	return w.take(task)
}

func (w *fastPathWorker) takeAnswer() *superstep.Answer {
	w.t.Helper()
	if len(w.answers) != 1 {
		w.t.Fatalf("the worker has sent %d answers", len(w.answers))
	}
	a := w.answers[0]
	w.answers = nil
	return a
}

// reconnect begins a new stream, and checks that its Hello names no call.
func (w *fastPathWorker) reconnect() *api.Hello {
	h := &api.Hello{}
	w.FillHello(h)
	for _, r := range slices.Concat(h.Holds, h.Began) {
		fastPathOutbox{w}.check(r.Task)
	}
	w.Resume()
	return h
}

func messageTo(namespace string, arguments ...[]byte) *api.Submit {
	return &api.Submit{Id: "loop/x/1", Namespace: namespace, Work: &api.Work{IsMessage: true, Call: "get", Encoded: arguments}}
}

func outcomeIn(t *testing.T, output []byte) *api.Outcome {
	o := &api.Outcome{}
	if err := proto.Unmarshal(output, o); err != nil {
		t.Fatal(err)
	}
	return o
}
