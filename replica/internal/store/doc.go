// Package store is a node's copy of the log and the state. It proposes commands, and knows the
// leader and the log time. It never calls the API of another node, and knows nothing about callers.
package store
