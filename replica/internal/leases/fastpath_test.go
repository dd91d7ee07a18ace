package leases

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/scheduler/record"
)

func TestDirectMessagesGoToTheHomeWorkersOfTheirReceivers(t *testing.T) {
	s := newFastPathScene(t)
	s.answer(0, superstep.Answer{DirectMessages: directMessages("01a 02b 01c")})
	s.answer(2, superstep.Answer{DirectMessages: directMessages("21d")})
	s.wantSent("| |")
	s.answer(1, superstep.Answer{})
	s.wantSent("| run 2.1 01a 01c 21d | run 2.1 02b")
	s.answer(1, superstep.Answer{Delivered: 3})
	s.answer(2, superstep.Answer{Delivered: 1, Local: 1})
	s.wantSent("| | run 2.2")
	s.now = s.now.Add(progressInterval - 1)
	s.answer(2, superstep.Answer{Delivered: 1})
	s.wantSent("run 3.0 | run 3.0 | run 3.0")
	if len(s.commands) > 0 || s.r.fastPaths.used > 100 {
		t.Fatalf("it has %d bytes, and proposes %+v", s.r.fastPaths.used, s.commands)
	}
	s.wait(1)
	if c := s.commit(); c.Round != 3 || c.DirectMessages != 5 || c.Slowest != int64(progressInterval-1) {
		t.Errorf("the command is %+v", c)
	}
	s.wait(progressInterval)
	if len(s.commands) > 0 {
		t.Errorf("without any news, it proposes %+v", s.commands[0])
	}
}

func TestFastPathEndsWithItsRound(t *testing.T) {
	order := func(c record.Command) func(*fastPathScene) superstep.Answer {
		return func(s *fastPathScene) superstep.Answer {
			s.step(c)
			s.review()
			return superstep.Answer{}
		}
	}
	for name, cause := range map[string]func(*fastPathScene) superstep.Answer{
		"stop":       order(&record.ChangeStep{ID: "l", Change: record.StopStep}),
		"drain":      order(&record.DrainWorker{Worker: "w1", Drain: true}),
		"other work": order(&record.Submit{ID: "read", Namespace: "c1", Kind: record.Run}),
		"last round": order(&record.OpenStep{ID: "l", Group: []string{"c0", "c1", "c2"}, Rounds: 2, StoreEvery: int64(time.Minute),
			Task: &record.Submit{Kind: record.Run}}),
		"wish of a worker": func(*fastPathScene) superstep.Answer { return superstep.Answer{Exit: superstep.AfterRound} },
		"interval": func(s *fastPathScene) superstep.Answer {
			s.now = s.now.Add(time.Minute) // without a review or a log entry
			return superstep.Answer{}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFastPathScene(t)
			a := cause(s)
			a.DirectMessages = directMessages("01a")
			s.answerAll(a)
			s.wantSent("| run 2.1 01a |")
			s.answer(1, superstep.Answer{})
			s.wantEnd("2.1", "")
		})
	}
}

func TestOnlyAllVotesOfOneRoundEndAFastPath(t *testing.T) {
	s := newFastPathScene(t)
	s.answerAll(superstep.Answer{Votes: 1})
	s.answer(0, superstep.Answer{})
	s.answer(1, superstep.Answer{Votes: 1})
	s.answer(2, superstep.Answer{Votes: 1})
	s.answer(0, superstep.Answer{Local: 1})
	s.answer(1, superstep.Answer{Votes: 1})
	s.answer(2, superstep.Answer{Votes: 1})
	s.answer(0, superstep.Answer{Votes: 1})
	s.wantEnd("4.1", "")
}

