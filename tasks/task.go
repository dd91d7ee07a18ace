package tasks

import (
	"encoding/json"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/base/text/plainjson"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/job/check"
)

// This file has Task, which describes work before its submission, and turns it into the protobuf
// message for the farm. For example, Task{Source: "6 * 7", Retries: 2} is a cell with up to three
// attempts. The fields that are set decide the kind of work: cell, handler, program or command. The
// options, such as Retries, say how the work runs. Info, in info.go, describes the task afterwards.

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
	// the task has several Inputs. See Client.SaveFiles.
	//   - By default, farm keeps them in a space that all such files share: half of its space for
	//     files.
	//   - With KeepFiles, they can use the whole space, and a task with several Inputs is refused.
	//   - With DiscardFiles, farm discards them. If both fields are set, KeepFiles wins.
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
	// Timeout is the longest time of one attempt. With 0, a command has no limit. Other work then
	// gets the worker's default, which is 10 minutes, or more with a long Duration.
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

// NeverFail is the value of Task.FailAfterLosses with which no number of lost workers fails a task.
const NeverFail = taskopts.NeverFail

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
	// FillRequest has replaced a Timeout of 0 by twice a long Duration. For a command, 0 means no
	// limit, and must stay.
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
