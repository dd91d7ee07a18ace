package tasks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/base/text/plainjson"
	"farm/internal/command/argv"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
	"farm/tasks/internal/job/record"
	"farm/tasks/internal/payload"
)

// This file has the main descriptions of the package, with their conversions from and to protobuf
// messages: a Task to submit, the Info about a submitted task, a Job, and the Status of the farm.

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

// Task describes a task to submit. It executes a cell (Source), calls a function for many inputs
// (Call and Inputs), calls a handler (Handler and Input), runs a compiled program (Program), or
// runs a command (Command). All other fields are optional.
type Task struct {
	// ID makes a submission repeatable: submitting the ID of an existing task returns that task. In
	// a namespace without a deployment, a task that has succeeded keeps its ID for as long as its
	// effect stays there. Empty: NewID.
	ID string
	// Namespace in which the task runs. Empty: a private namespace, which exists only for this
	// task.
	Namespace string
	// Source is a cell. With Call, it is a program that declares the function; it may be empty if
	// the job or the namespace declares it.
	Source string
	// Call is the name of a function. farm calls it once for each of Inputs, or once without an
	// argument if there are none. With a Namespace and without Source, a name such as
	// "Account.Deposit" calls that method of the namespace's deployment. Its one input is an array
	// if it has several parameters. See also Method.
	Call   string
	Inputs []json.RawMessage
	// Engine executes the code: "vm", farm's virtual machine, or "yaegi", an interpreter. Empty:
	// the engine of the namespace, or "vm" if that is new or private. A namespace keeps the engine
	// of its first cell, and a task with another one fails. "ssa" is another name for "vm", and the
	// one that farm returns. With [Connect], FARM_ENGINE chooses for a new or private namespace.
	Engine string
	// Handler is the name of a compiled function of a worker, instead of Source. See Declare. Input
	// is its input: JSON of at most MaxInput bytes. Such a task has no namespace.
	Handler string
	Input   json.RawMessage
	// Program is a compiled Go package, instead of Source. See Client.Build. With Call, the task
	// calls that function of the package. Otherwise it runs the function main, with Argv as its
	// arguments. With a Namespace, Call names a method: see Program.Method.
	Program *Program
	Argv    []string
	// Command is the name of an executable and its arguments, instead of Source. If the name is a
	// relative path, such as ./simulate, that file travels with the task. Env has further
	// environment variables. The result is the standard output: see CommandOutput.
	Command []string
	Env     map[string]string
	// With Shell or Bash, Command is a script for /bin/sh or bash, whose programs with relative
	// paths travel too. Bash stops at the first command or stage of a pipe that fails; docs/run.md
	// has the rules.
	Shell, Bash bool
	// A Command does not start if its script reads a variable that this process has, and the run
	// lacks. IgnoreExported turns that off, for a server that submits the commands of other people.
	IgnoreExported bool
	// Shared names files and folders of this machine that a program or command finds in its private
	// folder, beside Files. Each key is a relative path there, and its value is the path here. The
	// limit for all together is 16 GiB; see MaxBundle. A folder travels without .farm, and without
	// the .git at its top.
	Shared map[string]string
	// The files that a program or command creates in its folder are a part of the result, unless
	// the task has several Inputs. See Client.SaveFiles. By default, all such files share half of
	// the farm's space for files. KeepFiles lets the task use the whole space, and refuses several
	// Inputs. Otherwise DiscardFiles discards the files.
	KeepFiles, DiscardFiles bool
	// KeepFailedFiles is KeepFiles, but a task that fails also keeps the files of its last attempt,
	// which can be incomplete.
	KeepFailedFiles bool
	// Grants are what a program or command needs outside its folder: "network", "read:NAME" or
	// "write:NAME". The task waits while no worker's operator has granted all of them.
	Grants []string
	// Args are named texts that the code can read.
	Args map[string]string
	// Files are files that the code can read by name, with farm.ReadFile. The limit is MaxFiles
	// bytes together. For a program or command they are like Shared.
	Files map[string][]byte
	// Timeout is the longest time of one attempt. 0: the worker's default, which is 10 minutes.
	Timeout time.Duration
	// Retries is the number of further attempts after a failed one. An attempt that was lost with
	// its worker does not count.
	Retries int
	// FailAfterLosses is the number of lost workers that fails the task, with the kind "lost".
	// 0: 6. With 1, farm never repeats the task after a loss, even if it may not have begun. With
	// NeverFail, any number of workers can be lost.
	FailAfterLosses int
	// Priority decides which task starts first: the one with the highest number. Tasks of one
	// namespace ignore it and run in the order of their submission.
	Priority int
	// Backoff is the wait before the first retry. It doubles with each further retry, up to
	// BackoffMax. farm shortens each wait by a random part of up to a quarter. 0: DefaultBackoff;
	// negative: no wait. While a task of a namespace waits, the later tasks of that namespace wait
	// too. An attempt that was lost with its worker is repeated at once.
	Backoff time.Duration
	// BackoffMax is the longest wait. 0: DefaultBackoffMax (5 minutes), or 16 times Backoff if that
	// is longer.
	BackoffMax time.Duration
	// Delay is the time that must pass before the task can start.
	Delay time.Duration
	// Queue is the queue of the task. Empty: DefaultQueue.
	Queue string
	// WaitForRoom lets the submission wait while its queue, its namespace or the farm's memory is
	// full, until the context ends. Without it, the submission fails with ErrLimit. Waiting
	// submissions for a full queue, or for the same backlog in memory, continue in the order of
	// their arrival. WaitForRoom has no effect on tasks that a schedule or another task submits.
	WaitForRoom bool
	// Key names the tasks of a queue that belong together, for example the tasks of a customer. It
	// has at most 256 bytes. A queue can have limits for each key. Among tasks of equal priority,
	// the key with the fewest running attempts starts the next one, so that a key with many tasks
	// does not delay the others.
	Key string
	// Unique holds a unique key, so that no second task with this key is created. Tasks of a job
	// cannot have one.
	Unique Unique
	// At is the time before which the task cannot start. Use either At or Delay.
	At time.Time
	// Deadline is the time by which the task must have ended. At that time farm stops it, and it
	// fails with the kind "expired". Within sets the deadline relative to the submission.
	Deadline time.Time
	Within   time.Duration
	// After lists the IDs of up to 100 existing tasks that must end before this one starts.
	// AfterWhen is the condition on them; empty: AllSucceeded. Until then the task is queued, and
	// delays no other task, not even in its namespace.
	After     []string
	AfterWhen When
	// Keep is how long farm keeps the task after its end: 1 second to 90 days. 0: 7 days.
	Keep time.Duration
	// Labels are labels that a worker must have to execute the task. The task waits while no worker
	// has all of them.
	Labels map[string]string
	// CPUs, Memory in bytes, and counted Resources such as {"gpu": 2} are what each attempt needs.
	// The task waits until a worker has that much free.
	CPUs      int
	Memory    int64
	Resources map[string]int
	// Duration is how long an attempt is expected to take, with Inputs for each of them. A worker
	// that ends sooner does not get the task. It must not exceed Timeout. If Timeout is 0 and
	// Duration is more than 5 minutes, the timeout is twice the Duration, except for a command.
	Duration time.Duration
	// Job is the ID of the task's job, and First the position of its first input in that job. See
	// OpenJob.
	Job   string
	First uint64

	shared    *api.Manifest // in the Task of a ScheduleInfo: the shared files that the farm has
	arguments *arguments    // in the result of Method and Program.Method
	invalid   error         // in the result of Handler.Task: the reason why it has no valid input
}

