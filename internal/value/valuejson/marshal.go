package valuejson

import (
	"bytes"
	"encoding"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// This file has Writer, which reads the bytes of a unit and writes JSON. The method value handles
// one value of any type, and the other methods follow it in this order: basic values, lists,
// structs, references, maps, the test for exact JSON, types with JSON methods, and the tag options
// that omit fields.
//
// Display, Export and Rows use the same walk, and change it through the fields display and export.
//
// Cycle detection is slow. So a first attempt runs without it, and gives up if the value is very
// deep or large. A second attempt then tracks the ancestors of each value.

// Marshal returns the root of a unit with the given index as JSON. The JSON is complete, and equals
// the output of encoding/json without HTML escaping for the same value in compiled Go. Values that
// encoding/json refuses have a notation of their own: NaN, infinities and complex numbers are
// strings, a map whose keys have no text is a list of [key, value], and a function is {"$func":
// name}. A variable of type error is its text.
//
// The error is a *codec.CycleError, a *codec.LimitError, a *codec.MethodError or a
// *codec.CorruptError.
func Marshal(data []byte, index int, opt MarshalOptions) (json.RawMessage, error) {
	if out, ok := marshalPlain(data); ok && index == 0 && !opt.Result && len(out) <= opt.withDefaults().MaxBytes {
		return out, nil
	}
	out, _, err := marshal(data, index, opt)
	return out, err
}

// MarshalExact is Marshal that also reports whether the JSON is exact: decoding it into the same
// type gives the same value. It is not exact if interfaces hold types, if several pointers have
// the same target, or if fields have no JSON.
func MarshalExact(data []byte, index int, opt MarshalOptions) (out json.RawMessage, exact bool, err error) {
	out, w, err := marshal(data, index, opt)
	return out, err == nil && w.isExact(), err
}

// marshal returns the JSON of a root, and the writer with further results.
func marshal(data []byte, index int, opt MarshalOptions) (json.RawMessage, *Writer, error) {
	w := &Writer{Options: opt.withDefaults()}
	out, err := w.write(data, index)
	if mayBeCycle(err) { // repeat with cycle detection, which is slower
		w = &Writer{Options: w.Options, ancestors: map[valueKey]int{}}
		out, err = w.write(data, index)
	}
	return out, w, err
}

// MarshalOptions are the options of Marshal. The zero value is valid.
type MarshalOptions struct {
	// MaxBytes limits the JSON, in bytes. 0 means DefaultMaxJSON.
	MaxBytes int
	// Methods reports whether a type that the namespace declares has the method MarshalJSON,
	// MarshalText or IsZero, which encoding/json calls. Marshal cannot call them. It returns a
	// *codec.MethodError if a value needs one. If Methods is nil, no type has such methods.
	Methods func(name, method string) bool
	// Result selects the JSON of results, which hides no loss. An error or a big.Int is not {}, but
	// its text or number, and text that is not valid UTF-8 is refused. Methods must then also
	// report the method Error.
	Result bool
	// Unexported selects the JSON of variables. It has the unexported fields of the user's types,
	// the rows of a matrix, and the texts of errors and of a strings.Builder.
	Unexported bool
	// Gaps, unless it is nil, records the fields and values that the JSON lacks.
	Gaps Gaps
}

func (o MarshalOptions) withDefaults() MarshalOptions {
	if o.MaxBytes <= 0 {
		o.MaxBytes = DefaultMaxJSON
	}
	return o
}

// cycleCheckDepth is the nesting, in levels, from which a value is checked for cycles.
const cycleCheckDepth = 200

// errMaybeCycle is the panic value and error for a value that is nested deeply enough to contain
// itself. The caller then writes the value again with cycle detection.
var errMaybeCycle = &codec.CycleError{}

// mayBeCycle reports whether a cycle may have caused the error of a first attempt.
func mayBeCycle(err error) bool {
	_, tooLarge := errors.AsType[*codec.LimitError](err)
	return tooLarge || errors.Is(err, errMaybeCycle)
}

// valueKey identifies a value of the unit for cycle detection. The negative numbers set maps and
// slices apart from the targets of pointers.
type valueKey struct{ typ, offset, len int }

func keyOfPointee(typ, offset int) valueKey { return valueKey{typ: typ, offset: offset, len: 1} }

func keyOfSlice(elem, offset, n int) valueKey {
	return valueKey{typ: elem, offset: offset, len: -1 - n}
}

func keyOfMap(object int) valueKey { return valueKey{typ: -1, offset: object} }

// The values of the parameters named addressable. As in encoding/json, only an addressable value
// has the methods with pointer receivers.
const isAddressable, notAddressable = true, false

// Writer writes one root as JSON.
type Writer struct {
	codec.UnitReader
	Options      MarshalOptions
	out          []byte
	types        []*jsonTypeInfo // by type number; filled when first needed
	depth        int
	followedRefs int       // number of references followed
	display      bool      // the output is for Display
	export       *exporter // nil unless the output is for Export or Rows

	// The following fields are set only during the second attempt, which reports the place of a
	// cycle.
	ancestors map[valueKey]int // values being written → number of steps in path that lead there
	path      []string         // steps from the root to the current value, such as ".name" and "[2]"

	// A float64 above 2⁵³ and below this magnitude is written with all its digits.
	AllDigitsBelow float64
}

// write returns the JSON of the root with the given index.
func (w *Writer) write(data []byte, index int) (out json.RawMessage, err error) {
	defer func() {
		if err != nil {
			out = nil
		}
	}()
	defer codec.RecoverError(&err)
	w.Data = data
	roots := w.IndexObjects()
	if index < 0 || index >= len(roots) {
		return nil, fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	w.types = make([]*jsonTypeInfo, len(w.Descs))
	w.out = make([]byte, 0, 64)
	w.Offset = w.Objects[index].Offset
	if w.ancestors != nil {
		w.ancestors[keyOfPointee(roots[index], w.Offset)] = 0
	}
	if desc := &w.Descs[roots[index]]; desc.Kind == codec.Interface && desc.Name == "error" {
		w.errorText(roots[index])
	} else {
		w.value(roots[index], notAddressable)
	}
	if len(w.out) > w.Options.MaxBytes {
		return nil, &codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)}
	}
	return w.out, nil
}

