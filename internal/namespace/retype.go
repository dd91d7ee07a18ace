package namespace

import (
	"errors"
	"fmt"
	"go/ast"
	"go/scanner"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// A client can set a variable with a newer version of a Go type than the namespace has. The
// variable takes the new version if the old one cannot hold the value. A declaration changes only
// if nothing else uses it, because the other variables keep their bytes. Otherwise the new version
// gets a name of its own, such as Order_2.

// errMoved marks a struct that cannot grow, because cells would read a field at its old place.
var errMoved = fmt.Errorf("it has moved into or out of an embedded struct: %w", errRedeclare)

// errOldType reports a function or constant that keeps a variable from changing its type. Its text
// follows the name of that declaration.
var errOldType = errors.New("depends on the old type, so remove it or change both in one cell")

// retyper is a typeScope that gives a variable the present types of its program.
type retyper struct {
	*typeScope
	replaceable map[string]bool // types that only this variable uses
	avoided     map[string]bool // names of types that must keep another version
}

// errAvoid aborts an attempt to declare the types, after a name was added to retyper.avoided.
// withNewType then starts again.
var errAvoid = errors.New("the type needs another name")

// withNewType returns a Go value with the types of its program, where these disagree with the
// namespace's types of the same names. oldType is empty for a new variable.
func (x Given) withNewType(items Items, name, oldType string) (a assignment, err error) {
	r := retyper{avoided: map[string]bool{}}
	if r.typeScope, err = x.scope(items, name); err != nil {
		return a, err
	}
	old := r.typesBehind(identifiers(oldType))
	r.replaceable = r.onlyUsedBy(old, x.otherVariables(items, name))
	for {
		a.data, a.typ, err = x.Mode.Declare(x.Value, r)
		if !errors.Is(err, errAvoid) { // each round avoids a further declaration, so the loop ends
			break
		}
		if r.typeScope, err = x.scope(items, name); err != nil {
			return a, err
		}
	}
	if err != nil {
		return a, err
	}
	// Reduce old to the types that the variable no longer needs. No function or constant may use
	// them.
	present := r.typesBehind(identifiers(a.typ))
	maps.DeleteFunc(old, func(typ string, _ bool) bool { return present[typ] })
	isOutdated := func(typ string) bool { return old[typ] || r.avoided[typ] }
	for _, d := range r.decls {
		if d.Kind == cell.KindType {
			continue
		}
		words := identifiers(d.Source)
		usesVariable := oldType != "" && slices.Contains(words, name)
		if usesVariable || slices.ContainsFunc(slices.Collect(maps.Keys(r.typesBehind(words))), isOutdated) {
			return a, fmt.Errorf("%s %w", d.Key, errOldType)
		}
	}
	for _, typ := range slices.Sorted(maps.Keys(old)) {
		if r.replaceable[typ] {
			a.removed = append(a.removed, item.DeclPrefix+typ)
		}
	}
	a.declared, err = r.changes()
	return a, err
}

// otherVariables returns the items of all variables but one. A large variable can lack its data.
func (x Given) otherVariables(items Items, name string) Items {
	all := Items{}
	if x.Variables != nil {
		all = x.Variables()
	}
	maps.Copy(all, items)
	maps.DeleteFunc(all, func(key string, _ []byte) bool { return !IsVariable(key) || key == item.VarPrefix+name })
	return all
}

// onlyUsedBy returns the types of a variable that no other variable or declaration uses. It returns
// nil if it cannot tell which types some variable holds.
func (s *typeScope) onlyUsedBy(own map[string]bool, others Items) map[string]bool {
	var used []string
	for _, d := range s.decls {
		if !own[d.Key] {
			used = append(used, identifiers(d.Source)...)
		}
	}
	for key, b := range others {
		v, err := item.ParseVar(key, b)
		if err != nil {
			return nil
		}
		data := v.Data
		if v.Owner != "" {
			owner := others[item.VarPrefix+v.Owner]
			data = owner[len(VariableHead(owner)):]
		}
		held, err := codec.DeclaredTypes(data)
		if err != nil && s.mayHoldAnyType(v.Type) {
			return nil
		}
		used = append(append(used, held...), identifiers(v.Type)...)
	}
	only, shared := maps.Clone(own), s.typesBehind(used)
	maps.DeleteFunc(only, func(typ string, _ bool) bool { return shared[typ] })
	return only
}

// mayHoldAnyType reports whether the values of a type can have interfaces or functions, whose
// content only their data shows.
func (s *typeScope) mayHoldAnyType(typ string) bool {
	source := typ
	for name := range s.typesBehind(identifiers(typ)) {
		source += "\n" + s.find(name).Source
	}
	isOpen := func(word string) bool {
		switch word {
		case "any", "error", "interface", "func":
			return true
		}
		// A type of any package but time may contain an interface.
		return s.imports[word] != "" && s.imports[word] != "time"
	}
	return slices.ContainsFunc(identifiers(source), isOpen)
}

// typesBehind returns the declared types among some words, and the types that their declarations
// mention.
func (s *typeScope) typesBehind(words []string) map[string]bool {
	found := map[string]bool{}
	words = slices.Compact(slices.Sorted(slices.Values(words)))
	for i := 0; i < len(words); i++ {
		if d := s.find(words[i]); d != nil && d.Kind == cell.KindType && !found[words[i]] {
			found[words[i]] = true
			words = append(words, identifiers(d.Source)...)
		}
	}
	return found
}

// identifiers returns the names and keywords in some source.
func identifiers(source string) (words []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	for {
		switch _, t, text := s.Scan(); {
		case t == token.EOF:
			return words
		case t == token.IDENT, t.IsKeyword():
			words = append(words, text)
		}
	}
}

// Name implements gotypes.TypeScope.
func (r retyper) Name(name string) string {
	free := r.typeScope.Name(name)
	for version := 2; r.avoided[free]; version++ {
		free = r.typeScope.Name(name + "_" + strconv.Itoa(version))
	}
	return free
}

// Declare implements gotypes.TypeScope.
func (r retyper) Declare(name, underlying string) error {
	switch err := r.typeScope.Declare(name, underlying); {
	case !errors.Is(err, errRedeclare), r.avoided[name]:
		return err
	// Others use the existing type, so the new version needs another name.
	case !r.replaceable[name]:
		r.avoided[name] = true
		return errAvoid
	}
	d := r.find(name)
	d.Source = "type " + name + " " + underlying
	r.store(d)
	return nil
}

// movedField returns a field that has moved into or out of an embedded struct between two versions
// of a type, or "".
func (s *typeScope) movedField(existing, given ast.Expr) string {
	before, now := fieldTexts(existing), fieldTexts(given)
	asGiven := func(typ string) ast.Expr {
		if x := s.given[typ]; x != nil {
			return x
		}
		return s.underlying(typ)
	}
	promoted := promotedNames(given, asGiven, map[string]bool{})
	for _, name := range promoted {
		if before[name] != "" && now[name] == "" {
			return name
		}
	}
	for _, name := range promotedNames(existing, s.underlying, map[string]bool{}) {
		if before[name] == "" && now[name] != "" && !slices.Contains(promoted, name) {
			return name
		}
	}
	return ""
}

// underlying returns the right side of a type's declaration, or nil.
func (s *typeScope) underlying(typ string) ast.Expr {
	if d := s.find(typ); d != nil {
		if spec, err := parseTypeSpec(d.Source, typ); err == nil {
			return spec.Type
		}
	}
	return nil
}

// promotedNames returns the names of the fields that a type gets from its embedded structs.
func promotedNames(x ast.Expr, underlying func(string) ast.Expr, seen map[string]bool) (names []string) {
	for _, typ := range embeddedNames(x) {
		if inner, isStruct := underlying(typ).(*ast.StructType); isStruct && !seen[typ] {
			seen[typ] = true
			names = slices.Concat(names, namesInStruct(inner), promotedNames(inner, underlying, seen))
		}
	}
	return names
}

func embeddedNames(x ast.Expr) (names []string) {
	if s, isStruct := x.(*ast.StructType); isStruct {
		for _, f := range s.Fields.List {
			if f.Names == nil {
				names = append(names, strings.TrimPrefix(typeText(f.Type), "*"))
			}
		}
	}
	return names
}
