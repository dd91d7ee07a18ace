package scheduler

import (
	"cmp"
	"slices"
)

// One event can concern all live tasks: a common deadline, a cancelled job, a corrected calendar. A
// node must store all changes of a log entry together, and has no memory for a second copy of its
// tasks. So from the level portions on, an entry does only one portion of each kind of change, and
// leaves the other changes pending. NextDeadline asks for further entries, and Advance continues.
//
// For example, 100,000 mails reach their deadline at noon. The first entry after noon fails 2,000
// of them, and each later entry fails 2,000 more before it applies its own commands. If a mail
// worker connects meanwhile, mustHold keeps the other mails from starting.
//
// The pending changes follow from the records, so a replica that loads its state in between
// continues like the others. Changes of running tasks need no portions, because worker_ahead.go
// limits their number. portion_bytes.go applies the same rule to the data of namespaces.

// chore is a kind of change that one event can cause in any number of tasks. Each chore has its own
// portion, so that a million expiring tasks do not delay a timer.
type chore int

const (
	starting   chore = iota // delayed tasks whose time has come, see task_delay.go
	hastening               // due tasks that a new task would overtake, see portion_early.go
	expiring                // tasks past their deadline, see task_deadline.go
	redating                // tasks with calendar times, see calendar.go
	cancelling              // tasks of jobs, deployments and namespaces, see job_stop.go and task_cancelcalls.go
	informing               // tasks that wait for one that has ended, see task_dependency.go
	waking                  // blocked tasks, see transaction_rerun.go
	turning                 // tasks that leave a line without a worker, so that the next one has its turn
	avoiding                // retries that wait for a better worker, see task_fault.go
	stepping                // parts and messages of steps, see steps.go
	releasing               // tasks that wait for memory, see memory_wait.go
	copying                 // bytes of forks and restores; portion_bytes.go has this chore and the next three
	dropping                // bytes of removed namespaces
	patching                // bytes that clients change
	reporting               // bytes that attempts change
	chores
)

// A portion is measured like the account of memory.
const (
	maxPortion  = 4 << 20
	portionPart = 64 // divides the limit of the account to give the portion of smaller nodes
)

// portionUse counts the bytes that the current log entry has changed in each chore.
type portionUse struct {
	spent [chores]uint64
	order uint64 // counters.Order before the entry
}

// portion returns the bytes after which an entry stops a chore.
func (m *memoryAccount) portion() uint64 {
	if m.limit.Bytes == 0 {
		return maxPortion
	}
	return min(m.limit.Bytes/portionPart+1, maxPortion)
}

// mayDo reports whether the current entry can go on with a chore.
func (s *State) mayDo(c chore) bool {
	return s.Level < portions || (s.entry.spent[c] < s.memory.portion() && !s.pause.putsOff(c))
}

// spend counts a task for the portion of a chore. A step that resumes a failed task stores its
// outcome again.
func (u *portionUse) spend(c chore, t *TaskRecord) {
	u.spent[c] += uint64(t.footprint())
	if c == stepping {
		u.spent[c] += uint64(len(t.Outcome))
	}
}

// mustHold reports whether a pending change keeps a task from starting. That change will either end
// the task, or wake older tasks that must run before it.
func (s *State) mustHold(t *TaskRecord) bool {
	if s.Level < portions {
		return false
	}
	isDoomed := t.Cancelling || s.isOverdue(t) || s.jobs.awaitsSweep(t) || s.pending.cancellationOf(t) != nil
	followsWake := s.pending.wakesIn(t) && !s.pause.on // a removal cannot wait for the end of a pause
	return isDoomed || s.steps.isEnding(t) || followsWake || s.steps.readsCommitting(t)
}

// Below the level revokedCancellations, a task that is being cancelled can return to its queue.
// mustHold would keep such a task there for ever, and with it the tasks behind it. So
// endEarlyCancellations ends these tasks when the level rises.
func (s *State) endEarlyCancellations() {
	if s.Level >= portions {
		waiting := s.live.where(func(t *TaskRecord) bool { return t.Cancelling && t.State == Queued })
		s.cancelled = append(s.cancelled, waiting...)
	}
}

// A retry can wait for a better worker than the one that is free, and that decision changes its
// record. putsOffAvoiding reports whether a later entry must decide for this candidate.
func (s *State) putsOffAvoiding(t *TaskRecord) bool {
	if s.mayDo(avoiding) {
		return false
	}
	x := t.setbacks()
	return len(x.list) > 0 && x.hold == notHeld
}

// skip returns a chosen task to the placement. Until the end of assignCandidates, the placement
// offers neither this task nor those that wait behind it.
func (s *State) skip(t *TaskRecord) {
	s.addCandidate(t)
	s.placement.Skip(&t.placing)
}

// runningWhere returns the selected running tasks, the newest first. A chore that ends tasks must
// end these at once, because mustHold cannot stop a task that a worker already has.
func (s *State) runningWhere(selects func(*TaskRecord) bool) (list []*TaskRecord) {
	for _, w := range s.workers.list {
		for _, t := range w.tasks {
			if selects(t) && s.tasks.byID[t.ID] == t { // a second attempt is a copy
				list = append(list, t)
			}
		}
	}
	slices.SortFunc(list, func(a, b *TaskRecord) int { return cmp.Compare(b.Order, a.Order) })
	return list
}

// The end of one cell can release 100,000 patches that wait behind it. takesTurn reports whether
// the current entry can still handle a task that is first in its line and needs no worker to leave
// it. Otherwise the task stays first, and the next entry asks again.
func (s *State) takesTurn(t *TaskRecord) bool {
	isNew := t.Order > s.entry.order // the size of the entry limits their number, but not their bytes
	mayGo := (isNew || s.mayDo(turning)) && !s.pause.holdsTurn(t, isNew)
	if !mayGo || !s.mayDo(t.Kind.chore()) || s.mustHold(t) {
		s.pending.turns = append(s.pending.turns, t)
		return false
	}
	if !isNew {
		s.entry.spend(turning, t)
	}
	return true
}

// offerTurns begins an entry with the tasks that takesTurn has put off. It sorts them by their
// Order, because a replica that has just loaded its state knows no other order.
func (s *State) offerTurns() {
	list := s.pending.turns
	s.pending.turns = nil
	slices.SortFunc(list, func(a, b *TaskRecord) int { return cmp.Compare(a.Order, b.Order) })
	for _, t := range slices.Compact(list) {
		switch {
		case t.State != Queued:
		case len(t.places) > 0 || t.Kind == Commit:
			s.enqueueIfFirst(t)
		case s.Head(t.Home()) == t:
			s.enqueueNamespace(s.namespaces.get(t.Namespace))
		}
	}
}

// Load can find tasks that are first in their line and need no worker. loadTurns queues them, and
// the next log entry carries them out.
func (s *State) loadTurns() {
	if s.Level < portions {
		return
	}
	for _, n := range s.workerless {
		s.pending.turns = append(s.pending.turns, n.tasks[0])
	}
	s.pending.turns = append(s.pending.turns, s.commits...)
	s.workerless, s.commits = nil, nil
}
