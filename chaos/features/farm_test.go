package features

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/localfarm"
	"farm/tasks"
)

// binary is the path of the farm command, which TestMain builds.
var binary string

func TestMain(m *testing.M) {
	os.Exit(buildAndRun(m))
}

func buildAndRun(m *testing.M) int {
	dir, err := os.MkdirTemp("", "farm-features-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if binary, err = localfarm.Build(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// limit is the maximum duration of the tests on the slowest machine. There is no other upper
// limit, so a slow machine does not change the result. The tests compare the times in farm's
// log: nothing may be early, happen twice, get lost, or exceed a limit of a queue.
const limit = 4 * time.Minute

// feature tests one feature. Its functions share data through the variables of the function that
// returns it.
type feature struct {
	name   string
	before func(f *farm) // runs before the leader is killed
	during func(f *farm) // runs after that, at the same time as those of all other features
	after  func(f *farm) // runs when the killed node is back
}

// TestFeaturesSurvive tests all features on one farm with three nodes, and kills the leader while
// they are under way.
func TestFeaturesSurvive(t *testing.T) {
	f := startFarm(t)
	features := slices.Concat(queueFeatures(), timeFeatures(), flowFeatures(), handlerFeatures(), dataFeatures(), jobFeatures())
	for _, r := range features {
		f.run(r.name+"/before", r.before)
	}
	if t.Failed() {
		return
	}
	killed := f.killLeader()
	close(f.killed)
	f.runDuring(features)
	if err := f.nodes.Restart(f.ctx, killed); err != nil {
		t.Fatal(err)
	}
	for _, r := range features {
		f.run(r.name, r.after)
	}
	f.run("schedules that missed times", checkMissedTimes)
	f.run("replicas", checkReplicas)
}

// farm is the farm on which the tests run.
type farm struct {
	*tasks.Client
	t          *testing.T // test of the present feature
	mainTest   *testing.T
	ctx        context.Context
	nodes      *localfarm.Cluster
	mux        *tasks.Mux
	clock      string        // file that shifts the clocks of the nodes
	killed     chan struct{} // closed after the leader was killed
	concurrent bool          // runs outside the goroutine of a test, where FailNow is not allowed
}

func startFarm(t *testing.T) *farm {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	f := &farm{t: t, mainTest: t, ctx: ctx, mux: tasks.NewMux(), clock: filepath.Join(t.TempDir(), "clock"), killed: make(chan struct{})}
	var err error
	f.nodes, err = localfarm.Start(ctx, localfarm.ClusterOptions{Dir: t.TempDir(), Binary: binary, Nodes: 3, Args: []string{"--slots", "4", "--label", "zone=here"},
		Env: []string{clock.Variable + "=" + f.clock}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := f.nodes.Stop(); err != nil {
			t.Error(err)
		}
	})
	f.Client = f.dial()
	register(f)
	f.serve("main", nil)
	return f
}

// dial connects a new client.
func (f *farm) dial() *tasks.Client {
	c, err := tasks.Options{Timeout: time.Minute}.Dial(f.ctx, f.nodes.Addrs()...)
	f.must(err)
	f.t.Cleanup(func() { _ = c.Close() })
	return c
}

// serve starts a worker with all handlers and waits until it is ready. The worker runs until
// the end of the whole test.
func (f *farm) serve(name string, labels map[string]string) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- f.Serve(ctx, f.mux, tasks.WorkerOptions{Name: name, Slots: 32, Labels: labels}) }()
	f.mainTest.Cleanup(func() {
		cancel()
		if <-ended != nil {
			f.mainTest.Errorf("worker %s ended with an error", name)
		}
	})
	f.waitUntil("worker "+name+" is ready", func() bool { return f.worker(name).State == "ready" })
}

// worker returns the status of a worker.
func (f *farm) worker(name string) (w tasks.WorkerStatus) {
	st, err := f.Status(f.ctx)
	f.must(err)
	if i := slices.IndexFunc(st.Workers, func(w tasks.WorkerStatus) bool { return w.ID == name }); i >= 0 {
		w = st.Workers[i]
	}
	return w
}

// run runs one function of a feature as a subtest.
func (f *farm) run(name string, fn func(*farm)) {
	if fn == nil {
		return
	}
	f.t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
		g := *f
		g.t = t
		fn(&g)
	})
}

