package apiconv

import (
	"strconv"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A map is a job with a list of inputs. This file has the three views of the call ListMapTasks,
// with which a client reads the results of a map or continues it. The ID of each task contains the
// position of its first input, so the number of a task's inputs leads to the next task.

// listMapTasks returns a view of consecutive tasks of a map.
func listMapTasks(req *api.ListMapTasks, by string) View {
	return func(s *scheduler.State) *api.Reply {
		job := s.Job(req.Job)
		if job == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no job %s", req.Job)
		}
		position := req.First
		task, work := mapTaskAt(s, req.Job, position)
		// A sealed job has got all its tasks, so a task that should exist is gone. A job that does
		// not count its inputs should at least have a first task.
		shouldExist := position < job.Inputs || (position == 0 && job.Total > 0)
		if task == nil && job.Sealed && shouldExist {
			return ErrorReply(api.Code_NOT_FOUND, "farm does not have the task of input %d: it has expired, or the job is not a map", position)
		}
		list := &api.TaskList{}
		size := 0
		for task != nil {
			hasEnoughInputs := position-req.First >= uint64(req.Inputs)
			if hasEnoughInputs || len(list.Tasks) >= MaxListed || size >= MaxListBytes {
				break
			}
			desc := &api.Task{State: task.State.String()}
			if !req.OnlyInputs {
				desc = Task(task)
				desc.Stdout, desc.Stderr, desc.StdoutEnd, desc.StderrEnd = nil, nil, nil, nil
				addNamedFiles(desc, s, task, work, by)
				size += len(task.Outcome) + len(desc.Files.GetHashes()) + len(desc.LargeResult.GetHashes()) + mapjob.PassedBytes(desc.Passed)
			}
			addInputs(desc, work)
			desc.First = position
			list.Tasks = append(list.Tasks, desc)
			size += task.BodyBytes()

			position += uint64(len(work.Inputs))
			task, work = mapTaskAt(s, req.Job, position)
		}
		// If a sealed job lacks the next task, the next request reports that.
		if task != nil || (job.Sealed && position < job.Inputs) {
			list.Next = strconv.FormatUint(position, 10)
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	}
}

// mapTaskAt returns the task of a map whose first input has the given position, or nil. The
// returned work has the inputs in Work.Inputs for every kind of work.
func mapTaskAt(s *scheduler.State, job string, first uint64) (*record.Task, *api.Work) {
	task := s.Task(mapTaskID(job, first))
	if task == nil || task.Job != job {
		return nil, nil
	}
	work, err := Work(task)
	if err != nil || len(mapInputs(work)) == 0 {
		return nil, nil
	}
	work.Inputs = mapInputs(work)
	return task, work
}

// addInputs adds the inputs of a task to its description, as the user gave them.
func addInputs(desc *api.Task, work *api.Work) {
	desc.Inputs, desc.First = mapInputs(work), work.First
	if len(work.Originals) > 0 { // the client has converted the inputs for the function's parameters
		desc.Inputs = mapjob.GivenInputs(work)
		desc.Fitted = work.Inputs
	}
}

// maxCheckedTasks is the number of tasks that one call of checkMapTasks reads.
const maxCheckedTasks = 2_000

// checkMapTasks returns a view that lists the ranges of inputs which a map has received, for a
// client that continues the job. The view answers with an error if the task of such an input is
// gone.
func checkMapTasks(req *api.ListMapTasks) View {
	return func(s *scheduler.State) *api.Reply {
		job := s.Job(req.Job)
		if job == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no job %s", req.Job)
		}
		// Next returns the first received position that is not below its argument.
		first, more := job.Received.Next(req.First)
		for checked := 0; more && checked < maxCheckedTasks; checked++ {
			task := s.Task(mapTaskID(job.ID, first))
			if task == nil || task.Job != job.ID || task.InputSpan().Count == 0 {
				return ErrorReply(api.Code_CONFLICT, "%s, but cannot be continued, because the task of input %d has expired or was dropped: "+
					"%s. Give that job a longer --keep", warning.ExistingID("job", job.ID, jobState(job)), first, warning.AnotherID)
			}
			first, more = job.Received.Next(first + task.InputSpan().Count)
		}
		list := &api.TaskList{}
		if more {
			list.Next = strconv.FormatUint(first, 10)
		}
		for _, span := range job.Received {
			list.Received = append(list.Received, &api.InputRange{First: span.First, Count: span.Count})
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	}
}

// maxGapProbes limits the positions that one call of skipGap examines, because no log entry is
// applied while the state is locked.
const maxGapProbes = 4096

// skipGap returns a view of the first task that a map still has from a position on. A gap is a
// range of inputs whose tasks the farm no longer keeps.
func skipGap(req *api.ListMapTasks) View {
	return func(s *scheduler.State) *api.Reply {
		job := s.Job(req.Job)
		if job == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no job %s", req.Job)
		}
		list := &api.TaskList{}
		for first := req.First; hasReceived(job, first); first++ {
			if first-req.First == maxGapProbes {
				list.Next = strconv.FormatUint(first, 10)
				break
			}
			// An earlier job can have had the same ID.
			if task, _ := mapTaskAt(s, job.ID, first); task != nil && task.Submitted >= job.Created {
				list.Tasks = []*api.Task{{Id: task.ID, First: first}}
				break
			}
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	}
}

// hasReceived reports whether a map has got the input at a position. An input that is still on its
// way is no gap.
func hasReceived(job *record.Job, position uint64) bool {
	if !job.KnowsInputs() { // the job has only counted its inputs
		return position < job.Inputs
	}
	next, found := job.Received.Next(position)
	return found && next == position
}