// errorText writes the text of an error that is a variable of its own. Most errors have no
// exported fields, so encoding/json would write {}. root is the type number of the interface.
func (w *Writer) errorText(root int) {
	begin := w.Offset
	// A view shows the errors of the standard library as their text.
	v := view{UnitReader: w.UnitReader, limits: ViewLimits{MaxDepth: codec.MaxJSONDepth, MaxBytes: w.Options.MaxBytes}, seen: map[shownPart]string{}}
	if typ, ok := v.InterfaceType(); ok {
		v.show(typ, "$", 0)
		isText := v.out[0] == '"'
		isRefused := w.Options.Result && bytes.Contains(v.out, []byte(`\ufffd`)) // not UTF-8
		if isText && !isRefused {
			w.out = append(w.out, v.out...)
			return
		}
	}
	w.Offset = begin
	w.value(root, notAddressable)
}

func (w *Writer) put(s string) { w.out = append(w.out, s...) }

// readBlob reads a length and as many bytes, which is the encoding of a string or an opaque value.
func (w *Writer) readBlob() []byte { return w.Bytes(w.Count(1)) }

// checkSize panics with a *codec.LimitError if the output is too long.
func (w *Writer) checkSize() {
	if len(w.out) > w.Options.MaxBytes {
		panic(&codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)})
	}
}

// enter begins a level of nesting and adds an empty step to the path, which the caller sets.
// leave ends the level.
func (w *Writer) enter() {
	w.depth++
	if w.export != nil {
		w.export.steps = append(w.export.steps, exportStep{})
	}
	switch {
	case w.ancestors != nil:
		w.path = append(w.path, "")
		if w.depth > codec.MaxJSONDepth {
			panic(&codec.CycleError{Path: w.pathText(0)})
		}
	case w.depth > cycleCheckDepth:
		panic(errMaybeCycle)
	}
	w.checkSize()
}

func (w *Writer) leave() {
	w.depth--
	if w.export != nil {
		w.export.steps = w.export.steps[:w.depth]
	}
	if w.ancestors != nil {
		w.path = w.path[:len(w.path)-1]
	}
}

// pathText returns the first n steps of the path as text.
func (w *Writer) pathText(n int) string { return "$" + strings.Join(w.path[:n], "") }

// value writes the value of type typ at the current offset and moves to its end.
func (w *Writer) value(typ int, addressable bool) {
	w.out = codec.GrowBuffer(w.out, 0)
	if w.export != nil && w.exportValue(typ, addressable) {
		return
	}
	desc := &w.Descs[typ]
	switch desc.Kind {
	case codec.Bool, codec.Float32, codec.Float64, codec.String,
		codec.Int, codec.Int8, codec.Int16, codec.Int32, codec.Int64,
		codec.Uint, codec.Uint8, codec.Uint16, codec.Uint32, codec.Uint64, codec.Uintptr:
		info := w.types[typ]
		mayBeSpecial := info == nil || info.special // saves a call for most values
		if mayBeSpecial && w.specialValue(typ, addressable) {
			return
		}
		w.basic(desc)
		return
	case codec.Complex64, codec.Complex128:
		w.complex(desc)
		return
	}
	showsAll := w.display || w.Options.Unexported
	addressable = addressable || (showsAll && desc.Kind == codec.Opaque) // people see the digits of a big.Int
	// Each of these methods writes the value if its type has a form of its own.
	if (showsAll && w.displayValue(typ)) || w.specialValue(typ, addressable) || (w.Options.Result && w.fieldlessValue(typ)) {
		return
	}
	switch desc.Kind {
	case codec.Opaque:
		if codec.StdTypes[desc.Pkg+"."+desc.Name] == nil { // without the type, its JSON is unknown
			w.leaveToMethod(typ, "MarshalJSON")
			return
		}
		w.readBlob()
		w.put("{}")
		if w.Options.Gaps != nil {
			w.Options.Gaps.record(gap{typeKey(w.Shape(typ)), wholeValue})
		}
	case codec.Array:
		w.list(desc.Elem, desc.Len, addressable)
	case codec.Struct:
		w.object(typ, addressable)
	case codec.Interface:
		if held, ok := w.InterfaceType(); ok {
			w.heldValue(held)
			return
		}
		w.put("null")
	case codec.Function:
		w.function()
	case codec.Refused:
		w.Fail("a value of type %s", desc.Text)
	default:
		w.referenceTarget(desc)
	}
}

// heldValue writes the value in an interface.
func (w *Writer) heldValue(typ int) {
	if w.export == nil {
		w.value(typ, notAddressable)
		return
	}
	w.export.interfaceDepth++
	w.value(typ, notAddressable)
	w.export.interfaceDepth--
}

