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
	Beginning []byte // the first bytes of the item, at least up to the end of its types
}

// ErrOtherForm is returned for a prepared item if the variable needs another form by now.
var ErrOtherForm = errors.New("the value was made for another form of the variable")

// Form returns the form in which a client can make the variable's item, so that the item equals the
// one from Set. If g.Value is a unit in the mode Exact, Form needs only its beginning, from
// codec.Types. Of other values it needs nothing. It returns nil if Set must see the value,
// and so leaves all errors to Set.
func (g Given) Form(items Items, name string) form.Form {
	if g.Engine != "" {
		items = g.engineItems()
	}
	f, _ := g.formAndAssignment(items, name)
	return f
}

// formAndAssignment implements Form. It also returns the assignment that belongs to the form. The
// data of that assignment is only a static header: the beginning of a unit, which describes its
// type.
func (g Given) formAndAssignment(items Items, name string) (form.Form, assignment) {
	variable, _, err := lookupVariable(items, name)
	isNew := errors.Is(err, ErrNoVariable)
	isCorrupt := err != nil && !isNew
	switch {
	case checkVariableName(items, name) != nil, isCorrupt, sharesMemory(variable):
		return nil, assignment{}
	case isNew && len(g.Example) > 0:
		if variable.Data, variable.Type, err = valuejson.InferJSON(g.Example); err != nil {
			return nil, assignment{}
		}
		return formLike(variable, valuejson.ReadOptions{}, nothingToClear)
	case g.isDeclared():
		return g.declaredForm(items, name, variable, isNew)
	case isNew:
		return form.Inferred(), assignment{}
	// Set must see the value if some type has JSON methods only in its program, or if the length of
	// an array in the type has changed.
	case hasGoFormMarks(items), g.mayCutArrays(items, variable) && changedLength(items, name, variable) != nil:
		return nil, assignment{}
	}
	mayClearData := !g.Unit && !gotypes.IsZero(variable.Data, 0)
	return formLike(variable, valuejson.ReadOptions{Methods: declaredMethods(items)}, mayClearData)
}

// nothingToClear tells form.Typed that no JSON replaces a value with data.
const nothingToClear = false

// declaredForm is formAndAssignment for a value that the client has declared with its Go type.
func (g Given) declaredForm(items Items, name string, variable item.Var, isNew bool) (form.Form, assignment) {
	if mayChangeType := isNew || !g.isNumberArray(); mayChangeType {
		declared, err := g.declareClientTypes(items, name, g.Value)
		switch {
		case err == nil && (isNew || declared.typ == variable.Type):
			return form.Typed(declared.typ, declared.data, nothingToClear), declared
		case isNew, errors.Is(err, errMoved): // Set may have to declare a new version of a type
			return nil, assignment{}
		}
	}
	return formLike(variable, valuejson.ReadOptions{}, nothingToClear)
}

// formLike returns the form for a variable that keeps its type.
func formLike(variable item.Var, opt valuejson.ReadOptions, mayClearData bool) (form.Form, assignment) {
	header, err := opt.Header(variable.Data)
	if err != nil {
		return nil, assignment{}
	}
	return form.Typed(variable.Type, header, mayClearData), assignment{typ: variable.Type, data: header}
}

// declareClientTypes declares the client's types of a unit in the namespace, like withClientType,
// but needs only the beginning of the unit. The data of the assignment is only a static header.
func (g Given) declareClientTypes(items Items, name string, unit []byte) (a assignment, err error) {
	scope, err := g.newScope(items, name)
	if err != nil {
		return a, err
	}
	if a.data, a.typ, err = gotypes.DeclareTypes(unit, scope); err != nil {
		return a, err
	}
	a.declared, err = scope.changes()
	return a, err
}

// assignPrepared returns the assignment of a prepared item. It computes the form again, because the
// namespace may have changed, and checks that the item begins with the types of that form.
func (g Given) assignPrepared(items Items, name string) (assignment, error) {
	f, a := g.formAndAssignment(items, name)
	if len(f) == 0 || !bytes.Equal(f, g.Prepared.Form) {
		return a, ErrOtherForm
	}
	variable, err := item.ParseVar(name, g.Prepared.Beginning)
	if err == nil && bytes.Equal(f, form.Inferred()) { // the client has chosen the type
		a, err = g.declareClientTypes(items, name, variable.Data)
	}
	if err == nil {
		_, err = codec.Types(variable.Data) // fails unless the types are complete
	}
	if err != nil || !bytes.HasPrefix(g.Prepared.Beginning, item.Var{Type: a.typ, Data: a.data}.Encode()) {
		return a, errors.New("the encoded value does not have the type of the variable")
	}
	a.data = variable.Data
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
