package jupyter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strconv"
	"strings"

	"farm/cmd/farm/internal/view/usage"
	"farm/tasks"
)

const (
	// maxTargets is the greatest number of namespaces of %%px, %scatter and %gather.
	maxTargets = 1000
	// defaultTargets is their number until the user chooses.
	defaultTargets = "4"
	// engineInfix stands between the notebook's namespace and a number in the name of a numbered
	// namespace. ipyparallel calls such a namespace an engine.
	engineInfix = ".px"
)

// This file turns the argument TARGETS of a magic into namespaces, and keeps the memos about
// targets: the last choice, and the namespaces that have the parts of each scattered list.

// isEngineOf reports whether name is one of the numbered namespaces of a notebook's namespace.
func isEngineOf(notebook, name string) bool {
	number, ok := strings.CutPrefix(name, notebook+engineInfix)
	_, err := strconv.ParseUint(number, 10, 16)
	return ok && err == nil
}

// enginesOf returns the numbered namespaces of a notebook's namespace that exist.
func enginesOf(ctx context.Context, conn *tasks.Client, notebook string) ([]string, error) {
	found, err := conn.Namespaces(ctx, notebook+engineInfix+"*")
	var engines []string
	for _, ns := range found {
		if isEngineOf(notebook, ns.Name) {
			engines = append(engines, ns.Name)
		}
	}
	return engines, err
}

// findTargets returns the namespaces of a magic, and the choice that selects them. args has their
// number or selection, or is empty.
func (n *notebook) findTargets(ctx context.Context, conn *tasks.Client, args []string) (targets []string, choice string, err error) {
	choice = strings.Join(args, "")
	if choice == "" {
		stored, err := readMemos(ctx, conn.Namespace(n.currentNamespace+memosSuffix))
		if err != nil {
			return nil, "", err
		}
		choice = cmp.Or(stored.Targets, defaultTargets)
	}
	selection, err := n.selectionOf(choice)
	if err != nil {
		return nil, "", err
	}
	selected, err := conn.Select(ctx, selection)
	if err != nil {
		return nil, choice, err
	}
	targets = selected.Names()
	if len(targets) > maxTargets {
		return nil, "", fmt.Errorf("%w: %s selects %d namespaces, the limit in a notebook is %d", tasks.ErrLimit, selection, len(targets), maxTargets)
	}
	return targets, choice, nil
}

// selectionOf returns the selection for a choice, which can also be a number of namespaces.
func (n *notebook) selectionOf(choice string) (string, error) {
	count, err := strconv.Atoi(choice)
	if err != nil {
		return choice, nil //nolint:nilerr // the choice is no number
	}
	if count < 1 || count > maxTargets {
		return "", usage.Errorf("the number of namespaces must be 1 to %d", maxTargets)
	}
	return fmt.Sprintf("%s%s{0..%d}", n.currentNamespace, engineInfix, count-1), nil
}

// recordChange records that %%px, %scatter or %push is about to change the targets of a choice.
// Only %%px has the ID of a step.
func (r *run) recordChange(s step, targets []string, choice, stepID string) error {
	info, err := r.namespaceInfo(r.workCtx)
	if err != nil {
		return err
	}
	return r.changeMemos(r.workCtx, func(memos *memos) {
		memos.keepVersionsOf(info)
		memos.Targets, memos.Remote, memos.RemoteAt = choice, s.magic.name, info.Version
		memos.RemoteStep = ""
		if stepID != "" {
			memos.RemoteStep = stepID + " " + choice
		}
		for _, target := range targets {
			if !isEngineOf(r.currentNamespace, target) && !slices.Contains(memos.Named, target) {
				memos.Named = append(memos.Named, target)
			}
		}
		if s.magic.name == "%scatter" {
			memos.Scattered[s.args[0]] = "" // marks the %scatter as unfinished
		} else {
			// The magic can create parts in other targets, so %gather must search for those lists.
			maps.DeleteFunc(memos.Scattered, func(_, to string) bool { return to != choice })
		}
	})
}

