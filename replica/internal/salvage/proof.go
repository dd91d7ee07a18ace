package salvage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"farm/replica/internal/consensus"
	"farm/scheduler"
)

// This file checks the conditions of the proof in the package comment. chooseLog refuses
// folders that do not fit together, and explainDoubt says whether changes can be missing.

// chooseLog returns the member with the most up-to-date log. It returns ErrRefused unless all
// members belong to the history of that log.
func chooseLog(members []*member) (*member, error) {
	for i, m := range members {
		for _, earlier := range members[:i] {
			if err := checkPair(earlier, m); err != nil {
				return nil, err
			}
		}
	}
	newest := slices.MaxFunc(members, func(a, b *member) int { return a.lastEntry().compare(b.lastEntry()) })
	for _, m := range members {
		if !m.isMemberOf(newest) {
			return nil, fmt.Errorf("%w: node %s in %s is no member according to the log in %s: leave out the folders of removed or lost nodes, and of other farms",
				ErrRefused, m.ID, m.Dir, newest.Dir)
		}
		if !newest.hasEntriesOf(m) {
			return nil, fmt.Errorf("%w: node %s in %s has applied entries that the log in %s lacks: add the folders of the other nodes",
				ErrRefused, m.ID, m.Dir, newest.Dir)
		}
	}
	return newest, nil
}

// checkPair returns ErrRefused if two folders belong to different farms, or to the same node.
func checkPair(a, b *member) error {
	bothKnown := a.cluster != "" && b.cluster != ""
	switch {
	case bothKnown && a.cluster != b.cluster:
		return fmt.Errorf("%w: %s belongs to farm %s, but %s to farm %s", ErrRefused, a.Dir, a.cluster, b.Dir, b.cluster)
	case a.ID == b.ID:
		return fmt.Errorf("%w: %s and %s are both folders of node %s: name only the one that the node has used last", ErrRefused, a.Dir, b.Dir, a.ID)
	}
	return nil
}

// server returns a node of the member's newest configuration, and the instance of that node's
// folder. The instance can be empty, because early releases have recorded none.
func (m *member) server(id string) (server raft.Server, instance string, found bool) {
	at := slices.IndexFunc(m.servers, func(server raft.Server) bool { return string(server.ID) == id })
	if at < 0 {
		return server, "", false
	}
	_, _, instance = consensus.SplitAddress(string(m.servers[at].Address))
	return m.servers[at], instance, true
}

// isMemberOf reports whether the folder belongs to the history of another member's log: that log
// has the node with the instance of the folder, or with the instance in the folder's own log.
func (m *member) isMemberOf(newest *member) bool {
	_, knownInstance, found := newest.server(m.ID)
	_, ownInstance, _ := m.server(m.ID)
	// The log of an early release has no instances.
	return found && (knownInstance == "" || knownInstance == m.Instance || knownInstance == ownInstance)
}

// explainDoubt returns the reason why the folders cannot prove that a state has all acknowledged
// changes, or "". The state comes from the newest log, and has its entries up to the given index.
func explainDoubt(members []*member, newest *member, state *scheduler.State, replayed uint64) string {
	for _, m := range members {
		if m.appliedIndex > replayed {
			return fmt.Sprintf("node %s has applied the log up to entry %d, but this version of farm only up to entry %d: use the version of that node, or a later one",
				m.ID, m.appliedIndex, replayed)
		}
	}
	voters := 0
	var lacking []string
	for _, server := range newest.servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		if reason := whyVoterIsUncovered(members, newest, state, string(server.ID)); reason != "" {
			lacking = append(lacking, reason)
		}
	}
	covered := voters - len(lacking)
	if covered > voters/2 {
		return ""
	}
	return fmt.Sprintf("the folders cover only %d of %d voters, which is no majority (%s)", covered, voters, strings.Join(lacking, "; "))
}

// whyVoterIsUncovered returns "" if one of the folders has all entries that a voter has confirmed,
// and the reason otherwise.
func whyVoterIsUncovered(members []*member, newest *member, state *scheduler.State, id string) string {
	at := slices.IndexFunc(members, func(m *member) bool { return m.ID == id })
	if at < 0 {
		return "the folder of " + id + " is missing"
	}
	m := members[at]
	_, instance, _ := newest.server(id)
	switch {
	case instance != "" && instance != m.Instance:
		return m.Dir + " is not the folder with which " + id + " has voted"
	case m.Starts.Outdated(state.StartOf(id, m.Instance)):
		return m.Dir + " is an outdated copy"
	}
	return ""
}
