package scheduler

import (
	"bytes"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
)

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

// TaskRecord is one piece of requested work. The fields up to Options are fixed when it is submitted.
// Clients and workers define the content of Body and Outcome.
type TaskRecord struct {
	ID        string
	Namespace string // empty for a private namespace
	Job       string // job to which it belongs, or empty
	FoldOf    string // in a fold task: the task whose results it folds
	Kind      Kind
	handling  Handling     // see job_failure.go; it fills a gap here
	Body      []byte       // empty if a task of the kind Run has a large one: use ReadBody
	Timeout   int64        // nanoseconds for one attempt; 0: the worker's default
	Retries   uint32       // number of attempts that may follow failed ones
	Priority  int32        // among tasks that can start, the highest priority starts first
	NotBefore int64        // unix nanoseconds before which it does not start
	Parent    string       // task that submitted it, or empty
	By        string       // token whose rights it has, or empty
	Depth     uint32       // number of parents above it, see task_chain.go
	Order     uint64       // position in the order of submission
	Submitted int64        // unix nanoseconds of log time
	Options   *TaskOptions // nil: no options

	State       TaskState
	Attempt     uint32   // number of the current or last attempt; 0 before the first one
	Failures    uint32   // attempts that failed
	Losses      uint32   // attempts that ended with the loss of their worker
	Worker      string   // worker of the current or last attempt
	Incarnation uint64   // incarnation of that worker
	Epoch       uint64   // epoch of the namespace in that attempt
	Started     int64    // unix nanoseconds at which that attempt was assigned
	Finished    int64    // unix nanoseconds
	Cancelling  bool     // must stop: it was cancelled while it ran
	sentNothing bool     // see SentNothing
	causeBytes  uint16   // the part of counted that is for Causes
	counted     uint32   // its bytes in the account of memory; these three fields fill a gap here
	Causes      []string // of a live task perhaps only the newest: use ReadCauses for all
	Outcome     []byte
	LargeResult *chunk.Manifest  // manifest of the result if it is too large for Outcome, see blob_largeresult.go
	Earlier     []EarlierAttempt // earlier attempts that are not on disk: use ReadEarlier
	Usage       AttemptUsage     // of the last attempt, after its report

	separate   *separateBody      // replaces Body if it is not nil
	history    *taskHistory       // nil unless earlier attempts are on disk
	memoryWait *memoryWait        // see memory_wait.go
	countedFor *backlogOwner      // see backlogList.count
	seq        uint64             // number of its assignment; orders the tasks of a worker
	ready      int64              // log time at which it began to wait, or 0; only for WaitingSince
	inputsDone uint64             // inputs that have a result according to the last report
	placing    placement.Task     // has not joined if the task needs no worker
	places     []*NamespaceRecord // namespaces in whose lines a transaction stands

	// The small fields are together, so that a task takes less memory.
	workerIndex   int32         // index in the tasks of its worker
	liveIndex     int32         // index in State.live
	timerPlace    int32         // position in State.otherTimers, from 1
	deadlineIndex heap.Position // position in the heap of deadlines
	delayIndex    heap.Position // position in the heap of delayed tasks
	countedAs     backlogPart   // see backlogList.count
	facts         taskFacts     // see task_source.go
	changed       bool          // it is in memoryAccount.changed
	dirty         bool          // the record is not up to date
	stored        bool          // the task has a record q/<task>
	awaiting      bool          // waits for other tasks, so it is in no queue
	stranded      bool          // the transaction has left its lines for lack of a worker, see transaction_stranded.go
}

// Limits of a task. Step refuses more.
const (
	MaxIDBytes    = 128       // of the names of tasks, namespaces, jobs and workers
	MaxBodyBytes  = 1 << 20   // of TaskRecord.Body
	MaxCauses     = 8         // stored causes, the newest ones
	MaxCauseBytes = 256       // of one cause
	MaxOutcome    = 512 << 10 // bytes of TaskRecord.Outcome, including the captured output
	MaxRetries    = 1000
	MaxLosses     = 5 // lost workers that a task can have without failing, unless it has FailAfterLosses
)

