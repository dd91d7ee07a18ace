package apiconv

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/command/here"
	"farm/internal/work/group"
	"farm/internal/work/kinds"
	"farm/internal/work/nsimport"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// OperationOf turns a call of a client into an Operation, which a node runs in three steps: it
// builds the command, proposes it to the log, and reads the reply from the state. This file has the
// operations on tasks, jobs, queues and schedules. step.go, deployment.go and security.go have the
// others.

// Operation is a call that needs only the scheduler's state. It applies at most one command, and
// then reads the answer.
type Operation struct {
	// Command returns the command. now is the calendar time. An error describes a mistake in the
	// request, unless it is a *transfer.RefusedError with another code. Command is nil if the
	// operation only reads.
	Command func(s *scheduler.State, now int64) (record.Command, error)
	// Removes is set if the command removes something. The result NotFound then counts as a
	// success, because an earlier attempt of the same call may have removed it.
	Removes bool
	// Reply reads the answer, after the command was accepted.
	Reply View

	conflict string // message for a conflict, set by Command; empty: the message of the scheduler
}

// View reads the answer to a call from the state. The answer can be an error.
type View func(*scheduler.State) *api.Reply

// Change returns an operation that applies a fixed command.
func Change(cmd record.Command, reply View) *Operation {
	return &Operation{
		Command: func(*scheduler.State, int64) (record.Command, error) { return cmd, nil },
		Reply:   reply,
	}
}

// removal is like Change, for a command that removes something.
func removal(cmd record.Command, reply View) *Operation {
	operation := Change(cmd, reply)
	operation.Removes = true
	return operation
}

// emptyReply is the view of a call whose answer has no content.
func emptyReply(*scheduler.State) *api.Reply { return &api.Reply{} }

// Accepted reports whether the scheduler has accepted the command, now or at an earlier attempt.
func (o *Operation) Accepted(r record.Result) bool {
	return r.Code == record.OK || r.Code == record.Duplicate || (r.Code == record.NotFound && o.Removes)
}

// Explain adds details that the scheduler does not know to its refusal of the command.
func (o *Operation) Explain(r record.Result) record.Result {
	if r.Code == record.Conflict && o.conflict != "" {
		r.Detail = o.conflict
	}
	return r
}

// OperationOf returns the operation of a call. Nodes and package taskstest serve each call that has
// an operation. OperationOf returns nil if a call needs more than the state, for example because it
// waits for a task or reads a large value.
func OperationOf(call *api.Call) *Operation {
	switch op := call.Op.(type) {
	case *api.Call_GetTask:
		return &Operation{Reply: getTask(op.GetTask, call.By)}
	case *api.Call_ListTasks:
		return &Operation{Reply: listTasks(op.ListTasks)}
	case *api.Call_ListMessages:
		return &Operation{Reply: listMessages(op.ListMessages, call.By)}
	case *api.Call_GetWork:
		return &Operation{Reply: getWork(op.GetWork.Task, call.By)}
	case *api.Call_Cancel:
		return Change(&record.Cancel{ID: op.Cancel.Id}, ShowTask(op.Cancel.Id))
	case *api.Call_Hear:
		return hear(op.Hear)
	case *api.Call_Detach:
		return detach(op.Detach.GetId())
	case *api.Call_RetryTask:
		return Change(&record.Retry{ID: op.RetryTask.Id, Request: op.RetryTask.Request}, showRetried(op.RetryTask.Id))
	case *api.Call_DropTask:
		return removal(&record.RemoveTask{ID: op.DropTask.Id}, showTaskID(op.DropTask.Id))

	case *api.Call_OpenJob:
		return openJob(op.OpenJob)
	case *api.Call_SealJob:
		return sealJob(op.SealJob)
	case *api.Call_CancelJob:
		return Change(&record.CancelJob{ID: op.CancelJob.Id}, ShowJob(op.CancelJob.Id))
	case *api.Call_LimitJob:
		return limitJob(op.LimitJob)
	case *api.Call_ListMapTasks:
		if op.ListMapTasks.GetCheck() {
			return &Operation{Reply: checkMapTasks(op.ListMapTasks)}
		}
		if op.ListMapTasks.GetSkipGap() {
			return &Operation{Reply: skipGap(op.ListMapTasks)}
		}
		return &Operation{Reply: listMapTasks(op.ListMapTasks, call.By)}
	case *api.Call_ListFailures:
		return &Operation{Reply: listFailures(op.ListFailures)}

	case *api.Call_KeepReceipt:
		return keepReceipt(op.KeepReceipt, call.By)

	case *api.Call_StopWorker:
		return stopWorker(op.StopWorker)

	case *api.Call_Unpause:
		return Change(&record.EndPause{}, emptyReply)
	case *api.Call_SetQueue:
		return Change(setQueue(op.SetQueue), listQueues(op.SetQueue.Name))
	case *api.Call_ListQueues:
		return &Operation{Reply: listQueues(op.ListQueues.Name)}

	case *api.Call_PutSchedule:
		return putScheduleOperation(op.PutSchedule, call.By)
	case *api.Call_ChangeSchedule:
		return changeScheduleOperation(op.ChangeSchedule, call.By)
	case *api.Call_GetSchedule:
		return &Operation{Reply: showSchedule(op.GetSchedule.Name, call.By)}
	case *api.Call_ListSchedules:
		return &Operation{Reply: listSchedules(call.By)}
	}
	return stepOperation(call) // it passes other calls on to deploymentOperation and securityOperation
}

