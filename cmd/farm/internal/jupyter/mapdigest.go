package jupyter

import (
	"crypto/sha256"
	"fmt"
	"go/scanner"
	"go/token"
	"maps"
	"slices"
	"strings"

	"farm/internal/namespace"
)

// A %map continues an earlier job only if that job computes the same. The digest decides this. It
// covers only what the function can use, so other changes of the notebook cost no results.

// dependencies is the set of declarations and variables that a function can use, directly or
// indirectly. It can be larger than necessary.
type dependencies struct {
	items        namespace.Items
	declarations []namespace.DeclInfo
	names        map[string]bool // each identifier in the declarations that it has reached
	everything   bool            // a variable holds functions, which can use any name
}

// dependenciesOf follows the names in a function, and in all types and methods, because a value in
// an interface can have any type.
func dependenciesOf(items namespace.Items, function string) (*dependencies, error) {
	unreached, err := namespace.Declarations(items)
	if err != nil {
		return nil, err
	}
	deps := &dependencies{items: items, names: map[string]bool{function: true}}
	// Each declaration brings new names, so repeat until a pass adds nothing.
	for added := true; added; {
		added = false
		deps.everything = deps.everything || slices.ContainsFunc(deps.variables(), deps.holdsFunctions)
		unreached = slices.DeleteFunc(unreached, func(decl namespace.DeclInfo) bool {
			if !deps.needs(decl) {
				return false
			}
			deps.add(decl)
			added = true
			return true
		})
	}
	slices.SortFunc(deps.declarations, func(a, b namespace.DeclInfo) int { return strings.Compare(a.Key, b.Key) })
	return deps, nil
}

// needs reports whether a declaration is a type or a method, or declares a reached name.
func (d *dependencies) needs(decl namespace.DeclInfo) bool {
	declared := strings.Split(decl.Key, ",") // a declaration can have several names
	return decl.Kind == "type" || decl.Kind == "method" || slices.ContainsFunc(declared, d.has)
}

func (d *dependencies) has(name string) bool { return d.everything || d.names[name] }

func (d *dependencies) holdsFunctions(variable string) bool {
	return namespace.HoldsFunctions(d.items[variablePrefix+variable])
}

// add adds a declaration, and all identifiers in its source.
func (d *dependencies) add(decl namespace.DeclInfo) {
	d.declarations = append(d.declarations, decl)
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(decl.Source)), []byte(decl.Source), nil, 0)
	for _, t, text := s.Scan(); t != token.EOF; _, t, text = s.Scan() {
		if t == token.IDENT {
			d.names[text] = true
		}
	}
}

// variables returns the sorted names of the reached variables. If variables share memory, one of
// them, the owner, stores the data of all, so the list includes the owners.
func (d *dependencies) variables() []string {
	found := map[string]bool{}
	for key, item := range d.items {
		if name, ok := strings.CutPrefix(key, variablePrefix); ok && d.has(name) {
			found[name] = true
			found[namespace.Owner(item)] = true
		}
	}
	delete(found, "") // Owner returns "" for a variable that stores its own data
	return slices.Sorted(maps.Keys(found))
}

// readInputs sets the inputs of a map and its digest: the hash of the code, variables and inputs
// that decide the results, and of the variable that receives them.
func (r *run) readInputs(m *mapping) error {
	reached, err := dependenciesOf(m.scope.items, m.function)
	if err != nil {
		return err
	}
	variables := reached.variables()
	element, err := r.readList(m, variables)
	if err != nil {
		return err
	}
	earlier, err := r.describeEarlier(m)
	if err != nil {
		return err
	}
	h := sha256.New()
	add := func(content []byte) {
		_, _ = fmt.Fprintf(h, "%d:", len(content)) // a hash has no errors
		_, _ = h.Write(content)
	}
	add(fmt.Appendf(nil, "%q", []any{m.notebook, m.result, m.function, element, reached.declarations, variables}))
	if earlier != "" {
		add([]byte(earlier))
	}
	for _, name := range variables {
		add(m.scope.items[variablePrefix+name])
	}
	for _, part := range m.inputs {
		add(part)
	}
	m.digest = fmt.Sprintf("%.12x", h.Sum(nil))
	return nil
}

// readList fetches the given variables, and the list of the map if it has one. It returns the type
// of the list's elements.
func (r *run) readList(m *mapping, variables []string) (element string, err error) {
	if m.isStage() {
		return "", r.fetchValues(m.scope, variables...)
	}
	if err := r.fetchValues(m.scope, append(variables, m.list)...); err != nil {
		return "", err
	}
	m.inputs, err = m.scope.split(m.list, 0) // one part for each element
	m.total = len(m.inputs)
	return m.scope.source(m.element), err
}
