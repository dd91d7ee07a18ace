package replica

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/chunk"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
)

// The nodes of these tests know each other by host names, which can be outdated. Each node has one
// name for its API and one for raft, so that a test can mislead either kind of connection.

// nowhere is a machine on which nothing listens.
const nowhere = 99

func machineIP(machine int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, 0, 0, byte(11 + machine)})
}

// place lets node i listen on a machine from its next start on. Its names do not change.
func (c *testCluster) place(i, machine int) {
	c.cfg[i].Listen, c.cfg[i].Raft = machineIP(machine).String()+":7401", machineIP(machine).String()+":7400"
}

// pointAddress lets the host name of an address lead to a machine.
func pointAddress(address string, machine int) {
	name, _, _ := strings.Cut(address, ":")
	faketime.Network().SetName(name, machineIP(machine))
}

// point lets both names of node i lead to a machine.
func (c *testCluster) point(i, machine int) {
	pointAddress(c.cfg[i].Advertise, machine)
	pointAddress(c.cfg[i].AdvertiseRaft, machine)
}

// name gives node i the names of its ID, and its own machine.
func (c *testCluster) name(i int) {
	c.cfg[i].Advertise, c.cfg[i].AdvertiseRaft = c.cfg[i].ID+".test:7401", c.cfg[i].ID+".raft.test:7400"
	c.cfg[i].Join = []string{"n1.test:7401", "n2.test:7401", "n3.test:7401"}
	c.place(i, i)
	c.point(i, i)
}

func newNamedCluster(t *testing.T) *testCluster {
	c := newFakeCluster(t)
	for i := range c.cfg {
		c.name(i)
	}
	return c
}

// addNamed configures a further node, and returns its index.
func (c *testCluster) addNamed(id string) int {
	c.cfg = append(c.cfg, Config{ID: id, Data: c.t.TempDir(), NoWork: true, Logger: testLogger(c.t)})
	c.nodes = append(c.nodes, nil)
	c.name(len(c.cfg) - 1)
	return len(c.cfg) - 1
}

// startInBackground starts nodes, and returns a function that waits for the end of their starts.
func (c *testCluster) startInBackground(nodes ...int) (wait func()) {
	var starts sync.WaitGroup
	for _, i := range nodes {
		starts.Go(func() { c.start(i) })
	}
	return func() {
		starts.Wait()
		if c.t.Failed() {
			c.t.FailNow()
		}
	}
}

// adviceCounter counts the lines of a log that advise correcting --advertise.
type adviceCounter struct{ atomic.Int32 }

func (a *adviceCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "correct --advertise") {
		a.Add(1)
	}
	return len(line), nil
}

// callAt returns the reply of node i, or an error if it has none.
func (c *testCluster) callAt(i int, x *api.Call) (*api.Reply, error) {
	ch, err := credential.Dial(c.cfg[i].Listen, c.cfg[i].Token.Handshake)
	noError(c.t, err)
	defer ch.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
	defer cancel()
	r, err := api.NewFarmClient(ch).One(ctx, x)
	if r.GetError() != nil {
		return nil, fmt.Errorf("%v", r.Error)
	}
	return r, err
}

func TestAddressesRotateWhileNamesAreOutdated(t *testing.T) {
	tier.Gate(t)
	for name, test := range map[string]struct{ secured, raftIsRight bool }{
		"open": {}, "secured": {secured: true}, "open with a leader": {raftIsRight: true}, "secured with a leader": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c, secret := newNamedCluster(t), credential.NewFounder()
				for i := range c.cfg {
					if test.secured {
						c.cfg[i].Token = &secret
					}
				}
				c.startAll()
				for i := range c.cfg {
					c.stop(i)
					c.place(i, (i+1)%3)
					if test.raftIsRight {
						pointAddress(c.cfg[i].AdvertiseRaft, (i+1)%3)
					}
				}
				started := c.startInBackground(0, 1, 2)
				time.Sleep(3 * time.Second)
				if test.raftIsRight { // the leader opens its connections for chunks
					started()
					ctx, cancel := context.WithTimeout(t.Context(), moment)
					defer cancel()
					if c.nodes[c.leader()].router.OwnChunks().Put(ctx, "", []chunk.Chunk{oneChunk(9)}) == nil {
						t.Error("a chunk was stored although the leader reaches no other member")
					}
				}
				for i := range c.cfg {
					c.point(i, (i+1)%3)
				}
				started()
				c.checkAllServe()
			})
		})
	}
}

