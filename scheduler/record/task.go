package record

import (
	"fmt"

	"farm/internal/chunk"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
)

// Task is one piece of requested work. Clients and workers define the content of Body and Outcome.
// [TaskState] explains its life. A farm can have a million live tasks, so the small fields stand at
// the borders of their groups, where they share a word with those of the next group.
type Task struct {
	// The submission.

	ID        string
	Namespace string        // empty for a private namespace
	By        string        // token whose rights the task has, or empty
	Body      []byte        // empty if a task of the kind Run has a large one: use ReadBody
	Separate  *SeparateBody // record of such a large body, or nil
	Options   *TaskOptions  // nil: no options
	Timeout   int64         // nanoseconds for one attempt; 0: the worker's default
	Retries   uint32        // number of attempts that may follow failed ones
	Priority  int32         // among tasks that can start, the highest priority starts first
	Submitted int64         // log time
	Order     uint64        // position among all tasks; renewed after a delay, a dependency or a Retry
	Kind      Kind

	// The reason why the task exists.

	Facts  TaskFacts // its source, whether a client waits, and the kind of its last failure
	Parent string    // task that submitted it, or empty
	Depth  uint32    // number of parents above it, which limits endless chains

	// Its job.

	Handling   Handling // how its failure was dealt with; Unhandled for all other tasks
	Job        string   // job to which it belongs, or empty
	FoldOf     string   // in a fold task: the task whose results it folds
	InputsDone uint64   // inputs that have a result according to the last report

	// Its state, and the current or last attempt.

	State       TaskState
	Cancelling  bool         // it was cancelled while it ran, and must stop
	Attempt     uint32       // number of the attempt; 0 before the first one
	Failures    uint32       // attempts that failed
	Losses      uint32       // attempts that ended with the loss of their worker
	Worker      string       // worker of the attempt
	Incarnation uint64       // incarnation of that worker
	Epoch       uint64       // epoch of the namespace in the attempt; it changes with each placement on a worker
	Seq         uint64       // number of the assignment in the farm; orders the tasks of a worker
	Started     int64        // log time of the assignment
	Usage       AttemptUsage // processor time and memory of the attempt, after its report

	// Its result, and what earlier attempts have left.

	Finished    int64            // log time at which it became final
	Outcome     []byte           // result or error, with the captured output
	LargeResult *chunk.Manifest  // chunks of a result that is too large for Outcome, or nil
	Causes      []string         // why attempts failed; perhaps only the newest: use ReadCauses
	Earlier     []EarlierAttempt // earlier attempts that are not on disk: use ReadEarlier
	History     *taskHistory     // records of earlier attempts and causes on disk, or nil
	// SentNothing means that the task has succeeded without a message, so that its client need not
	// ask for any. No record has this fact, so only the task of the effect TaskEnded knows it.
	SentNothing bool
	TookFurther bool // a fold task has just succeeded with further results; no record has this fact either

	// Where it waits. The record has only NotBefore, and Load derives the rest.

	Awaiting   bool           // it waits for other tasks or for its step, and is in no queue
	Stranded   bool           // no worker could run the transaction, so it has left its namespace queues
	DelayIndex heap.Position  // position in the heap of delayed tasks
	NotBefore  int64          // log time before which it does not start
	Ready      int64          // log time at which it began to wait, or 0; only for WaitingSince
	Placing    placement.Task // its entry in the placement; unused if it needs no worker
	Places     []*Namespace   // namespaces in whose queues a transaction stands

	// The memory budget. The record has only MemoryWait.

	MemoryWait *MemoryWait   // set while it waits for memory, after a discarded attempt
	CountedFor *BacklogOwner // backlogs in which its bytes count, or nil
	Counted    uint32        // its bytes in the budget
	CauseBytes uint16        // the part of Counted that is for Causes
	CountedAs  BacklogPart   // further sum of its backlog in which it counts
	Changed    bool          // the current command has changed it, so it must be counted again

	// Its positions in lists, by which it leaves them at once, and the state of its record.

	WorkerIndex   int32         // index in the tasks of its worker
	LiveIndex     int32         // index in the list of live tasks
	TimerPlace    int32         // position among the timers of its namespace, from 1; 0: none
	DeadlineIndex heap.Position // position in the heap of deadlines
	Dirty         bool          // the next Settle must write the record
	Stored        bool          // the record q/<task> exists
}

