package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// series is a state with one worker, in which the tasks succeed one by one.
type series struct {
	state *State
	t     *testing.T
}

// newSeries returns a series of a level whose first task, "a", runs.
func newSeries(t *testing.T, level uint64, o *TaskOptions) series {
	t.Helper()
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: level})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 9, Has: []string{"handler:new", "handler:old"}})
	s.Advance(second)
	submitted(t, s, Submit{ID: "a", Options: o}, OK, "")
	return series{s, t}
}

// handling returns the options of a handler. u can be nil.
func handling(name string, u *UniqueKey) *TaskOptions {
	return &TaskOptions{Needs: []string{NeedHandler + name}, Unique: u}
}

// end reports on a task as soon as it runs, and returns its record.
func (s series) end(id string, status Status, submits ...*Submit) *TaskRecord {
	s.t.Helper()
	x := s.state.tasks.byID[id]
	if x == nil {
		s.t.Fatalf("task %s is not live", id)
	}
	s.state.Advance(x.NotBefore)
	for _, c := range submits {
		c.Kind = Run
	}
	if r := s.state.Step(&Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: status, Submits: submits}); r.Code != OK {
		s.t.Fatalf("the report of %s: %+v", id, r)
	}
	return s.state.Task(id)
}

func TestLimitsOfChains(t *testing.T) {
	const before = endlessTimers - 1
	for name, c := range map[string]struct {
		level     uint64
		depth     uint32
		delay, at int64
		want      uint32 // depth of the subtask; 0: the parent fails
	}{
		"recursion":                   {level: endlessTimers, depth: MaxMessageDepth - 1, want: MaxMessageDepth},
		"runaway recursion":           {level: endlessTimers, depth: MaxMessageDepth},
		"young timer":                 {level: endlessTimers, depth: 7, delay: 1, want: 8},
		"old timer":                   {level: endlessTimers, depth: MaxDepth, delay: 1, want: 1},
		"delay at the limit":          {level: endlessTimers, depth: MaxMessageDepth, delay: 1, want: 1},
		"start time":                  {level: endlessTimers, depth: MaxMessageDepth, at: 9 * second, want: 1},
		"start time during the step":  {level: endlessTimers, depth: MaxMessageDepth, at: 2 * second, want: 1},
		"start time before the step":  {level: endlessTimers, depth: MaxMessageDepth, at: second / 2},
		"timer at the previous level": {level: before, depth: MaxDepth, delay: 1},
	} {
		s := newSeries(t, c.level, handling("new", nil))
		s.state.tasks.byID["a"].Depth = c.depth
		s.state.Advance(3 * second)
		o := handling("new", nil)
		o.At = c.at
		parent := s.end("a", Success, &Submit{ID: "a/1", Delay: c.delay, Options: o})
		got := uint32(0)
		if child := s.state.Task("a/1"); child != nil {
			got = child.Depth
		}
		if got != c.want {
			t.Errorf("%s: the subtask has depth %d, want %d; causes %q", name, got, c.want, parent.Causes)
		}
		if code, _ := parent.Refusal(); (code == Limit) != (c.want == 0) {
			t.Errorf("%s: the parent is %s %q", name, parent.State, parent.Causes)
		}
	}
}

// Each tick of a timer can submit other tasks, and no trace has more than MaxDepth further ticks.
func TestEndlessTimer(t *testing.T) {
	s := newSeries(t, NewestLevel, handling("new", nil))
	var newTraces []int
	id := "a"
	for i := 1; i <= 2*MaxDepth+2; i++ {
		tick := &Submit{ID: fmt.Sprint("a/", i), Delay: second, Options: handling("new", nil)}
		tick.SetTrace("trace")
		alert := &Submit{ID: tick.ID + "/alert", Options: handling("old", nil)}
		if x := s.end(id, Success, tick, alert); x.State != Succeeded {
			t.Fatalf("tick %d is %s %q", i, x.State, x.Causes)
		}
		s.end(alert.ID, Success)
		id = tick.ID
		if s.state.tasks.byID[id].Options.Trace == "" {
			newTraces = append(newTraces, i)
		}
	}
	if want := []int{MaxDepth + 1, 2*MaxDepth + 1}; !slices.Equal(newTraces, want) {
		t.Errorf("the ticks %v begin new traces, want %v", newTraces, want)
	}
}

var keyModes = map[string]*UniqueKey{
	"queued":  {Key: "k", While: WhileQueued},
	"running": {Key: "k", While: WhileRunning},
	"hour":    {Key: "k", While: WhilePeriod, Period: 3600 * second},
	"minute":  {Key: "k", While: WhilePeriod, Period: 60 * second},
}

