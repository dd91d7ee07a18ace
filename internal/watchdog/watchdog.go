// Package watchdog detects calls that hang, such as a write to a failed disk. It counts
// checks instead of time. So if the whole process was stopped for a minute, it does not
// report a hang.
package watchdog

import (
	"sync"
	"time"
)

// checks is the number of checks within the limit.
const checks = 20

// minDiskRate is the speed of the slowest disk that does not count as hanging, in bytes per second.
const minDiskRate = 1 << 20

// WriteAllowance returns the time that the slowest disk needs to write a number of bytes.
func WriteAllowance(bytes int) time.Duration {
	return time.Duration(float64(bytes) / minDiskRate * float64(time.Second)).Truncate(time.Millisecond)
}

// Watch calls stalled once, in a new goroutine, if stop is not called within limit. stop
// does not wait for a running call of stalled. It can be called several times.
func Watch(limit time.Duration, stalled func()) (stop func()) {
	w := &watcher{step: limit / checks, stalled: stalled}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(w.step, w.check)
	return w.stop
}

type watcher struct {
	step    time.Duration
	stalled func()

	mu      sync.Mutex
	timer   *time.Timer
	checked int
	done    bool
}

func (w *watcher) check() {
	w.mu.Lock()
	if w.done {
		w.mu.Unlock()
		return
	}
	w.checked++
	w.done = w.checked == checks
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
