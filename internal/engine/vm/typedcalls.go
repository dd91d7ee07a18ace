package vm

import (
	"bytes"
	"strings"

	"farm/internal/engine/vm/rtype"
)

// This file has specialised calls for common types of functions in the farm binary. They save about
// a quarter of the time of the general call. Each case has two nested closures. The outer one runs
// once, at compile time. The inner one runs in each call, on the registers at ptrRegs and numRegs.

// typedCaller returns the code for one call of a native function. args has the registers of the
// arguments, beginning with the receiver. The results go to the registers that begin at dst.
type typedCaller func(args []regs, dst regs) nativeFunc

// typedCallerOf returns the typedCaller for a function of a common type. It returns nil for other
// types.
func typedCallerOf(fn any) typedCaller {
	switch f := fn.(type) {
	case func(float64) float64:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) { setFloat(numRegs, dst, f(floatAt(numRegs, args[0]))) }
		}
	case func(float64, float64) float64:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				setFloat(numRegs, dst, f(floatAt(numRegs, args[0]), floatAt(numRegs, args[1])))
			}
		}
	case func(string) string:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
				setString(ptrRegs, numRegs, dst, f(stringAt(ptrRegs, numRegs, args[0])))
			}
		}
	case func(string, string) string:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
				setString(ptrRegs, numRegs, dst, f(stringAt(ptrRegs, numRegs, args[0]), stringAt(ptrRegs, numRegs, args[1])))
			}
		}
	case func(string, string) bool:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
				setBool(numRegs, dst.num*regSize, f(stringAt(ptrRegs, numRegs, args[0]), stringAt(ptrRegs, numRegs, args[1])))
			}
		}
	case func(string, string) int:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
				setInt(numRegs, dst, f(stringAt(ptrRegs, numRegs, args[0]), stringAt(ptrRegs, numRegs, args[1])))
			}
		}
	case func(int) string:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
				setString(ptrRegs, numRegs, dst, f(intAt(numRegs, args[0])))
			}
		}
	case func(rune) bool:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				setBool(numRegs, dst.num*regSize, f(rune(intAt(numRegs, args[0]))))
			}
		}
	case func(rune) rune:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) { setInt(numRegs, dst, int(f(rune(intAt(numRegs, args[0]))))) }
		}
	case func(string) (int, error):
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
				n, err := f(stringAt(ptrRegs, numRegs, args[0]))
				setInt(numRegs, dst, n)
				setError(ptrRegs, dst.ptr, err)
			}
		}
	}
	if caller := typedNumbersCaller(fn); caller != nil {
		return caller
	}
	return typedMethodCaller(fn)
}

// typedNumbersCaller returns the typedCaller for functions with several numbers as arguments or
// results, such as math.Sincos and bits.Mul64. It returns nil for other types.
func typedNumbersCaller(fn any) typedCaller {
	switch f := fn.(type) {
	case func(float64) (float64, float64):
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				out := rtype.At[[2]float64](numRegs, dst.num*regSize)
				out[0], out[1] = f(floatAt(numRegs, args[0]))
			}
		}
	case func(float64, float64, float64) float64:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				setFloat(numRegs, dst, f(floatAt(numRegs, args[0]), floatAt(numRegs, args[1]), floatAt(numRegs, args[2])))
			}
		}
	case func(uint64, uint64) (uint64, uint64):
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				out := rtype.At[[2]uint64](numRegs, dst.num*regSize)
				out[0], out[1] = f(uint64At(numRegs, args[0]), uint64At(numRegs, args[1]))
			}
		}
	case func(uint64, uint64, uint64) (uint64, uint64):
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				out := rtype.At[[2]uint64](numRegs, dst.num*regSize)
				out[0], out[1] = f(uint64At(numRegs, args[0]), uint64At(numRegs, args[1]), uint64At(numRegs, args[2]))
			}
		}
	case func(complex128) float64:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				setFloat(numRegs, dst, f(complexAt(numRegs, args[0].num*regSize, false /* isComplex64 */)))
			}
		}
	case func(complex128) complex128:
		return func(args []regs, dst regs) nativeFunc {
			return func(_ *thread, _, numRegs rtype.Pointer) {
				result := f(complexAt(numRegs, args[0].num*regSize, false /* isComplex64 */))
				setComplex(numRegs, dst.num*regSize, false /* isComplex64 */, result)
			}
		}
	}
	return nil
}

// typedMethodCaller is typedCallerOf for the methods of strings.Builder and bytes.Buffer.
func typedMethodCaller(fn any) typedCaller {
	switch f := fn.(type) {
	case func(*strings.Builder, string) (int, error):
		return stringWriter(f)
	case func(*bytes.Buffer, string) (int, error):
		return stringWriter(f)
	case func(*strings.Builder, byte) error:
		return byteWriter(f)
	case func(*bytes.Buffer, byte) error:
		return byteWriter(f)
	case func(*strings.Builder, rune) (int, error):
		return runeWriter(f)
	case func(*bytes.Buffer, rune) (int, error):
		return runeWriter(f)
	case func(*strings.Builder) string:
		return stringGetter(f)
	case func(*bytes.Buffer) string:
		return stringGetter(f)
	case func(*strings.Builder) int:
		return lengthGetter(f)
	case func(*bytes.Buffer) int:
		return lengthGetter(f)
	}
	return nil
}

func stringWriter[T any](f func(*T, string) (int, error)) typedCaller {
	return func(args []regs, dst regs) nativeFunc {
		recvOffset, text := args[0].ptr*regSize, args[1]
		return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			n, err := f(rtype.As[T](*rtype.At[rtype.Pointer](ptrRegs, recvOffset)), stringAt(ptrRegs, numRegs, text))
			setInt(numRegs, dst, n)
			setError(ptrRegs, dst.ptr, err)
		}
	}
}

func byteWriter[T any](f func(*T, byte) error) typedCaller {
	return func(args []regs, dst regs) nativeFunc {
		recvOffset, char := args[0].ptr*regSize, args[1]
		return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setError(ptrRegs, dst.ptr, f(rtype.As[T](*rtype.At[rtype.Pointer](ptrRegs, recvOffset)), byte(intAt(numRegs, char))))
		}
	}
}

func runeWriter[T any](f func(*T, rune) (int, error)) typedCaller {
	return func(args []regs, dst regs) nativeFunc {
		recvOffset, char := args[0].ptr*regSize, args[1]
		return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			n, err := f(rtype.As[T](*rtype.At[rtype.Pointer](ptrRegs, recvOffset)), rune(intAt(numRegs, char)))
			setInt(numRegs, dst, n)
			setError(ptrRegs, dst.ptr, err)
		}
	}
}

func stringGetter[T any](f func(*T) string) typedCaller {
	return func(args []regs, dst regs) nativeFunc {
		return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setString(ptrRegs, numRegs, dst, f(rtype.As[T](*rtype.At[rtype.Pointer](ptrRegs, args[0].ptr*regSize))))
		}
	}
}

func lengthGetter[T any](f func(*T) int) typedCaller {
	return func(args []regs, dst regs) nativeFunc {
		return func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			setInt(numRegs, dst, f(rtype.As[T](*rtype.At[rtype.Pointer](ptrRegs, args[0].ptr*regSize))))
		}
	}
}
