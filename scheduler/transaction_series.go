package scheduler

import (
	"slices"
	"sort"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// A series consists of running transactions that use the same namespaces, have a place in each of them, and
// are next to each other at the front of these lines. Like the tasks of one namespace, they share a slot. Their
// worker runs each one on the results of the one before it, without waiting for the commit.
//
// Nothing but the series can change its namespaces, and each change raises a version by one. So the sum of the
// versions is the same on the worker and here only if Step has applied every change that the worker assumes.
// The report of a transaction that was assigned in advance names this sum as its BaseVersion.
//
// A transaction that has to run again takes the later ones of its series with it, so a series never changes the
// order of a line.

// InAdvance reports whether a running transaction was assigned while an earlier one of its series ran.
func (t *TaskRecord) InAdvance() bool {
	return t.IsTransaction() && t.Options.Sharing.inAdvance
}

// Predecessor returns the transaction before a running one in its series, or nil.
func (t *TaskRecord) Predecessor() *TaskRecord {
	series := t.series()
	if i, _ := slices.BinarySearchFunc(series, t, compareInLine); i > 0 {
		return series[i-1]
	}
	return nil
}

// series returns the series of a running transaction. It is empty for tasks without places. A change of the lines
// makes it invalid.
func (t *TaskRecord) series() []*TaskRecord {
	if len(t.places) == 0 || t.State != Running {
		return nil
	}
	line := t.places[0].tasks
	return line[:sort.Search(len(line), func(i int) bool { return line[i].State != Running })]
}

// scheduleSeries makes followUp look for transactions that can follow the first task of a line. That must wait until
// the command has put all tasks into their lines.
func (s *State) scheduleSeries(n *NamespaceRecord) {
	if s.Level >= transactionSeries && len(n.tasks) > 1 && len(n.tasks[0].series()) > 0 {
		s.extensible = append(s.extensible, n)
	}
}

// extendSeries is assignMore for a line whose first task is a running transaction.
func (s *State) extendSeries(n *NamespaceRecord) {
	if len(n.tasks) == 0 || !s.assignsTasks() {
		return
	}
	first := n.tasks[0]
	if first.State != Running || !first.suitsSeries() {
		return
	}
	w := s.workers.get(first.Worker)
	if !w.runsSeries() || slices.ContainsFunc(first.places, s.blocked.preventsSeries) {
		return
	}
	for i := len(first.series()); i < len(n.tasks) && i <= w.ahead(); i++ {
		t, before := n.tasks[i], n.tasks[i-1]
		isNext := len(t.places) == len(first.places) && !slices.ContainsFunc(first.places, func(p *NamespaceRecord) bool { return i >= len(p.tasks) || p.tasks[i] != t })
		if !isNext || !t.suitsSeries() || t.Order < before.Order || t.Attempt >= maxInAdvance || t.suspect(s.Level) {
			return
		}
		if !w.place.CanFollow(&t.placing) || !s.mayGetInAdvance(w, t) {
			return
		}
		t.Options.Sharing.inAdvance = true
		s.assign(t, w, true)
	}
}

// suitsSeries reports whether a task is a cell that has a place in all of its namespaces, and asks for no resources.
func (t *TaskRecord) suitsSeries() bool {
	used := len(t.Options.imports())
	if t.Namespace != "" {
		used++
	}
	return t.IsTransaction() && len(t.places) == used && t.Kind == Run && t.Options.Work == "" && t.Requirements() == nil
}

// runsSeries reports whether a worker understands series. A node supports the level of the farm, and a worker
// machine states its levels. Handlers read the committed state.
func (w *Worker) runsSeries() bool {
	return !w.ServesHandlers() && (w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(transactionSeries)))
}

// preventsSeries reports whether no transaction may be assigned in advance in a namespace. A blocked task must get
// its turn right after the change that wakes it, because a later one can make its condition false again.
func (b *blockedTasks) preventsSeries(n *NamespaceRecord) bool {
	return !n.Exists() || len(b.byNamespace[n.Name]) > 0
}

// continuesSeries reports whether an attempt that was assigned in advance has its turn, and has begun from the
// current versions of its namespaces.
func (t *TaskRecord) continuesSeries(base uint64) bool {
	sum := uint64(0)
	for _, n := range t.places {
		sum += n.Version
	}
	return t.behindIn() == nil && sum == base
}

// completeStamps adds the times of the changes to the reads of an attempt that continues its series. Its worker
// cannot know them.
func (d *namespaceStore) completeStamps(t *TaskRecord, a *Access) {
	if a == nil {
		return
	}
	for i, r := range a.Reads {
		if now := d.stamp(r.Namespace); now.Version == r.Version && t.uses(r.Namespace) {
			a.Reads[i] = now
		}
	}
}

// completeBasis does the same for the basis of a checkpoint. It returns the basis that the worker computes for a
// transaction that was not assigned in advance, so that both kinds of attempt find the same checkpoints.
func (d *namespaceStore) completeBasis(t *TaskRecord, basis []byte) []byte {
	var b []byte
	for _, name := range t.Namespaces() {
		r := d.stamp(name)
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, name), r.Version), uint64(r.Changed))
	}
	sum := chunk.HashOf(append(b, basis...))
	return sum[:]
}

// revokeFollowers takes the later transactions of a task's series back, the last one first.
func (s *State) revokeFollowers(t *TaskRecord) {
	for series := t.series(); len(series) > 1 && series[len(series)-1] != t; series = t.series() {
		s.revokeTransaction(series[len(series)-1])
	}
}

// revokeTransaction takes a transaction back from its worker, and returns it to its lines.
func (s *State) revokeTransaction(t *TaskRecord) {
	s.revoke(t)
	if s.endIfCancelling(t) {
		return
	}
	s.enqueue(t)
}
