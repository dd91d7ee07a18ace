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
// the old form of the type. Each later run that needs the value compares the two forms and fails,
// until the variable is declared again or N has its old value. A variable that the cell cannot
// reach is called a bystander.

// addRetyped finds the variables whose values have a type that the unit changes, and appends them
// to the list missing. The run must convert them to the new form of the type. The types in the list
// ignored do not count. needed has the redeclared variables whose old values are still in use.
func (l *Loaded) addRetyped(u *unit, needed map[string]bool, missing, ignored []string) ([]string, error) {
	if len(u.TypeChanges) == len(ignored) {
		return missing, nil
	}
	counts := func(typ string) bool { return u.TypeChanges[typ] != "" && !slices.Contains(ignored, typ) }
	old := map[string]bool{}
	// u.Retyped lists the variables whose static types use a changed type, but not which one, so it
	// cannot honour ignored.
	if len(ignored) == 0 {
		for _, n := range u.Retyped {
			old[n] = true
		}
	}
	for k, b := range l.items {
		name, ok := strings.CutPrefix(k, item.VarPrefix)
		if !ok || !u.keepsValue(name, needed) {
			continue
		}
		v, err := item.ParseVar(k, b)
		if err != nil {
			return nil, err
		}
		if v.Owner != "" {
			continue
		}
		types, err := codec.DeclaredTypes(v.Data)
		if err != nil {
			return nil, fmt.Errorf("%w: value of %s: %w", ns.ErrCorrupt, name, err)
		}
		if slices.ContainsFunc(types, counts) {
			old[name] = true
		}
	}
	for n := range old {
		if _, ok := u.types[n]; !ok && !slices.Contains(missing, n) {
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
	for name := range u.types {
		if _, ok := smaller.types[name]; !ok {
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
	pos := cmp.Or(u.TypeChanges[typ], "1:1")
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

// refuseOldForm returns the error of a unit that needs values which leaveUnfit has kept. If the
// unit replaces one of several such variables that share memory, a notebook may remove the others.
func (u *unit) refuseOldForm(names []string, changed *codec.ChangedError) error {
	text := fmt.Sprintf("the value of %s no longer fits, because %v: %s", strings.Join(names, ", "), changed, remedyForUnfit(names))
	isReplaced := func(name string) bool { return !u.keepsValue(name, nil) }
	if slices.ContainsFunc(names, isReplaced) {
		return u.unfit(names, "%s", text)
	}
	return &ns.CompileError{Msgs: []string{text}}
}

// resetUnfit handles variables whose values do not fit the types that the unit declares. Bystanders
// keep their items. If the cell assigns the variables without reading them, they start with zero
// values. Otherwise the cell is refused.
func (t *tx) resetUnfit(names []string, u *unit, err error) error {
	if u.bystanders[names[0]] {
		t.leaveUnfit(names, u, err)
		return nil
	}
	// GuestMembers has the members of imported namespaces that the unit uses.
	if len(u.TypeChanges) == 0 && len(u.GuestMembers) > 0 && item.HoldsFuncs(t.live.items[item.VarPrefix+names[0]]) {
		return &ns.CompileError{Msgs: []string{fmt.Sprintf(`%s holds a function that no longer fits the types of an imported namespace: remove it with "farm remove"`, names[0])}}
	}
	changed, isChanged := errors.AsType[*codec.ChangedError](err)
	if len(u.TypeChanges) == 0 && isChanged { // an earlier cell has made the change
		return u.refuseOldForm(names, changed)
	}
	if len(u.TypeChanges) == 0 {
		return err
	}
	// If the cell overwrites all these variables, and no stored function uses their old values,
	// they can start as zero.
	if !slices.ContainsFunc(names, func(n string) bool { return !slices.Contains(u.Overwritten, n) || u.isRecaptured(n) }) {
		for _, n := range names {
			t.inst.vars[u.storage(n).Name].clear()
		}
		return nil
	}
	name, reason := slices.Sorted(maps.Keys(u.TypeChanges))[0], ""
	if isChanged {
		name, reason = changed.Type, ": "+changed.Reason
	}
	pos := cmp.Or(u.TypeChanges[name], "1:1")
	text := "%s: type %s is changed but %s still holds a value that does not fit%s: remove it, or define it again in this cell"
	if len(names) > 1 {
		text = "%s: type %s is changed but %s still hold values that do not fit%s: remove them, or define them again in this cell"
	}
	suspects := slices.DeleteFunc(slices.Clone(names), func(n string) bool { return !slices.Contains(u.Retyped, n) })
	if len(suspects) == 0 {
		suspects = filterOrAll(names, u.Before.MayHoldCode)
	}
	return u.unfit(suspects, text, pos, name, strings.Join(names, ", "), reason)
}
