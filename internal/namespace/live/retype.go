package live

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// A cell that changes a type converts the values of that type, and is refused if one does not fit.
//
// A type can also change through another declaration, as "type Grid [N]int" does with "const N".
// Scripts change N in one cell, and declare their grids again in the next one. So a grid that does
// not fit only gets a warning, if the cell cannot reach it. Its item stays as it is, and describes
// the old type. Each later run that needs the value compares that with the new type and fails,
// until the variable is declared again or N has its old value. A variable that the cell cannot
// reach is called a bystander.

// addRetyped finds the variables whose values have a type that the unit changes, and that the unit
// does not load yet. It appends them to missing, because the run must convert them. ignoredTypes
// has changed types that do not count. neededOld is the result of neededOldVars.
func (l *Loaded) addRetyped(u *unit, neededOld map[string]bool, missing, ignoredTypes []string) ([]string, error) {
	if len(u.TypeChanges) == len(ignoredTypes) { // no changed type counts
		return missing, nil
	}
	isChangedType := func(typ string) bool { return u.TypeChanges[typ] != "" && !slices.Contains(ignoredTypes, typ) }
	retyped := map[string]bool{}
	// u.Retyped lists the variables whose static types use a changed type, but not which one, so it
	// cannot honour ignoredTypes.
	if len(ignoredTypes) == 0 {
		for _, n := range u.Retyped {
			retyped[n] = true
		}
	}
	// An interface can hold a changed type too, which only the stored value shows.
	for key, data := range l.items {
		name, ok := strings.CutPrefix(key, item.VarPrefix)
		if !ok || !u.keepsValue(name, neededOld) {
			continue
		}
		v, err := item.ParseVar(key, data)
		if err != nil {
			return nil, err
		}
		if v.Owner != "" { // its data is in the item of another variable
			continue
		}
		typeNames, err := codec.DeclaredTypes(v.Data)
		if err != nil {
			return nil, fmt.Errorf("%w: value of %s: %w", ns.ErrCorrupt, name, err)
		}
		if slices.ContainsFunc(typeNames, isChangedType) {
			retyped[name] = true
		}
	}
	for n := range retyped {
		if _, ok := u.varsByName[n]; !ok && !slices.Contains(missing, n) {
			missing = append(missing, n)
		}
	}
	return missing, nil
}

// varsBeyond returns the variables of u that a smaller unit lacks. It returns nil if smaller is
// nil.
func (u *unit) varsBeyond(smaller *unit) map[string]bool {
	if smaller == nil {
		return nil
	}
	beyond := map[string]bool{}
	for name := range u.varsByName {
		if _, ok := smaller.varsByName[name]; !ok {
			beyond[name] = true
		}
	}
	return beyond
}

// leaveUnfit keeps the items of bystanders whose values do not fit, and prepares their warning.
func (t *tx) leaveUnfit(names []string, u *unit, err error) {
	for _, n := range names {
		t.inst.vars[n].clear()
		delete(t.touched, n) // its zero value must not be stored
	}
	t.unfit = append(t.unfit, names...)
	// DerivedTypes has the types that change only through another declaration.
	typ, reason := slices.Min(u.DerivedTypes), ""
	if changed, ok := errors.AsType[*codec.ChangedError](err); ok {
		typ, reason = changed.Type, " ("+changed.Reason+")"
	}
	pos := cmp.Or(u.TypeChanges[typ], unknownPosition)
	const text = "%s: warning: type %s is changed%s, so the value of %s no longer fits. Cells cannot use it until you %s.\n"
	t.warnings += fmt.Sprintf(text, pos, typ, reason, strings.Join(names, ", "), remedyForUnfit(names))
}

// remedyForUnfit returns the advice for a variable, or for variables that share memory. Nobody can
// replace only one of several such variables, because the others would need the old value.
func remedyForUnfit(names []string) string {
	if len(names) > 1 {
		return "declare these variables again in one cell, or restore the old declarations"
	}
	return "declare " + names[0] + " again, or restore the old declarations"
}

// refuseUnfitValues returns the error of a unit that needs values which leaveUnfit has kept. If the
// unit replaces one of several such variables that share memory, a notebook may remove the others.
func (u *unit) refuseUnfitValues(names []string, changed *codec.ChangedError) error {
	text := fmt.Sprintf("the value of %s no longer fits, because %v: %s", strings.Join(names, ", "), changed, remedyForUnfit(names))
	isReplaced := func(name string) bool { return !u.keepsValue(name, nil) }
	if slices.ContainsFunc(names, isReplaced) {
		return u.unfitErrorf(names, "%s", text)
	}
	return &ns.CompileError{Msgs: []string{text}}
}

// handleUnfit handles variables that share an item, which has failed to decode with err because it
// does not fit their types. Bystanders keep their items. If the cell changes a type, and assigns
// the variables without reading them, they start with zero values. Otherwise the cell is refused.
func (t *tx) handleUnfit(names []string, u *unit, err error) error {
	if u.bystanders[names[0]] {
		t.leaveUnfit(names, u, err)
		return nil
	}
	changed, isChanged := errors.AsType[*codec.ChangedError](err)
	if len(u.TypeChanges) == 0 { // this cell is not the cause
		usesImports := len(u.GuestMembers) > 0
		switch {
		case usesImports && item.HoldsFuncs(t.live.items[item.VarPrefix+names[0]]):
			return &ns.CompileError{Msgs: []string{fmt.Sprintf(`%s holds a function that no longer fits the types of an imported namespace: remove it with "farm remove"`, names[0])}}
		case isChanged: // an earlier cell has changed the type
			return u.refuseUnfitValues(names, changed)
		}
		return err
	}
	// If the cell overwrites all these variables, and no stored function uses their old values,
	// they can start as zero.
	needsOldValue := func(n string) bool { return !slices.Contains(u.Overwritten, n) || u.isRecaptured(n) }
	if !slices.ContainsFunc(names, needsOldValue) {
		for _, n := range names {
			t.inst.vars[u.decodeTarget(n).Name].clear()
		}
		return nil
	}
	typ, reason := slices.Sorted(maps.Keys(u.TypeChanges))[0], ""
	if isChanged {
		typ, reason = changed.Type, ": "+changed.Reason
	}
	pos := cmp.Or(u.TypeChanges[typ], unknownPosition)
	text := "%s: type %s is changed but %s still holds a value that does not fit%s: remove it, or define it again in this cell"
	if len(names) > 1 {
		text = "%s: type %s is changed but %s still hold values that do not fit%s: remove them, or define them again in this cell"
	}
	// The variables share memory, so the error does not tell which one is at fault. Blame those
	// whose static types have changed, or else those that can hide such a type.
	culprits := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !slices.Contains(u.Retyped, n) })
	if len(culprits) == 0 {
		culprits = filterOrAll(names, u.Before.MayHoldCode)
	}
	return u.unfitErrorf(culprits, text, pos, typ, strings.Join(names, ", "), reason)
}
