// Package scheduler decides which worker runs which task. It is a pure function of the log:
// Step applies one command to the state and returns a result and effects. All replicas apply
// the same commands, so they hold the same state. Only the leader acts on the effects. It is not meant for users.
//
// The package reads no clock, random number or file, depends on no map order, and starts no
// goroutine. TestPurity parses the source to enforce this. Time is an argument: the leader
// puts its time into each log entry, and Advance never lets the clock of the state run
// backwards. calendar.go describes log time and calendar time.
//
// The message with which Step fails a task is part of the state, because the task stores it.
// Such a message can only change with a new feature level, like any other rule of Step (see
// level.go).
//
// # Parts of the state
//
// State is the state machine of the tasks, together with their jobs and workers. [TaskState] explains
// that machine. Read it first.
//
// Four components own the data that tasks use. They never call State: it passes them the time and the
// level, and acts on their answers.
//
//	blobStore       chunks, programs, files and large results
//	namespaceStore  namespaces with their items, history and stamps; large items refer to chunks
//	accessControl   the keys of the nodes, the tokens and their rights, and the audit log
//	retentionStore  finished tasks and jobs, until they expire or a limit displaces them
//
// Smaller parts keep one list or count each. They do not know State either, and those with records
// load and write them:
//
//	liveList         the tasks that are not final, by submission
//	delayedTasks     the tasks that wait for their time
//	deadlineList     the tasks that have a deadline
//	dependencies     the tasks that wait for others
//	blockedTasks     the tasks that wait for a change of a namespace
//	uniqueKeys       the owners of unique keys
//	checkpointList   the progress that attempts have saved for later ones
//	unfinishedTasks  the tasks that a retry of their job must handle
//	removalList      the removed jobs of which tasks may remain
//	workerList       the workers with their tasks
//	workerHealth     the failures of each work on each worker
//	queueList        the settings and limits of queues
//	scheduleList     the schedules and their next times
//	deploymentList   the programs that patterns of namespaces run
//	messageList      the waiting messages and timers of methods, by namespace
//	reusableTasks    the successful tasks of each fingerprint
//	memoryAccount    the memory of the live tasks and open jobs, its backlogs and its limit
//	pending          the changes of many tasks that later entries continue, see portion.go
//
// Package internal/placement chooses the next task and its worker. workerList and queueList pass their
// changes to it. State tells it which tasks can start, and assigns them (task_assign.go).
//
// apply.go passes each command to its rule, and state.go loads and stores the state. The names of most
// other files begin with their subject: task, transaction, job, worker, queue, retention, namespace,
// deployment, blob, access or query.
//
// # Tables
//
// Two tables replace lists that an author could forget, and a test fails for an empty cell in either:
//
//   - Each command has a row with its right, its need of space, the files that it will hold and its
//     audit event. rules.go has the columns, and the files SUBJECT_rules.go have the rows.
//   - lasting.go lists the work that keeps a token, code or files after its command, and says which
//     kinds each check of that work gets.
//
// # Namespaces
//
// The tasks of a namespace take effect one at a time, in the order of TaskRecord.Order. A namespace
// is placed on one worker, its holder, and each placement has a new epoch. The holder
// receives several tasks of the namespace at once and runs them one after the other on its
// own copy. Each Complete names the version from which the attempt started. Step refuses a
// report that does not continue from the current version.
//
// Patch, Drop, Restore and Fork need no worker: Step carries them out when it is their turn.
// Each version of a namespace has an undo record, and the state keeps the last
// HistoryVersions of them. A Restore applies the undo records back to the requested version
// as one change, which makes a new version.
//
// A task can also import other namespaces (transaction.go), or leave the queues until a
// namespace changes (transaction_blocked.go). Transactions with the same namespaces follow each other
// on one worker too (transaction_series.go).
//
// A transaction takes its places in task_line.go. Step checks its stamps and applies its writes
// (transaction_access.go), or runs it again (transaction_rerun.go). It leaves its lines while no worker can run it
// (transaction_stranded.go), and those that it has reserved while a limit holds it back (transaction_held.go).
//
// The methods in a namespace can belong to a deployment, whose present version supplies their code (deployment_calls.go). A method
// can remove its namespace together with its timers (task_messages.go).
//
// # Jobs
//
//   - A map knows the ranges of inputs that it has received, and refuses them a second time (job_received.go).
//   - It stops at its limit of failed inputs (job_stop.go). A retry can raise the limits of its inputs (job_raise.go).
//   - Its fold waits for the task that resets the variables (job_begin.go), and fails if another job changes them
//     (job_foldguard.go). Retried inputs keep their turn in an ordered fold (job_foldorder.go).
//   - A task that may reuse a result succeeds at its submission if a kept task has its fingerprint (task_reuse.go).
//   - A job counts the results, failures and time of each worker (job_tally.go), and its tasks' usage (task_usage.go).
//   - A repeated HTTP request acts only on the job that the first request has found (receipt.go).
//
// # Workers
//
//   - A silent worker stays in the state with its long attempts, until it is heard or their time is over
//     (worker_patience.go).
//   - A lost attempt stays resumable until its task gets another attempt or ends. A returning worker resumes such
//     attempts before it gets any assignment (worker_return.go).
//   - An attempt that ends as Unfit or Disturbed uses no retry (task_fault.go). A task whose attempts are returned too
//     often shows as a problem (task_circling.go).
//   - Failures mark a worker for their work (worker_health.go), and a worker on which the inputs of a job fail in a row
//     cools down (worker_streak.go).
//   - Drains and stops by operators belong to the name of a worker, and outlast its record (worker_order.go).
//   - A worker machine belongs to its token, whose patterns keep other tasks from it (worker_machine.go).
//
// # Second attempts
//
// A straggler of a job can have a second attempt on another worker. job_speculation.go starts it, and task_second.go
// lets only one of the two take effect.
//
// # Restores
//
// refound.go turns the state of a backup into that of a new farm, which can begin paused (pause.go).
//
// # Records
//
// Records is the whole state as a map from keys to bytes. Live objects (queues, workers,
// namespaces, open jobs, and tasks that are not final) are also in memory, and Settle writes
// them to the records. Load rebuilds the memory from the records. docs/develop/format.md
// lists the key and the fields of each record.
package scheduler
