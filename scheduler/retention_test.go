package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func checkRetained(s *State) error { return s.retention.CheckInvariants(s.Clock) }

// checkParkedCounts compares the numbers of parked tasks with the tasks.
func checkParkedCounts(s *State) error {
	are := map[string]uint64{}
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		if t := record.MustDecodeTask(rec); t.Parked() {
			name, _ := namesOf(t)
			are[name]++
		}
		return true
	})
	if !maps.Equal(are, parkedByQueue(s)) {
		return fmt.Errorf("parked are %v, counted %v", are, parkedByQueue(s))
	}
	return nil
}

// checkParked also checks the stored counts.
func checkParked(s *State) error {
	if err := checkParkedCounts(s); err != nil {
		return err
	}
	again := mustLoad(s.settled())
	if !maps.Equal(parkedByQueue(again), parkedByQueue(s)) {
		return fmt.Errorf("parked are %v, loaded %v", parkedByQueue(s), parkedByQueue(again))
	}
	return nil
}

// TestKeep checks that a finished task is kept for its own retention period, which can be
// shorter or longer than the usual one.
func TestKeep(t *testing.T) {
	s := newScene(t, 1)
	s.submit("first", "", record.Timing{})
	s.end("first", record.Success)
	for id, keep := range map[string]int64{"short": 3 * record.Second, "long": record.Retention + 2*record.Second, "default": 0} {
		s.submit(id, "", record.Timing{Keep: keep})
		s.end(id, record.Success)
	}
	there := func() (out []string) {
		for _, id := range []string{"short", "default", "long"} {
			if s.state.Task(id) != nil {
				out = append(out, id)
			}
		}
		return out
	}
	for _, x := range []struct {
		wait int64
		want string
	}{{3*record.Second - 1, "short default long"}, {1, "default long"}, {record.Retention - 3*record.Second, "long"}, {2 * record.Second, ""}} {
		s.wait(x.wait)
		s.submit(fmt.Sprint("next", s.now), "", record.Timing{}) // retention is checked when a task ends
		s.end(fmt.Sprint("next", s.now), record.Success)
		s.reload()
		if got := strings.Join(there(), " "); got != x.want {
			t.Errorf("%d seconds later: %q, want %q", x.wait/record.Second, got, x.want)
		}
	}
	s.refused(&record.Submit{ID: "x", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{Keep: record.MaxKeep + 1}}}, record.Invalid, "kept")
}

// TestKeptForFold checks that results are kept until they are folded.
func TestKeptForFold(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.OpenJob{ID: "j", Fold: "f"})
	s.submit("first", "f", record.Timing{})
	s.do(&record.Submit{ID: "a", Job: "j", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{Keep: record.Second}}})
	s.end("a", record.Success)
	s.wait(2 * record.Second)
	s.wantState("a", record.Succeeded)
	s.reload()
	s.end("first", record.Success)
	s.end("a/fold", record.Success)
	s.wait(retention.NeededExtension)
	if s.state.Task("a") != nil {
		t.Error("it is kept after it was folded")
	}
}

// TestKeptFully checks that the tasks that expire next are removed if a limit is exceeded.
func TestKeptFully(t *testing.T) {
	s := newScene(t, 1)
	s.state.retention.Limits.Kept.Count = 0
	s.submit("a", "", record.Timing{Keep: record.Second})
	s.end("a", record.Success)
	if s.state.Task("a") != nil {
		t.Error("a task is kept past the limit")
	}
}

// TestFinishedFrom checks that pages of finished tasks contain each one once, the newest first.
func TestFinishedFrom(t *testing.T) {
	s := newScene(t, 1)
	var want []string
	for i := range 40 {
		id := fmt.Sprintf("t%02d", i)
		s.submit(id, "", record.Timing{Keep: []int64{0, 3600 * record.Second, 0}[i%3]})
		s.end(id, record.Permanent)
		s.wait(1)
		if i%7 == 3 {
			s.do(&record.RemoveTask{ID: id})
		} else {
			want = append(want, id)
		}
	}
	slices.Reverse(want)
	for look := 1; look < 50; look += 3 {
		var got []string
		for from := ""; ; {
			next, err := s.state.FinishedFrom(from, look, func(t *record.Task) bool { got = append(got, t.ID); return len(got)%5 != 0 })
			if err != nil {
				t.Fatal(err)
			}
			from = next
			if from == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("pages of %d: %q, want %q", look, got, want)
		}
	}
	for _, bad := range []string{"x", "1.2", "1.x.", "x.1."} {
		if _, err := s.state.FinishedFrom(bad, 1, nil); err == nil {
			t.Errorf("%q is a place", bad)
		}
	}
}

