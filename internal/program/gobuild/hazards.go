package gobuild

import (
	"cmp"
	"context"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// farm stores the fields of an object, and can restore them in another process. Some fields then
// mean something else:
//
//   - farm stores a sync.Once like any field, which is right if it guards other stored fields. But
//     if its function fills a cache or a package-level variable, the next process finds the Once
//     done, and the cache empty.
//   - A pointer into a package-level variable becomes a copy. That is as good, unless the code
//     compares it with ==.
//
// This file finds such fields, the hazards. A cache is a field with the tag `farm:"-"`, which farm
// does not store.

var mentionsOnce = regexp.MustCompile(`\bsync\.Once\b`)

// hazard is such a field. Its text has the harm and the remedy.
type hazard struct {
	structField
	text string
}

// MarkHazards sets schema.Field.Hazard in the description of the program.
func (p *Package) MarkHazards(ctx context.Context, d *schema.Description) error {
	hasPointer := slices.ContainsFunc(d.Types, func(t schema.Type) bool { return t.Kind == schema.KindPointer })
	if !hasPointer && !anyMatches(p.ownSources(ctx), mentionsOnce) {
		return nil
	}
	inspected, err := p.inspect(ctx, hostArch, nil)
	if err != nil {
		return err
	}
	for _, h := range slices.Concat(inspected.harmfulOnces(), inspected.comparedPointers()) {
		for _, f := range h.describedIn(d) {
			f.Hazard = h.text
		}
	}
	return nil
}

// OnceFault describes a harmful sync.Once in the receiver of a method such as Shard.Find, or
// returns "".
func (p *Package) OnceFault(ctx context.Context, method string) (string, error) {
	if p.onceFaults.Load() == nil {
		faults, err := p.findOnceFaults(ctx)
		if err != nil {
			return "", err
		}
		p.onceFaults.Store(&faults)
	}
	receiver, _, _ := strings.Cut(method, ".")
	return (*p.onceFaults.Load())[receiver], nil
}

// findOnceFaults returns the results of OnceFault by the names of the receivers.
func (p *Package) findOnceFaults(ctx context.Context) (map[string]string, error) {
	if !anyMatches(p.ownSources(ctx), mentionsOnce) {
		return nil, nil
	}
	inspected, err := p.inspect(ctx, hostArch, nil)
	if err != nil {
		return nil, err
	}
	faults := map[string]string{}
	userScope := inspected.packages[len(inspected.packages)-1].Scope() // the user's package is the last one
	for _, once := range inspected.harmfulOnces() {
		containsOnce := func(part types.Type) bool {
			s, isStruct := part.(*types.Struct)
			return isStruct && slices.ContainsFunc(slices.Collect(s.Fields()), func(f *types.Var) bool { return inspected.fields[f.Origin()] == once.structField })
		}
		for _, name := range userScope.Names() {
			if inspected.hasPart(userScope.Lookup(name).Type(), containsOnce, map[types.Type]bool{}) {
				faults[name] = once.owner + "." + once.name + ": " + once.text
			}
		}
	}
	return faults, nil
}

// hasPart reports whether a type or one of its stored components matches. The function
// matches gets underlying types.
func (x *inspection) hasPart(t types.Type, matches func(types.Type) bool, seen map[types.Type]bool) bool {
	t = t.Underlying()
	if seen[t] {
		return false
	}
	if matches(t) {
		return true
	}
	seen[t] = true
	switch t := t.(type) {
	case *types.Struct:
		return slices.ContainsFunc(slices.Collect(t.Fields()), func(f *types.Var) bool {
			return !x.fields[f.Origin()].isCache && x.hasPart(f.Type(), matches, seen)
		})
	case interface{ Elem() types.Type }:
		return x.hasPart(t.Elem(), matches, seen)
	}
	return false
}

// comparedPointers finds the pointer fields that the code compares with == or !=, other than with
// nil, if a package-level variable holds pointers of the same type.
func (x *inspection) comparedPointers() (hazards []hazard) {
	const text = "the code compares this pointer with ==, and the package-level variable %s has such pointers. " +
		"The next process would have a copy in the field, which equals none of them: store or compare a name or a code"
	for _, file := range x.files {
		for n := range ast.Preorder(file) {
			comparison, isBinary := n.(*ast.BinaryExpr)
			if !isBinary || (comparison.Op != token.EQL && comparison.Op != token.NEQ) {
				continue
			}
			// Each of the two operands can be the field.
			for operand, other := range map[ast.Expr]ast.Expr{comparison.X: comparison.Y, comparison.Y: comparison.X} {
				field, isField := x.fieldIn(operand)
				pointer, isPointer := x.TypeOf(operand).(*types.Pointer)
				if !isField || !isPointer || x.Types[other].IsNil() {
					continue
				}
				if global := x.globalWith(pointer); global != "" {
					hazards = append(hazards, hazard{structField: field, text: fmt.Sprintf(text, global)})
				}
			}
		}
	}
	return hazards
}

// globalWith returns a package-level variable that can hold a pointer of a type, or "". Only the
// user's own types count, because farm restores some pointers of the standard library, such as
// zones.
func (x *inspection) globalWith(pointer *types.Pointer) string {
	if named, isNamed := types.Unalias(pointer.Elem()).(*types.Named); !isNamed || !slices.Contains(x.packages, named.Obj().Pkg()) {
		return ""
	}
	matches := func(part types.Type) bool { return types.Identical(part, pointer) }
	for _, pkg := range x.packages {
		for _, name := range pkg.Scope().Names() {
			if v, isVariable := pkg.Scope().Lookup(name).(*types.Var); isVariable && x.hasPart(v.Type(), matches, map[types.Type]bool{}) {
				return pkg.Name() + "." + name
			}
		}
	}
	return ""
}

// harmfulOnces finds the fields with a sync.Once whose function fills something that farm does not
// store.
func (x *inspection) harmfulOnces() (hazards []hazard) {
	const text = "farm stores this sync.Once, but not %[1]s, which it fills. The next process would find the Once done, and %[1]s empty: " +
		"give the Once the tag `farm:\"-\"`"
	functions := map[types.Object]ast.Node{}
	var doCalls []*ast.CallExpr
	for _, file := range x.files {
		for n := range ast.Preorder(file) {
			if fn, isFunc := n.(*ast.FuncDecl); isFunc {
				functions[x.Defs[fn.Name]] = fn
			}
			if nameCalledBy(n) == "Do" {
				doCalls = append(doCalls, n.(*ast.CallExpr))
			}
		}
	}
	for _, call := range doCalls {
		field, isStored := x.storedOnceOf(call)
		if !isStored {
			continue
		}
		if filled := x.unstoredIn(call.Args[0], functions); filled != "" {
			hazards = append(hazards, hazard{structField: field, text: fmt.Sprintf(text, filled)})
		}
	}
	return hazards
}

// storedOnceOf returns the field with the sync.Once whose method Do a call runs, unless that field
// is a part of a cache.
func (x *inspection) storedOnceOf(call *ast.CallExpr) (field structField, isStored bool) {
	method, _ := call.Fun.(*ast.SelectorExpr)
	selection := x.Selections[method]
	if selection == nil || len(call.Args) != 1 {
		return field, false
	}
	if fn, isFunc := selection.Obj().(*types.Func); !isFunc || fn.FullName() != "(*sync.Once).Do" {
		return field, false
	}
	field, isStored = x.fieldIn(method.X)
	// If the Once is embedded, as in o.Do(f), the last embedded field replaces that result.
	t, path := selection.Recv(), selection.Index()
	for _, i := range path[:len(path)-1] { // the embedded fields that lead to the method
		if pointer, isPointer := t.Underlying().(*types.Pointer); isPointer {
			t = pointer.Elem()
		}
		embedded := t.Underlying().(*types.Struct).Field(i)
		field, isStored = x.fields[embedded.Origin()]
		t = embedded.Type()
	}
	return field, isStored && !field.isCache && x.cacheIn(method.X) == ""
}

// cacheIn returns the name of a field with the tag `farm:"-"` that a node uses, or "". Such a field
// is a cache. Setting it to nil does not count as using it.
func (x *inspection) cacheIn(node ast.Node) (name string) {
	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			setsNil := len(n.Rhs) == 1 && x.Types[n.Rhs[0]].IsNil()
			return !setsNil
		case *ast.Ident:
			if f, _ := x.fieldIn(n); f.isCache && name == "" {
				name = f.name
			}
		}
		return true
	})
	return name
}

