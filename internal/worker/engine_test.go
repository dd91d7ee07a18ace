package worker

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// withRealChildren makes a worker start real children, which run cells.
func withRealChildren(c *Setup) { c.Command = nil }

func (l *leader) work(task string, w *api.Work) *api.Instruction {
	return assign(&api.Assign{Task: task, Attempt: 1, Work: encode(w), Order: l.nextOrder()})
}

// withEngine sets the engine of a task.
func withEngine(engine string, in *api.Instruction) *api.Instruction {
	a := in.GetAssign()
	w := &api.Work{}
	if err := proto.Unmarshal(a.Work, w); err != nil {
		panic(err) // the test encoded it itself
	}
	w.Engine = engine
	a.Work = encode(w)
	return in
}

func TestCells(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	l.send(l.inPrivate("a", "import \"fmt\"\nx := 20\nfmt.Println(\"hello\")\nx + 1"))
	if o := l.report("a", 1).Outcome; string(o.Value) != "21" || o.Type != "int" || string(o.Stdout) != "hello\n" {
		t.Errorf("%v", o)
	}
	for i, src := range []string{"n := 1", "n++", "func double() { n *= 2 }", "double()", "n"} {
		var load *api.Load
		if i == 0 {
			load = loadOf(0, 0)
		}
		l.send(withEngine("yaegi", l.inNamespace("s", 1, fmt.Sprint("b", i), src, load)))
	}
	if c := l.report("b4", 1); string(c.Outcome.Value) != "4" || c.Base != 4 || len(c.Put) != 0 {
		t.Errorf("%v", c)
	}
	// The same with the other engine, in a new namespace. A namespace cannot change its
	// engine.
	l.send(withEngine("ssa", l.inNamespace("m", 1, "c0", "type F func(int) F\nn := 3\nn", loadOf(0, 0))), l.inNamespace("m", 1, "c1", "n *= 2\nn", nil), withEngine("yaegi", l.inNamespace("m", 1, "c2", "n", nil)))
	if c := l.report("c0", 1); string(c.Outcome.Value) != "3" || len(c.Put) != 3 {
		t.Errorf("%v", c)
	}
	if c := l.report("c1", 1); string(c.Outcome.Value) != "6" || c.Base != 1 {
		t.Errorf("%v", c)
	}
	if c := l.report("c2", 1); c.Outcome.Error.GetKind() != outcome.Conflict || c.Ending != api.Ending_PERMANENT || !strings.Contains(c.Outcome.Error.Message, "engine vm") {
		t.Errorf("%v", c)
	}
}

// TestVMFailures checks the causes of failures with engine vm. The next cell must run.
func TestVMFailures(t *testing.T) {
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		c.Limits.MemoryBytes = 512 << 20
	})
	l.onReport = settleReport
	for _, tc := range []struct {
		name, source, kind, message string
		ending                      api.Ending
	}{
		{"panic", "type E struct{ n int }\nfunc (e E) Error() string { return \"boom\" }\npanic(E{1})", outcome.Panic, "boom", api.Ending_FAILURE},
		{"goroutine-panic", "done := make(chan int)\ngo func() { defer close(done); panic(\"boom\") }()\n<-done", outcome.Panic, "boom", api.Ending_FAILURE},
		{"goroutine", "go func() { for { } }()", outcome.Goroutine, "still running", api.Ending_FAILURE},
		{"stack", "func f(n int) int { return f(n+1) + 1 }\nf(0)", outcome.Limit, "stack overflow: nested calls, bytes of stack: more than the limit of 67108864", api.Ending_FAILURE},
		{"native stack", "import \"fmt\"\ntype T int\nfunc (t T) String() string { return fmt.Sprint(t + 1) }\nfmt.Sprint(T(1))", outcome.Limit, "compiled code", api.Ending_FAILURE},
		{"memory", "var all [][]byte\nfor {\n\tb := make([]byte, 1<<24)\n\tfor i := 0; i < len(b); i += 4096 {\n\t\tb[i] = 1\n\t}\n\tall = append(all, b)\n}", outcome.Memory, "limit 512MiB", api.Ending_FAILURE},
		{"loop", "for {\n}", outcome.Timeout, "timed out after 1s", api.Ending_FAILURE},
		{"lock", "import \"sync\"\nvar mu sync.Mutex\nmu.Lock()\nmu.Lock()", outcome.Panic, "deadlock", api.Ending_FAILURE},
		{"exit", "import \"os\"\ngo os.Exit(3)\nselect {}", outcome.Exit, "code 3", api.Ending_FAILURE},
		{"maps", "m := map[int]int{}\nfor range 8 { go func() { for { m[1]++ } }() }\nfor { m[2]++ }", outcome.Panic, "concurrent map", api.Ending_FAILURE},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if tier.IsRace && (tc.kind == outcome.Memory || tc.kind == outcome.Limit || tc.kind == outcome.Crash) {
				t.Skip("the race detector needs more memory than a child can have, and ends a process for a race")
			}
			a := withEngine("ssa", l.inPrivate(tc.name, tc.source))
			if tc.kind == outcome.Timeout {
				a.GetAssign().Timeout = int64(time.Second)
			}
			l.send(a, withEngine("ssa", l.inPrivate(tc.name+"-next", "1 + 1")))
			c := l.report(tc.name, 1)
			if c.Ending != tc.ending || c.Outcome.Error.GetKind() != tc.kind || !strings.Contains(c.Outcome.Error.GetMessage(), tc.message) {
				t.Errorf("ending %v, error %v, stderr %q", c.Ending, c.Outcome.Error, c.Outcome.Stderr)
			}
			if n := l.report(tc.name+"-next", 1); string(n.Outcome.Value) != "2" {
				t.Errorf("the next: %v", n)
			}
		})
	}
}

