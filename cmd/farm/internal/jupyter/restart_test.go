package jupyter

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// restartCells returns a notebook with a setup and a loop. Its last cell shows the result.
func restartCells(name string) []string {
	targets := name + "-{0..1}"
	return []string{
		"xs, rate := []int{1, 2}, 3",
		"%scatter --id setup xs " + targets + "\n%push --id setup rate",
		"%%px --id " + name + "-setup\nxs[0] *= 1000",
		"%%px --rounds 40 --id " + name + "\nxs[0] += rate",
		"%gather xs\nxs[0]*10000 + xs[1]",
	}
}

const loopCell = 3 // of restartCells

// runFromTheTop runs that notebook in a new kernel.
func (f *testFarm) runFromTheTop(t *testing.T, name string) {
	c := openNotebookOn(t, name+".ipynb", f.env()...)
	defer c.kill()
	cells := restartCells(name)
	for _, cell := range cells[:len(cells)-1] {
		c.run(cell)
	}
	c.run(cells[len(cells)-1], "11202120")
}

// interruptAt runs that notebook up to a cell, and ends the kernel during that cell.
func (f *testFarm) interruptAt(t *testing.T, name string, cell int, signal syscall.Signal) {
	c := openNotebookOn(t, name+".ipynb", f.env()...)
	defer c.kill()
	cells := restartCells(name)
	for _, code := range cells[:cell] {
		c.run(code)
	}
	id := c.submit(cells[cell])
	c.await(id, func(m message) bool { return m.kind == "execute_input" })
	if cell == loopCell {
		poll(t, func() bool {
			l, _ := f.Loop(t.Context(), name)
			return l != nil && l.Done > 0
		})
	}
	if signal == syscall.SIGINT {
		c.send(c.control, "interrupt_request", nil)
		c.outcome(id)
		return
	}
	check(t, c.process.Process.Signal(signal))
	_ = c.process.Wait() // the signal is its error
	c.hangUp()
}

func poll(t *testing.T, isDone func() bool) {
	t.Helper()
	tick, end := time.Tick(10*time.Millisecond), time.After(patience)
	for !isDone() {
		select {
		case <-tick:
		case <-end:
			t.Fatal("the farm has not reached the expected state")
		}
	}
}

func TestNotebookStartsAgain(t *testing.T) {
	tier.Gate(t)
	f := sharedFarm(t)
	f.interruptAt(t, "again", loopCell, syscall.SIGINT)
	f.runFromTheTop(t, "again")
	c := open(t)
	c.fails("rate := 4\n%push --id setup rate again-{0..1}", "to begin anew: farm ns remove 'again-{0..1}'")
	for _, said := range []string{"", "the ID once has already set rate in declared-0, declared-1 on"} {
		if shown := c.run("%%px --id declared declared-{0..1}\nvar rate int").text(); strings.Contains(shown, "warning") {
			t.Errorf("a declaration before a named %%push is alarmed: %s", shown)
		}
		c.run("%push --id once rate declared-{0..1}", said)
	}
	c.run("%%px again-0\nxs[0] = 7")
	const goOn = "%%px --rounds 41 --id again --resume {} again-{0..1}"
	c.fails("%%px --rounds 41 --id again again-{0..1}\nxs[0] += rate", "with the first line "+goOn)
	c.run(goOn+"\nxs[0] += rate", "after round 41")
}

// A %push can need cells: one for a new type, and others for a variable that shares memory.
func TestNamedPushRepeatsItsCells(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	for range 2 {
		c.run("word, xs := 5, []int{1, 2}")
		c.run("%%px --id cells-setup cells-{0..1}\nword, xs := \"a\", []int{0}; p, sum := &xs, 0")
		c.run("%push --id cells word\n%push --id cells xs")
		c.run("%%px --id cells --rounds 2\nsum += word + (*p)[1]; xs[1]++; sum", "[cells-1] 15")
		c.run("%%px --id cells-end\nword := false")
	}
	c.fails("xs[0]++\n%push --id cells xs", "has already set xs in cells-0, cells-1 to another value")
}

func TestNotebookSurvivesEachInterruption(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	clockFile := filepath.Join(dir, "clock")
	options := localfarm.ClusterOptions{Dir: filepath.Join(dir, "data"), Binary: must(binary())(t), Env: []string{clock.Variable + "=" + clockFile}}
	nodes := must(localfarm.Start(t.Context(), options))(t)
	defer func() { check(t, nodes.Stop()) }()
	f := &testFarm{must(nodes.Dial(t.Context()))(t), nodes}
	defer f.Close()

	var names []string
	for _, when := range []string{"now", "late"} {
		for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL} {
			for cell := 1; cell <= loopCell+1; cell++ {
				name := fmt.Sprintf("%s%dx%dx", when, signal, cell)
				names = append(names, name)
				f.interruptAt(t, name, cell, signal)
				if when == "now" {
					f.runFromTheTop(t, name)
				}
			}
		}
	}
	must(f.Run(t.Context(), tasks.Task{ID: "witness", Source: "1"}))(t)
	check(t, os.WriteFile(clockFile, []byte("720h 720h"), 0o600))
	poll(t, func() bool {
		_ = f.Namespace("other").Set(t.Context(), "n", 1) // the next try shows a farm that does not answer
		_, err := f.Get(t.Context(), "witness")
		return errors.Is(err, tasks.ErrNotFound)
	})
	for _, name := range names {
		f.runFromTheTop(t, name)
	}
}