func TestFastPathEndsWithItsSuperstep(t *testing.T) {
	large := superstep.DirectMessage{To: 1, Inputs: [][]byte{make([]byte, 600<<10)}}
	broadcast := []superstep.DirectMessage{large, {To: 2, Inputs: large.Inputs}}
	limit := func(bytes int) func(*fastPathScene) { return func(s *fastPathScene) { s.r.fastPaths.limit = bytes } }
	for name, row := range map[string]struct {
		prepare func(*fastPathScene)
		answer  superstep.Answer // the last one, of w0
		unheard string
		isFull  bool
	}{
		"failure":       {answer: superstep.Answer{Exit: superstep.Failure}, unheard: "0"},
		"other subtask": {answer: superstep.Answer{Exit: superstep.OtherSubtask}, unheard: "0"},
		"full answer":   {answer: superstep.Answer{Exit: superstep.FullSuperstep}, unheard: "0", isFull: true},
		"many letters":  {answer: superstep.Answer{Local: maxSuperstepDirectMessages}, isFull: true},
		"absurd count":  {answer: superstep.Answer{Local: 1<<64 - 1}, isFull: true},
		"hand-over":     {prepare: func(s *fastPathScene) { s.r.HoldFastPaths(true) }},
		"limit of a queue": {prepare: func(s *fastPathScene) {
			s.step(&record.SetQueue{Name: record.DefaultQueue, Concurrency: new(uint32(9))})
			s.review()
		}},
		"no memory for an answer":  {prepare: limit(500 << 10), answer: superstep.Answer{DirectMessages: broadcast}, unheard: "0", isFull: true},
		"no memory for its copies": {prepare: limit(1500 << 10), answer: superstep.Answer{DirectMessages: broadcast}, isFull: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFastPathScene(t)
			s.answer(1, superstep.Answer{DirectMessages: directMessages("12a")})
			s.answer(2, superstep.Answer{})
			if row.prepare != nil {
				row.prepare(s)
			}
			s.answer(0, row.answer)
			s.wantSent("| |")
			if end := s.wantEnd("2.0", row.unheard); end.IsFull != row.isFull {
				t.Errorf("the end is %+v", end)
			}
		})
	}
}

func TestEndlessExchangeReturnsToTheLog(t *testing.T) {
	s := newFastPathScene(t)
	s.answerAll(superstep.Answer{Local: 1})
	s.r.fastPaths.byNumber[s.number].place.Superstep = lastSuperstep - 1
	s.answer(0, superstep.Answer{Local: 1})
	s.answer(0, superstep.Answer{Local: 1})
	s.wantEnd(fmt.Sprint("2.", record.MaxMessageDepth-1), "")
}

// Each superstep is short, so without this rule the round would have no task that a person could
// cancel.
func TestLongRoundOfAStoppedLoopReturnsToTheLog(t *testing.T) {
	s := newFastPathScene(t)
	s.answerAll(superstep.Answer{Local: 1})
	for range 2 {
		s.wait(longSuperstep - 1)
		s.answer(0, superstep.Answer{Local: 1})
	}
	s.wantSent("run 2.1, run 2.2, run 2.3 | |")
	s.step(&record.ChangeStep{ID: "l", Change: record.StopStep})
	s.review()
	s.answer(0, superstep.Answer{Local: 1})
	s.wantEnd("2.3", "")
}

func callOutputWith(text string) superstep.CallOutput {
	outcome, _ := proto.Marshal(&api.Outcome{Stdout: []byte(text)})
	return superstep.CallOutput{Outcome: outcome}
}

// output returns the first letter of each entry in the loop history.
func (s *fastPathScene) output() (text string) {
	for q := (record.LoopHistoryQuery{Output: true}); ; {
		j := s.s.LoopHistory("l", nil, q)
		for _, e := range j.Output {
			text += fmt.Sprintf("%.1s", e.Text)
		}
		if !j.MoreOutput {
			return text
		}
		q.FromEntry = j.NextEntry
	}
}

