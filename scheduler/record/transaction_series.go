package record

import (
	"slices"
	"sort"

	"farm/scheduler/since"
)

// A series consists of transactions with the same namespaces, which one worker runs one after the
// other without waiting for their commits. Each but the first is assigned "in advance", and starts
// from the changes that the earlier ones have made on that worker.

// InAdvance reports whether a running transaction was assigned while an earlier one of its series
// ran.
func (t *Task) InAdvance() bool {
	return t.IsTransaction() && t.Options.Sharing.InAdvance
}

// Predecessor returns the transaction before a running one in its series, or nil.
func (t *Task) Predecessor() *Task {
	series := t.Series()
	if i, _ := slices.BinarySearchFunc(series, t, CompareInNamespaceQueue); i > 0 {
		return series[i-1]
	}
	return nil
}

// Series returns the series of a running transaction. It is empty for a task that is no
// transaction. A change of the namespace queues makes the slice invalid.
func (t *Task) Series() []*Task {
	if len(t.Places) == 0 || t.State != Running {
		return nil
	}
	queue := t.Places[0].Tasks // the running tasks at its front are the series
	firstWaiting := sort.Search(len(queue), func(i int) bool { return queue[i].State != Running })
	return queue[:firstWaiting]
}

// SuitsSeries reports whether a task is a cell that has a place in all of its namespaces, and asks
// for no resources.
func (t *Task) SuitsSeries() bool {
	namespaces := len(t.Options.Imports())
	if t.Namespace != "" {
		namespaces++
	}
	return t.IsTransaction() && len(t.Places) == namespaces && t.Kind == Run && t.Options.Work == "" && t.Requirements() == nil
}

// RunsSeries reports whether a worker understands series. A worker with handlers does not, because
// handlers read the committed state.
func (w *Worker) RunsSeries() bool {
	return !w.ServesHandlers() && w.supportsLevel(since.TransactionSeries)
}

// ContinuesSeries reports whether an attempt that was assigned in advance has its turn, and has
// begun from the current versions of its namespaces. base is the sum of the versions that its
// worker has assumed.
func (t *Task) ContinuesSeries(base uint64) bool {
	sum := uint64(0)
	for _, ns := range t.Places {
		sum += ns.Version
	}
	return t.BehindIn() == nil && sum == base
}
