package npy

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"runtime"
	"strings"
	"testing"
)

const testLimit = 1 << 20

// file returns a file of a version with a dictionary, and with elements in a byte order.
func file(version byte, dictionary string, order binary.ByteOrder, elements any) []byte {
	b := binary.LittleEndian.AppendUint32(append([]byte("\x93NUMPY"), version, 0), uint32(len(dictionary)+1))
	if version == 1 {
		b = b[:len(b)-2]
	}
	b, err := binary.Append(append(b, dictionary+"\n"...), order, elements)
	if err != nil {
		panic(err)
	}
	return b
}

func dictionary(descr, fortran, shape string) string {
	return fmt.Sprintf("{'descr': '%s', 'fortran_order': %s, 'shape': %s, }", descr, fortran, shape)
}

func plainFile(descr, shape string, elements any) []byte {
	return file(1, dictionary(descr, "False", shape), binary.LittleEndian, elements)
}

func mustRead(t *testing.T, content []byte) *Array {
	t.Helper()
	a, err := Read(bytes.NewReader(content), testLimit)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// wantValue compares the texts of two values, which also tell NaN and the two zeros apart.
func wantValue(t *testing.T, a *Array, want any) {
	t.Helper()
	if got, want := fmt.Sprintf("%#v", a.Value), fmt.Sprintf("%#v", want); got != want {
		t.Errorf("got %.300s, want %.300s", got, want)
	}
}

var negativeZero = math.Copysign(0, -1)

// extremes has a list for each of NumPy's types that Go has too.
var extremes = map[string]any{
	"b1": []bool{true, false}, "u1": []uint8{1, math.MaxUint8}, "i1": []int8{math.MinInt8, 1},
	"i2": []int16{math.MinInt16, 1}, "i4": []int32{math.MinInt32, 1}, "i8": []int64{math.MinInt64, math.MaxInt64},
	"u2": []uint16{math.MaxUint16, 1}, "u4": []uint32{math.MaxUint32, 1}, "u8": []uint64{math.MaxUint64, 1},
	"f4": []float32{float32(math.NaN()), 0.1}, "f8": []float64{negativeZero, math.Inf(-1)},
	"c8": []complex64{1 + 2i, -0.1i}, "c16": []complex128{1 + 2i, complex(math.NaN(), negativeZero)},
}

func TestReadTypes(t *testing.T) {
	for code, list := range extremes {
		for sign, order := range map[string]binary.ByteOrder{"<": binary.LittleEndian, ">": binary.BigEndian, "=": binary.NativeEndian} {
			for _, version := range []byte{1, 2, 3} {
				wantValue(t, mustRead(t, file(version, dictionary(sign+code, "False", "(2,)"), order, list)), list)
			}
		}
	}
	halves := []uint16{0x3c00, 0xc000, 0x7bff, 0x0001, 0x8000, 0xfc00, 0x7e00}
	want := []float32{1, -2, 65504, 0x1p-24, float32(negativeZero), float32(math.Inf(-1)), float32(math.NaN())}
	wantValue(t, mustRead(t, file(1, dictionary(">f2", "False", "(7,)"), binary.BigEndian, halves)), want)
	if got := memoryOf(reflect.ValueOf(mustRead(t, plainFile("|b1", "(2,)", []byte{0, 255})).Value)); !bytes.Equal(got, []byte{0, 1}) {
		t.Errorf("the booleans have the bytes %v", got)
	}
}

func TestReadShapes(t *testing.T) {
	numbers := []int8{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}
	for _, c := range []struct {
		shape string
		n     int
		want  any
	}{
		{"()", 1, int8(0)},
		{"(0,)", 0, []int8{}},
		{"(3,)", 3, []int8{0, 1, 2}},
		{"(2, 4)", 8, [][4]int8{{0, 1, 2, 3}, {4, 5, 6, 7}}},
		{"(2, 5)", 10, [][]int8{{0, 1, 2, 3, 4}, {5, 6, 7, 8, 9}}},
		{"(2, 1, 3)", 6, [][][3]int8{{{0, 1, 2}}, {{3, 4, 5}}}},
		{"(0, 3)", 0, [][3]int8{}},
		{"(2, 0)", 0, [][0]int8{{}, {}}},
		{"(2, 0, 9)", 0, [][][]int8{{}, {}}},
		{"(2L,1L)", 2, [][1]int8{{0}, {1}}},
	} {
		wantValue(t, mustRead(t, plainFile("|i1", c.shape, numbers[:c.n])), c.want)
	}
	otherSpelling := `{"shape":(2,),"descr":"u1","fortran_order":True}`
	wantValue(t, mustRead(t, file(1, otherSpelling, binary.LittleEndian, []byte{7, 8})), []byte{7, 8})
}

// An append to one row must not change the next one.
func TestRowsHaveNoSpareCapacity(t *testing.T) {
	rows := mustRead(t, plainFile("|u1", "(2, 5)", make([]byte, 10))).Value.([][]byte)
	if cap(rows[0]) != 5 {
		t.Errorf("a row has the capacity %d", cap(rows[0]))
	}
}

func TestReadFortranOrder(t *testing.T) {
	const planes, rows, columns = 7, 53, 11 // more than one block
	for code, list := range extremes {
		elem := reflect.TypeOf(list).Elem()
		if elem.Kind() == reflect.Bool {
			continue
		}
		stored := makeList(elem, planes*rows*columns)
		for i := range memoryOf(stored) {
			memoryOf(stored)[i] = byte(i % 101) // no float gets all bits of its exponent, and so none is NaN
		}
		content := file(1, dictionary(">"+code, "True", "(7, 53, 11)"), binary.BigEndian, stored.Interface())
		got := reflect.ValueOf(mustRead(t, content).Value)
		for at := range stored.Len() {
			i, j, k := at%planes, at/planes%rows, at/planes/rows
			if x := got.Index(i).Index(j).Index(k); !x.Equal(stored.Index(at)) {
				t.Fatalf("%s: [%d][%d][%d] is %v, want %v", code, i, j, k, x, stored.Index(at))
			}
		}
	}
}

func TestReadRefuses(t *testing.T) {
	none := []byte{}
	structured := "{'descr': [('x', '<f8')], 'fortran_order': False, 'shape': (0,), }"
	for _, c := range []struct {
		content []byte
		kind    error
		cause   string
	}{
		{[]byte("[1, 2]"), ErrInvalid, "not a .npy file"},
		{[]byte("PK\x03\x04 and so on"), ErrInvalid, "not a .npy file"},
		{file(4, "", binary.LittleEndian, none), ErrInvalid, "version 4.0"},
		{plainFile("|O", "(2,)", none), ErrInvalid, "Python objects"},
		{plainFile("<U3", "(0,)", none), ErrInvalid, "texts or times"},
		{plainFile("<M8[ns]", "(0,)", none), ErrInvalid, "texts or times"},
		{plainFile("<f16", "(0,)", none), ErrInvalid, `no type for its dtype "<f16"`},
		{plainFile("", "(0,)", none), ErrInvalid, "no type"},
		{file(3, structured, binary.LittleEndian, none), ErrInvalid, "structured"},
		{plainFile("<f8", "(-1,)", none), ErrInvalid, "header is damaged"},
		{plainFile("|u1", "(1,)", []byte{1, 2}), ErrInvalid, "more data follows"},
		{[]byte("\x93NUMPY\x02\x00\xff\xff\xff\xff"), ErrLimit, "4294967295 bytes"},
		{plainFile("<f8", "(100000000,)", none), ErrLimit, "takes 800000000 bytes, and the limit is 1048576"},
		{plainFile("<f8", "(4294967296, 4294967296)", none), ErrLimit, "claims"},
		{plainFile("<f8", "(99999999999999999999,)", none), ErrLimit, "claims"},
		{plainFile("<f8", "(100000000, 0, 5)", none), ErrLimit, "claims"},
		{plainFile("<f8", "(100000000, 0)", none), ErrLimit, "claims"},
		{plainFile("|u1", "("+strings.Repeat("1, ", 65)+")", []byte{1}), ErrLimit, "65 dimensions"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Read(bytes.NewReader(c.content), testLimit)
		runtime.ReadMemStats(&after)
		if !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.cause) {
			t.Errorf("%q: %v, want %v with %q", c.content, err, c.kind, c.cause)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 10*testLimit {
			t.Errorf("%q: the refusal has allocated %d bytes", c.content, allocated)
		}
	}
}

func TestReadRefusesEachCutFile(t *testing.T) {
	whole := plainFile("<f4", "(2, 2)", []float32{1, 2, 3, 4})
	for n := range len(whole) {
		if _, err := Read(bytes.NewReader(whole[:n]), testLimit); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "cut off") {
			t.Errorf("after %d bytes: %v", n, err)
		}
	}
}

// exactText returns all digits of a number. Equal values of any types have equal texts.
func exactText(v reflect.Value) string {
	digits := func(f float64) string {
		if math.IsNaN(f) {
			return "NaN"
		}
		return big.NewFloat(f).Text('f', 1100)
	}
	switch zero := digits(0); {
	case v.CanInt(), v.CanUint():
		return fmt.Sprint(v, zero[1:], " ", zero)
	case v.CanFloat():
		return digits(v.Float()) + " " + zero
	}
	return digits(real(v.Complex())) + " " + digits(imag(v.Complex()))
}

// A conversion succeeds exactly if its result has the digits of the original.
func TestAssignIsExact(t *testing.T) {
	values := []any{0, 1, -1, 127, 128, -128, -129, 255, 256, 1<<24 + 1, int64(1<<53 + 1), int64(math.MinInt64), int64(math.MaxInt64),
		uint64(1 << 63), uint64(math.MaxUint64), 0.5, 0.1, float32(0.1), -3.0, negativeZero, 0x1p63, -0x1p63, 0x1p64, 1e300, math.NaN(), math.Inf(1), 0.1 + 2i}
	for _, value := range values {
		from := reflect.ValueOf(value)
		for _, elem := range commonTypes([]run{{elem: from.Type()}, {elem: goTypes["f4"]}}) {
			to := reflect.New(elem).Elem()
			if fits := assign(to, from); fits != (exactText(to) == exactText(from)) {
				t.Errorf("%T %[1]v becomes %v %v, and assign reports %v", value, elem, to, fits)
			}
		}
	}
}

// No file makes Read panic, and each array that it accepts comes back from a Writer.
func FuzzRead(f *testing.F) {
	f.Add(plainFile("<f2", "(2, 1, 2)", []uint16{1, 2, 3, 4}))
	f.Add(file(2, dictionary(">c8", "True", "(1, 2)"), binary.BigEndian, []complex64{1, 2i}))
	f.Fuzz(func(t *testing.T, content []byte) {
		a, err := Read(bytes.NewReader(content), testLimit)
		if err != nil {
			return
		}
		written, err := write(t, (*Writer).Set, a.Value)
		if err != nil {
			t.Fatal(err)
		}
		wantValue(t, mustRead(t, written), a.Value)
	})
}
