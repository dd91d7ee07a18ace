package valuejson

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// This file converts values in memory whose types have JSON methods: methodWriter writes them, and
// methodReader reads them. Both walk the structure themselves, and use encoding/json only for the
// methods and for some leaves, because that package refuses NaN and similar values, and its output
// depends on the Go version.

var textMarshaler = reflect.TypeFor[encoding.TextMarshaler]()

// MarshalWithMethods returns the JSON of v in the notation of Marshal, and calls the JSON methods
// of its types. A JSON of more than maxBytes is a *codec.LimitError.
func MarshalWithMethods(v any, maxBytes int) (json.RawMessage, error) {
	return (&methodWriter{maxBytes: maxBytes}).marshal(v)
}

// marshal returns the JSON of v. The writer must be new.
func (w *methodWriter) marshal(v any) (json.RawMessage, error) {
	w.ancestors = map[referenceKey]int{}
	w.fields = map[reflect.Type][]Field[reflect.Type]{}
	err := w.value(reflect.ValueOf(&v).Elem(), "$")
	if err == nil {
		err = w.checkLimits()
	}
	if err != nil {
		return nil, err
	}
	return w.out, nil
}

// methodWriter writes the structure of a value, and passes values with methods to encoding/json.
type methodWriter struct {
	out       []byte
	maxBytes  int
	isResult  bool                 // follow the rules for results, which hide no loss
	path      []string             // steps from the root to the current value, such as ".name" and "[2]"
	ancestors map[referenceKey]int // number of steps in path that lead to each reference
	fields    map[reflect.Type][]Field[reflect.Type]
}

// referenceKey identifies a pointer, map or slice that is being written.
type referenceKey struct {
	typ  reflect.Type
	addr uintptr
	len  int
}

func (w *methodWriter) checkLimits() error {
	if len(w.out) > w.maxBytes {
		return &codec.LimitError{What: "MaxBytes", Limit: w.maxBytes, Got: len(w.out)}
	}
	if len(w.path) > codec.MaxJSONDepth {
		return &codec.CycleError{Path: "$"}
	}
	return nil
}

// encodeStandard writes v with encoding/json. After an error it has written nothing.
func (w *methodWriter) encodeStandard(v any) error {
	b := bytes.NewBuffer(w.out)
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return fmt.Errorf("the value cannot be written as JSON: %w", err)
	}
	w.out = b.Bytes()[:b.Len()-1] // without the line break
	return nil
}

// receiver returns the address of v if it has one, because a pointer has more methods.
func receiver(v reflect.Value) reflect.Value {
	if v.CanAddr() && v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
		return v.Addr()
	}
	return v
}

// value writes v. step is the path from its parent to v.
func (w *methodWriter) value(v reflect.Value, step string) error {
	if step != "" {
		w.path = append(w.path, step)
		defer func() { w.path = w.path[:len(w.path)-1] }()
	}
	if err := w.checkLimits(); err != nil {
		return err
	}
	if r := receiver(v); plainjson.WritesItself(r.Type()) && r.CanInterface() {
		return w.byMethod(r)
	}
	switch v.Kind() {
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		w.out = strconv.AppendInt(w.out, v.Int(), 10)
		return nil
	case reflect.String:
		if v.Type() != reflect.TypeFor[json.Number]() {
			return w.text(v.String())
		}
	case reflect.Float32, reflect.Float64:
		w.out = plainjson.AppendFloat(w.out, v.Float(), v.Type().Bits())
		return nil
	case reflect.Complex64, reflect.Complex128:
		return w.encodeStandard(strconv.FormatComplex(v.Complex(), 'g', -1, v.Type().Bits()))
	case reflect.Struct:
		return w.object(v)
	case reflect.Array:
		return w.list(v)
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		return w.reference(v)
	}
	return w.encodeStandard(v.Interface())
}

