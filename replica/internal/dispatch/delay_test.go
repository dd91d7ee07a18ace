package dispatch

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLateTicksAreDelay(t *testing.T) {
	now := time.Unix(1000, 0)
	c := leaseClock{lastTick: now}
	for _, x := range []struct {
		gap, delay time.Duration
		suspended  bool
	}{{tickEvery, 0, false}, {2 * tickEvery, 0, false}, {5 * tickEvery, 4 * tickEvery, false}, {time.Minute + tickEvery, time.Minute + 4*tickEvery, true}} {
		now = now.Add(x.gap)
		if c.tick(now) != x.suspended || c.delay != x.delay {
			t.Errorf("%+v: the delay is %v", x, c.delay)
		}
	}
}

func TestHelloDelaysUntilTheLogAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &Dispatcher{pendingHellos: map[string]int{}}
		after := func(wait time.Duration, want bool) {
			t.Helper()
			time.Sleep(wait)
			synctest.Wait()
			d.mu.Lock()
			defer d.mu.Unlock()
			if d.delaysWorker("w", nil) != want || (len(d.pendingHellos) > 0) != want {
				t.Fatalf("arriving: %v", d.pendingHellos)
			}
		}
		first, second := d.beginHello("w"), d.beginHello("w")
		first()
		after(time.Minute, true)
		second()
		after(Grace/2, true)
		after(Grace, false)
	})
}
