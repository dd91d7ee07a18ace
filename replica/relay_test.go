package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"farm/internal/agent"
	"farm/internal/agent/leaderstream/uplink"
	"farm/internal/api"
	"farm/internal/base/net/slowlink/slowlinktest"
	"farm/internal/base/process/openfiles"
	"farm/internal/chunk"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/dispatch"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// walledFarm is a secured farm whose workers reach only one forwarded port. That port first leads
// to a follower.
type walledFarm struct {
	*securedCluster
	wall     *slowlinktest.Wall
	door     *slowlinktest.Tunnel
	follower int
	relays   atomic.Int32 // number of relayed connections that the workers have logged
}

func startWalledFarm(t *testing.T) *walledFarm {
	f := &walledFarm{wall: slowlinktest.NewWall(t, faketime.Network())}
	f.securedCluster = startFakeSecured(t)
	var doors []string
	for i, cfg := range f.cfg {
		eventually(t, "the newest level", func() bool { return f.nodes[i].store.Level() == record.NewestLevel })
		doors = append(doors, slowlinktest.NewTunnel(t, cfg.Listen).Addr)
		f.wall.Drop(cfg.Listen)
	}
	var err error
	f.admin, err = tasks.Options{Token: f.secret.Text()}.Dial(t.Context(), doors...)
	f.must(err)
	t.Cleanup(func() { f.admin.Close() })
	f.follower = (f.leader() + 1) % 3
	f.door = slowlinktest.NewTunnel(t, f.cfg[f.follower].Listen)
	return f
}

// Write receives the log of the workers.
func (f *walledFarm) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("connects through another node")) {
		f.relays.Add(1)
	}
	return len(line), nil
}

func (f *walledFarm) log() *slog.Logger { return slog.New(slog.NewTextHandler(f, nil)) }

func (f *walledFarm) newLink(token *credential.Token) *uplink.Link {
	return uplink.New(uplink.Config{Worker: "far", Join: []string{f.door.Addr}, Token: token, Level: record.NewestLevel, Log: f.log()})
}

// startMachine starts the worker machine "far". The channel receives the result of Run.
func (f *walledFarm) startMachine(token *credential.Token) <-chan error {
	w := &sleeper{ended: make(chan error, 1)}
	w.Agent = agent.New(agent.Config{ID: "far", Incarnation: 1, Slots: 1, Log: f.log(), Dial: f.newLink(token).Dial, Echo: true, ReturnAfter: time.Second,
		Fatal: func(err error) bool { return uplink.Refusal(err) != nil }})
	w.Add(w)
	f.background(w.ended, w.Run)
	return w.ended
}

// startHandlers starts the worker "far" with the handler "sleep". The channel receives the result
// of Serve.
func (f *walledFarm) startHandlers(token *credential.Token) <-chan error {
	c, err := tasks.Options{Token: token.Text()}.Dial(f.t.Context(), f.door.Addr)
	f.must(err)
	f.t.Cleanup(func() { c.Close() })
	mux := tasks.NewMux()
	tasks.Declare[int, struct{}]("sleep", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
		select {
		case <-time.After(sleeperTime):
			return struct{}{}, nil
		case <-ctx.Done():
			return struct{}{}, ctx.Err()
		}
	})
	ended := make(chan error, 1)
	f.background(ended, func(ctx context.Context) error {
		return c.Serve(ctx, mux, tasks.WorkerOptions{Name: "far", Patience: time.Hour, Logger: f.log()})
	})
	return ended
}

func (f *walledFarm) background(ended chan<- error, run func(context.Context) error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		ended <- run(f.t.Context())
	}()
	f.t.Cleanup(func() { <-done })
}

// workerKind starts a worker of one kind with a new token, and the task "long" for it.
type workerKind func(*walledFarm, tasks.TokenOptions) (ended <-chan error)

func startCell(f *walledFarm, o tasks.TokenOptions) <-chan error {
	o.Role = tasks.RoleWorker
	ended := f.startMachine(f.token(o))
	f.startTask(tasks.Task{Namespace: "n", Source: "1"})
	return ended
}

func startHandler(f *walledFarm, o tasks.TokenOptions) <-chan error {
	o.Role = tasks.RoleWork
	ended := f.startHandlers(f.token(o))
	f.startTask(tasks.Task{Handler: "sleep", Input: []byte("0")})
	return ended
}

// eachWorkerKind runs a test for a worker machine, and for a worker with handlers.
func eachWorkerKind(t *testing.T, test func(*testing.T, *walledFarm, workerKind)) {
	for name, start := range map[string]workerKind{"machine": startCell, "handlers": startHandler} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) { test(t, startWalledFarm(t), start) })
		})
	}
}

// startTask submits the task "long", and waits until it runs.
func (f *walledFarm) startTask(task tasks.Task) {
	task.ID = "long"
	_, err := f.admin.Submit(f.t.Context(), task)
	f.must(err)
	f.await("the start", func(s *scheduler.State) bool { return s.Task("long").State == record.Running })
}

