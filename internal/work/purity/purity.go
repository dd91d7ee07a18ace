// Package purity finds the package variables that the function of a job of "farm map" changes. farm
// decides which inputs share a process, so the results of such a function are a matter of chance.
//
// The package interprets the source abstractly: first the initialization, and then one call. It
// ignores numbers and texts, and tracks only what each pointer, slice, map, function and interface
// refers to. Memory belongs to the first package variable that reaches it. A write to such memory
// during the call is a change.
//
// The analysis follows the order of statements, and reads a function anew for each call. So it
// accepts a function that clones a table before sorting it, and a helper that fills a table in init
// and a local slice later. It does not read libraries: a list of patterns says what they change,
// and all else counts as harmless.
package purity

import (
	"go/ast"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/warning"
)

// Program is the user's code after a type check, which can have had errors.
type Program struct {
	Info     *types.Info // with Types, Defs, Uses, Selections and Implicits for all packages
	Packages []Package   // in the order of initialization; the last one declares the function
	Stored   bool        // the variables have values that the source does not show, as in a namespace
	CanSeed  bool        // the code imports math/rand, and is for a Go before 1.24, in which rand.Seed has an effect
}

// Package is a package of a Program.
type Package struct {
	Types     *types.Package
	Files     []*ast.File
	InitOrder []*types.Initializer
	Caches    []string // names of the variables with the comment //farm:cache
}

// analysis is the state of the interpreter.
type analysis struct {
	Program
	bodies    map[*types.Func]*ast.FuncDecl
	methods   map[string][]*types.Func // by name
	variables map[*types.Var]*object   // of packages, including those of libraries
	watched   map[*types.Var]bool      // the user's package variables without //farm:cache

	steps           int                   // number of the statements so far, and of the possible targets of calls
	objects         int                   // number of objects so far
	branch          *branch               // the innermost one that runs, or nil
	visits          map[visit]int         // how often each visit has happened
	active          map[visit]bool        // calls that have not returned
	currentFunction string                // name of the function that runs
	runsOnce        bool                  // the code runs once in a process, so its writes are no changes
	seededGenerator []place               // the generator of math/rand, if it has a constant seed from the start of the process
	changed         map[*types.Var]string // the function that has first changed each variable
}

// Check returns the refusal of a function that changes package variables, or nil.
func (p Program) Check(function string) *api.Finding {
	main := p.Packages[len(p.Packages)-1].Types
	var names []string
	var generator string // the type of a changed variable that is a random generator
	for v, changedIn := range p.changes(main.Scope().Lookup(function)) {
		name := v.Name()
		if v.Pkg() != main {
			name = v.Pkg().Name() + "." + name
		}
		if typ := v.Type().String(); strings.Contains(typ, "math/rand") || strings.HasPrefix(v.Pkg().Path(), "math/rand") {
			generator = max(generator, typ+v.Pkg().Path())
		}
		if changedIn != function {
			name += " (in " + changedIn + ")"
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	noun := "variable"
	if len(names) > 1 {
		noun = "variables"
	}
	advice := "Use a local variable"
	switch { // the advice for a generator uses its version of package rand
	case strings.Contains(generator, "math/rand/v2"):
		advice += ", and seed the generator from the input n: rng := rand.New(rand.NewPCG(7, uint64(n)))"
	case generator != "":
		advice += ", and seed the generator from the input n: rng := rand.New(rand.NewSource(int64(n)))"
	}
	const text = "%s changes the package %s %s, so its results would depend on how farm divides the inputs. %s. " +
		"If a variable cannot change a result, like a memo table, write the line %s above its declaration"
	return warning.RefusalOfNew(warning.PackageVariables, function, text, function, noun, strings.Join(names, ", "), advice, Mark)
}

// changes returns the variables that a call of a function changes, each with the name of the
// function that changes it first.
func (p Program) changes(function types.Object) map[*types.Var]string {
	a := &analysis{Program: p, bodies: map[*types.Func]*ast.FuncDecl{}, methods: map[string][]*types.Func{},
		variables: map[*types.Var]*object{}, watched: map[*types.Var]bool{},
		visits: map[visit]int{}, active: map[visit]bool{}, changed: map[*types.Var]string{}}
	for _, pkg := range p.Packages {
		a.declare(pkg)
	}
	fn, ok := function.(*types.Func)
	if !ok || (len(a.watched) == 0 && !p.CanSeed) {
		return nil
	}
	// Run the initialization, whose writes are no changes, and then one call with unknown inputs.
	a.runsOnce = true
	for _, pkg := range p.Packages {
		a.initialize(pkg)
	}
	a.runsOnce = false
	a.steps = 0
	clear(a.visits)
	var inputs []value
	for parameter := range fn.Signature().Params().Variables() {
		inputs = append(inputs, a.unknownValue(parameter.Type(), nil))
	}
	a.invoke(a.functionValue(fn, nil, nil), call{args: inputs})
	maps.DeleteFunc(a.changed, func(v *types.Var, _ string) bool { return !a.watched[v] })
	return a.changed
}

// declare records the variables and functions of a package.
func (a *analysis) declare(pkg Package) {
	for _, name := range pkg.Types.Scope().Names() {
		v, ok := pkg.Types.Scope().Lookup(name).(*types.Var)
		if !ok {
			continue
		}
		// The directive go:embed can fill a slice.
		_, mayBeEmbedded := v.Type().Underlying().(*types.Slice)
		a.variables[v] = &object{owner: v, opaque: a.Stored || mayBeEmbedded}
		if !slices.Contains(pkg.Caches, name) {
			a.watched[v] = true
		}
	}
	for _, d := range pkg.functions() {
		fn, ok := a.Info.Defs[d.Name].(*types.Func)
		if !ok {
			continue
		}
		a.bodies[fn] = d
		if fn.Signature().Recv() != nil {
			a.methods[fn.Name()] = append(a.methods[fn.Name()], fn)
		}
	}
}

// initialize gives the variables of a package their first values, and runs its init functions.
func (a *analysis) initialize(pkg Package) {
	f := a.newFrame(nil)
	for _, initializer := range pkg.InitOrder {
		for i, v := range f.evalList([]ast.Expr{initializer.Rhs}, len(initializer.Lhs)) {
			a.store(f.variable(initializer.Lhs[i]), v)
		}
	}
	for _, d := range pkg.functions() {
		if d.Recv == nil && d.Name.Name == "init" {
			a.newFrame(nil).run(d.Body)
		}
	}
}

// functions returns the functions and methods that have a body.
func (p Package) functions() (list []*ast.FuncDecl) {
	for _, file := range p.Files {
		for _, d := range file.Decls {
			if d, ok := d.(*ast.FuncDecl); ok && d.Body != nil {
				list = append(list, d)
			}
		}
	}
	return list
}
