// Package namespaces stores the namespaces of a farm: their items, their recent versions, and the
// worker on which each one lives. It is a part of the replicated state, and obeys the rules of
// package scheduler.
//
// A namespace is a durable dictionary whose tasks take effect one at a time. Each task that changes
// an item makes a new version. The package reads no value, except for the paths of imports: only
// the engine of the namespace understands them.
//
// # Records
//
//	n/<namespace>              the [record.Namespace], which is in memory too
//	i/<namespace>/<item>       an item, with the version that last changed it
//	u/<namespace>/<version>    the [Undo] record of one of the last versions
//	fv/<namespace>/<variable>  the last changes of a variable by the folds of jobs
//	X                          a time that keeps content versions unique
//
// The copies for the readers of loops (record.ReaderCopyPrefix) and the undo logs of steps
// (record.UndoLogPrefix and record.SavedPrefix) have further records.
//
// # A change
//
// The rules of package scheduler decide when a change has its turn. They then take two steps:
//
//   - [Store.Plan], [Store.ChangeFits], [Store.Conflict] and [Store.WritesFit] check the change,
//     and write nothing.
//   - [Store.Apply] makes the next version, or [Store.Clear] removes all items.
//
// Only these last two change items. They keep the sizes, the history and the references to chunks
// in step with the items. Neither can fail, so a command checks all its changes before it applies
// the first one. [Store.Item], [Store.EachItem] and [Store.History] read the result.
//
// [Store.Open] and [Store.Remove] begin and end the record of a namespace, and
// [Store.PreferHomeWorker] and [Store.SetHomeWorker] decide where it lives. Loops use
// [Store.CopyForReaders] to hide unfinished rounds, and [Store.SaveItems] to undo a step.
//
// # What the package never does
//
// It never assigns, queues or finishes a task. It reads the namespace queues, but the rules fill
// them.
//
// It also does not visit all namespaces, because there can be a million, and the log waits for each
// command and query. The exceptions are the loading, the loss of a worker below the level
// LastingHomeWorkers, and the raise to the level SmallerStays.
package namespaces
