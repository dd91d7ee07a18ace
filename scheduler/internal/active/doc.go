// Package active has the tables of a farm's unfinished work: live tasks and what they wait for,
// open jobs, schedules, deployments, and the memory that all of these need.
//
// A task is live until it is final, and a job is open until it has finished. Every node holds these
// in memory. Finished tasks and jobs are only in the records, and package retention decides how
// long they stay.
//
// Each table has one purpose and a few verbs. The last column has the keys of its records. A table
// without records is an index, which the scheduler rebuilds from the live tasks when it loads a
// state.
//
// # Tasks
//
//	Tasks            live tasks by ID; finds finished ones too        reads t/
//	OrderedTasks     the same live tasks by Task.Order
//	DelayedTasks     tasks that wait for their start time
//	Deadlines        tasks that fail at a certain time
//	Dependencies     tasks that wait for other tasks, or for a job
//	BlockedTasks     tasks that wait for a change of a namespace
//	Messages         calls that tasks have submitted, by namespace
//	OtherTimers      the timers that are not such calls
//	UniqueKeys       the task that holds each unique key              U U/ V/
//	ReusableTasks    successful tasks by their fingerprint            r/
//	Queues           the limits of queues and their keys              Q/ K/ Y/
//
// # Jobs
//
//	Jobs             open and finished jobs                           j/ h/
//	                 results that wait for their turn in a fold       o/
//	                 failed inputs that count towards a limit         x/
//	UnfinishedTasks  the tasks that a retry of their job must handle  e/
//	Removals         removed jobs of which tasks remain               R/
//	Pipelines        the links from earlier jobs to later ones        jl/
//
// # Services
//
//	Schedules        rules that submit a task at calendar times       s/
//	Deployments      the program for each pattern of namespaces       dp/
//
// # Budgets
//
//	MemoryBudget     the limit of memory, and the bytes of the tasks  M
//	Backlogs         these bytes by the kind of work
//	MemoryWaits      tasks whose subtasks did not fit
//	PendingChanges   changes that exceed the work of one log entry    L Le/ Lw/ Lc/ Lf/
//
// # Use
//
// The rules of package scheduler own the tables, and make all calls that begin or end a task or
// job. A rule adds a task to each table that concerns it, and removes it again. The components
// loops, receipts and retention get the tables that they need; retention sees them as a [LiveWork].
//
// Some verbs have the same meaning everywhere. Load reads the records of a table once, after its
// constructor. Settle writes what commands have changed, for the tables that do not write at once.
// A method whose name ends with Allowed changes no table, and returns the refusal of a command.
// Check, for tests, recomputes the content of a table, and compares the two.
//
// A table never ends or assigns a task, emits an effect, or calls a rule. It reads no clock: the
// time and the feature level are arguments. Where the order of its contents can differ between
// replicas, its documentation says so, and the rule must sort them.
package active
