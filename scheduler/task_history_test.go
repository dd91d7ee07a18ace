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
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// checkHistories checks that tasks and the records of their histories belong together.
func checkHistories(s *State) (err error) {
	histories := historyRecords{}
	for _, t := range liveTasks(s) {
		histories.add(t)
	}
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		histories.add(record.MustDecodeTask(rec))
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

// TestStoredHistoryIsTheSame gives a task the same failures and retries in two states. One keeps
// the history in the task's record, and is the oracle. The other one moves it to disk from some
// moment on.
func TestStoredHistoryIsTheSame(t *testing.T) {
	for seed := range seeds.Range(5, 50) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		oracle, s := mustLoad(plainRecords{}), mustLoad(plainRecords{})
		both := func(c record.Command) {
			oracle.Step(c)
			s.Step(c)
		}
		both(&record.RaiseLevel{Level: since.StoredHistory - 1})
		both(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
		both(&record.Submit{ID: "a", Kind: record.Run, Retries: 11})
		raiseAt := rnd.IntN(15)
		for i := range 40 {
			if i == raiseAt {
				s.Step(&record.RaiseLevel{Level: since.StoredHistory})
			}
			c := success(s.Task("a"), 0)
			c.Status, c.Cause = record.Failure, strings.Repeat("e", rnd.IntN(300))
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
			if size := len(got.Append(nil)); i >= raiseAt && !got.State.Final() && size > 2*record.MaxCauseBytes {
				t.Fatalf("seed %d, attempt %d: the live task has %d bytes", seed, i, size)
			}
			both(&record.Retry{ID: "a"}) // if it has failed for good
		}
		s.Step(&record.Complete{Task: "a", Attempt: s.Task("a").Attempt, Worker: "w", Incarnation: 1, Status: record.Success})
		s.Advance(2 * record.Retention)
		if err := checkHistories(s); err != nil || s.Task("a") != nil {
			t.Fatalf("seed %d: the expired task has left records: %v", seed, err)
		}
	}
}
