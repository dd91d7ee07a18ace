package tasks

import (
	"context"
	"fmt"
	"time"

	"farm/internal/api"
	"farm/internal/work/source"
	"farm/internal/work/warning"
)

// The source of a task is the reason why it exists, such as a client, a timer or a reply. An object
// relies on its timers and replies, so the user gets a warning when one is cancelled or removed.

// checkSourceFilter checks Filter.Source.
func checkSourceFilter(name string) error {
	if name == "" {
		return nil
	}
	if err := source.CheckFilter(name); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

// isEarly reports whether a task has ended, and its start time has still not come. The task can be
// nil.
func isEarly(t *api.Task) bool { return unixTime(t.GetUnusedStart()).After(time.Now()) }

// warnAboutCancelled names the cancelled tasks on which objects count, given the number for each
// source.
func warnAboutCancelled(ctx context.Context, cancelled map[source.Source]int) {
	if n := cancelled[source.Timer]; n > 0 {
		warning.Tell(ctx, fmt.Sprintf("the cancelled tasks include timers of objects (%d), which do not fire unless you retry them", n))
	}
	if n := cancelled[source.Reply]; n > 0 {
		warning.Tell(ctx, fmt.Sprintf("the cancelled tasks include replies (%d), for which their objects wait for ever unless you retry them", n))
	}
}

// warnAboutLoss warns if a cancelled or removed task, which can be nil, is a timer or a reply that
// its object will miss. condition ends the sentence, as in " unless you retry it".
func warnAboutLoss(ctx context.Context, t *api.Task, condition string) {
	// The object misses nothing if the task has succeeded. A final answer needs no warning either:
	// the farm lets nobody retry such a task, for example because its object has ended it.
	if State(t.GetState()) == Succeeded || t.GetFinalAnswer() {
		return
	}
	switch from := source.Named(t.GetSource()); {
	case from == source.Timer:
		warning.Tell(ctx, fmt.Sprintf("task %s is a timer of %s, and does not fire%s", t.GetId(), t.GetNamespace(), condition))
	case from.Owed(): // a reply
		warning.Tell(ctx, fmt.Sprintf("task %s is a reply, for which %s may wait for ever%s", t.GetId(), t.GetNamespace(), condition))
	}
}

// taskForWarning returns a task that is about to change. It returns nil if nobody reads warnings,
// and after an error, which the change reports better.
func (c *Client) taskForWarning(ctx context.Context, id string) *api.Task {
	if !warning.Wanted(ctx) {
		return nil
	}
	t, _ := c.farm.TaskWithOptions(ctx, id)
	return t
}
