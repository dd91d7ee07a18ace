// Package since names the feature level from which each rule of the scheduler applies.
//
// The feature level is a number in the state. It allows nodes of different versions to compute
// the same state from the same log. New commands, records and rules take effect only at the
// level that introduces them, and the leader raises the level only when every member supports
// the new one.
//
// Levels 1 to 12 are released, and therefore closed: never add, change or remove one of their
// rules, commands or records. New ones start at level 13, which stays open until a release has it.
//
// A farm serves only from record.FloorLevel on. The rules of lower levels stay because the log
// holds commands and no decisions, so only they can replay what an earlier release has
// acknowledged. Only the scheduler and fsm ask for such a level.
//
// To change a rule of Step, add a constant to the block of the open level, and write the new rule
// beside the old one:
//
//	if s.Level >= since.OrderedFolds { … }
//
// The texts of causes and problems are rules too, because the state stores them.
//
// Each constant only summarises its rule. The code that reads the constant has the details. These
// terms occur besides those of docs/develop/terms.md:
//
//   - A map is a job with a list of inputs, and a batch is a task with several of them. A fold task
//     combines the results of one task of a job in a namespace.
//   - A cause is a text in a task that explains a failure, or has a note for the user.
//   - A unique key admits only one task at a time, or in a period.
//   - A worker gets a task in advance if it has no free slot for it yet.
//   - An allocation is a worker that Slurm has started for a limited time.
//   - A straggler is a task that runs much longer than the others of its job.
//   - The undo of a step or loop restores its namespaces to their content before it.
//
// A build refuses states, snapshots and log entries above record.NewestLevel before it changes
// anything.
package since

// The rules of level 2.
const (
	// OrderedFolds is the level from which jobs can fold their results in the order of the inputs,
	// and from which results do not expire before they are folded.
	OrderedFolds = 2

	// LoneSuspects is the level from which a task that has lost several workers runs alone, and
	// from which only that task is blamed for further losses.
	LoneSuspects = 2

	// KeptOutcomes is the level from which a task keeps the outcomes of earlier attempts.
	KeptOutcomes = 2

	// QueueLimits is the level from which MaxLive and MaxKeys apply to each queue instead of the
	// whole farm, so that a full queue leaves room for the others.
	QueueLimits = 2

	// OutdatedUncounted is the level from which Counts.Failed leaves out the changes that were
	// planned for an older version of their namespace.
	OutdatedUncounted = 2

	// FairKeys is the level from which the keys of a queue take turns.
	FairKeys = 2

	// KeptDependencies is the level from which a finished task is kept while a live task depends on
	// it.
	KeptDependencies = 2

	// SameIDSameWork is the level from which a task fails if it submits different work with the ID
	// of an existing task.
	SameIDSameWork = 2

	// Calendar is the level from which calendar time is separate from log time, and can be
	// corrected.
	Calendar = 2

	// LargeResults is the level from which a finished task refers to the chunks of a result that is
	// too large for its outcome.
	LargeResults = 2

	// Security is the level from which a farm can be secured. Tokens, owners and the audit log
	// exist only in a secured farm.
	Security = 2

	// Transactions is the level from which tasks can import namespaces and wait for conditions.
	Transactions = 2
)

