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

// CellResult has the forms in which the result of a cell reaches a client. Each can be empty.
type CellResult struct {
	JSON  []byte
	Unit  []byte // is set if JSON lacks something; workers of release 0.11 send none
	Shown []byte // JSON for people, from valuejson.Display; it includes unexported fields
}

// Decode sets the variable that v points to. A variable with the structure of the result gets it
// exactly. Any other variable gets what json.Unmarshal would give it, and the unexported fields
// too. It can lack fields of the result, unless one of its own fields stays unfilled, because the
// two then seem to have different names for one field.
func (r CellResult) Decode(v any) error {
	to := reflect.ValueOf(v)
	if to.Kind() != reflect.Pointer || to.IsNil() {
		return &json.InvalidUnmarshalError{Type: reflect.TypeOf(v)}
	}
	plans := Exact.sentPlan(codec.PlanOfReflect(to.Type().Elem())).SingleTable().Plans
	if len(r.Unit) == 0 {
		return r.decodeWithoutUnit(to, plans)
	}
	declared, err := codec.DeclaredTypes(r.Unit)
	if err != nil {
		return err
	}
	// A type with JSON methods takes the fields of a cell's type of the same name. It reads any
	// other type as JSON.
	var withMethods []string
	for _, pl := range plans {
		if isBypassed(pl.Pkg) {
			withMethods = append(withMethods, pl.Name)
		}
	}
	isForeign := func(name string) bool { return !slices.Contains(declared, name) }
	asGo := valuejson.MarshalOptions{Methods: func(name, method string) bool { return method == InGoForm && slices.Contains(withMethods, name) }}
	plain, _ := valuejson.Marshal(r.Unit, 0, valuejson.MarshalOptions{Result: true}) // nil after an error
	// plain is the JSON of the unit, and whole also has the unexported fields.
	whole := sync.OnceValue(func() []byte {
		j, err := valuejson.Marshal(r.Unit, 0, valuejson.MarshalOptions{Unexported: true, Result: true})
		if err != nil { // an unexported field can close a cycle
			return plain
		}
		return j
	})
	// If the unit gives another JSON than the worker has sent, the cell's methods have written that
	// JSON.
	byMethods := len(r.JSON) > 0 && !bytes.Equal(plain, r.JSON) && !bytes.Equal(whole(), r.JSON)
	// A variable without JSON methods then gets the output of those methods, unless JSON loses
	// data.
	wantsTheirForm := byMethods && len(withMethods) == 0 && CheckJSON(r.Unit, 0) == nil

	root := codec.Root{Value: to.Elem()}
	isSameType := HasStructure(r.Unit, root) && !slices.ContainsFunc(withMethods, isForeign) && !wantsTheirForm
	switch {
	case isSameType && to.Elem().IsZero() && Exact.Decode(codec.Codec{}, r.Unit, 0, root) == nil:
		return nil
	case isSameType, len(r.JSON) == 0, SharesUnexported(r.Unit, root):
		return errors.Join(checkFilled(r.Unit, to.Type()), ToGo(r.Unit, 0, v, asGo))
	case byMethods:
		return decodeJSON(r.JSON, to, plans)
	}
	if !slices.ContainsFunc(plans, hasUsersPrivateField) && plainjson.Unmarshal(whole(), v) == nil {
		return checkFilled(r.Unit, to.Type())
	}
	return errors.Join(checkFilled(r.Unit, to.Type()), ToGo(r.Unit, 0, v, asGo)) // it also reads NaN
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
			isEmptied := !hasExportedField(pl) && bytes.Contains(r.JSON, []byte("{}"))
			if !isPrivateField(f.Name, f.Embedded) || (!isShown && !isEmptied) {
				continue
			}
			if ReadsJSON(to.Interface()) || (valuejson.ReadOptions{Unexported: true}).DecodeJSON(nil, to.Elem(), r.Shown) != nil {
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
func decodeJSON(j []byte, to reflect.Value, plans []*codec.Plan) error {
	native := plainjson.WithAliases(j, to.Type())
	err := json.Unmarshal(native, to.Interface())
	if err != nil && (ReadsJSON(to.Interface()) || valuejson.DecodeJSON(nil, to.Elem(), j) != nil) {
		return err
	}
	if !slices.ContainsFunc(plans, func(pl *codec.Plan) bool { return pl.Kind == codec.Struct }) {
		return nil
	}
	strict := json.NewDecoder(bytes.NewReader(native))
	strict.DisallowUnknownFields()
	if strict.Decode(reflect.New(to.Type().Elem()).Interface()) == nil { // much faster than checkFilled
		return nil
	}
	unit, _, err := valuejson.InferJSON(j)
	if err != nil {
		return err
	}
	if err := checkFilled(unit, to.Type()); err != nil || !slices.ContainsFunc(plans, hasUsersPrivateField) {
		return err
	}
	return ToGo(unit, 0, to.Interface(), valuejson.MarshalOptions{}) // the keys of a map can have the names of those fields
}

// checkFilled returns a *codec.MismatchError if a struct in a type has a field that a unit does not
// fill, beside data that fills no field.
func checkFilled(unit []byte, rt reflect.Type) (err error) {
	defer codec.RecoverError(&err)
	if found := new(search).unfilled(openRoot(unit, 0, valuejson.MarshalOptions{}), codec.PlanOfReflect(rt), 0); found != nil {
		return found
	}
	return nil
}

// unfilled is the recursive part of checkFilled.
func (s *search) unfilled(p part, to *codec.Plan, depth int) *codec.MismatchError {
	p = p.content()
	isRepeated := func() bool { return valuejson.AcceptsNull(p.kind()) && !s.isNew(p) }
	switch {
	// These values have no fields to compare.
	case depth > codec.MaxJSONDepth, p.isNil(), to.Kind == codec.Interface, valuejson.ImplementsUnmarshaler(to.Type):
	case to.Elem != nil && to.Elem.Kind <= codec.String: // basic elements have no fields
	case to.Kind == codec.Pointer:
		return s.unfilled(p, to.Elem, depth+1)
	case isRepeated(): // already compared
	case p.hasPointee():
		return s.unfilled(p.pointee(), to, depth+1)
	case p.hasNames() && to.Kind == codec.Struct:
		return s.unfilledField(p, to, depth)
	case p.isList() && to.Elem != nil:
		first, n := p.span()
		for i, x := range first.run(n) {
			if found := s.unfilled(x, to.Elem, depth+1); found != nil {
				return within(pathStep{index: i}, found)
			}
		}
	case p.kind() == codec.Map && to.Kind == codec.Map:
		for key, x := range p.entries() {
			if found := s.unfilled(x, to.Elem, depth+1); found != nil {
				return within(pathStep{key: key}, found)
			}
		}
	}
	return nil
}

func (s *search) unfilledField(p part, to *codec.Plan, depth int) *codec.MismatchError {
	members := p.match(to).members
	var filled []*member
	var unread []namedPart
	for _, x := range p.named() {
		m := findMember(members, x)
		if m == nil {
			unread = append(unread, x)
			continue
		}
		filled = append(filled, m)
		if found := s.unfilled(x.value, m.Type, depth+1); found != nil {
			return within(pathStep{name: x.name}, found)
		}
	}
	for i, m := range members {
		mayMeanIt := func(x namedPart) bool { return x.hidden || jsonfields.HaveSameWords(x.name, m.Name) }
		// A hidden field beside exported ones may stay empty, as a cache does, unless an unread
		// name may mean it.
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
