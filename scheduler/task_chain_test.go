package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// series is a state with one worker, in which the tasks succeed one by one.
type series struct {
	state *State
	t     *testing.T
}

// newSeries returns a series of a level whose first task, "a", runs.
func newSeries(t *testing.T, level uint64, o *record.TaskOptions) series {
	t.Helper()
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: level})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 9, Has: []string{"handler:new", "handler:old"}})
	s.Advance(record.Second)
	submitted(t, s, record.Submit{ID: "a", Options: o}, record.OK, "")
	return series{s, t}
}

// handling returns the options of a handler. u can be nil.
func handling(name string, u *record.UniqueKey) *record.TaskOptions {
	return &record.TaskOptions{Needs: []string{record.NeedHandler + name}, Unique: u}
}

// end reports on a task as soon as it runs, and returns its record.
func (s series) end(id string, status record.Status, submits ...*record.Submit) *record.Task {
	s.t.Helper()
	x := s.state.tasks.Live(id)
	if x == nil {
		s.t.Fatalf("task %s is not live", id)
	}
	s.state.Advance(x.NotBefore)
	for _, c := range submits {
		c.Kind = record.Run
	}
	if r := s.state.Step(&record.Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: status, Submits: submits}); r.Code != record.OK {
		s.t.Fatalf("the report of %s: %+v", id, r)
	}
	return s.state.Task(id)
}

func TestLimitsOfChains(t *testing.T) {
	const before = since.EndlessTimers - 1
	for name, c := range map[string]struct {
		level     uint64
		depth     uint32
		delay, at int64
		want      uint32 // depth of the subtask; 0: the parent fails
	}{
		"recursion":                   {level: since.EndlessTimers, depth: record.MaxMessageDepth - 1, want: record.MaxMessageDepth},
		"runaway recursion":           {level: since.EndlessTimers, depth: record.MaxMessageDepth},
		"young timer":                 {level: since.EndlessTimers, depth: 7, delay: 1, want: 8},
		"old timer":                   {level: since.EndlessTimers, depth: record.MaxDepth, delay: 1, want: 1},
		"delay at the limit":          {level: since.EndlessTimers, depth: record.MaxMessageDepth, delay: 1, want: 1},
		"start time":                  {level: since.EndlessTimers, depth: record.MaxMessageDepth, at: 9 * record.Second, want: 1},
		"start time during the step":  {level: since.EndlessTimers, depth: record.MaxMessageDepth, at: 2 * record.Second, want: 1},
		"start time before the step":  {level: since.EndlessTimers, depth: record.MaxMessageDepth, at: record.Second / 2},
		"timer at the previous level": {level: before, depth: record.MaxDepth, delay: 1},
	} {
		s := newSeries(t, c.level, handling("new", nil))
		s.state.tasks.Live("a").Depth = c.depth
		s.state.Advance(3 * record.Second)
		o := handling("new", nil)
		o.At = c.at
		parent := s.end("a", record.Success, &record.Submit{ID: "a/1", Delay: c.delay, Options: o})
		got := uint32(0)
		if child := s.state.Task("a/1"); child != nil {
			got = child.Depth
		}
		if got != c.want {
			t.Errorf("%s: the subtask has depth %d, want %d; causes %q", name, got, c.want, parent.Causes)
		}
		if code, _ := parent.Refusal(); (code == record.Limit) != (c.want == 0) {
			t.Errorf("%s: the parent is %s %q", name, parent.State, parent.Causes)
		}
	}
}

// Each tick of a timer can submit other tasks, and no trace has more than MaxDepth further ticks.
func TestEndlessTimer(t *testing.T) {
	s := newSeries(t, record.NewestLevel, handling("new", nil))
	var newTraces []int
	id := "a"
	for i := 1; i <= 2*record.MaxDepth+2; i++ {
		tick := &record.Submit{ID: fmt.Sprint("a/", i), Delay: record.Second, Options: handling("new", nil)}
		tick.SetTrace("trace")
		alert := &record.Submit{ID: tick.ID + "/alert", Options: handling("old", nil)}
		if x := s.end(id, record.Success, tick, alert); x.State != record.Succeeded {
			t.Fatalf("tick %d is %s %q", i, x.State, x.Causes)
		}
		s.end(alert.ID, record.Success)
		id = tick.ID
		if s.state.tasks.Live(id).Options.Trace == "" {
			newTraces = append(newTraces, i)
		}
	}
	if want := []int{record.MaxDepth + 1, 2*record.MaxDepth + 1}; !slices.Equal(newTraces, want) {
		t.Errorf("the ticks %v begin new traces, want %v", newTraces, want)
	}
}

var keyModes = map[string]*record.UniqueKey{
	"queued":  {Key: "k", While: record.WhileQueued},
	"running": {Key: "k", While: record.WhileRunning},
	"hour":    {Key: "k", While: record.WhilePeriod, Period: 3600 * record.Second},
	"minute":  {Key: "k", While: record.WhilePeriod, Period: 60 * record.Second},
}

