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
	c.Body = mustMarshal(&api.Work{Source: string(e.body()), First: first, Inputs: make([][]byte, inputs), Divisible: true, Automatic: true})
	c.Inputs = uint64(inputs)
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
func (e *execution) reportBatch(r *api.Complete) {
	inputs := inputsIn(e.Assign.Work)
	if e.Assign.MayYield { // the leader allows the worker to leave inputs unstarted
		r.Unstarted = hashOf(fmt.Sprint(e.Task, e.Number)) % uint32(inputs)
	}
	r.Done = inputs - uint64(r.Unstarted)
}

// followBatch checks that a batch succeeds with exactly the inputs that have run, and that a new
// task has each other input. It adds these tasks.
func (c *checker) followBatch(task *expectedTask, report *record.Complete) {
	actual := c.state.Task(task.id)
	if task.work.op != opBatch || actual.State != record.Succeeded { // the scheduler can discard the attempt
		return
	}
	if kept := inputsIn(actual.ReadBody()); kept != report.InputsDone || actual.InputSpan().Count != kept {
		c.world.fail("job", "batch %s has succeeded with %d inputs, of which %d have run", task.id, kept, report.InputsDone)
	}
	first, _ := mapPosition(task.id, task.job)
	// The inputs from next to end have not started. Each part begins where the previous one ends.
	next, end := first+report.InputsDone, first+inputsIn(task.body)
	for next < end {
		id := fmt.Sprint(task.job, ".", next)
		if c.state.Task(id) == nil {
			break
		}
		if got := c.state.Task(id).Priority; got != actual.Priority {
			c.world.fail("job", "part %s has the priority %d, and its batch %d", id, got, actual.Priority)
		}
		body := c.state.Task(id).ReadBody()
		c.addSubmitted(&record.Submit{ID: id, Job: task.job, Kind: record.Run, Body: body, Awaited: task.awaited})
		c.tasks[id].batchOrder = c.waitingOrderOf(actual)
		next += inputsIn(body)
	}
	if next != end {
		c.world.fail("job", "the parts of batch %s end before input %d, want %d", task.id, next, end)
	}
}

// waitingOrderOf returns the Order with which a task waits for a worker. A part inherits the Order
// of its batch.
func (c *checker) waitingOrderOf(actual *record.Task) uint64 {
	return cmp.Or(c.tasks[actual.ID].batchOrder, actual.Order)
}

// sealCommand returns the command of a seal event.
func (e *Event) sealCommand() record.Command {
	if e.Op == opBatch {
		return &record.SealJob{ID: e.ID, Inputs: uint64(e.N)}
	}
	return &record.SealJob{ID: e.ID, Total: uint64(e.N)}
}
