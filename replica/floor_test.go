package replica

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"farm/fsm"
	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/consensus"
	"farm/replica/internal/folder"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/raftstore"
	"farm/replica/internal/security"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// formerLevel is the feature level of the release before the floor.
const formerLevel = record.FloorLevel - 1

// wayOn is the end of the refusal to run beside a node of that release.
const wayOn = "or stop all of them and then start this version"

// formerNode stands for a node of the release before the floor. It has a real folder, log and
// state, and describes itself. It never raises the level by itself.
type formerNode struct {
	api.UnimplementedPeersServer
	raftstore.Store
	keys *security.Keyring
	stop func()
}

func (n *formerNode) Info(context.Context, *api.InfoRequest) (*api.NodeInfo, error) {
	leader, _, _ := n.Raft.Leader()
	return &api.NodeInfo{Id: n.ID, Instance: n.Instance, Api: n.APIAddr, Raft: n.RaftAddr, Cluster: n.Cluster(), Leader: leader, Level: formerLevel}, nil
}

// startFormer runs the folder of a configuration as a formerNode. Its heartbeat decides whether it
// wins elections.
func startFormer(t *testing.T, cfg Config, heartbeat time.Duration) *formerNode {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	f, err := folder.Open(cfg.Data, cfg.ID, folder.FileSystem)
	noError(t, err)
	n := &formerNode{}
	n.ID, n.Instance, n.APIAddr = f.ID, f.Instance, cfg.Listen
	n.keys, err = security.OpenKeyring(cfg.Data, cfg.ID, cfg.Token)
	noError(t, err)
	noError(t, n.OpenState(fsm.MachineOptions{Dir: cfg.Data, Logger: quiet}))
	noError(t, n.OpenRaft(consensus.Config{Dir: f.RaftDir(), Bind: cfg.Raft, Guard: n.keys, Logger: quiet,
		HeartbeatTimeout: heartbeat, ElectionTimeout: heartbeat, LeaderLeaseTimeout: heartbeat / 2}))
	l, err := hosts.Listen(cfg.Listen)
	noError(t, err)
	server := grpc.NewServer()
	api.RegisterPeersServer(server, n)
	go func() { _ = server.Serve(n.keys.Protect(l)) }() // it ends with the server
	n.stop = sync.OnceFunc(func() {
		server.Stop()
		n.keys.Learn(n.Trust())
		noError(t, errors.Join(n.keys.Settle(), n.Raft.Shutdown(), n.FSM.Close(), f.Close()))
	})
	t.Cleanup(n.stop)
	return n
}

// Heartbeats with which a formerNode wins or loses the election against a Node.
const (
	eagerHeartbeat = 100 * time.Millisecond
	idleHeartbeat  = time.Hour
)

// formerFarm returns a stopped cluster whose folders have formerLevel, and the variable x in the
// namespace a. With a secret, the farm is secured. Its nodes have no --join. Its log ends with the
// given work, in any order.
func formerFarm(t *testing.T, secret *credential.Token, work ...record.Command) *testCluster {
	t.Helper()
	c := newFakeCluster(t)
	var nodes []*formerNode
	var servers []logtypes.Server
	var members []record.Member
	for i, heartbeat := range []time.Duration{eagerHeartbeat, idleHeartbeat, idleHeartbeat} {
		c.cfg[i].Token, c.cfg[i].Join, c.cfg[i].BootstrapExpect = secret, nil, 0
		n := startFormer(t, c.cfg[i], heartbeat)
		nodes = append(nodes, n)
		servers = append(servers, logtypes.Server{ID: n.ID, Address: n.Raft.Address()})
		members = append(members, record.Member{Node: n.ID, Instance: n.Instance, Key: n.keys.Key})
	}
	leader := nodes[0]
	noError(t, leader.Raft.Bootstrap(servers))
	<-leader.Raft.Leadership()
	commands := []record.Command{&record.FoundCluster{Cluster: "c-former"}, &record.RaiseLevel{Level: formerLevel}}
	if secure := leader.keys.Founding(); secure != nil {
		secure.Members = members
		commands = append(commands, secure)
	}
	for _, command := range commands {
		_, err := leader.Raft.Propose(t.Context(), store.Encode(command))
		noError(t, err)
	}
	patch := &record.Delta{Put: []record.Item{{Key: "x", Value: []byte("acknowledged")}}}
	_, err := leader.Raft.Propose(t.Context(), store.Encode(&record.Submit{ID: "set", Namespace: "a", Kind: record.Patch, Body: patch.Encode()}))
	noError(t, err)
	var proposals errgroup.Group
	for _, command := range work {
		proposals.Go(func() error {
			_, err := leader.Raft.Propose(t.Context(), store.Encode(command))
			return err
		})
	}
	noError(t, proposals.Wait())
	time.Sleep(time.Second) // the followers apply the log
	for i := range nodes {
		nodes[len(nodes)-1-i].stop()
	}
	t.Cleanup(func() {
		for i := range c.nodes {
			c.stop(i)
		}
	})
	return c
}