// Limits of a task. Step refuses more.
const (
	MaxIDBytes    = 128       // of the names of tasks, namespaces, jobs and workers
	MaxBodyBytes  = 1 << 20   // of Task.Body
	MaxCauses     = 8         // stored causes, the newest ones
	MaxCauseBytes = 256       // of one cause
	MaxOutcome    = 512 << 10 // bytes of Task.Outcome, including the captured output
	MaxRetries    = 1000
	MaxLosses     = 5 // lost workers that a task can have without failing, unless it has FailAfterLosses
)

// Kind is the kind of work that a task does.
type Kind uint8

// The kinds of task. A worker executes Run; Step itself executes the others.
const (
	Run         Kind = iota + 1 // a cell or a call of a handler, as described in Body
	Patch                       // changes items; Body is an encoded Delta
	Drop                        // removes the namespace; with a Body it also cancels the timers
	Restore                     // restores an earlier version, see RestoreBody
	Fork                        // copies another namespace, see ForkBody
	PatchChunks                 // a Patch with items in chunks; the waiting task refers to the chunks
	Commit                      // changes several namespaces, see Access.CommitTask
)

// AuditedKinds has the verbs with which the audit log names the tasks that replace or remove a
// namespace.
var AuditedKinds = map[Kind]string{Drop: "remove", Restore: "restore", Fork: "fork"}

// TaskState is the state of a task. This comment explains the state machine of tasks. The functions
// that it names belong to package scheduler.
//
// # States
//
//	Submit                      Step: a worker has capacity, it is the task's turn
//	  │    ┌────────────┐ ───────────────────────────────▶ ┌─────────────┐
//	  └──▶ │   Queued   │                                  │   Running   │
//	       └────────────┘ ◀─────────────────────────────── └─────────────┘
//	         │   │   │      Complete(Failure), retries left;   │   │   │
//	         │   │   │      Return; WorkerLost                 │   │   │
//	 Cancel, │   │   │                                         │   │   │
//	 CancelJob   │   └─ Step: not a Run, at its turn ──────┐   │   │   │
//	         │   │                                         ▼   ▼   │   │
//	         │   │                    ┌───────────┐  Complete(Success) │
//	         │   │                    │ Succeeded │ ◀──────────┘   │   │
//	         │   │                    └───────────┘                │   │
//	         │   │  what it asks for        ┌────────┐ Complete(Failure, Permanent);
//	         │   └─ cannot be done ───────▶ │ Failed │ ◀── WorkerLost too often
//	         │                              └────────┘                 │
//	         │                 ┌───────────┐  Complete(Stopped); WorkerLost
//	         └───────────────▶ │ Cancelled │ ◀── of a task being cancelled
//	                           └───────────┘
//
// A task is live until it is Succeeded, Failed or Cancelled. These states are final. A task also
// fails at its deadline, and when a task on which it depends ends in a way that rules out its
// start. Only a Retry makes a failed or cancelled task live again.
//
// Running means assigned: the worker may not have received the task yet, or may hold it behind
// others. A Cancel therefore only marks a running task as Cancelling and asks its worker to stop.
// The attempt can still succeed or fail. If it ends in a way that would let the task wait again,
// endIfCancelling ends the task.
//
// A queued task waits for one thing after the other, and each wait has its own list:
//
//	it waits for             list                                the wait ends in
//	other tasks              State.dependencies                  updateDependents
//	earlier jobs             State.dependencies                  awaitsEarlier
//	its step                 the step's buffered messages        releaseMessage
//	its start time, backoff  State.delayed                       startDelayed
//	buffered messages        State.deferredTasks                 releaseDeferredTask
//	its turn                 the queues of its namespaces        enqueueNamespace, enqueueIfFirst
//	a worker and the limits  the placement, as a candidate       assignCandidates
//
// A task without namespaces has no namespace queue. A task that needs no worker never becomes a
// candidate: at its turn, carryOut executes it. During a backoff, a task keeps its place in its
// namespace queue unless it is a transaction. Two further waits take a task out of its namespace
// queues: a blocked task waits for a change of a namespace, and a stranded transaction for a worker
// that could run it. A transaction that a limit holds back is a candidate, but leaves the queues of
// the namespaces that it has reserved.
//
// # Transitions
//
//	createTask  makes a task of a submission. Like every new task, it enters through addTask.
//	makeLive    makes a new or retried task Queued behind all others, and begins its first wait.
//	enqueue     puts a task into its namespace queues, or makes it a candidate. dequeue ends any wait.
//	assign      makes a task Running, as a new attempt on a worker. unassign frees that worker.
//	requeue     makes a running task Queued again, with its old Order. The caller begins its wait.
//	resume      makes a task Running again with a lost attempt, whose worker has returned.
//	finish      makes a live task final, stores it, and tells its job and the tasks that wait for it.
//
// An attempt that does not finish its task counts against it in only two cases. A failure uses one
// of the task's Retries, and the loss of a worker that had begun the attempt can use one of
// MaxLosses. An attempt that is returned, revoked, snoozed, divided or ended by a fault of its
// worker costs nothing. Neither does a rerun, which makes its task Queued without requeue because
// the task changes its namespace queues.
//
// # Invariants
//
// These statements hold between two commands:
//
//  1. A task is live exactly if it is in State.tasks and State.live. Settle writes its record only
//     if touch has marked it, so each change of a live task needs a touch. A final task is only a
//     record.
//  2. A running task has one current attempt, which is booked on one incarnation of one worker.
//     assign gives each attempt a new number, and complete refuses the reports of all other
//     attempts. So a task can run several times, but succeeds at most once. A straggler can have a
//     second attempt beside the current one, but only one of them is left when a report takes
//     effect.
//  3. The changes, submissions and files of an attempt take effect in the command that makes its
//     task Succeeded, or never. complete checks all of them before it applies the first.
//  4. A namespace queue has the running tasks first, and then the others by Order. No task changes
//     a namespace while another one is first in its queue. A running task builds on the changes of
//     those before it, so revoking a task also revokes those behind it.
//  5. No candidate is left that could start, unless the disks are full. The end of a task can
//     release any number of others, so finish only records that work. assignReady does it in a
//     loop, at the end of Step and Advance. Beyond a work budget, later entries continue, and the
//     affected tasks wait.
//  6. The wait of a task follows from the records. loadTask finds it again, so a replica that has
//     just loaded its state decides like one that has applied the whole log.
//
// TestGeneratedHistories, TestInvariants and package replica/internal/sim check this machine with
// random histories.
type TaskState uint8

