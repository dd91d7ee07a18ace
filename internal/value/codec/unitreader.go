package codec

// UnitReader reads the values of an encoded unit in any order, without making Go values. Call
// IndexObjects first. It finds the offset of each object, so that SeekRef can follow a reference.
// doc.go describes the format.
type UnitReader struct {
	Reader
	Descs       []TypeDesc
	Objects     []UnitObject
	elemOffsets map[encodedArray][]int // the offsets of the elements of each array
}

// encodedArray identifies an array in a unit. The offset alone would not, because an array of
// arrays begins where its first element does.
type encodedArray struct{ offset, elemType int }

// ReadHeader reads all type descriptions and the types of the roots.
func (r *Reader) ReadHeader() (descs []TypeDesc, roots []int) { return r.readHeader(len(r.Data)) }

// readHeader implements ReadHeader. limit is the greatest size of a value that it computes exactly,
// in bytes. A larger type gets the MinSize limit+1.
func (r *Reader) readHeader(limit int) (descs []TypeDesc, roots []int) {
	if version := r.Byte(); version != formatVersion {
		r.Fail("it has format version %d, and this farm reads version %d", version, formatVersion)
	}
	rootCount := r.Count(1)
	descs = r.ReadTypes(nil, r.Int())
	for range rootCount {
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
func (u *UnitReader) IndexObjects() (roots []int) {
	u.Descs, roots = u.ReadHeader()
	for _, typ := range roots {
		u.Objects = append(u.Objects, UnitObject{Type: typ, Count: 1})
	}
	count := u.Count(minObjectEntryBytes)
	u.Objects = Grow(u.Objects, count)
	for range count {
		o := UnitObject{Form: Form(u.Byte()), Type: u.Int(), Count: 1}
		if o.Form > FormMap || o.Type >= len(u.Descs) || (o.Form == FormMap && u.Descs[o.Type].Kind != Map) {
			u.Fail("an object of unknown type")
		}
		if o.Form != FormSingle {
			o.Count = u.Int()
		}
		u.Objects = append(u.Objects, o)
	}
	for i := range u.Objects {
		u.skipObject(&u.Objects[i])
	}
	if u.Remaining() != 0 {
		u.Fail("%d bytes after the end", u.Remaining())
	}
	return roots
}

// skipObject records the offset of an object's body, and skips the body.
func (u *UnitReader) skipObject(o *UnitObject) {
	o.Offset = u.Offset
	desc := &u.Descs[o.Type]
	if o.Form != FormMap {
		u.SkipElements(o.Type, o.Count, 0)
		return
	}
	if u.Descs[desc.Key].MinSize+u.Descs[desc.Elem].MinSize == 0 && o.Count > 1 {
		u.Fail("a map with equal keys")
	}
	for range o.Count {
		u.Skip(desc.Key, 0)
		u.Skip(desc.Elem, 0)
	}
}

// SkipElements skips n consecutive values of type typ.
func (u *UnitReader) SkipElements(typ, n, depth int) {
	desc := &u.Descs[typ]
	if desc.MinSize == 0 {
		return
	}
	if n > u.Remaining()/desc.MinSize {
		u.Fail("%d values do not fit in %d bytes", n, u.Remaining())
	}
	if desc.Fixed {
		u.Offset += n * desc.MinSize
		return
	}
	for range n {
		u.Skip(typ, depth)
	}
}

// Skip skips a value of type typ.
func (u *UnitReader) Skip(typ, depth int) {
	if depth > DefaultMaxDepth+MaxTypeDepth {
		u.Fail("values nest too deeply")
	}
	desc := &u.Descs[typ]
	switch desc.Kind {
	case Bool, Int8, Uint8:
		u.Byte()
	case Int, Int16, Int32, Int64, Uint, Uint16, Uint32, Uint64, Uintptr:
		u.Uint()
	case Float32:
		u.Bytes(4)
	case Float64, Complex64:
		u.Bytes(8)
	case Complex128:
		u.Bytes(16)
	case String, Opaque:
		u.Bytes(u.Count(1))
	case Array:
		u.SkipElements(desc.Elem, desc.Len, depth+1)
	case Struct:
		for _, f := range desc.Fields {
			u.Skip(f.Type, depth+1)
		}
	case Interface:
		if typ, ok := u.InterfaceType(); ok {
			u.Descs[typ].IsHeld = true
			u.Skip(typ, depth+1)
		}
	case Function:
		u.SkipFunc(depth)
	case Refused:
		u.Fail("a value of type %s", desc.Text)
	default:
		u.ReadRef(desc)
	}
}

// InterfaceType reads the beginning of an interface value and returns the type of its content. It
// reports false for nil.
func (u *UnitReader) InterfaceType() (typ int, ok bool) {
	tag := u.Byte()
	if tag == TagNil {
		return 0, false
	}
	typ = u.Int()
	if (tag != TagWhole && tag != TagBoxed) || typ >= len(u.Descs) || u.Descs[typ].Kind == Interface {
		u.Fail("an interface with a value of unknown type")
	}
	return typ, true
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
func (u *UnitReader) ReadRef(desc *TypeDesc) (ref Reference) {
	ref.Tag = u.Byte()
	if ref.Tag == TagNil {
		return ref
	}
	if desc.Kind == Slice {
		ref.Len, ref.Cap = u.Int(), u.Int()
		if ref.Len > ref.Cap {
			u.Fail("a slice longer than its capacity")
		}
	}
	switch ref.Tag {
	case TagWhole, TagInterior:
		ref.Object = u.Int()
		if ref.Object >= len(u.Objects) {
			u.Fail("object %d of %d", ref.Object, len(u.Objects))
		}
		if ref.Tag == TagInterior {
			for range u.Count(1) {
				ref.Steps = append(ref.Steps, u.Int())
			}
		}
		wantsMap, isMap := desc.Kind == Map, u.Objects[ref.Object].Form == FormMap
		mustBeNil := desc.Kind == Chan || desc.Kind == UnsafePointer
		if wantsMap != isMap || mustBeNil {
			u.Fail("a reference to an object of another kind")
		}
	case TagEmpty: // nothing follows
	case TagStd:
		ref.Name = u.Text()
	default:
		u.Fail("unknown kind of reference")
	}
	return ref
}

// SeekRef moves to the value inside an object that a reference points to. typ is the type of the
// value. following is the number of elements from there to the end of its array.
func (u *UnitReader) SeekRef(ref Reference) (typ, following int) {
	o := &u.Objects[ref.Object]
	u.Offset = o.Offset
	typ, following = o.Type, 1
	steps := ref.Steps
	if o.Form == FormMap {
		u.Fail("a reference into a map")
	}
	if o.Form == FormArray {
		if len(steps) == 0 || steps[0] >= o.Count {
			u.Fail("a reference outside an array")
		}
		u.seekElement(o.Type, o.Count, steps[0])
		following = o.Count - steps[0]
		steps = steps[1:]
	}
	for _, step := range steps {
		desc := &u.Descs[typ]
		switch {
		case desc.Kind == Array && step < desc.Len:
			u.seekElement(desc.Elem, desc.Len, step)
			typ, following = desc.Elem, desc.Len-step
		case desc.Kind == Struct && step < len(desc.Fields):
			for _, f := range desc.Fields[:step] {
				u.Skip(f.Type, 0)
			}
			typ, following = desc.Fields[step].Type, 1
		default:
			u.Fail("a reference into nothing")
		}
	}
	return typ, following
}

// maxRescanned is the highest index that seekElement reaches by skipping the elements before it.
// For a higher index, it records the offsets of all elements once.
const maxRescanned = 16

// seekElement moves from the start of an array of n elements of type typ to element i.
func (u *UnitReader) seekElement(typ, n, i int) {
	if i <= maxRescanned || u.Descs[typ].Fixed || u.Descs[typ].MinSize == 0 {
		u.SkipElements(typ, i, 0)
		return
	}
	array := encodedArray{offset: u.Offset, elemType: typ}
	offsets := u.elemOffsets[array]
	if offsets == nil {
		if n > u.Remaining()/u.Descs[typ].MinSize {
			u.Fail("%d values do not fit in %d bytes", n, u.Remaining())
		}
		offsets = Grow(offsets, n)[:n]
		for k := range n {
			offsets[k] = u.Offset
			u.Skip(typ, 0)
		}
		if u.elemOffsets == nil {
			u.elemOffsets = map[encodedArray][]int{}
		}
		u.elemOffsets[array] = offsets
	}
	u.Offset = offsets[i]
}

// Types returns the beginning of a unit, up to the end of its type descriptions. That sample
// suffices for code that needs only the types.
func Types(unit []byte) (sample []byte, err error) {
	defer RecoverError(&err)
	r := Reader{Data: unit}
	r.ReadHeader()
	return unit[:r.Offset], nil
}
