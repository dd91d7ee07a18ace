package value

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
)

// Marshal returns root index of a unit as JSON. The JSON is complete, and equals the output of
// encoding/json without HTML escaping for the same value in compiled Go. Values that
// encoding/json refuses have a notation of their own: NaN, infinities and complex numbers are
// strings, a map whose keys have no text is a list of [key, value], and a function is {"$func":
// name}. A variable of type error is its text.
//
// The error is a *CycleError, a *LimitError, a *MethodError or a *CorruptError.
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
func marshal(data []byte, index int, opt MarshalOptions) (json.RawMessage, *jsonWriter, error) {
	w := &jsonWriter{opt: opt.withDefaults()}
	j, err := w.write(data, index)
	_, large := errors.AsType[*LimitError](err)
	if errors.Is(err, errMaybeCycle) || large { // repeat with cycle detection, which is slower
		w = &jsonWriter{opt: w.opt, open: map[valueKey]int{}}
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
	// *MethodError if a value needs one. If Methods is nil, no type has such methods.
	Methods func(name, method string) bool
	// Result selects the JSON of results, which hides no loss. An error or a big.Int is not {}, but its text or
	// number, and text that is not valid UTF-8 is refused. Methods must then also report the method Error.
	Result bool
}

func (o MarshalOptions) withDefaults() MarshalOptions {
	if o.MaxBytes <= 0 {
		o.MaxBytes = DefaultMaxJSON
	}
	return o
}

// CycleError is returned for a value that contains itself, or that is nested too deeply for
// encoding/json to read.
type CycleError struct {
	Path string // Go-like path to the reference, with JSON names of fields: "$.Next"
	To   string // path of the value that the reference leads back to; empty if the value is nested too deeply
}

func (e *CycleError) Error() string {
	if e.To == "" {
		return fmt.Sprintf("the value cannot be written as JSON: it is nested more than %d levels deep", maxMarshalDepth)
	}
	return fmt.Sprintf("the value cannot be written as JSON: %s leads back to %s", e.Path, e.To)
}

// MethodError is returned if a method of a value's type writes or reads its JSON. Only an engine
// can call it.
type MethodError struct {
	Type   string
	Method string
}

func (e *MethodError) Error() string {
	return fmt.Sprintf("type %s defines its own JSON with the method %s, which only a cell can call", e.Type, e.Method)
}

// maxMarshalDepth limits the nesting of JSON, in levels. encoding/json reads no more.
const maxMarshalDepth = 10_000

// cycleCheckDepth is the nesting, in levels, from which a value is checked for cycles.
const cycleCheckDepth = 200

// errMaybeCycle is the panic value and error for a value that is nested deeply enough to contain
// itself.
var errMaybeCycle = &CycleError{}

// valueKey identifies a value in the data that is being written.
type valueKey struct{ typ, offset, len int }

// jsonWriter writes one root as JSON.
type jsonWriter struct {
	unitReader
	opt          MarshalOptions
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

	allDigitsBelow float64 // a large float below this size is written as an exact integer
}

// write returns the JSON of root index.
func (w *jsonWriter) write(data []byte, index int) (j json.RawMessage, err error) {
	defer func() {
		if err != nil {
			j = nil
		}
	}()
	defer recoverError(&err)
	w.data = data
	roots := w.indexObjects()
	if index < 0 || index >= len(roots) {
		return nil, fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	w.types = make([]*jsonTypeInfo, len(w.descs))
	w.out = make([]byte, 0, 64)
	w.off = w.objs[index].offset
	if w.open != nil {
		w.open[valueKey{roots[index], w.off, 1}] = 0
	}
	if d := &w.descs[roots[index]]; d.kind == kInterface && d.name == "error" {
		w.errorText(roots[index])
	} else {
		w.value(roots[index], false)
	}
	if len(w.out) > w.opt.MaxBytes {
		return nil, &LimitError{"MaxBytes", w.opt.MaxBytes, len(w.out)}
	}
	return w.out, nil
}

// errorText writes the text of an error that is a variable of its own. Most errors have no
// exported fields, so encoding/json would write {}. root is the type number of the interface.
func (w *jsonWriter) errorText(root int) {
	at := w.off
	v := view{unitReader: w.unitReader, lim: ViewLimits{MaxDepth: maxMarshalDepth, MaxBytes: w.opt.MaxBytes}, seen: map[shownPart]string{}}
	if t, ok := v.interfaceType(); ok {
		v.show(t, "$", 0)
		if v.out[0] == '"' && !(w.opt.Result && bytes.Contains(v.out, []byte(`\ufffd`))) {
			w.out = append(w.out, v.out...)
			return
		}
	}
	w.off = at
	w.value(root, false)
}

func (w *jsonWriter) put(s string) { w.out = append(w.out, s...) }

// enter begins a level of nesting and adds an empty step to the path, which the caller sets.
// leave ends the level.
func (w *jsonWriter) enter() {
	w.depth++
	if w.export != nil {
		w.export.steps = append(w.export.steps, exportStep{})
	}
	switch {
	case w.open != nil:
		w.path = append(w.path, "")
		if w.depth > maxMarshalDepth {
			panic(&CycleError{Path: w.pathText(0)})
		}
	case w.depth > cycleCheckDepth:
		panic(errMaybeCycle)
	}
	if len(w.out) > w.opt.MaxBytes {
		panic(&LimitError{"MaxBytes", w.opt.MaxBytes, len(w.out)})
	}
}

func (w *jsonWriter) leave() {
	w.depth--
	if w.export != nil {
		w.export.steps = w.export.steps[:w.depth]
	}
	if w.open != nil {
		w.path = w.path[:len(w.path)-1]
	}
}

// pathText returns the first n steps of the path as text.
func (w *jsonWriter) pathText(n int) string { return "$" + strings.Join(w.path[:n], "") }

// value writes the value of type t at the current offset and moves to its end. addressable
// reports whether encoding/json would call methods with pointer receivers.
func (w *jsonWriter) value(t int, addressable bool) {
	w.out = growBuffer(w.out, 0)
	if w.export != nil && w.exportValue(t, addressable) {
		return
	}
	d := &w.descs[t]
	switch d.kind {
	case kBool, kInt, kInt8, kInt16, kInt32, kInt64, kUint, kUint8, kUint16, kUint32, kUint64, kUintptr, kFloat32, kFloat64, kString:
		if dt := w.types[t]; dt == nil || dt.special {
			if w.specialValue(t, addressable) {
				return
			}
		}
		w.basic(d)
		return
	case kComplex64, kComplex128:
		w.complex(d)
		return
	}
	addressable = addressable || w.display && d.kind == kOpaque // people see the digits of a big.Int
	if w.display && w.displayValue(t) || w.specialValue(t, addressable) || w.opt.Result && w.emptiedValue(t) {
		return
	}
	switch d.kind {
	case kOpaque:
		if stdTypes[d.pkg+"."+d.name] == nil { // without the type, its JSON is unknown
			w.leaveToMethod(t, "MarshalJSON")
			return
		}
		w.bytes(w.count(1))
		w.put("{}")
	case kArray:
		w.list(d.elem, d.len, addressable)
	case kStruct:
		w.object(t, addressable)
	case kInterface:
		if held, ok := w.interfaceType(); ok {
			w.heldValue(held)
			return
		}
		w.put("null")
	case kFunc:
		w.function()
	case kRefused:
		w.fail("a value of type %s", d.text)
	default:
		w.referenceTarget(d)
	}
}

// heldValue writes the value in an interface.
func (w *jsonWriter) heldValue(t int) {
	if w.export == nil {
		w.value(t, false)
		return
	}
	w.export.interfaces++
	w.value(t, false)
	w.export.interfaces--
}

func (w *jsonWriter) basic(d *typeDesc) {
	switch d.kind {
	case kBool:
		w.out = strconv.AppendBool(w.out, w.bool())
	case kInt8:
		w.out = strconv.AppendInt(w.out, int64(int8(w.byte())), 10)
	case kUint8:
		w.out = strconv.AppendUint(w.out, uint64(w.byte()), 10)
	case kFloat32:
		w.number(w.float(kFloat32), 32)
	case kFloat64:
		w.number(w.float(kFloat64), 64)
	case kString:
		text := w.checkText(w.bytes(w.count(1)))
		w.out = plainjson.AppendText(growBuffer(w.out, len(text)+len(text)/4), text) // with room for escapes
	case kInt, kInt16, kInt32, kInt64:
		w.out = strconv.AppendInt(w.out, w.varint(), 10)
	default:
		w.out = strconv.AppendUint(w.out, w.uint(), 10)
	}
}

// float reads a float of kind k.
// float reads a number of the kind kFloat32 or kFloat64.
func (r *reader) float(k kind) float64 {
	if k == kFloat32 {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(r.bytes(4))))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(r.bytes(8)))
}

