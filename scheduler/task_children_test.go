package scheduler

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// submissions are the tasks that a report must create.
type submissions struct {
	parent string
	order  uint64
	ids    []string
}

// expectedChildren returns the tasks that a command must create if its task succeeds.
func (s *State) expectedChildren(c record.Command) (w submissions) {
	x, ok := c.(*record.Complete)
	if !ok {
		return w
	}
	w.parent, w.order = x.Task, s.Order
	if t := s.Task(x.Task); t == nil || t.State.Final() {
		w.parent = ""
	}
	taken := map[string]bool{} // unique keys of earlier submissions
	for _, c := range x.Submits {
		if s.Task(c.ID) != nil || slices.Contains(w.ids, c.ID) {
			continue
		}
		if u := c.Options.UniqueOrNil(); u != nil {
			owner := s.UniqueHolder(u.Key)
			passed := owner == w.parent && owner != "" && s.passesKey(s.Task(owner), c)
			if taken[u.Key] || (owner != "" && !passed) {
				continue
			}
			taken[u.Key] = true
		}
		w.ids = append(w.ids, c.ID)
	}
	return w
}

// check checks after the command that all tasks exist if the parent succeeded, and none
// otherwise.
func (w submissions) check(s *State) error {
	parent := s.Task(w.parent)
	done := parent != nil && parent.State == record.Succeeded
	for _, id := range w.ids {
		t := s.Task(id)
		switch {
		case !done && t != nil:
			return fmt.Errorf("%s was submitted by %s, which has not succeeded", id, w.parent)
		case done && t == nil:
			return fmt.Errorf("%s was not submitted by %s, which has succeeded", id, w.parent)
		case done && (t.Parent != parent.ID || t.Depth != parent.Depth+1 || t.Order <= w.order):
			return fmt.Errorf("%s is of %q, at depth %d under %d", id, t.Parent, t.Depth, parent.Depth)
		}
	}
	return nil
}

// runningParent returns a state with a running task, and a report of that task.
func runningParent(t *testing.T) (*State, *record.Complete) {
	t.Helper()
	s := mustLoad(plainRecords{})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	submitted(t, s, record.Submit{ID: "a"}, record.OK, "")
	return s, &record.Complete{Task: "a", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success}
}

// TestReportLimits checks that a task fails if its submissions exceed a limit, and that none of
// them is created.
func TestReportLimits(t *testing.T) {
	many := func(n, body int, ns string) (out []*record.Submit) {
		for i := range n {
			out = append(out, &record.Submit{ID: fmt.Sprint("c", i), Kind: record.Run, Namespace: ns, Body: make([]byte, body)})
		}
		return out
	}
	for name, c := range map[string]struct {
		submits []*record.Submit
		full    func(s *State)
		want    string
	}{
		"number":     {submits: many(record.MaxSubmits+1, 0, ""), full: func(s *State) { s.Level = since.Broadcasts - 1 }, want: "limit: the task submits 501"},
		"broadcast":  {submits: many(record.MaxBroadcast+1, 0, ""), full: func(s *State) { s.Level = since.Broadcasts }, want: "the limit is 2000"},
		"bytes":      {submits: many(100, record.MaxSubmitBytes/100, ""), want: fmt.Sprint("the limit is ", record.MaxSubmitBytes)},
		"body":       {submits: many(1, record.MaxBodyBytes+1, ""), want: "submission 1: the task's body"},
		"depth":      {submits: many(1, 0, ""), full: func(s *State) { s.tasks.Live("a").Depth = record.MaxDepth }, want: "the task has 1000 parents"},
		"unfinished": {submits: many(9, 0, ""), full: func(s *State) { crowd(s, record.MaxLive-8) }, want: fmt.Sprintf("submission 9: %d tasks are waiting", record.MaxLive)},
		"queue": {submits: many(9, 0, "n"), full: func(s *State) {
			s.namespaces.TableForTests()["n"] = &record.Namespace{Name: "n", Tasks: make([]*record.Task, record.MaxNamespaceQueue-8)}
		}, want: fmt.Sprintf("submission 9: %d tasks wait in namespace n", record.MaxNamespaceQueue)},
		"namespaces": {submits: append(many(9, 0, "n"), &record.Submit{ID: "m", Kind: record.Run, Namespace: "m"}), full: func(s *State) {
			for i := range record.FirstMaxNamespaces - 1 {
				s.namespaces.TableForTests()[fmt.Sprint("x", i)] = &record.Namespace{}
			}
		}, want: fmt.Sprintf("submission 10: there are %d namespaces", record.FirstMaxNamespaces)},
	} {
		if !tier.IsNightly && name == "unfinished" { // it needs a million tasks
			continue
		}
		s, report := runningParent(t)
		report.Submits = c.submits
		if c.full != nil {
			c.full(s)
		}
		live := s.tasks.Len()
		if r := s.Step(report); r.Code != record.OK {
			t.Errorf("%s: the report is answered with %v %s", name, r.Code, r.Detail)
		}
		a := s.Task("a")
		if a.State != record.Failed || len(a.Causes) != 1 || !strings.Contains(a.Causes[0], c.want) {
			t.Errorf("%s: the task is %s %q, want %q", name, a.State, a.Causes, c.want)
		}
		if s.tasks.Len() != live-1 || s.Task("c0") != nil {
			t.Errorf("%s: something was submitted", name)
		}
	}
}