func (f *walledFarm) await(what string, ok func(*scheduler.State) bool) {
	f.t.Helper()
	eventually(f.t, what, func() (done bool) {
		f.nodes[f.leader()].store.FSM.View(func(s *scheduler.State) { done = ok(s) })
		return done
	})
}

// wantSuccess checks that the task "long" succeeds in its first attempt.
func (f *walledFarm) wantSuccess() {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), 2*sleeperTime)
	defer cancel()
	i, err := f.admin.Wait(ctx, "long")
	f.must(err)
	if i.State != tasks.Succeeded || i.Attempt != 1 || len(i.Causes) > 0 {
		f.t.Errorf("the task is %s in attempt %d: %q", i.State, i.Attempt, i.Causes)
	}
}

// changeLeader restarts the leader, so that another node leads.
func (f *walledFarm) changeLeader() {
	old := f.leader()
	f.stop(old)
	f.leader()
	f.start(old)
}

// lead makes a node the leader. The third node misses an entry, so it cannot win.
func (f *walledFarm) lead(i int) {
	old := f.leader()
	third := 3 - i - old
	f.stop(third)
	f.must(f.admin.Namespace("leader").Set(f.t.Context(), "number", i))
	f.stop(old)
	f.start(third)
	eventually(f.t, "the chosen leader", func() bool { return f.leader() == i })
	f.start(old)
}

// wantContact checks that the leader never misses the worker. So addresses without an answer delay
// it by less than a lease.
func (f *walledFarm) wantContact() {
	f.t.Helper()
	for range 15 {
		time.Sleep(dispatch.LeaseTime / 10)
		f.await("the contact", func(s *scheduler.State) bool {
			if w := s.Worker("far"); w == nil || w.Silent() {
				f.t.Errorf("node %d misses the worker, whose port leads to node %d", f.leader(), f.follower)
			}
			return true
		})
	}
}

func TestRelayFollowsEachLeader(t *testing.T) {
	tier.Gate(t)
	eachWorkerKind(t, func(_ *testing.T, f *walledFarm, start workerKind) {
		start(f, tasks.TokenOptions{})
		f.lead(f.follower)
		f.wantContact()
		for range 3 {
			f.changeLeader()
			f.wantContact()
		}
		f.wantSuccess()
	})
}

func TestRelayWhateverIsAtTheLeadersAddress(t *testing.T) {
	tier.Gate(t)
	for name, block := range map[string]func(f *walledFarm, leader string){
		"nothing":  func(f *walledFarm, leader string) { f.wall.Refuse(leader) },
		"the port": func(f *walledFarm, leader string) { f.wall.Divert(leader, f.door.Addr) },
		"silence": func(f *walledFarm, leader string) {
			cable := slowlinktest.NewCable(f.t, leader)
			cable.Cut()
			f.wall.Divert(leader, cable.Addr)
		},
		"another farm": func(f *walledFarm, leader string) {
			f.wall.Divert(leader, startWithoutWork(newFakeCluster(f.t)).cfg[0].Listen)
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachWorkerKind(t, func(_ *testing.T, f *walledFarm, start workerKind) {
				block(f, f.cfg[f.leader()].Listen)
				start(f, tasks.TokenOptions{})
			})
		})
	}
}

// No token tells two open farms apart.
func TestWorkerStaysWithItsOpenFarm(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		wall := slowlinktest.NewWall(t, faketime.Network())
		c, other := startFakeCluster(t), startTunnelFarm(t)
		leader := c.leader()
		wall.Divert(c.cfg[leader].Listen, other.cfg.Listen)
		own := tunnelFarm{patientFarm: &patientFarm{t: t, ctx: t.Context(), node: c.nodes[leader]}}
		own.startSleeper("far", c.cfg[(leader+1)%3].Listen)
	})
}

func TestRelayOnlyWhileItIsNeeded(t *testing.T) {
	tier.Gate(t)
	eachWorkerKind(t, func(t *testing.T, f *walledFarm, start workerKind) {
		start(f, tasks.TokenOptions{})
		for _, cfg := range f.cfg {
			f.wall.Open(cfg.Listen)
		}
		time.Sleep(time.Minute + time.Second)
		f.door.Stop()
		time.Sleep(2 * dispatch.LeaseTime)
		f.await("the direct connection", func(s *scheduler.State) bool { return s.Worker("far") != nil })
		f.door.Start()
		for range 3 {
			f.changeLeader()
			time.Sleep(dispatch.LeaseTime)
		}
		f.wantSuccess()
		if n := f.relays.Load(); n != 1 {
			t.Errorf("the worker has used %d relays, want 1", n)
		}
	})
}

// The leader sees a closed connection, but waits for the worker.
func TestEndOfRelayIsNoDeath(t *testing.T) {
	tier.Gate(t)
	eachWorkerKind(t, func(_ *testing.T, f *walledFarm, start workerKind) {
		start(f, tasks.TokenOptions{})
		time.Sleep(3 * dispatch.LeaseTime)
		f.stop(f.follower)
		f.await("the wait", func(s *scheduler.State) bool { return s.Worker("far") != nil && s.Worker("far").Silent() })
		f.start(f.follower)
		f.wantSuccess()
	})
}

