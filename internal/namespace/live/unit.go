package live

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
)

// This file compiles and caches units. A unit must load more than its code names: the variables
// that share memory with its own, the declarations that their stored functions use, and the
// variables whose types it changes. Only the items tell which these are, so unitFor adds what is
// missing and compiles again, until the unit is complete.

// fingerprint identifies the declarations of a namespace and the types of its variables,
// but not their values. It does not depend on the order of the items, so it can be updated
// for one item at a time. It is valid only in this process.
type fingerprint [2]uint64

var hashSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func fingerprintOf(items ns.Items) (f fingerprint) {
	for k, v := range items {
		f.add(k, v)
	}
	return f
}

func (f *fingerprint) hash(i int, key string, val []byte) uint64 {
	if strings.HasPrefix(key, item.VarPrefix) {
		val = item.VarType(val) // only its type
	}
	var h maphash.Hash
	h.SetSeed(hashSeeds[i])
	h.WriteString(key)
	h.WriteByte(0)
	h.Write(val)
	return h.Sum64()
}

func (f *fingerprint) add(key string, val []byte) {
	for i := range f {
		f[i] += f.hash(i, key, val)
	}
}

func (f *fingerprint) remove(key string, val []byte) {
	for i := range f {
		f[i] -= f.hash(i, key, val)
	}
}

// unitKey identifies a compiled cell or call.
type unitKey struct {
	env       cell.Hash
	source    string
	call      string
	extraVars string // further variables that the unit must load, separated by commas
	// importedNamespaces identifies the aliases of the imported namespaces and their declarations.
	importedNamespaces string
}

// unit is a compiled cell or call, with the changes of declarations that it always makes.
type unit struct {
	*cell.Unit
	declDelta  ns.Delta            // changed imports and declarations
	varsByName map[string]cell.Var // the variables that the unit can use, by name
	newVars    map[string]bool     // variables that it defines
	// For each variable that the unit declares again: the variable of the unit that receives the
	// old value. See redeclare.go.
	oldVars map[string]cell.Var
	// changedNames has the names of the declarations that the unit changes or removes, except
	// redeclared types.
	changedNames map[string]bool
	declares     map[string]bool // names that its declarations define (f, T, T.M); only for the engine vm
	// bystanders has the variables that the unit loads only to convert their values, because it
	// changes their types through another declaration (DerivedTypes). The unit's code cannot reach
	// them. Loaded.unitFor sets the field for each run.
	bystanders map[string]bool
}

// unitFor returns the compiled unit for key from the cache, or compiles it. If its variables
// share memory with other variables, the unit is compiled again with those variables. extra lists
// names that the unit must load in any case.
func (l *Loaded) unitFor(key unitKey, env *cell.Env, extra ...string) (*unit, error) {
	// The key in the cache can differ from the source that is compiled: cells that differ only in
	// the names of their imported namespaces share a unit.
	compileKey := key
	key.importedNamespaces = l.importedNamespaces.cacheKey
	key.source = cmp.Or(l.importedNamespaces.sourceWithoutNames, key.source)
	var reachable *unit // the complete unit without bystanders
	for {
		key.extraVars = strings.Join(extra, ",")
		u := l.units[key]
		if u == nil {
			var err error
			if u, err = l.compileUnit(compileKey, env, extra); err != nil {
				return nil, err
			}
			l.units[key] = u
		}
		neededOld, err := l.neededOldVars(u)
		if err != nil {
			return nil, err
		}
		if err := l.checkStoredFuncs(u, neededOld); err != nil {
			return nil, err
		}
		missing, err := l.missingVars(u, neededOld)
		if err == nil { // ignore the derived types at first
			missing, err = l.addRetyped(u, neededOld, missing, u.DerivedTypes)
		}
		// The unit now has all that its code can reach. Further variables that it loads for
		// DerivedTypes are bystanders.
		if err == nil && len(missing) == 0 && reachable == nil && len(u.DerivedTypes) > 0 {
			reachable = u
			missing, err = l.addRetyped(u, neededOld, nil, nil)
		}
		if err != nil || len(missing) == 0 {
			u.bystanders = u.varsBeyond(reachable)
			return u, err
		}
		// A name that was requested and is still missing would make this loop endless.
		if i := slices.IndexFunc(missing, func(n string) bool { return slices.Contains(extra, n) }); i >= 0 {
			return nil, fmt.Errorf("%w: a variable refers to %q, which does not exist", ns.ErrCorrupt, missing[i])
		}
		extra = append(extra, missing...)
		slices.Sort(extra)
	}
}

