package scheduler

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
)

// checkHistories checks that tasks and the records of their histories belong together.
func checkHistories(s *State) (err error) {
	histories := historyRecords{}
	for _, t := range s.tasks.byID {
		histories.add(t)
	}
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		histories.add(mustTask(rec))
		return true
	})
	s.rec.Scan("y", "", func(key string, b []byte) bool {
		err = histories.check(key, b)
		return err == nil
	})
	if err == nil && len(histories) > 0 {
		return fmt.Errorf("the records %v are missing", histories)
	}
	return err
}

// TestStoredHistoryIsTheSame gives a task the same failures and retries in two states. One keeps the history in the task's
// record, and is the oracle. The other one moves it to disk from some moment on.
func TestStoredHistoryIsTheSame(t *testing.T) {
	for seed := range seeds.Range(5, 50) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		oracle, s := mustLoad(plainRecords{}), mustLoad(plainRecords{})
		both := func(c Command) {
			oracle.Step(c)
			s.Step(c)
		}
		both(&RaiseLevel{storedHistory - 1})
		both(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		both(&Submit{ID: "a", Kind: Run, Retries: 11})
		raiseAt := rnd.IntN(15)
		for i := range 40 {
			if i == raiseAt {
				s.Step(&RaiseLevel{storedHistory})
			}
			c := success(s.Task("a"), 0)
			c.Status, c.Cause = Failure, strings.Repeat("e", rnd.IntN(300))
			c.Outcome = bytes.Repeat([]byte{byte(i)}, rnd.IntN(1<<rnd.IntN(20)))
			c.Usage.CPUMicros = rnd.Uint64N(2)
			both(c)
			s = mustLoad(s.settled())
			got, want := s.Task("a"), oracle.Task("a")
			if !slices.Equal(got.ReadCauses(), want.Causes) {
				t.Fatalf("seed %d, attempt %d: causes %q, want %q", seed, i, got.ReadCauses(), want.Causes)
			}
			if !reflect.DeepEqual(got.ReadEarlier(), want.Earlier) {
				t.Fatalf("seed %d, attempt %d: the %d earlier attempts differ from the %d of the oracle", seed, i, len(got.ReadEarlier()), len(want.Earlier))
			}
			if size := len(got.append(nil)); i >= raiseAt && !got.State.Final() && size > 2*MaxCauseBytes {
				t.Fatalf("seed %d, attempt %d: the live task has %d bytes", seed, i, size)
			}
			both(&Retry{ID: "a"}) // if it has failed for good
		}
		s.Step(&Complete{Task: "a", Attempt: s.Task("a").Attempt, Worker: "w", Incarnation: 1, Status: Success})
		s.Advance(2 * Retention)
		if err := checkHistories(s); err != nil || s.Task("a") != nil {
			t.Fatalf("seed %d: the expired task has left records: %v", seed, err)
		}
	}
}
