package replica

import (
	"context"
	"iter"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// Workers send their progress to the leader, so a watch that stayed at the old one would get none.
func TestWatchFollowsTheLeader(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeCluster(t), testContext(t)
		old := c.nodes[c.leader()]
		client, err := tasks.Dial(ctx, old.API())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		mux := tasks.NewMux()
		tasks.Declare[int, struct{}]("count", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (struct{}, error) {
			for n := int64(1); ctx.Err() == nil; n++ {
				tasks.FromContext(ctx).Progress(n, 0, "")
				time.Sleep(100 * time.Millisecond)
			}
			return struct{}{}, ctx.Err()
		})
		serving, stop := context.WithCancel(ctx)
		served := make(chan error)
		go func() { served <- client.Serve(serving, mux, tasks.WorkerOptions{}) }()
		defer func() {
			stop()
			<-served
		}()
		dial(t, old.API()).call(submitOfHandler("count"))
		next, end := iter.Pull2(client.Watch(ctx, "t"))
		defer end()
		awaitProgress := func(least int64) {
			t.Helper()
			for {
				e, err, _ := next()
				if err != nil || e.Task != nil {
					t.Fatalf("the watch ended before the progress %d: %v", least, err)
				}
				if e.Progress != nil && e.Progress.Done >= least {
					return
				}
			}
		}
		awaitProgress(1)
		if err := old.store.Raft.Transfer(ctx); err != nil {
			t.Fatal(err)
		}
		awaitProgress(100)
		if _, err := client.Cancel(ctx, "t"); err != nil {
			t.Error(err)
		}
	})
}

// gRPC blocks a stream beyond the limit of its connection without an error, so that limit must
// allow all watches of a node.
func TestWatchesOfOneConnection(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := dial(t, startFakeNode(t, t.TempDir()).API()), testContext(t)
		c.call(submitOfHandler("h"))
		for i := range 1_100 {
			watch, err := c.Watch(ctx, &api.WatchRequest{Id: "t"})
			if err == nil {
				_, err = watch.Recv()
			}
			if err != nil {
				t.Fatalf("watch %d: %v", i, err)
			}
		}
	})
}

// submitOfHandler returns a call that submits the task "t".
func submitOfHandler(handler string) *api.Call {
	return &api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "t", Work: &api.Work{Handler: handler, Input: []byte("1")}}}}
}
