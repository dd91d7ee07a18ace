package apiconv

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/work/resources"
	"farm/internal/work/warning"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file describes jobs for clients, and collects these descriptions for lists.

// Job describes a job for clients.
func Job(job *record.Job) *api.Job {
	desc := &api.Job{
		Id: job.ID, By: job.By, Created: job.Created, Finished: job.Finished,
		Incomplete: explainMissingEnd(job), Attendance: attendanceNames[job.Attendance],
		Cancelling: job.Cancelled && job.Finished == 0, Concurrency: job.Concurrency,

		// Its tasks.
		Total: job.Total, Succeeded: job.Succeeded, Failed: job.Failed, Cancelled: job.CancelledTasks,
		Spawned: job.Spawned, FirstError: job.FirstError,

		// Its inputs.
		Inputs: job.Inputs, Done: job.Done, KnowsInputs: job.Inputs > 0 && job.KnowsInputs(),
		Reuses: job.Reuse.Asked, Reused: job.Reuse.Inputs,

		// Its fold tasks.
		Folds: job.Folds, Folded: job.Folded, FoldFailed: job.FoldFailed, FoldCancelled: job.CancelledFolds,
		LastFold: job.LastFold,

		// Its retries. Job.Round counts the retries of the whole job.
		Retries: job.Round, Resuming: job.Resuming, LeastRetries: job.LeastRetries,

		// What its attempts have used and discarded.
		CpuMicros: int64(job.CPUMicros), PeakMemory: int64(job.PeakKiB) * resources.KiB,
		DiscardedFiles: job.Discarded.Count, MoreDiscarded: job.Discarded.More,
	}
	if job.Pace.Time > 0 {
		desc.Rate = float64(job.Pace.Inputs) / time.Duration(job.Pace.Time).Seconds()
	}
	addStopRules(desc, job)
	addChangedLimits(desc, job)
	addSpeculation(desc, &job.Speculation)
	addVerdict(desc, job)
	addStage(desc, job.Stage)
	return desc
}

// explainMissingEnd returns a warning if a job may not have received all its inputs, and ""
// otherwise.
func explainMissingEnd(job *record.Job) string {
	switch {
	case !job.LacksEnd():
		return ""
	case job.Cancelled:
		isCertain := job.AtCancel == record.EndMissing // early feature levels have not recorded this
		return warning.CancelledJob(job.ID, isCertain)
	}
	return warning.OpenJob(job.ID)
}

// addChangedLimits adds the limits that retries have changed to the description of a job.
func addChangedLimits(desc *api.Job, job *record.Job) {
	if limits := job.Changed; limits != (record.ChangedLimits{}) {
		desc.Changed = &api.JobLimits{Timeout: limits.Timeout, Cpus: limits.CPUs, Memory: limits.Memory}
	}
}

// addStopRules adds the limit of failed inputs to the description of a job, and the reason why the
// farm has stopped the job.
func addStopRules(desc *api.Job, job *record.Job) {
	desc.StopAfter = job.Stop.After
	switch {
	case job.Begin == record.BeginFailed: // the task that resets the variables of the fold has failed
		desc.BeginFailed = true
		desc.Stopped = warning.FoldNotBegun(job.ID, names.BeginID(job.ID))
	case job.Stop.Reached:
		desc.StoppedAt = new(job.Stop.At)
		desc.Stopped = warning.StoppedJob(job.ID, job.Stop.At, int(job.Stop.Failed))
	}
}

// JobStopped returns the error for a submission that the scheduler has refused because the farm has
// stopped its job (Result.JobStopped).
func JobStopped(r record.Result) *api.Error {
	return &api.Error{Code: api.Code_CONFLICT, Reason: api.Reason_JOB_STOPPED, Message: r.Detail}
}

// JobWithWork is like Job, but adds what the job's tasks run, unless they are cells.
func JobWithWork(job *record.Job) *api.Job {
	desc, spec := jobWithSpec(job)
	desc.Signature = spec.Signature
	if kinds.Of(desc.Spec.GetKind(), desc.Spec.GetHandler()).Name == kinds.Cell {
		desc.Spec = nil
	}
	return desc
}

