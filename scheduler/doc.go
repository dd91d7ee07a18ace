// Package scheduler decides which worker runs which task. It is the state machine that Raft
// replicates, and is not meant for users.
//
// # A pure function of the log
//
// [State.Step] applies one command, and returns a result and effects. All replicas apply the same
// commands, so they hold the same state. Only the leader acts on the effects.
//
// The scheduler reads no clock, random number or file, depends on no map order, and starts no
// goroutine. TestPurity parses the source to enforce this. Time is an argument: the leader puts its
// time into each log entry, and [State.Advance] never lets the clock of the state run backwards.
//
// A log holds commands, and no decisions. So a changed rule needs a new feature level, and the old
// rule stays beside it; package [farm/scheduler/since] lists them. That includes the message with
// which Step fails a task, because the task stores it.
//
// The whole state is a map from keys to bytes, the [record.Records]. Live objects, such as workers,
// open jobs and unfinished tasks, are also in memory. [State.Settle] writes them to the records,
// and [Load] rebuilds them. docs/develop/format.md lists the keys and their fields.
//
// # Layers
//
// Each package imports only those below it, and only the top one knows State.
//
//	scheduler   State, the rules that join components, and the queries
//	───────────────────────────────────────────────────────────────── the components
//	receipts    what work with a chosen ID leaves in its namespaces, so that it runs once
//	retention   finished tasks and jobs, until they expire or a limit displaces them
//	loops       steps and loops, with their store intervals, reserved slots and histories
//	namespaces  items, versions and home workers
//	active      unfinished tasks and jobs, queues, schedules, deployments, the memory budget
//	blobs       chunks, programs, files and checkpoints
//	access      tokens, their rights, the keys of nodes, and the audit log
//	workers     workers, their attempts and their health
//	───────────────────────────────────────────────────────────────── the data
//	record      commands, results, stored records and limits, with their encodings
//	since       the feature level of each rule
//	───────────────────────────────────────────────────────────────── algorithms
//	placement   the choice of the next task and of its worker
//	ledger      the receipts of one namespace
//	outcome     the results in the outcome of a task, for pipelines
//	sorted      a map that keeps its keys in order
//	heap        a heap whose elements know their position
//
// All but scheduler, record and since are in the folder internal.
//
// # Where a rule belongs
//
// A method of State can change everything, so a reader must study its body and all that it calls.
// Put a rule into the lowest layer that has its data, and pass it the level, the time or a
// [record.Moment]:
//
//   - A rule about one record is a method of that record.
//   - A rule about one table is a method of its component.
//   - Only a rule that joins components is a method of State. TestStateGainsNoMethods fails if
//     their number rises.
//
// Tasks, jobs and loops commit together. So their rules call each other directly, without hooks or
// interfaces, and the order of the calls is the order of the changes.
//
// Each command also has a command spec, which states its right, its need of space and its audit
// event. The type [rules] explains its fields, and a test fails for an empty field.
//
// # Words in the names of functions
//
//   - A rule is the function that applies one command, such as openJob for OpenJob.
//   - A name that ends in Allowed, or begins with check, permits or covers, is a check. It returns
//     a [record.Result] with the code OK, or the refusal.
//   - A method of a component that begins with On, Before or After tells it about an event.
//
// # Three ways through the code
//
// Read [record.TaskState] first, which explains the states of a task. Each way below then reads
// from top to bottom, and each of its files opens with a table of its functions.
//
//   - A submission: apply.go takes any command to its rule, submit.go checks the submission and
//     creates the task, and assign.go queues the task and gives it to a worker.
//   - A report: report.go leads from the worker's Complete over the verdict to the finished task.
//   - A round of a loop: round.go leads from the start of a round to its end.
package scheduler
