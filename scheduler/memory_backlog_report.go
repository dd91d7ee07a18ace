package scheduler

import (
	"slices"

	"farm/scheduler/record"
)

// The report of a task can add subtasks and namespaces to a large backlog or pool;
// memory_backlog.go defines these terms. But the task also frees its own memory, so one addition
// can be exempt:
//
//   - The task's successor is the first subtask that takes its place in a series, such as the next
//     tick of a timer.
//   - Without a successor, any one addition is exempt if the task's own backlog has at least two
//     shares. That backlog can then drain into another large one.
//
// The second rule asks for two shares because clients can fill a backlog up to one. Suppose that
// one share were enough, and that each order submits a mail while the backlog of mails is large.
// Clients could keep the orders at one share, each order would add its exempt mail, and the mails
// would grow without end.

// largeBacklogOfReport returns a large backlog or pool that the success of a task would enlarge,
// apart from the one exempt addition. children are the subtasks of the report, and newNamespaces is
// the number of namespaces that it creates.
func (s *State) largeBacklogOfReport(task *record.Task, children []*record.Submit, newNamespaces int) (id record.BacklogID, found bool) {
	var large []record.BacklogID // an element for each subtask or namespace that adds to one
	namespacePool := record.BacklogID{LongLived: record.NamespaceLongLived}
	if s.spareBytesIn(namespacePool) == 0 {
		large = slices.Repeat([]record.BacklogID{namespacePool}, newNamespaces)
	}
	ownBacklog := s.memory.BacklogOf(task)
	wantedPool := record.BacklogID{LongLived: record.FailureLongLived}
	// Retries are the way to shrink the pool of wanted tasks, so that pool must not stop them.
	isRetry := task.Timing().RetryID != nil
	hasSuccessor := false
	for _, child := range children {
		sketch := s.deployments.Sketch(child, task, s.moment())
		childBacklog := s.memory.BacklogOf(sketch)
		largeID, isLarge := s.largeBacklogOf(sketch, task)
		isNextTick := ownBacklog.Owner.Delayed && childBacklog.Owner == ownBacklog.Owner
		// The subtask joins a large backlog that the task, or a timer among its ancestors, has left.
		refillsBacklog := isLarge && (childBacklog == ownBacklog || s.resumesTimer(childBacklog.Owner, task))
		// A named timer, request or reply has a binding, and becomes a wanted task if it fails.
		mayBecomeWanted := child.Binding != nil
		switch {
		case !hasSuccessor && (isNextTick || refillsBacklog):
			hasSuccessor = true
		case isLarge:
			large = append(large, largeID)
		case mayBecomeWanted && !isRetry && s.spareBytesIn(wantedPool) == 0:
			large = append(large, wantedPool)
		}
	}
	exemptsAnyOne := !hasSuccessor && s.memory.Backlogs.Get(ownBacklog).Bytes >= 2*s.backlogShare()
	if len(large) == 0 || (len(large) == 1 && exemptsAnyOne) {
		return record.BacklogID{}, false
	}
	return large[0], true
}

// resumesTimer reports whether a subtask takes the place of a timer among its ancestors. For
// example, a timer asks another object, and the reply sets the next timer. Several descendants can
// claim that place, so the rule ends at 150% of the limit.
func (s *State) resumesTimer(childOwner record.OwnerKey, parent *record.Task) bool {
	if !childOwner.Delayed || s.isFarAboveLimit() {
		return false
	}
	timer := s.tasks.LastTimerOf(parent)
	if timer == nil {
		return false
	}
	owner := s.memory.BacklogOf(timer).Owner
	if d := s.DeploymentOf(timer.Namespace); d != nil && timer.CallsMethod() { // a finished call does not know its deployment
		owner.Deployment = d.Pattern
	}
	return owner == childOwner
}
