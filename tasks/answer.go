package tasks

import (
	"context"
	"iter"
	"slices"

	"farm/api"
	"farm/internal/work/awaited"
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

// noteDetached marks the call of a method in a request that does not wait, unless an interface of farm will wait for it.
func noteDetached(ctx context.Context, msg *api.Submit) {
	msg.Detached = kinds.ReceiverOf(msg.Work.Call) != "" && !awaited.In(ctx)
}
