package tasks

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/work/kinds"
	"farm/tasks/internal/job/record"
)

// This file has Info, which is what the farm reports about a submitted task, and reads it from the
// protobuf message. When the cell "6 * 7" has run, its Info has the State Succeeded and the Value
// 42. Task, in task.go, describes the work before its submission.

// State is the state of a task. Succeeded, Failed and Cancelled are final.
type State string

// The states of a task.
const (
	Queued    State = "queued"
	Running   State = "running"
	Succeeded State = "succeeded"
	Failed    State = "failed"
	Cancelled State = "cancelled"
)

// Retrying is a value for Filter.State, and never the state of a task. It selects the queued and
// running tasks of which an attempt has failed.
const Retrying State = "retrying"

// Final reports whether a task in this state has ended. Only Client.Retry changes it then.
func (s State) Final() bool { return s == Succeeded || s == Failed || s == Cancelled }

// Info describes a task. Fields without a value are zero.
type Info struct {
	ID        string
	Namespace string
	Job       string
	Kind      string // kind of work: cell, handler, program or command; empty for changes of a namespace, such as Set
	Handler   string // name of the handler that it calls; empty for a cell
	Parent    string // ID of the task that submitted it; empty if a client did
	State     State
	Attempt   int // number of the current or last attempt; the first is 1
	Worker    string
	Value     json.RawMessage   // result: the value of the last expression, as JSON
	Type      string            // Go type of Value
	Missing   string            // if the task has a result that is not in Value, the reason, for example its size
	Shown     string            // the result for people, like Variable.Shown; only the beginning of the result if Missing is set
	Results   []json.RawMessage // results of a call with Inputs, in their order; an element is nil if its input has failed, or its result has no JSON
	Failed    []*InputError     // inputs that failed, if the call failed for some of them; without InputError.Input
	Stdout    string            // output of the last attempt, after its end
	Stderr    string
	StdoutCut bool // farm has dropped the end of Stdout
	StderrCut bool
	// StdoutBytes and StderrBytes are the numbers of bytes that the attempt printed. 0: none, or
	// not known.
	StdoutBytes, StderrBytes int64
	// StdoutEnd and StderrEnd are the last bytes of a stream that is cut, if a cell, program or
	// command has failed.
	StdoutEnd, StderrEnd string
	Error                *TaskError // reason of the failure; nil in other states
	Causes               []string   // reason of each attempt that did not succeed
	// Earlier lists the attempts before the last one, the oldest first. Only Client.Get returns it.
	// farm keeps 256 KiB of their output. Attempts that were lost with their worker or postponed
	// are missing.
	Earlier   []EarlierAttempt
	Progress  *Progress // newest progress of a running attempt; nil if it has sent none
	Waiting   string    // reason why a queued task waits, or that the worker of a running one is silent or busy, in words
	Alone     bool      // the unfinished task runs alone on a worker, because workers were lost with it
	Imports   []string  // namespaces that the task uses besides its own
	RerunBy   string    // namespace that made the task run again: it woke the task, changed meanwhile, or was missing
	Blocked   bool      // the task waits in farm.Wait
	Labels    map[string]string
	Queue     string // empty for changes of a namespace, such as Set
	Key       string
	UniqueKey string
	Submitted time.Time
	Started   time.Time // start of the current or last attempt
	Finished  time.Time
	NotBefore time.Time // time before which a queued task cannot start, because of its delay or backoff
	Deadline  time.Time // time at which the task fails if it has not ended
	Keep      time.Duration
	After     []string // IDs of the tasks on which it depends
	AfterWhen When
	Awaits    []string // tasks of After that have not ended, while the task waits for them
	// Options has the ID and the options of the task, such as Timeout and Retries, but not its
	// work. NotBefore takes the place of Delay and At. Only Client.Get returns it.
	Options *Task

	By string // ID of the token whose rights the task has; empty in an open farm

	// Method is the method that the task calls, such as Account.Deposit. DeploymentVersion is the
	// version of the deployment in its current or last attempt, or 0. A farm records that from
	// feature level 8.
	Method            string
	DeploymentVersion uint64
	// Order is the position of the task among all tasks. If several calls have committed together,
	// it tells the order in which they have run.
	Order     uint64
	Timer     string // name of a named timer, see farm.Message.Named
	RepliesTo string // for a reply: the ID of its request, see farm.Message.Reply
	Reply     string // for a request: the ID of its reply

	// CheckpointBytes is the size of the task's checkpoint, or of those of all its inputs together.
	// CheckpointSaved is the time of the newest one. Only Get sets them.
	CheckpointBytes int64
	CheckpointSaved time.Time

	Usage Usage // of the last attempt, after its end
	// Slow lists the large variables that the last attempt has loaded or encoded as a whole. It has
	// at most 8 entries.
	Slow []SlowStep

	Grants       []string // as in Task
	CreatedBytes int64    // size of the created files with their names; 0 if it has kept none. See Client.SaveFiles
	ReusedFrom   string   // task that has computed its result, if that is another one. See Map.Reuse
	Discarded    string   // name of one file that it has created, and that farm has not kept; usually empty
	Notice       string   // a sentence of the worker that the user should read once for each job; usually empty
	// ChangedFile is a file that all commands of its job name, and that has changed between the
	// submission and the end of this command. The results that the job has reused can then be out
	// of date. It is usually empty.
	ChangedFile string

	// Source is the origin of the task, not its code: client, call, delayed, schedule, job, subtask,
	// message, timer, request or reply. Later versions can add sources.
	Source string
	// Heard reports that the task has failed or is cancelled, and that its client may know that. The
	// client then believes that the work did not happen, and may have repeated it.
	Heard bool
	// Cautions has the codes of the facts that speak against the retry of a failed or cancelled
	// task. Get, List and Search set it. Later versions can add codes.
	//
	//	seen          its client may have seen the failure (see Heard)
	//	unique        it has a unique key, so the work may have been submitted again
	//	early, late   a retry starts it before its start time, or after its deadline
	//	once          it was meant to run at most once
	//	no-namespace  its namespace does not exist, or was removed after the failure
	//	overtaken     a later message of the same sender has already succeeded
	//	no-retry      its handler has failed through DoNotRetry
	//	refused       farm refuses to retry it
	Cautions []string
	// RetryRefusal is the reason for the caution "refused".
	RetryRefusal string
	// KeySince belongs to the caution "unique". It tells people whether a task with the same key
	// has succeeded since the failure, and is empty for a failure below feature level 11.
	KeySince string `json:",omitempty"`
	// Duplicate reports that Client.Run or RunAsync has created no task, because this one held the
	// unique key.
	Duplicate bool
	// DuplicateSubtasks has the submissions of this task that created no task because of their
	// unique key. It maps the ID of each to the task that held the key. A farm records them from
	// feature level 5.
	DuplicateSubtasks map[string]string

	// RanAt is zero unless the task has expired, and its ID has brought it back from the receipt in
	// its namespace. It is then the time of the original success. A receipt keeps 4 KiB of value
	// and output: beyond that, ResultGone is set, and Err returns ErrNotFound. FilesGone means that
	// the task had created files, for which SaveFiles returns that error.
	RanAt      time.Time `json:",omitzero"`
	ResultGone bool      `json:",omitempty"`
	FilesGone  bool      `json:",omitempty"`

	encoded []byte // exact result of a call with encoded arguments
	exact   []byte // exact value of a cell, if its JSON lacks something

	sentUnordered bool // it has sent a message that can run before all tasks of its step have ended
	sentNothing   bool // if false, the task may have sent messages
}