func crowd(s *State, n int) {
	for i := s.tasks.Len(); i < n; i++ {
		addFiller(s, fmt.Sprint("x", i))
	}
}

// TestReportsToTheLimit checks that as many submissions as allowed are accepted, in as many
// generations as allowed.
func TestReportsToTheLimit(t *testing.T) {
	s, report := runningParent(t)
	for i := range record.MaxSubmits {
		report.Submits = append(report.Submits, &record.Submit{ID: fmt.Sprint("a/", i), Kind: record.Run, Body: make([]byte, record.MaxSubmitBytes/record.MaxSubmits-5)})
	}
	s.Step(report)
	if s.tasks.Len() != record.MaxSubmits {
		t.Fatalf("%d tasks were submitted: %q", s.tasks.Len(), s.Task("a").Causes)
	}
	s, report = runningParent(t)
	for i := 1; s.Task(report.Task).Depth < record.MaxDepth; i++ {
		id := fmt.Sprint("a/", i)
		report.Submits = []*record.Submit{{ID: id, Kind: record.Run}}
		s.Step(report)
		if s.Task(id) == nil {
			t.Fatalf("%s was not submitted: %q", id, s.Task(report.Task).Causes)
		}
		report = &record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success}
	}
	report.Submits = []*record.Submit{{ID: "a/one-too-many", Kind: record.Run}}
	s.Step(report)
	if s.Task("a/one-too-many") != nil || s.Task(report.Task).State != record.Failed {
		t.Error("a task was submitted below the lowest")
	}
}

// TestDerivedIDs checks which IDs count as derived.
func TestDerivedIDs(t *testing.T) {
	parent := &record.Task{ID: "a/1"}
	for _, id := range []string{"a/1/1", "a/2", "a/h123", "a/fold/1"} {
		if !record.DerivedFrom(parent, id) {
			t.Errorf("%s is refused", id)
		}
	}
	for _, id := range []string{"a", "a/", "a//1", "b/1", "a/1/fold", "a/fold", "a/ä", "/1", "", "a/" + strings.Repeat("1", record.MaxDerived+1)} {
		if record.DerivedFrom(parent, id) {
			t.Errorf("%s is derived", id)
		}
	}
	if record.DerivedFrom(nil, "a/1") {
		t.Error("a client derives a name")
	}
}

// TestExistingDerivedID checks a task whose derived ID exists, because an earlier task had the
// same parent ID. The parent fails, so that the submission is not silently lost.
func TestExistingDerivedID(t *testing.T) {
	s, report := runningParent(t)
	report.Submits = []*record.Submit{{ID: "a/1", Kind: record.Run}}
	s.Step(report)
	s.rec.Delete("t/a") // as if the task had expired
	s.Step(&record.WorkerUp{Worker: "v", Incarnation: 1, Slots: 1})
	submitted(t, s, record.Submit{ID: "a"}, record.OK, "")
	report.Worker = s.tasks.Live("a").Worker
	s.Step(report)
	if a := s.Task("a"); a.State != record.Failed || !strings.Contains(a.Causes[0], "conflict: submission 1: there is a task a/1") {
		t.Errorf("the task is %s %q", a.State, a.Causes)
	}
}

