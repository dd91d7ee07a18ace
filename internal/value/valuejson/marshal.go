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

// Marshal returns the root of a unit with the given index as JSON. The JSON is complete, and equals
// the output of encoding/json without HTML escaping for the same value in compiled Go. Values that
// encoding/json refuses have a notation of their own: NaN, infinities and complex numbers are
// strings, a map whose keys have no text is a list of [key, value], and a function is {"$func":
// name}. A variable of type error is its text.
//
// The error is a *codec.CycleError, a *codec.LimitError, a *codec.MethodError or a
// *codec.CorruptError.
func Marshal(data []byte, index int, opt MarshalOptions) (json.RawMessage, error) {
	if j, ok := marshalPlain(data); ok && index == 0 && !opt.Result && len(j) <= opt.withDefaults().MaxBytes {
		return j, nil
	}
	j, _, err := marshal(data, index, opt)
	return j, err
}

// MarshalExact is Marshal that also reports whether the JSON is exact: decoding it into the same
// type gives the same value. It is not exact if interfaces hold types, if several pointers have
// the same target, or if fields have no JSON.
func MarshalExact(data []byte, index int, opt MarshalOptions) (j json.RawMessage, exact bool, err error) {
	j, w, err := marshal(data, index, opt)
	return j, err == nil && w.exact(), err
}

// marshal returns the JSON of a root, and the writer with further results.
func marshal(data []byte, index int, opt MarshalOptions) (json.RawMessage, *Writer, error) {
	w := &Writer{Options: opt.withDefaults()}
	j, err := w.write(data, index)
	_, large := errors.AsType[*codec.LimitError](err)
	if errors.Is(err, errMaybeCycle) || large { // repeat with cycle detection, which is slower
		w = &Writer{Options: w.Options, open: map[valueKey]int{}}
		j, err = w.write(data, index)
	}
	return j, w, err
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

// valueKey identifies a value in the data that is being written. A map has the typ -1, and its
// object number as the offset. A slice has a negative len, which sets it apart from a pointer to
// its first element.
type valueKey struct{ typ, offset, len int }

// Writer writes one root as JSON.
type Writer struct {
	codec.UnitReader
	Options      MarshalOptions
	out          []byte
	types        []*jsonTypeInfo // by type number; filled when first needed
	depth        int
	followedRefs int       // number of references followed
	display      bool      // the output is for Display
	export       *exporter // nil unless the output is for Export

	// The following fields are set only during the second attempt, which reports the place of a
	// cycle.
	open map[valueKey]int // values being written → number of steps in path that lead there
	path []string

	// A float64 above 2⁵³ and below this magnitude is written with all its digits.
	AllDigitsBelow float64
}

// write returns the JSON of the root with the given index.
func (w *Writer) write(data []byte, index int) (j json.RawMessage, err error) {
	defer func() {
		if err != nil {
			j = nil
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
	if w.open != nil {
		w.open[valueKey{roots[index], w.Offset, 1}] = 0
	}
	if d := &w.Descs[roots[index]]; d.Kind == codec.Interface && d.Name == "error" {
		w.errorText(roots[index])
	} else {
		w.value(roots[index], false)
	}
	if len(w.out) > w.Options.MaxBytes {
		return nil, &codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)}
	}
	return w.out, nil
}

// errorText writes the text of an error that is a variable of its own. Most errors have no
// exported fields, so encoding/json would write {}. root is the type number of the interface.
func (w *Writer) errorText(root int) {
	at := w.Offset
	v := view{UnitReader: w.UnitReader, lim: ViewLimits{MaxDepth: codec.MaxJSONDepth, MaxBytes: w.Options.MaxBytes}, seen: map[shownPart]string{}}
	if t, ok := v.InterfaceType(); ok {
		v.show(t, "$", 0)
		if v.out[0] == '"' && !(w.Options.Result && bytes.Contains(v.out, []byte(`\ufffd`))) {
			w.out = append(w.out, v.out...)
			return
		}
	}
	w.Offset = at
	w.value(root, false)
}

func (w *Writer) put(s string) { w.out = append(w.out, s...) }

// enter begins a level of nesting and adds an empty step to the path, which the caller sets.
// leave ends the level.
func (w *Writer) enter() {
	w.depth++
	if w.export != nil {
		w.export.steps = append(w.export.steps, exportStep{})
	}
	switch {
	case w.open != nil:
		w.path = append(w.path, "")
		if w.depth > codec.MaxJSONDepth {
			panic(&codec.CycleError{Path: w.pathText(0)})
		}
	case w.depth > cycleCheckDepth:
		panic(errMaybeCycle)
	}
	if len(w.out) > w.Options.MaxBytes {
		panic(&codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)})
	}
}