// A finished task is kept while a live task depends on it.
func TestKeptForDependents(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: record.NewestLevel})
	s.submit("short", "", record.Timing{Keep: record.Second})
	s.end("short", record.Success)
	s.submit("plain", "", record.Timing{})
	s.end("plain", record.Success)
	s.submit("both", "", record.Timing{After: []string{"short", "plain"}, AfterWhen: record.AllSucceeded, At: s.now + 2*record.Retention})
	s.wait(2*record.Retention - record.Second)
	s.submit("next", "", record.Timing{}) // retention is checked when a task ends
	s.end("next", record.Success)
	s.reload()
	s.wait(record.Second)
	s.wantState("both", record.Running)
	s.wantState("short", record.Succeeded)
	s.wantState("plain", record.Succeeded)
	s.end("both", record.Success)
	s.wait(retention.NeededExtension)
	if s.state.Task("short") != nil || s.state.Task("plain") != nil || s.state.dependencies.LastNeeded(func(string) bool { return true }) != "" {
		t.Error("they are kept after the task that ran after them ended")
	}
}

// longJob returns a scene in which the job j runs the task last, and its tasks first and short have
// ended.
func longJob(t *testing.T, level uint64) *scene {
	s := newScene(t, 3)
	s.do(&record.RaiseLevel{Level: level})
	s.do(&record.OpenJob{ID: "j"})
	for _, id := range []string{"first", "short", "last"} {
		s.do(&record.Submit{ID: id, Job: "j", Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{Keep: map[string]int64{"short": record.Second}[id]}}})
	}
	s.do(&record.SealJob{ID: "j", Total: 3})
	s.end("first", record.Success)
	s.end("short", record.Success)
	return s
}

// has lets time pass and another task end, and reports whether the state still has a task.
func (s *scene) has(id string, after int64) bool {
	s.t.Helper()
	s.wait(after)
	s.submit(fmt.Sprint("other", s.now), "", record.Timing{})
	s.end(fmt.Sprint("other", s.now), record.Success)
	return s.state.Task(id) != nil
}

func TestLongJobKeepsItsResults(t *testing.T) {
	if longJob(t, since.WholeJobs-1).has("first", record.Retention) {
		t.Error("an earlier level keeps the task")
	}
	s := longJob(t, since.WholeJobs)
	if !s.has("first", record.Retention) || !s.has("first", 2*record.Retention) || s.has("short", 1) {
		t.Fatalf("while the job runs: %+v and %+v", s.state.Task("first"), s.state.Task("short"))
	}
	s.reload()
	if err := checkRetained(s.state); err != nil {
		t.Error(err)
	}
	s.end("last", record.Success)
	if !s.has("first", record.RetentionAfterJob-1) || s.has("first", 1) {
		t.Error("the task does not expire at RetentionAfterJob")
	}

	s = longJob(t, since.WholeJobs)
	s.state.retention.Limits.Kept.Bytes = 0
	if s.has("first", record.Retention) {
		t.Error("the task is kept beyond the limit")
	}
}

// Output files outlast both the age and the amount of the finished tasks.
func TestOpenJobKeepsItsFiles(t *testing.T) {
	for _, x := range []struct {
		level uint64
		full  bool
	}{{since.RetentionByOutcome - 1, false}, {since.RetentionByOutcome - 1, true}, {record.NewestLevel, false}, {record.NewestLevel, true}} {
		s, full := newScene(t, 1), x.full
		s.do(&record.RaiseLevel{Level: x.level})
		s.do(&record.WorkerUp{Worker: "x", Incarnation: 1, Slots: 1, Has: runsEverything})
		s.do(uploadOf("exe"))
		s.do(&record.OpenJob{ID: "j", Work: string(kinds.Program), Attached: programOf("exe")})
		s.do(&record.Submit{ID: "a", Job: "j", Kind: record.Run, Options: workOptions(kinds.Program, nil)})
		s.do(uploadOf("files"))
		s.do(&record.Complete{Task: "a", Attempt: 1, Worker: "x", Incarnation: 1, Status: record.Success, Files: manifestOf("files")})
		if full {
			s.state.retention.Limits.Class.Bytes = 0
		} else {
			s.wait(record.Retention)
		}
		s.wait(1)
		if first, _ := listBounds(s.state); first == 0 || s.state.Part(uploadOf("files").Hash) == nil {
			t.Fatalf("full: %v; the list begins at %d, and the task is %+v", full, first, s.state.Task("a"))
		}
		s.do(&record.CancelJob{ID: "j"})
		s.wait(record.RetentionAfterJob)
		if s.state.Part(uploadOf("files").Hash) != nil {
			t.Errorf("full: %v; the files remain", full)
		}
	}
}

// parkedByQueue returns the numbers of parked tasks that the state has counted.
func parkedByQueue(s *State) map[string]uint64 {
	counts := map[string]uint64{}
	for _, queue := range s.retention.QueuesWithParked() {
		counts[queue] = uint64(s.retention.ParkedIn(queue))
	}
	return counts
}

// listBounds returns the numbers of the oldest and the next entry in the list of finished tasks.
func listBounds(s *State) (first, next uint64) {
	oldest, following, _ := s.retention.ListCounters()
	return *oldest, *following
}
