package namespace

import (
	"bytes"
	"errors"
	"fmt"

	"farm/internal/namespace/form"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// A client can make the item of a large variable itself, so that no node has to convert the value.
// It asks for a form.Form, which describes the type that the variable needs, converts its value,
// and sends the item. This file computes forms and checks such items.

// Prepared is an item that a client has made for a form. Given.Set checks only its types, and puts
// Beginning into its delta. The caller must check the rest with CheckItem.
type Prepared struct {
	Form      form.Form
	Beginning []byte // of the item, at least up to the end of its types
}

// ErrOtherForm is returned for a prepared item if the variable needs another form by now.
var ErrOtherForm = errors.New("the value was made for another form of the variable")

// Form returns the form in which a client can make the variable's item, so that the item equals the
// one from Set. If x.Value is a unit in the mode Exact, Form needs only its beginning, from
// codec.Types. Of other values it needs nothing. It leaves all errors to Set.
func (x Given) Form(items Items, name string) form.Form {
	if x.Engine != "" {
		items = x.engineItems()
	}
	f, _ := x.form(items, name)
	return f
}

// form implements Form. It also returns the assignment that belongs to the form. The data of that
// assignment is only a static header: the beginning of a unit, which describes its type.
func (x Given) form(items Items, name string) (form.Form, assignment) {
	v, _, err := lookupVariable(items, name)
	isNew, isDeclared := errors.Is(err, ErrNoVariable), x.Unit && x.Mode == gotypes.Exact
	sharesMemory := v.Owner != "" || len(v.Shares) > 0
	switch {
	case checkVariableName(items, name) != nil, err != nil && !isNew, sharesMemory:
		return nil, assignment{}
	case isNew && len(x.Example) > 0:
		if v.Data, v.Type, err = valuejson.InferJSON(x.Example); err != nil {
			return nil, assignment{}
		}
		return formLike(v, valuejson.ReadOptions{}, false)
	case isNew && !isDeclared:
		return form.Inferred(), assignment{}
	case isDeclared:
		return x.declaredForm(items, name, v, isNew)
	// The rules must see the value if some type has JSON methods only in its program, or if the
	// length of an array in the type has changed.
	case hasMarks(items), !x.Unit && !x.Strict && mayHaveOldForm(items, v) && changedLength(items, name, v) != nil:
		return nil, assignment{}
	}
	return formLike(v, valuejson.ReadOptions{Methods: declaredMethods(items)}, !x.Unit && !gotypes.IsZero(v.Data, 0))
}

// declaredForm is form for a Go value with its declaration.
func (x Given) declaredForm(items Items, name string, v item.Var, isNew bool) (form.Form, assignment) {
	if isNew || !x.keepsType() {
		own, err := x.ownTypes(items, name, x.Value)
		switch {
		case err == nil && (isNew || own.typ == v.Type):
			return form.Typed(own.typ, own.data, false), own
		case isNew, errors.Is(err, errMoved):
			return nil, assignment{}
		}
	}
	return formLike(v, valuejson.ReadOptions{}, false)
}

// formLike returns the form for a variable that keeps its type.
func formLike(v item.Var, opt valuejson.ReadOptions, hasData bool) (form.Form, assignment) {
	header, err := opt.Header(v.Data)
	if err != nil {
		return nil, assignment{}
	}
	return form.Typed(v.Type, header, hasData), assignment{typ: v.Type, data: header}
}

// ownTypes declares the client's types of a unit in the namespace, like withOwnType, but needs only
// the beginning of the unit. The data of the assignment is only a static header.
func (x Given) ownTypes(items Items, name string, unit []byte) (a assignment, err error) {
	s, err := x.scope(items, name)
	if err != nil {
		return a, err
	}
	if a.data, a.typ, err = gotypes.DeclareTypes(unit, s); err != nil {
		return a, err
	}
	a.declared, err = s.changes()
	return a, err
}

// prepared returns the assignment of a prepared item.
func (x Given) prepared(items Items, name string) (assignment, error) {
	f, a := x.form(items, name)
	if len(f) == 0 || !bytes.Equal(f, x.Prepared.Form) {
		return a, ErrOtherForm
	}
	v, err := item.ParseVar(name, x.Prepared.Beginning)
	if err == nil && bytes.Equal(f, form.Inferred()) {
		a, err = x.ownTypes(items, name, v.Data)
	}
	if err == nil {
		_, err = codec.Types(v.Data)
	}
	if err != nil || !bytes.HasPrefix(x.Prepared.Beginning, item.Var{Type: a.typ, Data: a.data}.Encode()) {
		return a, errors.New("the encoded value does not have the type of the variable")
	}
	a.data = v.Data
	return a, nil
}

// CheckItem returns ErrBadValue unless an engine can load the data of a prepared item that has the
// right types. The item has the given size, and consists of first and the pieces that next returns.
// CheckItem also returns the errors of next, and a *headroom.Error.
func CheckItem(size int, first []byte, next func() ([]byte, error)) error {
	head := len(VariableHead(first))
	err := checkPieces(size-head, first[head:], next)
	if errors.Is(err, errDamaged) {
		return fmt.Errorf("%w: %w", ErrBadValue, err)
	}
	return err
}

// errDamaged is the error for a damaged value from a client. It replaces the *codec.CorruptError,
// which callers would take for damage in the namespace itself.
var errDamaged = errors.New("the encoded value is damaged")

// checkUnit is like CheckItem for a whole unit.
func checkUnit(unit []byte) error {
	return checkPieces(len(unit), unit, func() ([]byte, error) { return nil, nil })
}

// checkPieces calls codec.Check for the piece first and the pieces that next returns. It turns a
// *codec.CorruptError into errDamaged.
func checkPieces(size int, first []byte, next func() ([]byte, error)) error {
	err := codec.Check(size, func() (piece []byte, err error) {
		if first == nil {
			return next()
		}
		piece, first = first, nil
		return piece, nil
	})
	if corrupt, ok := errors.AsType[*codec.CorruptError](err); ok {
		return fmt.Errorf("%w at byte %d: %s", errDamaged, corrupt.Offset, corrupt.Reason)
	}
	return err
}
