package replica

import (
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
)

// While n3 is away, a new machine replaces n2. Then n1 stops and n3 returns, which has never heard
// of the only other node.
func TestReturningNodeFormsAMajorityWithANewMember(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		c.stop(2)
		c.leader()
		newcomer := c.cfg[1]
		newcomer.ID, newcomer.Data, newcomer.Listen, newcomer.Raft = "new", t.TempDir(), freeAddr(t), freeAddr(t)
		c.cfg, c.nodes = append(c.cfg, newcomer), append(c.nodes, nil)
		c.start(3)
		eventually(t, "the new node votes", func() bool { return slices.Contains(c.voters(), "new") })
		eventually(t, "n2 is removed", func() bool {
			_, _ = c.nodes[c.leader()].members.Remove(testContext(t), &api.RemoveRequest{Id: "n2"}) // the voters show the result
			return slices.Equal(c.voters(), []string{"n1", "n3", "new"})
		})
		_ = c.nodes[1].Stop(testContext(t)) // it may have noticed its removal
		c.nodes[1] = nil
		if r := dial(t, c.nodes[3].API()).set("before", "c0", "x", "1"); r.Error != nil {
			t.Fatal(r.Error)
		}

		c.stop(0)
		c.start(2)
		c.leader()
		if r := dial(t, c.nodes[3].API()).set("after", "c0", "x", "2"); r.Error != nil {
			t.Fatal(r.Error)
		}
	})
}
