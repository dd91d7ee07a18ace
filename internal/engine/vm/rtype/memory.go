package rtype

import (
	"reflect"
	"runtime"
	"sync/atomic"
	"unsafe"
)

// This file wraps package unsafe and the Go runtime for the instructions of the VM: addresses,
// allocation, interfaces, maps, slices, and the runtime's own errors.
// The functions do not check their arguments.

// wordSize is the size of a pointer and of a register, in bytes.
const wordSize = 8

// Pointer is the address of memory of any type.
type Pointer = unsafe.Pointer

// At returns the address off bytes after p as a *T. The memory must contain a T.
func At[T any](p Pointer, off int32) *T { return (*T)(unsafe.Add(p, off)) }

// Add returns the address off bytes after p. It must be inside the same object.
func Add(p Pointer, off int) Pointer { return unsafe.Add(p, off) }

// PointerTo converts a typed pointer to a Pointer.
func PointerTo[T any](v *T) Pointer { return Pointer(v) }

// As converts p to a *T. The memory must contain a T.
func As[T any](p Pointer) *T { return (*T)(p) }

// String returns the string with n bytes at p.
func String(p Pointer, n uint64) string { return unsafe.String((*byte)(p), int(n)) }

// StringData returns the address of the bytes of s.
func StringData(s string) Pointer { return Pointer(unsafe.StringData(s)) }

// Slice returns the slice with n elements at p.
func Slice[T any](p Pointer, n int) []T { return unsafe.Slice((*T)(p), n) }

// SliceData returns the address of the elements of s.
func SliceData[T any](s []T) Pointer { return Pointer(unsafe.SliceData(s)) }

// Element returns &s[i] without a check. The index must be in range.
func Element[T any](s []T, i int) *T {
	return (*T)(unsafe.Add(Pointer(unsafe.SliceData(s)), i*int(unsafe.Sizeof(s[0]))))
}

// Neighbor returns the address n elements after p. Both must be in the same array.
func Neighbor[T any](p *T, n int) *T { return (*T)(unsafe.Add(Pointer(p), n*int(unsafe.Sizeof(*p)))) }

// Address returns p as a number. The number does not keep the memory alive.
func Address(p Pointer) uint64 { return uint64(uintptr(p)) }

// Type is the address of a run-time type.
type Type = Pointer

// TypeOf returns the run-time type of a reflect.Type.
func TypeOf(t reflect.Type) Type { return words(t)[1] }

// Reflect returns the reflect.Type of a run-time type.
func Reflect(t Type) reflect.Type {
	r := reflect.TypeFor[int]()
	// Every reflect.Type has the same type word, and the run-time type as its data word.
	wordsOf(&r)[1] = t
	return r
}

// words returns the type word and the data word of a value whose type T is an interface. wordsOf
// returns them in place, so that the caller can change them.
func words[T any](v T) *[2]unsafe.Pointer { return wordsOf(&v) }

func wordsOf[T any](v *T) *[2]unsafe.Pointer { return (*[2]unsafe.Pointer)(unsafe.Pointer(v)) }

// New allocates memory for one value of the type. The memory is zero.
func New(t Type) Pointer { return unsafeNew(t) }

// NewArray allocates memory for n values of the type. The memory is zero.
func NewArray(t Type, n int) Pointer { return unsafeNewArray(t, n) }

// Move copies a value of the type from src to dst.
func Move(t Type, dst, src Pointer) { typedmemmove(t, dst, src) }

// Equal compares two values of a type like the operator ==. The type must be comparable.
func Equal(t Type, a, b Pointer) bool { return (*abiType)(t).Equal(a, b) }

// IsDirectIface reports whether the data word of an interface contains the value itself, not its
// address.
func IsDirectIface(t Type) bool { return (*abiType)(t).TFlag&flagDirect != 0 }

// Interface returns the interface value that consists of a run-time type and a data word.
func Interface(typ, data Pointer) (v any) {
	*wordsOf(&v) = [2]unsafe.Pointer{typ, data}
	return v
}

// InterfaceWords returns the run-time type and the data word of an interface value.
func InterfaceWords(v any) (typ, data Pointer) {
	w := wordsOf(&v)
	return w[0], w[1]
}

// ItabType returns the dynamic type in an itab. An itab is the type word of an interface value
// whose static type has methods.
func ItabType(tab Pointer) Type {
	if tab == nil {
		return nil
	}
	return (*[2]unsafe.Pointer)(tab)[1]
}

// Itab returns the type word of interface values with static type inter and dynamic type t. inter
// must have methods, and t must implement it.
func Itab(inter, t Type) Pointer {
	var dst [2]unsafe.Pointer
	var v any
	// Convert an any of type t to inter. Only the itab of the result matters, so any data word will
	// do.
	*wordsOf(&v) = [2]unsafe.Pointer{t, unsafe.Pointer(&dst)}
	ifaceE2I(inter, v, unsafe.Pointer(&dst))
	return dst[0]
}

// MapAccess returns the address of the element for a key in the map m of type t, or nil if there is
// none.
func MapAccess(t Type, m, key Pointer) Pointer { return mapaccess(t, m, key) }

// MapAssign sets the element for a key.
func MapAssign(t Type, m, key, elem Pointer) { mapassign(t, m, key, elem) }

