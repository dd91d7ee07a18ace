package tasks

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/internal/work/warning/caution"
)

// The farm tracks who knows of each failure. If a client has seen it, the client may have repeated
// the work, so a retry needs care. If nobody has, an operator must learn of it. An error that a
// method returns to its waiting caller is an answer, and no problem of the farm.

// These values for Filter.State select a part of the failed tasks, and are never the state of a
// task. Neither selects a call whose method has returned an error to a waiting caller.
const (
	// Unheard selects the failed tasks for which Info.Heard is false, such as messages and timers.
	Unheard State = "unheard"
	// Unconfirmed selects the failed tasks that are problems of the farm although Info.Heard is
	// true: tasks for which a client has waited, and calls of deployed methods that were detached
	// or broke off.
	Unconfirmed State = "unconfirmed"
)

// isPartOfFailed reports whether the state of a filter selects only some of the failed tasks.
func (s State) isPartOfFailed() bool { return s == Unheard || s == Unconfirmed }

// RetriedAnswers counts the tasks that a filter selects and whose failure a client may have seen
// (Info.Heard).
type RetriedAnswers struct {
	Repeated int // they run again
	Final    int // they stay as they are, because their caller had a token with RoleCall
}

// RetryAllCounting is RetryAll, and also adds to the counts while it proceeds. Info.Cautions
// explains the cautions, for which it leaves tasks out.
func (c *Client) RetryAllCounting(ctx context.Context, f Filter, counts *RetriedAnswers) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if err := caution.CheckAccepted(f.Accept); err != nil {
			yield("", fmt.Errorf("%w: %w", ErrInvalid, err))
			return
		}
		withCautions := f
		withCautions.WithoutCautions = false         // the plan must see the tasks with cautions, to count them
		list, err := c.listParked(ctx, withCautions) // the failed and cancelled tasks that the filter selects
		if err != nil {
			yield("", err)
			return
		}
		plan := planRetry(list, &f)
		counts.Final += plan.final
		timers, wantsMore := 0, true
		c.changeTasks(ctx, "retry", plan.ids, func(id string, err error) bool {
			if err == nil && plan.chosen[id].heard {
				counts.Repeated++
			}
			if err == nil && plan.chosen[id].keepsStart {
				timers++
			}
			// An empty ID comes with an error that ends the whole retry.
			wantsMore = yield(id, err) && id != ""
			return wantsMore
		})
		if timers > 0 {
			warning.Tell(ctx, fmt.Sprintf("timers of objects (%d) keep their start times", timers))
		}
		if plan.leftOut.Tasks == 0 || !wantsMore {
			return
		}
		if f.WithoutCautions {
			warning.Tell(ctx, "left out "+plan.leftOut.String())
			return
		}
		yield("", &cautionError{plan.leftOut})
	}
}

// Detach tells the farm that this client has stopped waiting for the call of a deployed method. The
// call continues, and its error will be Unconfirmed, so that an operator sees it. Run does that in
// the background when its context ends.
//
// Detach does nothing for finished calls and other tasks.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) Detach(ctx context.Context, id string) error {
	_, err := c.do(ctx, &api.Call{Op: &api.Call_Detach{Detach: &api.Detach{Id: id}}})
	if err != nil {
		return fmt.Errorf("detach from %s: %w", id, err)
	}
	return nil
}

// markDetached prepares a submission that does not wait for the result. It records whether the
// caller has promised to wait later. If not, the call of a method counts as detached.
func markDetached(ctx context.Context, msg *api.Submit) {
	msg.Awaited, msg.ReportsWaits = taskopts.IsAwaited(ctx), true
	msg.Detached = kinds.ReceiverOf(msg.Work.Call) != "" && !msg.Awaited
}

// reportHeardTimeout limits the time for which reportHeard delays a result.
const reportHeardTimeout = 5 * time.Second

// mustReportHeard reports whether the farm assumes that nobody has seen the failure of a task,
// until a client reports otherwise. The tasks of a job are exempt: their map has declared at their
// submission whether it waits.
func mustReportHeard(t *api.Task) bool {
	isUnheard := State(t.GetState()) == Failed && !t.GetHeard()
	return isUnheard && t.GetJob() == "" && source.Named(t.GetSource()).NeedsHearing()
}

// reportHeard tells the farm that this client has got a failure which the farm takes for unheard.
func (c *Client) reportHeard(ctx context.Context, t *api.Task) {
	if !mustReportHeard(t) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reportHeardTimeout)
	defer cancel()
	r, err := c.do(ctx, &api.Call{Op: &api.Call_Hear{Hear: &api.Hear{Id: t.Id, Order: t.Order}}})
	t.Heard = r.GetTask().GetHeard()
	if err != nil && !errors.Is(err, ErrDenied) { // a token that only reads cannot repeat the work
		warnUser(ctx, "the farm may not know that this client has seen the failure: %v", err)
	}
}
