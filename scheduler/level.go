package scheduler

import "farm/internal/base/wire"

// The feature level is a number in the state. It allows nodes of different versions to compute
// the same state from the same log. New commands, records and rules take effect only at the
// level that introduces them, and the leader raises the level only when every member supports
// the new one.
//
// Levels 1 to 11 are released, and therefore closed: never add, change or remove one of their rules,
// commands or records. New ones start at level 12, which stays open until a release has it.
//
// A farm serves only from FloorLevel on. The rules of lower levels stay because the log holds
// commands and no decisions, so only they can replay what an earlier release has acknowledged.
// No package but this one and fsm asks for such a level.
//
// To change a rule of Step, add a constant with the open level to the end of this list, and write
// the new rule beside the old one:
//
//	if s.Level >= OrderedFolds { … }
//
// The texts of causes and problems are rules too, because the state stores them.
//
// A build refuses states, snapshots and log entries above NewestLevel before it changes anything.
const (
	// FirstLevel is the level of a new state. It has all rules of release 0.1.
	FirstLevel = 1
	// FloorLevel is the level of the last release, and the lowest at which a farm serves.
	FloorLevel = 11
	// NewestLevel is the highest level that this build supports. No release has it yet.
	NewestLevel = 12

	// OrderedFolds is the level from which jobs can be ordered. From this level on, results
	// that are not folded yet do not expire.
	OrderedFolds = 2

	// LoneSuspects is the level from which a task that has lost several workers runs alone, and
	// from which only it is blamed for further losses (see worker_suspect.go).
	LoneSuspects = 2

	// KeptOutcomes is the level from which a task keeps the outcomes of earlier attempts.
	KeptOutcomes = 2

	// QueueLimits is the level from which MaxLive and MaxKeys apply to each queue instead of the
	// whole farm, so that a full queue leaves room for the others.
	QueueLimits = 2
	// OutdatedUncounted is the level from which Counts.Failed leaves out changes that were
	// planned again (see TaskRecord.Outdated).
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
	// calendar.go).
	Calendar = 2
	// LargeResults is the level from which a finished task refers to the chunks of a result
	// that is too large for its outcome.
	LargeResults = 2
	// Security is the level from which a farm can be secured. Tokens, owners and the audit log
	// exist only after that, see access_trust.go.
	Security = 2
	// Transactions is the level from which tasks can import namespaces and wait for conditions, see
	// transaction.go and transaction_blocked.go.
	Transactions = 2

	// WideIDs is the level from which the IDs of tasks and jobs can contain ':' and '@'.
	WideIDs = 3
	// lastingRights is the level from which accepted tasks keep the rights of a token that has expired, and
	// from which schedules can be handed over.
	lastingRights = 3
	// scopedUniqueKeys is the level from which a unique key does not reveal its task to foreign tokens.
	scopedUniqueKeys = 3
	// ConfirmedBackups is the level from which the state has the date of the last backup.
	ConfirmedBackups = 3
	// WholeJobs is the level from which a job records whether it has received the end of its input, from
	// which a cancelled job can be resumed, and from which a job is sealed by its number of inputs.
	WholeJobs = 3
	// DividedTasks is the level from which tasks can be divided.
	DividedTasks = 3
	// Conditions is the level from which reports have a Condition.
	Conditions = 3
	// Reservations is the level from which clients can reserve namespaces.
	Reservations = 3
	// strandedTransactions is the level from which a transaction without a worker leaves its lines.
	strandedTransactions = 3
	// transactionSeries is the level from which a worker gets transactions of one line in advance, see transaction_series.go.
	transactionSeries = 3
	// exactPlacement is the level from which a replica that has just loaded its state places every task like
	// the others, see placement.Placement.SetExact.
	exactPlacement = 3
	// Patience is the level from which the farm waits for the long attempts of a silent worker, see worker_patience.go.
	Patience = 3
	// valuedFolds is the level from which a fold task that had no results to fold does not replace Job.LastFold.
	valuedFolds = 3
	// StatedKinds is the level from which tasks and jobs can state their kind of work, such as program or
	// command, and from which the tasks of a map can call a handler.
	StatedKinds = 3
	// WorkerMachines is the level from which workers that are no nodes can run cells, and from which
	// tokens can have the role worker, see worker_machine.go.
	WorkerMachines = 3
	// Checkpoints is the level from which attempts can save checkpoints.
	Checkpoints = 3
	// Resources is the level from which workers can state their resources and lifetimes, and from which tasks can
	// ask for them.
	Resources = 3
	// RecordedUsage is the level from which the farm records the processor time and peak memory of attempts.
	RecordedUsage = 3
	// manyWorkers is the level from which a farm can have MaxWorkers instead of firstMaxWorkers.
	manyWorkers = 3

	// ReturningWorkers is the level from which the attempts of a lost worker continue when it returns, and from which
	// operators can give orders to workers, see worker_return.go and worker_order.go.
	ReturningWorkers = 4

	// SickWorkers is the level from which an attempt can end with a fault of its worker, and from which tasks
	// avoid the workers on which they fail, see worker_health.go.
	SickWorkers = 4
	// CheckpointFiles is the level from which the checkpoints of programs can have files.
	CheckpointFiles = 4
	// RenewedTokens is the level from which short-lived tokens for workers can be renewed, see access_renewal.go.
	RenewedTokens = 4
	// lossLimits is the level from which tasks can have the option FailAfterLosses, see task_losses.go.
	lossLimits = 4
	// JobLimits is the level from which a job can limit its running attempts, see job_limit.go.
	JobLimits = 4
	// AccountedFiles is the level from which a job counts its discarded files, and from which a failed task can keep files.
	AccountedFiles = 4
	// ContinuedRetries is the level from which the retry of a job can change the timeout, and keeps checkpoints.
	ContinuedRetries = 4
	// JobRules is the level from which a map knows the inputs that it has received, can have a limit of failed inputs, and
	// waits for the task that begins its fold. See job_received.go, job_stop.go and job_begin.go.
	JobRules = 4
	// RemovedJobs is the level from which jobs can be removed, see job_remove.go.
	RemovedJobs = 4
	// pacedJobs is the level from which a job records its Pace.
	pacedJobs = 4
	// fairTokens is the level from which the jobs of different tokens take turns, see job_turn.go.
	fairTokens = 4
	// ReusedResults is the level from which a task can get the result of an earlier one, see task_reuse.go.
	ReusedResults = 4
	// ClientFolders is the level from which commands can run in the folder of their client, see worker_folder.go.
	ClientFolders = 4

	// InheritedWork is the level from which the work of a token can pass to another one. Below it, that holds only for
	// single schedules. See access_handover.go.
	InheritedWork = 5
	// NotedOutsiders is the level from which tasks and schedules record that another token has started or chosen their
	// work. See access_outsiders.go.
	NotedOutsiders = 5
	// PlainBundles is the level from which bundles can have plain twins. See blob_plain.go.
	PlainBundles = 5
	// RaisedLimits is the level from which Replace.Timeout applies to a cancelled task that runs again, and from which a
	// job records its ChangedLimits. See job_changedlimits.go.
	RaisedLimits = 5
	// GuardedFolds is the level from which a job notices that another one has disturbed its fold. See job_foldguard.go.
	GuardedFolds = 5
	// ResumedFolds is the level from which retried inputs keep their position in an ordered fold. See job_foldresume.go.
	ResumedFolds = 5
	// RaisedRetries is the level from which the tasks of an existing job can get more retries. See job_raise.go.
	RaisedRetries = 5
	// ChunkFiles is the level from which large chunks are stored as files beside the log, see blob_chunkfiles.go.
	ChunkFiles = 5
	// LargeFiles is the level from which shared, input and output files can have 16 GiB, see blob_files.go.
	LargeFiles = 5
	// Receipts is the level from which the state keeps receipts. See receipt.go.
	Receipts = 5
	// RetentionByOutcome is the level from which a success displaces neither a failed task nor the results of a job, from
	// which a retention period of a task's own always holds, and from which tasks expire on an idle farm. See
	// retention_outcome.go.
	RetentionByOutcome = 5
	// revokedCancellations is the level from which a task that is being cancelled ends when it is revoked. Otherwise it
	// waits for its turn and for a worker, which may never come. See task_attempt.go.
	revokedCancellations = 5
	// recordedDuplicates is the level from which a task records its submissions that created no task because of a unique
	// key. See task_duplicates.go.
	recordedDuplicates = 5
	// EndedBackoffs is the level from which a Retry lets a task in its backoff start now. See task_retry.go.
	EndedBackoffs = 5
	// separateRuns is the level from which no two inputs of a job get their result from the same run. See task_reuse.go.
	separateRuns = 5
	// NamedFiles is the level from which fingerprints have ReuseTerms, and from which each task that must run ends the
	// reuse of the earlier ones with the same work. See task_reuse.go.
	NamedFiles = 5
	// RestingWorkers is the level from which a job records what each worker has done, and from which a worker cools down when
	// the inputs of a job keep failing there. See worker_streak.go.
	RestingWorkers = 5
	// HeldJobs is the level from which a job has an Attendance, see job_attend.go.
	HeldJobs = 5
	// Speculation is the level from which a job records its typical duration, and from which a straggler can get a second
	// attempt. See job_typical.go and task_second.go.
	Speculation = 5

	// askedSpeculation is the level from which only jobs that have asked get second attempts, and only for tasks that cannot
	// write to a granted folder. See job_speculation.go.
	askedSpeculation = 6
	// WaitingHandlers is the level from which a handler can wait for a change of the namespaces that it has read, or for
	// a time. See transaction_blocked.go.
	WaitingHandlers = 6
	// WorkNamespaces is the level from which a token with the role work can have patterns of namespaces.
	WorkNamespaces = 6
	// recordedDrops is the level from which a task fails if another handler holds the unique key of its subtask, and from
	// which its causes name other subtasks and writes without an effect. See task_duplicates.go.
	recordedDrops = 6
	// recordedExpiries is the level from which the state counts the failed tasks that a short Keep has removed. See
	// retention_expired.go.
	recordedExpiries = 6
	// EndedUploads is the level from which unused chunks go with their job, and with the command EndUploads.
	EndedUploads = 6
	// Methods is the level from which a program can run in a namespace. Its attached input has the arguments of its method.
	Methods = 6
	// separateBodies is the level from which a large body has a record of its own, see task_body.go.
	separateBodies = 6
	// SickMachines is the level from which failures and stragglers count against all workers of a machine. See worker_host.go.
	SickMachines = 6
	// allocationLabels is the level from which the label of a job in Slurm has its own rules, see task_allocation.go.
	allocationLabels = 6
	// LargeMessages is the level from which a cell can have an attached input: the arguments of a message.
	LargeMessages = 6
	// stayingNamespaces is the level from which the tasks of a large namespace wait for its holder. See namespace_holder.go.
	stayingNamespaces = 6
	// LargeVariables is the level from which MaxValueBytes and MaxDeltaBytes apply, and from which workers of earlier
	// releases get no namespace with a variable above earlyVariableBytes.
	LargeVariables = 6
	// earlierCommands is the level from which commandLookahead applies, see worker.go.
	earlierCommands = 6

	// endlessTimers is the level from which a chain with delays has no limit of depth, and from which all other chains
	// have the limit MaxMessageDepth. See task_chain.go.
	endlessTimers = 7
	// passedKeys is the level from which a finishing task passes its unique key to its subtask, and from which a subtask
	// that loses its key to another handler is dropped. See task_duplicates.go.
	passedKeys = 7
	// retriedWaits is the level from which a Retry lets a blocked task run now. See task_retry.go.
	retriedWaits = 7
	// heldTransactions is the level from which a task keeps no reserved place while its queue holds it back. See
	// transaction_held.go.
	heldTransactions = 7
	// confinedSubtasks is the level from which the namespaces of a worker's token also limit the subtasks of its handlers.
	// See access_confinement.go.
	confinedSubtasks = 7
	// RemovingCommits is the level from which a transaction can remove namespaces.
	RemovingCommits = 7
	// storedHistory is the level from which earlier outcomes and long causes have records of their own, see task_history.go.
	storedHistory = 7
	// OwnAllocations is the level from which a worker of "farm worker --slurm" meets the label of each job with its options. So
	// a job can have a label of its own. See kinds.AllocationLabel.
	OwnAllocations = 7
	// CountedMemory is the level from which the account of memory can have a limit, and from which a farm can have
	// MaxNamespaces. See memory.go.
	CountedMemory = 7
	// lastingHolders is the level from which the loss of a worker leaves its idle namespaces as they are. See
	// namespace_holder.go.
	lastingHolders = 7
	// thriftyAllocations is the level from which a returned task looks for a worker with more time than it has needed, and from which
	// machinePause applies. See task_needed.go and task_allocation.go.
	thriftyAllocations = 7
	// smallerStays is the level from which resources.StayingBytes applies. See namespace_holder.go.
	smallerStays = 7
	// Deployments is the level from which a program can be deployed, and from which a method can remove its namespace. See
	// deployment.go and task_messages.go.
	Deployments = 7

	// portions is the level from which a log entry changes only a limited number of tasks. See portion.go.
	portions = 8
	// boundedAdvance is the level from which the attempts that a worker gets in advance have a limit in bytes. See worker_ahead.go.
	boundedAdvance = 8
	// finalAnswers is the level from which tokens can have the role call, and from which a call records how its caller hears of
	// a failure. See access_caller.go and task_answer.go.
	finalAnswers = 8
	// followingTasks is the level from which a submission can name the task that it follows. See task_following.go.
	followingTasks = 8
	// committedSideEffects is the level from which code that can act outside farm is not assigned in advance. See worker_ahead.go.
	committedSideEffects = 8
	// ownBacklogs is the level from which a full account of memory stops only the work that adds to a backlog. See memory_backlog.go.
	ownBacklogs = 8
	// waitingSchedules is the level from which a schedule waits for room instead of skipping a run. See schedule.go.
	waitingSchedules = 8
	// services is the level from which a deployment can have a type, slots and a commit, can switch together with others, and
	// can be widened. See deployment_service.go.
	services = 8
	// pausesInAllAllocations is the level from which machinePause also applies in the allocations of "farm worker --slurm".
	pausesInAllAllocations = 8
	// recordedPasses is the level from which a task has a cause if its unique key passes on within its period. See task_duplicates.go.
	recordedPasses = 8
	// singleAttempts is the level from which a worker with ownAllocationNeed gets nothing in advance.
	singleAttempts = 8
	// messageOrigins is the level from which a message knows the client's task that has caused it. See task_origin.go.
	messageOrigins = 8
	// tracedCalls is the level from which a task records the version that has run it, and the object that has sent it. See task_method.go.
	tracedCalls = 8
	// reportedTimers is the level from which removals, restores and forks name timers, and a removal can cancel them. See namespace_timers.go.
	reportedTimers = 8
	// tiedMessages is the level from which methods have named timers and replies. See task_ties.go.
	tiedMessages = 8
	// guardedRestores is the level from which a Restore can state the version that it replaces. See namespace_history.go.
	guardedRestores = 8

	// describedConflicts is the level from which the conflict of a subtask's ID names the state of the
	// existing task.
	describedConflicts = 9
	// broadcasts is the level from which a report can have maxBroadcast submissions. See task_children.go.
	broadcasts = 9
	// servedCallers is the level from which waiting callers take turns with timers and messages. See deployment_turns.go.
	servedCallers = 9
	// uniqueSchedules is the level from which a schedule measures the period of its unique key between its own times, and
	// counts the times that it skips for that key. See schedule_unique.go.
	uniqueSchedules = 9
	// distantTimes is the level from which start times and deadlines can be a hundred years away. See task_timing.go.
	distantTimes = 9
	// recordedSources is the level from which a task records its source, whether a client waits for it, and the kind of
	// its failure. See task_source.go.
	recordedSources = 9
	// yieldingBatches is the level from which a batch can leave its unstarted inputs to new tasks. See job_yield.go.
	yieldingBatches = 9
	// keptStarts is the level from which a retry keeps the start time of an object's timer. See task_retry.go.
	keptStarts = 9
	// wantedFailures is the level from which a failed named timer or reply stays while its object wants it. See task_ties.go.
	wantedFailures = 9
	// reportedRequests is the level from which removals, restores and forks name open requests. See namespace_requests.go.
	reportedRequests = 9
	// sparedTimers is the level from which a refusal for lack of memory does not advise cancelling timers. See memory.go.
	sparedTimers = 9
	// recordedSteps is the level from which steps have records, and the farm can repeat them. See steps.go.
	recordedSteps = 9
	// ownStocks is the level from which each deployment has its own backlog, stocks have their own
	// limit, and free memory ends a wait for it. See memory_backlog.go and memory_wait.go.
	ownStocks = 9
	// weighedChanges is the level from which portions count the bytes of namespaces. See portion_bytes.go.
	weighedChanges = 9
	// distinctFolds is the level from which the fold tasks of two tasks with one ID stay apart. See job_foldid.go.
	distinctFolds = 9
	// distinctReplacements is the level from which the retry of a job never adopts an earlier task. See job_retry.go.
	distinctReplacements = 9

	// keptPlaces is the level from which the parts of a task keep its priority and its place. See
	// job_place.go.
	keptPlaces = 10
	// orderedMessages is the level from which later tasks do not pass the messages that a step
	// withholds, and from which these messages record their sender. See task_latecomer.go.
	orderedMessages = 10
	// keptMessages is the level from which an undo keeps the messages of senders that it does not
	// restore. See steps_undo.go.
	keptMessages = 10
	// keptResources is the level from which a resumed message keeps its own resources. See steps_resume.go.
	keptResources = 10
	// skippedWaves is the level from which a loop passes waves that have no task. See steps_loop.go.
	skippedWaves = 10
	// admittedValues is the level from which all files that a schedule holds must keep the limits of
	// files, also those that a deployment replaces. See blob_held.go.
	admittedValues = 10
	// loopsAsCallers is the level from which a deployment respects the running loops. See lasting.go.
	loopsAsCallers = 10
	// lastingTokens is the level from which a hand-over checks loops, and from which loops and open
	// jobs keep their expired tokens. See lasting.go.
	lastingTokens = 10
	// countedFolds is the level from which every live fold task keeps its results, whatever its ID is.
	// See job_foldid.go.
	countedFolds = 10
	// recordedDescent is the level from which a job's removal spares the tasks that only have IDs like
	// its subtasks, and from which no part takes the ID of a loop. See job_descent.go.
	recordedDescent = 10

	// revisedShares is the level from which a deployed call changes its share when its loop changes its
	// needs or resources. See changeDemand.
	revisedShares = 10

	// storedStretches is the level from which a loop can store its variables only now and then. See steps_stretch.go.
	storedStretches = 10
	// loopJournals is the level from which a loop keeps output, warnings, values and files of its
	// earlier rounds. See journal.go.
	loopJournals = 10
	// keptFailures is the level from which a job keeps the records of its removed failures, and from
	// which a replaced task is not parked. See job_failure.go.
	keptFailures = 10
	// spanlessFailures is the level from which the retry of a cancelled job also repeats the failed inputs
	// of a batch that has no span. See stopFolding.
	spanlessFailures = 10

	// restartedScripts is the level from which a loop marks its namespaces, and from which the command of
	// an interrupted step runs its cancelled parts again. See steps_marks.go and steps_repeat.go.
	restartedScripts = 10
	// undoneRepairs is the level from which a repaired loop can be undone. See steps_repair.go.
	undoneRepairs = 10
	// lentRetries is the level from which the messages of a loop get its retries, and resumed
	// tasks get a backoff with their first retries. See lendRetries.
	lentRetries = 10
	// correctedParts is the level from which the new code of a resumed loop also replaces a part with a
	// checkpoint. See continuesCheckpoint.
	correctedParts = 10
	// skippedMessages is the level from which a loop can continue without a failed message. See SkipMessage.
	skippedMessages = 10

	// freedIDs is the level from which a new task can take the ID of a removed task that its job keeps.
	// See job_removedid.go.
	freedIDs = 11
	// singleAnswers is the level from which the error that a request returns uses no retry that a step
	// has lent to it. See retriesAfter.
	singleAnswers = 11
	// unrepeatedParts is the level from which an interrupted step does not repeat a part with the loss
	// limit 1 that may have begun. See removeInterruptedPart.
	unrepeatedParts = 11
	// lastingArguments is the level from which a loop remembers its --store-every even if no stretch has
	// begun. Only the leader of release 0.11 reads that, so lentToMessages ends it.
	lastingArguments = 11
	// scopedValues is the level from which a journal records the scope of each value. See journal_rights.go.
	scopedValues = 11
	// yieldingFiles is the level from which the received files of loops give way on full disks, and from
	// which the removal of a loop includes its last parts with files. See journal_space.go.
	yieldingFiles = 11
	// uncountedDrops is the level from which Counts.Cancelled leaves out the tasks of dropped stretches.
	uncountedDrops = 11
	// heededShortages is the level from which a loop runs ordinary rounds while its drafts do not fit
	// into a worker. See steps_stretch_memory.go.
	heededShortages = 11
	// plannedEnds is the level from which a loop stores its stretch before a worker leaves on purpose.
	// See steps_stretch_end.go.
	plannedEnds = 11
	// keptSeats is the level from which a running loop keeps slots, lays its members out on them, and
	// stores early to use other ones. See steps_foothold.go.
	keptSeats = 11
	// awaitedStretches is the level from which the farm waits for the drafts of a silent worker. See steps_stretch_patience.go.
	awaitedStretches = 11
	// commonTurns is the level from which loops and the tasks outside jobs take turns too. See job_turn.go.
	commonTurns = 11
	// sprintedRounds is the level from which the rounds of a stretch can run outside the log. See steps_sprint.go.
	sprintedRounds = 11
	// namedDiscards is the level from which a loop blames the full memory, and not a worker, if a discarded attempt
	// costs its stretch. See awaitMemory.
	namedDiscards = 11
	// separateEnds is the level from which the undo and the removal of a loop do not overlap. See otherEndAllowed.
	separateEnds = 11
	// recordedSetups is the level from which the mark of a loop has its setup, and the changes of the
	// variables that it only reads. See steps_setups.go and steps_changes.go.
	recordedSetups = 11
	// recordedSequels is the level from which the farm records what follows the failure of a task. See task_sequels.go.
	recordedSequels = 11

	// genuineParts is the level from which a message with the ID of a part does not pass for that part. See livePart.
	genuineParts = 12
	// firmAnchors is the level from which no other work takes the last slot beside a draft, and from which
	// workers divide their slots between loops and other tasks. See steps_foothold_anchor.go.
	firmAnchors = 12
	// defaultStretches is the level from which a new loop has stretches by default, and from which each loop falls
	// back to ordinary rounds by itself. See steps_stretch_interval.go, steps_stretch_effects.go and steps_stretch_failure.go.
	defaultStretches = 12
	// RequestedStores is the level from which a loop stores before anything else that farm decides could cost its
	// rounds. See steps_stretch_request.go.
	RequestedStores = 12
	// lentToMessages is the level from which the messages of a plain step get its arguments, and from which steps
	// and loops keep the files of their messages. See steps_lending.go.
	lentToMessages = 12
	// countedWaves is the level from which the withheld messages of loops count for the limit of their receiver. See roomInWave.
	countedWaves = 12
	// CutRounds is the level from which a stopping loop gives up a round that cannot end. See steps_stop.go.
	CutRounds = 12
	// steeredLoops is the level from which other work sees and changes the group of a running loop only
	// between two rounds. See steps_steer.go.
	steeredLoops = 12
	// lastingFailures is the level from which a failed message, timer or subtask outside a job stays until
	// somebody retries or removes it. See retention_lasting.go.
	lastingFailures = 12
	// repairedInputs is the level from which the success of an input dismisses its failures in earlier jobs. See
	// retention_repaired.go.
	repairedInputs = 12
	// CountedMisses is the level from which a schedule counts each time that gets no task. See Schedule.Skipped.
	CountedMisses = 12
	// endedTimers is the level from which each removal of a namespace ends the tasks that the namespace has sent to
	// itself, and from which the timers of others refuse a Drop. See namespace_timers.go.
	endedTimers = 12
	// RestoredTimers is the level from which an import can bring timers. See namespace_timers_restore.go.
	RestoredTimers = 12
	// DefaultFiles is the level from which created files are kept by default. See blob_default.go.
	DefaultFiles = 12
	// NamespaceReceipts is the level from which AdoptWork can let named work leave receipts. See ledger.go.
	NamespaceReceipts = 12
	// StagedJobs is the level from which a job can take its inputs from earlier ones. See pipeline.go.
	StagedJobs = 12
	// LongChunks is the level from which a chunk can have chunk.MaxLongBytes. Senders know it as chunk.LongLevel.
	LongChunks = 12
)

