package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// smallScene returns a scene of the newest level in which each class has space for 4 tasks.
func smallScene(t *testing.T) *scene {
	s := newScene(t, 8)
	s.do(&record.RaiseLevel{Level: record.NewestLevel})
	s.state.ScaleRetention(record.MaxFinished / 4)
	return s
}

// finishTask runs a task, a second after the one before.
func (s *scene) finishTask(c record.Submit, st record.Status) {
	s.t.Helper()
	s.wait(record.Second)
	c.Kind = record.Run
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

func keepFor(d int64) *record.TaskOptions { return &record.TaskOptions{Timing: record.Timing{Keep: d}} }

func TestRetentionLimitsBytes(t *testing.T) {
	const size = 10_000
	body := make([]byte, size)
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: record.NewestLevel})
	s.state.retention.Limits.Class.Bytes, s.state.retention.Limits.Failures.Bytes, s.state.retention.Limits.Keep.Bytes = 7*size/2, 9*size/2, 3*size/2
	s.do(&record.OpenJob{ID: "j"})
	for _, id := range []string{"a1", "a2", "a3", "a4", "b1", "b2"} {
		s.finishTask(record.Submit{ID: id, Body: body, Options: &record.TaskOptions{Queue: id[:1]}}, record.Permanent)
	}
	s.wantTasks("b2 b1 a4 a3") // a1 for its queue, a2 for all queues
	for _, id := range []string{"r1", "r2", "r3", "r4"} {
		s.finishTask(record.Submit{ID: id, Job: "j", Body: body}, record.Success)
	}
	for _, id := range []string{"s1", "s2", "s3", "s4"} {
		s.finishTask(record.Submit{ID: id, Body: body}, record.Success)
	}
	for _, id := range []string{"k1", "k2"} {
		s.finishTask(record.Submit{ID: id, Body: body, Options: keepFor(record.MaxKeep)}, record.Success)
	}
	s.refused(&record.Submit{ID: "k3", Kind: record.Run, Options: keepFor(record.Second)}, record.Limit, "cannot promise to keep")
	s.refused(&record.Submit{ID: "k2", Kind: record.Run, Options: keepFor(record.Second)}, record.Duplicate, "")
	s.wantTasks("k2 k1 s4 s3 s2 r4 r3 r2 b2 b1 a4 a3")
}

// A Keep that was accepted holds, although others have used the space meanwhile.
func TestAcceptedKeepHolds(t *testing.T) {
	s := smallScene(t)
	s.submit("slow", "", record.Timing{Keep: 100 * record.Second})
	for i := range 8 {
		s.finishTask(record.Submit{ID: fmt.Sprint("k", i), Options: keepFor(record.MaxKeep)}, record.Success)
	}
	s.end("slow", record.Success)
	s.wait(100*record.Second - 1)
	s.wantTasks("k7 slow k6 k5 k4 k3 k2 k1 k0")
}

func TestJobsDisplaceOnlyJobs(t *testing.T) {
	s := smallScene(t)
	s.finishTask(record.Submit{ID: "a"}, record.Success)
	for i := range 5 {
		s.wait(record.Second)
		s.do(&record.OpenJob{ID: fmt.Sprint("j", i)})
		s.do(&record.SealJob{ID: fmt.Sprint("j", i)})
	}
	if r := s.state.RealRetention(s.now); s.state.Job("j0") != nil || s.state.Job("j1") == nil || r.Jobs != 4*record.Second || r.Tasks != record.Retention {
		t.Errorf("jobs %v and %v, retention %+v", s.state.Job("j0"), s.state.Job("j1"), r)
	}
	s.wantTasks("a")
}

func TestQueuesShareTheLastRetentionClass(t *testing.T) {
	s := newScene(t, 1)
	s.do(&record.RaiseLevel{Level: record.NewestLevel})
	s.state.retention.Limits.Class.Count = 2
	for i := range retention.MaxClasses + 3 {
		s.finishTask(record.Submit{ID: fmt.Sprint("t", i), Options: &record.TaskOptions{Queue: fmt.Sprint("q", i)}}, record.Permanent)
	}
	want := []record.QueueRetention{{Queue: "", Failed: 2 * record.Second}}
	classes := 0
	s.state.settled().Scan("FS/", "", func(string, []byte) bool { classes++; return true })
	if got := s.state.RealRetention(s.now).Queues; classes != retention.MaxClasses+1 || !slices.Equal(got, want) || s.state.Task("t0") == nil {
		t.Errorf("%d classes, short retention %v", classes, got)
	}
}