func (w *Writer) basic(desc *codec.TypeDesc) {
	switch desc.Kind {
	case codec.Bool:
		w.out = strconv.AppendBool(w.out, w.Bool())
	case codec.Int8:
		w.out = strconv.AppendInt(w.out, int64(int8(w.Byte())), 10)
	case codec.Uint8:
		w.out = strconv.AppendUint(w.out, uint64(w.Byte()), 10)
	case codec.Float32:
		w.number(w.Float(codec.Float32), 32)
	case codec.Float64:
		w.number(w.Float(codec.Float64), 64)
	case codec.String:
		text := w.checkText(w.readBlob())
		w.out = plainjson.AppendText(codec.GrowBuffer(w.out, len(text)+len(text)/4), text) // with space for escapes
	case codec.Int, codec.Int16, codec.Int32, codec.Int64:
		w.out = strconv.AppendInt(w.out, w.Varint(), 10)
	default:
		w.out = strconv.AppendUint(w.out, w.Uint(), 10)
	}
}

func (w *Writer) number(f float64, bits int) {
	if magnitude := math.Abs(f); bits == 64 && magnitude > 1<<53 && magnitude < w.AllDigitsBelow {
		w.out = strconv.AppendFloat(w.out, f, 'f', 0, bits)
		return
	}
	w.out = plainjson.AppendFloat(w.out, f, bits)
}

func (w *Writer) complex(desc *codec.TypeDesc) {
	half, bits := codec.Float64, 128
	if desc.Kind == codec.Complex64 {
		half, bits = codec.Float32, 64
	}
	re := w.Float(half)
	w.put(`"` + strconv.FormatComplex(complex(re, w.Float(half)), 'g', -1, bits) + `"`)
}

func (w *Writer) function() {
	name := w.SkipFunc(0)
	if name == "" {
		w.put("null")
		return
	}
	w.put(`{"$func":`)
	w.out = append(plainjson.AppendText(w.out, name), '}')
}

// list writes n consecutive values of type typ as an array.
func (w *Writer) list(typ, n int, addressable bool) {
	if w.takesRows() {
		w.rowList(typ, n)
		return
	}
	w.enter()
	w.put("[")
	for i := range n {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if w.ancestors != nil {
			w.path[len(w.path)-1] = "[" + strconv.Itoa(i) + "]"
		}
		if w.export != nil {
			w.export.setStep(exportStep{kind: codec.Slice, index: i})
		}
		w.value(typ, addressable)
		w.checkSize()
	}
	w.out = append(w.out, ']')
	w.leave()
}

// object writes a struct.
func (w *Writer) object(typ int, addressable bool) {
	w.recordGaps(typ, w.typeInfo(typ).fields)
	w.enter()
	w.put("{")
	w.eachField(typ, func(f *jsonFieldInfo) bool {
		if w.export != nil {
			return w.exportField(typ, *f, addressable || f.behindPointer)
		}
		return w.field(f, addressable || f.behindPointer)
	})
	w.out = append(w.out, '}')
	w.leave()
}

// eachField calls visit for each field of a struct that its JSON can contain, and moves to the
// end of the struct. visit reports whether it has moved to the end of the field.
func (w *Writer) eachField(typ int, visit func(f *jsonFieldInfo) bool) {
	begin, desc := w.Offset, &w.Descs[typ]
	next := 0 // index of the field at the current offset
	fields := w.typeInfo(typ).fields
	for i := range fields {
		f := &fields[i]
		// A field of the struct itself is reached by skipping forward. A promoted field needs a
		// seek.
		if len(f.Path) == 1 {
			for ; next < f.Path[0]; next++ {
				w.Skip(desc.Fields[next].Type, 0)
			}
			next++
			if !visit(f) {
				w.Skip(f.Type, 0)
			}
			continue
		}
		here := w.Offset
		if w.SeekField(typ, begin, f.Path) {
			visit(f)
		}
		w.Offset = here
	}
	for ; next < len(desc.Fields); next++ {
		w.Skip(desc.Fields[next].Type, 0)
	}
}

// field writes the name and value of the field at the current offset. It reports false if the
// field's tag omits it.
func (w *Writer) field(f *jsonFieldInfo, addressable bool) bool {
	if w.omits(f) {
		return false
	}
	if w.out[len(w.out)-1] != '{' {
		w.out = append(w.out, ',')
	}
	w.out = append(w.out, f.keyText...)
	if w.ancestors != nil {
		w.path[len(w.path)-1] = "." + f.Name
	}
	from := len(w.out)
	w.value(f.Type, addressable)
	if !f.Quoted {
		return true
	}
	// The tag option "string" puts the value in quotes. null stays, and "NaN" has its quotes
	// already.
	if text := string(w.out[from:]); text != "null" && !(f.isFloat && text[0] == '"') {
		w.out = plainjson.AppendText(w.out[:from], text)
	}
	return true
}

// SeekField moves to the field at path in the struct of type typ at offset off. It reports false if
// a nil pointer to an embedded struct is on the path.
func (w *Writer) SeekField(typ, off int, path []int) bool {
	w.Offset = off
	for _, i := range path {
		if desc := &w.Descs[typ]; desc.Kind == codec.Pointer {
			ref := w.ReadRef(desc)
			if ref.Tag == codec.TagNil {
				return false
			}
			typ = desc.Elem
			if ref.Tag != codec.TagEmpty {
				w.SeekPointee(desc, ref)
			}
		}
		fields := w.Descs[typ].Fields
		for _, f := range fields[:i] {
			w.Skip(f.Type, 0)
		}
		typ = fields[i].Type
	}
	return true
}

// SeekPointee moves to the target of a pointer.
func (w *Writer) SeekPointee(desc *codec.TypeDesc, ref codec.Reference) {
	object := &w.Objects[ref.Object]
	targetType := object.Type
	w.Offset = object.Offset
	if ref.Tag == codec.TagInterior {
		targetType, _ = w.SeekRef(ref)
	} else if object.Form != codec.FormSingle {
		w.Fail("a pointer to an array of objects")
	}
	if !w.sameEncoding(desc.Elem, targetType) {
		w.Fail("a pointer to a value of another type")
	}
}

