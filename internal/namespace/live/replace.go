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

// maxRemovedNames limits the names in the message about what a cell has removed.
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

// unfitErrorf returns an *unfitError that refuses the unit because of the values of the given
// variables.
func (u *unit) unfitErrorf(vars []string, format string, args ...any) error {
	return &unfitError{
		refusal:  &ns.CompileError{Msgs: []string{fmt.Sprintf(format, args...)}},
		vars:     vars,
		obsolete: slices.DeleteFunc(slices.Clone(vars), func(name string) bool { return slices.Contains(u.Overwritten, name) }),
	}
}

// filterOrAll returns the names that match, or all if none does.
func filterOrAll(names []string, match func(string) bool) []string {
	if !slices.ContainsFunc(names, match) {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !match(name) })
}

// runReplacing runs a cell of cell.Replacing, and tells the user what it has removed besides the
// variables that were asked for.
func (l *Loaded) runReplacing(ctx context.Context, run ns.Run, varsToRemove []string) (ns.RunResult, error) {
	res, err := l.runOnce(ctx, run)
	if unfit, ok := errors.AsType[*unfitError](err); ok {
		// Removing the variables takes several runs. Save the items, to undo all runs after a
		// failure, and to report one delta for them.
		before := l.items.Clone()
		storing := l.opt.Storing
		l.opt.Storing.InPlace = false // a patch must not overwrite the saved items
		defer func() { l.opt.Storing = storing }()
		if res, err = l.runWithoutUnfit(ctx, run, unfit); err != nil {
			if restoreErr := l.Restore(before); restoreErr != nil {
				return ns.RunResult{}, restoreErr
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
	l.reportRemoved(res.Delta.Delete, varsToRemove)
	return res, nil
}

// runWithoutUnfit runs a cell that was refused because of some variables. It first zeroes these
// variables by declaring them again, while their old types still exist, so that variables which
// share memory with them keep their values. It then runs the cell with the request to remove them,
// and repeats both steps if further variables do not fit. After an error, the items can have some
// of these changes.
func (l *Loaded) runWithoutUnfit(ctx context.Context, run ns.Run, firstRefusal *unfitError) (ns.RunResult, error) {
	zeroed := map[string]bool{}
	unfit := firstRefusal
	for {
		if err := l.resolveEnv(); err != nil {
			return ns.RunResult{}, err
		}
		zeroing := run
		zeroing.Source = ""
		for _, name := range unfit.vars {
			if !zeroed[name] {
				zeroed[name] = true
				zeroing.Source += fmt.Sprintf("var %s %s\n", name, l.env.Vars[name])
			}
		}
		if zeroing.Source == "" { // no progress: all these variables are zero already
			return ns.RunResult{}, unfit
		}
		if _, err := l.runOnce(ctx, zeroing); err != nil {
			return ns.RunResult{}, err
		}
		run.Source = cell.Replacing(run.Source, unfit.obsolete...)
		res, err := l.runOnce(ctx, run)
		if errors.As(err, &unfit) { // further variables do not fit
			continue
		}
		if _, ok := errors.AsType[*ns.CompileError](err); ok { // the cell uses one of the variables
			err = firstRefusal
		}
		return res, err
	}
}

// reportRemoved names the deleted items whose names no longer exist, in the output of the cell.
func (l *Loaded) reportRemoved(keys, varsToRemove []string) {
	var gone []string
	for _, key := range keys {
		// The prefixes of all keys have the same length. The key of a group has several names.
		for name := range strings.SplitSeq(key[len(item.VarPrefix):], ",") {
			exists := l.env.Find(name) != nil || l.env.Vars[name] != ""
			if !exists && !cell.IsLiteral(name) && !slices.Contains(varsToRemove, name) {
				gone = append(gone, name)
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
