package live

import (
	"sync/atomic"
	"time"
)

// A run yields when it ends between two inputs, and leaves the remaining inputs to other tasks.
// Each of these tasks begins with fresh variables, and repeats the setup, which is the top level of
// the source. So a run with a slow setup yields later.
//
// The setup can hide in the first call, for example if sync.OnceValue builds a table. A yield after
// that call would make every input build the table. If the function uses package variables, the run
// therefore makes two calls, and the time that only the first one has needed counts as setup.

// A run yields only after its calls have taken setupFactor times as long as its setup.
const setupFactor = 4

// yieldTimer decides when a run yields. With the zero value it never does.
type yieldTimer struct {
	after      time.Duration // the calls get at least this time
	setup      time.Duration // time of the top level of the source, and of hidden setup
	callStarts []time.Time   // start times of the first two calls; nil unless they are being compared
	timer      *time.Timer   // sets expired, which is cheaper than reading a clock for each input
	expired    atomic.Bool
}

// begin must be called before the first call. usesVariables tells whether the function uses package
// variables; the timer then starts only after two calls.
func (y *yieldTimer) begin(after, setup time.Duration, usesVariables bool) {
	y.after, y.setup = after, setup
	if usesVariables {
		y.callStarts = []time.Time{time.Now()}
		return
	}
	y.startTimer(0)
}

// startTimer sets the timer. spent is the time that the calls have taken so far, without the setup.
func (y *yieldTimer) startTimer(spent time.Duration) {
	wait := max(y.after, setupFactor*y.setup) - spent
	y.expired.Store(wait <= 0)
	y.timer = time.AfterFunc(wait, func() { y.expired.Store(true) })
}

// isDue reports whether the run yields now. calls is the number of finished calls, at least 1.
func (y *yieldTimer) isDue(calls int) bool {
	if calls == len(y.callStarts) { // the first or the second of the compared calls has ended
		y.compareCalls()
	}
	return y.expired.Load()
}

// compareCalls records the end of a call, and starts the timer after the second one.
func (y *yieldTimer) compareCalls() {
	if len(y.callStarts) == 1 {
		y.callStarts = append(y.callStarts, time.Now())
		return
	}
	first, second := y.callStarts[1].Sub(y.callStarts[0]), time.Since(y.callStarts[1])
	hiddenSetup := max(first-second, 0)
	y.setup += hiddenSetup
	y.callStarts = nil
	y.startTimer(first + second - hiddenSetup)
}

func (y *yieldTimer) stop() {
	if y.timer != nil {
		y.timer.Stop()
	}
}
