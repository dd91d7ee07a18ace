package tasks

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"farm/api"
	"farm/internal/work/feature"
	"farm/internal/work/remark"
	"farm/internal/work/source"
)

// This file has the remarks that follow the removal of tasks and namespaces.

// removeSelected removes the tasks of a selection like changeTasks, and then counts them by source.
func (c *Client) removeSelected(ctx context.Context, change string, ids []string, sources map[string]source.Source, yield func(string, error) bool) source.Counts {
	removed := source.Counts{}
	c.changeTasks(ctx, change, ids, func(id string, err error) bool {
		if err == nil {
			removed[sources[id]]++
		}
		return yield(id, err)
	})
	return removed
}

// removeSucceeded removes the succeeded tasks that match a filter and a condition, the oldest first.
func (c *Client) removeSucceeded(ctx context.Context, change string, f Filter, wanted func(*api.Task) bool, yield func(string, error) bool) {
	var ids []string
	sources := map[string]source.Source{}
	f.Limit = 0
	err := c.list(ctx, f, true, func(t *api.Task) bool {
		if wanted(t) {
			ids = append(ids, t.Id)
			sources[t.Id] = source.Named(t.GetSource())
		}
		return true
	})
	if err != nil {
		yield("", err)
		return
	}
	slices.Reverse(ids)
	remark.Tell(ctx, c.removeSelected(ctx, change, ids, sources, yield).Removal())
}

// remarkOnKeptFailures explains what remains of the failed or cancelled tasks of jobs after their removal.
func (c *Client) remarkOnKeptFailures(ctx context.Context) {
	if !remark.Wanted(ctx) {
		return
	}
	idsOfRemoved := "it also keeps their IDs"
	if frees, err := c.conn.Has(ctx, feature.FreedIDs); frees && err == nil {
		idsOfRemoved = "a new task with the same ID replaces one that is no batch or fold"
	}
	if keeps, err := c.conn.Has(ctx, feature.KeptFailures); keeps && err == nil {
		remark.Tell(ctx, "a job keeps the inputs and results of its removed failures until they expire or the job is removed; "+idsOfRemoved)
	}
}

// remarkOnRemoved explains the consequences of the removal of one task, which can be nil.
func (c *Client) remarkOnRemoved(ctx context.Context, t *api.Task) {
	remarkOnLoss(ctx, t, "")
	if t.GetJob() != "" && State(t.GetState()) != Succeeded {
		c.remarkOnKeptFailures(ctx)
	}
}

// maxNamedMessages is the number of failed messages that the removal of a namespace names.
const maxNamedMessages = 5

// remarkOnFailedMessages names the failed messages to a namespace that has just been removed. An
// error must not look like a failure of the removal.
func (n *Namespace) remarkOnFailedMessages(ctx context.Context) {
	if !remark.Wanted(ctx) {
		return
	}
	var named []string
	count := 0
	err := n.c.list(ctx, Filter{Namespace: n.name, State: Failed}, true, func(t *api.Task) bool {
		// Named timers and replies have ended with the object, and nothing can run them again.
		if t.GetParent() != "" && !t.GetFinalAnswer() {
			count++
			if len(named) < maxNamedMessages {
				named = append(named, t.GetId())
			}
		}
		return true
	})
	list := strings.Join(named, ", ")
	if count > len(named) {
		list += fmt.Sprintf(" and %d more", count-len(named))
	}
	switch {
	case err != nil:
		remark.Tell(ctx, fmt.Sprintf("cannot look for failed messages to %s: %v", n.name, err))
	case count > 0:
		remark.Tell(ctx, fmt.Sprintf("failed messages to %s remain, and their retry would create it again: %s. See: farm task list --ns %[1]s --state failed", n.name, list))
	}
}