// MapAccess64 is a faster MapAccess for keys that are integers of 64 bits. The elements may have at
// most MaxInlineMapElem bytes.
func MapAccess64(t Type, m Pointer, key uint64) Pointer {
	p, ok := mapaccessFast64(t, m, key)
	if !ok {
		return nil
	}
	return p
}

// MapInsert64 returns the address of the element for a key, which it adds if necessary. The caller
// must set the element immediately. The limits of MapAccess64 apply.
func MapInsert64(t Type, m Pointer, key uint64) Pointer { return mapassignFast64(t, m, key) }

// MapAccessStr is a faster MapAccess for keys that are strings. The elements may have at most
// MaxInlineMapElem bytes.
func MapAccessStr(t Type, m Pointer, key string) Pointer {
	p, ok := mapaccessFastStr(t, m, key)
	if !ok {
		return nil
	}
	return p
}

// MapInsertStr is MapInsert64 for keys that are strings.
func MapInsertStr(t Type, m Pointer, key string) Pointer { return mapassignFastStr(t, m, key) }

// MaxInlineMapElem is the greatest size of an element that a map stores directly, in bytes. Maps
// contain the addresses of larger elements.
const MaxInlineMapElem = 128

// MapLen returns the number of elements in a map, which may be nil.
func MapLen(m Pointer) int { return maplen(m) }

// Grow returns the data and the capacity of a copy of the slice at p, with room for more elements
// of type t. length+more must exceed the capacity.
func Grow(t Type, p Pointer, length, capacity, more int) (Pointer, int) {
	grown := growslice(t, sliceHeader{p, length, capacity}, more)
	if grown.cap < length+more {
		panic("rtype: runtime.growslice returned too little memory; farm does not support this Go version")
	}
	return grown.p, grown.cap
}

// CopySlice copies elements like the builtin copy and returns their number.
func CopySlice(t Type, dst Pointer, dstLen int, src Pointer, srcLen int) int {
	return typedslicecopy(t, sliceHeader{dst, dstLen, dstLen}, sliceHeader{src, srcLen, srcLen})
}

// Value returns the value at p as an addressable reflect.Value.
func Value(t Type, p Pointer) reflect.Value { return reflect.NewAt(Reflect(t), p).Elem() }

// ValueAddr returns the address of an addressable value.
func ValueAddr(v reflect.Value) Pointer { return v.Addr().UnsafePointer() }

// PointerWord returns the pointer that represents a map, channel, function or pointer.
func PointerWord(v reflect.Value) Pointer {
	x := reflect.New(v.Type())
	x.Elem().Set(v)
	return *(*unsafe.Pointer)(x.UnsafePointer())
}

// ToPointer converts a number to an address, as a program can do with package unsafe. It breaks the
// first invariant of this package, so it is only as safe as the program.
func ToPointer(n uint64) Pointer { return codePointer(uintptr(n)) }

// AssertionError returns the error of the Go runtime for a failed type assertion. iface is the
// static type of the interface. concrete is its dynamic type, or nil. missing is the name of a
// missing method, or "".
func AssertionError(iface, concrete, asserted Type, missing string) error {
	e := &runtime.TypeAssertionError{}
	*(*assertionError)(unsafe.Pointer(e)) = assertionError{iface: iface, concrete: concrete, asserted: asserted, missing: missing}
	return e
}

// assertionError has the layout of runtime.TypeAssertionError.
type assertionError struct {
	iface, concrete, asserted unsafe.Pointer
	missing                   string
}

// Kinds of a BoundsError, with the numbers that the Go runtime uses.
const (
	BoundsIndex      = iota // s[x], y is the length
	BoundsSliceAlen         // s[:x], y is the length
	BoundsSliceAcap         // s[:x], y is the capacity
	BoundsSliceB            // s[x:y]
	BoundsSlice3Alen        // s[::x], y is the length
	BoundsSlice3Acap        // s[::x], y is the capacity
	BoundsSlice3B           // s[:x:y]
	BoundsSlice3C           // s[x:y:]
	BoundsConvert           // a slice of length y to an array of length x
)

// BoundsError returns the error of the Go runtime for an invalid index or slice bound x. The
// constants above explain x and y. signed reports whether x has a signed type.
func BoundsError(x uint64, signed bool, y int, kind uint8) error {
	v := reflect.New(boundsErrorType())
	*(*boundsError)(v.UnsafePointer()) = boundsError{x: int64(x), y: y, signed: signed, code: kind}
	return v.Elem().Interface().(error)
}

// boundsErrorType returns the type runtime.boundsError.
func boundsErrorType() (t reflect.Type) {
	defer func() { t = reflect.TypeOf(recover()) }()
	_ = make([]int, zero)[zero] // panics with such an error
	return nil
}

// zero is a variable so that the compiler does not reject the index in boundsErrorType.
var zero int

// boundsError has the layout of runtime.boundsError.
type boundsError struct {
	x      int64
	y      int
	signed bool
	code   uint8
}

// AtomicLoad returns the pointer at p.
func AtomicLoad(p Pointer) Pointer { return atomic.LoadPointer((*unsafe.Pointer)(p)) }

// AtomicSwap replaces the pointer at p and returns the old one.
func AtomicSwap(p, v Pointer) Pointer { return atomic.SwapPointer((*unsafe.Pointer)(p), v) }

// AtomicCAS replaces the pointer at p if it equals old. It reports whether it has done so.
func AtomicCAS(p, old, v Pointer) bool {
	return atomic.CompareAndSwapPointer((*unsafe.Pointer)(p), old, v)
}
