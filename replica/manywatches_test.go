package replica

import (
	"testing"

	"farm/api"
	"farm/internal/dev/faketime"
)

// gRPC blocks a stream beyond the limit of its connection without an error, so that limit must
// allow all watches of a node.
func TestWatchesOfOneConnection(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c, ctx := dial(t, startFakeNode(t, t.TempDir()).API()), testContext(t)
		c.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: "t", Work: &api.Work{Handler: "h", Input: []byte("1")}}}})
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
