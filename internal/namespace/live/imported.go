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

// importedNamespace is a namespace that a run imports. It shares the virtual machine of the run's
// instance, but has its own declarations and variables there, under its alias. Its unit has no
// statements, and only lists the members that the code uses. So its tx decodes and encodes these
// members just as the namespace's own tasks do.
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
	byName    map[string]cell.ImportedNamespace
	mainAlias map[string]string    // alias under which an imported namespace is loaded, by each of its aliases
	key       string               // identifies the aliases and the declarations behind them
	nameless  string               // source of a private cell with the names of its imports blanked, as the key of its unit
	used      []*importedNamespace // imported namespaces whose members the code can reach
}

// findImportedNamespaces prepares the compilation of a run that has imports.
func (l *Loaded) findImportedNamespaces(r ns.Run) (g importedList, err error) {
	if len(r.Imports) == 0 || l.engine != ns.EngineVM {
		return g, nil
	}
	specs := nsimport.List(r.Source)
	aliases := l.env.Aliases(specs)
	g.byName, err = r.Imports.ImportedNamespaces(aliases, func(items ns.Items) (*cell.Env, error) { return l.envOf(items, fingerprintOf(items)) })
	if err != nil {
		return g, err
	}
	g.mainAlias = make(map[string]string, len(aliases))
	var key []byte
	for _, alias := range slices.Sorted(maps.Keys(aliases)) {
		if x, ok := g.byName[aliases[alias]]; ok {
			g.mainAlias[alias] = x.Alias
			hash := x.Env.Hash()
			key = append(append(key, alias+"="+x.Alias+":"...), hash[:]...)
		}
	}
	g.key = string(key)
	// Blank the names of the namespaces in the key of the cache, so that cells which differ only in
	// these names share a unit. A name stays if it is also the alias.
	if r.Discard && r.Call == "" && len(specs) == len(g.mainAlias) {
		text := []byte(r.Source)
		for _, im := range specs {
			if im.Alias != im.Namespace {
				clear(text[im.Offset:][:len(im.Namespace)])
			}
		}
		g.nameless = string(text)
	}
	return g, nil
}

// compileImportedNamespaces compiles the members of the imported namespaces that the units use.
func (l *Loaded) compileImportedNamespaces(r ns.Run, units ...*unit) error {
	for name, x := range l.importedNamespaces.byName {
		var members []string
		for _, u := range units {
			if u != nil {
				members = append(members, u.GuestMembers[x.Alias]...)
			}
		}
		if len(members) == 0 {
			continue
		}
		// The imported namespace gets a Loaded of its own, which shares the caches of l.
		host := &Loaded{lim: l.lim, items: r.Imports[name], env: x.Env, engineCache: l.engineCache}
		host.opt.Storing.Gauge = l.opt.Storing.Gauge
		host.opt.Storing.Notes = l.opt.Storing.Notes.In(name)
		u, err := host.unit(unitKey{env: x.Env.Hash()}, x.Env, members...)
		if e, ok := errors.AsType[*cell.MissingImportsError](err); ok {
			return &ns.CompileError{Msgs: []string{fmt.Sprintf("the task can reach a function of namespace %s, directly or through a method, that imports namespace %s. "+
				"Such code runs only in %s: call it with farm.Send",
				name, strings.Join(e.Namespaces, ", "), name)}}
		}
		if err != nil {
			return fmt.Errorf("namespace %s: %w", name, err)
		}
		used := &importedNamespace{name: name, alias: x.Alias, unit: u, tx: tx{live: host, env: x.Env, touched: map[string]cell.Var{}}}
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
	for _, g := range l.importedNamespaces.used {
		add(g.name, g.unit)
	}
	if missing := slices.DeleteFunc(slices.Clone(r.Omitted), func(x ns.ItemName) bool { return !needed[x] }); len(missing) > 0 {
		return &ns.MissingValuesError{Items: missing}
	}
	return nil
}

// maxImportLoads is the number of units of imported namespaces after which an instance is replaced.
const maxImportLoads = 4096

// fitsImportedNamespaces reports whether the aliases have no other meaning in the instance.
func (inst *instance) fitsImportedNamespaces(g *importedList) bool {
	for alias, main := range g.mainAlias {
		if old, ok := inst.mainAlias[alias]; ok && old != main {
			return false
		}
	}
	return inst.importLoads < maxImportLoads && !slices.ContainsFunc(g.used, func(x *importedNamespace) bool {
		return inst.importedNamespaces[x.alias] != nil && !inst.importedNamespaces[x.alias].compatible(x.unit.Unit)
	})
}

// loadImportedNamespaces loads the declarations of the imported namespaces.
func (inst *instance) loadImportedNamespaces(g *importedList) error {
	for alias, main := range g.mainAlias {
		if inst.mainAlias[alias] != "" {
			continue
		}
		inst.mainAlias[alias] = main
		if eng := inst.eng.(*vmEngine).addImportedNamespace(alias, main); inst.importedNamespaces[main] == nil {
			inst.importedNamespaces[main] = emptyInstance(inst.gate)
			inst.importedNamespaces[main].eng = eng
		}
	}
	for _, x := range g.used {
		x.tx.inst = inst.importedNamespaces[x.alias]
		if !x.tx.inst.units[x.unit.Number] {
			inst.importLoads++
		}
		if err := x.tx.inst.load(x.unit.Unit); err != nil {
			return err
		}
	}
	return nil
}

// loadVars decodes the variables that the run can reach in the imported namespaces.
func (g *importedList) loadVars() error {
	for _, x := range g.used {
		if err := x.tx.loadVars(x.unit); err != nil {
			return fmt.Errorf("namespace %s: %w", x.name, err)
		}
	}
	return nil
}

// changes returns the deltas of the imported namespaces that the run has changed.
func (g *importedList) changes() (deltas map[string]ns.Delta, err error) {
	for _, x := range g.used {
		if err = x.tx.encodeChanges(); err == nil && !x.tx.delta.Empty() {
			err = x.tx.finishDelta()
		}
		if err != nil {
			return nil, fmt.Errorf("namespace %s: %w", x.name, err)
		}
		if x.tx.delta.Empty() {
			continue
		}
		if deltas == nil {
			deltas = map[string]ns.Delta{}
		}
		deltas[x.name] = x.tx.delta
	}
	return deltas, nil
}

// clearVars releases the values of the imported namespaces. They can share memory with other
// namespaces now, so the next run must decode them again.
func (g *importedList) clearVars() {
	for _, x := range g.used {
		for name := range x.tx.touched {
			x.tx.inst.vars[name].clear()
			x.tx.inst.tracker.Forget(name)
		}
	}
}
