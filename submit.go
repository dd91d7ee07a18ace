package farm

import (
	"time"

	"farm/internal/base/text/plainjson"
	"farm/internal/program/host"
)

// Task describes a task to submit. With Call alone, it calls a function of this program, with the
// same shared files and grants. It can also run a cell, call a function of a namespace, or call a
// handler.
type Task struct {
	// ID is the task ID. Submitting the same ID again returns the existing task. The same ID with
	// other code or input is an error, which fails this task. If ID is empty, farm chooses one,
	// which is the same in every attempt of this task.
	ID string
	// Namespace is the namespace in which Source runs, or whose function is called. With a Call
	// such as "Shard.Assign", that method runs there: the deployed one, or else that of this
	// program.
	Namespace string
	// Source is a cell. If Call is set, Source contains the function.
	Source string
	// Call is the name of a function. The task calls it once for each of Inputs, or once without
	// arguments if there are no Inputs.
	Call string
	// Inputs are the arguments of the calls. Input returns them in the required form.
	Inputs []string
	// Args are the task's arguments, which Arg returns.
	Args map[string]string
	// InJob adds the task to the job of this task.
	InJob bool
	// Timeout limits the duration of an attempt. 0 selects farm's default.
	Timeout time.Duration
	// Delay is the time between the end of this task and the earliest start.
	Delay time.Duration
	// Retries is the number of attempts after the first one has failed. Attempts that are lost with
	// their worker do not count.
	Retries int
	// Priority decides between tasks that can start: the highest one starts first.
	Priority int
	// Files are the files of a cell, which ReadFile returns there.
	Files map[string][]byte
	// Engine is "vm" or "yaegi". If it is empty, the task uses the engine of the namespace, or vm
	// in a new or private namespace.
	Engine string
	// Handler is the name of a handler to call instead of Source. Input is its input as JSON, in
	// the form that the function Input returns.
	Handler string
	Input   string
	// Queue is the queue of the task. If it is empty, the task uses the default queue. Key names
	// the tasks of a queue that belong together, such as those of a customer. Keys share workers
	// fairly, and limits per key count their attempts.
	Queue string
	Key   string
	// Unique is the unique key of the task. If another task holds the key, that task
	// takes the place of this one.
	Unique Unique
	// Labels are labels that the worker must have.
	Labels map[string]string
	// Backoff is the wait before the first retry. It doubles with each retry, up to BackoffMax. 0
	// selects farm's defaults. A negative value means no wait.
	Backoff    time.Duration
	BackoffMax time.Duration
	// At is the earliest start. Use it instead of Delay.
	At time.Time
	// Deadline is the time at which the task fails if it has not finished. Within sets it relative
	// to the end of this task.
	Deadline time.Time
	Within   time.Duration
	// After lists the IDs of tasks that must finish first. AfterWhen is the condition for starting:
	// "all" (the default) and "any" require success, "finished" does not.
	After     []string
	AfterWhen string
	// Keep is the time for which farm keeps the finished task. 0 selects farm's default.
	Keep time.Duration
}

// Needs are what each attempt of a task needs of its worker.
type Needs struct {
	// CPUs, Memory in bytes, and counted Resources such as {"gpu": 2} must be free on the worker.
	CPUs      int
	Memory    int64
	Resources map[string]int
	// Duration is the expected time of an attempt, with Inputs for each of them. A worker that ends
	// sooner does not get the task.
	Duration time.Duration
}

// Options are further options of a task.
type Options struct {
	// FailAfterLosses is the number of lost workers that fails the task. 0 selects farm's default.
	// With 1, farm never repeats the task after a loss. With -1, any number of workers can be lost.
	FailAfterLosses int
}

// Unique is a unique key, which only one task can hold at a time. With While "queued", a task holds
// it while it is queued; with "running" (the default), while it is queued or running. With For, it
// holds the key for that time from its submission.
type Unique struct {
	Key   string
	While string
	For   time.Duration
}

// Submit submits a task and returns its ID. Farm submits it when the current task succeeds. If the
// current task fails, farm does not submit it. An invalid task makes the current task fail.
func Submit(t Task) string { return submit("Submit", t, Needs{}, Options{}) }

// SubmitWith is Submit for a task with needs.
func SubmitWith(t Task, n Needs) string { return submit("SubmitWith", t, n, Options{}) }

// SubmitWithOptions is Submit for a task with needs and further options.
func SubmitWithOptions(t Task, n Needs, o Options) string {
	return submit("SubmitWithOptions", t, n, o)
}

// submit submits any task. Its first argument names the exported function, for panics.
func submit(function string, t Task, n Needs, o Options) string {
	d := description{Task: t, Needs: n, Options: o}
	if t.Namespace != "" && t.Source == "" { // the task may call a method of this program
		d.Misfit = host.MisfitOfInputs(t.Call, t.Inputs)
	}
	id, err := host.CurrentSender(function).Submit(d)
	check(function, err)
	return id
}

// description is a task as its worker reads it.
type description struct {
	Task
	Needs
	Options
	Misfit string `json:",omitempty"` // why the inputs do not fit the method that the task calls
}

// check panics if a function of this package has failed.
func check(function string, err error) {
	if err != nil {
		panic("farm." + function + ": " + err.Error())
	}
}

// Input returns the arguments of one call as JSON. It panics if that would drop a field with data;
// a message keeps all fields.
func Input(args ...any) string {
	b, err := plainjson.Arguments(args)
	check("Input", err)
	check("Input", plainjson.CheckArguments(args))
	return string(b)
}
