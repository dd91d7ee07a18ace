package gotypes

import (
	"fmt"
	"reflect"
	"slices"

	"farm/namespace/value/internal/codec"
)

// A value whose functions and interfaces are nil travels by its fields, so its UnmarshalBinary does
// not run. If that method builds such a field, as when it compiles the text of a rule, the receiver
// gets an unfinished value. Only the author knows whether it does, so the receiver warns.

// warnOfSkippedMethods calls warn once for each type that has left such a field of a value empty.
func warnOfSkippedMethods(p part, arrived reflect.Value, warn func(string)) {
	own := codec.PlanOfReflect(arrived.Type())
	isSkipped := func(pl *codec.Plan) bool { return storesItselfUnasked(pl) && p.lacksText(pl) }
	if !slices.ContainsFunc(Exact.sentPlan(own).SingleTable().Plans, isSkipped) {
		return
	}
	s := emptySearch{warn: warn, skipped: map[reflect.Type]bool{}, seen: map[visit]int{}}
	sent := planByFields(own, func(pl *codec.Plan) bool {
		s.skipped[pl.Type] = p.lacksText(pl)
		return s.skipped[pl.Type]
	})
	s.push(sent, arrived, nil)
	for len(s.stack) > 0 {
		last := len(s.stack) - 1
		next := s.stack[last]
		s.stack = s.stack[:last]
		s.visit(next)
	}
}

// lacksText reports whether a type that can store itself has arrived as its fields.
func (p part) lacksText(pl *codec.Plan) bool {
	return !slices.ContainsFunc(p.Descs, func(d codec.TypeDesc) bool { return d.Kind == codec.String && d.Name == pl.Name })
}

// emptySearch finds the empty fields that an UnmarshalBinary might have filled.
type emptySearch struct {
	warn     func(string)
	skipped  map[reflect.Type]bool // the types whose method has not run
	warned   []reflect.Type
	withCode map[[2]*codec.Plan]bool // the results of holdsCode
	seen     map[visit]int           // the number of visited elements
	stack    []ownedValue
}

// ownedValue is a part of a value, with the nearest skipped type around it, or nil.
type ownedValue struct {
	reflect.Value
	plan  *codec.Plan
	owner reflect.Type
}

// holdsCode reports whether a type contains a function or an interface, other than through the type
// outer, which can be nil.
func (s *emptySearch) holdsCode(pl, outer *codec.Plan) bool {
	return cached(&s.withCode, [2]*codec.Plan{pl, outer}, func() bool {
		return (&sentPlanner{exact: true}).isUndeclarable(pl, map[*codec.Plan]bool{outer: true})
	})
}

// push ignores zero values, for which farm would call no method anyway.
func (s *emptySearch) push(pl *codec.Plan, v reflect.Value, owner reflect.Type) {
	if !s.holdsCode(pl, nil) || v.IsZero() {
		return
	}
	if s.skipped[pl.Type] {
		owner = pl.Type
	}
	s.stack = append(s.stack, ownedValue{v, pl, owner})
}

func (s *emptySearch) visit(v ownedValue) {
	switch kind := v.plan.Kind; kind {
	case codec.Struct:
		for _, f := range v.plan.Fields {
			field := v.FieldByName(f.Name)
			if !field.IsValid() { // this version of Go has another name for it
				continue
			}
			if s.holdsCode(f.Plan, v.plan) && !isFilled(field) {
				s.report(v, f.Name)
			}
			s.push(f.Plan, field, v.owner)
		}
	case codec.Pointer:
		if s.isNew(v.Value, 1) {
			s.push(v.plan.Elem, v.Elem(), v.owner)
		}
	case codec.Array, codec.Slice, codec.Map:
		if kind == codec.Array || s.isNew(v.Value, v.Len()) {
			for _, element := range v.Seq2() {
				s.push(v.plan.Elem, element, v.owner)
			}
		}
	}
}

// isNew reports whether a pointer, slice or map leads to elements that the search has not visited.
func (s *emptySearch) isNew(v reflect.Value, length int) bool {
	at := visit{v.Pointer(), v.Type()}
	before := s.seen[at]
	s.seen[at] = max(before, length)
	return length > before
}

func (s *emptySearch) report(v ownedValue, field string) {
	if v.owner == nil || slices.Contains(s.warned, v.owner) {
		return
	}
	s.warned = append(s.warned, v.owner)
	remedy := "give one field of that type the tag `farm:\"binary\"`"
	if v.owner.Kind() != reflect.Struct || !isUsersPackage(v.owner.PkgPath()) {
		remedy = "wrap the value in a struct that calls its methods, in a field with the tag `farm:\"binary\"`"
	}
	const text = "farm has copied the fields of a %v without calling its UnmarshalBinary, and the field %s is empty: " +
		"if that method fills it, %s. Then only what MarshalBinary writes arrives"
	s.warn(fmt.Sprintf(text, v.owner, field, remedy))
}
