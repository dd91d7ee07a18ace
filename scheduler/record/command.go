package record

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/since"
)

// appendCount appends a number of inputs before the command to which it belongs.
func appendCount(b []byte, n uint64) []byte {
	if n == 0 {
		return b
	}
	return wire.AppendUint(append(b, CmdCounted), n)
}

// decodeCounted decodes a number of inputs and the command to which it belongs.
func decodeCounted(r *wire.Reader) (Command, error) {
	n, t := r.Uint(), r.Byte()
	if n == 0 || t == CmdCounted || t == cmdParts || t == cmdConditioned || t == cmdFollowing {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if err != nil {
		return nil, err
	}
	switch c := c.(type) {
	case *Submit:
		c.Inputs = n
	case *Complete:
		c.InputsDone = n
	case *SealJob:
		c.Inputs = n
	default:
		return nil, wire.ErrCorrupt
	}
	return c, nil
}

// Faulted reports whether a status blames the worker.
func (s Status) Faulted() bool { return s == Unfit || s == Disturbed }

// Command is one requested change of the state. Each implementation is a pointer type. A log
// entry contains one or more commands.
type Command interface {
	// AppendTo appends the type byte and the fields of the command.
	AppendTo(b []byte) []byte
}

// Type bytes of commands in the log. The numbers that are missing here stay unused.
const (
	cmdSubmit         = 1
	cmdCancel         = 2
	CmdComplete       = 3
	cmdReturn         = 4
	cmdWorkerUp       = 5
	cmdOpenJob        = 7
	cmdSealJob        = 8
	cmdCancelJob      = 9
	CmdTick           = 10
	cmdWorkerIdle     = 11
	cmdWorkerLost     = 13
	cmdUpload         = 14
	cmdCompleteIn     = 15 // Complete with items in chunks
	cmdSubmitWith     = 16 // Submit with options
	cmdWorkerWith     = 17 // WorkerUp with labels or handlers
	cmdSetQueue       = 20
	cmdRetry          = 25
	cmdDiscard        = 26
	CmdPutSchedule    = 27
	cmdChangeSchedule = 28
	cmdFireSchedule   = 29
	cmdCompleteTo     = 30 // Complete that postpones the task
	cmdSlots          = 31

	CmdCompleteSubmits = 35 // Complete with submitted tasks
	CmdCounted         = 37 // number of inputs, then the Submit, Complete or SealJob to which it belongs
	CmdReplace         = 38
	cmdFoundCluster    = 39
	cmdRaiseLevel      = 40 // the first command that release 0.1 does not know
	cmdOpenOrdered     = 41 // OpenJob for an ordered job
	cmdSetShift        = 42
	cmdLargeResult     = 43 // manifest, then the Complete to which it belongs
	cmdSetFull         = 46
	cmdNodeStarted     = 47
	CmdAs              = 48 // ID of a token, then the command that it has requested
	cmdCreateToken     = 49
	cmdRemoveToken     = 50
	cmdSecure          = 51
	cmdRotate          = 52
	cmdEnroll          = 53
	cmdChangeMember    = 54
	cmdAccessed        = 55 // Access, then the Complete to which it belongs
	cmdConfirmBackup   = 66
	cmdParts           = 67 // parts, then the Complete to which they belong
	cmdConditioned     = 68 // Condition, then the Complete to which it belongs
	cmdWorkerSilent    = 73
	cmdWorkerHeard     = 74
	cmdSaveCheckpoint  = 75
	cmdWorkerOffers    = 76
	cmdOffering        = 77 // Offer, then the WorkerUp to which it belongs
	CmdUsed            = 78 // AttemptUsage, then a Complete of the type 3, 15, 30 or 35
	cmdResized         = 79 // CPUs and memory, then the Replace to which they belong
	cmdJobWork         = 80 // kind and attachments, then the OpenJob to which they belong
	cmdOutputFiles     = 81 // manifest, then a Complete of the type 3, 15, 30, 35 or 78
	cmdCreateAllowed   = 82 // CreateToken with Grant.Allow
	cmdHeld            = 83 // attempts, then the WorkerUp to which they belong
	cmdOrderWorker     = 84
	cmdLimitJob        = 85
	cmdRenewToken      = 86
	cmdLimitFailures   = 87
	cmdFailedInputs    = 88 // indexes, then a Complete of the type 3, 15, 30, 35, 78, 81 or 89
	cmdDiscarded       = 89 // DiscardedFiles, then a Complete of the type 3, 15, 30, 35, 78 or 81
	cmdContinued       = 90 // timeout and checkpoints, then the Replace to which they belong
	cmdRemoveJob       = 91
	cmdSaveWithFiles   = 96 // SaveCheckpoint with Files
	cmdPurgeTask       = 108
	cmdHandOverToken   = 121
	cmdGuarded         = 126 // variables of the fold, then the OpenJob to which they belong
	cmdKeepReceipt     = 128
	cmdNamedFiles      = 130 // hash, then a Complete of the type 3, 15, 30, 35, 78, 81, 88 or 89
	cmdAttendJob       = 134
	cmdRaiseRetries    = 138
	cmdSpeculateJob    = 142
	cmdSpeculate       = 143
	cmdWorkerHost      = 144
	cmdUploadFile      = 146 // Upload with FileBytes
	cmdFenceUploads    = 147
	cmdUntil           = 167 // time, then a Complete of the type 3, 15, 30, 35, 78, 81, 88, 89 or 130
	cmdEndUploads      = 168
	cmdOnHost          = 169 // host, then the WorkerUp to which it belongs
	cmdDrops           = 170 // Write.Drop of each write, at the end of an Access
	cmdSetMemory       = 171

	cmdBindings = 187 // timers and replies, then a Complete of the type 174 or of those that can follow it

	cmdDeploy           = 172
	cmdRemoveDeployment = 173
	cmdRemoving         = 174 // nothing, then a Complete of the type 3, 15, 30, 35, 78, 81, 88, 89, 130 or 167
	cmdRetrySelected    = 175 // Retry with Selected
	cmdDetach           = 176
	cmdDeployService    = 179 // Deploy with the fields of the level services
	cmdFollowing        = 188 // ID of an earlier task, then the Submit to which it belongs
	cmdExtended         = 192 // tagged fields, then the command to which they belong; see command.go
	cmdHear             = 193
	cmdOpenStep         = 200
	cmdChangeStep       = 201
	cmdEndPause         = 210
	cmdReceiveFiles     = 220
	cmdFreeFiles        = 221
	cmdAdvanceFastPath  = 230
	cmdStoreLoops       = 235
	cmdAdoptWork        = 245
	CmdNewest           = cmdAdoptWork
)

// Submit creates a task. The client chooses the ID. If a task with this ID exists, the result
// has the code Duplicate and describes the existing task.
type Submit struct {
	ID, Namespace, Job string
	Kind               Kind
	Body               []byte
	Timeout            int64 // nanoseconds; 0: the worker's default
	Retries            uint32
	Priority           int32
	Delay              int64        // nanoseconds of log time before the first attempt
	Options            *TaskOptions // nil: no options
	// Inputs is the number of the job's inputs that the task has. It is 0 if the job does not
	// count its inputs. Either all tasks of a job have it or none.
	Inputs uint64
	// Follows is the ID of a task that must exist before this one, see scheduler/submit.go. It
	// needs feature level 8, unless it is empty.
	Follows string
	// Awaited means that the client waits for the outcome. It needs feature level 9.
	Awaited bool
	// Unreported means that the client may wait without saying so. Awaited overrides it. It needs
	// feature level 9.
	Unreported bool
	// Step is the ID of the plain step whose part the task is. It needs feature level 9, unless it
	// is empty.
	Step string
	// Timers begin together with the namespace that a Patch creates. They need the level
	// RestoredTimers.
	Timers []RestoredTimer
	// Naming needs the level NamespaceReceipts, unless it is zero.
	Naming Naming

	Binding   *Binding // not encoded, see BoundSubmits
	Scheduled bool     // not encoded: a schedule submits the task
	Attempts  uint32   // not encoded: attempts of the failed part that the task replaces
}

// Cancel stops a task. A queued task is cancelled at once, a running task when its worker has
// stopped it.
type Cancel struct{ ID string }

// Status is the way in which an attempt ended.
type Status uint8

// The statuses of an attempt.
const (
	Success   Status = iota + 1
	Failure          // the task itself failed; it runs again if retries are left
	Permanent        // a failure that another attempt cannot change, such as source that does not compile
	Stopped          // stopped because the task is being cancelled

	// Snoozed means that the handler asked farm to run the task again later. The attempt does
	// not count. A task in a namespace cannot snooze, because the tasks behind it would have to
	// wait too.
	Snoozed Status = 30
	// Blocked means that a condition of the code was false, see scheduler/transaction_wait.go.
	Blocked Status = 31
	// Incomplete means that the code could not start. Access.Reads names a namespace that the
	// task must import too, or one whose large values have been replaced.
	Incomplete Status = 32
	// Unfit means that the worker cannot start or store the task, and Disturbed that a passing
	// trouble of the worker has ended the attempt. Both need the level SickWorkers, see
	// scheduler/task_fault.go.
	Unfit     Status = 33
	Disturbed Status = 34
	// Elsewhere means that the worker does not see the folder that the task needs, see
	// workers/cooldown.go.
	Elsewhere Status = 35
	// WorkingCopyLost means that the worker lacks the working copy on which the task must run. It
	// needs feature level 10, see scheduler/loop_interval.go.
	WorkingCopyLost Status = 36
)

func (s Status) Known(level uint64) bool {
	switch {
	case s == Elsewhere:
		return level >= since.ClientFolders
	case s >= Success && s <= Stopped, s == Snoozed:
		return true
	case s == Blocked, s == Incomplete:
		return level >= since.Transactions
	}
	return level >= since.SickWorkers && s.Faulted()
}

// Complete reports the end of an attempt. Step accepts it only from a current attempt: task,
// attempt, worker and incarnation must match, and in a namespace also the epoch and the version
// from which the attempt started. Otherwise the code is Stale.
type Complete struct {
	Task        string
	Attempt     uint32
	Status      Status
	Worker      string
	Incarnation uint64
	Epoch       uint64
	BaseVersion uint64 // version of the namespace from which the attempt started
	Cause       string // short reason of a failure; the task keeps it
	Delta       Delta  // delta of the namespace; only with Success
	Outcome     []byte
	Duration    int64     // duration of the attempt in nanoseconds
	Wait        int64     // nanoseconds until the next attempt can start; only with Snoozed
	Submits     []*Submit // tasks that the attempt submits, see scheduler/subtask.go; only with Success
	// Done is the number of the job's inputs that have a result. A failed attempt can have some
	// too. They count, and are folded, if the task does not run again.
	// For a fold task it is 1 if the task had results to fold.
	InputsDone uint64
	// FailedInputs has the indexes of the task's inputs that have failed while others have a
	// result. It needs the level JobRules.
	FailedInputs []uint32
	// LargeResult is the manifest of the result if the result is too large for Outcome. It
	// needs the level LargeResults.
	LargeResult *chunk.Manifest
	// Access has the reads and writes of a transaction, also those in its own namespace.
	Access *Access
	// Parts divide the task if the attempt does not succeed, see scheduler/job_batch.go.
	Parts []Part
	// Yield is nil unless the attempt has left inputs unstarted. It needs feature level 9, see
	// scheduler/job_batch.go.
	Yield *Yield
	// Condition needs the level Conditions, unless it is zero.
	Condition Condition
	// Usage needs the level RecordedUsage, unless it is zero.
	Usage AttemptUsage
	// Files is the bundle of the files that the attempt has created. It needs the level
	// StatedKinds. It counts with Success, and from the level AccountedFiles also with a failure
	// that ends the task.
	Files *chunk.Manifest
	// DefaultSpace is not 0 if Files are kept only by default. It is the space for all such files,
	// in bytes. See blobs/files.go.
	DefaultSpace uint64
	// Discarded needs the level AccountedFiles, unless it is zero.
	Discarded DiscardedFiles
	// Named is as in ReuseTerms, for the end of the attempt. It needs the level NamedFiles, unless
	// it is zero.
	Named chunk.Hash
	// Until is the calendar time at which a Blocked transaction runs again without a change. It
	// needs the level WaitingHandlers, unless it is zero.
	Until int64
	// Removes lets a method that succeeds remove its namespace. It replaces Delta, and needs the
	// level Deployments.
	Removes bool
	// Timers has the changes of a method's named timers, in their order. Replies has the IDs of the
	// Submits that are replies. Both need feature level 8, see retention/subtask_binding.go.
	Timers  []TimerChange
	Replies []string
	// VotesToStop asks the loop of a task that succeeds to end after this round. It needs feature
	// level 9.
	VotesToStop bool
	// StoreInterval and WorkingCopy name the working copy on which a task has succeeded, as in the
	// type WorkingCopy. They need feature level 10, unless StoreInterval is 0.
	StoreInterval, WorkingCopy uint64
	// Shortage is empty unless the worker has too little memory for the store intervals of the
	// task's loop. The text tells the user the size, the limit and the setting. A shortage needs
	// feature level 11.
	Shortage string
	// Notes has the outcomes of a member's calls in the last superstep of a fast-path run, see
	// FastPathEnd.Unheard. It needs feature level 11, unless it is empty.
	Notes [][]byte
	// Oversized means with WorkingCopyLost that the report of a fast-path run would not fit into
	// the log. It needs feature level 11.
	Oversized bool
	// Undraftable means that the task has done, or could do, what a store interval cannot keep: its
	// code can wait or import namespaces, it has saved a checkpoint, or its namespace has sent
	// messages to itself after its removal on the fast path. It needs feature level 12.
	Undraftable bool
}

// AttemptRef identifies an attempt of a task.
type AttemptRef struct {
	Task   string
	Number uint32
}

// Return gives back attempts that a worker has not started or will not finish, so that other
// workers can run them. It does not count against the tasks.
type Return struct {
	Worker         string
	Incarnation    uint64
	LacksNamespace bool // the worker could not load the namespace; false: it had no free slot
	Attempts       []AttemptRef
}

// WorkerUp registers a worker or a new incarnation of it. Tasks that the older incarnation had
// are queued again. Repeating the command changes nothing.
type WorkerUp struct {
	Worker      string
	Incarnation uint64
	Node        string
	Slots       uint32
	Has         []string // labels and handlers in the form of TaskOptions.Needs, sorted
	Offer       Offer    // needs the level Resources, unless it is zero
	// Held has the attempts that the worker has begun and still has. Lost ones continue, see
	// scheduler/worker_loss.go. It needs the level ReturningWorkers, unless it is empty.
	Held []AttemptRef
	// Host lets retries avoid the machine from the first assignment on. It needs the level
	// SickMachines, unless it is 0.
	Host uint64
}

// WorkerLost removes an incarnation of a worker, because the leader no longer considers it
// alive. Its tasks are queued again. Tasks in Began had started and lose an attempt, unless the
// log has given the worker a newer attempt since. If Guess is set, the leader does not know which
// tasks had started, and Step assumes the first Slots assigned ones.
type WorkerLost struct {
	Worker      string
	Incarnation uint64
	Guess       bool
	Began       []AttemptRef
	Cause       string
}

// WorkerSlots changes the number of slots of a worker. A worker reports fewer slots while a
// handler does not return although its attempt has ended. A worker with 0 slots gets no tasks.
type WorkerSlots struct {
	Worker      string
	Incarnation uint64
	Slots       uint32
}

// AppendTo implements Command.
func (c *WorkerSlots) AppendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(append(b, cmdSlots), c.Worker), c.Incarnation)
	return wire.AppendUint(b, uint64(c.Slots))
}

