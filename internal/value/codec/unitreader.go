package codec

// UnitReader reads the values of an encoded unit in any order, without making Go values.
type UnitReader struct {
	Reader
	Descs       []TypeDesc
	Objects     []UnitObject
	elemOffsets map[int][]int // array's offset → offsets of its elements
}

// ReadHeader reads all type descriptions and the types of the roots.
func (r *Reader) ReadHeader() (descs []TypeDesc, roots []int) { return r.readHeader(len(r.Data)) }

// readHeader implements ReadHeader. limit is the greatest size of a value that it computes exactly,
// in bytes. A larger type gets the MinSize limit+1.
func (r *Reader) readHeader(limit int) (descs []TypeDesc, roots []int) {
	if v := r.Byte(); v != formatVersion {
		r.Fail("it has format version %d, and this farm reads version %d", v, formatVersion)
	}
	n := r.Count(1)
	descs = r.ReadTypes(nil, r.Int())
	for range n {
		i := r.Int()
		if i >= len(descs) {
			r.Fail("a root of unknown type")
		}
		roots = append(roots, i)
	}
	if len(roots) == 0 {
		r.Fail("no roots")
	}
	descs = r.ReadTypes(descs, r.Int())
	r.checkTypes(descs, limit)
	return descs, roots
}

// UnitObject is the target of pointers, slices or a map in an encoded unit.
type UnitObject struct {
	Type   int // type number of an element, or of the map
	Form   Form
	Count  int // number of elements or entries
	Offset int // offset of the content in the data
}

// IndexObjects finds the offset of each object and returns the types of the roots. It reads all
// of the data and fails if the data is malformed.
func (v *UnitReader) IndexObjects() (roots []int) {
	v.Descs, roots = v.ReadHeader()
	for _, t := range roots {
		v.Objects = append(v.Objects, UnitObject{Type: t, Count: 1})
	}
	objects := v.Count(2) // an entry has at least two bytes
	v.Objects = Grow(v.Objects, objects)
	for range objects {
		o := UnitObject{Form: Form(v.Byte()), Type: v.Int(), Count: 1}
		if o.Form > FormMap || o.Type >= len(v.Descs) || (o.Form == FormMap && v.Descs[o.Type].Kind != Map) {
			v.Fail("an object of unknown type")
		}
		if o.Form != FormSingle {
			o.Count = v.Int()
		}
		v.Objects = append(v.Objects, o)
	}
	for i := range v.Objects {
		v.skipObject(&v.Objects[i])
	}
	if v.Remaining() != 0 {
		v.Fail("%d bytes after the end", v.Remaining())
	}
	return roots
}

func (v *UnitReader) skipObject(o *UnitObject) {
	o.Offset = v.Offset
	d := &v.Descs[o.Type]
	if o.Form != FormMap {
		v.SkipElements(o.Type, o.Count, 0)
		return
	}
	if v.Descs[d.Key].MinSize+v.Descs[d.Elem].MinSize == 0 && o.Count > 1 {
		v.Fail("a map with equal keys")
	}
	for range o.Count {
		v.Skip(d.Key, 0)
		v.Skip(d.Elem, 0)
	}
}

// SkipElements skips n consecutive values of type t.
func (v *UnitReader) SkipElements(t, n, depth int) {
	d := &v.Descs[t]
	if d.MinSize == 0 {
		return
	}
	if n > v.Remaining()/d.MinSize {
		v.Fail("%d values do not fit in %d bytes", n, v.Remaining())
	}
	if d.Fixed {
		v.Offset += n * d.MinSize
		return
	}
	for range n {
		v.Skip(t, depth)
	}
}

// Skip skips a value of type t.
func (v *UnitReader) Skip(t, depth int) {
	if depth > DefaultMaxDepth+MaxTypeDepth {
		v.Fail("values nest too deeply")
	}
	d := &v.Descs[t]
	switch d.Kind {
	case Bool, Int8, Uint8:
		v.Byte()
	case Int, Int16, Int32, Int64, Uint, Uint16, Uint32, Uint64, Uintptr:
		v.Uint()
	case Float32:
		v.Bytes(4)
	case Float64, Complex64:
		v.Bytes(8)
	case Complex128:
		v.Bytes(16)
	case String, Opaque:
		v.Bytes(v.Count(1))
	case Array:
		v.SkipElements(d.Elem, d.Len, depth+1)
	case Struct:
		for _, f := range d.Fields {
			v.Skip(f.Type, depth+1)
		}
	case Interface:
		if t, ok := v.InterfaceType(); ok {
			v.Descs[t].IsHeld = true
			v.Skip(t, depth+1)
		}
	case Function:
		v.SkipFunc(depth)
	case Refused:
		v.Fail("a value of type %s", d.Text)
	default:
		v.ReadRef(d)
	}
}

