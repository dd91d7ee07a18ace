package attempts

import (
	"time"

	"farm/internal/api"
)

// A draft never expires, because it may wait for days for the slowest member of its group. The
// leader tells the holder when it drops a store interval, but that instruction is lost if the
// stream breaks. So the worker asks about each draft that has had no task for a while.
//
// Nobody tells a worker about the end of a loop either. So a namespace that gets no task after its
// store becomes an ordinary part of the cache again, and its process gives way like any other.

const (
	// idleDraftTime is the time without a task after which the worker asks about a draft, and the
	// time between two questions.
	idleDraftTime = 30 * time.Second
	// idleDraftTimeInDrain replaces it during a drain, which waits for each draft.
	idleDraftTimeInDrain = 250 * time.Millisecond
	// maxIdleDrafts limits the drafts in one question.
	maxIdleDrafts = 1000
)

// TakeIdleDrafts returns the drafts about which the worker must now ask the leader. It also releases
// the namespaces of ended loops.
func (t *Tracker) TakeIdleDrafts(now time.Time) (names []*api.DraftName) {
	idleTime := idleDraftTime
	if t.Draining {
		idleTime = idleDraftTimeInDrain
	}
	if now.Sub(t.askedAt) < idleTime {
		return nil
	}
	t.askedAt = now
	t.releaseIdleMembers(now)
	for e := t.recent.Back(); e != nil && len(names) < maxIdleDrafts; e = e.Prev() {
		ns := e.Value.(*CachedNamespace)
		if ns.hasIdleDraft() && now.Sub(ns.draft.used) >= idleTime {
			names = append(names, &api.DraftName{Namespace: ns.Name, Stretch: ns.draft.storeInterval})
		}
	}
	for _, name := range names { // the next question begins with the others
		t.recent.MoveToFront(t.namespaces[name.Namespace].recent)
	}
	return names
}

// releaseIdleMembers stops counting the namespaces that have waited in vain for their next store
// interval. A large store can take minutes, so its first members stay until this worker has stored
// the last one.
func (t *Tracker) releaseIdleMembers(now time.Time) {
	var idle []*CachedNamespace
	isOpen := map[uint64]bool{}
	for e := t.drafts.members.Front(); e != nil; e = e.Next() {
		switch ns := e.Value.(*CachedNamespace); {
		case ns.hasUnreportedRounds():
			isOpen[ns.draft.storeInterval] = true
		case ns.inUse():
		case ns.draft == nil || now.Sub(ns.draft.used) >= idleDraftTime:
			idle = append(idle, ns)
		}
	}
	for _, ns := range idle {
		if ns.draft == nil || !isOpen[ns.draft.storeInterval] {
			t.drafts.removeMember(ns)
			t.updateMemory(ns)
		}
	}
}

func (ns *CachedNamespace) hasIdleDraft() bool { return ns.hasUnreportedRounds() && !ns.inUse() }

// dropDraft follows the leader's answer. The store interval may have been stored since the
// question.
func (t *Tracker) dropDraft(name *api.DraftName) {
	ns := t.namespaces[name.GetNamespace()]
	if ns != nil && ns.hasIdleDraft() && ns.draft.storeInterval == name.GetStretch() {
		t.forget(ns)
	}
}
