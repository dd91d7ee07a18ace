// Package scheduler decides which worker runs which task. It is a pure function of the log: Step
// applies one command to the state and returns a result and effects. All replicas apply the same
// commands, so they hold the same state. Only the leader acts on the effects. It is not meant for
// users.
//
// The package reads no clock, random number or file, depends on no map order, and starts no
// goroutine. TestPurity parses the source to enforce this. Time is an argument: the leader
// puts its time into each log entry, and Advance never lets the clock of the state run
// backwards. farm.go describes log time and calendar time.
//
// The message with which Step fails a task is part of the state, because the task stores it.
// Such a message can only change with a new feature level, like any other rule of Step (see
// since/since.go).
//
// # Parts of the state
//
// State is the state machine of the tasks, together with their jobs and workers. [TaskState]
// explains that machine. Read it first.
//
// Four components own the data that tasks use. The tables in this section name the fields of State.
//
//	blobs       chunks, programs, files and large results
//	namespaces  namespaces with their items, history and content versions; large items refer to chunks
//	access      the keys of the nodes, the tokens and their rights, and the audit log
//	retention   finished tasks and jobs, until they expire or a limit displaces them
//
// A fifth one joins tasks and steps to the content of namespaces:
//
//	ledgers     the receipts that work with a chosen ID leaves there
//
// Smaller parts keep one list or count each. Those with records load and write them.
//
//	tasks             the tasks by their ID
//	live              the tasks that are not final, by submission
//	delayed           the tasks that wait for their time
//	deadlines         the tasks that have a deadline
//	dependencies      the tasks that wait for others
//	blocked           the tasks that wait for a change of a namespace
//	deferredTasks     the tasks that wait behind buffered messages, or for the store of an interval
//	messages          the waiting messages and timers of methods, by namespace
//	otherTimers       the other delayed tasks, and the messages of cells to their own namespace
//	pulled            the tasks that a waiting call takes out of a backlog
//	secondAttempts    the number of tasks with two attempts
//	uniqueKeys        the owners of unique keys
//	checkpoints       the progress that attempts have saved for later ones
//	jobs              the jobs by their ID
//	Pipelines         the links between the jobs of pipelines
//	unfinished        the tasks that a retry of their job must handle
//	removals          the removed jobs of which tasks may remain
//	steps             the steps and loops, with their store intervals and loop histories
//	homeWorkers       the workers with working copies, and the tasks that are bound to those that drain
//	slotReservations  the slots that running loops keep
//	cutter            the rounds that stopping loops give up
//	gate              the rules for other work in the groups of running loops
//	workers           the workers with their tasks
//	health            the failures of each work on each worker
//	queues            the settings and limits of queues
//	schedules         the schedules and their next times
//	deployments       the programs that patterns of namespaces run
//	memory            the memory of the live tasks and open jobs, its backlogs and its limit
//	placement         the tasks that can start, and the capacity of the workers
//
// Package internal/placement chooses the next task and its worker. workers and queues pass their
// changes to it. State tells it which tasks can start, and assigns them (assign.go).
//
// The remaining fields describe the whole farm, or work in progress:
//
//	counters, cluster              the level, the clock, the sequence numbers and the farm's ID
//	full, pause                    the reasons why the farm assigns no tasks
//	workerless, commits, heldBack  work that followUp does before the command ends
//	extensible, cancelled          the same
//	stopping                       the same, for jobs
//	entry                          the work budget that the current log entry has used, see budget.go
//	pending, folding               the changes of many tasks that later entries continue
//	effects, effectsTaken          the orders for the leader
//	rec, dirtyTasks, encoder       the records, and the tasks that Settle must write to them
//	DueTask                        the task that the report of a panic names while the clock advances
//	fullBackoffs                   a setting for tests
//
// # Where a rule belongs
//
// A method of State can change everything, so a reader must study its body and all that it calls.
// No part knows State. So write a rule as a method of the part or record that it needs, and pass
// the level, the time or a moment:
//
//	func (l *Store) LoseStoreInterval(x *Step, cause string, now int64)
//
// State has the rules that join several parts, the functions in the columns of command specs, and
// the queries. TestStateGainsNoMethods fails if their number rises.
//
// # Files
//
// The name of a file begins with its subject:
//
//	state, apply, command      the state, the way of a command to its rule, and the encoding of commands
//	level, rules, lasting      feature levels, and the two tables below
//	task, transaction, job     the work, from its submission to its end
//	pipeline                   jobs that take their inputs from jobs
//	steps, loopHistory         steps, loops and store intervals, and the output that loops keep
//	worker, queue, schedule    the workers, the limits of queues, and tasks that recur
//	namespace, deployment      the contexts, and the programs that they run
//	ledger                     the receipts of namespaces, by which a script can start again
//	blob, checkpoint           large values and files, and the saved progress of attempts
//	access, receipt            rights, and the notes that make requests repeatable
//	retention, observer        finished tasks, and the events for their index
//	memory, full, work budget  the limits of the nodes' memory, of their disks, and of one log entry
//	calendar, starts           the two clocks, and the numbered starts of nodes
//	restore, pause             restored farms
//	lastbackup                 the date of the last backup
//	query, checkrecords        reading and verifying the state
//
// # Tables
//
// Two tables replace lists that an author could forget, and a test fails for an empty column in
// either:
//
//   - Each command has a command spec with its right, its need of space, the files that it will
//     hold and its audit event. rules.go has the columns, and the files SUBJECT_rules.go have the
//     command specs.
//   - access_handover.go lists the work that keeps a token, code or files after its command, and
//     says which kinds each check of that work gets.
//
// # Namespaces
//
// The tasks of a namespace take effect one at a time, in the order of Task.Order. A namespace is
// placed on one worker, its home worker, and each placement has a new epoch. The home worker
// receives several tasks of the namespace at once and runs them one after the other on its own
// copy. Each Complete names the version from which the attempt started. Step refuses a report that
// does not continue from the current version.
//
// The report of a current attempt gets a verdict (report.go), which applyReport carries out.
//
// Patch, Drop, Restore and Fork need no worker: Step carries them out when it is their turn.
// Each version of a namespace has an undo record, and the state keeps the last
// HistoryVersions of them. A Restore applies the undo records back to the requested version
// as one change, which makes a new version.
//
// A task can also import other namespaces (transaction.go), or leave the queues until a
// namespace changes (transaction_wait.go). Transactions with the same namespaces follow each other
// on one worker too (transaction.go).
//
// A transaction takes its places in assign.go. Step checks its content versions and applies its
// writes (transaction.go), or runs it again (transaction_wait.go). It leaves its namespace queues
// while no worker can run it (transaction_wait.go), and those that it has reserved while a limit
// holds it back (transaction_wait.go).
//
// The methods in a namespace can belong to a deployment, whose present version supplies their code
// (deployment_calls.go). A method can remove its namespace together with its timers (subtask.go).
//
// # Steps, loops and store intervals
//
// A step runs one task, its part, in each namespace of a group, and buffers the messages of the
// parts until their receivers are ready (loops/step.go). A loop is a step whose parts the scheduler
// creates itself, round after round (loop.go). Its tasks vanish with their round, and its history
// keeps their output, values and files (loops/history.go). Many rounds form a store interval. Their
// changes stay on the workers as working copies, until a store commits them together
// (loop_interval.go).
//
// An event only counts, and marks its step as changed. Before the command ends, followUp calls
// advanceStep, which draws the consequences. One round of a loop takes this way:
//
//	openStep            records the loop, after the client has checked its options (tasks/loop_stores.go)
//	advanceLoop         begins a round when all tasks of the round before have succeeded
//	beginStoreInterval  opens a store interval, if the loop has an interval and an ordinary round has succeeded
//	LayOut              gives the members their home workers, on the slots that the loop keeps (loops/reservation.go)
//	createParts         creates the parts, which are assigned like other tasks
//	placeOnWorkingCopy  keeps a member with a working copy on its home worker, even if that drains (loops/drain.go)
//	WorkingCopyOf       gives the leader the store interval and the member's count of tasks, for the assignment
//	judgeReport         checks the report of the worker
//	lossInReport        compares the store interval and the count in the report with the record
//	keepChanges         applies the changed items, or only counts the task for the working copy
//	linkToStep          makes each submission of the task a message of the next superstep
//	leaveStep           counts the finished task
//	releaseSuperstep    lets the next superstep of messages into the namespace queues, when a superstep has ended
//	endRound            counts the round, and lets a store interval continue or store
//	advanceStore        creates one task in each member, which reports its working copy
//	advanceCommit       applies all working copies, and closes the store interval
//
// Between WorkingCopyOf and the report, the worker compares the count with its own before any code
// runs (internal/agent/attempts/workingcopy.go), and its process keeps the changes. If a working
// copy is missing or a task fails, dropStoreInterval takes the loop back to its stored round
// (loops/loss.go).
//
// Most rounds of a store interval skip this way: on the fast path, the leader runs them without
// tasks (loops/fastpath.go).
//
// # Jobs
//
//   - A map knows the ranges of inputs that it has received, and refuses them a second time
//     (record/job.go).
//   - It stops at its limit of failed inputs (job_end.go). A retry can raise the limits of its
//     inputs (job_retry.go).
//   - Its fold waits for the task that resets the variables (job_fold.go), and fails if another job
//     changes them (job_fold.go). Retried inputs keep their turn in an ordered fold (job_fold.go).
//   - A task that may reuse a result succeeds at its submission if a kept task has its fingerprint
//     (active/task_reuse.go).
//   - A job counts the results, failures and time of each worker (active/job.go), and its tasks'
//     usage (record/report.go).
//   - A repeated HTTP request acts only on the job that the first request has found (apply.go).
//
// # Workers
//
//   - A silent worker stays in the state with its long attempts, until it is heard or their time is
//     over (worker_loss.go).
//   - A lost attempt stays resumable until its task gets another attempt or ends. A returning
//     worker resumes such attempts before it gets any assignment (worker_loss.go).
//   - An attempt that ends as Unfit or Disturbed uses no retry (task_fault.go). A task whose
//     attempts are returned too often shows as a problem (task_fault.go).
//   - Failures mark a worker for their work (workers/health.go), and a worker on which the inputs
//     of a job fail in a row cools down (workers/cooldown.go).
//   - Drains and stops by operators belong to the name of a worker, and outlast its record
//     (workers/worker.go).
//   - A worker machine belongs to its token, whose patterns keep other tasks from it (worker.go).
//
// # Second attempts
//
// A straggler of a job can have a second attempt on another worker. speculation.go starts it, and
// speculation.go lets only one of the two take effect.
//
// # Restores
//
// farm.go turns the state of a backup into that of a new farm, which can begin paused (farm.go).
//
// # Records
//
// Records is the whole state as a map from keys to bytes. Live objects (queues, workers,
// namespaces, open jobs, and tasks that are not final) are also in memory, and Settle writes
// them to the records. Load rebuilds the memory from the records. docs/develop/format.md
// lists the key and the fields of each record.
package scheduler
