package tasks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/group"
	"farm/internal/work/source"
	"farm/internal/work/warning"
)

// This file removes selections of tasks, and warns about what the removal of tasks or namespaces
// leaves behind.

// removeSelected removes tasks like changeTasks, and counts the removed ones by source. change is
// "drop" or "purge".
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

// removeSucceeded removes the succeeded tasks that match a filter and a condition, the oldest
// first.
func (c *Client) removeSucceeded(ctx context.Context, change string, f Filter, wanted func(*api.Task) bool, yield func(string, error) bool) {
	var ids []string
	sources := map[string]source.Source{}
	f.Limit = 0
	err := c.list(ctx, f, true /* brief */, func(t *api.Task) bool {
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
	warning.Tell(ctx, c.removeSelected(ctx, change, ids, sources, yield).Removal())
}

// warnAboutKeptFailures explains what remains of the failed or cancelled tasks of jobs after their
// removal.
func warnAboutKeptFailures(ctx context.Context) {
	warning.Tell(ctx, "a job keeps the inputs and results of its removed failures until they expire or the job is removed; "+
		"a new task with the same ID replaces one that is no batch or fold")
}

// warnAboutRemoved explains the consequences of the removal of one task, which can be nil.
func (c *Client) warnAboutRemoved(ctx context.Context, t *api.Task) {
	warnAboutLoss(ctx, t, "")
	if t.GetJob() != "" && State(t.GetState()) != Succeeded {
		warnAboutKeptFailures(ctx)
	}
}

// maxNamedMessages is the number of failed messages that the removal of a namespace names.
const maxNamedMessages = 5

// messageSources has the sources of the tasks that another task can send to a namespace, and that
// can outlast it. The filter for timers includes the named ones.
var messageSources = []source.Source{source.Message, source.Request, source.Reply, source.Timer, source.Delayed, source.Job}

// warnAboutFailedMessages names the failed messages to namespaces that have just been removed. It
// turns its own error into a warning, because the removal has succeeded.
func (c *Client) warnAboutFailedMessages(ctx context.Context, namespaces []string) {
	failed := map[string][]*api.Task{}
	err := c.listFailedMessages(ctx, namespaces, func(t *api.Task) bool {
		// A task with a parent is a message. FinalAnswer marks the named timers and replies that
		// have ended with the object, which nothing can run again.
		if t.GetParent() != "" && !t.GetFinalAnswer() {
			failed[t.Namespace] = append(failed[t.Namespace], &api.Task{Id: t.Id, Finished: t.Finished})
		}
		return true
	})
	if err != nil {
		warning.Tell(ctx, fmt.Sprintf("cannot look for failed messages to %s: %v", firstFew(namespaces), err))
		return
	}
	for _, name := range namespaces {
		if ids := newestFirst(failed[name]); len(ids) > 0 {
			const text = "failed messages to %s remain, and their retry would create it again: %s. See: farm task list --ns %[1]s --state failed"
			warning.Tell(ctx, fmt.Sprintf(text, name, firstFew(ids)))
		}
	}
}

// listFailedMessages calls fn for the failed messages to some namespaces. It can pass further
// failed tasks, and a task twice.
//
// It asks only the index, which finds these tasks by their source. A list from the records would
// read the finished tasks of the whole farm.
func (c *Client) listFailedMessages(ctx context.Context, namespaces []string, fn func(*api.Task) bool) error {
	for part := range slices.Chunk(namespaces, group.MaxNames) {
		for _, from := range messageSources {
			f := Filter{Namespace: strings.Join(part, ","), State: Failed, Source: from.String(), Limit: maxPage}
			if err := c.listIndexed(ctx, f, true /* brief */, fn); err != nil {
				return err
			}
		}
	}
	return nil
}

// newestFirst returns the IDs of finished tasks without duplicates, the newest first.
func newestFirst(list []*api.Task) (ids []string) {
	slices.SortFunc(list, func(a, b *api.Task) int { return cmp.Or(cmp.Compare(b.Finished, a.Finished), cmp.Compare(b.Id, a.Id)) })
	for _, t := range list {
		ids = append(ids, t.Id)
	}
	return slices.Compact(ids)
}

// firstFew lists the first names, and counts the others.
func firstFew(names []string) string {
	if more := len(names) - maxNamedMessages; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedMessages], ", "), more)
	}
	return strings.Join(names, ", ")
}
