// Package service carries out the calls of clients that package route has authorized and assigned
// to this node. reads.go and writes.go lead from each call to its code.
//
// The farm has room while its memory budget can take further work. A call is limited if its token
// applies only to some names (its patterns). A set assigns a value to a variable.
//
// The service remembers which clients wait for which results, and which submissions wait for room.
// That is not in the log: after a change of the leader, the calls arrive again.
//
// The package never authenticates a caller, and never chooses the node for a call. It parses and
// checks source only when a client deletes a variable or declaration (farm remove), to find out
// whether something else uses it.
package service
