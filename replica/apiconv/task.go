package apiconv

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/internal/work/warning"
	"farm/internal/work/warning/caution"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Task describes a task for clients.
func Task(t *record.Task) *api.Task {
	v := &api.Task{Id: t.ID, Namespace: t.Namespace, Job: t.Job, State: t.State.String(), Attempt: t.Attempt, Worker: t.Worker,
		Submitted: t.Submitted, Started: t.Started, Finished: t.Finished, Causes: causes(t), Order: t.Order, Parent: t.Parent, By: t.By}
	showOptions(v, t)
	// Heard reports whether the client may know of a failure, and whether that answer is final.
	v.Heard, v.FinalAnswer = t.Heard()
	v.Source, v.SentUnordered, v.SentNothing = t.Source().String(), t.SentUnordered(), t.SentNothing
	if t.State.Final() && t.Attempt == 0 {
		v.UnusedStart = t.NotBefore
	}
	v.Cpu, v.PeakMemory = usageFigures(t.Usage)
	var o api.Outcome
	if err := bulk.Unmarshal(t.Outcome, &o); err != nil {
		v.Error = &api.TaskError{Kind: "internal", Message: "cannot read the stored outcome"}
		return v
	}
	// The scheduler may have refused a successful result. Then the task failed, and clients
	// must not see that result.
	// A failed batch with o.Failed still has the results of its other inputs.
	if t.State != record.Failed || len(o.Failed) > 0 {
		v.Value, v.Type, v.Results, v.Failed = o.Value, o.Type, o.Results, o.Failed
		v.ValueMissing, v.ValueShown, v.Missing = o.ValueMissing, o.ValueShown, o.Missing
		if t.Namespace != "" && t.Job == "" && len(o.Encoded) == 1 {
			v.Encoded = o.Encoded[0]
		}
		v.Exact = api.ExactResults(&o, t.Job)
		v.LargeResult = transfer.EncodeManifest(t.LargeResult)
	}
	v.Stdout, v.Stderr, v.StdoutCut, v.StderrCut = o.Stdout, o.Stderr, o.StdoutCut, o.StderrCut
	v.StdoutBytes, v.StderrBytes, v.Whole, v.Discarded = o.StdoutBytes, o.StderrBytes, o.Whole, o.Discarded
	v.StdoutEnd, v.StderrEnd = o.StdoutEnd, o.StderrEnd
	v.Slow = o.Slow
	v.Error, v.Took, v.Notice, v.Left = o.Error, o.Took, o.Notice, o.Left
	// Unfollowed names a file that the worker and the client see differently.
	if path := o.Left.GetUnfollowed(); path != "" && v.ReusedFrom != "" {
		v.Notice = fmt.Sprintf("--reuse cannot follow %.200q, because the worker has another file of that name than this machine", path)
	}
	v.Notice = warning.Join(v.Notice, t.TimerRemark())
	// A task is revived from its receipt, the record of named work, after the original has expired.
	revival := t.Revival()
	v.RanAt, v.ResultGone, v.FilesGone = revival.RanAt, revival.LacksResult, revival.LacksFiles
	if v.ResultGone { // for clients of release 0.11, and for lists
		v.ValueMissing, v.StdoutCut = "it was too large for the receipt of the task", true
	}
	if v.Error == nil {
		v.Error = impliedError(t)
	}
	return v
}

// Cautions describes the facts that speak against the retry of a task at a log time. It returns nil
// unless the task has failed or is cancelled. The task can be nil.
func Cautions(s *scheduler.State, t *record.Task, now int64) *api.Cautions {
	if t == nil || !t.State.Final() || t.State == record.Succeeded {
		return nil
	}
	codes, refusal := s.Cautions(t, now)
	c := &api.Cautions{Codes: codes, Refusal: strings.ToValidUTF8(refusal, "")}
	if forbidsRetry(t) {
		c.Codes = append(c.Codes, caution.NoRetry)
	}
	// For a task with a unique key, tell what has become of that key since the task ended.
	switch hasSucceeded, isKnown := s.KeyHasSucceeded(t); {
	case !isKnown:
	case hasSucceeded:
		c.KeySince = caution.KeySucceeded
	case slices.Contains([]string{"", t.ID}, s.UniqueHolder(t.Options.Unique.Key)):
		c.KeySince = caution.KeyUnused
	default:
		c.KeySince = caution.KeyHeld
	}
	return c
}

// forbidsRetry reports whether a handler has failed through tasks.DoNotRetry. Workers
// report that as a permanent failure. A handler has only one other permanent failure: a result
// that exceeds its limit.
func forbidsRetry(t *record.Task) bool {
	var o api.Outcome
	if t.State != record.Failed || kinds.HandlerIn(t.Needs()) == "" || bulk.Unmarshal(t.Outcome, &o) != nil {
		return false
	}
	return o.Permanent && o.Error.GetKind() != "limit"
}

