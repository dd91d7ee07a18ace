package agent

import (
	"context"
	"errors"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/value/arguments"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
)

// Arguments has the results and files of earlier jobs, as arguments for the calls of a function.
// The products of each earlier job arrive as one feed, see "Products" in the package comment.
type Arguments struct {
	arguments.Stage // what all inputs get from the earlier jobs
	// Inputs has the packed results for each input. If the results are large, the list is shorter
	// than the task's batch of inputs. The task then runs only these inputs, and leaves the rest to
	// a later task.
	Inputs  [][]byte
	Refused map[int]*api.TaskError // the errors of the inputs that must not run, by index

	Files       map[int][]mapjob.Files // by index
	CommonFiles []mapjob.Files         // the files that all inputs of the stage get

	feedBytes int    // size of the results from the present feed
	shared    []byte // unused memory for small inputs, which saves an allocation for each
}

// Small inputs share pieces of sharedBytes. Such an input needs at most packingBytes besides its result.
const sharedBytes, packingBytes = 16 << 10, 5

// errStopReading ends the reading of a feed.
var errStopReading = errors.New("the attempt takes no further product")

// ReadArguments collects the products of all feeds. A mapjob.InputError means that the task fails
// as a whole. It is otherwise like EachProduct.
func (a *Agent) ReadArguments(ctx context.Context, attempt *attempts.Attempt, want Wanted) (*Arguments, error) {
	inputCount := max(len(attempt.Work.Inputs), 1)
	args := &Arguments{Inputs: make([][]byte, inputCount), Refused: map[int]*api.TaskError{}, Files: map[int][]mapjob.Files{}}
	for i, feed := range attempt.Assign.Feeds {
		args.Jobs = append(args.Jobs, feed.Job)
		add := args.addForOneInput
		if feed.All { // each input gets all products of that job, not only the one at its position
			add = args.addForAllInputs
			args.Lists = append(args.Lists, nil)
		}
		args.feedBytes = 0
		wantOfFeed := Wanted{Results: want.Results, Exact: want.Exact, Files: want.Files && WantsFiles(attempt, i)}
		err := a.EachProduct(ctx, attempt, i, wantOfFeed, func(p Product) error { return add(feed, p) })
		if err != nil && !errors.Is(err, errStopReading) {
			return nil, err
		}
	}
	args.addOwn(attempt.Work.OwnArguments)

	// If the attempt cannot leave inputs to a later task, a shortened batch makes the task fail.
	// The leader then divides the batch.
	isShortened := len(args.Inputs) < inputCount
	if isShortened && mapjob.YieldAfter(attempt.Assign, attempt.Work) == 0 {
		const text = "the inputs of the batch get more than %s from earlier jobs: give each task fewer inputs (--chunk)"
		return nil, mapjob.InputErrorf(mapjob.TooLarge, text, resources.FormatSize(mapjob.MaxBatchBytes))
	}
	for i, refusal := range args.Refused {
		if i < len(args.Inputs) {
			args.Inputs[i] = arguments.Refusal(refusal.Message)
		}
	}
	return args, nil
}

// addOwn adds the arguments that the one input of a spreading stage brings itself. They come before
// the lists.
func (a *Arguments) addOwn(values [][]byte) {
	for _, value := range values {
		a.Jobs = slices.Insert(a.Jobs, len(a.Jobs)-len(a.Lists), "--grid") // the client has checked the value, so no error names this
		a.Inputs[0] = arguments.AppendResult(a.Inputs[0], value, nil /* exact */, false /* isOutput */)
	}
}

// addForOneInput adds a product that belongs to one input.
func (a *Arguments) addForOneInput(feed *api.Feed, p Product) (err error) {
	i := int(p.Position - feed.First)
	switch {
	case i >= len(a.Inputs):
		return errStopReading // the batch has been shortened
	case p.Refusal != nil:
		a.refuse(i, p.Refusal)
	case len(a.Inputs[i])+len(p.JSON) > mapjob.MaxArgumentBytes:
		a.refuse(i, argumentTooLarge(feed))
	case a.Refused[i] == nil:
		if size := len(p.JSON) + len(p.Exact) + packingBytes; a.Inputs[i] == nil && size <= sharedBytes/16 {
			if len(a.shared) < size {
				a.shared = make([]byte, sharedBytes)
			}
			a.Inputs[i], a.shared = a.shared[:0:size], a.shared[size:]
		}
		if a.Inputs[i], err = appendResult(a.Inputs[i], p); err != nil {
			return err
		}
		a.feedBytes += len(a.Inputs[i])
		if p.Files != nil {
			a.Files[i] = append(a.Files[i], p.Files...)
		}
	}
	if a.feedBytes > mapjob.MaxBatchBytes { // the batch ends with this input
		clear(a.Inputs[i+1:])
		a.Inputs = a.Inputs[:i+1]
		return errStopReading
	}
	return nil
}

// addForAllInputs adds a product that all inputs get.
func (a *Arguments) addForAllInputs(feed *api.Feed, p Product) (err error) {
	feedList := len(a.Lists) - 1 // ReadArguments has appended the list for this feed
	refusal := p.Refusal
	a.feedBytes += len(p.JSON)
	if a.feedBytes > mapjob.MaxArgumentBytes {
		refusal = argumentTooLarge(feed)
	}
	if refusal != nil {
		for i := range a.Inputs {
			a.refuse(i, refusal)
		}
		a.Lists[feedList] = nil
		return errStopReading
	}
	if p.Files != nil {
		if feed.Shared { // other inputs of the stage may get these files too
			a.CommonFiles = append(a.CommonFiles, p.Files...)
		} else { // the task has one input
			a.Files[0] = append(a.Files[0], p.Files...)
		}
	}
	a.Lists[feedList], err = appendResult(a.Lists[feedList], p)
	return err
}

// refuse records the first reason why an input cannot run. The reason mapjob.Skipped replaces any
// other reason.
func (a *Arguments) refuse(index int, refusal *api.TaskError) {
	earlier := a.Refused[index]
	if earlier == nil || (refusal.Kind == mapjob.Skipped && earlier.Kind != mapjob.Skipped) {
		a.Refused[index] = refusal
	}
}

func argumentTooLarge(feed *api.Feed) *api.TaskError {
	const text = "the results from job %s make an argument of more than %s, which is the limit for a function: " +
		"combine them with a fold, or with a command, which reads any size"
	return mapjob.InputErrorf(mapjob.TooLarge, text, feed.Job, resources.FormatSize(mapjob.MaxArgumentBytes)).TaskError
}

// minCheckedBytes is the size from which a growing argument asks whether the process has the memory
// for it.
const minCheckedBytes = 1 << 20

// appendResult is like arguments.AppendResult, but returns a *headroom.Error instead of exhausting
// the memory.
func appendResult(b []byte, p Product) ([]byte, error) {
	if size := len(b) + len(p.JSON) + len(p.Exact); size > max(cap(b), minCheckedBytes) {
		if err := headroom.Check(int64(size)); err != nil {
			return nil, err
		}
	}
	return arguments.AppendResult(b, p.JSON, p.Exact, p.IsOutput), nil
}