// TestYaegiFailures is the same for yaegi, where more failures cost the child.
func TestYaegiFailures(t *testing.T) {
	l := start(t, func(c *Setup) {
		withRealChildren(c)
		c.Limits.MemoryBytes = 512 << 20
	})
	l.onReport = settleReport
	for _, tc := range []struct {
		name, source, kind, message string
		ending                      api.Ending
	}{
		{"compile", "x := y", outcome.Compile, "undefined: y", api.Ending_PERMANENT},
		{"not-allowed", "import \"os\"\nos.Remove(\"x\")", outcome.NotAllowed, "os", api.Ending_PERMANENT},
		{"panic", "panic(\"boom\")", outcome.Panic, "boom", api.Ending_FAILURE},
		{"goroutine-panic", "done := make(chan int)\ngo func() { defer close(done); panic(\"boom\") }()\n<-done", outcome.Panic, "boom", api.Ending_FAILURE},
		{"stack", "func f(n int) int { return f(n+1) + 1 }\nf(0)", outcome.Crash, "stack overflow", api.Ending_FAILURE},
		{"memory", "var all [][]byte\nfor {\n\tb := make([]byte, 1<<24)\n\tfor i := 0; i < len(b); i += 4096 {\n\t\tb[i] = 1\n\t}\n\tall = append(all, b)\n}", outcome.Memory, "limit 512MiB", api.Ending_FAILURE},
		{"huge", "var a [1 << 40]byte\na[0]", outcome.Memory, "limit 512MiB", api.Ending_FAILURE},
		{"loop", "for {\n}", outcome.Timeout, "timed out after 1s", api.Ending_FAILURE},
		{"lock", "import \"sync\"\nvar mu sync.Mutex\nmu.Lock()\nmu.Lock()", outcome.Timeout, "timed out after 1s", api.Ending_FAILURE},
		{"large result", "import \"strings\"\nstrings.Repeat(\"x\", 1<<20)", "", "", api.Ending_SUCCESS},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if tier.IsRace && (tc.name == "stack" || tc.kind == outcome.Memory) {
				t.Skip("the race detector needs more memory than a child can have")
			}
			a := withEngine("yaegi", l.inPrivate(tc.name, tc.source))
			if tc.kind == outcome.Timeout {
				a.GetAssign().Timeout = int64(time.Second)
			}
			began := time.Now()
			l.send(a, withEngine("yaegi", l.inPrivate(tc.name+"-next", "1 + 1")))
			c := l.report(tc.name, 1)
			if c.Ending != tc.ending || c.Outcome.Error.GetKind() != tc.kind || !strings.Contains(c.Outcome.Error.GetMessage(), tc.message) {
				t.Errorf("ending %v, error %v, stderr %q", c.Ending, c.Outcome.Error, c.Outcome.Stderr)
			}
			if n := l.report(tc.name+"-next", 1); string(n.Outcome.Value) != "2" {
				t.Errorf("the next: %v", n)
			}
			t.Log(time.Since(began).Round(time.Millisecond))
		})
	}
	l.send(l.inNamespace("s", 1, "c", "c := make(chan int)", loadOf(0, 0)))
	if c := l.report("c", 1); c.Outcome.Error.GetKind() != outcome.Unserializable {
		t.Errorf("%v", c)
	}
	l.send(l.inNamespace("s", 1, "d", "import \"time\"\ngo func() { time.Sleep(time.Hour) }()", nil))
	if c := l.report("d", 1); c.Outcome.Error.GetKind() != outcome.Goroutine {
		t.Errorf("%v", c)
	}
}

