package workers

import (
	"slices"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The placement knows nothing about failures. It only knows the marks that a worker has, and the
// rules with which a task avoids marks. Health derives both from the track records. Each mark
// belongs to one work:
//
//	failed       a task has failed on the worker, and has not turned out to be bad
//	pending      such a task has not ended, so the cause is still open
//	suspect      many such tasks have failed there, or the worker was unfit for one
//	unfit        the worker could not start or store an attempt
//	quarantine   the worker is quarantined
//	cooldown     the worker cools down, or runs a probe
//
// All tasks of the work avoid the last two marks. The others matter only to a task that has failed
// before. If only workers with marks have a free slot for such a task, it is held: it waits for a
// better worker while there is one. Tasks are not held earlier, because each combination of avoided
// workers costs the placement a group.

// Marks returns the marks that a worker has because of its own track records, and because of all
// those of its machine. The caller must not change the second list.
func (h *Health) Marks(w *record.Worker) (own, ofMachine []placement.Mark) {
	for _, x := range h.tracks[w][quarantine] {
		f := &x.failures
		grades := [...]bool{
			record.FailedMark:     f.count > 0 && !f.excused,
			record.PendingMark:    f.pending > 0 && !f.excused,
			record.SuspectMark:    (f.count >= ManyFailures && !f.excused) || f.unfit,
			record.UnfitMark:      f.unfit,
			record.QuarantineMark: f.quarantined,
		}
		for grade, has := range grades {
			if has {
				own = append(own, x.work.Mark(uint64(grade)))
			}
		}
	}
	for _, x := range h.tracks[w][cooldown] {
		if x.streak.phase == cooling || x.streak.phase == probed {
			own = append(own, x.work.Mark(record.CooldownMark))
		}
	}
	return own, h.hostMarks[w.Host]
}

// mark updates the marks of a worker and of its machine.
func (h *Health) mark(w *record.Worker) {
	h.markMachine(w.Host)
	h.markWorker(w)
}

func (h *Health) markWorker(w *record.Worker) {
	own, ofMachine := h.Marks(w)
	if h.placement.SetMarks(&w.Place, slices.Concat(ofMachine, own)) {
		h.marksChanged = true
	}
}

// ApplyMarks makes the placement follow the changes of marks. It reports whether the result of
// Avoided may have changed for any live task, which the caller must then pass to the placement.
func (h *Health) ApplyMarks() (rulesChanged bool) {
	if !h.marksChanged && !h.worksChanged {
		return false
	}
	h.placement.UpdateServed() // no transaction gains or loses its last worker by that
	rulesChanged = h.worksChanged
	h.marksChanged, h.worksChanged = false, false
	return rulesChanged
}

// MaxAvoidingSets limits the combinations of rules that the placement has at the same time. Beyond
// half of it, a held task avoids only the marks of its work, as all tasks of that work can do with
// the same rules.
const MaxAvoidingSets = 128

// Hold makes a task that has failed before wait for a better worker than w. It reports whether
// there is one. The task must not be a candidate.
func (h *Health) Hold(t *record.Task, w *placement.Worker) bool {
	x := t.FailedAttempts()
	if len(x.List) == 0 || x.Hold != record.NotHeld || h.placement.AvoidingSets() >= MaxAvoidingSets {
		return false
	}
	hold := record.HeldByTask
	if h.placement.AvoidingSets() >= MaxAvoidingSets/2 {
		hold = record.HeldByWork
	}
	rules := h.rules(t, hold)
	if !h.placement.WouldAvoid(&t.Placing, rules, w) {
		return false
	}
	x.Hold = hold
	h.placement.SetAvoided(&t.Placing, rules)
	return true
}

// Release ends the hold of a task that starts.
func (h *Health) Release(t *record.Task) {
	if x := t.FailedAttempts(); x.Hold != record.NotHeld {
		x.Hold = record.NotHeld
		h.placement.SetAvoided(&t.Placing, h.Avoided(t))
	}
}

// Avoided returns the rules with which a live task avoids workers.
func (h *Health) Avoided(t *record.Task) []placement.Avoid {
	return h.rules(t, t.FailedAttempts().Hold)
}

// rules returns the rules of a task for a hold, the most important first.
//
// A transaction without a worker would lose its place in its namespace queues. So it does not wait
// for a silent worker, and with a duration it avoids none, because the others may end too soon.
func (h *Health) rules(t *record.Task, hold record.Hold) (rules []placement.Avoid) {
	nothingToAvoid := hold == record.NotHeld && len(h.pausingWorks) == 0
	if nothingToAvoid || (t.IsTransaction() && t.Requirements().ForPlacement().Duration > 0) {
		return nil
	}
	work := t.Work()
	isPausing := h.indexOfPausing(work) >= 0
	// own adds a rule for each worker on which the task itself has failed, or which was unfit for
	// it. With HeldByWork it adds none.
	own := func(unfit bool, grade uint64) {
		first := len(rules)
		for _, f := range slices.Backward(t.FailedAttempts().List) {
			if hold == record.HeldByTask && f.Unfit == unfit {
				rules = append(rules, placement.Avoid{Worker: f.Worker, Mark: work.Mark(grade)})
			}
		}
		// The last failure comes first, so a task that has failed everywhere changes its worker.
		// The others are sorted, so that more tasks share a set.
		slices.SortFunc(rules[min(first+1, len(rules)):], func(a, b placement.Avoid) int { return strings.Compare(a.Worker, b.Worker) })
	}
	own(true, record.UnfitMark)
	if isPausing {
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.QuarantineMark)})
	}
	switch hosts := t.FailedAttempts().Hosts(); {
	case hold == record.NotHeld:
	case len(hosts) == 0:
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.SuspectMark)}, placement.Avoid{Mark: work.Mark(record.PendingMark)})
		own(false, record.FailedMark)
	default: // a further worker of a broken machine has no failures yet, so the task's own come first
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.SuspectMark)})
		own(false, record.FailedMark)
		for _, host := range hosts {
			if hold == record.HeldByTask {
				rules = append(rules, placement.Avoid{Mark: work.HostMark(host)})
			}
		}
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.PendingMark)}, placement.Avoid{Mark: work.Mark(record.NearMark)})
	}
	if isPausing { // last, because a cooldown has the least evidence
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.CooldownMark)})
	}
	for i := range rules {
		// The placement ignores an impatient rule while it leaves only silent workers.
		rules[i].Impatient = t.IsTransaction()
	}
	return rules
}

