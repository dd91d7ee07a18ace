package tasks

import (
	"cmp"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/command/argv"
	"farm/internal/work/kinds"
	"farm/tasks/internal/job/record"
)

// This file has Job, which is what the farm reports about a job, and reads it from the protobuf
// message. A task of a job can have several inputs, so some counters count tasks and others inputs.
// A job with 1,000 inputs in batches of 100 has a Total of 10, and 1,000 Inputs.

// Job describes a job.
type Job struct {
	ID         string
	State      string // open (its client still submits tasks), running, succeeded, failed or cancelled
	Total      uint64 // number of submitted tasks
	Spawned    uint64 // tasks of Total that other tasks submitted, not the job's client
	Succeeded  uint64
	Failed     uint64 // number of failed and cancelled tasks
	Folds      uint64 // number of tasks that feed results to the fold
	Folded     uint64 // tasks of Folds that have succeeded
	FoldFailed uint64 // tasks of Folds that have failed or were cancelled
	LastFold   string // ID of the newest successful task of the fold
	FirstError string // ID of the first failed or cancelled task
	Inputs     uint64 // number of inputs; 0 if an old version of farm received the tasks
	Done       uint64 // number of inputs that have a result
	Retries    uint64 // number of times that JobHandle.Retry has retried the job
	Created    time.Time
	Finished   time.Time
	By         string // ID of the token that opened the job; empty in an open farm
	// Cancelled is the number of cancelled tasks among Failed, and FoldCancelled the same for
	// FoldFailed. A farm counts them from feature level 3.
	Cancelled, FoldCancelled uint64
	// Cancelling reports that the job is cancelled, but that some of its tasks have not ended.
	Cancelling bool
	// Incomplete is empty if the job has received the end of its input. Otherwise it is a sentence
	// that says so, and how to continue the job. Such a job does not succeed.
	Incomplete string
	// CPUSeconds is the processor time of all attempts of its tasks. It can exceed the range of
	// time.Duration. PeakMemory is the greatest peak of these attempts in bytes, without those of
	// the fold. See Usage.
	CPUSeconds float64
	PeakMemory int64
	// Kind is the kind of work of its tasks, as in Info. Call is their function or handler, and
	// Command their command line with its placeholders, as a shell would read it. A job of cells
	// has Kind and Call only after Client.InspectJob and Client.Jobs. The latter shortens a long
	// Command.
	Kind, Call, Command string
	Parameters          string // for a program: the names of Call's parameters with commas, if it has several
	// KeepFiles reports whether farm keeps the files that the tasks create, either by default or
	// because Map.KeepFiles has asked for it.
	KeepFiles bool
	// ProgramBytes and SharedBytes are the sizes of the executables and of the shared files.
	ProgramBytes, SharedBytes int64
	// Concurrency is the number of its tasks that can run at the same time, or 0 for any number.
	// See Client.LimitJob.
	Concurrency int
	// Rate is the number of inputs that have lately ended in each second in which tasks of the job
	// ran.
	Rate float64
	// Only Client.InspectJob and Client.Jobs fill the next three fields. StoredBytes is the size of
	// its code and files, and of the inputs, results and files of its tasks. Equal data counts each
	// time, although farm stores it once. Running is the number of its tasks that workers have.
	StoredBytes int64
	Running     uint64
	Waiting     JobWait
	// Folder is the folder in which the commands of a map with Here run. Unseen names the workers
	// that have lately not seen it, and says why. Client.Jobs and JobHandle.Wait can lack Unseen.
	Folder, Unseen string
	Attendance     Attendance
	// StopAfter is as in Map, with 0 for no limit. Stopped is empty unless the farm has stopped the
	// job, at this limit or because its fold could not begin. It is then a sentence with the
	// reason. At the limit, StoppedAt is the position of the last failed input that counts. That
	// position can decrease until the job has ended.
	StopAfter int
	Stopped   string
	StoppedAt uint64

	// FoldNamespace and FoldCall are as in Map. Only Client.InspectJob and Client.Jobs are sure to
	// fill FoldCall.
	FoldNamespace, FoldCall string
	// Disturbed is empty unless the total of the fold is wrong, because another job has changed its
	// variables or the namespace was removed. It is then a sentence with the reason, and the job
	// does not succeed.
	Disturbed string
	// OutOfOrder reports that the job has succeeded, but that its fold has taken the results of
	// retried inputs after later ones. It is never set with Map.FoldAnyOrder.
	OutOfOrder bool

	// KeepFailedFiles is as in Map. Like KeepFiles, it is not set in the list of Client.Jobs.
	KeepFailedFiles bool
	// DiscardedFiles is the number of files that its inputs with a result have created, and that
	// farm has not kept. MoreDiscarded means that there are others whose number is unknown. A farm
	// counts them from feature level 4.
	DiscardedFiles uint64
	MoreDiscarded  bool

	// Reuse is as in Map. Reused is the number of inputs among Done that have got the result of an
	// earlier task.
	Reuse  bool
	Reused uint64

	// LeastRetries is the number of retries that each input gets at least, see Client.RaiseRetries.
	LeastRetries int

	// SecondAttempts is the number of second attempts that its slow inputs have got, see
	// Map.Speculate. SecondAttemptsWon counts those that have succeeded first. ExtraTime is the
	// time for which inputs have had two attempts, all added up.
	SecondAttempts, SecondAttemptsWon uint64
	ExtraTime                         time.Duration

	// Skipped is the number of inputs of a stage that have not run, because an earlier job lacks a
	// result. SkippedTasks is the number of tasks among Failed whose only failures are such inputs.
	Skipped, SkippedTasks uint64

	lists *jobLists
}

