package namespace

import (
	"cmp"
	"errors"
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/base/memory/headroom"
	"farm/internal/base/text/unicode15"
	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
)

// This file sets a variable without an engine. Given.Set checks the name, obtains an assignment,
// which is the variable's new type and bytes, and turns it into a delta. The assignment comes from
// govalue.go, or from prepared.go if the client has converted the value itself.

// SetJSON returns the delta that sets a variable to a JSON value.
//
// An existing variable keeps its type, and JSON keys can fill its unexported fields. SetJSON
// refuses to clear data about which the JSON says nothing. The type of a new variable follows from
// the value: int for integers, float64 for other numbers, string, bool, a slice or a map from
// string of one of these if all elements agree, otherwise []any or map[string]any.
//
// items must include all declarations and the variable. If the variable holds functions, items must
// also include the VariableHead of every variable that holds functions, because SetJSON deletes
// function literals that nobody needs any more.
//
// It returns ErrBadName, ErrBadValue, ErrNeedsEngine, *LimitError or ErrCorrupt.
func SetJSON(items Items, name string, value []byte) (Delta, error) {
	return SetJSONStrict(items, name, value, false)
}

// SetJSONStrict is SetJSON that, if strict is set, refuses unknown fields and arrays of another
// length than the variable's type.
func SetJSONStrict(items Items, name string, value []byte, strict bool) (Delta, error) {
	return Given{Value: value, Strict: strict}.Set(items, name)
}

// Given is the new value that a client gives for a variable, with the options for setting it. The
// value is JSON, a unit with the client's Go types, or the stored form of a variable (see
// exact.go).
type Given struct {
	Value  []byte // JSON, or a unit
	Unit   bool   // Value is a unit with the client's types, from package gotypes
	Strict bool   // refuse unknown fields, and arrays of another length than the variable's type

	Mode    gotypes.Mode // rules for a unit
	Example []byte       // if it is not empty: JSON from which a new variable gets its type
	// HasVariable reports whether the namespace has a variable that is not among the items. It can
	// be nil.
	HasVariable func(name string) bool
	// Variables returns all variables of the namespace, of which large ones need only their
	// VariableHead. It is nil if the items have them all.
	Variables func() Items
	// Engine becomes the engine of the namespace, unless it is "". Set it only if the namespace is
	// empty.
	Engine string
	// Prepared, unless it is nil, is the item that the client has made from the value. Value then
	// has only the part that Given.Form needs.
	Prepared *Prepared
}

// JSON returns the value as JSON, or an error if that would lose a part of it.
func (g Given) JSON() ([]byte, error) {
	if !g.Unit {
		return g.Value, nil
	}
	if err := gotypes.CheckJSON(g.Value, 0); err != nil {
		return nil, err
	}
	return valuejson.Marshal(g.Value, 0, valuejson.MarshalOptions{})
}

// Set returns the delta that sets a variable to the value. It has the rules and errors of SetJSON.
// For a unit, the delta can also declare the types of the value.
func (g Given) Set(items Items, name string) (Delta, error) {
	if g.Engine == "" {
		return g.set(items, name)
	}
	if !KnownEngine(g.Engine) {
		return Delta{}, fmt.Errorf("%w: unknown engine %.100q", ErrBadValue, g.Engine)
	}
	// The namespace is empty (see Given.Engine), so the item with its engine replaces items.
	header := g.engineItems()
	d, err := g.set(header, name)
	if err != nil {
		return Delta{}, err
	}
	maps.Copy(d.Put, header)
	return d, nil
}

// engineItems returns the items of an empty namespace that gets g.Engine.
func (g Given) engineItems() Items { return Items{item.EngineKey: item.Engine(g.Engine)} }

// set is Set for a namespace that keeps its engine.
func (g Given) set(items Items, name string) (Delta, error) {
	if err := checkVariableName(items, name); err != nil {
		return Delta{}, err
	}
	variable, _, err := lookupVariable(items, name)
	var a assignment
	switch {
	case g.Prepared != nil:
		a, err = g.assignPrepared(items, name)
	case errors.Is(err, ErrNoVariable):
		a, err = g.assignNew(items, name)
	case err != nil:
		return Delta{}, err
	case sharesMemory(variable):
		const remedy = "first run a cell that sets them to nil or to a copy"
		others := cmp.Or(variable.Owner, strings.Join(variable.Shares, ", "))
		return Delta{}, fmt.Errorf("%w: %s shares memory with other variables (%s); %s", ErrNeedsEngine, name, others, remedy)
	default:
		a, err = g.assignExisting(items, name, variable)
		if err != nil {
			err = g.adviseFloats(err, items, name, variable.Type)
		}
		// A MethodError only means that a worker must read the JSON with a method of the type.
		// JSON that would lose data is refused before that.
		if _, needsMethod := errors.AsType[*codec.MethodError](err); err == nil || needsMethod {
			err = cmp.Or(g.checkReplacement(items, name, variable, a), err)
		}
	}
	if err == nil && g.needsUnitCheck(a) {
		err = checkUnit(a.data)
	}
	if err != nil {
		return Delta{}, wrapSetError(name, err)
	}
	return a.delta(items, name)
}

