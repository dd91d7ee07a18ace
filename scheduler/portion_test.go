package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/testutil/tier"
)

// hasPendingChanges reports whether later entries must continue a chore.
func (s *State) hasPendingChanges() bool {
	first := s.deadlines.first()
	someAreOverdue := first != nil && s.isOverdue(first)
	remains := s.pending.remains() || len(s.folding) > 0 || someAreOverdue
	return s.Level >= portions && remains
}

// useUpPortions lets the rest of the entry do no chore that changes tasks.
func (s *State) useUpPortions() {
	for c := range copying {
		s.entry.spent[c] = maxPortion
	}
}

// checkDoomed checks that no worker has a task whose end only waits for its portion.
func checkDoomed(s *State) error {
	for id, t := range s.tasks.byID {
		j := s.jobs.open[t.Job]
		missedCancel := j != nil && j.Cancelled && !t.Cancelling
		isDoomed := s.isOverdue(t) || s.pending.cancellationOf(t) != nil || missedCancel
		if s.Level >= portions && t.State == Running && isDoomed {
			return fmt.Errorf("task %s runs although it must end", id)
		}
	}
	return nil
}

// TestInvariantsWithSmallPortions lets commands and loads meet unfinished chores.
func TestInvariantsWithSmallPortions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{NewestLevel})
		s.Step(&SetMemory{Bytes: portionPart * (taskMemory - 1), Node: "n1"}) // one task in each portion
		g := newTraffic(rapid.Uint64().Draw(t, "seed"), s)
		g.starves = true
		next := g.command
		switch rapid.IntRange(0, 3).Draw(t, "traffic") {
		case 1:
			g.share()
		case 2:
			g.share()
			next = g.contendedCommand
		case 3:
			next = (&deployingTraffic{traffic: g}).next
		}
		playHistory(t, g, func() Command {
			if g.one(20) {
				return &SetShift{Shift: g.rnd.Int64N(6*second) - 3*second}
			}
			return next()
		})
	})
}

// crowdSize is the number of tasks that one event concerns, and crowdMemory a limit whose portion has a small part of them.
const (
	crowdSize   = 600
	crowdMemory = 2 << 20
	crowdTime   = 3600 * second
)

// crowdEvent is an event that concerns many tasks.
type crowdEvent struct {
	before  []Command
	task    func(i int) *Submit
	prepare func(f smallFarm) // can be nil
	now     int64
	event   Command
}

func timed(timing Timing) *TaskOptions { return &TaskOptions{Timing: timing} }

