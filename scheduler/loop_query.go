package scheduler

import (
	"fmt"

	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// These queries describe loops to their clients and to the leader. None changes the replicated
// state. Clients ask several times a second, so the queries look at the group of a loop, and not at
// all live tasks.

// Loops returns the running, failed and recently stopped loops that a token sees, the oldest first.
func (s *State) Loops(token *record.Token) (list []*record.StepInfo) {
	for _, step := range s.steps.OpenLoops() {
		if !step.Undone && loops.SeesStep(token, step) {
			list = append(list, s.describeStep(step))
		}
	}
	return list
}

// TakeLoopCounts returns the counts of events in loops since its last call, or since Load. They are
// not part of the replicated state.
func (s *State) TakeLoopCounts() record.LoopCounts { return s.steps.TakeCounts() }

// LoopWaitsFor describes a task of a loop that does not start until somebody acts, or returns "".
// The token can be nil.
func (s *State) LoopWaitsFor(id string, token *record.Token) string {
	step := s.steps.Get(id)
	if step == nil || !step.IsLoop() {
		return ""
	}
	reasons := s.WaitReasons()
	for _, task := range s.nextTasksOf(step) {
		reason := reasons.Of(task)
		if !reason.Stuck {
			continue
		}
		if token.Hides(task) {
			return "a task to which the token does not apply cannot start; ask an administrator"
		}
		return fmt.Sprintf("task %s waits for %s; %s", task.ID, reason.Text, reason.Remedy)
	}
	return ""
}

// maxExaminedOfRound is the number of live tasks behind a round's first part that nextTasksOf
// examines.
const maxExaminedOfRound = 1000

// nextTasksOf returns tasks for which a loop waits now: the first tasks in the queues of its
// namespaces, and some tasks elsewhere, such as the subtask for a handler that no worker has.
func (s *State) nextTasksOf(step *loops.Step) (tasks []*record.Task) {
	for _, name := range step.Group {
		// A pausing loop waits for other work between two rounds.
		if task := s.Head(name); s.steps.StepOf(task) == step || (task != nil && step.IsPausing()) {
			tasks = append(tasks, task)
		}
	}
	firstPart := s.Task(step.PartID(step.Round, 0 /* position */))
	if firstPart == nil {
		return tasks
	}
	s.LiveFrom(firstPart.Order, maxExaminedOfRound, func(task *record.Task) bool {
		_, inGroup := step.Positions[task.Namespace]
		if !inGroup && s.steps.StepOf(task) == step && !task.IsBuffered() {
			tasks = append(tasks, task)
		}
		return true
	})
	return tasks
}

// LoopHistory returns the history of a loop, or nil if the token sees no such loop. A nil token
// sees all.
func (s *State) LoopHistory(id string, token *record.Token, query record.LoopHistoryQuery) *record.LoopHistory {
	return s.steps.ReadHistory(id, token, query, &s.namespaces, s.tasks, s.Level)
}

// LoopsBySpace returns the IDs of the loops that a token sees, the largest first. It compares the
// size of their files, then the size of their output, and then prefers the newer loop. With
// onlyClosed, it leaves out the loops that State.Loops lists.
//
// A loop history records the ID of its loop only from feature level 11 on. An older loop is found
// only through its files.
func (s *State) LoopsBySpace(token *record.Token, onlyClosed bool, limit int) (ids []string) {
	return s.steps.LoopsBySpace(token, onlyClosed, limit)
}

// CanFreeFiles reports whether the command FreeFiles would remove files at a log time. It
// removes those files of loops that a client has received.
func (s *State) CanFreeFiles(now int64) bool {
	at := s.moment()
	at.Now = max(at.Now, now)
	return s.retention.CanFreeFiles(s.fullReason != "", at)
}

// Membership describes a namespace in the group of a running loop that lets other work run there
// only between two rounds.
type Membership struct {
	Loop        string // empty if there is no such loop
	WholeRounds bool   // State.AfterRounds shows the namespace as of the last whole round
	HidesTasks  bool   // that view also hides the effects of the unfinished tasks

	isExposed bool // readers see its present content, because a transaction holds it
}

// Membership returns the role of a namespace in a running loop.
func (s *State) Membership(name string) Membership {
	step := s.steps.SteeringLoop(name)
	m := Membership{isExposed: s.gate.Exposes(name)}
	if step.IsSteerable() {
		m.Loop = step.ID
		m.WholeRounds = step.ShowsWholeRounds()
		m.HidesTasks = step.HidesTasks()
	}
	return m
}

// WorkingCopyOf describes the working copy on which a running task runs, for the task's worker. The
// result is zero for a task outside a store interval.
func (s *State) WorkingCopyOf(task *record.Task) record.WorkingCopy {
	return s.homeWorkers.WorkingCopyOf(task, s.Level)
}

// WorkingCopyHomeWorker returns the worker whose working copy of a namespace belongs to a store
// interval. It returns "" if that interval is not open.
func (s *State) WorkingCopyHomeWorker(namespace string, interval uint64) string {
	step := s.steps.IntervalIn(namespace)
	if step == nil || step.StoreInterval.Number != interval {
		return ""
	}
	return s.namespaces.GetOrEmpty(namespace).Worker
}

// UnstoredWorkingCopies returns the number of namespaces that a worker must still store before it
// can end without a loss. It is 0 at the feature levels at which a drain is a loss anyway. It
// leaves out the rounds that a paused queue holds up, because whoever has paused it may resume it
// only after the drain.
func (s *State) UnstoredWorkingCopies(worker *record.Worker) (count int) {
	return s.homeWorkers.UnstoredOn(worker, s.Level)
}

// StoresBefore returns the loops that must commit their working copies before a command. A nil
// command stands for the stop of a node.
func (s *State) StoresBefore(cmd record.Command) record.NeededStores {
	return s.homeWorkers.StoresBefore(cmd, &s.access.Tokens, s.Level)
}

// StoreIntervalsOn returns the loops that would lose rounds with a worker, with the log times at
// which their store intervals have begun. It returns nil at the feature levels at which the farm
// does not wait for them.
func (s *State) StoreIntervalsOn(worker *record.Worker) map[string]int64 {
	return s.homeWorkers.IntervalsOn(worker, s.Level)
}

// FastPaths returns the fast-path runs that are under way or have just ended. In such a run, the
// rounds of a loop need no tasks. It writes few log entries, so the clock of the state is behind.
// The caller therefore passes the present log time.
func (s *State) FastPaths(now int64) (list []record.FastPathInfo) {
	at := s.moment()
	at.Now = max(at.Now, now)
	for _, step := range s.steps.OpenLoops() {
		info, exists := step.DescribeFastPath()
		if !exists {
			continue
		}
		if !info.Ended { // tell the leader when it must end the run
			info.EndsWithRound = info.Stops || s.obstacleToStoreInterval(step) != loops.NoCause
			info.EndsWithSuperstep = !s.callsPassFreely(step)
			s.homeWorkers.JudgeFastPath(step, &info, at)
		}
		list = append(list, info)
	}
	return list
}
