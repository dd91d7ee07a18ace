package live

import (
	"fmt"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"

	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// On yaegi, an empty interface stores most values with the form of their type, which is its
// structure at run time, but without its name. After a change of the type, no assertion matches
// these values. farm cannot convert them, because another type can have the same form, so it
// refuses the cell that changes the type.

// checkOldForms refuses a unit that changes a type of which variables can hold such values.
func (t *tx) checkOldForms(u *unit) error {
	if t.live.engine != ns.EngineYaegi || len(u.TypeChanges) == 0 {
		return nil
	}
	changed, err := u.reshapedTypes()
	if err != nil || len(changed) == 0 {
		return err
	}
	forms, err := t.live.heldForms(u)
	if err != nil {
		return err
	}
	for _, old := range changed {
		var referrers []string
		for _, name := range slices.Sorted(maps.Keys(forms)) {
			if slices.ContainsFunc(forms[name], func(rt reflect.Type) bool { return containsForm(rt, old.Type()) }) {
				referrers = append(referrers, name)
			}
		}
		if len(referrers) > 0 {
			why := "the engine yaegi cannot convert its values in the interfaces of " + strings.Join(referrers, ", ") +
				": declare these variables again in the same cell, give the new type another name, or use a namespace with --engine vm"
			return &ns.NotAllowedError{What: "the change of the type " + old.Name(), Why: why, Pos: u.TypeChanges[old.Name()]}
		}
	}
	return nil
}

// reshapedTypes returns the old versions of the types that get another underlying type.
func (u *unit) reshapedTypes() (list []types.Object, err error) {
	before, err := u.Before.Types()
	if err != nil {
		return nil, err
	}
	after, err := u.Env.Types()
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(u.TypeChanges)) {
		old, now := before.Scope().Lookup(name), after.Scope().Lookup(name)
		if old == nil || now == nil || types.IsInterface(old.Type()) {
			continue
		}
		if old.Type().Underlying().String() != now.Type().Underlying().String() {
			list = append(list, old)
		}
	}
	return list, nil
}

// heldForms returns the run-time types in the interfaces of each variable whose stored value the
// unit does not replace.
func (l *Loaded) heldForms(u *unit) (map[string][]reflect.Type, error) {
	isReplaced := func(name string) bool { return u.Env.Vars[name] == "" || slices.Contains(u.Overwritten, name) }
	forms := map[string][]reflect.Type{}
	for key, b := range l.items {
		owner, isVariable := strings.CutPrefix(key, item.VarPrefix)
		if !isVariable {
			continue
		}
		v, err := item.ParseVar(key, b)
		if err != nil {
			return nil, err
		}
		if v.Owner != "" { // its data is in the item of another variable
			continue
		}
		held, err := codec.HeldTypes(v.Data)
		if err != nil {
			return nil, fmt.Errorf("%w: value of %s: %w", ns.ErrCorrupt, owner, err)
		}
		names := append([]string{owner}, v.Shares...) // all variables in this item
		for _, name := range slices.DeleteFunc(names, isReplaced) {
			forms[name] = held
		}
	}
	return forms, nil
}

// containsForm reports whether a run-time type, or one of its parts, can stand for a declared type.
func containsForm(rt reflect.Type, t types.Type) bool {
	// A named type of compiled code can be the form of t, as in "type Wait time.Duration".
	if rt.PkgPath() != "" {
		return rt.Kind().String() == t.Underlying().String()
	}
	if hasForm(t, rt, 0) {
		return true
	}
	switch rt.Kind() {
	case reflect.Map:
		return containsForm(rt.Key(), t) || containsForm(rt.Elem(), t)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return containsForm(rt.Elem(), t)
	case reflect.Struct:
		return slices.ContainsFunc(slices.Collect(rt.Fields()), func(f reflect.StructField) bool { return containsForm(f.Type, t) })
	}
	return false
}
