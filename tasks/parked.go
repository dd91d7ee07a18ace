package tasks

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"farm/internal/api"
	"farm/internal/work/source"
	"farm/internal/work/warning"
	"farm/internal/work/warning/caution"
	"farm/tasks/internal/conn"
)

// A parked task has failed for good or was cancelled. The farm keeps it, so that an operator can
// retry or remove it. This file changes such tasks, one at a time or by a filter.

// Retry runs a failed or cancelled task again, under the same ID. Its attempts keep counting, and
// it has all its Retries again. It goes to the end of its queue. A deadline from Within starts
// again; a Deadline in the past no longer applies. The timer of an object keeps a
// start time that has not come yet. Other delayed tasks run at once.
//
// If an unfinished task waits for its next attempt after a failure or a snooze, Retry ends that
// wait and changes nothing else. It also ends each wait for a change of a namespace. Retry has no
// effect on other unfinished tasks.
//
// If the failure has dropped rounds of a loop with StoreEvery, the loop repeats them with new task
// IDs. The result then has only the ID and the state: use WaitLoop.
//
// Errors include ErrNotFound, and ErrConflict if the task succeeded, if a task in After failed, or
// if farm no longer keeps something that the task needs.
func (c *Client) Retry(ctx context.Context, id string) (*Info, error) {
	before := c.taskForWarning(ctx, id)
	r, err := c.do(ctx, &api.Call{Op: &api.Call_RetryTask{RetryTask: &api.RetryTask{Id: id, Request: NewID()}}})
	if err != nil {
		return nil, fmt.Errorf("retry %s: %w", id, err)
	}
	warnAboutCautions(ctx, before)
	if job := r.GetTask().GetJob(); job != "" {
		if err := c.retryLaterStages(ctx, job); err != nil {
			return nil, fmt.Errorf("retry %s: %w", id, err)
		}
	}
	return newInfo(r.GetTask()), nil
}

// retryLaterStages brings back what the later stages of a job have skipped, after the retry of some of
// its tasks. They skip an input again if its cause remains.
func (c *Client) retryLaterStages(ctx context.Context, job string) error {
	if _, err := c.do(ctx, &api.Call{Op: &api.Call_RetryJob{RetryJob: &api.RetryJob{Id: job, OnlyLater: true}}}); err != nil {
		return fmt.Errorf("the input runs again, but the stages after job %s do not: %w", job, err)
	}
	return nil
}

// Drop removes a failed or cancelled task before its retention period is over. It also removes a
// succeeded task that has kept files, once its job has ended, which makes space for other files.
// Dropping a task that does not exist has no effect. Errors include ErrConflict for any other task;
// Purge removes succeeded ones.
//
// A job keeps its results and can still retry its inputs. So its failed or cancelled task leaves
// the lists and the problems, but keeps its ID until its job is removed, or until it expires.
func (c *Client) Drop(ctx context.Context, id string) error {
	before := c.taskForWarning(ctx, id)
	if _, err := c.do(ctx, &api.Call{Op: &api.Call_DropTask{DropTask: &api.DropTask{Id: id}}}); err != nil {
		return fmt.Errorf("remove %s: %w", id, err)
	}
	c.warnAboutRemoved(ctx, before)
	return nil
}

// RetryAll retries all failed tasks that match the filter or, if its State is Cancelled, all
// cancelled ones. It ignores Filter.Limit, and leaves out the calls of tokens with RoleCall.
//
// It also leaves out each task with a caution that Filter.Accept lacks, and then ends with
// ErrConflict. That does not apply to the tasks of jobs, to a unique key that no other task has
// used since, or to a task that has only failed with a dependency that is retried too.
//
//	for id, err := range c.RetryAll(ctx, tasks.Filter{Queue: "mail", Accept: []string{"late"}}) { … }
//
// It yields the ID of each task, with an error if farm refused that task. An element without an ID
// is another error, and the last element. After a break or ErrUnavailable, call RetryAll again for
// the rest.
func (c *Client) RetryAll(ctx context.Context, f Filter) iter.Seq2[string, error] {
	return c.RetryAllCounting(ctx, f, &RetriedAnswers{})
}

