// Package npy reads and writes the .npy files of NumPy, which hold one array of booleans or
// numbers.
//
// A file begins with a signature, a version and a header, which is the text of a Python dictionary:
//
//	{'descr': '<f4', 'fortran_order': False, 'shape': (480, 640), }
//
// The elements follow as they lie in memory. [Read] accepts the versions 1 to 3, both byte orders
// and both orders of the elements. A [Writer] writes version 1, in the byte order of the machine
// and with the last index changing fastest (C order).
//
// The package never rounds a number, never runs the pickles in an array of objects, and allocates
// nothing that a header claims beyond its caller's limit. Package tasks links it, so it imports
// only the standard library.
//
// No library does this work. codeberg.org/sbinet/npyio allocates what a header claims, takes the
// end of a cut file for no error, and writes only a value that is complete in memory. It could
// replace little more than header.go, because most of this package is about Go's side: nested
// slices that share one allocation, and a file that grows with each namespace while its shape
// and its type are still unknown.
package npy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unsafe"
)

const (
	// Signature begins each file.
	Signature = "\x93NUMPY"
	// MediaType is the content type of a file in HTTP.
	MediaType = "application/x-npy"
)

// maxDimensions is the greatest number of dimensions of an array, here and in NumPy.
const maxDimensions = 64

var (
	// ErrInvalid matches the error for a file or a value that is no array of booleans or numbers.
	ErrInvalid = errors.New("invalid array")
	// ErrLimit matches the error for an array that is too large.
	ErrLimit = errors.New("array too large")
)

// arrayError is an error that matches ErrInvalid or ErrLimit without repeating its text.
type arrayError struct {
	kind error
	text string
}

func (e *arrayError) Error() string { return e.text }
func (e *arrayError) Unwrap() error { return e.kind }

func invalid(format string, args ...any) error {
	return &arrayError{ErrInvalid, fmt.Sprintf(format, args...)}
}

// goTypes has the Go type for each of NumPy's types, which a header names by a letter and a size
// in bytes. Go has no float16, but a float32 holds each of its values.
var goTypes = map[string]reflect.Type{
	"b1": reflect.TypeFor[bool](),
	"i1": reflect.TypeFor[int8](), "i2": reflect.TypeFor[int16](), "i4": reflect.TypeFor[int32](), "i8": reflect.TypeFor[int64](),
	"u1": reflect.TypeFor[uint8](), "u2": reflect.TypeFor[uint16](), "u4": reflect.TypeFor[uint32](), "u8": reflect.TypeFor[uint64](),
	"f2": reflect.TypeFor[float32](), "f4": reflect.TypeFor[float32](), "f8": reflect.TypeFor[float64](),
	"c8": reflect.TypeFor[complex64](), "c16": reflect.TypeFor[complex128](),
}

// letterOf returns NumPy's letter for a kind of Go type, or 0 if that is neither a boolean nor a
// number.
func letterOf(k reflect.Kind) byte {
	switch {
	case k == reflect.Bool:
		return 'b'
	case k >= reflect.Int && k <= reflect.Int64:
		return 'i'
	case k >= reflect.Uint && k <= reflect.Uintptr:
		return 'u'
	case k == reflect.Float32, k == reflect.Float64:
		return 'f'
	case k == reflect.Complex64, k == reflect.Complex128:
		return 'c'
	}
	return 0
}

func isElement(t reflect.Type) bool { return letterOf(t.Kind()) != 0 }

// codeOf returns the key in goTypes for a type of elements, such as "i8" for a time.Duration.
func codeOf(t reflect.Type) string { return string(letterOf(t.Kind())) + strconv.Itoa(int(t.Size())) }

// nativeOrder returns the sign with which a header states the byte order of this machine.
func nativeOrder() string {
	if binary.NativeEndian.Uint16([]byte{1, 0}) == 1 {
		return "<"
	}
	return ">"
}

// memoryOf returns the bytes of a slice whose elements have no pointers. It does not copy them.
func memoryOf(list reflect.Value) []byte {
	return unsafe.Slice((*byte)(list.UnsafePointer()), list.Len()*int(list.Type().Elem().Size()))
}

func makeList(elem reflect.Type, n int) reflect.Value {
	return reflect.MakeSlice(reflect.SliceOf(elem), n, n)
}

// shapeText returns a shape as Python prints it.
func shapeText(shape []int) string {
	if len(shape) == 1 {
		return fmt.Sprintf("(%d,)", shape[0])
	}
	return "(" + strings.ReplaceAll(strings.Trim(fmt.Sprint(shape), "[]"), " ", ", ") + ")"
}

// indexText returns the position of an element as Go writes it, such as [2][0].
func indexText(index []int) (text string) {
	for _, i := range index {
		text += fmt.Sprintf("[%d]", i)
	}
	return text
}
