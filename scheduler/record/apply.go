package record

import (
	"fmt"

	"farm/internal/base/text/unicode15"
	"farm/internal/base/wire"
	"farm/internal/work/names"
	"farm/scheduler/since"
)

func FirstRefusal(a, b Result) Result {
	if a.Code != OK {
		return a
	}
	return b
}

// Code is the kind of answer to a command.
type Code uint8

// The codes of a Result. All replicas give the same code for the same command.
const (
	OK        Code = iota + 1
	Duplicate      // the task, job or worker exists already; the result describes it
	NotFound       // the task, job, namespace or worker does not exist
	Stale          // the attempt or incarnation is not the current one
	Conflict       // the command contradicts the state, for example because a job is sealed
	Limit          // a limit of the state is reached
	Invalid        // the command breaks a rule that the client must keep
	Missing        // a chunk to which the command refers is missing; send it and repeat the command
	Denied         // the token of the client call is invalid or lacks a right
)

var codeNames = [...]string{"", "ok", "duplicate", "not found", "stale", "conflict", "limit", "invalid", "missing", "denied"}

// String returns the code in words.
func (c Code) String() string {
	if int(c) < len(codeNames) {
		return codeNames[c]
	}
	return fmt.Sprintf("code(%d)", uint8(c))
}

// Result is the answer to a command.
type Result struct {
	Code   Code
	Detail string // explanation for people, if Code is neither OK nor Duplicate
	Order  uint64 // Task.Order of the task
	Full   bool   // with Limit: the submission or upload can succeed after others have ended
	// Passing is set with Limit if the state is the reason, and not the command itself. Full
	// implies it. With Missing it means that a report lacks no chunk, but must come again in a
	// later log entry.
	Passing bool
	// JobStopped is set with Conflict if the job takes no more inputs, because too many have failed
	// or its fold could not begin.
	JobStopped bool
	// Leftover is set with Conflict if only a failed loop whose namespaces were removed keeps an
	// OpenStep from beginning anew.
	Leftover bool
	// Anew is set with Conflict if a step or loop does not fit its receipts.
	Anew *Anew
}

// EffectKind is a kind of action that the leader must take after a command.
type EffectKind uint8

// The kinds of effects.
const (
	Assigned         EffectKind = iota + 1 // Task was assigned to Worker: send it
	TaskEnded                              // Task became final: answer its waiting clients
	StopTask                               // Task is running and must stop: tell Worker
	Revoked                                // Task's attempt was revoked: tell Worker
	ReportAccepted                         // Task's report was accepted: tell Worker
	NamespaceRemoved                       // the namespace was removed, or its working copy was dropped: workers must forget their copies
	JobEnded                               // Job became final: answer its waiting clients
	WorkerDismissed                        // the token of Worker has ended, so the worker was removed: end its session
	Resumed                                // Task's lost attempt continues on Worker, which has returned
	WorkerStopped                          // an operator has stopped Worker, so it was removed: tell it to end
	FastPathBegan                          // a loop has left its rounds to the leader, see State.FastPaths
	FastPathDropped                        // the store interval of the fast-path run with the number Version is lost: tell its workers
)

// Effect is an action that the leader must take. The pointers refer to the state. Read them
// before the next Step, under the lock of the state.
type Effect struct {
	Kind        EffectKind
	Task        *Task
	Worker      string // worker that has or had the attempt
	Incarnation uint64
	Attempt     uint32
	Namespace   string
	Version     uint64 // with ReportAccepted: version of the namespace after the task
	Job         *Job
}

// NoRoom refuses a submission or an upload that can succeed after others have ended.
func NoRoom(format string, args ...any) Result {
	r := Crowded(format, args...)
	r.Full = true
	return r
}

// Crowded refuses a command because of a limit that other work has reached. Unlike with NoRoom, no
// node waits for a change.
func Crowded(format string, args ...any) Result {
	r := Refuse(Limit, format, args...)
	r.Passing = true
	return r
}