// The rules of level 3.
const (
	// WideIDs is the level from which the IDs of tasks and jobs can contain ':' and '@'.
	WideIDs = 3

	// LastingRights is the level from which accepted tasks keep the rights of a token that has
	// expired, and from which schedules can be handed over to another token.
	LastingRights = 3

	// ScopedUniqueKeys is the level from which a duplicate submission does not reveal the task that
	// holds its unique key to a token that cannot see that task.
	ScopedUniqueKeys = 3

	// ConfirmedBackups is the level from which the state has the date of the last backup.
	ConfirmedBackups = 3

	// WholeJobs is the level from which a job records whether it has received the end of its input,
	// from which a cancelled job can be resumed, and from which a client states the number of
	// inputs when it seals (closes) a job.
	WholeJobs = 3

	// DividedTasks is the level from which a task with several inputs can be divided into smaller
	// tasks.
	DividedTasks = 3

	// Conditions is the level from which a blocked attempt can report the Condition for which it
	// waits.
	Conditions = 3

	// Reservations is the level from which clients can reserve namespaces, so that no other task
	// runs there.
	Reservations = 3

	// StrandedTransactions is the level from which a transaction that no worker could run leaves
	// its namespace queues.
	StrandedTransactions = 3

	// TransactionSeries is the level from which a worker gets consecutive transactions of one
	// namespace queue in advance.
	TransactionSeries = 3

	// ExactPlacement is the level from which a node that has just loaded its state gives every task
	// to the same worker as the other nodes do.
	ExactPlacement = 3

	// Patience is the level from which the farm waits for the long attempts of a silent worker.
	Patience = 3

	// ValuedFolds is the level from which a fold task that had no results to fold does not replace
	// Job.LastFold.
	ValuedFolds = 3

	// StatedKinds is the level from which tasks and jobs can state their kind of work, such as
	// program or command, and from which the tasks of a map can call a handler.
	StatedKinds = 3

	// WorkerMachines is the level from which workers that do not belong to a node can run cells,
	// and from which tokens can have the role worker.
	WorkerMachines = 3

	// Checkpoints is the level from which attempts can save checkpoints.
	Checkpoints = 3

	// Resources is the level from which workers can state their resources and lifetimes, and from
	// which tasks can ask for them.
	Resources = 3

	// RecordedUsage is the level from which the farm records the processor time and peak memory of
	// attempts.
	RecordedUsage = 3

	// ManyWorkers is the level from which a farm can have MaxWorkers, instead of the lower limit of
	// the first releases.
	ManyWorkers = 3
)

// The rules of level 4.
const (
	// ReturningWorkers is the level from which the attempts of a lost worker continue when it
	// returns, and from which operators can order a worker to drain or to stop.
	ReturningWorkers = 4

	// SickWorkers is the level from which an attempt can end with a fault of its worker, and from
	// which tasks avoid the workers on which they fail.
	SickWorkers = 4

	// CheckpointFiles is the level from which the checkpoints of programs can have files.
	CheckpointFiles = 4

	// RenewedTokens is the level from which short-lived tokens for workers can be renewed.
	RenewedTokens = 4

	// LossLimits is the level from which a task can state how many lost workers make it fail.
	LossLimits = 4

	// JobLimits is the level from which a job can limit its running attempts.
	JobLimits = 4

	// AccountedFiles is the level from which a job counts its discarded files, and from which a
	// failed task can keep files.
	AccountedFiles = 4

	// ContinuedRetries is the level from which the retry of a job can change the timeout, and keeps
	// checkpoints.
	ContinuedRetries = 4

	// JobRules is the level from which a map records the positions of the inputs that it has
	// received, can have a limit of failed inputs, and waits for the task that resets the variables
	// of its fold.
	JobRules = 4

	// RemovedJobs is the level from which jobs can be removed.
	RemovedJobs = 4

	// PacedJobs is the level from which a job records the rate at which its inputs finish.
	PacedJobs = 4

	// FairTokens is the level from which the jobs of different tokens take turns.
	FairTokens = 4

	// ReusedResults is the level from which a task can get the result of an earlier one.
	ReusedResults = 4

	// ClientFolders is the level from which commands can run in the folder of their client.
	ClientFolders = 4
)

