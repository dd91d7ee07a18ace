package record

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// The load of a worker is the number of its tasks without a namespace, plus the number of
// namespaces with running tasks. Each takes a slot. If attempts are short, a worker also gets tasks
// in advance, so that it does not wait for a round trip between them: up to Lookahead nanoseconds
// of work for each slot. Long tasks are not assigned in advance, because another worker may be free
// earlier.
const (
	Lookahead      = int64(50e6) // nanoseconds of work that a worker gets in advance for each slot
	MaxPrefetch    = 512         // attempts that a worker gets in advance for each slot, or for each namespace
	InitialAverage = int64(1e6)  // assumed duration of an attempt on a new worker, in nanoseconds
)

// commandLookahead replaces Lookahead for commands. Even the shortest take milliseconds, so that
// Lookahead would leave only two or three reports for each log entry.
const commandLookahead = int64(80e6)

// WeightOf returns the duration with which an attempt counts in the average of its worker.
func (t *Task) WeightOf(took int64, level uint64) int64 {
	isCommand := t.Options != nil && t.Options.Work == string(kinds.Command)
	isShort := 0 < took && took < commandLookahead
	if level >= since.EarlierCommands && isCommand && isShort {
		// The attempt counts as shorter, so the worker gets more in advance.
		return took * Lookahead / commandLookahead
	}
	return took
}

// Ahead returns the number of attempts that the worker gets in advance for each slot.
func (w *Worker) Ahead() int { return AheadAt(w.Average) }

// AheadAt is Worker.Ahead for an average duration.
func AheadAt(average int64) int {
	// One of the attempts that fit into Lookahead is the running one.
	return int(min(max(Lookahead/max(average, 1)-1, 0), MaxPrefetch))
}

// On a worker on which loops keep slots, the tasks outside loops have an average duration of their
// own. It is stored like the average of a deployment's pool of slots. With a common average, each
// long task of a loop would keep other tasks from being assigned in advance, and short ones would
// allow that for tasks that take hours.

// NonLoopPool stands for that average.
var NonLoopPool = placement.Pool{Name: placement.NonLoopPool, Slots: 1}

// IsNonLoopTaskOn reports whether a task runs beside the slots that loops keep on a worker.
func (t *Task) IsNonLoopTaskOn(w *Worker) bool {
	// Tenant is 0 outside loops.
	return w.Place.DividesSlots() && t.Tenant() == 0 && t.Placing.Pool().IsOrdinary()
}

// aheadAsNonLoopTask is Worker.Ahead for that average. It returns 0 for other tasks.
func (w *Worker) aheadAsNonLoopTask(t *Task) int {
	if !t.IsNonLoopTaskOn(w) {
		return 0
	}
	return AheadAt(w.AverageIn(NonLoopPool))
}

// AttemptOverhead is the number of bytes that an attempt counts without its body.
const AttemptOverhead = 2 << 10

// AttemptBytes returns the size of an attempt. While the task runs, it changes only if a batch
// leaves its unstarted inputs to other tasks.
func (t *Task) AttemptBytes() int { return AttemptOverhead + t.BodyBytes() }

// CanActOutside reports whether an attempt on the worker could reach the network, or change files
// that outlast it.
func (t *Task) CanActOutside(w *Worker) bool {
	if t.Options.WorkKind().Name == kinds.Cell { // cells are isolated on each worker
		return false
	}
	_, lacksSandbox := kinds.NoSandboxIn(w.Has)
	return lacksSandbox || slices.ContainsFunc(t.Needs(), func(need string) bool {
		g, isGrant := kinds.GrantOf(need)
		return isGrant && g.Access != kinds.Read
	})
}