// checkAllServe checks that each node becomes ready, passes on large values, and stores all of
// them.
func (c *testCluster) checkAllServe() {
	for _, n := range c.nodes {
		eventually(c.t, n.ID()+" is ready", n.ready)
	}
	time.Sleep(time.Second) // the pause after the last wrong answer
	for i := range c.nodes {
		name, value := fmt.Sprint("large", i), largeJSON(uint64(i))
		_, err := c.callAt(i, &api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: name, Namespace: name, Key: "x", Json: []byte(value)}}})
		noError(c.t, err)
		r, err := c.callAt((i+1)%3, &api.Call{Op: &api.Call_Get{Get: &api.GetKey{Namespace: name, Key: "x"}}})
		if err != nil || string(r.GetVariable().GetJson()) != value {
			c.t.Errorf("value %d has changed: %v", i, err)
		}
	}
	c.awaitFiles()
	for _, n := range c.nodes {
		ctx, cancel := context.WithCancel(c.t.Context())
		s, err := n.router.DialLeader(ctx)
		noError(c.t, err)
		noError(c.t, s.Send(&api.FromWorker{Hello: &api.Hello{Worker: n.ID(), Incarnation: 1, Slots: 1}}))
		if _, err := s.Recv(); err != nil {
			c.t.Errorf("the worker of %s gets no welcome: %v", n.ID(), err)
		}
		cancel()
	}
}

func TestFoundingWhileNamesAreOutdated(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newNamedCluster(t)
		c.point(2, 1)
		time.AfterFunc(5*time.Second, func() { c.point(2, 2) })
		c.startAll()
		if got := c.voters(); !slices.Equal(got, []string{"n1", "n2", "n3"}) {
			t.Errorf("the voters are %q", got)
		}
	})
}

// n1 reaches n3 under the name of n2, and nobody reaches anything else.
func TestVoteOfAWrongNodeDoesNotCount(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newNamedCluster(t)
		c.startAll()
		c.stop(2) // n3 gets the shortest log, so it would vote for n1
		c.callLeader(&api.Call{Op: &api.Call_Set{Set: &api.SetKey{Id: "s", Namespace: "a", Key: "x", Json: []byte("1")}}})
		for i := range c.cfg {
			c.stop(i)
			c.point(i, nowhere)
		}
		c.point(1, 2)
		c.startInBackground(0, 2)()
		for range 50 {
			time.Sleep(moment)
			if _, leads := c.nodes[0].store.Raft.IsLeader(); leads {
				t.Fatal("n1 leads with the vote of a node that it has taken for n2")
			}
		}
		c.point(2, 2)
		eventually(t, "n1 is ready with the right name of n3", c.nodes[0].ready)
	})
}

func TestNodeWithoutItsLeaderIsAProblem(t *testing.T) {
	tier.Gate(t)
	for _, port := range []string{"API of the leader", "raft of the follower"} {
		t.Run(port, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c := newNamedCluster(t)
				c.startAll()
				leader, follower := c.leader(), c.followers()[0]
				problem := func() string {
					r, err := c.callAt(leader, &api.Call{Op: &api.Call_Status{Status: &api.GetStatus{}}})
					noError(t, err)
					for _, p := range r.GetStatus().GetProblems() {
						if p.Subject == "leader of "+c.cfg[follower].ID {
							return p.Message
						}
					}
					return ""
				}
				c.stop(follower)
				if port == "API of the leader" {
					pointAddress(c.cfg[leader].Advertise, follower)
				} else {
					pointAddress(c.cfg[follower].AdvertiseRaft, nowhere)
				}
				c.start(follower)
				if got := problem(); got != "" {
					t.Errorf("just after a restart: %s", got)
				}
				time.Sleep(15 * time.Second)
				if got, want := problem(), fmt.Sprintf("node %s cannot reach its leader %s", c.cfg[follower].ID, c.cfg[leader].ID); got != want {
					t.Errorf("the problem is %q, want %q", got, want)
				}
				c.point(leader, leader)
				c.point(follower, follower)
				eventually(t, "the end of the problem", func() bool { return problem() == "" })
			})
		})
	}
}