// The states of a task. Succeeded, Failed and Cancelled are final.
const (
	Queued    TaskState = iota + 1 // waits for a worker, a time, a limit or other tasks
	Running                        // assigned to a worker, which runs it now or soon
	Succeeded                      // its outcome and its changes are committed
	Failed                         // failed, with no retry left
	Cancelled                      // cancelled before it succeeded
)

var stateNames = [...]string{"", "queued", "running", "succeeded", "failed", "cancelled"}

// String returns the state as in JSON and on the command line.
func (s TaskState) String() string {
	if int(s) < len(stateNames) {
		return stateNames[s]
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// Final reports whether the task has ended. Only a Retry changes a final task.
func (s TaskState) Final() bool { return s >= Succeeded }

// EnsureOptions returns the options of a task, and creates them if necessary.
func (t *Task) EnsureOptions() *TaskOptions {
	if t.Options == nil {
		t.Options = &TaskOptions{}
	}
	return t.Options
}

// dropEmptyOptions removes options of which none is set, so that the task equals its decoded
// record.
func (t *Task) dropEmptyOptions() {
	if t.Options.None() {
		t.Options = nil
	}
}

func (t *Task) isFold() bool { return t.FoldOf != "" }

func (t *Task) isSubtask() bool { return t.Parent != "" }

// hasStarted reports whether the task has ever been assigned to a worker.
func (t *Task) hasStarted() bool { return t.Attempt > 0 }

// Home returns the namespace with which the task is placed on a worker. It is empty for a task
// without a namespace, for a transaction, and while the task is blocked.
func (t *Task) Home() string {
	if t.IsTransaction() || t.Blocked() {
		return ""
	}
	return t.Namespace
}

// Scope returns the properties that decide which tokens see the task.
func (t *Task) Scope() Scope { return ScopeOf(t.By, t.Kind, t.Namespace, t.Options) }