// Outcome returns the stored form of a report's outcome, with two further fields if there is space.
// A batch gets its duration (Took), because a map chooses the size of its next batches by it. A
// permanent failure gets the flag Permanent, which forbidsRetry reads.
func Outcome(c *api.Complete) ([]byte, error) {
	const fieldBytes = 16 // bytes for the fields
	isPermanent, took := c.Ending == api.Ending_PERMANENT && c.Outcome != nil, int64(0)
	if len(c.Outcome.GetResults()) > 0 {
		took = c.Took
	}
	b, err := proto.Marshal(c.Outcome)
	hasFurther := isPermanent || took != 0
	if err != nil || !hasFurther || len(b)+fieldBytes > record.MaxOutcome {
		return b, err
	}
	// Concatenated messages decode as one.
	return proto.MarshalOptions{}.MarshalAppend(b, &api.Outcome{Took: took, Permanent: isPermanent})
}

// causes returns the causes of all failed attempts. The scheduler may have cut a cause in the
// middle of a character.
func causes(t *record.Task) []string {
	out := slices.Clone(t.ReadCauses())
	for i, c := range out {
		out[i] = strings.ToValidUTF8(c, "")
	}
	return out
}

// impliedError returns the error of a task that ended without an error from its worker.
func impliedError(t *record.Task) *api.TaskError {
	last := warning.LastCause(t.Causes)
	switch {
	case t.State == record.Cancelled:
		return &api.TaskError{Kind: "cancelled", Message: "cancelled"}
	case t.State != record.Failed:
		return nil
	case t.LostTooOften():
		return &api.TaskError{Kind: "lost", Message: fmt.Sprintf("%s; the task has reached its limit of lost workers, which is %d: --fail-after-losses (FailAfterLosses) sets it", last, t.Losses)}
	}
	code, detail := t.Refusal()
	switch code {
	case record.Conflict:
		return &api.TaskError{Kind: "conflict", Message: warning.WithSafeAdvice(detail)}
	case record.Denied:
		return &api.TaskError{Kind: "denied", Message: detail}
	case record.Limit:
		return &api.TaskError{Kind: "limit", Message: warning.WithSafeAdvice(detail)}
	case record.NotFound:
		return &api.TaskError{Kind: "not-found", Message: detail}
	case record.Invalid:
		return &api.TaskError{Kind: "invalid", Message: detail}
	}
	if v := schedulerError(t); v != nil {
		return v
	}
	return &api.TaskError{Kind: "internal", Message: last}
}

// schedulerError returns the error of a task that the scheduler itself ended, for example at
// its deadline. It returns nil for other tasks.
func schedulerError(t *record.Task) *api.TaskError {
	kind, detail := t.Verdict()
	switch {
	case kind == "":
		return nil
	case t.Deadline() > 0 && t.Finished >= t.Deadline():
		detail += deadlineText(t.Deadline())
	}
	return &api.TaskError{Kind: kind, Message: detail}
}

// earlier returns the output, errors and usage of a task's attempts before the last.
func earlier(t *record.Task) (out []*api.AttemptLog) {
	for _, e := range t.ReadEarlier() {
		var o api.Outcome
		if proto.Unmarshal(e.Outcome, &o) == nil {
			out = append(out, &api.AttemptLog{Attempt: e.Attempt, Stdout: withEnd(o.Stdout, o.StdoutEnd, o.StdoutBytes), Stderr: withEnd(o.Stderr, o.StderrEnd, o.StderrBytes),
				Error: o.Error, Usage: Usage(e.Usage)})
		}
	}
	return out
}

// withEnd joins the beginning and the end of an output stream, whose whole size is given. A line of
// text replaces the missing bytes between them.
func withEnd(beginning, end []byte, total uint64) []byte {
	if kept := uint64(len(beginning) + len(end)); len(end) > 0 && total > kept {
		beginning = fmt.Appendf(beginning, "\nfarm: %d bytes are missing here\n", total-kept)
	}
	return append(beginning, end...)
}

// Discarded returns the number of created files that the attempt of a report has discarded. More
// means that the true number can be higher.
func Discarded(c *api.Complete) record.DiscardedFiles {
	switch o := c.Outcome; {
	case o.GetDiscarded() == "":
		return record.DiscardedFiles{}
	case c.Ending != api.Ending_SUCCESS: // nobody knows which files belong to the inputs with a result
		return record.DiscardedFiles{More: true}
	default:
		return record.DiscardedFiles{Count: max(o.DiscardedFiles, 1), More: o.DiscardedFiles == 0}
	}
}

// queueOf returns the queue of a task, or "" if the task needs no worker.
func queueOf(t *record.Task) string {
	switch {
	case t.Kind != record.Run:
		return ""
	case t.Options == nil || t.Options.Queue == "":
		return record.DefaultQueue
	}
	return t.Options.Queue
}

