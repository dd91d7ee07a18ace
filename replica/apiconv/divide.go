package apiconv

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// If some inputs of a batch fail, the scheduler divides the task into parts, so that each input is
// retried and reported separately. The scheduler cannot decode the work of a task. So the leader
// computes the parts, and adds them to the worker's report before that enters the log.

// maxRepeatedBytes limits the size of everything that the parts of a task repeat, such as its
// arguments. A task beyond it gets fewer parts, which can be divided again.
const maxRepeatedBytes = 512 << 10

// MayDivide reports whether a report can need AddParts.
func MayDivide(c *record.Complete) bool {
	return c.Yield != nil || mayFail(c)
}

// mayFail reports whether a report can end its attempt with a failure that divides the task. Even a
// success can, because the scheduler may refuse the tasks that it submits or its writes.
func mayFail(c *record.Complete) bool {
	switch c.Status {
	case record.Failure, record.Permanent, record.Blocked:
		return true
	case record.Success:
		several := c.InputsDone > 1 || strings.HasSuffix(withoutRound(c.Task), foldSuffix)
		return several && (len(c.Submits) > 0 || c.Access != nil && len(c.Access.Writes) > 0)
	}
	return false
}

// AddParts adds to a report the parts into which the scheduler may divide its task, which is a
// batch of a map or a fold task. It adds none if the report has the final outcome of each input. It
// also adds the failed inputs, and the parts of a batch that has yielded (given back the inputs
// that it has not started). A trial is an early attempt of an unusually large batch. AddParts
// changes the failure of a trial to the status Snoozed, which only delays the task. So no input
// fails, even if the scheduler cannot divide the task now.
func AddParts(s *scheduler.State, c *record.Complete) {
	t := s.Task(c.Task)
	if t == nil || t.Job == "" || t.State != record.Running {
		return
	}
	j := s.Job(t.Job)
	if t.FoldOf != "" { // only a fold task has a FoldOf
		addFoldFailure(s, j, t, c)
		return
	}
	addFailedInputs(c)
	work, err := Work(t)
	if err != nil || !work.Divisible || len(work.Inputs) < 2 || t.ID != mapTaskID(t.Job, work.First) {
		return
	}
	work.Automatic = mapjob.IsAutomatic(work) // the parts are too small to show it
	if c.Yield != nil {
		addYieldedParts(s, j, work, c.Yield)
		if len(work.Inputs) < 2 || !mayFail(c) {
			return
		}
	}
	addPartsForFailure(j, t, work, c)
}

// addPartsForFailure adds the parts into which a batch is divided if its attempt does not succeed.
func addPartsForFailure(j *record.Job, t *record.Task, work *api.Work, c *record.Complete) {
	var o api.Outcome
	trial := mapjob.IsTrial(work, c.Attempt)
	// A batch needs no parts if its outcome names the failed inputs and no retry is left.
	if !trial && (proto.Unmarshal(c.Outcome, &o) != nil || len(o.Failed) > 0 && t.Failures >= t.Retries && !mayStopWithin(j, &o, len(work.Inputs))) {
		return
	}
	inputs := work.Inputs
	// CutInputs empties work. keep(from, to) then puts that range of the inputs back.
	keep := mapjob.CutInputs(work)
	most := mostParts(work)
	if trial {
		most = min(most, (len(inputs)+mapjob.UsualBatch-1)/mapjob.UsualBatch)
		if c.Status == record.Failure || c.Status == record.Permanent {
			c.Status, c.Outcome, c.LargeResult = record.Snoozed, nil, nil
		}
	}
	bounds := partBounds(len(inputs), o.Failed, most)
	work.DividedAfter = c.Attempt
	for i, from := range bounds[:len(bounds)-1] {
		keep(from, bounds[i+1])
		part, err := partOf(t.Job, work)
		if err != nil {
			c.Parts = nil
			return
		}
		c.Parts = append(c.Parts, part)
		work.DividedAfter = 0 // the other parts are new tasks
	}
}

// mostParts returns the greatest number of parts for a batch. The argument is its work without the
// inputs, which each part repeats.
func mostParts(cut *api.Work) int {
	return min(max(maxRepeatedBytes/proto.Size(cut), 2), record.MaxParts)
}

// partOf returns the task of a job that runs a batch.
func partOf(job string, work *api.Work) (record.Part, error) {
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(work)
	span := record.Span{First: work.First, Count: uint64(len(work.Inputs))}
	return record.Part{ID: mapTaskID(job, work.First), Body: body, Span: span}, err
}

// addFailedInputs names the failed inputs in a report whose other inputs have results.
func addFailedInputs(c *record.Complete) {
	var o api.Outcome
	if c.Status == record.Success || c.InputsDone == 0 || proto.Unmarshal(c.Outcome, &o) != nil {
		return
	}
	for _, f := range o.Failed[:min(len(o.Failed), mapjob.LargeBatch)] {
		c.FailedInputs = append(c.FailedInputs, f.GetIndex())
	}
}

// mayStopWithin reports whether the fold of a job may have to end before a result of a batch with n
// inputs, because an earlier one has failed. A fold takes all results of a task, so that task must
// be divided.
func mayStopWithin(j *record.Job, o *api.Outcome, n int) bool {
	return j != nil && j.Ordered && j.Stop.After > 0 && int(o.Failed[0].GetIndex())+len(o.Failed) < n
}

// partBounds returns the index of the first input of each part, and then n, the number of inputs.
// Each failed input becomes a part of its own. If the failed inputs are not known, or would need
// too many parts, the inputs are divided evenly.
func partBounds(n int, failed []*api.InputError, most int) []int {
	bounds := []int{0, n}
	for _, f := range failed {
		if i := int(f.GetIndex()); i < n {
			bounds = append(bounds, i, i+1)
		}
	}
	slices.Sort(bounds)
	bounds = slices.Compact(bounds)
	if len(bounds) > 2 && len(bounds)-1 <= most {
		return bounds
	}
	parts := min(n, most)
	bounds = make([]int, parts+1)
	for i := range bounds {
		bounds[i] = i * n / parts
	}
	return bounds
}

// mapTaskID returns the ID of the task of a map whose first input has the given position.
func mapTaskID(job string, first uint64) string { return fmt.Sprintf("%s.%d", job, first) }