// taskEncoder encodes tasks. Several records share one allocation, to save time.
type taskEncoder struct{ buffer []byte }

const (
	taskBufferBytes  = 64 << 10
	usualRecordBytes = 1 << 10 // usual greatest size of a record without body and outcome, in bytes
)

// record encodes a task. The result has no spare capacity.
func (e *taskEncoder) record(t *TaskRecord) []byte {
	need := len(t.Body) + len(t.Outcome) + usualRecordBytes
	switch {
	case need > taskBufferBytes/8:
		return t.append(make([]byte, 0, need))
	case cap(e.buffer)-len(e.buffer) < need:
		e.buffer = make([]byte, 0, taskBufferBytes)
	}
	at, capacity := len(e.buffer), cap(e.buffer)
	b := t.append(e.buffer)
	if cap(b) != capacity { // the record did not fit, and append allocated a new array
		return bytes.Clone(b[at:])
	}
	e.buffer = b
	return b[at:len(b):len(b)]
}

// Formats of a task's record beyond recordVersion. optionsVersion has options; the record of a
// worker with labels or handlers has this format too. childVersion adds the parent of a task
// that another task submitted. earlierVersion adds the outcomes of earlier attempts. The
// options can be empty in the later formats, and so can the parent.
const (
	optionsVersion = 2
	childVersion   = 3
	earlierVersion = 4
	// largeVersion adds the manifest of a large result. The earlier outcomes can be empty.
	largeVersion = 5
)

func (t *TaskRecord) append(b []byte) []byte {
	b = t.handling.append(t.facts.append(t.history.append(t.separate.append(b))))
	b = appendOwner(t.memoryWait.append(b), t.By)
	used := t.hasUsage()
	if used {
		b = t.Usage.append(append(b, usedVersion))
	}
	large := t.LargeResult != nil
	earlier := len(t.Earlier) > 0 || large
	child, with := t.Parent != "" || t.Depth > 0 || earlier, !t.Options.None()
	switch {
	case large:
		b = append(b, largeVersion)
	case earlier:
		b = append(b, earlierVersion)
	case child:
		b = append(b, childVersion)
	case with:
		b = append(b, optionsVersion)
	default:
		b = append(b, recordVersion)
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
	b = wire.AppendUint(b, t.seq)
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
		b = t.Options.append(b)
	case child:
		b = (&TaskOptions{}).append(b)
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

func decodeTask(b []byte) (*TaskRecord, error) {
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
	by, usage, used, v := readRecordHead(r)
	if v < recordVersion || v > largeVersion {
		return nil, &VersionError{What: "task record", Got: v, Want: largeVersion}
	}
	t := &TaskRecord{By: by, Usage: usage, separate: separate, history: history, facts: facts, handling: handling, memoryWait: wait}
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
	t.Incarnation, t.Epoch, t.seq = r.Uint(), r.Uint(), r.Uint()
	t.Started, t.Finished = r.Int(), r.Int()
	t.Cancelling = r.Bool()
	for range r.Count() {
		t.Causes = append(t.Causes, r.String())
	}
	t.Outcome = r.Bytes()
	if v != recordVersion {
		o, err := readOptions(r)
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
	if v == largeVersion {
		m := chunk.ReadManifest(r)
		t.LargeResult = &m
	}
	return t, r.Done()
}

// leaveRecord copies the bytes of a decoded task that becomes live. They would keep its whole record in memory, and often the
// records beside it.
func (t *TaskRecord) leaveRecord() {
	t.Body = bytes.Clone(t.Body)
	for i := range t.Earlier {
		t.Earlier[i].Outcome = bytes.Clone(t.Earlier[i].Outcome)
	}
}
