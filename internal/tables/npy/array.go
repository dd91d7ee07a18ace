package npy

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"unsafe"
)

// maxFixedLength is the greatest last dimension that becomes a Go array. A slice takes 24 bytes
// besides its elements, so a slice for each pixel would make a picture nine times as large.
const maxFixedLength = 4

// Array is the content of a file.
type Array struct {
	// Value has the elements in nested slices. A last dimension of at most four is a Go array,
	// unless it is the only one: the shape (480, 640, 3) gives a [][][3]uint8. An array without
	// dimensions is its only element.
	Value any
	Shape []int
	Bytes int64 // the memory of Value
}

// String returns the shape as Python prints it, and the Go type.
func (a *Array) String() string {
	return fmt.Sprintf("an array of the shape %s, as %T", shapeText(a.Shape), a.Value)
}

// endsInArray reports whether the last dimension of a shape becomes a Go array. The only
// dimension of a list stays a slice, so that the type of a list does not depend on its length.
func endsInArray(shape []int) bool { return len(shape) > 1 && shape[len(shape)-1] <= maxFixedLength }

// memoryFor returns the bytes that the Go value of an array takes. The result is a float, so that
// it cannot overflow, whatever a header claims. A row without elements counts as a byte, because it
// still takes time.
func memoryFor(elem reflect.Type, shape []int) float64 {
	const sliceBytes = float64(unsafe.Sizeof([]byte(nil)))
	size := float64(elem.Size())
	if endsInArray(shape) {
		size = max(1, size*float64(shape[len(shape)-1]))
		shape = shape[:len(shape)-1]
	}
	for _, length := range slices.Backward(shape) {
		size = min(size*float64(length), math.MaxUint64) + sliceBytes
	}
	if len(shape) > 0 {
		size -= sliceBytes // the outermost slice does not count
	}
	return size
}

// nest turns a flat slice of all elements in C order into an Array.Value, which shares its memory.
// It groups the elements into rows, those into rows of rows, and so on.
func nest(list reflect.Value, shape []int) reflect.Value {
	if len(shape) == 0 {
		return list.Index(0)
	}
	if endsInArray(shape) {
		arrayType := reflect.ArrayOf(shape[len(shape)-1], list.Type().Elem())
		shape = shape[:len(shape)-1]
		list = reflect.SliceAt(arrayType, list.UnsafePointer(), product(shape))
	}
	for len(shape) > 1 {
		length := shape[len(shape)-1]
		shape = shape[:len(shape)-1]
		rows := makeList(list.Type(), product(shape))
		for i := range rows.Len() {
			rows.Index(i).Set(list.Slice3(i*length, (i+1)*length, (i+1)*length))
		}
		list = rows
	}
	return list
}
