package attempts

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
)

// In a store interval of a loop, reports have no items. The changes stay on the worker as a working
// copy, until a task that stores reports all of them. See "Working copies" in the package comment.
//
// A working copy is never undone. Each task names the number of tasks before it, and runs only if
// exactly so many have succeeded in the working copy. So one attempt at most succeeds for each
// number, and if the leader has counted n tasks, it has counted the same n as the worker. For
// example, a new stream voids the report of the fifth task. If the leader had accepted that report,
// the next task names five predecessors, and runs. Otherwise it names four, and the worker reports
// the working copy as lost.

// Process identifies a process of an executor. The tracker only compares it.
type Process any

// workingCopy describes the changes of a namespace in a store interval. It exists from the first
// success on. While it exists, the items can differ from every committed version.
type workingCopy struct {
	storeInterval   uint64
	tasks           uint64          // that have succeeded in it
	changed         map[string]bool // keys that it has put or deleted; true if the committed version has the key
	statefulProcess Process         // has changes that the items lack; can be nil
	hasRun          bool            // it has had another attempt than the one that opens a fast-path run
	mustEncode      bool            // a stateful process had to encode early, so no process keeps changes again
	storing         bool            // its stateful process has encoded for the store, which is yet to be reported
	stored          bool            // its changes are reported; only a later task shows that they are committed
	lostBecause     string          // the reason why it cannot continue, or empty
	lastUsed        time.Time       // end of its last attempt
}

// WorkingCopyRef refers to a working copy even after its end. The zero value refers to none.
type WorkingCopyRef struct{ workingCopy *workingCopy }

// WorkingCopy returns the present working copy of the namespace.
func (ns *CachedNamespace) WorkingCopy() WorkingCopyRef { return WorkingCopyRef{ns.workingCopy} }

// IsDropped reports whether the working copy is lost, or has left the worker before a later task
// has shown that its store is committed. Its rounds can then run again.
func (r WorkingCopyRef) IsDropped() bool {
	return r.workingCopy != nil && r.workingCopy.lostBecause != ""
}

// storeIntervalPlace is the place of an attempt in a store interval, as in api.StepPlace. It is
// zero outside.
type storeIntervalPlace struct {
	storeInterval        uint64 // number of the interval
	earlierTasks         uint64 // tasks that have succeeded in the working copy before the attempt
	stores               bool   // it runs no code, and reports the working copy
	survivesRemoval      bool   // the working copy goes on after a removal of its namespace
	opensRun, reportsRun uint64 // number of the fast-path run that the attempt opens or reports, or noRun
}

// noRun stands in place of the number of a fast-path run if there is no run.
const noRun = 0

func storeIntervalPlaceOf(assign *api.Assign) storeIntervalPlace {
	if assign.Step.GetStretch() == 0 || assign.Namespace == "" {
		return storeIntervalPlace{}
	}
	step := assign.Step
	return storeIntervalPlace{storeInterval: step.Stretch, earlierTasks: step.Draft, stores: step.Stores,
		survivesRemoval: step.FallsBack, opensRun: step.OpensSprint, reportsRun: step.ReportsSprint}
}

// InStoreInterval reports whether the changes of the attempt go into a working copy.
func (a *Attempt) InStoreInterval() bool { return a.storeInterval != 0 }

// Stores reports whether the attempt runs no code, and reports the changes of its working copy. An
// executor gets it only if the working copy has a stateful process, and then ends it with
// Tracker.Encoded.
func (a *Attempt) Stores() bool { return a.stores }

// MustCheckCode reports whether an executor must examine the attempt's code, and set NeedsStores,
// before it runs the attempt. Only the parts of a loop bring code into a store interval, so the
// check of the first part holds for the whole working copy.
func (a *Attempt) MustCheckCode() bool {
	// FallsBack means that the loop can fall back to ordinary rounds.
	if a.Namespace == nil || !a.Assign.GetStep().GetFallsBack() || a.Work.GetIsMessage() {
		return false
	}
	wc := a.Namespace.workingCopy
	return !a.InStoreInterval() || wc == nil || !wc.hasRun
}

