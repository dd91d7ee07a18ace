package apiconv

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A batch is a task of a job with several consecutive inputs. The scheduler divides a batch into
// smaller tasks, its parts, in three cases:
//
//   - Some inputs fail. Each failed input is then retried and reported separately.
//   - A trial, which is an early attempt of an unusually large batch, fails as a whole. The parts
//     then have about the usual size, and no input counts as failed.
//   - The batch yields: its worker gives back the inputs that it has not started (yield.go).
//
// A fold task, which combines the results of a batch, is divided if it fails (dividefold.go).
//
// The scheduler cannot decode the work of a task. So the leader computes the parts, and adds them
// to the worker's report before that enters the log. The first part is the task itself.

// maxRepeatedBytes limits the size of everything that the parts of a task repeat, such as its
// arguments. A task beyond it gets fewer parts, which can be divided again.
const maxRepeatedBytes = 512 << 10

// MayDivide reports whether the scheduler may divide the task of a report, so that the leader must
// call AddParts.
func MayDivide(report *record.Complete) bool {
	return report.Yield != nil || needsFailureParts(report)
}

// needsFailureParts reports whether a report can end its attempt with a failure that divides the
// task. Even a success can, because the scheduler may refuse its subtasks or its writes.
func needsFailureParts(report *record.Complete) bool {
	switch report.Status {
	case record.Failure, record.Permanent, record.Blocked:
		return true
	case record.Success:
		isFold := strings.HasSuffix(trimRetrySuffix(report.Task), foldSuffix)
		hasWrites := report.Access != nil && len(report.Access.Writes) > 0
		isDivisible := report.InputsDone > 1 || isFold
		mayBeRefused := len(report.Submits) > 0 || hasWrites
		return isDivisible && mayBeRefused
	}
	return false
}

// AddParts adds to a report the parts into which the scheduler may divide its task, and the indexes
// of the failed inputs. It can also change the status of a failed trial, see addPartsForFailure.
func AddParts(s *scheduler.State, report *record.Complete) {
	task := s.Task(report.Task)
	if task == nil || task.Job == "" || task.State != record.Running {
		return
	}
	job := s.Job(task.Job)
	if task.FoldOf != "" { // only a fold task has a FoldOf
		addFoldFailure(s, job, task, report)
		return
	}
	addFailedInputs(report)
	work, err := Work(task)
	if err != nil || !isDivisibleBatch(task, work) {
		return
	}
	// IsAutomatic can conclude from the size of a batch that farm has chosen this size. The parts
	// are smaller, so they need the flag.
	work.Automatic = mapjob.IsAutomatic(work)
	if report.Yield != nil {
		addYieldedParts(s, job, work, report.Yield) // leaves only the started inputs in work
		if len(work.Inputs) < 2 || !needsFailureParts(report) {
			return
		}
	}
	addPartsForFailure(job, task, work, report)
}

// isDivisibleBatch reports whether a task may be divided. Its ID must name its first input, because
// the first part keeps that ID.
func isDivisibleBatch(task *record.Task, work *api.Work) bool {
	return work.Divisible && len(work.Inputs) >= 2 && task.ID == mapTaskID(task.Job, work.First)
}

