package namespace

import (
	"errors"
	"fmt"

	"farm/internal/sys/headroom"
	"farm/namespace/internal/item"
	"farm/namespace/value"
)

// assignment is the new state of a variable.
type assignment struct {
	typ      string
	data     []byte
	declared Items // the imports and types that it adds or changes
}

// first returns the value for a variable that does not exist.
func (x Given) first(items Items, name string) (a assignment, err error) {
	switch {
	case len(x.Example) > 0:
		var v item.Var
		if v.Data, v.Type, err = value.InferJSON(x.Example); err != nil {
			return a, err
		}
		return x.convert(items, v)
	case !x.Unit:
		a.data, a.typ, err = value.InferJSON(x.Value)
		return a, err
	case x.Mode == value.Exact:
		return x.withOwnType(items, name)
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

// next returns the value for an existing variable. Its type changes only so that a struct can grow.
func (x Given) next(items Items, name string, v item.Var) (assignment, error) {
	if x.isExact() {
		return assignment{typ: v.Type, data: x.Value}, checkExact(v.Data, x.Value)
	}
	a, err := x.convert(items, v)
	mayGrow := isMismatch(err) || (x.Unit && x.Mode == value.Exact)
	if !mayGrow || headroom.IsRefusal(err) {
		return a, err
	}
	own, ownErr := x.withOwnType(items, name)
	switch {
	case headroom.IsRefusal(ownErr):
		return a, ownErr
	case ownErr == nil && own.typ == v.Type:
		return own, nil
	case err == nil:
		return a, nil
	case errors.Is(ownErr, errRedeclare):
		return a, fmt.Errorf("%w; %w", err, ownErr)
	}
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
	_, ok := errors.AsType[*value.MismatchError](err)
	return ok
}

// convert returns the value with the type of a variable.
func (x Given) convert(items Items, v item.Var) (a assignment, err error) {
	opt := value.ReadOptions{Strict: x.Strict}
	if x.Mode != value.Exact {
		opt.Methods = declaredMethods(items)
	}
	a.typ = v.Type
	if x.Unit {
		a.data, err = x.Mode.Convert(v.Data, x.Value, opt)
	} else {
		a.data, err = opt.FromJSON(v.Data, 0, x.Value)
	}
	return a, err
}

// withOwnType returns a Go value with the type that it has in its program.
func (x Given) withOwnType(items Items, name string) (a assignment, err error) {
	s, err := newTypeScope(items, func(other string) bool {
		return other == name || (x.HasVariable != nil && x.HasVariable(other))
	})
	if err != nil {
		return a, err
	}
	if a.data, a.typ, err = x.Mode.Declare(x.Value, s); err != nil {
		return a, err
	}
	a.declared, err = s.changes()
	return a, err
}