// DropAll removes the failed or cancelled tasks that match the filter or, if the filter's State is
// Succeeded, the succeeded ones that have kept files. It yields the same elements as RetryAll.
func (c *Client) DropAll(ctx context.Context, f Filter) iter.Seq2[string, error] {
	if f.State != Succeeded {
		return c.dropParked(ctx, f)
	}
	return func(yield func(string, error) bool) {
		c.removeSucceeded(ctx, "drop", f, func(t *api.Task) bool { return t.GetFiles() != nil }, yield)
	}
}

// CancelAll cancels all unfinished tasks that match the filter, like Cancel. It ignores
// Filter.Limit, and yields the same elements as RetryAll. The newest queued tasks come first and
// the running ones last, so that no queued task starts in place of a cancelled one.
func (c *Client) CancelAll(ctx context.Context, f Filter) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		ids, sources, err := c.listUnfinished(ctx, f)
		if err != nil {
			yield("", err)
			return
		}
		cancelled := map[source.Source]int{}
		c.changeTasks(ctx, "cancel", ids, func(id string, err error) bool {
			if err == nil {
				cancelled[sources[id]]++
			}
			return yield(id, err)
		})
		warnAboutCancelled(ctx, cancelled)
	}
}

// listUnfinished returns the IDs and sources of the unfinished tasks that match a filter. It lists
// queued tasks before running ones, so it also finds tasks that start meanwhile.
func (c *Client) listUnfinished(ctx context.Context, f Filter) (ids []string, sources map[string]source.Source, err error) {
	states := []State{Queued, Running}
	switch f.State {
	case "": // both states
	case Queued, Running, Retrying:
		states = []State{f.State}
	default:
		return nil, nil, fmt.Errorf("%w: only queued and running tasks can be cancelled, not %s ones", ErrInvalid, f.State)
	}
	sources = map[string]source.Source{}
	f.Limit = 0
	for _, state := range states {
		f.State = state
		before := len(ids)
		err := c.list(ctx, f, true /* brief */, func(t *api.Task) bool {
			if _, seen := sources[t.GetId()]; !seen {
				sources[t.GetId()] = source.Named(t.GetSource())
				ids = append(ids, t.GetId())
			}
			return true
		})
		if err != nil {
			return nil, nil, err
		}
		slices.Reverse(ids[before:]) // the newest first
	}
	return ids, sources, nil
}

// dropParked removes all parked tasks that match a filter.
func (c *Client) dropParked(ctx context.Context, f Filter) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		list, err := c.listParked(ctx, f)
		if err != nil {
			yield("", err)
			return
		}
		sources := map[string]source.Source{}
		isReply := map[string]bool{}
		replies := 0
		for _, t := range list {
			sources[t.id] = t.source
			// A final reply has ended with its object, which waits for nothing.
			isReply[t.id] = t.source == source.Reply && !t.final
		}
		removed := c.removeSelected(ctx, "drop", dependenciesFirst(list), sources, func(id string, err error) bool {
			if err == nil && isReply[id] {
				replies++
			}
			return yield(id, err)
		})
		warning.Tell(ctx, removed.Removal())
		if removed[source.Job] > 0 {
			warnAboutKeptFailures(ctx)
		}
		if replies > 0 {
			warning.Tell(ctx, fmt.Sprintf("the removed tasks include replies (%d), for which their objects may now wait for ever", replies))
		}
	}
}

// The first request of a change names firstChangeBatch tasks, so that little is done if the caller
// stops after the first one. Each further request names twice as many, up to maxChangeBatch.
const (
	firstChangeBatch = 4
	maxChangeBatch   = 1000
)

// changeTasks changes the tasks in the given order. It yields each ID, with an error if farm
// refused that task, and any other error last.
func (c *Client) changeTasks(ctx context.Context, change string, ids []string, yield func(string, error) bool) {
	request := NewID() // makes the requests repeatable
	verb := change
	if change == "drop" || change == "purge" { // errors have one word for both
		verb = "remove"
	}
	for batchSize := firstChangeBatch; len(ids) > 0; batchSize = min(2*batchSize, maxChangeBatch) {
		q := &api.ChangeTasks{Change: change, Ids: ids[:min(batchSize, len(ids))], Request: request}
		refusals, err := c.changeBatch(ctx, q)
		for i, refusal := range refusals {
			if refusal != nil {
				refusal = fmt.Errorf("%s %s: %w", verb, ids[i], refusal)
			}
			if !yield(ids[i], refusal) {
				return
			}
		}
		if err != nil {
			yield("", fmt.Errorf("%s tasks: %w", verb, err))
			return
		}
		ids = ids[len(q.Ids):]
	}
}

