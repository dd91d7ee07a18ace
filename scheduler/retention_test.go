package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"farm/internal/work/kinds"
)

// retainedSize returns the bytes that the limits of retention count for a record, given
// the size in its entry.
func retainedSize(s *State, key string, entry uint64) uint64 {
	rec := s.rec.Get(key)
	if strings.HasPrefix(key, "t/") && mustTask(rec).handling != Unhandled {
		return entry // the record has changed since its end, and may have lost its files
	}
	size := uint64(len(rec))
	if strings.HasPrefix(key, "t/") && mustTask(rec).options().expiredMessage {
		// A task counts with the size that it had at its end, and this mark comes later.
		unmarked := mustTask(rec)
		unmarked.Options.expiredMessage = false
		size = uint64(len(unmarked.append(nil)))
	}
	if strings.HasPrefix(key, "t/") && mustTask(rec).LargeResult != nil {
		size += mustTask(rec).LargeResult.Size
	}
	if strings.HasPrefix(key, "t/") {
		size += mustTask(rec).separate.bytes() + mustTask(rec).history.bytes()
	}
	return size
}

// checkRetained checks that the list of finished tasks and jobs contains each one once.
func checkRetained(s *State) error {
	size, listed, stored, gone := uint64(0), 0, 0, 0
	look := lookup{from: &s.retention.finished}
	for n := s.retention.finished.first; n < s.retention.finished.next; n++ {
		if l := look.at(n); l.kind != listedNothing {
			listed++
			size += retainedSize(s, l.key(), l.size)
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
	shelved, err := checkShelves(s)
	if err != nil {
		return err
	}
	own += shelved
	for _, prefix := range []string{"t/", "h/"} {
		s.rec.Scan(prefix, "", func(string, []byte) bool { stored++; return true })
	}
	if listed+own != stored || uint64(listed+gone) != s.retention.finished.next-s.retention.finished.first || size != s.retention.finished.bytes {
		return fmt.Errorf("%d finished are stored, %d listed, %d counted, of %d bytes, counted %d", stored, listed, s.retention.finished.next-s.retention.finished.first, size, s.retention.finished.bytes)
	}
	return nil
}

// checkShelves checks the shelves like "farm verify", and the sizes of their entries. It returns the number of entries.
func checkShelves(s *State) (n int, err error) {
	each := func(prefix string, check func(string, []byte) error) {
		s.rec.Scan(prefix, "", func(key string, b []byte) bool {
			err = cmp.Or(err, check(key, b))
			return err == nil
		})
	}
	s.retention.check(each)
	each(expiryPrefix, func(key string, b []byte) error {
		n++
		e := mustShelved(key, b)
		size := retainedSize(s, e.key(), e.size)
		if isLastingShelf(e.shelf) {
			size = s.Task(e.id).lastingBytes(size)
		}
		if e.size != size {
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
	full := s.retention.finished.next/pageEntries - s.retention.finished.first/pageEntries // without the last page, which may not be written yet
	if pages < full || pages > full+min(s.retention.finished.next%pageEntries, 1) {
		return fmt.Errorf("%d pages are stored, of %d to %d", pages, s.retention.finished.first, s.retention.finished.next)
	}
	return nil
}

// checkParkedCounts compares the numbers of parked tasks with the tasks.
func checkParkedCounts(s *State) error {
	are := map[string]uint64{}
	s.rec.Scan("t/", "", func(_ string, rec []byte) bool {
		if t := mustTask(rec); t.parked() {
			name, _ := namesOf(t)
			are[name]++
		}
		return true
	})
	if !maps.Equal(are, s.retention.parked.byQueue) {
		return fmt.Errorf("parked are %v, counted %v", are, s.retention.parked.byQueue)
	}
	return nil
}

// checkParked also checks the stored counts.
func checkParked(s *State) error {
	if err := checkParkedCounts(s); err != nil {
		return err
	}
	again := mustLoad(s.settled())
	if !maps.Equal(again.retention.parked.byQueue, s.retention.parked.byQueue) {
		return fmt.Errorf("parked are %v, loaded %v", s.retention.parked.byQueue, again.retention.parked.byQueue)
	}
	return nil
}

// checkKept checks the finished tasks with their own retention period.
func checkKept(s *State) (n int, err error) {
	size := uint64(0)
	s.rec.Scan("k/", "", func(key string, _ []byte) bool {
		n++
		id := strings.TrimPrefix(key, "k/")
		k, t := s.retention.kept.byID[id], s.Task(id)
		if k == nil || t == nil || !t.State.Final() || k.until < t.Finished+t.timing().Keep || k.until <= s.Clock {
			err = fmt.Errorf("task %s is kept as %+v", id, k)
			return false
		}
		size += retainedSize(s, "t/"+id, s.retention.kept.byID[id].size)
		return true
	})
	if err == nil && (n != len(s.retention.kept.byID) || n != len(s.retention.kept.byExpiry) || size != s.retention.kept.bytes) {
		err = fmt.Errorf("%d tasks of %d bytes are kept, %d of %d counted", n, size, len(s.retention.kept.byID), s.retention.kept.bytes)
	}
	return n, err
}

// TestKeep checks that a finished task is kept for its own retention period, which can be
// shorter or longer than the usual one.
func TestKeep(t *testing.T) {
	s := newScene(t, 1)
	s.submit("first", "", Timing{})
	s.end("first", Success)
	for id, keep := range map[string]int64{"short": 3 * second, "long": Retention + 2*second, "default": 0} {
		s.submit(id, "", Timing{Keep: keep})
		s.end(id, Success)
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
	}{{3*second - 1, "short default long"}, {1, "default long"}, {Retention - 3*second, "long"}, {2 * second, ""}} {
		s.wait(x.wait)
		s.submit(fmt.Sprint("next", s.now), "", Timing{}) // retention is checked when a task ends
		s.end(fmt.Sprint("next", s.now), Success)
		s.reload()
		if got := strings.Join(there(), " "); got != x.want {
			t.Errorf("%d seconds later: %q, want %q", x.wait/second, got, x.want)
		}
	}
	s.refused(&Submit{ID: "x", Kind: Run, Options: &TaskOptions{Timing: Timing{Keep: MaxKeep + 1}}}, Invalid, "kept")
}

// TestKeptForFold checks that results are kept until they are folded.
func TestKeptForFold(t *testing.T) {
	s := newScene(t, 1)
	s.do(&OpenJob{ID: "j", Fold: "f"})
	s.submit("first", "f", Timing{})
	s.do(&Submit{ID: "a", Job: "j", Kind: Run, Options: &TaskOptions{Timing: Timing{Keep: second}}})
	s.end("a", Success)
	s.wait(2 * second)
	s.wantState("a", Succeeded)
	s.reload()
	s.end("first", Success)
	s.end("a/fold", Success)
	s.wait(neededExtension)
	if s.state.Task("a") != nil {
		t.Error("it is kept after it was folded")
	}
}

// TestKeptFully checks that the tasks that expire next are removed if a limit is exceeded.
func TestKeptFully(t *testing.T) {
	s := newScene(t, 1)
	for i := range MaxKept {
		id := fmt.Sprint("x", i)
		s.state.retention.kept.byID[id] = &kept{id: id}
	}
	s.submit("a", "", Timing{Keep: second})
	s.end("a", Success)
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
		s.submit(id, "", Timing{Keep: []int64{0, 3600 * second, 0}[i%3]})
		s.end(id, Permanent)
		s.wait(1)
		if i%7 == 3 {
			s.do(&RemoveTask{ID: id})
		} else {
			want = append(want, id)
		}
	}
	slices.Reverse(want)
	for look := 1; look < 50; look += 3 {
		var got []string
		for from := ""; ; {
			next, err := s.state.FinishedFrom(from, look, func(t *TaskRecord) bool { got = append(got, t.ID); return len(got)%5 != 0 })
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
	s.do(&RaiseLevel{Level: NewestLevel})
	s.submit("short", "", Timing{Keep: second})
	s.end("short", Success)
	s.submit("plain", "", Timing{})
	s.end("plain", Success)
	s.submit("both", "", Timing{After: []string{"short", "plain"}, AfterWhen: AllSucceeded, At: s.now + 2*Retention})
	s.wait(2*Retention - second)
	s.submit("next", "", Timing{}) // retention is checked when a task ends
	s.end("next", Success)
	s.reload()
	s.wait(second)
	s.wantState("both", Running)
	s.wantState("short", Succeeded)
	s.wantState("plain", Succeeded)
	s.end("both", Success)
	s.wait(neededExtension)
	if s.state.Task("short") != nil || s.state.Task("plain") != nil || len(s.state.dependencies.count) != 0 {
		t.Error("they are kept after the task that ran after them ended")
	}
}

// longJob returns a scene in which the job j runs the task last, and its tasks first and short have ended.
func longJob(t *testing.T, level uint64) *scene {
	s := newScene(t, 3)
	s.do(&RaiseLevel{level})
	s.do(&OpenJob{ID: "j"})
	for _, id := range []string{"first", "short", "last"} {
		s.do(&Submit{ID: id, Job: "j", Kind: Run, Options: &TaskOptions{Timing: Timing{Keep: map[string]int64{"short": second}[id]}}})
	}
	s.do(&SealJob{ID: "j", Total: 3})
	s.end("first", Success)
	s.end("short", Success)
	return s
}

// has lets time pass and another task end, and reports whether the state still has a task.
func (s *scene) has(id string, after int64) bool {
	s.t.Helper()
	s.wait(after)
	s.submit(fmt.Sprint("other", s.now), "", Timing{})
	s.end(fmt.Sprint("other", s.now), Success)
	return s.state.Task(id) != nil
}

func TestLongJobKeepsItsResults(t *testing.T) {
	if longJob(t, WholeJobs-1).has("first", Retention) {
		t.Error("an earlier level keeps the task")
	}
	s := longJob(t, WholeJobs)
	if !s.has("first", Retention) || !s.has("first", 2*Retention) || s.has("short", 1) {
		t.Fatalf("while the job runs: %+v and %+v", s.state.Task("first"), s.state.Task("short"))
	}
	s.reload()
	if err := checkRetained(s.state); err != nil {
		t.Error(err)
	}
	s.end("last", Success)
	if !s.has("first", RetentionAfterJob-1) || s.has("first", 1) {
		t.Error("the task does not expire at RetentionAfterJob")
	}

	s = longJob(t, WholeJobs)
	s.state.retention.kept.bytes += MaxKeptBytes / 10 * 9
	if s.has("first", Retention) {
		t.Error("the task is kept beyond the limit")
	}
}

// Output files outlast both the age and the amount of the finished tasks.
func TestOpenJobKeepsItsFiles(t *testing.T) {
	for _, x := range []struct {
		level uint64
		full  bool
	}{{RetentionByOutcome - 1, false}, {RetentionByOutcome - 1, true}, {NewestLevel, false}, {NewestLevel, true}} {
		s, full := newScene(t, 1), x.full
		s.do(&RaiseLevel{x.level})
		s.do(&WorkerUp{Worker: "x", Incarnation: 1, Slots: 1, Has: runsEverything})
		s.do(uploadOf("exe"))
		s.do(&OpenJob{ID: "j", Work: string(kinds.Program), Attached: programOf("exe")})
		s.do(&Submit{ID: "a", Job: "j", Kind: Run, Options: workOptions(kinds.Program, nil)})
		s.do(uploadOf("files"))
		s.do(&Complete{Task: "a", Attempt: 1, Worker: "x", Incarnation: 1, Status: Success, Files: manifestOf("files")})
		if full {
			s.state.retention.limits.class.bytes = 0
		} else {
			s.wait(Retention)
		}
		s.wait(1)
		if s.state.retention.finished.first == 0 || s.state.Part(uploadOf("files").Hash) == nil {
			t.Fatalf("full: %v; the list begins at %d, and the task is %+v", full, s.state.retention.finished.first, s.state.Task("a"))
		}
		s.do(&CancelJob{ID: "j"})
		s.wait(RetentionAfterJob)
		if s.state.Part(uploadOf("files").Hash) != nil {
			t.Errorf("full: %v; the files remain", full)
		}
	}
}
