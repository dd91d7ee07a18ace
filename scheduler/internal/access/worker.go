package access

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Two kinds of workers connect with a token. A hosted worker is a process of the user that serves
// handlers. A worker machine runs cells, but is no node. In a secured farm a worker machine belongs
// to its token: no other token can take its name, and it is removed when the token ends.
//
// If that token has patterns, it is a limited token, and its workers may get only some tasks. The
// placement knows no tokens, and only matches the needs of tasks with the capabilities of workers.
// So each live task has a bar for every limited token that does not admit it. A bar is a need that
// all workers satisfy, except those of one token.
//
// For example, the token lab applies only to the namespaces lab-*. A task in the namespace payroll
// then has the need "not-of:lab", which the workers of lab lack. The bars follow from the task and
// the tokens, so they are not stored, and workers come and go without a change of any task.
//
// The tasks whose results a task receives can change or expire while it waits. So they are checked
// only when a limited worker is about to get the task, and a refusal is stored in Sharing.Barred.

// MaxLimitedWorkerTokens limits the tokens with the role "worker" that have patterns, because each
// new task is compared with all of them.
const MaxLimitedWorkerTokens = 32

// CoversWorker checks that a token may register a worker: that the worker serves only work to which
// the token applies, and does not take the name of somebody else's worker. existing is the worker
// that has this name, or nil.
func (c *Control) CoversWorker(token *record.Token, cmd *record.WorkerUp, existing *record.Worker, level uint64) record.Result {
	isHosted := kinds.HasHandlers(cmd.Has)
	claimsNode := cmd.Node != ""
	switch {
	case claimsNode || (!isHosted && level < since.WorkerMachines):
		return record.Refuse(record.Denied, "only nodes can run cells: a worker with a token needs handlers")
	case isHosted:
		return c.coversHosted(token, cmd, existing)
	}
	return c.coversMachine(token, cmd, existing)
}

// coversHosted is CoversWorker for a hosted worker.
func (c *Control) coversHosted(token *record.Token, cmd *record.WorkerUp, existing *record.Worker) record.Result {
	if r := token.May(record.MayWork); r.Code != record.OK {
		return r
	}
	if !record.MatchesAll(token.Queues) {
		return record.Refuse(record.Denied, "token %s is limited to some queues, but a worker serves its handlers in all queues", token.ID)
	}
	// The name must not be that of a worker machine, which has a token in By, or of a worker whose
	// handlers are beyond the token.
	isTaken := existing != nil && (existing.By != "" || token.CoversHandlers(existing.Has).Code != record.OK)
	if c.trust.HasNode(cmd.Worker) || isTaken {
		return token.Outside("worker", cmd.Worker)
	}
	return token.CoversHandlers(cmd.Has)
}

// coversMachine is CoversWorker for a worker machine.
func (c *Control) coversMachine(token *record.Token, cmd *record.WorkerUp, existing *record.Worker) record.Result {
	if r := token.May(record.MayCompute); r.Code != record.OK {
		return r
	}
	isTaken := existing != nil && existing.By != token.ID
	if c.trust.HasNode(cmd.Worker) || isTaken {
		return record.Refuse(record.Denied, "the name %s belongs to a node or to a worker of another token: choose another name", cmd.Worker)
	}
	return record.Result{Code: record.OK}
}

// BindToToken sets the capabilities of a worker that has just registered. For a worker machine it
// also records the token of the current command in Worker.By.
func (c *Control) BindToToken(worker *record.Worker, level uint64) {
	worker.By = ""
	if level >= since.WorkerMachines && !kinds.HasHandlers(worker.Has) {
		worker.By = c.Actor
	}
	c.Tokens.setCapabilities(worker)
}

// UpdateBars reports whether the limited tokens have changed since the last call. If so, it updates
// the capabilities of the workers. The caller must then pass the workers and the needs of all live
// tasks to the placement.
func (l *TokenList) UpdateBars(workers []*record.Worker) bool {
	if !l.limitedChanged {
		return false
	}
	l.limitedChanged = false
	for _, worker := range workers {
		l.setCapabilities(worker)
	}
	return true
}

// setCapabilities sets the capabilities that the placement sees in a worker: its own, and the bars
// of all limited tokens except its own token. They take effect with Placement.AddWorkers.
func (l *TokenList) setCapabilities(worker *record.Worker) {
	worker.Place.Has = worker.Has
	if len(l.limited) == 0 {
		return
	}
	capabilities := slices.Clone(worker.Has)
	for _, token := range l.limited {
		capabilities = append(capabilities, placement.Bar(token.ID))
	}
	slices.Sort(capabilities)
	capabilities = slices.Compact(capabilities)
	// The own bar is removed last, because the worker may also have claimed it as a label.
	ownBar := placement.Bar(worker.By)
	worker.Place.Has = slices.DeleteFunc(capabilities, func(c string) bool { return c == ownBar })
}

// NeedsOf returns the needs of a task, together with a bar for each limited token whose workers
// must not get it.
func (l *TokenList) NeedsOf(task *record.Task) (needs []string) {
	needs = task.Needs()
	// Besides the IDs of tokens, Barred can have the marker EarlyWorkers. It keeps the task from
	// the workers of releases that cannot load large variables.
	if slices.Contains(task.Barred(), record.EarlyWorkers) {
		needs = kinds.WithLevel(needs, since.LargeVariables)
	}
	if len(l.limited) == 0 || kinds.HasHandlers(needs) {
		return needs // no worker machine is limited, or none can get the task
	}
	var barred tokenSet
	for i, token := range l.limited {
		if !token.Admits(task) || slices.Contains(task.Barred(), token.ID) {
			barred |= 1 << i
		}
	}
	if len(needs) == 0 {
		return l.bars(barred)
	}
	needs = slices.Concat(needs, l.bars(barred))
	slices.Sort(needs)
	return slices.Compact(needs)
}

// tokenSet has one bit for each position in TokenList.limited.
type tokenSet uint64

// bars returns the bars of a set of tokens, sorted. The caller must not change them. The last
// result is cached, because consecutive tasks mostly have the same bars.
func (l *TokenList) bars(set tokenSet) []string {
	if set != l.lastSet {
		l.lastSet, l.lastBars = set, nil
		for i, token := range l.limited {
			if set&(1<<i) != 0 {
				l.lastBars = append(l.lastBars, placement.Bar(token.ID))
			}
		}
	}
	return l.lastBars
}
