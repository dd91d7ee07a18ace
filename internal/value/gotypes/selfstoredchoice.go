package gotypes

import (
	"errors"
	"reflect"
	"slices"

	"farm/internal/value/codec"
)

// This file chooses whether a type in an argument or a result travels by its MarshalBinary or by
// its fields.
//
// A MarshalBinary without the tag `farm:"binary"` may have been written for another purpose, such
// as a cache, and may lack fields. A variable needs one form for all values of its type. An
// argument or a result does not, so it uses such a method only if its fields cannot travel.
//
// The stored programs of release 0.7 read a value in which all such types use their methods, or in
// which no type stores itself. So a value mixes the two forms only if the methods would lose a
// field.

// storesItselfUnasked reports whether a plan uses a MarshalBinary for which no tag asks.
func storesItselfUnasked(pl *codec.Plan) bool {
	return codec.StoresItself(pl) && !codec.IsMessage(pl.Type) && !asksForBinary(pl.Type)
}

// lostField returns the path to a field of the user's struct that has data before MarshalBinary,
// and none after UnmarshalBinary, or "". Functions, channels and locks are no data.
func lostField(before, after reflect.Value) string {
	if before.Kind() != reflect.Struct || !isUsersPackage(definingPackage(before.Type())) {
		return ""
	}
	for f, fieldBefore := range before.Fields() {
		fieldAfter := after.Field(f.Index[0])
		isCode := fieldBefore.Kind() == reflect.Func || fieldBefore.Kind() == reflect.Chan
		isLock := f.Type.PkgPath() == "sync" || (fieldBefore.Kind() == reflect.Pointer && f.Type.Elem().PkgPath() == "sync")
		if isLeftOut(f) || isCode || isLock || !hasData(fieldBefore) {
			continue
		}
		if fieldBefore.Kind() == reflect.Struct && isUsersPackage(definingPackage(f.Type)) {
			if inner := lostField(fieldBefore, fieldAfter); inner != "" {
				return f.Name + "." + inner
			}
		} else if !hasData(fieldAfter) {
			return f.Name
		}
	}
	return ""
}

// planByFields is like Exact.sentPlan, but a type with an untagged MarshalBinary travels by its
// fields if isChosen returns true for it.
func planByFields(pl *codec.Plan, isChosen func(*codec.Plan) bool) *codec.Plan {
	return (&sentPlanner{exact: true, byFields: isChosen}).finishedPlan(pl)
}

// encodeByFields is Encode for the mode Exact.
func encodeByFields(v reflect.Value) ([]byte, error) {
	if !v.IsValid() || !slices.ContainsFunc(Exact.sentPlan(codec.PlanOfReflect(v.Type())).SingleTable().Plans, storesItselfUnasked) {
		return Exact.encode(v, Exact.sentPlan)
	}
	data, chosen, err := encodeMostByFields(v)
	if err != nil || len(chosen) == 0 {
		return data, err
	}
	sent := planByFields(codec.PlanOfReflect(v.Type()), func(pl *codec.Plan) bool { return slices.Contains(chosen, pl.Type) })
	if !slices.ContainsFunc(sent.SingleTable().Plans, codec.StoresItself) {
		return data, nil
	}
	// The value mixes the two forms, which release 0.7 cannot read. Use the methods for all types
	// instead, unless a trial shows that they lose a field.
	byMethods, refusal := Exact.encode(v, Exact.sentPlan)
	arrived := reflect.New(v.Type()).Elem()
	isReadable := refusal == nil && Exact.Decode(codec.Codec{}, byMethods, 0, codec.Root{Value: arrived}) == nil
	search := lossSearch{chosen: chosen, seen: map[visitedRef]int{}}
	if isReadable && !search.losesField(sent, v, arrived) {
		return byMethods, nil
	}
	return data, nil
}

