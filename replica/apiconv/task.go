package apiconv

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/api/bulk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/internal/work/warning"
	"farm/internal/work/warning/caution"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file describes tasks for clients. Most facts are fields of record.Task. The result, the
// output and the error are in Task.Outcome, an encoded api.Outcome from the worker's report.

// Task describes a task for clients.
func Task(task *record.Task) *api.Task {
	desc := &api.Task{
		Id: task.ID, Namespace: task.Namespace, Job: task.Job, Parent: task.Parent, By: task.By, Order: task.Order,
		State: task.State.String(), Attempt: task.Attempt, Worker: task.Worker, Causes: describeCauses(task),
		Submitted: task.Submitted, Started: task.Started, Finished: task.Finished,
	}
	addOptions(desc, task)
	// Heard reports whether the client may know of a failure, and whether that answer is final.
	desc.Heard, desc.FinalAnswer = task.Heard()
	desc.Source = task.Source().String()
	desc.SentUnordered, desc.SentNothing = task.SentUnordered(), task.SentNothing
	if task.State.Final() && task.Attempt == 0 { // the task has ended before its first attempt
		desc.UnusedStart = task.NotBefore
	}
	desc.InputCount = task.Span().Count
	desc.Cpu, desc.PeakMemory = usageFigures(task.Usage)

	var outcome api.Outcome
	if err := bulk.Unmarshal(task.Outcome, &outcome); err != nil {
		desc.Error = &api.TaskError{Kind: "internal", Message: "cannot read the stored outcome"}
		return desc
	}
	// A failed task can have a result that the scheduler has refused, which clients must not see.
	// But a batch that names its failed inputs has valid results for the other inputs.
	if task.State != record.Failed || len(outcome.Failed) > 0 {
		addResults(desc, task, &outcome)
	}
	addOutput(desc, &outcome)
	desc.Error = outcome.Error
	desc.Took, desc.Slow = outcome.Took, outcome.Slow
	desc.Left = outcome.Left // the states in which a command has left the files that it names

	desc.Notice = outcome.Notice
	if path := outcome.Left.GetUnfollowed(); path != "" && desc.ReusedFrom != "" {
		desc.Notice = fmt.Sprintf("--reuse cannot follow %.200q, because the worker has another file of that name than this machine", path)
	}
	desc.Notice = warning.Join(desc.Notice, task.TimerRemark())
	addRevival(desc, task.Revival())
	if desc.Error == nil {
		desc.Error = impliedError(task)
	}
	return desc
}

// addOptions copies a task's options into its description.
func addOptions(desc *api.Task, task *record.Task) {
	desc.Queue = queueOf(task)
	if task.State == record.Queued {
		desc.NotBefore = task.NotBefore
	}
	opts := task.Options
	if opts == nil {
		return
	}
	// Before the first attempt, show the start time of the request. The scheduler can have adjusted
	// a time that had passed.
	if desc.NotBefore != 0 && opts.At != 0 && task.Attempt == 0 {
		desc.NotBefore = opts.At
	}
	desc.Kind, desc.Needs, desc.Key = opts.Work, opts.Needs, opts.Key
	desc.Files, desc.Passed = transfer.EncodeManifest(task.OutputFiles()), DescribePassed(task)
	desc.ReusedFrom = task.ReusedFrom()
	desc.Method, desc.DeploymentVersion = task.Method(), task.RanVersion()
	desc.Timer, desc.RepliesTo, desc.Reply = task.Bindings()
	desc.DuplicateSubtasks = task.DuplicateSubtasks()
	if opts.Sharing != nil { // the task shares state with others, as a transaction does
		desc.Imports = opts.ImportNames()
		desc.RerunBy, desc.Blocked = opts.Sharing.RerunBy, opts.Sharing.Blocked
	}
	if opts.Unique != nil {
		desc.Unique = opts.Unique.Key
	}
	desc.Deadline, desc.Keep = opts.Deadline, opts.Keep
	// Only dependencies that the user has named are shown. A stage of a pipeline has none.
	if len(opts.After) > 0 && !task.IsOfStage() {
		desc.After, desc.AfterWhen = opts.After, conditionNames[opts.AfterWhen]
		desc.Awaits = task.Awaits()
	}
}

