package scheduler

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// channelModel is a channel in the namespace pipe, and a worker that runs its operations. The body
// of a task is its operation: "receive", "close", or a value to send.
type channelModel struct {
	t        *rapid.T
	s        *State
	capacity int
	values   []string
	closed   bool
	received []string
	attempts int
}

func newChannelModel(t *rapid.T) *channelModel {
	m := &channelModel{t: t, s: mustLoad(plainRecords{}), capacity: rapid.IntRange(1, 4).Draw(t, "capacity")}
	m.s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	m.s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
	m.s.Step((&record.Access{Writes: []record.Write{writeOf("pipe", 1)}}).CommitTask("create"))
	return m
}

// send submits a task that sends messages.
func (m *channelModel) send(sender string, operations []string) {
	m.s.Step(&record.Submit{ID: sender, Kind: record.Run})
	report := m.s.reportOf(sender, record.Success, nil)
	for i, op := range operations {
		report.Submits = append(report.Submits, &record.Submit{ID: fmt.Sprint(sender, "/", i), Namespace: "pipe", Kind: record.Run, Body: []byte(op)})
	}
	m.s.Step(report)
}

// receive submits a receiver, in the namespace or as a transaction.
func (m *channelModel) receive() {
	c := &record.Submit{ID: fmt.Sprint("r", m.s.Order), Namespace: "pipe", Kind: record.Run, Body: []byte("receive")}
	if rapid.Bool().Draw(m.t, "imports") {
		c.Namespace, c.Options = "", &record.TaskOptions{Sharing: importing(nil, []string{"pipe"})}
	}
	m.s.Step(c)
}

// run completes the first attempt in the namespace queue, and reports whether there is one.
func (m *channelModel) run() bool {
	x := m.s.Head("pipe")
	if x == nil {
		return false
	}
	m.attempts++
	report, full := m.s.reportOf(x.ID, record.Success, nil), len(m.values) == m.capacity
	var apply func()
	switch op := string(x.Body); {
	case op == "close":
		report.Condition, apply = record.Condition{Channel: true, Closes: full}, func() { m.closed = true }
	case op == "receive" && len(m.values) > 0:
		apply = func() { m.received, m.values = append(m.received, m.values[0]), m.values[1:] }
	case op == "receive" && m.closed:
		apply = func() {}
	case op == "receive":
		report.Status, report.Condition = record.Blocked, record.Condition{Guard: 1, GuardIn: "pipe"}
	case m.closed:
		m.t.Fatalf("%s finds the channel closed after %q", op, m.received)
	case full:
		report.Status, report.Condition = record.Blocked, record.Condition{Guard: 2, GuardIn: "pipe", Room: true}
	default:
		report.Condition, apply = record.Condition{Channel: true}, func() { m.values = append(m.values, op) }
	}
	if x.IsTransaction() {
		report.Access = &record.Access{Reads: m.s.contentVersions([]string{"pipe"}), Writes: []record.Write{writeOf("pipe", 1)}}
	} else {
		report.Delta = writeOf("pipe", 1).Delta
	}
	if r := m.s.Step(report); r.Code != record.OK {
		m.t.Fatalf("%s: %+v", x.ID, r)
	}
	if x.State == record.Succeeded {
		apply()
	}
	return true
}

// TestChannelKeepsOrder lets one task send values and then close the channel. Receivers come at any
// time, also as later messages of the same sender, and workers and nodes start again.
func TestChannelKeepsOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newChannelModel(t)
		values := numberedNames(rapid.IntRange(1, 20).Draw(t, "values"))
		operations, own := append(slices.Clone(values), "close"), rapid.IntRange(0, len(values)).Draw(t, "own receivers")
		for range own {
			operations = slices.Insert(operations, rapid.IntRange(0, len(operations)).Draw(t, "position"), "receive")
		}
		m.send("sender", operations)
		for left := len(values) - own; left > 0; {
			switch rapid.IntRange(0, 9).Draw(t, "event") {
			case 0:
				m.s = mustLoad(m.s.settled())
			case 1:
				m.s.Step(&record.WorkerLost{Worker: "w", Incarnation: 1})
				m.s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 4})
			case 2, 3, 4:
				m.receive()
				left--
			default:
				m.run()
			}
		}
		for m.run() {
		}
		if !slices.Equal(m.received, values) || !m.closed || m.s.tasks.Len() > 0 {
			t.Fatalf("received %q of %q; closed: %v; %d tasks are left", m.received, values, m.closed, m.s.tasks.Len())
		}
	})
}