// encodeMostByFields encodes a value so that as many types as possible travel by their fields
// instead of an untagged MarshalBinary. chosen has the types that do.
func encodeMostByFields(v reflect.Value) (data []byte, chosen []reflect.Type, err error) {
	encode := func(isChosen func(*codec.Plan) bool) ([]byte, error) {
		var sent map[*codec.Plan]*codec.Plan
		return Exact.encode(v, func(pl *codec.Plan) *codec.Plan {
			return cached(&sent, pl, func() *codec.Plan { return planByFields(pl, isChosen) })
		})
	}
	// First try the fields of all types, and collect the types that have the choice.
	var candidates []reflect.Type // the outer ones first
	data, err = encode(func(pl *codec.Plan) bool {
		if !slices.Contains(candidates, pl.Type) {
			candidates = append(candidates, pl.Type)
		}
		return true
	})
	if _, refused := errors.AsType[*codec.UnserializableError](err); !refused {
		return data, candidates, err
	}
	// Some fields cannot be stored, so start again from the methods of all types.
	data, err = Exact.encode(v, Exact.sentPlan)
	if len(candidates) == 1 { // the only candidate has just failed
		return data, nil, err
	}
	// Try each type alone: one type that needs its methods must not force the others to use theirs.
	for _, rt := range candidates {
		better, refusal := encode(func(pl *codec.Plan) bool { return pl.Type == rt || slices.Contains(chosen, pl.Type) })
		if refusal == nil {
			data, err = better, nil
			chosen = append(chosen, rt)
		}
	}
	return data, chosen, err
}

// lossSearch compares a value with what its MarshalBinary methods deliver.
type lossSearch struct {
	chosen []reflect.Type // could travel by their fields instead
	seen   map[visitedRef]int
}

// losesField reports whether a filled field arrives as zero. Other differences are no proof of a
// loss, because a time or a decimal has several forms.
func (s lossSearch) losesField(pl *codec.Plan, sent, arrived reflect.Value) bool {
	if !arrived.IsValid() {
		return false
	}
	switch pl.Kind {
	case codec.Struct:
		return !codec.IsLibrary(pl.Pkg) && s.losesFieldOfStruct(pl, sent, arrived)
	case codec.Pointer:
		return !sent.IsNil() && isFirstVisit(s.seen, sent, 1) && s.losesField(pl.Elem, sent.Elem(), arrived.Elem())
	case codec.Slice, codec.Map:
		if !isFirstVisit(s.seen, sent, sent.Len()) {
			return false
		}
	}
	switch pl.Kind {
	case codec.Slice, codec.Array:
		for i := range min(sent.Len(), arrived.Len()) {
			if s.losesField(pl.Elem, sent.Index(i), arrived.Index(i)) {
				return true
			}
		}
	case codec.Map:
		for key, element := range sent.Seq2() {
			if s.losesField(pl.Elem, element, arrived.MapIndex(key)) {
				return true
			}
		}
	}
	return false
}

func (s lossSearch) losesFieldOfStruct(pl *codec.Plan, sent, arrived reflect.Value) bool {
	fieldsAreData := pl.Name == "" || isUsersPackage(pl.Type.PkgPath()) || slices.Contains(s.chosen, pl.Type)
	return slices.ContainsFunc(pl.Fields, func(f codec.Field) bool {
		sentField, arrivedField := sent.FieldByName(f.Name), arrived.FieldByName(f.Name)
		isLost := fieldsAreData && arrivedField.IsValid() && arrivedField.IsZero() && hasData(sentField)
		return isLost || s.losesField(f.Plan, sentField, arrivedField)
	})
}

// arrivedAsFields reports whether a type that can store itself has arrived as its fields: the unit
// describes no string type with its name.
func (p part) arrivedAsFields(pl *codec.Plan) bool {
	return !slices.ContainsFunc(p.Descs, func(d codec.TypeDesc) bool { return d.Kind == codec.String && d.Name == pl.Name })
}

// decodeSelfStored is Mode.decode for a variable whose type can contain types that store
// themselves. The values of each such type can also arrive as fields.
func (m Mode) decodeSelfStored(c codec.Codec, p part, to codec.Root, warn func(string)) (err error) {
	// decode panics with an error of the conversion, and returns an error of the decoder.
	mismatch := codec.Caught(func() { err = m.decode(c, p, to, warn) })
	switch {
	case mismatch == nil:
		return err
	case m != Exact, to.Type != nil: // no type stores itself, or the caller has chosen the plan
		return mismatch
	}
	ordinary := codec.PlanOfReflect(to.Value.Type())
	sent := m.sentPlan(ordinary)
	if !slices.ContainsFunc(sent.SingleTable().Plans, codec.StoresItself) {
		return mismatch
	}
	decodeAs := func(pl *codec.Plan) {
		to.Type = codec.CompiledType{Plan: pl}
		err = m.decode(c, p, to, warn)
	}
	// Expect strings for all types that can store themselves, or else for those that the unit has
	// as strings.
	if codec.Caught(func() { decodeAs(sent) }) != nil {
		decodeAs(planByFields(ordinary, p.arrivedAsFields))
	}
	return err
}
