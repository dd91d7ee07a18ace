package namespace

import (
	"cmp"
	"encoding/json"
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

// GetJSON returns the value of a variable as JSON, and its type. It does not call methods that
// the namespace declares. It returns ErrNoVariable, ErrCorrupt, *LimitError, or *codec.CycleError
// for a value that contains itself.
func GetJSON(items Items, name string) (j json.RawMessage, typ string, err error) {
	return GetJSONWithin(items, name, 0)
}

// GetJSONWithin is GetJSON for at most max bytes of JSON. If max is 0, the default limit applies.
func GetJSONWithin(items Items, name string, max int) (j json.RawMessage, typ string, err error) {
	u, err := LocateValue(items, name)
	if err != nil {
		return nil, "", err
	}
	j, err = valuejson.Marshal(u.Data, u.Root, valuejson.MarshalOptions{MaxBytes: max})
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		return nil, "", &LimitError{What: "JSON of " + name, Limit: int64(e.Limit), Got: int64(e.Got)}
	}
	if _, ok := errors.AsType[*codec.CorruptError](err); ok {
		err = fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	return j, u.Type, err
}

// ValueLocation locates the encoded value of a variable.
type ValueLocation struct {
	Type string // type of the variable
	// Key of the item that contains the value: the variable's own item, or the item of the
	// variable that owns the shared memory.
	Item string
	Skip int    // number of bytes in the item before Data
	Data []byte // encoded unit with this and perhaps other variables, see package codec
	Root int    // index of this variable in the unit
}

// LocateValue finds the encoded value of a variable. items needs only the item of the variable and
// the item of the variable that owns its memory. Both may be shortened by VariableHead. It returns
// ErrNoVariable and ErrCorrupt.
func LocateValue(items Items, name string) (ValueLocation, error) {
	v, root, err := lookupVariable(items, name)
	if err != nil {
		return ValueLocation{}, err
	}
	u := ValueLocation{Type: v.Type, Item: item.VarPrefix + name, Data: v.Data, Root: root}
	if v.Owner != "" {
		owner, _, err := lookupVariable(items, v.Owner)
		if err != nil {
			return ValueLocation{}, fmt.Errorf("%w: owner of %s", ErrCorrupt, name)
		}
		u.Item, u.Data = item.VarPrefix+v.Owner, owner.Data
	}
	u.Skip = len(items[u.Item]) - len(u.Data)
	return u, nil
}

// JSONMethod reports whether an item declares a method that encoding/json calls to write a value.
// It also returns the name of the declaration, for example "T.MarshalJSON".
func JSONMethod(key string) (name string, ok bool) {
	name, ok = strings.CutPrefix(key, item.DeclPrefix)
	_, method, isMethod := strings.Cut(name, ".")
	return name, ok && isMethod && (method == "MarshalJSON" || method == "MarshalText" || method == "IsZero")
}

// lookupVariable returns a variable and its root index in the unit that contains its value.
func lookupVariable(items Items, name string) (item.Var, int, error) {
	b, ok := items[item.VarPrefix+name]
	if !ok {
		return item.Var{}, 0, fmt.Errorf("%w: %s", ErrNoVariable, name)
	}
	v, err := item.ParseVar(item.VarPrefix+name, b)
	if err != nil || v.Owner == "" {
		return v, 0, err
	}
	o, err := item.ParseVar(item.VarPrefix+v.Owner, items[item.VarPrefix+v.Owner])
	if err != nil {
		return v, 0, err
	}
	i := slices.Index(o.Shares, name)
	if i < 0 {
		return v, 0, fmt.Errorf("%w: %s is not in the unit of %s", ErrCorrupt, name, v.Owner)
	}
	return v, i + 1, nil // root 0 is the owner
}

// SetJSON returns the delta that sets a variable to a JSON value.
//
// An existing variable keeps its type, and keys can fill its unexported fields. SetJSON refuses to
// clear data about which the JSON says nothing. The type of a new variable follows from the value:
// int for integers, float64 for other numbers, string, bool, a slice or a map from string of one of
// these if all elements agree, otherwise []any or map[string]any.
//
// items must include all declarations and the variable. If the variable holds functions, items must
// also include the VariableHead of every variable that holds functions, because SetJSON deletes
// function literals that nobody needs any more.
//
// It returns ErrBadName, ErrBadValue, ErrNeedsEngine, *LimitError or ErrCorrupt.
func SetJSON(items Items, name string, j []byte) (Delta, error) {
	return SetJSONStrict(items, name, j, false)
}

// SetJSONStrict is SetJSON that, if strict is set, refuses unknown fields and arrays of another
// length than the variable's type.
func SetJSONStrict(items Items, name string, j []byte, strict bool) (Delta, error) {
	return Given{Value: j, Strict: strict}.Set(items, name)
}

// Given is the new value for a variable. If Value is an encoded variable of the same type and Unit
// is false, the variable gets exactly that value.
type Given struct {
	Value  []byte // JSON, or an encoded Go value
	Unit   bool   // Value is a unit that gotypes.FromGo returned
	Strict bool   // refuse unknown fields, and arrays of another length than the variable's type

	Mode    gotypes.Mode // rules for a unit
	Example []byte       // if it is not empty: JSON from which a new variable gets its type
	// HasVariable reports whether the namespace has a variable that is not among the items. It can
	// be nil.
	HasVariable func(name string) bool
	// Variables returns all variables of the namespace, of which large ones need only their
	// VariableHead. It is nil if the items have them all.
	Variables func() Items
	// Warn gets a notice about the fields of a unit that an existing variable lacks. If it is nil,
	// such fields are an error. Only clients of release 0.11 ask for the notice.
	Warn func(notice string)
	// Engine becomes the engine of the namespace, unless it is "". Set it only if the namespace is
	// empty.
	Engine string
	// Prepared, unless it is nil, is the item that the client has made from the value. Value then
	// has only the part that Given.Form needs.
	Prepared *Prepared
}

// JSON returns the value as JSON, or an error if that would lose a part of it.
func (x Given) JSON() ([]byte, error) {
	if !x.Unit {
		return x.Value, nil
	}
	if err := gotypes.CheckJSON(x.Value, 0); err != nil {
		return nil, err
	}
	return valuejson.Marshal(x.Value, 0, valuejson.MarshalOptions{})
}

// Set returns the delta that sets a variable to the value. It has the rules and errors of SetJSON.
// For a unit, the delta can also declare the types of the value.
func (x Given) Set(items Items, name string) (Delta, error) {
	if x.Engine == "" {
		return x.set(items, name)
	}
	if !KnownEngine(x.Engine) {
		return Delta{}, fmt.Errorf("%w: unknown engine %.100q", ErrBadValue, x.Engine)
	}
	header := x.engineItems()
	d, err := x.set(header, name)
	if err != nil {
		return Delta{}, err
	}
	maps.Copy(d.Put, header)
	return d, nil
}

// engineItems returns the items of an empty namespace that gets x.Engine.
func (x Given) engineItems() Items { return Items{item.EngineKey: item.Engine(x.Engine)} }

// set is Set for a namespace that keeps its engine.
func (x Given) set(items Items, name string) (Delta, error) {
	if err := checkVariableName(items, name); err != nil {
		return Delta{}, err
	}
	v, _, err := lookupVariable(items, name)
	var a assignment
	switch {
	case x.Prepared != nil:
		a, err = x.prepared(items, name)
	case errors.Is(err, ErrNoVariable):
		a, err = x.first(items, name)
	case err != nil:
		return Delta{}, err
	case v.Owner != "" || len(v.Shares) > 0:
		const remedy = "first run a cell that sets them to nil or to a copy"
		others := cmp.Or(v.Owner, strings.Join(v.Shares, ", "))
		return Delta{}, fmt.Errorf("%w: %s shares memory with other variables (%s); %s", ErrNeedsEngine, name, others, remedy)
	default:
		a, err = x.next(items, name, v)
		if err != nil {
			err = x.adviseFloats(err, items, name, v.Type)
		}
		// If a method must read the JSON, a worker does that later. The check comes first even
		// then.
		if _, readsItself := errors.AsType[*codec.MethodError](err); err == nil || readsItself {
			err = cmp.Or(x.checkReplacement(items, name, v, a), err)
		}
	}
	if err == nil && x.Prepared == nil && (x.Unit || (x.isExact() && codec.HasOnlyData(a.data))) { // a conversion copies bytes without checking them
		err = checkUnit(a.data)
	}
	if err != nil {
		return Delta{}, wrapSetError(name, err)
	}
	lim := (Limits{}).WithDefaults()
	if len(a.data) > lim.Value {
		return Delta{}, &LimitError{What: "value of " + name, Limit: int64(lim.Value), Got: int64(len(a.data))}
	}
	var b []byte
	if err := headroom.Use(int64(len(a.data)), func() { b = item.Var{Type: a.typ, Data: a.data}.Encode() }); err != nil {
		return Delta{}, err
	}
	key := item.VarPrefix + name
	if string(items[key]) == string(b) && len(a.declared) == 0 {
		return Delta{}, nil
	}
	d := Delta{Put: map[string][]byte{key: b}, Delete: a.removed}
	maps.Copy(d.Put, a.declared)
	// Only an old value with functions can leave function literals unused.
	if !item.HoldsFuncs(items[key]) {
		return d, nil
	}
	return deleteUnusedLiterals(items, d)
}

// adviseFloats adds a remedy to the refusal of fractions, if the variable has a type that whole
// numbers give to a new variable.
func (x Given) adviseFloats(refusal error, items Items, name, typ string) error {
	_, isMisfit := errors.AsType[*codec.JSONError](refusal)
	holdsInts := typ == "int" || typ == "[]int" || typ == "map[string]int"
	if !isMisfit || !holdsInts {
		return refusal
	}
	wider := strings.TrimSuffix(typ, "int") + "float64"
	if fresh, err := x.first(items, name); err == nil && fresh.typ == wider {
		return fmt.Errorf(`%w; a variable keeps its type, so first run the cell "var %s %s", or change the type in the program that declares it`, refusal, name, wider)
	}
	return refusal
}

// deleteUnusedLiterals extends a delta: it also deletes the function literals that no variable
// holds after the delta.
func deleteUnusedLiterals(items Items, d Delta) (Delta, error) {
	unused, err := UnusedLiterals(items, d)
	if err != nil {
		return Delta{}, err
	}
	d.Delete = append(d.Delete, unused...)
	slices.Sort(d.Delete)
	return d, nil
}

// declaredMethods returns a function that reports whether a type of the namespace has a method. On
// yaegi it reports only the mark gotypes.InGoForm, because encoding/json does not find the methods of
// interpreted types.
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
	// A cell can have declared a variable with a predeclared name, such as "max".
	case items[item.VarPrefix+name] != nil && types.Universe.Lookup(name) != nil:
		return nil // a cell has checked that no code needs the built-in function
	case !unicode15.IsIdentifier(name) || name == "_":
		return fmt.Errorf("%w: %q is not an identifier", ErrBadName, name)
	case strings.HasPrefix(name, cell.Reserved):
		return fmt.Errorf("%w: %s: names that begin with %s are reserved", ErrBadName, name, cell.Reserved)
	case types.Universe.Lookup(name) != nil || name == "main" || name == "init":
		return fmt.Errorf("%w: %s is predeclared", ErrBadName, name)
	}
	for k := range items {
		prefix, n, err := item.Split(k)
		if err != nil {
			return err
		}
		switch {
		case prefix == item.ImportPrefix && n == name:
			return fmt.Errorf("%w: %s is an import", ErrBadName, name)
		case prefix == item.DeclPrefix && slices.Contains(strings.Split(n, ","), name):
			return fmt.Errorf("%w: %s is a declaration", ErrBadName, name)
		}
	}
	return nil
}
