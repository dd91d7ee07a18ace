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
)

// restorePaused restores the state of a scene with a pause, a day later, and connects a worker.
func (s *scene) restorePaused() {
	s.t.Helper()
	s.do(&FoundCluster{"old"})
	s.reload()
	s.now += 24 * 3600 * second
	c := refounding(s.now)
	c.Paused = true
	if err := s.state.Refound(c); err != nil {
		s.t.Fatal(err)
	}
	s.reload()
	s.do(&WorkerUp{Worker: "w", Node: "w", Incarnation: 9, Slots: 8, Has: []string{"level:9"}})
}

// usePortionsOfOneTask lets each entry change one task in each chore.
func (s *State) usePortionsOfOneTask() {
	s.Step(&SetMemory{Bytes: portionPart * (taskMemory - 1), Node: "n1"})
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
		followsTime := key == "m" || key == pendingKey || strings.HasPrefix(key, "K/")
		if !followsTime && !bytes.Equal(before[key], after[key]) {
			return fmt.Errorf("record %q has changed from %q to %q", key, before[key], after[key])
		}
	}
	return nil
}

// randomBackup returns a traffic whose state has any level, and often unfinished chores.
func randomBackup(t *rapid.T) (g *traffic, next func() Command) {
	s := mustLoad(plainRecords{})
	s.Step(&FoundCluster{"old"})
	g = newTraffic(rapid.Uint64().Draw(t, "seed"), s)
	next = g.command
	kind := rapid.IntRange(0, 4).Draw(t, "traffic")
	if kind > 1 {
		s.Step(&RaiseLevel{recordedSteps})
		s.usePortionsOfOneTask()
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
			s.useUpPortions()
		}
		s.Step(next())
	}
	return g, next
}

func restoreAt(t *rapid.T, backup plainRecords, now int64, paused bool) *State {
	s, c := mustLoad(maps.Clone(backup)), refounding(now)
	c.Paused = paused
	if !paused {
		s.Step(&RaiseLevel{FloorLevel})
	}
	if err := s.Refound(c); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTimeChangesNothingInAPause(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g, _ := randomBackup(t)
		backup := g.s.settled()
		s := restoreAt(t, backup, g.s.Today()+rapid.Int64Range(0, 2*Retention).Draw(t, "gap"), true)
		for id, x := range g.s.tasks.byID {
			if now := s.Task(id); x.State == Queued && !x.Cancelling && now.State != Queued {
				t.Fatalf("the restore has changed task %s to %+v", id, now)
			}
		}
		before := s.settled()
		for _, jump := range rapid.SliceOfN(rapid.Int64Range(0, 2*Retention), 1, 5).Draw(t, "jumps") {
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
		s.Step(&EndPause{})
		if s.catchUp() < 0 || afterOutage.catchUp() < 0 {
			t.Fatal("the leader spins")
		}
		if got, want := slices.Sorted(maps.Keys(s.tasks.byID)), slices.Sorted(maps.Keys(afterOutage.tasks.byID)); !slices.Equal(got, want) {
			t.Fatalf("after the pause the live tasks are %q, and after an outage %q", got, want)
		}
	})
}

