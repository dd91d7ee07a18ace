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

// This file writes the shortened JSON that people see of an encoded variable. The method show
// handles one value: typ is the number of its type in the unit, path its place for a later "$ref",
// and depth its nesting. Unlike Writer, a view never fails at a cycle or at a limit.

// View returns the root of a unit with the given index as JSON for people. Nothing decodes it,
// because it loses information:
//
//   - []byte is a base64 string. NaN, infinities and complex numbers are strings.
//   - Structs are objects with all fields, also private ones, named as in encoding/json.
//   - Maps are objects with sorted keys, or lists of [key, value] if the keys have no basic type.
//   - Errors of the standard library are their text.
//   - A value that occurs again, or that contains itself, is {"$ref": path}.
//   - A value that exceeds the limits is {"$truncated": true}. A string or []byte keeps its
//     beginning in that object, under the key "$string" or "$base64".
//
// The error is a *codec.CorruptError.
func View(data []byte, index int, lim ViewLimits) (j json.RawMessage, err error) {
	defer codec.RecoverError(&err)
	v := view{UnitReader: codec.UnitReader{Reader: codec.Reader{Data: data}}, limits: lim.withDefaults(), seen: map[shownPart]string{}}
	roots := v.IndexObjects()
	if index < 0 || index >= len(roots) {
		return nil, fmt.Errorf("value: root %d of %d", index, len(roots))
	}
	v.seen[shownPart{object: index, count: 1}] = "$" // the root, to which a pointer can lead back
	v.Offset = v.Objects[index].Offset
	v.show(roots[index], "$", 0)
	return v.out, nil
}

// shownPart identifies the target of a reference: count elements from an offset in one of the
// unit's objects. The offset is 0 for a pointer to a whole object, and a map has only its object.
type shownPart struct {
	object, offset, count int
	isSlice               bool
}

// view writes the JSON view of one unit.
type view struct {
	codec.UnitReader
	limits ViewLimits
	seen   map[shownPart]string // path at which each part was shown first
	names  map[*codec.TypeDesc]viewNames
	out    []byte
}

// viewNames has the names of a struct's fields in a view. fields has one for each field, and "" for
// an embedded struct whose fields appear in the outer object. all has every key of that object.
type viewNames struct{ fields, all []string }

// structNames returns the names of the fields of a struct.
func (v *view) structNames(desc *codec.TypeDesc) viewNames {
	if names, isCached := v.names[desc]; isCached {
		return names
	}
	fields := make([]viewField, len(desc.Fields))
	for i, f := range desc.Fields {
		fields[i] = viewField{name: f.Name, tag: f.Tag}
		if fieldType := &v.Descs[f.Type]; f.Embedded && fieldType.Kind == codec.Struct && !errorStructs[fieldType.Pkg+"."+fieldType.Name] {
			fields[i].inner = v.structNames(fieldType).all
		}
	}
	var names viewNames
	names.fields, names.all = chooseViewNames(fields)
	if v.names == nil {
		v.names = map[*codec.TypeDesc]viewNames{}
	}
	v.names[desc] = names
	return names
}

func (v *view) full() bool { return len(v.out) >= v.limits.MaxBytes }

const truncated = `{"$truncated":true}`

func (v *view) put(s string) { v.out = append(v.out, s...) }

// show writes the value at the current offset and moves to its end. When the view is full, the
// offset no longer matters, because nothing more is read.
func (v *view) show(typ int, path string, depth int) {
	if v.full() || depth > v.limits.MaxDepth {
		v.Skip(typ, 0)
		v.put(truncated)
		return
	}
	desc := &v.Descs[typ]
	switch desc.Kind {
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
		v.showComposite(desc, path, depth)
	}
}

