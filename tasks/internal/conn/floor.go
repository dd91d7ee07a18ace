package conn

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
)

// The floor, api.FloorLevel, is the lowest feature level with which this client works. A farm below
// the floor would ignore or misread parts of a request. So a connection holds its calls back until
// a node has stated a sufficient level, which the answer to its first question for the members
// does. The level of a farm never falls, so that happens once. Questions for the status are never
// held back, because an operator needs them for the upgrade.
//
// A lower level in that answer proves nothing. The node can be behind, and a farm that is new or
// has just been upgraded raises its level a moment after its start. The connection then asks the
// leader, and refuses calls only if the leader names a member that supports less than the floor.
// Otherwise the calls wait for the level, as they would wait for an election.

// userAgent tells the nodes the level of a client or handler worker, so that a later release can
// refuse it clearly. gRPC sends it once for each stream, and adds its own name and version.
var userAgent = fmt.Sprintf("farm-level/%d", api.NewestLevel)

// oldFarmError is the refusal of a farm whose nodes cannot reach api.FloorLevel.
type oldFarmError struct {
	level uint64
	nodes []string // IDs of the members that support less than api.FloorLevel
}

func (e *oldFarmError) Error() string {
	return fmt.Sprintf("the farm has feature level %d, but this version of farm needs level %d: "+
		"upgrade its nodes (%s) and start them without --hold-level, or use the farm command and library of their release",
		e.level, api.FloorLevel, strings.Join(e.nodes, ", "))
}

func (*oldFarmError) Unwrap() error { return errors.ErrUnsupported }

// holdsBack reports whether a call must wait for the level of the farm. The caller must hold mu.
func (c *Conn) holdsBack(call *Call) bool { return !c.hasFloor && call.msg.GetStatus() == nil }

// recordLevel records the level that any node has stated, or 0 if a node has refused the question.
// It then releases the held calls, or begins to ask the leader. The caller must hold mu.
func (c *Conn) recordLevel(level uint64) {
	switch {
	case c.hasFloor || c.closed: // the level no longer matters
		return
	case level >= api.FloorLevel:
		c.releaseCalls()
	case !c.asksLeader:
		c.asksLeader = true
		c.goroutines.Go(c.followLeaderLevel)
	}
}

// releaseCalls sends the calls that were held back, in their order. The caller must hold mu.
func (c *Conn) releaseCalls() {
	var held []*Call
	for _, call := range c.pending {
		if c.holdsBack(call) {
			held = append(held, call)
		}
	}
	slices.SortFunc(held, func(a, b *Call) int { return cmp.Compare(a.msg.Seq, b.msg.Seq) })
	c.hasFloor = true
	c.levelErr = nil
	for _, call := range held {
		c.enqueue(call)
	}
	c.setSession(c.session) // wakes up the callers of Current
}

// followLeaderLevel asks the leader for the level until the farm has the floor. It continues after
// a refusal, so that a program which keeps its client notices the upgrade.
func (c *Conn) followLeaderLevel() {
	for try := 0; c.ctx.Err() == nil; try++ {
		// With Own, the leader asks the members for their levels, but not for the hashes of their
		// states.
		r, err := c.Do(c.ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{Own: true}}}, ShortCall)
		if hasFloor := c.applyLeaderStatus(r.GetStatus(), err); hasFloor {
			return
		}
		c.BackOff(c.ctx, try)
	}
}

// applyLeaderStatus releases or refuses the calls after an answer of the leader, or lets them wait.
// err is the error of that question. It reports whether the farm has the floor.
func (c *Conn) applyLeaderStatus(status *api.Status, err error) bool {
	c.mu.Lock()
	c.recordLevel(status.GetLevel())
	if c.hasFloor || c.closed || errors.Is(err, ErrUnavailable) {
		defer c.mu.Unlock()
		return c.hasFloor
	}
	if err == nil {
		level := max(status.GetLevel(), 1) // a node of the first release states no level
		if old := membersBelowFloor(status); len(old) > 0 {
			err = &oldFarmError{level: level, nodes: old}
		} else {
			c.lastErr = fmt.Errorf(`the farm stays at feature level %d, but this version of farm needs level %d: `+
				`start or upgrade all nodes; "farm node list" shows them`, level, api.FloorLevel)
		}
	}
	c.levelErr = err // nil lets the calls wait
	var refused []*Call
	if err != nil {
		refused = c.removeAllPending(c.holdsBack)
		c.setSession(c.session) // wakes up the callers of Current
	}
	c.mu.Unlock()
	for _, call := range refused {
		call.done(nil, err)
	}
	return false
}

// membersBelowFloor returns the IDs of the members that answer and support less than
// api.FloorLevel.
func membersBelowFloor(status *api.Status) (ids []string) {
	for _, n := range status.GetNodes() {
		if n.Reachable && n.Level < api.FloorLevel {
			ids = append(ids, n.Id)
		}
	}
	return ids
}
