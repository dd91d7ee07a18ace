package uplink

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/testutil/faketime"
)

// leader is a node that leads, and names any members.
type leader struct {
	api.UnimplementedLocatorServer
	addr    string
	members atomic.Pointer[[]string]
	level   atomic.Uint64
	server  *grpc.Server
}

func (n *leader) Locate(context.Context, *api.LocateRequest) (*api.Location, error) {
	return &api.Location{Cluster: "c", Level: n.level.Load(), Leads: true, Leader: n.addr, Nodes: *n.members.Load()}, nil
}

func startLeader(t *testing.T) *leader {
	l, err := hosts.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &leader{addr: l.Addr().String(), server: grpc.NewServer()}
	n.members.Store(&[]string{n.addr})
	n.level.Store(api.FloorLevel)
	api.RegisterLocatorServer(n.server, n)
	go n.server.Serve(l)
	t.Cleanup(n.server.Stop)
	return n
}

func TestWorkerFindsNodesThatJoinedAfterIt(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		first, later := startLeader(t), startLeader(t)
		l := New(Config{Worker: "w", Join: []string{first.addr}, Log: slog.New(slog.DiscardHandler)})
		l.refresh = time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := l.Dial(ctx); err != nil {
			t.Fatal(err)
		}
		first.members.Store(&[]string{first.addr, later.addr})
		for _, known := l.knownNodes(); !slices.Contains(known, later.addr); _, known = l.knownNodes() {
			time.Sleep(time.Millisecond)
			if ctx.Err() != nil {
				t.Fatalf("the worker knows only %v", known)
			}
		}
		first.server.Stop()
		if _, err := l.Dial(ctx); err != nil || l.leader.Load().addr != later.addr {
			t.Errorf("the worker has found %s: %v", l.leader.Load().addr, err)
		}
	})
}

func TestWorkerRefusesAFarmBelowTheFloor(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := startLeader(t)
		n.level.Store(api.FloorLevel - 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := New(Config{Worker: "w", Join: []string{n.addr}, Log: slog.New(slog.DiscardHandler)}).Dial(ctx)
		if refusal := Refusal(err); refusal == nil || !strings.Contains(refusal.Error(), "upgrade all nodes to release") {
			t.Errorf("the search has ended with %v", err)
		}
	})
}

func TestWorkerWaitsWhileANewFarmRaisesItsLevel(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := startLeader(t)
		n.level.Store(1)
		time.AfterFunc(5*time.Second, func() { n.level.Store(api.FloorLevel) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := New(Config{Worker: "w", Join: []string{n.addr}, Log: slog.New(slog.DiscardHandler)}).Dial(ctx)
		if err != nil || n.level.Load() != api.FloorLevel {
			t.Errorf("the search has ended at level %d with %v", n.level.Load(), err)
		}
	})
}