// queueOf returns the queue of a task, or "" if the task needs no worker.
func queueOf(task *record.Task) string {
	switch {
	case task.Kind != record.Run:
		return ""
	case task.Options == nil || task.Options.Queue == "":
		return record.DefaultQueue
	}
	return task.Options.Queue
}

// addResults adds the value of a task, or the results of its inputs, to its description.
func addResults(desc *api.Task, task *record.Task, outcome *api.Outcome) {
	desc.Value, desc.Type = outcome.Value, outcome.Type
	desc.ValueMissing, desc.ValueShown = outcome.ValueMissing, outcome.ValueShown
	desc.Results, desc.Failed, desc.Missing = outcome.Results, outcome.Failed, outcome.Missing
	// The result of a method can also come in farm's own encoding.
	if task.Namespace != "" && task.Job == "" && len(outcome.Encoded) == 1 {
		desc.Encoded = outcome.Encoded[0]
	}
	desc.Exact = api.ExactResults(outcome, task.Job)
	desc.LargeResult = transfer.EncodeManifest(task.LargeResult)
}

// addOutput adds what a task has printed to its description, and tells of discarded files.
func addOutput(desc *api.Task, outcome *api.Outcome) {
	desc.Stdout, desc.Stderr = outcome.Stdout, outcome.Stderr
	desc.StdoutCut, desc.StderrCut = outcome.StdoutCut, outcome.StderrCut
	desc.StdoutBytes, desc.StderrBytes = outcome.StdoutBytes, outcome.StderrBytes
	desc.StdoutEnd, desc.StderrEnd = outcome.StdoutEnd, outcome.StderrEnd
	desc.Whole = outcome.Whole
	desc.Discarded = outcome.Discarded
}

// addRevival completes the description of a revived task. After a task has expired, the farm can
// recreate it from the receipt that it has left in its namespace. The revival of all other tasks is
// the zero value.
func addRevival(desc *api.Task, revival record.Revival) {
	desc.RanAt = revival.RanAt
	desc.ResultGone, desc.FilesGone = revival.LacksResult, revival.LacksFiles
	if desc.ResultGone { // lists show only the next two fields
		desc.ValueMissing = "it was too large for the receipt of the task"
		desc.StdoutCut = true
	}
}

// describeCauses returns the causes of all failed attempts. The scheduler may have cut a cause in
// the middle of a character.
func describeCauses(task *record.Task) []string {
	causes := slices.Clone(task.ReadCauses())
	for i, cause := range causes {
		causes[i] = strings.ToValidUTF8(cause, "")
	}
	return causes
}

// impliedError returns the error of a task that ended without an error from its worker.
func impliedError(task *record.Task) *api.TaskError {
	lastCause := warning.LastCause(task.Causes)
	switch {
	case task.State == record.Cancelled:
		return &api.TaskError{Kind: "cancelled", Message: "cancelled"}
	case task.State != record.Failed:
		return nil
	case task.LostTooOften():
		return &api.TaskError{Kind: "lost", Message: fmt.Sprintf("%s; the task has reached its limit of lost workers, which is %d: --fail-after-losses (FailAfterLosses) sets it", lastCause, task.Losses)}
	}
	code, detail := task.Refusal() // why the scheduler has refused the task's report or change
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
	if taskErr := schedulerError(task); taskErr != nil {
		return taskErr
	}
	return &api.TaskError{Kind: "internal", Message: lastCause}
}

// schedulerError returns the error of a task that the scheduler itself ended, for example at
// its deadline. It returns nil for other tasks.
func schedulerError(task *record.Task) *api.TaskError {
	kind, detail := task.Verdict()
	if kind == "" {
		return nil
	}
	if task.Deadline() > 0 && task.Finished >= task.Deadline() {
		detail += deadlineText(task.Deadline())
	}
	return &api.TaskError{Kind: kind, Message: detail}
}

// describeEarlierAttempts returns the output, errors and usage of a task's attempts before the
// last.
func describeEarlierAttempts(task *record.Task) (logs []*api.AttemptLog) {
	for _, attempt := range task.ReadEarlier() {
		var outcome api.Outcome
		if proto.Unmarshal(attempt.Outcome, &outcome) == nil {
			logs = append(logs, &api.AttemptLog{
				Attempt: attempt.Attempt,
				Stdout:  joinOutput(outcome.Stdout, outcome.StdoutEnd, outcome.StdoutBytes),
				Stderr:  joinOutput(outcome.Stderr, outcome.StderrEnd, outcome.StderrBytes),
				Error:   outcome.Error,
				Usage:   Usage(attempt.Usage),
			})
		}
	}
	return logs
}

