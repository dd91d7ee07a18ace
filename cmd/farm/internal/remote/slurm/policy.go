package slurm

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// maxUselessGenerations is the number of generations of useless allocations after which the
	// submissions stop. Allocations that exist at the same time form one generation, and count
	// once.
	maxUselessGenerations = 3
	// The pause after a refusal or a useless allocation doubles between these times.
	firstPause   = 4 * time.Second
	longestPause = 5 * time.Minute
	// avoidTime is the time for which new allocations exclude a broken node.
	avoidTime = 6 * time.Hour
	// keepPending is the time without waiting work after which pending allocations leave the queue.
	keepPending = time.Minute
	// sparePause is the time for which loops cause no allocation after they have left one idle.
	sparePause = time.Hour
)

// Policy decides when a fleet, which is the set of workers of one command, submits an allocation.
// The caller reports what has become of each allocation, and the policy pauses or stops the
// submissions if allocations are refused or useless. It reads no clock, and asks neither Slurm nor
// the farm.
type Policy struct {
	Max int // of the pending and running allocations together

	accepted        bool                 // Slurm has accepted the options
	neededAt        time.Time            // the last time at which work has waited
	pause           time.Duration        // the length of the newest pause
	notBefore       time.Time            // the end of the pause
	spareUntil      time.Time            // the end of sparePause
	generations     int                  // generations of useless allocations in a row
	generationEnded time.Time            // allocations from before this time belong to a generation that has counted
	uselessReason   error                // the reason of the last one
	stopped         error                // the reason that Stop was given
	avoided         map[string]time.Time // nodes, each with the time of its fault
}

// Count has the numbers on which a decision depends.
type Count struct {
	Needed   int // further workers for the work that waits
	ForLoops int // further workers for loops that run without tasks
	Coming   int // allocations whose workers have not joined the farm yet
	Live     int // all pending and running allocations
}

// Decision is the next step of a fleet.
type Decision int

// The decisions.
const (
	Wait Decision = iota
	SubmitOne
	WithdrawPending
)

// Decide returns the next step. The first allocation needs no work, so that the user hears of a
// wrong option at once.
func (p *Policy) Decide(c Count, now time.Time) Decision {
	needed := c.Needed
	if !now.Before(p.spareUntil) {
		needed += c.ForLoops
	}
	if needed > 0 || !p.accepted {
		p.neededAt = now
	}
	switch {
	case p.Stopped() != nil, now.Sub(p.neededAt) > keepPending:
		return WithdrawPending
	case !p.accepted && c.Live == 0: // the first allocation
		return SubmitOne
	case p.accepted && needed > c.Coming && c.Live < p.Max && !now.Before(p.notBefore):
		return SubmitOne
	}
	return Wait
}

// Accepted records that Slurm has queued an allocation.
func (p *Policy) Accepted() { p.accepted = true }

// Refused records an allocation that has never run. If Slurm has accepted no allocation yet, the
// submissions end. Otherwise they only pause, because such a refusal costs nothing and usually
// passes: the controller is busy, or the user has too many jobs.
func (p *Policy) Refused(err error, now time.Time) {
	if !p.accepted {
		p.Stop(err)
	}
	p.beginPause(now)
}

// beginPause begins a pause that is twice as long as the last one, unless a pause is under way.
func (p *Policy) beginPause(now time.Time) {
	if !now.Before(p.notBefore) {
		p.pause = min(max(2*p.pause, firstPause), longestPause)
		p.notBefore = now.Add(p.pause)
	}
}

// Useful records the end of an allocation whose worker has done work.
func (p *Policy) Useful() {
	p.generations = 0
	p.pause, p.notBefore = 0, time.Time{}
	p.spareUntil = time.Time{} // the loops may have lost a worker
}

// Spare records the end of an allocation that has stayed idle while only loops asked for workers.
func (p *Policy) Spare(now time.Time) { p.spareUntil = now.Add(sparePause) }

// Useless records the end of an allocation that has cost the user's Slurm account time, but has
// finished no task.
func (p *Policy) Useless(reason error, submitted, now time.Time) {
	p.uselessReason = reason
	if submitted.After(p.generationEnded) {
		p.generations++
		p.generationEnded = now
	}
	p.beginPause(now)
}

// Stop ends the submissions for good.
func (p *Policy) Stop(reason error) {
	if p.stopped == nil {
		p.stopped = reason
	}
}

// Stopped returns the reason why no allocation follows, or nil. Useful can end a stop that Useless
// has caused.
func (p *Policy) Stopped() error {
	if p.stopped == nil && p.generations >= maxUselessGenerations {
		return fmt.Errorf("allocations were useless %d times in a row, the last %w", p.generations, p.uselessReason)
	}
	return p.stopped
}

// Avoid keeps new allocations from a node.
func (p *Policy) Avoid(node string, now time.Time) {
	if p.avoided == nil {
		p.avoided = map[string]time.Time{}
	}
	p.avoided[node] = now
}

// Pardon is the opposite of Avoid.
func (p *Policy) Pardon(node string) { delete(p.avoided, node) }

// AvoidNone forgets all avoided nodes. Call it if they may be the only ones that fit the options.
func (p *Policy) AvoidNone() { clear(p.avoided) }

// Avoided returns the nodes that a new allocation excludes.
func (p *Policy) Avoided(now time.Time) []string {
	maps.DeleteFunc(p.avoided, func(_ string, at time.Time) bool { return now.Sub(at) > avoidTime })
	return slices.Sorted(maps.Keys(p.avoided))
}
