//go:build linux

package worker

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/base/memory/gcpace"
	"farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/internal/work/resources"
	"farm/internal/worker/internal/outcome"
)

const mib = resources.MiB

// startOffering starts a worker with resources. It skips the test if children cannot have a memory
// limit.
func startOffering(t *testing.T, change func(*Setup)) *leader {
	if tier.IsRace {
		t.Skip("the race detector needs more memory than a child can have")
	}
	l := start(t, func(c *Setup) {
		c.CPUs, c.Memory, c.Resources = 8, 8*resources.GiB, map[string][]string{"gpu": {"4", "6"}}
		if change != nil {
			change(c)
		}
	})
	l.onReport = settleReport
	return l
}

// ask runs a private cell that asks for resources, and returns its report.
func (l *leader) ask(r *api.Resources, source string, change ...func(*api.Assign)) *api.Complete {
	l.t.Helper()
	i := l.inPrivate(fmt.Sprint("t", l.nextOrder()), source)
	a := i.GetAssign()
	a.Resources = r
	for _, f := range change {
		f(a)
	}
	l.send(i)
	return l.report(a.Task, 1)
}

func memoryOf(bytes int64) *api.Resources { return &api.Resources{Memory: bytes} }

// wantLimit checks that an attempt has failed at a limit, or has succeeded if limit is empty.
func wantLimit(t *testing.T, c *api.Complete, limit string) {
	t.Helper()
	e := c.Outcome.Error
	if limit == "" && e != nil || limit != "" && (e.GetKind() != outcome.Memory || !strings.Contains(e.Message, "limit "+limit+"; ask for more with --memory")) {
		t.Errorf("%s has ended with %v, want the limit %q", c.Task, e, limit)
	}
}

func allocate(bytes int64) string { return fmt.Sprintf("b := make([]byte, %d)\nb[len(b)-1]", bytes) }

func TestMemoryLimitBelongsToTheAttempt(t *testing.T) {
	for name, children := range map[string]int{"one child": 1, "many children": 0} {
		t.Run(name, func(t *testing.T) {
			l := startOffering(t, func(c *Setup) { withRealChildren(c); c.Slots, c.MaxChildren = 1, children })
			for _, c := range []struct {
				asked, used int64
				limit       string
			}{
				{2048 * mib, 2048 * mib, ""},
				{2048 * mib, 1, ""},
				{0, 1100 * mib, "1GiB"},
				{0, 700 * mib, ""},
				{0, 800 * mib, ""},
				{0, 220 * mib, ""},
				{64 * mib, 64 * mib, ""}, // the garbage in the last child would leave no memory for this
				{64 * mib, 210 * mib, "64MiB"},
				{mib, 1, ""},
				{0, 300 * mib, ""},
				{1500e6, 2100e6, "1500MB"},
			} {
				wantLimit(t, l.ask(memoryOf(c.asked), allocate(c.used)), c.limit)
			}
		})
	}
}

func TestMemoryLimitInANamespace(t *testing.T) {
	l := startOffering(t, withRealChildren)
	in := func(load *api.Load) func(*api.Assign) {
		return func(a *api.Assign) { a.Namespace, a.Epoch, a.Load = "s", 1, load }
	}
	wantLimit(t, l.ask(memoryOf(2048*mib), "x := len(make([]byte, 1500<<20)) >> 20", in(loadOf(0, 0))), "")
	wantLimit(t, l.ask(nil, "x += len(make([]byte, x<<20))", in(nil)), "1GiB")
	// No collection can free this array, so the child always asks for memory to store its
	// variables.
	wantLimit(t, l.ask(nil, "kept := make([]byte, x<<20)[:1:1]", in(nil)), "1GiB")
	if c := l.ask(memoryOf(2048*mib), "len(make([]byte, x<<20)) >> 20", in(nil)); string(c.Outcome.Value) != "1500" {
		t.Errorf("%v", c)
	}
}

