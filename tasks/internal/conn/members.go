package conn

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
)

// A connection regularly asks its node for the members of the cluster. The answer has the addresses
// of the nodes and names the leader, and a late answer reveals a stalled node.

// membersQuestion returns a call that asks a node for the members and the leader.
func membersQuestion() *api.Call {
	return &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{Members: true}}}
}

// askMembers requests the list of members. The caller must hold mu.
func (c *Conn) askMembers(s *session) {
	if c.closed {
		return
	}
	call := &Call{internal: true, started: time.Now(), msg: membersQuestion()}
	call.done = func(r *api.Reply, err error) {
		c.mu.Lock()
		if c.session == s {
			c.recordLevel(r.GetStatus().GetLevel())
		}
		c.mu.Unlock()
		if err == nil && r.GetStatus() != nil {
			c.updateMembers(s, r.GetStatus())
		}
	}
	c.membersCall = call
	c.addCall(call)
}

// refreshMembers requests the members again if the last request is old and has an answer. The
// caller must hold mu.
func (c *Conn) refreshMembers(now time.Time) {
	last := c.membersCall
	if c.session != nil && last != nil && now.Sub(last.started) > c.askInterval() && !c.isPending(last) {
		c.askMembers(c.session)
	}
}

// awaitsMembers reports whether the question for the members is pending. The caller must hold mu.
func (c *Conn) awaitsMembers() bool { return c.membersCall != nil && c.isPending(c.membersCall) }

// idle reports whether no call of the user is pending. The caller must hold mu.
func (c *Conn) idle() bool {
	return len(c.pending) == 0 || (len(c.pending) == 1 && c.awaitsMembers())
}

// isLargeFarm reports whether the farm has so many workers that clients should avoid needless
// handshakes. The caller must hold mu.
func (c *Conn) isLargeFarm() bool { return c.idleAskInterval > memberInterval }

// askInterval returns the time between two questions for the members. A farm with many workers
// makes it longer for idle clients. The caller must hold mu.
func (c *Conn) askInterval() time.Duration {
	if c.idle() {
		return max(c.idleAskInterval, memberInterval)
	}
	return memberInterval
}

// intervalFactor returns the factor by which askInterval is longer than usual. The caller must hold
// mu.
func (c *Conn) intervalFactor() int { return int(c.askInterval() / memberInterval) }

// answerTimeout returns the time that a node has to answer the question for the members. It grows
// with the interval, so that many idle clients do not leave a busy node together. For an idle
// client it also doubles with each node that was too slow, because further handshakes would make a
// busy farm slower. The caller must hold mu.
func (c *Conn) answerTimeout() time.Duration {
	if !c.idle() {
		return memberTimeout
	}
	extra := (c.askInterval() - memberInterval) / 2
	return (memberTimeout + extra) << c.stalls
}

// updateMembers stores the addresses of the members. After the first answer of a session it changes
// to the leader, at most once in a term, because the leader need not forward calls. In a farm with
// many workers, a client does that only when it has calls, so that idle clients stay spread over
// all nodes.
func (c *Conn) updateMembers(s *session, status *api.Status) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster == "" {
		c.cluster = status.Cluster
	}
	c.idleAskInterval = time.Duration(status.AskAfter)
	// A prompt answer shortens answerTimeout again.
	if time.Since(c.membersCall.started) < memberTimeout/2 {
		c.stalls = max(c.stalls-1, 0)
	}
	mayMove := !s.moveDecided && (!c.isLargeFarm() || !c.idle())
	if mayMove {
		s.moveDecided = true
	}
	addrs := slices.Clone(c.givenAddrs) // without the addresses of members that have left
	if status.Leader == "" {
		addrs = c.addrs // a node without a leader may have left the cluster, so keep the known addresses
	}
	for _, node := range status.Nodes {
		if node.Api == "" {
			continue
		}
		if !slices.Contains(addrs, node.Api) && len(addrs) < MaxNodes {
			addrs = append(addrs, node.Api)
		}
		leadsElsewhere := node.Id == status.Leader && node.Api != s.addr
		if mayMove && leadsElsewhere && status.Term > c.movedTerm && c.session == s {
			c.movedTerm = status.Term
			c.preferredAddr = node.Api
			// The client returns here if the leader is out of reach.
			c.nextAddr = max(slices.Index(addrs, s.addr), 0)
			s.fail(errMove)
		}
	}
	c.addrs = addrs
}

// WorkerAddresses returns the address of the client's node, at which a worker can look for the
// leader. In a farm with many workers it also asks for the leader, which costs the nodes less than
// a connection that they refuse. It returns the error of CheckSuccessor as soon as there is one.
func (c *Conn) WorkerAddresses(ctx context.Context) (current, leader string, err error) {
	node, err := c.awaitNode(ctx, func() (bool, error) { return c.hasFloor, cmp.Or(c.successorError(), c.levelErr) })
	if err != nil {
		return "", "", err
	}
	c.mu.Lock()
	isLarge := c.isLargeFarm()
	c.mu.Unlock()
	if !isLarge {
		return node.Addr, "", nil
	}
	r, err := c.Do(ctx, membersQuestion(), ShortCall)
	if err != nil {
		return "", "", err
	}
	for _, n := range r.GetStatus().GetNodes() {
		if n.Id == r.GetStatus().GetLeader() && n.Api != "" {
			return node.Addr, n.Api, nil
		}
	}
	return "", "", fmt.Errorf("%w: there is no leader", ErrUnavailable)
}