func TestLongSuperstepReturnsToTheLog(t *testing.T) {
	for isHeld, limit := range map[bool]time.Duration{false: longSuperstep, true: longSuperstepInHandOver} {
		s := newFastPathScene(t)
		s.wait(limit - 1)
		s.answerAll(superstep.Answer{DirectMessages: directMessages("01a 02b")})
		s.answer(2, superstep.Answer{})
		s.r.HoldFastPaths(isHeld)
		s.wait(limit - 1)
		if c := s.commit(); c != nil && c.End != nil {
			t.Fatal("it ends early")
		}
		s.wait(1)
		s.answer(1, superstep.Answer{DirectMessages: directMessages("10c"), CallOutputs: []superstep.CallOutput{{Position: 1, Outcome: callOutputWith("late").Outcome}}})
		s.wantSent("| run 2.1 01a | run 2.1 02b")
		if end := s.wantEnd("2.1", "1"); end.Elapsed != int64(2*limit-1) || s.output() != "" {
			t.Errorf("the end is %+v, and the output %q", end, s.output())
		}
	}
}

func TestAnswerBeyondTheMemoryIsSkippedFromItsFirstPiece(t *testing.T) {
	s := newFastPathScene(t)
	s.r.fastPaths.limit = 4 << 20
	body := [][]byte{make([]byte, 5<<19)}
	first := s.pieces(superstep.Answer{DirectMessages: []superstep.DirectMessage{{From: 0, To: 2, Inputs: body}}})
	second := s.pieces(superstep.Answer{DirectMessages: []superstep.DirectMessage{{From: 1, To: 2, Inputs: body}}})
	s.receive(0, first[0])
	s.receive(1, second[0])
	if used := s.r.fastPaths.used; used < len(body[0]) || used > 3<<20 || s.r.fastPaths.byNumber[s.number].isRunning() {
		t.Errorf("it counts %d bytes, or the sprint goes on", used)
	}
	s.receive(1, second[1:]...)
	s.receive(0, first[1])
	s.workers[0].session.StreamBroke(s.now)
	s.review()
	if end := s.wantEnd("2.0", "012"); !end.IsFull {
		t.Errorf("the end is %+v", end)
	}
}

func TestDirectMessagesCountUntilTheirReceiversHaveAnswered(t *testing.T) {
	const size = 3 << 20
	s := newFastPathScene(t)
	s.answerAll(superstep.Answer{DirectMessages: []superstep.DirectMessage{{To: 1, Call: "a", Inputs: [][]byte{make([]byte, size)}}}})
	s.wantSent("| run 2.1 a |")
	if used := s.r.fastPaths.used; used < 2*size || used > 2*size+1000 {
		t.Errorf("it counts %d bytes for the answer and the batch", used)
	}
	s.answer(1, superstep.Answer{})
	if used := s.r.fastPaths.used; used != 0 {
		t.Errorf("it counts %d bytes after the round", used)
	}
}

func TestInvalidPiecesEndTheStream(t *testing.T) {
	for _, piece := range []*api.WavePiece{nil, {Data: []byte{1}}, {Data: []byte{1}, Rest: 1 << 63}} {
		s := newFastPathScene(t)
		if _, err := s.r.ReceivePieces(s.workers[0].session, []*api.WavePiece{piece}, s.now, new(sync.Mutex)); err == nil {
			t.Errorf("%v is accepted", piece)
		}
	}
}