// TestDecodeSubmits checks that damaged and nested lists of submissions are refused.
func TestDecodeSubmits(t *testing.T) {
	inner := (&record.Complete{Task: "a", Submits: []*record.Submit{{ID: "a/1", Kind: record.Run, Body: []byte("x")}, {ID: "b", Kind: record.Run}}}).AppendTo(nil)
	c, err := record.DecodeCommand(wire.NewReader(inner))
	if err != nil || len(c.(*record.Complete).Submits) != 2 || !bytes.Equal(c.AppendTo(nil), inner) {
		t.Fatalf("%+v, %v", c, err)
	}
	head := (&record.Complete{Task: "a"}).AppendTo(nil)
	head[0] = record.CmdCompleteSubmits
	for name, sub := range map[string][]byte{"nothing": nil, "another command": (&record.Tick{}).AppendTo(nil), "a report": inner,
		"cut off": (&record.Submit{ID: "x"}).AppendTo(nil)[:3], "more": append((&record.Submit{ID: "x"}).AppendTo(nil), 1)} {
		b := wire.AppendUint(append([]byte{}, head[:len(head)-2]...), 0) // no items in chunks
		b = append(b, head[len(head)-2:]...)
		b = wire.AppendBytes(wire.AppendUint(b, 1), sub)
		if c, err := record.DecodeCommand(wire.NewReader(b)); !errors.Is(err, wire.ErrCorrupt) {
			t.Errorf("%s is read as %+v, %v", name, c, err)
		}
	}
}

// TestOldRecords checks that tasks and jobs without submissions by tasks have the basic record
// format, which older releases can read.
func TestOldRecords(t *testing.T) {
	if v := (&record.Task{ID: "a", Kind: record.Run}).Append(nil)[0]; v != record.RecordVersion {
		t.Errorf("the record of a client's task has version %d", v)
	}
	if v := (&record.Job{ID: "j"}).Append(nil)[0]; v != record.RecordVersion {
		t.Errorf("the record of a client's job has version %d", v)
	}
	if v := (&record.Complete{Task: "a"}).AppendTo(nil)[0]; v != record.CmdComplete {
		t.Errorf("a report without submissions has type %d", v)
	}
}

// TestUniqueKeyOfChild checks that a task cannot get a unique key that another one holds,
// whoever submits it.
func TestUniqueKeyOfChild(t *testing.T) {
	s, report := runningParent(t)
	with := func(id string) *record.Submit {
		return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: "k", While: record.WhileRunning}}}
	}
	submitted(t, s, *with("first"), record.OK, "")
	report.Submits = []*record.Submit{with("second"), {ID: "a/1", Kind: record.Run}}
	s.Step(report)
	if s.Task("second") != nil || s.Task("a/1") == nil || s.UniqueHolder("k") != "first" {
		t.Errorf("the key is held by %s, the second is %+v", s.UniqueHolder("k"), s.Task("second"))
	}
	s, report = runningParent(t)
	report.Submits = []*record.Submit{with("third"), with("fourth")}
	s.Step(report)
	if s.Task("third") == nil || s.Task("fourth") != nil || s.UniqueHolder("k") != "third" {
		t.Errorf("the key is held by %s, the fourth is %+v", s.UniqueHolder("k"), s.Task("fourth"))
	}
}

// TestChildDependencies checks that submitted tasks can depend on each other, on their parent,
// and on a task that holds the unique key of a submission.
func TestChildDependencies(t *testing.T) {
	s, report := runningParent(t)
	submitted(t, s, record.Submit{ID: "holder", Options: &record.TaskOptions{Needs: []string{"label:a=1"}, Unique: &record.UniqueKey{Key: "k", While: record.WhileRunning}}}, record.OK, "")
	after := func(id string, ids ...string) *record.Submit {
		return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Timing: record.Timing{After: ids, AfterWhen: record.AllSucceeded}}}
	}
	report.Submits = []*record.Submit{{ID: "a/1", Kind: record.Run}, after("a/2", "a/1", "a"), {ID: "a/3", Kind: record.Run, Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: "k", While: record.WhileRunning}}},
		after("a/4", "a/3", "holder", "a/2")}
	was := slices.Clone(report.Submits[3].Options.After)
	s.Step(report)
	if a := s.Task("a"); a.State != record.Succeeded || s.Task("a/3") != nil {
		t.Fatalf("%s %q", a.State, a.Causes)
	}
	if got := s.Task("a/2").Awaits(); !slices.Equal(got, []string{"a/1"}) {
		t.Errorf("a/2 waits for %q", got)
	}
	if got := s.Task("a/4").Options.After; !slices.Equal(got, []string{"holder", "a/2"}) || !slices.Equal(report.Submits[3].Options.After, was) {
		t.Errorf("a/4 runs after %q", got)
	}
	if i := s.Queue(record.DefaultQueue); i.Delayed != 2 || i.Waiting != 1 {
		t.Errorf("of the queue %+v", i)
	}
	s.Step(&record.Complete{Task: "a/1", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success})
	if x := s.Task("a/2"); x.State != record.Running {
		t.Errorf("a/2 is %s", x.State)
	}
}

