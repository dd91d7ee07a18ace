package value

// unitReader reads the values of an encoded unit in any order, without making Go values.
type unitReader struct {
	reader
	descs       []typeDesc
	objs        []unitObject
	elemOffsets map[int][]int // array's offset → offsets of its elements
}

// readHeader reads all type descriptions and the types of the roots.
func (r *reader) readHeader() (descs []typeDesc, roots []int) {
	if v := r.byte(); v != formatVersion {
		r.fail("it has format version %d, and this farm reads version %d", v, formatVersion)
	}
	n := r.count(1)
	descs = r.readTypes(nil, r.int())
	for range n {
		i := r.int()
		if i >= len(descs) {
			r.fail("a root of unknown type")
		}
		roots = append(roots, i)
	}
	if len(roots) == 0 {
		r.fail("no roots")
	}
	descs = r.readTypes(descs, r.int())
	r.checkTypes(descs)
	return descs, roots
}

// unitObject is the target of pointers, slices or a map in an encoded unit.
type unitObject struct {
	typ    int // type number of an element, or of the map
	form   form
	count  int // number of elements or entries
	offset int // offset of the content in the data
}

// indexObjects finds the offset of each object and returns the types of the roots. It reads all
// of the data and fails if the data is malformed.
func (v *unitReader) indexObjects() (roots []int) {
	v.descs, roots = v.readHeader()
	for _, t := range roots {
		v.objs = append(v.objs, unitObject{typ: t, count: 1})
	}
	objects := v.count(2)
	v.objs = grow(v.objs, objects)
	for range objects {
		o := unitObject{form: form(v.byte()), typ: v.int(), count: 1}
		if o.form > formMap || o.typ >= len(v.descs) || o.form == formMap && v.descs[o.typ].kind != kMap {
			v.fail("an object of unknown type")
		}
		if o.form != formSingle {
			o.count = v.int()
		}
		v.objs = append(v.objs, o)
	}
	for i := range v.objs {
		v.skipObject(&v.objs[i])
	}
	if v.remaining() != 0 {
		v.fail("%d bytes after the end", v.remaining())
	}
	return roots
}

func (v *unitReader) skipObject(o *unitObject) {
	o.offset = v.off
	d := &v.descs[o.typ]
	if o.form != formMap {
		v.skipElements(o.typ, o.count, 0)
		return
	}
	if v.descs[d.key].minSize+v.descs[d.elem].minSize == 0 && o.count > 1 {
		v.fail("a map with equal keys")
	}
	for range o.count {
		v.skip(d.key, 0)
		v.skip(d.elem, 0)
	}
}

// skipElements skips n consecutive values of type t.
func (v *unitReader) skipElements(t, n, depth int) {
	d := &v.descs[t]
	if d.minSize == 0 {
		return
	}
	if n > v.remaining()/d.minSize {
		v.fail("%d values do not fit in %d bytes", n, v.remaining())
	}
	if d.fixed {
		v.off += n * d.minSize
		return
	}
	for range n {
		v.skip(t, depth)
	}
}

// skip skips a value of type t.
func (v *unitReader) skip(t, depth int) {
	if depth > DefaultMaxDepth+maxTypeDepth {
		v.fail("values nest too deeply")
	}
	d := &v.descs[t]
	switch d.kind {
	case kBool, kInt8, kUint8:
		v.byte()
	case kInt, kInt16, kInt32, kInt64, kUint, kUint16, kUint32, kUint64, kUintptr:
		v.uint()
	case kFloat32:
		v.bytes(4)
	case kFloat64, kComplex64:
		v.bytes(8)
	case kComplex128:
		v.bytes(16)
	case kString, kOpaque:
		v.bytes(v.count(1))
	case kArray:
		v.skipElements(d.elem, d.len, depth+1)
	case kStruct:
		for _, f := range d.fields {
			v.skip(f.typ, depth+1)
		}
	case kInterface:
		if t, ok := v.interfaceType(); ok {
			v.skip(t, depth+1)
		}
	case kFunc:
		v.skipFunc(depth)
	case kRefused:
		v.fail("a value of type %s", d.text)
	default:
		v.readRef(d)
	}
}

