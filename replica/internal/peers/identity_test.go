package peers

import (
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
)

// fakeNode knows nothing of the check.
type fakeNode struct {
	api.UnimplementedPeersServer
	id               string
	refusal          error // replaces the description
	server           *grpc.Server
	questions, joins atomic.Int32
}

func (n *fakeNode) Info(context.Context, *api.InfoRequest) (*api.NodeInfo, error) {
	n.questions.Add(1)
	return &api.NodeInfo{Id: n.id, Api: n.id + ".test:7401"}, n.refusal
}

func (n *fakeNode) Join(context.Context, *api.JoinRequest) (*api.JoinReply, error) {
	n.joins.Add(1)
	return &api.JoinReply{}, nil
}

// serve lets the node listen at an IP address until the test ends.
func (n *fakeNode) serve(t *testing.T, ip string) *fakeNode {
	l, err := hosts.Listen(ip + ":7401")
	if err != nil {
		t.Fatal(err)
	}
	n.server = grpc.NewServer()
	api.RegisterPeersServer(n.server, n)
	go n.server.Serve(l)
	t.Cleanup(n.server.Stop)
	return n
}

var wanted = Peer{"a", "a.test:7401"}

// pointTo lets the name of the wanted node lead to an IP address.
func pointTo(ip string) { faketime.Network().SetName("a.test", netip.MustParseAddr(ip)) }

func newTestPool(t *testing.T) *Pool {
	p := NewPool(func() string { return "" }, (*credential.Token)(nil).Handshake)
	t.Cleanup(p.Close)
	return p
}

func join(t *testing.T, p *Pool) error {
	c, err := p.Conn(wanted)
	if err == nil {
		_, err = api.NewPeersClient(c).Join(t.Context(), &api.JoinRequest{})
	}
	return err
}

func TestWrongNodeGetsNoCall(t *testing.T) {
	for name, refusal := range map[string]error{
		"another member":  nil,
		"another farm":    status.Error(codes.FailedPrecondition, "this node belongs to another cluster"),
		"another program": status.Error(codes.Unimplemented, "unknown service"),
	} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				right, wrong := (&fakeNode{id: "a"}).serve(t, "127.0.0.11"), (&fakeNode{id: "b", refusal: refusal}).serve(t, "127.0.0.12")
				p := newTestPool(t)
				pointTo("127.0.0.12")
				var calls sync.WaitGroup
				for range 20 {
					calls.Go(func() {
						if err := join(t, p); status.Code(err) != codes.Unavailable {
							t.Errorf("a call with an outdated name: %v", err)
						}
					})
				}
				calls.Wait()
				if _, err := p.DialPlain(t.Context(), wanted); status.Code(err) != codes.Unavailable {
					t.Errorf("a relay with an outdated name: %v", err)
				}
				if wrong.joins.Load() != 0 || wrong.questions.Load() != 1 {
					t.Errorf("the wrong node got %d calls and %d questions", wrong.joins.Load(), wrong.questions.Load())
				}

				pointTo("127.0.0.11")
				time.Sleep(2 * wrongNodePause)
				for range 3 {
					if err := join(t, p); err != nil {
						t.Fatalf("a call with the right name: %v", err)
					}
				}
				if right.joins.Load() != 3 || right.questions.Load() != 1 {
					t.Errorf("the right node got %d calls and %d questions", right.joins.Load(), right.questions.Load())
				}
			})
		})
	}
}

// gRPC connects again by itself, so the answer on one connection must not count for the next.
func TestEachConnectionIsChecked(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		right, p := (&fakeNode{id: "a"}).serve(t, "127.0.0.11"), newTestPool(t)
		pointTo("127.0.0.11")
		if err := join(t, p); err != nil {
			t.Fatal(err)
		}
		right.server.Stop()
		wrong := (&fakeNode{id: "b"}).serve(t, "127.0.0.11")
		time.Sleep(time.Second)
		const want = "a.test:7401 leads to node b instead of a"
		if err := join(t, p); status.Convert(err).Message() != want || wrong.joins.Load() != 0 {
			t.Errorf("the successor at the address got %d calls: %v", wrong.joins.Load(), err)
		}
	})
}

func TestRelayGoesWhereTheNodeHasAnswered(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		(&fakeNode{id: "a"}).serve(t, "127.0.0.11")
		(&fakeNode{id: "b"}).serve(t, "127.0.0.12")
		p := newTestPool(t)
		for _, ip := range []string{"127.0.0.11", "127.0.0.12"} { // the second name server is outdated
			pointTo(ip)
			c, err := p.DialPlain(t.Context(), wanted)
			if err != nil {
				t.Fatal(err)
			}
			if got := c.RemoteAddr().String(); got != "127.0.0.11:7401" {
				t.Errorf("with the name at %s, the relay leads to %s", ip, got)
			}
			c.Close()
		}
	})
}

func TestProbeFollowsACorrectedName(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		(&fakeNode{id: "a"}).serve(t, "127.0.0.11")
		(&fakeNode{id: "b"}).serve(t, "127.0.0.12")
		(&fakeNode{id: "c", refusal: status.Error(codes.FailedPrecondition, "another cluster")}).serve(t, "127.0.0.13")
		p := newTestPool(t)
		for _, step := range []struct{ ip, want string }{{"127.0.0.13", ""}, {"127.0.0.12", "b"}, {"127.0.0.11", "a"}} {
			pointTo(step.ip)
			if got := p.Probe(t.Context(), []string{wanted.Address})[0]; got.Info.GetId() != step.want {
				t.Errorf("with the name at %s, node %q answers: %v", step.ip, got.Info.GetId(), got.Err)
			}
		}
	})
}
