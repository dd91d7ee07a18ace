package gotypes

import (
	"encoding"
	"encoding/base64"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"farm/internal/value/codec"
)

// A type whose fields cannot be copied can store itself. A namespace declares it as a string, so
// every release, cell and JSON document keeps its values. The string is empty for the zero value.
// Otherwise it has the name of a format, a colon, and the bytes in base64. The plan of such a type
// has the kind codec.String and an opaque encoding.

// remedyWrap is the advice for a type that neither farm nor the type itself can store.
const remedyWrap = "store plain data, or wrap it in a struct that has the methods MarshalBinary and UnmarshalBinary, " +
	"in a field with the tag `farm:\"binary\"`"

// selfFormat converts between a pointer to a value and its bytes.
type selfFormat struct {
	prefix    string
	marshal   func(pointer reflect.Value) ([]byte, error)
	unmarshal func(pointer reflect.Value, b []byte) error
}

var binaryFormat = selfFormat{
	prefix: "binary:",
	marshal: func(pointer reflect.Value) ([]byte, error) {
		return pointer.Interface().(encoding.BinaryMarshaler).MarshalBinary()
	},
	unmarshal: func(pointer reflect.Value, b []byte) error {
		return pointer.Interface().(encoding.BinaryUnmarshaler).UnmarshalBinary(b)
	},
}

// selfEncoding returns the encoding with which a type stores itself, or nil if its fields are
// stored. fieldsFail reports whether the fields cannot be stored. It is called only for a type that
// could store itself.
func selfEncoding(rt reflect.Type, fieldsFail func() bool) *codec.Encoding {
	switch {
	case codec.IsMessage(rt) && fieldsFail():
		return protobufFormat.encoding(rt)
	case hasOwnBinaryMethods(rt) && (asksForBinary(rt) || fieldsFail()):
		return binaryFormat.encoding(rt)
	}
	return nil
}

// hasOwnBinaryMethods reports whether a type has MarshalBinary and UnmarshalBinary. Methods that
// could come from an embedded field do not count, because they would lose the other fields.
func hasOwnBinaryMethods(rt reflect.Type) bool {
	implements := func(t, iface reflect.Type) bool {
		return t.Implements(iface) || reflect.PointerTo(t).Implements(iface)
	}
	marshaler, unmarshaler := reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.BinaryUnmarshaler]()
	if rt.Name() == "" || rt.Kind() == reflect.Interface {
		return false
	}
	if !implements(rt, marshaler) || !implements(rt, unmarshaler) {
		return false
	}
	lendsMethod := func(f reflect.StructField) bool {
		return f.Anonymous && (implements(f.Type, marshaler) || implements(f.Type, unmarshaler))
	}
	return rt.Kind() != reflect.Struct || !slices.ContainsFunc(codec.StoredFields(rt), lendsMethod)
}

// asksForBinary reports whether a struct has a field with the tag `farm:"binary"`, which asks farm
// to store the struct with its MarshalBinary.
func asksForBinary(rt reflect.Type) bool {
	isTagged := func(f reflect.StructField) bool { return f.Tag.Get("farm") == "binary" }
	return rt.Kind() == reflect.Struct && slices.ContainsFunc(codec.StoredFields(rt), isTagged)
}

func (f selfFormat) encoding(rt reflect.Type) *codec.Encoding {
	return &codec.Encoding{
		Encode: func(p unsafe.Pointer) ([]byte, error) { return f.encode(reflect.NewAt(rt, p)) },
		Decode: func(p unsafe.Pointer, text []byte) error { return f.decode(reflect.NewAt(rt, p), text) },
	}
}

