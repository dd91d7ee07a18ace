package namespace

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// Delete returns the delta that removes a variable, an import or a declaration. It does not change
// items. name is for example "x", "T", or "T.M" for a method. A type is removed together with its
// methods.
//
// It returns *InUseError if something else needs the item, ErrNoVariable if nothing has this
// name, and ErrNeedsEngine if the variable shares memory with others.
func Delete(items Items, name string) (Delta, error) { return DeleteFrom(items, name, nil) }

// Loader returns the complete item of a variable. The caller calls release when it no longer
// needs the bytes.
type Loader func(key string) (b []byte, release func(), err error)

// DeleteFrom is like Delete for items in which large variables have only their VariableHead.
// It loads these variables one after the other if they can hold values of a removed type.
func DeleteFrom(items Items, name string, load Loader) (Delta, error) {
	gone := map[string]bool{}
	for k := range items {
		prefix, n, err := item.Split(k)
		if err != nil {
			return Delta{}, err
		}
		if prefix == item.HeaderPrefix {
			continue
		}
		// The name in the key of a method is "T.M", and that of a group of constants or types is
		// "A,B".
		typ, _, method := strings.Cut(n, ".")
		if n == name || prefix == item.DeclPrefix && (slices.Contains(strings.Split(n, ","), name) || method && typ == name) {
			gone[k] = true
		}
	}
	if len(gone) == 0 {
		return Delta{}, fmt.Errorf("%w: %s", ErrNoVariable, name)
	}
	users, err := usersOf(items, gone, load)
	if err != nil {
		return Delta{}, err
	}
	if len(users) > 0 {
		return Delta{}, &InUseError{Name: name, By: users}
	}
	if b, ok := items[item.VarPrefix+name]; ok {
		v, err := item.ParseVar(name, b)
		if err != nil {
			return Delta{}, err
		}
		if v.Owner != "" || len(v.Shares) > 0 {
			return Delta{}, fmt.Errorf("%w: %s shares memory with other variables", ErrNeedsEngine, name)
		}
	}
	return deleteUnusedLiterals(items, Delta{Delete: slices.Sorted(maps.Keys(gone))})
}

// usersOf returns the variables and declarations that need one of the removed items. gone holds
// the keys of the removed items, load is as in DeleteFrom.
func usersOf(items Items, gone map[string]bool, load Loader) ([]string, error) {
	c, err := compilerFor(items)
	if err != nil {
		return nil, err
	}
	env, err := Env(c, items)
	if err != nil {
		return nil, err
	}
	// For a constant group, keys has the joined name and names has each name.
	names, keys := map[string]bool{}, map[string]bool{}
	for k := range gone {
		_, n, _ := item.Split(k)
		keys[n] = true
		for n := range strings.SplitSeq(n, ",") {
			names[n] = true
		}
	}
	decls, vars := env.BrokenWithout(keys) // these would no longer compile
	var users []string
	for _, d := range decls {
		switch {
		case gone[item.DeclPrefix+d]: // it is removed too
		case cell.IsLiteral(d): // a function literal disappears with the last variable that holds it
			referrers, err := literalReferrers(items, d, gone)
			if err != nil {
				return nil, err
			}
			users = append(users, referrers...)
		default:
			users = append(users, d)
		}
	}
	for _, v := range vars {
		if !gone[item.VarPrefix+v] {
			users = append(users, v)
		}
	}
	// Variable name → types that lose a method which an interface in the variable requires.
	implements := map[string][]string{}
	for n := range names {
		if t, m, method := strings.Cut(n, "."); method && !names[t] {
			for _, v := range env.VarsRequiringMethod(m) {
				implements[v] = append(implements[v], t)
			}
		}
	}
	for k, b := range items {
		if gone[k] || !IsVariable(k) {
			continue
		}
		name := k[len(item.VarPrefix):]
		match := func(n string) bool { return names[n] || slices.Contains(implements[name], n) }
		holds, err := valueUses(k, b, match)
		// If the item is only a head, the types in its interfaces are unknown until it is loaded.
		if err == nil && !holds && load != nil && removesDeclaration(gone) && len(VariableHead(b)) == len(b) {
			holds, err = loadedValueUses(k, load, match)
		}
		if err != nil {
			return nil, err
		}
		if holds {
			users = append(users, name)
		}
	}
	slices.Sort(users)
	return slices.Compact(users), nil
}

// removesDeclaration reports whether gone has the key of a declaration.
func removesDeclaration(gone map[string]bool) bool {
	for k := range gone {
		if strings.HasPrefix(k, item.DeclPrefix) {
			return true
		}
	}
	return false
}

// loadedValueUses loads the complete item of a variable, and calls valueUses for it.
func loadedValueUses(key string, load Loader, match func(name string) bool) (bool, error) {
	b, release, err := load(key)
	if err != nil {
		return false, err
	}
	defer release()
	return valueUses(key, b, match)
}

// valueUses reports whether the value of a variable contains a type, or the code of a function,
// with a matching name. If the item has no data (see VariableHead), it cannot find types inside
// interfaces.
func valueUses(key string, b []byte, match func(name string) bool) (bool, error) {
	v, err := item.ParseVar(key, b)
	if err != nil || v.Owner != "" {
		return false, err
	}
	var types []string
	if len(v.Data) > 0 {
		if types, err = codec.DeclaredTypes(v.Data); err != nil {
			return false, fmt.Errorf("%w: %s: %w", ErrCorrupt, key, err)
		}
	}
	return slices.ContainsFunc(slices.Concat(types, v.Funcs), match), nil
}
