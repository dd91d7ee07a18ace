package gotypes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file decodes the result of a cell into a client's variable. The result arrives as JSON, as a
// unit, or as both, and CellResult.Decode chooses the form that loses nothing. checkFilled, at the
// end, catches a variable whose fields have other names than the result's.

// CellResult has the forms in which the result of a cell reaches a client. Each can be empty.
type CellResult struct {
	JSON  []byte
	Unit  []byte // is set if JSON lacks something; results that release 0.11 has stored have none
	Shown []byte // JSON for people, from valuejson.Display; it includes unexported fields
}

// Decode sets the variable that v points to. A variable with the structure of the result gets it
// exactly. Any other variable gets what json.Unmarshal would give it, and the unexported fields
// too. The variable can lack fields of the result. But if one of its own fields also stays
// unfilled, the two seem to have different names for one field, and Decode returns an error.
func (r CellResult) Decode(v any) error {
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return &json.InvalidUnmarshalError{Type: reflect.TypeOf(v)}
	}
	plans := Exact.sentPlan(codec.PlanOfReflect(to.Type().Elem())).SingleTable().Plans
	if len(r.Unit) == 0 {
		return r.decodeWithoutUnit(to, plans)
	}
	return r.decodeWithUnit(to, plans)
}

// decodeWithUnit decodes a result whose unit has arrived. plans has the types of the variable.
func (r CellResult) decodeWithUnit(to reflect.Value, plans []*codec.Plan) error {
	declared, err := codec.DeclaredTypes(r.Unit)
	if err != nil {
		return err
	}
	// A type with JSON methods takes the fields of a cell's type of the same name. It reads any
	// other type as JSON.
	var withMethods []string // names of the variable's types that have JSON methods
	for _, pl := range plans {
		if isBypassed(pl.Pkg) {
			withMethods = append(withMethods, pl.Name)
		}
	}
	isUndeclared := func(name string) bool { return !slices.Contains(declared, name) }
	decodeByFields := func() error {
		hasMark := func(name, method string) bool { return method == InGoForm && slices.Contains(withMethods, name) }
		return errors.Join(checkFilled(r.Unit, to.Type()), ToGo(r.Unit, 0, to.Interface(), valuejson.MarshalOptions{Methods: hasMark}))
	}

	unitJSON, _ := valuejson.Marshal(r.Unit, 0, valuejson.MarshalOptions{Result: true}) // nil after an error
	// completeJSON also has the unexported fields.
	completeJSON := sync.OnceValue(func() []byte {
		jsonText, err := valuejson.Marshal(r.Unit, 0, valuejson.MarshalOptions{Unexported: true, Result: true})
		if err != nil { // an unexported field can close a cycle
			return unitJSON
		}
		return jsonText
	})
	// If the unit gives another JSON than the worker has sent, the cell's methods have written that
	// JSON.
	byMethods := len(r.JSON) > 0 && !bytes.Equal(unitJSON, r.JSON) && !bytes.Equal(completeJSON(), r.JSON)
	// A variable without JSON methods then gets the output of those methods, unless JSON loses
	// data.
	wantsMethodJSON := byMethods && len(withMethods) == 0 && CheckJSON(r.Unit, 0) == nil

	root := codec.Root{Value: to.Elem()}
	isSameType := HasStructure(r.Unit, root) && !slices.ContainsFunc(withMethods, isUndeclared) && !wantsMethodJSON
	// Exact.Decode replaces the whole variable, so it suits only a variable without content to
	// keep.
	if isSameType && to.Elem().IsZero() && Exact.Decode(codec.Codec{}, r.Unit, 0, root) == nil {
		return nil
	}
	switch {
	case isSameType, len(r.JSON) == 0, SharesUnexported(r.Unit, root):
		return decodeByFields()
	case byMethods:
		return decodeJSON(r.JSON, to, plans)
	}
	if !slices.ContainsFunc(plans, hasUsersPrivateField) && plainjson.Unmarshal(completeJSON(), to.Interface()) == nil {
		return checkFilled(r.Unit, to.Type())
	}
	return decodeByFields() // unlike JSON, it also reads NaN
}

// hasUsersPrivateField reports whether a type of the user has a field that json.Unmarshal cannot
// fill.
func hasUsersPrivateField(pl *codec.Plan) bool {
	isPrivate := func(f codec.Field) bool { return isPrivateField(f.Name, f.Embedded) }
	return !codec.IsLibrary(pl.Pkg) && !isBypassed(pl.Pkg) && slices.ContainsFunc(pl.Fields, isPrivate)
}

// decodeWithoutUnit decodes a result that has arrived without its unit. JSON lacks unexported
// fields, so if the result has some, they come from Shown. plans has the types of the variable.
func (r CellResult) decodeWithoutUnit(to reflect.Value, plans []*codec.Plan) error {
	for _, pl := range plans {
		if !hasUsersPrivateField(pl) {
			continue
		}
		for _, f := range pl.Fields {
			isShown := bytes.Contains(r.Shown, []byte(`"`+f.Name+`":`))
			isEmptied := !hasExportedField(pl) && bytes.Contains(r.JSON, []byte("{}")) // JSON shows such a struct as {}
			if !isPrivateField(f.Name, f.Embedded) || (!isShown && !isEmptied) {
				continue
			}
			// The result seems to have this field. Shown can fill the whole variable, unless that
			// has JSON methods.
			withUnexported := valuejson.ReadOptions{Unexported: true}
			if ReadsJSON(to.Interface()) || withUnexported.DecodeJSON(nil, to.Elem(), r.Shown) != nil {
				const reason = "only JSON has arrived, which lacks the unexported field %s of %v: export the field, " +
					"or return one such value from a cell on a worker of this version"
				return &codec.MismatchError{Reason: fmt.Sprintf(reason, f.Name, pl.Type)}
			}
			return nil
		}
	}
	return decodeJSON(r.JSON, to, plans)
}