// reference writes a pointer, map, slice or interface.
func (w *methodWriter) reference(v reflect.Value) error {
	switch {
	case v.IsNil():
		return w.encodeStandard(nil)
	case v.Kind() == reflect.Interface:
		return w.value(v.Elem(), "")
	}
	ref := referenceOf(v)
	if steps, ok := w.ancestors[ref]; ok {
		return &codec.CycleError{Path: strings.Join(w.path, ""), To: strings.Join(w.path[:steps], "")}
	}
	w.ancestors[ref] = len(w.path)
	defer delete(w.ancestors, ref)
	switch {
	case v.Kind() == reflect.Pointer:
		return w.value(v.Elem(), "")
	case v.Kind() == reflect.Map:
		return w.entries(v)
	case v.Type().Elem().Kind() == reflect.Uint8: // base64
		return w.encodeStandard(v.Interface())
	}
	return w.list(v)
}

// end closes a list or object. It removes the comma that follows the last element.
func (w *methodWriter) end(bracket byte) {
	w.out = append(bytes.TrimSuffix(w.out, []byte(",")), bracket)
}

func (w *methodWriter) list(v reflect.Value) error {
	w.out = append(w.out, '[')
	for i := range v.Len() {
		if err := w.value(v.Index(i), "["+strconv.Itoa(i)+"]"); err != nil {
			return err
		}
		w.out = append(w.out, ',')
	}
	w.end(']')
	return nil
}

func (w *methodWriter) object(v reflect.Value) error {
	fields, known := w.fields[v.Type()]
	if !known {
		fields = Fields(v.Type(), reflectShape)
		w.fields[v.Type()] = fields
	}
	if w.isResult && len(fields) == 0 && v.CanInterface() {
		return w.fieldlessValue(v)
	}
	w.out = append(w.out, '{')
	for _, f := range fields {
		field, err := v.FieldByIndexErr(f.Path) // fails at a nil pointer to an embedded struct
		if err != nil || (f.OmitEmpty && isEmptyField(field)) || (f.OmitZero && isZeroField(field)) {
			continue
		}
		w.out = append(plainjson.AppendText(w.out, f.Name), ':')
		from := len(w.out)
		if err := w.value(field, "."+f.Name); err != nil {
			return err
		}
		if f.Quoted && !plainjson.WritesItself(receiver(field).Type()) {
			// The tag option "string" puts the value in quotes. null stays, and "NaN" has its
			// quotes already.
			if text := string(w.out[from:]); text != "null" && (text[0] != '"' || !reflect.Indirect(field).CanFloat()) {
				w.out = plainjson.AppendText(w.out[:from], text)
			}
		}
		w.out = append(w.out, ',')
	}
	w.end('}')
	return nil
}

// entries writes a map as an object, or as a list of [key, value] if its keys have no text.
func (w *methodWriter) entries(v reflect.Value) error {
	type entry struct {
		key   string
		value reflect.Value
	}
	keyType := v.Type().Key()
	// The kinds up to codec.String are the basic ones, whose values have a text.
	asPairs := codec.ReflectKinds[keyType.Kind()] > codec.String && !keyType.Implements(textMarshaler)
	var entries []entry
	for k, e := range v.Seq2() {
		key, err := w.key(k, asPairs)
		if err != nil {
			return err
		}
		entries = append(entries, entry{key, e})
	}
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	brackets, entryEnd := "{}", ","
	if asPairs {
		brackets, entryEnd = "[]", "],"
	}
	w.out = append(w.out, brackets[0])
	for _, e := range entries {
		if asPairs {
			w.out = append(w.out, "["+e.key+","...)
		} else {
			if err := w.text(e.key); err != nil {
				return err
			}
			w.out = append(w.out, ':')
		}
		if err := w.value(e.value, "["+strconv.Quote(e.key)+"]"); err != nil {
			return err
		}
		w.out = append(w.out, entryEnd...)
	}
	w.end(brackets[1])
	return nil
}

// key returns the text of a map key, or its JSON if asJSON is set.
func (w *methodWriter) key(key reflect.Value, asJSON bool) (string, error) {
	marshaler, hasText := key.Interface().(encoding.TextMarshaler)
	switch {
	case asJSON:
		return w.jsonOf(key)
	case key.Kind() == reflect.String:
		return key.String(), nil
	case hasText && key.Kind() == reflect.Pointer && key.IsNil():
		return "", nil
	case hasText:
		text, err := marshaler.MarshalText()
		return string(text), err
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10), nil
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10), nil
	}
	text, err := w.jsonOf(key)
	return strings.Trim(text, `"`), err
}

