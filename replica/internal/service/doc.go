// Package service carries out the calls of clients that package route has authorized and assigned
// to this node. reads.go and writes.go lead from each call to its code.
//
// A call ends with an answer or a failure, or it starts again: Router.Forward passes it to the
// leader, which can be this node, and Router.Retry does so after an error that is not final. A call
// that waits for long first calls ReleaseCredit, so that it does not count in the router's budget
// of requests. FSM.View runs a function while the state is locked, and skips it if the node is
// stopping.
//
// The farm has room while its memory budget can take further work. A call is limited if its token
// applies only to some names (its patterns). A parameter named "limited" is such a token or nil,
// and "by" is the ID of the caller's token. A set assigns a value to a variable.
//
// The service remembers which clients wait for which results, and which submissions wait for room.
// That is not in the log: after a change of the leader, the calls arrive again.
//
// The package never authenticates a caller, and never chooses the node for a call. It parses and
// checks source only when a client deletes a variable or declaration (farm remove), to find out
// whether something else uses it.
package service
