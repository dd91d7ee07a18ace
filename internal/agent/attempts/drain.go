package attempts

// A loop stores after its present round when one of its workers drains. Until then, the worker runs
// the tasks that continue its drafts, because no other worker can.

// staysInDrain reports whether a draining worker runs an attempt that has not started.
func (t *Tracker) staysInDrain(a *Attempt) bool { return a.draft > 0 && !t.DropsDrafts }

// HasDrafts reports whether a loop would lose rounds if the worker ended now, and can store them if it
// waits. A reported store counts until the leader has answered.
func (t *Tracker) HasDrafts() bool {
	for e := t.drafts.members.Front(); e != nil; e = e.Next() { // each tick asks, and the cache can be large
		ns := e.Value.(*CachedNamespace)
		awaitsAnswer := ns.draft != nil && ns.draft.stored && len(ns.unsettled) > 0
		if ns.hasUnreportedRounds() || awaitsAnswer {
			return true
		}
	}
	return false
}
