// Package logtypes has the types and errors with which the parts of a node talk to its log. Package
// consensus has them under the same names, but it links raft and the log stores, which a node in
// memory must not.
package logtypes

import (
	"errors"
	"strings"
	"time"
)

// DefaultHeartbeat is the time without messages from a leader after which followers elect another
// one.
const DefaultHeartbeat = 700 * time.Millisecond

// MaxEntryWeight limits the bytes of the state that the commands of one entry store again, unless
// the entry has only one command.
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

// JoinAddress returns the address of a member in the configuration. It contains the raft address,
// the API address and the instance, separated by '|'.
func JoinAddress(raft, api, instance string) string {
	return strings.Join([]string{raft, api, instance}, "|")
}

// SplitAddress returns the fields of an address from JoinAddress. Missing fields are empty.
func SplitAddress(address string) (raft, api, instance string) {
	raft, rest, _ := strings.Cut(address, "|")
	api, instance, _ = strings.Cut(rest, "|")
	return raft, api, instance
}