func (w *Writer) leave() {
	w.depth--
	if w.export != nil {
		w.export.steps = w.export.steps[:w.depth]
	}
	if w.open != nil {
		w.path = w.path[:len(w.path)-1]
	}
}

// pathText returns the first n steps of the path as text.
func (w *Writer) pathText(n int) string { return "$" + strings.Join(w.path[:n], "") }

// value writes the value of type t at the current offset and moves to its end. addressable
// reports whether encoding/json would call methods with pointer receivers.
func (w *Writer) value(t int, addressable bool) {
	w.out = codec.GrowBuffer(w.out, 0)
	if w.export != nil && w.exportValue(t, addressable) {
		return
	}
	d := &w.Descs[t]
	switch d.Kind {
	case codec.Bool, codec.Float32, codec.Float64, codec.String,
		codec.Int, codec.Int8, codec.Int16, codec.Int32, codec.Int64,
		codec.Uint, codec.Uint8, codec.Uint16, codec.Uint32, codec.Uint64, codec.Uintptr:
		if dt := w.types[t]; dt == nil || dt.special {
			if w.specialValue(t, addressable) {
				return
			}
		}
		w.basic(d)
		return
	case codec.Complex64, codec.Complex128:
		w.complex(d)
		return
	}
	showsAll := w.display || w.Options.Unexported
	addressable = addressable || (showsAll && d.Kind == codec.Opaque) // people see the digits of a big.Int
	if (showsAll && w.displayValue(t)) || w.specialValue(t, addressable) || (w.Options.Result && w.emptiedValue(t)) {
		return
	}
	switch d.Kind {
	case codec.Opaque:
		if codec.StdTypes[d.Pkg+"."+d.Name] == nil { // without the type, its JSON is unknown
			w.leaveToMethod(t, "MarshalJSON")
			return
		}
		w.Bytes(w.Count(1))
		w.put("{}")
		if w.Options.Gaps != nil {
			w.Options.Gaps.open(gap{typeKey(w.Shape(t)), wholeValue})
		}
	case codec.Array:
		w.list(d.Elem, d.Len, addressable)
	case codec.Struct:
		w.object(t, addressable)
	case codec.Interface:
		if held, ok := w.InterfaceType(); ok {
			w.heldValue(held)
			return
		}
		w.put("null")
	case codec.Function:
		w.function()
	case codec.Refused:
		w.Fail("a value of type %s", d.Text)
	default:
		w.referenceTarget(d)
	}
}

// heldValue writes the value in an interface.
func (w *Writer) heldValue(t int) {
	if w.export == nil {
		w.value(t, false)
		return
	}
	w.export.interfaces++
	w.value(t, false)
	w.export.interfaces--
}

func (w *Writer) basic(d *codec.TypeDesc) {
	switch d.Kind {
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
		text := w.checkText(w.Bytes(w.Count(1)))
		w.out = plainjson.AppendText(codec.GrowBuffer(w.out, len(text)+len(text)/4), text) // with space for escapes
	case codec.Int, codec.Int16, codec.Int32, codec.Int64:
		w.out = strconv.AppendInt(w.out, w.Varint(), 10)
	default:
		w.out = strconv.AppendUint(w.out, w.Uint(), 10)
	}
}

func (w *Writer) number(f float64, bits int) {
	if size := math.Abs(f); bits == 64 && size > 1<<53 && size < w.AllDigitsBelow {
		w.out = strconv.AppendFloat(w.out, f, 'f', 0, bits)
		return
	}
	w.out = plainjson.AppendFloat(w.out, f, bits)
}

func (w *Writer) complex(d *codec.TypeDesc) {
	half, bits := codec.Float64, 128
	if d.Kind == codec.Complex64 {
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

// list writes n consecutive values of type t as an array.
func (w *Writer) list(t, n int, addressable bool) {
	if w.takesRows() {
		w.rowList(t, n)
		return
	}
	w.enter()
	w.put("[")
	for i := range n {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if w.open != nil {
			w.path[len(w.path)-1] = "[" + strconv.Itoa(i) + "]"
		}
		if w.export != nil {
			w.export.at(exportStep{kind: codec.Slice, index: i})
		}
		w.value(t, addressable)
		if len(w.out) > w.Options.MaxBytes {
			panic(&codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)})
		}
	}
	w.out = append(w.out, ']')
	w.leave()
}