// The removal of a job finds its tasks in the list and in each kind of retention class.
func TestJobRemovalSearchesTheRetentionClasses(t *testing.T) {
	s := smallScene(t)
	s.do(&record.OpenJob{ID: "j"})
	s.finishTask(record.Submit{ID: "result", Job: "j"}, record.Success)
	s.finishTask(record.Submit{ID: "failed", Job: "j"}, record.Permanent)
	s.finishTask(record.Submit{ID: "other"}, record.Permanent)
	s.finishTask(record.Submit{ID: "long", Job: "j", Options: keepFor(record.MaxKeep)}, record.Success)
	for _, id := range []string{"a", "b", "c"} {
		s.finishTask(record.Submit{ID: id}, record.Success)
	}
	s.finishTask(record.Submit{ID: "listed", Job: "j"}, record.Success)
	s.do(&record.SealJob{ID: "j", Total: 4})
	s.wantTasks("listed c b a long other failed result")
	s.do(&record.RemoveJob{ID: "j"})
	s.wantTasks("c b a other")
}

// A task that a live one depends on outlasts its retention class.
func TestNeededTaskOutlastsItsRetentionClass(t *testing.T) {
	s := smallScene(t)
	s.finishTask(record.Submit{ID: "a"}, record.Permanent)
	s.submit("next", "", record.Timing{After: []string{"a"}, AfterWhen: record.AllFinished, At: s.now + 2*record.Retention})
	s.wait(record.Retention + record.Second)
	s.wantTasks("a")
}

func TestPurge(t *testing.T) {
	s := newScene(t, 4)
	s.do(&record.RaiseLevel{Level: since.RetentionByOutcome - 1})
	s.finishTask(record.Submit{ID: "old"}, record.Success)
	s.finishTask(record.Submit{ID: "old-keep", Options: keepFor(record.MaxKeep)}, record.Success)
	s.refused(&record.PurgeTask{ID: "old"}, record.Invalid, "feature level 5")
	s.do(&record.RaiseLevel{Level: since.RetentionByOutcome})
	s.do(&record.OpenJob{ID: "j"})
	s.finishTask(record.Submit{ID: "result", Job: "j"}, record.Success)
	s.finishTask(record.Submit{ID: "needed"}, record.Success)
	s.finishTask(record.Submit{ID: "failed"}, record.Permanent)
	s.submit("live", "", record.Timing{After: []string{"needed"}, AfterWhen: record.AllSucceeded})
	s.refused(&record.RemoveTask{ID: "old"}, record.Conflict, "only failed and cancelled")
	s.refused(&record.PurgeTask{ID: "live"}, record.Conflict, "only finished tasks")
	s.refused(&record.PurgeTask{ID: "result"}, record.Conflict, "still needed")
	s.refused(&record.PurgeTask{ID: "needed"}, record.Conflict, "still needed")
	s.refused(&record.PurgeTask{ID: "nobody"}, record.NotFound, "")
	s.do(&record.SetFull{Reason: "no space"})
	for _, id := range []string{"old", "old-keep", "failed"} {
		s.do(&record.PurgeTask{ID: id})
	}
	s.wantTasks("needed result")
}

func TestPurgeNeedsTheRightToTheTask(t *testing.T) {
	s := newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: record.NewestLevel})
	s.want(record.OK, "", &record.WorkerUp{Worker: "n1", Incarnation: 1, Slots: 1})
	stranger := s.create(record.Grant{Name: "stranger", Role: record.RoleRun, Namespaces: []string{"b"}, Queues: allNames}, 0)
	reader := s.create(record.Grant{Name: "reader", Role: record.RoleRead, Namespaces: allNames, Queues: allNames}, 0)
	s.want(record.OK, s.admin, &record.Submit{ID: "a", Kind: record.Run, Namespace: "a"})
	s.succeed("a")
	s.want(record.Denied, stranger, &record.PurgeTask{ID: "a"})
	s.want(record.Denied, reader, &record.PurgeTask{ID: "a"})
	s.want(record.OK, s.admin, &record.PurgeTask{ID: "a"})
}

