package workers

import (
	"slices"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// The placement knows nothing about failures. It only knows the marks that a worker has, and the
// rules with which a task avoids marks. Health derives both from the track records. Each mark
// belongs to one work, which is a set of similar tasks, such as those of one job:
//
//	failed       a task has failed on the worker, and has not turned out to be bad
//	pending      such a task has not ended, so the cause is still open
//	suspect      many such tasks have failed there, or the worker was unfit for one
//	unfit        the worker could not start or store an attempt
//	quarantine   the worker is quarantined
//	cooldown     the worker cools down, or runs a probe
//	near         a worker of the same machine has the mark pending (see machine.go)
//
// All tasks of the work avoid the marks quarantine and cooldown. The others matter only to a task
// that has failed before. If only workers with marks have a free slot for such a task, it is held:
// it waits for a better worker while there is one. Tasks are not held earlier, because each
// combination of avoided workers costs the placement a group.

// Marks returns the marks that a worker has because of its own track records, and because of all
// those of its machine. The caller must not change the second list.
func (h *Health) Marks(worker *record.Worker) (own, ofMachine []placement.Mark) {
	for _, track := range h.tracks[worker][quarantine] {
		f := &track.failures
		hasGrade := [...]bool{
			record.FailedMark:     f.count > 0 && !f.excused,
			record.PendingMark:    f.pending > 0 && !f.excused,
			record.SuspectMark:    (f.count >= ManyFailures && !f.excused) || f.unfit,
			record.UnfitMark:      f.unfit,
			record.QuarantineMark: f.quarantined,
		}
		for grade, applies := range hasGrade {
			if applies {
				own = append(own, track.work.Mark(uint64(grade)))
			}
		}
	}
	for _, track := range h.tracks[worker][cooldown] {
		if track.streak.phase == cooling || track.streak.phase == probing {
			own = append(own, track.work.Mark(record.CooldownMark))
		}
	}
	return own, h.hostMarks[worker.Host]
}

// updateMarks updates the marks of a worker and of its machine.
func (h *Health) updateMarks(worker *record.Worker) {
	h.markMachine(worker.Host)
	h.markWorker(worker)
}

// markWorker passes the present marks of a worker to the placement.
func (h *Health) markWorker(worker *record.Worker) {
	own, ofMachine := h.Marks(worker)
	if h.placement.SetMarks(&worker.Place, slices.Concat(ofMachine, own)) {
		h.marksChanged = true
	}
}

// ApplyMarks makes the placement follow the changes of marks. It reports whether the result of
// Avoided may have changed for any live task, which the caller must then pass to the placement.
func (h *Health) ApplyMarks() (rulesChanged bool) {
	if !h.marksChanged && !h.worksChanged {
		return false
	}
	// The result does not matter here: the placement ignores a mark that all suitable workers have,
	// so a mark never leaves a task, such as a transaction, without a worker.
	h.placement.UpdateServed()
	rulesChanged = h.worksChanged
	h.marksChanged, h.worksChanged = false, false
	return rulesChanged
}

// MaxAvoidingSets limits the combinations of rules that the placement has at the same time. Beyond
// half of it, a held task avoids only the marks of its work, as all tasks of that work can do with
// the same rules.
const MaxAvoidingSets = 128

// Hold makes a task that has failed before wait for a better worker than the one that the placement
// has chosen. It reports whether there is such a worker, so that the task is now held. The task
// must not be a candidate.
func (h *Health) Hold(task *record.Task, chosen *placement.Worker) bool {
	failed := task.FailedAttempts()
	if len(failed.List) == 0 || failed.Hold != record.NotHeld || h.placement.AvoidingSets() >= MaxAvoidingSets {
		return false
	}
	hold := record.HeldByTask
	if h.placement.AvoidingSets() >= MaxAvoidingSets/2 {
		hold = record.HeldByWork
	}
	rules := h.avoidRules(task, hold)
	if !h.placement.WouldAvoid(&task.Placing, rules, chosen) {
		return false
	}
	failed.Hold = hold
	h.placement.SetAvoided(&task.Placing, rules)
	return true
}

// Release ends the hold of a task that starts.
func (h *Health) Release(task *record.Task) {
	if failed := task.FailedAttempts(); failed.Hold != record.NotHeld {
		failed.Hold = record.NotHeld
		h.placement.SetAvoided(&task.Placing, h.Avoided(task))
	}
}

// Avoided returns the rules with which a live task avoids workers.
func (h *Health) Avoided(task *record.Task) []placement.Avoid {
	return h.avoidRules(task, task.FailedAttempts().Hold)
}

// avoidRules returns the rules with which a task avoids workers under a hold, the most important
// first.
//
// A transaction without a worker would lose its place in its namespace queues. So it does not wait
// for a silent worker. If it states a duration, it avoids no worker at all, because the others may
// end too soon.
func (h *Health) avoidRules(task *record.Task, hold record.Hold) (rules []placement.Avoid) {
	if hold == record.NotHeld && len(h.pausingWorks) == 0 {
		return nil
	}
	if task.IsTransaction() && task.Requirements().ForPlacement().Duration > 0 {
		return nil
	}
	work := task.Work()
	// A work is pausing while a worker is quarantined or cools down for it, and for a while after.
	isPausing := h.indexOfPausing(work) >= 0
	if hold == record.HeldByTask {
		rules = appendOwnRules(rules, task, work, record.UnfitMark)
	}
	if isPausing {
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.QuarantineMark)})
	}
	if hold != record.NotHeld {
		rules = appendFailureRules(rules, task, work, hold)
	}
	if isPausing { // last, because a cooldown has the least evidence
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.CooldownMark)})
	}
	for i := range rules {
		// The placement ignores an impatient rule while it leaves only silent workers.
		rules[i].Impatient = task.IsTransaction()
	}
	return rules
}

