// Package retention stores finished tasks and jobs, and decides when they go. With each one it
// releases the checkpoints, files and chunks that it holds. It is a part of the replicated state,
// and obeys the rules of package scheduler.
//
// # Three places
//
// The record of a finished task ("t/<id>") or job ("h/<id>") is only on disk. It has one entry, in
// one of three places:
//
//   - The list has entries in the order of their ends, and the oldest go first. It is the cheapest
//     place, because 64 entries share a record.
//   - A retention class has entries that other work must not displace. Each class has limits of its
//     own, and an entry costs two records.
//   - The kept tasks stay after their retention period, because something still needs them: a fold,
//     a dependent task, a long job, or an object that waits for their repair.
//
// An entry can move down this order, but never up. It expires at the end of its retention period,
// and is displaced if a limit removes it earlier.
//
// # Who displaces whom
//
// A flood of successes must not displace a failure that nobody has seen. So from the level
// RetentionByOutcome on, the outcome of a task decides its place:
//
//	work                  place                          at the limit
//	kept failures         a class for each destination   their senders wait
//	tasks with Keep       keepClass                      submissions with Keep are refused
//	parked tasks          a class for each queue         the oldest of that queue go
//	other tasks of jobs   the list, then resultClass     the oldest of these go
//	jobs                  jobClass                       the oldest jobs go
//	setups of loops       the list, then setupClass      further ones expire as usual
//	all other tasks       the list                       the oldest of the list go
//
// Keep is a retention period that the submission has asked for. A parked task is a failed task that
// awaits a retry or a removal. A kept failure is a parked message, timer or subtask, which never
// expires. Despite their names, tasks with Keep and kept failures are in retention classes, and not
// among the kept tasks.
//
// The tasks of jobs begin in the list, and move to their class only if the list would displace
// them. So does work that has ended below the level RetentionByOutcome. Below that level there are
// no classes, and tasks with Keep are kept tasks. They remain so after an upgrade, and nothing
// displaces them any more.
//
// # The cache
//
// The results that the farm keeps beyond its promises are a cache: those of jobs with reuse after they
// have expired, and those of earlier stages after their later stages have succeeded. They make room
// for new files (cache.go).
//
// # When the scheduler calls it
//
// The rules of package scheduler call these methods of [Store]:
//
//   - [Store.RetainTask] and [Store.RetainJob] take over work that has just ended.
//   - [Store.Expire] removes a portion of what is due, and [Store.NextExpiry] tells when to call
//     it.
//   - [Store.ForgetFinished] removes a task early, unless [Store.Needed] objects.
//     [Store.RemoveTasksOfJob] does so for a whole job.
//   - [Store.FindForClient] and [Store.HoldOf] tell whether a finished task still owns its ID, and
//     [Store.FreeID] gives the ID to a new task.
//   - [Store.KeepAllowed] and [Store.RepairWaitOf] hold back new work whose class is full.
//   - [Store.FinishedFrom] lists the finished tasks, and an [Observer] follows them.
//
// Two further subjects are here because they decide which finished tasks must stay: the [Bindings]
// of named timers and replies, and the files of loops ([Store.FreeFiles]).
//
// The package never queues, assigns or ends a task, changes no open job, and emits no effect.
package retention
