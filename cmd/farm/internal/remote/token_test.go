package remote

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/tasks"
)

// flakyFarm counts renewals, and refuses them while it is away.
type flakyFarm struct {
	tokenClient
	away     atomic.Bool
	renewals atomic.Int64
}

func (f *flakyFarm) RenewToken(context.Context, string) error {
	if f.away.Load() {
		return tasks.ErrUnavailable
	}
	f.renewals.Add(1)
	return nil
}

func TestTokenIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		farm, began := &flakyFarm{}, time.Now()
		kept := &token{client: farm, id: "ssh.1", renewed: began}
		var warnings atomic.Int64
		go kept.keepRenewed(t.Context(), func(error) { warnings.Add(1) })
		time.Sleep(time.Hour + time.Second)
		if n := farm.renewals.Load(); n != int64(time.Hour/renewEvery) {
			t.Errorf("%d renewals in an hour", n)
		}
		for i, outage := range []time.Duration{time.Minute, tasks.RenewedTokenLifetime} {
			farm.away.Store(true)
			time.Sleep(outage)
			farm.away.Store(false)
			if got := kept.revivedSince(t.Context(), began); got != (outage > time.Minute) || warnings.Load() != int64(i+1) {
				t.Errorf("after an outage of %v: revived %v, %d warnings", outage, got, warnings.Load())
			}
			time.Sleep(time.Minute)
		}
		if kept.revivedSince(t.Context(), time.Now()) {
			t.Error("a later worker would start again and again")
		}
	})
}