func TestRetryEndsBackoff(t *testing.T) {
	const hour = 3600 * record.Second
	for _, namespace := range []string{"", "n"} {
		s := newScene(t, 1)
		s.do(&record.RaiseLevel{Level: since.EndedBackoffs - 1})
		s.submit("a", namespace, record.Timing{Backoff: hour, BackoffMax: hour})
		s.submit("later", "", record.Timing{At: s.now + hour})
		s.end("a", record.Failure)
		s.refused(&record.Retry{ID: "a", Request: "1"}, record.Duplicate, "")
		s.do(&record.RaiseLevel{Level: since.EndedBackoffs})
		s.reload()
		s.do(&record.Retry{ID: "a", Request: "1"})
		if x := s.wantState("a", record.Running); x.Attempt != 2 || x.Failures != 1 {
			t.Errorf("attempt %d after %d failures", x.Attempt, x.Failures)
		}
		s.refused(&record.Retry{ID: "a", Request: "2"}, record.Duplicate, "")
		s.refused(&record.Retry{ID: "later"}, record.Duplicate, "") // a delay is no backoff
		s.end("a", record.Failure)
		s.reload()
		s.refused(&record.Retry{ID: "a", Request: "1"}, record.Duplicate, "") // a repeated client call does not end the next backoff
		s.wantState("a", record.Queued)
	}
}

// Load or CheckRecords must notice if any record of retention is missing or cut short, or lacks its
// task or job.
func TestCheckRetentionFindsDamage(t *testing.T) {
	s := smallScene(t)
	s.do(&record.OpenJob{ID: "j"})
	s.finishTask(record.Submit{ID: "long", Job: "j", Options: keepFor(record.MaxKeep)}, record.Success)
	s.finishTask(record.Submit{ID: "f1"}, record.Permanent)
	s.finishTask(record.Submit{ID: "f2"}, record.Permanent)
	s.do(&record.SealJob{ID: "j", Total: 1})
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
		optional := key == "FO" || strings.HasPrefix(key, "FJ/")
		if check(rec) == nil && !optional {
			t.Errorf("record %q can be missing", key)
		}
	}
}

// The state asks for the log entries with which its tasks expire.
func TestIdleFarmExpires(t *testing.T) {
	for _, st := range []record.Status{record.Success, record.Permanent} {
		s := smallScene(t)
		s.finishTask(record.Submit{ID: "a"}, st)
		late := s.state.NextDeadline() - s.now - record.Retention
		if late < 0 || late > 60*record.Second {
			t.Fatalf("status %d: the next deadline is %d ns after the retention period", st, late)
		}
		s.wait(record.Retention + late)
		s.wantTasks("")
		if at := s.state.NextDeadline(); at != 0 {
			t.Errorf("status %d: an empty farm has the deadline %d", st, at)
		}
	}
}

// While the list has nothing but results, the next one displaces the oldest directly. The status
// must show that too.
func TestResultsDisplaceResults(t *testing.T) {
	s := smallScene(t)
	s.do(&record.OpenJob{ID: "j"})
	for i := range 5 {
		s.finishTask(record.Submit{ID: fmt.Sprint("r", i), Job: "j"}, record.Success)
	}
	s.wantTasks("r4 r3 r2 r1")
	if r := s.state.RealRetention(s.now); r.Jobs != 4*record.Second || r.Tasks != record.Retention {
		t.Errorf("retention %+v", r)
	}
}

// Clients read variables with tasks that have a Keep of one minute. That must work while other
// Keeps are refused.
func TestBriefKeepHasMoreRoom(t *testing.T) {
	s := smallScene(t)
	for i := range 8 {
		s.finishTask(record.Submit{ID: fmt.Sprint("k", i), Options: keepFor(record.MaxKeep)}, record.Success)
	}
	s.refused(&record.Submit{ID: "a", Kind: record.Run, Options: keepFor(61 * record.Second)}, record.Limit, "cannot promise")
	s.finishTask(record.Submit{ID: "a", Options: keepFor(60 * record.Second)}, record.Success)
	s.finishTask(record.Submit{ID: "b", Options: keepFor(60 * record.Second)}, record.Success)
	s.refused(&record.Submit{ID: "c", Kind: record.Run, Options: keepFor(60 * record.Second)}, record.Limit, "cannot promise")
}
