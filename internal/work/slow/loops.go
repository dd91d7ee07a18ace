package slow

import (
	"maps"
	"sync"
	"time"
)

// Workers measure only the hashing and uploading of variables, which is the smaller part of storing.
// Before it, the process encodes them and hands them over, which counts as running here. For a
// stencil of 64 MiB that takes four times as long as the upload.
//
// So a loop deserves the advice if its uploads exceed a tenth of both these durations:
//   - The elapsed time, in which uploads that overlap count once. Suppose that 100 members upload
//     together for 0.2 s, while one computes for 10 s: that is 0.2 s of storing, not 20 s.
//   - The sum of the running times. On many slots, some task is uploading at almost any moment, even
//     if each one computes for 10 s and uploads for 0.2 s.
const (
	// uploadDivisor is the divisor for that tenth.
	uploadDivisor = 10
	// A period of measurement lasts at least so long, and at least so many rounds.
	periodTime   = 4 * time.Second
	periodRounds = 3
	// slowPeriods is the number of slow periods in a row that cause the advice. One could be an outage.
	slowPeriods = 2
	// maxSilence is the time without a task after which all measured loops count as ended.
	maxSilence = time.Minute
)

// LoopAdvice is the notice for a loop that spends much of its time storing.
const LoopAdvice = "this loop spends much of its time storing variables; with --store-every 1m (StoreEvery) " +
	"it stores them once a minute, and repeats the rounds since then after a loss"

// LoopTask describes a task of a loop whose report has just arrived.
type LoopTask struct {
	Loop             string
	Round            uint64
	Running, Storing time.Duration // the storing has followed the run, and has just ended
}

// Loops finds the loops that spend much of their time storing. The zero value is ready, and safe
// for concurrent use.
type Loops struct {
	mu      sync.Mutex
	periods map[string]*period // by loop
	advised map[string]bool
	newest  time.Time // of the last measured task
}

// period is the present measurement of a loop.
type period struct {
	began                  time.Time
	firstRound             uint64
	storing                cover
	runningSum, storingSum time.Duration
	slowBefore             int // number of slow periods just before this one
}

// cover is the time in which at least one of several spans has lasted. The spans come roughly in
// the order of their ends.
type cover struct {
	total time.Duration
	until time.Time
}

func (c *cover) add(end time.Time, length time.Duration) {
	if length > 0 && end.After(c.until) {
		c.total += min(length, end.Sub(c.until))
		c.until = end
	}
}

func newPeriod(now time.Time, round uint64, slowBefore int) *period {
	return &period{began: now, firstRound: round, storing: cover{until: now}, slowBefore: slowBefore}
}

// IsMeasuring reports whether a task that has stored nothing can matter to Add.
func (l *Loops) IsMeasuring() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.periods) > 0 && time.Since(l.newest) > maxSilence {
		clear(l.periods)
	}
	return len(l.periods) > 0
}

// Forget drops the measurement of a loop.
func (l *Loops) Forget(loop string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.periods, loop)
}

// Add measures a task. It reports whether the loop deserves LoopAdvice, which is true only once.
func (l *Loops) Add(t LoopTask, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.periods[t.Loop]
	if p == nil || t.Round < p.firstRound { // another loop can get the ID
		l.begin(t, now)
		return false
	}
	l.newest = now
	p.runningSum += t.Running
	p.storingSum += t.Storing
	p.storing.add(now, t.Storing)
	elapsed := now.Sub(p.began)
	if elapsed < periodTime || t.Round < p.firstRound+periodRounds {
		return false
	}
	delete(l.periods, t.Loop)
	isSlow := p.storing.total > elapsed/uploadDivisor && p.storingSum > p.runningSum/uploadDivisor
	switch {
	case !isSlow:
		return false
	case p.slowBefore+1 < slowPeriods:
		l.periods[t.Loop] = newPeriod(now, t.Round, p.slowBefore+1)
		return false
	}
	if l.advised == nil || len(l.advised) >= maxWatched {
		l.advised = map[string]bool{}
	}
	l.advised[t.Loop] = true
	return true
}

// begin starts to measure the loop of a task that has stored something.
func (l *Loops) begin(t LoopTask, now time.Time) {
	if t.Storing <= 0 || l.advised[t.Loop] {
		return
	}
	if len(l.periods) >= maxWatched {
		maps.DeleteFunc(l.periods, func(_ string, p *period) bool { return now.Sub(p.began) > maxPause })
	}
	if l.periods == nil {
		l.periods = map[string]*period{}
	}
	if len(l.periods) < maxWatched {
		l.periods[t.Loop], l.newest = newPeriod(now, t.Round, 0), now
	}
}
