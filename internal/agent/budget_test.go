package agent

import (
	"errors"
	"strings"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/memory/headroom"
)

const megabytes = 1 << 20

// sizedProcess is a process whose memory the test sets.
type sizedProcess struct {
	*Entry
	size      int64
	worth     Worth
	isAborted bool
}

func (p *sizedProcess) Private() int64 { return p.size }
func (p *sizedProcess) Worth() Worth   { return p.worth }
func (p *sizedProcess) Abort()         { p.isAborted = true }

func (p *sizedProcess) Evict() {
	p.size = 0
	p.Close()
}

// newSmallAgent returns a worker of 256 MiB. Only the test measures its processes.
func newSmallAgent() *Agent {
	g := New(Config{Node: "n", Slots: 2, WorkingCopies: attempts.WorkingCopyLimits{Offered: 256 * megabytes, IsStated: true}})
	g.budget.hasTimer = true
	return g
}

func (a *Agent) addProcess(size int64, worth Worth) *sizedProcess {
	p := &sizedProcess{size: size * megabytes, worth: worth}
	p.Entry = a.Open(p)
	p.Release(p.size)
	return p
}

// addRunning returns a process that runs an attempt on so many MiB of variables.
func (a *Agent) addRunning(variables int64) *sizedProcess {
	p := a.addProcess(2*variables, Warm)
	ns := &attempts.CachedNamespace{Name: "grid", ItemBytes: variables * megabytes}
	p.Claim(&attempts.Attempt{Namespace: ns, State: attempts.Running}, p.size)
	return p
}

// store lets the process begin to store, and reports whether it has had to wait.
func (p *sizedProcess) store(t *testing.T) (hasWaited bool) {
	t.Helper()
	stop := func() bool {
		hasWaited = true
		return true
	}
	if _, err := p.Enter(gcpace.Storing, p.heldBytes, stop); err != nil {
		t.Fatal(err)
	}
	return hasWaited
}

func TestMemoryBudgetEvictsWhatIsWorthLeast(t *testing.T) {
	g := newSmallAgent()
	process, awaiting := g.addProcess(150, Irreplaceable), g.addProcess(100, AwaitsWorkingCopy)
	small, large, useless := g.addProcess(20, Warm), g.addProcess(60, Warm), g.addProcess(5, Useless)
	g.evict()
	if useless.size+large.size > 0 || min(process.size, awaiting.size, small.size) == 0 {
		t.Errorf("the sizes are %d, %d, %d, %d and %d", process.size, awaiting.size, small.size, large.size, useless.size)
	}
	process.size = 400 * megabytes
	process.Release(process.size)
	g.evict()
	if process.size == 0 || awaiting.size+small.size > 0 {
		t.Errorf("beside a large keeper, the sizes are %d, %d and %d", process.size, awaiting.size, small.size)
	}
}

func TestLargeNamespacesTakeTurnsToStore(t *testing.T) {
	for variables, mustWait := range map[int64]bool{20: false, 40: true} {
		g := newSmallAgent()
		first, second := g.addRunning(variables), g.addRunning(variables)
		if first.store(t) {
			t.Errorf("with %d MiB, a store waits for code that runs", variables)
		}
		if got := second.store(t); got != mustWait {
			t.Errorf("with %d MiB, the second store waits: %v", variables, got)
		}
	}
}

func TestTurnLastsUntilTheLeaderHasTheChanges(t *testing.T) {
	for state, mustWait := range map[attempts.Phase]bool{attempts.Reported: true, attempts.Removed: false} {
		g := newSmallAgent()
		first := g.addRunning(55)
		a := first.attempt
		first.store(t)
		if err := first.Receive(55*megabytes, 0); err != nil {
			t.Fatal(err)
		}
		first.Release(first.size)
		a.State = state
		if got := g.addRunning(55).store(t); got != mustWait {
			t.Errorf("after a report in state %d, the next store waits: %v", state, got)
		}
	}
}

func TestMemoryBudgetRefusesOnlyTheMemoryOfANamespace(t *testing.T) {
	g := newSmallAgent()
	p := g.addRunning(40)
	p.size = 900 * megabytes
	g.enforceBudget()
	p.store(t)
	g.enforceBudget()
	if p.isAborted {
		t.Fatal("the garbage of a task counts for its namespace")
	}
	p.size = 80 * megabytes
	p.store(t) // after a collection
	p.size = 330 * megabytes
	g.enforceBudget()
	e, ok := errors.AsType[*headroom.Error](p.Refusal())
	if !p.isAborted || !ok || !strings.Contains(e.Reason, "namespace grid needs at least 330 MiB") {
		t.Errorf("the process is aborted: %v, with %v", p.isAborted, e)
	}
}