const squares = `
import "errors"
func square(n int) (int, error) {
	if n < 0 {
		return 0, errors.New("negative")
	}
	return n * n, nil
}
var total int
var seen int
func add(n int) int { total += n; seen++; return total }
`

func (l *leader) jobTask(task string, spec *api.JobSpec, w *api.Work) *api.Instruction {
	return assign(&api.Assign{Task: task, Attempt: 1, Work: encode(w), Order: l.nextOrder(), Job: "j", Spec: spec})
}

func (l *leader) fold(task string, load *api.Load, results ...string) *api.Instruction {
	a := &api.Assign{Task: task, Attempt: 1, Namespace: "sums", Epoch: 1, Order: l.nextOrder(), Job: "j", Fold: true, Load: load}
	for _, r := range results {
		a.Results = append(a.Results, []byte(r))
	}
	return assign(a)
}

func inputs(list ...string) (b [][]byte) {
	for _, s := range list {
		b = append(b, []byte(s))
	}
	return b
}

func TestJob(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	spec := &api.JobSpec{Source: squares, Call: "square", FoldNamespace: "sums", FoldCall: "add"}
	l.send(
		l.jobTask("a", spec, &api.Work{Inputs: inputs("1", "2", "3")}),
		l.jobTask("b", nil, &api.Work{Inputs: inputs("4", "-5", "6"), First: 100}),
		l.fold("a/fold", loadOf(0, 0), "1", "4", "9"),
		l.fold("b/fold", nil, "16"),
		l.fold("c/fold", nil),
	)
	if got := fmt.Sprintf("%s", l.report("a", 1).Outcome.Results); got != "[1 4 9]" {
		t.Errorf("results %s", got)
	}
	if c := l.report("b", 1); c.Ending != api.Ending_FAILURE || c.Outcome.Error.Kind != outcome.Call || !strings.Contains(c.Outcome.Error.Message, "input 101: negative") {
		t.Errorf("%v", c)
	}
	if c := l.report("a/fold", 1); string(c.Outcome.Value) != "14" || c.Base != 0 {
		t.Errorf("%v", c)
	}
	if c := l.report("b/fold", 1); string(c.Outcome.Value) != "30" || c.Base != 1 {
		t.Errorf("%v", c)
	}
	if c := l.report("c/fold", 1); c.Ending != api.Ending_SUCCESS || len(c.Put) != 0 {
		t.Errorf("%v", c)
	}
	// The fold also works in a new child, and with a changed program. Both keep the values
	// of the variables.
	l.send(l.inNamespace("sums", 1, "kill", "func forever() { forever() }\nforever()", nil))
	l.report("kill", 1)
	l.send(l.fold("d/fold", nil, "2"))
	if c := l.report("d/fold", 1); string(c.Outcome.Value) != "32" {
		t.Errorf("%v", c)
	}
	newer := &api.JobSpec{Source: strings.Replace(squares, "total += n", "total -= n", 1), FoldCall: "add"}
	f := l.fold("e/fold", nil, "30")
	f.GetAssign().Job, f.GetAssign().Spec = "j2", newer
	l.send(f, l.inNamespace("sums", 1, "seen", "seen", nil))
	if c := l.report("e/fold", 1); string(c.Outcome.Value) != "2" {
		t.Errorf("%v", c)
	}
	if c := l.report("seen", 1); string(c.Outcome.Value) != "6" {
		t.Errorf("%v", c)
	}
}