// ErrorReply returns an answer with an error.
func ErrorReply(code api.Code, format string, args ...any) *api.Reply {
	return &api.Reply{Error: &api.Error{Code: code, Message: fmt.Sprintf(format, args...)}}
}

// ---- tasks ----

func taskReply(task *api.Task) *api.Reply { return &api.Reply{Result: &api.Reply_Task{Task: task}} }

// ShowTask returns a view of a task.
func ShowTask(id string) View { return getTask(&api.GetTask{Id: id}, "") }

// showTaskID returns a view that answers with only the ID of a task.
func showTaskID(id string) View {
	return func(*scheduler.State) *api.Reply { return taskReply(&api.Task{Id: id}) }
}

// showRetried returns a view of a task whose retry was accepted. The task can be gone: if it has
// failed in a store interval, the retry removes it, because its loop will create that work again.
func showRetried(id string) View {
	return func(s *scheduler.State) *api.Reply {
		if s.Task(id) == nil {
			return taskReply(&api.Task{Id: id, State: record.Queued.String()})
		}
		return ShowTask(id)(s)
	}
}

// getTask returns a view of a task, with its options and inputs if the request asks for them.
func getTask(req *api.GetTask, by string) View {
	return func(s *scheduler.State) *api.Reply {
		task := s.Task(req.Id)
		if task == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no task %s", req.Id)
		}
		desc := Task(task)
		desc.Waiting = s.WaitsFor(task)
		desc.Alone = task.RunsAlone(s.Level)
		desc.Earlier = describeEarlierAttempts(task)
		desc.CheckpointBytes, desc.CheckpointSaved = s.CheckpointsOf(task.ID)
		if req.Options {
			desc.Options = requestOf(task.Options)
			fromRecord.Copy(desc.Options, task) // the options that are fields of the task itself
		}
		if req.Inputs && task.Kind == record.Run {
			if work, err := Work(task); err == nil {
				addInputs(desc, work)
				addNamedFiles(desc, s, task, work, by)
			}
		}
		return taskReply(desc)
	}
}

// ShowKeyHolder returns a view of the task that holds a unique key. A task can hold a key for
// longer than the farm keeps the task.
func ShowKeyHolder(id string) View {
	return func(s *scheduler.State) *api.Reply {
		if s.Task(id) == nil {
			return taskReply(&api.Task{Id: id})
		}
		return ShowTask(id)(s)
	}
}