// jsonOf returns the JSON of v, and leaves the output as it was.
func (w *methodWriter) jsonOf(v reflect.Value) (string, error) {
	from := len(w.out)
	err := w.value(v, "")
	text := string(w.out[from:])
	w.out = w.out[:from]
	return text, err
}

// isEmptyField reports whether the tag option omitempty omits v.
func isEmptyField(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Array, reflect.Map, reflect.Slice:
		return v.Len() == 0
	case reflect.Struct, reflect.Complex64, reflect.Complex128:
		return false
	}
	return v.IsZero()
}

// isZeroField reports whether the tag option omitzero omits v.
func isZeroField(v reflect.Value) bool {
	isNil := (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface) && v.IsNil()
	if !v.CanInterface() || isNil { // no method can be called
		return v.IsZero()
	}
	addressable := reflect.New(v.Type()).Elem()
	addressable.Set(v)
	if r := receiver(addressable); r.Type().Implements(MethodTypes["IsZero"]) {
		return r.Interface().(interface{ IsZero() bool }).IsZero()
	}
	return v.IsZero()
}

// reflectShape returns the shape of a type for Fields.
func reflectShape(t reflect.Type) Shape[reflect.Type] {
	s := Shape[reflect.Type]{kind: codec.ReflectKinds[t.Kind()], named: t.Name() != ""}
	switch t.Kind() {
	case reflect.Pointer:
		s.elem = t.Elem()
	case reflect.Struct:
		// The paths of fields are indexes for package reflect, so a field that is not stored keeps
		// its place.
		blank := structField[reflect.Type]{Name: "_", Type: reflect.TypeFor[struct{}]()}
		s.fields = slices.Repeat([]structField[reflect.Type]{blank}, t.NumField())
		for _, f := range codec.StoredFields(t) {
			s.fields[f.Index[0]] = structField[reflect.Type]{Name: f.Name, Tag: string(f.Tag), Embedded: f.Anonymous, Type: f.Type}
		}
	}
	return s
}

// HasUnmarshaler reports whether t, or the type of a field or element in it, has a method that
// reads its JSON.
func HasUnmarshaler(t reflect.Type) bool { return findUnmarshaler(t, map[reflect.Type]bool{}) }

func findUnmarshaler(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	if ImplementsUnmarshaler(t) {
		return true
	}
	switch t.Kind() {
	case reflect.Map:
		return findUnmarshaler(t.Key(), seen) || findUnmarshaler(t.Elem(), seen)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return findUnmarshaler(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if findUnmarshaler(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

// DecodeWithMethods is like DecodeJSON, but calls the JSON methods of the types in v. v must be an
// addressable zero value. After an error it can be partly set.
func (opt ReadOptions) DecodeWithMethods(v reflect.Value, text []byte) (err error) {
	defer codec.RecoverError(&err)
	r := methodReader{opt: opt, json: Parse(text)}
	r.value(v, r.json.Root)
	return nil
}

// methodReader sets values from the nodes of a JSON text. Its methods panic with a *JSONError.
type methodReader struct {
	opt  ReadOptions
	json *Document
}

// check panics if err, the error of the node, is not nil.
func (r methodReader) check(node Node, err error) {
	if e, ok := errors.AsType[*codec.JSONError](err); ok {
		inner := *e
		inner.Path = r.json.path(node) + strings.TrimPrefix(e.Path, "$")
		panic(&inner)
	}
	if err != nil {
		jsonFail(r.json.path(node), "%v", err)
	}
}

func (r methodReader) value(v reflect.Value, node Node) {
	t, first := v.Type(), r.json.FirstByte(node)
	switch kind := t.Kind(); {
	case !v.CanSet():
		jsonFail(r.json.path(node), "the embedded type %s is not exported", t)
	case ImplementsUnmarshaler(t):
		r.check(node, json.Unmarshal(r.json.raw(node), v.Addr().Interface()))
	case r.json.IsNull(node):
		v.SetZero()
	case !HasUnmarshaler(t):
		r.check(node, r.opt.DecodeJSON(nil, v, r.json.raw(node)))
	case kind == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		r.value(v.Elem(), node)
	case kind == reflect.Struct && first == '{':
		r.object(v, node)
	case kind == reflect.Map && (first == '{' || first == '['):
		r.entries(v, node)
	case (kind == reflect.Slice || kind == reflect.Array) && first == '[':
		r.list(v, node)
	default:
		jsonFail(r.json.path(node), "%s does not fit %s", r.json.describe(node), t)
	}
}

func (r methodReader) list(v reflect.Value, node Node) {
	items := r.json.children(node)
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), len(items), len(items)))
	}
	if r.opt.Strict && v.Len() != len(items) {
		jsonFail(r.json.path(node), "%d elements do not fit an array of %d", len(items), v.Len())
	}
	for i := range min(v.Len(), len(items)) {
		r.value(v.Index(i), items[i])
	}
}

