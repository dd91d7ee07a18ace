package namespace

import (
	"errors"
	"fmt"

	"farm/internal/base/memory/headroom"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// This file chooses the type and the bytes that a variable gets from Given.Set. A new variable
// takes its type from the value. An existing variable keeps its type if that can hold the value.
// Otherwise these remedies are tried in order:
//
//  1. The namespace's structs gain the fields that the client's structs have (typescope.go).
//  2. The variable gets the client's version of its type (retype.go).
//  3. A type that was inferred from an earlier value becomes wider.
//
// An error for which headroom.IsRefusal holds means that the process lacks memory. It says nothing
// about the value, so no further remedy is tried after it.

// assignment is the new state of a variable.
type assignment struct {
	typ      string
	data     []byte
	declared Items    // the imports and types that the assignment adds or changes
	removed  []string // keys of the types that nothing uses any more

	gaps valuejson.Gaps // the fields about which the JSON behind data says nothing
}

// assignNew returns the assignment for a variable that does not exist yet.
func (g Given) assignNew(items Items, name string) (a assignment, err error) {
	switch {
	case len(g.Example) > 0:
		var variable item.Var
		if variable.Data, variable.Type, err = valuejson.InferJSON(g.Example); err != nil {
			return a, err
		}
		return g.convert(items, variable)
	case !g.Unit:
		a.data, a.typ, err = valuejson.InferJSON(g.Value)
		return a, err
	case g.isDeclared():
		a, err = g.withClientType(items, name)
		// errRedeclare means that the namespace has a different type with the same name.
		if errors.Is(err, errRedeclare) {
			return g.retypeAfterRefusal(err, items, name, noOldType)
		}
		return a, err
	}
	a.data, a.typ, err = g.Mode.Infer(g.Value)
	if !isMismatch(err) {
		return a, err
	}
	// No inferred type can hold the value, but the type that it has in the client may.
	declared, declareErr := g.withClientType(items, name)
	switch {
	case headroom.IsRefusal(declareErr):
		return a, declareErr
	case declareErr == nil && declared.typ != "any":
		return declared, nil
	}
	return a, err
}

// assignExisting returns the assignment for an existing variable. The variable's type changes only
// if that type cannot hold the value.
func (g Given) assignExisting(items Items, name string, variable item.Var) (assignment, error) {
	if g.isStoredForm() {
		return assignment{typ: variable.Type, data: g.Value}, checkStoredForm(variable.Data, g.Value)
	}
	if g.mayCutArrays(items, variable) {
		a, err := g.convertStrictly(items, name, variable)
		// An empty assignment without an error leaves the value to the usual rules below.
		if isDecided := err != nil || a.data != nil; isDecided {
			return a, err
		}
	}
	converted, convertErr := g.convert(items, variable)
	// A declared value can bring new fields even if it fits, because these fields may be zero.
	mayChangeType := isMismatch(convertErr) || g.isDeclared()
	if !mayChangeType || g.isNumberArray() || headroom.IsRefusal(convertErr) {
		return converted, convertErr
	}

	// Remedy 1: declaring the client's types adds the missing fields.
	grown, declareErr := g.withClientType(items, name)
	switch {
	case headroom.IsRefusal(declareErr):
		return converted, declareErr
	case declareErr == nil && grown.typ == variable.Type:
		return grown, nil
	}

	// Remedy 2. It also applies to a value that fits, if a field has moved into or out of an
	// embedded struct. If code depends on the old type, such a value keeps its conversion.
	isOutgrown := convertErr != nil || errors.Is(declareErr, errMoved)
	if g.Mode == gotypes.Exact && isOutgrown && gotypes.IsVersionOf(variable.Data, g.Value) {
		if convertErr != nil {
			return g.retypeAfterRefusal(withCause(convertErr, declareErr), items, name, variable.Type)
		}
		if retyped, err := g.withNewType(items, name, variable.Type); !errors.Is(err, errOldType) {
			return retyped, err
		}
	}
	if convertErr == nil {
		return converted, nil
	}

	// Remedy 3, unless the namespace has a conflicting declaration of the client's type.
	if errors.Is(declareErr, errRedeclare) {
		return converted, withCause(convertErr, declareErr)
	}
	return g.widen(items, variable, convertErr)
}

// isDeclared reports whether the client has declared the variable with its Go type, so that the
// namespace should get that type too.
func (g Given) isDeclared() bool { return g.Unit && g.Mode == gotypes.Exact }

// isNumberArray reports whether the value is an array of numbers, for which a variable never
// changes its type. Such an array arrives as a unit with Strict and the mode Exact.
func (g Given) isNumberArray() bool { return g.isDeclared() && g.Strict }

// withCause adds to a mismatch why the namespace's type cannot grow, if declareErr says so.
func withCause(err, declareErr error) error {
	if errors.Is(declareErr, errRedeclare) {
		return fmt.Errorf("%w; %w", err, declareErr)
	}
	return err
}

// retypeAfterRefusal calls withNewType for a value that does not fit the namespace's types. If the
// types cannot change either, the error has both reasons.
func (g Given) retypeAfterRefusal(refusal error, items Items, name, oldType string) (assignment, error) {
	a, err := g.withNewType(items, name, oldType)
	if errors.Is(err, errOldType) {
		return a, fmt.Errorf("%w; %w", refusal, err)
	}
	return a, err
}

// widen handles a struct that no longer fits the type which an earlier value of it has given the
// variable, such as map[string]int. The variable gets a wider type, unless the namespace has code
// that may rely on the old one. For all other values widen returns the mismatch.
func (g Given) widen(items Items, variable item.Var, mismatch error) (a assignment, _ error) {
	data, wider, widenErr := g.Mode.Widen(variable.Type, g.Value)
	if headroom.IsRefusal(widenErr) {
		return a, widenErr
	}
	if data == nil {
		return a, mismatch
	}
	// The first cell makes the engine final.
	if _, hasRunCode, engineErr := engineOf(items); hasRunCode || engineErr != nil {
		return a, fmt.Errorf("%w; cells may rely on the type %s: to change it, delete the variable and set it again", mismatch, variable.Type)
	}
	return assignment{typ: wider, data: data}, nil
}

func isMismatch(err error) bool {
	_, ok := errors.AsType[*codec.MismatchError](err)
	return ok
}

// convert returns the value, converted to the type of a variable.
func (g Given) convert(items Items, variable item.Var) (a assignment, err error) {
	opt := valuejson.ReadOptions{Strict: g.Strict}
	if g.Mode != gotypes.Exact {
		opt.Methods = declaredMethods(items)
	}
	a.typ = variable.Type
	if g.Unit {
		a.data, err = g.Mode.Convert(variable.Data, g.Value, opt)
	} else {
		opt.Unexported, opt.Gaps = true, valuejson.Gaps{}
		if a.data, err = opt.FromJSON(variable.Data, 0, g.Value); err == nil {
			a.gaps = opt.Gaps
		}
	}
	return a, err
}

// withClientType declares the client's types of a unit in the namespace, and returns the value with
// these types. It returns errRedeclare if they conflict with the namespace's declarations.
func (g Given) withClientType(items Items, name string) (a assignment, err error) {
	scope, err := g.newScope(items, name)
	if err != nil {
		return a, err
	}
	if a.data, a.typ, err = g.Mode.Declare(g.Value, scope); err != nil {
		return a, err
	}
	a.declared, err = scope.changes()
	return a, err
}

// newScope returns the declarations of a namespace that is about to get a variable.
func (g Given) newScope(items Items, name string) (*typeScope, error) {
	return newTypeScope(items, func(other string) bool {
		return other == name || (g.HasVariable != nil && g.HasVariable(other))
	})
}
