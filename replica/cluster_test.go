package replica

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/failpoint"
	"farm/internal/base/net/ports/portstest"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/peers"
	"farm/scheduler"
)

// testCluster is a cluster of three nodes in this process, with real disks.
type testCluster struct {
	t     testing.TB
	cfg   []Config
	nodes []*Node
}

// freeAddr returns an address on which nothing listens, and reserves it until the test ends.
func freeAddr(t testing.TB) string {
	t.Helper()
	if network := faketime.Network(); network != nil {
		return network.FreeAddr()
	}
	return portstest.Reserve(t, 1)[0]
}

// startCluster starts a cluster on the real clock.
func startCluster(t testing.TB) *testCluster {
	t.Helper()
	c := newTestCluster(t)
	c.startAll()
	return c
}

// startFakeCluster starts a cluster inside faketime.Test.
func startFakeCluster(t testing.TB) *testCluster {
	t.Helper()
	c := newFakeCluster(t)
	c.startAll()
	return c
}

// newTestCluster configures a cluster for the real clock, with real sockets and with workers.
func newTestCluster(t testing.TB) *testCluster {
	t.Helper()
	faketime.Forbid(t)
	return configureCluster(t)
}

// newFakeCluster configures a cluster inside faketime.Test. Its nodes have no workers, because
// their child processes would stop the clock.
func newFakeCluster(t testing.TB) *testCluster {
	t.Helper()
	faketime.Require(t)
	c := configureCluster(t)
	for i := range c.cfg {
		c.cfg[i].NoWork = true
	}
	return c
}

func configureCluster(t testing.TB) *testCluster {
	t.Helper()
	c := &testCluster{t: t, nodes: make([]*Node, 3)}
	dir := t.TempDir()
	var join []string
	for range 3 {
		join = append(join, freeAddr(t))
	}
	for i := range 3 {
		id := fmt.Sprintf("n%d", i+1)
		c.cfg = append(c.cfg, Config{ID: id, Data: filepath.Join(dir, id), Listen: join[i], Raft: freeAddr(t), Join: join, BootstrapExpect: 3, Slots: 2, Logger: testLogger(t)})
	}
	return c
}

func (c *testCluster) startAll() {
	c.t.Helper()
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() { c.start(i) })
	}
	wg.Wait()
	if c.t.Failed() {
		c.t.FailNow()
	}
	c.t.Cleanup(func() {
		var wg sync.WaitGroup
		for i := range c.nodes {
			wg.Go(func() { c.stop(i) })
		}
		wg.Wait()
	})
}

func (c *testCluster) start(i int) {
	n, err := Start(testContext(c.t), c.cfg[i])
	if err != nil {
		c.t.Error(err)
		return
	}
	c.nodes[i] = n
}

func (c *testCluster) stop(i int) {
	if c.nodes[i] != nil {
		stopNode(c.t, c.nodes[i])
		c.nodes[i] = nil
	}
}

// leader waits until a node leads, and returns its index in c.nodes.
func (c *testCluster) leader() int {
	c.t.Helper()
	at := -1
	eventually(c.t, "a leader", func() bool {
		for i, n := range c.nodes {
			if n != nil && n.store.Leads() {
				at = i
				return true
			}
		}
		return false
	})
	return at
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("%s: not within 30 s", what)
		}
	}
}

// This test uses real sockets, unlike most others without cells.
func TestAnyNodeTakesAnyCall(t *testing.T) {
	tier.Gate(t)
	c := startCluster(t)
	for i, n := range c.nodes {
		cl := dial(t, n.API())
		if r := cl.set(fmt.Sprint("s", i), "c0", fmt.Sprint("x", i), fmt.Sprint(i)); r.Error != nil {
			t.Fatalf("set through node %d: %v", i, r.Error)
		}
	}
	for _, n := range c.nodes {
		cl := dial(t, n.API())
		for i := range c.nodes {
			if got := cl.get("c0", fmt.Sprint("x", i)); got != fmt.Sprint(i) {
				t.Fatalf("x%d read through %s is %s", i, n.ID(), got)
			}
		}
	}
}