// KeepsCheckpoints reports whether the loop of the attempt must run ordinary rounds if its code can
// save a checkpoint. A checkpoint does not outlast its store interval. That is acceptable only if
// the user has set the time between two stores.
func (a *Attempt) KeepsCheckpoints() bool { return a.Assign.GetStep().GetHasDefaultInterval() }

// needsOrdinaryRounds reports whether an attempt that ends has shown that its loop must store each
// round, and so cannot use store intervals. In a store interval, a checkpoint matters only if the
// attempt fails.
func (a *Attempt) needsOrdinaryRounds(ending api.Ending) bool {
	hasSaved := a.hasSentCheckpoint || a.localCheckpoint != nil
	if !a.InStoreInterval() {
		return a.NeedsStores || (hasSaved && a.KeepsCheckpoints())
	}
	needsCheckpoint := hasSaved && ending != api.Ending_SUCCESS
	return a.NeedsStores || (needsCheckpoint && a.Assign.GetStep().GetFallsBack())
}

// StatefulProcess returns the only process in which the attempt can run, or nil if the items are
// complete.
func (a *Attempt) StatefulProcess() Process {
	if !a.InStoreInterval() || a.Namespace.workingCopy == nil {
		return nil
	}
	return a.Namespace.workingCopy.statefulProcess
}

// MayKeep reports whether the process of the attempt can keep its changes without encoding them.
func (a *Attempt) MayKeep() bool {
	if !a.InStoreInterval() || a.stores {
		return false
	}
	return a.Namespace.workingCopy == nil || !a.Namespace.workingCopy.mustEncode
}

// IsKeptBy reports whether a later task can still need the changes that a process keeps.
func (ns *CachedNamespace) IsKeptBy(p Process) bool {
	return ns.hasOpenWorkingCopy() && ns.workingCopy.statefulProcess == p
}

// hasOpenWorkingCopy reports whether the store interval of a loop would be lost with the namespace.
func (ns *CachedNamespace) hasOpenWorkingCopy() bool {
	wc := ns.workingCopy
	return wc != nil && !wc.stored && wc.lostBecause == ""
}

// hasUnreportedRounds is like hasOpenWorkingCopy, and includes a failure on the fast path that no
// task has reported yet.
func (ns *CachedNamespace) hasUnreportedRounds() bool {
	return ns.hasOpenWorkingCopy() || ns.fastPathMember != nil
}

// loseWorkingCopy records why the working copy of a namespace cannot continue, if there is a
// working copy.
func (ns *CachedNamespace) loseWorkingCopy(cause string) {
	if wc := ns.workingCopy; wc != nil && wc.lostBecause == "" {
		wc.lostBecause = cause
		wc.statefulProcess = nil
		wc.stored = false
	}
}

// checkWorkingCopyOnArrival handles the arrival of an attempt at a namespace with a working copy.
// It reports whether the namespace is still in memory.
//
// The leader gives all members new epochs when it drops a store interval. So a later task in the
// same epoch proves that a store is committed. In any other epoch, the version of the cached
// namespace may stand for other content, and not even a delta can build on it.
func (t *Tracker) checkWorkingCopyOnArrival(ns *CachedNamespace, a *Attempt) bool {
	sameEpoch := ns.Epoch == a.Assign.Epoch
	switch {
	case sameEpoch && (a.storeInterval == ns.workingCopy.storeInterval || ns.inUse()):
		return true // admit checks the working copy when the attempt has its turn
	case sameEpoch && ns.workingCopy.stored: // the store is committed
		ns.workingCopy = nil
		return true
	}
	t.discardAttempts(ns)
	t.removeNamespace(ns)
	return false
}