// TestAttemptsAreProportional counts the attempts for N receivers of N messages, of which some are
// cancelled after they were woken.
func TestAttemptsAreProportional(t *testing.T) {
	const attemptsPerPair = 10
	rapid.Check(t, func(t *rapid.T) {
		m, n := newChannelModel(t), rapid.IntRange(30, 80).Draw(t, "n")
		for range n {
			m.receive()
		}
		for values := numberedNames(n); len(values) > 0; {
			for m.run() {
			}
			k := rapid.IntRange(1, min(len(values), 8)).Draw(t, "burst")
			m.send(values[0], values[:k])
			values = values[k:]
			m.run()
			if rapid.IntRange(0, 3).Draw(t, "cancel") == 0 {
				if x := m.s.Head("pipe"); x != nil && string(x.Body) == "receive" {
					m.s.Step(&record.Cancel{ID: x.ID})
					m.s.Step(m.s.reportOf(x.ID, record.Stopped, nil))
					m.receive()
				}
			}
		}
		for m.run() {
		}
		if len(m.received) != n || m.attempts > attemptsPerPair*n {
			t.Fatalf("%d of %d messages were received with %d attempts", len(m.received), n, m.attempts)
		}
	})
}

// TestGrantedCommitSucceeds checks after any traffic that a client commits if it has read while it
// held a reservation.
func TestGrantedCommitSucceeds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		g, names := newTraffic(rapid.Uint64().Draw(t, "seed"), s), []string{"n0", "n1"}
		g.share()
		s.Step(&record.RaiseLevel{Level: since.Reservations})
		s.Step((&record.Access{Writes: []record.Write{writeOf("n0", 1), writeOf("n1", 1)}}).CommitTask("create"))
		for range 60 {
			s.Step(g.command())
		}
		s.Step(record.Reserve("update", names))
		x := s.Task("update")
		for !x.Granted() { // the tasks before it end
			first := x.BehindIn().Tasks[0]
			s.Step(&record.Cancel{ID: first.ID})
			if first.State == record.Running {
				s.Step(s.reportOf(first.ID, record.Stopped, nil))
			}
		}
		a := &record.Access{Reads: s.contentVersions(x.PlaceNames())}
		for _, name := range x.PlaceNames() {
			a.Writes = append(a.Writes, writeOf(name, 2))
		}
		for i := 0; i < 100 && x.IsOpenReservation(); i++ {
			if c := g.command(); !isSubmitOf(c, x.ID) {
				s.Step(c)
			}
		}
		s.Step(a.CommitTask(x.ID))
		if len(a.Writes) > 0 && x.State != record.Succeeded {
			t.Fatalf("the commit is %s: %q", x.State, x.Causes)
		}
	})
}

func isSubmitOf(c record.Command, id string) bool {
	x, ok := c.(*record.Submit)
	return ok && x.ID == id
}

// A wait with a time ends with the first of its events, and leaves nothing of the others behind.
func TestWaitWithATime(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*scene)
		want  record.TaskState
	}{
		"nothing":           {func(s *scene) { s.wait(59 * record.Second) }, record.Queued},
		"another namespace": {func(s *scene) { s.do((&record.Access{Writes: []record.Write{writeOf("b", 1)}}).CommitTask("c")) }, record.Queued},
		"calendar set back": {func(s *scene) { s.do(&record.SetShift{Shift: -record.Second}); s.wait(60 * record.Second) }, record.Queued},
		"time":              {func(s *scene) { s.wait(60 * record.Second) }, record.Running},
		"calendar":          {func(s *scene) { s.do(&record.SetShift{Shift: 60 * record.Second}) }, record.Running},
		"change":            {func(s *scene) { s.do((&record.Access{Writes: []record.Write{writeOf("a", 1)}}).CommitTask("c")) }, record.Running},
		"retry":             {func(s *scene) { s.do(&record.Retry{ID: "t"}) }, record.Running},
		"cancel":            {func(s *scene) { s.do(&record.Cancel{ID: "t"}) }, record.Cancelled},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, 1)
			s.do(&record.RaiseLevel{Level: since.WaitingHandlers})
			s.submit("t", "", record.Timing{})
			report := s.state.reportOf("t", record.Blocked, &record.Access{Reads: []record.ContentVersion{s.state.ContentVersion("a")}})
			report.Until = s.state.Today() + 60*record.Second
			s.do(report)
			s.reload()
			c.event(s)
			for range 2 {
				x, waits := s.wantState("t", c.want), c.want == record.Queued
				if x.Blocked() != waits || (s.state.delayed.First() != nil) != waits || x.Failures > 0 || checkBlocked(s.state) != nil {
					t.Errorf("the task is %+v, and %+v is delayed", x, s.state.delayed.First())
				}
				s.reload()
			}
		})
	}
}
