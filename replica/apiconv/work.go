package apiconv

import (
	"cmp"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// kindNames has the values of api.TaskWork.Kind that differ from "change", for tasks without a
// worker.
var kindNames = map[record.Kind]string{record.Drop: "remove", record.Restore: "restore", record.Fork: "fork"}

// getWork returns a view of the code and data of a task. by is the ID of the caller's token, or
// empty. The answer does not name its owner, so the view checks the token itself.
func getWork(id, by string) View {
	return func(s *scheduler.State) *api.Reply {
		t := s.Task(id)
		if t == nil {
			return Failure(api.Code_NOT_FOUND, "there is no task %s", id)
		}
		job := s.Job(t.Job)
		if by != "" {
			token, r := s.ValidToken(by)
			if r.Code == record.OK {
				r = token.CoversTask(t)
			}
			if r.Code != record.OK {
				return Failure(api.Code_DENIED, "%s", r.Detail)
			}
			if token.CoversJob(job).Code != record.OK {
				job = nil
			}
		}
		v, err := workView(t, job)
		if err != nil {
			return Failure(api.Code_INVALID, "%v", err)
		}
		hideEnvironment(v.Work, viewer(s, by), t.By, t.Options)
		if job != nil {
			v.Attached = attachedSizes(s.AttachmentsOf(t))
		} else {
			v.Attached = attachedSizes(attachedTo(t.Options))
		}
		return &api.Reply{Result: &api.Reply_Work{Work: v}}
	}
}

// workView describes the work of a task. Its job can be nil.
func workView(t *record.Task, job *record.Job) (*api.TaskWork, error) {
	if t.Kind != record.Run {
		return &api.TaskWork{Kind: cmp.Or(kindNames[t.Kind], "change")}, nil
	}
	w, err := Work(t)
	if err != nil {
		return nil, err
	}
	var spec api.JobSpec
	if job != nil && job.Created <= t.Submitted { // a later job can have the same ID
		if err := proto.Unmarshal(job.Body, &spec); err != nil {
			return nil, fmt.Errorf("cannot read job %s: %w", job.ID, err)
		}
	}
	v := &api.TaskWork{Kind: string(kindOf(t.Options).Name), Work: w, Files: map[string]uint64{}}
	switch {
	case w.Set != nil: // a worker sets a variable
		return &api.TaskWork{Kind: "change"}, nil
	case !kindOf(t.Options).Has(kinds.Code):
		spec.Files = nil // they are for the fold
	case t.FoldOf != "":
		v.Kind, w.Source, w.Call, w.Args = "fold", spec.Source, spec.FoldCall, spec.FoldArgs
	case w.Call != "":
		v.Kind, w.Source = "call", cmp.Or(w.Source, spec.Source)
	}
	for _, files := range []map[string][]byte{spec.Files, w.Files} {
		for name, content := range files {
			v.Files[name] = uint64(len(content))
		}
	}
	w.Files = nil
	if kindOf(t.Options).Has(kinds.KeptFiles) {
		w.Leftovers = cmp.Or(w.Leftovers, spec.Leftovers)
	}
	w.Inputs, w.Originals = mapjob.GivenInputs(w), nil // show the inputs as the user gave them
	return v, nil
}

// listMapTasks returns a view of consecutive tasks of a map. The ID of each task contains the
// position of its first input, so the number of its inputs leads to the next one.
func listMapTasks(q *api.ListMapTasks, by string) View {
	return func(s *scheduler.State) *api.Reply {
		job := s.Job(q.Job)
		if job == nil {
			return Failure(api.Code_NOT_FOUND, "there is no job %s", q.Job)
		}
		list, first, size := &api.TaskList{}, q.First, 0
		t, work := mapTask(s, q.Job, first)
		// A sealed job has all its tasks, so one that is missing within its inputs is gone.
		if t == nil && job.Sealed && (first < job.Inputs || first == 0 && job.Total > 0) {
			return Failure(api.Code_NOT_FOUND, "farm does not have the task of input %d: it has expired, or the job is not a map", first)
		}
		for ; t != nil && first-q.First < uint64(q.Inputs) && len(list.Tasks) < MaxListed && size < MaxListBytes; t, work = mapTask(s, q.Job, first) {
			v := &api.Task{State: t.State.String()}
			if !q.OnlyInputs {
				v = Task(t)
				v.Stdout, v.Stderr, v.StdoutEnd, v.StderrEnd = nil, nil, nil, nil
				showNamedFiles(v, s, t, work, by)
				size += len(t.Outcome) + len(v.Files.GetHashes()) + len(v.LargeResult.GetHashes())
			}
			showInputs(v, work)
			v.First = first
			list.Tasks = append(list.Tasks, v)
			first, size = first+uint64(len(work.Inputs)), size+t.BodyBytes()
		}
		if t != nil || job.Sealed && first < job.Inputs { // the next request reports a missing task
			list.Next = strconv.FormatUint(first, 10)
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	}
}

// showInputs adds the inputs of a task to its description.
func showInputs(v *api.Task, w *api.Work) {
	v.Inputs, v.First = mapInputs(w), w.First
	if len(w.Originals) > 0 { // the client has fitted the inputs to the function's parameters
		v.Inputs, v.Fitted = mapjob.GivenInputs(w), w.Inputs
	}
}

// mapTask returns the task of a map that begins with input first, or nil.
func mapTask(s *scheduler.State, job string, first uint64) (*record.Task, *api.Work) {
	t := s.Task(mapTaskID(job, first))
	if t == nil || t.Job != job {
		return nil, nil
	}
	work, err := Work(t)
	if err != nil || len(mapInputs(work)) == 0 {
		return nil, nil
	}
	work.Inputs = mapInputs(work)
	return t, work
}