func Refuse(c Code, format string, args ...any) Result {
	return Result{Code: c, Detail: unicode15.Sprintf(format, args...)} // causes and problems store the text, and %q depends on the Go version
}

// ValidName reports whether s is a valid name of a namespace, queue or worker: 1 to
// MaxIDBytes letters, digits, '.', '_' and '-', beginning with a letter, digit or '_'.
func ValidName(s string) bool { return names.Name.Valid(s) }

// ValidID reports whether a user can give a task or job this ID.
func ValidID(id string, level uint64) bool {
	if level < since.WideIDs {
		return ValidName(id)
	}
	return names.ID.Valid(id)
}

// KeepReceipt stores a receipt. If the token already has one with this key, the code is Duplicate.
// KeepReceipt needs the level Receipts.
type KeepReceipt struct{ Key, Note string }

// AppendTo implements Command.
func (c *KeepReceipt) AppendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendString(append(b, cmdKeepReceipt), c.Key), c.Note)
}

// Scope returns the properties that decide which tokens see the task.
func (t *Task) Scope() Scope { return ScopeOf(t.By, t.Kind, t.Namespace, t.Options) }

// AppendKey appends bytes that are equal only for equal scopes.
func (x Scope) AppendKey(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendString(b, x.By), x.Namespace), x.Queue)
	return AppendStrings(AppendStrings(b, x.Needs), x.Imports)
}

// BackgroundOp is a kind of change that one event can cause in any number of tasks. Each background
// operation has its own work budget, so that a million expiring tasks do not delay a timer.
type BackgroundOp int

const (
	Starting   BackgroundOp = iota // delayed tasks whose time has come, see scheduler/task_timing.go
	Hastening                      // due tasks that a new task would overtake, see scheduler/budget.go
	Expiring                       // tasks past their deadline, see scheduler/task_timing.go
	Redating                       // tasks with calendar times, see scheduler/farm.go
	Cancelling                     // tasks of jobs, deployments and namespaces, see scheduler/job_end.go and scheduler/deployment_calls.go
	Informing                      // tasks that wait for one that has ended, see scheduler/task_timing.go
	Waking                         // blocked tasks, see scheduler/transaction_wait.go
	Turning                        // tasks that leave a namespace queue without a worker, so that the next one has its turn
	Avoiding                       // retries that wait for a better worker, see scheduler/task_fault.go
	Stepping                       // parts and messages of steps, see loops/step.go
	Releasing                      // tasks that wait for memory, see scheduler/memory_backlog.go
	Copying                        // bytes of forks and restores; scheduler/budget.go has this background operation and the next three
	dropping                       // bytes of removed namespaces
	patching                       // bytes that clients change
	Reporting                      // bytes that attempts change
	backgroundOps
)

// WorkBudgetUse counts the bytes that the current log entry has changed in each background
// operation.
type WorkBudgetUse struct {
	Spent [backgroundOps]uint64
	Order uint64 // Counters.Order before the entry
}

// Spend counts a task for the work budget of a background operation. A step that resumes a failed
// task stores its outcome again.
func (u *WorkBudgetUse) Spend(c BackgroundOp, t *Task) {
	u.Spent[c] += uint64(t.Footprint())
	if c == Stepping {
		u.Spent[c] += uint64(len(t.Outcome))
	}
}

const (
	RecordBytes = 256 // the cost of a changed record in a node, besides its value

	// LightPart divides the work budget to give the bytes that any report may replace beyond twice
	// its own size. An entry has at most so many commands.
	LightPart = 2048

	StoredCopies = 3         // of each record in a node, until the record is on disk
	BaseMemory   = 256 << 20 // bytes that a busy node needs with an empty memory budget
)

// BackgroundOp returns the background operation that pays for the bytes of a task without a worker.
// There are three, so that "farm set" does not wait behind hundreds of forks.
func (k Kind) BackgroundOp() BackgroundOp {
	switch k {
	case Fork, Restore:
		return Copying
	case Drop:
		return dropping
	}
	return patching
}

func (t *Task) IsPostponed() bool { return t.Options != nil && t.Options.Postponed }
