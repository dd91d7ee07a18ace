package moved

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	ns "farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/internal/testutil/testcells"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// fault is a cell that fails, or something that interrupts a cell.
type fault struct {
	name    string
	end     string // last lines of the cell
	kind    string // expected cause
	vmKind  string // expected cause on the engine vm, if it differs
	timeout time.Duration
	during  func(f *faultTest, id string) // runs while the cell runs; can be nil
}

var allFaults = []fault{
	{name: "compile error", end: "steps = nope", kind: "compile"},
	{name: "package not allowed", end: "import \"net\"\nnet.Dial(\"tcp\", \"x\")", kind: "not-allowed"},
	{name: "panic", end: "panic(\"boom\")", kind: "panic"},
	{name: "panic in a goroutine", end: "{ d := make(chan int); go func() { panic(1) }(); <-d }", kind: "panic"},
	{name: "channel", end: "ch := make(chan int)", kind: "unserializable"},
	{name: "value over its limit", end: "octets = make([]byte, 513<<20)", kind: "limit"},
	{name: "goroutine that does not end", end: "go func() { for { steps++ } }()", kind: "goroutine"},
	{name: "timeout", end: "for { steps++ }", kind: "timeout", timeout: 200 * time.Millisecond},
	{name: "timeout while waiting", end: "import \"time\"\n<-time.After(time.Hour)", kind: "timeout", timeout: 200 * time.Millisecond},
	{name: "stack overflow", end: "func deep(n int) int { return deep(n+1) + 1 }\ndeep(0)", kind: "crash", vmKind: "limit"},
	{name: "memory", end: "hog := [][]byte{}\nfor { b := make([]byte, 1<<26); for i := 0; i < len(b); i += 4096 { b[i] = 1 }; hog = append(hog, b) }", kind: "memory"},
	{name: "cancel", end: "for { steps++ }", kind: "cancelled", during: (*faultTest).cancel},
	{name: "child process killed", end: "for { steps++ }", kind: "crash", during: (*faultTest).killChildProcess},
}

// faultTest is the farm in which cells fail.
type faultTest struct {
	t       *testing.T
	ctx     context.Context
	cluster *localfarm.Cluster
	client  *tasks.Client
}

