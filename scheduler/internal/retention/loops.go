package retention

import (
	"slices"
	"strings"

	"farm/internal/work/group"
	"farm/internal/work/source"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file has the three ways in which loops change the retention of finished tasks: their files
// make room on full disks, their old parts go early, and the tasks that have prepared them stay
// longer.
//
// A loop can fill the disks with files of which its user has long had a copy. The history of the
// loop keeps them as bundles, each with the files that one task has created. So from the level
// YieldingFiles on, a client reports the bundles that it has written to its own disk
// (ReceiveFiles). The state does not know the disks of the nodes. When they are full, the leader
// asks for some bytes (FreeFiles), and the oldest received bundles of all loops are removed. A
// bundle that nobody has received stays. Only a client whose token may change the loop counts as
// having received its files.
//
// The parts of a loop's last round hold their files too, so the removal of these bundles frees
// nothing by itself. Such a part goes with its bundle, but only while the farm refuses work. A part
// with a value or with standard output stays even then: ReceiveFiles says nothing about these, and
// a repeated command prints them.

const (
	// maxFreedBundles is the number of bundles that one log entry removes.
	maxFreedBundles = 256
	// LastPartsTime is the time after the end of a loop in which its client reads the last parts.
	LastPartsTime = 10 * record.Second
)

// removableBundle is the oldest bundle of a loop's history, which a client has received.
type removableBundle struct {
	*record.LoopHistoryBundle
	loopHistory *loops.History
	part        *record.Task // it holds the same files, and must go too; can be nil
}

// FreeFiles removes files of the cache, and then the oldest bundles that clients have received, until it
// has freed the requested bytes. isFull means that the farm refuses work because its disks are full.
func (r *Store) FreeFiles(cmd *record.FreeFiles, isFull bool, at record.Moment) record.Result {
	if at.Level < since.YieldingFiles {
		return record.Refuse(record.Invalid, "files give way only from feature level %d on", since.YieldingFiles)
	}
	lacking := r.freeDisk(cmd.Bytes, at)
	bundles := r.removableBundles(isFull, at)
	var freedBytes uint64
	for count := 0; count < maxFreedBundles && freedBytes < lacking && len(bundles) > 0; count++ {
		oldest := 0
		for i := range bundles {
			if bundles[i].Created < bundles[oldest].Created {
				oldest = i
			}
		}
		bundle := bundles[oldest]
		r.removeBundle(bundle, at)
		freedBytes += bundle.Files.Size
		// The next bundle of the same loop takes its place.
		if next, ok := r.oldestRemovableBundle(bundle.loopHistory, isFull, at); ok {
			bundles[oldest] = next
		} else {
			bundles = slices.Delete(bundles, oldest, oldest+1)
		}
	}
	return record.Result{Code: record.OK}
}

// CanFreeFiles reports whether FreeFiles would remove files.
func (r *Store) CanFreeFiles(isFull bool, at record.Moment) bool {
	return r.hasCache() || len(r.removableBundles(isFull, at)) > 0
}

// removableBundles returns the oldest bundle of each loop history, if it can be removed.
func (r *Store) removableBundles(isFull bool, at record.Moment) (bundles []removableBundle) {
	if at.Level < since.YieldingFiles || at.Paused {
		return nil
	}
	for _, history := range r.steps.Histories.All() {
		if bundle, ok := r.oldestRemovableBundle(history, isFull, at); ok {
			bundles = append(bundles, bundle)
		}
	}
	return bundles
}

// oldestRemovableBundle returns the oldest bundle of a loop history, and whether it can be removed.
func (r *Store) oldestRemovableBundle(history *loops.History, isFull bool, at record.Moment) (bundle removableBundle, ok bool) {
	bundle = removableBundle{LoopHistoryBundle: history.OldestReceived(), loopHistory: history}
	if bundle.LoopHistoryBundle == nil {
		return bundle, false
	}
	if history.Files.References(blobs.ValueID(&bundle.Files)) == 1 { // only the history holds these files
		return bundle, true
	}
	loop := r.steps.Find(history.Loop)
	if loop == nil || loop.Serial != history.Serial { // the farm has forgotten the loop
		return bundle, true
	}
	bundle.part = r.partWithFiles(loop, bundle.Round, slices.Index(loop.Group, bundle.Namespace))
	if bundle.part == nil {
		return bundle, true
	}
	// The part would have to go too, and the client must have had the time to read it.
	isAtRest := loop.Undone || loop.HasSucceeded() || loop.IsStopped()
	mayLoseParts := isFull && isAtRest && loop.Active+LastPartsTime <= at.Now
	return bundle, mayLoseParts && !bundle.part.HasValueOrOutput() && !r.Needed(bundle.part.ID, at)
}

// partWithFiles returns the part of a loop's round if it has succeeded and holds files, or nil.
func (r *Store) partWithFiles(loop *loops.Step, round uint64, position int) *record.Task {
	task := r.task(loop.PartID(round, position))
	if !task.IsPart() || task.State != record.Succeeded || task.OutputFiles() == nil {
		return nil
	}
	return task
}

func (r *Store) removeBundle(bundle removableBundle, at record.Moment) {
	bundle.loopHistory.EvictBundle(bundle.LoopHistoryBundle)
	if bundle.part != nil {
		r.ForgetFinished(bundle.part, at)
	}
}

// ---- parts that go early ----

// ForgetPartsWithFiles removes a portion of the parts that would keep the last files of a removed
// loop. It stops when the log entry has used its work budget, and reports whether it has finished.
func (r *Store) ForgetPartsWithFiles(loop *loops.Step, used *record.WorkBudgetUse, workBudget uint64, at record.Moment) bool {
	if at.Level < since.YieldingFiles {
		return true
	}
	for position := range loop.Group {
		// These are the last complete round, and the one that may have begun after it.
		for _, round := range []uint64{loop.Done, loop.Done + 1} {
			part := r.partWithFiles(loop, round, position)
			if part == nil || r.Needed(part.ID, at) {
				continue
			}
			if used.Spent[record.Stepping] >= workBudget {
				return false
			}
			used.Spend(record.Stepping, part)
			r.ForgetFinished(part, at)
		}
	}
	return true
}

// ForgetPart removes the finished part of a round, unless something still needs it.
func (r *Store) ForgetPart(loop *loops.Step, round uint64, position int, at record.Moment) {
	task := r.task(loop.PartID(round, position))
	if task != nil && !task.StallsLoop() && !r.Needed(task.ID, at) {
		r.ForgetFinished(task, at)
	}
}

// ForgetSpoilt removes a failed task whose store interval is lost, so that its loop repeats the
// round.
func (r *Store) ForgetSpoilt(task *record.Task, at record.Moment) {
	if at.Level >= since.DefaultStoreIntervals {
		r.steps.StepOf(task).ForgetFailedRound()
	}
	r.steps.UncountFailure(task, at.Now)
	r.ForgetFinished(task, at)
}

// ---- setups that stay longer ----

// The setup of a loop consists of the tasks that have prepared its variables. A script that starts
// again skips its setup, because the tasks with those IDs exist. But a task stays for a week, and a
// loop for months. On the ninth day the setup would reset the variables of a loop that then
// continues.
//
// So from the level RestartedScripts on, a named task of a client moves to setupClass instead of
// expiring, if a later loop has left its marker in that namespace. The task must not outlast that
// loop either: the script would skip the setup, and run all rounds again on their own results. For
// the same reason, a loop with a generated ID keeps no setup: its script begins a new loop each
// time.

// setupKeptUntil returns the time until which a due entry stays in setupClass, or 0. It is
// then due again, because its loop can have continued or ended meanwhile.
func (r *Store) setupKeptUntil(entry *listEntry, at record.Moment) (until int64) {
	if at.Level < since.RestartedScripts || !r.steps.HasMarkers() || !entry.mayBeSetup() {
		return 0
	}
	task := r.task(entry.id)
	if !isSetup(task) || r.classes.total(setupClass).exceeds(r.Limits.Class) {
		return 0
	}
	for _, marker := range r.steps.MarkersIn(task.Namespace) {
		// Opened is Counters.Order at the newest command of the loop.
		isLaterLoop := marker.Opened > task.Order
		if isLaterLoop && !group.IsGenerated(marker.ID) {
			until = max(until, min(r.steps.ExpiryOf(marker.ID), at.Now+record.Retention))
		}
	}
	if until <= at.Now {
		return 0
	}
	return until
}

// mayBeSetup rules out most tasks without reading them. No script submits the ID of a subtask,
// which has a slash, or a generated ID again.
func (e *listEntry) mayBeSetup() bool {
	isClientsID := !strings.Contains(e.id, "/") && !group.IsGenerated(e.id)
	return e.isTask() && !e.isResult() && isClientsID
}

// isSetup reports whether a finished task can be part of a setup, which its script must not run
// again. That includes the set of a variable that has failed as outdated: a repeated request needs
// that task to find the later try that has succeeded. A task with a short --keep is no setup,
// because its user wants it to expire.
func isSetup(task *record.Task) bool {
	hasRun := task.State == record.Succeeded || task.Outdated()
	isOfClient := task.Source() == source.Client || task.Source() == source.Call
	keep := task.Timing().Keep
	hasShortKeep := keep != 0 && keep < record.Retention
	return hasRun && isOfClient && task.Namespace != "" && !hasShortKeep
}
