package scheduler

import "farm/scheduler/internal/sorted"

// fullest follows the greatest use that a namespace makes of one limit, so that no query visits all namespaces. It needs no
// memory for most of them, because it only counts the namespaces with each amount.
type fullest struct {
	limit   uint64
	amounts sorted.Map[uint64, int] // number of namespaces by their amount, without 0
	crowded map[string]uint64       // amounts above half of the limit, by namespace
}

// move records that the amount of a namespace has changed.
func (f *fullest) move(name string, from, to uint64) {
	if from == to {
		return
	}
	if others := sorted.Get(&f.amounts, from) - 1; others > 0 {
		sorted.Put(&f.amounts, from, others)
	} else {
		sorted.Delete(&f.amounts, from)
	}
	if to > 0 {
		sorted.Put(&f.amounts, to, sorted.Get(&f.amounts, to)+1)
	}
	if to <= f.limit/2 {
		delete(f.crowded, name)
		return
	}
	if f.crowded == nil {
		f.crowded = map[string]uint64{}
	}
	f.crowded[name] = to
}

// usage returns the usage of the limit as a token with patterns sees it, or the whole usage if the token is nil.
func (f *fullest) usage(limitName string, t *Token) LimitUsage {
	l := Usage(limitName, 0, f.limit)
	for name, used := range f.crowded { // only maxima
		if t == nil || matchesAny(t.Namespaces, name) {
			l.add(name, used)
		}
	}
	if t == nil {
		l.Used = sorted.Max(&f.amounts)
	}
	return l
}

// namespaceUsage has the fullest namespaces for the limits of namespaceStore.
type namespaceUsage struct{ tasks, items, bytes, wholeBytes fullest }

func newNamespaceUsage() namespaceUsage {
	return namespaceUsage{
		tasks:      fullest{limit: MaxNamespaceQueue},
		items:      fullest{limit: MaxItems},
		bytes:      fullest{limit: MaxNamespaceBytes},
		wholeBytes: fullest{limit: MaxWholeBytes},
	}
}

// namespaceSize has the amounts of a namespace that depend on its items.
type namespaceSize struct{ items, bytes, wholeBytes uint64 }

func (n *NamespaceRecord) size() namespaceSize {
	return namespaceSize{n.Items, n.Bytes, n.Bytes - n.ChunkedBytes}
}

// countSize records the size of a namespace after a change of its items.
func (u *namespaceUsage) countSize(n *NamespaceRecord, before namespaceSize) {
	now := n.size()
	u.items.move(n.Name, before.items, now.items)
	u.bytes.move(n.Name, before.bytes, now.bytes)
	u.wholeBytes.move(n.Name, before.wholeBytes, now.wholeBytes)
}

// countLine records the length of a line that may have changed.
func (d *namespaceStore) countLine(n *NamespaceRecord) {
	d.usage.tasks.move(n.Name, uint64(n.countedTasks), uint64(len(n.tasks)))
	n.countedTasks = int32(len(n.tasks))
	if len(n.tasks) == 0 {
		n.tasks = nil // an idle namespace must not keep the array of its longest line
	}
}

// countLines records the lines that Load has filled.
func (d *namespaceStore) countLines() {
	for _, n := range d.byName { // only maxima
		d.countLine(n)
	}
}

// namespaceUsages returns the usages of the limits of each namespace. t is as in fullest.usage.
func (s *State) namespaceUsages(t *Token) []LimitUsage {
	u := &s.namespaces.usage
	return []LimitUsage{
		u.tasks.usage("namespace_tasks", t),
		s.blocked.longest.usage("namespace_blocked_tasks", t),
		u.items.usage("namespace_items", t),
		u.bytes.usage("namespace_bytes", t),
		u.wholeBytes.usage("namespace_unchunked_bytes", t),
	}
}
