package attempts

// A loop stores after its present round when one of its workers drains. Until then, the worker runs
// the tasks that continue its working copies, because no other worker can.

// staysInDrain reports whether a draining worker runs an attempt that has not started. It does so
// if earlier tasks have succeeded in the attempt's working copy.
func (t *Tracker) staysInDrain(a *Attempt) bool { return a.earlierTasks > 0 && !t.DropsWorkingCopies }

// HasWorkingCopies reports whether a loop would lose rounds if the worker ended now, and can store
// them if it waits. A reported store counts until the leader has answered.
func (t *Tracker) HasWorkingCopies() bool {
	// This runs often, so it visits only the namespaces of loops, and not the whole cache.
	for e := t.workingCopies.namespaces.Front(); e != nil; e = e.Next() {
		ns := e.Value.(*CachedNamespace)
		awaitsAnswer := ns.workingCopy != nil && ns.workingCopy.stored && len(ns.unsettled) > 0
		if ns.hasUnreportedRounds() || awaitsAnswer {
			return true
		}
	}
	return false
}
