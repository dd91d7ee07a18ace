package access

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A worker machine runs cells, but is no node. In a secured farm it belongs to its token: no other
// token can take its name, and it is removed when the token ends.
//
// The patterns of that token limit its tasks. Each live task has a bar for every limited token that
// does not admit it. A bar is a need that all workers satisfy, except those of one token. For
// example, the token lab applies only to the namespaces lab-*. A task in the namespace payroll then
// has the need "not-of:lab", which the workers of lab lack. The bars follow from the task and the
// tokens, so they are not stored, and workers come and go without a change of any task.
//
// The tasks whose results a task receives can change or expire while it waits. So they are checked
// only when a limited worker is about to get the task, and a refusal is stored in Sharing.Barred.

// MaxLimitedWorkerTokens limits the tokens with the role "worker" that have patterns, because each
// new task is compared with all of them.
const MaxLimitedWorkerTokens = 32

// CoversWorker checks that a worker serves only work of the token, and that it does not take
// the name of another kind of worker. old is the worker that has this name, or nil.
func (a *Control) CoversWorker(t *record.Token, c *record.WorkerUp, old *record.Worker, level uint64) record.Result {
	// A hosted worker is a process of the user that serves handlers. Any other worker runs cells.
	switch hosted := kinds.Hosted(c.Has); {
	case c.Node != "" || (!hosted && level < since.WorkerMachines):
		return record.Refuse(record.Denied, "only nodes can run cells: a worker with a token needs handlers")
	case !hosted:
		return a.coversMachine(t, c, old)
	}
	if r := t.May(record.MayWork); r.Code != record.OK {
		return r
	}
	if !record.MatchesAll(t.Queues) {
		return record.Refuse(record.Denied, "token %s is limited to some queues, but a worker serves its handlers in all queues", t.ID)
	}
	// Only a worker machine has a token in By.
	isTaken := old != nil && (old.By != "" || t.CoversHandlers(old.Has).Code != record.OK)
	if a.trust.HasNode(c.Worker) || isTaken {
		return t.Outside("worker", c.Worker)
	}
	return t.CoversHandlers(c.Has)
}

// coversMachine checks that a token may start a worker for cells under its name.
func (a *Control) coversMachine(t *record.Token, c *record.WorkerUp, old *record.Worker) record.Result {
	if r := t.May(record.MayCompute); r.Code != record.OK {
		return r
	}
	if a.trust.HasNode(c.Worker) || old != nil && old.By != t.ID {
		return record.Refuse(record.Denied, "the name %s belongs to a node or to a worker of another token: choose another name", c.Worker)
	}
	return record.Result{Code: record.OK}
}

// BindToToken records the token of a worker machine that has just registered, and applies the
// limits of tokens.
func (a *Control) BindToToken(w *record.Worker, level uint64) {
	w.By = ""
	if level >= since.WorkerMachines && !kinds.Hosted(w.Has) {
		w.By = a.Actor
	}
	a.Tokens.giveBars(w)
}

// UpdateBars gives the workers their bars, if the tokens that limit workers have changed. It
// reports whether they have. The caller must then pass the workers and the needs of all live tasks
// to the placement.
func (l *TokenList) UpdateBars(workers []*record.Worker) bool {
	if !l.limitedChanged {
		return false
	}
	l.limitedChanged = false
	for _, w := range workers {
		l.giveBars(w)
	}
	return true
}

// giveBars lets a worker satisfy the bars of all tokens but its own. Placement.AddWorkers applies
// that.
func (l *TokenList) giveBars(w *record.Worker) {
	w.Place.Has = w.Has
	if len(l.limited) == 0 {
		return
	}
	has := slices.Clone(w.Has)
	for _, t := range l.limited {
		has = append(has, placement.Bar(t.ID))
	}
	slices.Sort(has)
	own := placement.Bar(w.By) // the worker itself may have claimed it
	w.Place.Has = slices.DeleteFunc(slices.Compact(has), func(x string) bool { return x == own })
}

// NeedsOf returns the needs of a task, together with a bar for each limited token whose workers
// must not get it.
func (l *TokenList) NeedsOf(t *record.Task) (needs []string) {
	needs = t.Needs()
	// EarlyWorkers is no token. It keeps the task from the releases that cannot load large
	// variables.
	if slices.Contains(t.Barred(), record.EarlyWorkers) {
		needs = kinds.WithLevel(needs, since.LargeVariables)
	}
	if len(l.limited) == 0 || kinds.Hosted(needs) {
		return needs
	}
	var set tokenSet
	for i, token := range l.limited {
		if !token.Admits(t) || slices.Contains(t.Barred(), token.ID) {
			set |= 1 << i
		}
	}
	if len(needs) == 0 {
		return l.bars(set)
	}
	needs = slices.Concat(needs, l.bars(set))
	slices.Sort(needs)
	return slices.Compact(needs)
}

// tokenSet has one bit for each position in TokenList.limited.
type tokenSet uint64

// bars returns the bars of tokens, sorted. The caller must not change them. Consecutive tasks
// mostly have the same.
func (l *TokenList) bars(set tokenSet) []string {
	if set != l.lastSet {
		l.lastSet, l.lastBars = set, nil
		for i, t := range l.limited {
			if set&(1<<i) != 0 {
				l.lastBars = append(l.lastBars, placement.Bar(t.ID))
			}
		}
	}
	return l.lastBars
}