// sameEncoding reports whether two types have the same encoding, as far as their kinds show it.
// Go converts pointers between such types.
func (w *Writer) sameEncoding(a, b int) bool {
	x, y := &w.Descs[a], &w.Descs[b]
	sameShape := x.Kind == y.Kind && len(x.Fields) == len(y.Fields) && x.Len == y.Len
	return a == b || sameShape || (x.Kind == codec.Array && x.Fixed == y.Fixed)
}

// referenceTarget writes the target of a reference.
func (w *Writer) referenceTarget(desc *codec.TypeDesc) {
	ref := w.ReadRef(desc)
	afterRef := w.Offset
	if ref.Tag == codec.TagWhole || ref.Tag == codec.TagInterior {
		w.followedRefs++
	}
	switch {
	case ref.Tag == codec.TagNil:
		w.put("null")
	case ref.Tag == codec.TagStd && (w.display || w.Options.Unexported || (w.Options.Result && isStdError(ref.Name))):
		w.out = plainjson.AppendText(w.out, stdText(ref.Name))
	case ref.Tag == codec.TagStd: // an error or a time zone, which have no exported fields
		if w.export != nil {
			w.export.addLoss(LostContent, "")
		}
		w.put("{}")
	case desc.Kind == codec.Map:
		w.withCycleCheck(keyOfMap(ref.Object), func() { w.mapObject(ref.Object) })
	case desc.Kind == codec.Slice:
		w.slice(desc, ref)
	case desc.Kind == codec.Pointer:
		w.pointer(desc, ref)
	default:
		w.Fail("a reference of unknown kind")
	}
	w.Offset = afterRef
}

// withCycleCheck calls write for the target of a reference. If that value is already being written,
// Display gets a {"$ref": path} instead, and all other callers a panic with a *codec.CycleError.
func (w *Writer) withCycleCheck(key valueKey, write func()) {
	if w.ancestors == nil {
		write()
		return
	}
	if steps, isCycle := w.ancestors[key]; isCycle {
		if !w.display {
			panic(&codec.CycleError{Path: w.pathText(len(w.path)), To: w.pathText(steps)})
		}
		w.out = append(plainjson.AppendText(append(w.out, `{"$ref":`...), w.pathText(steps)), '}')
		return
	}
	w.ancestors[key] = len(w.path)
	write()
	delete(w.ancestors, key)
}

func (w *Writer) pointer(desc *codec.TypeDesc, ref codec.Reference) {
	w.enter()
	defer w.leave()
	if ref.Tag == codec.TagEmpty {
		if w.Descs[desc.Elem].MinSize > 0 {
			w.Fail("a pointer to nothing")
		}
		w.value(desc.Elem, isAddressable)
		return
	}
	elem := &w.Descs[desc.Elem]
	if object := &w.Objects[ref.Object]; elem.Kind == codec.Array && (object.Form == codec.FormArray || ref.Tag == codec.TagInterior) {
		w.arrayBehindPointer(desc, ref, elem)
		return
	}
	w.SeekPointee(desc, ref)
	w.withCycleCheck(keyOfPointee(desc.Elem, w.Offset), func() { w.value(desc.Elem, isAddressable) })
}

// arrayBehindPointer writes an array that a pointer refers to. The array can be a part of a
// slice's memory.
func (w *Writer) arrayBehindPointer(desc *codec.TypeDesc, ref codec.Reference, array *codec.TypeDesc) {
	object := &w.Objects[ref.Object]
	targetType, available := object.Type, object.Count
	w.Offset = object.Offset
	if ref.Tag == codec.TagInterior {
		targetType, available = w.SeekRef(ref)
	}
	// The reference leads to the array itself, or else to the first of its elements.
	if (w.Descs[targetType].Kind == codec.Array && w.Descs[array.Elem].Kind != codec.Array) || targetType == desc.Elem {
		w.withCycleCheck(keyOfPointee(desc.Elem, w.Offset), func() { w.value(desc.Elem, isAddressable) })
		return
	}
	if array.Len > available || !w.sameEncoding(array.Elem, targetType) {
		w.Fail("an array of %d elements where there are %d", array.Len, available)
	}
	w.withCycleCheck(keyOfPointee(desc.Elem, w.Offset), func() { w.list(array.Elem, array.Len, isAddressable) })
}

func (w *Writer) slice(desc *codec.TypeDesc, ref codec.Reference) {
	elem := &w.Descs[desc.Elem]
	if ref.Tag == codec.TagEmpty {
		if elem.MinSize > 0 { // only elements without a size can exist without memory
			ref.Len = 0
		}
		w.elements(desc.Elem, ref.Len)
		return
	}
	object := &w.Objects[ref.Object]
	targetType, available := object.Type, object.Count
	w.Offset = object.Offset
	if ref.Tag == codec.TagInterior {
		targetType, available = w.SeekRef(ref)
	} else if object.Form != codec.FormArray {
		w.Fail("a slice of an object that is not an array")
	}
	if ref.Len > available || !w.sameEncoding(desc.Elem, targetType) {
		w.Fail("a slice of %d elements where there are %d", ref.Len, available)
	}
	w.withCycleCheck(keyOfSlice(desc.Elem, w.Offset, ref.Len), func() { w.elements(desc.Elem, ref.Len) })
}