func TestDoubtfulAnswerLosesTheStoreInterval(t *testing.T) {
	const invalid, outOfTurn = "w0 has sent an invalid answer", "w0 has answered a wave out of turn"
	for name, row := range map[string]struct {
		answers []superstep.Answer
		cause   string
	}{
		"lost draft":      {[]superstep.Answer{{}, {Lost: "killed"}}, "w0 has lost the variables of the loop: killed"},
		"second answer":   {[]superstep.Answer{{}, {}}, outOfTurn},
		"other round":     {[]superstep.Answer{{Place: superstep.Place{Round: 3}}}, outOfTurn},
		"other wave":      {[]superstep.Answer{{Place: superstep.Place{Round: 2, Superstep: 1}}}, outOfTurn},
		"foreign sender":  {[]superstep.Answer{{DirectMessages: directMessages("12a")}}, invalid},
		"no sender":       {[]superstep.Answer{{DirectMessages: []superstep.DirectMessage{{From: -1, To: 1}}}}, invalid},
		"no receiver":     {[]superstep.Answer{{DirectMessages: directMessages("03a")}}, invalid},
		"own receiver":    {[]superstep.Answer{{DirectMessages: directMessages("00a")}}, invalid},
		"foreign note":    {[]superstep.Answer{{CallOutputs: []superstep.CallOutput{{Position: 1}}}}, invalid},
		"oversized note":  {[]superstep.Answer{{CallOutputs: []superstep.CallOutput{{Outcome: make([]byte, record.MaxOutcome+1)}}}}, invalid},
		"too many voters": {[]superstep.Answer{{Votes: 2}}, invalid},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFastPathScene(t)
			for _, a := range row.answers {
				s.answer(0, a)
			}
			s.wantLoss(row.cause)
			s.wantSent("abandon 0.0 | abandon 0.0 | abandon 0.0")
		})
	}
}

func TestLostWorkerLosesTheFastPath(t *testing.T) {
	s := newFastPathScene(t)
	s.step(&record.WorkerLost{Worker: "w1", Incarnation: 1})
	s.review()
	s.wantLoss("c1 was lost")
}

func TestFailedReportAbandonsTheCallsOfOtherWorkers(t *testing.T) {
	for _, hasNewLeader := range []bool{false, true} {
		s := newFastPathScene(t)
		s.wait(longSuperstep)
		s.commit()
		if hasNewLeader {
			s.changeLeader()
		}
		s.takeSent()
		task := s.s.Head("c0")
		s.step(&record.Complete{Task: task.ID, Attempt: task.Attempt, Worker: "w0", Incarnation: 1, Status: record.Stopped, Epoch: task.Epoch,
			BaseVersion: s.s.Namespace("c0").Version})
		s.wantSent("abandon 0.0 | abandon 0.0 | abandon 0.0")
		s.wantNoMemory()
	}
}

func TestEachStreamHearsTheEndOnce(t *testing.T) {
	s := newFastPathScene(t)
	s.answerAll(superstep.Answer{Exit: superstep.AfterRound})
	s.commit()
	s.takeSent()
	task := s.s.Head("c0")
	s.step(&record.Return{Worker: "w0", Incarnation: 1, Attempts: []record.AttemptRef{{Task: task.ID, Number: task.Attempt}}})
	s.wantSent("report | |")
}

func TestBrokenStreamCostsNoRound(t *testing.T) {
	t.Run("between two batches", func(t *testing.T) {
		s := newFastPathScene(t)
		s.answer(0, superstep.Answer{})
		old := s.workers[0]
		s.connect(0)
		s.workers[0], old = old, s.workers[0]
		s.answer(0, superstep.Answer{Lost: "on the old stream"})
		s.workers[0] = old
		s.answer(1, superstep.Answer{})
		s.answer(2, superstep.Answer{})
		s.wantSent("run 3.0 | run 3.0 | run 3.0")
	})
	t.Run("before a batch", func(t *testing.T) {
		s := newFastPathScene(t)
		s.answer(1, superstep.Answer{})
		s.workers[1].session.StreamBroke(s.now)
		s.answer(0, superstep.Answer{DirectMessages: directMessages("01a")})
		s.answer(2, superstep.Answer{})
		s.wantSent("| |")
		s.connect(1)
		s.wantSent("| repeat 2.1 01a |")
		s.review()
		s.wantEnd("2.1", "1")
	})
	t.Run("after the end", func(t *testing.T) {
		s := newFastPathScene(t)
		s.answer(0, superstep.Answer{})
		s.wait(longSuperstep)
		s.commit()
		s.takeSent()
		s.connect(0)
		s.connect(1)
		s.wantSent("end 2.0, report | repeat 2.0 c1, end 2.0 unheard, report |")
	})
}

