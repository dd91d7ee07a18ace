package value

import (
	"errors"
	"reflect"
	"slices"
)

// A MarshalBinary without the tag `farm:"binary"` may have been written for another purpose, such as a cache, and may
// lack fields. A variable needs one form for all values of its type. An argument or a result does not, so it uses such a
// method only if its fields cannot travel.

// storesItselfUnasked reports whether a plan uses a MarshalBinary for which no tag asks.
func storesItselfUnasked(pl *plan) bool {
	return storesItself(pl) && !isMessage(pl.rt) && !asksForBinary(pl.rt)
}

// warnOfUnaskedMethods calls warn, which can be nil, for each struct of the user that stores itself without the tag.
func warnOfUnaskedMethods(list []*plan, warn func(string)) {
	for _, pl := range list {
		if warn != nil && storesItselfUnasked(pl) && pl.rt.Kind() == reflect.Struct && isUsersPackage(pl.rt.PkgPath()) {
			warn("farm cannot copy all fields of " + pl.rt.String() + ", so it keeps only what the method MarshalBinary writes: " +
				"if that is all data, give one field the tag `farm:\"binary\"`, and otherwise add the missing fields to that method")
		}
	}
}

// planByFields is Exact.sentPlan in which the chosen ones of those types travel by their fields.
func planByFields(pl *plan, isChosen func(*plan) bool) *plan {
	return (&sentPlanner{exact: true, byFields: isChosen}).finished(pl)
}

// encodeByFields is Encode for the mode Exact.
func encodeByFields(v reflect.Value) ([]byte, error) {
	if !v.IsValid() || !slices.ContainsFunc(Exact.sentPlan(planOfReflect(v.Type())).singleTable().plans, storesItselfUnasked) {
		return Exact.encode(v, Exact.sentPlan)
	}
	encode := func(isChosen func(*plan) bool) ([]byte, error) {
		var sent map[*plan]*plan
		return Exact.encode(v, func(pl *plan) *plan {
			return cached(&sent, pl, func() *plan { return planByFields(pl, isChosen) })
		})
	}
	var candidates []reflect.Type // the outer ones first
	data, err := encode(func(pl *plan) bool {
		if !slices.Contains(candidates, pl.rt) {
			candidates = append(candidates, pl.rt)
		}
		return true
	})
	if _, refused := errors.AsType[*UnserializableError](err); !refused {
		return data, err
	}
	data, err = Exact.encode(v, Exact.sentPlan)
	if len(candidates) == 1 {
		return data, err
	}
	chosen := map[reflect.Type]bool{} // a bitmap that needs its methods must not cost the order beside it any field
	for _, rt := range candidates {
		chosen[rt] = true
		if better, refusal := encode(func(pl *plan) bool { return chosen[pl.rt] }); refusal == nil {
			data, err = better, nil
		} else {
			chosen[rt] = false
		}
	}
	return data, err
}

// decodeSelfStored is Mode.decode for a variable whose type can contain types that store themselves. The values of
// each such type can also arrive as fields.
func (m Mode) decodeSelfStored(c Codec, p part, to Root, warn func(string)) (err error) {
	mismatch := caught(func() { err = m.decode(c, p, to, warn) })
	switch {
	case mismatch == nil:
		return err
	case m != Exact, to.Type != nil:
		return mismatch
	}
	own := planOfReflect(to.Value.Type())
	sent := m.sentPlan(own)
	if !slices.ContainsFunc(sent.singleTable().plans, storesItself) {
		return mismatch
	}
	decodeAs := func(pl *plan) {
		to.Type = compiledType{pl}
		err = m.decode(c, p, to, warn)
		warnOfUnaskedMethods(pl.singleTable().plans, warn)
	}
	lacksText := func(pl *plan) bool {
		return !slices.ContainsFunc(p.descs, func(d typeDesc) bool { return d.kind == kString && d.name == pl.name })
	}
	if caught(func() { decodeAs(sent) }) != nil {
		decodeAs(planByFields(own, lacksText))
	}
	return err
}