func (v *view) showComposite(desc *codec.TypeDesc, path string, depth int) {
	switch desc.Kind {
	case codec.Opaque:
		v.opaque(desc, v.Bytes(v.Count(1)))
	case codec.Array:
		v.list(desc.Elem, desc.Len, path, depth)
	case codec.Struct:
		v.object(desc, path, depth)
	case codec.Interface:
		if typ, ok := v.InterfaceType(); ok {
			v.show(typ, path, depth)
			return
		}
		v.put("null")
	case codec.Function:
		v.showFunc()
	case codec.Refused:
		v.Fail("a value of type %s", desc.Text)
	default:
		v.showReferenced(desc, v.ReadRef(desc), path, depth)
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
	remaining := max(v.limits.MaxBytes-len(v.out), 0)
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

// opaque writes a value with an encoding of its own, such as a time. It shows the encoded bytes if
// this process lacks the type.
func (v *view) opaque(desc *codec.TypeDesc, encoded []byte) {
	var shown any = encoded
	if stdType := codec.StdTypes[desc.Pkg+"."+desc.Name]; stdType != nil {
		if plan := codec.PlanOfReflect(stdType); plan.Kind == codec.Opaque {
			var err error
			if shown, err = plan.Encoding.ToJSON(encoded); err != nil {
				v.Fail("%s.%s: %v", desc.Pkg, desc.Name, err)
			}
		}
	}
	if s, ok := shown.(string); ok {
		v.text(s)
		return
	}
	text, err := json.Marshal(shown)
	if err != nil {
		v.Fail("%s.%s: %v", desc.Pkg, desc.Name, err)
	}
	if len(text) > v.limits.MaxBytes-len(v.out) {
		v.put(truncated)
		return
	}
	v.out = append(v.out, text...)
}

// list writes n consecutive values of type typ.
func (v *view) list(typ, n int, path string, depth int) {
	if v.Descs[typ].Kind == codec.Uint8 {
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
		v.show(typ, path+"["+strconv.Itoa(i)+"]", depth+1)
	}
	v.put("]")
}

// errorStructs are error types whose first field has the complete text.
var errorStructs = map[string]bool{"errors.errorString": true, "fmt.wrapError": true, "fmt.wrapErrors": true}

func (v *view) base64(b []byte) {
	// base64 needs four characters for three bytes.
	if remaining := max(v.limits.MaxBytes-len(v.out), 0) / 4 * 3; len(b) > remaining {
		v.put(`{"$base64":"` + base64.StdEncoding.EncodeToString(b[:remaining]) + `","$truncated":true}`)
		return
	}
	v.put(`"` + base64.StdEncoding.EncodeToString(b) + `"`)
}

func (v *view) object(desc *codec.TypeDesc, path string, depth int) {
	if errorStructs[desc.Pkg+"."+desc.Name] && len(desc.Fields) > 0 {
		v.show(desc.Fields[0].Type, path, depth)
		for _, f := range desc.Fields[1:] {
			v.Skip(f.Type, 0)
		}
		return
	}
	v.put("{")
	v.members(desc, path, depth)
	v.put("}")
}

// members writes the fields of a struct. It reports false if the view is full.
func (v *view) members(desc *codec.TypeDesc, path string, depth int) bool {
	names := v.structNames(desc).fields
	for i, f := range desc.Fields {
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
func (v *view) showReferenced(desc *codec.TypeDesc, ref codec.Reference, path string, depth int) {
	afterRef := v.Offset
	defer func() { v.Offset = afterRef }()
	switch {
	case ref.Tag == codec.TagNil:
		v.put("null")
	case ref.Tag == codec.TagStd:
		v.text(stdText(ref.Name))
	case desc.Kind == codec.Map:
		if !v.refToShown(shownPart{object: ref.Object}, path) {
			v.showMap(ref.Object, path, depth)
		}
	case desc.Kind == codec.Slice:
		v.showSlice(desc, ref, path, depth)
	case desc.Kind == codec.Pointer:
		v.showPointer(desc, ref, path, depth)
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
func (v *view) refToShown(part shownPart, path string) bool {
	if firstPath, ok := v.seen[part]; ok {
		v.put(`{"$ref":`)
		v.out = plainjson.AppendText(v.out, firstPath)
		v.put("}")
		return true
	}
	v.seen[part] = path
	return false
}

func (v *view) showPointer(desc *codec.TypeDesc, ref codec.Reference, path string, depth int) {
	if ref.Tag == codec.TagEmpty {
		v.put("{}")
		return
	}
	part := shownPart{object: ref.Object, count: 1}
	targetType := v.Objects[ref.Object].Type
	v.Offset = v.Objects[ref.Object].Offset
	if ref.Tag == codec.TagInterior {
		targetType, _ = v.SeekRef(ref)
		part = shownPart{object: ref.Object, offset: v.Offset, count: 1}
	} else if v.Objects[ref.Object].Form != codec.FormSingle {
		v.Fail("a pointer to an array of objects")
	}
	if v.refToShown(part, path) {
		return
	}
	if desc.Kind == codec.Pointer && v.Descs[desc.Elem].Kind == codec.Array && targetType != desc.Elem { // a slice that was converted to an array
		v.list(v.Descs[desc.Elem].Elem, v.maxElements(v.Descs[desc.Elem].Len, targetType), path, depth)
		return
	}
	v.show(targetType, path, depth+1)
}

// maxElements returns n, or the number of elements of type typ that the remaining data can have if
// that is less.
func (v *view) maxElements(n, typ int) int {
	if size := v.Descs[typ].MinSize; size > 0 {
		return min(n, v.Remaining()/size)
	}
	return n
}

func (v *view) showSlice(desc *codec.TypeDesc, ref codec.Reference, path string, depth int) {
	if ref.Tag == codec.TagEmpty {
		if v.Descs[desc.Elem].MinSize > 0 { // only elements without a size can exist without memory
			ref.Len = 0
		}
		v.list(desc.Elem, ref.Len, path, depth)
		return
	}
	object := &v.Objects[ref.Object]
	targetType, available := object.Type, object.Count
	v.Offset = object.Offset
	if ref.Tag == codec.TagInterior {
		targetType, available = v.SeekRef(ref)
	} else if object.Form != codec.FormArray {
		v.Fail("a slice of an object that is not an array")
	}
	if ref.Len > available || v.Descs[targetType].Kind != v.Descs[desc.Elem].Kind {
		v.Fail("a slice of %d elements where there are %d", ref.Len, available)
	}
	if ref.Len > 0 && v.refToShown(shownPart{object: ref.Object, offset: v.Offset, count: ref.Len, isSlice: true}, path) {
		return
	}
	v.list(targetType, ref.Len, path, depth)
}

// mapEntry has the offsets of a map entry, and the text of its key if the key has a basic type.
type mapEntry struct {
	name                   string
	number                 float64 // number in the key, for sorting
	keyOffset, valueOffset int
}

// showMap writes the map that is the unit's object with this number: as a JSON object if its keys
// have a basic type, and otherwise as a list of [key, value].
func (v *view) showMap(number int, path string, depth int) {
	object := &v.Objects[number]
	desc := &v.Descs[object.Type]
	entries, hasBasicKeys := v.entries(object, desc)
	open, end := "[", "]"
	if hasBasicKeys {
		open, end = "{", "}"
	}
	v.put(open)
	for i, entry := range entries {
		if i > 0 {
			v.put(",")
		}
		if v.full() {
			if hasBasicKeys {
				v.put(`"$truncated":true`)
			} else {
				v.put(truncated)
			}
			break
		}
		if hasBasicKeys {
			v.out = plainjson.AppendText(v.out, entry.name)
			v.put(":")
			v.Offset = entry.valueOffset
			v.show(desc.Elem, path+"["+strconv.Quote(entry.name)+"]", depth+1)
			continue
		}
		v.put("[")
		v.Offset = entry.keyOffset
		v.show(desc.Key, path+"[key "+strconv.Itoa(i)+"]", depth+2)
		v.put(",")
		v.Offset = entry.valueOffset
		v.show(desc.Elem, path+"[value "+strconv.Itoa(i)+"]", depth+2)
		v.put("]")
	}
	v.put(end)
}

// entries returns the entries of a map. If the keys have a basic type, the entries are sorted by
// them.
func (v *view) entries(object *codec.UnitObject, desc *codec.TypeDesc) (entries []mapEntry, hasBasicKeys bool) {
	keyKind := v.Descs[desc.Key].Kind
	hasBasicKeys = keyKind <= codec.String
	v.Offset = object.Offset
	for range object.Count {
		entry := mapEntry{keyOffset: v.Offset}
		v.Skip(desc.Key, 0)
		entry.valueOffset = v.Offset
		v.Skip(desc.Elem, 0)
		if hasBasicKeys {
			entry.name, entry.number = v.keyName(keyKind, desc.Key, entry)
		}
		entries = append(entries, entry)
	}
	if hasBasicKeys {
		slices.SortStableFunc(entries, func(a, b mapEntry) int {
			switch {
			case a.number == b.number:
				return strings.Compare(a.name, b.name)
			case a.number < b.number:
				return -1
			}
			return 1
		})
	}
	return entries, hasBasicKeys
}

// keyName returns a basic key as text, and its number for sorting.
func (v *view) keyName(kind codec.Kind, typ int, entry mapEntry) (name string, number float64) {
	atKey := codec.UnitReader{Reader: codec.Reader{Data: v.Data, Offset: entry.keyOffset}, Descs: v.Descs}
	sub := view{UnitReader: atKey, limits: ViewLimits{MaxDepth: 1, MaxBytes: math.MaxInt}}
	if kind == codec.String {
		return sub.Text(), 0
	}
	sub.show(typ, "", 0)
	name = strings.Trim(string(sub.out), `"`)
	number, _ = strconv.ParseFloat(name, 64)
	return name, number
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