// compileUnit compiles the cell or call of key without the cache, and checks the limits of the
// namespace.
func (l *Loaded) compileUnit(key unitKey, env *cell.Env, extra []string) (*unit, error) {
	err := l.comp.SetImportedNamespaces(l.importedNamespaces.byName)
	if err != nil {
		return nil, err
	}
	var compiled *cell.Unit
	if key.call != "" {
		compiled, err = l.comp.CompileCall(env, key.call, extra...)
	} else {
		compiled, err = l.comp.Compile(env, key.source, extra...)
	}
	if err != nil {
		return nil, err
	}
	u := &unit{Unit: compiled, varsByName: map[string]cell.Var{}, newVars: map[string]bool{}, oldVars: map[string]cell.Var{}, declares: map[string]bool{}}
	for _, d := range compiled.Defs {
		for _, n := range d.Declares {
			u.declares[n] = true
		}
	}
	for _, v := range compiled.Vars {
		u.varsByName[v.Name] = v
	}
	for _, n := range compiled.New {
		u.newVars[n] = true
	}
	for _, r := range compiled.Redeclared {
		u.newVars[r.Name] = true
		u.oldVars[r.Name] = r.Old
	}
	u.declDelta = declDeltaOf(compiled)
	u.changedNames = u.changedDecls()
	if n := len(compiled.Env.Decls); n > l.lim.Decls {
		return nil, &ns.LimitError{What: "declarations", Limit: int64(l.lim.Decls), Got: int64(n)}
	}
	if n := len(compiled.Env.Vars); n > l.lim.Variables {
		return nil, &ns.LimitError{What: "variables", Limit: int64(l.lim.Variables), Got: int64(n)}
	}
	return u, nil
}

// declDeltaOf returns the changed imports and declarations, including variables that declarations
// replace. It omits function literals, which come and go with the values that hold them.
func declDeltaOf(u *cell.Unit) ns.Delta {
	delta := ns.Delta{Put: map[string][]byte{}}
	for name, path := range u.Env.Imports {
		if u.Before.Imports[name] != path {
			delta.Put[item.ImportPrefix+name] = item.Import(path)
		}
	}
	before := map[string]*cell.Decl{}
	for _, decl := range u.Before.Decls {
		if !cell.IsLiteral(decl.Key) {
			before[decl.Key] = decl
		}
	}
	for _, decl := range u.Env.Decls {
		if cell.IsLiteral(decl.Key) {
			continue
		}
		if old := before[decl.Key]; old == nil || old.Source != decl.Source || old.Ordinal != decl.Ordinal {
			delta.Put[item.DeclPrefix+decl.Key] = item.Decl{Ordinal: decl.Ordinal, Kind: byte(decl.Kind), Source: decl.Source}.Encode()
		}
		delete(before, decl.Key)
	}
	for key := range before {
		delta.Delete = append(delta.Delete, item.DeclPrefix+key)
	}
	for name := range u.Before.Vars {
		if _, ok := u.Env.Vars[name]; !ok {
			delta.Delete = append(delta.Delete, item.VarPrefix+name)
		}
	}
	slices.Sort(delta.Delete)
	return delta
}

// changedDecls returns the names of the declarations that the unit changes or removes, except for
// the types that it declares again.
func (u *unit) changedDecls() map[string]bool {
	changed := map[string]bool{}
	for _, d := range u.Before.Decls {
		// This function literal gets a successor that captures the old variables, so its values
		// stay valid.
		if _, ok := u.Recaptured[d.Key]; ok {
			continue
		}
		for name := range strings.SplitSeq(d.Key, ",") {
			if now := u.Env.Find(name); now == nil || (now.Source != d.Source && u.TypeChanges[name] == "") {
				changed[name] = true
			}
		}
	}
	return changed
}

