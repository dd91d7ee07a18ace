package replica

import (
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/scheduler"
)

func TestNodeStatesItsPatience(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ctx := testContext(t)
	n, err := Start(ctx, Config{Data: t.TempDir(), Listen: freeAddr(t), Raft: freeAddr(t), Patience: 2 * time.Hour, Logger: testLogger(t)})
	if err != nil {
		t.Fatal(err)
	}
	defer stopNode(t, n)
	for patience := int64(0); patience != int64(2*time.Hour); time.Sleep(10 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatalf("the farm has recorded the patience %v", time.Duration(patience))
		}
		n.store.FSM.View(func(s *scheduler.State) {
			if w := s.Worker(n.ID()); w != nil {
				patience = w.Patience
			}
		})
	}
}