// MaxFiles is the greatest size of all files of a task or job together, in bytes.
const MaxFiles = check.MaxFiles

// MaxInput is the greatest size of a handler's input, in bytes of JSON. An escaped character counts
// with its own size.
const MaxInput = 768 << 10

// kind returns the kind of work of the task.
func (t *Task) kind() *kinds.Kind {
	if t.callsDeployment() {
		return kinds.Of(string(kinds.Program), "")
	}
	return kindOf(t.Handler, t.Program, t.Command)
}

// kindOf returns the kind of work of a task or map with these fields.
func kindOf(handler string, program *Program, command []string) *kinds.Kind {
	switch {
	case program != nil:
		return kinds.Of(string(kinds.Program), "")
	case len(command) > 0:
		return kinds.Of(string(kinds.Command), "")
	}
	return kinds.Of("", handler)
}

// parts returns the set of things that the task has, such as code or a namespace. Each kind of work
// allows only some of them.
func (t *Task) parts(kind *kinds.Kind) kinds.Parts {
	files := kinds.Files
	if kind.Has(kinds.Bundles) { // the files of a program or command travel as bundles
		files = kinds.Bundles
	}
	return kinds.Code.If(t.Source != "") |
		kinds.Function.If(t.Call != "") |
		kinds.Namespace.If(t.Namespace != "") |
		files.If(len(t.Files) > 0) |
		kinds.Batch.If(len(t.Inputs) > 0) |
		kinds.HandlerName.If(t.Handler != "") |
		kinds.Input.If(t.Input != nil) |
		kinds.Executables.If(kind.Name == kinds.Program) |
		kinds.Argv.If(len(t.Argv)+len(t.Command) > 0 || t.Shell || t.Bash) |
		kinds.Env.If(len(t.Env) > 0) |
		kinds.Bundles.If(len(t.Shared) > 0) |
		kinds.KeptFiles.If(t.KeepFiles || t.KeepFailedFiles) |
		kinds.Grants.If(len(t.Grants) > 0)
}