// The rules of level 5.
const (
	// InheritedWork is the level from which all work of a token can be handed over to another
	// token. Below it, only single schedules can.
	InheritedWork = 5

	// NotedOutsiders is the level from which tasks and schedules record that another token has
	// started or chosen their work.
	NotedOutsiders = 5

	// PlainBundles is the level from which a bundle of files can have a plain twin: the same files
	// without their attributes.
	PlainBundles = 5

	// RaisedLimits is the level from which Replace.Timeout applies to a cancelled task that runs
	// again, and from which a job records its ChangedLimits.
	RaisedLimits = 5

	// GuardedFolds is the level from which a job notices that another job has changed the variables
	// of its fold.
	GuardedFolds = 5

	// ResumedFolds is the level from which retried inputs keep their position in an ordered fold.
	ResumedFolds = 5

	// RaisedRetries is the level from which the tasks of an existing job can get more retries.
	RaisedRetries = 5

	// ChunkFiles is the level from which large chunks are stored as files beside the log.
	ChunkFiles = 5

	// LargeFiles is the level from which shared, input and output files can have 16 GiB.
	LargeFiles = 5

	// Receipts is the level from which a client can store a note under a key, which makes its
	// request to cancel, retry or remove repeatable.
	Receipts = 5

	// RetentionByOutcome is the level from which a successful task displaces neither a failed task
	// nor the results of a job from the kept tasks, from which a task's own retention period always
	// holds, and from which tasks expire on an idle farm.
	RetentionByOutcome = 5

	// RevokedCancellations is the level from which a task that is being cancelled ends when it is
	// revoked. Below it, the task waits for its turn and for a worker, which may never come.
	RevokedCancellations = 5

	// RecordedDuplicates is the level from which a task records which of its subtasks were not
	// created, because another task held their unique key.
	RecordedDuplicates = 5

	// EndedBackoffs is the level from which a Retry lets a task in its backoff start now.
	EndedBackoffs = 5

	// SeparateRuns is the level from which no two inputs of a job reuse the result of the same
	// earlier run.
	SeparateRuns = 5

	// NamedFiles is the level from which the reuse of a result can depend on the files that a
	// command names (record.ReuseTerms), and from which a task that must run ends the reuse of
	// earlier tasks with the same work.
	NamedFiles = 5

	// RestingWorkers is the level from which a job records what each worker has done, and from
	// which a worker gets a cooldown when the inputs of a job keep failing there.
	RestingWorkers = 5

	// HeldJobs is the level from which a job records whether a client waits for it
	// (record.Attendance), so that its tasks can be kept from starting when that client has ended.
	HeldJobs = 5

	// Speculation is the level from which a job records its typical duration, and from which a
	// straggler can get a second attempt.
	Speculation = 5
)

// The rules of level 6.
const (
	// AskedSpeculation is the level from which only jobs that have asked get second attempts, and
	// only for tasks that cannot write to a granted folder.
	AskedSpeculation = 6

	// WaitingHandlers is the level from which a handler can wait for a change of the namespaces
	// that it has read, or for a time.
	WaitingHandlers = 6

	// WorkNamespaces is the level from which a token with the role work can have patterns of
	// namespaces.
	WorkNamespaces = 6

	// RecordedDrops is the level from which a task fails if another handler holds the unique key of
	// its subtask, and from which the causes of a task name its other subtasks and writes that had
	// no effect.
	RecordedDrops = 6

	// RecordedExpiries is the level from which the state counts the failed tasks that a short Keep
	// has removed.
	RecordedExpiries = 6

	// EndedUploads is the level from which chunks that were uploaded but never used are released
	// with their job, and by the command EndUploads.
	EndedUploads = 6

	// Methods is the level from which a program can run in a namespace. Its attached input has the
	// arguments of its method.
	Methods = 6

	// SeparateBodies is the level from which the body (the encoded work) of a task has a record of
	// its own if it is large.
	SeparateBodies = 6

	// SickMachines is the level from which failures and stragglers count against all workers of a
	// machine.
	SickMachines = 6

	// AllocationLabels is the level from which the subtasks of a job in Slurm inherit its label,
	// and the reuse of results ignores that label.
	AllocationLabels = 6

	// LargeMessages is the level from which a cell can have an attached input: the arguments of a
	// message.
	LargeMessages = 6

	// StayingNamespaces is the level from which the tasks of a large namespace wait for its home
	// worker.
	StayingNamespaces = 6

	// LargeVariables is the level from which MaxValueBytes and MaxDeltaBytes apply, and from which
	// workers of earlier releases get no namespace with a variable above record.EarlyVariableBytes.
	LargeVariables = 6

	// EarlierCommands is the level from which a worker gets more short commands in advance.
	EarlierCommands = 6
)

