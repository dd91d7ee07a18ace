package attempts

import (
	"time"

	"farm/internal/api"
)

// A working copy never expires, because it may wait for days for the slowest member of its group.
// The leader tells the worker when it drops a store interval, but that instruction is lost if the
// stream breaks. So the worker asks about each working copy that has had no task for a while.
//
// Nobody tells a worker about the end of a loop either. So a namespace that gets no task after its
// store becomes an ordinary part of the cache again, and its process gives way like any other.

const (
	// idleWorkingCopyTime is the time without a task after which the worker asks about a working
	// copy, and the time between two questions.
	idleWorkingCopyTime = 30 * time.Second
	// idleWorkingCopyTimeInDrain replaces it during a drain, which waits for each working copy.
	idleWorkingCopyTimeInDrain = 250 * time.Millisecond
	// maxIdleWorkingCopies limits the working copies in one question.
	maxIdleWorkingCopies = 1000
)

// TakeIdleWorkingCopies returns the working copies about which the worker must now ask the leader.
// It also releases the namespaces of ended loops.
func (t *Tracker) TakeIdleWorkingCopies(now time.Time) (names []*api.DraftName) {
	idleTime := idleWorkingCopyTime
	if t.Draining {
		idleTime = idleWorkingCopyTimeInDrain
	}
	if now.Sub(t.idleAskedAt) < idleTime {
		return nil
	}
	t.idleAskedAt = now
	t.releaseIdleNamespaces(now)
	for e := t.recent.Back(); e != nil && len(names) < maxIdleWorkingCopies; e = e.Prev() {
		ns := e.Value.(*CachedNamespace)
		if ns.hasIdleWorkingCopy() && now.Sub(ns.workingCopy.lastUsed) >= idleTime {
			names = append(names, &api.DraftName{Namespace: ns.Name, Stretch: ns.workingCopy.storeInterval})
		}
	}
	for _, name := range names { // the next question begins with the others
		t.recent.MoveToFront(t.namespaces[name.Namespace].recent)
	}
	return names
}

// releaseIdleNamespaces stops counting the namespaces that have waited in vain for their next store
// interval. A large store can take minutes, so its first namespaces stay until this worker has
// stored the last one.
func (t *Tracker) releaseIdleNamespaces(now time.Time) {
	var idle []*CachedNamespace
	isOpen := map[uint64]bool{} // by the number of the store interval
	for e := t.workingCopies.namespaces.Front(); e != nil; e = e.Next() {
		switch ns := e.Value.(*CachedNamespace); {
		case ns.hasUnreportedRounds():
			isOpen[ns.workingCopy.storeInterval] = true
		case ns.inUse():
			continue // a task waits or runs, so the loop goes on
		case ns.workingCopy == nil || now.Sub(ns.workingCopy.lastUsed) >= idleWorkingCopyTime:
			idle = append(idle, ns)
		}
	}
	for _, ns := range idle {
		if ns.workingCopy == nil || !isOpen[ns.workingCopy.storeInterval] {
			t.workingCopies.removeNamespace(ns)
			t.updateMemory(ns)
		}
	}
}

func (ns *CachedNamespace) hasIdleWorkingCopy() bool { return ns.hasUnreportedRounds() && !ns.inUse() }

// dropWorkingCopy forgets a working copy that the leader has dropped, if it is still idle. The
// store interval may have been stored since the question.
func (t *Tracker) dropWorkingCopy(name *api.DraftName) {
	ns := t.namespaces[name.GetNamespace()]
	if ns != nil && ns.hasIdleWorkingCopy() && ns.workingCopy.storeInterval == name.GetStretch() {
		t.forget(ns)
	}
}
