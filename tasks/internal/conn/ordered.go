package conn

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/work/feature"
)

// Unanswered calls can overtake each other when the leader changes or is overloaded, but a namespace runs its tasks in the order
// of their submission. So each submission names the new task before it in its namespace, and the farm refuses one that comes too
// early. A further round repeats those. A farm without that feature gets rounds with one task for each namespace.

// sequence is a list of submissions of which some share a namespace.
type sequence struct {
	calls  []*api.Call
	failed []error         // for each call
	old    []bool          // for each call: its ID is in use, so the existence of that task proves nothing about earlier calls
	halted map[string]bool // namespaces with a task that the caller may repeat, and that later ones must not pass
}

// doInOrder is DoAll for a sequence.
func (c *Conn) doInOrder(ctx context.Context, calls []*api.Call, each func(i int, r *api.Reply)) error {
	s := sequence{calls: calls, failed: make([]error, len(calls)), old: make([]bool, len(calls)), halted: map[string]bool{}}
	canFollow, err := c.Has(ctx, feature.Following)
	if canFollow {
		err = c.findOld(ctx, calls, s.old)
	}
	if err != nil {
		return &CallError{Calls: len(calls), Err: err}
	}
	pending := make([]int, len(calls))
	for i := range pending {
		pending[i] = i
	}
	for size := len(calls); len(pending) > 0; {
		round := pending[:min(size, len(pending))]
		sent := s.chain(round)
		if !canFollow {
			sent = sent[:countIndependent(sent)]
		}
		errs := c.doAtOnce(ctx, sent, func(i int, r *api.Reply) { each(round[i], r) })
		halted := len(s.halted)
		again := s.settle(round, sent, errs)
		if last := len(errs) - 1; last < len(sent)-1 { // that call could not start
			s.failed[round[last]] = errs[last]
			break
		}
		if slices.ContainsFunc(errs, isUnanswered) {
			break
		}
		settled := len(sent) - len(again)
		pending = pending[settled:]
		copy(pending, again)
		if len(s.halted) > halted {
			pending = slices.DeleteFunc(pending, func(i int) bool { return s.halted[calls[i].GetSubmit().Namespace] })
		}
		size = 4 * settled // if every round had all remaining calls, many refusals would take quadratic time
	}
	return firstError(s.failed, len(calls))
}

// findOld marks the submissions whose ID the farm or an earlier one of them has.
func (c *Conn) findOld(ctx context.Context, calls []*api.Call, old []bool) error {
	seen := make(map[string]bool, len(calls))
	questions := make([]*api.Call, len(calls))
	for i, call := range calls {
		id := call.GetSubmit().Id
		old[i], seen[id] = seen[id], true
		questions[i] = &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}}
	}
	errs := c.doAtOnce(ctx, questions, func(i int, _ *api.Reply) { old[i] = true })
	if i := slices.IndexFunc(errs, isUnanswered); i >= 0 {
		return errs[i]
	}
	return nil
}

// chain returns copies of the calls with these indexes, each with the task that it follows.
func (s *sequence) chain(round []int) []*api.Call {
	copies := make([]*api.Call, len(round)) // the connection may still read the calls of an earlier round
	last := map[string]string{}
	for k, i := range round {
		copies[k] = proto.CloneOf(s.calls[i])
		task := copies[k].GetSubmit()
		task.Follows = last[task.Namespace]
		if task.Namespace != "" && !s.old[i] {
			last[task.Namespace] = task.Id
		}
	}
	return copies
}

// settle notes the errors of a round, and returns the indexes of the calls that need another one. The first call never does.
func (s *sequence) settle(round []int, sent []*api.Call, errs []error) (again []int) {
	for k, err := range errs {
		task := sent[k].GetSubmit()
		needsOthers := task.Follows != "" || len(task.After) > 0
		if k > 0 && needsOthers && errors.Is(err, ErrNotFound) {
			again = append(again, round[k])
			continue
		}
		s.failed[round[k]] = err
		isPassing := RefusedFor(err, api.Reason_NO_ROOM) || RefusedFor(err, api.Reason_MISSING_CHUNKS)
		if isPassing && task.Namespace != "" {
			s.halted[task.Namespace] = true
		}
	}
	return again
}

// isUnanswered reports whether a call has ended without a decision of the farm.
func isUnanswered(err error) bool {
	return errors.Is(err, ErrTimeout) || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrClosed) || errors.Is(err, context.Canceled)
}

// countIndependent returns the number of calls before the first one that submits to the same namespace as an earlier one.
func countIndependent(calls []*api.Call) int {
	seen := map[string]bool{}
	for i, call := range calls {
		name := call.GetSubmit().GetNamespace()
		if name != "" && seen[name] {
			return i
		}
		seen[name] = true
	}
	return len(calls)
}