// The rules of level 7.
const (
	// EndlessTimers is the level from which a chain of subtasks with delays, such as a repeating
	// timer, has no limit of depth, and from which all other chains have the limit MaxMessageDepth.
	EndlessTimers = 7

	// PassedKeys is the level from which a finishing task passes its unique key to its subtask, and
	// from which a subtask that loses its key to another handler is dropped.
	PassedKeys = 7

	// RetriedWaits is the level from which a Retry lets a blocked task run now.
	RetriedWaits = 7

	// HeldTransactions is the level from which a transaction leaves the queues of the namespaces
	// that it has reserved while a limit holds it back.
	HeldTransactions = 7

	// ConfinedSubtasks is the level from which the namespaces of a worker's token also limit the
	// subtasks of its handlers.
	ConfinedSubtasks = 7

	// RemovingCommits is the level from which a transaction can remove namespaces.
	RemovingCommits = 7

	// StoredHistory is the level from which earlier outcomes and long causes have records of their
	// own.
	StoredHistory = 7

	// OwnAllocations is the level from which a worker of "farm worker --slurm" can run each job
	// that asks for the same options of Slurm, whatever the label of that job is. So a job can have
	// a label of its own.
	OwnAllocations = 7

	// CountedMemory is the level from which the memory budget can have a limit, and from which a
	// farm can have MaxNamespaces.
	CountedMemory = 7

	// LastingHomeWorkers is the level from which the idle namespaces of a lost worker keep it as
	// their home worker.
	LastingHomeWorkers = 7

	// ThriftyAllocations is the level from which a task that a stopping worker has returned prefers
	// a worker with more time than its attempt had, and from which an input that fails in an
	// allocation waits a few seconds for its retry while its job has no result yet.
	ThriftyAllocations = 7

	// SmallerStays is the level from which the tasks of a namespace wait for its home worker as
	// soon as the namespace has resources.StayingBytes.
	SmallerStays = 7

	// Deployments is the level from which a program can be deployed, and from which a method can
	// remove its namespace.
	Deployments = 7
)

// The rules of level 8.
const (
	// WorkBudgets is the level from which a log entry changes only a limited number of tasks.
	WorkBudgets = 8

	// BoundedAdvance is the level from which the attempts that a worker gets in advance have a
	// limit in bytes.
	BoundedAdvance = 8

	// FinalAnswers is the level from which tokens can have the role call, and from which a deployed
	// call records whether its caller learns of a failure.
	FinalAnswers = 8

	// FollowingTasks is the level from which a submission can name the task that it follows.
	FollowingTasks = 8

	// CommittedSideEffects is the level from which code that can act outside farm is not assigned
	// in advance, behind a task of its namespace that has not committed yet.
	CommittedSideEffects = 8

	// OwnBacklogs is the level from which a full memory budget stops only the work that adds to a
	// backlog.
	OwnBacklogs = 8

	// WaitingSchedules is the level from which a schedule waits while a limit refuses its task,
	// instead of skipping the run.
	WaitingSchedules = 8

	// Services is the level from which a deployment can have a type, slots and the commit of its
	// source, can switch versions together with others, and can get a wider pattern.
	Services = 8

	// PausesInAllAllocations is the level from which the wait of ThriftyAllocations, after the
	// failure of an input, also applies in the allocations of "farm worker --slurm".
	PausesInAllAllocations = 8

	// RecordedPasses is the level from which a task gets a cause, as a note, if it passes its
	// unique key on to a subtask within the key's period.
	RecordedPasses = 8

	// SingleAttempts is the level from which a worker of --own-allocation, which runs only one
	// attempt, gets nothing in advance.
	SingleAttempts = 8

	// MessageOrigins is the level from which a message knows the client's task that has caused it.
	MessageOrigins = 8

	// TracedCalls is the level from which a task records the version that has run it, and the
	// object that has sent it.
	TracedCalls = 8

	// ReportedTimers is the level from which the removal, restore or fork of a namespace reports
	// its timers, and a removal can cancel them.
	ReportedTimers = 8

	// BoundMessages is the level from which methods have named timers and replies.
	BoundMessages = 8

	// GuardedRestores is the level from which a Restore can state the version that it replaces.
	GuardedRestores = 8
)

