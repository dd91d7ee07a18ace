package tasks

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"farm/api"
	"farm/internal/work/awaited"
	"farm/internal/work/feature"
	"farm/internal/work/kinds"
)

// These values for Filter.State select a part of the failed tasks, and are never the state of a task. Neither selects a
// call whose method has returned an error to a waiting caller.
const (
	// Unheard selects the failed tasks for which Info.Heard is false, such as messages and timers. Use it for RetryAll.
	Unheard State = "unheard"
	// Unconfirmed selects the failed calls of deployed methods that are problems of the farm although Info.Heard is
	// true: their callers did not wait, or they broke off, for example with a panic.
	Unconfirmed State = "unconfirmed"
)

// isPartOfFailed reports whether the state of a filter selects only some of the failed tasks.
func (s State) isPartOfFailed() bool { return s == Unheard || s == Unconfirmed }

// searchUnheardAmongFailed answers a search for Unheard with a leader that lacks this state. Such a leader does not say who has
// heard a failure, so all calls of methods are left out, except for messages and timers.
func (c *Client) searchUnheardAmongFailed(ctx context.Context, q *api.SearchTasks) (*api.TaskList, error) {
	hasCallers, err := c.conn.Has(ctx, feature.Deployments)
	if err != nil {
		return nil, err
	}
	q.List.State = string(Failed)
	if !hasCallers {
		return c.askIndex(ctx, q)
	}
	if q.Count {
		q.Count, q.List.Limit = false, maxPage
	}
	page, err := c.askIndex(ctx, q)
	if err != nil || page == nil {
		return nil, err
	}
	failed := len(page.Tasks)
	page.Tasks = slices.DeleteFunc(page.Tasks, func(t *api.Task) bool {
		return t.Kind == string(kinds.Program) && t.Namespace != "" && t.Parent == ""
	})
	if len(page.Tasks) < failed {
		warnOnce("the leader runs an older version, so the state unheard leaves out all methods that clients or schedules have called")
	}
	page.Count, page.Examined = uint64(len(page.Tasks)), max(page.Examined, uint64(failed))
	return page, nil
}

// RetriedAnswers counts the tasks of a selection for which Info.Heard is true.
type RetriedAnswers struct {
	Repeated int // they run again
	Final    int // they stay as they are, because a token with RoleCall has made them
}

// RetryAllCounting is RetryAll, and also adds to the counts while it proceeds.
func (c *Client) RetryAllCounting(ctx context.Context, f Filter, counts *RetriedAnswers) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		list, err := c.parked(ctx, f)
		if err != nil {
			yield("", err)
			return
		}
		selected := len(list)
		list = slices.DeleteFunc(list, func(t parkedTask) bool { return t.final }) // the farm would refuse each of them
		counts.Final += selected - len(list)
		heard := map[string]bool{}
		for _, t := range list {
			if t.heard {
				heard[t.id] = true
			}
		}
		c.changeTasks(ctx, "retry", dependenciesFirst(list), func(id string, err error) bool {
			if err == nil && heard[id] {
				counts.Repeated++
			}
			return yield(id, err)
		})
	}
}

// Detach tells the farm that this client has stopped waiting for the call of a deployed method. The call continues, and its
// error will be Unconfirmed, so that an operator sees it. Run does that in the background when its context ends.
//
// Detach does nothing for finished calls and other tasks, or below feature level 8.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) Detach(ctx context.Context, id string) error {
	known, err := c.conn.SeemsToHave(ctx, feature.FinalAnswers)
	if known {
		_, err = c.conn.Do(ctx, &api.Call{Op: &api.Call_Detach{Detach: &api.Detach{Id: id}}}, false)
	}
	if err != nil {
		return fmt.Errorf("detach from %s: %w", id, err)
	}
	return nil
}

// noteDetached marks the call of a method in a request that does not wait, unless an interface of farm will wait for it.
func noteDetached(ctx context.Context, msg *api.Submit) {
	msg.Detached = kinds.ReceiverOf(msg.Work.Call) != "" && !awaited.In(ctx)
}
