package tasks

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
)

// The input of a handler travels as JSON, which silently drops or changes some Go values, such as
// unexported fields and large integers in interfaces. This file encodes and decodes inputs, and
// detects such losses.

// encodeInput returns the JSON of a handler's input. It refuses text that JSON would change, and a
// struct of which nothing would arrive.
func encodeInput(in any) (json.RawMessage, error) {
	j, err := plainjson.MarshalExact(in)
	if err == nil && string(j) == "{}" {
		err = checkNotEmptied(reflect.Indirect(reflect.ValueOf(in)))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: the input cannot be encoded as JSON: %w", ErrInvalid, err)
	}
	return j, nil
}

// checkNotEmptied returns an error if v is a struct that has data, but no field that JSON can show.
func checkNotEmptied(v reflect.Value) error {
	if v.Kind() != reflect.Struct || v.IsZero() || encodesItself(v.Type(), v.CanAddr()) {
		return nil
	}
	if slices.ContainsFunc(reflect.VisibleFields(v.Type()), reflect.StructField.IsExported) {
		return nil
	}
	var shape jsonShape
	shape.inspect(v.Type(), false /* addressable */)
	return shape.loss
}

// decodeInput stores the input of a handler in the variable to which in points. It refuses fields
// that the variable's type lacks.
func decodeInput[In any](input json.RawMessage, in *In) error {
	if len(input) == 0 {
		return nil
	}
	d := json.NewDecoder(bytes.NewReader(plainjson.WithAliases(input, reflect.TypeFor[In]())))
	d.DisallowUnknownFields()
	if err := d.Decode(in); err != nil { // the attempt can be retried, because a worker with a newer type may exist
		return fmt.Errorf("%w: the input does not fit type %s: %w", ErrInvalid, typeName[In](), err)
	}
	if plainjson.ValidText(input) {
		return nil
	}
	// Decoding has replaced invalid bytes with U+FFFD.
	if decoded, _ := plainjson.Marshal(in); plainjson.Replacements(decoded) > plainjson.Replacements(input) {
		return DoNotRetry(fmt.Errorf("%w: the input has text that is not valid UTF-8; send it as []byte, or convert it", ErrInvalid))
	}
	return nil
}

// checkNumbers returns an error if a number of the JSON text changes in a variable of type In. An
// interface gets each number as a float64.
func checkNumbers[In any](j json.RawMessage) error {
	var in In
	if err := decodeInput(j, &in); err != nil {
		return err
	}
	decoded, err := plainjson.Marshal(&in)
	if err != nil || !sameJSON(j, decoded) {
		return fmt.Errorf("%w: the input would arrive changed, because an interface in it gets each number as a float64; use a concrete type such as int64", ErrInvalid)
	}
	return nil
}

// decodeKeepingDigits returns the value of a valid JSON text, with the digits of its numbers.
func decodeKeepingDigits(j []byte) (v any) {
	_ = numberDecoder(j).Decode(&v)
	return v
}

// numberDecoder returns a decoder that keeps the digits of numbers.
func numberDecoder(j []byte) *json.Decoder {
	d := json.NewDecoder(bytes.NewReader(j))
	d.UseNumber()
	return d
}

// jsonShape describes what JSON does to the values of a type.
type jsonShape struct {
	loss   error // names the first part that JSON cannot carry; nil if there is none
	hasAny bool  // a part is an interface
	seen   []typeUse
}

// typeUse is a type in one place. encoding/json calls the methods of a pointer only for a value
// that has an address.
type typeUse struct {
	t           reflect.Type
	addressable bool
}

// inspect adds the facts about a type and its parts.
func (s *jsonShape) inspect(t reflect.Type, addressable bool) {
	use := typeUse{t, addressable}
	if s.loss != nil || slices.Contains(s.seen, use) {
		return
	}
	s.seen = append(s.seen, use)
	if encodesItself(t, addressable) {
		s.loss = checkInheritedEncoding(t)
		return
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		s.inspect(t.Elem(), true /* addressable */)
	case reflect.Array:
		s.inspect(t.Elem(), addressable)
	case reflect.Map:
		s.inspect(t.Elem(), false /* addressable */)
	case reflect.Struct:
		s.inspectFields(t, addressable)
		if s.loss == nil {
			s.loss = checkJSONNames(t)
		}
	case reflect.Interface:
		s.hasAny = true
		if t.NumMethod() > 0 {
			s.loss = fmt.Errorf("JSON cannot restore a value of the interface type %v; use a concrete type", t)
		}
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		s.loss = errors.New("JSON has no values of type " + t.String())
	}
}

