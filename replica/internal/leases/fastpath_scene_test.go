package leases

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

// fastPathScene is a leader with the loop "l" of nine rounds. Its members c0, c1 and c2 are on the
// workers w0, w1 and w2, and its first fast-path run has sent the first superstep of round 2. The
// tests answer for the workers.
type fastPathScene struct {
	*leader
	workers  [3]*fastPathWorker
	number   uint64
	commands []record.Command // proposed, and not applied yet
}

// fastPathWorker records the batches on a stream, and the tasks that report a fast-path run.
type fastPathWorker struct {
	session *Session
	joiner  superstep.Joiner
	sent    []string
}

func (w *fastPathWorker) End(error) {}

func (w *fastPathWorker) Push(i *api.Instruction) {
	if i.GetAssign().GetStep().GetReportsSprint() != 0 {
		w.sent = append(w.sent, "report")
	}
	whole, _ := w.joiner.Add(i.GetPiece().GetData(), i.GetPiece().GetRest(), superstep.MaxBytes)
	b, err := superstep.DecodeBatch(whole)
	if err != nil {
		return
	}
	text := fmt.Sprintf("%s %d.%d", [...]string{"run", "end", "abandon", "repeat"}[b.Order], b.Round, b.Superstep)
	for _, name := range b.Members {
		text += " " + name
	}
	for _, l := range b.DirectMessages {
		text += " " + l.Call
	}
	if b.Unheard {
		text += " unheard"
	}
	w.sent = append(w.sent, text)
}

// newOpeningScene returns the scene just before the opening tasks succeed.
func newOpeningScene(t *testing.T) *fastPathScene {
	s := &fastPathScene{leader: newLeader(t)}
	s.s.Advance(s.now.UnixNano())
	for i := range s.workers {
		name := fmt.Sprint("w", i)
		s.step(&record.WorkerUp{Worker: name, Node: name, Incarnation: 1, Slots: 1, Has: []string{"level:10", "level:9"}})
		s.connect(i)
	}
	s.review()
	s.step(&record.OpenStep{ID: "l", Group: []string{"c0", "c1", "c2"}, Rounds: 9, StoreEvery: int64(time.Minute), Task: &record.Submit{Kind: record.Run}})
	s.succeed()
	return s
}

func newFastPathScene(t *testing.T) *fastPathScene {
	s := newOpeningScene(t)
	s.succeed()
	s.wantSent("run 2.0 c0 | run 2.0 c1 | run 2.0 c2")
	return s
}

func (s *fastPathScene) connect(i int) {
	s.t.Helper()
	w := &fastPathWorker{}
	var err error
	if w.session, err = s.r.Open(s.s, &api.Hello{Worker: fmt.Sprint("w", i), Incarnation: 1}, w, s.now); err != nil {
		s.t.Fatal(err)
	}
	s.workers[i] = w
}

// succeed lets the present task of each member succeed.
func (s *fastPathScene) succeed() {
	s.t.Helper()
	for i := range s.workers {
		t := s.s.Head(fmt.Sprint("c", i))
		d := s.s.WorkingCopyOf(t)
		s.number = max(s.number, d.OpensFastPath)
		s.step(&record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: fmt.Sprint("w", i), Incarnation: 1, Status: record.Success, Epoch: t.Epoch,
			BaseVersion: s.s.Namespace(t.Namespace).Version, StoreInterval: d.StoreInterval, WorkingCopy: d.Count, Duration: int64(time.Second / 2)})
	}
}

// directMessages returns one direct message for each word. "12x" goes from position 1 to
// position 2.
func directMessages(words string) (list []superstep.DirectMessage) {
	for _, word := range strings.Fields(words) {
		list = append(list, superstep.DirectMessage{From: int(word[0] - '0'), To: int(word[1] - '0'), Call: word})
	}
	return list
}

// pieces returns an answer as it travels. It names the present superstep, unless it has another.
func (s *fastPathScene) pieces(a superstep.Answer) (list []*api.WavePiece) {
	if p := s.r.fastPaths.byNumber[s.number]; p != nil && a.Round == 0 {
		a.Place = p.place
	}
	a.FastPath = s.number
	for data, rest := range superstep.Pieces(a.Encode()) {
		list = append(list, &api.WavePiece{Data: data, Rest: rest})
	}
	return list
}

