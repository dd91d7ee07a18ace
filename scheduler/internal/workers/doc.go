// Package workers keeps the workers of a farm and their health, and passes both on to the
// placement.
//
// [List] has the workers with their assigned tasks. A registration goes through [List.Admit],
// [List.Register] and [List.Activate]. Each attempt lies between [List.Attach] and [List.Detach].
// The list also measures the attempts, to decide how many tasks a worker gets in advance. It keeps
// the standing orders of operators to drain or stop a worker, and the folders of clients that a
// worker has not seen.
//
// [Health] keeps tasks away from the workers on which they fail, with quarantines and cooldowns.
// The rules of package scheduler pass it each report ([Health.RecordReport]), each start
// ([Health.RecordProbe]) and the time ([Health.Advance]), and ask it which workers a task avoids
// ([Health.Avoided]).
//
// The package never starts, requeues or ends a task, and emits no effect. When a worker is lost,
// the rules take its tasks away, and then call [List.Remove].
//
// # Records
//
//	w/<worker>    a worker
//	O/<worker>    the standing order for that name
//	W/<worker>    the folders that the worker has not seen
//	H/<worker>    its failures, which can lead to a quarantine
//	HS/<worker>   its streaks, which can lead to a cooldown
//	H             the works (sets of similar tasks, such as a job) for which workers pause
package workers
