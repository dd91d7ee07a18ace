package scheduler

import (
	"slices"

	"farm/scheduler/record"
)

// A worker machine is a worker outside the nodes that runs cells. It belongs to its token, whose
// patterns limit the tasks that it gets. Each live task has a bar ([placement.Bar]) for every token
// with patterns that does not admit it, which keeps it from the workers of that token. These rules
// keep the bars up to date, and remove the worker machines whose token has ended.

// updateBars follows a change of a live task's imports or stored bars.
func (s *State) updateBars(t *record.Task) {
	s.placement.ChangeNeeds().Set(&t.Placing, s.access.Tokens.NeedsOf(t))
	s.placement.SetAvoided(&t.Placing, s.health.Avoided(t))
}

// followTokens applies a change of the tokens to workers and tasks, if the command has made one.
func (s *State) followTokens() {
	if !s.access.TakeTokensChanged() {
		return
	}
	s.dismissWorkers()
	if !s.access.Tokens.UpdateBars(s.workers.All()) {
		return
	}
	s.workers.Regroup()
	s.updateAllBars()
	s.placement.UpdateServed()
	s.reviewPlaces()
}

// updateAllBars follows a change of the limited tokens.
func (s *State) updateAllBars() {
	change := s.placement.ChangeNeeds()
	var last *record.Task
	var needs []string
	for t := range s.live.All() {
		if !t.Placing.Joined() {
			continue
		}
		if last == nil || !sameBars(t, last) { // neighbouring tasks often have the same needs
			last, needs = t, s.access.Tokens.NeedsOf(t)
		}
		change.Set(&t.Placing, needs)
	}
}

// sameBars reports whether NeedsOf obviously returns the same for two tasks that a worker runs.
func sameBars(a, b *record.Task) bool {
	plain := func(o *record.TaskOptions) bool { return o == nil || (o.Sharing == nil && len(o.Needs) == 0) }
	return plain(a.Options) && plain(b.Options) && a.Namespace == b.Namespace && a.Options.QueueName() == b.Options.QueueName()
}

// dismissWorkers removes the worker machines whose token has ended. Their tasks are queued again
// without blame.
func (s *State) dismissWorkers() {
	var ended []*record.Worker
	for _, w := range s.workers.All() {
		if w.By == "" { // not a worker machine
			continue
		}
		if _, r := s.ValidToken(w.By); r.Code != record.OK {
			ended = append(ended, w)
			s.workers.Drain(&record.DrainWorker{Worker: w.ID, Drain: true}) // so that none receives the tasks of another
		}
	}
	for _, w := range ended {
		s.emit(record.Effect{Kind: record.WorkerDismissed, Worker: w.ID, Incarnation: w.Incarnation})
		s.workerLost(&record.WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	}
	if len(ended) > 0 && s.placement.UpdateServed() {
		s.reviewPlaces()
	}
}

// mayReceiveInputs reports whether a worker may have the results that a task folds or depends on.
func (s *State) mayReceiveInputs(w *record.Worker, t *record.Task) bool {
	if w.By == "" { // not a worker machine
		return true
	}
	token := s.access.Tokens.Get(w.By)
	if token == nil || !token.LimitsWorkers() {
		return true
	}
	foreign := func(id string) bool {
		x := s.InputOf(t, id)
		return x != nil && !token.Admits(x)
	}
	for i := range s.pipelines.EarlierOf(t) {
		if x := s.pipelines.FirstProducer(t, i); x != nil && !token.Admits(x) { // the tasks of a map have the same queue and handler
			return false
		}
	}
	return (t.FoldOf == "" || !foreign(t.FoldOf)) && !slices.ContainsFunc(t.Timing().After, foreign)
}

// bar keeps a task away from the workers of a token. The token record.EarlyWorkers stands for the
// workers of releases that cannot load its large variables. The task was a candidate, and becomes
// one again.
func (s *State) bar(t *record.Task, token string) {
	x := t.Sharing()
	// Tokens that no longer exist leave the list.
	x.Barred = append(slices.DeleteFunc(x.Barred, func(id string) bool { return id != record.EarlyWorkers && s.access.Tokens.Get(id) == nil }), token)
	s.touch(t)
	s.updateBars(t)
	if len(t.Places) > 0 && t.Strands(s.Level) { // no worker is left that could run the transaction
		s.dequeue(t)
		s.takePlaces(t)
		return
	}
	s.addCandidate(t)
}