func listTasks(req *api.ListTasks) View {
	// The pattern is parsed outside the view, because the state is locked while a view runs.
	namespaces, patternErr := group.NewFilter(req.GetNamespace())
	return func(s *scheduler.State) *api.Reply {
		if patternErr != nil {
			return ErrorReply(api.Code_INVALID, "%v", patternErr)
		}
		if req.Limit > MaxListed {
			return ErrorReply(api.Code_LIMIT, "the request asks for %d tasks, but a list can have at most %d", req.Limit, MaxListed)
		}
		list, err := collectTasks(s, req, namespaces)
		if err != nil {
			return ErrorReply(api.Code_INVALID, "%v", err)
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	}
}

// ---- jobs ----

// ExplainUnseenFolder returns a text about the workers that lately could not see the folder of a job that runs
// in its client's folder (--here), or "". The job must have its Spec.
func ExplainUnseenFolder(s *scheduler.State, job *api.Job) string {
	folder := job.Spec.GetHere()
	if folder == nil {
		return ""
	}
	return s.WhyUnseen(here.Need(job.Id, folder))
}

// ShowJob returns a view of a job.
func ShowJob(id string) View {
	return func(s *scheduler.State) *api.Reply {
		job := s.Job(id)
		if job == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no job %s", id)
		}
		desc := JobWithWork(job)
		desc.Unseen = ExplainUnseenFolder(s, desc)
		// Tell if the job's fold cannot be continued, because its total would be wrong.
		ForeseeDisturbance(s, job, desc)
		return &api.Reply{Result: &api.Reply_Job{Job: desc}}
	}
}

// openJob returns the operation that opens a job, or finds the existing job with the same ID. The
// reply is a conflict if that job has different work.
func openJob(req *api.OpenJob) *Operation {
	// The reply compares the existing job with the command, so both functions share it.
	cmd := &record.OpenJob{ID: req.Id, Fold: req.Spec.GetFoldNamespace(), Earlier: earlierJobs(req.Spec), Shape: shapeOf(req.Spec)}
	command := func(s *scheduler.State, _ int64) (record.Command, error) {
		if err := completeOpenJob(cmd, req.Spec); err != nil {
			return nil, err
		}
		if req.Spec.GetPassFiles() && s.Level < since.PassedFiles {
			return nil, fmt.Errorf("stages can pass on files only from feature level %d on: upgrade all nodes", since.PassedFiles)
		}
		cmd.PlansFold = cmd.Ordered && s.Level >= since.PlannedFolds
		return cmd, nil
	}
	view := func(s *scheduler.State) *api.Reply {
		reply := ShowJob(req.Id)(s)
		if job := s.Job(req.Id); job != nil {
			if conflict := jobConflict(job, cmd); conflict != "" {
				return ErrorReply(api.Code_CONFLICT, "%s", conflict)
			}
			reply.GetJob().KeptSettings = keptSettings(job, cmd)
		}
		return reply
	}
	return &Operation{Command: command, Reply: view}
}

// completeOpenJob checks the spec of a job, and adds it to the command that opens the job.
func completeOpenJob(cmd *record.OpenJob, spec *api.JobSpec) (err error) {
	if spec == nil {
		return errors.New("the job has no work")
	}
	if err := checkJobKind(spec); err != nil {
		return err
	}
	if cmd.Attached, err = attachmentsOf(spec.Attached); err != nil {
		return err
	}
	cmd.Work = kinds.Of(spec.Kind, spec.Handler).Stated()
	if cmd.Body, err = proto.Marshal(specToStore(spec)); err != nil {
		return fmt.Errorf("cannot encode the job: %w", err)
	}
	hasFold := cmd.Fold != ""
	cmd.Ordered = hasFold && !spec.FoldAnyOrder
	if hasFold { // the job must notice if another job changes the variables of its fold
		cmd.Guarded = true
		cmd.Variables = nsimport.Variables(spec.Source)
	}
	return nil
}

// specToStore returns the spec of a request in the form in which the job stores it.
func specToStore(spec *api.JobSpec) *api.JobSpec {
	hasFold := spec.FoldNamespace != ""
	if spec.Attached == nil && !hasFold {
		return spec
	}
	stored := proto.CloneOf(spec)
	stored.Attached = nil // the command has the manifests in a field of its own
	stored.FoldMatchesKeys = hasFold
	return stored
}

// sealJob returns the operation with which a client states that it has submitted all tasks of a
// job.
func sealJob(req *api.SealJob) *Operation {
	return Change(&record.SealJob{ID: req.Id, Total: req.Total, Inputs: req.Inputs}, ShowJob(req.Id))
}