// EarlierAttempt describes a failed attempt that was followed by another one.
type EarlierAttempt struct {
	Number int
	Stdout string
	Stderr string
	Error  *TaskError
	Usage  Usage
}

// Err returns the error of a failed or cancelled task, or of one with ResultGone, and nil for any
// other one.
func (i *Info) Err() error {
	switch {
	case i.ResultGone:
		return i.goneError("its value and output")
	case i.State != Failed && i.State != Cancelled:
		return nil
	case i.Error != nil:
		return i.Error
	case i.State == Cancelled:
		return &TaskError{Task: i.ID, Kind: "cancelled"}
	default:
		return &TaskError{Task: i.ID, Kind: "internal", Message: "the task failed without a reason"}
	}
}

// Decode stores the result of the task in v. It returns ErrNotFound if the task has no result, and
// ErrLimit if the Info does not contain it; then Missing has the reason.
//
// The result of a task from Method or Program.Method arrives exactly, without JSON. So does the
// result of a cell, with its unexported fields, if v has the same structure. Other types read it
// like json.Unmarshal, but the error is ErrInvalid if a field stays unfilled while a part of the
// result fills no field. Other results are JSON.
func (i *Info) Decode(v any) error {
	if len(i.encoded) > 0 {
		return i.decodeExactly(v)
	}
	return i.decodeValue(v)
}

