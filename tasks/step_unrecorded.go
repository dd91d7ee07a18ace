package tasks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"farm/internal/api"
	"farm/internal/work/group"
)

// A step runs one task, its part, in each namespace of a view, and the farm usually keeps a record
// of it. A step has no record if it belongs to a job, if release 0.8 or an earlier one has begun
// it, or if the farm refuses the record, for example to a token with RoleCall. The client then
// repeats, resumes and undoes the step by the IDs of its tasks. All of that is in this file. New
// features of steps need the record, and do not belong here.

// beginUnrecorded prepares a step that has no record.
func (s *step) beginUnrecorded(ctx context.Context, v *View) error {
	if err := s.checkEarlierCalls(ctx, v); err != nil {
		return err
	}
	if !v.includesMessages() || s.options.Resume == nil {
		return nil
	}
	if err := s.retryMessages(ctx); !v.maySkipMessages(err) {
		return err
	}
	return nil
}

// checkEarlierCalls compares a step with what earlier calls have done under its ID.
func (s *step) checkEarlierCalls(ctx context.Context, v *View) error {
	if !s.mayExist {
		return nil
	}
	if s.wasUndone(ctx) { // its tasks have succeeded, so they would not run again
		return fmt.Errorf("%w: step %s was undone: to run it again, use another ID; its effects outside the group would then happen twice", ErrConflict, s.task.ID)
	}
	isResumed := s.options.Resume != nil
	if v.messages == withMessages || isResumed {
		if err := s.adoptSingleTask(ctx); err != nil {
			return err
		}
	}
	if !isResumed && !s.hasBegun(ctx) {
		return nil
	}
	return s.checkEarlierTasks(ctx, v)
}

// wasUndone reports whether the farm has the task with which View.Undo marks an undone step. It
// ignores errors, because the submissions report a farm that does not answer.
func (s *step) wasUndone(ctx context.Context) bool {
	mark, _ := s.c.findTask(ctx, undoTaskID(s.task.ID))
	return mark != nil
}

// adoptSingleTask gives one part the ID of the step itself, instead of an ID with a position. That
// is the part in whose namespace a task with this ID exists, or the only part of a new step. A
// command for one namespace without --messages submits such a task, and the part must not run twice
// when the command is repeated with --messages or with more namespaces.
func (s *step) adoptSingleTask(ctx context.Context) error {
	t, err := s.c.findTask(ctx, s.task.ID)
	beginsAlone := t == nil && len(s.all) == 1 && !s.hasBegun(ctx)
	for _, part := range s.all {
		if beginsAlone || t.GetNamespace() == part.namespace {
			part.id = s.task.ID
		}
	}
	return err
}

// hasBegun reports whether the farm has the first task of the step. It ignores errors, like
// wasUndone.
func (s *step) hasBegun(ctx context.Context) bool {
	first, _ := s.c.findTask(ctx, s.all[0].id)
	return first != nil
}

// retryMessages lets the failed messages of a resumed step run again, each once.
func (s *step) retryMessages(ctx context.Context) error {
	var ids []string
	for _, part := range s.all {
		ids = append(ids, part.id)
	}
	retried := map[string]bool{"": true}    // a message without an ID cannot run again
	for known := 0; known < len(retried); { // repeat until a pass finds no new failure
		known = len(retried)
		messages, err := s.c.messagesFrom(ctx, ids)
		if err != nil {
			return err
		}
		for _, failed := range slices.Backward(messages.Failed) { // the farm lists the newest of a sender first
			failure, ok := errors.AsType[*TaskError](failed)
			if !ok || retried[failure.Task] {
				continue
			}
			retried[failure.Task] = true
			if _, err := s.c.Retry(ctx, failure.Task); err != nil {
				return err
			}
		}
	}
	return nil
}

// undoUnrecorded is View.Undo for a step that has no record.
func (v *View) undoUnrecorded(ctx context.Context, step string) (restored []string, err error) {
	u := &unrecordedUndo{view: v, step: step, tasks: map[string]bool{}}
	err = u.findTasks(ctx)
	// The user can have given the ID of one task, which is all that a history shows.
	if stepID := stepOfTask(step); stepID != "" && errors.Is(err, ErrNotFound) {
		u = &unrecordedUndo{view: v, step: stepID, tasks: map[string]bool{}}
		err = u.findTasks(ctx)
	}
	if err != nil {
		return nil, err
	}
	plans := make([]*api.RestoreNamespace, len(v.names))
	err = v.each(func(i int, n *Namespace) (err error) {
		plans[i], err = u.plan(ctx, n.name)
		return err
	})
	if err == nil {
		err = v.c.markUndo(ctx, u.step, plans)
	}
	if err != nil {
		return nil, err
	}
	return v.restoreAll(ctx, plans)
}

// unrecordedUndo is one call of View.Undo.
type unrecordedUndo struct {
	view  *View
	step  string
	tasks map[string]bool // IDs that the step has given its tasks
	began int64           // time of its first submission
}

