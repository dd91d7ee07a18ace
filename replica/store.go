package replica

import (
	"crypto/rand"
	"encoding/hex"
	"slices"
	"sync/atomic"

	"farm/fsm"
	"farm/replica/consensus"
	"farm/scheduler"
)

// store is this node's copy of the log and the state.
type store struct {
	id       string
	instance string // random number of the data folder
	clock    farmClock

	// The node sets these fields while it starts, before it serves calls.
	fsm      *fsm.Machine
	apiAddr  string
	raft     *consensus.Raft
	raftAddr string

	leading atomic.Bool
}

// maxEntry is the largest size of a log entry in bytes. The largest command must fit: the end
// of a task with the largest change, outcome and submissions.
const maxEntry = scheduler.MaxSubmitBytes + scheduler.MaxChangeBytes + scheduler.MaxOutcome + 128<<10

// openRaft opens the log and connects it to the state. c has the settings of the node, and openRaft
// adds those that follow from the store.
func (n *store) openRaft(c consensus.Config) (err error) {
	c.ID, c.Instance, c.API = n.id, n.instance, n.apiAddr
	c.FSM, c.Snapshots, c.Now = n.fsm, n.fsm.Snapshots(), n.clock.logTime
	c.MaxEntryBytes, c.NewEntry, c.Results = maxEntry, fsm.NewEntry, entryResults
	if n.raft, err = consensus.Start(c); err == nil {
		n.raftAddr, _, _ = consensus.SplitAddress(n.raft.Address())
	}
	return err
}

// entryResults returns the results of the single commands in a log entry. Package consensus
// passes them to the callers that proposed the commands.
func entryResults(response any) []consensus.Result {
	r, _ := response.(*fsm.Response)
	if r == nil {
		return nil
	}
	out := make([]consensus.Result, len(r.Results))
	for i := range r.Results {
		out[i] = &r.Results[i]
	}
	return out
}

// leads reports whether this node leads.
func (n *store) leads() bool { return n.leading.Load() }

// setLeading records whether this node leads. Only the dispatcher calls it, when it is ready.
func (n *store) setLeading(leads bool) { n.leading.Store(leads) }

// leaderAPI returns the API address of the leader, or "" if the leader is unknown.
func (n *store) leaderAPI() string {
	_, addr, _ := n.raft.Leader()
	_, a, _ := consensus.SplitAddress(addr)
	return a
}

// cluster returns the ID of the cluster, or "" if this node does not know it yet.
func (n *store) cluster() (id string) {
	n.fsm.View(func(s *scheduler.State) { id = s.Cluster() })
	return id
}

// newClusterID returns a random ID for a cluster.
func newClusterID() string {
	var b [8]byte
	rand.Read(b[:])
	return "c-" + hex.EncodeToString(b[:])
}

// level returns the farm's feature level.
func (n *store) level() (level uint64) {
	n.fsm.View(func(s *scheduler.State) { level = s.Level })
	return level
}

// trust returns the Trust in the state.
func (n *store) trust() *scheduler.Trust {
	t := &scheduler.Trust{}
	n.fsm.View(func(s *scheduler.State) { t = s.Trust() })
	return t
}

// isRemoved reports whether the configuration that this node knows no longer contains it.
func (n *store) isRemoved() bool {
	servers := n.raft.Servers()
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.ID == n.id })
}
