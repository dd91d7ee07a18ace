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

// fingerprint identifies the declarations of a namespace and the types of its variables,
// but not their values. It does not depend on the order of the items, so it can be updated
// for one item at a time. It is valid only in this process.
type fingerprint [2]uint64

var hashSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func fingerprintOf(items ns.Items) (s fingerprint) {
	for k, v := range items {
		s.add(k, v)
	}
	return s
}

func (s *fingerprint) hash(i int, key string, val []byte) uint64 {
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

func (s *fingerprint) add(key string, val []byte) {
	for i := range s {
		s[i] += s.hash(i, key, val)
	}
}

func (s *fingerprint) remove(key string, val []byte) {
	for i := range s {
		s[i] -= s.hash(i, key, val)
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
	declDelta ns.Delta            // changed imports and declarations
	types     map[string]cell.Var // the variables that the unit can use, by name
	newVars   map[string]bool     // variables that it defines
	// For each variable that the unit declares again: the variable of the unit that receives the
	// old value.
	old map[string]cell.Var
	// changed has the names of the declarations that the unit changes or removes, except redeclared
	// types.
	changed  map[string]bool
	declares map[string]bool // names that its declarations define (f, T, T.M); only for the engine vm
	// bystanders has the variables that the unit loads only to convert their values, because it
	// changes their types through another declaration (DerivedTypes). The unit's code cannot reach
	// them. Loaded.unit sets the field for each run.
	bystanders map[string]bool
}

// unit returns the compiled unit for key from the cache, or compiles it. If its variables
// share memory with other variables, the unit is compiled again with those variables. extra lists
// names that the unit must load in any case.
func (l *Loaded) unit(key unitKey, env *cell.Env, extra ...string) (*unit, error) {
	// The key in the cache can differ from the code: cells that differ only in the names of their
	// imported namespaces share a unit.
	code := key
	key.importedNamespaces, key.source = l.importedNamespaces.key, cmp.Or(l.importedNamespaces.nameless, key.source)
	var reachable *unit // the complete unit without bystanders
	for {
		key.extraVars = strings.Join(extra, ",")
		u := l.units[key]
		if u == nil {
			var err error
			if u, err = l.compileUnit(code, env, extra); err != nil {
				return nil, err
			}
			l.units[key] = u
		}
		needed, err := l.neededOldVars(u)
		if err != nil {
			return nil, err
		}
		if err := l.checkStoredFuncs(u, needed); err != nil {
			return nil, err
		}
		missing, err := l.missingVars(u, needed)
		if err == nil {
			missing, err = l.addRetyped(u, needed, missing, u.DerivedTypes)
		}
		// The unit now has all that its code can reach. Further variables that it loads for
		// DerivedTypes are bystanders.
		if err == nil && len(missing) == 0 && reachable == nil && len(u.DerivedTypes) > 0 {
			reachable = u
			missing, err = l.addRetyped(u, needed, nil, nil)
		}
		if err != nil || len(missing) == 0 {
			u.bystanders = u.varsBeyond(reachable)
			return u, err
		}
		if i := slices.IndexFunc(missing, func(n string) bool { return slices.Contains(extra, n) }); i >= 0 {
			return nil, fmt.Errorf("%w: a variable refers to %q, which does not exist", ns.ErrCorrupt, missing[i])
		}
		extra = append(extra, missing...)
		slices.Sort(extra)
	}
}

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
	u := &unit{Unit: compiled, types: map[string]cell.Var{}, newVars: map[string]bool{}, old: map[string]cell.Var{}, declares: map[string]bool{}}
	for _, d := range compiled.Defs {
		for _, n := range d.Declares {
			u.declares[n] = true
		}
	}
	for _, v := range compiled.Vars {
		u.types[v.Name] = v
	}
	for _, n := range compiled.New {
		u.newVars[n] = true
	}
	for _, r := range compiled.Redeclared {
		u.newVars[r.Name], u.old[r.Name] = true, r.Old
	}
	u.declDelta, u.changed = declDeltaOf(compiled), u.changedDecls()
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
	d := ns.Delta{Put: map[string][]byte{}}
	for n, p := range u.Env.Imports {
		if u.Before.Imports[n] != p {
			d.Put[item.ImportPrefix+n] = item.Import(p)
		}
	}
	before := map[string]*cell.Decl{}
	for _, x := range u.Before.Decls {
		if !cell.IsLiteral(x.Key) {
			before[x.Key] = x
		}
	}
	for _, x := range u.Env.Decls {
		if cell.IsLiteral(x.Key) {
			continue
		}
		if old := before[x.Key]; old == nil || old.Source != x.Source || old.Ordinal != x.Ordinal {
			d.Put[item.DeclPrefix+x.Key] = item.Decl{Ordinal: x.Ordinal, Kind: byte(x.Kind), Source: x.Source}.Encode()
		}
		delete(before, x.Key)
	}
	for k := range before {
		d.Delete = append(d.Delete, item.DeclPrefix+k)
	}
	for n := range u.Before.Vars {
		if _, ok := u.Env.Vars[n]; !ok {
			d.Delete = append(d.Delete, item.VarPrefix+n)
		}
	}
	slices.Sort(d.Delete)
	return d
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
			if now := u.Env.Find(name); now == nil || now.Source != d.Source && u.TypeChanges[name] == "" {
				changed[name] = true
			}
		}
	}
	return changed
}

