package jupyter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/warning"
	"farm/tasks"
)

// maxUndoneNames is the number of names in the message of %undo.
const maxUndoneNames = 10

// asOneUndoUnit calls do, which runs the steps. If these create several versions, it records that
// one %undo takes all of them back.
func (r *run) asOneUndoUnit(steps []step, do func() error) error {
	isOneTask := len(steps) == 1 && steps[0].isGoCode()
	changesHistory := slices.ContainsFunc(steps, func(s step) bool { return s.magic.changesHistory })
	if isOneTask || changesHistory {
		return do()
	}
	before, err := r.namespaceInfo(r.workCtx)
	if err != nil {
		return err
	}
	failure := do()
	ctx, cancel := context.WithTimeout(r.waitCtx, endTimeout)
	defer cancel()
	after, err := r.namespaceInfo(ctx)
	if err == nil && after.Version > before.Version+1 {
		err = r.changeMemos(ctx, func(memos *memos) {
			memos.keepVersionsOf(after)
			memos.Before[after.Version] = before.Version
		})
	}
	if err != nil && failure == nil {
		r.io.Message("%%undo may take back only a part of this cell: %v", err)
	}
	return failure
}

// undo runs %undo. It restores the version of the namespace before the last cell that changed it.
func (r *run) undo(s step) error {
	if len(s.args) > 0 {
		return r.undoStep(s.args[0], s.args[1:])
	}
	info, err := r.namespaceInfo(r.workCtx)
	if err != nil {
		return err
	}
	stored, err := r.memos(r.workCtx)
	if err != nil {
		return err
	}
	stored.keepVersionsOf(info)
	// If the last magic has changed other namespaces, the user probably means that change. So
	// refuse once, and let the next %undo go on.
	if stored.Remote != "" && stored.RemoteAt == info.Version {
		refusal := fmt.Errorf("%%undo cannot take back %s, which has changed other namespaces; another %%undo takes back the last change of the notebook's own namespace", stored.Remote)
		if stored.RemoteStep != "" {
			refusal = fmt.Errorf(`%w. To take back the step, name it: "%%undo %s"`, refusal, stored.RemoteStep)
		}
		return cmp.Or(r.changeMemos(r.workCtx, func(stored *memos) { stored.Remote = "" }), refusal)
	}
	// %undo itself creates a new version with old content. A second %undo must go further back from
	// that content, and must not take back the first %undo.
	contentVersion := cmp.Or(stored.Restored[info.Version], info.Version)
	target, known := stored.Before[contentVersion]
	if !known { // the cell has created only one version
		target = max(contentVersion, 1) - 1
	}
	if target == 0 {
		return errors.New("the namespace has no earlier version; %reset empties it")
	}
	ctx := warning.To(r.waitCtx, func(text string) { r.out.note("%s", text) })
	if err := r.namespace().Restore(ctx, target); err != nil {
		return err
	}
	after, err := r.namespaceInfo(r.waitCtx)
	if err != nil {
		return err
	}
	r.out.note("Took back %s. The namespace is back at version %d; \"farm ns restore --version %d %s\" cancels this %%undo.", differenceText(info, after), target, info.Version, r.currentNamespace)
	if after.Version != info.Version+1 { // another change happened in between
		return nil
	}
	return r.changeMemos(r.waitCtx, func(stored *memos) {
		stored.keepVersionsOf(after)
		stored.Restored[after.Version] = cmp.Or(stored.Restored[target], target)
		stored.setInferred(after.Version, stored.inferredAt(target))
	})
}

// undoStep takes back a step of %%px. args is as for findTargets.
func (r *run) undoStep(id string, args []string) error {
	targets, _, err := r.findTargets(r.workCtx, r.conn, args)
	if err != nil {
		return err
	}
	ctx := warning.To(r.waitCtx, func(text string) { r.out.note("%s", text) })
	restored, err := r.conn.View(targets...).Undo(ctx, id)
	if err == nil || len(restored) > 0 {
		r.out.note("Took back step %s, and restored %d of %d namespaces.", id, len(restored), len(targets))
	}
	return err
}

// differenceText names the variables and declarations that differ between two versions.
func differenceText(a, b *tasks.NamespaceInfo) string {
	var changed []string
	for _, pair := range [][2]*tasks.NamespaceInfo{{a, b}, {b, a}} {
		for _, v := range pair[0].Variables {
			if !slices.Contains(pair[1].Variables, v) {
				changed = append(changed, v.Name)
			}
		}
		for _, d := range pair[0].Declarations {
			if !slices.Contains(pair[1].Declarations, d) {
				changed = append(changed, d.Name)
			}
		}
	}
	slices.Sort(changed)
	changed = slices.Compact(changed)
	switch {
	case len(changed) == 0:
		return "a cell that left everything as it was"
	case len(changed) > maxUndoneNames:
		changed = append(changed[:maxUndoneNames], "…")
	}
	return "the change of " + strings.Join(changed, ", ")
}
