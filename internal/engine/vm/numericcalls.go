package vm

import (
	"math"
	"math/rand"
	randv2 "math/rand/v2"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file has the fastest calls of native code, for the functions of math, math/bits and
// math/rand. Such a call is one instruction and needs no frame. An adapter wraps a function of one
// Go type as a numericFunc, which takes and returns the raw bits of number registers.

// numericFunc calls a native function with the contents of registers, and without package reflect.
// It ignores the arguments that the function does not have.
type numericFunc func(receiver rtype.Pointer, x, y uint64) uint64

// numericCall is the operation for a function of math, math/bits or math/rand.
type numericCall struct {
	op op
	fn numericFunc // only for opCallMath and opCallRandom
}

// numericAdapter wraps a function as a numericFunc. It returns nil if the function has none of the
// types that the adapter knows.
type numericAdapter func(fn any) numericFunc

// mathOps has the functions of package math that need no call at all. A register holds the bits of
// a floating-point number, so a conversion from or to bits is a move.
var mathOps = map[string]op{
	"Sqrt": opSqrtF, "Abs": opAbsF, "Float64bits": opMoveN, "Float64frombits": opMoveN,
	"Float32bits": opMoveN, "Float32frombits": opMoveN,
}

// numericCallOf returns the operation that calls fn. It returns false if there is none.
func (m *Machine) numericCallOf(fn *ssa.Function) (numericCall, bool) {
	// Only a native function of a package qualifies. Such a function has no blocks.
	if fn.Blocks != nil || fn.Object() == nil || fn.Object().Pkg() == nil {
		return numericCall{}, false
	}
	var call numericCall
	var adapters []numericAdapter
	switch fn.Object().Pkg().Path() {
	case "math":
		if operation, ok := mathOps[fn.Name()]; ok {
			return numericCall{op: operation}, true
		}
		call.op = opCallMath
		adapters = []numericAdapter{mathFunc}
	case "math/bits":
		call.op = opCallMath
		adapters = []numericAdapter{bitsFunc[uint], bitsFunc[uint8], bitsFunc[uint16], bitsFunc[uint32], bitsFunc[uint64]}
	case "math/rand":
		call.op = opCallRandom
		adapters = randomAdapters[rand.Rand]()
	case "math/rand/v2":
		call.op = opCallRandom
		adapters = append(randomAdapters[randv2.Rand](), randomInt[randv2.PCG, uint64])
	default:
		return call, false
	}
	if nativeFn := m.nativeFuncValue(fn); nativeFn.IsValid() && nativeFn.CanInterface() {
		for _, adapt := range adapters {
			call.fn = adapt(nativeFn.Interface())
			if call.fn != nil {
				return call, true
			}
		}
	}
	return call, false
}

// compileNumericCall emits the instruction for a call. Operand a is the result, b and c are the
// arguments, and d is the receiver, each as the byte offset of a register. Operand e is the index
// of the function.
func (f *funcCompiler) compileNumericCall(call *ssa.Call, numeric numericCall) {
	inst := instr{op: numeric.op, a: f.resultOf(call).num * regSize}
	args := call.Call.Args
	if call.Call.Signature().Recv() != nil {
		inst.d = f.operand(args[0]).ptr * regSize
		args = args[1:]
	}
	if len(args) > 0 {
		inst.b = f.operand(args[0]).num * regSize
	}
	if len(args) > 1 {
		inst.c = f.operand(args[1]).num * regSize
	} else if numeric.op == opCallMath {
		inst.c = inst.b // another register would look like an input to the optimiser
	}
	if numeric.fn != nil {
		inst.e = f.numericIndex(numeric.fn)
	}
	f.emit(inst)
}

func (f *funcCompiler) numericIndex(fn numericFunc) int32 {
	f.code.numerics = append(f.code.numerics, fn)
	return int32(len(f.code.numerics) - 1)
}

// mathFunc is the numericAdapter for package math.
func mathFunc(fn any) numericFunc {
	switch f := fn.(type) {
	case func(float64) float64:
		return func(_ rtype.Pointer, x, _ uint64) uint64 { return math.Float64bits(f(math.Float64frombits(x))) }
	case func(float64, float64) float64:
		return func(_ rtype.Pointer, x, y uint64) uint64 {
			return math.Float64bits(f(math.Float64frombits(x), math.Float64frombits(y)))
		}
	case func(float64, int) float64:
		return func(_ rtype.Pointer, x, y uint64) uint64 { return math.Float64bits(f(math.Float64frombits(x), int(y))) }
	case func(int) float64:
		return func(_ rtype.Pointer, x, _ uint64) uint64 { return math.Float64bits(f(int(x))) }
	case func(float64) bool:
		return func(_ rtype.Pointer, x, _ uint64) uint64 { return boolBits(f(math.Float64frombits(x))) }
	case func(float64, int) bool:
		return func(_ rtype.Pointer, x, y uint64) uint64 { return boolBits(f(math.Float64frombits(x), int(y))) }
	}
	return nil
}

func boolBits(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

func bitsFunc[N uint | uint8 | uint16 | uint32 | uint64](fn any) numericFunc {
	switch f := fn.(type) {
	case func(N) int:
		return func(_ rtype.Pointer, x, _ uint64) uint64 { return uint64(f(N(x))) }
	case func(N) N:
		return func(_ rtype.Pointer, x, _ uint64) uint64 { return uint64(f(N(x))) }
	case func(N, int) N:
		return func(_ rtype.Pointer, x, y uint64) uint64 { return uint64(f(N(x), int(y))) }
	}
	return nil
}

// randomAdapters returns the adapters for the methods of a generator R, and for the functions that
// use the global generator.
func randomAdapters[R any]() []numericAdapter {
	return []numericAdapter{
		randomFloat[R], randomInt[R, int], randomInt[R, int32], randomInt[R, int64],
		randomInt[R, uint], randomInt[R, uint32], randomInt[R, uint64],
	}
}

func randomFloat[R any](fn any) numericFunc {
	switch f := fn.(type) {
	case func() float64:
		return func(rtype.Pointer, uint64, uint64) uint64 { return math.Float64bits(f()) }
	case func() float32:
		return func(rtype.Pointer, uint64, uint64) uint64 { return uint64(math.Float32bits(f())) }
	case func(*R) float64:
		return func(r rtype.Pointer, _, _ uint64) uint64 { return math.Float64bits(f(rtype.As[R](r))) }
	case func(*R) float32:
		return func(r rtype.Pointer, _, _ uint64) uint64 { return uint64(math.Float32bits(f(rtype.As[R](r)))) }
	}
	return nil
}

func randomInt[R any, N int | int32 | int64 | uint | uint32 | uint64](fn any) numericFunc {
	switch f := fn.(type) {
	case func() N:
		return func(rtype.Pointer, uint64, uint64) uint64 { return uint64(f()) }
	case func(N) N:
		return func(_ rtype.Pointer, x, _ uint64) uint64 { return uint64(f(N(x))) }
	case func(*R) N:
		return func(r rtype.Pointer, _, _ uint64) uint64 { return uint64(f(rtype.As[R](r))) }
	case func(*R, N) N:
		return func(r rtype.Pointer, x, _ uint64) uint64 { return uint64(f(rtype.As[R](r), N(x))) }
	}
	return nil
}