// interfaceType reads the beginning of an interface value and returns the type of its content. It
// reports false for nil.
func (v *unitReader) interfaceType() (t int, ok bool) {
	tag := v.byte()
	if tag == tagNil {
		return 0, false
	}
	t = v.int()
	if tag != tagWhole && tag != tagBoxed || t >= len(v.descs) || v.descs[t].kind == kInterface {
		v.fail("an interface with a value of unknown type")
	}
	return t, true
}

// reference is an encoded reference.
type reference struct {
	tag    byte   // a tag constant, such as tagWhole
	len    int    // length of a slice
	cap    int    // its capacity
	object int    // number of the object
	steps  []int  // steps to a value inside the object
	name   string // name of a variable, for tagStd
}

// readRef reads a pointer, slice, map or channel.
func (v *unitReader) readRef(d *typeDesc) (r reference) {
	r.tag = v.byte()
	if r.tag == tagNil {
		return r
	}
	if d.kind == kSlice {
		r.len, r.cap = v.int(), v.int()
		if r.len > r.cap {
			v.fail("a slice longer than its capacity")
		}
	}
	switch r.tag {
	case tagWhole, tagInterior:
		r.object = v.int()
		if r.object >= len(v.objs) {
			v.fail("object %d of %d", r.object, len(v.objs))
		}
		if r.tag == tagInterior {
			for range v.count(1) {
				r.steps = append(r.steps, v.int())
			}
		}
		if (d.kind == kMap) != (v.objs[r.object].form == formMap) || d.kind == kChan || d.kind == kUnsafePointer {
			v.fail("a reference to an object of another kind")
		}
	case tagEmpty:
	case tagStd:
		r.name = v.string()
	default:
		v.fail("unknown kind of reference")
	}
	return r
}

// seekRef moves to the value inside an object that a reference points to. t is the type of the
// value. n is the number of elements from there to the end of its array.
func (v *unitReader) seekRef(r reference) (t, n int) {
	o := &v.objs[r.object]
	t, n, v.off = o.typ, 1, o.offset
	steps := r.steps
	if o.form == formMap {
		v.fail("a reference into a map")
	}
	if o.form == formArray {
		if len(steps) == 0 || steps[0] >= o.count {
			v.fail("a reference outside an array")
		}
		v.seekElement(o.typ, o.count, steps[0])
		n, steps = o.count-steps[0], steps[1:]
	}
	for _, s := range steps {
		d := &v.descs[t]
		switch {
		case d.kind == kArray && s < d.len:
			v.seekElement(d.elem, d.len, s)
			t, n = d.elem, d.len-s
		case d.kind == kStruct && s < len(d.fields):
			for _, f := range d.fields[:s] {
				v.skip(f.typ, 0)
			}
			t, n = d.fields[s].typ, 1
		default:
			v.fail("a reference into nothing")
		}
	}
	return t, n
}

// maxRescanned is the number of elements that may be skipped again for each access to an array.
// For later elements, seekElement remembers all offsets.
const maxRescanned = 16

// seekElement moves from the start of an array of n elements of type t to element i.
func (v *unitReader) seekElement(t, n, i int) {
	if i <= maxRescanned || v.descs[t].fixed || v.descs[t].minSize == 0 {
		v.skipElements(t, i, 0)
		return
	}
	begin := v.off
	offsets := v.elemOffsets[begin]
	if offsets == nil {
		if n > v.remaining()/v.descs[t].minSize {
			v.fail("%d values do not fit in %d bytes", n, v.remaining())
		}
		offsets = grow(offsets, n)[:n]
		for k := range n {
			offsets[k] = v.off
			v.skip(t, 0)
		}
		if v.elemOffsets == nil {
			v.elemOffsets = map[int][]int{}
		}
		v.elemOffsets[begin] = offsets
	}
	v.off = offsets[i]
}
