package agent

import (
	"context"
	"errors"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/value/arguments"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
)

// Arguments has the results and files of earlier jobs, as arguments for the calls of a function.
type Arguments struct {
	arguments.Stage // what all inputs get from the earlier jobs
	// Inputs has the packed results for each input. If the results are large, the list is shorter
	// than the task's batch of inputs. The task then runs only these inputs, and leaves the rest to
	// a later task.
	Inputs  [][]byte
	Refused map[int]*api.TaskError // the errors of the inputs that must not run, by index

	Files       map[int][]mapjob.Files // by index
	CommonFiles []mapjob.Files         // the files that all inputs of the stage get

	bytes int // size of the results from the present feed
}

// errEnough ends the reading of a feed.
var errEnough = errors.New("the attempt takes no further product")

// ReadArguments collects the products of all feeds. A mapjob.InputError means that the task fails
// as a whole. It is otherwise like EachProduct.
func (g *Agent) ReadArguments(ctx context.Context, a *attempts.Attempt, want Wanted) (*Arguments, error) {
	count := max(len(a.Work.Inputs), 1)
	list := &Arguments{Inputs: make([][]byte, count), Refused: map[int]*api.TaskError{}, Files: map[int][]mapjob.Files{}}
	for i, feed := range a.Assign.Feeds {
		list.Jobs = append(list.Jobs, feed.Job)
		add := list.addOwn
		// Each input gets all products of that job, and not only the product at its position.
		if feed.All {
			list.Lists, add = append(list.Lists, nil), list.addCommon
		}
		list.bytes = 0
		parts := Wanted{Results: want.Results, Files: want.Files && WantsFiles(a, i)}
		err := g.EachProduct(ctx, a, i, parts, func(p Product) error { return add(feed, p) })
		if err != nil && !errors.Is(err, errEnough) {
			return nil, err
		}
	}
	// addOwn has shortened the batch, but this attempt must run all its inputs. So the task fails,
	// and the leader divides a failed batch.
	if len(list.Inputs) < count && mapjob.YieldAfter(a.Assign, a.Work) == 0 {
		const text = "the inputs of the batch get more than %s from earlier jobs: give each task fewer inputs (--chunk)"
		return nil, mapjob.InputErrorf(mapjob.TooLarge, text, resources.FormatSize(mapjob.MaxBatchBytes))
	}
	for i, e := range list.Refused {
		if i < len(list.Inputs) {
			list.Inputs[i] = arguments.Refusal(e.Message)
		}
	}
	return list, nil
}

// addOwn adds a product that belongs to one input.
func (list *Arguments) addOwn(feed *api.Feed, p Product) (err error) {
	i := int(p.Position - feed.First)
	switch {
	case i >= len(list.Inputs):
		return errEnough // the batch has been shortened
	case p.Refusal != nil:
		list.refuse(i, p.Refusal)
	case len(list.Inputs[i])+len(p.JSON) > mapjob.MaxArgumentBytes:
		list.refuse(i, tooLarge(feed))
	case list.Refused[i] == nil:
		if list.Inputs[i], err = appendResult(list.Inputs[i], p); err != nil {
			return err
		}
		list.bytes += len(list.Inputs[i])
		if p.Files != nil {
			list.Files[i] = append(list.Files[i], mapjob.Files{Job: feed.Job, Position: p.Position, Bundle: p.Files})
		}
	}
	if list.bytes > mapjob.MaxBatchBytes { // the batch ends with this input
		clear(list.Inputs[i+1:])
		list.Inputs = list.Inputs[:i+1]
		return errEnough
	}
	return nil
}

// addCommon adds a product that all inputs get.
func (list *Arguments) addCommon(feed *api.Feed, p Product) (err error) {
	refusal := p.Refusal
	list.bytes += len(p.JSON)
	if list.bytes > mapjob.MaxArgumentBytes {
		refusal = tooLarge(feed)
	}
	if refusal != nil {
		for i := range list.Inputs {
			list.refuse(i, refusal)
		}
		list.Lists[len(list.Lists)-1] = nil
		return errEnough
	}
	if p.Files != nil {
		files := mapjob.Files{Job: feed.Job, Position: p.Position, Bundle: p.Files}
		if feed.Shared { // other inputs of the stage may get these files too
			list.CommonFiles = append(list.CommonFiles, files)
		} else { // the stage has one input
			list.Files[0] = append(list.Files[0], files)
		}
	}
	last := &list.Lists[len(list.Lists)-1]
	*last, err = appendResult(*last, p)
	return err
}

// refuse records the first reason why an input cannot run. The reason mapjob.Skipped replaces any
// other reason.
func (list *Arguments) refuse(index int, e *api.TaskError) {
	if list.Refused[index] == nil || (e.Kind == mapjob.Skipped && list.Refused[index].Kind != mapjob.Skipped) {
		list.Refused[index] = e
	}
}

func tooLarge(feed *api.Feed) *api.TaskError {
	const text = "the results from job %s make an argument of more than %s, which is the limit for a function: " +
		"combine them with a fold, or with a command, which reads any size"
	return mapjob.InputErrorf(mapjob.TooLarge, text, feed.Job, resources.FormatSize(mapjob.MaxArgumentBytes)).TaskError
}

// checkedBytes is the size from which a growing argument asks whether the process has the memory
// for it.
const checkedBytes = 1 << 20

// appendResult is like arguments.AppendResult, but returns a *headroom.Error instead of exhausting
// the memory.
func appendResult(b []byte, p Product) ([]byte, error) {
	if size := len(b) + len(p.JSON) + len(p.Exact); size > max(cap(b), checkedBytes) {
		if err := headroom.Check(int64(size)); err != nil {
			return nil, err
		}
	}
	return arguments.AppendResult(b, p.JSON, p.Exact, p.IsOutput), nil
}