// newInfo converts the farm's description of a task.
func newInfo(t *api.Task) *Info {
	info := &Info{
		ID: t.GetId(), Namespace: t.GetNamespace(), Job: t.GetJob(), Parent: t.GetParent(), By: t.GetBy(),
		Source: t.GetSource(), Order: t.GetOrder(), Queue: t.GetQueue(), Key: t.GetKey(), UniqueKey: t.GetUnique(),
		Handler: kinds.HandlerIn(t.GetNeeds()), Grants: grantsIn(t.GetNeeds()), Imports: t.GetImports(),
		Method: t.GetMethod(), DeploymentVersion: t.GetDeploymentVersion(),
		Timer: t.GetTimer(), RepliesTo: t.GetRepliesTo(), Reply: t.GetReply(),

		State: State(t.GetState()), Attempt: int(t.GetAttempt()), Worker: t.GetWorker(),
		Waiting: t.GetWaiting(), Alone: t.GetAlone(), Blocked: t.GetBlocked(), RerunBy: t.GetRerunBy(),
		Submitted: unixTime(t.GetSubmitted()), Started: unixTime(t.GetStarted()), Finished: unixTime(t.GetFinished()),
		CheckpointBytes: int64(t.GetCheckpointBytes()), CheckpointSaved: unixTime(t.GetCheckpointSaved()),
		Usage: Usage{CPU: time.Duration(t.GetCpu()), PeakMemory: t.GetPeakMemory()}, Slow: slowSteps(t),

		Error: newTaskError(t.GetId(), t.GetError()), Causes: t.GetCauses(), Heard: t.GetHeard(),
		Cautions: t.GetCautions().GetCodes(), RetryRefusal: t.GetCautions().GetRefusal(), KeySince: t.GetCautions().GetKeySince(),

		RanAt: unixTime(t.GetRanAt()), ResultGone: t.GetResultGone(), FilesGone: t.GetFilesGone(),
		CreatedBytes: int64(t.GetFiles().GetSize()), Discarded: t.GetDiscarded(), Notice: t.GetNotice(),
		ReusedFrom: t.GetReusedFrom(), DuplicateSubtasks: t.GetDuplicateSubtasks(),
		sentUnordered: t.GetSentUnordered(), sentNothing: t.GetSentNothing(),
	}
	info.Labels, _ = kinds.SplitCapabilities(t.GetNeeds())
	if info.Queue != "" { // changes of a namespace have no queue and no kind
		info.Kind = string(kinds.Of(t.GetKind(), info.Handler).Name)
	}
	if info.ReusedFrom == "" { // otherwise the change belongs to the earlier job
		info.ChangedFile = t.GetLeft().GetChangedCommon()
	}
	if p := t.GetProgress(); p != nil {
		info.Progress = newProgress(p)
	}
	for _, e := range t.GetEarlier() {
		info.Earlier = append(info.Earlier, EarlierAttempt{
			Number: int(e.GetAttempt()), Stdout: string(e.GetStdout()), Stderr: string(e.GetStderr()),
			Error: newTaskError(info.ID, e.GetError()), Usage: newUsage(e.GetUsage()),
		})
	}
	info.readTimes(t)
	info.readOutput(t)
	info.readResults(t)
	return info
}

// readOutput copies the standard output and standard error of a task.
func (i *Info) readOutput(t *api.Task) {
	i.Stdout, i.Stderr = string(t.GetStdout()), string(t.GetStderr())
	// With ResultGone, the farm sets StdoutCut only for lists, which do not show ResultGone.
	i.StdoutCut = t.GetStdoutCut() && !t.GetResultGone()
	i.StderrCut = t.GetStderrCut()
	i.StdoutBytes, i.StderrBytes = int64(t.GetStdoutBytes()), int64(t.GetStderrBytes())
	i.StdoutEnd = record.EndAfter(t.GetStdout(), t.GetStdoutEnd(), t.GetStdoutBytes())
	i.StderrEnd = record.EndAfter(t.GetStderr(), t.GetStderrEnd(), t.GetStderrBytes())
}

// readResults copies the value of a task, or the results and failures of its inputs.
func (i *Info) readResults(t *api.Task) {
	i.Value, i.Type, i.encoded = t.GetValue(), t.GetType(), t.GetEncoded()
	i.Missing, i.Shown = t.GetValueMissing(), string(t.GetValueShown())
	if t.GetLargeResult() != nil {
		i.Missing = fmt.Sprintf("it is too large for a list: farm task show %s prints it", i.ID)
	}
	if exact := t.GetExact(); len(exact) == 1 && len(t.GetResults()) == 0 { // the exact value of a cell
		i.takeExact(exact[0])
	}
	if len(i.Value) == 0 {
		i.Value = nil
	}
	i.Results = slices.Grow(i.Results, len(t.GetResults()))
	for _, r := range t.GetResults() {
		if len(r) == 0 {
			r = nil
		}
		i.Results = append(i.Results, r)
	}
	for _, f := range t.GetFailed() {
		i.Failed = append(i.Failed, &InputError{Task: i.ID, Position: t.GetFirst() + uint64(f.GetIndex()), Err: newTaskError(i.ID, f.GetError())})
	}
	// These inputs have succeeded, but their results have no JSON.
	for _, f := range t.GetMissing() {
		if index := int(f.GetIndex()); index < len(i.Results) {
			i.Results[index] = nil
		}
	}
}

func newTaskError(task string, e *api.TaskError) *TaskError {
	if e == nil {
		return nil
	}
	return &TaskError{Task: task, Kind: e.Kind, Message: text.Message(e), Stack: e.Stack}
}

// unixTime converts Unix nanoseconds to a time. 0 is the zero time.
func unixTime(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}