// The first subtask with the key of its parent gets that key, and the key is held until both periods have ended.
func TestPassedKeys(t *testing.T) {
	for from, own := range keyModes {
		for to, next := range keyModes {
			t.Run(from+" to "+to, func(t *testing.T) {
				s := newSeries(t, NewestLevel, handling("new", own))
				until := s.state.Clock + max(own.Period, next.Period)
				successor := func(id string) *Submit {
					return &Submit{ID: id, Body: []byte("2"), Delay: second, Options: handling("new", next)}
				}
				parent := s.end("a", Success, successor("a/1"), successor("a/2"))
				if got := fmt.Sprint(parent.State, parent.DuplicateSubtasks()); got != "succeeded map[a/2:a/1]" {
					t.Fatalf("the parent has %s", got)
				}
				if isRecorded := len(parent.Causes) > 0; isRecorded != (own.While == WhilePeriod) {
					t.Fatalf("the parent has the causes %q", parent.Causes)
				}
				s.state = mustLoad(s.state.settled())
				if owner := s.state.UniqueHolder("k"); owner != "a/1" {
					t.Fatalf("the key is with %q", owner)
				}
				s.end("a/1", Permanent)
				if r := s.state.Step(&Retry{ID: "a/1"}); r.Code != OK {
					t.Fatalf("the retry of the successor: %+v", r)
				}
				s.end("a/1", Success)
				s.state.Advance(until - 1)
				if held := s.state.UniqueHolder("k") != ""; held != (s.state.Clock < until) {
					t.Errorf("before the end of the periods, the key is held: %v", held)
				}
				s.state.Advance(until)
				if s.state.uniqueKeys.held != 0 {
					t.Errorf("%d keys are held after the periods", s.state.uniqueKeys.held)
				}
			})
		}
	}
}

// Each case submits one subtask with the key k, which the task "b" holds if its handler is given.
func TestSubtasksWithHeldKeys(t *testing.T) {
	for name, c := range map[string]struct {
		level       uint64
		own         *UniqueKey
		owner       string
		body        string
		delay       int64
		state       TaskState
		runs        bool
		causeOfDrop string
	}{
		"same handler":             {level: passedKeys, owner: "new", state: Succeeded},
		"other handler":            {level: passedKeys, owner: "old", state: Succeeded, causeOfDrop: "task b of another handler holds"},
		"other handler, earlier":   {level: passedKeys - 1, owner: "old", state: Failed, causeOfDrop: "task b has another handler"},
		"same work":                {level: passedKeys, own: keyModes["running"], state: Succeeded, runs: true},
		"same work, earlier":       {level: passedKeys - 1, own: keyModes["running"], state: Succeeded},
		"next page in a period":    {level: passedKeys, own: keyModes["hour"], body: "2", state: Succeeded, runs: true},
		"same page in a period":    {level: passedKeys, own: keyModes["hour"], state: Succeeded, causeOfDrop: "it repeats this task"},
		"same page, politely":      {level: passedKeys, own: keyModes["hour"], delay: second, state: Succeeded, causeOfDrop: "it repeats this task"},
		"same page after a period": {level: passedKeys, own: keyModes["hour"], delay: 3600 * second, state: Succeeded, runs: true},
		"key that another one has": {level: passedKeys, own: keyModes["queued"], owner: "new", state: Succeeded},
	} {
		s := newSeries(t, c.level, handling("new", c.own))
		if c.owner != "" {
			submitted(t, s.state, Submit{ID: "b", Options: handling(c.owner, keyModes["running"])}, OK, "")
		}
		parent := s.end("a", Success, &Submit{ID: "a/1", Body: []byte(c.body), Delay: c.delay, Options: handling("new", keyModes["running"])})
		if parent.State != c.state {
			t.Errorf("%s: the parent is %s, want %s", name, parent.State, c.state)
		}
		if runs := s.state.Task("a/1") != nil; runs != c.runs {
			t.Errorf("%s: the subtask runs: %v", name, runs)
		}
		causes := strings.Join(parent.Causes, "\n")
		if !strings.Contains(causes, c.causeOfDrop) || (causes == "") != (c.causeOfDrop == "") {
			t.Errorf("%s: the causes are %q, want %q", name, causes, c.causeOfDrop)
		}
	}
}

func TestKeyThatPassesWithinItsPeriodIsRecordedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		level  uint64
		mode   string
		delay  int64
		causes int
	}{
		"within the period": {level: recordedPasses, mode: "hour", causes: 1},
		"earlier level":     {level: recordedPasses - 1, mode: "hour"},
		"after the period":  {level: recordedPasses, mode: "hour", delay: 3600 * second},
		"no period":         {level: recordedPasses, mode: "running"},
	} {
		s := newSeries(t, c.level, handling("new", keyModes[c.mode]))
		first := s.end("a", Success, &Submit{ID: "a/1", Body: []byte("2"), Delay: c.delay, Options: handling("new", keyModes[c.mode])})
		if len(first.Causes) != c.causes {
			t.Errorf("%s: the causes are %q, want %d", name, first.Causes, c.causes)
		}
		if c.delay > 0 {
			continue
		}
		next := s.end("a/1", Success, &Submit{ID: "a/1/1", Body: []byte("3"), Options: handling("new", keyModes[c.mode])})
		if len(next.Causes) > 0 {
			t.Errorf("%s: the second step has the causes %q", name, next.Causes)
		}
	}
}

// A key that passes on needs no room among the unique keys.
func TestKeyPassesAtTheLimit(t *testing.T) {
	s := newSeries(t, NewestLevel, handling("new", keyModes["running"]))
	s.state.uniqueKeys.held = maxUniques(s.state.Level)
	if x := s.end("a", Success, &Submit{ID: "a/1", Options: handling("new", keyModes["running"])}); x.State != Succeeded {
		t.Errorf("the parent is %s %q", x.State, x.Causes)
	}
}