// unstoredIn returns a cache that a function uses, or a package-level variable that it sets, also
// through other functions. It returns "" if there is none.
func (x *inspection) unstoredIn(function ast.Node, functions map[types.Object]ast.Node) string {
	reached := []ast.Node{function}
	for i := 0; i < len(reached); i++ {
		if cache := x.cacheIn(reached[i]); cache != "" {
			return cache
		}
		for n := range ast.Preorder(reached[i]) {
			switch n := n.(type) {
			case *ast.AssignStmt:
				if global := x.globalSetBy(n); global != "" {
					return global
				}
			case *ast.Ident:
				fn, isFunc := x.Uses[n].(*types.Func)
				if isFunc && functions[fn.Origin()] != nil && !slices.Contains(reached, functions[fn.Origin()]) {
					reached = append(reached, functions[fn.Origin()])
				}
			}
		}
	}
	return ""
}

// globalSetBy returns the package-level variable that an assignment sets, or one of whose parts it
// sets, or "".
func (x *inspection) globalSetBy(assignment *ast.AssignStmt) string {
	for _, target := range assignment.Lhs {
		if global := x.globalAround(target); global != "" && assignment.Tok == token.ASSIGN {
			return global
		}
	}
	return ""
}

// globalAround returns the package-level variable that contains a place, as in settings.Rates[0],
// or "".
func (x *inspection) globalAround(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.IndexExpr:
		return x.globalAround(e.X)
	case *ast.SelectorExpr:
		return cmp.Or(x.globalAround(e.X), x.globalAround(e.Sel))
	case *ast.Ident:
		if v, isVariable := x.Uses[e].(*types.Var); isVariable && v.Kind() == types.PackageVar {
			return v.Name()
		}
	}
	return ""
}
