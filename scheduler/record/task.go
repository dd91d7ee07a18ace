package record

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// Home returns the namespace with which the task is placed on a worker. It is empty for private
// tasks, for transactions, and while the task is blocked.
func (t *Task) Home() string {
	if t.IsTransaction() || t.Blocked() {
		return ""
	}
	return t.Namespace
}

// TaskState is the state of a task. This comment explains the state machine of tasks. The methods
// in its file, scheduler/task.go, are the transitions, and the other files decide when to use them.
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
// A queued task waits for one thing after the other, and each wait has its own place:
//
//	it waits for             place                               the wait ends in
//	other tasks              State.dependencies                  updateDependents
//	earlier jobs             State.dependencies                  awaitsEarlier
//	its step                 Step.Held                     admit
//	its start time, backoff  State.delayed                       startDelayed
//	buffered messages        State.deferredTasks                 releaseDeferredTask
//	its turn                 the queues of its namespaces        enqueueNamespace, enqueueIfFirst
//	a worker and the limits  the placement, as a candidate       assignCandidates
//
// A task without namespaces has no namespace queue. A task that needs no worker never becomes a
// candidate: at its turn, carryOut executes it. During a backoff, a task keeps its place in its
// namespace queue unless it is a transaction. Two further waits take a task out of its namespace
// queues: a blocked task waits for a change of a namespace (scheduler/transaction_wait.go), and a
// stranded transaction for a worker that could run it (scheduler/transaction_wait.go). A
// transaction that a limit holds back is a candidate without the places that it has reserved
// (scheduler/transaction_wait.go).
//
// # Transitions
//
//	createTask  makes a task of a submission. Like folds, parts and replacements, it enters through addTask.
//	makeLive    makes a new or retried task Queued behind all others, and begins its first wait.
//	enqueue     puts a task into its namespace queues, or makes it a candidate if it has none. dequeue ends any wait.
//	assign      makes a task Running, as a new attempt on a worker. unassign frees that worker.
//	requeue     makes a running task Queued again, with its old Order. The caller begins its next wait.
//	resume      makes a task Running again with a lost attempt, whose worker has returned (scheduler/worker_loss.go).
//	finish      makes a live task final, stores it, and tells its job and the tasks that wait for it.
//
// An attempt that does not finish its task counts against it in only two cases. A failure uses one
// of the task's Retries, and the loss of a worker that had begun the attempt can use one of
// MaxLosses. An attempt that is returned, revoked, snoozed, divided or ended by a fault of its
// worker (scheduler/task_fault.go) costs nothing. Neither does a rerun, which makes its task Queued
// without requeue because the task changes its namespace queues (scheduler/transaction_wait.go).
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
//     effect (scheduler/speculation.go).
//  3. The changes, submissions and files of an attempt take effect in the command that makes its
//     task Succeeded, or never. complete checks all of them before it applies the first.
//  4. A namespace queue has the running tasks first, and then the others by Order
//     (scheduler/assign.go). No task changes a namespace while another one is first in its
//     namespace queue. A running task builds on the changes of those before it, so revoking a task
//     also revokes those behind it.
//  5. No candidate is left that could start, unless the disks are full. The end of a task can
//     release any number of others, so finish only records that work. assignReady does it in a
//     loop, at the end of Step and Advance. Beyond a work budget, later entries continue, and the
//     affected tasks wait (scheduler/budget.go).
//  6. The place of a task follows from the records. loadTask finds it again, so a replica that has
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

// Kind is the kind of work that a task does.
type Kind uint8

// The kinds of task. A worker executes Run; Step itself executes the others.
const (
	Run         Kind = iota + 1 // a cell or a call of a handler, as described in Body
	Patch                       // changes items; Body is an encoded Change
	Drop                        // removes the namespace; with a Body it also cancels the timers
	Restore                     // restores an earlier version, see RestoreBody
	Fork                        // copies another namespace, see ForkBody
	PatchChunks                 // a Patch with items in chunks; the waiting task refers to the chunks
	Commit                      // changes several namespaces, see Access.CommitTask
)

