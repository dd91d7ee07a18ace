package tasks

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"farm/api"
	"farm/internal/work/feature"
)

// Undo restores the namespaces to their content before the step with the given ID, which has run on the same view. That
// includes the changes of the step's messages there. Their effects in other namespaces stay, and so do timers. Undo returns the
// namespaces that it has restored, and needs feature level 8. To run the step again, use another ID.
//
// Undo checks all namespaces first. It returns ErrConflict and changes nothing if other work would be lost, if tasks are
// unfinished, or if a history lacks the earlier content. A namespace that changes after the check keeps its content, and is in
// the *ViewError. Repeat an interrupted call to restore the rest.
func (v *View) Undo(ctx context.Context, step string) (restored []string, err error) {
	if err := v.c.conn.Require(ctx, feature.StepUndo); err != nil {
		return nil, err
	}
	u := &undoing{view: v, step: step, tasks: map[string]bool{}}
	err = u.findTasks(ctx)
	if whole := stepOfTask(step); whole != "" && errors.Is(err, ErrNotFound) { // a history shows only the IDs of tasks
		u = &undoing{view: v, step: whole, tasks: map[string]bool{}}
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
	if err != nil {
		return nil, err
	}
	if err := u.mark(ctx, plans); err != nil {
		return nil, err
	}
	restored = make([]string, len(v.names))
	err = v.each(func(i int, n *Namespace) error {
		if plans[i] == nil {
			return nil
		}
		err := n.write(ctx, "restore", &api.Call{Op: &api.Call_Restore{Restore: plans[i]}})
		if err == nil {
			restored[i] = n.name
		}
		return err
	})
	return slices.DeleteFunc(restored, func(name string) bool { return name == "" }), err
}

// undoing is one call of View.Undo.
type undoing struct {
	view  *View
	step  string
	tasks map[string]bool // IDs that the step has given its tasks
	began int64           // time of its first submission
}

// findTasks reads the tasks of the step, and checks that they and their messages have ended.
func (u *undoing) findTasks(ctx context.Context) error {
	c := u.view.c
	var mu sync.Mutex
	err := u.view.each(func(i int, n *Namespace) error {
		id := stepTaskID(u.step, i)
		t, err := c.farm.TaskWithOptions(ctx, id)
		if errors.Is(err, ErrNotFound) && len(u.view.names) == 1 { // see adoptSingleTask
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
	switch t, err := c.farm.TaskWithOptions(ctx, stepTaskID(u.step, len(u.tasks))); {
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

// undoMark returns the ID of the first task that undoes a step. The IDs of the others begin with it.
func undoMark(step string) string { return fmt.Sprintf("undo-%.8x", sha256.Sum256([]byte(step))) }

// mark gives the first request the ID by which View.Step recognizes an undone step, unless an earlier call has used it.
func (u *undoing) mark(ctx context.Context, plans []*api.RestoreNamespace) error {
	earlier, err := u.view.c.findTask(ctx, undoMark(u.step))
	first := slices.IndexFunc(plans, func(p *api.RestoreNamespace) bool { return p != nil })
	if earlier == nil && first >= 0 {
		plans[first].Id = undoMark(u.step)
	}
	return err
}

// owns reports whether the step or one of its messages has made a version.
func (u *undoing) owns(v *api.Version) bool { return u.tasks[v.Task] || u.tasks[v.Origin] }

// plan returns the request that undoes the step in a namespace, or nil if there is nothing to undo.
func (u *undoing) plan(ctx context.Context, name string) (*api.RestoreNamespace, error) {
	r, err := u.view.c.conn.Do(ctx, &api.Call{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: name}}}, false)
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if r.GetHistory().GetBusy() {
		return nil, fmt.Errorf("%w: it has unfinished tasks: wait for them, or cancel them", ErrConflict)
	}
	prefix := undoMark(u.step)
	versions := r.GetHistory().GetVersions()
	before := slices.IndexFunc(versions, func(v *api.Version) bool { return !u.owns(v) })
	if before < 0 {
		return nil, fmt.Errorf("%w: it has no version from before the step, which has created it or changed it too often", ErrConflict)
	}
	base := versions[before]
	switch {
	case !strings.HasPrefix(base.Task, prefix) && !u.precedes(versions[before:]):
		return nil, fmt.Errorf("%w: the later work of task %s would be lost", ErrConflict, base.Task)
	case before == 0:
		return nil, nil
	case !base.Restorable:
		return nil, fmt.Errorf("%w: the step has overwritten more data than the history keeps", ErrConflict)
	}
	return &api.RestoreNamespace{Id: prefix + "-" + NewID(), Namespace: name, Version: base.Number, Expected: versions[0].Number}, nil
}

// precedes reports whether the rest of a history is sure to be free of the step's changes.
func (u *undoing) precedes(versions []*api.Version) bool {
	for _, v := range versions {
		ancestor, _, _ := strings.Cut(v.Task, "/") // a timer has no origin, and neither has an expired message
		if u.owns(v) || u.tasks[ancestor] {
			return false
		}
	}
	oldest := versions[len(versions)-1]
	return oldest.Number == 1 || oldest.Made <= u.began
}