func (r methodReader) object(v reflect.Value, object Node) {
	fields := Fields(v.Type(), reflectShape)
	for member := range slices.Chunk(r.json.children(object), 2) {
		name, node := r.json.Text(member[0]), member[1]
		switch i := indexOfKey(fields, name); {
		case i < 0 && r.opt.Strict:
			jsonFail(r.json.path(object), "%s has no field %q", v.Type(), Shorten(name))
		case i < 0: // an unknown key is ignored
		case fields[i].Quoted && r.json.FirstByte(node) == '"':
			r.quoted(allocateField(v, fields[i].Path), node)
		default:
			r.value(allocateField(v, fields[i].Path), node)
		}
	}
}

// quoted sets v from the JSON inside a string node, or from the string if it contains no JSON.
func (r methodReader) quoted(v reflect.Value, node Node) {
	if inner := []byte(r.json.Text(node)); json.Valid(inner) {
		r.check(node, r.opt.DecodeWithMethods(v, inner))
		return
	}
	r.value(v, node)
}

// allocateField returns the field at path, and allocates the embedded structs on the way. It stops
// at an embedded pointer that it cannot set.
func allocateField(v reflect.Value, path []int) reflect.Value {
	for _, i := range path {
		if v.Kind() == reflect.Pointer && v.IsNil() {
			if !v.CanSet() {
				break
			}
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = reflect.Indirect(v).Field(i)
	}
	return v
}

// entries sets a map from an object or from a list of [key, value].
func (r methodReader) entries(v reflect.Value, node Node) {
	nodes := r.json.children(node) // keys and values in turn, once the pairs are flattened
	asPairs := r.json.FirstByte(node) == '['
	if asPairs {
		var flat []Node
		for _, pair := range nodes {
			if r.json.FirstByte(pair) != '[' || len(r.json.children(pair)) != 2 {
				jsonFail(r.json.path(pair), "an entry of a map must be [key, value]")
			}
			flat = append(flat, r.json.children(pair)...)
		}
		nodes = flat
	}
	v.Set(reflect.MakeMap(v.Type()))
	for entry := range slices.Chunk(nodes, 2) {
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		if asPairs || key.Kind() == reflect.String || ImplementsUnmarshaler(key.Type()) {
			r.value(key, entry[0])
		} else {
			r.quoted(key, entry[0])
		}
		if !key.Comparable() {
			jsonFail(r.json.path(node), "%s cannot be the key of a map", r.json.describe(entry[0]))
		}
		r.value(elem, entry[1])
		v.SetMapIndex(key, elem)
	}
}

// ImplementsUnmarshaler reports whether a type has methods that json.Unmarshal calls.
func ImplementsUnmarshaler(t reflect.Type) bool { return plainjson.ReadsItself(t) }

// ImplementsMarshaler reports whether a type has methods that json.Marshal calls.
func ImplementsMarshaler(t reflect.Type) bool { return plainjson.WritesItself(reflect.PointerTo(t)) }
