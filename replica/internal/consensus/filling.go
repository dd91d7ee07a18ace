package consensus

import (
	"runtime"
	"time"
)

// An entry costs the nodes as much processor time as about twenty tasks, in syncs, messages and
// wake-ups. So a leader waits for as many commands as were recently without an answer, because each
// answer usually brings a new command.
//
// It does not wait after a pause, so that a lone command is not delayed. Nor does it wait while its
// processors have time to spare, as with many cores or a slow link: entries that overlap are then
// faster than full ones.
const (
	minAwaited      = 8         // a wait for fewer commands gains nothing
	maxAwaited      = 512       // so many commands cost much more than their entry
	maxAwaitedBytes = 256 << 10 // and so do so many bytes
	maxFillTime     = 10 * time.Millisecond
)

// forecast predicts the number of commands for the next entry.
type forecast struct {
	peak       float64       // most commands that were recently without an answer at once; it fades with each entry
	commitTime time.Duration // moving average
	lastCommit time.Time
}

// committed records that raft has answered an entry.
func (f *forecast) committed(proposed time.Time) {
	f.lastCommit = time.Now()
	f.commitTime += (f.lastCommit.Sub(proposed) - f.commitTime) / 8
}

// observe records the number of commands without an answer.
func (f *forecast) observe(commands int) {
	f.peak = max(f.peak*0.95, float64(commands))
	if commands < int(f.peak)/4 { // a burst has ended
		f.peak = float64(commands)
	}
}

// expected returns the number of commands that are worth a wait.
func (f *forecast) expected() int { return min(int(f.peak*0.9), maxAwaited) }

// patience returns the longest wait for them.
func (f *forecast) patience() time.Duration { return min(f.commitTime, maxFillTime) }

// fill waits for further commands if a fuller entry is likely to be worth the delay. The caller
// must hold the lock.
func (p *proposer) fill() {
	f := &p.forecast
	// After a pause, earlier counts predict nothing.
	if len(p.inFlight) == 0 && time.Since(f.lastCommit) >= 2*f.patience() {
		f.peak = 0
	}
	// busy reports whether the processors lack spare time.
	if f.expected() >= minAwaited && f.patience() > 0 && !p.full() && p.busy() {
		p.awaitFull(f.patience())
	}
	unanswered := p.waiting
	for entry := range p.inFlight {
		unanswered += len(entry.done)
	}
	f.observe(unanswered)
}

// full reports whether enough commands wait for an entry. The caller must hold the lock.
func (p *proposer) full() bool {
	return p.filling.len() >= p.forecast.expected() || p.waitingBytes >= maxAwaitedBytes
}

// awaitFull waits until enough commands have arrived, or the limit has passed. The caller must hold
// the lock.
func (p *proposer) awaitFull(limit time.Duration) {
	expired := false
	timer := time.AfterFunc(limit, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		expired = true
		p.arrived.Signal()
	})
	defer timer.Stop()
	for !expired && !p.closed && !p.full() {
		p.arrived.Wait()
	}
	p.mu.Unlock()
	runtime.Gosched() // the client message that has brought the last command usually has more
	p.mu.Lock()
}
