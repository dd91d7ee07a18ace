package embedded_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"farm/embedded"
	"farm/internal/sandbox"
	"farm/internal/testutil/tier"
	"farm/internal/worker"
	"farm/tasks"
)

// Each stage of a generated pipeline mixes its numbers into one, in the same way for all kinds of
// work. An input fails if its result is a multiple of the stage's number bad, but only until the
// first retry.

// mixSource is the code of cells and programs. A program fails by a crash, which divides its batch.
const mixSource = `
import ("farm"; "strconv"; "strings"%s)

func mix(values ...int) int {
	factor, _ := strconv.Atoi(farm.Arg("factor"))
	bad, _ := strconv.Atoi(farm.Arg("bad"))
	sum := 1
	for _, v := range values {
		sum = (sum*31 + v*factor) %% 1009
	}
	if bad > 0 && sum%%bad == 0 && !strings.Contains(farm.TaskID(), "/r") {
		%s
	}
	return sum
}

func One(a int) int              { return mix(a) }
func Two(a, b int) int           { return mix(a, b) }
func All(all []int) int          { return mix(all...) }
func With(a int, all []int) int  { return mix(append([]int{a}, all...)...) }
`

const mixScript = `sum=1; for v in ${1-$(cat)}; do sum=$(((sum * 31 + v * FACTOR) % 1009)); done
case $FARM_TASK in */r*) ;; *) [ $BAD = 0 ] || [ $((sum % BAD)) != 0 ] || exit 1;; esac; echo $sum`

// stagePlan describes a stage. Its lists have the indexes of earlier stages.
type stagePlan struct {
	kind                 string
	from, fromAll, after []int
	factor, bad, chunk   int
}

func (s stagePlan) mix(values []int) (sum int, fails bool) {
	sum = 1
	for _, v := range values {
		sum = (sum*31 + v*s.factor) % 1009
	}
	return sum, s.bad > 0 && sum%s.bad == 0
}

func (s stagePlan) isReduction() bool { return len(s.from) == 0 && len(s.fromAll) > 0 }

func planPipeline(rnd *rand.Rand) (plan []stagePlan) {
	var each []int // the stages that have all inputs
	for i := range 3 + rnd.IntN(3) {
		s := stagePlan{kind: []string{"cell", "program", "handler", "command"}[rnd.IntN(4)], factor: 1 + rnd.IntN(9), bad: 9 * rnd.IntN(2), chunk: 3 * rnd.IntN(2)}
		pick := func() int { return each[rnd.IntN(len(each))] }
		switch shape := rnd.IntN(8); {
		case i == 0:
		case shape < 3:
			s.from = []int{pick()}
		case shape < 5:
			s.from = []int{pick(), pick()}
		case shape < 6:
			s.fromAll = []int{rnd.IntN(i)}
		case shape < 7:
			s.from, s.fromAll = []int{pick()}, []int{rnd.IntN(i)}
		default:
			s.after = []int{rnd.IntN(i)}
		}
		if !s.isReduction() {
			each = append(each, i)
		}
		plan = append(plan, s)
	}
	return plan
}

// wanted is the outcome of an input in a plain loop.
type wanted struct {
	value int
	end   string // empty, "failed" or "skipped"
	work  string // all that decides the value
}

// loop computes a pipeline without farm. With faults, the inputs fail as before a retry.
func loop(plan []stagePlan, inputs []int, faults bool) (all [][]wanted) {
	lacksResult := func(w wanted) bool { return w.end != "" }
	for i, s := range plan {
		own := inputs
		if s.isReduction() {
			own = []int{0}
		}
		var outcomes []wanted
		for position, input := range own {
			var products []wanted
			for _, k := range s.from {
				products = append(products, all[k][position])
			}
			for _, k := range s.fromAll {
				products = append(products, all[k]...)
			}
			var values []int
			for _, p := range products {
				values = append(values, p.value)
			}
			w := wanted{work: fmt.Sprint(i, s.factor, s.bad, input, values)}
			switch {
			case len(products) == 0:
				values = []int{input}
			case s.kind == "command" && len(s.from) > 0: // standard input has only the first job
				values = values[:1]
			}
			var fails bool
			w.value, fails = s.mix(values)
			switch {
			case slices.ContainsFunc(products, lacksResult), len(s.after) > 0 && slices.ContainsFunc(all[s.after[0]], lacksResult):
				w.end = "skipped"
			case fails && faults:
				w.end = "failed"
			}
			outcomes = append(outcomes, w)
		}
		all = append(all, outcomes)
	}
	return all
}

// pipelineFarm runs generated pipelines.
type pipelineFarm struct {
	*tasks.Client
	program *tasks.Program
	plans   sync.Map // for the handler: the stagePlan of each job
}