// limitJob returns the operation that changes one setting of a job: the first of the optional
// fields that is set, or else the concurrency.
func limitJob(req *api.LimitJob) *Operation {
	command := func(s *scheduler.State, _ int64) (record.Command, error) {
		switch {
		case req.GetAttendance() != "":
			return attendJob(req)
		case req != nil && req.LeastRetries != nil:
			return &record.RaiseRetries{ID: req.Id, Retries: *req.LeastRetries}, nil
		case req != nil && req.Speculate != nil:
			return speculateJob(s, req.Id, *req.Speculate)
		case req != nil && req.StopAfter != nil:
			return &record.LimitFailures{ID: req.Id, StopAfter: *req.StopAfter}, nil
		}
		return &record.LimitJob{ID: req.GetId(), Concurrency: req.GetConcurrency()}, nil
	}
	return &Operation{Command: command, Reply: ShowJob(req.GetId())}
}

// RemoveJob returns the operation that begins the removal of a job. The removal can take several
// log entries, so the caller should reply only when State.BeingRemoved is false.
func RemoveJob(id string) *Operation {
	reply := func(*scheduler.State) *api.Reply { return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{Id: id}}} }
	return Change(&record.RemoveJob{ID: id}, reply)
}

func listFailures(req *api.ListFailures) View {
	return func(s *scheduler.State) *api.Reply {
		list := jobFailures(s, req)
		if list == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no job %s", req.Job)
		}
		return &api.Reply{Result: &api.Reply_Failures{Failures: list}}
	}
}

// ---- queues and schedules ----

func listQueues(name string) View {
	return func(s *scheduler.State) *api.Reply {
		return &api.Reply{Result: &api.Reply_Queues{Queues: &api.QueueList{Queues: Queues(s, name)}}}
	}
}

func listSchedules(by string) View {
	return func(s *scheduler.State) *api.Reply {
		list := &api.ScheduleList{Schedules: describeSchedules(s, by)}
		return &api.Reply{Result: &api.Reply_Schedules{Schedules: list}}
	}
}

func showSchedule(name, by string) View {
	return func(s *scheduler.State) *api.Reply {
		schedule := s.Schedule(name)
		if schedule == nil {
			return ErrorReply(api.Code_NOT_FOUND, "there is no schedule %s", name)
		}
		desc := describeScheduleWithToken(s, schedule)
		hideEnvironment(desc.Task.Work, readerToken(s, by), schedule.By, schedule.Task.Options)
		return &api.Reply{Result: &api.Reply_Schedule{Schedule: desc}}
	}
}

func changeScheduleOperation(req *api.ChangeSchedule, by string) *Operation {
	return &Operation{
		Command: func(s *scheduler.State, now int64) (record.Command, error) {
			return changeSchedule(req, s.Schedule(req.Name), now)
		},
		Removes: scheduleChanges[req.Change] == record.Remove,
		Reply:   changedSchedule(req, by),
	}
}

// changedSchedule returns a view of the result of a change: the task that the change submitted, the
// name of the removed schedule, or the changed schedule.
func changedSchedule(req *api.ChangeSchedule, by string) View {
	switch scheduleChanges[req.Change] {
	case record.RunNow:
		return showRun(req.Name, record.RunID(req.Name, req.Id))
	case record.Remove:
		return func(*scheduler.State) *api.Reply {
			return &api.Reply{Result: &api.Reply_Schedule{Schedule: &api.Schedule{Name: req.Name}}}
		}
	}
	return showSchedule(req.Name, by)
}

// showRun returns a view of the task that a schedule has submitted on request, or of the reason why
// there is none.
func showRun(name, taskID string) View {
	return func(s *scheduler.State) *api.Reply {
		schedule := s.Schedule(name)
		hasUniqueKey := schedule != nil && schedule.Task.Options != nil && schedule.Task.Options.Unique != nil
		if s.Task(taskID) != nil || !hasUniqueKey {
			return ShowTask(taskID)(s)
		}
		return ErrorReply(api.Code_CONFLICT, "no new task, because another task has the unique key %q", schedule.Task.Options.Unique.Key)
	}
}
