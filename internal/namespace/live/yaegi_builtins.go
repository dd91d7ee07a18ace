package live

import (
	"fmt"
	"io"
	"math"
	"reflect"
	"strconv"
	"strings"
)

// This file has the host's replacements for operations of the language that yaegi lacks or gets
// wrong: ranging over a string, make, print, shifts and method values. Package lower inserts calls
// of them into the source, under the names in interpreterHost.allPackages.

// runeStarts returns the byte index of each character in s.
func runeStarts(s string) []int {
	starts := make([]int, 0, len(s))
	for i := range s {
		starts = append(starts, i)
	}
	return starts
}

// maxMake is the size limit of a slice in bytes. Go has the same limit on 64-bit machines.
const maxMake = 1 << 48

// checkMake panics as make does if the length or the capacity of a slice is out of range. elemSize
// is in bytes.
func checkMake(length, capacity, elemSize int) {
	maxLen := math.MaxInt
	if elemSize > 0 {
		maxLen = maxMake / elemSize
	}
	switch {
	case length < 0 || length > maxLen:
		panic(runtimeError("makeslice: len out of range"))
	case capacity < length || capacity > maxLen:
		panic(runtimeError("makeslice: cap out of range"))
	}
}

// interfaceWords is a value that print shows as an interface: two machine words.
type interfaceWords struct{ v any }

// printBuiltin implements the built-in functions print and println. sep is empty for print, and a
// space for println.
func printBuiltin(w io.Writer, sep string, args []any) {
	var b strings.Builder
	for i, a := range args {
		if i > 0 {
			b.WriteString(sep)
		}
		printValue(&b, a)
	}
	if sep != "" {
		b.WriteByte('\n')
	}
	_, _ = io.WriteString(w, b.String())
}

func printValue(b *strings.Builder, arg any) {
	if words, ok := arg.(interfaceWords); ok {
		if words.v == nil {
			b.WriteString("(0x0,0x0)")
		} else {
			dataWord := reflect.ValueOf(&words.v).Pointer()
			fmt.Fprintf(b, "(%#x,%#x)", reflect.ValueOf(reflect.TypeOf(words.v)).Pointer(), dataWord)
		}
		return
	}
	v := reflect.ValueOf(arg)
	switch v.Kind() {
	case reflect.Invalid:
		b.WriteString("0x0")
	case reflect.Float32, reflect.Float64:
		b.WriteString(printFloat(v.Float(), v.Type().Bits()))
	case reflect.Complex64, reflect.Complex128:
		b.WriteString(printComplex(v.Complex(), v.Type().Bits()))
	case reflect.Slice:
		fmt.Fprintf(b, "[%d/%d]%#x", v.Len(), v.Cap(), v.Pointer())
	case reflect.Pointer, reflect.Map, reflect.Chan, reflect.Func, reflect.UnsafePointer:
		fmt.Fprintf(b, "%#x", v.Pointer())
	case reflect.Bool:
		fmt.Fprint(b, v.Bool())
	case reflect.String:
		b.WriteString(v.String())
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		fmt.Fprint(b, v.Int())
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		fmt.Fprint(b, v.Uint())
	default:
		fmt.Fprint(b, arg)
	}
}

// printFloat formats f like print: the shortest text that represents the same number.
func printFloat(f float64, bits int) string {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 0):
		return fmt.Sprintf("%+v", f)
	}
	return strconv.FormatFloat(f, 'g', -1, bits)
}

// printComplex formats a complex number like print: (1+2i).
func printComplex(c complex128, bits int) string {
	im := printFloat(imag(c), bits/2)
	if im[0] != '-' && im[0] != '+' {
		im = "+" + im
	}
	return "(" + printFloat(real(c), bits/2) + im + "i)"
}

// shiftCount converts a signed shift count, and panics as Go does if it is negative.
func shiftCount(n int64) uint64 {
	if n < 0 {
		panic(runtimeError("negative shift amount"))
	}
	return uint64(n)
}

// bindMethod stores a method value in the variable to which target points.
func bindMethod(target, receiver any, name string) {
	reflect.ValueOf(target).Elem().Set(reflect.ValueOf(receiver).MethodByName(name))
}
