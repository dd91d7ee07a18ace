package vm

import (
	"go/types"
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

// numericCall is the operation for a function of math, math/bits or math/rand. Only opCallMath and
// opCallRandom have a function.
type numericCall struct {
	op op
	fn numericFunc
}

var mathOps = map[string]op{
	"Sqrt": opSqrtF, "Abs": opAbsF, "Float64bits": opMoveN, "Float64frombits": opMoveN,
	"Float32bits": opMoveN, "Float32frombits": opMoveN,
}

// numericCallOf returns the operation that calls fn. It returns false if there is none.
func (m *Machine) numericCallOf(fn *ssa.Function) (numericCall, bool) {
	if fn.Blocks != nil || fn.Object() == nil || fn.Object().Pkg() == nil {
		return numericCall{}, false
	}
	var call numericCall
	var adapters []func(any) numericFunc
	switch fn.Object().Pkg().Path() {
	case "math":
		if o, ok := mathOps[fn.Name()]; ok {
			return numericCall{op: o}, true
		}
		call.op, adapters = opCallMath, append(adapters, mathFunc)
	case "math/bits":
		call.op = opCallMath
		adapters = append(adapters, bitsFunc[uint], bitsFunc[uint8], bitsFunc[uint16], bitsFunc[uint32], bitsFunc[uint64])
	case "math/rand":
		call.op, adapters = opCallRandom, randomAdapters[rand.Rand]()
	case "math/rand/v2":
		call.op, adapters = opCallRandom, append(randomAdapters[randv2.Rand](), randomInt[randv2.PCG, uint64])
	default:
		return call, false
	}
	if v := m.nativeFuncValue(fn); v.IsValid() && v.CanInterface() {
		for _, adapt := range adapters {
			call.fn = adapt(v.Interface())
			if call.fn != nil {
				return call, true
			}
		}
	}
	return call, false
}

func (f *funcCompiler) compileNumericCall(x *ssa.Call, call numericCall) {
	i := instr{op: call.op, a: f.resultOf(x).num * 8}
	args := x.Call.Args
	if x.Call.Signature().Recv() != nil {
		i.d, args = f.operand(args[0]).ptr*8, args[1:]
	}
	if len(args) > 0 {
		i.b = f.operand(args[0]).num * 8
	}
	if len(args) > 1 {
		i.c = f.operand(args[1]).num * 8
	} else if call.op == opCallMath {
		i.c = i.b // another register would look like an input to the optimiser
	}
	if call.fn != nil {
		i.e = f.numericIndex(call.fn)
	}
	f.emit(i)
}

func (f *funcCompiler) numericIndex(fn numericFunc) int32 {
	f.code.numerics = append(f.code.numerics, fn)
	return int32(len(f.code.numerics) - 1)
}

// minMaxOp returns the operation for the builtin min or max of a type, if there is one.
func minMaxOp(isMin bool, t *types.Basic) (op, bool) {
	least, greatest := opMin, opMax
	if t.Kind() == types.Float64 {
		least, greatest = opMinF, opMaxF
	} else if t.Info()&types.IsInteger == 0 || !isSignedType(t) {
		return 0, false
	}
	if isMin {
		return least, true
	}
	return greatest, true
}

// mathFunc and the following adapters return nil if fn has none of their types.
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
func randomAdapters[R any]() []func(any) numericFunc {
	return []func(any) numericFunc{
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

// typedNumbersCaller returns the typedCaller for functions with several numbers as arguments or
// results, such as math.Sincos and bits.Mul64. It returns nil for other types.
func typedNumbersCaller(fn any) typedCaller {
	word := func(nregs rtype.Pointer, at regs) uint64 { return *rtype.At[uint64](nregs, at.num*8) }
	switch f := fn.(type) {
	case func(float64) (float64, float64):
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) {
				out := rtype.At[[2]float64](nregs, dst.num*8)
				out[0], out[1] = f(floatAt(nregs, a[0]))
			}
		}
	case func(float64, float64, float64) float64:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) {
				setFloat(nregs, dst, f(floatAt(nregs, a[0]), floatAt(nregs, a[1]), floatAt(nregs, a[2])))
			}
		}
	case func(uint64, uint64) (uint64, uint64):
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) {
				out := rtype.At[[2]uint64](nregs, dst.num*8)
				out[0], out[1] = f(word(nregs, a[0]), word(nregs, a[1]))
			}
		}
	case func(uint64, uint64, uint64) (uint64, uint64):
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) {
				out := rtype.At[[2]uint64](nregs, dst.num*8)
				out[0], out[1] = f(word(nregs, a[0]), word(nregs, a[1]), word(nregs, a[2]))
			}
		}
	case func(complex128) float64:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) { setFloat(nregs, dst, f(complexAt(nregs, a[0].num*8, false))) }
		}
	case func(complex128) complex128:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) {
				setComplex(nregs, dst.num*8, false, f(complexAt(nregs, a[0].num*8, false)))
			}
		}
	}
	return nil
}