// showOptions copies a task's options into its description.
func showOptions(v *api.Task, t *record.Task) {
	v.Queue = queueOf(t)
	o := t.Options
	if t.State == record.Queued {
		v.NotBefore = t.NotBefore
	}
	if o == nil {
		return
	}
	if v.NotBefore != 0 && o.At != 0 && t.Attempt == 0 { // the scheduler can adjust a start time that has passed
		v.NotBefore = o.At
	}
	v.Kind, v.Needs, v.Key = o.Work, o.Needs, o.Key
	v.Files = transfer.EncodeManifest(t.OutputFiles())
	v.ReusedFrom = t.ReusedFrom()
	v.Method, v.DeploymentVersion = t.Method(), t.RanVersion()
	v.Timer, v.RepliesTo, v.Reply = t.Bindings()
	v.DuplicateSubtasks = t.DuplicateSubtasks()
	if o.Sharing != nil {
		v.Imports, v.RerunBy, v.Blocked = o.ImportNames(), o.Sharing.RerunBy, o.Sharing.Blocked
	}
	if o.Unique != nil {
		v.Unique = o.Unique.Key
	}
	v.Deadline, v.Keep = o.Deadline, o.Keep
	if len(o.After) > 0 && !t.IsOfStage() { // the user has named no tasks for a stage
		v.After, v.AfterWhen, v.Awaits = o.After, conditionNames[o.AfterWhen], t.Awaits()
	}
}

// Job describes a job for clients.
func Job(j *record.Job) *api.Job {
	v := &api.Job{Id: j.ID, Total: j.Total, Succeeded: j.Succeeded, Failed: j.Failed, Folds: j.Folds, Folded: j.Folded,
		Cancelled: j.CancelledTasks, FoldCancelled: j.CancelledFolds, Concurrency: j.Concurrency,
		DiscardedFiles: j.Discarded.Count, MoreDiscarded: j.Discarded.More,
		FoldFailed: j.FoldFailed, LastFold: j.LastFold, FirstError: j.FirstError, Created: j.Created, Finished: j.Finished,
		Inputs: j.Inputs, Done: j.Done, Retries: j.Round, Spawned: j.Spawned, By: j.By,
		Incomplete: incomplete(j), Cancelling: j.Cancelled && j.Finished == 0, CpuMicros: int64(j.CPUMicros), PeakMemory: int64(j.PeakKiB) * resources.KiB}
	showRules(v, j)
	showChangedLimits(v, j)
	v.Resuming, v.Attendance = j.Resuming, attendances[j.Attendance]
	v.LeastRetries = j.LeastRetries
	showSpeculation(v, &j.Speculation)
	if j.Pace.Time > 0 {
		v.Rate = float64(j.Pace.Inputs) / time.Duration(j.Pace.Time).Seconds()
	}
	v.Reuses, v.Reused = j.Reuse.Asked, j.Reuse.Inputs
	showVerdict(v, j)
	showStage(v, j.Stage)
	return v
}

// JobWithWork is like Job, but adds what its tasks run unless they are cells.
func JobWithWork(j *record.Job) *api.Job {
	v, spec := jobWithSpec(j)
	v.Signature = spec.Signature
	if kinds.Of(v.Spec.GetKind(), v.Spec.GetHandler()).Name == kinds.Cell {
		v.Spec = nil
	}
	return v
}

// InspectedJob is like Job, but adds what its tasks run, and the bytes that the job itself stores.
// The index of tasks adds the rest.
func InspectedJob(j *record.Job) *api.Job {
	v, _ := jobWithSpec(j)
	v.StoredBytes = j.StoredBytes()
	return v
}

// jobWithSpec describes a job with the parts of its spec that clients get. It also returns the
// whole spec.
func jobWithSpec(j *record.Job) (*api.Job, *api.JobSpec) {
	v, spec := Job(j), &api.JobSpec{}
	if proto.Unmarshal(j.Body, spec) == nil {
		v.Spec = &api.JobSpec{Kind: spec.Kind, Call: spec.Call, Handler: spec.Handler, Argv: spec.Argv, KeepFiles: spec.KeepFiles,
			Parameters: spec.Parameters, FileAttributes: spec.FileAttributes, Attached: attachedSizes(j.Attached), Here: spec.Here,
			KeepFailedFiles: spec.KeepFailedFiles, Leftovers: spec.Leftovers, FoldCall: spec.FoldCall}
	}
	return v, spec
}

// Worker describes a worker for clients. up reports whether the worker is connected, and
// isolation describes how its child processes are confined. Only the leader knows both.
func Worker(w *record.Worker, up bool, isolation string) *api.WorkerInfo {
	state := "away"
	switch {
	case w.Drain:
		state = "draining"
	case up:
		state = "ready"
	}
	v := &api.WorkerInfo{Id: w.ID, Node: w.Node, Slots: w.Slots, Busy: uint32(w.Busy()), State: state, Assigned: uint32(w.Assigned()), Isolation: isolation, Has: w.Has}
	v.Offers, v.Booked, v.Ends = amounts(w.Offer.Amounts), amounts(w.Booked()), w.Offer.Ends
	v.LoneTask = w.LoneTask()
	if w.Silent() { // the farm waits for the worker to connect again
		v.Awaited = v.Assigned
	}
	return v
}
