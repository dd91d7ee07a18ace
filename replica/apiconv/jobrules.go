package apiconv

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"

	"farm/internal/api"
	"farm/internal/work/names"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// showRules adds the limit of failed inputs to the description of a job, and the reason why the
// farm has stopped it.
func showRules(v *api.Job, j *record.Job) {
	v.StopAfter, v.KnowsInputs = j.Stop.After, j.Inputs > 0 && j.KnowsInputs()
	switch {
	// Begin is the state of the task that resets the variables of the fold.
	case j.Begin == record.BeginFailed:
		v.BeginFailed, v.Stopped = true, warning.FoldNotBegun(j.ID, names.BeginID(j.ID))
	case j.Stop.Reached:
		v.StoppedAt, v.Stopped = new(j.Stop.At), warning.StoppedJob(j.ID, j.Stop.At, int(j.Stop.Failed))
	}
}

// JobStopped returns the refusal of a submission for a result with JobStopped.
func JobStopped(r record.Result) *api.Error {
	return &api.Error{Code: api.Code_CONFLICT, Reason: api.Reason_JOB_STOPPED, Message: r.Detail}
}

// maxCheckedTasks is the number of tasks that one call of checkMapTasks reads.
const maxCheckedTasks = 2_000

// checkMapTasks returns a view of the inputs that a map has received. The view answers with an
// error if the task of such an input is gone.
func checkMapTasks(q *api.ListMapTasks) View {
	return func(s *scheduler.State) *api.Reply {
		j := s.Job(q.Job)
		if j == nil {
			return Failure(api.Code_NOT_FOUND, "there is no job %s", q.Job)
		}
		first, more := j.Received.Next(q.First)
		for n := 0; more && n < maxCheckedTasks; n++ {
			t := s.Task(mapTaskID(j.ID, first))
			if t == nil || t.Job != j.ID || t.InputSpan().Count == 0 {
				return Failure(api.Code_CONFLICT, "%s, but cannot be continued, because the task of input %d has expired or was dropped: "+
					"%s. Give that job a longer --keep", warning.ExistingID("job", j.ID, jobState(j)), first, warning.AnotherID)
			}
			first, more = j.Received.Next(first + t.InputSpan().Count)
		}
		list := &api.TaskList{}
		if more {
			list.Next = strconv.FormatUint(first, 10)
		}
		for _, p := range j.Received {
			list.Received = append(list.Received, &api.InputRange{First: p.First, Count: p.Count})
		}
		return &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
	}
}

// Numbers of the fields JobSpec.fold_args, Work.args and Work.first.
const (
	foldArgsField  = 700
	workArgsField  = 4
	workFirstField = 5
)

// WithFirstResult adds a position to the encoded Work of a task that folds all results of a batch:
// the position of the first input with a result. The worker names that input if the fold fails.
// from is the task of the batch, and o is its outcome.
func WithFirstResult(work []byte, from *record.Task, o *api.Outcome) []byte {
	// o.Failed is in the order of the inputs, so the loop skips the failed inputs at the start.
	index := uint32(0)
	for _, f := range o.Failed {
		if f.GetIndex() == index {
			index++
		}
	}
	work = protowire.AppendTag(slices.Clip(work), workFirstField, protowire.VarintType)
	return protowire.AppendVarint(work, from.InputSpan().First+uint64(index))
}

// FoldWork returns the encoded Work of a fold task, with the arguments of its job. It copies them
// from the job's body, because decoding that would also copy the code and the files for each task.
func FoldWork(s *scheduler.State, t *record.Task) (work []byte) {
	j := s.Job(t.Job)
	if j == nil {
		return t.ReadBody()
	}
	work = slices.Clip(t.ReadBody())
	for rest := j.Body; len(rest) > 0; {
		field, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			return t.ReadBody()
		}
		if field == foldArgsField {
			work = protowire.AppendTag(work, workArgsField, protowire.BytesType)
			work = append(work, rest[protowire.SizeTag(field):size]...)
		}
		rest = rest[size:]
	}
	return work
}
