package rtype

import (
	"go/version"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"unsafe"
)

// Compiled Go splits arguments and results into words, and passes these in the registers of the
// processor: floating-point numbers in one series, and everything else in another. For example,
// func(s string, x float64, p *T) uses the first three integer registers and the first
// floating-point register. The VM splits its values in the same way. So one list of moves, a
// Signature, turns a call of the VM into a native call.

// callVersions has the versions of Go whose compiler and runtime were compared with this file and
// with entry.go. A sample call shows which registers a version uses, but it cannot show where the
// runtime may stop a goroutine. So all other versions make their calls with package reflect.
var callVersions = []string{"go1.27"}

var usesSignatures = isCallVersion(runtime.Version())

func isCallVersion(goVersion string) bool {
	release, _, _ := strings.Cut(goVersion, " ")
	return slices.Contains(callVersions, version.Lang(release))
}

// The numbers of processor registers that a Signature may use. amd64 and arm64 have at least as
// many.
const (
	maxIntWords   = 9
	maxFloatWords = 8
)

// Operand locates an argument or a result in the registers of the VM.
type Operand struct {
	Ptr, Num   int32 // the first pointer register and the first number register
	Ptrs, Nums int32 // how many registers of each kind it takes
}

// Signature maps the arguments and results of a function type to registers of the VM.
type Signature struct {
	args, results wordList
	// Most functions have few operands and no floating-point numbers, and Call takes a shorter way.
	isShort   bool
	shortArgs [shortWords]wordPlace // args.ints, padded with zero values, which load pointer register 0
}

// shortWords is the greatest number of words in the arguments, or the results, of a short
// signature.
const shortWords = 5

// wordList has the words of all arguments or all results, in the order of the processor's
// registers.
type wordList struct{ ints, floats []wordPlace }

// wordPlace is the register of the VM that corresponds to one register of the processor.
type wordPlace struct {
	offset     int32 // in bytes, from register 0 of the bank
	bank       uint8
	unusedBits uint8 // the number of high bits that compiled code leaves undefined
	signed     bool
	wordIndex  uint8 // for enterWithWords: the index of the register among all words of a Words
}

// The two banks of the VM's registers, as values of wordPlace.bank.
const (
	pointerBank = iota
	numberBank
)

// processorRegisters has the contents of the processor's registers. The garbage collector does not
// see the pointers in it.
type processorRegisters struct {
	ints   [maxIntWords]uint64
	floats [maxFloatWords]float64
}

// NewSignature returns the signature of the function type t. It returns nil if compiled code passes
// an operand in memory, if the registers of an operand do not match its type, or if callVersions
// lacks this version of Go.
func NewSignature(t reflect.Type, args, results []Operand) *Signature {
	if !usesSignatures {
		return nil
	}
	s := &Signature{}
	for i, o := range args {
		if !s.args.addOperand(t.In(i), o) {
			return nil
		}
	}
	for i, o := range results {
		if !s.results.addOperand(t.Out(i), o) {
			return nil
		}
	}
	s.isShort = s.args.isShort() && s.results.isShort()
	copy(s.shortArgs[:], s.args.ints)
	return s
}

func (l *wordList) isShort() bool { return len(l.ints) <= shortWords && len(l.floats) == 0 }

// addOperand appends the words of an argument or result. It reports whether a Signature can pass
// it.
func (l *wordList) addOperand(t reflect.Type, o Operand) bool {
	// A callee may save its arguments in the frame of Call, which has one word for each register.
	// Only a struct that ends with an empty field needs more.
	if t.Size() > wordSize*uintptr(o.Ptrs+o.Nums) || !l.add(t, &o) {
		return false
	}
	usesAll := o.Ptrs == 0 && o.Nums == 0 // l.add has counted them down
	fitsProcessor := len(l.ints) <= maxIntWords && len(l.floats) <= maxFloatWords
	return usesAll && fitsProcessor
}

