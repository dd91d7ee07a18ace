package jupyter

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// These tests are here because only this package reaches a farm through the library, the command
// and the notebook.

const groupFolder = "./testdata/group"

func TestGroupComputesLikeOneProcess(t *testing.T) {
	tier.Gate(t)
	proveGroups(t, 6, "library.methods", "command.yaegi", "notebook.vm")
}

func TestLargeGroupComputesLikeOneProcess(t *testing.T) {
	tier.Nightly(t)
	proveGroups(t, 300, "library.methods", "command.yaegi", "notebook.vm",
		"library.vm", "library.yaegi", "command.vm", "command.methods", "notebook.yaegi")
}

// testGroup runs the programs of groupFolder.
type testGroup struct {
	*testing.T
	farm      *testFarm
	selection string
	view      *tasks.View
	program   *tasks.Program // nil for cells
	kernel    *client
}

// A stepper runs a step with its messages. It calls disturb meanwhile, and completes the step if
// that interrupts it.
type stepper func(id, function string, disturb func(interrupt func()))

func proveGroups(t *testing.T, size int, ways ...string) {
	for _, way := range ways {
		t.Run(way, func(t *testing.T) {
			face, engine, _ := strings.Cut(way, ".")
			g := &testGroup{T: t, farm: sharedFarm(t), selection: fmt.Sprintf("%s-%d-{0..%d}", way, size, size-1)}
			g.view = must(g.farm.Select(t.Context(), g.selection))(t)
			g.declare(engine)
			run := map[string]stepper{"library": g.byLibrary, "command": g.byCommand, "notebook": g.byNotebook}[face]
			disturbed := func(function string, kills bool) {
				id := tasks.NewID()
				run(id, function, func(interrupt func()) {
					g.awaitTask(id + "-0")
					if kills {
						g.killLeader()
					}
					interrupt()
				})
			}
			quiet := func(function string) { run(tasks.NewID(), function, func(func()) {}) }
			keys, heat, distances := computeAlone(size)

			quiet("Begin")
			disturbed("Sort", true)
			g.want("Sorted", must(tasks.DeclareVar[[]int]("Sorted").Gather(t.Context(), g.view))(t), keys)
			disturbed("Exchange", false)
			disturbed("Relax", false)
			quiet("Exchange")
			quiet("Relax")
			disturbed("Search", false)
			for name, want := range map[string][]int{"Distance": distances, "Heat": heat, "Steps": slices.Repeat([]int{2}, size)} {
				g.want(name, must(tasks.DeclareVar[int](name).Pull(t.Context(), g.view))(t), want)
			}
		})
	}
}

// computeAlone returns the results of the three programs, without a farm.
func computeAlone(size int) (keys, heat, distances []int) {
	for i := range 3 * size {
		keys = append(keys, i*7919%10007)
	}
	slices.Sort(keys)
	for i := range size {
		heat = append(heat, i*i)
	}
	for range 2 {
		old := slices.Clone(heat)
		for i := range heat {
			heat[i] = 2*old[i] + old[(i+1)%size] + old[(i+size-1)%size]
		}
	}
	distances = slices.Repeat([]int{size}, size)
	distances[0] = 0
	for queue := []int{0}; len(queue) > 0; queue = queue[1:] {
		for _, next := range []int{2 * queue[0] % size, (2*queue[0] + 1) % size} {
			if distances[next] == size {
				distances[next] = distances[queue[0]] + 1
				queue = append(queue, next)
			}
		}
	}
	return keys, heat, distances
}

func (g *testGroup) want(name string, got, want []int) {
	if !slices.Equal(got, want) {
		g.Errorf("%s is %v, want %v", name, got, want)
	}
}

// declare compiles the package, or declares its fields and methods as variables and functions.
func (g *testGroup) declare(engine string) {
	if engine == "methods" {
		if lacks := g.farm.nodes.Lacks(); len(lacks) > 0 {
			g.Skip(lacks)
		}
		g.program = must(g.farm.Build(g.Context(), groupFolder, tasks.BuildOptions{}))(g)
		return
	}
	source := string(must(os.ReadFile(groupFolder + "/group.go"))(g))
	source = regexp.MustCompile(`type Part struct \{([^}]*)\}`).ReplaceAllString(source, "var ($1)")
	source = regexp.MustCompile(`package group|\(p \*Part\) |\bp\.|Part\.`).ReplaceAllString(source, "")
	must(g.view.Run(g.Context(), tasks.Task{Source: source, Engine: engine}))(g)
}

