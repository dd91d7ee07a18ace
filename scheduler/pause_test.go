package scheduler

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/work/warning/waiting"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// restorePaused restores the state of a scene with a pause, a day later, and connects a worker.
func (s *scene) restorePaused() {
	s.t.Helper()
	s.do(&record.FoundCluster{Cluster: "old"})
	s.reload()
	s.now += 24 * 3600 * record.Second
	c := farmRestore(s.now)
	c.Paused = true
	if err := s.state.RestoreFarm(c); err != nil {
		s.t.Fatal(err)
	}
	s.reload()
	s.do(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 9, Slots: 8, Has: []string{"level:9"}})
}

// useWorkBudgetsOfOneTask lets each entry change one task in each background operation.
func (s *State) useWorkBudgetsOfOneTask() {
	s.Step(&record.SetMemory{Bytes: active.WorkBudgetPart * (record.TaskMemory - 1), Node: "n1"})
}

// catchUp applies the entries that the leader would propose at once, and returns their number. It
// returns -1 if they do not end.
func (s *State) catchUp() int {
	for n := range 5000 {
		if at := s.NextDeadline(); at == 0 || at > s.Clock {
			return n
		}
		s.Advance(s.Clock)
	}
	return -1
}

// changeBesidesTime returns an error if two states differ in more than their clocks and rates.
func changeBesidesTime(before, after plainRecords) error {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for key := range all {
		followsTime := key == "m" || key == active.PendingKey || strings.HasPrefix(key, "K/")
		if !followsTime && !bytes.Equal(before[key], after[key]) {
			return fmt.Errorf("record %q has changed from %q to %q", key, before[key], after[key])
		}
	}
	return nil
}

// randomBackup returns a traffic whose state has any level, and often unfinished background
// operations.
func randomBackup(t *rapid.T) (g *traffic, next func() record.Command) {
	s := mustLoad(plainRecords{})
	s.Step(&record.FoundCluster{Cluster: "old"})
	g = newTraffic(rapid.Uint64().Draw(t, "seed"), s)
	next = g.command
	kind := rapid.IntRange(0, 4).Draw(t, "traffic")
	if kind > 1 {
		s.Step(&record.RaiseLevel{Level: since.RecordedSteps})
		s.useWorkBudgetsOfOneTask()
	}
	switch kind {
	case 1, 2:
		g.share()
	case 3:
		next = (&deployingTraffic{traffic: g}).next
	}
	for range rapid.IntRange(20, 150).Draw(t, "length") {
		s.Advance(g.advance())
		if kind > 1 && g.one(2) {
			s.useUpWorkBudgets()
		}
		s.Step(next())
	}
	return g, next
}

func restoreAt(t *rapid.T, backup plainRecords, now int64, paused bool) *State {
	s, c := mustLoad(maps.Clone(backup)), farmRestore(now)
	c.Paused = paused
	if !paused {
		s.Step(&record.RaiseLevel{Level: record.FloorLevel})
	}
	if err := s.RestoreFarm(c); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTimeChangesNothingInAPause(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g, _ := randomBackup(t)
		backup := g.s.settled()
		s := restoreAt(t, backup, g.s.Today()+rapid.Int64Range(0, 2*record.Retention).Draw(t, "gap"), true)
		for id, x := range liveTasks(g.s) {
			if now := s.Task(id); x.State == record.Queued && !x.Cancelling && now.State != record.Queued {
				t.Fatalf("the restore has changed task %s to %+v", id, now)
			}
		}
		before := s.settled()
		for _, jump := range rapid.SliceOfN(rapid.Int64Range(0, 2*record.Retention), 1, 5).Draw(t, "jumps") {
			s.Advance(s.Clock + jump)
			if err := changeBesidesTime(before, s.settled()); err != nil {
				t.Fatal(err)
			}
			if effects := s.take(); len(effects) > 0 || s.NextDeadline() != 0 || s.NextSchedule() != 0 {
				t.Fatalf("effects %q, next deadline %d, next schedule %d", effects, s.NextDeadline(), s.NextSchedule())
			}
			s = mustLoad(s.settled())
		}
		afterOutage := restoreAt(t, backup, s.Today(), false)
		s.Step(&record.EndPause{})
		if s.catchUp() < 0 || afterOutage.catchUp() < 0 {
			t.Fatal("the leader spins")
		}
		if got, want := slices.Sorted(maps.Keys(maps.Collect(liveTasks(s)))), slices.Sorted(maps.Keys(maps.Collect(liveTasks(afterOutage)))); !slices.Equal(got, want) {
			t.Fatalf("after the pause the live tasks are %q, and after an outage %q", got, want)
		}
	})
}

