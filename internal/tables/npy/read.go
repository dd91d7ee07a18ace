package npy

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/bits"
	"reflect"
	"slices"
	"unsafe"
)

// Read reads a file to its end. It refuses an array whose Go value would take more than limit
// bytes before it allocates anything for that array.
func Read(r io.Reader, limit int64) (*Array, error) {
	h, err := readHeader(r)
	if err != nil {
		return nil, err
	}
	memoryBytes := memoryFor(h.elem, h.shape)
	if memoryBytes > float64(min(limit, math.MaxInt)) {
		text := fmt.Sprintf("its header claims the shape %s of %s, which takes %.0f bytes, and the limit is %d", shapeText(h.shape), h.elem, memoryBytes, limit)
		return nil, &arrayError{ErrLimit, text}
	}
	list := makeList(h.elem, product(h.shape))
	// The file is read straight into the list. Only a float16 is shorter there than in Go.
	data := memoryOf(list)[:list.Len()*h.size]
	switch n, err := io.ReadFull(r, data); {
	case isEnd(err):
		return nil, invalid("it is cut off: the shape %s needs %d bytes after the header, but only %d follow", shapeText(h.shape), len(data), n)
	case err != nil:
		return nil, err
	}
	switch n, err := io.ReadFull(r, make([]byte, 1)); { // the file must end here
	case n > 0:
		return nil, invalid("more data follows its array of the shape %s; save each array to a file of its own", shapeText(h.shape))
	case err != io.EOF: // not errors.Is: a decompressor's error for a cut stream can wrap io.EOF
		return nil, err
	}
	h.decodeInPlace(list, data)
	if h.isFortran && len(h.shape) > 1 && len(data) > 0 {
		list = inCOrder(list, h.shape)
	}
	return &Array{Value: nest(list, h.shape).Interface(), Shape: h.shape, Bytes: int64(memoryBytes)}, nil
}

func product(shape []int) int {
	n := 1
	for _, length := range shape {
		n *= length
	}
	return n
}

// decodeInPlace turns the bytes of a file, which fill the beginning of a list, into the elements of
// that list.
func (h *header) decodeInPlace(list reflect.Value, data []byte) {
	if h.isSwapped {
		word := h.size
		if letterOf(h.elem.Kind()) == 'c' {
			word /= 2 // the real and the imaginary part are swapped separately
		}
		swapBytes(data, word)
	}
	switch elements := list.Interface().(type) {
	case []bool:
		for i, b := range data { // NumPy takes each byte but 0 for true, and Go only 1
			elements[i] = b != 0
		}
	case []float32:
		if h.size == 2 { // the file has float16
			for i := range slices.Backward(elements) { // backwards, because the elements grow in place
				elements[i] = fromFloat16(binary.NativeEndian.Uint16(data[2*i:]))
			}
		}
	}
}

// swapBytes reverses each word of the given size.
func swapBytes(data []byte, word int) {
	switch word {
	case 2:
		words := wordsOf[uint16](data)
		for i, w := range words {
			words[i] = bits.ReverseBytes16(w)
		}
	case 4:
		words := wordsOf[uint32](data)
		for i, w := range words {
			words[i] = bits.ReverseBytes32(w)
		}
	case 8:
		words := wordsOf[uint64](data)
		for i, w := range words {
			words[i] = bits.ReverseBytes64(w)
		}
	}
}

// wordsOf returns memory as a slice of another type.
func wordsOf[T any](data []byte) []T {
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(data))), len(data)/int(unsafe.Sizeof(*new(T))))
}

// fromFloat16 returns a number of IEEE 754's half precision, which has a sign, 5 bits of exponent
// and 10 bits of fraction.
func fromFloat16(half uint16) float32 {
	// A float32 has 8 bits of exponent, whose bias is 127 instead of 15, and 23 bits of fraction.
	sign := uint32(half>>15) << 31
	exponent := uint32(half>>10) & 0x1f
	fraction := uint32(half) & 0x3ff
	switch exponent {
	case 0: // zero or subnormal
		return math.Float32frombits(sign | math.Float32bits(float32(fraction)/(1<<24)))
	case 0x1f: // infinity or NaN
		return math.Float32frombits(sign | 0xff<<23 | fraction<<13)
	}
	return math.Float32frombits(sign | (exponent-15+127)<<23 | fraction<<13)
}

// axis is a dimension of an array, with the distance between neighbouring elements in the source
// and in the copy.
type axis struct{ length, fromStride, toStride int }

// inCOrder returns a copy of a list in which the last index changes fastest (C order). In the given
// list, the first index does (Fortran order).
func inCOrder(list reflect.Value, shape []int) reflect.Value {
	axes := make([]axis, len(shape))
	for i, length := range shape {
		axes[i] = axis{length: length, fromStride: product(shape[:i]), toStride: product(shape[i+1:])}
	}
	reordered := makeList(list.Type().Elem(), list.Len())
	to, from := memoryOf(reordered), memoryOf(list)
	switch list.Type().Elem().Size() {
	case 1:
		reorder(to, from, axes, list.Len())
	case 2:
		reorder(wordsOf[[2]byte](to), wordsOf[[2]byte](from), axes, list.Len())
	case 4:
		reorder(wordsOf[[4]byte](to), wordsOf[[4]byte](from), axes, list.Len())
	case 8:
		reorder(wordsOf[[8]byte](to), wordsOf[[8]byte](from), axes, list.Len())
	default:
		reorder(wordsOf[[16]byte](to), wordsOf[[16]byte](from), axes, list.Len())
	}
	return reordered
}

// reorder copies a block of n elements. It halves the longest axis until a block fits into the
// processor's cache, because each element would otherwise cost a cache miss on one of the two
// sides.
func reorder[T any](to, from []T, axes []axis, n int) {
	const blockElements = 1024
	if n <= blockElements {
		copyBlock(to, from, axes)
		return
	}
	longest := &axes[0]
	for i := range axes {
		if axes[i].length > longest.length {
			longest = &axes[i]
		}
	}
	whole, half := longest.length, longest.length/2
	longest.length = half
	reorder(to, from, axes, n/whole*half)
	longest.length = whole - half
	reorder(to[half*longest.toStride:], from[half*longest.fromStride:], axes, n/whole*(whole-half))
	longest.length = whole
}

func copyBlock[T any](to, from []T, axes []axis) {
	a := axes[0]
	if len(axes) == 1 {
		for i := range a.length {
			to[i*a.toStride] = from[i*a.fromStride]
		}
		return
	}
	for i := range a.length {
		copyBlock(to[i*a.toStride:], from[i*a.fromStride:], axes[1:])
	}
}
