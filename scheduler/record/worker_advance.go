package record

import (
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
	fitting := Lookahead / max(average, 1)
	ahead := max(fitting-1, 0) // one of the attempts is the running one
	return int(min(ahead, MaxPrefetch))
}

// On a worker on which loops keep slots, the tasks outside loops have an average duration of their
// own. It is stored like the average of a deployment's pool of slots. With a common average, each
// long task of a loop would keep other tasks from being assigned in advance, and short ones would
// allow that for tasks that take hours.

// NonLoopPool is the name under which a worker keeps the average of the tasks outside loops.
var NonLoopPool = placement.Pool{Name: placement.NonLoopPool, Slots: 1}

// IsNonLoopTaskOn reports whether a task runs beside the slots that loops keep on a worker.
func (t *Task) IsNonLoopTaskOn(worker *Worker) bool {
	isOfLoop := t.Tenant() != 0
	return worker.Place.DividesSlots() && !isOfLoop && t.Placing.Pool().IsOrdinary()
}

// aheadAsNonLoopTask is Worker.Ahead for a task that runs beside the slots of loops. It returns 0
// for other tasks.
func (w *Worker) aheadAsNonLoopTask(task *Task) int {
	if !task.IsNonLoopTaskOn(w) {
		return 0
	}
	return AheadAt(w.AverageIn(NonLoopPool))
}

// AttemptOverhead is the number of bytes that an attempt counts without its body.
const AttemptOverhead = 2 << 10

// AttemptBytes returns the size of an attempt. While the task runs, it changes only if a batch
// leaves its unstarted inputs to other tasks.
func (t *Task) AttemptBytes() int { return AttemptOverhead + t.BodyBytes() }
