package conn

import (
	"context"
	"testing"
	"testing/synctest"
)

func TestDialsTakeTurnsByAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		turns := make(chan func(), 2*maxDials)
		want := func(n int) {
			t.Helper()
			synctest.Wait()
			if len(turns) != n {
				t.Fatalf("%d dials run, want %d", len(turns), n)
			}
		}
		for range maxDials + 2 {
			go func() { turns <- AwaitDialTurn(ctx, "crowded") }()
		}
		want(maxDials)
		AwaitDialTurn(ctx, "other")()
		(<-turns)()
		want(maxDials)
		cancel()
		want(maxDials + 1)
		for len(turns) > 0 {
			(<-turns)()
		}
		dialQueues.Lock()
		defer dialQueues.Unlock()
		if dialQueues.byAddress["crowded"] != nil {
			t.Error("the line stays")
		}
	})
}
