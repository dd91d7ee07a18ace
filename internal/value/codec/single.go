package codec

import (
	"reflect"
	"unsafe"
)

// SingleOptions are the options of EncodeSingle.
type SingleOptions struct {
	Limits          Limits            // no field may be zero: see WithDefaults
	Adapt           func(*Plan) *Plan // replaces the plan of the value and of the content of each interface; required
	AllowUnfindable bool              // interfaces may hold types that a decoder cannot find
}

// EncodeSingle encodes a value without a static type as a unit with one root. Slices lose the
// capacity beyond their length.
func EncodeSingle(v reflect.Value, opt SingleOptions) ([]byte, error) {
	if !v.IsValid() {
		v = reflect.Zero(AnyType)
	}
	root := reflect.New(v.Type())
	root.Elem().Set(v)
	pl := opt.Adapt(PlanOfReflect(v.Type()))
	if data, ok := encodeFlat(pl, root.UnsafePointer(), opt.Limits); ok {
		return data, nil
	}
	// The root has no static type and no name, so it is added to an empty graph by hand.
	g := newGraph(Codec{Limits: opt.Limits, ClipSlices: true}, nil, nil)
	g.allowUnfindable = opt.AllowUnfindable
	g.adapt = opt.Adapt
	g.roots = []*region{{addr: root.UnsafePointer(), plan: pl, count: 1, id: unnumbered, isRoot: true}}
	g.names = []string{""}
	g.groups = NewGroups(1)
	if err := g.walk(); err != nil {
		return nil, err
	}
	units, err := g.units()
	if err != nil {
		return nil, err
	}
	return units[0].Data, nil
}

// encodeFlat encodes a value without references, or a slice of such values, in a single buffer. It
// reports false for other values and after an error.
func encodeFlat(pl *Plan, p unsafe.Pointer, lim Limits) ([]byte, bool) {
	const framing = 64                          // more than the bytes between the header and the elements
	elem, s := pl, sliceLayout{data: p, len: 1} // a single value is like a slice of one element
	if pl.Kind == Slice {
		elem, s = pl.Elem, *(*sliceLayout)(p)
	}
	if elem.HasRefs || elem.Size == 0 || s.len == 0 {
		return nil, false
	}
	table := pl.SingleTable()
	size := min(s.len*int(elem.Size), lim.MaxBytes)
	w := writer{lim: lim, out: make([]byte, 0, len(table.Header)+framing+size+size/4)} // integers can grow by a quarter
	w.beginFlat(pl, s.len)
	err := w.elements(elem, s.data, s.len, 0)
	return w.out, err == nil && len(w.out) <= lim.MaxBytes
}

// beginFlat writes the bytes that precede the n elements in a unit of encodeFlat. For a slice,
// these are the table with its array as the only object, and the root, which refers to object 1.
func (w *writer) beginFlat(pl *Plan, n int) {
	table := pl.SingleTable()
	w.out = append(w.out, table.Header...)
	w.uint(0) // types in interfaces
	// The number of further objects follows: none, or the array of the slice.
	if pl.Kind != Slice {
		w.uint(0)
		return
	}
	w.uint(1)
	w.out = AppendObject(w.out, table, pl.Elem, FormArray, n)
	w.sliceExtent(TagWhole, sliceLayout{len: n, cap: n})
	w.uint(1) // the number of the array, after the root
}

// EncodeInPlace returns the unit of a slice in two parts, of which the second is the memory of the
// slice itself. That is possible for floats, complex numbers, bytes and arrays of these, if no type
// has a name. Otherwise both parts are nil.
func EncodeInPlace(v reflect.Value) (beginning, elements []byte) {
	if v.Kind() != reflect.Slice || v.Type().Name() != "" || v.Len() == 0 || !littleEndian {
		return nil, nil
	}
	scalar := v.Type().Elem()
	for scalar.Kind() == reflect.Array && scalar.Name() == "" && scalar.Len() > 0 {
		scalar = scalar.Elem()
	}
	switch scalar.Kind() {
	case reflect.Int8, reflect.Uint8, reflect.Float32, reflect.Float64, reflect.Complex64, reflect.Complex128:
		if scalar.PkgPath() == "" { // a predeclared type
			var w writer
			w.beginFlat(PlanOfReflect(v.Type()), v.Len())
			return w.out, unsafe.Slice((*byte)(v.UnsafePointer()), v.Len()*int(v.Type().Elem().Size()))
		}
	}
	return nil, nil
}
