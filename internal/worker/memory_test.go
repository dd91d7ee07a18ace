//go:build linux

package worker

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/testutil/tier"
)

// notebook runs cells in one namespace of a worker with real children and a small default memory.
type notebook struct {
	*leader
	name  string
	load  *api.Load            // for the next cell
	items map[string]*api.Item // as the farm would have them
}

func startNotebook(t *testing.T, changes ...func(*Setup)) *notebook {
	l := startOffering(t, func(c *Setup) {
		withRealChildren(c)
		c.Parts, c.Slots, c.Limits.MemoryBytes = newMemoryParts(), 1, 256*mib
		for _, change := range changes {
			change(c)
		}
	})
	return &notebook{leader: l, name: "s", load: loadOf(0, 0), items: map[string]*api.Item{}}
}

// run runs a cell that asks for so much memory, and returns its report.
func (n *notebook) run(memory int64, source string) *api.Complete {
	n.t.Helper()
	c := n.ask(memoryOf(memory), source, func(a *api.Assign) {
		a.Namespace, a.Epoch, a.Load = n.name, 1, n.load
	})
	n.awaitStats("the answer", func(s Stats) bool { return s.Unsettled == 0 })
	n.load = nil
	for _, it := range c.Put {
		n.items[it.Key] = it
	}
	return c
}

func (n *notebook) mustRun(memory int64, source string) {
	n.t.Helper()
	if e := n.run(memory, source).Outcome.Error; e != nil {
		n.t.Fatalf("%s: %v", source, e)
	}
}

// move removes the namespace, and waits until its child has ended. The next cell loads the stored
// items.
func (n *notebook) move() {
	n.t.Helper()
	died := n.w.Stats().Died
	n.send(&api.Instruction{Do: &api.Instruction_Forget{Forget: n.name}})
	n.awaitStats("the end of the child", func(s Stats) bool { return s.Died > died })
	n.load = loadOf(1, 0)
	for _, it := range n.items {
		n.load.Items = append(n.load.Items, it)
	}
}

// wantLoads checks how often a child has got the whole namespace.
func (n *notebook) wantLoads(want uint64) {
	n.t.Helper()
	if got := n.w.Stats().Restored; got != want {
		n.t.Errorf("the namespace was loaded %d times, want %d", got, want)
	}
}

// Each shape needs many times its stored size, and more than the cells that read it ask for.
func TestNamespaceExplainsItsMemory(t *testing.T) {
	tier.Gate(t)
	for name, source := range map[string]string{
		"map":      "x := map[int][80]string{}; for i := range 50_000 { x[i] = [80]string{} }",
		"slices":   "x := make([][]int, 3_000_000)",
		"pointers": "x := make([]*[80]string, 50_000); for i := range x { x[i] = new([80]string) }",
		"strings":  "x := make([]string, 4_000_000)",
	} {
		t.Run(name, func(t *testing.T) {
			n := startNotebook(t)
			read := func() {
				for _, memory := range []int64{16 * mib, 16 * mib, 0, 2048 * mib} {
					n.mustRun(memory, "len(x)")
				}
			}
			n.mustRun(0, source)
			read()
			n.wantLoads(1)
			n.move()
			read()
			n.wantLoads(2)
		})
	}
}

func TestCellHasItsMemoryBesideTheVariablesOfEarlierCells(t *testing.T) {
	tier.Gate(t)
	const variables, work = 5, "len(bytes.Repeat([]byte{1}, 150<<20))"
	n := startNotebook(t)
	n.mustRun(0, `import "bytes"`)
	for i := range variables {
		n.mustRun(0, fmt.Sprintf("x%d := make([][]int, 4_000_000)", i)) // 96 MB, of which 4 MB are stored
	}
	n.mustRun(0, work)
	n.wantLoads(1)
	n.move()
	for i := range variables {
		n.mustRun(0, fmt.Sprintf("len(x%d)", i))
	}
	n.mustRun(0, work)
	n.wantLoads(2)
}

// The last release has added 256 MiB and three times the size of the namespace to the default
// limit.
func TestCellKeepsTheMemoryOfTheRelease(t *testing.T) {
	tier.Gate(t)
	n := startNotebook(t)
	n.mustRun(0, "x := make([]byte, 8<<20)")
	n.mustRun(0, "len(x) + len(make([]byte, 400<<20))")
}

// The child gets the small variables first, and then asks for the large one.
func TestSmallVariablesKeepTheirOverhead(t *testing.T) {
	tier.Gate(t)
	n := startNotebook(t)
	for i := range 4 {
		var source strings.Builder
		for j := range 75 {
			fmt.Fprintf(&source, "small%d_%d := make([]byte, 200<<10)\n", i, j)
		}
		n.mustRun(0, source.String())
	}
	n.mustRun(0, "large := make([]byte, 1<<20)")
	n.move()
	n.mustRun(8*mib, "len(large)")
}

// Loading and storing may use the whole offer, but the code around them may not.
func TestCodeDoesNotGetTheOverheadForLoading(t *testing.T) {
	tier.Gate(t)
	const runaway = "len(x) + len(make([]byte, 1<<30))"
	n := startNotebook(t)
	n.mustRun(0, "x := make([]int, 10_000_000)")
	n.move()
	wantLimit(t, n.run(0, runaway), "256MiB")
	wantLimit(t, n.run(32*mib, runaway), "32MiB")
	n.mustRun(0, "len(x)")
	wantLimit(t, n.run(0, runaway), "256MiB")
}

func TestChildOfAShrunkNamespaceEnds(t *testing.T) {
	tier.Gate(t)
	n := startNotebook(t)
	n.mustRun(0, "x := make([]int, 10_000_000)")
	n.mustRun(0, "x = nil")
	n.awaitStats("the end of the child", func(s Stats) bool { return s.Died == 1 })
}

// Each namespace takes at least 48 MiB in its child, so four of them are beyond the offer and the
// budget's reserve.
func TestIdleNamespacesFitIntoTheOffer(t *testing.T) {
	tier.Gate(t)
	const offered = 100 * mib
	n := startNotebook(t, func(c *Setup) { c.Memory, c.LimitsMemory = offered, true })
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		n.name, n.load = name, loadOf(0, 0)
		n.mustRun(0, `import "bytes"; x := bytes.Repeat([]byte{1}, 24<<20)`)
		n.w.agent.Lock()
		var private int64
		for _, c := range n.w.cells.children {
			private += c.Private()
		}
		n.w.agent.Unlock()
		if private > offered+attempts.ReserveBytes {
			t.Fatalf("after namespace %s, the children have %d MiB", name, private/mib)
		}
	}
}

func TestOnlyAStatedMemoryRefusesANamespace(t *testing.T) {
	tier.Gate(t)
	for _, isStated := range []bool{false, true} {
		n := startNotebook(t, func(c *Setup) { c.Memory, c.LimitsMemory = 100*mib, isStated })
		n.mustRun(0, `import "bytes"; small := bytes.Repeat([]byte{1}, 8<<20)`)
		n.mustRun(0, `small[0] = bytes.Repeat([]byte{2}, 190<<20)[0]`) // this memory belongs to the task
		c := n.run(0, `large := bytes.Repeat([]byte{1}, 64<<20)`)
		isRefused := c.Ending == api.Ending_DISTURBED && strings.Contains(c.Cause, "the worker's --memory is 100MiB")
		if isRefused != isStated || (!isStated && c.Ending != api.Ending_SUCCESS) {
			t.Errorf("with a stated memory %v, the report has %v: %s", isStated, c.Ending, c.Cause)
		}
	}
}
