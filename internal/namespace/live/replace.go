package live

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
)

// A cell is normally refused if it changes a declaration so that a stored value no longer fits. A
// notebook sends its cells through cell.Replacing, which asks to remove such variables instead.

// maxRemovedNames is the number of names in the message of a cell that has removed something.
const maxRemovedNames = 20

// unfitError refuses a cell, before any code has run, because of the values of some variables.
type unfitError struct {
	refusal *ns.CompileError
	vars    []string
	// obsolete lists the variables among vars whose old values the cell could read, because it does
	// not overwrite them first.
	obsolete []string
}

func (e *unfitError) Error() string { return e.refusal.Error() }
func (e *unfitError) Unwrap() error { return e.refusal }

// unfit returns an *unfitError that refuses the unit because of the values of the given variables.
func (u *unit) unfit(vars []string, format string, a ...any) error {
	return &unfitError{
		refusal:  &ns.CompileError{Msgs: []string{fmt.Sprintf(format, a...)}},
		vars:     vars,
		obsolete: slices.DeleteFunc(slices.Clone(vars), func(n string) bool { return slices.Contains(u.Overwritten, n) }),
	}
}

// filterOrAll returns the names that match, or all if none does.
func filterOrAll(names []string, match func(string) bool) []string {
	if !slices.ContainsFunc(names, match) {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !match(n) })
}

// runReplacing runs a cell of cell.Replacing, and tells the user what it has removed besides the
// variables that were asked for.
func (l *Loaded) runReplacing(ctx context.Context, r ns.Run, asked []string) (ns.RunResult, error) {
	res, err := l.runOnce(ctx, r)
	if unfit, ok := errors.AsType[*unfitError](err); ok {
		before, storing := l.items.Clone(), l.opt.Storing
		l.opt.Storing.InPlace = false // a patch must not overwrite the saved items
		defer func() { l.opt.Storing = storing }()
		if res, err = l.runWithoutUnfit(ctx, r, unfit); err != nil {
			if bad := l.Restore(before); bad != nil {
				return ns.RunResult{}, bad
			}
		}
		res.Delta = ns.Diff(before, l.items)
		l.patches = nil // they cover only the last of several runs
	}
	if err != nil || len(res.Delta.Delete) == 0 {
		return res, err
	}
	if err := l.resolveEnv(); err != nil {
		return ns.RunResult{}, err
	}
	l.reportRemoved(res.Delta.Delete, asked)
	return res, nil
}

// runWithoutUnfit runs a cell without the variables that it refuses. It first declares each of them
// again, while the old types still exist. The variables that share memory with it then keep their
// values. After an error the items can have these changes.
func (l *Loaded) runWithoutUnfit(ctx context.Context, r ns.Run, first *unfitError) (ns.RunResult, error) {
	emptied := map[string]bool{}
	for unfit := first; ; {
		if err := l.resolveEnv(); err != nil {
			return ns.RunResult{}, err
		}
		empty := r
		empty.Source = ""
		for _, n := range unfit.vars {
			if !emptied[n] {
				emptied[n] = true
				empty.Source += fmt.Sprintf("var %s %s\n", n, l.env.Vars[n])
			}
		}
		if empty.Source == "" { // no progress: all these variables are empty already
			return ns.RunResult{}, unfit
		}
		if _, err := l.runOnce(ctx, empty); err != nil {
			return ns.RunResult{}, err
		}
		r.Source = cell.Replacing(r.Source, unfit.obsolete...)
		res, err := l.runOnce(ctx, r)
		if errors.As(err, &unfit) {
			continue
		}
		if _, ok := errors.AsType[*ns.CompileError](err); ok { // the cell uses one of the variables
			err = first
		}
		return res, err
	}
}

// reportRemoved names the deleted items whose names no longer exist, in the output of the cell.
func (l *Loaded) reportRemoved(keys, asked []string) {
	var gone []string
	for _, k := range keys {
		// The prefixes of all keys have the same length. The key of a group has several names.
		for n := range strings.SplitSeq(k[len(item.VarPrefix):], ",") {
			if l.env.Find(n) == nil && l.env.Vars[n] == "" && !cell.IsLiteral(n) && !slices.Contains(asked, n) {
				gone = append(gone, n)
			}
		}
	}
	if len(gone) == 0 {
		return
	}
	slices.Sort(gone)
	if len(gone) > maxRemovedNames {
		gone = append(gone[:maxRemovedNames], "…")
	}
	fmt.Fprintf(l.opt.Stderr, "Removed what no longer fits this cell: %s. Run the cells that declare these names again, or take this cell back with %%undo.\n", strings.Join(gone, ", "))
}
