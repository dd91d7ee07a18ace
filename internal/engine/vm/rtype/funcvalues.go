package rtype

import (
	"reflect"
	"runtime"
	"unsafe"
)

// A Go function value is a pointer to a block of memory whose first word is the address of machine
// code. This file builds such blocks for the functions of the VM, in one of two forms:
//
// A value of NewFuncMaker imitates one of reflect.MakeFunc, and gets its arguments as
// reflect.Values. This form works for all function types.
//
// A value of NewWordFuncMaker begins with wordEntryCode, the address of an assembly routine that
// passes the processor's registers to the VM without package reflect. It is faster, and is used
// where the routine exists and all arguments and results fit into registers.

// Caller executes a function value of the VM when native code calls it.
type Caller interface {
	CallFromGo(f *Func, in []reflect.Value) []reflect.Value
}

// Func is a function value of the VM. Native code can call it like any Go function, because its
// memory begins with one of the two forms above.
type Func struct {
	head     makeFuncValue
	callback callbackClosure // head.fn points here; package reflect calls it, and it calls Body

	Body Caller    // executes the function
	Ptrs []Pointer // captured variables: their pointer registers and number registers
	Nums []uint64
}

// makeFuncValue has the layout of the function values that reflect.MakeFunc returns.
type makeFuncValue struct {
	code   uintptr
	stack  unsafe.Pointer // if code is wordEntryCode, this is the *Signature instead
	argLen uintptr
	regs   [2]uint8
	typ    unsafe.Pointer
	fn     *callbackClosure // the function that reflect.MakeFunc has received
}

// callbackClosure has the layout of a Go closure that has captured a *Func.
type callbackClosure struct {
	code uintptr
	self *Func
}

// makeFuncCode is the address of the machine code that all function values of reflect.MakeFunc
// share. callbackCode is the same for the closures of newCallback. A function value that uses
// package reflect must begin with makeFuncCode: the Go runtime verifies this when it inspects the
// stack.
var makeFuncCode, callbackCode = funcCodes()

// funcCodes reads the two addresses from sample function values.
func funcCodes() (makeFunc, callback uintptr) {
	made := reflect.MakeFunc(reflect.TypeFor[func()](), func([]reflect.Value) []reflect.Value { return nil })
	fn := newCallback(&Func{})
	closure := *(**callbackClosure)(unsafe.Pointer(&fn))
	return (*makeFuncValue)(PointerWord(made)).code, closure.code
}

// newCallback makes the compiler emit the machine code for a callbackClosure. FuncMaker.Make builds
// such closures itself, inside the Func, which saves an allocation.
func newCallback(f *Func) func([]reflect.Value) []reflect.Value {
	return func(in []reflect.Value) []reflect.Value { return f.Body.CallFromGo(f, in) }
}

// FuncMaker creates function values of one type.
type FuncMaker struct{ head makeFuncValue }

// NewFuncMaker returns a maker for function values of type t, in the form of reflect.MakeFunc.
func NewFuncMaker(t reflect.Type) *FuncMaker {
	fn := reflect.MakeFunc(t, func([]reflect.Value) []reflect.Value { return nil })
	return &FuncMaker{head: *(*makeFuncValue)(PointerWord(fn))}
}

// Make returns a function value with the given body and captured variables.
func (m *FuncMaker) Make(body Caller, ptrs []Pointer, nums []uint64) *Func {
	f := &Func{head: m.head, Body: body, Ptrs: ptrs, Nums: nums}
	f.callback = callbackClosure{code: callbackCode, self: f}
	f.head.fn = &f.callback
	return f
}

// Value returns the function value as it is stored in memory.
func (f *Func) Value() Pointer { return unsafe.Pointer(f) }

// FuncOf returns the VM function in the function value p, or nil if it contains a native function.
func FuncOf(p Pointer) *Func {
	code := *(*uintptr)(p)
	if code == wordEntryCode {
		return (*Func)(p)
	}
	if code != makeFuncCode {
		return nil
	}
	if callback := (*makeFuncValue)(p).fn; callback.code == callbackCode { // made by this package
		return callback.self
	}
	return nil
}

// IsWordFunc reports whether the function value p is a *Func that begins with wordEntryCode. Unlike
// FuncOf, it is short enough for the compiler to inline it into the interpreter.
func IsWordFunc(p Pointer) bool { return *(*uintptr)(p) == wordEntryCode }

// IsReflectFunc is like IsWordFunc, for a *Func that native code calls through package reflect.
func IsReflectFunc(p Pointer) bool {
	return *(*uintptr)(p) == makeFuncCode && (*makeFuncValue)(p).fn.code == callbackCode
}

// methodValueCode is the address of the machine code that all method values of package reflect
// share.
var methodValueCode = *(*uintptr)(PointerWord(reflect.ValueOf(reflect.ValueOf(sampleReceiver(0)).MethodByName("Call").Interface())))

type sampleReceiver int

// Call exists because the type needs a method.
func (sampleReceiver) Call() {}

// IsAdapter reports whether a function value only forwards calls to another function. Package
// reflect makes such values, and so does this package for the methods of its types. This matters
// for recover, which works only in a function that is deferred directly: an adapter and the
// function behind it count as one call.
func IsAdapter(p Pointer) bool {
	pc := *(*uintptr)(p)
	isMade := pc == makeFuncCode || pc == wordEntryCode
	// The method entries are a row of assembly stubs, which call the methods of built types. For a
	// pc before the row, the unsigned difference wraps around.
	isMethodEntry := pc-firstEntry() < entrySize*maxMethodEntries
	return isMade || isMethodEntry || pc == methodValueCode
}

// GoroutineID returns the number of the current goroutine. It takes about a microsecond.
func GoroutineID() (n uint64) {
	// A stack trace begins with "goroutine 17 [running]:".
	var b [64]byte
	for _, c := range b[len("goroutine "):runtime.Stack(b[:], false)] {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + uint64(c-'0')
	}
	return n
}