// numbersIn returns the numbers in the input of a handler. The output of a command is a text.
func numbersIn(input any) (numbers []int) {
	if list, ok := input.([]any); ok {
		for _, element := range list {
			numbers = append(numbers, numbersIn(element)...)
		}
		return numbers
	}
	n, _ := strconv.Atoi(strings.TrimSpace(fmt.Sprint(input)))
	return []int{n}
}

func (f *pipelineFarm) handle(ctx context.Context, input any) (int, error) {
	attempt := tasks.FromContext(ctx)
	s, _ := f.plans.Load(attempt.Job)
	sum, fails := s.(stagePlan).mix(numbersIn(input))
	if fails && !strings.Contains(attempt.Task, "/r") {
		return 0, errors.New("bad")
	}
	return sum, nil
}

func newPipelineFarm(t *testing.T) *pipelineFarm {
	if err := errors.Join(sandbox.CheckPrograms(), sandbox.CheckCommands()); err != nil {
		t.Skip(err)
	}
	allow := worker.Allowance{Kinds: []string{"commands", "programs"}, WorkDir: t.TempDir()}
	f := &pipelineFarm{Client: open(t, t.TempDir(), embedded.Options{Allow: allow, Slots: 3}).Client()}
	dir := t.TempDir()
	err := os.WriteFile(filepath.Join(dir, "mix.go"), fmt.Appendf(nil, "package mix\n"+mixSource, `; "os"`, "os.Exit(3)"), 0o600)
	if err == nil {
		f.program, err = f.Build(t.Context(), dir, tasks.BuildOptions{})
	}
	if err != nil {
		t.Fatal(err)
	}
	mux := tasks.NewMux()
	tasks.Declare[any, int]("mix", tasks.Task{}).Handle(mux, f.handle)
	var serving sync.WaitGroup
	serving.Go(func() { _ = f.Serve(t.Context(), mux, tasks.WorkerOptions{}) })
	t.Cleanup(serving.Wait)
	return f
}

// prepare returns the map of a stage. ids has the jobs up to its own, and name tells its work from
// that of other pipelines.
func (f *pipelineFarm) prepare(name string, s stagePlan, ids []string, inputs []int, reuse bool) *tasks.MapRun {
	jobs := func(indexes []int) (list []string) {
		for _, i := range indexes {
			list = append(list, ids[i])
		}
		return list
	}
	m := tasks.Map{ID: ids[len(ids)-1], From: jobs(s.from), FromAll: jobs(s.fromAll), After: jobs(s.after)}
	name = fmt.Sprint(name, " ", len(ids))
	call := [][]string{{"One", "All"}, {"One", "With"}, {"Two"}}[len(s.from)][len(s.fromAll)]
	args := map[string]string{"factor": fmt.Sprint(s.factor), "bad": fmt.Sprint(s.bad), "name": name}
	switch s.kind {
	case "cell":
		m.Source, m.Call, m.Args, m.Chunk = fmt.Sprintf(mixSource, "", `panic("bad")`), call, args, s.chunk
	case "program":
		m.Program, m.Call, m.Args, m.Reuse = f.program, call, args, reuse
		if !reuse {
			m.Chunk = s.chunk
		}
	case "handler":
		m.Handler = "mix"
		f.plans.Store(m.ID, s)
	default: // the input is the last argument, unless there is an earlier output
		m.Command, m.Reuse = []string{"sh", "-c", mixScript, "sh"}, reuse
		m.Env = map[string]string{"FACTOR": args["factor"], "BAD": args["bad"], "NAME": name}
	}
	if len(s.from)+len(s.fromAll) > 0 {
		return f.Map(m, nil)
	}
	return f.Map(m, tasks.Values(inputs))
}

// start starts a pipeline, and returns its jobs. It waits for the last one like the last command of
// a pipe.
func (f *pipelineFarm) start(t *testing.T, name string, plan []stagePlan, inputs []int, reuse bool, want [][]wanted) (ids []string) {
	for i, s := range plan {
		ids = append(ids, tasks.NewID())
		run := f.prepare(name, s, ids, inputs, reuse)
		if i == len(plan)-1 {
			compare(t, plan, i, inputs, want, run.ResultsWith(t.Context(), tasks.ResultOptions{}))
		} else if _, err := run.Submit(t.Context()); err != nil {
			t.Fatalf("stage %d of %+v: %v", i, plan, err)
		}
	}
	return ids
}

