package rtype

import (
	"reflect"
	"unsafe"
)

// This file is the fast way for native code to call a function of the VM. A function value of
// reflect.MakeFunc turns each argument into a reflect.Value. The function values here begin with an
// assembly routine instead, the word entry, which copies the processor's registers to a Words as a
// Signature describes.

// Words has the arguments of a call from native code as registers of the VM, and later its results.
// The register numbers in the Signature are indexes of these arrays.
type Words struct {
	Ptrs [maxIntWords]Pointer
	Nums [maxIntWords + maxFloatWords]uint64
}

// WordCaller is a Caller that also works without package reflect.
type WordCaller interface {
	Caller
	// CallWithWords must not keep w, nor store its address: w is on the stack.
	CallWithWords(f *Func, w *Words)
}

// NewWordFuncMaker is like NewFuncMaker, but the function values call CallWithWords if possible. s
// is the signature of t, or nil. The bodies of all function values must be WordCallers.
func NewWordFuncMaker(t reflect.Type, s *Signature) *FuncMaker {
	if s == nil || wordEntryCode == 0 {
		return NewFuncMaker(t)
	}
	return &FuncMaker{head: makeFuncValue{code: wordEntryCode, stack: unsafe.Pointer(s)}}
}

// wordEntryCode is the address of the machine code with which the function values of
// NewWordFuncMaker begin, or 0 if the processor or the version of Go has none. The code saves the
// registers of the processor, and calls enterWithWords.
var wordEntryCode = func() uintptr {
	if !usesSignatures { // this version of Go is not in callVersions
		return 0
	}
	return wordEntry()
}()

// enterWithWords executes a call of f from native code. r has the arguments, and receives the
// results.
//
// The garbage collector does not see the pointers in r. But the runtime stops a goroutine neither
// in assembly nor in a function that cannot split the stack. So the function must call nothing but
// the body, and must hold all pointers in w during that call.
//
//go:nosplit
//go:norace
//go:nocheckptr
func enterWithWords(f *Func, r *processorRegisters) { //nolint:unused // machine code calls it
	var w Words
	// w is on the stack, so its pointers need no write barrier, and can be copied like numbers.
	words := (*[2*maxIntWords + maxFloatWords]uint64)(unsafe.Pointer(&w))
	sig := (*Signature)(f.head.stack) // NewWordFuncMaker has stored it there
	ints := sig.args.ints
	for i := range ints {
		place, v := &ints[i], r.ints[i]
		// The caller leaves the high bits of a narrow integer undefined, so extend it to 64 bits.
		// "& 63" changes nothing, but saves the compiler's check for a shift that is too large.
		switch unused := place.unusedBits & 63; {
		case unused == 0: // a whole word needs no extension
		case place.signed:
			v = uint64(int64(v<<unused) >> unused)
		default:
			v = v << unused >> unused
		}
		words[place.wordIndex] = v
	}
	for i, place := range sig.args.floats {
		words[place.wordIndex] = *(*uint64)(unsafe.Pointer(&r.floats[i])) << (place.unusedBits & 63) >> (place.unusedBits & 63)
	}
	body := f.Body.(WordCaller)
	hidden := uintptr(unsafe.Pointer(&w)) // keeps the compiler from moving w to the heap
	body.CallWithWords(f, *(**Words)(unsafe.Pointer(&hidden)))
	for i, place := range sig.results.ints {
		r.ints[i] = words[place.wordIndex]
	}
	for i, place := range sig.results.floats {
		*(*uint64)(unsafe.Pointer(&r.floats[i])) = words[place.wordIndex]
	}
}

// CallWithWords does nothing, because entriesHold gives the results the registers of the arguments.
func (echoCaller) CallWithWords(*Func, *Words) {}

// entriesHold checks the word entry for Supported. It calls a function value of the VM that returns
// its arguments in the opposite order.
func entriesHold() bool {
	if wordEntryCode == 0 {
		return true
	}
	type reverse func([]int, int8, any, string, *int, float32, complex128) (complex128, float32, *int, string, any, int8, []int)
	args := []Operand{
		{Ptrs: 1, Nums: 2}, {Num: 2, Nums: 1}, {Ptr: 1, Ptrs: 2}, {Ptr: 3, Num: 3, Ptrs: 1, Nums: 1},
		{Ptr: 4, Ptrs: 1}, {Num: 4, Nums: 1}, {Num: 5, Nums: 2},
	}
	results := []Operand{args[6], args[5], args[4], args[3], args[2], args[1], args[0]}
	t := reflect.TypeFor[reverse]()
	f := NewWordFuncMaker(t, NewSignature(t, args, results)).Make(echoCaller{}, nil, nil)
	p := f.Value()
	native := *As[reverse](PointerTo(&p))
	z, x, address, text, v, n, list := native([]int{7}, -1, "v", "text", &zero, 1.5, 2+3i)
	numbersHold := z == 2+3i && x == 1.5 && n == -1
	pointersHold := address == &zero && list[0] == 7
	textsHold := text == "text" && v == "v"
	operandsHold := numbersHold && pointersHold && textsHold
	return FuncOf(p) == f && operandsHold
}