// The rules of level 9.
const (
	// DescribedConflicts is the level from which the conflict of a subtask's ID names the state of
	// the existing task.
	DescribedConflicts = 9

	// Broadcasts is the level from which a report can have MaxBroadcast submissions.
	Broadcasts = 9

	// ServedCallers is the level from which deployed calls for which a client waits take turns with
	// timers and messages.
	ServedCallers = 9

	// UniqueSchedules is the level from which a schedule measures the period of its unique key
	// between its own times, and counts the times that it skips for that key.
	UniqueSchedules = 9

	// DistantTimes is the level from which start times and deadlines can be a hundred years away.
	DistantTimes = 9

	// RecordedSources is the level from which a task records its source (what has submitted it),
	// whether a client waits for it, and the kind of its failure.
	RecordedSources = 9

	// YieldingBatches is the level from which a batch can leave its unstarted inputs to new tasks.
	YieldingBatches = 9

	// KeptStarts is the level from which a retry keeps the start time of an object's timer.
	KeptStarts = 9

	// WantedFailures is the level from which a failed named timer or reply does not expire while it
	// is still bound to its object.
	WantedFailures = 9

	// ReportedRequests is the level from which the removal, restore or fork of a namespace reports
	// its requests that have no reply yet.
	ReportedRequests = 9

	// SparedTimers is the level from which a refusal for lack of memory does not advise cancelling
	// timers.
	SparedTimers = 9

	// RecordedSteps is the level from which steps have records, and the farm can repeat them.
	RecordedSteps = 9

	// OwnLongLivedMemory is the level from which each deployment has its own backlog, from which
	// long-lived memory has its own limit, and from which work that waits for memory goes on when
	// memory is free.
	OwnLongLivedMemory = 9

	// WeighedChanges is the level from which work budgets count the bytes of namespaces.
	WeighedChanges = 9

	// DistinctFolds is the level from which the fold task of a new task is not confused with that
	// of an earlier task with the same ID.
	DistinctFolds = 9

	// DistinctReplacements is the level from which the retry of a job refuses the ID for a new task
	// if an unrelated earlier task has that ID.
	DistinctReplacements = 9
)

