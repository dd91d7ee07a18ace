package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/testutil/tier"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// hasPendingChanges reports whether later entries must continue a background operation.
func (s *State) hasPendingChanges() bool {
	first := s.deadlines.First()
	someAreOverdue := first != nil && s.isOverdue(first)
	remains := s.pending.Remains() || len(s.jobsToContinue) > 0 || someAreOverdue
	return s.Level >= since.WorkBudgets && remains
}

// useUpWorkBudgets lets the rest of the entry do no background operation that changes tasks.
func (s *State) useUpWorkBudgets() {
	for c := range record.Copying {
		s.entryWork.Spent[c] = active.MaxWorkBudget
	}
}

// checkDoomed checks that no worker has a task whose end only waits for its work budget.
func checkDoomed(s *State) error {
	for id, t := range liveTasks(s) {
		j := s.jobs.FindOpen(t.Job)
		missedCancel := j != nil && j.Cancelled && !t.Cancelling
		isDoomed := s.isOverdue(t) || s.pending.CancellationOf(t) != nil || missedCancel
		if s.Level >= since.WorkBudgets && t.State == record.Running && isDoomed {
			return fmt.Errorf("task %s runs although it must end", id)
		}
	}
	return nil
}

// TestInvariantsWithSmallWorkBudgets lets commands and loads meet unfinished background operations.
func TestInvariantsWithSmallWorkBudgets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		s.Step(&record.SetMemory{Bytes: active.WorkBudgetPart * (record.TaskMemory - 1), Node: "n1"}) // one task in each work budget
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
		playHistory(t, g, func() record.Command {
			if g.one(20) {
				return &record.SetShift{Shift: g.rnd.Int64N(6*record.Second) - 3*record.Second}
			}
			return next()
		})
	})
}

// crowdSize is the number of tasks that one event concerns, and crowdMemory a limit whose work
// budget has a small part of them.
const (
	crowdSize   = 600
	crowdMemory = 2 << 20
	crowdTime   = 3600 * record.Second
)

// crowdEvent is an event that concerns many tasks.
type crowdEvent struct {
	before  []record.Command
	task    func(i int) *record.Submit
	prepare func(f smallFarm) // can be nil
	now     int64
	event   record.Command
}

func timed(timing record.Timing) *record.TaskOptions { return &record.TaskOptions{Timing: timing} }

func crowdEvents() map[string]crowdEvent {
	value := record.Delta{Put: []record.Item{{Key: "x", Value: []byte("1")}}}
	withDeadline := func(int) *record.Submit { return &record.Submit{Options: timed(record.Timing{Deadline: crowdTime})} }
	after := func(id string) *record.Submit {
		return &record.Submit{Options: timed(record.Timing{After: []string{id}, AfterWhen: record.AllSucceeded})}
	}
	return map[string]crowdEvent{
		"deadline":          {task: withDeadline, now: crowdTime, event: &record.Tick{}},
		"deadline and jump": {task: withDeadline, event: &record.SetShift{Shift: crowdTime}},
		"calendar set back": {task: withDeadline, now: crowdTime - 1, event: &record.SetShift{Shift: -crowdTime}},
		"start time": {now: 2 * crowdTime, event: &record.Tick{},
			task: func(i int) *record.Submit { return &record.Submit{Namespace: "n", Delay: crowdTime - int64(i%3)} }},
		"start time and jump": {event: &record.SetShift{Shift: 2 * crowdTime},
			task: func(i int) *record.Submit {
				return &record.Submit{Namespace: "n", Options: timed(record.Timing{At: crowdTime - int64(i%3)})}
			}},
		"cancelled job": {before: []record.Command{&record.OpenJob{ID: "j"}}, event: &record.CancelJob{ID: "j"},
			task: func(int) *record.Submit { return &record.Submit{Job: "j"} }},
		"cancelled dependents": {before: []record.Command{&record.OpenJob{ID: "j"}, &record.Submit{ID: "first", Kind: record.Run, Job: "j"}}, event: &record.CancelJob{ID: "j"},
			task: func(i int) *record.Submit {
				if i < crowdSize-1 {
					return &record.Submit{Job: "j"}
				}
				return &record.Submit{Job: "j", Options: after("first").Options}
			}},
		"cancelled fold": {before: []record.Command{&record.OpenJob{ID: "j", Fold: "sum", Ordered: true}}, event: &record.CancelJob{ID: "j"},
			task: func(i int) *record.Submit {
				return &record.Submit{Job: "j", Inputs: 1, Options: &record.TaskOptions{Span: record.Span{First: uint64(i + 1), Count: 1}}}
			},
			prepare: func(f smallFarm) { f.reportAll(record.Success) }},
		"failed dependency": {before: []record.Command{&record.Submit{ID: "t-1", Kind: record.Run}}, event: &record.Cancel{ID: "t-1"},
			task: func(i int) *record.Submit { return after(fmt.Sprint("t", i/2-1)) }},
		"changes in a line": {before: []record.Command{&record.Submit{ID: "cell", Kind: record.Run, Namespace: "n"}}, event: &record.Cancel{ID: "cell"},
			task: func(int) *record.Submit {
				return &record.Submit{Kind: record.Patch, Namespace: "n", Body: value.Encode()}
			}},
		"woken waits": {event: changeAll(value),
			task:    func(i int) *record.Submit { return &record.Submit{Namespace: fmt.Sprintf("n%02d", i%changedAtOnce)} },
			prepare: func(f smallFarm) { f.reportAll(record.Blocked) }},
		"stranded transactions": {event: &record.Tick{},
			task: func(int) *record.Submit {
				return &record.Submit{Options: &record.TaskOptions{Sharing: &record.Sharing{Imports: []record.Import{{Name: "n", Written: true}}}}}
			},
			before: []record.Command{&record.Submit{ID: "set", Kind: record.Patch, Namespace: "n", Body: value.Encode()}}},
		"removed deployment": {before: []record.Command{uploadOf("v1"), deployCommand("a*", "v1", 0, "A.Tick")},
			event: &record.RemoveDeployment{Pattern: "a*", Force: true},
			task: func(i int) *record.Submit {
				c := methodCall("", fmt.Sprint("a", i%5), "A.Tick", "")
				c.Delay = int64(i%2) * 2 // these get a new Order meanwhile
				return c
			}},
	}
}

