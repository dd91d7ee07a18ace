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

// A loop can fill the disks with files of which its user has long had a copy. So from the level
// YieldingFiles on, a client reports the bundles that it has written (ReceiveFiles). A bundle has
// the files that one task of the loop has created. The state does not know the disks. When they are
// full, the leader asks for some bytes (FreeFiles), and the oldest received bundles of all loops
// are removed. A bundle that nobody has received stays. Only a client whose token may change the
// loop counts as having received its files.
//
// A client writes the bundles in their order, so two numbers suffice. For example, in a loop
// history with gaveWay 3 and received 7, the bundles 0 to 2 are gone, 3 to 6 can go, and the others
// stay. A client that asks for the bundles from 0 on learns that its folder will be incomplete.
//
// The parts of a loop's last round hold their files too, so these bundles free nothing by
// themselves. Such a part goes with its bundle, but only while the farm refuses work. A part with a
// value or with standard output stays even then: ReceiveFiles says nothing about these, and a
// repeated command prints them.

const (
	// freedBundles is the number of bundles that one log entry removes.
	freedBundles = 256
	// LastPartsTime is the time after the end of a loop in which its client reads the last parts.
	LastPartsTime = 10 * record.Second
)

// yieldingBundle is the oldest bundle of a loop history, if it can be removed.
type yieldingBundle struct {
	*record.LoopHistoryBundle
	loopHistory *loops.History
	part        *record.Task // it holds the same files, and must go too; can be nil
}

// FreeFiles removes the oldest bundles that clients have received, until it has freed the requested
// bytes. isFull is as for CanFreeFiles.
func (r *Store) FreeFiles(c *record.FreeFiles, isFull bool, at record.Moment) record.Result {
	if at.Level < since.YieldingFiles {
		return record.Refuse(record.Invalid, "files give way only from feature level %d on", since.YieldingFiles)
	}
	list := r.yieldingBundles(isFull, at)
	var freed uint64
	for count := 0; count < freedBundles && freed < c.Bytes && len(list) > 0; count++ {
		oldest := 0
		for i := range list {
			if list[i].Created < list[oldest].Created {
				oldest = i
			}
		}
		b := list[oldest]
		r.removeBundle(b, at)
		freed += b.Files.Size
		if next, yields := r.oldestYielding(b.loopHistory, isFull, at); yields {
			list[oldest] = next
		} else {
			list = slices.Delete(list, oldest, oldest+1)
		}
	}
	return record.Result{Code: record.OK}
}

// CanFreeFiles reports whether FreeFiles would remove files. isFull means that the farm refuses
// work because its disks are full.
func (r *Store) CanFreeFiles(isFull bool, at record.Moment) bool {
	return len(r.yieldingBundles(isFull, at)) > 0
}

// yieldingBundles returns the oldest bundle of each loop history, if it can be removed.
func (r *Store) yieldingBundles(isFull bool, at record.Moment) (list []yieldingBundle) {
	if at.Level < since.YieldingFiles || at.Paused {
		return nil
	}
	for _, j := range r.steps.Histories.All() {
		if b, yields := r.oldestYielding(j, isFull, at); yields {
			list = append(list, b)
		}
	}
	return list
}

// oldestYielding returns the oldest bundle of a loop history, and whether it can be removed.
func (r *Store) oldestYielding(j *loops.History, isFull bool, at record.Moment) (b yieldingBundle, yields bool) {
	b = yieldingBundle{LoopHistoryBundle: j.OldestReceived(), loopHistory: j}
	if b.LoopHistoryBundle == nil {
		return b, false
	}
	// Only the history holds these files.
	if j.Files.References(blobs.ValueID(&b.Files)) == 1 {
		return b, true
	}
	x := r.steps.Find(j.Loop)
	if x == nil || x.Serial != j.Serial { // the farm has forgotten the loop
		return b, true
	}
	b.part = r.partWithFiles(x, b.Round, slices.Index(x.Group, b.Namespace))
	if b.part == nil {
		return b, true
	}
	isAtRest := x.Undone || x.HasSucceeded() || x.IsStopped()
	mayLoseParts := isFull && isAtRest && x.Active+LastPartsTime <= at.Now
	if !mayLoseParts || b.part.HasValueOrOutput() {
		return b, false
	}
	return b, !r.Needed(b.part.ID, at)
}