// elements writes the elements of a slice.
func (w *Writer) elements(typ, n int) {
	isBytes := w.Descs[typ].Kind == codec.Uint8 && !w.hasMarshalMethod(typ, isAddressable)
	if isBytes && !w.takesRows() {
		w.put(`"`)
		w.out = base64.StdEncoding.AppendEncode(codec.GrowBuffer(w.out, base64.StdEncoding.EncodedLen(n)), w.Bytes(n))
		w.put(`"`)
		return
	}
	w.list(typ, n, isAddressable)
}

// jsonMapEntry is a map entry with its key as text.
type jsonMapEntry struct {
	key         string
	valueOffset int
}

// mapObject writes the map that is the unit's object with this number, as a JSON object with sorted
// keys or as a list of pairs.
func (w *Writer) mapObject(number int) {
	object := &w.Objects[number]
	desc := &w.Descs[object.Type]
	w.Offset = object.Offset
	readKey, ok := w.KeyReader(desc.Key)
	if !ok {
		w.mapPairs(object, desc)
		return
	}
	entries := codec.Grow([]jsonMapEntry(nil), object.Count)[:object.Count]
	for i := range entries {
		entries[i].key = readKey(desc.Key)
		entries[i].valueOffset = w.Offset
		w.Skip(desc.Elem, 0)
	}
	// As in encoding/json, integers and texts are sorted as texts. Bools, floats and complex
	// numbers, which encoding/json refuses as keys, are sorted by their numbers where they have
	// one.
	if k := w.Descs[desc.Key].Kind; k == codec.Bool || (k >= codec.Float32 && k <= codec.Complex128) {
		slices.SortStableFunc(entries, func(a, b jsonMapEntry) int { return compareNumericKeys(a.key, b.key) })
	} else {
		slices.SortStableFunc(entries, func(a, b jsonMapEntry) int { return strings.Compare(a.key, b.key) })
	}
	w.enter()
	w.put("{")
	for i, entry := range entries {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.out = append(plainjson.AppendText(w.out, entry.key), ':')
		if w.ancestors != nil {
			w.path[len(w.path)-1] = "[" + strconv.Quote(entry.key) + "]"
		}
		if w.export != nil {
			isRepeated := i > 0 && entries[i-1].key == entry.key
			w.export.setKeyStep(entry.key, isRepeated)
		}
		w.Offset = entry.valueOffset
		w.value(desc.Elem, notAddressable)
		w.checkSize()
	}
	w.put("}")
	w.leave()
}

// compareNumericKeys compares keys by the numbers in them.
func compareNumericKeys(a, b string) int {
	x, _ := strconv.ParseFloat(a, 64)
	y, _ := strconv.ParseFloat(b, 64)
	switch {
	case x < y:
		return -1
	case x > y:
		return 1
	}
	return strings.Compare(a, b)
}

// KeyReader returns a function that reads a map key of type typ as text. It reports false if the
// keys have no text.
func (w *Writer) KeyReader(typ int) (read func(typ int) string, ok bool) {
	desc := &w.Descs[typ]
	if desc.Kind == codec.String {
		return func(int) string { return string(w.checkText(w.readBlob())) }, true
	}
	if IsMarshaled(desc) {
		return func(int) string { return w.Text() }, true
	}
	if w.hasMethod(typ, notAddressable, "MarshalText") {
		return w.keyByMethod, true
	}
	if desc.Kind <= codec.Complex128 {
		return func(typ int) string { // write the number or bool, and take it back from the output
			from := len(w.out)
			if desc := &w.Descs[typ]; desc.Kind >= codec.Complex64 {
				w.complex(desc)
			} else {
				w.basic(desc)
			}
			key := strings.Trim(string(w.out[from:]), `"`)
			w.out = w.out[:from]
			return key
		}, true
	}
	return nil, false
}

// keyByMethod reads a map key whose type has the method MarshalText.
func (w *Writer) keyByMethod(typ int) string {
	from := len(w.out)
	afterRef := -1 // the offset after a pointer, or -1 for other keys
	if desc := &w.Descs[typ]; desc.Kind == codec.Pointer {
		ref := w.ReadRef(desc)
		afterRef = w.Offset
		if ref.Tag == codec.TagNil {
			return ""
		}
		w.SeekPointee(desc, ref)
		typ = desc.Elem
	}
	if !w.valueByMethod(typ, isAddressable, "MarshalText") {
		w.Fail("a map key without text")
	}
	if afterRef >= 0 {
		w.Offset = afterRef
	}
	var key string
	if err := json.Unmarshal(w.out[from:], &key); err != nil { // a number, such as a big.Int
		key = string(w.out[from:])
	}
	w.out = w.out[:from]
	return key
}

// mapPairs writes a map whose keys have no text as a list of [key, value].
func (w *Writer) mapPairs(object *codec.UnitObject, desc *codec.TypeDesc) {
	w.enter()
	w.put("[")
	for i := range object.Count {
		if i > 0 {
			w.put(",")
		}
		if w.ancestors != nil {
			w.path[len(w.path)-1] = "[" + strconv.Itoa(i) + "]"
		}
		w.put("[")
		w.pairPart(desc.Key, "column1")
		w.put(",")
		w.pairPart(desc.Elem, "column2")
		w.checkSize()
		w.put("]")
	}
	w.put("]")
	w.leave()
}

// pairPart writes the key or the value of a pair. A table that has a row for each pair has the part
// in a column.
func (w *Writer) pairPart(typ int, column string) {
	if w.export != nil {
		w.export.setStep(exportStep{kind: codec.Map, name: column})
	}
	w.value(typ, notAddressable)
}

