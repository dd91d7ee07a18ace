package live

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	ns "farm/namespace"
	"farm/namespace/internal/item"
	"farm/namespace/value"
)

// addRetyped adds variables to missing whose values have a type that the unit changes. The
// run must convert them to the new form of the type.
func (l *Loaded) addRetyped(u *unit, needed map[string]bool, missing []string) ([]string, error) {
	if len(u.TypeChanges) == 0 {
		return missing, nil
	}
	old := map[string]bool{}
	for _, n := range u.Retyped {
		old[n] = true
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
		types, err := value.DeclaredTypes(v.Data)
		if err != nil {
			return nil, fmt.Errorf("%w: value of %s: %w", ns.ErrCorrupt, name, err)
		}
		if slices.ContainsFunc(types, func(t string) bool { return u.TypeChanges[t] != "" }) {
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

// resetUnfit handles variables whose values do not fit the types that the unit declares. If
// the cell assigns the variables without reading them, they start with zero values.
// Otherwise the cell is refused.
func (t *tx) resetUnfit(names []string, u *unit, err error) error {
	if len(u.TypeChanges) == 0 && len(u.GuestMembers) > 0 && item.HoldsFuncs(t.live.items[item.VarPrefix+names[0]]) {
		return &ns.CompileError{Msgs: []string{fmt.Sprintf(`%s holds a function that no longer fits the types of an imported namespace: remove it with "farm remove"`, names[0])}}
	}
	changed, isChanged := errors.AsType[*value.ChangedError](err)
	if len(u.TypeChanges) == 0 && isChanged { // an earlier release has accepted the change
		const text = `the value of %s no longer fits, because %v: restore the old declarations, or remove it with "farm remove"`
		return &ns.CompileError{Msgs: []string{fmt.Sprintf(text, strings.Join(names, ", "), changed)}}
	}
	if len(u.TypeChanges) == 0 {
		return err
	}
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
