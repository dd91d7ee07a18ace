package scheduler

import "slices"

// One event can concern all live tasks: a common deadline, a cancelled job, a corrected calendar. A node must store all changes
// of a log entry together, and has no memory for a second copy of its tasks. So from the level portions on, an entry does only
// one portion of each chore. NextDeadline asks for further entries, and Advance continues.
//
// The rest of each chore follows from the records, so a replica that loads its state in between continues like the others.
// Meanwhile mustHold keeps each task from starting whose fate depends on that rest.
//
// Changes of running tasks need no portions, because worker_ahead.go limits their number.

// chore is a kind of change that one event can cause in any number of tasks. Each has its own portion, so none starves.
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
	stepping                // cells and messages of steps, see steps.go
	chores
)

// A portion is measured like the account of memory.
const (
	maxPortion  = 4 << 20
	portionPart = 64 // divides the limit of the account to give the portion of smaller nodes
)

// portionUse is the work of the current log entry.
type portionUse struct {
	spent [chores]uint64
	order uint64 // counters.Order before the entry
}

// portion returns the bytes of tasks that an entry changes in one chore.
func (s *State) portion() uint64 {
	if s.memory.limit.Bytes == 0 {
		return maxPortion
	}
	return min(s.memory.limit.Bytes/portionPart+1, maxPortion)
}

// mayDo reports whether the current entry can go on with a chore.
func (s *State) mayDo(c chore) bool { return s.Level < portions || s.entry.spent[c] < s.portion() }

// spend counts a task for the portion of a chore.
func (s *State) spend(c chore, t *TaskRecord) { s.entry.spent[c] += uint64(t.footprint()) }

// mustHold reports whether a task must not start, because an unfinished chore will end it, or will wake tasks that are ahead of it.
func (s *State) mustHold(t *TaskRecord) bool {
	if s.Level < portions {
		return false
	}
	isDoomed := t.Cancelling || s.isOverdue(t) || s.awaitsSweep(t) || s.cancellationOf(t) != nil
	return isDoomed || s.steps.isEnding(t) || s.rest.wakesIn(t)
}

// endEarlyCancellations ends the cancelled tasks that wait again since a level below revokedCancellations. mustHold would keep
// them for ever, and with them their queues.
func (s *State) endEarlyCancellations() {
	if s.Level >= portions {
		waiting := s.live.where(func(t *TaskRecord) bool { return t.Cancelling && t.State == Queued })
		s.cancelled = append(s.cancelled, waiting...)
	}
}

// putsOffAvoiding reports whether a later entry must decide if a candidate waits for a better worker.
func (s *State) putsOffAvoiding(t *TaskRecord) bool {
	if s.mayDo(avoiding) {
		return false
	}
	x := t.setbacks()
	return len(x.list) > 0 && x.hold == notHeld
}

// skip passes over a task that the placement has chosen, and over those that wait behind it, until the end of assignCandidates.
func (s *State) skip(t *TaskRecord) {
	s.addCandidate(t)
	s.placement.Skip(&t.placing)
}

// runningWhere returns the running tasks that it selects, the newest first. A chore that ends tasks must not leave these for
// later, because their workers could start them.
func (s *State) runningWhere(selects func(*TaskRecord) bool) (list []*TaskRecord) {
	for _, w := range s.workers.list {
		for _, t := range w.tasks {
			if selects(t) && s.tasks[t.ID] == t { // a second attempt is a copy
				list = append(list, t)
			}
		}
	}
	slices.SortFunc(list, func(a, b *TaskRecord) int { return compare(b.Order, a.Order) })
	return list
}

// takesTurn reports whether the first task of a line can leave it without a worker now. If not, the next entry asks again.
func (s *State) takesTurn(t *TaskRecord) bool {
	isNew := t.Order > s.entry.order // the size of the entry limits these
	mayGo := isNew || s.mayDo(turning)
	if !mayGo || s.mustHold(t) {
		s.rest.turns = append(s.rest.turns, t)
		return false
	}
	if !isNew {
		s.spend(turning, t)
	}
	return true
}

// offerTurns begins an entry with the tasks that could not take their turn. It sorts them as Load does.
func (s *State) offerTurns() {
	list := s.rest.turns
	s.rest.turns = nil
	slices.SortFunc(list, func(a, b *TaskRecord) int { return compare(a.Order, b.Order) })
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

// loadTurns leaves the tasks without a worker whose turn Load has found to the next entry.
func (s *State) loadTurns() {
	if s.Level < portions {
		return
	}
	for _, n := range s.workerless {
		s.rest.turns = append(s.rest.turns, n.tasks[0])
	}
	s.rest.turns = append(s.rest.turns, s.commits...)
	s.workerless, s.commits = nil, nil
}
