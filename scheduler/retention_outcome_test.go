package scheduler

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
)

// smallScene returns a scene of the newest level in which each class has space for 4 tasks.
func smallScene(t *testing.T) *scene {
	s := newScene(t, 8)
	s.do(&RaiseLevel{NewestLevel})
	s.state.ScaleRetention(MaxFinished / 4)
	return s
}

// finishTask runs a task, a second after the one before.
func (s *scene) finishTask(c Submit, st Status) {
	s.t.Helper()
	s.wait(second)
	c.Kind = Run
	s.do(&c)
	s.end(c.ID, st)
}

// wantTasks checks which finished tasks exist, the newest first.
func (s *scene) wantTasks(want string) {
	s.t.Helper()
	if got := strings.Join(finishedIDs(s.t, s.state, 3), " "); got != want {
		s.t.Errorf("the finished tasks are %q, want %q", got, want)
	}
	if err := checkRetained(mustLoad(s.state.settled())); err != nil {
		s.t.Error(err)
	}
}

func keepFor(d int64) *TaskOptions { return &TaskOptions{Timing: Timing{Keep: d}} }

func TestRetentionLimitsBytes(t *testing.T) {
	const size = 10_000
	body := make([]byte, size)
	s := newScene(t, 1)
	s.do(&RaiseLevel{NewestLevel})
	s.state.retention.limits.class.bytes, s.state.retention.limits.failures.bytes, s.state.retention.limits.keep.bytes = 7*size/2, 9*size/2, 3*size/2
	s.do(&OpenJob{ID: "j"})
	for _, id := range []string{"a1", "a2", "a3", "a4", "b1", "b2"} {
		s.finishTask(Submit{ID: id, Body: body, Options: &TaskOptions{Queue: id[:1]}}, Permanent)
	}
	s.wantTasks("b2 b1 a4 a3") // a1 for its queue, a2 for all queues
	for _, id := range []string{"r1", "r2", "r3", "r4"} {
		s.finishTask(Submit{ID: id, Job: "j", Body: body}, Success)
	}
	for _, id := range []string{"s1", "s2", "s3", "s4"} {
		s.finishTask(Submit{ID: id, Body: body}, Success)
	}
	for _, id := range []string{"k1", "k2"} {
		s.finishTask(Submit{ID: id, Body: body, Options: keepFor(MaxKeep)}, Success)
	}
	s.refused(&Submit{ID: "k3", Kind: Run, Options: keepFor(second)}, Limit, "cannot promise to keep")
	s.refused(&Submit{ID: "k2", Kind: Run, Options: keepFor(second)}, Duplicate, "")
	s.wantTasks("k2 k1 s4 s3 s2 r4 r3 r2 b2 b1 a4 a3")
}

// A Keep that was accepted holds, although others have used the space meanwhile.
func TestAcceptedKeepHolds(t *testing.T) {
	s := smallScene(t)
	s.submit("slow", "", Timing{Keep: 100 * second})
	for i := range 8 {
		s.finishTask(Submit{ID: fmt.Sprint("k", i), Options: keepFor(MaxKeep)}, Success)
	}
	s.end("slow", Success)
	s.wait(100*second - 1)
	s.wantTasks("k7 slow k6 k5 k4 k3 k2 k1 k0")
}

func TestJobsDisplaceOnlyJobs(t *testing.T) {
	s := smallScene(t)
	s.finishTask(Submit{ID: "a"}, Success)
	for i := range 5 {
		s.wait(second)
		s.do(&OpenJob{ID: fmt.Sprint("j", i)})
		s.do(&SealJob{ID: fmt.Sprint("j", i)})
	}
	if r := s.state.RealRetention(s.now); s.state.Job("j0") != nil || s.state.Job("j1") == nil || r.Jobs != 4*second || r.Tasks != Retention {
		t.Errorf("jobs %v and %v, retention %+v", s.state.Job("j0"), s.state.Job("j1"), r)
	}
	s.wantTasks("a")
}

func TestQueuesShareTheLastShelf(t *testing.T) {
	s := newScene(t, 1)
	s.do(&RaiseLevel{NewestLevel})
	s.state.retention.limits.class.count = 2
	for i := range maxShelves + 3 {
		s.finishTask(Submit{ID: fmt.Sprint("t", i), Options: &TaskOptions{Queue: fmt.Sprint("q", i)}}, Permanent)
	}
	want := []QueueRetention{{"", 2 * second}}
	if got := s.state.RealRetention(s.now).Queues; len(s.state.retention.shelves.byName) != maxShelves+1 || !slices.Equal(got, want) || s.state.Task("t0") == nil {
		t.Errorf("%d shelves, short retention %v", len(s.state.retention.shelves.byName), got)
	}
}

