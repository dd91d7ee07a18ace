package scheduler

import (
	"slices"

	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
)

// A worker machine runs cells, but is no node. In a secured farm it belongs to its token: no other token
// can take its name, and it is removed when the token ends.
//
// The patterns of that token limit its tasks. Each live task has a bar (see placement.Bar) for every
// limited token that does not admit it. The bars follow from the task and the tokens, so they are not
// stored, and workers come and go without a change of any task.
//
// The tasks whose results a task receives can change or expire while it waits. So they are checked only
// when a limited worker is about to get the task, and a refusal is stored in Sharing.barred.

// maxLimitedWorkerTokens limits the tokens with the role worker that have patterns, because each new task
// is compared with all of them.
const maxLimitedWorkerTokens = 32

// limitsWorkers reports whether the workers of the token get only some of the tasks.
func (g *Grant) limitsWorkers() bool { return g.Role == RoleWorker && !g.Unrestricted() }

// admits reports whether the workers of a limited token may receive the data of a task. A cell without any
// namespace has only its queue, so the token needs a pattern for that, or must apply to all namespaces.
// Unlike coversNames, it formats no refusal, because it runs for each task and token.
func (t *Token) admits(x *TaskRecord) bool {
	if x.Kind == Run && !matchesAny(t.Queues, x.Options.queue()) || x.Namespace != "" && !matchesAny(t.Namespaces, x.Namespace) {
		return false
	}
	for _, im := range x.Options.imports() {
		if !matchesAny(t.Namespaces, im.Name) {
			return false
		}
	}
	if x.Options != nil && kinds.Hosted(x.Options.Needs) {
		return t.coversHandlers(x.Options.Needs).Code == OK
	}
	return x.Namespace != "" || x.IsTransaction() || matchesAll(t.Namespaces) || !matchesAll(t.Queues)
}

// coversMachine checks that a token may start a worker for cells under its name.
func (a *accessControl) coversMachine(t *Token, c *WorkerUp, old *Worker) Result {
	if r := t.May(MayCompute); r.Code != OK {
		return r
	}
	if a.trust.HasNode(c.Worker) || old != nil && old.By != t.ID {
		return refuse(Denied, "the name %s belongs to a node or to a worker of another token: choose another name", c.Worker)
	}
	return Result{Code: OK}
}

// bindToToken records the token of a worker machine that has just registered, and applies the limits of tokens.
func (a *accessControl) bindToToken(w *Worker, level uint64) {
	w.By = ""
	if level >= WorkerMachines && !kinds.Hosted(w.Has) {
		w.By = a.actor
	}
	a.tokens.giveBars(w)
}

// giveBars lets a worker satisfy the bars of all tokens but its own. placement.AddWorkers applies that.
func (l *tokenList) giveBars(w *Worker) {
	w.place.Has = w.Has
	if len(l.limited) == 0 {
		return
	}
	has := slices.Clone(w.Has)
	for _, t := range l.limited {
		has = append(has, placement.Bar(t.ID))
	}
	slices.Sort(has)
	own := placement.Bar(w.By) // the worker itself may have claimed it
	w.place.Has = slices.DeleteFunc(slices.Compact(has), func(x string) bool { return x == own })
}

// equip calls giveBars for all workers.
func (l *tokenList) equip(workers []*Worker) {
	l.limitedChanged = false
	for _, w := range workers {
		l.giveBars(w)
	}
}

