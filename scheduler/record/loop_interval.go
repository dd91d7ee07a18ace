package record

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/since"
)

// During a store interval, the rounds of a loop commit nothing. The worker keeps the changed
// variables of each namespace as a working copy, until a store commits them.
//
// A command that takes a worker, a queue or a program away could cost these rounds. So the leader
// first asks the affected loops to store ([StoreLoops]). The predicates at the end of this file
// tell which commands and workers that concerns.

// WorkingCopy is a part of an assignment. It tells a worker on which variables a task of a loop
// runs, or how a task outside loops shares the worker with loops.
type WorkingCopy struct {
	StoreInterval uint64 // 0 if the task starts from the committed items, and reports its changes
	Count         uint64 // tasks of the store interval that run in the namespace before this one
	Stores        bool   // the task runs no code, and reports the changes of the whole store interval
	// Cell is the task that the loop runs in each round. It is set if the rounds may repeat and the
	// task runs in the loop's group. Do not change it.
	Cell *Submit
	// Lent has the encoded fields of an api.Work that a message gets from its step or loop, unless
	// the message has its own.
	Lent      []byte
	FallsBack bool // the loop falls back to ordinary rounds if the report has Complete.Undraftable
	IsDefault bool // only with FallsBack: the loop has the default store interval

	// A task that opens or reports a fast-path run runs no code. In such a run, the rounds need
	// neither tasks nor the log. These fields have the number of the run, or 0.
	OpensFastPath, ReportsFastPath uint64
	LastSuperstep                  uint64 // of the reported fast-path run
	Unheard                        bool   // the task's worker is in FastPathEnd.Unheard

	// If NonLoopSlots is not 0, a task outside a store interval starts only while fewer than that
	// many tasks outside loops run. It also leaves StoreIntervalSlots slots to store intervals.
	NonLoopSlots, StoreIntervalSlots int
}

// MaxStoreEvery is the greatest length of a store interval.
const MaxStoreEvery = 24 * 3600 * Second

// ActsOutside reports whether needs include a grant to write to a folder or to use the network.
func ActsOutside(needs []string) bool {
	return kinds.MayWrite(needs) || slices.Contains(needs, kinds.Grant{Access: kinds.Network}.Capability())
}

// CanActOutside reports whether an attempt on the worker could reach the network, or change files
// that outlast it.
func (t *Task) CanActOutside(worker *Worker) bool {
	if t.Options.WorkKind().Name == kinds.Cell { // cells are isolated on each worker
		return false
	}
	_, lacksSandbox := kinds.NoSandboxIn(worker.Has)
	return lacksSandbox || slices.ContainsFunc(t.Needs(), func(need string) bool {
		grant, isGrant := kinds.GrantOf(need)
		return isGrant && grant.Access != kinds.Read
	})
}

// StoreLoops asks loops for a store. It needs the level RequestedStores.
type StoreLoops struct{ Loops []string }

// AppendTo implements Command.
func (c *StoreLoops) AppendTo(b []byte) []byte {
	return AppendStrings(append(b, cmdStoreLoops), c.Loops)
}

// StoreHold is the time after a StoreLoops in which its loops begin no store interval. A longer
// wait needs further commands.
const StoreHold = 3 * Second

// NeededStores describes the stores that must precede a command.
type NeededStores struct {
	Loops []string // for StoreLoops; empty if the command concerns no loop with store intervals

	// Awaited names one of these loops that has working copies which it can still store, or is
	// empty.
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

// DefaultDrainTimeout is the time for which a stopping node waits for stores. A stopping worker
// waits as long, unless it has a Worker.DrainTimeout.
const DefaultDrainTimeout = 10 * Second

// WaitsForStores reports whether a worker that stops keeps running the tasks of its working copies.
func (w *Worker) WaitsForStores(level uint64) bool {
	return level >= since.PlannedEnds && w.supportsLevel(since.PlannedEnds)
}

// EndsBefore reports whether the known lifetime of a worker is over before a log time.
func (w *Worker) EndsBefore(at int64) bool { return w.Offer.Ends != 0 && w.Offer.Ends < at }

// KnowsFallbacks reports whether the release of a worker sets Complete.Undraftable, if the farm's
// level does.
func (w *Worker) KnowsFallbacks() bool { return w.supportsLevel(since.DefaultStoreIntervals) }