// object writes a struct.
func (w *Writer) object(t int, addressable bool) {
	w.recordGaps(t, w.typeInfo(t).fields)
	w.enter()
	w.put("{")
	w.eachField(t, func(f *jsonFieldInfo) bool {
		if w.export != nil {
			return w.exportField(t, *f, addressable || f.pointed)
		}
		return w.field(f, addressable || f.pointed)
	})
	w.out = append(w.out, '}')
	w.leave()
}

// eachField calls visit for each field of a struct that its JSON can contain, and moves to the
// end of the struct. visit reports whether it has moved to the end of the field.
func (w *Writer) eachField(t int, visit func(f *jsonFieldInfo) bool) {
	begin, d := w.Offset, &w.Descs[t]
	next := 0 // index of the field at the current offset
	for i, fields := 0, w.typeInfo(t).fields; i < len(fields); i++ {
		f := &fields[i]
		// A field of the struct itself is reached by skipping forward. A promoted field needs a
		// seek.
		if len(f.Path) == 1 {
			for ; next < f.Path[0]; next++ {
				w.Skip(d.Fields[next].Type, 0)
			}
			next++
			if !visit(f) {
				w.Skip(f.Type, 0)
			}
			continue
		}
		here := w.Offset
		if w.SeekField(t, begin, f.Path) {
			visit(f)
		}
		w.Offset = here
	}
	for ; next < len(d.Fields); next++ {
		w.Skip(d.Fields[next].Type, 0)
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
	w.out = append(w.out, f.text...)
	if w.open != nil {
		w.path[len(w.path)-1] = "." + f.Name
	}
	from := len(w.out)
	w.value(f.Type, addressable)
	if !f.Quoted {
		return true
	}
	// The tag option "string" puts the value in quotes. null stays, and "NaN" has its quotes
	// already.
	if text := string(w.out[from:]); text != "null" && !(f.float && text[0] == '"') {
		w.out = plainjson.AppendText(w.out[:from], text)
	}
	return true
}

// SeekField moves to the field at path in the struct of type t at offset off. It reports false if
// a nil pointer to an embedded struct is on the path.
func (w *Writer) SeekField(t, off int, path []int) bool {
	w.Offset = off
	for _, i := range path {
		if d := &w.Descs[t]; d.Kind == codec.Pointer {
			r := w.ReadRef(d)
			if r.Tag == codec.TagNil {
				return false
			}
			t = d.Elem
			if r.Tag != codec.TagEmpty {
				w.SeekPointee(d, r)
			}
		}
		fields := w.Descs[t].Fields
		for _, f := range fields[:i] {
			w.Skip(f.Type, 0)
		}
		t = fields[i].Type
	}
	return true
}

// SeekPointee moves to the target of a pointer.
func (w *Writer) SeekPointee(d *codec.TypeDesc, r codec.Reference) {
	o := &w.Objects[r.Object]
	t := o.Type
	w.Offset = o.Offset
	if r.Tag == codec.TagInterior {
		t, _ = w.SeekRef(r)
	} else if o.Form != codec.FormSingle {
		w.Fail("a pointer to an array of objects")
	}
	if !w.sameEncoding(d.Elem, t) {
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
func (w *Writer) referenceTarget(d *codec.TypeDesc) {
	r := w.ReadRef(d)
	behind := w.Offset
	if r.Tag == codec.TagWhole || r.Tag == codec.TagInterior {
		w.followedRefs++
	}
	switch {
	case r.Tag == codec.TagNil:
		w.put("null")
	case r.Tag == codec.TagStd && (w.display || w.Options.Unexported || (w.Options.Result && isStdError(r.Name))):
		w.out = plainjson.AppendText(w.out, stdText(r.Name))
	case r.Tag == codec.TagStd: // an error or a time zone, which have no exported fields
		if w.export != nil {
			w.export.lose(LostContent, "")
		}
		w.put("{}")
	case d.Kind == codec.Map:
		w.withCycleCheck(valueKey{-1, r.Object, 0}, func() { w.mapObject(r.Object) })
	case d.Kind == codec.Slice:
		w.slice(d, r)
	case d.Kind == codec.Pointer:
		w.pointer(d, r)
	default:
		w.Fail("a reference of unknown kind")
	}
	w.Offset = behind
}

// withCycleCheck writes the target of a reference. It panics with a *codec.CycleError if that value
// is already being written.
func (w *Writer) withCycleCheck(r valueKey, write func()) {
	if w.open == nil {
		write()
		return
	}
	if to, there := w.open[r]; there && w.display {
		w.out = append(plainjson.AppendText(append(w.out, `{"$ref":`...), w.pathText(to)), '}')
		return
	} else if there {
		panic(&codec.CycleError{Path: w.pathText(len(w.path)), To: w.pathText(to)})
	}
	w.open[r] = len(w.path)
	write()
	delete(w.open, r)
}

func (w *Writer) pointer(d *codec.TypeDesc, r codec.Reference) {
	w.enter()
	defer w.leave()
	if r.Tag == codec.TagEmpty {
		if w.Descs[d.Elem].MinSize > 0 {
			w.Fail("a pointer to nothing")
		}
		w.value(d.Elem, true)
		return
	}
	elem := &w.Descs[d.Elem]
	if o := &w.Objects[r.Object]; elem.Kind == codec.Array && (o.Form == codec.FormArray || r.Tag == codec.TagInterior) {
		w.arrayBehindPointer(d, r, elem)
		return
	}
	w.SeekPointee(d, r)
	w.withCycleCheck(valueKey{d.Elem, w.Offset, 1}, func() { w.value(d.Elem, true) })
}

// arrayBehindPointer writes an array that a pointer refers to. The array can be a part of a
// slice's memory.
func (w *Writer) arrayBehindPointer(d *codec.TypeDesc, r codec.Reference, elem *codec.TypeDesc) {
	o := &w.Objects[r.Object]
	t, n := o.Type, o.Count
	w.Offset = o.Offset
	if r.Tag == codec.TagInterior {
		t, n = w.SeekRef(r)
	}
	// The reference leads to the array itself, or else to the first of its elements.
	if (w.Descs[t].Kind == codec.Array && w.Descs[elem.Elem].Kind != codec.Array) || t == d.Elem {
		w.withCycleCheck(valueKey{d.Elem, w.Offset, 1}, func() { w.value(d.Elem, true) })
		return
	}
	if elem.Len > n || !w.sameEncoding(elem.Elem, t) {
		w.Fail("an array of %d elements where there are %d", elem.Len, n)
	}
	w.withCycleCheck(valueKey{d.Elem, w.Offset, 1}, func() { w.list(elem.Elem, elem.Len, true) })
}

func (w *Writer) slice(d *codec.TypeDesc, r codec.Reference) {
	elem := &w.Descs[d.Elem]
	if r.Tag == codec.TagEmpty {
		if elem.MinSize > 0 {
			r.Len = 0
		}
		w.elements(d.Elem, r.Len)
		return
	}
	o := &w.Objects[r.Object]
	t, n := o.Type, o.Count
	w.Offset = o.Offset
	if r.Tag == codec.TagInterior {
		t, n = w.SeekRef(r)
	} else if o.Form != codec.FormArray {
		w.Fail("a slice of an object that is not an array")
	}
	if r.Len > n || !w.sameEncoding(d.Elem, t) {
		w.Fail("a slice of %d elements where there are %d", r.Len, n)
	}
	w.withCycleCheck(valueKey{d.Elem, w.Offset, -1 - r.Len}, func() { w.elements(d.Elem, r.Len) })
}

// elements writes the elements of a slice.
func (w *Writer) elements(t, n int) {
	isBytes := w.Descs[t].Kind == codec.Uint8 && !w.hasMethod(t, true, "MarshalJSON") && !w.hasMethod(t, true, "MarshalText")
	if isBytes && !w.takesRows() {
		w.put(`"`)
		w.out = base64.StdEncoding.AppendEncode(codec.GrowBuffer(w.out, base64.StdEncoding.EncodedLen(n)), w.Bytes(n))
		w.put(`"`)
		return
	}
	w.list(t, n, true)
}

// jsonMapEntry is a map entry with its key as text.
type jsonMapEntry struct {
	key string
	val int // offset of the value
}

// mapObject writes a map as an object with sorted keys, or as a list of pairs.
func (w *Writer) mapObject(obj int) {
	o := &w.Objects[obj]
	d := &w.Descs[o.Type]
	w.Offset = o.Offset
	keys, ok := w.KeyReader(d.Key)
	if !ok {
		w.mapPairs(o, d)
		return
	}
	entries := codec.Grow([]jsonMapEntry(nil), o.Count)[:o.Count]
	for i := range entries {
		entries[i].key = keys(d.Key)
		entries[i].val = w.Offset
		w.Skip(d.Elem, 0)
	}
	// As in encoding/json, integers and texts are sorted as texts. Bools, floats and complex
	// numbers, which encoding/json refuses as keys, are sorted by their numbers where they have
	// one.
	if k := w.Descs[d.Key].Kind; k <= codec.Complex128 && (k == codec.Bool || k >= codec.Float32) {
		slices.SortStableFunc(entries, func(a, b jsonMapEntry) int { return compareNumericKeys(a.key, b.key) })
	} else {
		slices.SortStableFunc(entries, func(a, b jsonMapEntry) int { return strings.Compare(a.key, b.key) })
	}
	w.enter()
	w.put("{")
	for i, e := range entries {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.out = append(plainjson.AppendText(w.out, e.key), ':')
		if w.open != nil {
			w.path[len(w.path)-1] = "[" + strconv.Quote(e.key) + "]"
		}
		if w.export != nil {
			w.export.atKey(e.key, i > 0 && entries[i-1].key == e.key)
		}
		w.Offset = e.val
		w.value(d.Elem, false)
		if len(w.out) > w.Options.MaxBytes {
			panic(&codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)})
		}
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

// KeyReader returns a function that reads a map key of type t as text. It reports false if the
// keys have no text.
func (w *Writer) KeyReader(t int) (read func(t int) string, ok bool) {
	d := &w.Descs[t]
	if d.Kind == codec.String {
		return func(int) string { return string(w.checkText(w.Bytes(w.Count(1)))) }, true
	}
	if IsMarshaled(d) {
		return func(int) string { return w.Text() }, true
	}
	if w.hasMethod(t, false, "MarshalText") {
		return w.keyByMethod, true
	}
	if d.Kind <= codec.Complex128 {
		return func(t int) string {
			from := len(w.out)
			if d := &w.Descs[t]; d.Kind >= codec.Complex64 {
				w.complex(d)
			} else {
				w.basic(d)
			}
			key := strings.Trim(string(w.out[from:]), `"`)
			w.out = w.out[:from]
			return key
		}, true
	}
	return nil, false
}

// keyByMethod reads a map key whose type has the method MarshalText.
func (w *Writer) keyByMethod(t int) string {
	from, behind := len(w.out), -1 // behind is the offset after a pointer, or -1 for other keys
	if d := &w.Descs[t]; d.Kind == codec.Pointer {
		r := w.ReadRef(d)
		behind = w.Offset
		if r.Tag == codec.TagNil {
			return ""
		}
		w.SeekPointee(d, r)
		t = d.Elem
	}
	if !w.valueByMethod(t, true, "MarshalText") {
		w.Fail("a map key without text")
	}
	if behind >= 0 {
		w.Offset = behind
	}
	var key string
	if err := json.Unmarshal(w.out[from:], &key); err != nil { // a number, such as a big.Int
		key = string(w.out[from:])
	}
	w.out = w.out[:from]
	return key
}

// mapPairs writes a map whose keys have no text as a list of [key, value].
func (w *Writer) mapPairs(o *codec.UnitObject, d *codec.TypeDesc) {
	w.enter()
	w.put("[")
	for i := range o.Count {
		if i > 0 {
			w.put(",")
		}
		if w.open != nil {
			w.path[len(w.path)-1] = "[" + strconv.Itoa(i) + "]"
		}
		w.put("[")
		w.pairPart(d.Key, "column1")
		w.put(",")
		w.pairPart(d.Elem, "column2")
		if len(w.out) > w.Options.MaxBytes {
			panic(&codec.LimitError{What: "MaxBytes", Limit: w.Options.MaxBytes, Got: len(w.out)})
		}
		w.put("]")
	}
	w.put("]")
	w.leave()
}

// pairPart writes the key or the value of a pair. A table that has a row for each pair has the part
// in a column.
func (w *Writer) pairPart(t int, column string) {
	if w.export != nil {
		w.export.at(exportStep{kind: codec.Map, name: column})
	}
	w.value(t, false)
}

// exact reports whether the JSON contains the complete value.
func (w *Writer) exact() bool {
	// JSON loses references to a common object, and text that is not valid UTF-8. In a tree, each
	// object but the root has one reference, so there are fewer references than objects.
	if w.followedRefs >= len(w.Objects) || bytes.Contains(w.out, []byte(`\ufffd`)) {
		return false
	}
	for i := range w.Descs {
		d := &w.Descs[i]
		switch {
		// The kinds after Interface are functions, channels, and opaque and refused types.
		case d.Pkg == "encoding/json" || d.Kind >= codec.Interface || d.Kind == codec.UnsafePointer:
			return false
		case d.Kind == codec.Map && w.Descs[d.Key].Kind != codec.String && w.Descs[d.Key].Kind > codec.Uintptr:
			return false
		case d.Kind == codec.Struct && !w.exactFields(i):
			return false
		// In JSON, null can mean a nil pointer, or a pointer to nil.
		case d.Kind == codec.Pointer && slices.Contains([]codec.Kind{codec.Pointer, codec.Slice, codec.Map}, w.Descs[d.Elem].Kind):
			return false
		}
	}
	return true
}

// exactFields reports whether the JSON of a struct type always contains all fields.
func (w *Writer) exactFields(t int) bool {
	fields := w.typeInfo(t).fields
	return len(fields) == len(w.Descs[t].Fields) && !slices.ContainsFunc(fields, func(f jsonFieldInfo) bool {
		k := w.Descs[f.Type].Kind
		mayOmitData := (f.OmitEmpty || f.OmitZero) && k > codec.Uintptr && k != codec.String // -0 is omitted too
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
	text    string // name as JSON, followed by a colon
	pointed bool   // the field is behind a pointer to an embedded struct
	float   bool   // a number that can be written as a string, such as "NaN"
}

// Shape returns the shape of a type for Fields.
func (w *Writer) Shape(t int) Shape[int] {
	d := &w.Descs[t]
	s := Shape[int]{kind: d.Kind, named: d.Name != "", pkg: d.Pkg, name: d.Name, elem: d.Elem}
	for _, f := range d.Fields {
		s.fields = append(s.fields, structField[int](f))
	}
	return s
}

// typeInfo returns the cached properties of a type.
func (w *Writer) typeInfo(t int) *jsonTypeInfo {
	if dt := w.types[t]; dt != nil {
		return dt
	}
	dt := &jsonTypeInfo{}
	w.types[t] = dt
	d := &w.Descs[t]
	dt.special = HoldsJSON(d) || w.hasMethod(t, true, "MarshalJSON") || w.hasMethod(t, true, "MarshalText")
	if d.Kind != codec.Struct {
		return dt
	}
	fields := Fields(t, w.Shape)
	dt.hasExported = len(fields) > 0
	switch {
	case w.display:
		fields = w.withPrivateFields(t, fields)
	case w.Options.Unexported:
		fields = fieldsWithUnexported(t, w.Shape)
	}
	for _, f := range fields {
		x := jsonFieldInfo{Field: f, text: string(plainjson.AppendText(nil, f.Name)) + ":"}
		at := t
		for _, i := range f.Path[:len(f.Path)-1] {
			at = w.Descs[at].Fields[i].Type
			if w.Descs[at].Kind == codec.Pointer {
				x.pointed, at = true, w.Descs[at].Elem
			}
		}
		x.Quoted = f.Quoted && !w.hasMethod(f.Type, true, "MarshalJSON") && !w.hasMethod(f.Type, true, "MarshalText")
		in := &w.Descs[f.Type]
		if in.Kind == codec.Pointer {
			in = &w.Descs[in.Elem]
		}
		x.float = in.Kind == codec.Float32 || in.Kind == codec.Float64
		dt.fields = append(dt.fields, x)
	}
	return dt
}

// specialValue writes a value whose type has JSON methods or belongs to package encoding/json. It
// reports false for other types.
func (w *Writer) specialValue(t int, addressable bool) bool {
	if !w.typeInfo(t).special {
		return false
	}
	d := &w.Descs[t]
	if d.Pkg == "encoding/json" {
		return w.jsonPackageValue(d)
	}
	return w.valueByMethod(t, addressable, "MarshalJSON") || w.valueByMethod(t, addressable, "MarshalText")
}

// jsonPackageValue writes a json.Number or json.RawMessage. If encoding/json would refuse its
// content, it writes a string.
func (w *Writer) jsonPackageValue(d *codec.TypeDesc) bool {
	if IsMarshaled(d) {
		w.out = codec.AppendBytes(w.out, w.Bytes(w.Count(1)))
		return true
	}
	if d.Name == "Number" {
		s := w.Text()
		if s == "" {
			s = "0"
		}
		if c := s[0]; (c == '-' || '0' <= c && c <= '9') && json.Valid([]byte(s)) && s[len(s)-1] > ' ' {
			w.put(s)
		} else {
			w.out = plainjson.AppendText(w.out, s)
		}
		return true
	}
	r := w.ReadRef(d)
	behind := w.Offset
	defer func() { w.Offset = behind }()
	if r.Tag == codec.TagNil {
		w.put("null")
		return true
	}
	var raw []byte
	if r.Tag != codec.TagEmpty {
		w.Offset = w.Objects[r.Object].Offset
		if r.Tag == codec.TagInterior {
			w.SeekRef(r)
		}
		raw = w.Bytes(r.Len)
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

// FindMethod finds a method of type t, declared by the type itself or by an embedded field. path
// leads to the embedded field. own is false if a standard library type declares the method. If
// pointer is set, methods with pointer receivers count too.
func (w *Writer) FindMethod(t int, pointer bool, method string) (path []int, own, ok bool) {
	type level struct {
		typ     int
		path    []int
		pointer bool
	}
	// Search level by level, as Go does. The shallowest method counts, and none if that level has
	// two.
	for next, depth := []level{{t, nil, pointer}}, 0; len(next) > 0 && depth < codec.MaxTypeDepth; depth++ {
		var found []level
		var after []level
		for _, l := range next {
			d := &w.Descs[l.typ]
			if d.Kind == codec.Pointer && d.Name == "" {
				l.typ, l.pointer = d.Elem, true
				d = &w.Descs[l.typ]
				if d.Kind == codec.Pointer || d.Kind == codec.Interface {
					continue
				}
			}
			if w.declaresMethod(d, l.pointer, method) {
				found = append(found, l)
				continue
			}
			if d.Kind != codec.Struct {
				continue
			}
			for i, f := range d.Fields {
				if f.Embedded {
					after = append(after, level{f.Type, append(slices.Clone(l.path), i), l.pointer})
				}
			}
		}
		if len(found) > 0 {
			d := &w.Descs[found[0].typ]
			return found[0].path, !codec.IsStdPackage(d.Pkg), len(found) == 1
		}
		next = after
	}
	return nil, false, false
}

// MethodTypes has the interface for each method that writes JSON, by the method's name.
var MethodTypes = map[string]reflect.Type{"MarshalJSON": reflect.TypeFor[json.Marshaler](),
	"MarshalText": reflect.TypeFor[encoding.TextMarshaler](), "IsZero": reflect.TypeFor[interface{ IsZero() bool }](), "Error": codec.ErrorType}

// declaresMethod reports whether a named type has a method that does not come from an embedded
// field.
func (w *Writer) declaresMethod(d *codec.TypeDesc, pointer bool, method string) bool {
	if d.Name == "" || d.Pkg == "" {
		return false
	}
	if !codec.IsStdPackage(d.Pkg) {
		name, _, _ := strings.Cut(d.Name, "[")
		return w.Options.Methods != nil && w.Options.Methods(name, method)
	}
	rt := codec.StdTypes[d.Pkg+"."+d.Name]
	if rt == nil || d.Kind != codec.Opaque {
		return false
	}
	return rt.Implements(MethodTypes[method]) || (pointer && reflect.PointerTo(rt).Implements(MethodTypes[method]))
}

func (w *Writer) hasMethod(t int, pointer bool, method string) bool {
	_, _, ok := w.FindMethod(t, pointer, method)
	return ok
}

// valueByMethod writes a value with its type's method. A nil pointer is null. It reports false if
// the type does not have the method.
func (w *Writer) valueByMethod(t int, addressable bool, method string) bool {
	path, own, ok := w.FindMethod(t, addressable, method)
	if !ok {
		return false
	}
	begin, d := w.Offset, &w.Descs[t]
	if d.Kind == codec.Pointer && w.ReadRef(d).Tag == codec.TagNil {
		w.put("null")
		return true
	}
	w.Offset = begin
	if w.export != nil {
		w.loseBesideEmbedded(t, path)
	}
	if own {
		w.leaveToMethod(t, method)
		return true
	}
	there := true // false if a nil pointer is on the way to the embedded value
	if len(path) > 0 {
		w.recordGaps(w.pointee(t), nil) // the embedded value replaces the other fields
		there = w.SeekField(t, begin, path)
		for _, i := range path {
			if d.Kind == codec.Pointer {
				d = &w.Descs[d.Elem]
			}
			d = &w.Descs[d.Fields[i].Type]
		}
	}
	if there && d.Kind == codec.Pointer {
		r := w.ReadRef(d)
		there = r.Tag != codec.TagNil
		if there {
			w.SeekPointee(d, r)
			d = &w.Descs[d.Elem]
		}
	}
	if there {
		w.opaque(d)
	} else {
		w.put("null")
	}
	w.Offset = begin
	w.Skip(t, 0)
	return true
}

// typeName returns the name of a type, or of the type behind a pointer, for an error message.
func (w *Writer) typeName(t int) string {
	if d := &w.Descs[t]; d.Kind == codec.Pointer {
		return w.typeName(d.Elem)
	}
	return codec.TypeText(w.Descs, t)
}

// opaque writes a value of a standard library type that has its own encoding.
func (w *Writer) opaque(d *codec.TypeDesc) {
	if w.export != nil && w.export.rows != nil && isTime(d) {
		w.rowTime()
		return
	}
	shown, err := codec.PlanOfReflect(codec.StdTypes[d.Pkg+"."+d.Name]).Encoding.ToJSON(w.Bytes(w.Count(1)))
	if err != nil {
		w.Fail("%s.%s: %v", d.Pkg, d.Name, err)
	}
	switch x := shown.(type) {
	case string:
		w.out = plainjson.AppendText(w.out, x)
	case json.RawMessage:
		w.out = append(w.out, x...)
	default:
		w.Fail("%s.%s has no JSON", d.Pkg, d.Name)
	}
}

// omits reports whether the tag of a field omits the value at the current offset.
func (w *Writer) omits(f *jsonFieldInfo) bool {
	return (f.OmitEmpty && w.OmitsEmpty(f.Type)) || (f.OmitZero && w.OmitsZero(f.Type))
}

// OmitsEmpty reports whether the tag option omitempty omits the value at the current offset.
func (w *Writer) OmitsEmpty(t int) bool {
	defer func(off int) { w.Offset = off }(w.Offset)
	switch d := &w.Descs[t]; d.Kind {
	case codec.Array:
		return d.Len == 0
	case codec.Opaque:
		return IsMarshaled(d) && w.Count(1) == 0
	case codec.Struct, codec.Function, codec.Chan, codec.Complex64, codec.Complex128, codec.UnsafePointer:
		return false
	case codec.Map:
		r := w.ReadRef(d)
		return r.Tag == codec.TagNil || w.Objects[r.Object].Count == 0
	case codec.Slice:
		r := w.ReadRef(d)
		return r.Tag == codec.TagNil || r.Len == 0
	}
	return w.ReadsZero(t, false)
}

// OmitsZero reports whether the tag option omitzero omits the value at the current offset.
func (w *Writer) OmitsZero(t int) bool {
	defer func(off int) { w.Offset = off }(w.Offset)
	path, own, ok := w.FindMethod(t, true, "IsZero")
	if !ok {
		return w.ReadsZero(t, w.comparesByOperator(t))
	}
	if d := &w.Descs[t]; d.Kind == codec.Pointer {
		r := w.ReadRef(d)
		if r.Tag == codec.TagNil {
			return true
		}
		w.SeekPointee(d, r)
		t = d.Elem
	}
	if own {
		w.needMethod(w.typeName(t), "IsZero")
		return false
	}
	if len(path) > 0 {
		if !w.SeekField(t, w.Offset, path) {
			return true
		}
	}
	x, err := codec.ParseClock(w.Bytes(w.Count(1))) // of the storable standard library types, only time.Time has IsZero
	return err == nil && x.IsZero()
}

// comparesByOperator reports whether package reflect compares an array or struct with its zero
// value by ==, which treats -0 as 0.
func (w *Writer) comparesByOperator(t int) bool {
	switch d := &w.Descs[t]; d.Kind {
	case codec.Array:
		return w.comparesByOperator(d.Elem) || w.Descs[d.Elem].Kind <= codec.String
	case codec.Struct:
		return !slices.ContainsFunc(d.Fields, func(f codec.FieldDesc) bool {
			k := w.Descs[f.Type].Kind
			if k == codec.Array || k == codec.Struct {
				return !w.comparesByOperator(f.Type)
			}
			return k == codec.Slice || k == codec.Map || k == codec.Function
		})
	}
	return false
}

// ReadsZero reads the value at the current offset and reports whether it is the zero value. If
// equal is set, -0 counts as zero.
func (w *Writer) ReadsZero(t int, equal bool) bool {
	switch d := &w.Descs[t]; d.Kind {
	case codec.Array:
		zero := true
		for range d.Len {
			zero = w.ReadsZero(d.Elem, equal) && zero
		}
		return zero
	case codec.Struct:
		zero := true
		for _, f := range d.Fields {
			zero = w.ReadsZero(f.Type, equal) && zero
		}
		return zero
	case codec.Opaque:
		b := w.Bytes(w.Count(1))
		rt := codec.StdTypes[d.Pkg+"."+d.Name]
		if rt == nil {
			return len(b) == 0
		}
		empty, err := codec.PlanOfReflect(rt).Encoding.Encode(reflect.New(rt).UnsafePointer())
		return err == nil && bytes.Equal(b, empty)
	case codec.Float32:
		f := math.Float32frombits(binary.LittleEndian.Uint32(w.Bytes(4)))
		return f == 0 && (equal || !math.Signbit(float64(f)))
	case codec.Float64:
		f := math.Float64frombits(binary.LittleEndian.Uint64(w.Bytes(8)))
		return f == 0 && (equal || !math.Signbit(f))
	default: // the zero values of all other types are encoded as zero bytes
		from := w.Offset
		w.Skip(t, 0)
		return !slices.ContainsFunc(w.Data[from:w.Offset], func(b byte) bool { return b != 0 })
	}
}