func TestRelayedWorkerEndsWithItsToken(t *testing.T) {
	tier.Gate(t)
	for name, end := range map[string]func(*walledFarm){
		"revoked": func(f *walledFarm) {
			_, err := f.admin.RemoveToken(f.t.Context(), "mine")
			f.must(err)
		},
		"expired": func(*walledFarm) { time.Sleep(3 * dispatch.LeaseTime) },
	} {
		t.Run(name, func(t *testing.T) {
			eachWorkerKind(t, func(t *testing.T, f *walledFarm, start workerKind) {
				ended := start(f, tasks.TokenOptions{Name: "mine", Lifetime: 3 * dispatch.LeaseTime})
				end(f)
				time.Sleep(2 * dispatch.LeaseTime)
				select {
				case err := <-ended:
					if uplink.Refusal(err) == nil && !errors.Is(err, tasks.ErrDenied) {
						t.Errorf("the worker has ended with %v", err)
					}
				default:
					t.Error("the worker still runs")
				}
			})
		})
	}
}

func TestRelayedHandlersHaveTheirOwnRights(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		f := startWalledFarm(t)
		err := <-f.startHandlers(f.token(tasks.TokenOptions{Role: tasks.RoleWork, Handlers: []string{"other"}}))
		if !errors.Is(err, tasks.ErrDenied) || f.relays.Load() != 1 {
			t.Errorf("after %d relays, Serve has returned %v", f.relays.Load(), err)
		}
	})
}

// attachIdle connects the worker "far", which runs nothing. Its heartbeats do not wait for the
// leader's messages.
func (f *walledFarm) attachIdle(link *uplink.Link) {
	s, err := link.Dial(f.t.Context())
	f.must(err)
	f.must(s.Send(&api.FromWorker{Hello: &api.Hello{Worker: "far", Incarnation: 1, Slots: 1}}))
	go func() {
		for s.Send(&api.FromWorker{}) == nil {
			time.Sleep(dispatch.LeaseTime / 6)
		}
	}()
}

// A node could read every chunk. The link is so slow that the large upload takes several leases.
func TestRelayedChunksHaveTheWorkersRights(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		f, ctx := startWalledFarm(t), t.Context()
		f.door = slowlinktest.NewTunnel(t, slowlinktest.Proxy(t, f.door.Addr, 128<<10))
		hashes := map[chunk.Hash]string{}
		for _, name := range []string{"own", "foreign"} {
			f.must(f.admin.Namespace(name).Set(ctx, "text", strings.Repeat(name, 1e6)))
			f.nodes[f.leader()].store.FSM.View(func(s *scheduler.State) {
				s.StoredItems(name, 0, func(it record.Item, _ uint64) {
					if it.Manifest != nil {
						hashes[it.Manifest.Chunks[0]] = name
					}
				})
			})
		}
		link := f.newLink(f.token(tasks.TokenOptions{Role: tasks.RoleWorker}))
		f.attachIdle(link)
		f.startTask(tasks.Task{Namespace: "own", Source: "len(text)"})
		var got []string
		for h := range hashes {
			_ = link.Get(ctx, []chunk.Hash{h}, func(h chunk.Hash, _ []byte) { got = append(got, hashes[h]) }) // got shows the result
		}
		if fmt.Sprint(got) != "[own]" {
			t.Errorf("the worker has got chunks of %q", got)
		}
		var upload []chunk.Chunk
		for seed := range byte(16) {
			b := make([]byte, 64<<10)
			rand.NewChaCha8([32]byte{seed}).Read(b)
			upload = append(upload, chunk.Chunk{Hash: chunk.HashOf(b), Bytes: b})
		}
		f.must(link.Put(ctx, "far", upload))
		f.wantContact()
		if n := f.relays.Load(); n != 1 {
			t.Errorf("the worker has used %d relays, want 1", n)
		}
	})
}

func TestRelayHasOneDestinationAndALimit(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		f := startWalledFarm(t)
		token, leader := f.token(tasks.TokenOptions{Role: tasks.RoleWorker}), f.cfg[f.leader()]
		carry := func(c api.RelayClient, to string) codes.Code {
			s, err := c.Carry(metadata.AppendToOutgoingContext(t.Context(), api.LeaderKey, to))
			f.must(err)
			_, err = s.Recv()
			return status.Code(err)
		}
		follower := api.NewRelayClient(f.channel(f.follower, token))
		for _, to := range []string{"", leader.Raft, f.cfg[f.follower].Listen, f.cfg[(f.follower+1)%3].Listen} {
			if code := carry(follower, to); code != codes.Unavailable {
				t.Errorf("a relay to %q: %v", to, code)
			}
		}
		if code := carry(api.NewRelayClient(f.channel(f.leader(), token)), leader.Listen); code != codes.Unavailable {
			t.Errorf("a relay of the leader: %v", code)
		}
		limit := openfiles.Current().Relays()
		for i := range limit {
			if code := carry(follower, leader.Listen); code != codes.OK {
				t.Fatalf("relay %d: %v", i, code)
			}
		}
		if code := carry(follower, leader.Listen); code != codes.ResourceExhausted {
			t.Errorf("a relay beyond the limit: %v", code)
		}
	})
}
