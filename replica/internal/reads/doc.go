// Package reads lets the leader run deployed methods without the log.
//
// An object is a namespace that a deployment serves, and a read calls a method that changes
// nothing. A read arrives after a read barrier, so the state has every change that was acknowledged
// before the read began. The [Table] sends a worker the method, the present version of the code,
// and the items of that state, as far as the worker's copy lacks them. The worker never chooses the
// fields from its own uncommitted work. So the answer is linearizable whichever worker gives it,
// and whether or not the object moves or the leader is deposed meanwhile.
//
// The table starts a read again if its worker is lost or returns it, and if the deployment gets a
// new version before the answer arrives. The package stores nothing, and proposes no command.
//
// One busy object cannot block the reads of others: the limits have a reserve for less busy
// objects, and a read stops counting when its caller leaves. Its worker then decides how long the
// method runs on. Reads without an answer appear in the farm's status; see [Table.Problems].
//
// [Receivers] tells other parts of the node what the descriptions of the deployments say about
// their structs.
//
// Code that needs both locks takes that of the state before that of the table.
package reads