// The rules of level 10.
const (
	// KeptPlaces is the level from which the parts of a divided task keep its priority and its
	// position in the order of tasks.
	KeptPlaces = 10

	// OrderedMessages is the level from which later tasks do not pass the messages that a step
	// buffers, and from which these messages record their sender.
	OrderedMessages = 10

	// KeptMessages is the level from which an undo keeps the messages of senders that it does not
	// restore.
	KeptMessages = 10

	// KeptResources is the level from which a resumed message keeps its own resources.
	KeptResources = 10

	// SkippedSupersteps is the level from which a loop skips any number of consecutive supersteps
	// that have no task.
	SkippedSupersteps = 10

	// AdmittedValues is the level from which the programs and files that a schedule holds must keep
	// the usual limits, even those that a deployment replaces.
	AdmittedValues = 10

	// LoopsAsCallers is the level from which a running loop counts as a caller of the methods that
	// a new version of a deployment would change or remove.
	LoopsAsCallers = 10

	// LastingTokens is the level from which the hand-over of a token's work checks that the new
	// token has the rights for its loops, and from which loops and open jobs keep their expired
	// tokens.
	LastingTokens = 10

	// CountedFolds is the level from which every live fold task keeps the results that it folds
	// from expiring, whatever its own ID is.
	CountedFolds = 10

	// RecordedDescent is the level from which the removal of a job spares unrelated tasks whose IDs
	// only look like those of its subtasks, and from which no part of a divided batch takes the ID
	// of a loop.
	RecordedDescent = 10

	// RevisedShares is the level from which a deployed call changes its share, the set of tasks
	// with which it takes turns, when its loop changes its needs or resources.
	RevisedShares = 10

	// StoredIntervals is the level from which a loop can store its variables only now and then.
	StoredIntervals = 10

	// LoopHistories is the level from which a loop keeps output, warnings, values and files of its
	// earlier rounds.
	LoopHistories = 10

	// KeptFailures is the level from which a job keeps the records of its failed tasks after their
	// removal, and from which a task that a retry has replaced is no longer kept as an open
	// failure.
	KeptFailures = 10

	// SpanlessFailures is the level from which the retry of a cancelled job also repeats the failed
	// inputs of a batch that does not record the positions of its inputs.
	SpanlessFailures = 10

	// RestartedScripts is the level from which a loop leaves a marker in its namespaces, which a
	// script finds when it starts again, and from which repeating the command of an interrupted
	// step runs its cancelled parts again.
	RestartedScripts = 10

	// UndoneRepairs is the level from which a loop can be undone after a user has changed its
	// namespaces to repair it.
	UndoneRepairs = 10

	// LentRetries is the level from which the messages of a loop get its retries, and resumed tasks
	// get a backoff with their first retries.
	LentRetries = 10

	// CorrectedParts is the level from which the new code of a resumed loop also replaces a part
	// with a checkpoint.
	CorrectedParts = 10

	// SkippedMessages is the level from which a loop can continue without a failed message.
	SkippedMessages = 10
)

// The rules of level 11.
const (
	// FreedIDs is the level from which a new task can take the ID of a removed task that its job
	// keeps.
	FreedIDs = 11

	// SingleAnswers is the level from which a request that returns an error is not repeated with
	// the retries that it has got from its step.
	SingleAnswers = 11

	// UnrepeatedParts is the level from which an interrupted step does not repeat a part with the
	// loss limit 1 that may have begun.
	UnrepeatedParts = 11

	// LastingArguments is the level from which a loop remembers its --store-every even if no store
	// interval has begun. Only the leader of release 0.11 reads that fact, so the rule ends at the
	// level LentToMessages.
	LastingArguments = 11

	// ScopedValues is the level from which a loop history records which tokens may see each value.
	ScopedValues = 11

	// YieldingFiles is the level from which the farm can remove the files of loops that a client
	// has received when the disks are full, and from which the removal of a loop includes its last
	// parts with files.
	YieldingFiles = 11

	// UncountedDrops is the level from which Counts.Cancelled leaves out the tasks of dropped store
	// intervals.
	UncountedDrops = 11

	// HeededShortages is the level from which a loop runs ordinary rounds while its working copies
	// do not fit into a worker.
	HeededShortages = 11

	// PlannedEnds is the level from which a loop stores its store interval before a worker leaves
	// on purpose.
	PlannedEnds = 11

	// ReservedSlots is the level from which a running loop keeps slots, spreads its namespaces over
	// them, and stores early in order to move to other slots.
	ReservedSlots = 11

	// AwaitedStoreIntervals is the level from which the farm waits for the working copies of a
	// silent worker.
	AwaitedStoreIntervals = 11

	// CommonTurns is the level from which loops and the tasks outside jobs take turns with the
	// jobs.
	CommonTurns = 11

	// FastPathRounds is the level from which the rounds of a store interval can run outside the
	// log.
	FastPathRounds = 11

	// NamedDiscards is the level from which a loop blames the full memory, and not a worker, if a
	// discarded attempt costs its store interval.
	NamedDiscards = 11

	// SeparateEnds is the level from which the undo and the removal of a loop cannot be in progress
	// at the same time.
	SeparateEnds = 11

	// RecordedSetups is the level from which the marker that a loop leaves in a namespace records
	// the work that has set the namespace up, and the changes of the variables that the loop only
	// reads.
	RecordedSetups = 11

	// RecordedLaterEvents is the level from which the farm records the events after the failure of
	// a task that speak against its retry.
	RecordedLaterEvents = 11
)

