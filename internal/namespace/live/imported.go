package live

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
	"farm/internal/work/nsimport"
)

// importedNamespace is a namespace that a run imports. The code calls it by an alias, the name in
// its import. It shares the virtual machine of the run's instance, but has its own declarations and
// variables there. Its unit has no statements, and only lists the members that the code uses. So
// its tx decodes and encodes these members just as the namespace's own tasks do.
//
// Compiled code depends on the aliases and on the declarations of the imported namespaces, and not
// on their names. So one unit serves a transfer between any two accounts.
type importedNamespace struct {
	name, alias string
	unit        *unit
	tx          tx
}

// importedList holds the imported namespaces of the current run. The zero value has none.
type importedList struct {
	byName map[string]cell.ImportedNamespace
	// A namespace with several aliases is loaded under one of them. mainAlias leads from each alias
	// to that one.
	mainAlias map[string]string
	// These two fields are parts of the key under which the compiled unit is cached.
	cacheKey           string // identifies the aliases and the declarations behind them
	sourceWithoutNames string // if set, replaces the source: see findImportedNamespaces

	used []*importedNamespace // imported namespaces whose members the code can reach
}

// findImportedNamespaces prepares the compilation of a run that has imports.
func (l *Loaded) findImportedNamespaces(r ns.Run) (imports importedList, err error) {
	if len(r.Imports) == 0 || l.engine != ns.EngineVM {
		return imports, nil
	}
	specs := nsimport.List(r.Source)
	aliases := l.env.Aliases(specs)
	imports.byName, err = r.Imports.ImportedNamespaces(aliases, func(items ns.Items) (*cell.Env, error) { return l.envOf(items, fingerprintOf(items)) })
	if err != nil {
		return imports, err
	}
	imports.mainAlias = make(map[string]string, len(aliases))
	var key []byte
	for _, alias := range slices.Sorted(maps.Keys(aliases)) {
		if imported, ok := imports.byName[aliases[alias]]; ok {
			imports.mainAlias[alias] = imported.Alias
			hash := imported.Env.Hash()
			key = append(key, alias+"="+imported.Alias+":"...)
			key = append(key, hash[:]...)
		}
	}
	imports.cacheKey = string(key)
	// Blank the names of the namespaces in the key of the cache, so that cells which differ only in
	// these names share a unit. A name stays if it is also the alias.
	isPrivateCell := r.Discard && r.Call == ""
	if isPrivateCell && len(specs) == len(imports.mainAlias) {
		text := []byte(r.Source)
		for _, spec := range specs {
			if spec.Alias != spec.Namespace {
				clear(text[spec.Offset:][:len(spec.Namespace)])
			}
		}
		imports.sourceWithoutNames = string(text)
	}
	return imports, nil
}

// compileImportedNamespaces compiles the members of the imported namespaces that the units use.
func (l *Loaded) compileImportedNamespaces(r ns.Run, units ...*unit) error {
	for name, imported := range l.importedNamespaces.byName {
		var members []string
		for _, u := range units {
			if u != nil {
				members = append(members, u.GuestMembers[imported.Alias]...)
			}
		}
		if len(members) == 0 {
			continue
		}
		// The imported namespace gets a Loaded of its own, which shares the caches of l.
		loaded := &Loaded{lim: l.lim, items: r.Imports[name], env: imported.Env, engineCache: l.engineCache}
		loaded.opt.Storing.Gauge = l.opt.Storing.Gauge
		loaded.opt.Storing.Notes = l.opt.Storing.Notes.In(name)
		u, err := loaded.unitFor(unitKey{env: imported.Env.Hash()}, imported.Env, members...)
		if missing, ok := errors.AsType[*cell.MissingImportsError](err); ok {
			return &ns.CompileError{Msgs: []string{fmt.Sprintf("the task can reach a function of namespace %s, directly or through a method, that imports namespace %s. "+
				"Such code runs only in %s: call it with farm.Send",
				name, strings.Join(missing.Namespaces, ", "), name)}}
		}
		if err != nil {
			return fmt.Errorf("namespace %s: %w", name, err)
		}
		used := &importedNamespace{name: name, alias: imported.Alias, unit: u, tx: tx{live: loaded, env: imported.Env, touched: map[string]cell.Var{}}}
		l.importedNamespaces.used = append(l.importedNamespaces.used, used)
	}
	return nil
}