// appendFailureRules appends the rules with which a held task avoids the workers and machines on
// which tasks of its work have failed.
func appendFailureRules(rules []placement.Avoid, task *record.Task, work record.WorkID, hold record.Hold) []placement.Avoid {
	rules = append(rules, placement.Avoid{Mark: work.Mark(record.SuspectMark)})
	failedHosts := task.FailedAttempts().Hosts()
	if len(failedHosts) == 0 { // the machines are unknown
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.PendingMark)})
		if hold == record.HeldByTask {
			rules = appendOwnRules(rules, task, work, record.FailedMark)
		}
		return rules
	}
	// A further worker of a broken machine has no failures yet. So the workers and machines on
	// which the task itself has failed matter more than the failures of other tasks.
	if hold == record.HeldByTask {
		rules = appendOwnRules(rules, task, work, record.FailedMark)
		for _, host := range failedHosts {
			rules = append(rules, placement.Avoid{Mark: work.HostMark(host)})
		}
	}
	return append(rules, placement.Avoid{Mark: work.Mark(record.PendingMark)}, placement.Avoid{Mark: work.Mark(record.NearMark)})
}

// appendOwnRules appends a rule for each worker on which the task itself has failed if the grade is
// FailedMark, and for each worker that was unfit for it if the grade is UnfitMark.
func appendOwnRules(rules []placement.Avoid, task *record.Task, work record.WorkID, grade uint64) []placement.Avoid {
	first := len(rules)
	wantsUnfit := grade == record.UnfitMark
	for _, attempt := range slices.Backward(task.FailedAttempts().List) {
		if attempt.Unfit == wantsUnfit {
			rules = append(rules, placement.Avoid{Worker: attempt.Worker, Mark: work.Mark(grade)})
		}
	}
	// The last failure comes first, so a task that has failed everywhere changes its worker.
	// The others are sorted, so that more tasks share a set of rules.
	others := rules[min(first+1, len(rules)):]
	slices.SortFunc(others, func(a, b placement.Avoid) int { return strings.Compare(a.Worker, b.Worker) })
	return rules
}
