package valuejson

import (
	"cmp"
	"fmt"
	"go/token"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// This file shows a value in memory to people, with the texts of its String methods. HasString
// searches the value for such a method (stringSearch), and DisplayWithMethods writes it
// (textWriter).

// maxTextDepth is the nesting, in levels, down to which HasString looks for methods.
const maxTextDepth = 200

var (
	stringerType = reflect.TypeFor[fmt.Stringer]()
	errorType    = reflect.TypeFor[error]()
)

// DisplayWithMethods is like Display for a value in memory. It writes each part that has a method
// String as the text of that method, and orders numeric keys as numbers. It returns nil if a JSON
// method fails. It does not recover the panics of methods. If the text exceeds maxBytes or is
// nested too deeply, the result is its beginning, followed by "…".
//
// A type of the standard library that has JSON methods, such as time.Time, keeps its JSON.
func DisplayWithMethods(v reflect.Value, maxBytes int) []byte {
	w := &textWriter{
		methodWriter: methodWriter{maxBytes: maxBytes, ancestors: map[referenceKey]int{}},
		shownFields:  map[reflect.Type][]Field[reflect.Type]{},
	}
	err := w.show(v, "$")
	switch {
	case len(w.out) > maxBytes || len(w.path) > codec.MaxJSONDepth:
		beginning := string(w.out[:min(len(w.out), maxBytes)])
		return append([]byte(strings.ToValidUTF8(beginning, "")), "…"...)
	case err != nil:
		return nil
	}
	return w.out
}

// HasString reports whether DisplayWithMethods would call a method String for a part of v. It calls
// no method.
func HasString(v reflect.Value) bool {
	if isScalar(v.Type()) {
		return showsString(v.Type())
	}
	s := stringSearch{mayHoldByType: map[reflect.Type]bool{}, visited: map[referenceKey]bool{}}
	return s.contains(v, 0)
}

func isScalar(t reflect.Type) bool {
	return t.Kind() <= reflect.Complex128 || t.Kind() == reflect.String
}

// showsString reports whether values of a type appear as the text of their method String. The parts
// of images do not, because an image appears as a picture.
func showsString(t reflect.Type) bool {
	hasNoMethods := t.PkgPath() == "" && t.Kind() != reflect.Struct // an unnamed struct can embed some
	if hasNoMethods || t.Kind() == reflect.Interface {
		return false
	}
	pointer := reflect.PointerTo(t)
	if !pointer.Implements(stringerType) || t.PkgPath() == "image" {
		return false
	}
	// "Number" is json.Number, which has the method String but is written as a number.
	hasOwnJSON := plainjson.WritesItself(pointer) || t.Name() == "Number"
	return !hasOwnJSON || !codec.IsStdPackage(t.PkgPath())
}

// stringSearch looks for a value with the method String.
type stringSearch struct {
	mayHoldByType map[reflect.Type]bool
	visited       map[referenceKey]bool
}

// mayHold reports whether the values of a type can contain a value with the method String. For
// recursive types it can err towards true.
func (s stringSearch) mayHold(t reflect.Type) bool {
	may, known := s.mayHoldByType[t]
	if known {
		return may
	}
	// Assume true while the type is being examined, which ends the recursion.
	s.mayHoldByType[t] = true
	switch k := t.Kind(); {
	case k == reflect.Interface || showsString(t):
		may = true
	case k == reflect.Map:
		may = s.mayHold(t.Key()) || s.mayHold(t.Elem())
	case k == reflect.Pointer || k == reflect.Slice || k == reflect.Array:
		may = s.mayHold(t.Elem())
	case k == reflect.Struct && !codec.IsStdPackage(t.PkgPath()):
		for f := range t.Fields() {
			may = may || s.mayHold(f.Type)
		}
	}
	s.mayHoldByType[t] = may
	return may
}

// contains reports whether v or one of its parts has the method String.
func (s stringSearch) contains(v reflect.Value, depth int) bool {
	if !v.IsValid() || depth > maxTextDepth || !s.mayHold(v.Type()) {
		return false
	}
	if showsString(v.Type()) {
		return true
	}
	if k := v.Kind(); k == reflect.Pointer || k == reflect.Map || k == reflect.Slice {
		ref := referenceOf(v)
		if s.visited[ref] {
			return false
		}
		s.visited[ref] = true
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return s.contains(v.Elem(), depth+1)
	case reflect.Struct:
		for i := range v.NumField() {
			if s.contains(v.Field(i), depth+1) {
				return true
			}
		}
		return false
	}
	for key, element := range v.Seq2() {
		if s.contains(key, depth+1) || s.contains(element, depth+1) {
			return true
		}
	}
	return false
}

func referenceOf(v reflect.Value) referenceKey {
	ref := referenceKey{typ: v.Type(), addr: v.Pointer()}
	if v.Kind() == reflect.Slice {
		ref.len = v.Len()
	}
	return ref
}

// textWriter writes the structure of a value, with private fields. Its methodWriter writes the
// leaves.
type textWriter struct {
	methodWriter
	shownFields map[reflect.Type][]Field[reflect.Type]
}

// accessible returns v with an address, so that all methods can be called, also on a private field.
func accessible(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
	}
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// show writes v. step is the path from its parent to v. After an error the path leads to its place.
func (w *textWriter) show(v reflect.Value, step string) error {
	w.path = append(w.path, step)
	if err := w.checkLimits(); err != nil {
		return err
	}
	if err := w.showAccessible(accessible(v)); err != nil {
		return err
	}
	w.path = w.path[:len(w.path)-1]
	return nil
}

func (w *textWriter) showAccessible(v reflect.Value) error {
	t, pointer := v.Type(), v.Addr()
	if text, ok := textOf(v); ok {
		w.out = plainjson.AppendText(w.out, text[:min(len(text), w.maxBytes)])
		return nil
	}
	switch k := t.Kind(); {
	case t.PkgPath() == matrixPackage && pointer.MethodByName("Dims").IsValid() && pointer.MethodByName("At").IsValid():
		return w.showMatrix(pointer)
	case k == reflect.Func || k == reflect.Chan || k == reflect.UnsafePointer:
		return w.encodeStandard(nil)
	case isScalar(t) || plainjson.WritesItself(pointer.Type()):
		return w.value(v, "")
	case k == reflect.Struct:
		return w.showStruct(v)
	case k == reflect.Array:
		return w.showList(v.Len(), func(i int) error { return w.show(v.Index(i), "["+strconv.Itoa(i)+"]") })
	}
	return w.showReference(v)
}

// textOf returns the text of an accessible value that has one. As in package fmt, Error comes
// before String.
func textOf(v reflect.Value) (text string, ok bool) {
	switch pointer := v.Addr(); {
	case pointer.Type().Implements(errorType):
		return pointer.Interface().(error).Error(), true
	case showsString(v.Type()):
		return pointer.Interface().(fmt.Stringer).String(), true
	}
	return "", false
}

// showReference writes a pointer, map, slice or interface.
func (w *textWriter) showReference(v reflect.Value) error {
	switch {
	case v.IsNil():
		return w.encodeStandard(nil)
	case v.Kind() == reflect.Interface:
		return w.show(v.Elem(), "")
	}
	ref := referenceOf(v)
	if steps, ok := w.ancestors[ref]; ok {
		w.out = append(plainjson.AppendText(append(w.out, `{"$ref":`...), strings.Join(w.path[:steps], "")), '}')
		return nil
	}
	w.ancestors[ref] = len(w.path)
	defer delete(w.ancestors, ref)
	switch {
	case v.Kind() == reflect.Pointer:
		return w.show(v.Elem(), "")
	case v.Kind() == reflect.Map:
		return w.showMap(v)
	case v.Type().Elem().Kind() == reflect.Uint8 && !showsString(v.Type().Elem()):
		return w.encodeStandard(v.Interface())
	}
	return w.showList(v.Len(), func(i int) error { return w.show(v.Index(i), "["+strconv.Itoa(i)+"]") })
}

// showList writes a list of n elements.
func (w *textWriter) showList(n int, element func(i int) error) error {
	w.out = append(w.out, '[')
	for i := range n {
		if err := element(i); err != nil {
			return err
		}
		w.out = append(w.out, ',')
	}
	w.end(']')
	return nil
}

// showMatrix writes a matrix of gonum as a list of rows, and a vector as a list.
func (w *textWriter) showMatrix(m reflect.Value) error {
	dims, at := m.MethodByName("Dims").Call(nil), m.MethodByName("At")
	element := func(i, j int) error {
		return w.show(at.Call([]reflect.Value{reflect.ValueOf(i), reflect.ValueOf(j)})[0], "")
	}
	return w.showList(int(dims[0].Int()), func(i int) error {
		if matrixForms[m.Type().Elem().Name()] == formVector {
			return element(i, 0)
		}
		return w.showList(int(dims[1].Int()), func(j int) error { return element(i, j) })
	})
}

func (w *textWriter) showStruct(v reflect.Value) error {
	w.out = append(w.out, '{')
	for _, f := range w.fieldsOf(v.Type()) {
		field, err := v.FieldByIndexErr(f.Path) // fails at a nil pointer to an embedded struct
		if err != nil || (f.OmitEmpty && isEmptyField(field)) || (f.OmitZero && isZeroField(field)) {
			continue
		}
		w.out = append(plainjson.AppendText(w.out, f.Name), ':')
		if err := w.show(field, "."+f.Name); err != nil {
			return err
		}
		w.out = append(w.out, ',')
	}
	w.end('}')
	return nil
}

// fieldsOf returns the fields of a struct's JSON and its private ones, with the names and the order
// of Display.
func (w *textWriter) fieldsOf(t reflect.Type) []Field[reflect.Type] {
	fields, known := w.shownFields[t]
	if known {
		return fields
	}
	fields = Fields(t, reflectShape)
	taken := map[string]int{}
	for _, f := range fields {
		taken[f.Name]++
	}
	for _, f := range reflect.VisibleFields(t) {
		declared := jsonfields.Declared[reflect.Type]{Name: f.Name, Tag: string(f.Tag), Embedded: f.Anonymous, Type: f.Type}
		jsonField, _, _ := jsonfields.Read(declared, forJSON(reflectShape))
		if jsonField.Fate == jsonfields.Shown || token.IsExported(f.Name) || f.Name == "_" {
			continue
		}
		fields = append(fields, Field[reflect.Type]{Name: claimName(taken, f.Name), Path: f.Index})
	}
	slices.SortStableFunc(fields, func(a, b Field[reflect.Type]) int { return slices.Compare(a.Path, b.Path) })
	w.shownFields[t] = fields
	return fields
}

// showMap writes a map as an object, or as a list of [key, value] if some keys have no text.
// Numbers are ordered by their values, also if they have a text, and other keys by their texts.
func (w *textWriter) showMap(v reflect.Value) error {
	type entry struct {
		key, value reflect.Value
		shown      string // JSON of the key
	}
	var entries []entry
	// Write each key into a buffer of its own. A key that is an object or a list cannot be the key
	// of a JSON object, so it makes the map a list of pairs.
	outer, asPairs := w.out, false
	for key, value := range v.Seq2() {
		w.out = nil
		err := w.show(key, "")
		shown := string(w.out)
		w.out = outer
		if err != nil {
			return err
		}
		entries = append(entries, entry{key: key, value: value, shown: shown})
		asPairs = asPairs || shown[0] == '{' || shown[0] == '['
	}
	slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(compareNumbers(a.key, b.key), strings.Compare(a.shown, b.shown)) })
	brackets, entryEnd := "{}", ","
	if asPairs {
		brackets, entryEnd = "[]", "],"
	}
	w.out = append(w.out, brackets[0])
	for _, e := range entries {
		switch {
		case asPairs:
			w.out = append(w.out, "["+e.shown+","...)
		case e.shown[0] == '"':
			w.out = append(w.out, e.shown+":"...)
		default:
			w.out = append(w.out, `"`+e.shown+`":`...)
		}
		if err := w.show(e.value, "["+e.shown+"]"); err != nil {
			return err
		}
		w.out = append(w.out, entryEnd...)
	}
	w.end(brackets[1])
	return nil
}

// compareNumbers compares two values of one type. It returns 0 if they are not numbers.
func compareNumbers(a, b reflect.Value) int {
	switch {
	case a.CanInt():
		return cmp.Compare(a.Int(), b.Int())
	case a.CanUint():
		return cmp.Compare(a.Uint(), b.Uint())
	case a.CanFloat():
		return cmp.Compare(a.Float(), b.Float())
	}
	return 0
}
