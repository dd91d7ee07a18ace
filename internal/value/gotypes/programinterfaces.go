package gotypes

import (
	"errors"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"sync"

	"farm/internal/value/codec"
)

// This file lets the interfaces of a program hold the types of all linked packages. When the codec
// encodes an interface, it calls Unbox for the plan of the content. When it decodes one, it calls
// Named to find the Go type with a stored name.

// Unbox implements codec.Engine. It accepts each storable type that a new process would find, and
// declares it. The returned type is nil if the codec can handle the value without an engine.
func (t *programTypes) Unbox(_ types.Type, v reflect.Value) (types.Type, reflect.Value, error) {
	p, known := t.held[v.Type()]
	if !known {
		var err error
		if p, err = t.planOfHeld(v.Type()); err != nil {
			return nil, v, err
		}
		t.held[v.Type()] = p
	}
	if p == nil {
		return nil, v, nil
	}
	if !t.used[p] {
		// Copy before the write, because the receivers from Receiver.At share the map and the
		// slice.
		t.used, t.decls = maps.Clone(t.used), slices.Clip(t.decls)
		t.declareType(p)
	}
	return codec.CompiledType{Plan: p}, v, nil
}

// DeclareHeld declares the types of decoded values in interfaces, as encoding them would. It
// reports whether the encoder would use the same types.
func (t *programTypes) DeclareHeld(held []*codec.Plan) bool {
	for _, p := range held {
		static, _, err := t.Unbox(nil, reflect.Zero(p.Type))
		if err != nil || codec.PlanOf(static, p.Type).ID != p.ID {
			return false
		}
	}
	return true
}

// planOfHeld returns the plan for a type in an interface. It returns nil if the codec needs no
// engine.
func (t *programTypes) planOfHeld(rt reflect.Type) (*codec.Plan, error) {
	base := rt
	for base.Name() == "" && (base.Kind() == reflect.Pointer || base.Kind() == reflect.Slice) {
		base = base.Elem()
	}
	// atStart has the types that every process of the program declares when it starts.
	isOwn := t.atStart.plans[base] != nil && t.atStart.plans[base].Pkg == codec.DeclaredPath
	if !isOwn && isPlainContent(codec.PlanOfReflect(rt)) {
		return nil, nil
	}
	p := t.planOf(rt)
	if path, reason := findUnstorable(p, map[*codec.Plan]bool{}); reason != "" {
		return nil, errors.New("an interface with a " + rt.String() + ", and " + base.Name() + path + " is " + reason)
	}
	if !isOwn && !codec.RestoresType(t.atStart.clone(), p) {
		return nil, errors.New("an interface with a value of type " + rt.String() + ", which farm cannot restore, because the type has no unique name")
	}
	return p, nil
}

// isPlainContent reports whether the codec itself stores or refuses a type in an interface.
func isPlainContent(p *codec.Plan) bool {
	isFuncOrChan := p.Name == "" && (p.Kind == codec.Function || p.Kind == codec.Chan)
	return isFuncOrChan || p.Unfindable() == ""
}

// clone returns a copy that can find and plan further types.
func (t *programTypes) clone() *programTypes {
	return &programTypes{
		importable: t.importable, reserved: t.reserved, started: t.started, linked: t.linked,
		plans: maps.Clone(t.plans), declared: maps.Clone(t.declared),
	}
}

// Box implements codec.Engine. A compiled program needs no wrapper around the value in an
// interface.
func (t *programTypes) Box(_ types.Type, _ reflect.Type, _ types.Type, v reflect.Value) (reflect.Value, error) {
	return v, nil
}

// Named implements codec.Engine. It looks among the declared types, and then among all linked
// types.
func (t *programTypes) Named(pkg, name string) (types.Type, reflect.Type, error) {
	if p := t.declared[name]; p != nil && pkg == codec.DeclaredPath {
		return p.Static, p.Type, nil
	}
	switch matches := t.linked()[pkg+"."+name]; {
	case len(matches) == 0:
		return nil, nil, errors.New("the program has no such type")
	case len(matches) > 1:
		return nil, nil, errors.New("the program has several types with that name")
	case pkg == codec.DeclaredPath:
		return codec.CompiledType{Plan: t.planOf(matches[0])}, matches[0], nil
	default:
		return codec.CompiledType{Plan: codec.LibraryPlan(matches[0])}, matches[0], nil
	}
}

// indexLinked returns a function that lists the types of the executable by their ids. A type that
// cells cannot import is listed under the names that it can have in the namespace. It is also
// listed under its own id, because a type that cells can import may contain it.
func (t *programTypes) indexLinked() func() map[string][]reflect.Type {
	return sync.OnceValue(func() map[string][]reflect.Type {
		index := map[string][]reflect.Type{}
		add := func(id string, rt reflect.Type) {
			if !slices.Contains(index[id], rt) {
				index[id] = append(index[id], rt)
			}
		}
		for _, rt := range linkedTypes() {
			pkg, name := codec.StoredName(rt)
			if isGenericShape(name) {
				continue
			}
			if pkg != codec.DeclaredPath {
				add(pkg+"."+name, rt)
			}
			if !t.cellsImport(pkg, name) {
				add(codec.DeclaredPath+"."+t.nameOf(rt), rt)
				add(codec.DeclaredPath+"."+withChecksum(t.nameOf(rt), codec.StoredID(rt)), rt)
			}
		}
		return index
	})
}
