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
func (k *worker) startInStage(x *execution) {
	x.ofStage = &api.Complete{Task: x.Task, Attempt: x.Number, Epoch: x.Assign.Epoch, Ending: api.Ending_SUCCESS, Outcome: outcome("void"), Done: 1}
	t := k.w.checker.state.Task(x.Task)
	// The attempt may count even if it is lost at present, because it can continue.
	mayCount := t != nil && !t.State.Final() && t.Attempt == x.Number
	if mayCount && !x.Assign.Fold {
		k.runBatch(x, t)
	}
	k.after(k.w.randomDuration(k.rnd, k.w.plan.Task/2, 2*k.w.plan.Task), func() { k.finish(x) })
}

// runBatch fills the report of an attempt. If the batch may yield, it stops after a random input
// and leaves the others unstarted.
func (k *worker) runBatch(x *execution, t *record.Task) {
	r, stage, span := x.ofStage, k.w.checker.stage(t.Job), t.InputSpan()
	if x.Assign.MayYield {
		r.Unstarted = hashOf(fmt.Sprint(x.Task, x.Number)) % uint32(span.Count)
	}
	o, onlySkips := &api.Outcome{}, true
	r.Outcome, r.Done = o, 0
	for i := range span.Count - uint64(r.Unstarted) {
		position := span.First + i
		products, failure := k.productsAt(t, stage, position)
		failure = cmp.Or(failure, k.w.failureOf(stage.Key, position))
		onlySkips = onlySkips && (failure == nil || failure.Kind == "skipped")
		switch {
		case failure.GetKind() == "crash":
			r.Outcome, r.Ending, r.Done, r.Unstarted, r.Cause = &api.Outcome{Error: failure}, api.Ending_FAILURE, 0, 0, "crash: broken"
			return
		case failure != nil:
			o.Results, o.Failed = append(o.Results, nil), append(o.Failed, &api.InputError{Index: uint32(i), Error: failure})
			o.Error, r.Ending, r.Cause = failure, api.Ending_FAILURE, failure.Kind+": "+failure.Message
		default:
			o.Results = append(o.Results, []byte(stageResult(stage.Key, position, products)))
			r.Done++
		}
	}
	if len(o.Failed) > 0 && onlySkips {
		r.Ending = api.Ending_PERMANENT
	}
}

// productsAt returns the results that an input gets, or the reason why it cannot run.
func (k *worker) productsAt(t *record.Task, stage *expectedStage, position uint64) (results []string, failure *api.TaskError) {
	pipelines := k.w.checker.state.Pipelines
	for i, e := range pipelines.EarlierOf(t) {
		from, missing := uint64(0), stage.earlier[i].inputs // first position and number of the products
		switch e.Use {
		case record.FromEach:
			from, missing = position, 1
		case record.AfterAll:
			missing = 0
		case record.FromAll: // keeps the values above
		}
		for p := range pipelines.Products(t, i, from) {
			if p.Skip != "" {
				return nil, &api.TaskError{Kind: "skipped", Message: p.Skip}
			}
			results = append(results, string(apiconv.Task(p.Task).Results[p.Index]))
			missing--
			if missing == 0 {
				break
			}
		}
		if missing > 0 && stage.earlier[i].isOverdue { // the earlier job's tasks may have expired
			return nil, &api.TaskError{Kind: "dependency", Message: "expired"}
		}
		if missing > 0 {
			k.w.fail("stage", "task %s runs, but lacks %d products of job %s", t.ID, missing, e.ID)
		}
	}
	return results, nil
}

// failureOf returns the error of an input that is broken now, or nil.
func (w *world) failureOf(code string, position uint64) *api.TaskError {
	for _, e := range w.pipelines.breaks {
		isBroken := e.Key == code && uint64(e.N) == position && w.now < e.At+e.For && !w.healthy
		switch {
		case !isBroken:
		case e.Op == opDie:
			return &api.TaskError{Kind: "crash", Message: "broken"}
		default:
			return &api.TaskError{Kind: "call", Message: "broken"}
		}
	}
	return nil
}

func (k *worker) reportOfStage(x *execution) attempts.Report {
	r := x.ofStage
	r.Base, r.Took = x.Base, int64(k.now().Sub(x.Started))
	if k.stopping[x.Attempt] {
		r.Ending, r.Outcome, r.Done, r.Unstarted = api.Ending_STOPPED, &api.Outcome{}, 0, 0
	}
	k.lastReports = append(k.lastReports[max(0, len(k.lastReports)-4):], r)
	return attempts.Report{Complete: r}
}
