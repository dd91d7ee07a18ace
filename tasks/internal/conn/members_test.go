package conn

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

// A client that may be dormant for an hour asks again as soon as a call waits, and so leaves a node
// that has stalled.
func TestCallWakesADormantClient(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var questions atomic.Int64
		n := fake.Start(t, func(n *fake.Node, _ *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus().GetMembers() && questions.Add(1) == 1 || len(n.Clusters()) > 1 {
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{AskAfter: int64(time.Hour)}}}
			}
			return nil
		})
		c, ctx := open(t, n), testContext(t)
		for rest := time.Duration(0); rest < time.Minute; time.Sleep(checkInterval / 10) {
			if ctx.Err() != nil {
				t.Fatal("the client does not rest")
			}
			c.mu.Lock()
			if c.timeoutsAsleep {
				rest = c.nextCheck(time.Now())
			}
			c.mu.Unlock()
		}
		if _, err := c.Do(ctx, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}, true); err != nil {
			t.Fatal(err)
		}
	})
}

func TestFailoverToLearnedNode(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		second := fake.Start(t, fake.Default)
		first := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Nodes: []*api.NodeInfo{{Id: "a", Api: n.Addr}, {Id: "b", Api: second.Addr}}}}}
			}
			return fake.Default(n, st, c)
		})
		c := open(t, first)
		fake.Eventually(t, "the second address is known", func() bool { return slices.Contains(c.Addrs(), second.Addr) })
		first.Stop()
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
		if len(second.Calls()) != 1 {
			t.Error("the call did not reach the node that was learned")
		}
	})
}

// TestLearnsNodesWhileConnected replaces all nodes that the client knows while it is connected.
// The client learns the new addresses in time and forgets the old ones.
func TestLearnsNodesWhileConnected(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		third := fake.Start(t, fake.Default)
		var members atomic.Pointer[[]*api.NodeInfo]
		members.Store(&[]*api.NodeInfo{{Id: "b", Api: "127.0.0.1:1"}})
		first := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Leader: "b", Nodes: *members.Load()}}}
			}
			return fake.Default(n, st, c)
		})
		c := open(t, first)
		knows := func(want ...string) func() bool {
			return func() bool { return slices.Equal(c.Addrs(), want) }
		}
		fake.Eventually(t, "the first members are known", knows(first.Addr, "127.0.0.1:1"))
		members.Store(&[]*api.NodeInfo{{Id: "c", Api: third.Addr}})
		fake.Eventually(t, "the new member is known, the old forgotten", knows(first.Addr, third.Addr))
		first.Stop()
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
	})
}

func TestMovesToTheLeaderOnce(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var leader, other *fake.Node
		answer := func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Leader: "l", Term: 3,
					Nodes: []*api.NodeInfo{{Id: "o", Api: other.Addr}, {Id: "l", Api: leader.Addr}}}}}
			}
			return fake.Default(n, st, c)
		}
		ready := make(chan struct{})
		guarded := func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply { <-ready; return answer(n, st, c) }
		leader, other = fake.Start(t, guarded), fake.Start(t, guarded)
		close(ready)
		c := open(t, other)
		fake.Eventually(t, "a call reaches the leader", func() bool {
			if err := run(t, c); err != nil {
				t.Fatal(err)
			}
			return len(leader.Calls()) > 0
		})
		leader.Stop()
		if err := run(t, c); err != nil {
			t.Fatal("after the leader is gone, in the same term: ", err)
		}
	})
}

// TestMovesAtMostOnceATerm starts two nodes that each name the other one as the leader. The client
// must not alternate between them.
func TestMovesAtMostOnceATerm(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var nodes [2]*fake.Node
		ready := make(chan struct{})
		for i := range nodes {
			nodes[i] = fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
				<-ready
				if c.GetStatus() != nil {
					return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Leader: "l", Term: 3, Nodes: []*api.NodeInfo{{Id: "l", Api: nodes[1-i].Addr}}}}}
				}
				return fake.Default(n, st, c)
			})
		}
		close(ready)
		c := open(t, nodes[0])
		fake.Eventually(t, "it moved", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.session != nil && c.session.addr == nodes[1].Addr
		})
		for range 50 { // enough time for further moves
			time.Sleep(checkInterval)
			if err := run(t, c); err != nil {
				t.Fatal(err)
			}
		}
		streams := 0
		for _, n := range nodes {
			streams += len(n.Clusters())
		}
		if streams != 2 {
			t.Errorf("%d streams", streams)
		}
	})
}

// TestClientSendsClusterID checks that a client names its cluster on each stream, so that another
// farm with the same address refuses it.
func TestClientSendsClusterID(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		answer := func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetStatus() != nil {
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Cluster: "c-1"}}}
			}
			return fake.Default(n, st, c)
		}
		first := fake.Start(t, answer)
		c := open(t, first)
		fake.Eventually(t, "the cluster is known", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.cluster == "c-1"
		})
		if named := first.Clusters(); len(named) != 1 || named[0] != "" {
			t.Errorf("the first stream named %q", named)
		}
		first.Stop()
		again := fake.New(answer)
		again.StartAt(t, first.Addr)
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
		if named := again.Clusters(); len(named) == 0 || named[0] != "c-1" {
			t.Errorf("a later stream named %q", named)
		}
	})
}
