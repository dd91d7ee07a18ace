package namespace

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// GetJSON returns the value of a variable as JSON, and its type. It does not call methods that
// the namespace declares. It returns ErrNoVariable, ErrCorrupt, *LimitError, or *codec.CycleError
// for a value that contains itself.
func GetJSON(items Items, name string) (value json.RawMessage, typ string, err error) {
	return GetJSONWithin(items, name, 0)
}

// GetJSONWithin is GetJSON for JSON of a limited size. If maxBytes is 0, the default limit applies.
func GetJSONWithin(items Items, name string, maxBytes int) (value json.RawMessage, typ string, err error) {
	location, err := LocateValue(items, name)
	if err != nil {
		return nil, "", err
	}
	value, err = valuejson.Marshal(location.Data, location.Root, valuejson.MarshalOptions{MaxBytes: maxBytes})
	if tooLarge, ok := errors.AsType[*codec.LimitError](err); ok {
		return nil, "", &LimitError{What: "JSON of " + name, Limit: int64(tooLarge.Limit), Got: int64(tooLarge.Got)}
	}
	if _, ok := errors.AsType[*codec.CorruptError](err); ok {
		err = fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	return value, location.Type, err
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
	location := ValueLocation{Type: v.Type, Item: item.VarPrefix + name, Data: v.Data, Root: root}
	if v.Owner != "" {
		owner, _, err := lookupVariable(items, v.Owner)
		if err != nil {
			return ValueLocation{}, fmt.Errorf("%w: owner of %s", ErrCorrupt, name)
		}
		location.Item, location.Data = item.VarPrefix+v.Owner, owner.Data
	}
	location.Skip = len(items[location.Item]) - len(location.Data)
	return location, nil
}

// JSONMethod reports whether an item declares a method that encoding/json calls to write a value.
// It also returns the name of the declaration, for example "T.MarshalJSON".
func JSONMethod(key string) (name string, ok bool) {
	name, ok = strings.CutPrefix(key, item.DeclPrefix)
	_, method, isMethod := strings.Cut(name, ".")
	return name, ok && isMethod && (method == "MarshalJSON" || method == "MarshalText" || method == "IsZero")
}

// lookupVariable returns a variable and its root index in the unit that contains its value.
func lookupVariable(items Items, name string) (_ item.Var, root int, _ error) {
	b, ok := items[item.VarPrefix+name]
	if !ok {
		return item.Var{}, 0, fmt.Errorf("%w: %s", ErrNoVariable, name)
	}
	v, err := item.ParseVar(item.VarPrefix+name, b)
	if err != nil || v.Owner == "" {
		return v, 0, err
	}
	owner, err := item.ParseVar(item.VarPrefix+v.Owner, items[item.VarPrefix+v.Owner])
	if err != nil {
		return v, 0, err
	}
	i := slices.Index(owner.Shares, name)
	if i < 0 {
		return v, 0, fmt.Errorf("%w: %s is not in the unit of %s", ErrCorrupt, name, v.Owner)
	}
	return v, i + 1, nil // root 0 is the owner
}