// add appends the words of a value, and removes their registers from the beginning of rest.
func (l *wordList) add(t reflect.Type, rest *Operand) bool {
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			if !l.add(t.Field(i).Type, rest) {
				return false
			}
		}
	case reflect.Array:
		return t.Len() == 0 // a function with any other array is called through package reflect
	case reflect.Pointer, reflect.UnsafePointer, reflect.Map, reflect.Chan, reflect.Func:
		l.ints = append(l.ints, rest.takePointer())
	case reflect.Interface:
		l.ints = append(l.ints, rest.takePointer(), rest.takePointer())
	case reflect.String:
		l.ints = append(l.ints, rest.takePointer(), rest.takeNumber(wordSize, unsignedNumber))
	case reflect.Slice:
		l.ints = append(l.ints, rest.takePointer(), rest.takeNumber(wordSize, unsignedNumber), rest.takeNumber(wordSize, unsignedNumber))
	case reflect.Float32, reflect.Float64:
		l.floats = append(l.floats, rest.takeNumber(t.Size(), unsignedNumber))
	case reflect.Complex64, reflect.Complex128:
		l.floats = append(l.floats, rest.takeNumber(t.Size()/2, unsignedNumber), rest.takeNumber(t.Size()/2, unsignedNumber))
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		l.ints = append(l.ints, rest.takeNumber(t.Size(), signedNumber))
	default: // a bool or an unsigned integer
		l.ints = append(l.ints, rest.takeNumber(t.Size(), unsignedNumber))
	}
	return true
}

// takePointer removes the operand's first pointer register, and returns its place.
func (o *Operand) takePointer() wordPlace {
	register := o.Ptr
	o.Ptr++
	o.Ptrs--
	return wordPlace{offset: register * wordSize, bank: pointerBank, wordIndex: uint8(register)}
}

// Arguments for takeNumber.
const signedNumber, unsignedNumber = true, false

// takeNumber is like takePointer for a number register, whose value has a size in bytes.
func (o *Operand) takeNumber(size uintptr, signed bool) wordPlace {
	register := o.Num
	o.Num++
	o.Nums--
	return wordPlace{
		offset: register * wordSize, bank: numberBank, wordIndex: uint8(maxIntWords + register),
		unusedBits: uint8(64 - 8*size), signed: signed,
	}
}

// anyFunc uses all registers that a Signature may use. A function with fewer arguments ignores the
// others, so each function with a Signature can be called as an anyFunc.
type anyFunc func(a, b, c, d, e, f, g, h, i uint64, s, t, u, v, w, x, y, z float64) (
	_, _, _, _, _, _, _, _, _ uint64, _, _, _, _, _, _, _, _ float64)

// shortFunc is like anyFunc, for short signatures.
type shortFunc func(a, b, c, d, e uint64) (_, _, _, _, _ uint64)

// Call calls the function value fn, which must not be nil. The parameters ptrs and nums are the
// addresses of the VM's pointer register 0 and number register 0.
//
// Returned pointers are plain numbers until Call has stored them. The garbage collector still finds
// them, because Call calls nothing in that time: the runtime can then stop the goroutine only with
// a signal, after which it treats every word of the interrupted frame as a possible pointer. So the
// second half of Call must remain free of calls, also in builds without inlining or with checks.
//
//go:norace
//go:nocheckptr
func (s *Signature) Call(fn, ptrs, nums Pointer) {
	var r processorRegisters
	ints, floats := &r.ints, &r.floats
	banks := [2]Pointer{pointerBank: ptrs, numberBank: nums}
	if a := &s.shortArgs; s.isShort {
		ints[0], ints[1], ints[2], ints[3], ints[4] = (*(*shortFunc)(unsafe.Pointer(&fn)))(
			a[0].load(&banks), a[1].load(&banks), a[2].load(&banks), a[3].load(&banks), a[4].load(&banks))
	} else {
		for i := range s.args.ints {
			ints[i] = s.args.ints[i].load(&banks)
		}
		for i, place := range s.args.floats {
			floats[i] = *(*float64)(unsafe.Add(nums, place.offset))
		}
		ints[0], ints[1], ints[2], ints[3], ints[4], ints[5], ints[6], ints[7], ints[8],
			floats[0], floats[1], floats[2], floats[3], floats[4], floats[5], floats[6], floats[7] =
			(*(*anyFunc)(unsafe.Pointer(&fn)))(
				ints[0], ints[1], ints[2], ints[3], ints[4], ints[5], ints[6], ints[7], ints[8],
				floats[0], floats[1], floats[2], floats[3], floats[4], floats[5], floats[6], floats[7])
	}
	// No calls from here on. "& 63" saves the compiler's check for a shift that is too large.
	for i, place := range s.results.ints {
		// The callee leaves the high bits of a narrow integer undefined, so extend it to 64 bits.
		switch unused := place.unusedBits & 63; {
		case place.bank == pointerBank:
			*(*Pointer)(unsafe.Add(ptrs, place.offset)) = *(*Pointer)(unsafe.Pointer(&ints[i]))
		case place.signed:
			*(*int64)(unsafe.Add(nums, place.offset)) = int64(ints[i]<<unused) >> unused
		default:
			*(*uint64)(unsafe.Add(nums, place.offset)) = ints[i] << unused >> unused
		}
	}
	for i, place := range s.results.floats {
		*(*uint64)(unsafe.Add(nums, place.offset)) = *(*uint64)(unsafe.Pointer(&floats[i])) << (place.unusedBits & 63) >> (place.unusedBits & 63)
	}
}

