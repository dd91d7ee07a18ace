package replica

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/agent/leaderstream"
	"farm/internal/agent/leaderstream/uplink"
	"farm/internal/api"
	"farm/internal/base/net/slowlink/slowlinktest"
	"farm/internal/testutil/faketime"
	"farm/internal/work/kinds"
	"farm/replica/internal/dispatch"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// tunnelFarm is one node without a worker, which advertises the address of a tunnel.
type tunnelFarm struct {
	*patientFarm
	tunnel *slowlinktest.Tunnel
}

func startTunnelFarm(t *testing.T) tunnelFarm {
	f := tunnelFarm{patientFarm: &patientFarm{t: t, ctx: t.Context()}}
	f.cfg = Config{Data: t.TempDir(), Listen: freeAddr(t), Raft: freeAddr(t), NoWork: true, Logger: testLogger(t)}
	f.tunnel = slowlinktest.NewTunnel(t, f.cfg.Listen)
	f.cfg.Advertise = f.tunnel.Addr
	f.start()
	t.Cleanup(func() { stopNode(t, f.node) })
	eventually(t, "the newest level", func() bool { return f.node.store.Level() == record.NewestLevel })
	c, err := tasks.Dial(f.ctx, f.cfg.Listen)
	f.must(err)
	t.Cleanup(func() { c.Close() })
	f.Client = c
	return f
}

// sleeper is a worker machine. Each of its cells takes sleeperTime, and needs no process.
type sleeper struct {
	*agent.Agent
	starts atomic.Int32
	ended  chan error // receives the result of Run
}

const sleeperTime = 30 * time.Second

// sleep is an attempt of a sleeper.
type sleep struct {
	worker *sleeper
	timer  *time.Timer
}

func (*sleeper) Kind() kinds.Name                            { return kinds.Cell }
func (*sleeper) Capabilities() []string                      { return nil }
func (w *sleeper) Prepare(*attempts.Attempt) agent.Execution { return &sleep{worker: w} }
func (x *sleep) Cancel()                                     { x.timer.Reset(0) }
func (x *sleep) Discard()                                    { x.timer.Reset(0) }

func (x *sleep) Start(a *attempts.Attempt) {
	w, c := x.worker, &api.Complete{Task: a.Task, Attempt: a.Number, Epoch: a.Assign.Epoch, Base: a.Base, Ending: api.Ending_SUCCESS, Outcome: &api.Outcome{}}
	w.starts.Add(1)
	x.timer = time.AfterFunc(sleeperTime, func() {
		w.Lock()
		defer w.Unlock()
		w.Finish(a, attempts.Report{Complete: c})
		w.Dispatch()
	})
}

// startSleeper starts a worker, and waits until it is connected.
func (f tunnelFarm) startSleeper(name, addr string) *sleeper {
	time.Sleep(time.Millisecond)
	log := testLogger(f.t)
	link := uplink.New(uplink.Config{Worker: name, Join: []string{addr}, Level: record.NewestLevel, Log: log})
	w := &sleeper{ended: make(chan error, 1)}
	incarnation := uint64(time.Now().UnixNano())
	w.Agent = agent.New(agent.Config{ID: name, Incarnation: incarnation, Slots: 1, Log: log, Dial: link.Dial, Echo: true, ReturnAfter: time.Second,
		Fatal: func(err error) bool { return uplink.Refusal(err) != nil }})
	w.Add(w)
	done := make(chan struct{})
	go func() { w.ended <- w.Run(f.ctx); close(done) }()
	f.t.Cleanup(func() { <-done })
	f.await("the worker", func(s *scheduler.State) bool {
		return s.Worker(name) != nil && s.Worker(name).Incarnation == incarnation
	})
	return w
}

func (f tunnelFarm) await(what string, ok func(*scheduler.State) bool) {
	f.t.Helper()
	eventually(f.t, what, func() (done bool) {
		f.node.store.FSM.View(func(s *scheduler.State) { done = ok(s) })
		return done
	})
}

// startLong submits the task "long", and waits until it deserves some patience.
func (f tunnelFarm) startLong() {
	f.submit(tasks.Task{ID: "long", Namespace: "n", Source: "1"})
	time.Sleep(3 * dispatch.LeaseTime)
}

