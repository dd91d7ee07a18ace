package process

import (
	"runtime/metrics"
	"sync"
	"time"
)

// This file detects calls that hang, such as a write to a failed disk. It counts
// checks instead of time. So if the whole process was stopped for a minute, it does not
// report a hang.

// checksPerLimit is the number of checks within the limit.
const checksPerLimit = 20

// busyFactor is how many times longer AfterGrace waits if other goroutines run all the time.
const busyFactor = 10

// minDiskRate is the speed of the slowest disk that does not count as hanging, in bytes per second.
const minDiskRate = 1 << 20

// WriteAllowance returns the time that the slowest disk needs to write a number of bytes.
func WriteAllowance(bytes int) time.Duration {
	return time.Duration(float64(bytes) / minDiskRate * float64(time.Second)).Truncate(time.Millisecond)
}

// WatchCall calls stalled once, in a new goroutine, if stop is not called within limit. stop
// does not wait for a running call of stalled. It can be called several times.
func WatchCall(limit time.Duration, stalled func()) (stop func()) {
	return startWatcher(&watcher{interval: limit / checksPerLimit, stalled: stalled})
}

// AfterGrace is like WatchCall, for goroutines that are about to end. On a busy machine they may
// only lack a processor, so time counts less while another goroutine is running or ready to run.
func AfterGrace(limit time.Duration, over func()) (stop func()) {
	return startWatcher(&watcher{interval: limit / checksPerLimit, stalled: over, lenient: true})
}

// IsIdle reports whether no other goroutine of the process is running or ready to run.
func IsIdle() bool {
	s := []metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(s)
	running, runnable := s[0].Value.Uint64(), s[1].Value.Uint64()
	return running <= 1 && runnable == 0 // the caller is running
}

func startWatcher(w *watcher) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(w.interval, w.check)
	return w.stop
}

// watcher checks at each interval, and calls stalled when its score has reached the limit.
type watcher struct {
	interval time.Duration
	stalled  func()
	lenient  bool // time counts less while the process is busy

	mu    sync.Mutex
	timer *time.Timer
	// Each check adds busyFactor to score, or only 1 if w is lenient and the process is busy.
	score int
	done  bool
}

func (w *watcher) check() {
	w.mu.Lock()
	if w.done {
		w.mu.Unlock()
		return
	}
	if w.lenient && !IsIdle() {
		w.score++
	} else {
		w.score += busyFactor
	}
	w.done = w.score >= checksPerLimit*busyFactor
	if !w.done {
		w.timer.Reset(w.interval)
	}
	expired := w.done
	w.mu.Unlock()
	if expired {
		w.stalled()
	}
}

func (w *watcher) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done = true
	w.timer.Stop()
}