func crowdEvents() map[string]crowdEvent {
	value := Delta{Put: []Item{{Key: "x", Value: []byte("1")}}}
	withDeadline := func(int) *Submit { return &Submit{Options: timed(Timing{Deadline: crowdTime})} }
	after := func(id string) *Submit {
		return &Submit{Options: timed(Timing{After: []string{id}, AfterWhen: AllSucceeded})}
	}
	return map[string]crowdEvent{
		"deadline":          {task: withDeadline, now: crowdTime, event: &Tick{}},
		"deadline and jump": {task: withDeadline, event: &SetShift{Shift: crowdTime}},
		"calendar set back": {task: withDeadline, now: crowdTime - 1, event: &SetShift{Shift: -crowdTime}},
		"start time": {now: 2 * crowdTime, event: &Tick{},
			task: func(i int) *Submit { return &Submit{Namespace: "n", Delay: crowdTime - int64(i%3)} }},
		"start time and jump": {event: &SetShift{Shift: 2 * crowdTime},
			task: func(i int) *Submit {
				return &Submit{Namespace: "n", Options: timed(Timing{At: crowdTime - int64(i%3)})}
			}},
		"cancelled job": {before: []Command{&OpenJob{ID: "j"}}, event: &CancelJob{ID: "j"},
			task: func(int) *Submit { return &Submit{Job: "j"} }},
		"cancelled dependents": {before: []Command{&OpenJob{ID: "j"}, &Submit{ID: "first", Kind: Run, Job: "j"}}, event: &CancelJob{ID: "j"},
			task: func(i int) *Submit {
				if i < crowdSize-1 {
					return &Submit{Job: "j"}
				}
				return &Submit{Job: "j", Options: after("first").Options}
			}},
		"cancelled fold": {before: []Command{&OpenJob{ID: "j", Fold: "sum", Ordered: true}}, event: &CancelJob{ID: "j"},
			task: func(i int) *Submit {
				return &Submit{Job: "j", Inputs: 1, Options: &TaskOptions{Span: Span{First: uint64(i + 1), Count: 1}}}
			},
			prepare: func(f smallFarm) { f.reportAll(Success) }},
		"failed dependency": {before: []Command{&Submit{ID: "t-1", Kind: Run}}, event: &Cancel{ID: "t-1"},
			task: func(i int) *Submit { return after(fmt.Sprint("t", i/2-1)) }},
		"changes in a line": {before: []Command{&Submit{ID: "cell", Kind: Run, Namespace: "n"}}, event: &Cancel{ID: "cell"},
			task: func(int) *Submit { return &Submit{Kind: Patch, Namespace: "n", Body: value.Encode()} }},
		"woken waits": {event: changeAll(value),
			task:    func(i int) *Submit { return &Submit{Namespace: fmt.Sprintf("n%02d", i%changedAtOnce)} },
			prepare: func(f smallFarm) { f.reportAll(Blocked) }},
		"stranded transactions": {event: &Tick{},
			task: func(int) *Submit {
				return &Submit{Options: &TaskOptions{Sharing: &Sharing{Imports: []Import{{Name: "n", Written: true}}}}}
			},
			before: []Command{&Submit{ID: "set", Kind: Patch, Namespace: "n", Body: value.Encode()}}},
		"removed deployment": {before: []Command{uploadOf("v1"), deployCommand("a*", "v1", 0, "A.Tick")},
			event: &RemoveDeployment{Pattern: "a*", Force: true},
			task: func(i int) *Submit {
				c := methodCall("", fmt.Sprint("a", i%5), "A.Tick", "")
				c.Delay = int64(i%2) * 2 // these get a new Order meanwhile
				return c
			}},
	}
}

const changedAtOnce = 30

func changeAll(d Delta) Command {
	a := &Access{}
	for i := range changedAtOnce {
		a.Writes = append(a.Writes, Write{Namespace: fmt.Sprintf("n%02d", i), Delta: d})
	}
	return a.CommitTask("change")
}

// report ends the oldest attempt of the worker.
func (f smallFarm) report(status Status) {
	f.t.Helper()
	x := f.state.Assigned("w")[0]
	c := success(x, 0)
	c.Status, c.InputsDone = status, x.span().Count
	if n := f.state.namespaces.get(x.Home()); n != nil {
		c.Epoch, c.BaseVersion = n.Epoch, n.Version
	}
	f.must(c)
}