// Computed returns the number of inputs that have got their result by running.
func (j *Job) Computed() uint64 { return j.Done - j.Reused }

// newJob converts the farm's description of a job.
func newJob(j *api.Job) *Job {
	job := &Job{
		ID: j.GetId(), By: j.GetBy(), State: j.GetState(), Created: unixTime(j.GetCreated()), Finished: unixTime(j.GetFinished()),
		Incomplete: record.JobOf(j).Incomplete, Cancelling: j.GetCancelling(), Attendance: Attendance(j.GetAttendance()),

		Total: j.GetTotal(), Spawned: j.GetSpawned(), Succeeded: j.GetSucceeded(), Failed: j.GetFailed(),
		Cancelled: j.GetCancelled(), SkippedTasks: j.GetSkippedTasks(), FirstError: j.GetFirstError(),
		Inputs: j.GetInputs(), Done: j.GetDone(), Skipped: j.GetSkipped(), Reuse: j.GetReuses(), Reused: j.GetReused(),

		FoldNamespace: j.GetFoldNamespace(), FoldCall: j.GetSpec().GetFoldCall(), LastFold: j.GetLastFold(),
		Folds: j.GetFolds(), Folded: j.GetFolded(), FoldFailed: j.GetFoldFailed(), FoldCancelled: j.GetFoldCancelled(),
		Disturbed: j.GetDisturbed(), OutOfOrder: j.GetOutOfOrder(),

		Retries: j.GetRetries(), LeastRetries: int(j.GetLeastRetries()), Concurrency: int(j.GetConcurrency()),
		StopAfter: int(j.GetStopAfter()), Stopped: j.GetStopped(), StoppedAt: j.GetStoppedAt(),
		SecondAttempts: j.GetSecondAttempts(), SecondAttemptsWon: j.GetSecondAttemptsWon(), ExtraTime: time.Duration(j.GetExtraTime()),

		CPUSeconds: float64(j.GetCpuMicros()) / 1e6, PeakMemory: j.GetPeakMemory(), StoredBytes: int64(j.GetStoredBytes()),
		DiscardedFiles: j.GetDiscardedFiles(), MoreDiscarded: j.GetMoreDiscarded(),
		Rate: j.GetRate(), Running: j.GetRunning(), Waiting: newJobWait(j.GetWaiting()), lists: newJobLists(j),
	}
	if spec := j.GetSpec(); spec != nil {
		job.Kind = string(kinds.Of(spec.Kind, spec.Handler).Name)
		job.Call = cmp.Or(spec.Call, spec.Handler)
		job.Command = argv.Quote(spec.Argv)
		job.Parameters = strings.Join(spec.Parameters, ",")
		job.Folder, job.Unseen = spec.Here.GetFolder().GetPath(), j.GetUnseen()
		job.KeepFiles, job.KeepFailedFiles = spec.KeepsFiles(), spec.KeepFailedFiles
		job.ProgramBytes = storedProgram(spec.Attached.GetProgram()).Size()
		job.SharedBytes = int64(spec.Attached.GetShared().GetSize())
	}
	return job
}
