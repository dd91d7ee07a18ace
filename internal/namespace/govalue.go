package namespace

import (
	"errors"
	"fmt"
	"strings"

	"farm/internal/base/memory/headroom"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// This file chooses the type and the bytes that a variable gets from Given.Set. A new variable
// takes its type from the value. An existing variable keeps its type if that can hold the value.
// Otherwise the rules try to add fields to the namespace's types, to declare a new version of them,
// or to widen an inferred type. The "own type" of a value is its type in the client.

// assignment is the new state of a variable.
type assignment struct {
	typ      string
	data     []byte
	declared Items    // the imports and types that the assignment adds or changes
	removed  []string // keys of the types that nothing uses any more

	gaps valuejson.Gaps // the fields about which the JSON behind data says nothing
}

// first returns the assignment for a variable that does not exist yet.
func (x Given) first(items Items, name string) (a assignment, err error) {
	switch {
	case len(x.Example) > 0:
		var v item.Var
		if v.Data, v.Type, err = valuejson.InferJSON(x.Example); err != nil {
			return a, err
		}
		return x.convert(items, v)
	case !x.Unit:
		a.data, a.typ, err = valuejson.InferJSON(x.Value)
		return a, err
	case x.Mode == gotypes.Exact: // the client has declared the variable with its Go type
		a, err = x.withOwnType(items, name)
		// errRedeclare means that the namespace has a different type with the same name.
		if errors.Is(err, errRedeclare) {
			return x.afterRefusal(err, items, name, "")
		}
		return a, err
	}
	a.data, a.typ, err = x.Mode.Infer(x.Value)
	if isMismatch(err) {
		switch own, err := x.withOwnType(items, name); {
		case headroom.IsRefusal(err):
			return a, err
		case err == nil && own.typ != "any":
			return own, nil
		}
	}
	return a, err
}

// next returns the assignment for an existing variable. The variable's type changes only if that
// type cannot hold the value.
func (x Given) next(items Items, name string, v item.Var) (assignment, error) {
	if x.isExact() { // the value is the stored form of a variable
		return assignment{typ: v.Type, data: x.Value}, checkExact(v.Data, x.Value)
	}
	// A changed constant can have given the type another array length than the stored value has.
	if !x.Unit && !x.Strict && mayHaveOldForm(items, v) {
		if a, err := x.convertWhole(items, name, v); err != nil || a.data != nil {
			return a, err
		}
	}
	a, err := x.convert(items, v)
	// A declared value can bring new fields even if it fits, because these fields may be zero.
	mayGrow := isMismatch(err) || (x.Unit && x.Mode == gotypes.Exact)
	if !mayGrow || x.keepsType() || headroom.IsRefusal(err) {
		return a, err
	}
	own, ownErr := x.withOwnType(items, name)
	switch {
	case headroom.IsRefusal(ownErr):
		return a, ownErr
	case ownErr == nil && own.typ == v.Type:
		return own, nil
	}
	// err is the error of the conversion to the variable's type, and ownErr is the error of
	// declaring the value's own types in the namespace. errMoved means that a field has moved into
	// or out of an embedded struct, and errOldType that code depends on the old type.
	misfits := err != nil || errors.Is(ownErr, errMoved)
	isNewVersion := x.Mode == gotypes.Exact && misfits && gotypes.IsVersionOf(v.Data, x.Value)
	switch {
	case isNewVersion && err != nil:
		return x.afterRefusal(withCause(err, ownErr), items, name, v.Type)
	case isNewVersion:
		if moved, err := x.withNewType(items, name, v.Type); !errors.Is(err, errOldType) {
			return moved, err
		}
		return a, nil
	case err == nil:
		return a, nil
	case errors.Is(ownErr, errRedeclare):
		err = withCause(err, ownErr)
	default:
		a, err = x.widen(items, v, err)
	}
	if isMismatch(err) {
		return x.withoutFurtherFields(items, v, err)
	}
	return a, err
}

// keepsType reports whether the value is an array of numbers, for which a variable never changes
// its type. Such an array arrives as a unit with Strict and the mode Exact.
func (x Given) keepsType() bool { return x.Unit && x.Strict && x.Mode == gotypes.Exact }

// withCause adds to a mismatch why the namespace's type cannot grow, if ownErr says so.
func withCause(err, ownErr error) error {
	if errors.Is(ownErr, errRedeclare) {
		return fmt.Errorf("%w; %w", err, ownErr)
	}
	return err
}

// afterRefusal calls withNewType for a value that does not fit the namespace's types. If the types
// cannot change either, the error has both reasons.
func (x Given) afterRefusal(refusal error, items Items, name, oldType string) (assignment, error) {
	a, err := x.withNewType(items, name, oldType)
	if errors.Is(err, errOldType) {
		return a, fmt.Errorf("%w; %w", refusal, err)
	}
	return a, err
}

// withoutFurtherFields returns an undeclared value without the fields that the variable's type
// lacks, or else the refusal.
func (x Given) withoutFurtherFields(items Items, v item.Var, refusal error) (assignment, error) {
	if x.Warn == nil || !x.Unit || x.Strict || x.Mode == gotypes.Exact {
		return assignment{}, refusal
	}
	data, ignored, err := x.Mode.ConvertKnownFields(v.Data, x.Value, valuejson.ReadOptions{Methods: declaredMethods(items)})
	switch {
	case isMismatch(err):
		return assignment{}, refusal
	case err == nil:
		x.Warn(fmt.Sprintf("a variable of the type %s has no place for %s, so farm ignores that part of the value", v.Type, strings.Join(ignored, ", ")))
	}
	return assignment{typ: v.Type, data: data}, err
}

// widen handles a struct that no longer fits the type which an earlier value of it has given the
// variable, such as map[string]int. The variable gets a wider type, unless the namespace has code
// that may rely on the old one. For all other values widen returns err.
func (x Given) widen(items Items, v item.Var, err error) (a assignment, _ error) {
	data, wider, widenErr := x.Mode.Widen(v.Type, x.Value)
	if headroom.IsRefusal(widenErr) {
		return a, widenErr
	}
	if data == nil {
		return a, err
	}
	if _, hasRunCode, engineErr := engineOf(items); hasRunCode || engineErr != nil {
		return a, fmt.Errorf("%w; cells may rely on the type %s: to change it, delete the variable and set it again", err, v.Type)
	}
	return assignment{typ: wider, data: data}, nil
}

func isMismatch(err error) bool {
	_, ok := errors.AsType[*codec.MismatchError](err)
	return ok
}

// convert returns the value with the type of a variable.
func (x Given) convert(items Items, v item.Var) (a assignment, err error) {
	opt := valuejson.ReadOptions{Strict: x.Strict}
	if x.Mode != gotypes.Exact {
		opt.Methods = declaredMethods(items)
	}
	a.typ = v.Type
	if x.Unit {
		a.data, err = x.Mode.Convert(v.Data, x.Value, opt)
	} else {
		opt.Unexported, opt.Gaps = true, valuejson.Gaps{}
		if a.data, err = opt.FromJSON(v.Data, 0, x.Value); err == nil {
			a.gaps = opt.Gaps
		}
	}
	return a, err
}

// withOwnType returns a Go value with the type that it has in its program.
func (x Given) withOwnType(items Items, name string) (a assignment, err error) {
	s, err := x.scope(items, name)
	if err != nil {
		return a, err
	}
	if a.data, a.typ, err = x.Mode.Declare(x.Value, s); err != nil {
		return a, err
	}
	a.declared, err = s.changes()
	return a, err
}

// scope returns the declarations of a namespace that is about to get a variable.
func (x Given) scope(items Items, name string) (*typeScope, error) {
	return newTypeScope(items, func(other string) bool {
		return other == name || (x.HasVariable != nil && x.HasVariable(other))
	})
}
