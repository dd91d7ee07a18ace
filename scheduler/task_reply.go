package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/work/source"
)

// A method submits a request together with its reply: a message to its own namespace that depends on the request. So the reply
// has its room from the start, and the end of the request cannot fail. Deployments and removals see it like any waiting message.
//
//	the request                             its reply                      a retry of the request
//	succeeds                                gets the result
//	returns an error, expires, is cancelled gets that error                is refused
//	fails because of a dependency           gets that error                is refused
//	fails in another way, and is parked     keeps waiting                  is its repair
//	is removed while it is parked           gets an error
//
// If the reply has been cancelled, nobody would hear an error. The request then ends like any other message.

// awaitsReply reports whether a task is a request whose reply can still run, perhaps after a retry.
func (l tieRecords) awaitsReply(t *TaskRecord) bool {
	x := t.tie()
	return t.Source() == source.Request && l.owner(x.sender, replyName(x.reply)) != ""
}

// markReplied decides whether the end of a request is the outcome for its reply.
func (s *State) markReplied(t *TaskRecord) {
	if !s.retention.ties().awaitsReply(t) || t.needsRepair() {
		return
	}
	reply := s.Task(t.tie().reply) // nil if the request expires in the report that creates both
	if reply != nil && reply.State.Final() {
		return
	}
	t.Options.tie.replied = true
	// Only now does the reply become a message of a step. That step would otherwise wait for a delay, or for a repair.
	if reply != nil && reply.Origin() == "" {
		reply.Options.origin = t.Origin()
		s.live.countMessage(reply, 1)
		s.touch(reply)
		s.linkReply(reply, t)
	}
}

// needsRepair reports whether a request has failed without an answer of its method, and although it is still wanted.
func (t *TaskRecord) needsRepair() bool {
	verdict := t.verdict()
	isGivenUp := t.Cancelling || verdict == source.Expired || verdict == source.Dependency
	return t.State == Failed && !isGivenUp && t.failure().kind != source.Returned
}

// borrowRetries raises the retries of a task to those of its step.
func (t *TaskRecord) borrowRetries(retries uint32, level uint64) {
	if retries <= t.Retries {
		return
	}
	if level >= singleAnswers && t.Source() == source.Request {
		t.Options.tie.lent += retries - t.Retries
	}
	t.Retries = retries
}

// retriesAfter returns the number of retries that apply to a kind of failure.
//
// The retries of a step are meant for crashes, but the error that a request returns is an answer, such
// as "the card was declined". Only its sender knows whether asking again is safe. So in a loop with four
// retries, a request that panics has five attempts, and a declined one has one, unless the sender has
// asked for more. Retries that were lent below the level singleAnswers count as the sender's, because
// no record tells them apart.
func (t *TaskRecord) retriesAfter(kind source.Failure) uint32 {
	if kind == source.Returned {
		return t.Retries - t.tie().lent
	}
	return t.Retries
}

// cancelFinished answers the cancellation of a finished task. An operator must not believe that it has ended the wait of a sender.
func (s *State) cancelFinished(id string) Result {
	awaitsRepair := func(t *TaskRecord) bool { return t.Source() == source.Reply && !s.tasks.hasOutcomeFor(t) }
	if slices.ContainsFunc(s.dependencies.waiting[id], awaitsRepair) {
		return refuse(Conflict, `task %s has failed, and its sender waits for a reply: use "farm task retry" or "farm task remove"`, id)
	}
	return Result{Code: Duplicate, Detail: "the task is finished"}
}

// hasOutcomeFor reports whether the request of a reply can never run again.
func (l taskTable) hasOutcomeFor(reply *TaskRecord) bool {
	request := l.find(reply.tie().request)
	return request == nil || request.State == Succeeded || request.tie().replied
}

// waitAgain undoes dependencies.take for a reply.
func (d *dependencies) waitAgain(reply *TaskRecord) {
	id := reply.tie().request
	i, _ := slices.BinarySearchFunc(d.waiting[id], reply, func(a, b *TaskRecord) int { return cmp.Compare(a.Order, b.Order) })
	d.waiting[id] = slices.Insert(d.waiting[id], i, reply)
}

// keptForReply reports whether a finished task has an outcome that its reply has yet to read.
func (r *retentionStore) keptForReply(t *TaskRecord) bool {
	hasOutcome := t.State == Succeeded || t.tie().replied
	return hasOutcome && tieRecords{r.rec}.awaitsReply(t)
}

func neededByReply(t *TaskRecord) Result {
	return refuse(Conflict, "the reply %s still needs the outcome of task %s: let that reply run, or cancel and remove it", t.tie().reply, t.ID)
}