// refuseVariableAsTarget refuses a magic that would create a namespace with the name of a variable.
// The user of "%push dt xs" can have meant two variables, and later %%px cells would run in the
// namespace xs.
func (r *run) refuseVariableAsTarget(s step, from *scope) error {
	if len(s.args) < 2 { // no TARGETS
		return nil
	}
	target, _, _ := strings.Cut(s.args[1], ",")
	if _, isVariable := from.pkg.Scope().Lookup(target).(*types.Var); !isVariable {
		return nil
	}
	// An existing namespace with that name is a valid target.
	if _, err := r.conn.Namespace(target).Show(r.workCtx); !errors.Is(err, tasks.ErrNotFound) {
		return err
	}
	memos, err := r.memos(r.workCtx)
	if err != nil || memos.Targets == s.args[1] { // the user has chosen these namespaces before
		return err
	}
	const text = `%s takes one variable, and then namespaces, but %s is a variable. For two variables, use "%[1]s %[3]s" and "%[1]s %[2]s". ` +
		`For new namespaces with these names, first run a cell that begins with "%%%%px %[4]s"`
	return usage.Errorf(text, s.magic.name, target, s.args[0], s.args[1])
}

// recordChoice makes a choice apply to later magics.
func (r *run) recordChoice(choice string) error {
	return r.changeMemos(r.workCtx, func(memos *memos) { memos.Targets = choice })
}

// othersWithVariable returns the candidates that have a variable and are not among the targets.
func (r *run) othersWithVariable(targets, candidates []string, name string) ([]string, error) {
	var others []string
	for _, candidate := range candidates {
		if slices.Contains(targets, candidate) {
			continue
		}
		info, err := r.conn.Namespace(candidate).Show(r.workCtx)
		if errors.Is(err, tasks.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(info.Variables, func(v tasks.VariableInfo) bool { return v.Name == name }) {
			others = append(others, candidate)
		}
	}
	return others, nil
}

// removeOldParts removes a list from the numbered namespaces beyond the targets. A list that a
// function needs becomes empty instead. id is the magic's --id, or "". isRepeated means that the
// magic has run before.
func (r *run) removeOldParts(targets []string, name, id string, isRepeated bool) error {
	if !isEngineOf(r.currentNamespace, targets[0]) {
		return nil
	}
	engines, err := enginesOf(r.workCtx, r.conn, r.currentNamespace)
	if err != nil {
		return err
	}
	if id != "" {
		return r.emptyOldParts(id, targets, engines, name, isRepeated)
	}
	others, err := r.othersWithVariable(targets, engines, name)
	if err != nil {
		return err
	}
	return r.forEachTarget(others, func(i int) error {
		ns := r.conn.Namespace(others[i])
		err := ns.Delete(r.waitCtx, name)
		// Delete fails if a function uses the list.
		if err != nil && ns.SetJSON(r.waitCtx, name, []byte("[]")) == nil {
			return nil
		}
		return err
	})
}

// findParts returns the namespaces that have the parts of a list, for a %gather without TARGETS. It
// returns an error if the parts could be in others too.
func (r *run) findParts(name string) ([]string, error) {
	memos, err := r.memos(r.workCtx)
	if err != nil {
		return nil, err
	}
	scatteredTo, scattered := memos.Scattered[name]
	if scattered && scatteredTo == "" {
		return nil, fmt.Errorf("the last %%scatter of %s has not finished; repeat it, or give %%gather its TARGETS", name)
	}
	targets, choice, err := r.findTargets(r.workCtx, r.conn, []string{scatteredTo})
	if err != nil || scattered {
		return targets, err
	}
	// No %scatter tells where the parts are, so the targets are those of the last choice. Check
	// that no other namespace of the same kind has the list.
	candidates := memos.Named
	if isEngineOf(r.currentNamespace, targets[0]) {
		if candidates, err = enginesOf(r.workCtx, r.conn, r.currentNamespace); err != nil {
			return nil, err
		}
	}
	others, err := r.othersWithVariable(targets, candidates, name)
	if err != nil || len(others) == 0 {
		return targets, err
	}
	for i, other := range others {
		others[i] = r.label(other)
	}
	return nil, fmt.Errorf("the last choice of namespaces is %s, but %s also exists in %s; name the ones with its parts, as in \"%%gather %[2]s %[1]s\"", choice, name, strings.Join(others, " "))
}
