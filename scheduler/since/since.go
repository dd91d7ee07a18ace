// Package since names the feature level from which each rule of the scheduler applies.
//
// The feature level is a number in the state. It allows nodes of different versions to compute
// the same state from the same log. New commands, records and rules take effect only at the
// level that introduces them, and the leader raises the level only when every member supports
// the new one.
//
// Levels 1 to 11 are released, and therefore closed: never add, change or remove one of their
// rules, commands or records. New ones start at level 12, which stays open until a release has it.
//
// A farm serves only from record.FloorLevel on. The rules of lower levels stay because the log
// holds commands and no decisions, so only they can replay what an earlier release has
// acknowledged. Only the scheduler and fsm ask for such a level.
//
// To change a rule of Step, add a constant with the open level to the end of this list, and write
// the new rule beside the old one:
//
//	if s.Level >= since.OrderedFolds { … }
//
// The texts of causes and problems are rules too, because the state stores them.
//
// A build refuses states, snapshots and log entries above record.NewestLevel before it changes
// anything.
package since

const (
	// OrderedFolds is the level from which jobs can be ordered. From this level on, results
	// that are not folded yet do not expire.
	OrderedFolds = 2

	// LoneSuspects is the level from which a task that has lost several workers runs alone, and
	// from which only it is blamed for further losses (see scheduler/worker_loss.go).
	LoneSuspects = 2

	// KeptOutcomes is the level from which a task keeps the outcomes of earlier attempts.
	KeptOutcomes = 2

	// QueueLimits is the level from which MaxLive and MaxKeys apply to each queue instead of the
	// whole farm, so that a full queue leaves room for the others.
	QueueLimits = 2
	// OutdatedUncounted is the level from which Counts.Failed leaves out changes that were
	// planned again (see Task.Outdated).
	OutdatedUncounted = 2
	// FairKeys is the level from which keys take turns, see turn.go in internal/placement.
	FairKeys = 2
	// KeptDependencies is the level from which a finished task is kept while a live task
	// depends on it.
	KeptDependencies = 2
	// SameIDSameWork is the level from which a task fails if it submits different work with the
	// ID of an existing task.
	SameIDSameWork = 2
	// Calendar is the level from which the calendar is separate from log time (see
	// scheduler/farm.go).
	Calendar = 2
	// LargeResults is the level from which a finished task refers to the chunks of a result
	// that is too large for its outcome.
	LargeResults = 2
	// Security is the level from which a farm can be secured. Tokens, owners and the audit log
	// exist only after that, see access/trust.go.
	Security = 2
	// Transactions is the level from which tasks can import namespaces and wait for conditions, see
	// scheduler/transaction.go and scheduler/transaction_wait.go.
	Transactions = 2

	// WideIDs is the level from which the IDs of tasks and jobs can contain ':' and '@'.
	WideIDs = 3
	// LastingRights is the level from which accepted tasks keep the rights of a token that has
	// expired, and from which schedules can be handed over.
	LastingRights = 3
	// ScopedUniqueKeys is the level from which a unique key does not reveal its task to foreign
	// tokens.
	ScopedUniqueKeys = 3
	// ConfirmedBackups is the level from which the state has the date of the last backup.
	ConfirmedBackups = 3
	// WholeJobs is the level from which a job records whether it has received the end of its input,
	// from which a cancelled job can be resumed, and from which a job is sealed by its number of
	// inputs.
	WholeJobs = 3
	// DividedTasks is the level from which tasks can be divided.
	DividedTasks = 3
	// Conditions is the level from which reports have a Condition.
	Conditions = 3
	// Reservations is the level from which clients can reserve namespaces.
	Reservations = 3
	// StrandedTransactions is the level from which a transaction without a worker leaves its
	// namespace queues.
	StrandedTransactions = 3
	// TransactionSeries is the level from which a worker gets transactions of one namespace queue
	// in advance, see scheduler/transaction.go.
	TransactionSeries = 3
	// ExactPlacement is the level from which a replica that has just loaded its state places every
	// task like the others, see placement.Placement.SetExact.
	ExactPlacement = 3
	// Patience is the level from which the farm waits for the long attempts of a silent worker, see
	// scheduler/worker_loss.go.
	Patience = 3
	// ValuedFolds is the level from which a fold task that had no results to fold does not replace
	// Job.LastFold.
	ValuedFolds = 3
	// StatedKinds is the level from which tasks and jobs can state their kind of work, such as
	// program or command, and from which the tasks of a map can call a handler.
	StatedKinds = 3
	// WorkerMachines is the level from which workers that are no nodes can run cells, and from
	// which tokens can have the role worker, see scheduler/worker.go.
	WorkerMachines = 3
	// Checkpoints is the level from which attempts can save checkpoints.
	Checkpoints = 3
	// Resources is the level from which workers can state their resources and lifetimes, and from
	// which tasks can ask for them.
	Resources = 3
	// RecordedUsage is the level from which the farm records the processor time and peak memory of
	// attempts.
	RecordedUsage = 3
	// ManyWorkers is the level from which a farm can have MaxWorkers instead of firstMaxWorkers.
	ManyWorkers = 3

	// ReturningWorkers is the level from which the attempts of a lost worker continue when it
	// returns, and from which operators can give orders to workers, see scheduler/worker_loss.go
	// and workers/worker.go.
	ReturningWorkers = 4

	// SickWorkers is the level from which an attempt can end with a fault of its worker, and from
	// which tasks avoid the workers on which they fail, see workers/health.go.
	SickWorkers = 4
	// CheckpointFiles is the level from which the checkpoints of programs can have files.
	CheckpointFiles = 4
	// RenewedTokens is the level from which short-lived tokens for workers can be renewed, see
	// access/token.go.
	RenewedTokens = 4
	// LossLimits is the level from which tasks can have the option FailAfterLosses, see
	// record/task_fault.go.
	LossLimits = 4
	// JobLimits is the level from which a job can limit its running attempts, see scheduler/job.go.
	JobLimits = 4
	// AccountedFiles is the level from which a job counts its discarded files, and from which a
	// failed task can keep files.
	AccountedFiles = 4
	// ContinuedRetries is the level from which the retry of a job can change the timeout, and keeps
	// checkpoints.
	ContinuedRetries = 4
	// JobRules is the level from which a map knows the inputs that it has received, can have a
	// limit of failed inputs, and waits for the task that begins its fold. See record/job.go,
	// scheduler/job_end.go and scheduler/job_fold.go.
	JobRules = 4
	// RemovedJobs is the level from which jobs can be removed, see scheduler/job_end.go.
	RemovedJobs = 4
	// PacedJobs is the level from which a job records its Pace.
	PacedJobs = 4
	// FairTokens is the level from which the jobs of different tokens take turns, see
	// scheduler/job_batch.go.
	FairTokens = 4
	// ReusedResults is the level from which a task can get the result of an earlier one, see
	// active/task_reuse.go.
	ReusedResults = 4
	// ClientFolders is the level from which commands can run in the folder of their client, see
	// workers/cooldown.go.
	ClientFolders = 4

	// InheritedWork is the level from which the work of a token can pass to another one. Below it,
	// that holds only for single schedules. See scheduler/access_handover.go.
	InheritedWork = 5
	// NotedOutsiders is the level from which tasks and schedules record that another token has
	// started or chosen their work. See access/handover.go.
	NotedOutsiders = 5
	// PlainBundles is the level from which bundles can have plain twins. See record/blob.go.
	PlainBundles = 5
	// RaisedLimits is the level from which Replace.Timeout applies to a cancelled task that runs
	// again, and from which a job records its ChangedLimits. See record/job_retry.go.
	RaisedLimits = 5
	// GuardedFolds is the level from which a job notices that another one has disturbed its fold.
	// See scheduler/job_fold.go.
	GuardedFolds = 5
	// ResumedFolds is the level from which retried inputs keep their position in an ordered fold.
	// See record/job_fold.go.
	ResumedFolds = 5
	// RaisedRetries is the level from which the tasks of an existing job can get more retries. See
	// scheduler/job_retry.go.
	RaisedRetries = 5
	// ChunkFiles is the level from which large chunks are stored as files beside the log, see
	// blobs/chunks.go.
	ChunkFiles = 5
	// LargeFiles is the level from which shared, input and output files can have 16 GiB, see
	// blobs/files.go.
	LargeFiles = 5
	// Receipts is the level from which the state keeps receipts. See scheduler/apply.go.
	Receipts = 5
	// RetentionByOutcome is the level from which a success displaces neither a failed task nor the
	// results of a job, from which a retention period of a task's own always holds, and from which
	// tasks expire on an idle farm. See retention/finished.go.
	RetentionByOutcome = 5
	// RevokedCancellations is the level from which a task that is being cancelled ends when it is
	// revoked. Otherwise it waits for its turn and for a worker, which may never come. See
	// scheduler/report.go.
	RevokedCancellations = 5
	// RecordedDuplicates is the level from which a task records its submissions that created no
	// task because of a unique key. See scheduler/task_reuse.go.
	RecordedDuplicates = 5
	// EndedBackoffs is the level from which a Retry lets a task in its backoff start now. See
	// scheduler/task_retry.go.
	EndedBackoffs = 5
	// SeparateRuns is the level from which no two inputs of a job get their result from the same
	// run. See active/task_reuse.go.
	SeparateRuns = 5
	// NamedFiles is the level from which fingerprints have ReuseTerms, and from which each task
	// that must run ends the reuse of the earlier ones with the same work. See
	// active/task_reuse.go.
	NamedFiles = 5
	// RestingWorkers is the level from which a job records what each worker has done, and from
	// which a worker cools down when the inputs of a job keep failing there. See
	// workers/cooldown.go.
	RestingWorkers = 5
	// HeldJobs is the level from which a job has an Attendance, see scheduler/job.go.
	HeldJobs = 5
	// Speculation is the level from which a job records its typical duration, and from which a
	// straggler can get a second attempt. See record/job_batch.go and scheduler/speculation.go.
	Speculation = 5

	// AskedSpeculation is the level from which only jobs that have asked get second attempts, and
	// only for tasks that cannot write to a granted folder. See scheduler/speculation.go.
	AskedSpeculation = 6
	// WaitingHandlers is the level from which a handler can wait for a change of the namespaces
	// that it has read, or for a time. See scheduler/transaction_wait.go.
	WaitingHandlers = 6
	// WorkNamespaces is the level from which a token with the role work can have patterns of
	// namespaces.
	WorkNamespaces = 6
	// RecordedDrops is the level from which a task fails if another handler holds the unique key of
	// its subtask, and from which its causes name other subtasks and writes without an effect. See
	// scheduler/task_reuse.go.
	RecordedDrops = 6
	// RecordedExpiries is the level from which the state counts the failed tasks that a short Keep
	// has removed. See retention/kept.go.
	RecordedExpiries = 6
	// EndedUploads is the level from which unused chunks go with their job, and with the command
	// EndUploads.
	EndedUploads = 6
	// Methods is the level from which a program can run in a namespace. Its attached input has the
	// arguments of its method.
	Methods = 6
	// SeparateBodies is the level from which a large body has a record of its own, see
	// scheduler/task.go.
	SeparateBodies = 6
	// SickMachines is the level from which failures and stragglers count against all workers of a
	// machine. See workers/cooldown.go.
	SickMachines = 6
	// AllocationLabels is the level from which the label of a job in Slurm has its own rules, see
	// scheduler/submit.go.
	AllocationLabels = 6
	// LargeMessages is the level from which a cell can have an attached input: the arguments of a
	// message.
	LargeMessages = 6
	// StayingNamespaces is the level from which the tasks of a large namespace wait for its home
	// worker. See namespaces/holder.go.
	StayingNamespaces = 6
	// LargeVariables is the level from which MaxValueBytes and MaxDeltaBytes apply, and from which
	// workers of earlier releases get no namespace with a variable above EarlyVariableBytes.
	LargeVariables = 6
	// EarlierCommands is the level from which commandLookahead applies, see scheduler/worker.go.
	EarlierCommands = 6

	// EndlessTimers is the level from which a chain with delays has no limit of depth, and from
	// which all other chains have the limit MaxMessageDepth. See record/subtask.go.
	EndlessTimers = 7
	// PassedKeys is the level from which a finishing task passes its unique key to its subtask, and
	// from which a subtask that loses its key to another handler is dropped. See
	// scheduler/task_reuse.go.
	PassedKeys = 7
	// RetriedWaits is the level from which a Retry lets a blocked task run now. See
	// scheduler/task_retry.go.
	RetriedWaits = 7
	// HeldTransactions is the level from which a task keeps no reserved place while its queue holds
	// it back. See scheduler/transaction_wait.go.
	HeldTransactions = 7
	// ConfinedSubtasks is the level from which the namespaces of a worker's token also limit the
	// subtasks of its handlers. See record/access_handover.go.
	ConfinedSubtasks = 7
	// RemovingCommits is the level from which a transaction can remove namespaces.
	RemovingCommits = 7
	// StoredHistory is the level from which earlier outcomes and long causes have records of their
	// own, see record/task_retry.go.
	StoredHistory = 7
	// OwnAllocations is the level from which a worker of "farm worker --slurm" meets the label of
	// each job with its options. So a job can have a label of its own. See kinds.AllocationLabel.
	OwnAllocations = 7
	// CountedMemory is the level from which the memory budget can have a limit, and from which a
	// farm can have MaxNamespaces. See scheduler/memory.go.
	CountedMemory = 7
	// LastingHomeWorkers is the level from which the loss of a worker leaves its idle namespaces as
	// they are. See namespaces/holder.go.
	LastingHomeWorkers = 7
	// ThriftyAllocations is the level from which a returned task looks for a worker with more time
	// than it has needed, and from which machinePause applies. See scheduler/assign.go and
	// scheduler/submit.go.
	ThriftyAllocations = 7
	// SmallerStays is the level from which resources.StayingBytes applies. See
	// namespaces/holder.go.
	SmallerStays = 7
	// Deployments is the level from which a program can be deployed, and from which a method can
	// remove its namespace. See record/deployment.go and scheduler/subtask.go.
	Deployments = 7

	// WorkBudgets is the level from which a log entry changes only a limited number of tasks. See
	// scheduler/budget.go.
	WorkBudgets = 8
	// BoundedAdvance is the level from which the attempts that a worker gets in advance have a
	// limit in bytes. See record/worker.go.
	BoundedAdvance = 8
	// FinalAnswers is the level from which tokens can have the role call, and from which a call
	// records how its caller hears of a failure. See record/access.go and record/report.go.
	FinalAnswers = 8
	// FollowingTasks is the level from which a submission can name the task that it follows. See
	// scheduler/submit.go.
	FollowingTasks = 8
	// CommittedSideEffects is the level from which code that can act outside farm is not assigned
	// in advance. See record/worker.go.
	CommittedSideEffects = 8
	// OwnBacklogs is the level from which a full memory budget stops only the work that adds to a
	// backlog. See scheduler/memory_backlog.go.
	OwnBacklogs = 8
	// WaitingSchedules is the level from which a schedule waits for room instead of skipping a run.
	// See scheduler/schedule.go.
	WaitingSchedules = 8
	// Services is the level from which a deployment can have a type, slots and a commit, can switch
	// together with others, and can be widened. See record/deployment.go.
	Services = 8
	// PausesInAllAllocations is the level from which machinePause also applies in the allocations
	// of "farm worker --slurm".
	PausesInAllAllocations = 8
	// RecordedPasses is the level from which a task has a cause if its unique key passes on within
	// its period. See scheduler/task_reuse.go.
	RecordedPasses = 8
	// SingleAttempts is the level from which a worker with OwnAllocationNeed gets nothing in
	// advance.
	SingleAttempts = 8
	// MessageOrigins is the level from which a message knows the client's task that has caused it.
	// See active/subtask.go.
	MessageOrigins = 8
	// TracedCalls is the level from which a task records the version that has run it, and the
	// object that has sent it. See record/task.go.
	TracedCalls = 8
	// ReportedTimers is the level from which removals, restores and forks name timers, and a
	// removal can cancel them. See scheduler/timers.go.
	ReportedTimers = 8
	// BoundMessages is the level from which methods have named timers and replies. See
	// retention/subtask_binding.go.
	BoundMessages = 8
	// GuardedRestores is the level from which a Restore can state the version that it replaces. See
	// namespaces/history.go.
	GuardedRestores = 8

	// DescribedConflicts is the level from which the conflict of a subtask's ID names the state of
	// the existing task.
	DescribedConflicts = 9
	// Broadcasts is the level from which a report can have MaxBroadcast submissions. See
	// scheduler/subtask.go.
	Broadcasts = 9
	// ServedCallers is the level from which waiting callers take turns with timers and messages.
	// See scheduler/deployment_calls.go.
	ServedCallers = 9
	// UniqueSchedules is the level from which a schedule measures the period of its unique key
	// between its own times, and counts the times that it skips for that key. See
	// scheduler/schedule.go.
	UniqueSchedules = 9
	// DistantTimes is the level from which start times and deadlines can be a hundred years away.
	// See record/task_timing.go.
	DistantTimes = 9
	// RecordedSources is the level from which a task records its source, whether a client waits for
	// it, and the kind of its failure. See record/task_source.go.
	RecordedSources = 9
	// YieldingBatches is the level from which a batch can leave its unstarted inputs to new tasks.
	// See scheduler/job_batch.go.
	YieldingBatches = 9
	// KeptStarts is the level from which a retry keeps the start time of an object's timer. See
	// scheduler/task_retry.go.
	KeptStarts = 9
	// WantedFailures is the level from which a failed named timer or reply stays while its object
	// wants it. See retention/subtask_binding.go.
	WantedFailures = 9
	// ReportedRequests is the level from which removals, restores and forks name open requests. See
	// scheduler/namespace.go.
	ReportedRequests = 9
	// SparedTimers is the level from which a refusal for lack of memory does not advise cancelling
	// timers. See scheduler/memory.go.
	SparedTimers = 9
	// RecordedSteps is the level from which steps have records, and the farm can repeat them. See
	// loops/step.go.
	RecordedSteps = 9
	// OwnLongLivedMemory is the level from which each deployment has its own backlog, long-lived
	// memory has its own limit, and free memory ends a wait for it. See scheduler/memory_backlog.go
	// and scheduler/memory_backlog.go.
	OwnLongLivedMemory = 9
	// WeighedChanges is the level from which work budgets count the bytes of namespaces. See
	// scheduler/budget.go.
	WeighedChanges = 9
	// DistinctFolds is the level from which the fold tasks of two tasks with one ID stay apart. See
	// active/job.go.
	DistinctFolds = 9
	// DistinctReplacements is the level from which the retry of a job never adopts an earlier task.
	// See scheduler/job_retry.go.
	DistinctReplacements = 9

	// KeptPlaces is the level from which the parts of a task keep its priority and its place. See
	// record/job_batch.go.
	KeptPlaces = 10
	// OrderedMessages is the level from which later tasks do not pass the messages that a step
	// buffers, and from which these messages record their sender. See loops/step_order.go.
	OrderedMessages = 10
	// KeptMessages is the level from which an undo keeps the messages of senders that it does not
	// restore. See loops/step_undo.go.
	KeptMessages = 10
	// KeptResources is the level from which a resumed message keeps its own resources. See
	// scheduler/step_open.go.
	KeptResources = 10
	// SkippedSupersteps is the level from which a loop passes supersteps that have no task. See
	// scheduler/loop.go.
	SkippedSupersteps = 10
	// AdmittedValues is the level from which all files that a schedule holds must keep the limits
	// of files, also those that a deployment replaces. See blobs/blob.go.
	AdmittedValues = 10
	// LoopsAsCallers is the level from which a deployment respects the running loops. See
	// scheduler/access_handover.go.
	LoopsAsCallers = 10
	// LastingTokens is the level from which a hand-over checks loops, and from which loops and open
	// jobs keep their expired tokens. See scheduler/access_handover.go.
	LastingTokens = 10
	// CountedFolds is the level from which every live fold task keeps its results, whatever its ID
	// is. See active/job.go.
	CountedFolds = 10
	// RecordedDescent is the level from which a job's removal spares the tasks that only have IDs
	// like its subtasks, and from which no part takes the ID of a loop. See record/job.go.
	RecordedDescent = 10

	// RevisedShares is the level from which a deployed call changes its share when its loop changes
	// its needs or resources. See changeDemand.
	RevisedShares = 10

	// StoredIntervals is the level from which a loop can store its variables only now and then. See
	// scheduler/loop_interval.go.
	StoredIntervals = 10
	// LoopHistories is the level from which a loop keeps output, warnings, values and files of its
	// earlier rounds. See loops/history.go.
	LoopHistories = 10
	// KeptFailures is the level from which a job keeps the records of its removed failures, and
	// from which a replaced task is not parked. See record/job_end.go.
	KeptFailures = 10
	// SpanlessFailures is the level from which the retry of a cancelled job also repeats the failed
	// inputs of a batch that has no span. See stopFolding.
	SpanlessFailures = 10

	// RestartedScripts is the level from which a loop marks its namespaces, and from which the
	// command of an interrupted step runs its cancelled parts again. See loops/markers.go and
	// scheduler/step_open.go.
	RestartedScripts = 10
	// UndoneRepairs is the level from which a repaired loop can be undone. See loops/step_undo.go.
	UndoneRepairs = 10
	// LentRetries is the level from which the messages of a loop get its retries, and resumed
	// tasks get a backoff with their first retries. See LendRetries.
	LentRetries = 10
	// CorrectedParts is the level from which the new code of a resumed loop also replaces a part
	// with a checkpoint. See ContinuesCheckpoint.
	CorrectedParts = 10
	// SkippedMessages is the level from which a loop can continue without a failed message. See
	// SkipMessage.
	SkippedMessages = 10

	// FreedIDs is the level from which a new task can take the ID of a removed task that its job
	// keeps. See retention/job_end.go.
	FreedIDs = 11
	// SingleAnswers is the level from which the error that a request returns uses no retry that a
	// step has lent to it. See RetriesAfter.
	SingleAnswers = 11
	// UnrepeatedParts is the level from which an interrupted step does not repeat a part with the
	// loss limit 1 that may have begun. See removeInterruptedPart.
	UnrepeatedParts = 11
	// LastingArguments is the level from which a loop remembers its --store-every even if no store
	// interval has begun. Only the leader of release 0.11 reads that, so LentToMessages ends it.
	LastingArguments = 11
	// ScopedValues is the level from which a loop history records the scope of each value. See
	// loops/history_entries.go.
	ScopedValues = 11
	// YieldingFiles is the level from which the received files of loops give way on full disks, and
	// from which the removal of a loop includes its last parts with files. See
	// retention/history.go.
	YieldingFiles = 11
	// UncountedDrops is the level from which Counts.Cancelled leaves out the tasks of dropped store
	// intervals.
	UncountedDrops = 11
	// HeededShortages is the level from which a loop runs ordinary rounds while its working copies
	// do not fit into a worker. See record/loop_interval.go.
	HeededShortages = 11
	// PlannedEnds is the level from which a loop stores its store interval before a worker leaves
	// on purpose. See loops/drain.go.
	PlannedEnds = 11
	// ReservedSlots is the level from which a running loop keeps slots, lays its members out on
	// them, and stores early to use other ones. See loops/reservation.go.
	ReservedSlots = 11
	// AwaitedStoreIntervals is the level from which the farm waits for the working copies of a
	// silent worker. See scheduler/loop_interval.go.
	AwaitedStoreIntervals = 11
	// CommonTurns is the level from which loops and the tasks outside jobs take turns too. See
	// scheduler/job_batch.go.
	CommonTurns = 11
	// FastPathRounds is the level from which the rounds of a store interval can run outside the
	// log. See loops/fastpath.go.
	FastPathRounds = 11
	// NamedDiscards is the level from which a loop blames the full memory, and not a worker, if a
	// discarded attempt costs its store interval. See awaitMemory.
	NamedDiscards = 11
	// SeparateEnds is the level from which the undo and the removal of a loop do not overlap. See
	// OtherEndAllowed.
	SeparateEnds = 11
	// RecordedSetups is the level from which the mark of a loop has its setup, and the changes of
	// the variables that it only reads. See namespaces/loop_markers.go and
	// namespaces/loop_markers.go.
	RecordedSetups = 11
	// RecordedLaterEvents is the level from which the farm records what follows the failure of a
	// task. See record/task_source.go.
	RecordedLaterEvents = 11

	// GenuineParts is the level from which a message with the ID of a part does not pass for that
	// part. See LivePart.
	GenuineParts = 12
	// FirmAnchors is the level from which no other work takes the last slot beside a working copy,
	// and from which workers divide their slots between loops and other tasks. See
	// loops/reservation.go.
	FirmAnchors = 12
	// DefaultStoreIntervals is the level from which a new loop has store intervals by default, and
	// from which each loop falls back to ordinary rounds by itself. See loops/interval.go,
	// loops/interval.go and loops/loss.go.
	DefaultStoreIntervals = 12
	// RequestedStores is the level from which a loop stores before anything else that farm decides
	// could cost its rounds. See loops/drain.go.
	RequestedStores = 12
	// LentToMessages is the level from which the messages of a plain step get its arguments, and
	// from which steps and loops keep the files of their messages. See loops/step.go.
	LentToMessages = 12
	// CountedSupersteps is the level from which the buffered messages of loops count for the limit
	// of their receiver. See roomInSuperstep.
	CountedSupersteps = 12
	// CutRounds is the level from which a stopping loop gives up a round that cannot end. See
	// loops/loop.go.
	CutRounds = 12
	// SteeredLoops is the level from which other work sees and changes the group of a running loop
	// only between two rounds. See loops/steering.go.
	SteeredLoops = 12
	// LastingFailures is the level from which a failed message, timer or subtask outside a job
	// stays until somebody retries or removes it. See retention/kept.go.
	LastingFailures = 12
	// RepairedInputs is the level from which the success of an input dismisses its failures in
	// earlier jobs. See retention/retention.go.
	RepairedInputs = 12
	// CountedMisses is the level from which a schedule counts each time that gets no task. See
	// Schedule.Skipped.
	CountedMisses = 12
	// EndedTimers is the level from which each removal of a namespace ends the tasks that the
	// namespace has sent to itself, and from which the timers of others refuse a Drop. See
	// scheduler/timers.go.
	EndedTimers = 12
	// RestoredTimers is the level from which an import can bring timers. See scheduler/timers.go.
	RestoredTimers = 12
	// DefaultFiles is the level from which created files are kept by default. See blobs/files.go.
	DefaultFiles = 12
	// NamespaceReceipts is the level from which AdoptWork can let named work leave receipts. See
	// receipts/ledger.go.
	NamespaceReceipts = 12
	// StagedJobs is the level from which a job can take its inputs from earlier ones. See
	// active/pipeline.go.
	StagedJobs = 12
	// LongChunks is the level from which a chunk can have chunk.MaxLongBytes. Senders know it as
	// chunk.LongLevel.
	LongChunks = 12
)