// compare checks the inputs and the outcomes of stage i.
func compare(t *testing.T, plan []stagePlan, i int, inputs []int, want [][]wanted, results func(func(tasks.InputResult, error) bool)) {
	t.Helper()
	count := 0
	for r, err := range results {
		if err != nil {
			t.Fatalf("stage %d of %+v: %v", i, plan, err)
		}
		w, end, input := want[i][count], "", fmt.Sprint(inputs[count])
		var value any
		switch {
		case r.Error == nil:
			_ = json.Unmarshal(r.Value, &value) // a mistake shows as a wrong number
		case errors.Is(r.Error, tasks.ErrSkipped):
			end = "skipped"
		default:
			end = "failed"
		}
		if plan[i].isReduction() {
			input = "null"
		}
		isWrongValue := end == "" && numbersIn(value)[0] != w.value
		if end != w.end || isWrongValue || string(r.Input) != input {
			t.Fatalf("input %d of stage %d of %+v: %s gives %s, %v; want %s and %+v", count, i, plan, r.Input, r.Value, r.Error, input, w)
		}
		count++
	}
	if count != len(want[i]) {
		t.Fatalf("stage %d of %+v has %d results, want %d", i, plan, count, len(want[i]))
	}
}

// finish waits for all jobs, and reports whether they have succeeded.
func (f *pipelineFarm) finish(t *testing.T, ids []string) (jobs []*tasks.Job, succeeded bool) {
	for _, id := range ids {
		job, err := f.JobHandle(id).Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		jobs = append(jobs, job)
	}
	return jobs, !slices.ContainsFunc(jobs, func(j *tasks.Job) bool { return j.State != "succeeded" })
}

func (f *pipelineFarm) compareAll(t *testing.T, plan []stagePlan, ids []string, inputs []int, want [][]wanted) {
	t.Helper()
	for i, id := range ids {
		compare(t, plan, i, inputs, want, f.JobResultsWith(t.Context(), id, tasks.ResultOptions{}))
	}
}

// checkFaults runs a pipeline with its faults, and retries stages by chance until it has succeeded.
func (f *pipelineFarm) checkFaults(t *testing.T, rnd *rand.Rand, plan []stagePlan, inputs []int) {
	want := loop(plan, inputs, true)
	ids := f.start(t, t.Name(), plan, inputs, false, want)
	f.compareAll(t, plan, ids, inputs, want)
	for i, outcomes := range want {
		position := slices.IndexFunc(outcomes, func(w wanted) bool { return w.end == "skipped" })
		if position < 0 {
			continue
		}
		job, cause, err := f.JobHandle(ids[i]).FirstCause(t.Context(), uint64(position))
		if err != nil || cause == nil || want[slices.Index(ids, job)][cause.Position].end != "failed" {
			t.Fatalf("the first cause in stage %d of %+v: %s, %v, %v", i, plan, job, cause, err)
		}
	}
	// An input of a skipped batch keeps its task, so it can meet its own fault after a retry.
	for retries := 0; ; retries++ {
		jobs, succeeded := f.finish(t, ids)
		if succeeded {
			break
		}
		jobs = slices.DeleteFunc(jobs, func(j *tasks.Job) bool { return j.State == "succeeded" })
		if _, err := f.JobHandle(jobs[rnd.IntN(len(jobs))].ID).Retry(t.Context()); err != nil || retries > len(plan) {
			t.Fatalf("retry %d of %+v: %v", retries, plan, err)
		}
	}
	f.compareAll(t, plan, ids, inputs, loop(plan, inputs, false))
}

// checkEdits repeats a pipeline after edits. Programs and commands must compute exactly the work
// that is new.
func (f *pipelineFarm) checkEdits(t *testing.T, rnd *rand.Rand, plan []stagePlan, inputs []int) {
	for i := range plan {
		plan[i].bad = 0
	}
	known := map[string]bool{}
	for round := range 3 {
		want := loop(plan, inputs, false)
		ids := f.start(t, t.Name()+" with reuse", plan, inputs, true, want)
		f.compareAll(t, plan, ids, inputs, want)
		jobs, _ := f.finish(t, ids)
		for i, s := range plan {
			reused := uint64(0)
			for _, w := range want[i] {
				if known[w.work] {
					reused++
				}
				known[w.work] = true
			}
			if goesByContent := jobs[i].Reuse && s.after == nil; goesByContent && jobs[i].Reused != reused {
				t.Fatalf("stage %d of %+v has reused %d inputs in round %d, want %d", i, plan, jobs[i].Reused, round, reused)
			}
		}
		if rnd.IntN(2) == 0 {
			plan[rnd.IntN(len(plan))].factor++
		} else {
			inputs[rnd.IntN(len(inputs))] += 1000
		}
	}
}

func TestPipelinesEqualAPlainLoop(t *testing.T) {
	tier.Gate(t)
	seeds := 6
	if tier.IsNightly {
		seeds = 100
	}
	f := newPipelineFarm(t)
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(uint64(seed), 1))
			plan, inputs := planPipeline(rnd), rnd.Perm(100)[:1+rnd.IntN(12)]
			f.checkFaults(t, rnd, plan, inputs)
			f.checkEdits(t, rnd, plan, inputs)
		})
	}
}
