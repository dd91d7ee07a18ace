package replica

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/replica/internal/consensus"
	"farm/replica/internal/logtypes"
	"farm/scheduler/record"
)

// member returns a node's entry in the leader's configuration, or nil if it is not a member.
func (c *testCluster) member(id string) *logtypes.Server {
	servers := c.nodes[c.leader()].store.Raft.Servers()
	i := slices.IndexFunc(servers, func(s logtypes.Server) bool { return s.ID == id })
	if i < 0 {
		return nil
	}
	return &servers[i]
}

// A new member that has not caught up must not count for the majority. So one of the three
// other nodes can still fail.
func TestJoinedNodeIsNotNeededYet(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		leader := c.nodes[c.leader()]
		nobody := consensus.JoinAddress(freeAddr(t), freeAddr(t), "nobody")
		ctx := testContext(t)
		if r, err := leader.members.Join(ctx, &api.JoinRequest{Id: "n9", Address: nobody, Level: record.NewestLevel}); err != nil || r.Error != nil {
			t.Fatal(r, err)
		}
		dead := (c.leader() + 1) % 3
		c.stop(dead)
		if r := dial(t, leader.API()).set("s", "c0", "x", "1"); r.Error != nil {
			t.Fatalf("a set while one of three is down and one has not caught up: %v", r.Error)
		}
		if s := c.member("n9"); s == nil || s.Voter {
			t.Errorf("a node that never answered is %+v", s)
		}
		other := c.cfg[3-dead-c.leader()].ID
		r, err := leader.members.Remove(ctx, &api.RemoveRequest{Id: other})
		if err != nil || r.GetError().GetCode() != api.Code_CONFLICT {
			t.Errorf("removing %s, without which there is no majority: %v, %v", other, r, err)
		}
		for _, id := range []string{"n9", c.cfg[dead].ID} {
			if r, err := leader.members.Remove(ctx, &api.RemoveRequest{Id: id}); err != nil || r.Error != nil {
				t.Errorf("removing %s: %v, %v", id, r, err)
			}
		}
		if r := dial(t, leader.API()).set("s2", "c0", "x", "2"); r.Error != nil {
			t.Errorf("a set of the two that are left: %v", r.Error)
		}
	})
}

// A node asks for the record of its start until it gets one, even if it has been removed meanwhile.
func TestRecordOfAStartAddsNoMember(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := startFakeNode(t, t.TempDir())
		q := &api.JoinRequest{Id: "n9", Address: consensus.JoinAddress(freeAddr(t), freeAddr(t), "removed"), Cluster: n.store.Cluster(),
			Level: record.NewestLevel, Start: &api.NodeStart{Number: 2}}
		r, err := n.members.Join(testContext(t), q)
		if servers := n.store.Raft.Servers(); err != nil || r.GetError().GetCode() != api.Code_NOT_FOUND || len(servers) != 1 {
			t.Errorf("%v, %v; the members are %v", r, err, servers)
		}
	})
}

func TestJoinedNodeVotesWhenCaughtUp(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		cl := dial(t, c.nodes[0].API())
		if r := cl.set("s", "c0", "x", "1"); r.Error != nil {
			t.Fatal(r.Error)
		}
		dir := filepath.Join(t.TempDir(), "n4")
		c.cfg = append(c.cfg, Config{ID: "n4", Data: dir, Listen: freeAddr(t), Raft: freeAddr(t), Join: []string{c.cfg[0].Listen}, NoWork: true, Logger: testLogger(t)})
		c.nodes = append(c.nodes, nil)
		c.start(3)
		eventually(t, "n4 votes", func() bool { s := c.member("n4"); return s != nil && s.Voter })
		if got := dial(t, c.nodes[3].API()).get("c0", "x"); got != "1" {
			t.Errorf("x read through it is %s", got)
		}
	})
}

// A node that lost its data folder has also lost its votes and acknowledged entries. It returns
// as a new member, which votes only after it has caught up.
func TestEmptyFolderDoesNotVote(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		at := (c.leader() + 1) % 3
		id := c.cfg[at].ID
		c.stop(at)
		before := c.member(id)
		if err := os.RemoveAll(c.cfg[at].Data); err != nil {
			t.Fatal(err)
		}
		leader := c.nodes[c.leader()]
		raft, addr, _ := consensus.SplitAddress(before.Address)
		fresh := consensus.JoinAddress(raft, addr, "fresh")
		if r, err := leader.members.Join(testContext(t), &api.JoinRequest{Id: id, Address: fresh, Level: record.NewestLevel}); err != nil || r.Error != nil {
			t.Fatal(r, err)
		}
		if s := c.member(id); s == nil || s.Voter || s.Address != fresh {
			t.Errorf("a node with an empty folder is %+v", s)
		}
		c.start(at)
		eventually(t, id+" votes again", func() bool { s := c.member(id); return s != nil && s.Voter })
	})
}