// addPartsForFailure adds the parts into which a batch is divided if its attempt does not succeed.
// It changes the failure of a trial to the status Snoozed, which only delays the task. So no input
// fails, even if the scheduler cannot divide the task now.
func addPartsForFailure(job *record.Job, task *record.Task, work *api.Work, report *record.Complete) {
	inputCount := len(work.Inputs)
	var outcome api.Outcome
	if bulk.Unmarshal(report.Outcome, &outcome) != nil {
		return
	}
	namesFewInputs := len(outcome.Failed) > 0 && len(outcome.Failed) <= mapjob.UsualBatch
	isTrial := mapjob.IsTrial(work, report.Attempt) && !namesFewInputs
	if isTrial { // its inputs are divided evenly
		outcome.Failed = nil
	}
	// The outcome names the failed inputs, and no retry is left.
	isFinal := len(outcome.Failed) > 0 && task.Failures >= task.Retries
	if isFinal && !foldMayStopWithin(job, &outcome, inputCount) {
		return
	}
	// CutInputs removes all inputs from work, and selectInputs puts one range of them back.
	selectInputs := mapjob.CutInputs(work)
	maxParts := maxPartsOf(work)
	if isTrial {
		usualBatches := (inputCount + mapjob.UsualBatch - 1) / mapjob.UsualBatch // rounded up
		maxParts = min(maxParts, usualBatches)
		if report.Status == record.Failure || report.Status == record.Permanent {
			report.Status = record.Snoozed
			report.Outcome, report.LargeResult = nil, nil
		}
	}
	bounds := partBounds(inputCount, outcome.Failed, maxParts)
	work.DividedAfter = report.Attempt // only for the first part, which is the task itself
	for i := range len(bounds) - 1 {
		selectInputs(bounds[i], bounds[i+1])
		part, err := partOf(task.Job, work)
		if err != nil {
			report.Parts = nil
			return
		}
		report.Parts = append(report.Parts, part)
		work.DividedAfter = 0 // the other parts are new tasks
	}
}

// maxPartsOf returns the greatest number of parts for a batch, which is at least 2. The argument is
// what each part repeats: the work of the batch without its inputs.
func maxPartsOf(emptyBatch *api.Work) int {
	return min(max(maxRepeatedBytes/proto.Size(emptyBatch), 2), record.MaxParts)
}

// partOf returns the part that runs the inputs which are now in work.
func partOf(job string, work *api.Work) (record.Part, error) {
	span := record.Span{First: work.First, Count: uint64(len(work.Inputs))}
	body, err := bodyOf(work)
	return record.Part{ID: mapTaskID(job, work.First), Body: body, Span: span}, err
}

// bodyOf encodes a batch after its inputs were cut. They form a block again if they came from one.
func bodyOf(work *api.Work) ([]byte, error) {
	if work.BlockInputs > 0 {
		mapjob.Pack(work)
		defer func() { work.Block = nil }()
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(work)
}

// addFailedInputs copies the indexes of the failed inputs from the outcome, which the scheduler
// does not decode, to the report. It does so only if other inputs have results.
func addFailedInputs(report *record.Complete) {
	var outcome api.Outcome
	if report.Status == record.Success || report.InputsDone == 0 || proto.Unmarshal(report.Outcome, &outcome) != nil {
		return
	}
	count := min(len(outcome.Failed), mapjob.BlockBatch) // no batch has more inputs
	for _, failed := range outcome.Failed[:count] {
		report.FailedInputs = append(report.FailedInputs, failed.GetIndex())
	}
}

// foldMayStopWithin reports whether an ordered fold may have to stop in the middle of a batch,
// because a failed input reaches the job's limit of failures and a later input has a result. A fold
// task takes all results of a batch, so such a batch must be divided.
func foldMayStopWithin(job *record.Job, outcome *api.Outcome, inputCount int) bool {
	if job == nil || !job.Ordered || job.Stop.After == 0 { // 0: no number of failures stops the job
		return false
	}
	fromFirstFailure := inputCount - int(outcome.Failed[0].GetIndex())
	return len(outcome.Failed) < fromFirstFailure // not all of these inputs have failed
}

// partBounds returns the index of the first input of each part, followed by inputCount. Each failed
// input becomes a part of its own. If the failed inputs are not known, or would need too many
// parts, the inputs are divided evenly.
func partBounds(inputCount int, failed []*api.InputError, maxParts int) []int {
	bounds := []int{0, inputCount}
	for _, f := range failed {
		if i := int(f.GetIndex()); i < inputCount {
			bounds = append(bounds, i, i+1)
		}
	}
	slices.Sort(bounds)
	bounds = slices.Compact(bounds)
	if parts := len(bounds) - 1; parts > 1 && parts <= maxParts {
		return bounds
	}
	parts := min(inputCount, maxParts)
	bounds = make([]int, parts+1)
	for i := range bounds {
		bounds[i] = i * inputCount / parts
	}
	return bounds
}

// mapTaskID returns the ID of the task of a map whose first input has the given position.
func mapTaskID(job string, first uint64) string { return fmt.Sprintf("%s.%d", job, first) }
