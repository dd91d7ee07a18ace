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
// methods, and a constant or type of a group together with the whole group.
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
	removed := map[string]bool{} // by key
	for key := range items {
		prefix, itemName, err := item.Split(key)
		if err != nil {
			return Delta{}, err
		}
		if prefix == item.HeaderPrefix {
			continue
		}
		if itemName == name || (prefix == item.DeclPrefix && isGroupOrMethodOf(itemName, name)) {
			removed[key] = true
		}
	}
	if len(removed) == 0 {
		return Delta{}, fmt.Errorf("%w: %s", ErrNoVariable, name)
	}
	users, err := usersOf(items, removed, load)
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
		if sharesMemory(v) {
			return Delta{}, fmt.Errorf("%w: %s shares memory with other variables", ErrNeedsEngine, name)
		}
	}
	return deleteUnusedLiterals(items, Delta{Delete: slices.Sorted(maps.Keys(removed))})
}

// isGroupOrMethodOf reports whether a declaration is a group that contains the name, such as "A,B",
// or a method of the type with that name, such as "T.M".
func isGroupOrMethodOf(declKey, name string) bool {
	typ, _, isMethod := strings.Cut(declKey, ".")
	return slices.Contains(strings.Split(declKey, ","), name) || (isMethod && typ == name)
}

// usersOf returns the sorted names of the variables and declarations that need one of the items
// with the removed keys, either to compile or for a stored value.
func usersOf(items Items, removed map[string]bool, load Loader) ([]string, error) {
	compiler, err := compilerFor(items)
	if err != nil {
		return nil, err
	}
	env, err := Env(compiler, items)
	if err != nil {
		return nil, err
	}
	users, err := usersInSource(items, env, removed)
	if err != nil {
		return nil, err
	}
	holders, err := usersInValues(items, env, removed, load)
	if err != nil {
		return nil, err
	}
	users = append(users, holders...)
	slices.Sort(users)
	return slices.Compact(users), nil
}

// usersInSource returns the declarations and variables that would not compile without the removed
// items.
func usersInSource(items Items, env *cell.Env, removed map[string]bool) (users []string, _ error) {
	removedItemNames := map[string]bool{}
	for key := range removed {
		_, itemName, _ := item.Split(key)
		removedItemNames[itemName] = true
	}
	brokenDecls, brokenVars := env.BrokenWithout(removedItemNames)
	for _, decl := range brokenDecls {
		if removed[item.DeclPrefix+decl] {
			continue
		}
		if !cell.IsLiteral(decl) {
			users = append(users, decl)
			continue
		}
		// A function literal disappears with the last variable that holds it, so its users are
		// these variables.
		referrers, err := literalReferrers(items, decl, removed)
		if err != nil {
			return nil, err
		}
		users = append(users, referrers...)
	}
	for _, variable := range brokenVars {
		if !removed[item.VarPrefix+variable] {
			users = append(users, variable)
		}
	}
	return users, nil
}

// usersInValues returns the variables whose stored values need a removed type, function or method.
func usersInValues(items Items, env *cell.Env, removed map[string]bool, load Loader) (users []string, _ error) {
	removedNames := map[string]bool{} // has each name of a group
	for key := range removed {
		_, itemName, _ := item.Split(key)
		for name := range strings.SplitSeq(itemName, ",") {
			removedNames[name] = true
		}
	}
	// A type that loses a method no longer fits into an interface that requires the method.
	unfitTypes := map[string][]string{} // by the name of a variable with such an interface
	for name := range removedNames {
		if typ, method, isMethod := strings.Cut(name, "."); isMethod && !removedNames[typ] {
			for _, variable := range env.VarsRequiringMethod(method) {
				unfitTypes[variable] = append(unfitTypes[variable], typ)
			}
		}
	}
	for key, b := range items {
		if removed[key] || !IsVariable(key) {
			continue
		}
		variable := key[len(item.VarPrefix):]
		isLost := func(name string) bool { return removedNames[name] || slices.Contains(unfitTypes[variable], name) }
		uses, err := valueUses(key, b, isLost)
		// If the item is only a head, the types in its interfaces are unknown until it is loaded.
		if err == nil && !uses && load != nil && removesDeclaration(removed) && isOnlyHead(b) {
			uses, err = loadedValueUses(key, load, isLost)
		}
		if err != nil {
			return nil, err
		}
		if uses {
			users = append(users, variable)
		}
	}
	return users, nil
}

func isOnlyHead(variable []byte) bool { return len(VariableHead(variable)) == len(variable) }

// removesDeclaration reports whether one of the removed keys is that of a declaration.
func removesDeclaration(removed map[string]bool) bool {
	for k := range removed {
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
	// A variable with an Owner shares that variable's memory, and its own item has no value.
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