// DrainWorker drains a worker until it is lost or starts again, or ends the draining. From the
// level ReturningWorkers on, operators use OrderWorker instead.
type DrainWorker struct {
	Worker string
	Drain  bool
}

// OpenJob creates a job. Tasks that are submitted with its ID belong to it. If Fold is set,
// each task of the job that succeeds also creates a fold task in the namespace Fold.
type OpenJob struct {
	ID      string
	Body    []byte // data that workers need to run the tasks of the job; Step does not read it
	Fold    string // namespace of the fold function, or empty
	Ordered bool   // folds results in the order of the inputs, and each task has a Span; needs the level OrderedFolds
	// Work is the kind of its tasks as in TaskOptions, and Attached has what they inherit. Both
	// need the level StatedKinds.
	Work     string
	Attached *Attachments
	// Guarded gives the job a FoldGuard. Variables are those that the code of its fold declares.
	// Both need the level GuardedFolds.
	Guarded   bool
	Variables []string
	// Earlier makes the job a stage of a pipeline. It needs the level StagedJobs.
	Earlier []EarlierJob
}

// SealJob ends the submission of a job. Total is the number of tasks that the client submitted.
type SealJob struct {
	ID    string
	Total uint64
	// Inputs, if not 0, is compared in place of Total. It needs the level WholeJobs.
	Inputs uint64
}

