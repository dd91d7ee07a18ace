package cell

import (
	"go/token"
	"go/types"

	"farm/internal/engine/internal/gosrc"
)

// farmSource declares package farm for cells. The function bodies are compiled code of the engine.
//
// Programs get the same declarations from the root of the module. The comments differ, because
// they describe cells. TestSameMembersAsInCells, in the root, fails if a declaration differs.
const farmSource = `package farm

import "time"

// TaskID returns the ID of the task that runs this cell.
func TaskID() string

// Attempt returns the number of the current attempt, beginning with 1.
func Attempt() int

// Namespace returns the name of the namespace, or "" in a private one.
func Namespace() string

// Job returns the ID of the task's job, or "" if the task belongs to none.
func Job() string

// Source returns the task's cell, or the program whose function the task calls. It returns "" if the
// function belongs to the namespace. Tasks use it to submit tasks with the same source.
func Source() string

// ScheduledFor returns the time for which a schedule submitted this task. It returns the zero time for other
// tasks.
func ScheduledFor() time.Time

// Result stores the result of another task in v, as json.Unmarshal does. This task must run after the other
// task. If the other task failed or has no result, the error has the reason.
func Result(id string, v any) error

// Arg returns the task's argument with the given name, or "" if there is none.
func Arg(name string) string

// Args returns all arguments of the task.
func Args() map[string]string

// Files returns the names of the task's files, sorted.
func Files() []string

// ReadFile returns the content of a file of the task, or an error if the task has no such file.
func ReadFile(name string) ([]byte, error)

// Progress reports the progress of the task: done of total steps.
func Progress(done, total int)

// SaveCheckpoint stores v, or the variable to which it points, as the progress of the task. It returns when the
// checkpoint is durable. In a function that is called for inputs, each input has its own checkpoint.
//
// A later attempt skips the code before the checkpoint. So SaveCheckpoint returns an error after Submit or
// Send, and while a variable that a namespace had before this task has another value.
func SaveCheckpoint(v any) error

// LoadCheckpoint sets the variable to which v points to the newest checkpoint. It returns false and leaves the
// variable as it is if there is none, or if the namespace, the imports or the results of other tasks have
// changed since it was saved.
func LoadCheckpoint(v any) (found bool, err error)

// CPUs returns the number of CPUs that the task has asked for, or 0.
func CPUs() int

// Memory returns the bytes of memory that the task has asked for, or 0.
func Memory() int64

// Resource returns the attempt's units of a counted resource, such as the numbers of its GPUs. No other attempt
// on the worker has them at the same time. It returns nil if the task has not asked for the resource.
func Resource(name string) []string

// Logf writes a line to the log of the task.
func Logf(format string, args ...any)

// Task describes a task to submit. It runs a cell, calls a function or calls a handler.
type Task struct {
	// ID is the task ID. Submitting the same ID again returns the existing task. The same ID with other code
	// or input is an error, which fails this task. If ID is empty, farm chooses one, which is the same in every
	// attempt of this task.
	ID string
	// Namespace is the namespace to run in. If it is empty, the task gets a private one.
	Namespace string
	// Source is a cell. If Call is set, Source is the program that contains the function. It is empty if
	// the function belongs to the namespace or, with InJob, to the job.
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
	// Retries is the number of attempts after the first one has failed. Attempts that are lost with their
	// worker do not count.
	Retries int
	// Priority decides between tasks that can start: the highest one starts first.
	Priority int
	// Files are the task's files, which ReadFile returns.
	Files map[string][]byte
	// Engine is "vm" or "yaegi". If it is empty, the task uses the engine of the namespace, or vm in a new
	// or private namespace.
	Engine string
	// Handler is the name of a handler to call instead of Source. Input is its input as JSON, in the form
	// that the function Input returns.
	Handler string
	Input   string
	// Queue is the queue of the task. If it is empty, the task uses the default queue. Key names
	// the tasks of a queue that belong together, such as those of a customer. Keys share workers fairly, and
	// limits per key count their attempts.
	Queue string
	Key   string
	// Unique is the unique key of the task. If another task holds the key, that task
	// takes the place of this one.
	Unique Unique
	// Labels are labels that the worker must have.
	Labels map[string]string
	// Backoff is the wait before the first retry. It doubles with each retry, up to BackoffMax. 0 selects
	// farm's defaults. A negative value means no wait.
	Backoff    time.Duration
	BackoffMax time.Duration
	// At is the earliest start. Use it instead of Delay.
	At time.Time
	// Deadline is the time at which the task fails if it has not finished. Within sets it relative to the end
	// of this task.
	Deadline time.Time
	Within   time.Duration
	// After lists the IDs of tasks that must finish first. AfterWhen is the condition for starting: "all" (the
	// default) and "any" require success, "finished" does not.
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
	// Duration is the expected time of an attempt, with Inputs for each of them. A worker that ends sooner
	// does not get the task.
	Duration time.Duration
}

// Options are further options of a task.
type Options struct {
	// FailAfterLosses is the number of lost workers that fails the task. 0 selects farm's default. With 1, farm
	// never repeats the task after a loss. With -1, any number of workers can be lost.
	FailAfterLosses int
}

// Unique is a unique key, which only one task can hold at a time. With While "queued", a task holds it while it
// is queued; with "running" (the default), while it is queued or running. With For, it holds the key for that
// time from its submission.
type Unique struct {
	Key   string
	While string
	For   time.Duration
}

// Submit submits a task and returns its ID. Farm submits it when the current task succeeds, together with the
// changes of the current task. If the current task fails, farm does not submit it. An invalid task makes the
// current task fail.
func Submit(t Task) string

// SubmitWith is Submit for a task with needs.
func SubmitWith(t Task, n Needs) string

// SubmitWithOptions is Submit for a task with needs and further options.
func SubmitWithOptions(t Task, n Needs, o Options) string

// Send calls a function of a namespace when the current task succeeds, and returns the ID of the task that
// makes the call. The arguments are copied. Messages from one namespace to another start in the order of sending.
func Send(namespace, function string, args ...any) string

// Round returns the number of the round to which the running task belongs, beginning with 1. A message
// belongs to the round of its sender, and a step without --rounds has one round. Round panics outside a step.
func Round() int

// Group returns the namespaces of the running step in their order, and the position of this namespace
// among them. The position is -1 in the receiver of a message outside the group. Group panics outside a step.
func Group() (names []string, position int)

// VoteToStop votes for ending the loop after this round. The loop ends if all its namespaces vote in the
// same round, each in the step's own task or in the receiver of a message. A vote counts only if its task
// succeeds. VoteToStop returns, and the task continues. It panics outside a step.
func VoteToStop()

// Wait returns if cond is true. Otherwise it ends the attempt without any effect. The task starts again from
// its beginning when its namespace, or one that it imports, has changed.
func Wait(cond bool)

// Input returns the arguments of one call as JSON.
func Input(args ...any) string

// InternalDecodePart is only for the code that farm generates for %map. It sets the slice to which list points.
func InternalDecodePart(data []byte, list any) error

// InternalEncodePart is only for the code that farm generates for %map. It encodes the slice to which list points.
func InternalEncodePart(list any) ([]byte, error)
`

// FarmPackage returns the type information of package farm.
func FarmPackage(imp types.Importer) *types.Package {
	fset := token.NewFileSet()
	conf := types.Config{IgnoreFuncBodies: true, Importer: imp}
	pkg, err := conf.Check("farm", fset, gosrc.MustParse(fset, "farm.go", farmSource), nil)
	if err != nil {
		panic(err) // the source is a constant
	}
	return pkg
}
