package rtype

import "unsafe"

// Functions of the Go runtime that package reflect uses. The linker permits other packages to use
// them, too. The parameter t is the address of a run-time type, and the memory arguments must have
// that type.

//go:linkname addReflectOff reflect.addReflectOff
func addReflectOff(ptr unsafe.Pointer) int32

//go:linkname unsafeNew reflect.unsafe_New
func unsafeNew(t unsafe.Pointer) unsafe.Pointer

//go:linkname unsafeNewArray reflect.unsafe_NewArray
func unsafeNewArray(t unsafe.Pointer, n int) unsafe.Pointer

//go:linkname typedmemmove reflect.typedmemmove
//go:noescape
func typedmemmove(t, dst, src unsafe.Pointer)

//go:linkname typedslicecopy reflect.typedslicecopy
//go:noescape
func typedslicecopy(t unsafe.Pointer, dst, src sliceHeader) int

//go:linkname mapaccess reflect.mapaccess
//go:noescape
func mapaccess(t, m, key unsafe.Pointer) unsafe.Pointer

//go:linkname mapassign reflect.mapassign0
//go:noescape
func mapassign(t, m, key, elem unsafe.Pointer)

//go:linkname maplen reflect.maplen
//go:noescape
func maplen(m unsafe.Pointer) int

// Functions that compiled code uses for maps whose keys are strings, or 64-bit values without
// pointers.

//go:linkname mapaccessFast64 runtime.mapaccess2_fast64
//go:noescape
func mapaccessFast64(t, m unsafe.Pointer, key uint64) (unsafe.Pointer, bool)

//go:linkname mapassignFast64 runtime.mapassign_fast64
func mapassignFast64(t, m unsafe.Pointer, key uint64) unsafe.Pointer

//go:linkname mapaccessFastStr runtime.mapaccess2_faststr
//go:noescape
func mapaccessFastStr(t, m unsafe.Pointer, key string) (unsafe.Pointer, bool)

//go:linkname mapassignFastStr runtime.mapassign_faststr
func mapassignFastStr(t, m unsafe.Pointer, key string) unsafe.Pointer

//go:linkname growslice reflect.growslice
func growslice(t unsafe.Pointer, old sliceHeader, num int) sliceHeader

//go:linkname ifaceE2I reflect.ifaceE2I
//go:noescape
func ifaceE2I(inter unsafe.Pointer, e any, dst unsafe.Pointer)

type sliceHeader struct {
	p        unsafe.Pointer
	len, cap int
}