// CancelJob seals a job and cancels its tasks.
type CancelJob struct{ ID string }

// Tick only advances the clock of the state.
type Tick struct{}

// Upload stores a chunk of a large value before the command that refers to it. The leader has
// checked that Hash is the hash of Bytes. Repeating an upload extends the lease of the chunk. A
// chunk without references is removed after UploadLease. From the level StatedKinds, an Upload
// without Bytes only extends the lease.
type Upload struct {
	Owner string // worker that sends the chunk; for clients empty, or from the level StatedKinds any other name
	Hash  chunk.Hash
	Bytes []byte
	// FileBytes is the size of a chunk that the nodes have stored as a file. It replaces Bytes, and
	// needs an UploadIndex and the level ChunkFiles. See blobs/chunks.go.
	FileBytes   uint64
	UploadIndex uint64
}

// AppendTo implements Command.
func (c *Upload) AppendTo(b []byte) []byte {
	if c.InFile() {
		return c.appendFile(b)
	}
	b = wire.AppendString(append(b, cmdUpload), c.Owner)
	b = append(b, c.Hash[:]...)
	return wire.AppendBytes(b, c.Bytes)
}

// FoundCluster sets the ID of a new cluster.
type FoundCluster struct{ Cluster string }

// AppendTo implements Command.
func (c *FoundCluster) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdFoundCluster), c.Cluster)
}