// The buffer of one step must not count against the next step. A larger buffer never fits into the
// gap that it has left.
func TestStepsReuseTheirMemory(t *testing.T) {
	const step = `func step(mib int) int {
	b := make([]byte, mib<<20)
	for i := 0; i < len(b); i += 4096 {
		b[i] = 1
	}
	return copy(b, data)
}`
	in := func(load *api.Load) func(*api.Assign) {
		return func(a *api.Assign) { a.Namespace, a.Epoch, a.Load = "s", 1, load }
	}
	for name, c := range map[string]struct {
		data    int64
		buffers []int // MiB
	}{
		"small namespace": {1, []int{230, 850}},
		"large namespace": {20 * mib, []int{650, 650, 800}},
	} {
		t.Run(name, func(t *testing.T) {
			l := startOffering(t, func(c *Setup) { withRealChildren(c); c.Parts = newMemoryParts() })
			wantLimit(t, l.ask(nil, fmt.Sprintf("data := make([]byte, %d)\n%s", c.data, step), in(loadOf(0, 0))), "")
			for _, size := range c.buffers {
				wantLimit(t, l.ask(nil, fmt.Sprintf("step(%d)", size), in(nil)), "")
			}
		})
	}
}

func TestNeighbourSurvivesExhaustedMemory(t *testing.T) {
	l := startOffering(t, nil)
	l.send(l.inPrivate("neighbour", "wait"))
	l.awaitStarted("neighbour")
	c := l.ask(memoryOf(400*mib), "memory")
	wantLimit(t, c, "400MiB")
	if u := c.Usage; u.Cpu <= 0 || u.PeakMemory <= 0 || u.PeakMemory > 700*mib {
		t.Errorf("the attempt has used %v", u)
	}
	l.send(stopTask("neighbour"))
	if c := l.report("neighbour", 1); c.Ending != api.Ending_STOPPED {
		t.Errorf("%v", c)
	}
}

// TestResidentMemoryIsLimited uses an amount that the kernel permits.
func TestResidentMemoryIsLimited(t *testing.T) {
	l := startOffering(t, nil)
	for _, rest := range []string{"value 1", "sleep 1h"} {
		c := l.ask(memoryOf(32*mib), fmt.Sprint("use ", 80*mib, "\n", rest))
		wantLimit(t, c, "32MiB")
		if c.Usage.PeakMemory < 64*mib {
			t.Errorf("the attempt has used %v", c.Usage)
		}
	}
	wantLimit(t, l.ask(memoryOf(32*mib), fmt.Sprint("use ", 32*mib)), "")
}

func TestIdleChildGivesUpBookedMemory(t *testing.T) {
	l := startOffering(t, func(c *Setup) { c.Memory = 1024 * mib })
	l.ask(nil, fmt.Sprint("use ", 150*mib))
	l.ask(memoryOf(512*mib), "value 1")
	if l.w.Stats().Died != 0 {
		t.Error("a child has ended, although its memory was not booked")
	}
	l.ask(memoryOf(1000*mib), "value 1")
	if l.w.Stats().Died != 1 {
		t.Error("an idle child holds booked memory")
	}
	l.ask(memoryOf(1000*mib), fmt.Sprint("use ", 150*mib))
	if l.w.Stats().Died != 2 {
		t.Error("a child keeps the memory that its attempt has asked for")
	}
}

func TestCellReadsItsResources(t *testing.T) {
	l := startOffering(t, withRealChildren)
	const source = `import ("farm"; "fmt"; "runtime")
fmt.Sprint(farm.CPUs(), farm.Memory(), farm.Resource("gpu"), runtime.NumCPU(), runtime.GOMAXPROCS(0))`
	usual := runtime.GOMAXPROCS(0)
	for _, engine := range namespace.Engines() {
		for _, c := range []struct {
			ask  *api.Resources
			want string
		}{
			{&api.Resources{Cpus: 1, Memory: 500 * mib, Counted: map[string]uint32{"gpu": 2}}, "1 524288000 [4 6] 1 1"},
			{&api.Resources{Cpus: 8}, fmt.Sprint("8 0 [] 8 ", min(8, runtime.NumCPU()))},
			{nil, fmt.Sprint("0 0 [] ", runtime.NumCPU(), usual)},
		} {
			r := l.ask(c.ask, "", func(a *api.Assign) { a.Work = encode(&api.Work{Source: source, Engine: engine}) })
			if got := strings.Trim(string(r.Outcome.Value), `"`); got != c.want {
				t.Errorf("%s, %v: %s, %v; want %s", engine, c.ask, got, r.Outcome.Error, c.want)
			}
		}
	}
}

