package value

import (
	"cmp"
	"encoding"
	"encoding/base64"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

// A type whose fields cannot be copied can store itself. A namespace declares it as a string, so every release, cell and
// JSON document keeps its values. The string is empty for the zero value. Otherwise it has the name of a format, a colon,
// and the bytes in base64. The plan of such a type has the kind kString and an opaque encoding.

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

// selfEncoding returns the encoding with which a type stores itself, or nil if its fields are stored. It calls
// fieldsFail only for a type that has the choice.
func selfEncoding(rt reflect.Type, fieldsFail func() bool) *opaque {
	switch {
	case isMessage(rt) && fieldsFail():
		return protobufFormat.encoding(rt)
	case hasOwnBinaryMethods(rt) && (asksForBinary(rt) || fieldsFail()):
		return binaryFormat.encoding(rt)
	}
	return nil
}

// hasOwnBinaryMethods reports whether a type has MarshalBinary and UnmarshalBinary. Methods that could come from an
// embedded field do not count, because they would lose the other fields.
func hasOwnBinaryMethods(rt reflect.Type) bool {
	has := func(t, methods reflect.Type) bool {
		return t.Implements(methods) || reflect.PointerTo(t).Implements(methods)
	}
	marshaler, unmarshaler := reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.BinaryUnmarshaler]()
	if rt.Name() == "" || rt.Kind() == reflect.Interface {
		return false
	}
	if !has(rt, marshaler) || !has(rt, unmarshaler) {
		return false
	}
	lendsMethod := func(f reflect.StructField) bool {
		return f.Anonymous && (has(f.Type, marshaler) || has(f.Type, unmarshaler))
	}
	return rt.Kind() != reflect.Struct || !slices.ContainsFunc(storedFields(rt), lendsMethod)
}

// asksForBinary reports whether a struct leaves a field to its methods.
func asksForBinary(rt reflect.Type) bool {
	isTagged := func(f reflect.StructField) bool { return f.Tag.Get("farm") == "binary" }
	return rt.Kind() == reflect.Struct && slices.ContainsFunc(storedFields(rt), isTagged)
}

func (f selfFormat) encoding(rt reflect.Type) *opaque {
	return &opaque{
		encode: func(p unsafe.Pointer) ([]byte, error) { return f.encode(reflect.NewAt(rt, p)) },
		decode: func(p unsafe.Pointer, text []byte) error { return f.decode(reflect.NewAt(rt, p), text) },
	}
}

// encode also decodes its result, because a namespace with bytes that no process can load would be lost.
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
	if err := f.decode(reflect.New(pointer.Type().Elem()), text); err != nil {
		return nil, fmt.Errorf("it does not read its own bytes: %w", err)
	}
	return text, nil
}

func (f selfFormat) decode(pointer reflect.Value, text []byte) (err error) {
	defer recoverMethod(&err)
	pointer.Elem().SetZero()
	if len(text) == 0 {
		return nil
	}
	digits, hasPrefix := strings.CutPrefix(string(text), f.prefix)
	if !hasPrefix {
		return fmt.Errorf("the text does not begin with %q", f.prefix)
	}
	b, err := base64.StdEncoding.DecodeString(digits)
	if err != nil {
		return err
	}
	return f.unmarshal(pointer, b)
}

// recoverMethod turns the panic of a user's method into an error. Call it with defer.
func recoverMethod(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("panic: %v", r)
	}
}

// isMessageState reports whether a field has the caches of a protobuf message, which its library fills when it needs them.
func isMessageState(f reflect.StructField) bool {
	return f.Type.Name() == "MessageState" && f.Type.PkgPath() == "google.golang.org/protobuf/internal/impl"
}

func isMessage(rt reflect.Type) bool {
	return rt.Kind() == reflect.Struct && rt.NumField() > 0 && isMessageState(rt.Field(0))
}

// protobufFormat is the wire format. Programs contain this package, so it cannot import the library of their messages.
var protobufFormat = selfFormat{
	prefix: "protobuf:",
	marshal: func(pointer reflect.Value) ([]byte, error) {
		const deterministic = uint8(1) // protoiface.MarshalDeterministic
		out, err := callMessage(pointer, "Marshal", map[string]any{"Flags": deterministic})
		return out.FieldByName("Buf").Bytes(), err
	},
	unmarshal: func(pointer reflect.Value, b []byte) (err error) {
		const depth = 10000 // as in proto.Unmarshal
		defer func() {
			if recover() != nil { // the library has asked its missing resolver
				err = errors.New("farm cannot read the extensions of a message: store the result of proto.Marshal")
			}
		}()
		_, err = callMessage(pointer, "Unmarshal", map[string]any{"Buf": b, "Depth": depth})
		return err
	},
}

// callMessage calls a function of a message's protoiface.Methods with the given fields in its input.
func callMessage(pointer reflect.Value, function string, fields map[string]any) (reflect.Value, error) {
	message := pointer.MethodByName("ProtoReflect").Call(nil)[0]
	call := message.MethodByName("ProtoMethods").Call(nil)[0].Elem().FieldByName(function)
	input := reflect.New(call.Type().In(0)).Elem()
	input.FieldByName("Message").Set(message)
	for name, v := range fields {
		input.FieldByName(name).Set(reflect.ValueOf(v))
	}
	results := call.Call([]reflect.Value{input})
	err, _ := results[1].Interface().(error)
	return results[0], err
}

// selfStoredPlan returns the plan with which the mode Exact sends a type that stores itself, or nil for any other type.
func (s *sentPlanner) selfStoredPlan(from *plan) *plan {
	if !s.exact || isLibrary(from.pkg) {
		return nil
	}
	o := selfEncoding(from.rt, func() bool { return s.isUndeclarable(from, map[*plan]bool{}) })
	if o == nil {
		return nil
	}
	pl := &plan{kind: kString, id: from.id, pkg: bypassedPrefix + from.pkg, name: from.name, rt: from.rt, opaque: o}
	pl.finish()
	return pl
}

// isUndeclarable reports whether Declare would refuse the sent fields of a type.
func (s *sentPlanner) isUndeclarable(pl *plan, seen map[*plan]bool) bool {
	if pl == nil || seen[pl] || isZone(pl) {
		return false
	}
	seen[pl] = true
	switch {
	case pl.kind == kRefused:
		return true
	case isLibrary(pl.pkg), pl.id == "any", pl.id == "error":
		return false
	case pl.kind >= kInterface, pl.kind == kUnsafePointer:
		return true
	}
	fails := func(f field) bool { return !s.leavesOut(f) && s.isUndeclarable(f.plan, seen) }
	return slices.ContainsFunc(pl.fields, fails) || s.isUndeclarable(pl.key, seen) || s.isUndeclarable(pl.elem, seen)
}

// decodeSelfStored is Mode.decode for a variable whose type can contain types that store themselves. Their values can
// also arrive as fields, from a cell or an older client.
func (m Mode) decodeSelfStored(c Codec, p part, to Root, warn func(string)) error {
	var err error
	mismatch := caught(func() { err = m.decode(c, p, to, warn) })
	if mismatch == nil || m != Exact || to.Type != nil {
		return cmp.Or(mismatch, err)
	}
	sent := m.sentPlan(planOfReflect(to.Value.Type()))
	if !slices.ContainsFunc(sent.singleTable().plans, storesItself) {
		return mismatch
	}
	to.Type = compiledType{sent}
	return m.decode(c, p, to, warn)
}