// checkWork returns an error if the parts of the task do not suit its kind of work.
func (t *Task) checkWork(kind *kinds.Kind) error {
	err := kind.Check(t.parts(kind))
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	case len(t.Input) > MaxInput && plainjson.Size(t.Input) > MaxInput:
		return fmt.Errorf("%w: the input has %d bytes, the limit is %d", ErrLimit, plainjson.Size(t.Input), MaxInput)
	case t.arguments != nil && kind.Name != kinds.Program:
		return fmt.Errorf("%w: the call of a method has a name such as Account.Deposit, and no Source, Handler or Command", ErrInvalid)
	case t.Input != nil && !json.Valid(t.Input):
		return fmt.Errorf("%w: the input of the handler is not valid JSON", ErrInvalid)
	}
	return nil
}

// request returns the submission of the task, without its attachments. It gives the task an ID if
// it has none. With wait, the farm answers when the task has ended.
func (t *Task) request(wait bool) (*api.Submit, error) {
	if t.invalid != nil {
		return nil, t.invalid
	}
	if t.ID == "" {
		t.ID = NewID()
	}
	kind := t.kind()
	// The limit does not apply to the files of a program or command.
	if err := check.CellFiles(t.Files); err != nil && !kind.Has(kinds.Bundles) {
		return nil, err
	}
	if err := t.checkWork(kind); err != nil {
		return nil, err
	}
	inputs := make([][]byte, len(t.Inputs))
	for i, in := range t.Inputs {
		inputs[i] = in
	}
	msg := &api.Submit{Id: t.ID, Namespace: t.Namespace, Job: t.Job, Wait: wait,
		Work: &api.Work{Source: t.Source, Call: t.Call, Inputs: inputs, Args: t.Args, Files: t.Files, First: t.First, Handler: t.Handler, Input: t.Input, Engine: wireEngine(t.Engine)}}
	var options taskopts.Values
	valuesFromTask.Copy(&options, t)
	if err := options.FillRequest(msg); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	// A command has no default timeout that a long Duration would have to raise.
	if kind.Name == kinds.Command {
		msg.Timeout = int64(t.Timeout)
	}
	if t.WaitForRoom {
		msg.RoomWait = int64(conn.RoomRound)
	}
	if kind.Has(kinds.Bundles) { // a program or command
		if err := t.addProcess(msg, kind); err != nil {
			return nil, err
		}
	}
	return msg, nil
}

// NeverFail is the value of Task.FailAfterLosses with which no number of lost workers fails a task.
const NeverFail = taskopts.NeverFail

// Several structs have a field for each option in taskopts.Table. These copiers copy those fields
// between them.
var (
	valuesFromTask = taskopts.NewCopier[taskopts.Values, Task]()
	taskFromValues = taskopts.NewCopier[Task, taskopts.Values]()
	taskFromMap    = taskopts.NewCopier[Task, Map]()
	valuesFromMap  = taskopts.NewCopier[taskopts.Values, Map]()
	taskFromInfo   = taskopts.NewCopier[Task, Info]()
)

// readOptions sets the options of t to those of a request.
func (t *Task) readOptions(s *api.Submit) {
	o := taskopts.FromRequest(s)
	taskFromValues.Copy(t, &o)
}

