package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// step is one measurement: a statement or a method that runs repeatedly in some contexts.
// Statements with the same number of contexts share their variables. A step sets either Go and
// Python, or one of Method, Scatter and Loop.
type step struct {
	title          string
	Contexts, Runs int
	Go, Python     stepCode
	Method         *methodCall // a method to call
	Scatter        int         // random numbers to scatter over the contexts
	Loop           *timedLoop  // a loop, which runs for a time and ignores Runs
}

// stepCode is a step in one language. The expression Check must be true after all runs.
type stepCode struct{ Setup, Step, Check string }

// randomFloats is a cell that makes a list of the given length.
const randomFloats = "import \"math/rand\"\nlist := make([]float64, %d)\nfor i := range list { list[i] = rand.Float64() }\nn := 0"

var cellSteps = []step{
	{title: "n++ in eight empty contexts", Contexts: 8, Runs: 25,
		Go:     stepCode{"n := 0", "n++", "n == 25"},
		Python: stepCode{"n = 0", "n += 1", "n == 25"}},
	{title: "read one element of a list of 25 MB", Contexts: 1, Runs: 25,
		Go:     stepCode{fmt.Sprintf(randomFloats, 3_125_000), "list[500]", "list[500] > 0"},
		Python: stepCode{"floats = numpy.random.random(3_125_000)", "floats[500]", "floats[500] > 0"}},
	{title: "change one element", Contexts: 1, Runs: 25,
		Go:     stepCode{"list[500] = 0", "list[500]++", "list[500] == 25"},
		Python: stepCode{"floats[500] = 0", "floats[500] += 1", "floats[500] == 25"}},
	{title: "read one entry of a map of a million", Contexts: 1, Runs: 9,
		Go:     stepCode{"import \"fmt\"\nwords := map[string]int{}\nfor i := range 1_000_000 { words[fmt.Sprint(\"w\", i)] = i }", `words["w500"]`, `words["w500"] == 500`},
		Python: stepCode{"words = {'w%d' % i: i for i in range(1_000_000)}", "words['w500']", "words['w500'] == 500"}},
	{title: "change one entry", Contexts: 1, Runs: 9,
		Go:     stepCode{`words["w500"] = 0`, `words["w500"]++`, `words["w500"] == 9`},
		Python: stepCode{"words['w500'] = 0", "words['w500'] += 1", "words['w500'] == 9"}},
	{title: "n++ in eight contexts of 30 MB", Contexts: 8, Runs: 25,
		Go:     stepCode{fmt.Sprintf(randomFloats, 3_750_000), "n++", "n == 25"},
		Python: stepCode{"floats = numpy.random.random(3_750_000); n = 0", "n += 1", "n == 25"}},
	{title: "scatter 40 MB over eight contexts", Contexts: 8, Runs: 3, Scatter: 5_000_000},
}

// pythonSteps does with ipyparallel what tools/steps does with farm.
const pythonSteps = `
import json, logging, sys, time
import ipyparallel, numpy

steps, medians = json.load(sys.stdin), []
local = "127.0.0.1"
cluster = ipyparallel.Cluster(n=max(s["Contexts"] for s in steps), log_level=logging.ERROR, controller_ip=local, controller_location=local)
with cluster as client:
    for s in steps:
        view, code, times = client[:s["Contexts"]], s["Python"], []
        view.execute("import numpy; " + code["Setup"], block=True)
        for _ in range(s["Runs"]):
            numbers = numpy.random.random(s["Scatter"])
            begun = time.perf_counter()
            if s["Scatter"]:
                view.scatter("xs", numbers, block=True)
            else:
                view.execute(code["Step"], block=True)
            times.append(1000 * (time.perf_counter() - begun))
        if s["Scatter"]:
            assert numpy.array_equal(view.gather("xs", block=True), numbers)
        else:
            view.execute("assert " + code["Check"], block=True)
        medians.append(sorted(times)[len(times) // 2])
print(json.dumps(medians))
`

// stepper is a contender whose command reads steps as JSON, and prints their median milliseconds.
type stepper struct {
	name    string
	command func(ctx context.Context, dir string) (*exec.Cmd, error)
}

// compareContexts measures statements in small and large contexts.
func (s *settings) compareContexts(ctx context.Context) error {
	return s.compareSteps(ctx, cellSteps, stepper{"ipyparallel", func(ctx context.Context, dir string) (*exec.Cmd, error) {
		cmd := command(ctx, dir, s.python, "-c", pythonSteps)
		cmd.Env = append(cmd.Env, "IPYTHONDIR="+dir)
		return cmd, nil
	}})
}

// compareSteps measures each farm and the peer in turn. The command tools/steps gets driverArgs
// after the farm.
func (s *settings) compareSteps(ctx context.Context, steps []step, peer stepper, driverArgs ...string) error {
	driver := filepath.Join(s.dir, "steps")
	if _, err := output(command(ctx, "../..", "go", "build", "-o", driver, "./tools/steps")); err != nil {
		return err
	}
	var contenders []stepper
	for _, farm := range s.farms {
		contenders = append(contenders, stepper{farm.name, func(ctx context.Context, dir string) (*exec.Cmd, error) {
			return command(ctx, dir, driver, append([]string{farm.path}, driverArgs...)...), nil
		}})
	}
	contenders = append(contenders, peer)
	var tables []*table
	for _, x := range steps {
		unit := "median ms"
		if x.Loop != nil {
			unit = "mean ms"
		}
		tables = append(tables, newTable(x.title, unit))
	}
	for range s.rounds {
		for _, c := range contenders {
			medians, err := s.measureSteps(ctx, c, steps)
			if err != nil {
				return err
			}
			for i, t := range tables {
				if isMeasured := medians[i] > 0; isMeasured {
					t.add(c.name, medians[i])
				}
			}
		}
	}
	for _, t := range tables {
		if err := t.print(); err != nil {
			return err
		}
	}
	return nil
}

// measureSteps runs the command of a contender in a new folder, and returns one figure for each
// step. The figure is 0 for a step that the contender does not measure.
func (s *settings) measureSteps(ctx context.Context, c stepper, steps []step) ([]float64, error) {
	dir, err := os.MkdirTemp(s.dir, "")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	input, err := json.Marshal(steps)
	if err != nil {
		return nil, err
	}
	cmd, err := c.command(ctx, dir)
	if err != nil {
		return nil, err
	}
	cmd.Stdin = bytes.NewReader(input)
	out, err := output(cmd)
	if err != nil {
		return nil, err
	}
	var medians []float64
	if json.Unmarshal(out, &medians) != nil || len(medians) != len(steps) {
		return nil, fmt.Errorf("%s has printed %q instead of its times", c.name, out)
	}
	return medians, nil
}