// Whatever clients and workers send, no task starts, and replicas that restart stay equal.
func TestCommandsInAPause(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g, next := randomBackup(t)
		s := restoreAt(t, g.s.settled(), g.s.Today()+record.Second, true)
		s.useWorkBudgetsOfOneTask()
		g.s, g.now = s, s.Clock
		twins := []*twin{s.twin()}
		for i := range 80 {
			now, c := g.advance(), next()
			switch {
			case i == 60:
				c = &record.EndPause{}
			case g.one(4):
				c = &record.Cancel{ID: g.task()}
			case g.one(8):
				c = &record.Submit{ID: fmt.Sprint("drop", i), Namespace: fmt.Sprint("n", g.rnd.IntN(3)), Kind: record.Drop}
			}
			s.Advance(now)
			r, effects := s.Step(c), s.take()
			if s.Paused() && (s.workers.Running() > 0 || mustLoad(s.settled()).catchUp() < 0) {
				t.Fatalf("after %T %+v, a task runs or the leader spins: %q", c, c, effects)
			}
			for _, w := range twins {
				w.state.Advance(now)
				if other := w.state.Step(c); other != r || !slices.Equal(w.state.take(), effects) {
					t.Fatalf("%T %+v: %+v with the effects %q, but the twin differs: %+v", c, c, r, effects, other)
				}
			}
			if g.one(10) {
				twins = append(twins, s.twin())
			}
		}
		for _, w := range twins {
			if err := errors.Join(w.same(s), checkLines(s), g.checkJobs(s), checkMemoryBudget(s)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestPauseHoldsWorkUntilItsEnd(t *testing.T) {
	s := newScene(t, 1) // at the first level
	s.submit("running", "", record.Timing{})
	s.submit("overdue", "", record.Timing{Within: record.Second})
	s.submit("timer", "a", record.Timing{At: s.now + record.Second})
	s.submit("later", "", record.Timing{At: s.now + 100*record.Retention/3})
	s.do(&record.Submit{ID: "held", Kind: record.Run, Options: &record.TaskOptions{Queue: "q"}})
	s.do(&record.SetQueue{Name: "q", Paused: new(true)})
	s.do(&record.PutSchedule{Name: "often", CatchUp: record.CatchUpAll, Next: s.now + record.Second, Task: &record.Submit{Kind: record.Run}})
	s.restorePaused()
	s.wait(record.Retention)
	for _, id := range []string{"running", "overdue", "timer", "later", "held"} {
		x := s.wantState(id, record.Queued)
		if r := s.state.WaitReasons().Of(x); r.Code != waiting.FarmPaused || !strings.Contains(s.state.WaitsFor(x), "--unpause") {
			t.Errorf("task %s waits for %q: %+v", id, s.state.WaitsFor(x), r)
		}
	}
	x, change := s.state.Schedule("often"), logDelta("x")
	fire := &record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: x.Next + record.Second, Times: []int64{x.Next}}
	for _, c := range []record.Command{fire, &record.Submit{ID: "new", Kind: record.Run}, &record.Submit{ID: "set", Namespace: "b", Kind: record.Patch, Body: change.Encode()},
		&record.OpenJob{ID: "j"}, loopOf(1, false), &record.Retry{ID: "running"}, &record.ChangeSchedule{Name: x.Name, Change: record.RunNow, ID: "1"}} {
		s.refused(c, record.Limit, "the farm is paused")
	}

	s.reload()
	if err := s.state.RestoreFarm(farmRestore(s.now)); err != nil || !s.state.Paused() || s.state.Level != record.FloorLevel {
		t.Fatalf("the backup of a paused farm gives one at level %d that runs: %v", s.state.Level, err)
	}
	s.do(&record.WorkerUp{Worker: "w", Incarnation: 10, Slots: 8})
	s.do(&record.EndPause{})
	for id, state := range map[string]record.TaskState{"running": record.Running, "overdue": record.Failed, "timer": record.Running, "later": record.Queued, "held": record.Queued} {
		s.wantState(id, state)
	}
	s.reload()
	s.refused(&record.EndPause{}, record.Duplicate, "")
	if s.state.NextSchedule() == 0 {
		t.Error("the schedule does not continue")
	}
}

func TestRemovalsInAPause(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenJob{ID: "j"})
	for i := range 20 {
		s.do(&record.Submit{ID: fmt.Sprint("j.", i), Job: "j", Kind: record.Run})
	}
	s.submit("dependent", "", record.Timing{After: []string{"j.0"}, AfterWhen: record.AllFinished})
	s.do(loopOf(2, false))
	s.restorePaused()
	s.state.useWorkBudgetsOfOneTask()
	removeInPortions := func(c record.Command) {
		t.Helper()
		s.wait(record.Second)
		s.do(c)
		s.reload()
		if n := s.state.catchUp(); n < 1 || s.state.HasPendingCancellations(c) {
			t.Fatalf("%T has taken %d further entries, and is not complete", c, n)
		}
	}
	removeInPortions(&record.CancelJob{ID: "j"})
	s.wantState("j.19", record.Cancelled)
	s.wantState("dependent", record.Queued)
	s.do(&record.Cancel{ID: "dependent"})
	s.do(&record.RemoveJob{ID: "j"})

	drop := &record.Submit{ID: "drop", Namespace: "c0", Kind: record.Drop}
	s.refused(drop, record.Limit, `"farm task list --ns c0"`)
	removeInPortions(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
	s.do(drop)
	s.wantState("drop", record.Succeeded)
	if s.state.tasks.Len() > 0 || len(s.state.Loops(nil)) > 0 || s.state.Job("j") != nil || s.state.Namespace("c0") != nil {
		t.Errorf("the removals have left something, such as the tasks %v", maps.Collect(liveTasks(s.state)))
	}
}

// The next portion of a removal in the backup may be what has stopped the original farm.
func TestRemovalOfTheBackupWaitsForARequest(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.OpenJob{ID: "j"})
	for i := range 20 {
		s.do(&record.Submit{ID: fmt.Sprint("j.", i), Job: "j", Kind: record.Run, Delay: record.Second})
	}
	s.state.useWorkBudgetsOfOneTask()
	s.do(&record.CancelJob{ID: "j"})
	s.restorePaused()
	s.wait(record.Second)
	s.wantState("j.19", record.Queued)
	s.do(&record.CancelJob{ID: "j"})
	s.state.catchUp()
	s.wantState("j.19", record.Cancelled)
}

func TestLoopRestsInAPause(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(2, false))
	s.state.useUpWorkBudgets() // so that the second round has no parts yet
	for _, part := range s.heads() {
		s.do(s.logReport(part.ID))
	}
	s.restorePaused()
	s.wait(record.Retention)
	if s.state.tasks.Len() > 0 || s.state.NextDeadline() != 0 {
		t.Fatalf("the loop has the tasks %v, and the next deadline is %d", maps.Collect(liveTasks(s.state)), s.state.NextDeadline())
	}
	s.do(&record.EndPause{})
	s.runHeads()
	s.wantLog("c1", "> x x")
}