// The rules of level 12.
const (
	// GenuineParts is the level from which a message that has the ID of a step's part does not
	// count as that part.
	GenuineParts = 12

	// FirmAnchors is the level from which no other work takes the last slot beside a working copy,
	// and from which workers divide their slots between loops and other tasks.
	FirmAnchors = 12

	// DefaultStoreIntervals is the level from which a new loop has store intervals by default, and
	// from which each loop falls back to ordinary rounds by itself.
	DefaultStoreIntervals = 12

	// RequestedStores is the level from which a loop stores before the farm carries out any
	// decision that could cost the loop's uncommitted rounds.
	RequestedStores = 12

	// LentToMessages is the level from which the messages of a step that is no loop get its
	// arguments, and from which steps and loops keep the files of their messages.
	LentToMessages = 12

	// CountedSupersteps is the level from which the buffered messages of loops count for the limit
	// of their receiver.
	CountedSupersteps = 12

	// CutRounds is the level from which a stopping loop gives up a round that cannot end.
	CutRounds = 12

	// SteeredLoops is the level from which other work sees and changes the group of a running loop
	// only between two rounds.
	SteeredLoops = 12

	// LastingFailures is the level from which a failed message, timer or subtask outside a job
	// stays until somebody retries or removes it.
	LastingFailures = 12

	// RepairedInputs is the level from which the success of an input dismisses the failures of the
	// same input in earlier jobs.
	RepairedInputs = 12

	// CountedMisses is the level from which a schedule counts each time that gets no task.
	CountedMisses = 12

	// EndedTimers is the level from which each removal of a namespace ends the tasks that the
	// namespace has sent to itself, and from which timers that others have sent there prevent its
	// removal with Drop.
	EndedTimers = 12

	// RestoredTimers is the level from which an import can bring timers.
	RestoredTimers = 12

	// DefaultFiles is the level from which created files are kept by default.
	DefaultFiles = 12

	// NamespaceReceipts is the level from which AdoptWork can let work with a chosen ID leave
	// receipts in its namespaces.
	NamespaceReceipts = 12

	// StagedJobs is the level from which a job can take its inputs from earlier ones.
	StagedJobs = 12

	// LongChunks is the level from which a chunk can have chunk.MaxLongBytes.
	LongChunks = 12
)

// The rules of level 13, which is open.
const (
	// WholeChanges is the level from which a loop that starts or continues lets the tasks that are
	// deferred at its gate run before its next round, even if it must first wait for a client.
	WholeChanges = 13

	// PlannedFolds is the level from which an ordered job can have a FoldPlan.
	PlannedFolds = 13

	// ShapedStages is the level from which a stage can group and spread its inputs.
	ShapedStages = 13

	// PassedFiles is the level from which a task can pass on received files, and from which a stage
	// fails if an earlier one has changed the received files of only some inputs.
	PassedFiles = 13

	// CachedResults is the level from which expired results stay as a cache, and from which that
	// cache and the files of earlier stages make room for new files.
	CachedResults = 13
)