// admit compares the attempt whose turn it is with the working copy of its namespace, and reports
// whether an executor must run it. Otherwise the attempt has ended, has gone back to the leader, or
// waits for other stores.
func (t *Tracker) admit(a *Attempt) bool {
	ns := a.Namespace
	if wc := ns.workingCopy; wc != nil && wc.storeInterval != a.storeInterval {
		if !wc.stored { // the leader has dropped the interval of this working copy
			t.forget(ns)
			return false
		}
		ns.workingCopy = nil
	}
	t.updateIntervalList(a)
	if !a.InStoreInterval() {
		return t.mayRunOrdinary(a)
	}
	t.refuseIfFull(a)
	if a.ReportsFastPath() {
		return t.admitReport(a)
	}
	if ns.fastPathMember != nil && !a.OnFastPath {
		t.leaveFastPathForTask(ns.fastPathMember)
	}
	switch cause := t.whyLost(a); {
	case cause != "":
		t.finishWithoutExecutor(a, lostReport(cause))
	case a.opensRun != noRun && a.Work != nil:
		t.openFastPath(a)
	case !a.stores: // an ordinary part or message
		return true
	case a.StatefulProcess() != nil:
		return t.mayEncode(a)
	default: // a store whose changes are all in the items
		t.finishWithoutExecutor(a, a.reportWithoutCode())
	}
	return false
}

// whyLost returns the reason why the worker lacks the working copy that an attempt names, or "".
func (t *Tracker) whyLost(a *Attempt) string {
	switch wc := a.Namespace.workingCopy; {
	case a.storeInterval == t.workingCopies.lostStoreInterval: // given up for lack of memory
		return t.workingCopies.lostBecause
	case wc == nil && a.earlierTasks == 0:
		return ""
	case wc == nil:
		return "the worker lacks the rounds since the last store"
	case wc.lostBecause != "":
		return wc.lostBecause
	case wc.stored || wc.tasks != a.earlierTasks:
		return fmt.Sprintf("the worker has run %d tasks since the last store, and the farm has counted %d", wc.tasks, a.earlierTasks)
	}
	return ""
}

// finishInWorkingCopy is the part of Finish for an attempt in a store interval. It moves the
// changes from the report into the working copy, or from the working copy into the report of a
// store.
func (t *Tracker) finishInWorkingCopy(a *Attempt, r *Report) {
	ns, process := a.Namespace, a.StatefulProcess()
	switch {
	case a.State != Running: // it was discarded
		if process != nil {
			ns.loseWorkingCopy("an attempt was interrupted in the process with the rounds since the last store")
		}
		return
	case a.spoilsWorkingCopy(r):
		ns.loseWorkingCopy("an earlier task of the namespace has not succeeded")
		r.Stretch, r.Draft = a.storeInterval, a.earlierTasks // their names in protobuf
		return
	}
	cause := t.whyLost(a)
	if process != nil && process != r.Process {
		cause = "the task has not run in the process with the rounds since the last store"
	}
	if cause != "" {
		ns.loseWorkingCopy(cause)
		r.release()
		*r = Report{Complete: &api.Complete{Task: a.Task, Attempt: a.Number, Epoch: r.Epoch, Base: r.Base, Ending: api.Ending_DRAFT_LOST, Cause: cause}}
		return
	}
	t.continueWorkingCopy(a, r)
}

// continueWorkingCopy is the part of finishInWorkingCopy for a success.
func (t *Tracker) continueWorkingCopy(a *Attempt, r *Report) {
	ns := a.Namespace
	isNewProcess := a.StatefulProcess() == nil
	if ns.workingCopy == nil {
		ns.workingCopy = &workingCopy{storeInterval: a.storeInterval, changed: map[string]bool{}}
	}
	wc := ns.workingCopy
	r.Stretch, r.Draft = wc.storeInterval, wc.tasks
	if !a.OnFastPath { // calls of the fast path do not count
		wc.tasks++
	}
	wc.statefulProcess = nil
	wc.lastUsed = t.now
	wc.hasRun = wc.hasRun || a.opensRun == noRun
	removes := r.Removes && !a.ReportsFastPath() // a reporting task only repeats what its calls have done
	if r.Kept && !removes {
		wc.statefulProcess = r.Process
		ns.memory.record(r, isNewProcess)
	} else if !a.stores {
		ns.memory = statefulProcessMemory{}
	}
	t.addToWorkingCopy(ns, r.takeChanges())
	if removes {
		t.addToWorkingCopy(ns, ItemDelta{Delete: slices.Collect(maps.Keys(ns.Items))})
		clear(wc.changed) // the farm removes the committed items before it applies the store
	}
	if a.stores {
		t.reportWorkingCopy(ns, r)
	}
}