// RaiseLevel raises the feature level.
type RaiseLevel struct{ Level uint64 }

// AppendTo implements Command.
func (c *RaiseLevel) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdRaiseLevel), c.Level)
}

// readRaiseLevel returns a *VersionError for a level that this build does not support, because
// the build could not compute the same state as the other replicas.
func readRaiseLevel(r *wire.Reader) (Command, error) {
	c := &RaiseLevel{Level: r.Uint()}
	if r.Err() == nil && c.Level > NewestLevel {
		return nil, levelError(c.Level)
	}
	return c, r.Err()
}

// levelError is the error for a state or log of a level that this build does not support.
func levelError(level uint64) *VersionError {
	return &VersionError{"the farm's feature level", byte(min(level, 255)), NewestLevel}
}

func (s *State) raiseLevel(c *RaiseLevel) Result {
	if c.Level <= s.Level {
		return Result{Code: Duplicate}
	}
	before := s.Level
	s.Level = c.Level
	s.endEarlyCancellations()
	if before < fairTokens && s.Level >= fairTokens {
		s.beginTurns()
	}
	reaches := func(level uint64) bool { return before < level && s.Level >= level }
	if reaches(servedCallers) || reaches(revisedShares) || reaches(commonTurns) {
		s.beginSides()
	}
	if before < ownStocks && s.Level >= ownStocks {
		s.memory.backlogs.splitByDeployment(s.live.where((*TaskRecord).callsMethod))
	}
	if before < RetentionByOutcome && s.Level >= RetentionByOutcome {
		s.retention.beginOutcomes()
	}
	if before < skippedWaves && s.Level >= skippedWaves {
		for _, x := range s.steps.loops { // one may stand still before an empty wave
			s.steps.changed(x, x.active)
		}
	}
	if reaches(genuineParts) {
		s.steps.wakeWithholding(s.Clock)
	}
	for _, w := range s.workers.list {
		w.findSuspect(s.Level)
	}
	if s.Level >= exactPlacement {
		s.placement.SetExact()
	}
	s.workers.mayBind = true
	s.namespaces.adaptLarge(s.Level)
	if s.Level >= ClientFolders {
		s.workers.seekFolders(s.Level)
	}
	if before < OwnAllocations && s.Level >= OwnAllocations {
		s.placement.ShareAllocations()
		s.placement.UpdateServed()
	}
	for _, w := range s.workers.list {
		s.health.markMachine(w.Host)
	}
	return Result{Code: OK}
}