// awaitRunning waits until a task runs, and returns the position of its node.
func (f *faultTest) awaitRunning(id string) (node int) {
	for {
		info, err := f.client.Get(f.ctx, id)
		if err == nil && info.State == tasks.Running {
			return slices.IndexFunc(f.cluster.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == info.Worker })
		}
		if f.ctx.Err() != nil {
			f.t.Fatalf("task %s does not run: %v, %v", id, info, err)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (f *faultTest) cancel(id string) {
	f.awaitRunning(id)
	if _, err := f.client.Cancel(f.ctx, id); err != nil {
		f.t.Error(err)
	}
}

// killChildProcess kills the child process that runs a task. It is the only one that keeps using
// processor time. A spare child is busy too while it starts.
func (f *faultTest) killChildProcess(id string) {
	node := f.cluster.PID(f.awaitRunning(id))
	for first := map[int]time.Duration{}; f.ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		for _, pid := range childProcesses(node) {
			used := processorTime(pid)
			if before, seen := first[pid]; !seen {
				first[pid] = used
			} else if used-before > 500*time.Millisecond {
				kill(f.t, pid)
				return
			}
		}
	}
}

// TestFailuresChangeNothing checks that failing cells do not change the version and the items
// of their namespace, and that the results and variables of the other cells are those of compiled
// Go. The flag -fail-runs sets the number of namespaces.
func TestFailuresChangeNothing(t *testing.T) {
	tier.Nightly(t)
	const faultsPerNamespace = 10
	c, cl := start(t)
	f := &faultTest{t: t, ctx: limited(t, 10*time.Minute), cluster: c, client: cl}
	cells, changes := testcells.Cells(5, 40), testcells.Changes(6, 40)
	t.Logf("seed %d", *moveSeed)
	r := rand.New(rand.NewPCG(*moveSeed, 7))
	var left []fault
	for n := range *failRuns {
		engine := ns.Engines()[n%2]
		alone := live.New(live.LoadOptions{})
		defer alone.Close()
		space := cl.Namespace(fmt.Sprint("fails-", n))
		script := testcells.Declarations()
		declarations := len(script)
		for range faultsPerNamespace {
			script = append(script, cells[r.IntN(len(cells))])
		}
		compiled := runCompiled(f.ctx, t, script)
		for at, src := range script {
			local, err := alone.Run(f.ctx, ns.Run{Source: src, Engine: engine})
			if err != nil {
				t.Fatalf("alone: %v\n%s", err, src)
			}
			want := compiled[at].wantedValue(local)
			got, err := cl.Run(f.ctx, tasks.Task{Namespace: space.Name(), Source: src, Engine: engine})
			if err != nil || string(got.Value) != want {
				t.Fatalf("%v, %v, want %s\n%s", got, err, want, src)
			}
			if at < declarations {
				continue
			}
			if len(left) == 0 {
				left = slices.Clone(allFaults)
			}
			i := r.IntN(len(left))
			x := left[i]
			left = slices.Delete(left, i, i+1)
			if engine == ns.EngineVM {
				x.kind = cmp.Or(x.vmKind, x.kind)
			}
			f.fail(space, x, changes[r.IntN(len(changes))]+x.end)
			checkNamespace(f.ctx, t, space, alone.Items(), compiled[at])
		}
	}
}

// fail runs a cell that must fail because of x and must not change its namespace.
func (f *faultTest) fail(space *tasks.Namespace, x fault, src string) {
	before, err := space.Show(f.ctx)
	if err != nil {
		f.t.Fatal(err)
	}
	h, err := f.client.Submit(f.ctx, tasks.Task{Namespace: space.Name(), Source: src, Timeout: x.timeout})
	if err != nil {
		f.t.Fatal(err)
	}
	if x.during != nil {
		x.during(f, h.ID)
	}
	info, err := h.Wait(f.ctx)
	var te *tasks.TaskError
	if !errors.As(err, &te) || te.Kind != x.kind {
		f.t.Fatalf("%s: %.1000v, %v\n%s", x.name, info, err, src)
	}
	after, err := space.Show(f.ctx)
	if err != nil || after.Version != before.Version {
		f.t.Fatalf("%s: version %d became %d, %v\n%s", x.name, before.Version, after.Version, err, src)
	}
}

// TestLostWorkerChangesNothing kills a node while it runs a cell. The cell must run again
// elsewhere, start from the old version of the namespace, and take effect once.
func TestLostWorkerChangesNothing(t *testing.T) {
	tier.Gate(t)
	c, cl := start(t)
	f := &faultTest{t: t, ctx: limited(t, 2*time.Minute), cluster: c, client: cl}
	space := cl.Namespace("lost")
	if err := space.Set(f.ctx, "n", 1); err != nil {
		t.Fatal(err)
	}
	// The first attempt waits for an hour. The others see their number and do not wait.
	h, err := cl.Submit(f.ctx, tasks.Task{Namespace: "lost", Source: "import (\"farm\"; \"time\")\nn++\nif farm.Attempt() == 1 { <-time.After(time.Hour) }\nn"})
	if err != nil {
		t.Fatal(err)
	}
	at := f.awaitRunning(h.ID)
	before, err := space.Show(f.ctx)
	if err != nil || before.Version != 1 {
		t.Fatalf("%v, %v", before, err)
	}
	if err := c.Kill(at); err != nil {
		t.Fatal(err)
	}
	info, err := h.Wait(f.ctx)
	if err != nil || string(info.Value) != "2" || info.Attempt != 2 {
		t.Fatalf("%v, %v", info, err)
	}
	after, err := space.Show(f.ctx)
	if err != nil || after.Version != 2 {
		t.Errorf("version %d: %v", after.Version, err)
	}
}