// decodeJSON is json.Unmarshal with farm's notation for NaN and the like, and with checkFilled.
func decodeJSON(jsonText []byte, to reflect.Value, plans []*codec.Plan) error {
	native := plainjson.WithAliases(jsonText, to.Type())
	err := json.Unmarshal(native, to.Interface())
	// After an error, try farm's own decoder, which knows NaN but cannot call JSON methods.
	if err != nil && (ReadsJSON(to.Interface()) || valuejson.DecodeJSON(nil, to.Elem(), jsonText) != nil) {
		return err
	}
	// The rest concerns only structs for which the JSON has keys that fill no exported field.
	if !slices.ContainsFunc(plans, func(pl *codec.Plan) bool { return pl.Kind == codec.Struct }) {
		return nil
	}
	strict := json.NewDecoder(bytes.NewReader(native))
	strict.DisallowUnknownFields()
	if strict.Decode(reflect.New(to.Type().Elem()).Interface()) == nil { // much faster than checkFilled
		return nil
	}
	unit, _, err := valuejson.InferJSON(jsonText)
	if err != nil {
		return err
	}
	if err := checkFilled(unit, to.Type()); err != nil || !slices.ContainsFunc(plans, hasUsersPrivateField) {
		return err
	}
	// These keys can be the names of unexported fields, which only ToGo fills.
	return ToGo(unit, 0, to.Interface(), valuejson.MarshalOptions{})
}

// checkFilled returns a *codec.MismatchError if a struct in a type has a field that a unit does not
// fill, beside data that fills no field.
func checkFilled(unit []byte, rt reflect.Type) (err error) {
	defer codec.RecoverError(&err)
	if mismatch := new(partSearch).findUnfilled(openFirstRoot(unit), codec.PlanOfReflect(rt), 0); mismatch != nil {
		return mismatch
	}
	return nil
}

// findUnfilled is the recursive part of checkFilled.
func (s *partSearch) findUnfilled(p part, to *codec.Plan, depth int) *codec.MismatchError {
	p = p.content()
	switch {
	// These values have no fields to compare.
	case depth > codec.MaxJSONDepth, p.isNil(), to.Kind == codec.Interface, valuejson.ImplementsUnmarshaler(to.Type):
		return nil
	case to.Elem != nil && isBasicKind(to.Elem.Kind): // basic elements have no fields
		return nil
	case to.Kind == codec.Pointer:
		return s.findUnfilled(p, to.Elem, depth+1)
	case valuejson.AcceptsNull(p.kind()) && !s.markVisited(p): // a reference that was already compared
		return nil
	case p.hasPointee():
		return s.findUnfilled(p.pointee(), to, depth+1)
	case p.hasNames() && to.Kind == codec.Struct:
		return s.findUnfilledField(p, to, depth)
	case p.isList() && to.Elem != nil:
		first, n := p.span()
		for i, elem := range first.consecutive(n) {
			if mismatch := s.findUnfilled(elem, to.Elem, depth+1); mismatch != nil {
				return prependStep(pathStep{index: i}, mismatch)
			}
		}
	case p.kind() == codec.Map && to.Kind == codec.Map:
		for key, elem := range p.entries() {
			if mismatch := s.findUnfilled(elem, to.Elem, depth+1); mismatch != nil {
				return prependStep(pathStep{key: key}, mismatch)
			}
		}
	}
	return nil
}

// findUnfilledField is findUnfilled for a value with named parts that fills a struct.
func (s *partSearch) findUnfilledField(p part, to *codec.Plan, depth int) *codec.MismatchError {
	members := p.matchFields(to).members
	var filled []*member
	var unread []namedPart // data that fills no field
	for _, given := range p.namedParts() {
		m := findMember(members, given)
		if m == nil {
			unread = append(unread, given)
			continue
		}
		filled = append(filled, m)
		if mismatch := s.findUnfilled(given.value, m.Type, depth+1); mismatch != nil {
			return prependStep(pathStep{name: given.name}, mismatch)
		}
	}
	for i, m := range members {
		mayMeanIt := func(given namedPart) bool { return given.hidden || jsonfields.HaveSameWords(given.name, m.Name) }
		// A hidden field beside exported ones may stay empty, as a cache does, unless an unread
		// name may mean it. Hidden members come last, so the first member tells whether any is
		// exported.
		isOwnState := m.hidden && !members[0].hidden && !slices.ContainsFunc(unread, mayMeanIt)
		isOptional := m.OmitEmpty || m.OmitZero || m.Type.Kind == codec.Pointer || isOwnState
		if len(unread) > 0 && !isOptional && !slices.Contains(filled, &members[i]) {
			const reason = "%q fills no field of %v, and nothing fills its field %s: use the names of the result, " +
				"or give a field that can stay empty the tag option omitempty"
			return &codec.MismatchError{Reason: fmt.Sprintf(reason, valuejson.Shorten(unread[0].name), to.Type, m.Name)}
		}
	}
	return nil
}