// findTasks reads the tasks of the step, and checks that they and their messages have ended.
func (u *unrecordedUndo) findTasks(ctx context.Context) error {
	c := u.view.c
	var mu sync.Mutex
	err := u.view.each(func(i int, n *Namespace) error {
		id := group.TaskID(u.step, i)
		t, err := c.farm.TaskWithOptions(ctx, id)
		if errors.Is(err, ErrNotFound) && len(u.view.names) == 1 { // a single task can have the ID of the step
			id = u.step
			t, err = c.farm.TaskWithOptions(ctx, id)
		}
		mu.Lock()
		defer mu.Unlock()
		u.tasks[id] = true
		switch {
		case errors.Is(err, ErrNotFound): // an interrupted step lacks tasks
		case err != nil:
			return err
		case t.Namespace != n.name:
			return fmt.Errorf("%w: task %s belongs to %s: name the namespaces as the step did", ErrInvalid, id, t.Namespace)
		case !State(t.State).Final():
			return fmt.Errorf("%w: task %s has not ended: wait for it, or cancel it", ErrConflict, id)
		case u.began == 0 || t.Submitted < u.began:
			u.began = t.Submitted
		}
		return nil
	})
	if err != nil {
		return err
	}
	if u.began == 0 {
		return fmt.Errorf("%w: there is no step %s; the tasks of a step ID are ID-0, ID-1 and so on", ErrNotFound, u.step)
	}
	// A task at the position after the last one means that the view is too small.
	switch t, err := c.farm.TaskWithOptions(ctx, group.TaskID(u.step, len(u.tasks))); {
	case err == nil:
		return fmt.Errorf("%w: step %s has also run in %s: name all its namespaces", ErrInvalid, u.step, t.Namespace)
	case !errors.Is(err, ErrNotFound):
		return err
	}
	messages, err := c.messagesFrom(ctx, slices.Collect(maps.Keys(u.tasks)))
	if messages.Due > 0 {
		return fmt.Errorf("%w: step %s has unfinished messages (%d): wait for them, or cancel them", ErrConflict, u.step, messages.Due)
	}
	return err
}

// owns reports whether the step or one of its messages has made a version.
func (u *unrecordedUndo) owns(v *api.Version) bool { return u.tasks[v.Task] || u.tasks[v.Origin] }

// plan returns the request that undoes the step in a namespace, or nil if there is nothing to undo.
func (u *unrecordedUndo) plan(ctx context.Context, name string) (*api.RestoreNamespace, error) {
	r, err := u.view.c.do(ctx, &api.Call{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: name}}})
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if r.GetHistory().GetBusy() {
		return nil, fmt.Errorf("%w: it has unfinished tasks: wait for them, or cancel them", ErrConflict)
	}
	prefix := undoTaskID(u.step)
	// The newest version comes first. The undo restores the newest one that the step has not made.
	versions := r.GetHistory().GetVersions()
	baseIndex := slices.IndexFunc(versions, func(v *api.Version) bool { return !u.owns(v) })
	if baseIndex < 0 {
		return nil, fmt.Errorf("%w: it has no version from before the step, which has created it or changed it too often", ErrConflict)
	}
	base := versions[baseIndex]
	isEarlierUndo := strings.HasPrefix(base.Task, prefix)
	switch {
	case !isEarlierUndo && !u.precedes(versions[baseIndex:]):
		return nil, fmt.Errorf("%w: the later work of task %s would be lost", ErrConflict, base.Task)
	case baseIndex == 0: // the step has changed nothing here, or is already undone
		return nil, nil
	case !base.Restorable:
		return nil, fmt.Errorf("%w: the step has overwritten more data than the history keeps", ErrConflict)
	}
	return &api.RestoreNamespace{Id: prefix + "-" + NewID(), Namespace: name, Version: base.Number, Expected: versions[0].Number}, nil
}

// precedes reports whether some versions, the newest first, are sure to be older than all changes
// of the step.
func (u *unrecordedUndo) precedes(versions []*api.Version) bool {
	for _, v := range versions {
		// Timers and expired messages have no Origin, but the ID of a subtask begins with that of
		// its first ancestor and a slash.
		ancestor, _, _ := strings.Cut(v.Task, "/")
		if u.owns(v) || u.tasks[ancestor] {
			return false
		}
	}
	oldest := versions[len(versions)-1]
	// The history is complete, or reaches back to before the step.
	return oldest.Number == 1 || oldest.Made <= u.began
}

// markUndo gives the first request in plans the ID undoTaskID(step), by which wasUndone recognizes
// an undone step. It changes nothing if an earlier undo has used that ID. An element of plans is
// nil if its namespace needs no change.
func (c *Client) markUndo(ctx context.Context, step string, plans []*api.RestoreNamespace) error {
	earlier, err := c.findTask(ctx, undoTaskID(step))
	first := slices.IndexFunc(plans, func(p *api.RestoreNamespace) bool { return p != nil })
	if earlier == nil && first >= 0 {
		plans[first].Id = undoTaskID(step)
	}
	return err
}
