package sim

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler/record"
)

// This file covers batches of a map that yield: the worker stops after some of the inputs, and farm
// creates new tasks, the parts of the batch, for the unstarted ones.

// opBatch is a batch with N inputs whose size farm may change. Its ID is JOB.POSITION. A doSealJob
// with this operation counts inputs instead of tasks.
const opBatch = "batch"

// makeBatch gives the submission of a map's task its inputs.
func (e *Event) makeBatch(c *record.Submit) {
	first, _ := mapPosition(e.ID, e.Job) // the POSITION in the ID
	inputs := min(max(e.N, 1), mapjob.UsualBatch)
	body, err := proto.Marshal(&api.Work{Source: string(e.body()), First: first, Inputs: make([][]byte, inputs), Divisible: true, Automatic: true})
	if err != nil {
		panic(err)
	}
	c.Body, c.Inputs = body, uint64(inputs)
	c.Options = &record.TaskOptions{Span: record.Span{First: first, Count: c.Inputs}}
}

// inputsIn returns the number of inputs in the body of a batch.
func inputsIn(body []byte) uint64 {
	var w api.Work
	if err := proto.Unmarshal(body, &w); err != nil {
		panic(err)
	}
	return uint64(len(w.Inputs))
}

// reportBatch lets each attempt of a batch stop at another input.
func (x *execution) reportBatch(r *api.Complete) {
	inputs := inputsIn(x.Assign.Work)
	if x.Assign.MayYield { // the leader allows the worker to leave inputs unstarted
		r.Unstarted = hashOf(fmt.Sprint(x.Task, x.Number)) % uint32(inputs)
	}
	r.Done = inputs - uint64(r.Unstarted)
}

// followBatch checks that a batch succeeds with exactly the inputs that have run, and that a new
// task has each other input. It adds these tasks.
func (c *checker) followBatch(k *expectedTask, x *record.Complete) {
	t := c.state.Task(k.id)
	if k.work.op != opBatch || t.State != record.Succeeded { // the scheduler can discard the attempt
		return
	}
	if kept := inputsIn(t.ReadBody()); kept != x.InputsDone || t.InputSpan().Count != kept {
		c.w.fail("job", "batch %s has succeeded with %d inputs, of which %d have run", k.id, kept, x.InputsDone)
	}
	first, _ := mapPosition(k.id, k.job)
	next, end := first+x.InputsDone, first+inputsIn(k.body)
	for next < end {
		id := fmt.Sprint(k.job, ".", next)
		if c.state.Task(id) == nil {
			break
		}
		if got := c.state.Task(id).Priority; got != t.Priority {
			c.w.fail("job", "part %s has the priority %d, and its batch %d", id, got, t.Priority)
		}
		body := c.state.Task(id).ReadBody()
		c.addSubmitted(&record.Submit{ID: id, Job: k.job, Kind: record.Run, Body: body, Awaited: k.awaited})
		c.tasks[id].batchOrder = c.placeOf(t)
		next += inputsIn(body)
	}
	if next != end {
		c.w.fail("job", "the parts of batch %s end before input %d, want %d", k.id, next, end)
	}
}

// placeOf returns the Order with which a task waits for a worker. A part inherits the Order of its
// batch.
func (c *checker) placeOf(t *record.Task) uint64 {
	return cmp.Or(c.tasks[t.ID].batchOrder, t.Order)
}

// sealCommand returns the command of a seal event.
func (e *Event) sealCommand() record.Command {
	if e.Op == opBatch {
		return &record.SealJob{ID: e.ID, Inputs: uint64(e.N)}
	}
	return &record.SealJob{ID: e.ID, Total: uint64(e.N)}
}
