package scheduler

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
)

// The load of a worker is the number of its private tasks and of namespaces with running tasks.
// Each takes a slot. If attempts are short, a worker also gets tasks in advance, so that it
// does not wait for a round trip between them: up to lookahead nanoseconds of work for each
// slot. Long tasks are not assigned in advance, because another worker may be free earlier.
const (
	lookahead      = int64(50e6) // nanoseconds of work that a worker gets in advance for each slot
	maxAhead       = 512         // attempts that a worker gets in advance for each slot, or for each namespace
	initialAverage = int64(1e6)  // assumed duration of an attempt on a new worker, in nanoseconds
)

// commandLookahead replaces lookahead for commands. Even the shortest take milliseconds, so that lookahead would
// leave only two or three reports for each log entry.
const commandLookahead = int64(80e6)

// weightOf returns the duration with which an attempt counts in the average of its worker.
func (t *TaskRecord) weightOf(took int64, level uint64) int64 {
	isCommand := t.Options != nil && t.Options.Work == string(kinds.Command)
	isShort := 0 < took && took < commandLookahead
	if level >= earlierCommands && isCommand && isShort {
		return took * lookahead / commandLookahead
	}
	return took
}

// ahead returns the number of attempts that the worker gets in advance for each slot.
func (w *Worker) ahead() int { return aheadAt(w.Average) }

// aheadAt is Worker.ahead for an average duration.
func aheadAt(average int64) int {
	return int(min(max(lookahead/max(average, 1)-1, 0), maxAhead))
}

// Beside the slots that loops keep, the other tasks have an average of their own, which is stored like that
// of a pool. Otherwise each long part of a loop would end their advance, and short parts would begin one
// for tasks that take hours.

// guestPool stands for that average.
var guestPool = placement.Pool{Name: placement.GuestPool, Slots: 1}

// isGuestOn reports whether a task runs beside the slots that loops keep on a worker.
func (t *TaskRecord) isGuestOn(w *Worker) bool {
	return w.place.DividesSlots() && t.tenant() == 0 && t.placing.Pool().IsOrdinary()
}

// measureGuest follows the report of an attempt.
func (l *workerList) measureGuest(t *TaskRecord, took int64) {
	if w := l.get(t.Worker); t.isGuestOn(w) {
		l.measureIn(w, guestPool, took)
	}
}

// stopGuestsAhead is the part of stopAhead for that average.
func (l *workerList) stopGuestsAhead(w *Worker) {
	if w.averageIn(guestPool) < lookahead {
		l.stopAheadIn(w, guestPool)
	}
}

// aheadAsGuest is Worker.ahead for that average. It returns 0 for other tasks.
func (w *Worker) aheadAsGuest(t *TaskRecord) int {
	if !t.isGuestOn(w) {
		return 0
	}
	return aheadAt(w.averageIn(guestPool))
}

// The leader and the worker hold each assigned attempt in memory, and one entry can assign or revoke all of them. So the work
// in advance has limits besides its time.
const (
	maxWorkerBytes  = 16 << 20 // of the attempts of a worker that gets more in advance
	attemptOverhead = 2 << 10  // bytes that an attempt counts without its body
	manyAttempts    = 16 << 10 // attempts in the farm from which each slot gets only one in advance
)

// attemptBytes returns the size of an attempt. Only a yield changes it while the task runs.
func (t *TaskRecord) attemptBytes() int { return attemptOverhead + t.BodyBytes() }

// isLaden reports whether a worker must get no more attempts in advance.
func (l *workerList) isLaden(w *Worker, level uint64) bool {
	if level < boundedAdvance {
		return false
	}
	hasItsShare := l.running >= manyAttempts && len(w.tasks) >= 2*int(w.Slots)
	return hasItsShare || w.bytes >= maxWorkerBytes
}

// isExcessAdvance reports whether the placement has chosen a worker without a free slot that must get nothing in advance.
func (l *workerList) isExcessAdvance(t *TaskRecord, w *Worker, level uint64) bool {
	hasEnough := l.isLaden(w, level) || w.runsOneAttempt(level)
	o := t.placing.Pool()
	return hasEnough && w.place.LoadIn(o) >= w.place.SlotsIn(o) && w.aheadFor(t) > 0
}

// mayGetInAdvance reports whether a worker can get a task that would share the slot of an earlier one.
func (s *State) mayGetInAdvance(w *Worker, t *TaskRecord) bool {
	// The task would begin on the changes of the earlier one. If those never commit, farm can undo only what is inside it.
	if s.Level >= committedSideEffects && t.canActOutside(w) {
		return false
	}
	if t.tenant() == 0 && w.place.OwesKeptSlot(t.Priority) {
		return false
	}
	return !s.workers.isLaden(w, s.Level) && !s.mustHold(t) && s.mayReceiveInputs(w, t)
}

// canActOutside reports whether an attempt on the worker could reach the network, or change files that outlast it.
func (t *TaskRecord) canActOutside(w *Worker) bool {
	if t.Options.workKind().Name == kinds.Cell { // cells are isolated on each worker
		return false
	}
	_, lacksSandbox := kinds.NoSandboxIn(w.Has)
	return lacksSandbox || slices.ContainsFunc(t.Needs(), func(need string) bool {
		g, isGrant := kinds.GrantOf(need)
		return isGrant && g.Access != kinds.Read
	})
}