// runDuring runs the during functions of all features at the same time.
func (f *farm) runDuring(features []feature) {
	var wg sync.WaitGroup
	g := *f
	g.concurrent = true
	for _, r := range features {
		if r.during != nil {
			wg.Go(func() { r.during(&g) })
		}
	}
	wg.Wait()
	if f.t.Failed() {
		f.t.FailNow()
	}
}

func (f *farm) must(err error) {
	f.t.Helper()
	if err != nil {
		f.fatal("%v", err)
	}
}

func (f *farm) fatal(format string, args ...any) {
	f.t.Helper()
	f.t.Errorf(format, args...)
	if f.concurrent {
		runtime.Goexit()
	}
	f.t.FailNow()
}

// waitUntil waits until ok returns true.
func (f *farm) waitUntil(what string, ok func() bool) {
	f.t.Helper()
	for !ok() {
		select {
		case <-f.ctx.Done():
			f.fatal("timed out, waiting until %s", what)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// killLeader kills the leader and returns its position among the nodes.
func (f *farm) killLeader() (i int) {
	f.t.Helper()
	f.waitUntil("a node leads", func() bool {
		st, err := f.Status(f.ctx)
		f.must(err)
		i = slices.IndexFunc(f.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == st.Leader })
		return i >= 0
	})
	f.must(f.nodes.Kill(i))
	return i
}

// ---- tasks ----

// submit submits a task n times and returns the task IDs.
func (f *farm) submit(n int, x tasks.Task) (ids []string) {
	f.t.Helper()
	for range n {
		h, err := f.Submit(f.ctx, x)
		f.must(err)
		ids = append(ids, h.ID)
	}
	return ids
}

// handlerTask returns a task that calls a handler.
func handlerTask(handler string, x tasks.Task) tasks.Task {
	x.Handler, x.Input = handler, []byte("0")
	return x
}

func (f *farm) get(id string) *tasks.Info {
	f.t.Helper()
	i, err := f.Get(f.ctx, id)
	f.must(err)
	return i
}

// wait waits for the end of a task and returns it.
func (f *farm) wait(id string) *tasks.Info {
	f.t.Helper()
	i, err := f.Wait(f.ctx, id)
	if i == nil {
		f.fatal("task %s: %v", id, err)
	}
	return i
}

// succeed waits for tasks, which must succeed, and returns them in the order in which they
// started.
func (f *farm) succeed(ids ...string) (out []*tasks.Info) {
	f.t.Helper()
	for _, id := range ids {
		i := f.wait(id)
		if i.State != tasks.Succeeded {
			f.fatal("task %s is %s: %v, causes %q", id, i.State, i.Error, i.Causes)
		}
		out = append(out, i)
	}
	slices.SortStableFunc(out, func(a, b *tasks.Info) int { return a.Started.Compare(b.Started) })
	return out
}

// fail waits for a task, which must fail with the given cause.
func (f *farm) fail(id, kind string) *tasks.Info {
	f.t.Helper()
	i := f.wait(id)
	if i.State != tasks.Failed || i.Error.Kind != kind {
		f.fatal("task %s is %s: %v, causes %q; want a failure with cause %q", id, i.State, i.Error, i.Causes, kind)
	}
	return i
}

// failures returns the causes of failed attempts, without those of lost workers.
func failures(i *tasks.Info) (out []string) {
	for _, c := range i.Causes {
		if !strings.Contains(c, " was lost: ") {
			out = append(out, c)
		}
	}
	return out
}

// readInt reads an integer variable.
func (f *farm) readInt(ns, key string) (n int) {
	f.t.Helper()
	f.must(f.Namespace(ns).Get(f.ctx, key, &n))
	return n
}

// logTime returns the present log time. It is not before the time of any acknowledged command,
// and not after the time of any later command.
func (f *farm) logTime() time.Time {
	f.t.Helper()
	return f.get(f.submit(1, handlerTask("nothing", tasks.Task{}))[0]).Submitted
}

// checkReplicas waits until all nodes have the same state. They must reach it, because no more
// calls change the state.
func checkReplicas(f *farm) {
	f.waitUntil("all nodes have one state", func() bool {
		st, err := f.Status(f.ctx)
		f.must(err)
		for _, n := range st.Nodes {
			if !n.Reachable || n.Hash == "" || n.Hash != st.Nodes[0].Hash || n.Applied != st.Nodes[0].Applied {
				return false
			}
		}
		return len(st.Nodes) == 3
	})
}
