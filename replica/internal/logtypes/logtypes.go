// Package logtypes has the types and errors with which the parts of a node talk to its log. Package
// consensus uses them too, but it links raft and the log stores. The node in memory that tests use
// (package memnode) must not link these.
package logtypes

import (
	"errors"
	"strings"
	"time"
)

// DefaultHeartbeat is the time without messages from a leader after which followers elect another
// one.
const DefaultHeartbeat = 700 * time.Millisecond

// MaxEntryWeight limits the summed weights of the commands in one log entry, unless the entry has
// only one command. A small command can make the state rewrite a large record, and the weight of a
// command is the number of bytes that it causes to be rewritten.
const MaxEntryWeight = 4 << 20

// Errors of proposals that have not entered the log.
var (
	// ErrOverloaded means that too many commands wait. A later try can succeed.
	ErrOverloaded = errors.New("consensus: too many commands are waiting")
	// ErrTooLarge means that a command does not fit into a log entry.
	ErrTooLarge = errors.New("consensus: the command is larger than a log entry may be")
)

// Result is the state machine's answer to one command.
type Result = any

// Server is one member of the cluster. Bootstrap ignores Voter, and makes all servers voters.
type Server struct {
	ID      string
	Address string // see JoinAddress
	Voter   bool
}

// LeadershipChange reports that this node gained or lost leadership.
type LeadershipChange struct {
	// Leader is true when this node leads and has applied an entry of Term. Its state machine then
	// contains everything that was committed in earlier terms.
	Leader bool
	Term   uint64 // the term that the node leads, or the term in which it lost leadership
}

// JoinAddress returns the address of a member in raft's configuration. It contains the raft
// address, the API address and the instance (the ID of the node's data folder), separated by '|'.
func JoinAddress(raft, api, instance string) string {
	return strings.Join([]string{raft, api, instance}, "|")
}

// SplitAddress returns the fields of an address from JoinAddress. Missing fields are empty.
func SplitAddress(address string) (raft, api, instance string) {
	raft, rest, _ := strings.Cut(address, "|")
	api, instance, _ = strings.Cut(rest, "|")
	return raft, api, instance
}
