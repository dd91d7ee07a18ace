package replica

import (
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/replica/internal/consensus"
	"farm/scheduler/record"
)

// A member that supports only a lower level prevents a higher one. It does so even while it is
// down, because it may return with the same build. After it restarts with a newer build, the
// level rises.
func TestLevelWaitsForEveryMember(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		const old = 2
		c.cfg[old].level = record.FloorLevel
		c.startAll()
		leader := c.nodes[c.leader()]
		ctx := testContext(t)
		check := func(when string) {
			t.Helper()
			leader.members.RaiseLevel(ctx)
			if leader.store.Level() != record.FloorLevel {
				t.Fatalf("the level is %d %s", leader.store.Level(), when)
			}
		}
		if c.leader() == old {
			if err := leader.store.Raft.Transfer(ctx); err != nil {
				t.Fatal(err)
			}
			eventually(t, "another leader", func() bool { return c.leader() != old })
			leader = c.nodes[c.leader()]
		}
		check("with a node that supports no more")
		v := dial(t, leader.API()).call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus()
		for _, n := range v.Nodes {
			if want := map[bool]uint64{true: record.FloorLevel, false: record.NewestLevel}[n.Id == c.cfg[old].ID]; n.Level != want {
				t.Errorf("the status shows level %d for %s, not %d", n.Level, n.Id, want)
			}
		}
		c.stop(old)
		check("while that node is down")
		c.cfg[old].level = 0
		c.start(old)
		eventually(t, "a higher level on all nodes", func() bool {
			for _, n := range c.nodes {
				if n.store.Level() != record.NewestLevel {
					return false
				}
			}
			return true
		})
	})
}

func TestOlderNodeCannotJoin(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		leader := c.nodes[c.leader()]
		eventually(t, "a higher level", func() bool { return leader.store.Level() == record.NewestLevel })
		address := consensus.JoinAddress(freeAddr(t), freeAddr(t), "older")
		r, err := leader.members.Join(testContext(t), &api.JoinRequest{Id: "n9", Address: address, Level: record.FloorLevel})
		if err != nil || r.GetError().GetCode() != api.Code_CONFLICT || !strings.Contains(r.Error.Message, "older version of farm") {
			t.Errorf("joining: %v, %v", r, err)
		}
		if c.member("n9") != nil {
			t.Error("the older node is a member")
		}
	})
}