func TestUsageOfAttempts(t *testing.T) {
	l := startOffering(t, func(c *Setup) { c.Slots = 1 })
	const large = 120 * mib
	use := fmt.Sprint("use ", large)
	timeout := func(a *api.Assign) { a.Timeout = int64(time.Millisecond) }
	inOneChild := func(a *api.Assign) {
		a.Namespace, a.Epoch = "s", 1
		if len(l.soFar().completes) == 0 {
			a.Load = loadOf(0, 0)
		}
	}
	small := l.ask(nil, "value 1", inOneChild).Usage.PeakMemory
	if small <= 0 {
		t.Fatalf("a small cell has the peak %d", small)
	}
	for i, c := range []struct {
		source string
		peak   int64
		change func(*api.Assign)
	}{
		{use, large, nil},
		{"value 1", 0, nil},
		{use + "\nfail panic no", large, nil},
		{fmt.Sprint("use ", large/3), large / 3, nil},
		{"sleep 1h", 0, timeout},
	} {
		r := l.ask(nil, c.source, inOneChild, func(a *api.Assign) {
			if c.change != nil {
				c.change(a)
			}
		})
		if u := r.Usage; u.PeakMemory < c.peak || u.PeakMemory > small+c.peak+large/4 || c.peak > 0 && u.Cpu <= 0 || u.Cpu > r.Took*int64(runtime.NumCPU())+int64(time.Second) {
			t.Errorf("attempt %d has used %v, want %d bytes more than %d", i, u, c.peak, small)
		}
	}
}

func TestUseOfAWorker(t *testing.T) {
	l := startOffering(t, nil)
	var use *api.Use
	l.mu.Lock()
	l.handle = func(m *api.FromWorker) []*api.Instruction {
		if m.Use != nil {
			use = m.Use
		}
		return nil
	}
	l.mu.Unlock()
	const large = 100 * mib
	l.send(l.inPrivate("a", fmt.Sprint("use ", large, "\nprogress\nsleep 1h")))
	l.await("the memory to be used", func() bool { return len(l.progress) > 0 })
	later := time.Now()
	tick := func() {
		later = later.Add(time.Hour)
		l.w.cells.Tick(later)
	}
	tick()
	l.await("the use", func() bool { return use.GetMemory() > 0 })
	l.send(stopTask("a"))
	if u := l.report("a", 1).Usage; u.PeakMemory < large || u.Cpu <= 0 {
		t.Errorf("the killed attempt has used %v", u)
	}
	tick()
	l.await("the end of the use", func() bool { return use.GetMemory() == 0 })
}

// BenchmarkMeasure measures what the usage of a tiny cell costs in the worker and in the child.
func BenchmarkMeasure(b *testing.B) {
	command, err := selfCommand()
	if err != nil {
		b.Fatal(err)
	}
	p, err := startProcess(command, Limits{}.withDefaults(), responseFD)
	if err == nil {
		err = p.awaitReady(Limits{}.withDefaults())
	}
	if err != nil {
		b.Fatal(err)
	}
	defer p.close()
	defer p.kill()
	var allocations gcpace.AllocationCounter
	req := &request{}
	for b.Loop() {
		cr := childRequest{request: req, cpuBefore: p.meter.CPU()}
		allocations.Take()
		p.meter.Begin()
		p.meter.AddAllocated(32 << 10)
		p.measure(&cr)
	}
}

// The child can hold a namespace beyond its usual memory. It stays for that namespace, and serves
// nobody else.
func TestLargeNamespaceKeepsItsChild(t *testing.T) {
	s := newMemoryParts()
	l := startOffering(t, func(c *Setup) {
		c.Parts, c.Slots, c.MaxChildren = s, 1, 1
		c.Limits.MemoryBytes, c.Limits.RecycleBytes = 192*mib, 1
	})
	load, item := loadOf(1, 0), s.inChunks("", make([]byte, 10*mib))
	for i := range 27 {
		load.Items = append(load.Items, &api.Item{Key: fmt.Sprint("v/x", i), Parts: item.Parts})
	}
	for i := range 3 {
		task := fmt.Sprint("t", i)
		l.send(l.inNamespace("s", 1, task, "append y 1", load))
		wantLimit(t, l.report(task, 1), "")
		l.awaitStats("the answer", func(s Stats) bool { return s.Unsettled == 0 })
		load = nil
	}
	if stats := l.w.Stats(); stats.Restored != 1 {
		t.Errorf("the namespace was loaded %d times", stats.Restored)
	}
	l.send(l.inPrivate("other", "value 1"))
	wantLimit(t, l.report("other", 1), "")
	if stats := l.w.Stats(); stats.Died != 1 {
		t.Errorf("%d children have ended, want 1", stats.Died)
	}
}
