// Package store is a node's copy of the log and the state. It proposes commands, and knows the
// leader and the log time. It never calls the API of another node, and knows nothing about callers.
//
// The log and the state are interfaces, so that a node in memory links neither raft nor the
// libraries for their files. Package raftstore provides them in a real node.
package store
