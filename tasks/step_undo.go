package tasks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"farm/internal/api"
	"farm/internal/work/warning"
)

// Undo restores the namespaces to their content before the step with the given ID, which has run on
// the same view. That includes the changes of the step's messages there. Their effects in other
// namespaces stay, and so do timers. Undo returns the namespaces that it has restored. The command
// of the step then runs again, unless such an effect remains.
//
// Undo checks all namespaces first. It returns ErrConflict and changes nothing if other work would
// be lost, if tasks are unfinished, or if a history lacks the earlier content. A namespace that
// changes after the check keeps its content, and is in the *ViewError. Repeat an interrupted call
// to restore the rest.
//
// The last 8 steps can be undone, the newest first, and a loop counts as one step. Undo removes the
// waiting and failed tasks of the step, so only its running tasks are an obstacle. It keeps the
// messages of senders that it does not restore, and logs a warning with their number. It also takes
// back the changes, by cells or by setting variables, with which a user has repaired a failed loop.
func (v *View) Undo(ctx context.Context, step string) (restored []string, err error) {
	record, err := v.c.findStep(ctx, step, true /* details */)
	// The user can have given the ID of one task, which is all that a history shows.
	if stepID := stepOfTask(step); stepID != "" && record == nil && err == nil {
		record, err = v.c.findStep(ctx, stepID, true /* details */)
	}
	switch {
	case err != nil:
		return nil, err
	case record == nil:
		return v.undoUnrecorded(ctx, step)
	}
	if err := v.checkUndo(record); err != nil {
		return nil, err
	}
	if record, err = v.beginUndo(ctx, record); err != nil {
		return nil, err
	}
	reportUndoneMessages(ctx, record)
	if record.Repaired {
		warnUser(ctx, "warning: the undo also takes back the cells and sets that have repaired loop %s", record.Id)
	}
	// The farm hides the IDs of tasks that the token may not see.
	if len(record.Failed) > 0 && record.Failed[0].Id == "" {
		warnUser(ctx, "warning: step %s keeps failed messages to which this token does not apply, and a retry would still deliver them; "+
			"to remove them, repeat the undo with a stronger token", record.Id)
	}
	plans := make([]*api.RestoreNamespace, len(record.Namespaces)) // nil for an unchanged namespace
	for _, i := range record.Changed {
		plans[i] = &api.RestoreNamespace{Id: undoTaskID(record.Id) + "-" + NewID(), Namespace: record.Namespaces[i], Step: record.Id}
	}
	return v.c.View(record.Namespaces...).restoreAll(ctx, plans)
}

// beginUndo lets the farm end the tasks of a step. If the running parts of a step that is no loop
// are the obstacle, the error is a *ViewError with their namespaces. A loop, which has Rounds > 0,
// gets the farm's own error.
func (v *View) beginUndo(ctx context.Context, record *api.Step) (*api.Step, error) {
	undone, err := v.c.changeStep(ctx, record.Id, api.ChangeStep_UNDO)
	if !errors.Is(err, ErrConflict) || record.Rounds > 0 {
		return undone, err
	}
	running := v.each(func(i int, _ *Namespace) error {
		if i >= len(record.Tasks) {
			return nil
		}
		if t, _ := v.c.findTask(ctx, record.Tasks[i]); State(t.GetState()) == Running { // if this read fails, the conflict above is the error
			return fmt.Errorf("%w: task %s has not ended: wait for it, or cancel it", ErrConflict, t.Id)
		}
		return nil
	})
	return nil, cmp.Or(running, err)
}

// reportUndoneMessages tells the user what an undo has done with the waiting and failed messages.
func reportUndoneMessages(ctx context.Context, record *api.Step) {
	removed := fmt.Sprintf("waiting and failed messages of step %s: %d removed", record.Id, record.RemovedMessages)
	switch {
	case record.KeptMessages > 0:
		warnUser(ctx, "warning: %s, and %d kept because the undo does not restore their senders; "+
			`those that have failed run only if you retry them: see "farm task list --state failed"`, removed, record.KeptMessages)
	case record.RemovedMessages > 0:
		warning.Tell(ctx, removed+", none kept")
	}
}

// checkUndo compares the view with the group of a step, and returns the obstacles of all
// namespaces. The farm checks again, but names only the first.
func (v *View) checkUndo(record *api.Step) error {
	err := v.each(func(i int, n *Namespace) error {
		if i < len(record.Namespaces) && record.Namespaces[i] != n.name {
			return fmt.Errorf("%w: task %s belongs to %s: name the namespaces as the step did", ErrInvalid, record.Tasks[i], record.Namespaces[i])
		}
		if reason := record.Obstacles[uint32(i)]; reason != "" {
			return fmt.Errorf("%w: %s", ErrConflict, reason)
		}
		return nil
	})
	if err == nil && len(v.names) < len(record.Namespaces) {
		return fmt.Errorf("%w: step %s has also run in %s: name all its namespaces", ErrInvalid, record.Id, record.Namespaces[len(v.names)])
	}
	return err
}

// restoreAll sends the request of each namespace that has one, and returns those that it has
// restored.
func (v *View) restoreAll(ctx context.Context, plans []*api.RestoreNamespace) (restored []string, err error) {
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

// undoTaskID returns the ID of the first task that undoes a step. The IDs of the others begin with
// it.
func undoTaskID(step string) string { return fmt.Sprintf("undo-%.8x", sha256.Sum256([]byte(step))) }
