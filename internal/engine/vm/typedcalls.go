package vm

import (
	"bytes"
	"math"
	"strings"

	"farm/internal/engine/vm/rtype"
)

// typedCaller returns a function that calls a native function of one common type. It is written for
// that Go type, and so saves about a quarter of the time of the general call through an
// rtype.Signature. The list args contains the registers of the arguments, beginning with the
// receiver. The results go to the registers that begin at dst.
type typedCaller func(args []regs, dst regs) nativeFunc

// typedCallerOf returns the typedCaller for a function of a common type. It returns nil for other
// types.
func typedCallerOf(fn any) typedCaller {
	switch f := fn.(type) {
	case func(float64) float64:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) { setFloat(nregs, dst, f(floatAt(nregs, a[0]))) }
		}
	case func(float64, float64) float64:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) {
				setFloat(nregs, dst, f(floatAt(nregs, a[0]), floatAt(nregs, a[1])))
			}
		}
	case func(string) string:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, pregs, nregs rtype.Pointer) {
				setString(pregs, nregs, dst, f(stringAt(pregs, nregs, a[0])))
			}
		}
	case func(string, string) string:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, pregs, nregs rtype.Pointer) {
				setString(pregs, nregs, dst, f(stringAt(pregs, nregs, a[0]), stringAt(pregs, nregs, a[1])))
			}
		}
	case func(string, string) bool:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, pregs, nregs rtype.Pointer) {
				setBool(nregs, dst.num*8, f(stringAt(pregs, nregs, a[0]), stringAt(pregs, nregs, a[1])))
			}
		}
	case func(string, string) int:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, pregs, nregs rtype.Pointer) {
				setInt(nregs, dst, f(stringAt(pregs, nregs, a[0]), stringAt(pregs, nregs, a[1])))
			}
		}
	case func(int) string:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, pregs, nregs rtype.Pointer) { setString(pregs, nregs, dst, f(intAt(nregs, a[0]))) }
		}
	case func(rune) bool:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) { setBool(nregs, dst.num*8, f(rune(intAt(nregs, a[0])))) }
		}
	case func(rune) rune:
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, _, nregs rtype.Pointer) { setInt(nregs, dst, int(f(rune(intAt(nregs, a[0]))))) }
		}
	case func(string) (int, error):
		return func(a []regs, dst regs) nativeFunc {
			return func(_ *thread, pregs, nregs rtype.Pointer) {
				n, err := f(stringAt(pregs, nregs, a[0]))
				setInt(nregs, dst, n)
				setError(pregs, dst.ptr, err)
			}
		}
	}
	if direct := typedNumbersCaller(fn); direct != nil {
		return direct
	}
	return typedMethodCaller(fn)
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
	return func(a []regs, dst regs) nativeFunc {
		w, s := a[0].ptr*8, a[1]
		return func(_ *thread, pregs, nregs rtype.Pointer) {
			n, err := f(rtype.As[T](*rtype.At[rtype.Pointer](pregs, w)), stringAt(pregs, nregs, s))
			setInt(nregs, dst, n)
			setError(pregs, dst.ptr, err)
		}
	}
}

func byteWriter[T any](f func(*T, byte) error) typedCaller {
	return func(a []regs, dst regs) nativeFunc {
		w, c := a[0].ptr*8, a[1]
		return func(_ *thread, pregs, nregs rtype.Pointer) {
			setError(pregs, dst.ptr, f(rtype.As[T](*rtype.At[rtype.Pointer](pregs, w)), byte(intAt(nregs, c))))
		}
	}
}

func runeWriter[T any](f func(*T, rune) (int, error)) typedCaller {
	return func(a []regs, dst regs) nativeFunc {
		w, c := a[0].ptr*8, a[1]
		return func(_ *thread, pregs, nregs rtype.Pointer) {
			n, err := f(rtype.As[T](*rtype.At[rtype.Pointer](pregs, w)), rune(intAt(nregs, c)))
			setInt(nregs, dst, n)
			setError(pregs, dst.ptr, err)
		}
	}
}

func stringGetter[T any](f func(*T) string) typedCaller {
	return func(a []regs, dst regs) nativeFunc {
		return func(_ *thread, pregs, nregs rtype.Pointer) {
			setString(pregs, nregs, dst, f(rtype.As[T](*rtype.At[rtype.Pointer](pregs, a[0].ptr*8))))
		}
	}
}

func lengthGetter[T any](f func(*T) int) typedCaller {
	return func(a []regs, dst regs) nativeFunc {
		return func(_ *thread, pregs, nregs rtype.Pointer) {
			setInt(nregs, dst, f(rtype.As[T](*rtype.At[rtype.Pointer](pregs, a[0].ptr*8))))
		}
	}
}

func stringAt(pregs, nregs rtype.Pointer, at regs) string {
	return stringAtOffsets(pregs, nregs, at.ptr*8, at.num*8)
}

func intAt(nregs rtype.Pointer, at regs) int { return int(*rtype.At[int64](nregs, at.num*8)) }

func setInt(nregs rtype.Pointer, at regs, v int) { *rtype.At[int64](nregs, at.num*8) = int64(v) }

func floatAt(nregs rtype.Pointer, at regs) float64 {
	return math.Float64frombits(*rtype.At[uint64](nregs, at.num*8))
}

func setFloat(nregs rtype.Pointer, at regs, v float64) {
	*rtype.At[uint64](nregs, at.num*8) = math.Float64bits(v)
}
