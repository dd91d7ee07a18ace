package sim

import (
	"cmp"
	"fmt"
	"strings"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// This file has what workers do in the stages of a pipeline. A task is a batch of inputs. Each
// input reads its products, which are the results of earlier jobs, and returns a hash of them.

// stageResult is the function of each stage. Its result depends on the code, the position and all
// products.
func stageResult(code string, position uint64, products []string) string {
	meaning, _, _ := strings.Cut(code, ".") // "f1" and its edit "f1.x" give the same results
	return fmt.Sprint(hashOf(fmt.Sprint(meaning, position, products)))
}

// startInStage starts an attempt in a pipeline. It reads its products at once, as a real worker
// does.
func (w *worker) startInStage(exec *execution) {
	// This placeholder remains the report of a fold, or of an attempt that cannot count.
	exec.stageReport = &api.Complete{Task: exec.Task, Attempt: exec.Number, Epoch: exec.Assign.Epoch, Ending: api.Ending_SUCCESS, Outcome: successOutcome("void"), Done: 1}
	actual := w.world.checker.state.Task(exec.Task)
	// The attempt may count even if it is lost at present, because it can continue.
	mayCount := actual != nil && !actual.State.Final() && actual.Attempt == exec.Number
	if mayCount && !exec.Assign.Fold {
		w.runBatch(exec, actual)
	}
	w.after(w.world.randomDuration(w.rnd, w.world.plan.Task/2, 2*w.world.plan.Task), func() { w.finish(exec) })
}

// runBatch fills the report of an attempt. If the batch may yield, it stops after a random input
// and leaves the others unstarted.
func (w *worker) runBatch(exec *execution, task *record.Task) {
	r, stage, span := exec.stageReport, w.world.checker.stage(task.Job), task.InputSpan()
	if exec.Assign.MayYield {
		r.Unstarted = hashOf(fmt.Sprint(exec.Task, exec.Number)) % uint32(span.Count)
	}
	outcome := &api.Outcome{}
	onlySkips := true // all failed inputs so far were skipped, so no retry would help
	r.Outcome, r.Done = outcome, 0
	for i := range span.Count - uint64(r.Unstarted) {
		position := span.First + i
		products, failure := w.productsAt(task, stage, position)
		failure = cmp.Or(failure, w.world.failureOf(stage.Key, position))
		onlySkips = onlySkips && (failure == nil || failure.Kind == "skipped")
		switch {
		case failure.GetKind() == "crash":
			r.Outcome = &api.Outcome{Error: failure} // the whole batch fails
			r.Ending, r.Cause = api.Ending_FAILURE, "crash: broken"
			r.Done, r.Unstarted = 0, 0
			return
		case failure != nil:
			outcome.Results = append(outcome.Results, nil)
			outcome.Failed = append(outcome.Failed, &api.InputError{Index: uint32(i), Error: failure})
			outcome.Error = failure
			r.Ending, r.Cause = api.Ending_FAILURE, failure.Kind+": "+failure.Message
		default:
			outcome.Results = append(outcome.Results, []byte(stageResult(stage.Key, position, products)))
			r.Done++
		}
	}
	if len(outcome.Failed) > 0 && onlySkips {
		r.Ending = api.Ending_PERMANENT
	}
}

// productsAt returns the results that an input gets, or the reason why it cannot run.
func (w *worker) productsAt(task *record.Task, stage *expectedStage, position uint64) (results []string, failure *api.TaskError) {
	pipelines := w.world.checker.state.Pipelines
	for i, ref := range pipelines.EarlierOf(task) {
		var from, missing uint64 // first position and number of the products
		switch ref.Use {
		case record.FromEach:
			sources := stage.sources(stage.earlier[i], position)
			from, missing = sources[0], uint64(len(sources))
		case record.FromAll:
			missing = stage.earlier[i].inputs
		case record.AfterAll: // the stage only waits, and needs no products
		}
		for product := range pipelines.Products(task, i, from) {
			if product.Skip != "" {
				return nil, &api.TaskError{Kind: "skipped", Message: product.Skip}
			}
			results = append(results, string(apiconv.Task(product.Task).Results[product.Index]))
			missing--
			if missing == 0 {
				break
			}
		}
		if missing > 0 && stage.earlier[i].isOverdue { // the earlier job's tasks may have expired
			return nil, &api.TaskError{Kind: "dependency", Message: "expired"}
		}
		if missing > 0 {
			w.world.fail("stage", "task %s runs, but lacks %d products of job %s", task.ID, missing, ref.ID)
		}
	}
	return results, nil
}

// failureOf returns the error of an input that is broken now, or nil.
func (w *world) failureOf(code string, position uint64) *api.TaskError {
	for _, e := range w.pipelines.breaks {
		isBroken := e.Key == code && uint64(e.N) == position && w.now < e.At+e.For && !w.faultsOver
		switch {
		case isBroken && e.Op == opDie:
			return &api.TaskError{Kind: "crash", Message: "broken"}
		case isBroken:
			return &api.TaskError{Kind: "call", Message: "broken"}
		}
	}
	return nil
}

// reportOfStage completes the report that startInStage has prepared.
func (w *worker) reportOfStage(exec *execution) attempts.Report {
	r := exec.stageReport
	r.Base, r.Took = exec.Base, int64(w.now().Sub(exec.Started))
	if w.stopping[exec.Attempt] {
		r.Ending, r.Outcome = api.Ending_STOPPED, &api.Outcome{}
		r.Done, r.Unstarted = 0, 0
	}
	w.rememberReport(r)
	return attempts.Report{Complete: r}
}