// Several workers can run on one machine, as the nodes of a local farm do. They share its libraries
// and file servers. From the level SickMachines on, the track records of a worker therefore count
// against the other workers with the same host:
//
//   - A retry avoids the machines on which its task has failed, and then the machines on which
//     other tasks have.
//   - Beside a worker that is quarantined, one confirmed failure quarantines a worker.
//   - Beside a worker with a long streak, the first failure of a worker without results is a long
//     streak.
//
// A worker can also be broken alone, for example by its GPU. So its neighbours keep getting new
// tasks until they have failed themselves.

// HostOf returns the host that shares the blame for the failures of a worker, or 0.
func (h *Health) HostOf(w *record.Worker) uint64 {
	if *h.level < since.SickMachines {
		return 0
	}
	return w.Host
}

// SetHost moves a worker to a host.
func (h *Health) SetHost(w *record.Worker, host uint64) {
	before := w.Host
	w.Host = host
	h.markMachine(before)
	h.mark(w)
}

// MarkMachines gives the workers the marks of their machines, after the feature level has risen.
func (h *Health) MarkMachines() {
	for _, w := range h.workers.all {
		h.markMachine(w.Host)
	}
}

// hasNeighbour reports whether a trigger has a track record that matches for the same work on
// another worker of the same machine.
func (h *Health) hasNeighbour(x *trackRecord, by trigger, matches func(*trackRecord) bool) bool {
	return h.HostOf(x.worker) != 0 && slices.ContainsFunc(h.workers.all, func(w *record.Worker) bool {
		if w == x.worker || !w.SharesHost(x.worker) {
			return false
		}
		o := h.find(w, x.work, by)
		return o != nil && matches(o)
	})
}

// markMachine gives all workers of a host the marks that follow from the failures of any of them.
func (h *Health) markMachine(host uint64) {
	if host == 0 || *h.level < since.SickMachines {
		return
	}
	var marks []placement.Mark
	for _, w := range h.workers.all {
		if w.Host != host {
			continue
		}
		for _, x := range h.tracks[w][quarantine] {
			if x.failures.count > 0 && !x.failures.excused {
				marks = append(marks, x.work.HostMark(host))
			}
			if x.failures.pending > 0 && !x.failures.excused {
				// NearMark means that some worker of the machine has the mark "pending".
				marks = append(marks, x.work.Mark(record.NearMark))
			}
		}
	}
	slices.Sort(marks)
	marks = slices.Compact(marks)
	if slices.Equal(marks, h.hostMarks[host]) {
		return
	}
	h.hostMarks[host] = marks
	if len(marks) == 0 {
		delete(h.hostMarks, host)
	}
	for _, w := range h.workers.all {
		if w.Host == host {
			h.markWorker(w)
		}
	}
}
