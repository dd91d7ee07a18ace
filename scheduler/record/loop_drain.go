package record

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// DefaultDrainTimeout is the time that a stopping node waits for stores, and a worker unless it
// names another.
const DefaultDrainTimeout = 10 * Second

// DrainingVersion is the mark before the rest of the record of a worker with a DrainTimeout.
const DrainingVersion = 120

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
