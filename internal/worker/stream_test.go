package worker

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"

	"go.uber.org/goleak"
)

func refNames(list []*api.AttemptRef) []string {
	var out []string
	for _, r := range list {
		out = append(out, fmt.Sprintf("%s.%d", r.Task, r.Attempt))
	}
	slices.Sort(out)
	return out
}

// TestReconnect checks that the worker lists its attempts on a new stream and repeats the
// reports that have no answer. Running attempts continue.
func TestReconnect(t *testing.T) {
	l := start(t, func(c *Setup) { c.Slots = 1 })
	l.send(
		l.inNamespace("s", 1, "a", "append x 1", loadOf(0, 0)),
		l.inNamespace("s", 1, "b", "append x 2", nil),
	)
	l.report("b", 1)
	l.send(l.inPrivate("c", "wait"), l.inPrivate("d", "value 1"))
	l.awaitStarted("c")
	l.send(settled("a", 1))
	l.awaitStats("the settled report", func(s Stats) bool { return s.Unsettled == 1 })
	l.mu.Lock()
	l.completes, l.began = nil, nil
	l.mu.Unlock()
	l.disconnect(false)
	if c := l.report("b", 1); c.Base != 1 || changedItem(c, "v/x") != "12" {
		t.Errorf("repeated report: %v", c)
	}
	l.awaitStarted("c")
	l.mu.Lock()
	h := l.hellos[len(l.hellos)-1]
	if got := fmt.Sprint(refNames(h.Holds)); got != "[b.1 c.1 d.1]" || h.Incarnation != 7 || h.Worker != "w1" || h.Node != "n1" || h.Slots != 1 {
		t.Errorf("hello: %v", h)
	}
	if len(l.completes) != 1 {
		t.Errorf("the worker repeated a settled report: %v", l.completes)
	}
	l.mu.Unlock()
	// A new leader can assign the same attempts again. They do not run twice.
	l.send(l.inNamespace("s", 1, "b", "append x 2", loadOf(1, 0, "v/x", "1")), l.inPrivate("c", "wait"), stopTask("c"))
	l.report("c", 1)
	l.report("d", 1)
	if n := l.w.Stats().Succeeded; n != 3 {
		t.Errorf("%d successes, want 3", n)
	}
}

// TestLeaderAway checks that attempts continue without a leader, and that the next leader
// receives the reports in the order in which the attempts ran.
func TestLeaderAway(t *testing.T) {
	l := start(t, nil)
	l.send(l.inNamespace("s", 1, "a", "append x 1\nhold", loadOf(0, 0)), l.inNamespace("s", 1, "b", "append x 2", nil), l.inNamespace("s", 1, "c", "append x 3", nil))
	release := l.awaitHeld("a")
	l.disconnect(true)
	release()
	l.awaitStats("all attempts to finish", func(s Stats) bool { return s.Unsettled == 3 })
	l.mu.Lock()
	l.unreachable = false
	l.mu.Unlock()
	l.report("c", 1)
	var order []string
	for _, c := range l.soFar().completes {
		order = append(order, c.Task)
	}
	if fmt.Sprint(order) != "[a b c]" {
		t.Errorf("reported as %v", order)
	}
}

// TestReturnDuringHello checks that the leader learns about an attempt that the worker
// returned after it had sent its Hello, but before the leader answered.
func TestReturnDuringHello(t *testing.T) {
	l := start(t, func(c *Setup) { c.Slots, c.Limits.DrainTimeout = 1, testTimeout })
	l.send(l.inPrivate("long", "wait"), l.inPrivate("a", "value 1"))
	l.awaitStarted("long")
	l.mu.Lock()
	l.silent = true
	l.mu.Unlock()
	l.disconnect(false)
	l.await("another Hello", func() bool { return len(l.hellos) == 2 })
	if got := fmt.Sprint(refNames(l.soFar().hellos[1].Holds)); got != "[a.1 long.1]" {
		t.Errorf("the Hello lists %s", got)
	}
	drained := make(chan struct{})
	go func() { defer close(drained); l.end() }()
	l.awaitStats("the return of a", func(s Stats) bool { return s.Returned == 1 })
	l.send(welcome())
	l.awaitReturn("a")
	l.await("the message that the worker drains", func() bool { return l.received.draining })
	l.send(stopTask("long"))
	l.report("long", 1)
	<-drained
}

