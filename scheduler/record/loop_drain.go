package record

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// DefaultDrainTimeout is the time that a stopping node waits for stores, and a worker unless it
// names another.
const DefaultDrainTimeout = 10 * Second

// DrainingVersion is the mark before the rest of the record of a worker with a DrainTimeout.
const DrainingVersion = 120

const (
	// EndMargin is the time before the known end of a worker from which it gets no working copy,
	// however short the rounds are.
	EndMargin = 3 * Second
	// EarlyEndMargin replaces EndMargin for a worker that drops its working copies when it begins
	// to drain.
	EarlyEndMargin = 30 * Second
	// PaceFactor is the factor by which the next round and the store may be slower than the last
	// ones.
	PaceFactor = 2
	// paceMemory is the number of measurements after which about a third of an outlier remains.
	paceMemory = 8
	// RoundSpread divides the time of a round to give the time by which the next one is often
	// longer.
	RoundSpread = 8
	// CheapStore divides the time of a round to give the longest store that may follow each round
	// as a precaution.
	CheapStore = 4
)

// LoopPace has the durations of a loop's recent rounds and stores. It is zero below the level
// PlannedEnds.
type LoopPace struct {
	Since        int64 // log time at which the present round or store has begun; 0 if it is not measured
	Round, Store int64 // see RecentPeak
}

func (p *LoopPace) Append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(wire.AppendInt(b, p.Since), p.Round), p.Store)
}

// RecentPeak adds a measurement to an estimate that rises at once, and falls slowly.
func RecentPeak(estimate, took int64) int64 { return max(took, estimate-estimate/paceMemory) }

// StartClock begins to measure a round or a store.
func (h *StoreIntervals) StartClock(at Moment) {
	if at.Level >= since.PlannedEnds && h.Every != 0 {
		h.Pace.Since = at.Now
	}
}

// Elapsed returns the time since StartClock, or 0.
func (p *LoopPace) Elapsed(now int64) int64 { return now - cmp.Or(p.Since, now) }

// StopClock adds the time since StartClock to some estimates of the pace.
func (p *LoopPace) StopClock(now int64, estimates ...*int64) {
	if p.Since == 0 {
		return
	}
	for _, estimate := range estimates {
		*estimate = RecentPeak(*estimate, now-p.Since)
	}
	p.Since = 0
}

// WaitsForStores reports whether a worker that stops keeps running the tasks of its working copies.
func (w *Worker) WaitsForStores(level uint64) bool {
	return level >= since.PlannedEnds && (w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(since.PlannedEnds)))
}

func (w *Worker) EndsBefore(at int64) bool { return w.Offer.Ends != 0 && w.Offer.Ends < at }

// StoreHold is the time for which a StoreLoops keeps the rounds of its loops ordinary. A longer
// wait needs further commands.
const StoreHold = 3 * Second

// StoreLoops asks loops for a store. It needs the level RequestedStores.
type StoreLoops struct{ Loops []string }

// AppendTo implements Command.
func (c *StoreLoops) AppendTo(b []byte) []byte {
	return AppendStrings(append(b, cmdStoreLoops), c.Loops)
}

// NeededStores describes the stores that must precede a command.
type NeededStores struct {
	Loops []string // for StoreLoops; empty if the command concerns no loop with store intervals

	// Awaited names one of them that has working copies which it can still store, or is empty.
	Awaited   string
	HasRounds bool // these working copies include a finished round
	Storing   bool // their store has begun
}

// TakesOver reports whether one of the command's patterns matches a namespace.
func (c *Deploy) TakesOver(name string) bool {
	matchesName := func(part Deploy) bool { return Matches(part.Deployment.Pattern, name) }
	return matchesName(*c) || slices.ContainsFunc(c.Others, matchesName)
}

// Restricts reports whether the command pauses its queue, or changes a limit.
func (c *SetQueue) Restricts() bool {
	changesLimit := c.Concurrency != nil || c.Rate != nil || c.KeyConcurrency != nil || c.KeyRate != nil
	return changesLimit || (c.Paused != nil && *c.Paused)
}