// isExact reports whether the JSON contains the complete value.
func (w *Writer) isExact() bool {
	// JSON loses references to a common object, and text that is not valid UTF-8. In a tree, each
	// object but the root has one reference, so there are fewer references than objects.
	if w.followedRefs >= len(w.Objects) || bytes.Contains(w.out, []byte(`\ufffd`)) {
		return false
	}
	for i := range w.Descs {
		desc := &w.Descs[i]
		switch {
		// The kinds after Interface are functions, channels, and opaque and refused types.
		case desc.Pkg == "encoding/json" || desc.Kind >= codec.Interface || desc.Kind == codec.UnsafePointer:
			return false
		// Only keys that are bools, integers or strings are certain to come back from their texts.
		case desc.Kind == codec.Map && w.Descs[desc.Key].Kind != codec.String && w.Descs[desc.Key].Kind > codec.Uintptr:
			return false
		case desc.Kind == codec.Struct && !w.exactFields(i):
			return false
		// In JSON, null can mean a nil pointer, or a pointer to nil.
		case desc.Kind == codec.Pointer && slices.Contains([]codec.Kind{codec.Pointer, codec.Slice, codec.Map}, w.Descs[desc.Elem].Kind):
			return false
		}
	}
	return true
}

// exactFields reports whether the JSON of a struct type always contains all fields.
func (w *Writer) exactFields(typ int) bool {
	fields := w.typeInfo(typ).fields
	return len(fields) == len(w.Descs[typ].Fields) && !slices.ContainsFunc(fields, func(f jsonFieldInfo) bool {
		k := w.Descs[f.Type].Kind
		// An omitted bool, integer or string comes back as it was. Other kinds may not: an empty
		// slice comes back as nil, and -0 as 0.
		mayOmitData := (f.OmitEmpty || f.OmitZero) && k > codec.Uintptr && k != codec.String
		return len(f.Path) > 1 || mayOmitData
	})
}

// jsonTypeInfo caches the properties of a type.
type jsonTypeInfo struct {
	special bool            // encoding/json calls its methods or treats it specially
	fields  []jsonFieldInfo // fields of a struct

	hasExported     bool // encoding/json writes some field
	hasRecordedGaps bool
}

// jsonFieldInfo is a field of a struct that its JSON can contain.
type jsonFieldInfo struct {
	Field[int]
	keyText       string // name as JSON, followed by a colon
	behindPointer bool   // the field is behind a pointer to an embedded struct
	isFloat       bool   // a number that can be written as a string, such as "NaN"
}

// Shape returns the shape of a type for Fields.
func (w *Writer) Shape(typ int) Shape[int] {
	desc := &w.Descs[typ]
	s := Shape[int]{kind: desc.Kind, named: desc.Name != "", pkg: desc.Pkg, name: desc.Name, elem: desc.Elem}
	for _, f := range desc.Fields {
		s.fields = append(s.fields, structField[int](f))
	}
	return s
}

// typeInfo returns the cached properties of a type.
func (w *Writer) typeInfo(typ int) *jsonTypeInfo {
	if info := w.types[typ]; info != nil {
		return info
	}
	info := &jsonTypeInfo{}
	w.types[typ] = info
	desc := &w.Descs[typ]
	info.special = HoldsJSON(desc) || w.hasMarshalMethod(typ, isAddressable)
	if desc.Kind != codec.Struct {
		return info
	}
	fields := Fields(typ, w.Shape)
	info.hasExported = len(fields) > 0
	switch {
	case w.display:
		fields = w.withPrivateFields(typ, fields)
	case w.Options.Unexported:
		fields = fieldsWithUnexported(typ, w.Shape)
	}
	for _, f := range fields {
		info.fields = append(info.fields, w.fieldInfo(typ, f))
	}
	return info
}

// fieldInfo returns the properties of a field of struct type typ.
func (w *Writer) fieldInfo(typ int, f Field[int]) jsonFieldInfo {
	field := jsonFieldInfo{Field: f, keyText: string(plainjson.AppendText(nil, f.Name)) + ":"}
	for _, i := range f.Path[:len(f.Path)-1] { // the embedded structs on the way
		embedded := w.Descs[typ].Fields[i].Type
		field.behindPointer = field.behindPointer || w.Descs[embedded].Kind == codec.Pointer
		typ = w.pointee(embedded)
	}
	field.Quoted = f.Quoted && !w.hasMarshalMethod(f.Type, isAddressable)
	kind := w.Descs[w.pointee(f.Type)].Kind
	field.isFloat = kind == codec.Float32 || kind == codec.Float64
	return field
}

// specialValue writes a value whose type has JSON methods or belongs to package encoding/json. It
// reports false for other types.
func (w *Writer) specialValue(typ int, addressable bool) bool {
	if !w.typeInfo(typ).special {
		return false
	}
	desc := &w.Descs[typ]
	if desc.Pkg == "encoding/json" {
		return w.jsonPackageValue(desc)
	}
	return w.valueByMethod(typ, addressable, "MarshalJSON") || w.valueByMethod(typ, addressable, "MarshalText")
}

// jsonPackageValue writes a json.Number or json.RawMessage. If encoding/json would refuse its
// content, it writes a string.
func (w *Writer) jsonPackageValue(desc *codec.TypeDesc) bool {
	if IsMarshaled(desc) {
		w.out = codec.AppendBytes(w.out, w.readBlob())
		return true
	}
	if desc.Name == "Number" {
		number := w.Text()
		if number == "" {
			number = "0"
		}
		if validNumber(number) {
			w.put(number)
		} else {
			w.out = plainjson.AppendText(w.out, number)
		}
		return true
	}
	// A json.RawMessage is a slice of bytes.
	ref := w.ReadRef(desc)
	afterRef := w.Offset
	defer func() { w.Offset = afterRef }()
	if ref.Tag == codec.TagNil {
		w.put("null")
		return true
	}
	var raw []byte
	if ref.Tag != codec.TagEmpty {
		w.Offset = w.Objects[ref.Object].Offset
		if ref.Tag == codec.TagInterior {
			w.SeekRef(ref)
		}
		raw = w.Bytes(ref.Len)
		codec.NeedMemory(2 * len(raw))
	}
	var b bytes.Buffer
	if json.Compact(&b, raw) == nil {
		w.out = append(w.out, b.Bytes()...)
		return true
	}
	w.put(`"` + base64.StdEncoding.EncodeToString(raw) + `"`)
	return true
}