// The removal of a job finds its tasks in the list and on each kind of shelf.
func TestJobRemovalSearchesTheShelves(t *testing.T) {
	s := smallScene(t)
	s.do(&OpenJob{ID: "j"})
	s.finishTask(Submit{ID: "result", Job: "j"}, Success)
	s.finishTask(Submit{ID: "failed", Job: "j"}, Permanent)
	s.finishTask(Submit{ID: "other"}, Permanent)
	s.finishTask(Submit{ID: "long", Job: "j", Options: keepFor(MaxKeep)}, Success)
	for _, id := range []string{"a", "b", "c"} {
		s.finishTask(Submit{ID: id}, Success)
	}
	s.finishTask(Submit{ID: "listed", Job: "j"}, Success)
	s.do(&SealJob{ID: "j", Total: 4})
	s.wantTasks("listed c b a long other failed result")
	s.do(&RemoveJob{ID: "j"})
	s.wantTasks("c b a other")
}

// A task that a live one depends on outlasts its shelf.
func TestNeededTaskOutlastsItsShelf(t *testing.T) {
	s := smallScene(t)
	s.finishTask(Submit{ID: "a"}, Permanent)
	s.submit("next", "", Timing{After: []string{"a"}, AfterWhen: AllFinished, At: s.now + 2*Retention})
	s.wait(Retention + second)
	s.wantTasks("a")
}

func TestPurge(t *testing.T) {
	s := newScene(t, 4)
	s.do(&RaiseLevel{RetentionByOutcome - 1})
	s.finishTask(Submit{ID: "old"}, Success)
	s.finishTask(Submit{ID: "old-keep", Options: keepFor(MaxKeep)}, Success)
	s.refused(&PurgeTask{"old"}, Invalid, "feature level 5")
	s.do(&RaiseLevel{RetentionByOutcome})
	s.do(&OpenJob{ID: "j"})
	s.finishTask(Submit{ID: "result", Job: "j"}, Success)
	s.finishTask(Submit{ID: "needed"}, Success)
	s.finishTask(Submit{ID: "failed"}, Permanent)
	s.submit("live", "", Timing{After: []string{"needed"}, AfterWhen: AllSucceeded})
	s.refused(&RemoveTask{"old"}, Conflict, "only failed and cancelled")
	s.refused(&PurgeTask{"live"}, Conflict, "only finished tasks")
	s.refused(&PurgeTask{"result"}, Conflict, "still needed")
	s.refused(&PurgeTask{"needed"}, Conflict, "still needed")
	s.refused(&PurgeTask{"nobody"}, NotFound, "")
	s.do(&SetFull{"no space"})
	for _, id := range []string{"old", "old-keep", "failed"} {
		s.do(&PurgeTask{id})
	}
	s.wantTasks("needed result")
}

