package conn

import (
	"context"
	"errors"
	"slices"

	"farm/internal/api"
)

// Unanswered calls can overtake each other when the leader changes or is overloaded, but a
// namespace runs its tasks in the order of their submission. So each submission names the task that
// it follows, and the farm refuses a submission that arrives before that task. The client sends the
// submissions in rounds, and each round repeats those that came too early.

// sequence is a list of submissions of which some share a namespace.
type sequence struct {
	conn    *Conn
	calls   []*api.Call
	onReply func(i int, r *api.Reply)

	failed  []error // for each call
	idInUse []bool  // for each call: its ID is in use, so the existence of that task proves nothing about earlier calls
	// Namespaces with a temporary refusal; later tasks must not pass the refused one.
	halted map[string]bool
}

// doInOrder is DoAll for a sequence.
func (c *Conn) doInOrder(ctx context.Context, calls []*api.Call, each func(i int, r *api.Reply)) error {
	s := sequence{
		conn: c, calls: calls, onReply: each,
		failed: make([]error, len(calls)), idInUse: make([]bool, len(calls)), halted: map[string]bool{},
	}
	if err := c.findUsedIDs(ctx, calls, s.idInUse); err != nil {
		return &CallError{Calls: len(calls), Err: err}
	}
	s.submit(ctx)
	return firstError(s.failed, len(calls))
}

// submit sends the calls in rounds, until the farm has decided on all of them or gives no answer.
func (s *sequence) submit(ctx context.Context) {
	isHalted := func(i int) bool { return s.halted[s.calls[i].GetSubmit().Namespace] }
	pending := make([]int, len(s.calls)) // indexes of the calls
	for i := range pending {
		pending[i] = i
	}
	roundSize := len(pending)
	for isFirstRound := true; len(pending) > 0; isFirstRound = false {
		round := s.newRound(pending[:min(roundSize, len(pending))])
		s.chain(round, isFirstRound)
		errs := s.send(ctx, round)
		haltedBefore := len(s.halted)
		tooEarly := s.recordErrors(round, errs)
		if len(errs) < len(round) { // doAtOnce could not start the last call in errs
			last := len(errs) - 1
			s.failed[round[last].index] = errs[last]
			return
		}
		if slices.ContainsFunc(errs, isUnanswered) {
			return
		}
		decided := len(round) - len(tooEarly)
		// Replace the calls of this round with the calls that need another round.
		pending = pending[decided:]
		copy(pending, tooEarly)
		if len(s.halted) > haltedBefore {
			pending = slices.DeleteFunc(pending, isHalted)
		}
		// If every round had all remaining calls, many refusals would take quadratic time.
		roundSize = max(4*decided, len(round)/2)
	}
}

// send is doAtOnce for a round.
func (s *sequence) send(ctx context.Context, round []*link) []error {
	calls := make([]*api.Call, len(round))
	for k, l := range round {
		calls[k] = l.call
	}
	return s.conn.doAtOnce(ctx, calls, func(k int, r *api.Reply) {
		round[k].taskID = r.GetTask().GetId()
		s.onReply(round[k].index, r)
	})
}

// findUsedIDs marks the submissions whose ID is in use, in the farm or by an earlier call of the
// list.
func (c *Conn) findUsedIDs(ctx context.Context, calls []*api.Call, idInUse []bool) error {
	seen := make(map[string]bool, len(calls))
	questions := make([]*api.Call, len(calls))
	for i, call := range calls {
		id := call.GetSubmit().Id
		idInUse[i] = seen[id]
		seen[id] = true
		questions[i] = &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}}
	}
	errs := c.doAtOnce(ctx, questions, func(i int, _ *api.Reply) { idInUse[i] = true })
	if i := slices.IndexFunc(errs, isUnanswered); i >= 0 {
		return errs[i]
	}
	return nil
}

// recordErrors records the errors of a round, and returns the indexes of the calls that need
// another round. The first call of a round never does, so each round makes progress.
func (s *sequence) recordErrors(round []*link, errs []error) (tooEarly []int) {
	for k, err := range errs {
		l := round[k]
		task := l.call.GetSubmit()
		needsOthers := task.Follows != "" || len(task.After) > 0
		// The farm answers ErrNotFound while it lacks a task that this one follows or depends on.
		isEarly := k > 0 && needsOthers && errors.Is(err, ErrNotFound)
		isTemporary := RefusedFor(err, api.Reason_NO_ROOM) || RefusedFor(err, api.Reason_MISSING_CHUNKS)
		// The farm has accepted an earlier submission with the same unique key. See link.original.
		isDuplicate := l.original != nil && l.original.taskID != ""
		switch {
		case isDuplicate && (isEarly || isTemporary): // answer with the original's task
			s.onReply(l.index, &api.Reply{Result: &api.Reply_Task{Task: &api.Task{Id: l.original.taskID}}})
		case isEarly:
			tooEarly = append(tooEarly, l.index)
		default:
			s.failed[l.index] = err
			if isTemporary && task.Namespace != "" {
				s.halted[task.Namespace] = true
			}
		}
	}
	return tooEarly
}

// isUnanswered reports whether a call has ended without a decision of the farm.
func isUnanswered(err error) bool {
	return errors.Is(err, ErrTimeout) || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrClosed) || errors.Is(err, context.Canceled)
}

// shareNamespace reports whether two of the calls submit to the same namespace.
func shareNamespace(calls []*api.Call) bool {
	seen := map[string]bool{}
	for _, call := range calls {
		name := call.GetSubmit().GetNamespace()
		if name != "" && seen[name] {
			return true
		}
		seen[name] = true
	}
	return false
}