// AppendTo implements Command.
func (c *Submit) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	if c.Follows != "" {
		b = wire.AppendString(append(b, cmdFollowing), c.Follows)
	}
	b = appendCount(b, c.Inputs)
	with := !c.Options.None()
	if with {
		b = append(b, cmdSubmitWith)
	} else {
		b = append(b, cmdSubmit)
	}
	b = wire.AppendString(b, c.ID)
	b = wire.AppendString(b, c.Namespace)
	b = wire.AppendString(b, c.Job)
	b = append(b, byte(c.Kind))
	b = wire.AppendBytes(b, c.Body)
	b = wire.AppendInt(b, c.Timeout)
	b = wire.AppendUint(b, uint64(c.Retries))
	b = wire.AppendInt(b, int64(c.Priority))
	b = wire.AppendInt(b, c.Delay)
	if with {
		b = c.Options.Append(b)
	}
	return b
}

// AppendTo implements Command.
func (c *Cancel) AppendTo(b []byte) []byte { return wire.AppendString(append(b, cmdCancel), c.ID) }

// AppendTo implements Command.
func (c *Complete) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	if c.Condition != (Condition{}) {
		b = c.Condition.append(append(b, cmdConditioned))
	}
	b = appendLargeResult(appendCount(appendParts(b, c.Parts), c.InputsDone), c.LargeResult)
	if c.Access != nil {
		b = c.Access.AppendTo(append(b, cmdAccessed))
	}
	b = c.appendBindings(b)
	if c.Removes {
		b = append(b, cmdRemoving)
	}
	if c.Until != 0 {
		b = wire.AppendInt(append(b, cmdUntil), c.Until)
	}
	if c.Named != (chunk.Hash{}) {
		b = append(append(b, cmdNamedFiles), c.Named[:]...)
	}
	b = appendFailedInputs(b, c.FailedInputs)
	b = c.Discarded.append(b, cmdDiscarded)
	if c.Files != nil {
		b = c.Files.AppendTo(append(b, cmdOutputFiles))
	}
	if c.Usage.Known() {
		b = c.Usage.Append(append(b, CmdUsed))
	}
	submits := len(c.Submits) > 0
	inParts := submits || c.Delta.HasChunks()
	putOff := c.Status == Snoozed && c.Delta.Empty() && !submits
	switch {
	case putOff:
		b = append(b, cmdCompleteTo)
	case submits:
		b = append(b, CmdCompleteSubmits)
	case inParts:
		b = append(b, cmdCompleteIn)
	default:
		b = append(b, CmdComplete)
	}
	b = wire.AppendString(b, c.Task)
	b = wire.AppendUint(b, uint64(c.Attempt))
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendUint(b, c.Epoch)
	b = wire.AppendUint(b, c.BaseVersion)
	b = append(b, byte(c.Status))
	b = wire.AppendString(b, c.Cause)
	b = c.Delta.append(b)
	if inParts {
		b = c.Delta.appendParts(b)
	}
	b = wire.AppendBytes(b, c.Outcome)
	b = wire.AppendInt(b, c.Duration)
	if putOff {
		b = wire.AppendInt(b, c.Wait)
	}
	if submits {
		b = AppendSubmits(b, c.Submits)
	}
	return b
}

