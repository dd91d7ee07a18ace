package tasks

import (
	"context"
	"errors"
	"fmt"

	"farm/api"
	"farm/internal/work/feature"
	"farm/internal/work/wording"
)

// recall compares a step with what earlier calls have done under its ID.
func (s *step) recall(ctx context.Context, v *View) error {
	if !s.mayExist {
		return nil
	}
	if s.wasUndone(ctx) { // its tasks have succeeded, so they would not run again
		return fmt.Errorf("%w: step %s was undone: to run it again, use another ID; its effects outside the group would then happen twice", ErrConflict, s.task.ID)
	}
	isResumed := s.options.Resume != nil
	if v.messages || isResumed {
		if err := s.adoptSingleTask(ctx); err != nil {
			return err
		}
	}
	if !isResumed && !s.hasBegun(ctx) {
		return nil
	}
	return v.each(func(i int, _ *Namespace) error { return s.checkEarlierTask(ctx, s.all[i]) })
}

// wasUndone reports whether the farm has the mark of View.Undo. The submissions report a farm that does not answer.
func (s *step) wasUndone(ctx context.Context) bool {
	if known, _ := s.c.conn.SeemsToHave(ctx, feature.StepUndo); !known {
		return false
	}
	mark, _ := s.c.findTask(ctx, undoMark(s.task.ID))
	return mark != nil
}

// adoptSingleTask lets the task of a step in one namespace have the ID of the step itself. The same command without --messages
// submits such a task, and the cell must not run twice. The view can have grown since.
func (s *step) adoptSingleTask(ctx context.Context) error {
	t, err := s.c.findTask(ctx, s.task.ID)
	beginsAlone := t == nil && len(s.all) == 1 && !s.hasBegun(ctx)
	for _, m := range s.all {
		if beginsAlone || t.GetNamespace() == m.namespace {
			m.id = s.task.ID
		}
	}
	return err
}

// hasBegun reports whether the farm has the first task of the step. The submissions report a farm that does not answer.
func (s *step) hasBegun(ctx context.Context) bool {
	first, _ := s.c.findTask(ctx, s.all[0].id)
	return first != nil
}

// checkEarlierTask returns an error if the positions in the view have moved, which would give a namespace a second task. It
// also does if Resume leaves out a member whose task has not succeeded. With a short Keep, that task can have expired.
func (s *step) checkEarlierTask(ctx context.Context, m *member) error {
	isLeftOut := m.effect == tookEffect
	t, err := s.c.findTask(ctx, m.id)
	switch {
	case err != nil:
		return err
	case t == nil && isLeftOut && !s.task.expiresEarly():
		return fmt.Errorf("%w: there is no task %s: check the ID of the step, or add the namespace to --resume (Resume)", ErrNotFound, m.id)
	case t == nil:
	case t.Namespace != m.namespace:
		return fmt.Errorf("%w: %s, but belongs to %s: name the namespaces as the step did, and %s",
			ErrConflict, wording.Existing("task", m.id, t.State), t.Namespace, wording.AnotherID)
	case isLeftOut && State(t.State) != Succeeded:
		return fmt.Errorf("%w: the step has not succeeded here either: add the namespace to --resume (Resume)", ErrInvalid)
	}
	return nil
}

// findTask returns a task without its large result, or nil if there is none.
func (c *Client) findTask(ctx context.Context, id string) (*api.Task, error) {
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}}, false)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	return r.GetTask(), err
}
