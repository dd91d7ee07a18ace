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

// itemOverhead is the size of an item in a message without its key and value.
const itemOverhead = 16

// receiveShared gives a transaction its namespaces, and sets Base to the sum of their versions.
func (a *Attempt) receiveShared(shared *api.Shared) {
	a.Shared, a.Base = shared, 0
	for _, ns := range shared.Namespaces {
		a.Base += ns.Stamp.GetVersion()
	}
}

// awaitPredecessor lets a transaction wait for its predecessor. If that is impossible, it gives the
// transaction back to the leader.
func (t *Tracker) awaitPredecessor(a, predecessor *Attempt) {
	if predecessor == nil || predecessor.readsOldVersion || a.readsOldVersion {
		t.Return(a)
		return
	}
	predecessor.follower = a // this replaces an earlier follower, which the leader has voided
	if predecessor.State == Reported && !predecessor.waitsForCommit {
		t.releaseFollower(predecessor)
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

// releaseFollower lets the follower of a reported transaction start, with the namespaces as the
// report leaves them.
func (t *Tracker) releaseFollower(a *Attempt) {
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
	for _, write := range writes {
		byName[write.Namespace] = write
	}
	after = slices.Clone(before)
	for i, ns := range before {
		if write := byName[ns.Stamp.GetNamespace()]; len(write.GetPut())+len(write.GetDelete()) > 0 {
			after[i] = afterWrite(ns, write)
		}
		for _, item := range after[i].Items {
			size += itemOverhead + len(item.Key) + len(item.Value) + len(item.Parts.GetHashes())
		}
	}
	return after, size
}

// afterWrite returns the next version of a namespace.
func afterWrite(ns *api.SharedNamespace, write *api.NamespaceDelta) *api.SharedNamespace {
	replaced := make(map[string]bool, len(write.Put)+len(write.Delete))
	for _, item := range write.Put {
		replaced[item.Key] = true
	}
	for _, key := range write.Delete {
		replaced[key] = true
	}
	items := append(make([]*api.Item, 0, len(write.Put)+len(ns.Items)), write.Put...)
	for _, item := range ns.Items {
		if !replaced[item.Key] {
			items = append(items, item)
		}
	}
	contentVersion := &api.Stamp{Namespace: write.Namespace, Version: ns.Stamp.GetVersion() + 1, Changed: ns.Stamp.GetChanged()}
	return &api.SharedNamespace{Stamp: contentVersion, Items: items}
}

// hasBacklog reports whether at least n attempts wait behind the attempt in its namespace or
// series.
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