// TestJobWithoutProgram checks that the worker returns a task whose program it does not
// have, and opens a new stream, on which the leader sends the program again.
func TestJobWithoutProgram(t *testing.T) {
	l := start(t, nil)
	l.send(l.jobTask("a", nil, &api.Work{Inputs: inputs("1")}))
	l.await("a new stream", func() bool { return len(l.hellos) == 2 })
	if h := l.soFar().hellos[1]; len(h.Holds) != 0 {
		t.Errorf("%v", h)
	}
}

func TestSet(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	set := func(task, key, json string) *api.Instruction {
		return assign(&api.Assign{Task: task, Attempt: 1, Namespace: "s", Epoch: 1, Order: l.nextOrder(),
			Work: encode(&api.Work{Set: &api.SetKey{Key: key, Json: []byte(json)}})})
	}
	l.send(
		l.inNamespace("s", 1, "a", "type T struct { A int; B []string }\nvar t T\nx := []int{1, 2}\ny := x", loadOf(0, 0)),
		set("b", "t", `{"A": 7, "B": ["u"]}`),
		set("c", "x", `[5]`),
		set("d", "T", `1`),
		set("e", "t", `"no"`),
		set("f", "fresh", `[1.5]`),
		l.inNamespace("s", 1, "g", "import \"fmt\"\nfmt.Sprint(t.A, t.B, x, y, fresh)", nil),
	)
	for _, task := range []string{"b", "c", "f"} {
		if c := l.report(task, 1); c.Ending != api.Ending_SUCCESS {
			t.Errorf("%v", c)
		}
	}
	for _, task := range []string{"d", "e"} {
		if c := l.report(task, 1); c.Ending != api.Ending_PERMANENT || c.Outcome.Error.Kind != outcome.Conflict {
			t.Errorf("%v", c)
		}
	}
	if c := l.report("g", 1); string(c.Outcome.Value) != `"7 [u] [5] [1 2] [1.5]"` {
		t.Errorf("%v", c)
	}
	for _, c := range l.soFar().completes {
		for _, it := range c.Put {
			if strings.HasPrefix(it.Key, "d/farmSet") {
				t.Errorf("%s left %s behind", c.Task, it.Key)
			}
		}
	}
}

// TestTaskInfo checks the functions of package farm that describe the task.
func TestTaskInfo(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	a := l.work("a", &api.Work{Source: "import (\n\"farm\"\n\"fmt\"\n)\nfarm.Progress(1, 1)\nfmt.Sprint(farm.TaskID(), farm.Attempt(), farm.Arg(\"k\"))", Args: map[string]string{"k": "v"}})
	l.send(a)
	if o := l.report("a", 1).Outcome; string(o.Value) != `"a 1 v"` && string(o.Value) != `"a1v"` {
		t.Errorf("%v", o)
	}
	l.await("progress", func() bool { return len(l.progress) == 1 })
}

// bench runs b.N attempts and keeps the given number of them assigned.
func bench(b *testing.B, outstanding int, next func(l *leader, i int) *api.Instruction) {
	l := start(b, withRealChildren)
	l.awaitStats("children", func(s Stats) bool { return s.Children >= spareChildren })
	done, sent := 0, 0
	l.onReport = func(c *api.Complete) []*api.Instruction {
		if c.Ending != api.Ending_SUCCESS {
			b.Error(c)
		}
		done++
		out := settleReport(c)
		if sent < b.N {
			out = append(out, next(l, sent))
			sent++
		}
		return out
	}
	before, children := ownCPU(), l.childCPU()
	b.ReportAllocs()
	b.ResetTimer()
	var first []*api.Instruction
	l.mu.Lock()
	for sent < min(outstanding, b.N) {
		first = append(first, next(l, sent))
		sent++
	}
	l.mu.Unlock()
	l.send(first...)
	l.await("the end", func() bool { return done == b.N })
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "attempts/s")
	b.ReportMetric(float64(l.soFar().messages)/float64(b.N), "messages/op")
	own, theirs := ownCPU()-before, l.childCPU()-children
	b.ReportMetric(float64(own.Microseconds())/float64(b.N), "worker-us/op")
	b.ReportMetric(float64(theirs.Microseconds())/float64(b.N), "child-us/op")
}

