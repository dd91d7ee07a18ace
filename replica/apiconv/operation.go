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

// Operation is a call that needs only the scheduler's state. It applies at most one command, and
// then reads the answer.
type Operation struct {
	// Command returns the command. now is the calendar time. An error describes a mistake in the
	// request, unless it is a *transfer.RefusedError with another code. Command is nil if the
	// operation only reads.
	Command func(s *scheduler.State, now int64) (record.Command, error)
	// Removes reports whether the command removes something. If that does not exist, an earlier
	// attempt of the same call has removed it.
	Removes bool
	Reply   View

	conflict string // message for a conflict, set by Command; empty: the message of the scheduler
}

// View reads the answer to a call from the state. The answer can be an error.
type View func(*scheduler.State) *api.Reply

// Change returns an operation that applies a command.
func Change(c record.Command, reply View) *Operation {
	return &Operation{Reply: reply, Command: func(*scheduler.State, int64) (record.Command, error) { return c, nil }}
}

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
// a case here. OperationOf returns nil if a call needs more than the state, for example because it
// waits for a task or reads a large value.
func OperationOf(c *api.Call) *Operation {
	switch op := c.Op.(type) {
	case *api.Call_GetTask:
		return &Operation{Reply: getTask(op.GetTask, c.By)}
	case *api.Call_ListTasks:
		return &Operation{Reply: listTasks(op.ListTasks)}
	case *api.Call_ListMessages:
		return &Operation{Reply: listMessages(op.ListMessages, c.By)}
	case *api.Call_GetWork:
		return &Operation{Reply: getWork(op.GetWork.Task, c.By)}
	case *api.Call_Cancel:
		return Change(&record.Cancel{ID: op.Cancel.Id}, ShowTask(op.Cancel.Id))
	case *api.Call_Hear:
		return hear(op.Hear)
	case *api.Call_Detach:
		return detach(op.Detach.GetId())
	case *api.Call_RetryTask:
		return Change(&record.Retry{ID: op.RetryTask.Id, Request: op.RetryTask.Request}, showRetried(op.RetryTask.Id))
	case *api.Call_DropTask:
		o := Change(&record.RemoveTask{ID: op.DropTask.Id}, func(*scheduler.State) *api.Reply { return taskReply(&api.Task{Id: op.DropTask.Id}) })
		o.Removes = true
		return o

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
		return &Operation{Reply: listMapTasks(op.ListMapTasks, c.By)}
	case *api.Call_ListFailures:
		return &Operation{Reply: listFailures(op.ListFailures)}

	case *api.Call_KeepReceipt:
		return keepReceipt(op.KeepReceipt, c.By)

	case *api.Call_StopWorker:
		return stopWorker(op.StopWorker)

	case *api.Call_Unpause:
		return unpause()
	case *api.Call_SetQueue:
		return Change(setQueue(op.SetQueue), listQueues(op.SetQueue.Name))
	case *api.Call_ListQueues:
		return &Operation{Reply: listQueues(op.ListQueues.Name)}

	case *api.Call_PutSchedule:
		return putScheduleOperation(op.PutSchedule, c.By)
	case *api.Call_ChangeSchedule:
		q := op.ChangeSchedule
		return &Operation{Reply: changedSchedule(q, c.By), Removes: changes[q.Change] == record.Remove, Command: func(s *scheduler.State, now int64) (record.Command, error) {
			return changeSchedule(q, s.Schedule(q.Name), now)
		}}
	case *api.Call_GetSchedule:
		return &Operation{Reply: showSchedule(op.GetSchedule.Name, c.By)}
	case *api.Call_ListSchedules:
		return &Operation{Reply: func(s *scheduler.State) *api.Reply {
			return &api.Reply{Result: &api.Reply_Schedules{Schedules: &api.ScheduleList{Schedules: schedules(s, c.By)}}}
		}}
	}
	return stepOperation(c)
}

// Failure returns an answer with an error.
func Failure(code api.Code, format string, args ...any) *api.Reply {
	return &api.Reply{Error: &api.Error{Code: code, Message: fmt.Sprintf(format, args...)}}
}

// ---- tasks ----

func taskReply(t *api.Task) *api.Reply { return &api.Reply{Result: &api.Reply_Task{Task: t}} }