// checkOmitted returns *ns.MissingValuesError if the units or the imported namespaces need large
// values that the caller has left out of the run, and has listed in Run.Omitted.
func (l *Loaded) checkOmitted(r ns.Run, units ...*unit) error {
	if len(r.Omitted) == 0 {
		return nil
	}
	needed := map[ns.ItemName]bool{}
	add := func(namespace string, u *unit) {
		for _, v := range u.Vars {
			needed[ns.ItemName{Namespace: namespace, Key: item.VarPrefix + v.Name}] = true
		}
	}
	for _, u := range units {
		if u != nil {
			add(r.Task.Namespace, u)
		}
	}
	for _, imported := range l.importedNamespaces.used {
		add(imported.name, imported.unit)
	}
	missing := slices.DeleteFunc(slices.Clone(r.Omitted), func(name ns.ItemName) bool { return !needed[name] })
	if len(missing) > 0 {
		return &ns.MissingValuesError{Items: missing}
	}
	return nil
}

// maxImportLoads is the number of units of imported namespaces after which an instance is replaced.
const maxImportLoads = 4096

// fitsImportedNamespaces reports whether the instance can load the imported namespaces: their
// aliases and declarations have no other meaning in it, and it is below maxImportLoads.
func (inst *instance) fitsImportedNamespaces(imports *importedList) bool {
	for alias, main := range imports.mainAlias {
		if old, ok := inst.mainAlias[alias]; ok && old != main {
			return false
		}
	}
	conflicts := func(imported *importedNamespace) bool {
		loaded := inst.importedNamespaces[imported.alias]
		return loaded != nil && !loaded.compatible(imported.unit.Unit)
	}
	return inst.importLoads < maxImportLoads && !slices.ContainsFunc(imports.used, conflicts)
}

// loadImportedNamespaces loads the declarations of the imported namespaces.
func (inst *instance) loadImportedNamespaces(imports *importedList) error {
	for alias, main := range imports.mainAlias {
		if inst.mainAlias[alias] != "" {
			continue
		}
		inst.mainAlias[alias] = main
		eng := inst.eng.(*vmEngine).addImportedNamespace(alias, main)
		if inst.importedNamespaces[main] == nil {
			inst.importedNamespaces[main] = emptyInstance(inst.gate)
			inst.importedNamespaces[main].eng = eng
		}
	}
	for _, imported := range imports.used {
		imported.tx.inst = inst.importedNamespaces[imported.alias]
		if !imported.tx.inst.units[imported.unit.Number] {
			inst.importLoads++
		}
		if err := imported.tx.inst.load(imported.unit.Unit); err != nil {
			return err
		}
	}
	return nil
}

// loadVars decodes the variables that the run can reach in the imported namespaces.
func (l *importedList) loadVars() error {
	for _, imported := range l.used {
		if err := imported.tx.loadVars(imported.unit); err != nil {
			return fmt.Errorf("namespace %s: %w", imported.name, err)
		}
	}
	return nil
}

// changes returns the deltas of the imported namespaces that the run has changed.
func (l *importedList) changes() (deltas map[string]ns.Delta, err error) {
	for _, imported := range l.used {
		err = imported.tx.encodeChanges()
		if err == nil && !imported.tx.delta.Empty() {
			err = imported.tx.finishDelta()
		}
		if err != nil {
			return nil, fmt.Errorf("namespace %s: %w", imported.name, err)
		}
		if imported.tx.delta.Empty() {
			continue
		}
		if deltas == nil {
			deltas = map[string]ns.Delta{}
		}
		deltas[imported.name] = imported.tx.delta
	}
	return deltas, nil
}

// clearVars releases the values of the imported namespaces. They can share memory with other
// namespaces now, so the next run must decode them again.
func (l *importedList) clearVars() {
	for _, imported := range l.used {
		for name := range imported.tx.touched {
			imported.tx.inst.vars[name].clear()
			imported.tx.inst.tracker.Forget(name)
		}
	}
}
