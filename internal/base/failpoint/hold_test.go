package failpoint

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestHoldBlocksOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := Hold("point", "n1")
		At("point", "n2")
		At("other", "n1")
		var passed atomic.Bool
		go func() {
			At("point", "n1")
			passed.Store(true)
		}()
		synctest.Wait()
		if passed.Load() {
			t.Error("the node has passed a failpoint that is held")
		}
		release()
		release()
		At("point", "n1")
	})
}