func (w *jsonWriter) number(f float64, bits int) {
	if size := math.Abs(f); bits == 64 && size > 1<<53 && size < w.allDigitsBelow {
		w.out = strconv.AppendFloat(w.out, f, 'f', 0, bits)
		return
	}
	w.out = plainjson.AppendFloat(w.out, f, bits)
}

func (w *jsonWriter) complex(d *typeDesc) {
	half, bits := kFloat64, 128
	if d.kind == kComplex64 {
		half, bits = kFloat32, 64
	}
	re := w.float(half)
	w.put(`"` + strconv.FormatComplex(complex(re, w.float(half)), 'g', -1, bits) + `"`)
}

func (w *jsonWriter) function() {
	name := w.skipFunc(0)
	if name == "" {
		w.put("null")
		return
	}
	w.put(`{"$func":`)
	w.out = append(plainjson.AppendText(w.out, name), '}')
}

// list writes n consecutive values of type t as an array.
func (w *jsonWriter) list(t, n int, addressable bool) {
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
			w.export.at(exportStep{kind: kSlice, index: i})
		}
		w.value(t, addressable)
		if len(w.out) > w.opt.MaxBytes {
			panic(&LimitError{"MaxBytes", w.opt.MaxBytes, len(w.out)})
		}
	}
	w.out = append(w.out, ']')
	w.leave()
}