// optionsOf returns the value of Info.Options.
func optionsOf(i *Info, s *api.Submit) *Task {
	t := &Task{ID: i.ID}
	t.readOptions(s)
	taskFromInfo.Copy(t, i)
	t.Unique.Key, t.Grants = i.UniqueKey, i.Grants
	return t
}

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
	Results   []json.RawMessage // results of a call with Inputs, in their order; nil if an input has failed, or its result has no JSON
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
	// Order is the position of the task among all tasks. It tells the order in which the calls of
	// one commit have run.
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
	// With ResultGone, the farm sets StdoutCut only for clients that do not know ResultGone.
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
	// Command their command line with its placeholders, as a shell would read it. KeepFiles is also
	// true by default. ProgramBytes and SharedBytes are the sizes of the executables and the shared
	// files. A job of cells has Kind and Call only after Client.InspectJob and Client.Jobs. The
	// latter shortens a long Command.
	Kind, Call, Command       string
	Parameters                string // for a program: the names of Call's parameters with commas, if it has several
	KeepFiles                 bool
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
	// result. SkippedTasks is the number of tasks among Failed in which no input has failed by
	// itself.
	Skipped, SkippedTasks uint64

	lists *jobLists
}

// Computed returns the number of inputs that have got their result by running.
func (j *Job) Computed() uint64 { return j.Done - j.Reused }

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

// Status describes the cluster.
type Status struct {
	Leader  string // ID of the leader; empty if there is none
	Term    uint64
	Nodes   []NodeStatus
	Workers []WorkerStatus
	Tasks   TaskCounts
	Queues  []*Queue // queues as in Client.Queues
	// Level is the feature level of the farm. It rises automatically when every node runs a version
	// of farm that supports a higher one. It never falls, so older versions can then no longer run
	// as nodes.
	Level int
	// HeldBackBy lists the IDs of the nodes that prevent a higher level: each runs an older version
	// of farm, or does not answer.
	HeldBackBy []string
	// Full is the reason why the farm accepts no new work, usually nodes with full disks. It is
	// empty while the farm accepts work.
	Full string
	// RestoredFrom is the time of the backup from which the farm was created; zero for other farms.
	RestoredFrom time.Time
	// Time is the present time of the farm's calendar; zero if no node has stated it.
	Time time.Time

	Security Security
	// Problems has only the problems of the nodes, unless the leader has looked for problems too.
	// Examined reports whether it has.
	Problems []Problem
	Examined bool
	// FileRoom is the number of bytes of programs and files that the farm can still store.
	FileRoom int64
	// Retention tells how long finished tasks really stay.
	Retention *Retention
}

// NodeStatus describes one node.
type NodeStatus struct {
	ID        string
	Raft, API string // addresses, HOST:PORT
	PID       int
	Role      string // leader, follower, candidate or unknown
	Voter     bool
	Applied   uint64 // index of the last log entry that the node has applied
	Hash      string // hash of the node's state at Applied
	Reachable bool
	Version   string
	// Refused is the number of outdated reports that the node has refused since its start. They
	// come from workers that the farm had considered lost while they were still working.
	Refused uint64
	// Withdrawn is the number of outdated attempts that such workers still had when they returned
	// to this node.
	Withdrawn  uint64
	Goroutines int
	Level      int // highest feature level that the node supports; 0 if it is not reachable
	// ClockAhead is how far the node's clock is ahead of the farm's calendar time; negative if it
	// is behind. Differences below a second count as 0.
	ClockAhead time.Duration
	// SinceRestart is the time for which the node has run. It is 0 if the node has started only
	// once.
	SinceRestart time.Duration
}

// WorkerStatus describes one worker.
type WorkerStatus struct {
	ID, Node    string
	Slots, Busy int
	State       string // ready, draining or away
	Assigned    int    // number of attempts that it has, running or waiting for a slot
	// Isolation describes how well the worker confines its child processes: "full", or the missing
	// protections, such as "no landlock, no seccomp". It is empty while the leader does not know
	// it.
	Isolation string
	Labels    map[string]string
	Handlers  []string // handlers that it offers; a worker with handlers executes no cells
	By        string   // ID of its token, unless it belongs to a node

	// Offers is what the worker has; zero if it does not say. Booked is the part for which its
	// attempts have asked.
	Offers, Booked WorkerResources
	// UsedCPUs and UsedMemory are what its running attempts use at present, in busy processors and
	// in bytes. They are 0 if the worker is away or does not measure them.
	UsedCPUs   float64
	UsedMemory int64
	Ends       time.Time // end of its lifetime; zero if it has no limit
	Awaited    int       // number of attempts for which the farm waits, although the worker is silent
	LoneTask   string    // ID of a task that runs alone after lost workers, so that this worker gets no others

	Allows []string // kinds of work that its operator has allowed: "command", "program"
	Arch   string   // architecture of the programs that it runs, as in GOARCH; empty if it allows none
	Grants []string // as in Task

	NoSandbox bool   // its programs and commands run without the sandbox
	OnlyFor   string // name or ID of the only token whose programs and commands it runs; empty if it serves all

	SetAside []SetAside // work that it does not get at present
}

