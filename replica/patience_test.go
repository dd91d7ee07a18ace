package replica

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/base/net/slowlink/slowlinktest"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/internal/worker"
	"farm/replica/internal/dispatch"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// patientFarm is one node without a worker, and a client. Workers reach it through a cable.
type patientFarm struct {
	*tasks.Client
	t     *testing.T
	ctx   context.Context
	cfg   Config
	node  *Node
	cable *slowlinktest.Cable
}

// startPatientFarm starts a farm. With advertise, clients move to the cable too.
func startPatientFarm(t *testing.T, advertise bool) *patientFarm {
	f := &patientFarm{t: t, ctx: testContext(t), cfg: Config{Data: t.TempDir(), Listen: freeAddr(t), Raft: freeAddr(t), NoWork: true, Logger: testLogger(t)}}
	f.cable = slowlinktest.NewCable(t, f.cfg.Listen)
	if advertise {
		f.cfg.Advertise = f.cable.Addr
	}
	f.start()
	t.Cleanup(func() { stopNode(t, f.node) })
	c, err := tasks.Dial(f.ctx, cmp.Or(f.cfg.Advertise, f.cfg.Listen))
	f.must(err)
	t.Cleanup(func() { c.Close() })
	f.Client = c
	return f
}

func (f *patientFarm) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *patientFarm) start() {
	n, err := Start(f.ctx, f.cfg)
	f.must(err)
	f.node = n
}

// background runs a worker until the test ends.
func (f *patientFarm) background(run func(context.Context) error) {
	ctx, cancel := context.WithCancel(f.ctx)
	var running sync.WaitGroup
	f.t.Cleanup(func() { f.cable.Mend(); cancel(); running.Wait() })
	running.Go(func() { _ = run(ctx) })
}

var remote = map[string]string{"remote": "1"}

// startCellWorker starts a worker for cells that is no node. Closing the result ends its connection
// for good.
func (f *patientFarm) startCellWorker() *grpc.ClientConn {
	faketime.Forbid(f.t)
	conn := connectTo(f.t, f.cable.Addr)
	w, err := worker.New(worker.Setup{ID: "far", Incarnation: 1, Slots: 2, Has: []string{"label:remote=1"}, Logger: testLogger(f.t), Limits: worker.Limits{DrainTimeout: time.Millisecond},
		Dial: func(ctx context.Context) (leaderstream.Stream, error) {
			conn.ResetConnectBackoff()
			return api.NewWorkersClient(conn).Attach(ctx)
		}})
	f.must(err)
	f.background(w.Run)
	return conn
}

func (f *patientFarm) submit(task tasks.Task) {
	_, err := f.Submit(f.ctx, task)
	f.must(err)
}

func (f *patientFarm) until(id, what string, ok func(*tasks.Info) bool) (i *tasks.Info) {
	f.t.Helper()
	eventually(f.t, "task "+id+" "+what, func() bool {
		var err error
		i, err = f.Get(f.ctx, id)
		return err == nil && ok(i)
	})
	return i
}

func (f *patientFarm) awaitAge(id string, age time.Duration) {
	f.t.Helper()
	f.until(id, "is old enough", func(i *tasks.Info) bool { return i.State == tasks.Running && time.Since(i.Started) > age })
}

func awaited(i *tasks.Info) bool {
	return i.State == tasks.Running && strings.Contains(i.Waiting, "silent")
}

func TestLongCellOutlastsNetworkAndNodes(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := startPatientFarm(t, false)
	f.startCellWorker()
	f.submit(tasks.Task{ID: "long", Namespace: "n", Labels: remote, Source: `import "time"; time.Sleep(16 * time.Second); n := 1`})
	f.submit(tasks.Task{ID: "behind", Namespace: "n", Labels: remote, Source: `n++; n`})
	f.submit(tasks.Task{ID: "cancelled", Labels: remote, Source: `import "time"; time.Sleep(time.Hour)`})
	f.awaitAge("long", 13*time.Second)
	f.cable.Cut()
	f.until("cancelled", "is awaited", awaited)
	s, err := f.Status(f.ctx)
	f.must(err)
	if len(s.Problems) == 0 || s.Problems[0].Message != "worker far is silent, and 2 tasks wait for it" {
		t.Errorf("the problems are %+v", s.Problems)
	}
	_, err = f.Cancel(f.ctx, "cancelled")
	f.must(err)
	f.until("cancelled", "is cancelled", func(i *tasks.Info) bool { return i.State == tasks.Cancelled })
	stopNode(t, f.node)
	f.start()
	f.until("long", "is awaited by the next leader", awaited)
	f.cable.Mend()
	final := func(i *tasks.Info) bool { return i.State.Final() }
	if i := f.until("long", "ends", final); i.State != tasks.Succeeded || i.Attempt != 1 {
		t.Errorf("%+v", i)
	}
	if i := f.until("behind", "ends", final); string(i.Value) != "2" || len(i.Causes) > 0 {
		t.Errorf("%+v", i)
	}
}

func TestClosedConnectionEndsLongCell(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := startPatientFarm(t, false)
	conn := f.startCellWorker()
	f.submit(tasks.Task{ID: "long", Labels: remote, Source: `import "time"; time.Sleep(time.Hour)`})
	f.awaitAge("long", 2*dispatch.LeaseTime)
	f.must(conn.Close())
	i := f.until("long", "is queued again", func(i *tasks.Info) bool { return i.State == tasks.Queued })
	if len(i.Causes) != 1 || !strings.Contains(i.Causes[0], "its connection broke") {
		t.Errorf("the causes are %q", i.Causes)
	}
}

func TestPatientHandlerEndsBeforeNextAttempt(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := startPatientFarm(t, true)
		ended := make(chan error, 1)
		mux := tasks.NewMux()
		tasks.Declare[int, struct{}]("h", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
			<-ctx.Done()
			select {
			case ended <- context.Cause(ctx):
			default:
			}
			return struct{}{}, ctx.Err()
		})
		f.background(func(ctx context.Context) error {
			return f.Serve(ctx, mux, tasks.WorkerOptions{Patience: time.Hour, DrainTimeout: time.Millisecond, Logger: testLogger(t)})
		})
		f.submit(tasks.Task{ID: "long", Handler: "h", Input: []byte("0")})
		f.awaitAge("long", 2*dispatch.LeaseTime)
		f.cable.Cut()
		eventually(t, "the task is queued again", func() (queued bool) {
			f.node.store.FSM.View(func(s *scheduler.State) { queued = s.Task("long").State == record.Queued })
			return queued
		})
		if len(ended) == 0 || !errors.Is(<-ended, tasks.ErrLost) {
			t.Error("the context of the handler has not ended with ErrLost")
		}
	})
}