// inspectFields is inspect for the fields of a struct. A field that JSON cannot show is a loss,
// unless its tag skips it or it can hold no data.
func (s *jsonShape) inspectFields(t reflect.Type, addressable bool) {
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case s.loss != nil:
			return
		case jsonfields.MayShow(t, i):
			s.inspect(f.Type, addressable)
		case !jsonfields.IsSkipped(f.Tag) && f.Name != "_" && f.Type.Size() > 0:
			s.loss = droppedField(t, f)
		}
	}
}

func droppedField(t reflect.Type, f reflect.StructField) error {
	return fmt.Errorf("JSON drops the unexported field %s of %v; export it, or give it the tag `json:\"-\"`", f.Name, t)
}

// checkJSONNames returns an error if two fields of a struct have the same name in JSON, which then
// drops one or both. It includes the fields of embedded structs.
func checkJSONNames(t reflect.Type) error {
	for _, f := range jsonfields.All(t, jsonfields.Reflected) {
		if f.Rival == nil { // no other field has this name
			continue
		}
		paths := [][]int{f.Path, f.Rival}
		slices.SortFunc(paths, slices.Compare)
		const text = "JSON cannot carry both of the fields %s and %s, because each has the name %q; give one of them another name with a tag"
		return fmt.Errorf(text, fieldSelector(t, paths[0]), fieldSelector(t, paths[1]), f.Key)
	}
	return nil
}

// fieldSelector returns the names of the fields on a path, as in Base.ID.
func fieldSelector(t reflect.Type, path []int) string {
	var names []string
	for i := range path {
		names = append(names, t.FieldByIndex(path[:i+1]).Name)
	}
	return strings.Join(names, ".")
}

// checkInheritedEncoding returns an error if a struct has the JSON of a field that it embeds, such
// as a time.Time, and therefore loses its other fields.
func checkInheritedEncoding(t reflect.Type) error {
	t = withoutPointer(t)
	if t.Kind() != reflect.Struct {
		return nil
	}
	var embedded *reflect.StructField // has its own JSON
	var other *reflect.StructField    // would be lost
	for i := range t.NumField() {
		switch f := t.Field(i); {
		case f.Anonymous && f.Type.Kind() != reflect.Pointer && encodesItself(f.Type, true /* addressable */):
			embedded = &f
		case jsonfields.MayShow(t, i):
			other = &f
		}
	}
	if embedded == nil || other == nil {
		return nil
	}
	// Reflection cannot tell whether a method is inherited, so compare the JSON of the zero values.
	structJSON, _ := json.Marshal(reflect.New(t).Interface()) // an error leaves the text empty
	embeddedJSON, _ := json.Marshal(reflect.New(embedded.Type).Interface())
	isObject := bytes.HasPrefix(structJSON, []byte("{")) // a method of the struct can add the other fields unless they are zero
	if len(structJSON) == 0 || isObject || !bytes.Equal(structJSON, embeddedJSON) {
		return nil
	}
	return fmt.Errorf("JSON drops the field %s of %v, because that struct has the methods of the embedded %v; give the embedded field a name", other.Name, t, embedded.Type)
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// encodesItself reports whether the fields of a type say nothing about its JSON: the type has a
// method for that, or is a protocol buffer, whose unexported fields are only caches.
func encodesItself(t reflect.Type, addressable bool) bool {
	if t.Kind() == reflect.Interface {
		return false
	}
	if reflect.PointerTo(t).Implements(reflect.TypeFor[proto.Message]()) {
		return true
	}
	if addressable && t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t)
	}
	return plainjson.WritesItself(t)
}
