// Package attempts records the attempts that a leader has assigned to a worker. It decides
// which attempt starts next, what the worker returns, and what it repeats to a new leader.
// Workers for cells, workers for handlers and simulated workers share it.
//
// The package is a pure state machine: a [Tracker] receives the leader's instructions and the ends
// of attempts, with their times. It runs nothing, starts no goroutine and reads no clock.
//
// Protobuf messages use other words for some terms: a store interval is a stretch there, a working
// copy a draft, the fast path a sprint, a superstep a wave, and a content version a stamp.
//
// # Namespaces
//
// For each namespace, the tracker keeps the items after the last attempt that ran here, and
// a list of the attempts that are reported but not settled, with their undo records. The
// next attempt runs on the newest items without waiting for the leader. If the leader voids
// an attempt, the tracker undoes that attempt and all later ones. After a failed attempt,
// the namespace waits for the leader's answer, because the leader can order a retry first.
// It also waits after an attempt that removes it, and leaves the memory with the answer.
//
// The tracker keeps no namespaces for transactions. A transaction that follows another one
// gets them from the report of that one (series.go).
//
// # Working copies
//
// A loop runs in rounds, and each round has one task, called a part, in each namespace of the
// loop's group. A store interval is the rounds between two commits, which are called stores. During
// the interval, the changes of a namespace stay on the worker as a working copy (workingcopy.go).
// The changes are in the items, or in one process that has not encoded them, the stateful process.
// Before an executor gets an attempt, the tracker compares its interval, its epoch and its number
// of earlier tasks with the working copy. If they differ, the tracker reports DRAFT_LOST. It also
// writes the report of a store, so an executor only runs code, and lets stateful processes encode
// ([Tracker.Encoded]). An executor without processes needs to know nothing.
//
// Any doubt loses the working copy: a failure, an interrupted stateful process, a success in
// another process. A cached namespace with a working copy is never the base of another epoch or of
// a read, and an ordinary task gets it only after its store. The namespace leaves the memory as a
// whole, so no process can mistake a reloaded namespace for the one that it knows. Working copies
// never expire (workingcopy_idle.go), and have their own limits of memory (workingcopy_memory.go).
//
// # Fast-path runs
//
// On the fast path, the rounds of a store interval run without tasks. The namespaces that take part
// are the members. A round has supersteps: first the parts run, then the messages that they have
// sent, then the messages of those, and so on. Only direct messages travel this way, which are
// messages without options between two members.
//
// The tracker creates an attempt, named a call, for each member and superstep, passes the messages
// on, and answers the leader once for each superstep (fastpath.go). An executor runs these attempts
// like any others in an interval, see [Attempt.OnFastPath]. One ordinary task opens the run in each
// member, and another one reports it.
//
// # Reads
//
// A read calls a method of a deployed object without changing the object. It is an attempt without
// a task. It must see nothing uncommitted, so it runs on a separate copy of its namespace
// (readcopies.go). Reads have their own slots (reads.go), and take turns with the calls of a large
// namespace (readturns.go). A read whose caller has left runs on until it is in the way
// (readsabandoned.go).
package attempts