// checkStoredFuncs returns an error if the unit changes a declaration while a variable still holds
// a function with code from it. A variable that the cell overwrites is instead marked as new in u.
// neededOld is the result of neededOldVars.
func (l *Loaded) checkStoredFuncs(u *unit, neededOld map[string]bool) error {
	if len(u.changedNames) == 0 {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(l.items)) {
		name, isVar := strings.CutPrefix(key, item.VarPrefix)
		if !isVar || !item.HoldsFuncs(l.items[key]) || !u.keepsValue(name, neededOld) {
			continue
		}
		v, err := item.ParseVar(key, l.items[key])
		if err != nil {
			return err
		}
		i := slices.IndexFunc(v.Funcs, func(decl string) bool { return u.changedNames[decl] })
		if i < 0 {
			continue
		}
		if slices.Contains(u.Overwritten, name) && !neededOld[name] && len(v.Shares) == 0 {
			u.newVars[name] = true // it starts as zero, so its old functions are never decoded
			continue
		}
		referrers := filterOrAll(append([]string{name}, v.Shares...), u.Before.MayHoldCode)
		return u.unfitErrorf(referrers, "%s is changed but %s still holds a function of %[1]s: remove or redefine it first", v.Funcs[i], strings.Join(referrers, " or "))
	}
	return nil
}

// missingVars returns the variables and declarations that the unit must load too: variables
// that share memory with its own, the declarations that stored functions use, and the variables
// whose functions must capture a redeclared variable. neededOld is the result of neededOldVars.
func (l *Loaded) missingVars(u *unit, neededOld map[string]bool) ([]string, error) {
	missing := map[string]bool{}
	addSharers := func(name string) error {
		sharers, err := l.sharingVars(name)
		if err != nil {
			return err
		}
		if _, redeclared := u.oldVars[name]; redeclared && !neededOld[name] {
			return nil // nothing decodes its old value
		}
		if len(sharers) > 1 && !u.keepsValue(name, neededOld) {
			return u.unfitErrorf([]string{name}, "%s shares memory with other variables (%s), so this cell cannot replace it: declare it again in a cell of its own first", name, strings.Join(sharers, ", "))
		}
		for _, sharer := range sharers {
			if _, ok := u.varsByName[sharer]; !ok && u.keepsValue(sharer, neededOld) {
				missing[sharer] = true
			}
		}
		return nil
	}
	for _, v := range u.Vars {
		if err := addSharers(v.Name); err != nil {
			return nil, err
		}
		if !u.keepsValue(v.Name, neededOld) {
			continue
		}
		if err := l.addDeclsOfStoredFuncs(v.Name, u, missing); err != nil {
			return nil, err
		}
	}
	referrers, err := l.recapturingVars(u)
	if err != nil {
		return nil, err
	}
	// The code need not name the variables that recapture, or those that the cell removes.
	others := slices.Sorted(maps.Keys(referrers))
	for _, key := range u.declDelta.Delete {
		if name, ok := strings.CutPrefix(key, item.VarPrefix); ok {
			others = append(others, name)
		}
	}
	for _, name := range others {
		if err := addSharers(name); err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(missing)), nil
}

// addDeclsOfStoredFuncs adds the declarations to missing that functions in the variable use and the
// unit lacks.
func (l *Loaded) addDeclsOfStoredFuncs(name string, u *unit, missing map[string]bool) error {
	data := l.items[item.VarPrefix+name]
	if !item.HoldsFuncs(data) {
		return nil
	}
	v, err := item.ParseVar(name, data)
	if err != nil {
		return err
	}
	for _, decl := range v.Funcs {
		if successor, ok := u.Recaptured[decl]; ok {
			decl = successor.Name
		}
		replacedByCell := u.Generated && cell.IsLiteral(decl) && u.Env.Find(decl) == nil // the cell before the call has loaded its successor
		if !u.declares[decl] && !replacedByCell {
			missing[decl] = true
		}
	}
	return nil
}

// sharingVars returns the names of all variables that share memory with a variable,
// including itself, in their encoded order. It returns nil if the variable does not exist.
func (l *Loaded) sharingVars(name string) ([]string, error) {
	b, ok := l.items[item.VarPrefix+name]
	if !ok {
		return nil, nil
	}
	v, err := item.ParseVar(name, b)
	if err == nil && v.Owner != "" {
		name = v.Owner
		v, err = item.ParseVar(name, l.items[item.VarPrefix+name])
	}
	if err != nil {
		return nil, err
	}
	if len(v.Shares) == 0 {
		return []string{name}, nil
	}
	return append([]string{name}, v.Shares...), nil
}