// checkStoredFuncs returns an error if the unit changes a declaration while a variable still holds
// a function with code from it. Variables that the cell overwrites do not count. needed has the
// redeclared variables whose old values are still in use.
func (l *Loaded) checkStoredFuncs(u *unit, needed map[string]bool) error {
	if len(u.changed) == 0 {
		return nil
	}
	for _, k := range slices.Sorted(maps.Keys(l.items)) {
		name, isVar := strings.CutPrefix(k, item.VarPrefix)
		if !isVar || !item.HoldsFuncs(l.items[k]) || !u.keepsValue(name, needed) {
			continue
		}
		v, err := item.ParseVar(k, l.items[k])
		if err != nil {
			return err
		}
		i := slices.IndexFunc(v.Funcs, func(f string) bool { return u.changed[f] })
		switch {
		case i < 0: // no function in it needs a changed declaration
		case slices.Contains(u.Overwritten, name) && !needed[name] && len(v.Shares) == 0:
			u.newVars[name] = true // it starts as zero, so its old functions are never decoded
		default:
			referrers := filterOrAll(append([]string{name}, v.Shares...), u.Before.MayHoldCode)
			return u.unfit(referrers, "%s is changed but %s still holds a function of %[1]s: remove or redefine it first", v.Funcs[i], strings.Join(referrers, " or "))
		}
	}
	return nil
}

// missingVars returns the variables and declarations that the unit must load too: variables
// that share memory with its own, the declarations that stored functions use, and the variables
// whose functions must capture a redeclared variable. needed is the result of neededOldVars.
func (l *Loaded) missingVars(u *unit, needed map[string]bool) ([]string, error) {
	missing := map[string]bool{}
	visit := func(n string) error {
		names, err := l.sharingVars(n)
		if _, redeclared := u.old[n]; err != nil || redeclared && !needed[n] {
			return err
		}
		if len(names) > 1 && !u.keepsValue(n, needed) {
			return u.unfit([]string{n}, "%s shares memory with other variables (%s), so this cell cannot replace it: declare it again in a cell of its own first", n, strings.Join(names, ", "))
		}
		for _, p := range names {
			if _, ok := u.types[p]; !ok && u.keepsValue(p, needed) {
				missing[p] = true
			}
		}
		return nil
	}
	for _, v := range u.Vars {
		if err := visit(v.Name); err != nil {
			return nil, err
		}
		if !u.keepsValue(v.Name, needed) {
			continue
		}
		if err := l.addFuncNeeds(v.Name, u, missing); err != nil {
			return nil, err
		}
	}
	referrers, err := l.recapturingVars(u)
	if err != nil {
		return nil, err
	}
	others := slices.Sorted(maps.Keys(referrers))
	for _, k := range u.declDelta.Delete {
		if n, ok := strings.CutPrefix(k, item.VarPrefix); ok {
			others = append(others, n)
		}
	}
	for _, n := range others {
		if err := visit(n); err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(missing)), nil
}

// addFuncNeeds adds the declarations to missing that functions in the variable use and the
// unit lacks.
func (l *Loaded) addFuncNeeds(name string, u *unit, missing map[string]bool) error {
	b := l.items[item.VarPrefix+name]
	if !item.HoldsFuncs(b) {
		return nil
	}
	v, err := item.ParseVar(name, b)
	if err != nil {
		return err
	}
	for _, f := range v.Funcs {
		if next, ok := u.Recaptured[f]; ok {
			f = next.Name
		}
		replacedByCell := u.Generated && cell.IsLiteral(f) && u.Env.Find(f) == nil // the cell before the call has loaded its successor
		if !u.declares[f] && !replacedByCell {
			missing[f] = true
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
