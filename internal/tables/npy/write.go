package npy

import (
	"bufio"
	"io"
	"reflect"
	"slices"
)

// bufferBytes is the size of the blocks in which a Writer writes and converts its file.
const bufferBytes = 64 << 10

// File is an empty file in which a Writer builds an array.
type File interface {
	io.ReaderAt
	io.WriterAt
}

// Writer builds a file from Go values: booleans or numbers, in any nesting of slices, arrays,
// pointers and interfaces. It writes each value at once and keeps none, so the header comes last.
// Call Set once, or Append or AppendElements for each value, and then Finish. After an error, the
// file is useless.
//
// The depth of a value is the number of lists around it, and so an index of the shape.
type Writer struct {
	file File
	out  *bufio.Writer // nil before the first element

	shape []int // the first dimension grows; the first list at each deeper level decides the others
	index []int // position of the part that is being written, for error messages
	runs  []run // all elements so far
	start int   // the offset of the first element

	joinsLists bool // AppendElements has got a list

	// emptyElem is the type of the elements of the most deeply nested empty list. It completes
	// the shape and gives the type if no element ever comes.
	emptyElem  reflect.Type
	emptyDepth int
}

// run is a number of consecutive elements of one type.
type run struct {
	elem  reflect.Type
	count int64
}

func (r run) bytes() int64 { return r.count * int64(r.elem.Size()) }

// NewWriter returns a Writer for a file.
func NewWriter(file File) *Writer { return &Writer{file: file} }

// Set makes a value the whole array.
func (w *Writer) Set(v reflect.Value) error { return w.writeValue(v, 0) }

// Append adds a value as one row.
func (w *Writer) Append(v reflect.Value) error {
	w.grow(1)
	return w.writeValue(v, 1)
}

// AppendElements adds each element of a list as a row, and any other value as one row. Either all
// values are lists, or none.
func (w *Writer) AppendElements(v reflect.Value) error {
	v = resolved(v)
	if len(w.shape) > 0 && v.IsValid() && isList(v.Kind()) != w.joinsLists {
		return invalid("only some of the values are lists; this one is of the type %s", v.Type())
	}
	w.joinsLists = isList(v.Kind())
	if !w.joinsLists {
		return w.Append(v)
	}
	w.grow(v.Len())
	return w.writeElements(v, 1)
}

func (w *Writer) grow(rows int) {
	if len(w.shape) == 0 {
		w.shape = []int{0}
	}
	w.shape[0] += rows
}

func isList(k reflect.Kind) bool { return k == reflect.Slice || k == reflect.Array }

// resolved returns the value behind pointers and interfaces. It is invalid if one of them is nil.
func resolved(v reflect.Value) reflect.Value {
	for i := 0; i < maxDimensions && (v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface); i++ {
		v = v.Elem()
	}
	return v
}

// position names the part that is being written, for an error message.
func (w *Writer) position() string {
	if len(w.index) == 0 {
		return "the value"
	}
	return "the element " + indexText(w.index)
}

// writeValue writes a value that has depth dimensions around it.
func (w *Writer) writeValue(v reflect.Value, depth int) error {
	v = resolved(v)
	switch {
	case !v.IsValid():
		return invalid("%s is nil, and an array has no empty cells", w.position())
	case isList(v.Kind()):
		if err := w.checkLength(v.Len(), depth); err != nil {
			return err
		}
		return w.writeElements(v, depth+1)
	case !isElement(v.Type()):
		return w.wrongType(v.Type())
	}
	list := makeList(v.Type(), 1)
	list.Index(0).Set(v)
	return w.writeMemory(v.Type(), memoryOf(list), depth)
}

func (w *Writer) wrongType(t reflect.Type) error {
	what := "of the type " + t.String()
	if t.Kind() == reflect.Struct && t.Name() == "" {
		what = "a struct"
	}
	return invalid("%s is %s, but an array holds only booleans or numbers; a table, such as a .parquet file, can hold it", w.position(), what)
}

// checkLength compares a list with the earlier values at its depth. The first list at a depth adds
// its length to the shape.
func (w *Writer) checkLength(length, depth int) error {
	switch {
	case depth < len(w.shape) && length == w.shape[depth]:
		return nil
	case depth < len(w.shape):
		return invalid("the lists are ragged: %s has the length %d, but earlier ones have %d", w.position(), length, w.shape[depth])
	case len(w.runs) > 0:
		return invalid("the lists are ragged: %s is a list, but earlier ones are not", w.position())
	case depth == maxDimensions:
		return invalid("the lists are nested more than %d levels deep", maxDimensions)
	}
	w.shape = append(w.shape, length)
	return nil
}