// SetAside is work that a worker gets only if no other worker could run it, because tasks that
// failed on the worker have succeeded elsewhere.
type SetAside struct {
	Work   string    // such as "job sweep", "handler resize" or "commands"
	Reason string    // cause of the last failure on the worker
	Task   string    // task of that failure
	Until  time.Time // time at which the farm tries the worker again
}

// TaskCounts counts tasks by state: unfinished tasks at present, and all tasks that ever ended.
type TaskCounts struct{ Queued, Running, Succeeded, Failed, Cancelled uint64 }

func newStatus(s *api.Status) *Status {
	out := &Status{
		Leader: s.GetLeader(), Term: s.GetTerm(), Full: s.GetFull(), Security: newSecurity(s.GetSecurity()),
		Level:    max(1, int(s.GetLevel())), // a farm of the first release states no level
		Tasks:    TaskCounts{Queued: s.GetQueued(), Running: s.GetRunning(), Succeeded: s.GetSucceeded(), Failed: s.GetFailed(), Cancelled: s.GetCancelled()},
		Problems: newProblems(s), Examined: s.GetExamined(), FileRoom: payload.FileSpace(s),
		Retention: newRetention(s.GetRetention()), RestoredFrom: unixTime(s.GetRestoredFrom()),
	}
	for _, n := range s.GetNodes() {
		out.Nodes = append(out.Nodes, NodeStatus{ID: n.Id, Raft: n.Raft, API: n.Api, PID: int(n.Pid), Role: n.Role, Voter: n.Voter,
			Applied: n.Applied, Hash: n.Hash, Reachable: n.Reachable, Version: n.Version, Refused: n.Refused, Withdrawn: n.Withdrawn, Goroutines: int(n.Goroutines), Level: levelOf(n),
			ClockAhead: time.Duration(n.ClockAhead), SinceRestart: time.Duration(n.SinceRestart)})
		if n.Reachable && n.Clock != 0 {
			out.Time = unixTime(n.Clock - n.ClockAhead)
		}
	}
	out.HeldBackBy = heldBackBy(out)
	for _, q := range s.GetQueues() {
		out.Queues = append(out.Queues, newQueue(q))
	}
	for _, w := range s.GetWorkers() {
		out.Workers = append(out.Workers, newWorker(w))
	}
	return out
}

// levelOf returns the feature level that a node supports. Nodes that support only the first level
// do not send it.
func levelOf(n *api.NodeInfo) int {
	if !n.Reachable {
		return 0
	}
	return max(1, int(n.Level))
}

// heldBackBy returns the nodes that support less than the best node, if the farm is still below the
// level of that node.
func heldBackBy(s *Status) (ids []string) {
	newest := s.Level
	for _, n := range s.Nodes {
		newest = max(newest, n.Level)
	}
	if newest == s.Level {
		return nil
	}
	for _, n := range s.Nodes {
		if n.Level < newest {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func newWorker(w *api.WorkerInfo) WorkerStatus {
	labels, handlers := kinds.SplitCapabilities(w.Has)
	owner, noSandbox := kinds.NoSandboxIn(w.Has)
	return WorkerStatus{ID: w.Id, Node: w.Node, Slots: int(w.Slots), Busy: int(w.Busy), State: w.State, Assigned: int(w.Assigned), Isolation: w.Isolation, By: w.By,
		Labels: labels, Handlers: handlers, Offers: newWorkerResources(w.Offers), Booked: newWorkerResources(w.Booked),
		UsedCPUs: float64(w.UsedMillicpus) / 1000, UsedMemory: w.UsedMemory, Ends: unixTime(w.Ends), Awaited: int(w.Awaited), LoneTask: w.LoneTask,
		Allows: allowedIn(w.Has), Arch: archIn(w.Has), Grants: grantsIn(w.Has), NoSandbox: noSandbox, OnlyFor: owner, SetAside: newSetAside(w.SetAside)}
}

func newSetAside(list []*api.SetAside) (out []SetAside) {
	for _, a := range list {
		out = append(out, SetAside{Work: a.Work, Reason: a.Reason, Task: a.Task, Until: unixTime(a.Until)})
	}
	return out
}
