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
	for _, x := range s.steps.OpenLoops() {
		if !x.Undone && loops.SeesStep(token, x) {
			list = append(list, s.describeStep(x))
		}
	}
	return list
}

// TakeLoopCounts returns the counts since its last call, or since Load. They are not part of the
// replicated state.
func (s *State) TakeLoopCounts() record.LoopCounts { return s.steps.TakeCounts() }

// LoopWaitsFor describes a task of a loop that does not start until somebody acts, or returns "".
// The token can be nil.
func (s *State) LoopWaitsFor(id string, token *record.Token) string {
	x := s.steps.Get(id)
	if x == nil || !x.IsLoop() {
		return ""
	}
	reasons := s.WaitReasons()
	for _, t := range s.nextTasksOf(x) {
		switch reason := reasons.Of(t); {
		case !reason.Stuck:
		case token.Hides(t):
			return "a task to which the token does not apply cannot start; ask an administrator"
		default:
			return fmt.Sprintf("task %s waits for %s; %s", t.ID, reason.Text, reason.Remedy)
		}
	}
	return ""
}

// examinedOfRound is the number of live tasks behind a round's first part that nextTasksOf
// examines.
const examinedOfRound = 1000

// nextTasksOf returns tasks for which a loop waits now: the first tasks in the queues of its
// namespaces, and some tasks elsewhere, such as the subtask for a handler that no worker has.
func (s *State) nextTasksOf(x *loops.Step) (list []*record.Task) {
	for _, name := range x.Group {
		// A pausing loop waits for other work between two rounds.
		if t := s.Head(name); s.steps.StepOf(t) == x || (t != nil && x.IsPausing()) {
			list = append(list, t)
		}
	}
	first := s.Task(x.PartID(x.Round, 0))
	if first == nil {
		return list
	}
	s.LiveFrom(first.Order, examinedOfRound, func(t *record.Task) bool {
		_, inGroup := x.Positions[t.Namespace]
		if !inGroup && s.steps.StepOf(t) == x && !t.IsBuffered() {
			list = append(list, t)
		}
		return true
	})
	return list
}

// LoopHistory returns the history of a loop, or nil if the token sees no such loop. A nil token
// sees all.
func (s *State) LoopHistory(id string, token *record.Token, q record.LoopHistoryQuery) *record.LoopHistory {
	return s.steps.ReadHistory(id, token, q, &s.namespaces, s.tasks, s.Level)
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

// FilesCanGiveWay reports whether FreeFiles would remove files at a log time: files of loops that a
// client has received.
func (s *State) FilesCanGiveWay(now int64) bool {
	at := s.moment()
	at.Now = max(at.Now, now)
	return s.retention.CanFreeFiles(s.full != "", at)
}

// Membership describes a namespace in the group of a running loop that lets other work run there
// only between two rounds.
type Membership struct {
	Loop        string // empty if there is no such loop
	WholeRounds bool   // AfterRounds shows the end of a round
	HidesTasks  bool   // it also shows no effect of the unfinished tasks

	isExposed bool // readers see its present content, because a transaction holds it
}

// Membership returns the role of a namespace in a running loop.
func (s *State) Membership(name string) Membership {
	x := s.steps.SteeringLoop(name)
	m := Membership{isExposed: s.gate.Exposes(name)}
	if x.IsSteerable() {
		m.Loop, m.WholeRounds = x.ID, x.ShowsWholeRounds()
		m.HidesTasks = x.HidesTasks()
	}
	return m
}

// WorkingCopyOf tells the worker of a running task on which uncommitted variables of a loop the
// task runs. The result is zero for most tasks.
func (s *State) WorkingCopyOf(t *record.Task) record.WorkingCopy {
	return s.homeWorkers.WorkingCopyOf(t, s.Level)
}

// WorkingCopyHomeWorker returns the worker whose working copy of a namespace belongs to a store
// interval. It returns "" if that interval is not open.
func (s *State) WorkingCopyHomeWorker(namespace string, interval uint64) string {
	x := s.steps.IntervalIn(namespace)
	if x == nil || x.StoreInterval.Number != interval {
		return ""
	}
	return s.namespaces.GetOrEmpty(namespace).Worker
}

// UnstoredWorkingCopies returns the number of namespaces that a worker must still store before it
// can end without a loss. It is 0 at the feature levels at which a drain is a loss anyway. It
// leaves out the rounds that a paused queue holds up, because whoever has paused it may resume it
// only after the drain.
func (s *State) UnstoredWorkingCopies(w *record.Worker) (count int) {
	return s.homeWorkers.UnstoredOn(w, s.Level)
}

// StoresBefore returns the loops that must commit their working copies before a command. A nil
// command stands for the stop of a node.
func (s *State) StoresBefore(c record.Command) record.NeededStores {
	return s.homeWorkers.StoresBefore(c, &s.access.Tokens, s.Level)
}

// StoreIntervalsOn returns the loops that would lose rounds with a worker, with the log times at
// which their store intervals have begun. It returns nil at the feature levels at which the farm
// does not wait for them.
func (s *State) StoreIntervalsOn(w *record.Worker) map[string]int64 {
	return s.homeWorkers.IntervalsOn(w, s.Level)
}

// FastPaths returns the fast-path runs that the leader runs or has ended. In such a run, the rounds
// of a loop need no tasks. It writes few log entries, so the clock of the state is behind. The
// caller therefore passes the present log time.
func (s *State) FastPaths(now int64) (list []record.FastPathInfo) {
	at := s.moment()
	at.Now = max(at.Now, now)
	for _, x := range s.steps.OpenLoops() {
		v, exists := x.DescribeFastPath()
		if !exists {
			continue
		}
		if !v.Ended {
			v.EndsWithRound = v.Stops || s.obstacleToStoreInterval(x) != loops.NoCause
			v.EndsWithSuperstep = !s.callsPassFreely(x)
			s.homeWorkers.JudgeFastPath(x, &v, at)
		}
		list = append(list, v)
	}
	return list
}