// needsUnitCheck reports whether Set must check the assignment's data for damage. A conversion
// copies the bytes of a client's unit without checking them. The caller of Set checks a prepared
// item.
func (g Given) needsUnitCheck(a assignment) bool {
	if g.Prepared != nil {
		return false
	}
	return g.Unit || (g.isStoredForm() && codec.HasOnlyData(a.data))
}

// delta returns the delta that stores the assignment in the variable with that name.
func (a assignment) delta(items Items, name string) (Delta, error) {
	limits := (Limits{}).WithDefaults()
	if len(a.data) > limits.Value {
		return Delta{}, &LimitError{What: "value of " + name, Limit: int64(limits.Value), Got: int64(len(a.data))}
	}
	var encoded []byte
	encode := func() { encoded = item.Var{Type: a.typ, Data: a.data}.Encode() }
	if err := headroom.Use(int64(len(a.data)), encode); err != nil { // fails without memory for the copy
		return Delta{}, err
	}
	key := item.VarPrefix + name
	if string(items[key]) == string(encoded) && len(a.declared) == 0 {
		return Delta{}, nil
	}
	d := Delta{Put: map[string][]byte{key: encoded}, Delete: a.removed}
	maps.Copy(d.Put, a.declared)
	// Only an old value with functions can leave function literals unused.
	if !item.HoldsFuncs(items[key]) {
		return d, nil
	}
	return deleteUnusedLiterals(items, d)
}

// adviseFloats adds a remedy to the refusal of fractions, if the variable has a type that whole
// numbers give to a new variable.
func (g Given) adviseFloats(refusal error, items Items, name, typ string) error {
	_, isMisfit := errors.AsType[*codec.JSONError](refusal)
	holdsInts := typ == "int" || typ == "[]int" || typ == "map[string]int"
	if !isMisfit || !holdsInts {
		return refusal
	}
	wider := strings.TrimSuffix(typ, "int") + "float64"
	if fresh, err := g.assignNew(items, name); err == nil && fresh.typ == wider {
		return fmt.Errorf(`%w; a variable keeps its type, so first run the cell "var %s %s", or change the type in the program that declares it`, refusal, name, wider)
	}
	return refusal
}

// declaredMethods returns a function that reports whether a type of the namespace has a method. The
// function also accepts the mark gotypes.InGoForm in place of a method. On yaegi it reports only
// that mark, because encoding/json does not find the methods of interpreted types.
func declaredMethods(items Items) func(name, method string) bool {
	engine, _ := EngineOf(items) // an unknown engine has no methods either
	return func(name, method string) bool {
		if method == gotypes.InGoForm {
			return items[item.DeclPrefix+name+method] != nil
		}
		return engine == EngineVM && items[item.DeclPrefix+name+"."+method] != nil
	}
}

// wrapSetError returns the error of this package for an error of package codec.
func wrapSetError(name string, err error) error {
	if headroom.IsRefusal(err) || errors.Is(err, ErrOtherForm) {
		return err
	}
	if _, ok := errors.AsType[*codec.MethodError](err); ok {
		return fmt.Errorf("%w: %s: %w", ErrReadsItself, name, err)
	}
	if _, ok := errors.AsType[*codec.UnserializableError](err); ok {
		return fmt.Errorf("%w: %s: %w", ErrNeedsEngine, name, err)
	}
	if _, ok := errors.AsType[*codec.CorruptError](err); ok {
		return fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrBadValue, name, err)
}

// checkVariableName returns an error unless name is a variable or can become one.
func checkVariableName(items Items, name string) error {
	switch {
	// A cell can have declared a variable with a predeclared name, such as "max". The compiler has
	// then checked that no code needs the built-in function.
	case items[item.VarPrefix+name] != nil && types.Universe.Lookup(name) != nil:
		return nil
	case !unicode15.IsIdentifier(name) || name == "_":
		return fmt.Errorf("%w: %q is not an identifier", ErrBadName, name)
	case strings.HasPrefix(name, cell.Reserved):
		return fmt.Errorf("%w: %s: names that begin with %s are reserved", ErrBadName, name, cell.Reserved)
	case types.Universe.Lookup(name) != nil || name == "main" || name == "init":
		return fmt.Errorf("%w: %s is predeclared", ErrBadName, name)
	}
	for key := range items {
		prefix, itemName, err := item.Split(key)
		if err != nil {
			return err
		}
		switch {
		case prefix == item.ImportPrefix && itemName == name:
			return fmt.Errorf("%w: %s is an import", ErrBadName, name)
		case prefix == item.DeclPrefix && slices.Contains(strings.Split(itemName, ","), name):
			return fmt.Errorf("%w: %s is a declaration", ErrBadName, name)
		}
	}
	return nil
}