func TestBufferedMessageInAPause(t *testing.T) {
	s := newStepScene(t)
	s.do(&record.RaiseLevel{Level: record.NewestLevel})
	s.do(&record.OpenStep{ID: "s", Group: trio})
	s.part("s", 0)
	s.do(s.logReport("s-0", "c1")) // the message waits for the part of c1
	s.restorePaused()
	s.wait(record.Retention) // the step would give up its missing parts
	drop := &record.Submit{ID: "drop", Namespace: "c1", Kind: record.Drop}
	s.refused(drop, record.Limit, `"farm task list --ns c1"`)
	if !s.wantState("s-0/0", record.Queued).IsBuffered() {
		t.Error("the step has admitted its message")
	}
	s.do(&record.Cancel{ID: "s-0/0"})
	s.do(drop)
	s.wantState("drop", record.Succeeded)
}

func TestCancellationInAPauseExpiresNothing(t *testing.T) {
	s := newStepScene(t)
	s.submit("kept", "", record.Timing{Keep: record.Second})
	s.end("kept", record.Success)
	s.do(&record.OpenJob{ID: "j"})
	s.do(&record.Submit{ID: "j.0", Job: "j", Kind: record.Run})
	s.restorePaused()
	s.wait(2 * record.Retention)
	s.do(&record.CancelJob{ID: "j"})
	s.wantState("kept", record.Succeeded)
	s.wantState("init-c0", record.Succeeded)
	s.do(&record.EndPause{})
	if s.state.Task("kept") != nil || s.state.Task("init-c0") != nil {
		t.Error("the finished tasks stay after the pause")
	}
}

// The operator sets a wrong clock right again, so the dates must not follow the first correction
// alone.
func TestCorrectionsOfTheCalendarInAPause(t *testing.T) {
	for _, last := range []int64{0, hour, -hour} {
		s := newCalendarScene(t, 1)
		date := s.state.Today() + 30*hour
		s.submit("timer", "", record.Timing{At: date, Deadline: date + hour})
		s.restorePaused()
		s.do(&record.SetShift{Shift: 1000 * hour})
		s.reload()
		s.do(&record.SetShift{Shift: last})
		s.reload()
		s.do(&record.EndPause{})
		x := s.wantState("timer", record.Queued)
		if x.NotBefore != date-last || x.Deadline() != date+hour-last {
			t.Errorf("with the shift %d, the task starts at %d and expires at %d; its date is %d", last, x.NotBefore, x.Deadline(), date)
		}
	}
}

func TestTokensInAPause(t *testing.T) {
	s := newSecuredState(t)
	user := s.create(record.Grant{Name: "user", Role: record.RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	brief := s.create(access.AdminGrant("brief", record.Fingerprint{}), 3600*record.Second)
	c := farmRestore(2 * record.Second)
	c.Paused = true
	if err := s.state.RestoreFarm(c); err != nil {
		t.Fatal(err)
	}
	if at := s.state.NextDeadline(); at != 3601*record.Second {
		t.Fatalf("the next deadline is %d, not the expiry of the token", at)
	}
	s.state.Advance(3601 * record.Second)
	if at := s.state.NextDeadline(); at != 0 {
		t.Errorf("after the expiry, the next deadline is %d", at)
	}
	s.want(record.Denied, brief, &record.EndPause{})
	s.want(record.Denied, user, &record.EndPause{})
	s.want(record.OK, s.admin, &record.EndPause{})
}
