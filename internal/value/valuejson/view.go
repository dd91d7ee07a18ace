package valuejson

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// View returns the root of a unit with the given index as JSON for people. Nothing decodes it,
// because it loses information:
//
//   - []byte is a base64 string. NaN, infinities and complex numbers are strings.
//   - Structs are objects with all fields, also private ones, named as in encoding/json.
//   - Maps are objects with sorted keys, or lists of [key, value] if the keys have no basic type.
//   - Errors of the standard library are their text.
//   - A value that occurs again, or that contains itself, is {"$ref": path}.
//   - A value that exceeds the limits is {"$truncated": true}.
//
// The error is a *codec.CorruptError.
func View(data []byte, index int, lim ViewLimits) (j json.RawMessage, err error) {
	defer codec.RecoverError(&err)
	v := view{UnitReader: codec.UnitReader{Reader: codec.Reader{Data: data}}, lim: lim.withDefaults(), seen: map[shownPart]string{}}
	roots := v.IndexObjects()
	if index < 0 || index >= len(roots) {
		return nil, fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	v.seen[shownPart{obj: index, n: 1}] = "$" // the root, to which a pointer can lead back
	v.Offset = v.Objects[index].Offset
	v.show(roots[index], "$", 0)
	return v.out, nil
}

// shownPart identifies a part of an object: n elements from offset at.
type shownPart struct {
	obj, at, n int
	slice      bool
}

// view writes the JSON view of one unit.
type view struct {
	codec.UnitReader
	lim   ViewLimits
	seen  map[shownPart]string // path at which each part was shown first
	names map[*codec.TypeDesc]viewNames
	out   []byte
}

// viewNames has the names of a struct's fields in a view. fields has one for each field, and "" for
// an embedded struct whose fields appear in the outer object. all has every key of that object.
type viewNames struct{ fields, all []string }

// structNames returns the names of the fields of a struct.
func (v *view) structNames(d *codec.TypeDesc) viewNames {
	if s, there := v.names[d]; there {
		return s
	}
	fields := make([]viewField, len(d.Fields))
	for i, f := range d.Fields {
		fields[i] = viewField{name: f.Name, tag: f.Tag}
		if in := &v.Descs[f.Type]; f.Embedded && in.Kind == codec.Struct && !errorStructs[in.Pkg+"."+in.Name] {
			fields[i].inner = v.structNames(in).all
		}
	}
	var s viewNames
	s.fields, s.all = chooseViewNames(fields)
	if v.names == nil {
		v.names = map[*codec.TypeDesc]viewNames{}
	}
	v.names[d] = s
	return s
}

func (v *view) full() bool { return len(v.out) >= v.lim.MaxBytes }

const truncated = `{"$truncated":true}`

func (v *view) put(s string) { v.out = append(v.out, s...) }

// show writes the value at the current offset and moves to its end. When the view is full, the
// offset no longer matters, because nothing more is read.
func (v *view) show(t int, path string, depth int) {
	if v.full() || depth > v.lim.MaxDepth {
		v.Skip(t, 0)
		v.put(truncated)
		return
	}
	d := &v.Descs[t]
	switch d.Kind {
	case codec.Bool:
		v.put(strconv.FormatBool(v.Bool()))
	case codec.Int8:
		v.put(strconv.Itoa(int(int8(v.Byte()))))
	case codec.Uint8:
		v.put(strconv.Itoa(int(v.Byte())))
	case codec.Int, codec.Int16, codec.Int32, codec.Int64:
		v.put(strconv.FormatInt(v.Varint(), 10))
	case codec.Uint, codec.Uint16, codec.Uint32, codec.Uint64, codec.Uintptr:
		v.put(strconv.FormatUint(v.Uint(), 10))
	case codec.Float32:
		v.number(float64(math.Float32frombits(binary.LittleEndian.Uint32(v.Bytes(4)))), 32)
	case codec.Float64:
		v.number(math.Float64frombits(binary.LittleEndian.Uint64(v.Bytes(8))), 64)
	case codec.Complex64:
		re, im := v.Bytes(4), v.Bytes(4)
		c := complex(math.Float32frombits(binary.LittleEndian.Uint32(re)), math.Float32frombits(binary.LittleEndian.Uint32(im)))
		v.put(strconv.Quote(strconv.FormatComplex(complex128(c), 'g', -1, 64)))
	case codec.Complex128:
		re, im := v.Bytes(8), v.Bytes(8)
		c := complex(math.Float64frombits(binary.LittleEndian.Uint64(re)), math.Float64frombits(binary.LittleEndian.Uint64(im)))
		v.put(strconv.Quote(strconv.FormatComplex(c, 'g', -1, 128)))
	case codec.String:
		v.text(v.Text())
	default:
		v.showComposite(d, path, depth)
	}
}

func (v *view) showComposite(d *codec.TypeDesc, path string, depth int) {
	switch d.Kind {
	case codec.Opaque:
		v.opaque(d, v.Bytes(v.Count(1)))
	case codec.Array:
		v.list(d.Elem, d.Len, path, depth)
	case codec.Struct:
		v.object(d, path, depth)
	case codec.Interface:
		if t, ok := v.InterfaceType(); ok {
			v.show(t, path, depth)
			return
		}
		v.put("null")
	case codec.Function:
		v.showFunc()
	case codec.Refused:
		v.Fail("a value of type %s", d.Text)
	default:
		v.showReferenced(d, v.ReadRef(d), path, depth)
	}
}

// number writes a float as encoding/json does, and NaN and infinities as strings.
func (v *view) number(f float64, bits int) {
	switch {
	case math.IsNaN(f):
		v.put(`"NaN"`)
	case math.IsInf(f, 1):
		v.put(`"+Inf"`)
	case math.IsInf(f, -1):
		v.put(`"-Inf"`)
	case f == 0 && math.Signbit(f):
		v.put("-0")
	case bits == 32:
		b, _ := json.Marshal(float32(f))
		v.put(string(b))
	default:
		b, _ := json.Marshal(f)
		v.put(string(b))
	}
}

// text writes a string, or its beginning if there is not enough space.
func (v *view) text(s string) {
	remaining := max(v.lim.MaxBytes-len(v.out), 0)
	if len(s) <= remaining {
		v.out = plainjson.AppendText(v.out, s)
		return
	}
	for remaining > 0 && !utf8.RuneStart(s[remaining]) {
		remaining--
	}
	v.put(`{"$string":`)
	v.out = plainjson.AppendText(v.out, s[:remaining])
	v.put(`,"$truncated":true}`)
}

func (v *view) opaque(d *codec.TypeDesc, b []byte) {
	var shown any = b
	if rt := codec.StdTypes[d.Pkg+"."+d.Name]; rt != nil {
		if pl := codec.PlanOfReflect(rt); pl.Kind == codec.Opaque {
			var err error
			if shown, err = pl.Encoding.ToJSON(b); err != nil {
				v.Fail("%s.%s: %v", d.Pkg, d.Name, err)
			}
		}
	}
	if s, ok := shown.(string); ok {
		v.text(s)
		return
	}
	j, err := json.Marshal(shown)
	if err != nil {
		v.Fail("%s.%s: %v", d.Pkg, d.Name, err)
	}
	if len(j) > v.lim.MaxBytes-len(v.out) {
		v.put(truncated)
		return
	}
	v.out = append(v.out, j...)
}

// list writes n consecutive values of type t.
func (v *view) list(t, n int, path string, depth int) {
	if v.Descs[t].Kind == codec.Uint8 {
		v.base64(v.Bytes(n))
		return
	}
	v.put("[")
	for i := range n {
		if i > 0 {
			v.put(",")
		}
		if v.full() {
			v.put(truncated)
			break
		}
		v.show(t, path+"["+strconv.Itoa(i)+"]", depth+1)
	}
	v.put("]")
}

// errorStructs are error types whose first field has the complete text.
var errorStructs = map[string]bool{"errors.errorString": true, "fmt.wrapError": true, "fmt.wrapErrors": true}

func (v *view) base64(b []byte) {
	// base64 needs four characters for three bytes.
	if remaining := max(v.lim.MaxBytes-len(v.out), 0) / 4 * 3; len(b) > remaining {
		v.put(`{"$base64":"` + base64.StdEncoding.EncodeToString(b[:remaining]) + `","$truncated":true}`)
		return
	}
	v.put(`"` + base64.StdEncoding.EncodeToString(b) + `"`)
}

func (v *view) object(d *codec.TypeDesc, path string, depth int) {
	if errorStructs[d.Pkg+"."+d.Name] && len(d.Fields) > 0 {
		v.show(d.Fields[0].Type, path, depth)
		for _, f := range d.Fields[1:] {
			v.Skip(f.Type, 0)
		}
		return
	}
	v.put("{")
	v.members(d, path, depth)
	v.put("}")
}

// members writes the fields of a struct. It reports false if the view is full.
func (v *view) members(d *codec.TypeDesc, path string, depth int) bool {
	names := v.structNames(d).fields
	for i, f := range d.Fields {
		if names[i] == "" { // an embedded struct, whose fields appear in this object
			if !v.members(&v.Descs[f.Type], path, depth) {
				return false
			}
			continue
		}
		if v.out[len(v.out)-1] != '{' {
			v.put(",")
		}
		if v.full() {
			v.put(`"$truncated":true`)
			return false
		}
		v.out = plainjson.AppendText(v.out, names[i])
		v.put(":")
		v.show(f.Type, path+"."+names[i], depth+1)
	}
	return true
}

// showReferenced writes the target of a reference.
func (v *view) showReferenced(d *codec.TypeDesc, r codec.Reference, path string, depth int) {
	after := v.Offset
	defer func() { v.Offset = after }()
	switch {
	case r.Tag == codec.TagNil:
		v.put("null")
	case r.Tag == codec.TagStd:
		v.text(stdText(r.Name))
	case d.Kind == codec.Map:
		if !v.refToShown(shownPart{obj: r.Object}, path) {
			v.showMap(r.Object, path, depth)
		}
	case d.Kind == codec.Slice:
		v.showSlice(d, r, path, depth)
	case d.Kind == codec.Pointer:
		v.showPointer(d, r, path, depth)
	default:
		v.Fail("a reference of unknown kind")
	}
}

// stdText returns the text of an error of the standard library, or else the name of the variable.
func stdText(name string) string {
	if v, ok := codec.WellKnownByName[name]; ok {
		if e, ok := v.Interface().(error); ok {
			return e.Error()
		}
	}
	return name
}

// refToShown writes a reference to the first place of a part that was shown before. It reports
// false if the part is new.
func (v *view) refToShown(e shownPart, path string) bool {
	if was, ok := v.seen[e]; ok {
		v.put(`{"$ref":`)
		v.out = plainjson.AppendText(v.out, was)
		v.put("}")
		return true
	}
	v.seen[e] = path
	return false
}

func (v *view) showPointer(d *codec.TypeDesc, r codec.Reference, path string, depth int) {
	if r.Tag == codec.TagEmpty {
		v.put("{}")
		return
	}
	e := shownPart{obj: r.Object, n: 1}
	t := v.Objects[r.Object].Type
	v.Offset = v.Objects[r.Object].Offset
	if r.Tag == codec.TagInterior {
		t, _ = v.SeekRef(r)
		e = shownPart{obj: r.Object, at: v.Offset, n: 1}
	} else if v.Objects[r.Object].Form != codec.FormSingle {
		v.Fail("a pointer to an array of objects")
	}
	if v.refToShown(e, path) {
		return
	}
	if d.Kind == codec.Pointer && v.Descs[d.Elem].Kind == codec.Array && t != d.Elem { // a slice that was converted to an array
		v.list(v.Descs[d.Elem].Elem, v.maxElements(v.Descs[d.Elem].Len, t), path, depth)
		return
	}
	v.show(t, path, depth+1)
}

// maxElements returns n, or the number of elements of type t that the remaining data can have if
// that is less.
func (v *view) maxElements(n, t int) int {
	if m := v.Descs[t].MinSize; m > 0 {
		return min(n, v.Remaining()/m)
	}
	return n
}

func (v *view) showSlice(d *codec.TypeDesc, r codec.Reference, path string, depth int) {
	if r.Tag == codec.TagEmpty {
		if v.Descs[d.Elem].MinSize > 0 {
			r.Len = 0
		}
		v.list(d.Elem, r.Len, path, depth)
		return
	}
	o := &v.Objects[r.Object]
	t, n := o.Type, o.Count
	v.Offset = o.Offset
	if r.Tag == codec.TagInterior {
		t, n = v.SeekRef(r)
	} else if o.Form != codec.FormArray {
		v.Fail("a slice of an object that is not an array")
	}
	if r.Len > n || v.Descs[t].Kind != v.Descs[d.Elem].Kind {
		v.Fail("a slice of %d elements where there are %d", r.Len, n)
	}
	if r.Len > 0 && v.refToShown(shownPart{obj: r.Object, at: v.Offset, n: r.Len, slice: true}, path) {
		return
	}
	v.list(t, r.Len, path, depth)
}

// mapEntry has the offsets of a map entry, and the text of its key if the key has a basic type.
type mapEntry struct {
	name     string
	number   float64 // number in the key, for sorting
	key, val int
}

func (v *view) showMap(obj int, path string, depth int) {
	o := &v.Objects[obj]
	d := &v.Descs[o.Type]
	es, basic := v.entries(o, d)
	open, end := "[", "]"
	if basic {
		open, end = "{", "}"
	}
	v.put(open)
	for i, e := range es {
		if i > 0 {
			v.put(",")
		}
		if v.full() {
			if basic {
				v.put(`"$truncated":true`)
			} else {
				v.put(truncated)
			}
			break
		}
		if basic {
			v.out = plainjson.AppendText(v.out, e.name)
			v.put(":")
			v.Offset = e.val
			v.show(d.Elem, path+"["+strconv.Quote(e.name)+"]", depth+1)
			continue
		}
		v.put("[")
		v.Offset = e.key
		v.show(d.Key, path+"[key "+strconv.Itoa(i)+"]", depth+2)
		v.put(",")
		v.Offset = e.val
		v.show(d.Elem, path+"[value "+strconv.Itoa(i)+"]", depth+2)
		v.put("]")
	}
	v.put(end)
}

// entries returns the entries of a map. If basic is set, the keys have a basic type and the
// entries are sorted by them.
func (v *view) entries(o *codec.UnitObject, d *codec.TypeDesc) (es []mapEntry, basic bool) {
	k := v.Descs[d.Key].Kind
	basic = k <= codec.String
	v.Offset = o.Offset
	for range o.Count {
		e := mapEntry{key: v.Offset}
		v.Skip(d.Key, 0)
		e.val = v.Offset
		v.Skip(d.Elem, 0)
		if basic {
			e.name, e.number = v.keyName(k, d.Key, e)
		}
		es = append(es, e)
	}
	if basic {
		slices.SortStableFunc(es, func(a, b mapEntry) int {
			if a.number != b.number {
				if a.number < b.number {
					return -1
				}
				return 1
			}
			return strings.Compare(a.name, b.name)
		})
	}
	return es, basic
}

// keyName returns a basic key as text, and its number for sorting.
func (v *view) keyName(k codec.Kind, t int, e mapEntry) (name string, num float64) {
	atKey := codec.UnitReader{Reader: codec.Reader{Data: v.Data, Offset: e.key}, Descs: v.Descs}
	sub := view{UnitReader: atKey, lim: ViewLimits{MaxDepth: 1, MaxBytes: math.MaxInt}}
	if k == codec.String {
		return sub.Text(), 0
	}
	sub.show(t, "", 0)
	name = strings.Trim(string(sub.out), `"`)
	num, _ = strconv.ParseFloat(name, 64)
	return name, num
}

// showFunc writes a function value as the name of its code.
func (v *view) showFunc() {
	name := v.SkipFunc(0)
	if name == "" {
		v.put("null")
		return
	}
	b, _ := json.Marshal(name) // cannot fail for a string
	v.put(`{"$func":` + string(b) + `}`)
}
