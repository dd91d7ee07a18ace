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

// asOneChange calls do, which runs the steps. If these create several versions, it records that one
// %undo takes all of them back.
func (r *run) asOneChange(steps []step, do func() error) error {
	if len(steps) == 1 && steps[0].magic.name == "" || slices.ContainsFunc(steps, func(s step) bool { return s.magic.changesHistory }) {
		return do()
	}
	before, err := r.show(r.work)
	if err != nil {
		return err
	}
	failure := do()
	ctx, cancel := context.WithTimeout(r.wait, endTimeout)
	defer cancel()
	after, err := r.show(ctx)
	if err == nil && after.Version > before.Version+1 {
		err = r.changeMemos(ctx, func(n *memos) {
			n.keepVersionsOf(after)
			n.Before[after.Version] = before.Version
		})
	}
	if err != nil && failure == nil {
		r.io.Message("%%undo may take back only a part of this cell: %v", err)
	}
	return failure
}

// undo runs %undo.
func (r *run) undo(s step) error {
	if len(s.args) > 0 {
		return r.undoStep(s.args[0], s.args[1:])
	}
	info, err := r.show(r.work)
	if err != nil {
		return err
	}
	n, err := r.memos(r.work)
	if err != nil {
		return err
	}
	n.keepVersionsOf(info)
	// The last change was a magic that has changed other namespaces. Refuse it once.
	if n.Remote != "" && n.RemoteAt == info.Version {
		refusal := fmt.Errorf("%%undo cannot take back %s, which has changed other namespaces; another %%undo takes back the last change of the notebook's own namespace", n.Remote)
		if n.RemoteStep != "" {
			refusal = fmt.Errorf(`%w. To take back the step, name it: "%%undo %s"`, refusal, n.RemoteStep)
		}
		return cmp.Or(r.changeMemos(r.work, func(n *memos) { n.Remote = "" }), refusal)
	}
	// %undo itself creates a new version with old content. A second %undo must go further back from
	// that content, and must not take back the first %undo.
	from := cmp.Or(n.Restored[info.Version], info.Version)
	to, known := n.Before[from]
	if !known {
		to = max(from, 1) - 1
	}
	if to == 0 {
		return errors.New("the namespace has no earlier version; %reset empties it")
	}
	ctx := warning.To(r.wait, func(text string) { r.out.note("%s", text) })
	if err := r.namespace().Restore(ctx, to); err != nil {
		return err
	}
	after, err := r.show(r.wait)
	if err != nil {
		return err
	}
	r.out.note("Took back %s. The namespace is back at version %d; \"farm ns restore --version %d %s\" cancels this %%undo.", differenceText(info, after), to, info.Version, r.name)
	if after.Version != info.Version+1 { // another change happened in between
		return nil
	}
	return r.changeMemos(r.wait, func(n *memos) {
		n.keepVersionsOf(after)
		n.Restored[after.Version] = cmp.Or(n.Restored[to], to)
		n.setInferred(after.Version, n.inferredAt(to))
	})
}

// undoStep takes back a step of %%px. args is as for findTargets.
func (r *run) undoStep(id string, args []string) error {
	targets, _, err := r.findTargets(r.work, r.conn, args)
	if err != nil {
		return err
	}
	ctx := warning.To(r.wait, func(text string) { r.out.note("%s", text) })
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