// changeBatch makes one request. For each task that the farm has processed, it returns the reason
// of the refusal, or nil.
func (c *Client) changeBatch(ctx context.Context, q *api.ChangeTasks) (refused []error, err error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_ChangeTasks{ChangeTasks: q}})
	if err != nil {
		return nil, err
	}
	refused = make([]error, len(q.Ids))
	for _, refusal := range r.GetRefusals().GetRefusals() {
		refused[refusal.Index] = conn.ReplyError(refusal.Error)
	}
	for _, job := range r.GetRefusals().GetFollowedJobs() {
		if err := c.retryLaterStages(ctx, job); err != nil {
			return refused, err
		}
	}
	return refused, nil
}

// parkedTask has the properties of a parked task that decide whether and when it is changed.
type parkedTask struct {
	id          string
	submitted   int64
	finished    int64
	order       uint64
	after       []string
	heard       bool // its client may know of the failure
	final       bool // the farm lets nobody retry it
	keepsStart  bool // its start time has not come, and a retry waits for it
	cautions    []string
	unique      string
	keyIsUnused bool // no task with its unique key has succeeded since
	hasRun      bool
	source      source.Source
}

// listParked returns the parked tasks that match a filter, the oldest first.
func (c *Client) listParked(ctx context.Context, f Filter) ([]parkedTask, error) {
	f.State, f.Limit = cmp.Or(f.State, Failed), 0
	if f.State != Failed && f.State != Cancelled && !f.State.isPartOfFailed() {
		return nil, fmt.Errorf("%w: only failed and cancelled tasks are parked, not %s ones", ErrInvalid, f.State)
	}
	var list []parkedTask
	err := c.list(ctx, f, true /* brief */, func(t *api.Task) bool {
		from := source.Named(t.GetSource())
		list = append(list, parkedTask{id: t.GetId(), finished: t.GetFinished(), order: t.GetOrder(), after: t.GetAfter(),
			heard: t.GetHeard(), final: t.GetFinalAnswer(), source: from, keepsStart: isEarly(t) && from.KeepsStart(),
			cautions: t.GetCautions().GetCodes(), submitted: t.GetSubmitted(), hasRun: t.GetAttempt() > 0,
			unique: t.GetUnique(), keyIsUnused: t.GetCautions().GetKeySince() == caution.KeyUnused})
		return true
	})
	slices.Reverse(list)
	return list, err
}

// dependenciesFirst returns the IDs of the tasks without dependencies, and then the others, both in
// the order in which they ended. A task always follows the tasks on which it depends.
func dependenciesFirst(list []parkedTask) (ids []string) {
	slices.SortStableFunc(list, func(a, b parkedTask) int {
		return cmp.Or(cmp.Compare(a.finished, b.finished), cmp.Compare(a.order, b.order))
	})
	sortMessages(list)
	pending := map[string][]string{} // the dependencies of each task that ids still lacks
	for _, t := range list {
		if len(t.after) == 0 {
			ids = append(ids, t.id)
		} else {
			pending[t.id] = t.after
		}
	}
	var add func(id string)
	add = func(id string) {
		if after := pending[id]; after != nil {
			delete(pending, id)
			for _, dependency := range after {
				add(dependency)
			}
			ids = append(ids, id)
		}
	}
	for _, t := range list {
		add(t.id)
	}
	return ids
}

// sortMessages puts the messages in a list into the order in which they were sent. A message that
// has failed a second time has ended after its successors, but must not follow them.
func sortMessages(list []parkedTask) {
	var places []int
	var messages []parkedTask
	for i, t := range list {
		if t.source == source.Message || t.source == source.Request {
			places, messages = append(places, i), append(messages, t)
		}
	}
	slices.SortStableFunc(messages, func(a, b parkedTask) int { return cmp.Compare(a.submitted, b.submitted) })
	for i, place := range places {
		list[place] = messages[i]
	}
}
