package scheduler

import "farm/scheduler/internal/placement"

// An attempt that a stopping worker has cut short shows that its task needs more time than the attempt had. From the level
// thriftyAllocations on, the task remembers that time, and prefers the workers that have more left.
//
// A task that an allocation has returned also insists on such a worker, because its wait causes a new allocation. The task may
// still finish in less time, if it keeps a restart file. So the need falls to the lifetime of each new allocation that is too short.

const (
	// neededBits is the precision of the needed time. Each different time costs the placement a requirement.
	neededBits = 5
	// freshTime is the longest time after its start in which a worker counts as new.
	freshTime = 30 * second
)

// recordNeededTime follows the return of a task whose attempt was counted as cut short.
func (t *TaskRecord) recordNeededTime(w *Worker, p *placement.Placement, at moment) {
	if at.level < thriftyAllocations {
		return
	}
	o := t.Options
	if o.cutShort.inVain == 0 { // it continues from a checkpoint
		o.needed, o.cutShort.insists = 0, false
	} else {
		o.needed = max(o.needed, secondsAbove(at.now-t.Began()))
		// A task in a line would hold up the others, and one with a high loss limit is meant to outlast its workers.
		inLine := t.Home() != "" || t.IsTransaction()
		o.cutShort.insists = w.isAllocation() && !inLine && !t.toleratesLosses()
	}
	t.updateRequirement(p)
}

// secondsAbove returns the first number of seconds with neededBits that exceeds a duration.
func secondsAbove(d int64) uint32 {
	seconds := uint32(min(max(d, 0), MaxAhead) / second)
	dropped := 0
	for seconds>>dropped >= 1<<neededBits {
		dropped++
	}
	return (seconds>>dropped + 1) << dropped
}

// neededUntil returns the log time until which a worker should live that starts the task, or 0.
func (t *TaskRecord) neededUntil(now int64) int64 {
	if needed := t.timing().needed; needed > 0 {
		return now + int64(needed)*second
	}
	return 0
}

// requirement returns what the task asks of its worker.
func (t *TaskRecord) requirement() placement.Requirement {
	r := t.Requirements().forPlacement()
	if o := t.timing(); o.cutShort.insists {
		r.Duration = max(r.Duration, int64(o.needed)*second)
	}
	return r
}

// offerWholeLifetime lets the waiting tasks that insist on more time take a new allocation, since no later one will have more.
func (s *State) offerWholeLifetime(w *Worker) {
	if s.Level < thriftyAllocations || w.Offer.Ends == 0 || !w.isAllocation() {
		return
	}
	left := w.Offer.Ends - s.Clock - placement.EndMargin
	offered := uint32(min(max((left-min(left/4, freshTime))/second, 1), MaxAhead/second))
	for _, e := range s.live.entries {
		t := e.task
		if t == nil || t.State != Queued {
			continue
		}
		if o := t.timing(); o.cutShort.insists && o.needed > offered && t.placing.Fits(&w.place) {
			o.needed = offered
			s.touch(t)
			t.updateRequirement(s.placement)
		}
	}
}