// TestChildRefusedByOption checks that a task fails if a submission has an invalid option. The
// cause names the submission and the reason, and none of the others is created.
func TestChildRefusedByOption(t *testing.T) {
	for want, o := range map[string]*record.TaskOptions{
		"there is no task nobody to wait for":        {Timing: record.Timing{After: []string{"nobody"}, AfterWhen: record.AllSucceeded}},
		"there is no task a/3 to wait for":           {Timing: record.Timing{After: []string{"a/3"}, AfterWhen: record.AllSucceeded}},
		"task a/2 would wait for itself: a cycle":    {Timing: record.Timing{After: []string{"a/2"}, AfterWhen: record.AllSucceeded}},
		"a queue's name is not a name":               {Queue: "no name"},
		"the task's key has 257 bytes":               {Key: strings.Repeat("k", record.MaxKeyBytes+1)},
		"a unique key is held":                       {Unique: &record.UniqueKey{Key: "k"}},
		"the backoff of a task is out of range":      {Timing: record.Timing{Backoff: 2, BackoffMax: 1}},
		"the deadline of a task is out of range":     {Timing: record.Timing{Within: record.MaxAhead + 1}},
		"the deadline of the task is more than":      {Timing: record.Timing{Deadline: record.MaxAhead * 2}},
		"the time at which the task is to start is ": {Timing: record.Timing{At: record.MaxAhead * 2}},
		"a finished task is kept for":                {Timing: record.Timing{Keep: 1}},
		"the task needs 17 things":                   {Needs: make([]string, record.MaxNeeds+1)},
	} {
		s, report := runningParent(t)
		report.Submits = []*record.Submit{{ID: "a/1", Kind: record.Run}, {ID: "a/2", Kind: record.Run, Options: o}, {ID: "a/3", Kind: record.Run}}
		s.Step(report)
		if a := s.Task("a"); a.State != record.Failed || !strings.Contains(a.Causes[0], "submission 2, task a/2: ") || !strings.Contains(a.Causes[0], want) || s.Task("a/1") != nil {
			t.Errorf("%s: %s %q", want, a.State, a.Causes)
		}
	}
}

// A task fails if it submits different work with the ID of an existing task. With the same
// work, the submission returns the existing task.
func TestSubmitExistingID(t *testing.T) {
	for _, c := range []struct {
		name  string
		again record.Submit
		same  bool
	}{
		{"same", record.Submit{ID: "x", Body: []byte("1"), Priority: 3}, true},
		{"code", record.Submit{ID: "x", Body: []byte("2")}, false},
		{"namespace", record.Submit{ID: "x", Body: []byte("1"), Namespace: "n"}, false},
		{"same as earlier in the batch", record.Submit{ID: "new", Body: []byte("3")}, true},
		{"other than earlier in the batch", record.Submit{ID: "new", Body: []byte("4")}, false},
	} {
		for _, level := range []uint64{record.FirstLevel, record.NewestLevel} {
			s := mustLoad(plainRecords{})
			s.Step(&record.RaiseLevel{Level: level})
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
			s.Step(&record.Submit{ID: "x", Kind: record.Run, Body: []byte("1")})
			s.Step(&record.Complete{Task: "x", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success})
			s.Step(&record.Submit{ID: "parent", Kind: record.Run})
			c.again.Kind = record.Run
			s.Step(&record.Complete{Task: "parent", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success,
				Submits: []*record.Submit{{ID: "new", Kind: record.Run, Body: []byte("3")}, &c.again}})
			p := s.Task("parent")
			if ok := p.State == record.Succeeded; ok != (c.same || level == record.FirstLevel) || ok != (s.Task("new") != nil) {
				t.Errorf("%s, level %d: %s, %q", c.name, level, p.State, p.Causes)
			}
			if code, detail := p.Refusal(); p.State == record.Failed && (code != record.Conflict || !strings.Contains(detail, "with other code or input")) {
				t.Errorf("%s: %v %s", c.name, code, detail)
			}
		}
	}
}
