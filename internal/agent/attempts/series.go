package attempts

import (
	"slices"

	"farm/internal/api"
)

// A series is a chain of transactions in the same namespaces, which the leader assigns in advance.
// The leader sends the namespaces only with the first transaction, and each later one names its
// predecessor. Such a follower waits until its predecessor has ended here, and starts with the
// namespaces as the report of the predecessor leaves them. Nothing needs to be undone: the leader
// voids the later transactions if it does not accept a report as it is.

// maxSeriesBytes limits the small items that a transaction passes on. Beyond it the next
// transaction goes back to the leader, which has its own limit for them.
const maxSeriesBytes = 16 << 20

// itemBytes is the size of an item in a message without its key and value.
const itemBytes = 16

// receiveShared gives a transaction its namespaces.
func (a *Attempt) receiveShared(shared *api.Shared) {
	a.Shared, a.Base = shared, 0
	for _, n := range shared.Namespaces {
		a.Base += n.Stamp.GetVersion()
	}
}

// follow lets a transaction wait for its predecessor. If that is impossible, it gives the
// transaction back to the leader.
func (t *Tracker) follow(a, before *Attempt) {
	// A pinned transaction reads an earlier version, so it is in no series.
	if before == nil || before.pinned || a.pinned {
		t.Return(a)
		return
	}
	before.follower = a // an earlier follower is void
	if before.State == Reported && !before.waitsForCommit {
		t.passOn(before)
	}
}

// takeFollower returns the transaction that waits for this attempt, or nil, and ends its wait.
func (a *Attempt) takeFollower() *Attempt {
	next := a.follower
	a.follower = nil
	if next == nil || next.State != Waiting {
		return nil
	}
	return next
}

// passOn lets the follower of a reported transaction start.
func (t *Tracker) passOn(a *Attempt) {
	next := a.takeFollower()
	if next == nil {
		return
	}
	var writes []*api.NamespaceDelta
	if a.report.Ending == api.Ending_SUCCESS {
		writes = a.report.Access.GetWrites()
	}
	namespaces, size := afterWrites(a.Shared.GetNamespaces(), writes)
	if len(namespaces) == 0 || size > maxSeriesBytes {
		t.Return(next)
		return
	}
	next.receiveShared(&api.Shared{Own: next.Assign.Shared.Own, Namespaces: namespaces})
	next.queuedAt = t.now
	t.pushNew(t.queueFor(next), candidate{attempt: next})
}

// afterWrites returns namespaces as they are after some writes, and the size of their items in
// bytes. It changes neither argument. The content versions keep their old times.
func afterWrites(before []*api.SharedNamespace, writes []*api.NamespaceDelta) (after []*api.SharedNamespace, size int) {
	byName := make(map[string]*api.NamespaceDelta, len(writes))
	for _, w := range writes {
		byName[w.Namespace] = w
	}
	after = slices.Clone(before)
	for i, n := range before {
		if w := byName[n.Stamp.GetNamespace()]; len(w.GetPut())+len(w.GetDelete()) > 0 {
			after[i] = afterWrite(n, w)
		}
		for _, it := range after[i].Items {
			size += itemBytes + len(it.Key) + len(it.Value) + len(it.Parts.GetHashes())
		}
	}
	return after, size
}

// afterWrite returns the next version of a namespace.
func afterWrite(n *api.SharedNamespace, w *api.NamespaceDelta) *api.SharedNamespace {
	replaced := make(map[string]bool, len(w.Put)+len(w.Delete))
	for _, it := range w.Put {
		replaced[it.Key] = true
	}
	for _, key := range w.Delete {
		replaced[key] = true
	}
	items := append(make([]*api.Item, 0, len(w.Put)+len(n.Items)), w.Put...)
	for _, it := range n.Items {
		if !replaced[it.Key] {
			items = append(items, it)
		}
	}
	return &api.SharedNamespace{Stamp: &api.Stamp{Namespace: w.Namespace, Version: n.Stamp.GetVersion() + 1, Changed: n.Stamp.GetChanged()}, Items: items}
}

// hasBacklog reports whether at least n attempts wait behind a in its namespace or series.
func (a *Attempt) hasBacklog(n int) bool {
	if a.Namespace != nil {
		return len(a.Namespace.queue) >= n
	}
	for range n {
		a = a.follower
		if a == nil || a.State != Waiting {
			return false
		}
	}
	return true
}