func TestNodesWithSlowDisksAnswer(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		for _, cfg := range c.cfg {
			t.Cleanup(failpoint.Hold("status.before-hash", cfg.ID))
		}
		v := dial(t, c.nodes[0].API()).call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus()
		if len(v.GetNodes()) != 3 {
			t.Fatalf("status: %v", v)
		}
		for _, n := range v.Nodes {
			if !n.Reachable || n.Hash != "" {
				t.Errorf("node %s: reachable is %v and the hash is %q, want true and none", n.Id, n.Reachable, n.Hash)
			}
		}
	})
}

func TestReplicasHaveOneHash(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		cl := dial(t, c.nodes[0].API())
		for i := range 50 {
			cl.set(fmt.Sprint("s", i), fmt.Sprint("c", i%7), "x", fmt.Sprint(i))
		}
		var v *api.Status
		eventually(t, "equal hashes", func() bool {
			v = cl.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus()
			return len(v.Nodes) == 3 && v.Nodes[0].Hash != "" && v.Nodes[0].Hash == v.Nodes[1].Hash && v.Nodes[1].Hash == v.Nodes[2].Hash &&
				v.Nodes[0].Applied == v.Nodes[2].Applied && v.Nodes[0].LogHash == v.Nodes[2].LogHash
		})
		if v.Leader == "" || v.Term == 0 {
			t.Fatalf("no leader in %v", v)
		}
	})
}

// The leader stops while calls are in progress. The follower that received the calls keeps
// them, and the next leader answers them.
func TestCallsOutliveTheLeader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		l := c.leader()
		other := (l + 1) % 3
		cl := dial(t, c.nodes[other].API())
		const calls = 100
		failed := make(chan string, calls)
		var stopped sync.WaitGroup
		defer stopped.Wait()
		for i := range calls {
			go func() {
				ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
				defer cancel()
				r, err := cl.One(ctx, &api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: fmt.Sprint("s", i), Namespace: fmt.Sprint("c", i), Key: "x", Json: []byte("1")}}})
				if err == nil && r.Error == nil {
					failed <- ""
					return
				}
				failed <- fmt.Sprint(i, err, r)
			}()
			if i == calls/2 {
				stopped.Go(func() { c.stop(l) })
			}
		}
		for range calls {
			if f := <-failed; f != "" {
				t.Error(f)
			}
		}
		eventually(t, "a new leader", func() bool { return c.nodes[other].store.Leads() || c.nodes[(l+2)%3].store.Leads() })
		// A follower may need the next leader to learn about the last committed entries.
		eventually(t, "every call is in the state", func() (all bool) {
			c.nodes[other].store.FSM.View(func(s *scheduler.State) { all = len(s.Namespaces("", 1000)) == calls })
			return all
		})
	})
}

func TestRestartedNodeCatchesUp(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		follower := (c.leader() + 1) % 3
		c.stop(follower)
		leader := c.nodes[c.leader()]
		cl := dial(t, leader.API())
		const writes = 20
		for i := range writes {
			if r := cl.set(fmt.Sprint("s", i), "c0", fmt.Sprint("x", i), fmt.Sprint(i)); r.Error != nil || r.GetTask().GetState() != "succeeded" {
				t.Fatalf("write %d while a node is down: %v", i, r)
			}
		}
		written := leader.store.FSM.Applied()
		c.start(follower)
		if t.Failed() {
			t.FailNow()
		}
		noError(t, c.nodes[follower].store.FSM.WaitApplied(testContext(t), written))
		restarted := dial(t, c.nodes[follower].API())
		for i := range writes { // a stale read comes from the node's own state
			r := restarted.call(&api.Call{Stale: true, Op: &api.Call_Get{Get: &api.GetKey{Namespace: "c0", Key: fmt.Sprint("x", i)}}})
			if string(r.GetVariable().GetJson()) != fmt.Sprint(i) {
				t.Errorf("x%d at the restarted node: %v", i, r)
			}
		}
		eventually(t, "equal hashes", func() bool {
			v := cl.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus()
			return v.Nodes[0].Hash != "" && v.Nodes[0].Hash == v.Nodes[1].Hash && v.Nodes[1].Hash == v.Nodes[2].Hash
		})
	})
}