// reportAll lets a worker come, end an attempt of each task, and go.
func (f smallFarm) reportAll(status Status) {
	f.must(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	for len(f.state.Assigned("w")) > 0 {
		f.report(status)
	}
	f.must(&WorkerLost{Worker: "w", Incarnation: 1})
}

// play applies the event, and lets a worker run all that remains. It returns the fate of each task, and the greatest number of
// records that an entry has changed.
func (e crowdEvent) play(t *testing.T, level uint64) (fates []string, mostChanged int) {
	f := smallFarm{mustLoad(plainRecords{}), t}
	f.must(&RaiseLevel{level}, &SetMemory{Bytes: crowdMemory, Node: "n1"})
	f.must(e.before...)
	for i := range crowdSize {
		c := e.task(i)
		c.ID, c.Kind = fmt.Sprint("t", i), max(c.Kind, Run)
		f.must(c)
	}
	if e.prepare != nil {
		e.prepare(f)
	}
	f.state.Effects()
	succeeded, turns := map[string]int{}, map[string]int{}
	recordTurns := func() {
		for _, x := range f.state.Effects() {
			if x.Kind == TaskEnded && x.Task.State == Succeeded {
				succeeded[x.Task.Namespace]++
				turns[x.Task.ID] = succeeded[x.Task.Namespace]
			}
		}
	}
	other := &Submit{ID: "other", Namespace: "other", Kind: Run, Options: &TaskOptions{Queue: "other"}, Priority: 1}
	commands := []Command{e.event, other, &WorkerUp{Worker: "w", Incarnation: 2, Slots: 1, Has: runsEverything}}
	asksForEntry := func(now int64) bool { return f.state.NextDeadline() != 0 && f.state.NextDeadline() <= now }
	for now := max(e.now, 1); commands != nil || asksForEntry(now); now++ {
		before := f.state.settled()
		loaded := smallFarm{mustLoad(maps.Clone(before)), t}
		for _, s := range []smallFarm{f, loaded} {
			s.state.Advance(now)
			s.must(commands...)
		}
		commands = nil
		if err := (&twin{loaded.state}).same(f.state); err != nil {
			t.Fatalf("a replica that has loaded its state differs: %v", err)
		}
		mostChanged = max(mostChanged, changedRecords(before, f.state.settled()))
		recordTurns()
	}
	for len(f.state.Assigned("w")) > 0 {
		f.report(Success)
	}
	recordTurns()
	if len(f.state.tasks.byID)+len(f.state.jobs.open) > 0 || f.state.hasPendingChanges() {
		t.Fatalf("%d tasks and %d jobs are left", len(f.state.tasks.byID), len(f.state.jobs.open))
	}
	for i := range crowdSize {
		x := f.state.Task(fmt.Sprint("t", i))
		fates = append(fates, fmt.Sprintf("%s %s as number %d after %d attempts %q", x.ID, x.State, turns[x.ID], x.Attempt, x.Causes))
	}
	return fates, mostChanged
}

func changedRecords(before, after plainRecords) (n int) {
	for key, value := range after {
		if !slices.Equal(value, before[key]) {
			n++
		}
	}
	return n
}

// The level before portions does everything in one entry, and is the oracle for the fates.
func TestOneEntryChangesOnePortion(t *testing.T) {
	tier.Gate(t)
	for name, e := range crowdEvents() {
		t.Run(name, func(t *testing.T) {
			want, _ := e.play(t, portions-1)
			got, changed := e.play(t, portions)
			if changed > crowdSize/3 {
				t.Errorf("one entry has changed %d records", changed)
			}
			for i := range want {
				if got[i] != want[i] {
					t.Fatalf("%s, want %s", got[i], want[i])
				}
			}
		})
	}
}

func TestOtherQueuePassesOverdueTasks(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 1)
	for i := range crowdSize {
		f.must(&Submit{ID: fmt.Sprint("t", i), Kind: Run, Options: timed(Timing{Deadline: crowdTime})})
	}
	f.state.Advance(crowdTime)
	f.must(&Submit{ID: "pay", Kind: Run, Options: &TaskOptions{Queue: "payments"}})
	if got := f.state.Assigned("w"); !f.state.hasPendingChanges() || len(got) != 1 || got[0].ID != "pay" {
		t.Errorf("the worker has %d tasks, want only the payment while others are overdue", len(got))
	}
}

func TestNewTaskStaysBehindDueTimers(t *testing.T) {
	for _, jumps := range []bool{false, true} {
		f := newSmallFarm(t, crowdMemory, 1)
		for i := range crowdSize {
			f.must(&Submit{ID: fmt.Sprint("t", i), Kind: Run, Options: timed(Timing{At: crowdTime})})
		}
		for id, hours := range map[string]int64{"first": 2, "second": 3, "future": 5} {
			f.must(&Submit{ID: id, Namespace: "order", Kind: Run, Options: timed(Timing{At: hours * crowdTime})})
		}
		if jumps {
			f.must(&SetShift{Shift: 4 * crowdTime})
		} else {
			f.state.Advance(4 * crowdTime)
		}
		f.must(&Submit{ID: "pay", Namespace: "order", Kind: Run})
		var line []string
		for _, x := range mustLoad(f.state.settled()).namespaces.get("order").tasks {
			line = append(line, x.ID)
		}
		if want := []string{"first", "second", "pay"}; !slices.Equal(line, want) {
			t.Errorf("the line is %q, want %q", line, want)
		}
	}
}

func TestOverdueTaskHoldsNoUniqueKey(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 1)
	keyed := func(id string, key int, deadline int64) *Submit {
		c := handlerTask(id, "mail")
		c.Options.Deadline, c.Options.Unique = deadline, &UniqueKey{Key: fmt.Sprint(key), While: WhileQueued}
		return c
	}
	for i := range crowdSize {
		f.must(keyed(fmt.Sprint("t", i), i, crowdTime))
	}
	f.state.Advance(crowdTime)
	for i := range crowdSize {
		f.must(keyed(fmt.Sprint("again", i), i, 0))
	}
}