// encode returns the stored string for a value. It also decodes that string, because a namespace
// with bytes that no process can load would be lost.
func (f selfFormat) encode(pointer reflect.Value) (text []byte, err error) {
	defer recoverMethod(&err)
	if pointer.Elem().IsZero() {
		return nil, nil
	}
	b, err := f.marshal(pointer)
	if err != nil {
		return nil, err
	}
	text = base64.StdEncoding.AppendEncode([]byte(f.prefix), b)
	rt := pointer.Type().Elem()
	loaded := reflect.New(rt)
	if err := f.decode(loaded, text); err != nil {
		return nil, fmt.Errorf("it does not read its own bytes: %w", err)
	}
	if codec.IsMessage(rt) || asksForBinary(rt) { // the format is meant for storage
		return text, nil
	}
	if name := lostField(pointer.Elem(), loaded.Elem()); name != "" { // the method may have been written for another purpose
		return nil, fmt.Errorf("farm cannot copy all its fields, and its MarshalBinary loses the field %s: "+
			"add that field to the method, or give it the tag `farm:\"-\"` if its value may go", name)
	}
	return text, nil
}

func (f selfFormat) decode(pointer reflect.Value, text []byte) (err error) {
	defer recoverMethod(&err)
	pointer.Elem().SetZero()
	if len(text) == 0 {
		return nil
	}
	b, err := f.bytesOf(string(text))
	if err != nil {
		return err
	}
	return f.unmarshal(pointer, b)
}

// bytesOf returns the bytes in a stored string.
func (f selfFormat) bytesOf(text string) ([]byte, error) {
	digits, hasPrefix := strings.CutPrefix(text, f.prefix)
	if !hasPrefix && text != "" {
		return nil, fmt.Errorf("the text does not begin with %q", f.prefix)
	}
	return base64.StdEncoding.DecodeString(digits)
}

// recoverMethod turns the panic of a user's method into an error. Call it with defer.
func recoverMethod(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("panic: %v", r)
	}
}

// protobufFormat stores a protobuf message in the wire format.
var protobufFormat = selfFormat{
	prefix: "protobuf:",
	marshal: func(pointer reflect.Value) ([]byte, error) {
		const deterministic = uint8(1) // protoiface.MarshalDeterministic
		out, err := codec.CallMessage(pointer, "Marshal", map[string]any{"Flags": deterministic})
		return out.FieldByName("Buf").Bytes(), err
	},
	unmarshal: codec.MergeIntoMessage,
}

// selfStoredPlan returns the plan with which the mode Exact sends a type that stores itself, or nil
// for any other type.
func (s *sentPlanner) selfStoredPlan(from *codec.Plan) *codec.Plan {
	if !s.exact || codec.IsLibrary(from.Pkg) {
		return nil
	}
	selfEnc := selfEncoding(from.Type, func() bool { return s.isUndeclarable(from, map[*codec.Plan]bool{}) })
	if selfEnc == nil {
		return nil
	}
	// bypassedPrefix makes the namespace mark the type with InGoForm.
	pl := &codec.Plan{Kind: codec.String, ID: from.ID, Pkg: bypassedPrefix + from.Pkg, Name: from.Name, Type: from.Type, Encoding: selfEnc}
	// Unless a tag or protobuf demands the type's own format, byFields can choose its fields.
	if s.byFields != nil && storesItselfUnasked(pl) && s.byFields(from) {
		return nil
	}
	pl.Finish()
	return pl
}

// isUndeclarable reports whether Declare would refuse the sent fields of a type.
func (s *sentPlanner) isUndeclarable(pl *codec.Plan, seen map[*codec.Plan]bool) bool {
	if pl == nil || seen[pl] || codec.IsZone(pl) {
		return false
	}
	seen[pl] = true
	switch {
	case pl.Kind == codec.Refused:
		return true
	case codec.IsLibrary(pl.Pkg), pl.ID == "any", pl.ID == "error":
		return false
	case isUndeclarableKind(pl.Kind):
		return true
	}
	fails := func(f codec.Field) bool { return !s.leavesOut(f) && s.isUndeclarable(f.Plan, seen) }
	return slices.ContainsFunc(pl.Fields, fails) || s.isUndeclarable(pl.Key, seen) || s.isUndeclarable(pl.Elem, seen)
}