// partWithFiles returns the part of a loop's round if it has succeeded and holds files, or nil.
func (r *Store) partWithFiles(x *loops.Step, round uint64, position int) *record.Task {
	t := r.task(x.PartID(round, position))
	if !t.IsPart() || t.State != record.Succeeded || t.OutputFiles() == nil {
		return nil
	}
	return t
}

func (r *Store) removeBundle(b yieldingBundle, at record.Moment) {
	b.loopHistory.GiveWay(b.LoopHistoryBundle)
	if b.part != nil {
		r.ForgetFinished(b.part, at)
	}
}

// ForgetPartsWithFiles removes a portion of the parts that would keep the last files of a removed
// loop. It reports whether it has finished.
func (r *Store) ForgetPartsWithFiles(x *loops.Step, entry *record.WorkBudgetUse, workBudget uint64, at record.Moment) bool {
	if at.Level < since.YieldingFiles {
		return true
	}
	for position := range x.Group {
		// These are the last complete round, and the one that may have begun after it.
		for _, round := range []uint64{x.Done, x.Done + 1} {
			t := r.partWithFiles(x, round, position)
			if t == nil || r.Needed(t.ID, at) {
				continue
			}
			if entry.Spent[record.Stepping] >= workBudget {
				return false
			}
			entry.Spend(record.Stepping, t)
			r.ForgetFinished(t, at)
		}
	}
	return true
}

// ForgetPart removes the finished part of a round, unless something still needs it.
func (r *Store) ForgetPart(x *loops.Step, round uint64, position int, at record.Moment) {
	t := r.task(x.PartID(round, position))
	if t != nil && !t.StallsLoop() && !r.Needed(t.ID, at) {
		r.ForgetFinished(t, at)
	}
}

// ForgetSpoilt removes a failed task whose store interval is lost, so that its loop repeats the
// round.
func (r *Store) ForgetSpoilt(t *record.Task, at record.Moment) {
	if at.Level >= since.DefaultStoreIntervals {
		r.steps.StepOf(t).ForgetFailedRound()
	}
	r.steps.UncountFailure(t, at.Now)
	r.ForgetFinished(t, at)
}

// A script that starts again skips its setup, because the tasks with those IDs exist. But a task
// stays for a week, and a loop for months. On the ninth day the setup would reset the variables of
// a loop that then continues.
//
// So from the level RestartedScripts on, a named task of a client moves to setupClass instead of
// expiring, if a later loop has left its marker in that namespace. It must not outlast that loop
// either: the script would skip the setup, and run all rounds again on their own results. For the
// same reason, a loop with a generated ID keeps no setup: its script begins a new loop each time.

// keepsSetup returns the time until which a due entry stays in setupClass, or 0. It is
// then due again, because its loop can have continued or ended meanwhile.
func (r *Store) keepsSetup(l *listEntry, at record.Moment) (until int64) {
	if at.Level < since.RestartedScripts || !r.steps.HasMarkers() || !l.mayBeSetup() {
		return 0
	}
	t := r.task(l.id)
	if !isSetup(t) || r.classes.total(setupClass).exceeds(r.Limits.Class) {
		return 0
	}
	for _, m := range r.steps.MarkersIn(t.Namespace) {
		// Opened is Counters.Order at the newest command of the loop, so the task has come before
		// it.
		if m.Opened > t.Order && !group.IsGenerated(m.ID) {
			until = max(until, min(r.steps.ExpiryOf(m.ID), at.Now+record.Retention))
		}
	}
	if until <= at.Now {
		return 0
	}
	return until
}

// mayBeSetup rules out most tasks without reading them. No script submits a generated ID again.
func (l *listEntry) mayBeSetup() bool {
	isClientsID := !strings.Contains(l.id, "/") && !group.IsGenerated(l.id)
	return l.isTask() && !l.isResult() && isClientsID
}

// isSetup reports whether a finished task must stay, so that its script does not run it again. That
// includes a set that has failed as outdated: a repeated request needs it to find the later try
// that has succeeded. A task with a short --keep is no setup, because its user wants it to expire.
func isSetup(t *record.Task) bool {
	hasRun := t.State == record.Succeeded || t.Outdated()
	isOfClient := t.Source() == source.Client || t.Source() == source.Call
	keep := t.Timing().Keep
	hasShortKeep := keep != 0 && keep < record.Retention
	return hasRun && isOfClient && t.Namespace != "" && !hasShortKeep
}
