package scheduler

import (
	"cmp"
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

// retainedSize returns the bytes that the limits of retention count for a record, given
// the size in its entry.
func retainedSize(s *State, key string, entry uint64) uint64 {
	rec := s.rec.Get(key)
	if strings.HasPrefix(key, "t/") && record.MustTask(rec).Handling != record.Unhandled {
		return entry // the record has changed since its end, and may have lost its files
	}
	size := uint64(len(rec))
	if strings.HasPrefix(key, "t/") && record.MustTask(rec).EnsureOptions().ExpiredMessage {
		// A task counts with the size that it had at its end, and this mark comes later.
		unmarked := record.MustTask(rec)
		unmarked.Options.ExpiredMessage = false
		size = uint64(len(unmarked.Append(nil)))
	}
	if strings.HasPrefix(key, "t/") && record.MustTask(rec).LargeResult != nil {
		size += record.MustTask(rec).LargeResult.Size
	}
	if strings.HasPrefix(key, "t/") {
		size += record.MustTask(rec).Separate.Bytes() + record.MustTask(rec).History.Bytes()
	}
	return size
}

// checkRetained checks that the list of finished tasks and jobs contains each one once.
func checkRetained(s *State) error {
	size, listed, stored, gone := uint64(0), 0, 0, 0
	look := retention.Lookup{From: &s.retention.Finished}
	for n := s.retention.Finished.First; n < s.retention.Finished.Next; n++ {
		if l := look.At(n); l.Kind != record.ListedNothing {
			listed++
			size += retainedSize(s, l.Key(), l.Size)
		} else {
			gone++
		}
	}
	if err := checkListRecords(s); err != nil {
		return err
	}
	own, err := checkKept(s)
	if err != nil {
		return err
	}
	classEntry, err := checkRetentionClasses(s)
	if err != nil {
		return err
	}
	own += classEntry
	for _, prefix := range []string{"t/", "h/"} {
		s.rec.Scan(prefix, "", func(string, []byte) bool { stored++; return true })
	}
	if listed+own != stored || uint64(listed+gone) != s.retention.Finished.Next-s.retention.Finished.First || size != s.retention.Finished.Bytes {
		return fmt.Errorf("%d finished are stored, %d listed, %d counted, of %d bytes, counted %d", stored, listed, s.retention.Finished.Next-s.retention.Finished.First, size, s.retention.Finished.Bytes)
	}
	return nil
}

// checkRetentionClasses checks the retention classes like "farm verify", and the sizes of their
// entries. It returns the number of entries.
func checkRetentionClasses(s *State) (n int, err error) {
	each := func(prefix string, check func(string, []byte) error) {
		s.rec.Scan(prefix, "", func(key string, b []byte) bool {
			err = cmp.Or(err, check(key, b))
			return err == nil
		})
	}
	s.retention.Check(each)
	each(record.ExpiryPrefix, func(key string, b []byte) error {
		n++
		e := retention.MustClassEntry(key, b)
		size := retainedSize(s, e.Key(), e.Size)
		if retention.IsLastingRetentionClass(e.RetentionClass) {
			size = s.Task(e.ID).LastingBytes(size)
		}
		if e.Size != size {
			return fmt.Errorf("the entry %+v has a wrong size", e)
		}
		return nil
	})
	return n, err
}

// checkListRecords checks that the list has the expected records, and no others.
func checkListRecords(s *State) error {
	pages := uint64(0)
	s.rec.Scan("F/", "", func(string, []byte) bool { pages++; return true })
	full := s.retention.Finished.Next/retention.PageEntries - s.retention.Finished.First/retention.PageEntries // without the last page, which may not be written yet
	if pages < full || pages > full+min(s.retention.Finished.Next%retention.PageEntries, 1) {
		return fmt.Errorf("%d pages are stored, of %d to %d", pages, s.retention.Finished.First, s.retention.Finished.Next)
	}
	return nil
}

// checkParkedCounts compares the numbers of parked tasks with the tasks.
func checkParkedCounts(s *State) error {
	are := map[string]uint64{}
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		if t := record.MustTask(rec); t.Parked() {
			name, _ := namesOf(t)
			are[name]++
		}
		return true
	})
	if !maps.Equal(are, s.retention.Parked.ByQueue) {
		return fmt.Errorf("parked are %v, counted %v", are, s.retention.Parked.ByQueue)
	}
	return nil
}

// checkParked also checks the stored counts.
func checkParked(s *State) error {
	if err := checkParkedCounts(s); err != nil {
		return err
	}
	again := mustLoad(s.settled())
	if !maps.Equal(again.retention.Parked.ByQueue, s.retention.Parked.ByQueue) {
		return fmt.Errorf("parked are %v, loaded %v", s.retention.Parked.ByQueue, again.retention.Parked.ByQueue)
	}
	return nil
}

// checkKept checks the finished tasks with their own retention period.
func checkKept(s *State) (n int, err error) {
	size := uint64(0)
	s.rec.Scan("k/", "", func(key string, _ []byte) bool {
		n++
		id := strings.TrimPrefix(key, "k/")
		k, t := s.retention.Kept.ByID[id], s.Task(id)
		if k == nil || t == nil || !t.State.Final() || k.Until < t.Finished+t.Timing().Keep || k.Until <= s.Clock {
			err = fmt.Errorf("task %s is kept as %+v", id, k)
			return false
		}
		size += retainedSize(s, "t/"+id, s.retention.Kept.ByID[id].Size)
		return true
	})
	if err == nil && (n != len(s.retention.Kept.ByID) || n != len(s.retention.Kept.ByExpiry) || size != s.retention.Kept.Bytes) {
		err = fmt.Errorf("%d tasks of %d bytes are kept, %d of %d counted", n, size, len(s.retention.Kept.ByID), s.retention.Kept.Bytes)
	}
	return n, err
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
	for i := range retention.MaxKept {
		id := fmt.Sprint("x", i)
		s.state.retention.Kept.ByID[id] = &retention.Kept{ID: id}
	}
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
	s.state.retention.Kept.Bytes += retention.MaxKeptBytes / 10 * 9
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
		if s.state.retention.Finished.First == 0 || s.state.Part(uploadOf("files").Hash) == nil {
			t.Fatalf("full: %v; the list begins at %d, and the task is %+v", full, s.state.retention.Finished.First, s.state.Task("a"))
		}
		s.do(&record.CancelJob{ID: "j"})
		s.wait(record.RetentionAfterJob)
		if s.state.Part(uploadOf("files").Hash) != nil {
			t.Errorf("full: %v; the files remain", full)
		}
	}
}
