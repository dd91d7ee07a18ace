package leaderstream

import (
	"cmp"
	"math/rand/v2"
	"time"
)

// Delays between attempts to reach the leader.
const (
	dialDelayMin = 50 * time.Millisecond
	// dialDelayMax applies in a farm with few workers. A new leader can be without workers for this
	// long.
	dialDelayMax = 200 * time.Millisecond
	// outageDelayMax replaces dialDelayMax gradually while no leader answers. It is a third of the
	// shortest lease.
	outageDelayMax = time.Second
	// usualBeat is the interval of heartbeats in a farm with few workers.
	usualBeat = 500 * time.Millisecond
)

// Slowness returns the factor by which an interval of heartbeats is longer than in a farm with few
// workers.
func Slowness(beat time.Duration) int { return int(min(max(beat/usualBeat, 1), MaxPace)) }

// backoff chooses the delays between attempts to reach the leader. Each attempt costs a node a
// handshake. Slow heartbeats mean that many workers try at the same time, so they make the delays
// longer too.
type backoff struct {
	beat         time.Duration // newest interval of heartbeats; 0 before the first Welcome
	welcomedAt   time.Time     // when the current stream got its Welcome; zero without one
	failingSince time.Time     // of the first failure in a row
	failures     int
}

// recordWelcome records that the leader has set the interval of heartbeats.
func (b *backoff) recordWelcome(beat time.Duration, now time.Time) {
	b.beat = beat
	b.welcomedAt = cmp.Or(b.welcomedAt, now)
}

// next returns the delay after a stream has ended or could not be opened. Only a stream that a
// leader has served for a while resets the delay, because an overloaded node also fails slowly.
func (b *backoff) next(now time.Time) time.Duration {
	wasServed := !b.welcomedAt.IsZero() && now.Sub(b.welcomedAt) > dialDelayMax
	if b.failingSince.IsZero() || wasServed {
		b.failingSince, b.failures = now, 0
	}
	b.welcomedAt = time.Time{}
	b.failures++
	if b.failures == 1 { // after a single broken stream, the leader waits only briefly for the worker
		return jitter(dialDelayMin)
	}
	const maxDoublings = 8 // keeps the shift from overflowing
	slowness := Slowness(b.beat)
	doubled := (time.Duration(slowness) * dialDelayMin) << min(b.failures-1, maxDoublings)
	// The limit grows to a tenth of the outage so far.
	outage := now.Sub(b.failingSince)
	limit := max(time.Duration(slowness)*dialDelayMax, min(outage/10, outageDelayMax))
	return jitter(min(doubled, limit))
}

// jitter returns a random time between d/2 and d, so that workers which failed together do not
// return together.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) }