// ShowTask returns a view of a task.
func ShowTask(id string) View { return getTask(&api.GetTask{Id: id}, "") }

// showRetried returns a view of a task whose retry was accepted. The retry of a task that has
// failed in a store interval removes it, because its loop will create that work again.
func showRetried(id string) View {
	return func(s *scheduler.State) *api.Reply {
		if s.Task(id) == nil {
			return taskReply(&api.Task{Id: id, State: record.Queued.String()})
		}
		return ShowTask(id)(s)
	}
}

func getTask(q *api.GetTask, by string) View {
	return func(s *scheduler.State) *api.Reply {
		t := s.Task(q.Id)
		if t == nil {
			return Failure(api.Code_NOT_FOUND, "there is no task %s", q.Id)
		}
		v := Task(t)
		v.Waiting, v.Alone, v.Earlier = s.WaitsFor(t), t.RunsAlone(s.Level), earlier(t)
		v.CheckpointBytes, v.CheckpointSaved = s.CheckpointsOf(t.ID)
		if q.Options {
			v.Options = requestOf(t.Options)
			fromRecord.Copy(v.Options, t)
		}
		if q.Inputs && t.Kind == record.Run {
			if work, err := Work(t); err == nil {
				showInputs(v, work)
				showNamedFiles(v, s, t, work, by)
			}
		}
		return taskReply(v)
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

func listTasks(q *api.ListTasks) View {
	namespaces, invalid := group.NewFilter(q.GetNamespace()) // before the view, which locks the state
	return func(s *scheduler.State) *api.Reply {
		if invalid != nil {
			return Failure(api.Code_INVALID, "%v", invalid)
		}
		if q.Limit > MaxListed {
			return Failure(api.Code_LIMIT, "the request asks for %d tasks, but a list can have at most %d", q.Limit, MaxListed)
		}
		list, err := tasks(s, q, namespaces)
		if err != nil {
			return Failure(api.Code_INVALID, "%v", err)
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	}
}

// ---- jobs ----

// Unseen returns a text about the workers that lately could not see the folder of a job that runs
// in its client's folder (--here), or "". The job must have its Spec.
func Unseen(s *scheduler.State, j *api.Job) string {
	h := j.Spec.GetHere()
	if h == nil {
		return ""
	}
	return s.WhyUnseen(here.Need(j.Id, h))
}

// ShowJob returns a view of a job.
func ShowJob(id string) View {
	return func(s *scheduler.State) *api.Reply {
		j := s.Job(id)
		if j == nil {
			return Failure(api.Code_NOT_FOUND, "there is no job %s", id)
		}
		v := JobWithWork(j)
		v.Unseen = Unseen(s, v)
		// Tell if the job's fold cannot be continued, because its total would be wrong.
		ForeseeDisturbance(s, j, v)
		return &api.Reply{Result: &api.Reply_Job{Job: v}}
	}
}

func openJob(q *api.OpenJob) *Operation {
	c := &record.OpenJob{ID: q.Id, Fold: q.Spec.GetFoldNamespace(), Earlier: earlierJobs(q.Spec)}
	command := func(s *scheduler.State, _ int64) (record.Command, error) {
		if q.Spec == nil {
			return nil, errors.New("the job has no work")
		}
		err := checkJobKind(q.Spec)
		if err != nil {
			return nil, err
		}
		if c.Attached, err = attachmentsOf(q.Spec.Attached); err != nil {
			return nil, err
		}
		spec := q.Spec
		c.Work = kinds.Of(spec.Kind, spec.Handler).Stated()
		// Below that feature level, the farm keeps files only on request.
		lacksDefault := spec.Leftovers == api.Leftovers_LEFTOVERS_KEEP && s.Level < since.DefaultFiles
		if spec.Attached != nil || c.Fold != "" || lacksDefault {
			spec = proto.CloneOf(spec)
			spec.Attached = nil // the state has the manifests only once
			// A job of release 0.11 lacks this flag, so its fold keeps its old way of matching
			// keys.
			spec.FoldMatchesKeys = c.Fold != ""
		}
		if lacksDefault { // the job must not claim to keep files
			spec.Leftovers = api.LeftoversOf(spec.Kind, false)
		}
		if c.Body, err = proto.Marshal(spec); err != nil {
			return nil, fmt.Errorf("cannot encode the job: %w", err)
		}
		c.Ordered = c.Fold != "" && !q.Spec.FoldAnyOrder
		if c.Fold != "" {
			c.Guarded, c.Variables = true, nsimport.Variables(spec.Source)
		}
		return c, nil
	}
	return &Operation{Command: command, Reply: func(s *scheduler.State) *api.Reply {
		reply := ShowJob(q.Id)(s)
		if j := s.Job(q.Id); j != nil {
			if other := otherJob(j, c); other != "" {
				return Failure(api.Code_CONFLICT, "%s", other)
			}
			reply.GetJob().KeptSettings = keptSettings(j, c)
		}
		return reply
	}}
}

func sealJob(q *api.SealJob) *Operation {
	return Change(&record.SealJob{ID: q.Id, Total: q.Total, Inputs: q.Inputs}, ShowJob(q.Id))
}

func limitJob(q *api.LimitJob) *Operation {
	return &Operation{Reply: ShowJob(q.GetId()), Command: func(s *scheduler.State, _ int64) (record.Command, error) {
		if q.GetAttendance() != "" {
			return attendJob(q)
		}
		if q != nil && q.LeastRetries != nil {
			return &record.RaiseRetries{ID: q.Id, Retries: *q.LeastRetries}, nil
		}
		if q != nil && q.Speculate != nil {
			return speculateJob(s, q.Id, *q.Speculate)
		}
		if q != nil && q.StopAfter != nil {
			return &record.LimitFailures{ID: q.Id, StopAfter: *q.StopAfter}, nil
		}
		return &record.LimitJob{ID: q.GetId(), Concurrency: q.GetConcurrency()}, nil
	}}
}

// RemoveJob returns the operation that begins the removal of a job. Its reply is due when
// State.BeingRemoved is false.
func RemoveJob(id string) *Operation {
	reply := func(*scheduler.State) *api.Reply { return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{Id: id}}} }
	return Change(&record.RemoveJob{ID: id}, reply)
}

func listFailures(q *api.ListFailures) View {
	return func(s *scheduler.State) *api.Reply {
		list := jobFailures(s, q)
		if list == nil {
			return Failure(api.Code_NOT_FOUND, "there is no job %s", q.Job)
		}
		return &api.Reply{Result: &api.Reply_Failures{Failures: list}}
	}
}

// ---- queues and schedules ----

func unpause() *Operation {
	return Change(&record.EndPause{}, func(*scheduler.State) *api.Reply { return &api.Reply{} })
}

func listQueues(name string) View {
	return func(s *scheduler.State) *api.Reply {
		return &api.Reply{Result: &api.Reply_Queues{Queues: &api.QueueList{Queues: Queues(s, name)}}}
	}
}

func showSchedule(name, by string) View {
	return func(s *scheduler.State) *api.Reply {
		x := s.Schedule(name)
		if x == nil {
			return Failure(api.Code_NOT_FOUND, "there is no schedule %s", name)
		}
		v := ownedSchedule(s, x)
		hideEnvironment(v.Task.Work, viewer(s, by), x.By, x.Task.Options)
		return &api.Reply{Result: &api.Reply_Schedule{Schedule: v}}
	}
}

// changedSchedule returns a view of the result of a change: the task that the change submitted, the
// name of the removed schedule, or the changed schedule.
func changedSchedule(q *api.ChangeSchedule, by string) View {
	switch changes[q.Change] {
	case record.RunNow:
		return showRun(q.Name, record.RunID(q.Name, q.Id))
	case record.Remove:
		return func(*scheduler.State) *api.Reply {
			return &api.Reply{Result: &api.Reply_Schedule{Schedule: &api.Schedule{Name: q.Name}}}
		}
	}
	return showSchedule(q.Name, by)
}

// showRun returns a view of the task that a schedule has submitted on request, or of the reason why
// there is none.
func showRun(name, id string) View {
	return func(s *scheduler.State) *api.Reply {
		x := s.Schedule(name)
		if s.Task(id) != nil || x == nil || x.Task.Options == nil || x.Task.Options.Unique == nil {
			return ShowTask(id)(s)
		}
		return Failure(api.Code_CONFLICT, "no new task, because another task has the unique key %q", x.Task.Options.Unique.Key)
	}
}