func (s *fastPathScene) receive(worker int, pieces ...*api.WavePiece) {
	s.t.Helper()
	commands, err := s.r.ReceivePieces(s.workers[worker].session, pieces, s.now, new(sync.Mutex))
	if err != nil {
		s.t.Fatal(err)
	}
	s.commands = append(s.commands, commands...)
}

func (s *fastPathScene) answer(worker int, a superstep.Answer) {
	s.t.Helper()
	s.receive(worker, s.pieces(a)...)
}

// answerAll answers for all workers. Only w0 has something to say.
func (s *fastPathScene) answerAll(a superstep.Answer) {
	s.t.Helper()
	s.answer(0, a)
	s.answer(1, superstep.Answer{})
	s.answer(2, superstep.Answer{})
}

// review keeps the commands of the fast path. The workers are never silent.
func (s *fastPathScene) review() {
	for _, w := range s.workers {
		w.session.RecordMessage(&api.FromWorker{}, s.now)
	}
	for _, c := range s.r.Review(s.s, s.now, s.now.UnixNano()) {
		if _, isOfFastPath := c.(*record.AdvanceFastPath); isOfFastPath {
			s.commands = append(s.commands, c)
		}
	}
}

func (s *fastPathScene) wait(d time.Duration) {
	s.now = s.now.Add(d)
	s.review()
}

// commit applies the proposed commands and those that follow from them, and returns the last one.
func (s *fastPathScene) commit() (last *record.AdvanceFastPath) {
	for len(s.commands) > 0 {
		last, s.commands = s.commands[0].(*record.AdvanceFastPath), s.commands[1:]
		s.s.Advance(s.now.UnixNano())
		s.s.Step(last)
		s.r.SendEffects(s.s, s.s.Effects())
		s.r.Reviewed(last, nil)
		s.commands = append(s.commands, s.r.FastPathCommands()...)
	}
	return last
}

// takeSent describes the new batches and reporting tasks of the three workers.
func (s *fastPathScene) takeSent() string {
	var texts []string
	for _, w := range s.workers {
		texts, w.sent = append(texts, strings.Join(w.sent, ", ")), nil
	}
	return strings.Join(strings.Fields(strings.Join(texts, " | ")), " ")
}

func (s *fastPathScene) wantSent(want string) {
	s.t.Helper()
	if got := s.takeSent(); got != want {
		s.t.Fatalf("the workers have got %q, want %q", got, want)
	}
}

// wantEnd checks that the log gets the end of the fast-path run, and that the workers then hear it.
// The numbers name the unheard ones.
func (s *fastPathScene) wantEnd(place, unheard string) *record.FastPathEnd {
	s.t.Helper()
	if sent := s.takeSent(); strings.Contains(sent, "end") {
		s.t.Fatalf("the workers have got %q before the log", sent)
	}
	c := s.commit()
	if c == nil || c.End == nil {
		s.t.Fatalf("the last command is %+v", c)
	}
	var want []string
	for i := range s.workers {
		text := "end " + place
		if strings.Contains(unheard, fmt.Sprint(i)) {
			text += " unheard"
		}
		want = append(want, text+", report")
	}
	s.wantSent(strings.Join(want, " | "))
	s.succeed()
	s.wantNoMemory()
	return c.End
}

func (s *fastPathScene) wantLoss(cause string) {
	s.t.Helper()
	s.commit()
	if x := s.s.StepInfo("l", nil); x.Losses != 1 || !strings.Contains(x.LastLoss, cause) {
		s.t.Fatalf("the loop has %d losses, the last because %q", x.Losses, x.LastLoss)
	}
	s.wantNoMemory()
}

func (s *fastPathScene) wantNoMemory() {
	s.t.Helper()
	s.review()
	if t := s.r.fastPaths; t.used != 0 || t.byNumber[s.number] != nil {
		s.t.Fatalf("the sprints still have %d bytes: %v", t.used, t.byNumber)
	}
}

// changeLeader lets the same SessionTable begin anew, as another node would.
func (s *fastPathScene) changeLeader() {
	s.commands = nil
	s.r.Lead(true, s.now)
	s.review()
	for i := range s.workers {
		s.connect(i)
	}
	s.review()
}