// AppendTo implements Command.
func (c *Return) AppendTo(b []byte) []byte {
	b = append(b, cmdReturn)
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendBool(b, c.LacksNamespace)
	return appendAttempts(b, c.Attempts)
}

// AppendTo implements Command.
func (c *WorkerUp) AppendTo(b []byte) []byte {
	if c.Host != 0 {
		b = wire.AppendUint(append(b, cmdOnHost), c.Host)
	}
	if len(c.Held) > 0 {
		b = appendAttempts(append(b, cmdHeld), c.Held)
	}
	if !c.Offer.none() {
		b = c.Offer.append(append(b, cmdOffering))
	}
	if len(c.Has) > 0 {
		b = append(b, cmdWorkerWith)
	} else {
		b = append(b, cmdWorkerUp)
	}
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendString(b, c.Node)
	b = wire.AppendUint(b, uint64(c.Slots))
	if len(c.Has) > 0 {
		b = AppendStrings(b, c.Has)
	}
	return b
}

// AppendTo implements Command.
func (c *WorkerLost) AppendTo(b []byte) []byte { return c.append(append(b, cmdWorkerLost)) }

func (c *WorkerLost) append(b []byte) []byte {
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	b = wire.AppendBool(b, c.Guess)
	return wire.AppendString(appendAttempts(b, c.Began), c.Cause)
}

func readWorkerLost(r *wire.Reader) *WorkerLost {
	return &WorkerLost{Worker: r.String(), Incarnation: r.Uint(), Guess: r.Bool(), Began: readAttempts(r), Cause: r.String()}
}

func appendAttempts(b []byte, list []AttemptRef) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, a := range list {
		b = wire.AppendUint(wire.AppendString(b, a.Task), uint64(a.Number))
	}
	return b
}

func readAttempts(r *wire.Reader) (list []AttemptRef) {
	for range r.Count() {
		list = append(list, AttemptRef{r.String(), uint32(r.Uint())})
	}
	return list
}

// AppendTo implements Command.
func (c *DrainWorker) AppendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendString(append(b, cmdWorkerIdle), c.Worker), c.Drain)
}

// AppendTo implements Command.
func (c *OpenJob) AppendTo(b []byte) []byte {
	b = c.appendExtension(b)
	if c.Guarded {
		b = AppendStrings(append(b, cmdGuarded), c.Variables)
	}
	if c.Work != "" || c.Attached != nil {
		b = c.Attached.append(wire.AppendString(append(b, cmdJobWork), c.Work))
	}
	if c.Ordered {
		b = append(b, cmdOpenOrdered)
	} else {
		b = append(b, cmdOpenJob)
	}
	b = wire.AppendString(b, c.ID)
	b = wire.AppendBytes(b, c.Body)
	return wire.AppendString(b, c.Fold)
}

// AppendTo implements Command.
func (c *SealJob) AppendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(append(appendCount(b, c.Inputs), cmdSealJob), c.ID), c.Total)
}

// AppendTo implements Command.
func (c *CancelJob) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdCancelJob), c.ID)
}

// AppendTo implements Command.
func (c *Tick) AppendTo(b []byte) []byte { return append(b, CmdTick) }