// InspectedJob is like Job, but adds what the job's tasks run, and the bytes that the job itself
// stores. Package taskindex adds the bytes of the tasks.
func InspectedJob(job *record.Job) *api.Job {
	desc, _ := jobWithSpec(job)
	desc.StoredBytes = job.StoredBytes()
	return desc
}

// jobWithSpec describes a job with the fields of its spec that clients get. It also returns the
// whole spec.
func jobWithSpec(job *record.Job) (desc *api.Job, spec *api.JobSpec) {
	desc = Job(job)
	spec = &api.JobSpec{}
	if proto.Unmarshal(job.Body, spec) == nil {
		desc.Spec = &api.JobSpec{
			Kind: spec.Kind, Call: spec.Call, Handler: spec.Handler, Argv: spec.Argv, Parameters: spec.Parameters,
			FoldCall: spec.FoldCall, Here: spec.Here, Attached: describeAttachmentSizes(job.Attached),
			KeepFiles: spec.KeepFiles, KeepFailedFiles: spec.KeepFailedFiles, Leftovers: spec.Leftovers,
			FileAttributes: spec.FileAttributes, ComparedColumns: spec.ComparedColumns,
		}
		desc.GroupBy = spec.GroupBy
	}
	return desc, spec
}

// JobCollector collects the newest jobs that have a given state. Use NewJobCollector.
type JobCollector struct {
	state   string
	limit   int
	jobs    []*api.Job
	indexes map[string]int // index of each job in jobs, by ID
}

// NewJobCollector returns a collector for up to limit jobs. If state is empty, it collects jobs in
// all states.
func NewJobCollector(state string, limit int) *JobCollector {
	return &JobCollector{state: state, limit: limit, indexes: map[string]int{}}
}

// A JobCollector holds up to surplusFactor times its limit, plus surplusJobs, before it shrinks. So
// it sorts its list only rarely.
const (
	surplusFactor = 4
	surplusJobs   = 1_000
)

// Add adds jobs. If a job was added before, Add replaces it, because it has finished meanwhile.
func (js *JobCollector) Add(jobs []*record.Job) {
	for _, job := range jobs {
		desc := Job(job)
		if i, ok := js.indexes[desc.Id]; ok {
			js.jobs[i] = desc
			continue
		}
		js.indexes[desc.Id] = len(js.jobs)
		js.jobs = append(js.jobs, desc)
	}
	if len(js.jobs) > surplusFactor*js.limit+surplusJobs {
		js.shrink()
	}
}

// shrink removes the jobs in other states, sorts the rest with the newest first, and cuts the list
// at the limit.
func (js *JobCollector) shrink() {
	js.jobs = slices.DeleteFunc(js.jobs, func(job *api.Job) bool { return js.state != "" && js.state != job.State })
	slices.SortFunc(js.jobs, func(a, b *api.Job) int {
		return cmp.Or(cmp.Compare(b.Created, a.Created), cmp.Compare(a.Id, b.Id))
	})
	js.jobs = js.jobs[:min(js.limit, len(js.jobs))]
	clear(js.indexes)
	for i, job := range js.jobs {
		js.indexes[job.Id] = i
	}
}

// Newest returns the collected jobs, the newest first.
func (js *JobCollector) Newest() []*api.Job {
	js.shrink()
	return js.jobs
}

// maxListedArgv limits the bytes of a command line in a list of jobs.
const maxListedArgv = 256

// AddWork adds what the tasks of a job run, and the job's stored bytes, to a description from Job.
// The description is meant for a list, so AddWork shortens the command line. It does nothing if the
// farm no longer has that job.
func AddWork(s *scheduler.State, desc *api.Job) {
	job := s.Job(desc.Id)
	if job == nil || job.Created != desc.Created || job.By != desc.By { // a later job can have the same ID
		return
	}
	inspected := InspectedJob(job)
	desc.Spec, desc.StoredBytes, desc.GroupBy = inspected.Spec, inspected.StoredBytes, inspected.GroupBy
	if folder := desc.Spec.GetHere(); folder != nil {
		folder.Env = nil // it can be large
	}
	remaining := maxListedArgv
	for i, arg := range desc.Spec.GetArgv() {
		if len(arg) >= remaining {
			shortened := strings.ToValidUTF8(arg[:remaining], "") + "..."
			desc.Spec.Argv = append(desc.Spec.Argv[:i], shortened)
			break
		}
		remaining -= len(arg) + len(" ")
	}
}