// writeElements writes the elements of a list, which have depth dimensions around them.
func (w *Writer) writeElements(list reflect.Value, depth int) error {
	elem := list.Type().Elem()
	switch {
	case list.Len() == 0:
		if depth > w.emptyDepth {
			w.emptyElem, w.emptyDepth = elem, depth
		}
		return nil
	case isFlat(elem):
		return w.writeFlat(list, depth)
	}
	w.index = append(w.index, 0)
	for i := range list.Len() {
		w.index[len(w.index)-1] = i
		if err := w.writeValue(list.Index(i), depth); err != nil {
			return err
		}
	}
	w.index = w.index[:len(w.index)-1]
	return nil
}

// isFlat reports whether the values of a type lie in memory as they do in a file.
func isFlat(t reflect.Type) bool {
	return isElement(t) || (t.Kind() == reflect.Array && isFlat(t.Elem()))
}

// writeFlat writes the memory of a list whose elements are flat.
func (w *Writer) writeFlat(list reflect.Value, depth int) error {
	// memoryOf needs a slice.
	if list.Kind() == reflect.Array {
		array := list
		list = makeList(array.Type().Elem(), array.Len())
		reflect.Copy(list, array)
	}
	levels := len(w.index)
	defer func() { w.index = w.index[:levels] }()
	w.index = append(w.index, 0) // the first element stands for all
	elem := list.Type().Elem()
	for elem.Kind() == reflect.Array { // each nested Go array is a further dimension
		if err := w.checkLength(elem.Len(), depth); err != nil {
			return err
		}
		w.index = append(w.index, 0)
		elem = elem.Elem()
		depth++
	}
	return w.writeMemory(elem, memoryOf(list), depth)
}

// writeMemory adds the bytes of elements that have depth dimensions around them. The first call
// leaves space for the header.
func (w *Writer) writeMemory(elem reflect.Type, memory []byte, depth int) error {
	if depth < len(w.shape) {
		return invalid("the lists are ragged: %s is no list, but earlier ones are", w.position())
	}
	if len(w.runs) == 0 {
		w.start = len(headerOf(elem, w.shape, 0))
		w.out = bufio.NewWriterSize(io.NewOffsetWriter(w.file, int64(w.start)), bufferBytes)
		w.runs = []run{{elem: elem}}
	}
	if last := w.runs[len(w.runs)-1].elem; last != elem && codeOf(last) != codeOf(elem) {
		if last.Kind() == reflect.Bool || elem.Kind() == reflect.Bool {
			return invalid("%s is of the type %s, but earlier ones are of %s, and booleans and numbers share no array", w.position(), elem, last)
		}
		w.runs = append(w.runs, run{elem: elem})
	}
	w.runs[len(w.runs)-1].count += int64(len(memory) / int(elem.Size()))
	for block := range slices.Chunk(memory, bufferBytes) {
		if _, err := w.out.Write(block); err != nil {
			return err
		}
	}
	return nil
}

// Finish completes the file, and returns its size. If the numbers have different types, they all
// get the first type in commonTypes that holds each of them exactly.
func (w *Writer) Finish() (size int64, err error) {
	var all run
	if len(w.runs) == 0 {
		all.elem, err = w.completeEmpty()
	} else if err = w.out.Flush(); err == nil {
		all, err = w.unify()
	}
	if err != nil {
		return 0, err
	}
	header := headerOf(all.elem, w.shape, w.start)
	_, err = w.file.WriteAt(header, 0)
	return int64(len(header)) + all.bytes(), err
}

// completeEmpty adds the dimensions that only the type of an array without elements shows, and
// returns the type of its elements. If no empty list has shown a type, that is float64, as in
// NumPy.
func (w *Writer) completeEmpty() (reflect.Type, error) {
	if w.emptyElem == nil {
		w.grow(0) // makes sure that the shape has a first dimension
		return reflect.TypeFor[float64](), nil
	}
	t := w.emptyElem
	for range maxDimensions - len(w.shape) { // the limit ends the loop for a recursive type
		switch t.Kind() {
		case reflect.Interface:
			return reflect.TypeFor[float64](), nil
		case reflect.Slice:
			w.shape = append(w.shape, 0)
			t = t.Elem()
		case reflect.Array:
			w.shape = append(w.shape, t.Len())
			t = t.Elem()
		case reflect.Pointer:
			t = t.Elem()
		}
	}
	if !isElement(t) {
		return nil, invalid("the elements are of the type %s, but an array holds only booleans or numbers", t)
	}
	return t, nil
}
