package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"farm/tasks"
)

// A marathon is a long task that saves a checkpoint after each step. The checkpoint lists the
// attempt that made each step, and the task returns this list. Its first attempt never ends, so a
// fault cannot come too late.
//
// After each save it reports the step and the attempt as its progress, which tells the harness that
// farm has acknowledged the step. Before each save it loads the checkpoint again, to notice if
// another attempt has replaced it.
const marathonSource = `import (
	"farm"
	"fmt"
	"time"
)

func Run() []int {
	var steps []int
	for own := 0; farm.Attempt() == 1 || own < %[2]d; own++ {
		var stored []int
		if _, err := farm.LoadCheckpoint(&stored); err != nil {
			panic(err)
		}
		if own > 0 && fmt.Sprint(stored) != fmt.Sprint(steps) {
			panic(fmt.Sprint("the attempt has saved ", steps, ", but the checkpoint is ", stored))
		}
		steps = append(stored, farm.Attempt())
		if err := farm.SaveCheckpoint(steps); err != nil {
			panic(err)
		}
		farm.Progress(len(steps), farm.Attempt())
		if time.Sleep(100 * time.Millisecond); own >= %[1]d {
			time.Sleep(time.Second)
		}
	}
	return steps
}

result := Run()
n++
result`

const (
	quickSteps  = 6 // steps of an attempt before it slows down to the rate that farm permits
	laterSteps  = 8 // steps of a later attempt, in which the first one has time to interfere
	warmUpSteps = 3 // steps before a fault
)

// marathon is the harness's view of one such task.
type marathon struct {
	task    *tasks.Submitted
	machine *machine    // runs the first attempt
	info    *tasks.Info // newest state
	saved   []int       // attempt of each acknowledged step; 0 if the harness has missed the step
}

// observe asks for the state of the task, and reports whether farm has answered.
func (m *marathon) observe(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	i, err := m.task.Get(ctx)
	if err != nil {
		return false
	}
	m.info = i
	if i.Progress != nil && i.Progress.Done > int64(len(m.saved)) {
		m.saved = append(m.saved, make([]int, int(i.Progress.Done)-len(m.saved))...)
		m.saved[len(m.saved)-1] = int(i.Progress.Total) // the task reports its attempt as the total
	}
	return true
}

// moved reports whether the first attempt is over.
func (m *marathon) moved() bool { return m.info.Attempt > 1 || m.info.State.Final() }

