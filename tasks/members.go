package tasks

import (
	"slices"
	"time"

	"farm/api"
)

// askMembers requests the list of members. With move, the client then changes to the leader. The
// caller must hold mu.
func (c *conn) askMembers(s *session, move bool) {
	if c.closed {
		return
	}
	cl := &pendingCall{internal: true, started: time.Now(), msg: &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{Members: true}}}}
	cl.done = func(r *api.Reply, err error) {
		if err == nil && r.GetStatus() != nil {
			c.updateMembers(s, r.GetStatus(), move)
		}
	}
	c.membersCall = cl
	c.addCall(cl)
}

// refreshMembers requests the members again if the last request is old and has an answer. The
// caller must hold mu.
func (c *conn) refreshMembers(now time.Time) {
	last := c.membersCall
	if c.session != nil && last != nil && now.Sub(last.started) > c.askInterval() && c.pending[last.msg.Seq] != last {
		c.askMembers(c.session, false)
	}
}

// idle reports whether no call of the user is pending. The caller must hold mu.
func (c *conn) idle() bool {
	return len(c.pending) == 0 || len(c.pending) == 1 && c.membersCall != nil && c.pending[c.membersCall.msg.Seq] == c.membersCall
}

// askInterval returns the time between two questions for the members. A farm with many workers makes
// it longer for idle clients. The caller must hold mu.
func (c *conn) askInterval() time.Duration {
	if c.idle() {
		return max(c.askAfter, memberInterval)
	}
	return memberInterval
}

// answerTimeout returns the time that a node has to answer that question. It grows with the interval,
// so that many idle clients do not leave a busy node together. The caller must hold mu.
func (c *conn) answerTimeout() time.Duration {
	return memberTimeout + (c.askInterval()-memberInterval)/2
}

// updateMembers stores the addresses of the members. With move, it changes to the leader, at most
// once in a term, because the leader need not forward calls.
func (c *conn) updateMembers(s *session, st *api.Status, move bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster == "" {
		c.cluster = st.Cluster
	}
	c.askAfter = time.Duration(st.AskAfter)
	addrs := slices.Clone(c.givenAddrs) // without the addresses of members that have left
	if st.Leader == "" {
		addrs = c.addrs // a node without a leader may have left the cluster, so keep the known addresses
	}
	for _, n := range st.Nodes {
		if n.Api == "" {
			continue
		}
		if !slices.Contains(addrs, n.Api) && len(addrs) < maxNodes {
			addrs = append(addrs, n.Api)
		}
		if move && n.Id == st.Leader && n.Api != s.addr && st.Term > c.movedTerm && c.session == s {
			c.movedTerm, c.preferredAddr = st.Term, n.Api
			s.fail(errMove)
		}
	}
	c.addrs = addrs
}
