package jupyter

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/engine/cell"
	"farm/internal/namespace"
	"farm/tasks"
)

// remove runs %remove. If f uses g and both are named, it removes f first.
func (r *run) remove(s step) error {
	names := slices.Compact(slices.Sorted(slices.Values(s.args)))
	for len(names) > 0 {
		items, err := r.items(r.currentNamespace)
		if err != nil {
			return err
		}
		i, sharesMemory, err := nextToRemove(items, names)
		if err != nil {
			return err
		}
		if sharesMemory {
			err = r.removeSharing(names[i])
		} else {
			err = r.namespace().Delete(r.waitCtx, names[i])
		}
		if err != nil {
			return err
		}
		names = slices.Delete(names, i, i+1)
	}
	return nil
}

// nextToRemove returns the index of a name that nothing uses, and whether that is a variable which
// shares memory with others. It returns an error if any of the names cannot be removed.
func nextToRemove(items namespace.Items, names []string) (next int, sharesMemory bool, _ error) {
	const none = -1
	next = none
	for i, name := range names {
		// This is a dry run: Delete only computes a change, and stores nothing.
		_, err := namespace.Delete(items, name)
		inUse, isUsed := errors.AsType[*namespace.InUseError](err)
		needsCell := errors.Is(err, namespace.ErrNeedsEngine) // the variable shares memory
		isMethod := strings.Contains(name, ".")
		switch {
		case isUsed: // the name must wait until its users are removed
			if slices.ContainsFunc(inUse.By, func(user string) bool { return !removedWith(names, user) }) {
				return 0, false, fmt.Errorf("%w; add these names to %%remove, or declare them without %s", err, name)
			}
		case errors.Is(err, namespace.ErrNoVariable):
			return 0, false, fmt.Errorf("%w: the namespace has no %s; %%who lists its names", tasks.ErrNotFound, console.QuoteStart(name))
		case err != nil && !needsCell:
			return 0, false, err
		case next == none || isMethod: // remove a method first, because it would vanish with its type
			next, sharesMemory = i, needsCell
		}
	}
	if next == none {
		return 0, false, fmt.Errorf("%s use each other; declare one of them without the others first", strings.Join(names, ", "))
	}
	return next, sharesMemory, nil
}

// removedWith reports whether removing the names also removes the declaration or variable with a
// key. A key is a name such as "x", a method such as "T.M", which goes with its type, or the names
// of one joint declaration, such as "a,b".
func removedWith(names []string, key string) bool {
	typ, _, _ := strings.Cut(key, ".")
	return slices.Contains(names, key) || slices.ContainsFunc(strings.Split(typ, ","), func(n string) bool { return slices.Contains(names, n) })
}

// removeSharing removes a variable that shares memory with others, which only a cell can do.
func (r *run) removeSharing(name string) error {
	// The cell has no code. The further arguments of Replacing are variables to remove.
	if _, err := r.runTask(r.currentNamespace, cell.Replacing("", name), ignoreEvent); err != nil {
		return r.explainTask(err, r.currentNamespace, "")
	}
	return nil
}