func TestHeartbeat(t *testing.T) {
	l := start(t, nil)
	l.await("heartbeats", func() bool { return l.messages > 10 })
}

// TestReturnAfterWait checks that the worker returns attempts that wait too long for a
// slot, and all attempts of a namespace together.
func TestReturnAfterWait(t *testing.T) {
	l := start(t, func(c *Setup) { c.Limits.ReturnAfter = 20 * time.Millisecond })
	l.send(l.inPrivate("long1", "wait"), l.inPrivate("long2", "wait"), l.inPrivate("a", "value 1"),
		l.inNamespace("s", 1, "b", "value 1", loadOf(0, 0)), l.inNamespace("s", 1, "c", "value 1", nil))
	l.await("the returned attempts", func() bool { return len(l.returns) == 3 })
	if got := fmt.Sprint(refNames(l.soFar().returns)); got != "[a.1 b.1 c.1]" {
		t.Errorf("returned: %s", got)
	}
	// While a slot is free, the worker returns nothing, even if an attempt waits for an
	// earlier one.
	l.send(stopTask("long1"))
	l.report("long1", 1)
	again := l.inNamespace("s", 1, "b", "sleep 100ms\nappend x 1", nil)
	again.GetAssign().Attempt = 2
	l.send(again, l.inNamespace("s", 1, "d", "append x 2", nil))
	if c := l.report("d", 1); changedItem(c, "v/x") != "12" {
		t.Errorf("%v", c)
	}
}

func TestStop(t *testing.T) {
	l := start(t, func(c *Setup) { c.Slots = 1 })
	l.send(l.inNamespace("s", 1, "a", "append x 1\nwait", loadOf(0, 0)), l.inNamespace("s", 1, "b", "append x 2", nil), l.inNamespace("s", 1, "c", "append x 3", nil))
	l.awaitStarted("a")
	l.send(stopTask("b"), stopTask("a"))
	if c := l.report("a", 1); c.Ending != api.Ending_STOPPED || c.Base != 0 || len(c.Put) != 0 {
		t.Errorf("%v", c)
	}
	l.awaitReturn("b")
	if c := l.report("c", 1); c.Base != 0 || changedItem(c, "v/x") != "3" {
		t.Errorf("%v", c)
	}
	l.send(l.inPrivate("h", "sleep 1h"))
	l.awaitStarted("h")
	l.send(stopTask("h"))
	if c := l.report("h", 1); c.Ending != api.Ending_STOPPED {
		t.Errorf("an attempt that ignores cancellation: %v", c)
	}
}

// TestDrain checks that a worker returns the waiting attempts and reports the running ones
// before it ends. It must leave no goroutine, descriptor or child behind.
func TestDrain(t *testing.T) {
	ignore := goleak.IgnoreCurrent()
	files := openFiles(t)
	l := start(t, func(c *Setup) { c.Slots, c.Limits.DrainTimeout = 1, testTimeout })
	l.onReport = settleReport
	l.send(l.inPrivate("a", "hold\nvalue 1"), l.inPrivate("b", "value 2"), l.inNamespace("s", 1, "c", "value 3", loadOf(0, 0)))
	release := l.awaitHeld("a")
	drained := make(chan struct{})
	go func() { defer close(drained); l.end() }()
	l.awaitStats("the return of b and c", func(s Stats) bool { return s.Returned == 2 })
	release()
	<-drained
	if c := l.report("a", 1); c.Ending != api.Ending_SUCCESS {
		t.Errorf("%v", c)
	}
	if got := fmt.Sprint(refNames(l.soFar().returns)); got != "[b.1 c.1]" {
		t.Errorf("returned: %s", got)
	}
	if !l.soFar().draining {
		t.Error("the leader was not told that the worker drains")
	}
	goleak.VerifyNone(t, ignore)
	if kids := children(); len(kids) > 0 {
		t.Errorf("children left: %v", kids)
	}
	if now := openFiles(t); now > files {
		t.Errorf("%d descriptors open, %d before", now, files)
	}
}