func TestElectionsCutNoNodeOff(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeCluster(t)
		leader, followers := c.leader(), c.followers()
		survivor := c.nodes[followers[0]]
		ctx, cancel := context.WithCancel(t.Context())
		var watching sync.WaitGroup
		defer watching.Wait()
		defer cancel()
		watching.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(moment / 4) {
				if info, _ := survivor.members.Info(ctx, &api.InfoRequest{}); info.CutOff {
					t.Error("the remaining node says that it is cut off")
					return
				}
			}
		})
		time.Sleep(2 * time.Second)
		c.stop(followers[1])
		c.stop(leader)
		time.Sleep(20 * time.Second) // the farm has no majority
		c.startInBackground(leader, followers[1])()
		time.Sleep(15 * time.Second)
	})
}

// A new node gets the IP address of a member that is restarting.
func TestOutdatedNameRemovesNoMember(t *testing.T) {
	tier.Gate(t)
	for name, test := range map[string]struct {
		outdated time.Duration
		stays    bool
	}{"outdated name": {35 * time.Second, true}, "second name of the machine": {125 * time.Second, false}} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c := newNamedCluster(t)
				c.startAll()
				away := c.followers()[0]
				c.stop(away)
				added := c.addNamed("n4")
				c.place(added, away)
				c.point(added, away)
				c.start(added)
				time.Sleep(test.outdated)
				c.point(away, nowhere)
				eventually(t, "the new node votes", func() bool { return c.votes(added) })
				if stays := c.member(c.cfg[away].ID) != nil; stays != test.stays {
					t.Errorf("the voters are %q", c.voters())
				}
			})
		})
	}
}

func TestNewNodeIsReadyWhenItVotes(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newNamedCluster(t)
		c.startAll()
		added := c.addNamed("n4")
		pointAddress(c.cfg[added].Advertise, nowhere) // the node gets the log, but the leader cannot examine it
		c.start(added)
		time.Sleep(2 * time.Second)
		if c.votes(added) || c.nodes[added].ready() {
			t.Fatal("the node is ready before it can vote")
		}
		c.point(added, added)
		eventually(t, "the node is ready", c.nodes[added].ready)
		if !c.votes(added) {
			t.Error("the node is ready, but does not vote")
		}
	})
}

func TestFirstProbeOfANewNodeWaitsForItsVote(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := newNamedCluster(t)
		c.startAll()
		added := c.addNamed("n4")
		c.start(added)
		if !c.nodes[added].ready() {
			t.Error("a script that asks once after the start finds the node unready")
		}
	})
}

// balance gives each connection to an address to the next of the backends, until the test ends.
func balance(t *testing.T, address string, backends []string) {
	l, err := hosts.Listen(address)
	noError(t, err)
	t.Cleanup(func() { l.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for i := 0; ; i++ {
			front, err := l.Accept()
			if err != nil {
				return
			}
			back, err := hosts.Dial(t.Context(), backends[i%len(backends)])
			if err != nil {
				front.Close()
				continue
			}
			go pass(front, back)
			go pass(back, front)
		}
	}()
}

func TestJoinThroughALoadBalancer(t *testing.T) {
	tier.Gate(t)
	secret := credential.NewFounder()
	for name, token := range map[string]*credential.Token{"open": nil, "secured": &secret} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				const balancer = "127.0.0.50:7401"
				c := newNamedCluster(t)
				for i := range c.cfg {
					c.cfg[i].Token = token
				}
				c.startAll()
				balance(t, balancer, c.cfg[0].Join)
				added := c.addNamed("n4")
				c.cfg[added].Join, c.cfg[added].Token = []string{balancer}, token
				c.startInBackground(added)()
				eventually(t, "the new node votes", func() bool { return c.votes(added) })
			})
		})
	}
}

func TestAdviceAboutTheAdvertisedName(t *testing.T) {
	tier.Gate(t)
	for outdated, want := range map[time.Duration]int32{time.Minute: 0, 125 * time.Second: 1} {
		faketime.Test(t, func(t *testing.T) {
			var advice adviceCounter
			cfg := Config{Data: t.TempDir(), Listen: "127.0.0.11:7401", Advertise: "n1.test:7401", NoWork: true, Logger: slog.New(slog.NewTextHandler(&advice, nil))}
			pointAddress(cfg.Advertise, nowhere)
			startConfigured(t, cfg)
			time.Sleep(outdated)
			pointAddress(cfg.Advertise, 0)
			time.Sleep(2 * time.Minute)
			if got := advice.Load(); got != want {
				t.Errorf("a name that is wrong for %v causes %d warnings, want %d", outdated, got, want)
			}
		})
	}
}