// spoilsWorkingCopy reports whether the report of an attempt in a store interval ends its working
// copy.
func (a *Attempt) spoilsWorkingCopy(r *Report) bool {
	return r.Ending != api.Ending_SUCCESS || (r.Removes && !a.survivesRemoval)
}

// Encoded adds the changes that the process of a running attempt has encoded to the working copy.
// The attempt has run no code. It waits again, and can then run in any process. The executor calls
// changes.SplitLarge beforehand, without a lock, because hashing takes time.
func (t *Tracker) Encoded(a *Attempt, process Process, changes ItemDelta, now time.Time) {
	if wc := a.Namespace.workingCopy; wc != nil && wc.statefulProcess == process {
		wc.statefulProcess = nil
		wc.mustEncode = true
		wc.storing = a.stores
		a.Namespace.memory.encoded = a.Namespace.memory.held
		t.addToWorkingCopy(a.Namespace, changes)
	}
	t.Unstart(a, now)
	if a.stopRequested { // the request came too late for the execution
		t.Return(a)
	}
}

func (t *Tracker) addToWorkingCopy(ns *CachedNamespace, changes ItemDelta) {
	if len(changes.Put)+len(changes.Delete) == 0 {
		return
	}
	for _, key := range slices.AppendSeq(slices.Clone(changes.Delete), maps.Keys(changes.Put)) {
		if _, known := ns.workingCopy.changed[key]; !known {
			_, isCommitted := ns.Items[key] // before its first change, the item is the committed one
			ns.workingCopy.changed[key] = isCommitted
		}
	}
	ns.apply(changes)
	t.contentChanged(ns)
}

// reportWorkingCopy puts all changes of a working copy into a report.
func (t *Tracker) reportWorkingCopy(ns *CachedNamespace, r *Report) {
	all := ItemDelta{Put: map[string][]byte{}}
	for _, key := range slices.Sorted(maps.Keys(ns.workingCopy.changed)) {
		item, exists := ns.Items[key]
		switch large := ns.Large[key]; {
		case large != nil:
			all.PutLarge(key, large)
		case exists:
			all.Put[key] = item
		case ns.workingCopy.changed[key]: // deleted, and the committed version has the key
			all.Delete = append(all.Delete, key)
		}
	}
	ns.workingCopy.stored, ns.workingCopy.changed = true, nil
	if len(all.Put)+len(all.Delete) == 0 {
		return
	}
	ns.Version++
	if t.NoChunks {
		r.Put, r.Delete = all.items(), all.Delete
		return
	}
	r.SetChanges(all, ns.SmallBytes)
	// A patch inherits chunks from its base, which may have existed only in the working copy.
	r.uploadInherited()
}

// takeChanges is the opposite of SetChanges.
func (r *Report) takeChanges() ItemDelta {
	changes := r.Changes
	r.Changes = ItemDelta{}
	r.Put, r.Delete, r.inherited = nil, nil, nil
	// Keep only the chunks that belong to no item. The new slice keeps no item in memory, and is
	// nil if it is empty, as hasUpload expects.
	r.Chunks = append([]chunk.Chunk(nil), r.Chunks[:len(r.Chunks)-r.itemChunks]...)
	r.itemChunks = 0
	return changes
}

// voidInWorkingCopy is undoReported for an attempt in a store interval. Its changes stay, see the
// top of the file.
func (t *Tracker) voidInWorkingCopy(a *Attempt) {
	ns := a.Namespace
	ns.unsettled = slices.DeleteFunc(ns.unsettled, func(b *Attempt) bool { return a == b })
	if ns.blockedBy == a {
		ns.blockedBy = nil
	}
	t.sendUnsettled(ns) // they may have waited for the upload of the voided report
	t.enqueue(ns)
}