// wantFormerData checks that a node has a level, and the data of formerFarm with its receipts.
func wantFormerData(t *testing.T, n *Node, level uint64) {
	t.Helper()
	eventually(t, "the level of "+n.ID(), func() bool { return n.store.Level() >= level })
	eventually(t, "the receipts on "+n.ID(), func() (isAdopted bool) {
		n.store.FSM.View(func(s *scheduler.State) { _, isAdopted = s.Ledgers().AreKept() })
		return isAdopted
	})
	var values []string
	n.store.FSM.View(func(s *scheduler.State) {
		s.StoredItems("a", 0, func(it record.Item, _ uint64) { values = append(values, it.Key+" "+string(it.Value)) })
	})
	if got := strings.Join(values, ", "); got != "x acknowledged" || n.store.Level() != level {
		t.Errorf("%s has %q at level %d, want level %d", n.ID(), got, n.store.Level(), level)
	}
}

// hashFiles returns the hash of each file and folder below dir.
func hashFiles(t *testing.T, dir string) map[string][sha256.Size]byte {
	t.Helper()
	hashes := map[string][sha256.Size]byte{}
	noError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !d.IsDir() {
			content, err = os.ReadFile(path)
		}
		hashes[path] = sha256.Sum256(content)
		return err
	}))
	return hashes
}

// openAndSecured runs a test on a fake clock, once without a secret and once with one.
func openAndSecured(t *testing.T, test func(*testing.T, *credential.Token)) {
	for name, secret := range map[string]*credential.Token{"open": nil, "secured": new(credential.NewFounder())} {
		t.Run(name, func(t *testing.T) { faketime.Test(t, func(t *testing.T) { test(t, secret) }) })
	}
}

func TestOlderMemberIsRefusedBeforeAnyChange(t *testing.T) {
	tier.Gate(t)
	openAndSecured(t, func(t *testing.T, secret *credential.Token) {
		c := formerFarm(t, secret)
		older := startFormer(t, c.cfg[1], idleHeartbeat)
		c.cfg[0].Token = nil // a member does not need it
		// Each ordinary start removes such remains of a crash.
		noError(t, os.WriteFile(filepath.Join(c.cfg[0].Data, "incoming-1"), nil, 0o600))
		before := hashFiles(t, c.cfg[0].Data)
		wantRefused(t, c.cfg[0], ErrJoin, "node n2", "release 0.11", wayOn)

		older.stop()
		moved := c.cfg[1]
		moved.Listen = freeAddr(t)
		older = startFormer(t, moved, idleHeartbeat)
		c.cfg[0].Join = []string{moved.Listen}
		wantRefused(t, c.cfg[0], ErrJoin, "node n2 at "+moved.Listen, wayOn)
		if !maps.Equal(before, hashFiles(t, c.cfg[0].Data)) {
			t.Error("the refused node has changed its folder")
		}

		older.stop()
		c.startInBackground(0, 1, 2)()
		for _, n := range c.nodes {
			wantFormerData(t, n, record.NewestLevel)
		}
	})
}

// A node of another farm has the ID and the address of a silent member.
func TestOlderStrangerIsNoMember(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := formerFarm(t, nil)
		stranger := c.cfg[2]
		stranger.Data = t.TempDir()
		startFormer(t, stranger, idleHeartbeat)
		c.startInBackground(0, 1)()
		wantFormerData(t, c.nodes[0], record.FloorLevel)
	})
}

// The older member starts second, and either node wins the election. The level must stay, because
// that member could not run again.
func TestOlderMemberThatAnswersLater(t *testing.T) {
	tier.Gate(t)
	for name, heartbeat := range map[string]time.Duration{"leader": eagerHeartbeat, "follower": idleHeartbeat} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				c := formerFarm(t, nil)
				refused := make(chan error, 1)
				go func() {
					n, err := Start(testContext(t), c.cfg[0])
					c.nodes[0] = n
					refused <- err
				}()
				time.Sleep(moment)
				older := startFormer(t, c.cfg[1], heartbeat)
				older.awaitLeader(t)
				if err := <-refused; !errors.Is(err, ErrJoin) || strings.Count(err.Error(), wayOn) != 1 {
					t.Fatalf("the start has ended with %v", err)
				}
				time.Sleep(time.Second)
				level, _, err := fsm.Peek(c.cfg[0].Data)
				if err != nil || level != formerLevel || older.Level() != formerLevel {
					t.Errorf("the levels are %d and %d (%v)", level, older.Level(), err)
				}
			})
		})
	}
}