// readComplete reads a Complete of any type after its type byte.
func readComplete(t byte, r *wire.Reader) (*Complete, error) {
	if t == cmdBindings {
		return readBoundComplete(r)
	}
	removes := t == cmdRemoving
	if removes {
		t = r.Byte()
	}
	var until int64
	if t == cmdUntil {
		until, t = r.Int(), r.Byte()
		if until == 0 {
			return nil, wire.ErrCorrupt
		}
	}
	var named chunk.Hash
	if t == cmdNamedFiles {
		copy(named[:], r.Fixed(len(named)))
		t = r.Byte()
		if named == (chunk.Hash{}) {
			return nil, wire.ErrCorrupt
		}
	}
	var failed []uint32
	if t == cmdFailedInputs {
		failed, t = readFailedInputs(r), r.Byte()
		if len(failed) == 0 {
			return nil, wire.ErrCorrupt
		}
	}
	var discarded DiscardedFiles
	if t == cmdDiscarded {
		discarded, t = ReadDiscarded(r), r.Byte()
		if discarded == (DiscardedFiles{}) {
			return nil, wire.ErrCorrupt
		}
	}
	var files *chunk.Manifest
	if t == cmdOutputFiles {
		files = new(chunk.ReadManifest(r))
		t = r.Byte()
	}
	var usage AttemptUsage
	if t == CmdUsed {
		usage, t = readUsage(r), r.Byte()
		if !usage.Known() {
			return nil, wire.ErrCorrupt
		}
	}
	if t != CmdComplete && t != cmdCompleteIn && t != cmdCompleteTo && t != CmdCompleteSubmits {
		return nil, wire.ErrCorrupt
	}
	x := &Complete{Task: r.String(), Attempt: uint32(r.Uint()), Worker: r.String(), Incarnation: r.Uint(), Epoch: r.Uint(), BaseVersion: r.Uint(),
		Status: Status(r.Byte()), Cause: r.String(), Delta: readChange(r), Usage: usage, Files: files, FailedInputs: failed, Discarded: discarded,
		Named: named, Until: until, Removes: removes}
	if t == cmdCompleteIn || t == CmdCompleteSubmits {
		x.Delta.readParts(r)
	}
	x.Outcome, x.Duration = r.Bytes(), r.Int()
	if t == cmdCompleteTo {
		x.Wait = r.Int()
	}
	if t == CmdCompleteSubmits {
		var err error
		if x.Submits, err = ReadSubmits(r); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// DecodeCommand reads one command. Its byte slices refer to the input of r. Errors:
// wire.ErrCorrupt, or *VersionError for an unknown type.
func DecodeCommand(r *wire.Reader) (Command, error) {
	return decodeExtensible(r, r.Byte())
}

// DecodeCommandOfType reads a command without an extension, after its type byte.
//
//nolint:gocyclo // one case for each type
func DecodeCommandOfType(r *wire.Reader, t byte) (Command, error) {
	var c Command
	switch t {
	case cmdSubmit, cmdSubmitWith:
		x := &Submit{ID: r.String(), Namespace: r.String(), Job: r.String(), Kind: Kind(r.Byte()), Body: r.Bytes(),
			Timeout: r.Int(), Retries: uint32(r.Uint()), Priority: int32(r.Int()), Delay: r.Int()}
		if t == cmdSubmitWith {
			var err error
			if x.Options, err = ReadOptions(r); err != nil {
				return nil, err
			}
		}
		c = x
	case CmdComplete, cmdCompleteIn, cmdCompleteTo, CmdCompleteSubmits, CmdUsed, cmdOutputFiles, cmdFailedInputs, cmdDiscarded, cmdNamedFiles, cmdUntil, cmdRemoving, cmdBindings:
		x, err := readComplete(t, r)
		if err != nil {
			return nil, err
		}
		c = x
	case cmdReturn:
		c = &Return{Worker: r.String(), Incarnation: r.Uint(), LacksNamespace: r.Bool(), Attempts: readAttempts(r)}
	case cmdWorkerUp, cmdWorkerWith:
		x := &WorkerUp{Worker: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint())}
		if t == cmdWorkerWith {
			x.Has = ReadStrings(r)
		}
		c = x
	case CmdPutSchedule, cmdChangeSchedule, cmdFireSchedule:
		var err error
		if c, err = readSchedule(t, r); err != nil {
			return nil, err
		}
	case CmdCounted:
		return decodeCounted(r)
	case cmdExtended:
		return nil, wire.ErrCorrupt
	case cmdFollowing:
		return decodeFollowing(r)
	case cmdParts:
		return decodeParts(r)
	case cmdResized:
		return decodeResized(r)
	case cmdContinued:
		return decodeContinued(r)
	case cmdGuarded:
		return decodeGuarded(r)
	case cmdJobWork:
		return decodeJobWork(r)
	case cmdOffering:
		return decodeOffering(r)
	case cmdOnHost:
		return decodeOnHost(r)
	case cmdHeld:
		return decodeHeld(r)
	case cmdLargeResult:
		return decodeLargeResult(r)
	case cmdAccessed:
		return decodeAccessed(r)
	case cmdConditioned:
		return decodeConditioned(r)
	case CmdAs:
		return readAs(r)
	case cmdOpenStep:
		return readOpenStep(r)
	case cmdRaiseLevel:
		return readRaiseLevel(r)
	default:
		c = readPlain(t, r)
		if c == nil && r.Err() == nil {
			return nil, &VersionError{What: "command type", Got: t, Want: CmdNewest}
		}
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	return c, nil
}

// readPlain reads a command whose type always has the same fields. It returns nil for other
// types.
func readPlain(t byte, r *wire.Reader) Command {
	switch t {
	case cmdHear:
		return &Hear{ID: r.String(), Order: r.Uint()}
	case cmdDetach:
		return &Detach{ID: r.String()}
	case cmdReceiveFiles:
		return &ReceiveFiles{Loop: r.String(), LoopHistory: r.String(), NextBundle: r.Uint()}
	case cmdFreeFiles:
		return &FreeFiles{Bytes: r.Uint()}
	case cmdAdoptWork:
		return &AdoptWork{}
	case cmdStoreLoops:
		return &StoreLoops{Loops: ReadStrings(r)}
	case cmdAdvanceFastPath:
		return readAdvanceFastPath(r)
	case cmdChangeStep:
		return &ChangeStep{ID: r.String(), Change: StepChange(r.Byte())}
	case cmdCancel:
		return &Cancel{ID: r.String()}
	case CmdReplace:
		return readReplace(r)
	case cmdSpeculate:
		return &Speculate{}
	case cmdKeepReceipt:
		return &KeepReceipt{Key: r.String(), Note: r.String()}
	case CmdTick:
		return &Tick{}
	case cmdUpload:
		return &Upload{Owner: r.String(), Hash: chunk.Hash(r.Fixed(chunk.HashBytes)), Bytes: r.Bytes()}
	case cmdUploadFile:
		return readUploadFile(r)
	case cmdEndUploads:
		return &EndUploads{}
	case cmdFenceUploads:
		return &FenceUploads{Below: r.Uint()}
	case cmdFoundCluster:
		return &FoundCluster{Cluster: r.String()}
	case cmdSetQueue:
		return readSetQueue(r)
	case cmdRetry, cmdRetrySelected:
		return &Retry{ID: r.String(), Request: r.String(), Selected: t == cmdRetrySelected}
	case cmdDiscard:
		return &RemoveTask{ID: r.String()}
	case cmdPurgeTask:
		return &PurgeTask{ID: r.String()}
	case cmdSetShift:
		return &SetShift{Shift: r.Int()}
	case cmdSetFull:
		return &SetFull{Reason: r.String()}
	case cmdSetMemory:
		return &SetMemory{Bytes: r.Uint(), Node: r.String()}
	case cmdConfirmBackup:
		return &ConfirmBackup{Taken: r.Int()}
	case cmdEndPause:
		return &EndPause{}
	case cmdNodeStarted:
		return readNodeStarted(r)
	case cmdSaveCheckpoint, cmdSaveWithFiles:
		return readSaveCheckpoint(r, t)
	}
	return readWorkerCommand(t, r)
}

// readWorkerCommand continues readPlain with the commands that concern a worker.
func readWorkerCommand(t byte, r *wire.Reader) Command {
	switch t {
	case cmdSlots:
		return &WorkerSlots{Worker: r.String(), Incarnation: r.Uint(), Slots: uint32(r.Uint())}
	case cmdWorkerLost:
		return readWorkerLost(r)
	case cmdWorkerSilent:
		return &WorkerSilent{WorkerLost: *readWorkerLost(r), Awaited: readAwaited(r)}
	case cmdWorkerHeard:
		return &WorkerHeard{Worker: r.String(), Incarnation: r.Uint(), Patience: r.Int(), Resent: readAttempts(r)}
	case cmdWorkerOffers:
		return &WorkerOffers{Worker: r.String(), Incarnation: r.Uint(), Offer: readOffer(r)}
	case cmdWorkerIdle:
		return &DrainWorker{Worker: r.String(), Drain: r.Bool()}
	case cmdOrderWorker:
		return &OrderWorker{Worker: r.String(), Order: WorkerOrder(r.Byte())}
	case cmdWorkerHost:
		return &WorkerHost{Worker: r.String(), Incarnation: r.Uint(), Host: r.Uint()}
	}
	return readJobCommand(t, r)
}

// readJobCommand continues readPlain with the commands that concern a job.
func readJobCommand(t byte, r *wire.Reader) Command {
	switch t {
	case cmdOpenJob, cmdOpenOrdered:
		return &OpenJob{ID: r.String(), Body: r.Bytes(), Fold: r.String(), Ordered: t == cmdOpenOrdered}
	case cmdSealJob:
		return &SealJob{ID: r.String(), Total: r.Uint()}
	case cmdCancelJob:
		return &CancelJob{ID: r.String()}
	case cmdLimitJob:
		return &LimitJob{ID: r.String(), Concurrency: uint32(r.Uint())}
	case cmdAttendJob:
		return &AttendJob{ID: r.String(), Attendance: Attendance(r.Byte())}
	case cmdRaiseRetries:
		return &RaiseRetries{ID: r.String(), Retries: uint32(r.Uint())}
	case cmdLimitFailures:
		return &LimitFailures{ID: r.String(), StopAfter: uint32(r.Uint())}
	case cmdSpeculateJob:
		return &SpeculateJob{ID: r.String(), Mode: SpeculationMode(r.Byte())}
	case cmdRemoveJob:
		return &RemoveJob{ID: r.String()}
	}
	return readDeploymentCommand(t, r)
}

// The fields of a command have fixed places, so a new field would make earlier entries unreadable.
// New fields therefore travel in the extension, a list of tagged values before the command:
//
//	cmdExtended, 1 field, tag extAwaited, no bytes, cmdSubmit, the fields of the Submit
//
// A command whose new fields are all zero has no extension, so earlier releases can read it. To add
// a field, give it a tag, and handle the tag in the command's appendExtension and setExtension.

// Tags of the extension. All commands share one range, and write their tags in ascending order.
const (
	extAwaited      = 1  // Submit.Awaited
	extUnreported   = 2  // Submit.Unreported
	extYield        = 9  // Complete.Yield
	extStep         = 10 // Submit.Step
	extVote         = 11 // Complete.VotesToStop
	extWorkingCopy  = 12 // Complete.StoreInterval and Complete.WorkingCopy
	extStoreEvery   = 13 // OpenStep.StoreEvery
	extShortage     = 16 // Complete.Shortage
	extNotes        = 20 // Complete.Notes
	extOversized    = 21 // Complete.Oversized
	extUndraftable  = 22 // Complete.Undraftable
	extDrainTimeout = 25 // WorkerHost.DrainTimeout
	extMissed       = 28 // FireSchedule.Missed
	extTimers       = 29 // Submit.Timers
	extDefaultSpace = 30 // Complete.DefaultSpace
	extNaming       = 36 // Submit.Naming
	extEarlier      = 37 // OpenJob.Earlier
	ExtNewest       = extEarlier
)

// setExtension reads the value of a field, and returns false if the command cannot have it.
// A call through an interface would allocate a reader for each field.
func setExtension(c Command, tag uint64, value *wire.Reader) bool {
	switch c := c.(type) {
	case *Submit:
		return c.setExtension(tag, value)
	case *Complete:
		return c.setExtension(tag, value)
	case *OpenStep:
		return c.setExtension(tag, value)
	case *OpenJob:
		return c.setExtension(tag, value)
	case *FireSchedule:
		return c.setExtension(tag, value)
	case *WorkerHost:
		return c.setExtension(tag, value)
	}
	return false
}

// extensionWriter appends an extension to out, or nothing if it gets no field.
type extensionWriter struct {
	out     []byte
	countAt int // index of the number of fields in out; 0 before the first field
}

func (w *extensionWriter) put(tag uint64, value []byte) {
	if w.countAt == 0 {
		w.out = append(w.out, cmdExtended, 0)
		w.countAt = len(w.out) - 1
	}
	w.out[w.countAt]++ // a command has fewer than 128 fields, so their number takes one byte
	w.out = wire.AppendBytes(wire.AppendUint(w.out, tag), value)
}

// decodeExtensible is like DecodeCommandOfType, but allows an extension. Only As can come before
// that.
func decodeExtensible(r *wire.Reader, t byte) (Command, error) {
	if t != cmdExtended {
		return DecodeCommandOfType(r, t)
	}
	fields := r.Rest() // they can be set only when the command exists
	for range r.Count() {
		r.Uint()
		r.Bytes()
	}
	t = r.Byte()
	if t == CmdAs { // would allow endless nesting
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if err != nil {
		return nil, err
	}
	if err := readExtension(wire.NewReader(fields), c); err != nil {
		return nil, err
	}
	return c, nil
}

// readExtension sets the fields of an extension in its command.
func readExtension(r *wire.Reader, c Command) error {
	count := r.Count()
	if count == 0 {
		return wire.ErrCorrupt
	}
	var last uint64
	for range count {
		tag := r.Uint()
		value := wire.NewReader(r.Bytes())
		if tag > ExtNewest {
			return &VersionError{What: "command field", Got: byte(min(tag, 255)), Want: ExtNewest}
		}
		if tag <= last || !setExtension(c, tag, value) {
			return wire.ErrCorrupt
		}
		if err := value.Done(); err != nil {
			return err
		}
		last = tag
	}
	return nil
}

func (c *Submit) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.Awaited {
		w.put(extAwaited, nil)
	} else if c.Unreported {
		w.put(extUnreported, nil)
	}
	if c.Step != "" {
		w.put(extStep, wire.AppendString(nil, c.Step))
	}
	if len(c.Timers) > 0 {
		w.put(extTimers, appendRestoredTimers(nil, c.Timers))
	}
	if c.Naming != (Naming{}) {
		w.put(extNaming, c.Naming.append(nil))
	}
	return w.out
}

func (c *Submit) setExtension(tag uint64, value *wire.Reader) bool {
	switch tag {
	case extAwaited:
		c.Awaited = true
	case extUnreported:
		c.Unreported = true
		return !c.Awaited
	case extStep:
		c.Step = value.String()
		return c.Step != ""
	case extTimers:
		c.Timers = readRestoredTimers(value)
		return len(c.Timers) > 0
	case extNaming:
		c.Naming = readNaming(value)
		return c.Naming != Naming{}
	default:
		return false
	}
	return true
}

func (c *Complete) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.Yield != nil {
		w.put(extYield, c.Yield.append(nil))
	}
	if c.VotesToStop {
		w.put(extVote, nil)
	}
	if c.StoreInterval != 0 {
		w.put(extWorkingCopy, wire.AppendUint(wire.AppendUint(nil, c.StoreInterval), c.WorkingCopy))
	}
	if c.Shortage != "" {
		w.put(extShortage, wire.AppendString(nil, c.Shortage))
	}
	if len(c.Notes) > 0 {
		value := wire.AppendUint(nil, uint64(len(c.Notes)))
		for _, note := range c.Notes {
			value = wire.AppendBytes(value, note)
		}
		w.put(extNotes, value)
	}
	if c.Oversized {
		w.put(extOversized, nil)
	}
	if c.Undraftable {
		w.put(extUndraftable, nil)
	}
	if c.DefaultSpace != 0 {
		w.put(extDefaultSpace, wire.AppendUint(nil, c.DefaultSpace))
	}
	return w.out
}

func (c *Complete) setExtension(tag uint64, value *wire.Reader) bool {
	switch tag {
	case extYield:
		c.Yield = readYield(value)
	case extVote:
		c.VotesToStop = true
	case extWorkingCopy:
		c.StoreInterval, c.WorkingCopy = value.Uint(), value.Uint()
		return c.StoreInterval != 0
	case extShortage:
		c.Shortage = value.String()
		return c.Shortage != ""
	case extNotes:
		for range value.Count() {
			c.Notes = append(c.Notes, value.Bytes())
		}
		return len(c.Notes) > 0
	case extOversized:
		c.Oversized = true
	case extUndraftable:
		c.Undraftable = true
	case extDefaultSpace:
		c.DefaultSpace = value.Uint()
		return c.DefaultSpace != 0
	default:
		return false
	}
	return true
}

func (c *OpenJob) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if len(c.Earlier) > 0 {
		w.put(extEarlier, appendEarlierJobs(nil, c.Earlier))
	}
	return w.out
}

func (c *OpenJob) setExtension(tag uint64, value *wire.Reader) bool {
	if tag != extEarlier {
		return false
	}
	c.Earlier = readEarlierJobs(value)
	return len(c.Earlier) > 0
}

func (c *OpenStep) appendExtension(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.StoreEvery != 0 {
		w.put(extStoreEvery, wire.AppendInt(nil, c.StoreEvery))
	}
	return w.out
}

func (c *OpenStep) setExtension(tag uint64, value *wire.Reader) bool {
	if tag != extStoreEvery {
		return false
	}
	c.StoreEvery = value.Int()
	return c.StoreEvery != 0
}
