package value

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
)

// TypeString returns the type of root index as Go source, with package names in place of import
// paths. The error is a *CorruptError.
func TypeString(data []byte, index int) (s string, err error) {
	defer recoverError(&err)
	r := reader{data: data}
	descs, roots := r.readHeader()
	if index < 0 || index >= len(roots) {
		return "", fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	return typeText(descs, roots[index]), nil
}

// View returns root index as JSON for people. Nothing decodes it, because it loses information:
//
//   - []byte is a base64 string. NaN, infinities and complex numbers are strings.
//   - Structs are objects with all fields, also private ones, named as in encoding/json.
//   - Maps are objects with sorted keys, or lists of [key, value] if the keys have no basic type.
//   - Errors of the standard library are their text.
//   - A value that occurs again, or that contains itself, is {"$ref": path}.
//   - A value that exceeds the limits is {"$truncated": true}.
//
// The error is a *CorruptError.
func View(data []byte, index int, lim ViewLimits) (j json.RawMessage, err error) {
	defer recoverError(&err)
	v := view{unitReader: unitReader{reader: reader{data: data}}, lim: lim.withDefaults(), seen: map[shownPart]string{}}
	roots := v.indexObjects()
	if index < 0 || index >= len(roots) {
		return nil, fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	v.seen[shownPart{index, 0, 1, false}] = "$"
	v.off = v.objs[index].offset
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
	unitReader
	lim   ViewLimits
	seen  map[shownPart]string // path at which each part was shown first
	names map[*typeDesc]viewNames
	out   []byte
}

// viewNames has the names of a struct's fields, see chooseViewNames.
type viewNames struct{ fields, all []string }

// structNames returns the names of the fields of a struct.
func (v *view) structNames(d *typeDesc) viewNames {
	if s, there := v.names[d]; there {
		return s
	}
	fields := make([]viewField, len(d.fields))
	for i, f := range d.fields {
		fields[i] = viewField{name: f.name, tag: f.tag}
		if in := &v.descs[f.typ]; f.embedded && in.kind == kStruct && !errorStructs[in.pkg+"."+in.name] {
			fields[i].inner = v.structNames(in).all
		}
	}
	var s viewNames
	s.fields, s.all = chooseViewNames(fields)
	if v.names == nil {
		v.names = map[*typeDesc]viewNames{}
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
		v.skip(t, 0)
		v.put(truncated)
		return
	}
	d := &v.descs[t]
	switch d.kind {
	case kBool:
		v.put(strconv.FormatBool(v.bool()))
	case kInt8:
		v.put(strconv.Itoa(int(int8(v.byte()))))
	case kUint8:
		v.put(strconv.Itoa(int(v.byte())))
	case kInt, kInt16, kInt32, kInt64:
		v.put(strconv.FormatInt(v.varint(), 10))
	case kUint, kUint16, kUint32, kUint64, kUintptr:
		v.put(strconv.FormatUint(v.uint(), 10))
	case kFloat32:
		v.number(float64(math.Float32frombits(binary.LittleEndian.Uint32(v.bytes(4)))), 32)
	case kFloat64:
		v.number(math.Float64frombits(binary.LittleEndian.Uint64(v.bytes(8))), 64)
	case kComplex64:
		re, im := v.bytes(4), v.bytes(4)
		c := complex(math.Float32frombits(binary.LittleEndian.Uint32(re)), math.Float32frombits(binary.LittleEndian.Uint32(im)))
		v.put(strconv.Quote(strconv.FormatComplex(complex128(c), 'g', -1, 64)))
	case kComplex128:
		re, im := v.bytes(8), v.bytes(8)
		c := complex(math.Float64frombits(binary.LittleEndian.Uint64(re)), math.Float64frombits(binary.LittleEndian.Uint64(im)))
		v.put(strconv.Quote(strconv.FormatComplex(c, 'g', -1, 128)))
	case kString:
		v.text(v.string())
	default:
		v.showComposite(d, path, depth)
	}
}

func (v *view) showComposite(d *typeDesc, path string, depth int) {
	switch d.kind {
	case kOpaque:
		v.opaque(d, v.bytes(v.count(1)))
	case kArray:
		v.list(d.elem, d.len, path, depth)
	case kStruct:
		v.object(d, path, depth)
	case kInterface:
		if t, ok := v.interfaceType(); ok {
			v.show(t, path, depth)
			return
		}
		v.put("null")
	case kFunc:
		v.showFunc()
	case kRefused:
		v.fail("a value of type %s", d.text)
	default:
		v.showReferenced(d, v.readRef(d), path, depth)
	}
}

// float writes a number as encoding/json does, and NaN and infinities as strings.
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

// text writes a string, or its beginning if there is not enough room.
func (v *view) text(s string) {
	room := max(v.lim.MaxBytes-len(v.out), 0)
	if len(s) <= room {
		v.out = plainjson.AppendText(v.out, s)
		return
	}
	for room > 0 && !utf8.RuneStart(s[room]) {
		room--
	}
	v.put(`{"$string":`)
	v.out = plainjson.AppendText(v.out, s[:room])
	v.put(`,"$truncated":true}`)
}

func (v *view) opaque(d *typeDesc, b []byte) {
	var shown any = b
	if rt := stdTypes[d.pkg+"."+d.name]; rt != nil {
		if pl := planOfReflect(rt); pl.kind == kOpaque {
			var err error
			if shown, err = pl.opaque.toJSON(b); err != nil {
				v.fail("%s.%s: %v", d.pkg, d.name, err)
			}
		}
	}
	if s, ok := shown.(string); ok {
		v.text(s)
		return
	}
	j, err := json.Marshal(shown)
	if err != nil {
		v.fail("%s.%s: %v", d.pkg, d.name, err)
	}
	if len(j) > v.lim.MaxBytes-len(v.out) {
		v.put(truncated)
		return
	}
	v.out = append(v.out, j...)
}

// list writes n consecutive values of type t.
func (v *view) list(t, n int, path string, depth int) {
	if v.descs[t].kind == kUint8 {
		v.base64(v.bytes(n))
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
	if room := max(v.lim.MaxBytes-len(v.out), 0) / 4 * 3; len(b) > room {
		v.put(`{"$base64":"` + base64.StdEncoding.EncodeToString(b[:room]) + `","$truncated":true}`)
		return
	}
	v.put(`"` + base64.StdEncoding.EncodeToString(b) + `"`)
}

func (v *view) object(d *typeDesc, path string, depth int) {
	if errorStructs[d.pkg+"."+d.name] && len(d.fields) > 0 {
		v.show(d.fields[0].typ, path, depth)
		for _, f := range d.fields[1:] {
			v.skip(f.typ, 0)
		}
		return
	}
	v.put("{")
	v.members(d, path, depth)
	v.put("}")
}

// members writes the fields of a struct. It reports false if the view is full.
func (v *view) members(d *typeDesc, path string, depth int) bool {
	names := v.structNames(d).fields
	for i, f := range d.fields {
		if names[i] == "" {
			if !v.members(&v.descs[f.typ], path, depth) {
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
		v.show(f.typ, path+"."+names[i], depth+1)
	}
	return true
}

// showReferenced writes the target of a reference.
func (v *view) showReferenced(d *typeDesc, r reference, path string, depth int) {
	after := v.off
	defer func() { v.off = after }()
	switch {
	case r.tag == tagNil:
		v.put("null")
	case r.tag == tagStd:
		v.text(stdText(r.name))
	case d.kind == kMap:
		if !v.refToShown(shownPart{obj: r.object}, path) {
			v.showMap(r.object, path, depth)
		}
	case d.kind == kSlice:
		v.showSlice(d, r, path, depth)
	case d.kind == kPointer:
		v.showPointer(d, r, path, depth)
	default:
		v.fail("a reference of unknown kind")
	}
}

// stdText returns the text of an error of the standard library, or else the name of the variable.
func stdText(name string) string {
	if v, ok := wellKnownByName[name]; ok {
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

func (v *view) showPointer(d *typeDesc, r reference, path string, depth int) {
	if r.tag == tagEmpty {
		v.put("{}")
		return
	}
	e := shownPart{obj: r.object, n: 1}
	t := v.objs[r.object].typ
	v.off = v.objs[r.object].offset
	if r.tag == tagInterior {
		t, _ = v.seekRef(r)
		e = shownPart{obj: r.object, at: v.off, n: 1}
	} else if v.objs[r.object].form != formSingle {
		v.fail("a pointer to an array of objects")
	}
	if v.refToShown(e, path) {
		return
	}
	if d.kind == kPointer && v.descs[d.elem].kind == kArray && t != d.elem { // a slice that was converted to an array
		v.list(v.descs[d.elem].elem, v.maxElements(v.descs[d.elem].len, t), path, depth)
		return
	}
	v.show(t, path, depth+1)
}

// maxElements returns n, or the number of elements of type t that the remaining data can have if
// that is less.
func (v *view) maxElements(n, t int) int {
	if m := v.descs[t].minSize; m > 0 {
		return min(n, v.remaining()/m)
	}
	return n
}

func (v *view) showSlice(d *typeDesc, r reference, path string, depth int) {
	if r.tag == tagEmpty {
		if v.descs[d.elem].minSize > 0 {
			r.len = 0
		}
		v.list(d.elem, r.len, path, depth)
		return
	}
	o := &v.objs[r.object]
	t, n := o.typ, o.count
	v.off = o.offset
	if r.tag == tagInterior {
		t, n = v.seekRef(r)
	} else if o.form != formArray {
		v.fail("a slice of an object that is not an array")
	}
	if r.len > n || v.descs[t].kind != v.descs[d.elem].kind {
		v.fail("a slice of %d elements where there are %d", r.len, n)
	}
	if r.len > 0 && v.refToShown(shownPart{r.object, v.off, r.len, true}, path) {
		return
	}
	v.list(t, r.len, path, depth)
}

// mapEntry has the offsets of a map entry, and the text of its key if the key has a basic type.
type mapEntry struct {
	name     string
	number   float64 // number in the key, for sorting
	key, val int
}

func (v *view) showMap(obj int, path string, depth int) {
	o := &v.objs[obj]
	d := &v.descs[o.typ]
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
			v.off = e.val
			v.show(d.elem, path+"["+strconv.Quote(e.name)+"]", depth+1)
			continue
		}
		v.put("[")
		v.off = e.key
		v.show(d.key, path+"[key "+strconv.Itoa(i)+"]", depth+2)
		v.put(",")
		v.off = e.val
		v.show(d.elem, path+"[value "+strconv.Itoa(i)+"]", depth+2)
		v.put("]")
	}
	v.put(end)
}

// entries returns the entries of a map. If basic is set, the keys have a basic type and the
// entries are sorted by them.
func (v *view) entries(o *unitObject, d *typeDesc) (es []mapEntry, basic bool) {
	k := v.descs[d.key].kind
	basic = k <= kString
	v.off = o.offset
	for range o.count {
		e := mapEntry{key: v.off}
		v.skip(d.key, 0)
		e.val = v.off
		v.skip(d.elem, 0)
		if basic {
			e.name, e.number = v.keyName(k, d.key, e)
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
func (v *view) keyName(k kind, t int, e mapEntry) (name string, num float64) {
	sub := view{unitReader: unitReader{reader: reader{data: v.data, off: e.key}, descs: v.descs}, lim: ViewLimits{MaxDepth: 1, MaxBytes: math.MaxInt}}
	if k == kString {
		return sub.string(), 0
	}
	sub.show(t, "", 0)
	name = strings.Trim(string(sub.out), `"`)
	num, _ = strconv.ParseFloat(name, 64)
	return name, num
}