// Whatever clients and workers send, no task starts, and replicas that restart stay equal.
func TestCommandsInAPause(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g, next := randomBackup(t)
		s := restoreAt(t, g.s.settled(), g.s.Today()+second, true)
		s.usePortionsOfOneTask()
		g.s, g.now = s, s.Clock
		twins := []*twin{s.twin()}
		for i := range 80 {
			now, c := g.advance(), next()
			switch {
			case i == 60:
				c = &EndPause{}
			case g.one(4):
				c = &Cancel{ID: g.task()}
			case g.one(8):
				c = &Submit{ID: fmt.Sprint("drop", i), Namespace: fmt.Sprint("n", g.rnd.IntN(3)), Kind: Drop}
			}
			s.Advance(now)
			r, effects := s.Step(c), s.take()
			if s.Paused() && (s.workers.running > 0 || mustLoad(s.settled()).catchUp() < 0) {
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
			if err := errors.Join(w.same(s), checkLines(s), g.checkJobs(s), checkAccount(s)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestPauseHoldsWorkUntilItsEnd(t *testing.T) {
	s := newScene(t, 1) // at the first level
	s.submit("running", "", Timing{})
	s.submit("overdue", "", Timing{Within: second})
	s.submit("timer", "a", Timing{At: s.now + second})
	s.submit("later", "", Timing{At: s.now + 100*Retention/3})
	s.do(&Submit{ID: "held", Kind: Run, Options: &TaskOptions{Queue: "q"}})
	s.do(&SetQueue{Name: "q", Paused: new(true)})
	s.do(&PutSchedule{Name: "often", CatchUp: CatchUpAll, Next: s.now + second, Task: &Submit{Kind: Run}})
	s.restorePaused()
	s.wait(Retention)
	for _, id := range []string{"running", "overdue", "timer", "later", "held"} {
		x := s.wantState(id, Queued)
		if r := s.state.WaitReasons().Of(x); r.Code != waiting.FarmPaused || !strings.Contains(s.state.WaitsFor(x), "--unpause") {
			t.Errorf("task %s waits for %q: %+v", id, s.state.WaitsFor(x), r)
		}
	}
	x, change := s.state.Schedule("often"), logDelta("x")
	fire := &FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: x.Next + second, Times: []int64{x.Next}}
	for _, c := range []Command{fire, &Submit{ID: "new", Kind: Run}, &Submit{ID: "set", Namespace: "b", Kind: Patch, Body: change.Encode()},
		&OpenJob{ID: "j"}, loopOf(1, false), &Retry{ID: "running"}, &ChangeSchedule{Name: x.Name, Change: RunNow, ID: "1"}} {
		s.refused(c, Limit, "the farm is paused")
	}

	s.reload()
	if err := s.state.Refound(refounding(s.now)); err != nil || !s.state.Paused() || s.state.Level != FloorLevel {
		t.Fatalf("the backup of a paused farm gives one at level %d that runs: %v", s.state.Level, err)
	}
	s.do(&WorkerUp{Worker: "w", Incarnation: 10, Slots: 8})
	s.do(&EndPause{})
	for id, state := range map[string]TaskState{"running": Running, "overdue": Failed, "timer": Running, "later": Queued, "held": Queued} {
		s.wantState(id, state)
	}
	s.reload()
	s.refused(&EndPause{}, Duplicate, "")
	if s.state.NextSchedule() == 0 {
		t.Error("the schedule does not continue")
	}
}

func TestRemovalsInAPause(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenJob{ID: "j"})
	for i := range 20 {
		s.do(&Submit{ID: fmt.Sprint("j.", i), Job: "j", Kind: Run})
	}
	s.submit("dependent", "", Timing{After: []string{"j.0"}, AfterWhen: AllFinished})
	s.do(loopOf(2, false))
	s.restorePaused()
	s.state.usePortionsOfOneTask()
	removeInPortions := func(c Command) {
		t.Helper()
		s.wait(second)
		s.do(c)
		s.reload()
		if n := s.state.catchUp(); n < 1 || s.state.StillCancels(c) {
			t.Fatalf("%T has taken %d further entries, and is not complete", c, n)
		}
	}
	removeInPortions(&CancelJob{ID: "j"})
	s.wantState("j.19", Cancelled)
	s.wantState("dependent", Queued)
	s.do(&Cancel{ID: "dependent"})
	s.do(&RemoveJob{ID: "j"})

	drop := &Submit{ID: "drop", Namespace: "c0", Kind: Drop}
	s.refused(drop, Limit, `"farm task list --ns c0"`)
	removeInPortions(&ChangeStep{ID: "l", Change: RemoveStep})
	s.do(drop)
	s.wantState("drop", Succeeded)
	if len(s.state.tasks.byID) > 0 || len(s.state.Loops(nil)) > 0 || s.state.Job("j") != nil || s.state.Namespace("c0") != nil {
		t.Errorf("the removals have left something, such as the tasks %v", s.state.tasks.byID)
	}
}

// The next portion of a removal in the backup may be what has stopped the original farm.
func TestRemovalOfTheBackupWaitsForARequest(t *testing.T) {
	s := newStepScene(t)
	s.do(&OpenJob{ID: "j"})
	for i := range 20 {
		s.do(&Submit{ID: fmt.Sprint("j.", i), Job: "j", Kind: Run, Delay: second})
	}
	s.state.usePortionsOfOneTask()
	s.do(&CancelJob{ID: "j"})
	s.restorePaused()
	s.wait(second)
	s.wantState("j.19", Queued)
	s.do(&CancelJob{ID: "j"})
	s.state.catchUp()
	s.wantState("j.19", Cancelled)
}

func TestLoopRestsInAPause(t *testing.T) {
	s := newStepScene(t)
	s.do(loopOf(2, false))
	s.state.useUpPortions() // so that the second round has no parts yet
	for _, part := range s.heads() {
		s.do(s.logReport(part.ID))
	}
	s.restorePaused()
	s.wait(Retention)
	if len(s.state.tasks.byID) > 0 || s.state.NextDeadline() != 0 {
		t.Fatalf("the loop has the tasks %v, and the next deadline is %d", s.state.tasks.byID, s.state.NextDeadline())
	}
	s.do(&EndPause{})
	s.runHeads()
	s.wantLog("c1", "> x x")
}

func TestWithheldMessageInAPause(t *testing.T) {
	s := newStepScene(t)
	s.do(&RaiseLevel{NewestLevel})
	s.do(&OpenStep{ID: "s", Group: trio})
	s.part("s", 0)
	s.do(s.logReport("s-0", "c1")) // the message waits for the part of c1
	s.restorePaused()
	s.wait(Retention) // the step would give up its missing parts
	drop := &Submit{ID: "drop", Namespace: "c1", Kind: Drop}
	s.refused(drop, Limit, `"farm task list --ns c1"`)
	if !s.wantState("s-0/0", Queued).isWithheld() {
		t.Error("the step has admitted its message")
	}
	s.do(&Cancel{ID: "s-0/0"})
	s.do(drop)
	s.wantState("drop", Succeeded)
}

func TestCancellationInAPauseExpiresNothing(t *testing.T) {
	s := newStepScene(t)
	s.submit("kept", "", Timing{Keep: second})
	s.end("kept", Success)
	s.do(&OpenJob{ID: "j"})
	s.do(&Submit{ID: "j.0", Job: "j", Kind: Run})
	s.restorePaused()
	s.wait(2 * Retention)
	s.do(&CancelJob{ID: "j"})
	s.wantState("kept", Succeeded)
	s.wantState("init-c0", Succeeded)
	s.do(&EndPause{})
	if s.state.Task("kept") != nil || s.state.Task("init-c0") != nil {
		t.Error("the finished tasks stay after the pause")
	}
}

// The operator sets a wrong clock right again, so the dates must not follow the first correction alone.
func TestCorrectionsOfTheCalendarInAPause(t *testing.T) {
	for _, last := range []int64{0, hour, -hour} {
		s := newCalendarScene(t, 1)
		date := s.state.Today() + 30*hour
		s.submit("timer", "", Timing{At: date, Deadline: date + hour})
		s.restorePaused()
		s.do(&SetShift{Shift: 1000 * hour})
		s.reload()
		s.do(&SetShift{Shift: last})
		s.reload()
		s.do(&EndPause{})
		x := s.wantState("timer", Queued)
		if x.NotBefore != date-last || x.Deadline() != date+hour-last {
			t.Errorf("with the shift %d, the task starts at %d and expires at %d; its date is %d", last, x.NotBefore, x.Deadline(), date)
		}
	}
}

func TestTokensInAPause(t *testing.T) {
	s := newSecuredState(t)
	user := s.create(Grant{Name: "user", Role: RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	brief := s.create(adminGrant("brief", Fingerprint{}), 3600*second)
	c := refounding(2 * second)
	c.Paused = true
	if err := s.state.Refound(c); err != nil {
		t.Fatal(err)
	}
	if at := s.state.NextDeadline(); at != 3601*second {
		t.Fatalf("the next deadline is %d, not the expiry of the token", at)
	}
	s.state.Advance(3601 * second)
	if at := s.state.NextDeadline(); at != 0 {
		t.Errorf("after the expiry, the next deadline is %d", at)
	}
	s.want(Denied, brief, &EndPause{})
	s.want(Denied, user, &EndPause{})
	s.want(OK, s.admin, &EndPause{})
}
