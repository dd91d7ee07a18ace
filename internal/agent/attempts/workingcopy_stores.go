package attempts

import "slices"

// The changes of a loop pass through the worker's own process on their way to the farm: those of
// each store, and those of each task of an ordinary round. This file calls both kinds stores.
// Large ones take turns, because a worker that lacks memory after the code has run must give up the
// result. A namespace that must wait leaves the slot queue, and returns to it when one of the
// others has ended.

// mayEncode reports whether a stateful process can begin to encode its working copy for a store.
// All running stores must fit into the cache together.
//
// A store waits only while another store is under way. It never waits just for tasks of ordinary
// rounds, because these can take longer than a draining worker has left to save its working copies.
func (t *Tracker) mayEncode(a *Attempt) bool {
	mem, bytes := &t.workingCopies, a.Namespace.variableBytes()
	mustWait := mem.storeBytes+bytes > mem.cacheBytes && slices.ContainsFunc(mem.stores, (*Attempt).Stores)
	return t.beginStore(a, bytes, mustWait)
}

// mayRunOrdinary reports whether an attempt outside a store interval can start. It limits only
// loops with store intervals, in namespaces of which the cache cannot hold two.
//
// The worker's own process has the old variables of all these tasks. To receive the changes of one
// task, it needs twice their size as free memory. Its whole memory is twice WorkingCopyLimits.Own.
func (t *Tracker) mayRunOrdinary(a *Attempt) bool {
	mem, own, bytes := &t.workingCopies, t.Limits.Own, a.Namespace.ItemBytes
	if !a.loopHasIntervals || own == 0 || bytes <= max(mem.cacheBytes/2, LargeWorkingCopyBytes) {
		return true
	}
	// 1/otherUsesPart of the memory stays free for other uses.
	const otherUsesPart = 16
	needed := mem.storeBytes + bytes + 2*max(mem.storeBytes, bytes)
	// An attempt that still waits in the same namespace is behind this one, so it cannot end first.
	canEndFirst := func(other *Attempt) bool { return other.Namespace != a.Namespace || other.State != Waiting }
	exceedsMemory := needed/2 > own-own/otherUsesPart // both sides are halved
	mustWait := exceedsMemory && slices.ContainsFunc(mem.stores, canEndFirst)
	return t.beginStore(a, bytes, mustWait)
}

// beginStore makes room for an attempt that stores so many bytes, or lets it wait. It reports
// whether the attempt can start.
func (t *Tracker) beginStore(a *Attempt, bytes int64, mustWait bool) bool {
	mem := &t.workingCopies
	switch {
	case a.storeBytes > 0: // it was admitted before, but then got no slot
		return true
	case mustWait:
		mem.awaitingStores = append(mem.awaitingStores, a.Namespace)
		return false
	}
	a.storeBytes = max(bytes, 1) // 0 would mean that the attempt is not admitted
	mem.stores = append(mem.stores, a)
	mem.storeBytes += a.storeBytes
	t.Evict(mem.cacheBytes)
	return true
}

// endStore lets the waiting attempts try again, after the end of an attempt that beginStore has
// admitted.
func (t *Tracker) endStore(a *Attempt) {
	mem := &t.workingCopies
	mem.stores = slices.DeleteFunc(mem.stores, func(other *Attempt) bool { return other == a })
	mem.storeBytes -= a.storeBytes
	a.storeBytes = 0
	for _, ns := range mem.awaitingStores {
		t.enqueue(ns)
	}
	mem.awaitingStores = nil
}
