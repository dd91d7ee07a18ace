package apiconv

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// workerlessKindNames has the values of api.TaskWork.Kind for the tasks that need no worker. The
// kinds that it lacks are shown as "change".
var workerlessKindNames = map[record.Kind]string{record.Drop: "remove", record.Restore: "restore", record.Fork: "fork"}

// getWork returns a view of the code and data of a task. by is the ID of the caller's token, or
// empty. The answer does not name the owner of the task, so no later filter could hide it, and the
// view checks the token itself.
func getWork(id, by string) View {
	return func(s *scheduler.State) *api.Reply {
		task := s.Task(id)
		if task == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no task %s", id)
		}
		job := s.Job(task.Job)
		if by != "" {
			token, verdict := s.ValidToken(by)
			if verdict.Code == record.OK {
				verdict = token.CoversTask(task)
			}
			if verdict.Code != record.OK {
				return ErrorReply(api.Code_DENIED, "%s", verdict.Detail)
			}
			if token.CoversJob(job).Code != record.OK { // show nothing that the task inherits from its job
				job = nil
			}
		}
		desc, err := describeWork(task, job)
		if err != nil {
			return ErrorReply(api.Code_INVALID, "%v", err)
		}
		hideEnvironment(desc.Work, readerToken(s, by), task.By, task.Options)
		if job != nil {
			desc.Attached = describeAttachmentSizes(s.AttachmentsOf(task))
		} else {
			desc.Attached = describeAttachmentSizes(attachedTo(task.Options))
		}
		return &api.Reply{Result: &api.Reply_Work{Work: desc}}
	}
}

// describeWork describes the work of a task, with the code and files that it gets from its job. The
// job can be nil.
func describeWork(task *record.Task, job *record.Job) (*api.TaskWork, error) {
	if task.Kind != record.Run {
		return &api.TaskWork{Kind: cmp.Or(workerlessKindNames[task.Kind], "change")}, nil
	}
	work, err := Work(task)
	if err != nil {
		return nil, err
	}
	var spec api.JobSpec
	if job != nil && job.Created <= task.Submitted { // a later job can have the same ID
		if err := proto.Unmarshal(job.Body, &spec); err != nil {
			return nil, fmt.Errorf("cannot read job %s: %w", job.ID, err)
		}
	}
	kind := kindOf(task.Options)
	desc := &api.TaskWork{Kind: string(kind.Name), Work: work, Files: map[string]uint64{}}
	switch {
	case work.Set != nil: // a worker sets a variable
		return &api.TaskWork{Kind: "change"}, nil
	case !kind.Has(kinds.Code): // the task is no cell, so the files of its job are only for the fold
		spec.Files = nil
	case task.FoldOf != "": // a fold task, whose code is in its job
		desc.Kind = "fold"
		work.Source, work.Call, work.Args = spec.Source, spec.FoldCall, spec.FoldArgs
	case work.Call != "":
		desc.Kind = "call"
		work.Source = cmp.Or(work.Source, spec.Source)
	}
	// Clients get the sizes of the files instead of their contents.
	for _, files := range []map[string][]byte{spec.Files, work.Files} {
		for name, content := range files {
			desc.Files[name] = uint64(len(content))
		}
	}
	work.Files = nil
	if kind.Has(kinds.KeptFiles) { // the job can decide whether the created files are kept
		work.Leftovers = cmp.Or(work.Leftovers, spec.Leftovers)
	}
	work.BlockInputs = 0
	work.Inputs, work.Originals = mapjob.GivenInputs(work), nil // show the inputs as the user gave them
	return desc, nil
}
