package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"farm/tasks"
)

// checkpointTaskSource is the cell of the long task that the faults of machines.go interrupt. The
// task saves a checkpoint after each step. The checkpoint lists the attempt that made each step,
// and the task returns this list. Its first attempt never ends, so a fault cannot come too late.
//
// After each save it reports the step and the attempt as its progress, which tells the harness that
// farm has acknowledged the step. Before each save it loads the checkpoint again, to notice if
// another attempt has replaced it. The format verbs take quickSteps and laterSteps.
const checkpointTaskSource = `import (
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

// checkpointTask is the harness's view of one such task.
type checkpointTask struct {
	handle     *tasks.Submitted
	machine    *machine    // runs the first attempt
	info       *tasks.Info // newest state
	ackedSteps []int       // attempt of each acknowledged step; 0 if the harness has missed the step
}

// refresh asks for the state of the task, and reports whether farm has answered.
func (t *checkpointTask) refresh(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	info, err := t.handle.Get(ctx)
	if err != nil {
		return false
	}
	t.info = info
	if info.Progress != nil && info.Progress.Done > int64(len(t.ackedSteps)) {
		// The progress shows only the newest step, so the steps before it get the attempt 0.
		t.ackedSteps = append(t.ackedSteps, make([]int, int(info.Progress.Done)-len(t.ackedSteps))...)
		t.ackedSteps[len(t.ackedSteps)-1] = int(info.Progress.Total) // the task reports its attempt as the total
	}
	return true
}

// firstAttemptIsOver reports whether the first attempt is over.
func (t *checkpointTask) firstAttemptIsOver() bool { return t.info.Attempt > 1 || t.info.State.Final() }

// startCheckpointTask returns a long task whose first attempt has saved some steps.
func (h *harness) startCheckpointTask(ctx context.Context) (*checkpointTask, error) {
	const tries = 20 // a machine may give the first attempt back before it begins
	client := h.client()
	for range tries {
		name := fmt.Sprint("marathon-", h.lastNumber.Add(1))
		if err := h.load.createNamespace(ctx, client, name, map[string]any{"n": 0}); err != nil {
			return nil, err
		}
		task, err := client.Submit(ctx, h.load.withEngine(tasks.Task{ID: name, Namespace: name, Source: fmt.Sprintf(checkpointTaskSource, quickSteps, laterSteps)}))
		if err != nil {
			return nil, err
		}
		longTask := &checkpointTask{handle: task}
		if err := h.waitUntil(ctx, "the long task saves checkpoints", func() bool {
			return longTask.refresh(ctx) && (longTask.firstAttemptIsOver() || len(longTask.ackedSteps) >= warmUpSteps)
		}); err != nil {
			return nil, err
		}
		machines := h.cluster.runningMachines()
		if i := slices.IndexFunc(machines, func(o *machine) bool { return o.name == longTask.info.Worker }); i >= 0 && !longTask.firstAttemptIsOver() {
			longTask.machine = machines[i]
			return longTask, nil
		}
		// The task has left its first attempt too early. Check it anyway, and try again.
		if _, err := h.verifyCheckpointTask(ctx, longTask); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("none of %d long tasks stayed in its first attempt", tries)
}

// awaitMove waits until a later attempt of a long task has saved a step or has ended.
func (h *harness) awaitMove(ctx context.Context, task *checkpointTask) error {
	err := h.waitUntil(ctx, "another machine continues task "+task.handle.ID, func() bool {
		return task.refresh(ctx) && (task.info.State.Final() || task.ackedSteps[len(task.ackedSteps)-1] > 1)
	})
	if err != nil && ctx.Err() == nil {
		h.violate(promiseLive, "%v", err)
	}
	return err
}

// verifyCheckpointTask waits for the end of a long task. Its result must have each acknowledged
// step, and it must have changed its namespace once.
func (h *harness) verifyCheckpointTask(ctx context.Context, task *checkpointTask) (evidence string, err error) {
	id := task.handle.ID
	if err := h.waitUntil(ctx, "task "+id+" ends", func() bool { return task.refresh(ctx) && task.info.State.Final() }); err != nil {
		h.violate(promiseLive, "%v", err)
		return "", err
	}
	var steps []int
	if err := errors.Join(task.info.Err(), task.info.Decode(&steps)); err != nil {
		h.violate(promiseWork, "task %s failed: %v, causes %q", id, task.info.Err(), task.info.Causes)
		return "", fmt.Errorf("task %s: %w", id, err)
	}
	if problem := stepsProblem(steps, task.ackedSteps, task.info.Attempt); problem != "" {
		h.violate(promiseWork, "task %s returned the steps %v: %s", id, steps, problem)
	}
	var n int
	if err := h.client().Namespace(task.info.Namespace).Get(ctx, "n", &n); err != nil {
		return "", err
	}
	if n != 1 {
		h.violate(promiseOnce, "task %s changed its namespace %d times", id, n)
	}
	return fmt.Sprintf("attempt %d of the long task continued after step %d", task.info.Attempt, slices.Index(steps, task.info.Attempt)), nil
}

// stepsProblem compares the steps that a long task has returned with the acknowledged ones in
// saved. Both lists have the attempt of each step, and last is the final attempt. It returns a
// description of a contradiction, or "".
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

// A map runs beside each long task. Its fold lists the results in the order of the inputs.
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
func (h *harness) startFoldedMap(ctx context.Context) (string, error) {
	client, id := h.client(), fmt.Sprint("folded-", h.lastNumber.Add(1))
	if _, err := client.Run(ctx, h.load.withEngine(tasks.Task{Namespace: id, Source: foldSource})); err != nil {
		return "", err
	}
	spec := tasks.Map{ID: id, Source: foldedSource, Call: "Slow", FoldNamespace: id, FoldCall: "Collect", Chunk: 2, Engine: h.load.engine}
	_, err := client.Map(spec, func(yield func(json.RawMessage, error) bool) {
		for i := range foldedInputs {
			if !yield(fmt.Append(nil, i), nil) {
				return
			}
		}
	}).Submit(ctx)
	return id, err
}

// checkFoldedMap checks that the fold has received each result once, and in order.
func (h *harness) checkFoldedMap(ctx context.Context, id string) error {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	client := h.client()
	if j, err := client.JobHandle(id).Wait(limited); err != nil || j.State != "succeeded" {
		h.violate(promiseLive, "job %s did not succeed: %+v, %v", id, j, err)
		return ctx.Err() // the violation is recorded, so only the end of ctx is an error
	}
	var seen, want []int
	if err := client.Namespace(id).Get(limited, "seen", &seen); err != nil {
		return err
	}
	for i := range foldedInputs {
		want = append(want, i)
	}
	if !slices.Equal(seen, want) {
		h.violate(promiseOnce, "the fold of job %s has received %v, want %v", id, seen, want)
	}
	return nil
}