func TestNewLeaderMeetsAFastPath(t *testing.T) {
	t.Run("with progress", func(t *testing.T) {
		s := newFastPathScene(t)
		s.answerAll(superstep.Answer{})
		s.wait(progressInterval)
		s.commit()
		s.changeLeader()
		s.wantSent("| |")
		s.wantLoss("the leader has changed")
	})
	t.Run("after its end", func(t *testing.T) {
		s := newFastPathScene(t)
		s.answerAll(superstep.Answer{Exit: superstep.OtherSubtask})
		s.commit()
		s.changeLeader()
		s.wantSent("end 2.0 unheard, report | end 2.0, report | end 2.0, report")
	})
	t.Run("before its first wave", func(t *testing.T) {
		s := newOpeningScene(t)
		s.r.HoldFastPaths(true)
		s.succeed()
		s.wait(longSuperstep)
		s.wantSent("| |")
		if s.r.RunsFastPaths() || len(s.commands) > 0 {
			t.Fatalf("the leader cannot hand over, and proposes %v", s.commands)
		}
		s.changeLeader()
		s.wantSent("run 2.0 c0 | run 2.0 c1 | run 2.0 c2")
	})
}

func TestHandOverWaitsUntilTheLogHasTheEnd(t *testing.T) {
	s := newFastPathScene(t)
	s.r.HoldFastPaths(true)
	before := s.r.RunsFastPaths()
	s.answerAll(superstep.Answer{})
	proposed := s.r.RunsFastPaths()
	s.commit()
	if after := s.r.RunsFastPaths(); !before || !proposed || after {
		t.Errorf("RunsSprints returns %v, %v and %v", before, proposed, after)
	}
}

func TestCommandIsRepeatedAfterAnError(t *testing.T) {
	for _, isApplied := range []bool{false, true} {
		s := newFastPathScene(t)
		s.answerAll(superstep.Answer{CallOutputs: []superstep.CallOutput{callOutputWith("a")}})
		s.wait(progressInterval)
		c := s.commands[0]
		s.answerAll(superstep.Answer{CallOutputs: []superstep.CallOutput{callOutputWith("b")}, Exit: superstep.AfterRound})
		if len(s.commands) != 1 {
			t.Fatalf("%d commands are on their way", len(s.commands))
		}
		if isApplied {
			s.step(c)
		}
		s.commands = nil
		s.r.Reviewed(c, errors.New("no majority"))
		s.review()
		s.wantEnd("3.0", "")
		if got := s.output(); got != "ab" {
			t.Errorf("the output is %q", got)
		}
	}
}

func TestSuperstepsWaitForTheLogToTakeTheirOutput(t *testing.T) {
	s := newFastPathScene(t)
	var outputs []superstep.CallOutput
	for _, letter := range "abcdef" {
		outputs = append(outputs, callOutputWith(strings.Repeat(string(letter), 200<<10)))
	}
	s.answerAll(superstep.Answer{CallOutputs: outputs})
	s.review()
	s.wantSent("| |")
	if c := s.commands[0].(*record.AdvanceFastPath); len(s.commands) != 1 || len(c.Notes) != 1 {
		t.Fatalf("it proposes %d commands, and the first has %d notes", len(s.commands), len(c.Notes))
	}
	s.commit()
	s.wantSent("run 3.0 | run 3.0 | run 3.0")
	s.answerAll(superstep.Answer{CallOutputs: slices.Clone(outputs[:2]), Exit: superstep.AfterRound})
	s.wantEnd("3.0", "")
	if got := s.output(); got != "abcdefab" {
		t.Errorf("the output is %q", got)
	}
}
