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

// errMoved is the errRedeclare for a field that has moved into or out of an embedded struct. The
// struct cannot simply gain that field, because cells would still read it at its old place.
var errMoved = fmt.Errorf("it has moved into or out of an embedded struct: %w", errRedeclare)

// errOldType reports a function or constant that keeps a variable from changing its type. Its text
// follows the name of that declaration.
var errOldType = errors.New("depends on the old type, so remove it or change both in one cell")

// retyper is a typeScope that resolves a conflict with the client's version of a type, by replacing
// the declaration or by choosing another name.
type retyper struct {
	*typeScope
	replaceable map[string]bool // types that only this variable uses
	avoided     map[string]bool // conflicting types that others use, so that the client's version needs another name
}

// errNameAvoided aborts an attempt to declare the types, after a name was added to retyper.avoided.
// withNewType then starts again.
var errNameAvoided = errors.New("the type needs another name")

// noOldType is the old type of a variable that does not exist yet.
const noOldType = ""

// withNewType returns the value with the client's types, even if these disagree with the
// namespace's types of the same names. It returns errOldType if that could break the namespace's
// code.
func (g Given) withNewType(items Items, name, oldType string) (a assignment, err error) {
	r := retyper{avoided: map[string]bool{}}
	if r.typeScope, err = g.newScope(items, name); err != nil {
		return a, err
	}
	oldTypes := r.reachableTypes(identifiers(oldType))
	r.replaceable = r.unsharedTypes(oldTypes, g.otherVariables(items, name))
	for {
		a.data, a.typ, err = g.Mode.Declare(g.Value, r)
		if !errors.Is(err, errNameAvoided) { // each round avoids a further declaration, so the loop ends
			break
		}
		if r.typeScope, err = g.newScope(items, name); err != nil {
			return a, err
		}
	}
	if err != nil {
		return a, err
	}
	newTypes := r.reachableTypes(identifiers(a.typ))
	dropped := maps.Clone(oldTypes) // the types that the variable no longer needs
	maps.DeleteFunc(dropped, func(typ string, _ bool) bool { return newTypes[typ] })
	// No function or constant may use the variable, or a type that the variable has left.
	isOutdated := func(typ string) bool { return dropped[typ] || r.avoided[typ] }
	for _, decl := range r.decls {
		if decl.Kind == cell.KindType {
			continue
		}
		words := identifiers(decl.Source)
		usesVariable := oldType != noOldType && slices.Contains(words, name)
		if usesVariable || slices.ContainsFunc(slices.Collect(maps.Keys(r.reachableTypes(words))), isOutdated) {
			return a, fmt.Errorf("%s %w", decl.Key, errOldType)
		}
	}
	for _, typ := range slices.Sorted(maps.Keys(dropped)) {
		if r.replaceable[typ] {
			a.removed = append(a.removed, item.DeclPrefix+typ)
		}
	}
	a.declared, err = r.changes()
	return a, err
}

// otherVariables returns the items of all variables but one. A large variable can lack its data.
func (g Given) otherVariables(items Items, name string) Items {
	all := Items{}
	if g.Variables != nil {
		all = g.Variables()
	}
	maps.Copy(all, items)
	maps.DeleteFunc(all, func(key string, _ []byte) bool { return !IsVariable(key) || key == item.VarPrefix+name })
	return all
}

// unsharedTypes returns the candidates that neither the other variables nor other declarations use.
// It returns nil if it cannot tell which types some variable holds.
func (s *typeScope) unsharedTypes(candidates map[string]bool, others Items) map[string]bool {
	var used []string
	for _, d := range s.decls {
		if !candidates[d.Key] {
			used = append(used, identifiers(d.Source)...)
		}
	}
	for key, b := range others {
		v, err := item.ParseVar(key, b)
		if err != nil {
			return nil
		}
		data := v.Data
		if v.Owner != "" { // the variable shares memory, so the item of its owner has the data
			owner := others[item.VarPrefix+v.Owner]
			data = owner[len(VariableHead(owner)):]
		}
		held, err := codec.DeclaredTypes(data) // fails for a large variable without its data
		if err != nil && s.mayHoldAnyType(v.Type) {
			return nil
		}
		used = append(append(used, held...), identifiers(v.Type)...)
	}
	unshared, shared := maps.Clone(candidates), s.reachableTypes(used)
	maps.DeleteFunc(unshared, func(typ string, _ bool) bool { return shared[typ] })
	return unshared
}

// mayHoldAnyType reports whether the values of a type can have interfaces or functions, whose
// content only their data shows.
func (s *typeScope) mayHoldAnyType(typ string) bool {
	source := typ
	for name := range s.reachableTypes(identifiers(typ)) {
		source += "\n" + s.find(name).Source
	}
	mayHideType := func(word string) bool {
		switch word {
		case "any", "error", "interface", "func":
			return true
		}
		// A type of any package but time may contain an interface.
		return s.imports[word] != "" && s.imports[word] != "time"
	}
	return slices.ContainsFunc(identifiers(source), mayHideType)
}

// reachableTypes returns the declared types among some words, and the types that their declarations
// mention.
func (s *typeScope) reachableTypes(words []string) map[string]bool {
	reached := map[string]bool{}
	words = slices.Compact(slices.Sorted(slices.Values(words)))
	for i := 0; i < len(words); i++ { // words is the queue of the search, and grows
		if d := s.find(words[i]); d != nil && d.Kind == cell.KindType && !reached[words[i]] {
			reached[words[i]] = true
			words = append(words, identifiers(d.Source)...)
		}
	}
	return reached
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

// Name implements gotypes.TypeScope. It numbers a name that must be avoided, as in Order_2.
func (r retyper) Name(name string) string {
	free := r.typeScope.Name(name)
	for version := 2; r.avoided[free]; version++ {
		free = r.typeScope.Name(name + "_" + strconv.Itoa(version))
	}
	return free
}

// Declare implements gotypes.TypeScope. It replaces a conflicting declaration, unless others use
// it.
func (r retyper) Declare(name, underlying string) error {
	err := r.typeScope.Declare(name, underlying)
	if !errors.Is(err, errRedeclare) || r.avoided[name] {
		return err
	}
	if !r.replaceable[name] {
		r.avoided[name] = true
		return errNameAvoided
	}
	d := r.find(name)
	d.Source = "type " + name + " " + underlying
	r.store(d)
	return nil
}

// movedField returns a field that has moved into or out of an embedded struct between two versions
// of a type, or "".
func (s *typeScope) movedField(existing, given ast.Expr) string {
	before, now := fieldSources(existing), fieldSources(given)
	clientUnderlying := func(typ string) ast.Expr {
		if x := s.clientTypes[typ]; x != nil {
			return x
		}
		return s.underlying(typ)
	}
	promoted := promotedNames(given, clientUnderlying, map[string]bool{})
	for _, name := range promoted { // fields that have moved into an embedded struct
		if before[name] != "" && now[name] == "" {
			return name
		}
	}
	for _, name := range promotedNames(existing, s.underlying, map[string]bool{}) { // and out of one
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
