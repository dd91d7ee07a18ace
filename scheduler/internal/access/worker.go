package access

import (
	"fmt"
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// MaxLimitedWorkerTokens limits the tokens with the role worker that have patterns, because each
// new task is compared with all of them.
const MaxLimitedWorkerTokens = 32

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

// giveBars lets a worker satisfy the bars of all tokens but its own. placement.AddWorkers applies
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

// UpdateBars gives the workers their bars, if the tokens that limit workers have changed. It reports
// whether they have. The caller must then pass the workers and the needs of all live tasks to the
// placement.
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

// NeedsOf returns the needs of a task with its bars.
func (l *TokenList) NeedsOf(t *record.Task) (needs []string) {
	needs = t.Needs()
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

func (a *Control) AuditDrain(worker string, drains bool, at record.Moment) {
	a.Audit(at, AdminEvents, "node.drain", worker, fmt.Sprintf("draining=%t", drains))
}
