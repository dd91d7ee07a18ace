// Package faketime runs nodes, workers and clients of one test on the fake clock of
// testing/synctest.
//
// That clock advances only while all goroutines of the test wait for each other or for a timer. So
// a timeout takes no time, and neither a busy machine nor a slow disk makes one expire. But the
// clock stops for as long as a goroutine does one of these things, and a test that then needs a
// timer hangs:
//
//   - It waits for a real socket or a child process. So no cell, program or command can run, and
//     connections must come from package hosts.
//   - It waits for a sync.Mutex or sync.Once whose owner waits for a timer.
//   - It works without a pause. A loop that creates load must sleep in each round.
//
// Steps that wait for no timer all happen at the same instant. A worker's incarnation is the time
// of its start, so a test must sleep before it starts a second worker with the same name.
package faketime

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/base/clock"
	"farm/internal/base/net/hosts"
	"farm/internal/testutil/memnet"
	"farm/internal/testutil/tier"
)

// settleTime is the time in which the goroutines of a test must end after its cleanup.
const settleTime = time.Minute

// network is set while Test runs.
var network atomic.Pointer[memnet.Network]

// Test is like synctest.Test. While f runs, package hosts listens and dials on a new network in
// memory, and clock.Elapsed follows the fake clock. Both apply to the whole process, so Test panics
// in a parallel test.
func Test(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	t.Setenv("FARM_TEST_FAKE_TIME", "1") // nothing reads it, but package testing now refuses t.Parallel
	if tier.IsRace {
		// The runtime gives all timers of a synctest.Test one context of the race detector. But a
		// goroutine that receives from an expired timer runs that timer on its own thread, and two
		// threads in one context crash the detector with "ThreadSanitizer: CHECK failed". With one
		// processor, only one thread runs a timer at a time.
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	n := new(memnet.Network)
	network.Store(n)
	defer network.Store(nil)
	restoreNetwork := hosts.Replace(n)
	defer restoreNetwork()
	restoreClock := clock.FollowFakeTime()
	defer restoreClock()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(settleTime) }) // runs last, and lets the timers of stopping goroutines fire
		f(t)
	})
}

// Network returns the network of the running call of Test, or nil if the clock is real.
func Network() *memnet.Network { return network.Load() }

// Require ends a test that runs on the real clock.
func Require(t testing.TB) {
	t.Helper()
	if Network() == nil {
		t.Fatal("this helper needs the fake clock: call it inside faketime.Test")
	}
}

// Forbid ends a test that runs inside Test, where it could hang.
func Forbid(t testing.TB) {
	t.Helper()
	if Network() != nil {
		t.Fatal("this helper needs the real clock: call it outside faketime.Test")
	}
}