// childCPU returns the processor time of all current children.
func (l *leader) childCPU() (d time.Duration) {
	l.w.agent.Lock()
	defer l.w.agent.Unlock()
	for _, c := range l.w.cells.children {
		d += c.process.meter.CPU()
	}
	return d
}

// ownCPU returns the processor time of this process, which contains the worker and the fake
// leader.
func ownCPU() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func BenchmarkPrivateNoop(b *testing.B) {
	onEngines(b, func(b *testing.B, engine string) {
		bench(b, 256, func(l *leader, i int) *api.Instruction {
			l.order++
			return assign(&api.Assign{Task: fmt.Sprint("t", i), Attempt: 1, Order: l.order, Work: encode(&api.Work{Source: "1", Engine: engine})})
		})
	})
}

// onEngines runs a benchmark with each engine.
func onEngines(b *testing.B, bench func(b *testing.B, engine string)) {
	for _, engine := range namespace.Engines() {
		b.Run(engine, func(b *testing.B) { bench(b, engine) })
	}
}

// benchIncrement measures n++ in namespaces that are loaded.
func benchIncrement(b *testing.B, outstanding, spaces int) {
	onEngines(b, func(b *testing.B, engine string) {
		bench(b, outstanding, func(l *leader, i int) *api.Instruction {
			l.order++
			a := &api.Assign{Task: fmt.Sprint("t", i), Attempt: 1, Order: l.order, Namespace: fmt.Sprint("s", i%spaces), Epoch: 1}
			w := &api.Work{Source: "n++"}
			if i < spaces {
				w.Source, w.Engine, a.Load = "n := 0", engine, &api.Load{}
			}
			a.Work = encode(w)
			return assign(a)
		})
	})
}

// BenchmarkIncrementAlone measures one short cell at a time, as if a person typed them.
func BenchmarkIncrementAlone(b *testing.B)              { benchIncrement(b, 1, 1) }
func BenchmarkIncrementOneNamespace(b *testing.B)       { benchIncrement(b, 256, 1) }
func BenchmarkIncrementThousandNamespaces(b *testing.B) { benchIncrement(b, 256, 1000) }

// TestIdleChildKilled checks that no attempt fails because an idle child has died. The next
// attempt runs in another child, with the same content of the namespace.
func TestIdleChildKilled(t *testing.T) {
	l := start(t, withRealChildren)
	l.onReport = settleReport
	l.send(l.inNamespace("s", 1, "a", "n := 1", loadOf(0, 0)), l.inPrivate("p", "1"))
	l.report("a", 1)
	l.report("p", 1)
	l.awaitStats("the end of all attempts", func(s Stats) bool { return s.Running == 0 && s.Unsettled == 0 })
	for i := range 3 {
		l.killIdle()
		in, private := fmt.Sprint("b", i), fmt.Sprint("q", i)
		l.send(l.inNamespace("s", 1, in, "n++\nn", nil), l.inPrivate(private, "2"))
		if c := l.report(in, 1); string(c.Outcome.Value) != fmt.Sprint(i+2) || c.Attempt != 1 {
			t.Errorf("%v", c)
		}
		if c := l.report(private, 1); string(c.Outcome.Value) != "2" {
			t.Errorf("%v", c)
		}
		l.awaitStats("the end of all attempts", func(s Stats) bool { return s.Running == 0 && s.Unsettled == 0 })
	}
	if s := l.w.Stats(); s.Failed != 0 || s.Died < 3 {
		t.Errorf("%+v", s)
	}
}

// killIdle kills all children and waits for their end. All of them must be idle.
func (l *leader) killIdle() {
	l.w.agent.Lock()
	defer l.w.agent.Unlock()
	for _, c := range l.w.cells.children {
		pid := c.process.cmd.Process.Pid
		_ = syscall.Kill(pid, syscall.SIGKILL)
		if !subprocess.EndsWithin(pid, testTimeout) {
			l.t.Errorf("child %d still runs", pid)
		}
	}
}