// InterfaceType reads the beginning of an interface value and returns the type of its content. It
// reports false for nil.
func (v *UnitReader) InterfaceType() (t int, ok bool) {
	tag := v.Byte()
	if tag == TagNil {
		return 0, false
	}
	t = v.Int()
	if (tag != TagWhole && tag != TagBoxed) || t >= len(v.Descs) || v.Descs[t].Kind == Interface {
		v.Fail("an interface with a value of unknown type")
	}
	return t, true
}

// Reference is an encoded reference.
type Reference struct {
	Tag    byte   // a tag constant, such as TagWhole
	Len    int    // length of a slice
	Cap    int    // its capacity
	Object int    // number of the object
	Steps  []int  // steps to a value inside the object
	Name   string // name of a variable, for TagStd
}

// ReadRef reads a pointer, slice, map or channel.
func (v *UnitReader) ReadRef(d *TypeDesc) (r Reference) {
	r.Tag = v.Byte()
	if r.Tag == TagNil {
		return r
	}
	if d.Kind == Slice {
		r.Len, r.Cap = v.Int(), v.Int()
		if r.Len > r.Cap {
			v.Fail("a slice longer than its capacity")
		}
	}
	switch r.Tag {
	case TagWhole, TagInterior:
		r.Object = v.Int()
		if r.Object >= len(v.Objects) {
			v.Fail("object %d of %d", r.Object, len(v.Objects))
		}
		if r.Tag == TagInterior {
			for range v.Count(1) {
				r.Steps = append(r.Steps, v.Int())
			}
		}
		if (d.Kind == Map) != (v.Objects[r.Object].Form == FormMap) || d.Kind == Chan || d.Kind == UnsafePointer {
			v.Fail("a reference to an object of another kind")
		}
	case TagEmpty:
	case TagStd:
		r.Name = v.Text()
	default:
		v.Fail("unknown kind of reference")
	}
	return r
}

// SeekRef moves to the value inside an object that a reference points to. t is the type of the
// value. n is the number of elements from there to the end of its array.
func (v *UnitReader) SeekRef(r Reference) (t, n int) {
	o := &v.Objects[r.Object]
	t, n, v.Offset = o.Type, 1, o.Offset
	steps := r.Steps
	if o.Form == FormMap {
		v.Fail("a reference into a map")
	}
	if o.Form == FormArray {
		if len(steps) == 0 || steps[0] >= o.Count {
			v.Fail("a reference outside an array")
		}
		v.seekElement(o.Type, o.Count, steps[0])
		n, steps = o.Count-steps[0], steps[1:]
	}
	for _, s := range steps {
		d := &v.Descs[t]
		switch {
		case d.Kind == Array && s < d.Len:
			v.seekElement(d.Elem, d.Len, s)
			t, n = d.Elem, d.Len-s
		case d.Kind == Struct && s < len(d.Fields):
			for _, f := range d.Fields[:s] {
				v.Skip(f.Type, 0)
			}
			t, n = d.Fields[s].Type, 1
		default:
			v.Fail("a reference into nothing")
		}
	}
	return t, n
}

// maxRescanned is the number of elements that may be skipped again for each access to an array.
// For later elements, seekElement remembers all offsets.
const maxRescanned = 16

// seekElement moves from the start of an array of n elements of type t to element i.
func (v *UnitReader) seekElement(t, n, i int) {
	if i <= maxRescanned || v.Descs[t].Fixed || v.Descs[t].MinSize == 0 {
		v.SkipElements(t, i, 0)
		return
	}
	begin := v.Offset
	offsets := v.elemOffsets[begin]
	if offsets == nil {
		if n > v.Remaining()/v.Descs[t].MinSize {
			v.Fail("%d values do not fit in %d bytes", n, v.Remaining())
		}
		offsets = Grow(offsets, n)[:n]
		for k := range n {
			offsets[k] = v.Offset
			v.Skip(t, 0)
		}
		if v.elemOffsets == nil {
			v.elemOffsets = map[int][]int{}
		}
		v.elemOffsets[begin] = offsets
	}
	v.Offset = offsets[i]
}

// Types returns the beginning of a unit that describes its types. It serves as a sample of them.
func Types(unit []byte) (sample []byte, err error) {
	defer RecoverError(&err)
	r := Reader{Data: unit}
	r.ReadHeader()
	return unit[:r.Offset], nil
}
