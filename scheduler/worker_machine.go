package scheduler

import (
	"slices"

	"farm/scheduler/record"
)

// A worker machine is a worker outside the nodes that runs cells. It belongs to its token, whose
// patterns limit the tasks that it gets. Each live task has a bar ([placement.Bar]) for every token
// with patterns that does not admit it, which keeps it from the workers of that token. These rules
// keep the bars up to date, and remove the worker machines whose token has ended.

// updateBars derives the bars of a live task again. Call it after a change of the task's imports or
// of Sharing.Barred.
func (s *State) updateBars(task *record.Task) {
	s.placement.ChangeNeeds().Set(&task.Placing, s.access.Tokens.NeedsOf(task))
	s.placement.SetAvoided(&task.Placing, s.health.Avoided(task))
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
	s.reviewStranded()
}

// updateAllBars derives the bars of all live tasks again, after a change of the tokens with
// patterns.
func (s *State) updateAllBars() {
	change := s.placement.ChangeNeeds()
	var last *record.Task
	var needs []string
	for task := range s.live.All() {
		if !task.Placing.Joined() {
			continue
		}
		if last == nil || !sameBars(task, last) { // neighbouring tasks often have the same needs
			last, needs = task, s.access.Tokens.NeedsOf(task)
		}
		change.Set(&task.Placing, needs)
	}
}

// sameBars reports whether NeedsOf obviously returns the same for two tasks that a worker runs.
func sameBars(a, b *record.Task) bool {
	isPlain := func(o *record.TaskOptions) bool { return o == nil || (o.Sharing == nil && len(o.Needs) == 0) }
	return isPlain(a.Options) && isPlain(b.Options) && a.Namespace == b.Namespace && a.Options.QueueName() == b.Options.QueueName()
}

// dismissWorkers removes the worker machines whose token has ended. Their tasks are queued again
// without blame.
func (s *State) dismissWorkers() {
	var ended []*record.Worker
	for _, worker := range s.workers.All() {
		if worker.By == "" { // not a worker machine
			continue
		}
		if _, r := s.ValidToken(worker.By); r.Code != record.OK {
			ended = append(ended, worker)
			s.workers.Drain(&record.DrainWorker{Worker: worker.ID, Drain: true}) // so that none receives the tasks of another
		}
	}
	for _, worker := range ended {
		s.emit(record.Effect{Kind: record.WorkerDismissed, Worker: worker.ID, Incarnation: worker.Incarnation})
		s.workerLost(&record.WorkerLost{Worker: worker.ID, Incarnation: worker.Incarnation})
	}
	if len(ended) > 0 {
		s.reviewStrandedIfNeeded()
	}
}

// mayReceiveInputs reports whether a worker may have the results that a task folds or depends on.
func (s *State) mayReceiveInputs(worker *record.Worker, task *record.Task) bool {
	if worker.By == "" { // not a worker machine
		return true
	}
	token := s.access.Tokens.Get(worker.By)
	if token == nil || !token.LimitsWorkers() {
		return true
	}
	isForbidden := func(id string) bool {
		input := s.InputOf(task, id)
		return input != nil && !token.Admits(input)
	}
	// The tasks of an earlier job have the same queue and handler, so the first stands for all.
	for i := range s.pipelines.EarlierOf(task) {
		if input := s.pipelines.FirstProducer(task, i); input != nil && !token.Admits(input) {
			return false
		}
	}
	if task.FoldOf != "" && isForbidden(task.FoldOf) {
		return false
	}
	return !slices.ContainsFunc(task.Timing().After, isForbidden)
}

// barFromWorkers keeps a task away from the workers of a token. The token record.EarlyWorkers
// stands for the workers of releases that cannot load its large variables. The task was a
// candidate, and becomes one again.
func (s *State) barFromWorkers(task *record.Task, token string) {
	sharing := task.Sharing()
	isGone := func(id string) bool { return id != record.EarlyWorkers && s.access.Tokens.Get(id) == nil }
	sharing.Barred = append(slices.DeleteFunc(sharing.Barred, isGone), token)
	s.touch(task)
	s.updateBars(task)
	if len(task.Places) > 0 && task.ShouldBeStranded(s.Level) { // no worker is left that could run the transaction
		s.dequeue(task)
		s.takePlaces(task)
		return
	}
	s.addCandidate(task)
}