// joinOutput joins the beginning and the end of an output stream, whose whole size is given. A line
// of text replaces the missing bytes between them.
func joinOutput(beginning, end []byte, total uint64) []byte {
	if kept := uint64(len(beginning) + len(end)); len(end) > 0 && total > kept {
		beginning = fmt.Appendf(beginning, "\nfarm: %d bytes are missing here\n", total-kept)
	}
	return append(beginning, end...)
}

// Work decodes the work of a task.
func Work(task *record.Task) (*api.Work, error) {
	work := &api.Work{}
	if err := mapjob.DecodeWork(task.ReadBody(), work); err != nil {
		return nil, fmt.Errorf("cannot read the work of task %s: %w", task.ID, err)
	}
	return work, nil
}

// Cautions describes the facts that speak against the retry of a task at a log time. It returns nil
// unless the task has failed or is cancelled. The task can be nil.
func Cautions(s *scheduler.State, task *record.Task, now int64) *api.Cautions {
	if task == nil || !task.State.Final() || task.State == record.Succeeded {
		return nil
	}
	codes, refusal := s.Cautions(task, now)
	cautions := &api.Cautions{Codes: codes, Refusal: strings.ToValidUTF8(refusal, "")}
	if forbidsRetry(task) {
		cautions.Codes = append(cautions.Codes, caution.NoRetry)
	}
	// For a task with a unique key, tell what has become of that key since the task ended.
	hasSucceeded, isKnown := s.KeyHasSucceeded(task)
	if !isKnown {
		return cautions
	}
	if hasSucceeded {
		cautions.KeySince = caution.KeySucceeded
	} else if holder := s.UniqueHolder(task.Options.Unique.Key); holder == "" || holder == task.ID {
		cautions.KeySince = caution.KeyUnused
	} else {
		cautions.KeySince = caution.KeyHeld
	}
	return cautions
}

// forbidsRetry reports whether a handler has failed through tasks.DoNotRetry. Workers
// report that as a permanent failure. A handler has only one other permanent failure: a result
// that exceeds its limit.
func forbidsRetry(task *record.Task) bool {
	var outcome api.Outcome
	if task.State != record.Failed || kinds.HandlerIn(task.Needs()) == "" || bulk.Unmarshal(task.Outcome, &outcome) != nil {
		return false
	}
	return outcome.Permanent && outcome.Error.GetKind() != "limit"
}

// Outcome returns the stored form of a report's outcome. It adds two fields from the report if they
// fit: a batch gets its duration (Took), by which a map tells whether its inputs are quick.
// A permanent failure gets the flag Permanent, which forbidsRetry reads.
func Outcome(report *api.Complete) ([]byte, error) {
	const addedBytes = 16 // enough for both fields
	isPermanent := report.Ending == api.Ending_PERMANENT && report.Outcome != nil
	var took int64
	if len(report.Outcome.GetResults()) > 0 || (report.LargeResult != nil && report.Done > 0) {
		took = report.Took
	}
	encoded, err := proto.Marshal(report.Outcome)
	addsFields := isPermanent || took != 0
	if err != nil || !addsFields || len(encoded)+addedBytes > record.MaxOutcome {
		return encoded, err
	}
	// Concatenated messages decode as one.
	return proto.MarshalOptions{}.MarshalAppend(encoded, &api.Outcome{Took: took, Permanent: isPermanent})
}

// Discarded returns the number of created files that the attempt of a report has discarded. More
// means that the true number can be higher.
func Discarded(report *api.Complete) record.DiscardedFiles {
	switch outcome := report.Outcome; {
	case outcome.GetDiscarded() == "": // the field names one of the discarded files
		return record.DiscardedFiles{}
	case report.Ending != api.Ending_SUCCESS: // nobody knows which files belong to the inputs with a result
		return record.DiscardedFiles{More: true}
	case outcome.DiscardedFiles == 0: // the worker has not counted the files
		return record.DiscardedFiles{Count: 1, More: true}
	default:
		return record.DiscardedFiles{Count: outcome.DiscardedFiles}
	}
}