const changedAtOnce = 30

func changeAll(d record.Delta) record.Command {
	a := &record.Access{}
	for i := range changedAtOnce {
		a.Writes = append(a.Writes, record.Write{Namespace: fmt.Sprintf("n%02d", i), Delta: d})
	}
	return a.CommitTask("change")
}

// report ends the oldest attempt of the worker.
func (f smallFarm) report(status record.Status) {
	f.t.Helper()
	x := f.state.Assigned("w")[0]
	c := success(x, 0)
	c.Status, c.InputsDone = status, x.Span().Count
	if n := f.state.namespaces.Get(x.Home()); n != nil {
		c.Epoch, c.BaseVersion = n.Epoch, n.Version
	}
	f.must(c)
}

// reportAll lets a worker come, end an attempt of each task, and go.
func (f smallFarm) reportAll(status record.Status) {
	f.must(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	for len(f.state.Assigned("w")) > 0 {
		f.report(status)
	}
	f.must(&record.WorkerLost{Worker: "w", Incarnation: 1})
}

// play applies the event, and lets a worker run all that remains. It returns the fate of each task,
// and the greatest number of records that an entry has changed.
func (e crowdEvent) play(t *testing.T, level uint64) (fates []string, mostChanged int) {
	f := smallFarm{mustLoad(plainRecords{}), t}
	f.must(&record.RaiseLevel{Level: level}, &record.SetMemory{Bytes: crowdMemory, Node: "n1"})
	f.must(e.before...)
	for i := range crowdSize {
		c := e.task(i)
		c.ID, c.Kind = fmt.Sprint("t", i), max(c.Kind, record.Run)
		f.must(c)
	}
	if e.prepare != nil {
		e.prepare(f)
	}
	f.state.Effects()
	succeeded, turns := map[string]int{}, map[string]int{}
	recordTurns := func() {
		for _, x := range f.state.Effects() {
			if x.Kind == record.TaskEnded && x.Task.State == record.Succeeded {
				succeeded[x.Task.Namespace]++
				turns[x.Task.ID] = succeeded[x.Task.Namespace]
			}
		}
	}
	other := &record.Submit{ID: "other", Namespace: "other", Kind: record.Run, Options: &record.TaskOptions{Queue: "other"}, Priority: 1}
	commands := []record.Command{e.event, other, &record.WorkerUp{Worker: "w", Incarnation: 2, Slots: 1, Has: runsEverything}}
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
		f.report(record.Success)
	}
	recordTurns()
	if f.state.tasks.Len()+f.state.jobs.CountOpen() > 0 || f.state.hasPendingChanges() {
		t.Fatalf("%d tasks and %d jobs are left", f.state.tasks.Len(), f.state.jobs.CountOpen())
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

// The level before work budgets does everything in one entry, and is the oracle for the fates.
func TestOneEntryChangesOnePortion(t *testing.T) {
	tier.Gate(t)
	for name, e := range crowdEvents() {
		t.Run(name, func(t *testing.T) {
			want, _ := e.play(t, since.WorkBudgets-1)
			got, changed := e.play(t, since.WorkBudgets)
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
		f.must(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Options: timed(record.Timing{Deadline: crowdTime})})
	}
	f.state.Advance(crowdTime)
	f.must(&record.Submit{ID: "pay", Kind: record.Run, Options: &record.TaskOptions{Queue: "payments"}})
	if got := f.state.Assigned("w"); !f.state.hasPendingChanges() || len(got) != 1 || got[0].ID != "pay" {
		t.Errorf("the worker has %d tasks, want only the payment while others are overdue", len(got))
	}
}

func TestNewTaskStaysBehindDueTimers(t *testing.T) {
	for _, jumps := range []bool{false, true} {
		f := newSmallFarm(t, crowdMemory, 1)
		for i := range crowdSize {
			f.must(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Options: timed(record.Timing{At: crowdTime})})
		}
		for id, hours := range map[string]int64{"first": 2, "second": 3, "future": 5} {
			f.must(&record.Submit{ID: id, Namespace: "order", Kind: record.Run, Options: timed(record.Timing{At: hours * crowdTime})})
		}
		if jumps {
			f.must(&record.SetShift{Shift: 4 * crowdTime})
		} else {
			f.state.Advance(4 * crowdTime)
		}
		f.must(&record.Submit{ID: "pay", Namespace: "order", Kind: record.Run})
		var line []string
		for _, x := range mustLoad(f.state.settled()).namespaces.Get("order").Tasks {
			line = append(line, x.ID)
		}
		if want := []string{"first", "second", "pay"}; !slices.Equal(line, want) {
			t.Errorf("the line is %q, want %q", line, want)
		}
	}
}

func TestOverdueTaskHoldsNoUniqueKey(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 1)
	keyed := func(id string, key int, deadline int64) *record.Submit {
		c := handlerTask(id, "mail")
		c.Options.Deadline, c.Options.Unique = deadline, &record.UniqueKey{Key: fmt.Sprint(key), While: record.WhileQueued}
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
	f.must(&record.Submit{ID: "waits", Namespace: "n", Kind: record.Run})
	f.report(record.Blocked)
	f.state.useUpWorkBudgets()
	for _, id := range []string{"open", "close"} {
		change := record.Delta{Put: []record.Item{{Key: "door", Value: []byte(id)}}}
		f.must(&record.Submit{ID: id, Namespace: "n", Kind: record.Patch, Body: change.Encode()})
	}
	f.state.Advance(record.Second)
	if waits, closes := f.state.Task("waits").State, f.state.Task("close").State; waits != record.Running || closes != record.Queued {
		t.Errorf("the woken task is %s and the later change %s, want running and queued", waits, closes)
	}
}

func TestWorkInAdvanceIsBounded(t *testing.T) {
	for name, x := range map[string]struct {
		workers, tasks, body int
		namespace            string
		want                 int
	}{
		"small tasks":   {workers: 1, tasks: 9000, want: workers.MaxWorkerBytes / record.AttemptOverhead},
		"large inputs":  {workers: 1, tasks: 400, body: 62 << 10, want: 256},
		"one namespace": {workers: 1, tasks: 40, body: 510 << 10, namespace: "n", want: 32},
		"many workers":  {workers: 4, tasks: 18_000, want: workers.ManyAttempts},
	} {
		f := newSmallFarm(t, 1<<30, 200)
		for i := 1; i < x.workers; i++ {
			f.must(&record.WorkerUp{Worker: fmt.Sprint("w", i), Incarnation: 1, Slots: 200})
		}
		for i := range x.tasks {
			f.must(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Namespace: x.namespace, Body: make([]byte, x.body)})
		}
		if f.state.workers.Running() != x.want {
			t.Errorf("%s: %d tasks are assigned, want %d", name, f.state.workers.Running(), x.want)
		}
	}
}

// After an outage, all retries prefer a new worker to the one on which they have failed.
func TestRetriesAvoidTheirWorkerInPortions(t *testing.T) {
	f := newSmallFarm(t, crowdMemory, 1)
	for i := range crowdSize {
		f.must(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run, Retries: 1, Options: timed(record.Timing{Backoff: record.Second, BackoffMax: record.Second})})
		f.report(record.Failure)
	}
	f.must(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)}, &record.WorkerUp{Worker: "new", Incarnation: 1, Slots: 1})
	f.must(&record.Submit{ID: "fresh", Kind: record.Run})
	for f.state.Advance(2 * record.Second); f.state.hasPendingChanges(); {
		f.state.Advance(f.state.Clock)
	}
	for commands := []record.Command{&record.SetQueue{Name: record.DefaultQueue, Paused: new(false)}}; commands != nil || f.state.hasPendingChanges(); commands = nil {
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

// Below the level RevokedCancellations, a cancelled task can wait again.
func TestCancelledTaskOfEarlyLevelHoldsNoQueue(t *testing.T) {
	f := smallFarm{mustLoad(plainRecords{}), t}
	f.must(&record.Submit{ID: "old", Kind: record.Run})
	f.state.tasks.Live("old").Cancelling = true
	f.must(&record.RaiseLevel{Level: record.NewestLevel}, &record.Submit{ID: "next", Kind: record.Run}, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	if old, next := f.state.Task("old").State, f.state.Task("next").State; old != record.Cancelled || next != record.Running {
		t.Errorf("the tasks are %s and %s, want cancelled and running", old, next)
	}
}