// object writes a struct.
func (w *jsonWriter) object(t int, addressable bool) {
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
func (w *jsonWriter) eachField(t int, visit func(f *jsonFieldInfo) bool) {
	begin, d := w.off, &w.descs[t]
	next := 0 // index of the field at the current offset
	for i, fields := 0, w.typeInfo(t).fields; i < len(fields); i++ {
		f := &fields[i]
		if len(f.path) == 1 {
			for ; next < f.path[0]; next++ {
				w.skip(d.fields[next].typ, 0)
			}
			next++
			if !visit(f) {
				w.skip(f.typ, 0)
			}
			continue
		}
		here := w.off
		if w.seekField(t, begin, f.path) {
			visit(f)
		}
		w.off = here
	}
	for ; next < len(d.fields); next++ {
		w.skip(d.fields[next].typ, 0)
	}
}

// field writes the name and value of the field at the current offset. It reports false if the
// field's tag omits it.
func (w *jsonWriter) field(f *jsonFieldInfo, addressable bool) bool {
	if w.omits(f) {
		return false
	}
	if w.out[len(w.out)-1] != '{' {
		w.out = append(w.out, ',')
	}
	w.out = append(w.out, f.text...)
	if w.open != nil {
		w.path[len(w.path)-1] = "." + f.name
	}
	from := len(w.out)
	w.value(f.typ, addressable)
	if !f.quoted {
		return true
	}
	if text := string(w.out[from:]); text != "null" && !(f.float && text[0] == '"') {
		w.out = plainjson.AppendText(w.out[:from], text)
	}
	return true
}

// seekField moves to the field at path in the struct of type t at offset off. It reports false if
// a nil pointer to an embedded struct is on the path.
func (w *jsonWriter) seekField(t, off int, path []int) bool {
	w.off = off
	for _, i := range path {
		if d := &w.descs[t]; d.kind == kPointer {
			r := w.readRef(d)
			if r.tag == tagNil {
				return false
			}
			t = d.elem
			if r.tag != tagEmpty {
				w.seekPointee(d, r)
			}
		}
		fields := w.descs[t].fields
		for _, f := range fields[:i] {
			w.skip(f.typ, 0)
		}
		t = fields[i].typ
	}
	return true
}

// seekPointee moves to the target of a pointer.
func (w *jsonWriter) seekPointee(d *typeDesc, r reference) {
	o := &w.objs[r.object]
	t := o.typ
	w.off = o.offset
	if r.tag == tagInterior {
		t, _ = w.seekRef(r)
	} else if o.form != formSingle {
		w.fail("a pointer to an array of objects")
	}
	if !w.sameEncoding(d.elem, t) {
		w.fail("a pointer to a value of another type")
	}
}

// sameEncoding reports whether two types have the same encoding, as far as their kinds show it.
// Go converts pointers between such types.
func (w *jsonWriter) sameEncoding(a, b int) bool {
	x, y := &w.descs[a], &w.descs[b]
	return a == b || x.kind == y.kind && len(x.fields) == len(y.fields) && x.len == y.len || x.kind == kArray && x.fixed == y.fixed
}

// referenceTarget writes the target of a reference.
func (w *jsonWriter) referenceTarget(d *typeDesc) {
	r := w.readRef(d)
	behind := w.off
	if r.tag == tagWhole || r.tag == tagInterior {
		w.followedRefs++
	}
	switch {
	case r.tag == tagNil:
		w.put("null")
	case r.tag == tagStd && (w.display || w.opt.Result && isStdError(r.name)):
		w.out = plainjson.AppendText(w.out, stdText(r.name))
	case r.tag == tagStd: // an error or a time zone, which have no exported fields
		if w.export != nil {
			w.export.lose(LostContent, "")
		}
		w.put("{}")
	case d.kind == kMap:
		w.withCycleCheck(valueKey{-1, r.object, 0}, func() { w.mapObject(r.object) })
	case d.kind == kSlice:
		w.slice(d, r)
	case d.kind == kPointer:
		w.pointer(d, r)
	default:
		w.fail("a reference of unknown kind")
	}
	w.off = behind
}

// withCycleCheck writes the target of a reference. It panics with a *CycleError if that value is
// already being written.
func (w *jsonWriter) withCycleCheck(r valueKey, write func()) {
	if w.open == nil {
		write()
		return
	}
	if to, there := w.open[r]; there && w.display {
		w.out = append(plainjson.AppendText(append(w.out, `{"$ref":`...), w.pathText(to)), '}')
		return
	} else if there {
		panic(&CycleError{Path: w.pathText(len(w.path)), To: w.pathText(to)})
	}
	w.open[r] = len(w.path)
	write()
	delete(w.open, r)
}

func (w *jsonWriter) pointer(d *typeDesc, r reference) {
	w.enter()
	defer w.leave()
	if r.tag == tagEmpty {
		if w.descs[d.elem].minSize > 0 {
			w.fail("a pointer to nothing")
		}
		w.value(d.elem, true)
		return
	}
	elem := &w.descs[d.elem]
	if o := &w.objs[r.object]; elem.kind == kArray && (o.form == formArray || r.tag == tagInterior) {
		w.arrayBehindPointer(d, r, elem)
		return
	}
	w.seekPointee(d, r)
	w.withCycleCheck(valueKey{d.elem, w.off, 1}, func() { w.value(d.elem, true) })
}

// arrayBehindPointer writes an array that a pointer refers to. The array can be a part of a
// slice's memory.
func (w *jsonWriter) arrayBehindPointer(d *typeDesc, r reference, elem *typeDesc) {
	o := &w.objs[r.object]
	t, n := o.typ, o.count
	w.off = o.offset
	if r.tag == tagInterior {
		t, n = w.seekRef(r)
	}
	if w.descs[t].kind == kArray && w.descs[elem.elem].kind != kArray || t == d.elem {
		w.withCycleCheck(valueKey{d.elem, w.off, 1}, func() { w.value(d.elem, true) })
		return
	}
	if elem.len > n || !w.sameEncoding(elem.elem, t) {
		w.fail("an array of %d elements where there are %d", elem.len, n)
	}
	w.withCycleCheck(valueKey{d.elem, w.off, 1}, func() { w.list(elem.elem, elem.len, true) })
}

func (w *jsonWriter) slice(d *typeDesc, r reference) {
	elem := &w.descs[d.elem]
	if r.tag == tagEmpty {
		if elem.minSize > 0 {
			r.len = 0
		}
		w.elements(d.elem, r.len)
		return
	}
	o := &w.objs[r.object]
	t, n := o.typ, o.count
	w.off = o.offset
	if r.tag == tagInterior {
		t, n = w.seekRef(r)
	} else if o.form != formArray {
		w.fail("a slice of an object that is not an array")
	}
	if r.len > n || !w.sameEncoding(d.elem, t) {
		w.fail("a slice of %d elements where there are %d", r.len, n)
	}
	w.withCycleCheck(valueKey{d.elem, w.off, -1 - r.len}, func() { w.elements(d.elem, r.len) })
}

// elements writes the elements of a slice.
func (w *jsonWriter) elements(t, n int) {
	if w.descs[t].kind == kUint8 && !w.hasMethod(t, true, "MarshalJSON") && !w.hasMethod(t, true, "MarshalText") {
		w.put(`"`)
		w.out = base64.StdEncoding.AppendEncode(growBuffer(w.out, base64.StdEncoding.EncodedLen(n)), w.bytes(n))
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
func (w *jsonWriter) mapObject(obj int) {
	o := &w.objs[obj]
	d := &w.descs[o.typ]
	w.off = o.offset
	keys, ok := w.keyReader(d.key)
	if !ok {
		w.mapPairs(o, d)
		return
	}
	entries := grow([]jsonMapEntry(nil), o.count)[:o.count]
	for i := range entries {
		entries[i].key = keys(d.key)
		entries[i].val = w.off
		w.skip(d.elem, 0)
	}
	if k := w.descs[d.key].kind; k <= kComplex128 && (k == kBool || k >= kFloat32) {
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
		w.off = e.val
		w.value(d.elem, false)
		if len(w.out) > w.opt.MaxBytes {
			panic(&LimitError{"MaxBytes", w.opt.MaxBytes, len(w.out)})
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

// keyReader returns a function that reads a map key of type t as text. It reports false if the
// keys have no text.
func (w *jsonWriter) keyReader(t int) (read func(t int) string, ok bool) {
	d := &w.descs[t]
	if d.kind == kString {
		return func(int) string { return string(w.checkText(w.bytes(w.count(1)))) }, true
	}
	if d.isMarshaled() {
		return func(int) string { return w.string() }, true
	}
	if w.hasMethod(t, false, "MarshalText") {
		return w.keyByMethod, true
	}
	if d.kind <= kComplex128 {
		return func(t int) string {
			from := len(w.out)
			if d := &w.descs[t]; d.kind >= kComplex64 {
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
func (w *jsonWriter) keyByMethod(t int) string {
	from, behind := len(w.out), -1
	if d := &w.descs[t]; d.kind == kPointer {
		r := w.readRef(d)
		behind = w.off
		if r.tag == tagNil {
			return ""
		}
		w.seekPointee(d, r)
		t = d.elem
	}
	if !w.valueByMethod(t, true, "MarshalText") {
		w.fail("a map key without text")
	}
	if behind >= 0 {
		w.off = behind
	}
	var key string
	if err := json.Unmarshal(w.out[from:], &key); err != nil { // a number, such as a big.Int
		key = string(w.out[from:])
	}
	w.out = w.out[:from]
	return key
}

// mapPairs writes a map whose keys have no text as a list of [key, value].
func (w *jsonWriter) mapPairs(o *unitObject, d *typeDesc) {
	w.enter()
	w.put("[")
	for i := range o.count {
		if i > 0 {
			w.put(",")
		}
		if w.open != nil {
			w.path[len(w.path)-1] = "[" + strconv.Itoa(i) + "]"
		}
		w.put("[")
		w.pairPart(d.key, "column1")
		w.put(",")
		w.pairPart(d.elem, "column2")
		if len(w.out) > w.opt.MaxBytes {
			panic(&LimitError{"MaxBytes", w.opt.MaxBytes, len(w.out)})
		}
		w.put("]")
	}
	w.put("]")
	w.leave()
}

// pairPart writes the key or the value of a pair. A table that has a row for each pair has the part in a column.
func (w *jsonWriter) pairPart(t int, column string) {
	if w.export != nil {
		w.export.at(exportStep{kind: kMap, name: column})
	}
	w.value(t, false)
}

// exact reports whether the JSON contains the complete value.
func (w *jsonWriter) exact() bool {
	// JSON loses references to a common object, and text that is not valid UTF-8.
	if w.followedRefs >= len(w.objs) || bytes.Contains(w.out, []byte(`\ufffd`)) {
		return false
	}
	for i := range w.descs {
		d := &w.descs[i]
		switch {
		case d.pkg == "encoding/json" || d.kind >= kInterface || d.kind == kUnsafePointer:
			return false
		case d.kind == kMap && w.descs[d.key].kind != kString && w.descs[d.key].kind > kUintptr:
			return false
		case d.kind == kStruct && !w.exactFields(i):
			return false
		case d.kind == kPointer && slices.Contains([]kind{kPointer, kSlice, kMap}, w.descs[d.elem].kind): // null has two meanings
			return false
		}
	}
	return true
}

// exactFields reports whether the JSON of a struct type always contains all fields.
func (w *jsonWriter) exactFields(t int) bool {
	fields := w.typeInfo(t).fields
	return len(fields) == len(w.descs[t].fields) && !slices.ContainsFunc(fields, func(f jsonFieldInfo) bool {
		return len(f.path) > 1 || (f.omitEmpty || f.omitZero) && w.descs[f.typ].kind > kUintptr && w.descs[f.typ].kind != kString // -0 is omitted too
	})
}

// jsonTypeInfo caches the properties of a type.
type jsonTypeInfo struct {
	special bool            // encoding/json calls its methods or treats it specially
	fields  []jsonFieldInfo // fields of a struct
}

// jsonFieldInfo is a field of a struct that its JSON can contain.
type jsonFieldInfo struct {
	jsonField[int]
	text    string // name as JSON, followed by a colon
	pointed bool   // the field is behind a pointer to an embedded struct
	float   bool   // a number that can be written as a string, such as "NaN"
}

// shape returns the shape of a type for jsonFields.
func (w *jsonWriter) shape(t int) structShape[int] {
	d := &w.descs[t]
	s := structShape[int]{kind: d.kind, named: d.name != "", elem: d.elem}
	for _, f := range d.fields {
		s.fields = append(s.fields, structField[int](f))
	}
	return s
}

// typeInfo returns the cached properties of a type.
func (w *jsonWriter) typeInfo(t int) *jsonTypeInfo {
	if dt := w.types[t]; dt != nil {
		return dt
	}
	dt := &jsonTypeInfo{}
	w.types[t] = dt
	d := &w.descs[t]
	dt.special = d.holdsJSON() || w.hasMethod(t, true, "MarshalJSON") || w.hasMethod(t, true, "MarshalText")
	if d.kind != kStruct {
		return dt
	}
	fields := jsonFields(t, w.shape)
	if w.display {
		fields = w.withPrivateFields(t, fields)
	}
	for _, f := range fields {
		x := jsonFieldInfo{jsonField: f, text: string(plainjson.AppendText(nil, f.name)) + ":"}
		at := t
		for _, i := range f.path[:len(f.path)-1] {
			at = w.descs[at].fields[i].typ
			if w.descs[at].kind == kPointer {
				x.pointed, at = true, w.descs[at].elem
			}
		}
		x.quoted = f.quoted && !w.hasMethod(f.typ, true, "MarshalJSON") && !w.hasMethod(f.typ, true, "MarshalText")
		in := &w.descs[f.typ]
		if in.kind == kPointer {
			in = &w.descs[in.elem]
		}
		x.float = in.kind == kFloat32 || in.kind == kFloat64
		dt.fields = append(dt.fields, x)
	}
	return dt
}

// specialValue writes a value whose type has JSON methods or belongs to package encoding/json. It
// reports false for other types.
func (w *jsonWriter) specialValue(t int, addressable bool) bool {
	if !w.typeInfo(t).special {
		return false
	}
	d := &w.descs[t]
	if d.pkg == "encoding/json" {
		return w.jsonPackageValue(d)
	}
	return w.valueByMethod(t, addressable, "MarshalJSON") || w.valueByMethod(t, addressable, "MarshalText")
}

// jsonPackageValue writes a json.Number or json.RawMessage. If encoding/json would refuse its
// content, it writes a string.
func (w *jsonWriter) jsonPackageValue(d *typeDesc) bool {
	if d.isMarshaled() {
		w.out = appendBytes(w.out, w.bytes(w.count(1)))
		return true
	}
	if d.name == "Number" {
		s := w.string()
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
	r := w.readRef(d)
	behind := w.off
	defer func() { w.off = behind }()
	if r.tag == tagNil {
		w.put("null")
		return true
	}
	var raw []byte
	if r.tag != tagEmpty {
		w.off = w.objs[r.object].offset
		if r.tag == tagInterior {
			w.seekRef(r)
		}
		raw = w.bytes(r.len)
		needMemory(2 * len(raw))
	}
	var b bytes.Buffer
	if json.Compact(&b, raw) == nil {
		w.out = append(w.out, b.Bytes()...)
		return true
	}
	w.put(`"` + base64.StdEncoding.EncodeToString(raw) + `"`)
	return true
}

// findMethod finds a method of type t, declared by the type itself or by an embedded field. path
// leads to the embedded field. own is false if a standard library type declares the method. If
// pointer is set, methods with pointer receivers count too.
func (w *jsonWriter) findMethod(t int, pointer bool, method string) (path []int, own, ok bool) {
	type level struct {
		typ     int
		path    []int
		pointer bool
	}
	for next, depth := []level{{t, nil, pointer}}, 0; len(next) > 0 && depth < maxTypeDepth; depth++ {
		var found []level
		var after []level
		for _, l := range next {
			d := &w.descs[l.typ]
			if d.kind == kPointer && d.name == "" {
				l.typ, l.pointer = d.elem, true
				d = &w.descs[l.typ]
				if d.kind == kPointer || d.kind == kInterface {
					continue
				}
			}
			if w.declaresMethod(d, l.pointer, method) {
				found = append(found, l)
				continue
			}
			if d.kind != kStruct {
				continue
			}
			for i, f := range d.fields {
				if f.embedded {
					after = append(after, level{f.typ, append(slices.Clone(l.path), i), l.pointer})
				}
			}
		}
		if len(found) > 0 {
			d := &w.descs[found[0].typ]
			return found[0].path, !isStdPackage(d.pkg), len(found) == 1
		}
		next = after
	}
	return nil, false, false
}

var methodTypes = map[string]reflect.Type{"MarshalJSON": reflect.TypeFor[json.Marshaler](),
	"MarshalText": reflect.TypeFor[encoding.TextMarshaler](), "IsZero": reflect.TypeFor[interface{ IsZero() bool }](), "Error": errorType}

// declaresMethod reports whether a named type has a method that does not come from an embedded
// field.
func (w *jsonWriter) declaresMethod(d *typeDesc, pointer bool, method string) bool {
	if d.name == "" || d.pkg == "" {
		return false
	}
	if !isStdPackage(d.pkg) {
		name, _, _ := strings.Cut(d.name, "[")
		return w.opt.Methods != nil && w.opt.Methods(name, method)
	}
	rt := stdTypes[d.pkg+"."+d.name]
	if rt == nil || d.kind != kOpaque {
		return false
	}
	return rt.Implements(methodTypes[method]) || pointer && reflect.PointerTo(rt).Implements(methodTypes[method])
}

func (w *jsonWriter) hasMethod(t int, pointer bool, method string) bool {
	_, _, ok := w.findMethod(t, pointer, method)
	return ok
}

// valueByMethod writes a value with its type's method. A nil pointer is null. It reports false if
// the type does not have the method.
func (w *jsonWriter) valueByMethod(t int, addressable bool, method string) bool {
	path, own, ok := w.findMethod(t, addressable, method)
	if !ok {
		return false
	}
	begin, d := w.off, &w.descs[t]
	if d.kind == kPointer && w.readRef(d).tag == tagNil {
		w.put("null")
		return true
	}
	w.off = begin
	if w.export != nil {
		w.loseBesideEmbedded(t, path)
	}
	if own {
		w.leaveToMethod(t, method)
		return true
	}
	there := true
	if len(path) > 0 {
		there = w.seekField(t, begin, path)
		for _, i := range path {
			if d.kind == kPointer {
				d = &w.descs[d.elem]
			}
			d = &w.descs[d.fields[i].typ]
		}
	}
	if there && d.kind == kPointer {
		r := w.readRef(d)
		there = r.tag != tagNil
		if there {
			w.seekPointee(d, r)
			d = &w.descs[d.elem]
		}
	}
	if there {
		w.opaque(d)
	} else {
		w.put("null")
	}
	w.off = begin
	w.skip(t, 0)
	return true
}

// typeName returns the name of a type, or of the type behind a pointer, for an error message.
func (w *jsonWriter) typeName(t int) string {
	if d := &w.descs[t]; d.kind == kPointer {
		return w.typeName(d.elem)
	}
	return typeText(w.descs, t)
}

// opaque writes a value of a standard library type that has its own encoding.
func (w *jsonWriter) opaque(d *typeDesc) {
	shown, err := planOfReflect(stdTypes[d.pkg+"."+d.name]).opaque.toJSON(w.bytes(w.count(1)))
	if err != nil {
		w.fail("%s.%s: %v", d.pkg, d.name, err)
	}
	switch x := shown.(type) {
	case string:
		w.out = plainjson.AppendText(w.out, x)
	case json.RawMessage:
		w.out = append(w.out, x...)
	default:
		w.fail("%s.%s has no JSON", d.pkg, d.name)
	}
}

// omits reports whether the tag of a field omits the value at the current offset.
func (w *jsonWriter) omits(f *jsonFieldInfo) bool {
	return (f.omitEmpty && w.omitsEmpty(f.typ)) || (f.omitZero && w.omitsZero(f.typ))
}

// omitsEmpty reports whether the tag option omitempty omits the value at the current offset.
func (w *jsonWriter) omitsEmpty(t int) bool {
	defer func(off int) { w.off = off }(w.off)
	switch d := &w.descs[t]; d.kind {
	case kArray:
		return d.len == 0
	case kOpaque:
		return d.isMarshaled() && w.count(1) == 0
	case kStruct, kFunc, kChan, kComplex64, kComplex128, kUnsafePointer:
		return false
	case kMap:
		r := w.readRef(d)
		return r.tag == tagNil || w.objs[r.object].count == 0
	case kSlice:
		r := w.readRef(d)
		return r.tag == tagNil || r.len == 0
	}
	return w.readsZero(t, false)
}

// omitsZero reports whether the tag option omitzero omits the value at the current offset.
func (w *jsonWriter) omitsZero(t int) bool {
	defer func(off int) { w.off = off }(w.off)
	path, own, ok := w.findMethod(t, true, "IsZero")
	if !ok {
		return w.readsZero(t, w.comparesByOperator(t))
	}
	if d := &w.descs[t]; d.kind == kPointer {
		r := w.readRef(d)
		if r.tag == tagNil {
			return true
		}
		w.seekPointee(d, r)
		t = d.elem
	}
	if own {
		w.needMethod(w.typeName(t), "IsZero")
		return false
	}
	if len(path) > 0 {
		if !w.seekField(t, w.off, path) {
			return true
		}
	}
	x, err := parseClock(w.bytes(w.count(1))) // of the storable standard library types, only time.Time has IsZero
	return err == nil && x.IsZero()
}

// comparesByOperator reports whether package reflect compares an array or struct with its zero
// value by ==, which treats -0 as 0.
func (w *jsonWriter) comparesByOperator(t int) bool {
	switch d := &w.descs[t]; d.kind {
	case kArray:
		return w.comparesByOperator(d.elem) || w.descs[d.elem].kind <= kString
	case kStruct:
		return !slices.ContainsFunc(d.fields, func(f fieldDesc) bool {
			k := w.descs[f.typ].kind
			return k == kSlice || k == kMap || k == kFunc || (k == kArray || k == kStruct) && !w.comparesByOperator(f.typ)
		})
	}
	return false
}

// readsZero reads the value at the current offset and reports whether it is the zero value. If
// equal is set, -0 counts as zero.
func (w *jsonWriter) readsZero(t int, equal bool) bool {
	switch d := &w.descs[t]; d.kind {
	case kArray:
		zero := true
		for range d.len {
			zero = w.readsZero(d.elem, equal) && zero
		}
		return zero
	case kStruct:
		zero := true
		for _, f := range d.fields {
			zero = w.readsZero(f.typ, equal) && zero
		}
		return zero
	case kOpaque:
		b := w.bytes(w.count(1))
		rt := stdTypes[d.pkg+"."+d.name]
		if rt == nil {
			return len(b) == 0
		}
		empty, err := planOfReflect(rt).opaque.encode(reflect.New(rt).UnsafePointer())
		return err == nil && bytes.Equal(b, empty)
	case kFloat32:
		f := math.Float32frombits(binary.LittleEndian.Uint32(w.bytes(4)))
		return f == 0 && (equal || !math.Signbit(float64(f)))
	case kFloat64:
		f := math.Float64frombits(binary.LittleEndian.Uint64(w.bytes(8)))
		return f == 0 && (equal || !math.Signbit(f))
	default: // the zero values of all other types are encoded as zero bytes
		from := w.off
		w.skip(t, 0)
		return !slices.ContainsFunc(w.data[from:w.off], func(b byte) bool { return b != 0 })
	}
}