// Task is one piece of requested work. The fields up to Options are fixed when it is submitted.
// Clients and workers define the content of Body and Outcome.
type Task struct {
	ID        string
	Namespace string // empty for a private namespace
	Job       string // job to which it belongs, or empty
	FoldOf    string // in a fold task: the task whose results it folds
	Kind      Kind
	Handling  Handling     // Unhandled if the task is live, has succeeded, or has no job
	Body      []byte       // empty if a task of the kind Run has a large one: use ReadBody
	Timeout   int64        // nanoseconds for one attempt; 0: the worker's default
	Retries   uint32       // number of attempts that may follow failed ones
	Priority  int32        // among tasks that can start, the highest priority starts first
	NotBefore int64        // unix nanoseconds before which it does not start
	Parent    string       // task that submitted it, or empty
	By        string       // token whose rights it has, or empty
	Depth     uint32       // number of parents above it, see subtask.go
	Order     uint64       // position in the order of submission
	Submitted int64        // unix nanoseconds of log time
	Options   *TaskOptions // nil: no options

	State       TaskState
	Attempt     uint32 // number of the current or last attempt; 0 before the first one
	Failures    uint32 // attempts that failed
	Losses      uint32 // attempts that ended with the loss of their worker
	Worker      string // worker of the current or last attempt
	Incarnation uint64 // incarnation of that worker
	Epoch       uint64 // epoch of the namespace in that attempt
	Started     int64  // unix nanoseconds at which that attempt was assigned
	Finished    int64  // unix nanoseconds
	Cancelling  bool   // must stop: it was cancelled while it ran
	// SentNothing means that the task has succeeded without a message, so that its client need not
	// ask for any. No record has this fact, so only the task of the effect TaskEnded knows it.
	SentNothing bool
	CauseBytes  uint16   // the part of counted that is for Causes
	Counted     uint32   // its bytes in the memory budget; these three fields fill a gap here
	Causes      []string // of a live task perhaps only the newest: use ReadCauses for all
	Outcome     []byte
	LargeResult *chunk.Manifest  // manifest of the result if it is too large for Outcome, see blob.go
	Earlier     []EarlierAttempt // earlier attempts that are not on disk: use ReadEarlier
	Usage       AttemptUsage     // of the last attempt, after its report

	Separate   *SeparateBody  // replaces Body if it is not nil
	History    *taskHistory   // nil unless earlier attempts are on disk
	MemoryWait *MemoryWait    // see scheduler/memory_backlog.go
	CountedFor *BacklogOwner  // see Backlogs.count
	Seq        uint64         // number of its assignment; orders the tasks of a worker
	Ready      int64          // log time at which it began to wait, or 0; only for WaitingSince
	InputsDone uint64         // inputs that have a result according to the last report
	Placing    placement.Task // has not joined if the task needs no worker
	Places     []*Namespace   // namespaces in whose queues a transaction stands

	// The small fields are together, so that a task takes less memory.
	WorkerIndex   int32         // index in the tasks of its worker
	LiveIndex     int32         // index in State.live
	TimerPlace    int32         // position in State.otherTimers, from 1
	DeadlineIndex heap.Position // position in the heap of deadlines
	DelayIndex    heap.Position // position in the heap of delayed tasks
	CountedAs     BacklogPart   // see Backlogs.count
	Facts         TaskFacts     // see task_source.go
	Changed       bool          // it is in MemoryBudget.Changed
	Dirty         bool          // the record is not up to date
	Stored        bool          // the task has a record q/<task>
	Awaiting      bool          // waits for other tasks, so it is in no queue
	Stranded      bool          // the transaction has left its namespace queues for lack of a worker, see scheduler/transaction_wait.go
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

// Formats of a task's record beyond RecordVersion. OptionsVersion has options; the record of a
// worker with labels or handlers has this format too. childVersion adds the parent of a task
// that another task submitted. earlierVersion adds the outcomes of earlier attempts. The
// options can be empty in the later formats, and so can the parent.
const (
	OptionsVersion = 2
	childVersion   = 3
	earlierVersion = 4
	// LargeVersion adds the manifest of a large result. The earlier outcomes can be empty.
	LargeVersion = 5
)

func (t *Task) Append(b []byte) []byte {
	b = t.Handling.append(t.Facts.append(t.History.append(t.Separate.append(b))))
	b = AppendOwner(t.MemoryWait.append(b), t.By)
	used := t.hasUsage()
	if used {
		b = t.Usage.Append(append(b, usedVersion))
	}
	large := t.LargeResult != nil
	earlier := len(t.Earlier) > 0 || large
	child, with := t.Parent != "" || t.Depth > 0 || earlier, !t.Options.None()
	switch {
	case large:
		b = append(b, LargeVersion)
	case earlier:
		b = append(b, earlierVersion)
	case child:
		b = append(b, childVersion)
	case with:
		b = append(b, OptionsVersion)
	default:
		b = append(b, RecordVersion)
	}
	b = wire.AppendString(b, t.ID)
	b = wire.AppendString(b, t.Namespace)
	b = wire.AppendString(b, t.Job)
	b = wire.AppendString(b, t.FoldOf)
	b = append(b, byte(t.Kind), byte(t.State))
	b = wire.AppendBytes(b, t.Body)
	b = wire.AppendInt(b, t.Timeout)
	b = wire.AppendUint(b, uint64(t.Retries))
	b = wire.AppendInt(b, int64(t.Priority))
	b = wire.AppendInt(b, t.NotBefore)
	b = wire.AppendUint(b, t.Order)
	b = wire.AppendInt(b, t.Submitted)
	b = wire.AppendUint(b, uint64(t.Attempt))
	b = wire.AppendUint(b, uint64(t.Failures))
	b = wire.AppendUint(b, uint64(t.Losses))
	b = wire.AppendString(b, t.Worker)
	b = wire.AppendUint(b, t.Incarnation)
	b = wire.AppendUint(b, t.Epoch)
	b = wire.AppendUint(b, t.Seq)
	b = wire.AppendInt(b, t.Started)
	b = wire.AppendInt(b, t.Finished)
	b = wire.AppendBool(b, t.Cancelling)
	b = wire.AppendUint(b, uint64(len(t.Causes)))
	for _, c := range t.Causes {
		b = wire.AppendString(b, c)
	}
	b = wire.AppendBytes(b, t.Outcome)
	switch {
	case with:
		b = t.Options.Append(b)
	case child:
		b = (&TaskOptions{}).Append(b)
	}
	if child {
		b = wire.AppendUint(wire.AppendString(b, t.Parent), uint64(t.Depth))
	}
	if earlier {
		b = appendEarlier(b, t.Earlier, used)
	}
	if large {
		b = t.LargeResult.AppendTo(b)
	}
	return b
}

func DecodeTask(b []byte) (*Task, error) {
	r := wire.NewReader(b)
	separate := readSeparateBody(r)
	history := readTaskHistory(r)
	facts, err := readTaskFacts(r)
	if err != nil {
		return nil, err
	}
	handling, err := readHandling(r)
	if err != nil {
		return nil, err
	}
	wait := readMemoryWait(r)
	by, usage, used, v := ReadRecordHead(r)
	if v < RecordVersion || v > LargeVersion {
		return nil, &VersionError{What: "task record", Got: v, Want: LargeVersion}
	}
	t := &Task{By: by, Usage: usage, Separate: separate, History: history, Facts: facts, Handling: handling, MemoryWait: wait}
	t.ID, t.Namespace, t.Job, t.FoldOf = r.String(), r.String(), r.String(), r.String()
	t.Kind, t.State = Kind(r.Byte()), TaskState(r.Byte())
	t.Body = r.Bytes()
	t.Timeout = r.Int()
	t.Retries = uint32(r.Uint())
	t.Priority = int32(r.Int())
	t.NotBefore = r.Int()
	t.Order = r.Uint()
	t.Submitted = r.Int()
	t.Attempt, t.Failures, t.Losses = uint32(r.Uint()), uint32(r.Uint()), uint32(r.Uint())
	t.Worker = r.String()
	t.Incarnation, t.Epoch, t.Seq = r.Uint(), r.Uint(), r.Uint()
	t.Started, t.Finished = r.Int(), r.Int()
	t.Cancelling = r.Bool()
	for range r.Count() {
		t.Causes = append(t.Causes, r.String())
	}
	t.Outcome = r.Bytes()
	if v != RecordVersion {
		o, err := ReadOptions(r)
		if err != nil {
			return nil, err
		}
		if !o.None() {
			t.Options = o
		}
	}
	if v >= childVersion {
		t.Parent, t.Depth = r.String(), uint32(r.Uint())
	}
	if v >= earlierVersion {
		t.Earlier = readEarlier(r, used)
	}
	if v == LargeVersion {
		m := chunk.ReadManifest(r)
		t.LargeResult = &m
	}
	return t, r.Done()
}

// LeaveRecord copies the bytes of a decoded task that becomes live. They would keep its whole
// record in memory, and often the records beside it.
func (t *Task) LeaveRecord() {
	t.Body = bytes.Clone(t.Body)
	for i := range t.Earlier {
		t.Earlier[i].Outcome = bytes.Clone(t.Earlier[i].Outcome)
	}
}

// All live tasks are in memory, and each change of a task writes its whole record. So from the
// level SeparateBodies on, a large body of the kind Run has a record of its own, which Load leaves
// on disk:
//
//	z/<number>   the body
//
// The number is the first Order of the task, so new bodies go to the end of the records. The record
// stays while the task waits, runs, ends and is retried, and goes when the finished task is
// removed. Cancelling a job touches none of its bodies.
const (
	BodyPrefix = "z/"
	// SeparateBodyBytes is the least size of such a body. A smaller one needs about as much memory
	// as the rest of its task.
	SeparateBodyBytes = 1 << 10
	// separateBodyVersion is the mark before the record of a task with such a body.
	separateBodyVersion = 98
)

// SeparateBody refers to the record of a body.
type SeparateBody struct {
	Number, Size uint64
	Rec          Records
	method       []byte // see KeepMethod; not stored
}

func (x *SeparateBody) Key() string {
	return string(binary.BigEndian.AppendUint64([]byte(BodyPrefix), x.Number))
}

// append encodes the beginning of a task's record. x can be nil.
func (x *SeparateBody) append(b []byte) []byte {
	if x == nil {
		return b
	}
	return wire.AppendUint(wire.AppendUint(append(b, separateBodyVersion), x.Number), x.Size)
}

// readSeparateBody returns nil if the record of a task does not begin with the mark.
func readSeparateBody(r *wire.Reader) *SeparateBody {
	if rest := r.Rest(); len(rest) == 0 || rest[0] != separateBodyVersion {
		return nil
	}
	r.Byte()
	return &SeparateBody{Number: r.Uint(), Size: r.Uint()}
}

// Bytes returns the size of the body. x can be nil.
func (x *SeparateBody) Bytes() uint64 {
	if x == nil {
		return 0
	}
	return x.Size
}

// ReadBody returns the body of a task, from its own record if it is large. It is a read of the
// state, and needs the same lock. The large body of a task that the state has removed is nil.
func (t *Task) ReadBody() []byte {
	if t.Separate == nil {
		return t.Body
	}
	b := t.Separate.Rec.Get(t.Separate.Key())
	if b == nil {
		return nil
	}
	return b[1:] // the first byte is the format
}

// BodyBytes returns the size of the task's body without reading it.
func (t *Task) BodyBytes() int { return len(t.Body) + int(t.Separate.Bytes()) }

// In lets a decoded task read its body and history from the records, and returns the task.
func (t *Task) In(rec Records) *Task {
	if t.Separate != nil {
		t.Separate.Rec = rec
		t.KeepMethod()
	}
	if t.History != nil {
		t.History.rec = rec
	}
	return t
}

// HasFurtherRecords reports whether the body or the history of a task has records of its own.
func (t *Task) HasFurtherRecords() bool { return t.Separate != nil || t.History != nil }

// DeleteFurtherRecords removes the records of a task's body and history.
func (t *Task) DeleteFurtherRecords(rec Records) {
	if t.Separate != nil {
		rec.Delete(t.Separate.Key())
	}
	for _, key := range t.HistoryKeys() {
		rec.Delete(key)
	}
}

// This file has what people need to know about the call of a method. No rule depends on it.

// Method returns the method that a task calls, or "". Unlike ReadBody, it needs no lock for a
// finished task.
func (t *Task) Method() string { return string(t.methodBytes()) } // inlined, so most callers allocate nothing

func (t *Task) methodBytes() []byte {
	switch {
	case !t.CallsMethod():
		return nil
	case t.Separate != nil:
		return t.Separate.method
	}
	return kinds.CallBytes(t.Body)
}

// KeepMethod copies the method of a task whose body has a record of its own.
func (t *Task) KeepMethod() {
	if t.CallsMethod() {
		t.Separate.method = bytes.Clone(kinds.CallBytes(t.ReadBody()))
	}
}

// RanVersion returns the version of the deployment in the current or last attempt of a task, or 0.
func (t *Task) RanVersion() uint64 {
	if t.Options == nil {
		return 0
	}
	return t.Options.ranVersion
}

// RecordRanVersion records the version of an attempt that begins.
func (t *Task) RecordRanVersion(level uint64) {
	if level < since.TracedCalls || !t.CallsMethod() {
		return
	}
	t.Options.ranVersion = 0 // a call with its own program can outlast a deployment
	if d := t.Deployment(); d != nil {
		t.Options.ranVersion = d.Version
	}
}

// SentFrom returns the namespace whose method has submitted a task. It returns "" if that is the
// task's own namespace.
func (t *Task) SentFrom() string {
	if t.Options == nil {
		return ""
	}
	return t.Options.SentFrom
}

// RecordSentFrom marks a new subtask. Its failure is kept for longer than the record of its parent.
func (t *Task) RecordSentFrom(parent *Task, level uint64) {
	if level >= since.TracedCalls && parent.CallsMethod() && t.Namespace != parent.Namespace {
		t.EnsureOptions().SentFrom = parent.Namespace
	}
}

// MaxTraceBytes limits TaskOptions.Trace. It is the size of a W3C traceparent.
const MaxTraceBytes = 55

// SetTrace adds the trace of the submitter to a command that has not been proposed yet.
func (c *Submit) SetTrace(traceparent string) {
	if traceparent == "" || len(traceparent) > MaxTraceBytes {
		return
	}
	if c.Options == nil {
		c.Options = &TaskOptions{}
	}
	c.Options.Trace = traceparent
}

var AuditedKinds = map[Kind]string{Drop: "remove", Restore: "restore", Fork: "fork"}

func (c *Cancel) TargetTask() string     { return c.ID }
func (c *Detach) TargetTask() string     { return c.ID }
func (c *Hear) TargetTask() string       { return c.ID }
func (c *PurgeTask) TargetTask() string  { return c.ID }
func (c *RemoveTask) TargetTask() string { return c.ID }