func (g *testGroup) awaitTask(id string) {
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if _, err := g.farm.Wait(g.Context(), id); err == nil {
			return
		}
	}
	g.Fatalf("task %s does not succeed", id)
}

func (g *testGroup) killLeader() {
	leader := must(g.farm.Status(g.Context()))(g).Leader
	for i, node := range g.farm.nodes.Nodes() {
		if node.ID == leader {
			check(g, g.farm.nodes.Kill(i))
			check(g, g.farm.nodes.Restart(g.Context(), i))
		}
	}
}

func (g *testGroup) byLibrary(id, function string, disturb func(func())) {
	task := tasks.Task{Source: function + "()"}
	if g.program != nil {
		task = g.program.Method("Part." + function)
	}
	task.ID = id
	ctx, interrupt := context.WithCancel(g.Context())
	defer interrupt()
	var report *tasks.StepReport
	ended := make(chan error, 1)
	go func() {
		var err error
		report, err = g.view.WithMessages().Step(ctx, task, tasks.StepOptions{Cancel: true})
		ended <- err
	}()
	disturb(interrupt)
	err := <-ended
	if err != nil && ctx.Err() != nil {
		g.Logf("%s was interrupted after %d namespaces", function, len(report.Changed))
		rest := g.farm.View(slices.Concat(report.Unchanged, report.Unknown)...)
		_, err = g.view.WithMessages().Step(g.Context(), task, tasks.StepOptions{Resume: rest})
	}
	check(g, err)
}

func (g *testGroup) byCommand(id, function string, disturb func(func())) {
	line := fmt.Sprintf("exec --messages --id %s '%s' '%s()'", id, g.selection, function)
	if g.program != nil {
		line = fmt.Sprintf("submit --messages --id %s --ns '%s' --call Part.%s %s", id, g.selection, function, groupFolder)
	}
	var said strings.Builder
	start := func(line string) *exec.Cmd {
		cmd := exec.CommandContext(g.Context(), "sh", "-c", `exec "$0" `+line, must(binary())(g))
		cmd.Env, cmd.Stderr = append(os.Environ(), g.farm.env()...), &said
		check(g, cmd.Start())
		return cmd
	}
	cmd, interrupted := start(line), false
	disturb(func() { interrupted = cmd.Process.Signal(os.Interrupt) == nil })
	err := cmd.Wait()
	if err != nil && interrupted {
		g.Logf("%.200s", &said)
		if found := regexp.MustCompile(`to complete the step: farm (.*)`).FindStringSubmatch(said.String()); found != nil {
			line = found[1]
		} // otherwise the signal has come after the end of the step, which the same ID proves
		err = start(line).Wait()
	}
	if err != nil {
		g.Fatalf("%s: %v\n%s", line, err, &said)
	}
}

func (g *testGroup) byNotebook(id, function string, disturb func(func())) {
	if g.kernel == nil {
		g.kernel = open(g.T)
	}
	c, code := g.kernel, "\n"+function+"()"
	cell, interrupted := c.submit("%%px --messages --id "+id+" "+g.selection+code), false
	disturb(func() {
		interrupted = true
		c.await(c.send(c.control, "interrupt_request", nil), func(m message) bool { return m.kind == "interrupt_reply" })
	})
	if !interrupted {
		c.ends(cell, "ok")
		return
	}
	if line := regexp.MustCompile(`%%px --messages .*`).FindString(c.outcome(cell).text()); line != "" {
		g.Logf("%.200s", line)
		c.run(line + code)
	}
}

func TestStepOfANotebook(t *testing.T) {
	tier.Nightly(t)
	c := open(t)
	c.run("%%px st{0..2}\nimport \"farm\"\nn, d, xs := 0, 0, []int{}\nfunc Take() { xs = append(xs, 6/d) }")
	c.fails("%%px --id st\nn++\n_ = farm.Send(\"st1\", \"Take\")", "st1: message st-0/1: call: panic", "changed: st{0..2}",
		"%%px --id st --resume {} st{0..2}")
	c.run("%gather xs", "a message has failed")
	c.run("%%px --messages=false --id st\nn++\n_ = farm.Send(\"st1\", \"Take\")")
	c.run("%%px\nd = 2")
	c.run("%%px --id st --resume {} st{0..2}\nn++")
	c.run("%%px\n10*n + len(xs)", "[st0] 10", "[st1] 13")
	c.run("%%px --cpus 1 --memory 300MiB\nfarm.Memory() >> 20", "[st0] 300")
}