// startMarathon returns a marathon whose first attempt has saved some steps.
func (x *run) startMarathon(ctx context.Context) (*marathon, error) {
	const tries = 20 // a machine may give the first attempt back before it begins
	cl := x.load.clients[0]
	for range tries {
		name := fmt.Sprint("marathon-", x.lastNumber.Add(1))
		if err := x.load.createNamespace(ctx, cl, name, map[string]any{"n": 0}); err != nil {
			return nil, err
		}
		task, err := cl.Submit(ctx, x.load.withEngine(tasks.Task{ID: name, Namespace: name, Source: fmt.Sprintf(marathonSource, quickSteps, laterSteps)}))
		if err != nil {
			return nil, err
		}
		m := &marathon{task: task}
		if err := x.waitUntil(ctx, "the long task saves checkpoints", func() bool { return m.observe(ctx) && (m.moved() || len(m.saved) >= warmUpSteps) }); err != nil {
			return nil, err
		}
		machines := x.cluster.runningMachines()
		if i := slices.IndexFunc(machines, func(o *machine) bool { return o.name == m.info.Worker }); i >= 0 && !m.moved() {
			m.machine = machines[i]
			return m, nil
		}
		if _, err := x.checkMarathon(ctx, m); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("none of %d long tasks stayed in its first attempt", tries)
}

// awaitMove waits until a later attempt of a marathon has saved a step or has ended.
func (x *run) awaitMove(ctx context.Context, m *marathon) error {
	err := x.waitUntil(ctx, "another machine continues task "+m.task.ID, func() bool {
		return m.observe(ctx) && (m.info.State.Final() || m.saved[len(m.saved)-1] > 1)
	})
	if err != nil && ctx.Err() == nil {
		x.violate(promiseLive, "%v", err)
	}
	return err
}

// checkMarathon waits for the end of a marathon. Its result must have each acknowledged step, and
// it must have changed its namespace once.
func (x *run) checkMarathon(ctx context.Context, m *marathon) (evidence string, err error) {
	id := m.task.ID
	if err := x.waitUntil(ctx, "task "+id+" ends", func() bool { return m.observe(ctx) && m.info.State.Final() }); err != nil {
		x.violate(promiseLive, "%v", err)
		return "", err
	}
	var steps []int
	if err := errors.Join(m.info.Err(), m.info.Decode(&steps)); err != nil {
		x.violate(promiseWork, "task %s failed: %v, causes %q", id, m.info.Err(), m.info.Causes)
		return "", fmt.Errorf("task %s: %w", id, err)
	}
	if problem := stepsProblem(steps, m.saved, m.info.Attempt); problem != "" {
		x.violate(promiseWork, "task %s returned the steps %v: %s", id, steps, problem)
	}
	var n int
	if err := x.load.clients[0].Namespace(m.info.Namespace).Get(ctx, "n", &n); err != nil {
		return "", err
	}
	if n != 1 {
		x.violate(promiseOnce, "task %s changed its namespace %d times", id, n)
	}
	return fmt.Sprintf("attempt %d of the long task continued after step %d", m.info.Attempt, slices.Index(steps, m.info.Attempt)), nil
}

// stepsProblem compares the steps that a marathon has returned with the acknowledged ones in saved.
// Both lists have the attempt of each step, and last is the final attempt. It returns a description
// of a contradiction, or "".
func stepsProblem(steps, saved []int, last int) string {
	switch {
	case !slices.IsSorted(steps):
		return "an attempt has continued the checkpoint of a later one"
	case len(steps) == 0 || steps[len(steps)-1] != last:
		return fmt.Sprintf("the last step is not from attempt %d", last)
	}
	for i, attempt := range saved {
		if attempt != 0 && (i >= len(steps) || steps[i] != attempt) {
			return fmt.Sprintf("step %d of attempt %d was acknowledged, and is lost", i+1, attempt)
		}
	}
	return ""
}

// A map runs beside each marathon. Its fold lists the results in the order of the inputs.
const (
	foldedInputs = 24
	foldedSource = `import "time"

func Slow(i int) int {
	time.Sleep(150 * time.Millisecond)
	return i
}`
	foldSource = `var seen []int

func Collect(i int) { seen = append(seen, i) }`
)

// startFoldedMap submits a map with a fold, and returns its ID, which is also the namespace of the
// fold.
func (x *run) startFoldedMap(ctx context.Context) (string, error) {
	cl, id := x.load.clients[0], fmt.Sprint("folded-", x.lastNumber.Add(1))
	if _, err := cl.Run(ctx, x.load.withEngine(tasks.Task{Namespace: id, Source: foldSource})); err != nil {
		return "", err
	}
	spec := tasks.Map{ID: id, Source: foldedSource, Call: "Slow", FoldNamespace: id, FoldCall: "Collect", Chunk: 2, Engine: x.load.engine}
	_, err := cl.Map(spec, func(yield func(json.RawMessage, error) bool) {
		for i := 0; i < foldedInputs && yield(fmt.Append(nil, i), nil); {
			i++
		}
	}).Submit(ctx)
	return id, err
}

// checkFoldedMap checks that the fold has received each result once, and in order.
func (x *run) checkFoldedMap(ctx context.Context, id string) error {
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	cl := x.load.clients[0]
	if j, err := cl.JobHandle(id).Wait(limited); err != nil || j.State != "succeeded" {
		x.violate(promiseLive, "job %s did not succeed: %+v, %v", id, j, err)
		return ctx.Err()
	}
	var seen, want []int
	if err := cl.Namespace(id).Get(limited, "seen", &seen); err != nil {
		return err
	}
	for i := range foldedInputs {
		want = append(want, i)
	}
	if !slices.Equal(seen, want) {
		x.violate(promiseOnce, "the fold of job %s has received %v, want %v", id, seen, want)
	}
	return nil
}
