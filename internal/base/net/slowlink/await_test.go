package slowlink

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestAwaitWakesAllProbesOfAConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := NewProbe(context.Background())
		var woken atomic.Int64
		for range 3 {
			go func() {
				if first.Await(t.Context()) {
					woken.Add(1)
				}
			}()
		}
		for _, step := range [][2]int64{{0, 0}, {minProgress - 1, 0}, {1, 3}} {
			first.addReceived(step[0])
			synctest.Wait()
			if woken.Load() != step[1] {
				t.Fatalf("%d woke after %d further bytes", woken.Load(), step[0])
			}
		}
		if !first.Progressed() {
			t.Error("the bytes that end Await are no progress")
		}
	})
}