// FindMethod finds a method of type typ, declared by the type itself or by an embedded field. path
// leads to the embedded field. byUser is false if a standard library type declares the method. If
// addressable is set, methods with pointer receivers count too.
func (w *Writer) FindMethod(typ int, addressable bool, method string) (path []int, byUser, ok bool) {
	type candidate struct {
		typ         int
		path        []int
		addressable bool
	}
	// Search level by level, as Go does. The shallowest method counts, and none if that level has
	// two.
	level := []candidate{{typ: typ, addressable: addressable}}
	for depth := 0; len(level) > 0 && depth < codec.MaxTypeDepth; depth++ {
		var found, nextLevel []candidate
		for _, c := range level {
			desc := &w.Descs[c.typ]
			if desc.Kind == codec.Pointer && desc.Name == "" {
				c.typ, c.addressable = desc.Elem, true
				desc = &w.Descs[c.typ]
				if desc.Kind == codec.Pointer || desc.Kind == codec.Interface {
					continue
				}
			}
			if w.declaresMethod(desc, c.addressable, method) {
				found = append(found, c)
				continue
			}
			if desc.Kind != codec.Struct {
				continue
			}
			for i, f := range desc.Fields {
				if f.Embedded {
					nextLevel = append(nextLevel, candidate{typ: f.Type, path: append(slices.Clone(c.path), i), addressable: c.addressable})
				}
			}
		}
		if len(found) > 0 {
			desc := &w.Descs[found[0].typ]
			return found[0].path, !codec.IsStdPackage(desc.Pkg), len(found) == 1
		}
		level = nextLevel
	}
	return nil, false, false
}

// MethodTypes has the interface for each method that writes JSON, by the method's name.
var MethodTypes = map[string]reflect.Type{"MarshalJSON": reflect.TypeFor[json.Marshaler](),
	"MarshalText": reflect.TypeFor[encoding.TextMarshaler](), "IsZero": reflect.TypeFor[interface{ IsZero() bool }](), "Error": codec.ErrorType}

// declaresMethod reports whether a named type has a method that does not come from an embedded
// field.
func (w *Writer) declaresMethod(desc *codec.TypeDesc, addressable bool, method string) bool {
	if desc.Name == "" || desc.Pkg == "" {
		return false
	}
	if !codec.IsStdPackage(desc.Pkg) {
		name := withoutTypeArguments(desc.Name)
		return w.Options.Methods != nil && w.Options.Methods(name, method)
	}
	stdType := codec.StdTypes[desc.Pkg+"."+desc.Name]
	if stdType == nil || desc.Kind != codec.Opaque {
		return false
	}
	return stdType.Implements(MethodTypes[method]) || (addressable && reflect.PointerTo(stdType).Implements(MethodTypes[method]))
}

func (w *Writer) hasMethod(typ int, addressable bool, method string) bool {
	_, _, ok := w.FindMethod(typ, addressable, method)
	return ok
}

func (w *Writer) hasMarshalMethod(typ int, addressable bool) bool {
	return w.hasMethod(typ, addressable, "MarshalJSON") || w.hasMethod(typ, addressable, "MarshalText")
}

// withoutTypeArguments returns "List" for the name "List[int]".
func withoutTypeArguments(typeName string) string {
	name, _, _ := strings.Cut(typeName, "[")
	return name
}

// valueByMethod writes a value with its type's method. A nil pointer is null. It reports false if
// the type does not have the method.
func (w *Writer) valueByMethod(typ int, addressable bool, method string) bool {
	path, byUser, ok := w.FindMethod(typ, addressable, method)
	if !ok {
		return false
	}
	begin, desc := w.Offset, &w.Descs[typ]
	if desc.Kind == codec.Pointer && w.ReadRef(desc).Tag == codec.TagNil {
		w.put("null")
		return true
	}
	w.Offset = begin
	if w.export != nil {
		w.addLossesBesideEmbedded(typ, path)
	}
	if byUser {
		w.leaveToMethod(typ, method)
		return true
	}
	// The method belongs to an opaque value of the standard library. Move to that value.
	isReachable := true // false if a nil pointer is on the way to the embedded value
	if len(path) > 0 {
		w.recordGaps(w.pointee(typ), nil) // the embedded value replaces the other fields
		isReachable = w.SeekField(typ, begin, path)
		for _, i := range path {
			if desc.Kind == codec.Pointer {
				desc = &w.Descs[desc.Elem]
			}
			desc = &w.Descs[desc.Fields[i].Type]
		}
	}
	if isReachable && desc.Kind == codec.Pointer {
		ref := w.ReadRef(desc)
		isReachable = ref.Tag != codec.TagNil
		if isReachable {
			w.SeekPointee(desc, ref)
			desc = &w.Descs[desc.Elem]
		}
	}
	if isReachable {
		w.opaque(desc)
	} else {
		w.put("null")
	}
	w.Offset = begin
	w.Skip(typ, 0)
	return true
}

