package consensus

import (
	"runtime"
	"time"
)

// A busy leader delays a log entry for a moment, so that more commands can share it. An entry costs
// the nodes as much processor time as about twenty tasks, in syncs, messages and wake-ups. The
// leader waits for about as many commands as were recently without an answer, because a caller that
// gets its answer usually sends a new command.
//
// The leader does not wait after a pause, so that a lone command is not delayed. Nor does it wait
// while its processors have time to spare, as with many cores or a slow link: several small entries
// in flight are then faster than one full entry.
const (
	minAwaited      = 8                     // a wait for fewer commands gains nothing
	maxAwaited      = 512                   // beside so many commands, the cost of the entry itself is small
	maxAwaitedBytes = 256 << 10             // likewise for the bytes of the commands
	maxFillTime     = 10 * time.Millisecond // longest wait
)

// Tuning of the forecast.
const (
	commitTimeSmoothing = 8    // a new sample moves the average by this fraction of the difference
	peakDecay           = 0.95 // part of the peak that remains after each batch
	burstEndDivisor     = 4    // below this fraction of the peak, a burst of commands has ended
	awaitedPartOfPeak   = 0.9
	pauseFactor         = 2 // so many times maxWait without a commit are a pause
)

// forecast predicts the number of commands for the next entry.
type forecast struct {
	peak       float64       // most commands that were recently without an answer at once
	commitTime time.Duration // moving average of the time in which raft answers an entry
	lastCommit time.Time
}

// recordCommit records that raft has answered an entry.
func (f *forecast) recordCommit(proposedAt time.Time) {
	f.lastCommit = time.Now()
	sample := f.lastCommit.Sub(proposedAt)
	f.commitTime += (sample - f.commitTime) / commitTimeSmoothing
}

// recordUnanswered records the number of commands without an answer, once for each batch of
// commands that the proposer takes.
func (f *forecast) recordUnanswered(unanswered int) {
	f.peak = max(f.peak*peakDecay, float64(unanswered))
	if unanswered < int(f.peak)/burstEndDivisor {
		f.peak = float64(unanswered)
	}
}

// expected returns the number of commands that are worth a wait.
func (f *forecast) expected() int { return min(int(f.peak*awaitedPartOfPeak), maxAwaited) }

// maxWait returns the longest wait for the expected commands.
func (f *forecast) maxWait() time.Duration { return min(f.commitTime, maxFillTime) }

// awaitMoreCommands waits for further commands if a fuller entry is likely to be worth the delay,
// and updates the forecast. The caller must hold p.mu.
func (p *proposer) awaitMoreCommands() {
	f := &p.forecast
	// After a pause, earlier counts predict nothing.
	if len(p.inFlight) == 0 && time.Since(f.lastCommit) >= pauseFactor*f.maxWait() {
		f.peak = 0
	}
	worthWaiting := f.expected() >= minAwaited && f.maxWait() > 0
	if worthWaiting && !p.hasEnoughCommands() && p.cpuBusy() {
		p.awaitEnoughCommands(f.maxWait())
	}
	unanswered := p.waiting
	for entry := range p.inFlight {
		unanswered += len(entry.callbacks)
	}
	f.recordUnanswered(unanswered)
}

// hasEnoughCommands reports whether enough commands wait for an entry. The caller must hold p.mu.
func (p *proposer) hasEnoughCommands() bool {
	return p.filling.len() >= p.forecast.expected() || p.waitingBytes >= maxAwaitedBytes
}

// awaitEnoughCommands waits until enough commands have arrived, or the limit has passed. The caller
// must hold p.mu.
func (p *proposer) awaitEnoughCommands(limit time.Duration) {
	expired := false
	timer := time.AfterFunc(limit, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		expired = true
		p.arrived.Signal()
	})
	defer timer.Stop()
	for !expired && !p.closed && !p.hasEnoughCommands() {
		p.arrived.Wait()
	}
	// The client's message that has brought the last command usually has more commands. Let its
	// goroutine add them.
	p.mu.Unlock()
	runtime.Gosched()
	p.mu.Lock()
}