// TestDrainTimeout checks that the worker kills attempts that run longer than the drain
// timeout, and returns them instead of a report.
func TestDrainTimeout(t *testing.T) {
	l := start(t, func(c *Setup) { c.Limits.DrainTimeout = 50 * time.Millisecond })
	l.send(l.inPrivate("a", "sleep 1h"))
	l.awaitStarted("a")
	l.end()
	if got := l.soFar().completes; len(got) > 0 {
		t.Errorf("reported: %v", got)
	}
	if got := fmt.Sprint(refNames(l.soFar().returns)); got != "[a.1]" {
		t.Errorf("returned: %s", got)
	}
	if kids := children(); len(kids) > 0 {
		t.Errorf("children left: %v", kids)
	}
}

func openFiles(t *testing.T) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skip("no /proc to count descriptors in")
	}
	return len(list)
}

// children returns the process IDs of this process's children.
func children() []string {
	var list []string
	tasks, _ := os.ReadDir("/proc/self/task")
	for _, task := range tasks {
		b, _ := os.ReadFile("/proc/self/task/" + task.Name() + "/children")
		list = append(list, strings.Fields(string(b))...)
	}
	return list
}

// TestFairness checks that a namespace with many attempts does not delay others.
func TestFairness(t *testing.T) {
	l := start(t, func(c *Setup) { c.Slots = 1 })
	instr := []*api.Instruction{l.inPrivate("hold", "sleep 50ms")}
	for i := range 20 {
		var load *api.Load
		if i == 0 {
			load = loadOf(0, 0)
		}
		instr = append(instr, l.inNamespace("s", 1, fmt.Sprint("s", i), "append x 1", load))
	}
	for i := range 3 {
		instr = append(instr, l.inNamespace(fmt.Sprint("t", i), 1, fmt.Sprint("t", i), "append x 1", loadOf(0, 0)))
	}
	l.send(append(instr, l.inPrivate("p", "value 1"))...)
	l.report("s19", 1)
	var order []string
	for _, c := range l.soFar().completes {
		order = append(order, c.Task)
	}
	if got := strings.Join(order[:6], " "); got != "hold s0 t0 t1 t2 p" {
		t.Errorf("order %v", order)
	}
}

// TestNoChildren checks that a worker gives its attempts back if it cannot start children.
func TestNoChildren(t *testing.T) {
	for _, command := range []string{"/bin/false", "/nowhere"} {
		l := start(t, func(c *Setup) { c.Command = []string{command} })
		l.send(l.inPrivate("a", "value 1"))
		if c := l.report("a", 1); c.Ending != api.Ending_DISTURBED && c.Ending != api.Ending_UNFIT {
			t.Errorf("%s: the report is %v", command, c)
		}
	}
}

func TestNewChecksConfig(t *testing.T) {
	if _, err := New(Setup{ID: "w"}); err == nil {
		t.Error("New accepts a Config without Dial")
	}
}

// TestStopAsksFirst checks that the worker asks a child to stop before it kills it.
func TestStopAsksFirst(t *testing.T) {
	l := start(t, func(c *Setup) { c.Limits.Grace = time.Hour })
	l.send(l.inPrivate("a", "print before\nwait"))
	l.await("the output", func() bool { return l.streamed("a", false) == "before" })
	l.send(stopTask("a"))
	if c := l.report("a", 1); c.Ending != api.Ending_STOPPED || string(c.Outcome.Stdout) != "before" {
		t.Errorf("%v", c)
	}
	l.awaitStats("its child to be replaced", func(s Stats) bool { return s.Died == 1 })
}

// TestReportsShareMessages checks that a busy worker puts many reports into one message. It
// sends one message in 8 ms, and one whenever it has halved its backlog.
func TestReportsShareMessages(t *testing.T) {
	l := start(t, nil)
	l.onReport = settleReport
	l.awaitStats("children", func(s Stats) bool { return s.Children >= spareChildren })
	const n = 1000
	var all []*api.Instruction
	for i := range n {
		all = append(all, l.inPrivate(fmt.Sprint("a", i), "value 1"))
	}
	before, began := l.soFar().messages, time.Now()
	l.send(all...)
	l.await("the reports", func() bool { return len(l.completes) == n })
	most := int(time.Since(began)/(7*time.Millisecond)) + 30
	if got := l.soFar().messages - before; got > most {
		t.Errorf("%d messages in %v, at most %d were to be sent", got, time.Since(began), most)
	}
}