func (n *formerNode) awaitLeader(t *testing.T) {
	t.Helper()
	eventually(t, "an election", func() bool {
		leader, _, _ := n.Raft.Leader()
		return leader != ""
	})
}

func TestSilentMemberHoldsBackOnlyHigherLevels(t *testing.T) {
	tier.Gate(t)
	openAndSecured(t, func(t *testing.T, secret *credential.Token) {
		c := formerFarm(t, secret)
		c.startInBackground(0, 1)()
		time.Sleep(5 * time.Second)
		wantFormerData(t, c.nodes[0], record.FloorLevel)
		wantFormerData(t, c.nodes[1], record.FloorLevel)
		c.startInBackground(2)()
		for _, n := range c.nodes {
			wantFormerData(t, n, record.NewestLevel)
		}
	})
}

// The stored work of an older farm gets its receipts also if the farm stays at the floor.
func TestNoLeaderServesWithoutReceipts(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		work := make([]record.Command, 5000) // more than one record.AdoptWork covers
		for i := range work {
			patch := &record.Delta{Put: []record.Item{{Key: "x", Value: fmt.Append(nil, i)}}}
			work[i] = &record.Submit{ID: fmt.Sprint("set", i), Namespace: "b", Kind: record.Patch, Body: patch.Encode()}
		}
		c := formerFarm(t, nil, work...)
		c.cfg[0].HoldLevel(record.FloorLevel)
		c.cfg[1].HoldLevel(record.FloorLevel)
		c.startInBackground(0, 1)()
		c.nodes[c.leader()].store.FSM.View(func(s *scheduler.State) {
			if forNew, forEarlier := s.Ledgers().AreKept(); !forNew || !forEarlier {
				t.Errorf("the leader has receipts for new work: %v, for earlier work: %v", forNew, forEarlier)
			}
		})
	})
}

func TestNothingIsServedBelowTheFloor(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := formerFarm(t, nil), testContext(t)
		var log messages
		c.cfg[0].Logger = log.logger()
		started := c.startInBackground(0)
		time.Sleep(moment)
		channel := connectTo(t, c.cfg[0].Listen)
		cl, parts := client{t, api.NewFarmClient(channel)}, api.NewPartsClient(channel)
		for what, call := range map[string]*api.Call{
			"a write":      {Op: &api.Call_Set{Set: &api.SetKey{Id: "s", Namespace: "b", Key: "x", Json: []byte("1")}}},
			"a stale read": {Stale: true, Op: &api.Call_ListNamespaces{ListNamespaces: &api.ListNamespaces{}}},
			"the members":  {Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{Members: true}}},
		} {
			if r := cl.call(call); r.Error.GetCode() != api.Code_UNAVAILABLE || !strings.Contains(r.Error.Message, "feature level 11") {
				t.Errorf("%s: %v", what, r)
			}
		}
		_, chunkErr := parts.Get(ctx, &api.GetParts{})
		for what, err := range map[string]error{"a worker": hello(ctx, channel, "m"), "a request for chunks": chunkErr} {
			if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "feature level 11") {
				t.Errorf("%s: %v", what, err)
			}
		}
		if r, err := healthpb.NewHealthClient(channel).Check(ctx, &healthpb.HealthCheckRequest{}); r.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
			t.Errorf("the health is %v (%v)", r, err)
		}

		var view tasks.NodeView
		for _, v := range (tasks.Options{NoToken: true}).Views(ctx, c.cfg[0].Listen) {
			if v.ID == "n1" {
				view = v
			}
		}
		if view.Status == nil || view.Status.Leader != "" || len(view.Status.Nodes) != 3 {
			t.Errorf("the node's own view is %+v", view)
		}
		if !log.has("serves no clients", "feature level 11", "start a majority") {
			t.Error("the log does not explain the wait")
		}

		impatient, err := tasks.Options{NoToken: true, Timeout: 10 * time.Second}.Dial(ctx, c.cfg[0].Listen)
		noError(t, err)
		err = impatient.Namespace("b").Set(ctx, "x", 1)
		if !errors.Is(err, tasks.ErrUnavailable) || !strings.Contains(err.Error(), "leader") {
			t.Errorf("a client that gives up reports %v", err)
		}
		noError(t, impatient.Close())

		early := make(chan error, 1)
		go func() {
			user, err := tasks.Options{NoToken: true}.Dial(ctx, c.cfg[0].Listen)
			if err == nil {
				err = errors.Join(user.Namespace("b").Set(ctx, "x", 1), user.Close())
			}
			early <- err
		}()
		time.Sleep(time.Second)
		c.startInBackground(1)()
		started()
		noError(t, <-early)
	})
}