// needsOf returns the needs of a task with its bars.
func (l *tokenList) needsOf(t *TaskRecord) (needs []string) {
	needs = t.Needs()
	if slices.Contains(t.barred(), earlyWorkers) {
		needs = kinds.WithLevel(needs, LargeVariables)
	}
	if len(l.limited) == 0 || kinds.Hosted(needs) {
		return needs
	}
	var set tokenSet
	for i, token := range l.limited {
		if !token.admits(t) || slices.Contains(t.barred(), token.ID) {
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

// tokenSet has one bit for each position in tokenList.limited.
type tokenSet uint64

// bars returns the bars of tokens, sorted. The caller must not change them. Consecutive tasks mostly have the same.
func (l *tokenList) bars(set tokenSet) []string {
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

func (t *TaskRecord) barred() []string {
	if t.Options == nil || t.Options.Sharing == nil {
		return nil
	}
	return t.Options.Sharing.barred
}

// updateBars follows a change of a live task's imports or stored bars.
func (s *State) updateBars(t *TaskRecord) {
	s.placement.ChangeNeeds().Set(&t.placing, s.access.tokens.needsOf(t))
	s.placement.SetAvoided(&t.placing, s.health.avoided(t))
}

// updateAllBars follows a change of the limited tokens.
func (s *State) updateAllBars() {
	change := s.placement.ChangeNeeds()
	var last *TaskRecord
	var needs []string
	for _, e := range s.live.entries {
		t := e.task
		if t == nil || !t.placing.Joined() {
			continue
		}
		if last == nil || !sameBars(t, last) {
			last, needs = t, s.access.tokens.needsOf(t)
		}
		change.Set(&t.placing, needs)
	}
}

// sameBars reports whether needsOf obviously returns the same for two tasks that a worker runs.
func sameBars(a, b *TaskRecord) bool {
	plain := func(o *TaskOptions) bool { return o == nil || o.Sharing == nil && len(o.Needs) == 0 }
	return plain(a.Options) && plain(b.Options) && a.Namespace == b.Namespace && a.Options.queue() == b.Options.queue()
}

// followTokens applies a change of the tokens to workers and tasks, if the command has made one.
func (s *State) followTokens() {
	if !s.access.tokensChanged {
		return
	}
	s.access.tokensChanged = false
	s.dismissWorkers()
	if !s.access.tokens.limitedChanged {
		return
	}
	s.access.tokens.equip(s.workers.list)
	all := make([]*placement.Worker, len(s.workers.list))
	for i, w := range s.workers.list {
		all[i] = &w.place
	}
	s.placement.AddWorkers(all...)
	s.updateAllBars()
	s.placement.UpdateServed()
	s.reviewPlaces()
}

// dismissWorkers removes the worker machines whose token has ended. Their tasks are queued again without blame.
func (s *State) dismissWorkers() {
	var ended []*Worker
	for _, w := range s.workers.list {
		if w.By == "" {
			continue
		}
		if _, r := s.ValidToken(w.By); r.Code != OK {
			ended = append(ended, w)
			s.workers.drain(&DrainWorker{Worker: w.ID, Drain: true}) // so that none receives the tasks of another
		}
	}
	for _, w := range ended {
		s.emit(Effect{Kind: WorkerDismissed, Worker: w.ID, Incarnation: w.Incarnation})
		s.workerLost(&WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	}
	if len(ended) > 0 && s.placement.UpdateServed() {
		s.reviewPlaces()
	}
}

// mayReceiveInputs reports whether a worker may have the results that a task folds or depends on.
func (s *State) mayReceiveInputs(w *Worker, t *TaskRecord) bool {
	if w.By == "" {
		return true
	}
	token := s.access.tokens.byID[w.By]
	if token == nil || !token.limitsWorkers() {
		return true
	}
	foreign := func(id string) bool {
		x := s.InputOf(t, id)
		return x != nil && !token.admits(x)
	}
	for i := range s.Pipelines.EarlierOf(t) {
		if x := s.Pipelines.firstProducer(t, i); x != nil && !token.admits(x) { // the tasks of a map have the same queue and handler
			return false
		}
	}
	return (t.FoldOf == "" || !foreign(t.FoldOf)) && !slices.ContainsFunc(t.timing().After, foreign)
}

// bar keeps a task from the workers of a token, or from earlyWorkers. The task was a candidate, and becomes one again.
func (s *State) bar(t *TaskRecord, token string) {
	x := t.sharing()
	x.barred = append(slices.DeleteFunc(x.barred, func(id string) bool { return id != earlyWorkers && s.access.tokens.byID[id] == nil }), token)
	s.touch(t)
	s.updateBars(t)
	if len(t.places) > 0 && t.strands(s.Level) {
		s.dequeue(t)
		s.takePlaces(t)
		return
	}
	s.addCandidate(t)
}

// machineAccessAllowed checks that a worker machine reports only on namespaces that it has received. It may
// name others only to ask for them.
func (l *workerList) machineAccessAllowed(t *TaskRecord, c *Complete) Result {
	if w := l.get(t.Worker); w.By != "" && (c.Status != Incomplete || len(c.Access.Writes) > 0) {
		if names := c.Access.newNames(t); len(names) > 0 {
			return refuse(Denied, "worker %s reported on namespace %s, which the task does not import", w.ID, names[0])
		}
	}
	return Result{Code: OK}
}
