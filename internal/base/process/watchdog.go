package process

import (
	"runtime/metrics"
	"sync"
	"time"
)

// This file detects calls that hang, such as a write to a failed disk. It counts
// checks instead of time. So if the whole process was stopped for a minute, it does not
// report a hang.

// checks is the number of checks within the limit.
const checks = 20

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
	return start(&watcher{step: limit / checks, stalled: stalled})
}

// AfterGrace is like WatchCall, for goroutines that are about to end. On a busy machine they may
// only lack a processor, so time counts less while another goroutine is running or ready to run.
func AfterGrace(limit time.Duration, over func()) (stop func()) {
	return start(&watcher{step: limit / checks, stalled: over, lenient: true})
}

// IsIdle reports whether no other goroutine of the process is running or ready to run.
func IsIdle() bool {
	s := []metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(s)
	return s[0].Value.Uint64() <= 1 && s[1].Value.Uint64() == 0 // the caller is running
}

func start(w *watcher) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(w.step, w.check)
	return w.stop
}

type watcher struct {
	step    time.Duration
	stalled func()
	lenient bool

	mu    sync.Mutex
	timer *time.Timer
	// Each check adds busyFactor to counted, or only 1 if w is lenient and the process is busy.
	counted int
	done    bool
}

func (w *watcher) check() {
	w.mu.Lock()
	if w.done {
		w.mu.Unlock()
		return
	}
	if w.lenient && !IsIdle() {
		w.counted++
	} else {
		w.counted += busyFactor
	}
	w.done = w.counted >= checks*busyFactor
	if !w.done {
		w.timer.Reset(w.step)
	}
	over := w.done
	w.mu.Unlock()
	if over {
		w.stalled()
	}
}

func (w *watcher) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done = true
	w.timer.Stop()
}
