package jupyter

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/namespace"
)

// When a magic sends a value to another namespace, it also copies the declarations of the value's
// type that are missing there. It never replaces a declaration. A type with methods is not copied,
// because its methods can depend on any function or variable of their namespace.

// prepareTargets makes each target ready for its part of a list with the given type of elements,
// and records the change. It checks all targets before it changes one.
func (r *run) prepareTargets(s step, targets []string, choice string, from *scope, parts [][]byte, element string) error {
	if err := r.refuseVariableAsTarget(s, from); err != nil {
		return err
	}
	where := fmt.Sprintf("a cell that begins with %q", "%%px "+choice)
	declarations := make([]string, len(targets))
	err := r.forEachTarget(targets, func(i int) error {
		to, missing, err := r.missingTypes(from, targets[i], element, where)
		declarations[i] = missing
		if err == nil && missing == "" {
			// The target has types with these names, so check that they can hold the part.
			_, err = to.join("[]"+element, parts[i:i+1])
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := r.recordChange(s, targets, choice, "" /* stepID */); err != nil {
		return err
	}
	return r.forEachTarget(targets, func(i int) error { return r.declareTypes(targets[i], declarations[i]) })
}

// missingTypes returns the scope of a target, and a cell that declares there everything that typ
// needs. typ is a type of the scope from. The cell is empty if nothing is missing. If the
// declarations cannot be copied, the error asks the user to declare the type in the given place.
func (r *run) missingTypes(from *scope, target, typ, place string) (to *scope, cell string, err error) {
	if to, err = r.scope(target); err != nil {
		return nil, "", err
	}
	use := "var _ " + typ // compiles only if the target then has all that the type needs
	cell = from.declarationsFor(use, to)
	_, err = namespace.Imports{}.Compile(to.items, "", cell+use)
	if _, ok := errors.AsType[*namespace.CompileError](err); ok {
		return nil, "", fmt.Errorf("the type %s is unknown here, and farm copies only types without methods; first declare or import it in %s", typ, place)
	}
	return to, cell, err
}

// declareTypes runs the cell of missingTypes.
func (r *run) declareTypes(target, cell string) error {
	if cell == "" {
		return nil
	}
	return r.runDeclaration(target, cell)
}

// declarationsFor returns the imports, types and constants that a declaration needs, and whose
// names are free in another scope.
func (s *scope) declarationsFor(declaration string, to *scope) string {
	var imports, others strings.Builder
	seen := map[string]bool{}
	keys := slices.Sorted(maps.Keys(s.declarations))
	// Each copied declaration adds the names that it uses to the pending names.
	for pending := usedNames(declaration); len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		if seen[name] || !to.isFree(name) {
			continue
		}
		seen[name] = true
		if path := s.imports[name]; path != "" {
			imports.WriteString(importsText(map[string]string{path: name}))
		}
		for _, key := range keys {
			declared := strings.Split(key, ",") // a declaration in parentheses has several names
			staysBehind := func(name string) bool { return !to.isFree(name) || !s.canCopy(name) }
			if !slices.Contains(declared, name) || slices.ContainsFunc(declared, staysBehind) {
				continue
			}
			for _, sibling := range declared {
				seen[sibling] = true
			}
			others.WriteString(s.declarations[key] + "\n")
			pending = append(pending, usedNames(s.declarations[key])...)
		}
	}
	return imports.String() + others.String()
}

// canCopy reports whether a name is a constant, or a type without methods.
func (s *scope) canCopy(name string) bool {
	switch found := s.pkg.Scope().Lookup(name).(type) {
	case *types.Const:
		return true
	case *types.TypeName:
		named, ok := found.Type().(*types.Named)
		return !ok || named.NumMethods() == 0
	}
	return false
}

// usedNames returns the identifiers of a declaration, except the names of fields and of package
// members.
func usedNames(declaration string) (names []string) {
	file, err := parser.ParseFile(token.NewFileSet(), "", "package _\n"+declaration, parser.SkipObjectResolution)
	if err != nil { // the compiler reports it
		return nil
	}
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			names = append(names, n.Name)
		case *ast.Field:
			ast.Inspect(n.Type, visit)
		case *ast.SelectorExpr:
			ast.Inspect(n.X, visit)
		default:
			return true
		}
		return false
	}
	ast.Inspect(file, visit)
	return names
}