// A later change could make the condition false again.
func TestPostponedWakeStaysAheadOfLaterChanges(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 1)
	f.must(&Submit{ID: "waits", Namespace: "n", Kind: Run})
	f.report(Blocked)
	f.state.useUpPortions()
	for _, id := range []string{"open", "close"} {
		change := Delta{Put: []Item{{Key: "door", Value: []byte(id)}}}
		f.must(&Submit{ID: id, Namespace: "n", Kind: Patch, Body: change.Encode()})
	}
	f.state.Advance(second)
	if waits, closes := f.state.Task("waits").State, f.state.Task("close").State; waits != Running || closes != Queued {
		t.Errorf("the woken task is %s and the later change %s, want running and queued", waits, closes)
	}
}

func TestWorkInAdvanceIsBounded(t *testing.T) {
	for name, x := range map[string]struct {
		workers, tasks, body int
		namespace            string
		want                 int
	}{
		"small tasks":   {workers: 1, tasks: 9000, want: maxWorkerBytes / attemptOverhead},
		"large inputs":  {workers: 1, tasks: 400, body: 62 << 10, want: 256},
		"one namespace": {workers: 1, tasks: 40, body: 510 << 10, namespace: "n", want: 32},
		"many workers":  {workers: 4, tasks: 18_000, want: manyAttempts},
	} {
		f := newSmallFarm(t, 1<<30, 200)
		for i := 1; i < x.workers; i++ {
			f.must(&WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: 200})
		}
		for i := range x.tasks {
			f.must(&Submit{ID: fmt.Sprint("t", i), Kind: Run, Namespace: x.namespace, Body: make([]byte, x.body)})
		}
		if f.state.workers.running != x.want {
			t.Errorf("%s: %d tasks are assigned, want %d", name, f.state.workers.running, x.want)
		}
	}
}

// After an outage, all retries prefer a new worker to the one on which they have failed.
func TestRetriesAvoidTheirWorkerInPortions(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 1)
	for i := range crowdSize {
		f.must(&Submit{ID: fmt.Sprint("t", i), Kind: Run, Retries: 1, Options: timed(Timing{Backoff: second, BackoffMax: second})})
		f.report(Failure)
	}
	f.must(&SetQueue{Name: DefaultQueue, Paused: new(true)}, &WorkerUp{Worker: "new", Incarnation: 1, Slots: 1})
	f.must(&Submit{ID: "fresh", Kind: Run})
	for f.state.Advance(2 * second); f.state.hasPendingChanges(); {
		f.state.Advance(f.state.Clock)
	}
	for commands := []Command{&SetQueue{Name: DefaultQueue, Paused: new(false)}}; commands != nil || f.state.hasPendingChanges(); commands = nil {
		before := f.state.settled()
		f.state = mustLoad(maps.Clone(before))
		if commands == nil && f.state.NextDeadline() != f.state.Clock {
			t.Fatal("a new leader does not continue")
		}
		f.state.Advance(f.state.Clock)
		f.must(commands...)
		if changed := changedRecords(before, f.state.settled()); changed > crowdSize/3 {
			t.Fatalf("one entry has changed %d records", changed)
		}
	}
	if got := f.state.Assigned("w"); len(got) != 1 || got[0].ID != "fresh" {
		t.Errorf("the first worker has %d tasks, want only the one that has not failed there", len(got))
	}
}

// Below the level revokedCancellations, a cancelled task can wait again.
func TestCancelledTaskOfEarlyLevelHoldsNoQueue(t *testing.T) {
	f := smallFarm{mustLoad(plainRecords{}), t}
	f.must(&Submit{ID: "old", Kind: Run})
	f.state.tasks.byID["old"].Cancelling = true
	f.must(&RaiseLevel{NewestLevel}, &Submit{ID: "next", Kind: Run}, &WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	if old, next := f.state.Task("old").State, f.state.Task("next").State; old != Cancelled || next != Running {
		t.Errorf("the tasks are %s and %s, want cancelled and running", old, next)
	}
}