// wantEnd checks how the task "long" succeeds.
func (f tunnelFarm) wantEnd(worker string, attempt, losses uint32) {
	f.t.Helper()
	time.Sleep(sleeperTime)
	f.await("the end of the task", func(s *scheduler.State) bool {
		x := s.Task("long")
		if x.State.Final() && (x.State != record.Succeeded || x.Worker != worker || x.Attempt != attempt || x.Losses != losses || x.Failures > 0) {
			f.t.Errorf("the task is %s in attempt %d on %s, after %d losses: %q", x.State, x.Attempt, x.Worker, x.Losses, x.Causes)
		}
		return x.State.Final()
	})
}

func (f tunnelFarm) drain(name string, undo bool) {
	f.t.Helper()
	_, err := f.DrainWorker(f.ctx, name, undo)
	f.must(err)
}

// The other worker is idle, and would get the task at once.
func TestTunnelRestarts(t *testing.T) {
	for name, drained := range map[string]bool{"in use": false, "drained": true} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				f := startTunnelFarm(t)
				f.startSleeper("far", f.tunnel.Addr)
				f.startLong()
				f.startSleeper("near", f.cfg.Listen)
				if drained {
					f.drain("far", false)
				}
				f.tunnel.Stop()
				time.Sleep(dispatch.LeaseTime + time.Second)
				f.tunnel.Start()
				f.wantEnd("far", 1, 0)
			})
		})
	}
}

// The only worker finishes its attempt after the farm has given it up.
func TestLostWorkerReturns(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := startTunnelFarm(t)
		w := f.startSleeper("far", f.tunnel.Addr)
		f.startLong()
		f.tunnel.Stop()
		time.Sleep(sleeperTime)
		f.await("the loss", func(s *scheduler.State) bool { return s.Worker("far") == nil && s.Task("long").Losses == 1 })
		f.tunnel.Start()
		f.wantEnd("far", 1, 0)
		if n := w.starts.Load(); n != 1 {
			t.Errorf("the task has started %d times", n)
		}
	})
}

func TestDrainOutlastsItsWorker(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := startTunnelFarm(t)
		f.startSleeper("w", f.tunnel.Addr)
		f.drain("w", false)
		f.startSleeper("w", f.tunnel.Addr)
		f.await("the drain", func(s *scheduler.State) bool { return s.Worker("w").Drain })
	})
}

func TestStopWorker(t *testing.T) {
	for name, silent := range map[string]bool{"connected": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				f := startTunnelFarm(t)
				far := f.startSleeper("far", f.tunnel.Addr)
				f.startLong()
				f.startSleeper("near", f.cfg.Listen)
				if silent {
					f.tunnel.Stop()
					f.await("the silence", func(s *scheduler.State) bool { return s.Worker("far").Silent() })
				}
				f.must(f.StopWorker(f.ctx, "far"))
				if silent {
					f.tunnel.Start()
				}
				if err := <-far.ended; !leaderstream.Stopped(err) || uplink.Refusal(err) == nil {
					t.Errorf("the worker has ended with %v", err)
				}
				f.wantEnd("near", 2, 0)
			})
		})
	}
}

// A handler whose context has ended with ErrLost returns its error only after the farm has resumed
// its attempt.
func TestInterruptedHandlerIsNoFailure(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := startTunnelFarm(t)
		interrupted, resumed := make(chan struct{}), make(chan struct{})
		mux := tasks.NewMux()
		tasks.Declare[int, struct{}]("h", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
			if tasks.FromContext(ctx).Number > 1 {
				return struct{}{}, nil
			}
			<-ctx.Done()
			close(interrupted)
			<-resumed
			return struct{}{}, ctx.Err()
		})
		c, err := tasks.Dial(f.ctx, f.tunnel.Addr)
		f.must(err)
		defer c.Close()
		served := make(chan error)
		go func() {
			served <- c.Serve(f.ctx, mux, tasks.WorkerOptions{Name: "h", Grace: time.Hour, Logger: testLogger(t)})
		}()
		f.submit(tasks.Task{ID: "long", Handler: "h", Input: []byte("0")})
		time.Sleep(time.Second)
		f.tunnel.Stop()
		<-interrupted
		f.tunnel.Start()
		f.await("the resumption", func(s *scheduler.State) bool { return s.Task("long").State == record.Running })
		close(resumed)
		f.wantEnd("h", 2, 0)
		f.must(f.StopWorker(f.ctx, "h"))
		f.must(<-served)
	})
}