func TestNewNodeJoins(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		cl := dial(t, c.nodes[0].API())
		cl.set("s", "c0", "x", "7")
		n, err := Start(testContext(t), Config{ID: "n4", Data: t.TempDir(), Join: []string{c.cfg[1].Listen}, NoWork: true, Logger: testLogger(t)})
		if err != nil {
			t.Fatal(err)
		}
		defer stopNode(t, n)
		if got := dial(t, n.API()).get("c0", "x"); got != "7" {
			t.Fatalf("through the new node x is %s", got)
		}
		v := cl.call(&api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}}).GetStatus()
		if len(v.Nodes) != 4 {
			t.Fatalf("%d nodes after one joined three", len(v.Nodes))
		}
	})
}

// Nodes with the same state find no difference between their marks.
func TestEqualNodesAgree(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		cl := dial(t, c.nodes[0].API())
		for i := range 200 { // enough log entries for a mark
			cl.set(fmt.Sprint("s", i), "c0", "x", fmt.Sprint(i))
		}
		eventually(t, "marks on all nodes", func() bool {
			return len(c.nodes[0].store.FSM.Marks()) > 0 && len(c.nodes[1].store.FSM.Marks()) > 0 && len(c.nodes[2].store.FSM.Marks()) > 0
		})
		for _, n := range c.nodes {
			if err := n.members.CompareMarks(t.Context()); err != nil {
				t.Fatalf("%s: %v", n.ID(), err)
			}
		}
	})
}

// A node refuses calls for another cluster. Such calls arrive when a farm reuses a port of
// another farm.
func TestCallForAnotherCluster(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := startFakeNode(t, t.TempDir())
		c := dial(t, n.API())
		ctx := metadata.AppendToOutgoingContext(testContext(t), api.ClusterKey, "c-of-others")
		if _, err := c.One(ctx, &api.Call{Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{}}}); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("a call for another cluster: %v", err)
		}
		g, err := c.Do(ctx)
		if err == nil {
			_, err = g.Recv()
		}
		if status.Code(err) != codes.FailedPrecondition {
			t.Errorf("a stream for another cluster: %v", err)
		}
		other := peers.NewPool(func() string { return "c-of-others" }, (*credential.Token)(nil).Handshake)
		defer other.Close()
		if p := other.Probe(testContext(t), []string{n.API()})[0]; !p.Foreign() {
			t.Errorf("a peer of another cluster: %v", p)
		}
		fresh := peers.NewPool(func() string { return "" }, (*credential.Token)(nil).Handshake)
		defer fresh.Close()
		if i, err := fresh.Info(testContext(t), peers.Leader(&n.store.Store)); err != nil || i.Cluster != n.store.Cluster() || i.Instance != n.store.Instance {
			t.Errorf("a node without a cluster asks: %v, %v", i, err)
		}
	})
}

// The data folders of early versions contain no instance. The node then creates one, and
// announces its new address to the cluster.
func TestFolderWithoutInstance(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		at := (c.leader() + 1) % 3
		c.stop(at)
		path := filepath.Join(c.cfg[at].Data, "node.json")
		if err := os.WriteFile(path, []byte(`{"format":1,"id":"`+c.cfg[at].ID+`"}`), 0o600); err != nil {
			t.Fatal(err)
		}
		c.start(at)
		n := c.nodes[at]
		if n == nil || n.store.Instance == "" {
			t.Fatal("no instance")
		}
		leader := c.nodes[c.leader()]
		eventually(t, "the new address in the configuration", func() bool {
			for _, s := range leader.store.Raft.Servers() {
				if s.ID == n.store.ID && s.Address == n.store.Raft.Address() {
					return true
				}
			}
			return false
		})
		if r := dial(t, n.API()).set("s", "c0", "x", "1"); r.Error != nil {
			t.Errorf("a set through it: %v", r.Error)
		}
	})
}