// load returns the contents of a register of the VM as a number. A pointer stays alive meanwhile,
// because the register still holds it. "&1" saves a bounds check.
//
//go:nocheckptr
func (w *wordPlace) load(banks *[2]Pointer) uint64 {
	return *(*uint64)(unsafe.Add(banks[w.bank&1], w.offset))
}

// sampleCall has operands of all kinds, and uses all registers of a Signature.
type sampleCall func(a int8, x float32, s []int, c [0]int, z, y, w complex128, v any, t string, u float64, b bool) (
	float32, string, int16, complex128, any)

// callsHold checks that compiled code passes arguments and results as a Signature expects.
func callsHold() bool {
	if !usesSignatures {
		return true
	}
	args := []Operand{
		{Nums: 1}, {Num: 1, Nums: 1}, {Num: 2, Ptrs: 1, Nums: 2}, {},
		{Num: 4, Nums: 2}, {Num: 6, Nums: 2}, {Num: 8, Nums: 2},
		{Ptr: 1, Ptrs: 2}, {Ptr: 3, Num: 10, Ptrs: 1, Nums: 1}, {Num: 11, Nums: 1}, {Num: 12, Nums: 1},
	}
	results := []Operand{{Nums: 1}, {Num: 1, Ptrs: 1, Nums: 1}, {Num: 2, Nums: 1}, {Num: 3, Nums: 2}, {Ptr: 1, Ptrs: 2}}
	var fn sampleCall = func(a int8, x float32, s []int, _ [0]int, z, y, w complex128, v any, t string, u float64, b bool) (
		float32, string, int16, complex128, any) {
		if !b {
			return 0, "", 0, 0, nil
		}
		return x + float32(u), t[1:], int16(s[1]) - int16(a), z + y + w, v
	}
	typ, data := InterfaceWords("v")
	bits := math.Float64bits
	// The registers of the VM, with the arguments. The results replace them.
	ptrs := []Pointer{SliceData([]int{0, 1}), typ, data, StringData("abc")}
	nums := []uint64{3, uint64(math.Float32bits(1)), 2, 2, bits(1), bits(2), bits(4), bits(8), bits(16), bits(32), 3, bits(0.5), 1}
	s := NewSignature(reflect.TypeFor[sampleCall](), args, results)
	s.Call(PointerWord(reflect.ValueOf(fn)), SliceData(ptrs), SliceData(nums))
	want := [5]uint64{uint64(math.Float32bits(1.5)), 2, math.MaxUint64 - 1, bits(21), bits(42)}
	pointersHold := String(ptrs[0], 2) == "bc" && Interface(ptrs[1], ptrs[2]) == "v"
	return [5]uint64(nums) == want && pointersHold
}