// The first subtask with the key of its parent gets that key, and the key is held until both
// periods have ended.
func TestPassedKeys(t *testing.T) {
	for from, own := range keyModes {
		for to, next := range keyModes {
			t.Run(from+" to "+to, func(t *testing.T) {
				s := newSeries(t, record.NewestLevel, handling("new", own))
				until := s.state.Clock + max(own.Period, next.Period)
				successor := func(id string) *record.Submit {
					return &record.Submit{ID: id, Body: []byte("2"), Delay: record.Second, Options: handling("new", next)}
				}
				parent := s.end("a", record.Success, successor("a/1"), successor("a/2"))
				if got := fmt.Sprint(parent.State, parent.DuplicateSubtasks()); got != "succeeded map[a/2:a/1]" {
					t.Fatalf("the parent has %s", got)
				}
				if isRecorded := len(parent.Causes) > 0; isRecorded != (own.While == record.WhilePeriod) {
					t.Fatalf("the parent has the causes %q", parent.Causes)
				}
				s.state = mustLoad(s.state.settled())
				if owner := s.state.UniqueHolder("k"); owner != "a/1" {
					t.Fatalf("the key is with %q", owner)
				}
				s.end("a/1", record.Permanent)
				if r := s.state.Step(&record.Retry{ID: "a/1"}); r.Code != record.OK {
					t.Fatalf("the retry of the successor: %+v", r)
				}
				s.end("a/1", record.Success)
				s.state.Advance(until - 1)
				if held := s.state.UniqueHolder("k") != ""; held != (s.state.Clock < until) {
					t.Errorf("before the end of the periods, the key is held: %v", held)
				}
				s.state.Advance(until)
				if s.state.uniqueKeys.Len() != 0 {
					t.Errorf("%d keys are held after the periods", s.state.uniqueKeys.Len())
				}
			})
		}
	}
}

// Each case submits one subtask with the key k, which the task "b" holds if its handler is given.
func TestSubtasksWithHeldKeys(t *testing.T) {
	for name, c := range map[string]struct {
		level       uint64
		own         *record.UniqueKey
		owner       string
		body        string
		delay       int64
		state       record.TaskState
		runs        bool
		causeOfDrop string
	}{
		"same handler":             {level: since.PassedKeys, owner: "new", state: record.Succeeded},
		"other handler":            {level: since.PassedKeys, owner: "old", state: record.Succeeded, causeOfDrop: "task b of another handler holds"},
		"other handler, earlier":   {level: since.PassedKeys - 1, owner: "old", state: record.Failed, causeOfDrop: "task b has another handler"},
		"same work":                {level: since.PassedKeys, own: keyModes["running"], state: record.Succeeded, runs: true},
		"same work, earlier":       {level: since.PassedKeys - 1, own: keyModes["running"], state: record.Succeeded},
		"next page in a period":    {level: since.PassedKeys, own: keyModes["hour"], body: "2", state: record.Succeeded, runs: true},
		"same page in a period":    {level: since.PassedKeys, own: keyModes["hour"], state: record.Succeeded, causeOfDrop: "it repeats this task"},
		"same page, politely":      {level: since.PassedKeys, own: keyModes["hour"], delay: record.Second, state: record.Succeeded, causeOfDrop: "it repeats this task"},
		"same page after a period": {level: since.PassedKeys, own: keyModes["hour"], delay: 3600 * record.Second, state: record.Succeeded, runs: true},
		"key that another one has": {level: since.PassedKeys, own: keyModes["queued"], owner: "new", state: record.Succeeded},
	} {
		s := newSeries(t, c.level, handling("new", c.own))
		if c.owner != "" {
			submitted(t, s.state, record.Submit{ID: "b", Options: handling(c.owner, keyModes["running"])}, record.OK, "")
		}
		parent := s.end("a", record.Success, &record.Submit{ID: "a/1", Body: []byte(c.body), Delay: c.delay, Options: handling("new", keyModes["running"])})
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
		"within the period": {level: since.RecordedPasses, mode: "hour", causes: 1},
		"earlier level":     {level: since.RecordedPasses - 1, mode: "hour"},
		"after the period":  {level: since.RecordedPasses, mode: "hour", delay: 3600 * record.Second},
		"no period":         {level: since.RecordedPasses, mode: "running"},
	} {
		s := newSeries(t, c.level, handling("new", keyModes[c.mode]))
		first := s.end("a", record.Success, &record.Submit{ID: "a/1", Body: []byte("2"), Delay: c.delay, Options: handling("new", keyModes[c.mode])})
		if len(first.Causes) != c.causes {
			t.Errorf("%s: the causes are %q, want %d", name, first.Causes, c.causes)
		}
		if c.delay > 0 {
			continue
		}
		next := s.end("a/1", record.Success, &record.Submit{ID: "a/1/1", Body: []byte("3"), Options: handling("new", keyModes[c.mode])})
		if len(next.Causes) > 0 {
			t.Errorf("%s: the second step has the causes %q", name, next.Causes)
		}
	}
}

// A key that passes on needs no room among the unique keys.
func TestKeyPassesAtTheLimit(t *testing.T) {
	s := newSeries(t, record.NewestLevel, handling("new", keyModes["running"]))
	setHeldKeys(s.state, maxUniques(s.state.Level))
	if x := s.end("a", record.Success, &record.Submit{ID: "a/1", Options: handling("new", keyModes["running"])}); x.State != record.Succeeded {
		t.Errorf("the parent is %s %q", x.State, x.Causes)
	}
}
