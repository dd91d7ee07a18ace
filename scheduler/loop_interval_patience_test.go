package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// silence lets the leader wait for the store interval of "l" on a worker, and for some first
// attempts.
func (s *storeIntervalScene) silence(worker string, interval bool, tasks ...string) {
	s.t.Helper()
	c := &record.WorkerSilent{WorkerLost: record.WorkerLost{Worker: worker, Incarnation: s.incarnation, Guess: true, Cause: "silence"}}
	if interval {
		c.Awaited = append(c.Awaited, record.AwaitedAttempt{AttemptRef: record.AttemptRef{Task: "l"}, Left: 90 * record.Second})
	}
	for _, id := range tasks {
		c.Awaited = append(c.Awaited, record.AwaitedAttempt{AttemptRef: record.AttemptRef{Task: id, Number: 1}, Left: 90 * record.Second})
	}
	s.do(c)
}

// The worker of c0 has no attempt when it falls silent, and its next task is due during the
// silence.
func TestStoreIntervalWaitsForASilentWorker(t *testing.T) {
	onEachLevel(t, func(t *testing.T, s *storeIntervalScene) {
		s.spreadOverThree()
		s.runIn("c0")
		s.silence("w", true)
		s.reload()
		s.runIn("c1", "c2")
		if s.state.Level < since.AwaitedStoreIntervals {
			s.wantRepetition("was lost")
			return
		}
		const want = "its worker w, which is silent; the loop repeats its rounds within 90 s"
		if got := s.state.WaitsFor(s.state.Head("c0")); got != want {
			t.Errorf("the message waits for %q, want %q", got, want)
		}
		if got := s.state.WaitReasons().OfRound("l", nil, s.state.Clock+notableWait); !strings.HasSuffix(got, "waits for worker w, which is silent") {
			t.Errorf("the loop says %q", got)
		}
		s.silence("w", true) // the leader saves the time that is left
		s.do(&record.WorkerHeard{Worker: "w", Incarnation: s.incarnation})
		s.wantSuccess()
		s.wantLosses(0, "")
	})
}

// The worker may have run them, and a second attempt would not fit its working copy.
func TestSilentWorkerKeepsAllAttemptsOfItsStoreInterval(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.sendsTo = "c0"
		s.runIn("c0", "c1")
		s.sendsTo = ""
		s.runIn("c2")
		before := len(s.state.Assigned("w"))
		s.do(&record.Submit{ID: "short", Kind: record.Run})
		s.silence("w", true)
		s.wantState("short", record.Queued)
		list := s.state.Assigned("w")
		for _, task := range list {
			if task.Attempt != 1 || task.Losses > 0 {
				t.Errorf("task %s is in attempt %d after %d losses", task.ID, task.Attempt, task.Losses)
			}
		}
		if len(list) != before || before <= len(trio) {
			t.Errorf("the worker keeps %d of %d attempts, of which some should be in advance", len(list), before)
		}
	})
}

func TestStoreIntervalIsLostWhenItsWaitIsOver(t *testing.T) {
	onPlannedEnds(t, func(_ *testing.T, s *storeIntervalScene) {
		s.beginInRound(5)
		s.do(&record.Submit{ID: "long", Kind: record.Run})
		s.do(s.worker("other"))
		s.silence("w", true, "long")
		s.silence("w", false, "long")
		s.wantState("long", record.Running)
		s.wantRepetition("was lost")
	})
}

func TestNobodyWaitsForAStoreIntervalThatNeedsNoWorker(t *testing.T) {
	onPlannedEnds(t, func(t *testing.T, s *storeIntervalScene) {
		s.spreadOverThree()
		s.silence("w", true)
		w := s.state.Worker("w")
		if began := s.state.StoreIntervalsOn(w); len(began) != 1 || len(s.state.Awaited(w)) != 1 {
			t.Fatalf("the worker has the stretches %v, and the farm waits for %v", began, s.state.Awaited(w))
		}
		s.do(asFailure(s.reportIn("c1")))
		if began := s.state.StoreIntervalsOn(w); len(began)+len(s.state.Awaited(w))+w.Assigned() > 0 {
			t.Errorf("after a failure, the worker has the stretches %v, and the farm waits for %v", began, s.state.Awaited(w))
		}
		s.silence("w", true)
		if s.state.Worker("w") != nil {
			t.Error("the worker remains")
		}
	})
}
