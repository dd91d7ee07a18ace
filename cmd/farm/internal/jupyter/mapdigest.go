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

// reach is the set of declarations and variables that a function can use, directly or indirectly.
// It can be larger than necessary.
type reach struct {
	items        namespace.Items
	declarations []namespace.DeclInfo
	names        map[string]bool // each identifier in the declarations that it has reached
	everything   bool            // a variable holds functions, which can use any name
}

// reachOf follows the names in a function, and in all types and methods, because a value in an
// interface can have any type.
func reachOf(items namespace.Items, function string) (*reach, error) {
	all, err := namespace.Declarations(items)
	if err != nil {
		return nil, err
	}
	r := &reach{items: items, names: map[string]bool{function: true}}
	for added := true; added; {
		added = false
		r.everything = r.everything || slices.ContainsFunc(r.variables(), r.holdsFunctions)
		all = slices.DeleteFunc(all, func(d namespace.DeclInfo) bool {
			// The key of a declaration with several names joins them with commas.
			if d.Kind != "type" && d.Kind != "method" && !slices.ContainsFunc(strings.Split(d.Key, ","), r.has) {
				return false
			}
			r.add(d)
			added = true
			return true
		})
	}
	slices.SortFunc(r.declarations, func(a, b namespace.DeclInfo) int { return strings.Compare(a.Key, b.Key) })
	return r, nil
}

func (r *reach) has(name string) bool { return r.everything || r.names[name] }

func (r *reach) holdsFunctions(variable string) bool {
	return namespace.HoldsFunctions(r.items[variablePrefix+variable])
}

func (r *reach) add(d namespace.DeclInfo) {
	r.declarations = append(r.declarations, d)
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(d.Source)), []byte(d.Source), nil, 0)
	for _, t, text := s.Scan(); t != token.EOF; _, t, text = s.Scan() {
		if t == token.IDENT {
			r.names[text] = true
		}
	}
}

// variables returns the sorted names of the reached variables. If variables share memory, one of
// them, the owner, stores the data of all, so the list includes the owners.
func (r *reach) variables() []string {
	found := map[string]bool{}
	for key, item := range r.items {
		if name, ok := strings.CutPrefix(key, variablePrefix); ok && r.has(name) {
			found[name], found[namespace.Owner(item)] = true, true
		}
	}
	delete(found, "") // Owner returns "" for a variable that stores its own data
	return slices.Sorted(maps.Keys(found))
}

// readInputs sets the inputs of a map and its digest: the hash of the code, variables and inputs
// that decide the results, and of the variable that receives them.
func (r *run) readInputs(m *mapping) error {
	reached, err := reachOf(m.scope.items, m.function)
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
	if m.list == "" {
		return "", r.fetch(m.scope, variables...)
	}
	if err := r.fetch(m.scope, append(variables, m.list)...); err != nil {
		return "", err
	}
	m.inputs, err = m.scope.split(m.list, 0) // one part for each element
	m.total = len(m.inputs)
	return m.scope.source(m.element), err
}
