package gotypes

import (
	"errors"
	"reflect"
	"slices"

	"farm/namespace/value/internal/codec"
)

// A MarshalBinary without the tag `farm:"binary"` may have been written for another purpose, such as a cache, and may
// lack fields. A variable needs one form for all values of its type. An argument or a result does not, so it uses such a
// method only if its fields cannot travel.

// storesItselfUnasked reports whether a plan uses a MarshalBinary for which no tag asks.
func storesItselfUnasked(pl *codec.Plan) bool {
	return codec.StoresItself(pl) && !codec.IsMessage(pl.Type) && !asksForBinary(pl.Type)
}

// warnOfUnaskedMethods calls warn, which can be nil, for each struct of the user that stores itself without the tag.
func warnOfUnaskedMethods(list []*codec.Plan, warn func(string)) {
	for _, pl := range list {
		if warn != nil && storesItselfUnasked(pl) && pl.Type.Kind() == reflect.Struct && isUsersPackage(pl.Type.PkgPath()) {
			warn("farm cannot copy all fields of " + pl.Type.String() + ", so it keeps only what the method MarshalBinary writes: " +
				"if that is all data, give one field the tag `farm:\"binary\"`, and otherwise add the missing fields to that method")
		}
	}
}

// planByFields is Exact.sentPlan in which the chosen ones of those types travel by their fields.
func planByFields(pl *codec.Plan, isChosen func(*codec.Plan) bool) *codec.Plan {
	return (&sentPlanner{exact: true, byFields: isChosen}).finished(pl)
}

// encodeByFields is Encode for the mode Exact.
func encodeByFields(v reflect.Value) ([]byte, error) {
	if !v.IsValid() || !slices.ContainsFunc(Exact.sentPlan(codec.PlanOfReflect(v.Type())).SingleTable().Plans, storesItselfUnasked) {
		return Exact.encode(v, Exact.sentPlan)
	}
	encode := func(isChosen func(*codec.Plan) bool) ([]byte, error) {
		var sent map[*codec.Plan]*codec.Plan
		return Exact.encode(v, func(pl *codec.Plan) *codec.Plan {
			return cached(&sent, pl, func() *codec.Plan { return planByFields(pl, isChosen) })
		})
	}
	var candidates []reflect.Type // the outer ones first
	data, err := encode(func(pl *codec.Plan) bool {
		if !slices.Contains(candidates, pl.Type) {
			candidates = append(candidates, pl.Type)
		}
		return true
	})
	if _, refused := errors.AsType[*codec.UnserializableError](err); !refused {
		return data, err
	}
	data, err = Exact.encode(v, Exact.sentPlan)
	if len(candidates) == 1 {
		return data, err
	}
	chosen := map[reflect.Type]bool{} // a bitmap that needs its methods must not cost the order beside it any field
	for _, rt := range candidates {
		chosen[rt] = true
		if better, refusal := encode(func(pl *codec.Plan) bool { return chosen[pl.Type] }); refusal == nil {
			data, err = better, nil
		} else {
			chosen[rt] = false
		}
	}
	return data, err
}

// decodeSelfStored is Mode.decode for a variable whose type can contain types that store themselves. The values of
// each such type can also arrive as fields.
func (m Mode) decodeSelfStored(c codec.Codec, p part, to codec.Root, warn func(string)) (err error) {
	mismatch := codec.Caught(func() { err = m.decode(c, p, to, warn) })
	switch {
	case mismatch == nil:
		return err
	case m != Exact, to.Type != nil:
		return mismatch
	}
	own := codec.PlanOfReflect(to.Value.Type())
	sent := m.sentPlan(own)
	if !slices.ContainsFunc(sent.SingleTable().Plans, codec.StoresItself) {
		return mismatch
	}
	decodeAs := func(pl *codec.Plan) {
		to.Type = codec.CompiledType{Plan: pl}
		err = m.decode(c, p, to, warn)
		warnOfUnaskedMethods(pl.SingleTable().Plans, warn)
	}
	lacksText := func(pl *codec.Plan) bool {
		return !slices.ContainsFunc(p.Descs, func(d codec.TypeDesc) bool { return d.Kind == codec.String && d.Name == pl.Name })
	}
	if codec.Caught(func() { decodeAs(sent) }) != nil {
		decodeAs(planByFields(own, lacksText))
	}
	return err
}