func TestPurgeNeedsTheRightToTheTask(t *testing.T) {
	s := newSecuredState(t)
	s.want(OK, "", &RaiseLevel{NewestLevel})
	s.want(OK, "", &WorkerUp{Worker: "n1", Incarnation: 1, Slots: 1})
	stranger := s.create(Grant{Name: "stranger", Role: RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	reader := s.create(Grant{Name: "reader", Role: RoleRead, Namespaces: allNames, Queues: allNames}, 0)
	s.want(OK, s.admin, &Submit{ID: "a", Kind: Run, Namespace: "a"})
	s.succeed("a")
	s.want(Denied, stranger, &PurgeTask{"a"})
	s.want(Denied, reader, &PurgeTask{"a"})
	s.want(OK, s.admin, &PurgeTask{"a"})
}

func TestRetryEndsBackoff(t *testing.T) {
	const hour = 3600 * second
	for _, namespace := range []string{"", "n"} {
		s := newScene(t, 1)
		s.do(&RaiseLevel{EndedBackoffs - 1})
		s.submit("a", namespace, Timing{Backoff: hour, BackoffMax: hour})
		s.submit("later", "", Timing{At: s.now + hour})
		s.end("a", Failure)
		s.refused(&Retry{ID: "a", Request: "1"}, Duplicate, "")
		s.do(&RaiseLevel{EndedBackoffs})
		s.reload()
		s.do(&Retry{ID: "a", Request: "1"})
		if x := s.wantState("a", Running); x.Attempt != 2 || x.Failures != 1 {
			t.Errorf("attempt %d after %d failures", x.Attempt, x.Failures)
		}
		s.refused(&Retry{ID: "a", Request: "2"}, Duplicate, "")
		s.refused(&Retry{ID: "later"}, Duplicate, "") // a delay is no backoff
		s.end("a", Failure)
		s.reload()
		s.refused(&Retry{ID: "a", Request: "1"}, Duplicate, "") // a repeated client call does not end the next backoff
		s.wantState("a", Queued)
	}
}

// A shelf must return its entries like a sorted list, however much of it is in memory.
func TestShelvesLikeSortedList(t *testing.T) {
	for seed := range seeds.Range(2, 10) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		s := mustLoad(plainRecords{})
		var all []shelved
		for i := range 1500 {
			addsOfTen := []int{8, 3}[i/250%2]
			switch {
			case len(all) == 0 || rnd.IntN(10) < addsOfTen:
				at := []int64{0, 5, rnd.Int64N(50), rnd.Int64N(Retention)}[rnd.IntN(4)]
				e := shelved{listed{kind: listedTask, at: at, size: 1, id: fmt.Sprint(i)}, rnd.Int64N(100), keepShelf}
				s.retention.shelves.add(e)
				all = append(all, e)
				slices.SortFunc(all, compareExpiry)
			default:
				k := []int{0, rnd.IntN(len(all))}[rnd.IntN(2)]
				s.retention.shelves.take(listedTask, all[k].id, all[k].at)
				all = slices.Delete(all, k, k+1)
			}
			if first := s.retention.shelves.first(); len(all) > 0 && *first != all[0] {
				t.Fatalf("seed %d, step %d: the first entry is %v, want %v", seed, i, first, all[0])
			}
			if i%100 != 99 {
				continue
			}
			s = mustLoad(s.settled())
			checkNewestFirst(t, &s.retention.shelves, slices.Clone(all), 1+rnd.IntN(30))
		}
	}
}

func checkNewestFirst(t *testing.T, a *shelves, want []shelved, limit int) {
	t.Helper()
	slices.SortFunc(want, func(a, b shelved) int { return strings.Compare(a.id, b.id) })
	slices.SortStableFunc(want, func(a, b shelved) int { return cmp.Compare(b.at, a.at) })
	for last := (listed{at: Retention}); len(want) > 0; {
		n := min(limit, len(want))
		if got := a.tasksBehind(last.at, last.id, limit); len(got) < n || !reflect.DeepEqual(got[:n], want[:n]) {
			t.Fatalf("behind %v: %v, want %v", last, got, want[:n])
		}
		last, want = want[n-1].listed, want[n:]
	}
}

// Load or CheckRecords must notice if any record of retention is missing or cut short, or lacks its task or job.
func TestCheckRetentionFindsDamage(t *testing.T) {
	s := smallScene(t)
	s.do(&OpenJob{ID: "j"})
	s.finishTask(Submit{ID: "long", Job: "j", Options: keepFor(MaxKeep)}, Success)
	s.finishTask(Submit{ID: "f1"}, Permanent)
	s.finishTask(Submit{ID: "f2"}, Permanent)
	s.do(&SealJob{ID: "j", Total: 1})
	check := func(rec plainRecords) error {
		loaded, err := Load(rec)
		if err != nil {
			return err
		}
		return loaded.CheckRecords(func() error { return nil })
	}
	if err := check(s.state.settled()); err != nil {
		t.Fatal(err)
	}
	for key, value := range s.state.settled() {
		if !strings.ContainsAny(key[:1], "Fth") {
			continue
		}
		rec := s.state.settled()
		rec[key] = value[:len(value)-1]
		if check(rec) == nil {
			t.Errorf("record %q can be cut short", key)
		}
		delete(rec, key)
		optional := key == outcomesKey || strings.HasPrefix(key, jobKeepPrefix)
		if check(rec) == nil && !optional {
			t.Errorf("record %q can be missing", key)
		}
	}
}

// The state asks for the log entries with which its tasks expire.
func TestIdleFarmExpires(t *testing.T) {
	for _, st := range []Status{Success, Permanent} {
		s := smallScene(t)
		s.finishTask(Submit{ID: "a"}, st)
		late := s.state.NextDeadline() - s.now - Retention
		if late < 0 || late > 60*second {
			t.Fatalf("status %d: the next deadline is %d ns after the retention period", st, late)
		}
		s.wait(Retention + late)
		s.wantTasks("")
		if at := s.state.NextDeadline(); at != 0 {
			t.Errorf("status %d: an empty farm has the deadline %d", st, at)
		}
	}
}

// While the list has nothing but results, the next one displaces the oldest directly. The status must show that too.
func TestResultsDisplaceResults(t *testing.T) {
	s := smallScene(t)
	s.do(&OpenJob{ID: "j"})
	for i := range 5 {
		s.finishTask(Submit{ID: fmt.Sprint("r", i), Job: "j"}, Success)
	}
	s.wantTasks("r4 r3 r2 r1")
	if r := s.state.RealRetention(s.now); r.Jobs != 4*second || r.Tasks != Retention {
		t.Errorf("retention %+v", r)
	}
}

// Clients read variables with tasks that have a Keep of one minute. That must work while other Keeps are refused.
func TestBriefKeepHasMoreRoom(t *testing.T) {
	s := smallScene(t)
	for i := range 8 {
		s.finishTask(Submit{ID: fmt.Sprint("k", i), Options: keepFor(MaxKeep)}, Success)
	}
	s.refused(&Submit{ID: "a", Kind: Run, Options: keepFor(61 * second)}, Limit, "cannot promise")
	s.finishTask(Submit{ID: "a", Options: keepFor(60 * second)}, Success)
	s.finishTask(Submit{ID: "b", Options: keepFor(60 * second)}, Success)
	s.refused(&Submit{ID: "c", Kind: Run, Options: keepFor(60 * second)}, Limit, "cannot promise")
}