func TestNewNodeRefusesAnOlderFarm(t *testing.T) {
	tier.Gate(t)
	openAndSecured(t, func(t *testing.T, secret *credential.Token) {
		c := newFakeCluster(t)
		c.cfg[0].Token, c.cfg[1].Token = secret, secret
		startFormer(t, c.cfg[1], idleHeartbeat)
		wantRefused(t, c.cfg[0], ErrJoin, "node n2", wayOn)
		if _, err := os.Stat(c.cfg[0].Data); secret == nil && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the refused node has created its folder (%v)", err)
		}
	})
}

func TestPeersBelowTheFloorAreRefused(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := newFakeCluster(t), testContext(t)
		c.cfg[0].HoldLevel(record.FloorLevel)
		c.startAll()
		leader, member := c.nodes[c.leader()], c.nodes[c.followers()[0]]
		for code, q := range map[api.Code]*api.JoinRequest{
			api.Code_CONFLICT: {Id: "n9", Address: consensus.JoinAddress(freeAddr(t), freeAddr(t), "older")},
			// After a conflict, that member would tell its operator to delete its folder.
			api.Code_INVALID: {Id: member.ID(), Address: member.store.Raft.Address(), Start: &api.NodeStart{Number: 9}},
		} {
			q.Level = formerLevel
			r, err := leader.members.Join(ctx, q)
			if err != nil || r.Error.GetCode() != code || !strings.Contains(r.Error.Message, "Start it with the version of the other nodes") {
				t.Errorf("node %s: %v, %v", q.Id, r, err)
			}
		}
		for level, want := range map[uint64]codes.Code{formerLevel: codes.PermissionDenied, record.FloorLevel: codes.OK} {
			s, err := api.NewWorkersClient(connectTo(t, leader.API())).Attach(ctx)
			noError(t, err)
			noError(t, s.Send(&api.FromWorker{Hello: &api.Hello{Worker: "m", Incarnation: 1, Slots: 1, Level: level}}))
			if _, err := s.Recv(); status.Code(err) != want || (err != nil && !strings.Contains(err.Error(), "upgrade farm on that machine")) {
				t.Errorf("a worker of level %d: %v", level, err)
			}
		}
	})
}

func TestRestoreRaisesToTheFloor(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := formerFarm(t, nil), testContext(t)
		_, err := Verify(ctx, c.cfg[0].Data)
		noError(t, err)
		h, stream, err := startFormer(t, c.cfg[0], idleHeartbeat).FSM.OpenBackup(ctx)
		noError(t, err)
		snapshot, err := io.ReadAll(stream)
		noError(t, errors.Join(err, stream.Close()))
		for _, paused := range []bool{false, true} {
			cfg := Config{Data: t.TempDir(), NoWork: true, Logger: testLogger(t)}
			noError(t, Restore(ctx, h, bytes.NewReader(snapshot), RestoreConfig{Data: cfg.Data, Paused: paused}))
			if level, _, err := fsm.Peek(cfg.Data); level != record.FloorLevel {
				t.Errorf("a backup of level %d is restored at level %d (%v)", h.Level, level, err)
			}
			cfg.HoldLevel(record.FloorLevel)
			wantFormerData(t, startConfigured(t, cfg), record.FloorLevel)
		}
	})
}

// The last node of an older farm becomes its only member, and then needs no majority for the floor.
func TestRecoveryBelowTheFloor(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := formerFarm(t, nil)
		noError(t, Recover(testContext(t), c.cfg[0].Data, []string{"n2", "n3"}))
		c.startInBackground(0)()
		wantFormerData(t, c.nodes[0], record.NewestLevel)
	})
}

func TestHoldLevelBelowTheFloorIsRefused(t *testing.T) {
	tier.Gate(t)
	for _, level := range []uint64{0, record.FirstLevel, formerLevel} {
		cfg := Config{Data: t.TempDir()}
		cfg.HoldLevel(level)
		wantRefused(t, cfg, ErrConfig, "--hold-level must be at least 12")
	}
}
