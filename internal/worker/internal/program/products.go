package program

import (
	"fmt"

	"farm/internal/agent"
	"farm/internal/api"
	"farm/internal/tables/records"
	"farm/internal/value/arguments"
	"farm/internal/work/mapjob"
)

// In a pipeline, a task gets the results and files of earlier jobs, which are called products. The
// worker converts them for the function, so the process gets ordinary inputs. A batch can take
// several requests: a request ends before an input that must not run, and an input with files has a
// request and a prepared folder of its own. Each input keeps its index, and with it its checkpoint.

// stageCalls has the inputs of an attempt in a stage, which is a later job of a pipeline.
type stageCalls struct {
	*agent.Arguments
	converter *arguments.Converter
	inherited []mapjob.Files // of the current request
	// A failure can come from the remains of an earlier request, and then the attempt begins again.
	// Each request then gets a new process, so that this happens only once.
	needsNewProcesses bool
}

// commonJobs identifies the earlier jobs whose files a process keeps in its folder for all inputs.
func commonJobs(assign *api.Assign) (key string) {
	for _, feed := range assign.Feeds {
		if feed.All && !feed.Grouped {
			key += fmt.Sprintln(feed.Job, feed.Created)
		}
	}
	return key
}

// readProducts sets x.stage if the attempt has feeds, which name the earlier jobs of its inputs.
func (x *execution) readProducts() error {
	a := &x.attempt
	if len(a.Assign.Feeds) == 0 {
		return nil
	}
	parameters, err := records.DecodeType(a.JobSpec.GetInputType())
	if err != nil {
		return mapjob.InputErrorf(mapjob.Unusable, "the job does not describe the parameters of %.100s (%v): submit the stage with the source of its program", x.request.Call, err)
	}
	list, err := x.Agent.ReadArguments(x.ctx, a.Attempt, agent.Wanted{Results: !parameters.TakesNothing(), Exact: true, Files: true})
	if err != nil {
		return err
	}
	a.Refused = list.Refused
	x.stage = &stageCalls{Arguments: list, converter: arguments.NewConverter(&list.Stage, parameters, x.request.Strict)}
	return nil
}

// requestNextProducts puts the next inputs into the request, after it has recorded an error for
// each leading input that cannot run. It reports false if no input is left.
func (x *execution) requestNextProducts() bool {
	stage, request := x.stage, &x.request
	request.Inputs, request.Exact, stage.inherited = nil, nil, nil
	bytes := 0
	for i := len(x.results.JSON); i < len(stage.Inputs) && bytes < mapjob.MaxBatchBytes && stage.inherited == nil; i++ {
		// An input with files needs a request of its own.
		if len(request.Inputs) > 0 && stage.Files[i] != nil {
			break
		}
		input, err := stage.converter.Convert(stage.Inputs[i])
		if err != nil && len(request.Inputs) > 0 { // the next request begins with this failure
			break
		}
		if err != nil {
			x.results.AddError(err.Error())
			continue
		}
		if input.Exact != nil {
			// Exact runs parallel to Inputs, so earlier inputs that have only JSON get nil.
			padding := len(request.Inputs) - len(request.Exact)
			request.Exact = append(request.Exact, make([][]byte, padding)...)
			request.Exact = append(request.Exact, input.Exact)
		}
		request.Inputs = append(request.Inputs, input.JSON)
		stage.inherited = stage.Files[i]
		bytes += len(input.JSON) + len(input.Exact)
	}
	request.Skipped = len(x.results.JSON)
	return len(request.Inputs) > 0
}

// hasFurtherInputs reports whether an input has no outcome yet.
func (x *execution) hasFurtherInputs() bool {
	if x.stage != nil {
		return len(x.results.JSON) < len(x.stage.Inputs)
	}
	return len(x.request.Inputs) > 0
}

// keepsProcess reports whether the next request can go to the same process. s can be nil.
func (s *stageCalls) keepsProcess() bool { return s != nil && !s.needsNewProcesses }

// requireNewProcesses gives each further request a new process. s can be nil.
func (s *stageCalls) requireNewProcesses() {
	if s != nil {
		s.needsNewProcesses = true
	}
}