// typeName returns the name of a type, or of the type behind a pointer, for an error message.
func (w *Writer) typeName(typ int) string {
	if desc := &w.Descs[typ]; desc.Kind == codec.Pointer {
		return w.typeName(desc.Elem)
	}
	return codec.TypeText(w.Descs, typ)
}

// opaque writes a value of a standard library type that has its own encoding.
func (w *Writer) opaque(desc *codec.TypeDesc) {
	if w.export != nil && w.export.rows != nil && isTime(desc) {
		w.rowTime()
		return
	}
	shown, err := codec.PlanOfReflect(codec.StdTypes[desc.Pkg+"."+desc.Name]).Encoding.ToJSON(w.readBlob())
	if err != nil {
		w.Fail("%s.%s: %v", desc.Pkg, desc.Name, err)
	}
	switch shown := shown.(type) {
	case string:
		w.out = plainjson.AppendText(w.out, shown)
	case json.RawMessage:
		w.out = append(w.out, shown...)
	default:
		w.Fail("%s.%s has no JSON", desc.Pkg, desc.Name)
	}
}

// omits reports whether the tag of a field omits the value at the current offset.
func (w *Writer) omits(f *jsonFieldInfo) bool {
	return (f.OmitEmpty && w.OmitsEmpty(f.Type)) || (f.OmitZero && w.OmitsZero(f.Type))
}

// OmitsEmpty reports whether the tag option omitempty omits the value at the current offset.
func (w *Writer) OmitsEmpty(typ int) bool {
	defer func(off int) { w.Offset = off }(w.Offset)
	switch desc := &w.Descs[typ]; desc.Kind {
	case codec.Array:
		return desc.Len == 0
	case codec.Opaque:
		return IsMarshaled(desc) && w.Count(1) == 0
	case codec.Struct, codec.Function, codec.Chan, codec.Complex64, codec.Complex128, codec.UnsafePointer:
		return false
	case codec.Map:
		ref := w.ReadRef(desc)
		return ref.Tag == codec.TagNil || w.Objects[ref.Object].Count == 0
	case codec.Slice:
		ref := w.ReadRef(desc)
		return ref.Tag == codec.TagNil || ref.Len == 0
	}
	return w.ReadsZero(typ, keepSign)
}

// OmitsZero reports whether the tag option omitzero omits the value at the current offset.
func (w *Writer) OmitsZero(typ int) bool {
	defer func(off int) { w.Offset = off }(w.Offset)
	path, byUser, ok := w.FindMethod(typ, isAddressable, "IsZero")
	if !ok {
		return w.ReadsZero(typ, w.comparesByOperator(typ))
	}
	if desc := &w.Descs[typ]; desc.Kind == codec.Pointer {
		ref := w.ReadRef(desc)
		if ref.Tag == codec.TagNil {
			return true
		}
		w.SeekPointee(desc, ref)
		typ = desc.Elem
	}
	if byUser {
		w.needMethod(w.typeName(typ), "IsZero")
		return false
	}
	if len(path) > 0 && !w.SeekField(typ, w.Offset, path) { // behind a nil pointer
		return true
	}
	clock, err := codec.ParseClock(w.readBlob()) // of the storable standard library types, only time.Time has IsZero
	return err == nil && clock.IsZero()
}

// comparesByOperator reports whether package reflect compares an array or struct with its zero
// value by ==, which treats -0 as 0.
func (w *Writer) comparesByOperator(typ int) bool {
	switch desc := &w.Descs[typ]; desc.Kind {
	case codec.Array:
		return w.comparesByOperator(desc.Elem) || w.Descs[desc.Elem].Kind <= codec.String
	case codec.Struct:
		return !slices.ContainsFunc(desc.Fields, func(f codec.FieldDesc) bool {
			k := w.Descs[f.Type].Kind
			if k == codec.Array || k == codec.Struct {
				return !w.comparesByOperator(f.Type)
			}
			return k == codec.Slice || k == codec.Map || k == codec.Function
		})
	}
	return false
}

// keepSign is the argument with which ReadsZero tells -0 from 0.
const keepSign = false

// ReadsZero reads the value at the current offset and reports whether it is the zero value. If
// ignoreSign is set, -0 counts as zero.
func (w *Writer) ReadsZero(typ int, ignoreSign bool) bool {
	switch desc := &w.Descs[typ]; desc.Kind {
	case codec.Array:
		zero := true
		for range desc.Len {
			zero = w.ReadsZero(desc.Elem, ignoreSign) && zero
		}
		return zero
	case codec.Struct:
		zero := true
		for _, f := range desc.Fields {
			zero = w.ReadsZero(f.Type, ignoreSign) && zero
		}
		return zero
	case codec.Opaque:
		encoded := w.readBlob()
		stdType := codec.StdTypes[desc.Pkg+"."+desc.Name]
		if stdType == nil {
			return len(encoded) == 0
		}
		zero, err := codec.PlanOfReflect(stdType).Encoding.Encode(reflect.New(stdType).UnsafePointer())
		return err == nil && bytes.Equal(encoded, zero)
	case codec.Float32:
		f := math.Float32frombits(binary.LittleEndian.Uint32(w.Bytes(4)))
		return f == 0 && (ignoreSign || !math.Signbit(float64(f)))
	case codec.Float64:
		f := math.Float64frombits(binary.LittleEndian.Uint64(w.Bytes(8)))
		return f == 0 && (ignoreSign || !math.Signbit(f))
	default: // the zero values of all other types are encoded as zero bytes
		from := w.Offset
		w.Skip(typ, 0)
		return !slices.ContainsFunc(w.Data[from:w.Offset], func(b byte) bool { return b != 0 })
	}
}
