package gotypes

import (
	"encoding/binary"
	"math"
	"strconv"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

func isIntegerKind(k codec.Kind) bool { return k >= codec.Int && k <= codec.Uintptr }
func isFloatKind(k codec.Kind) bool   { return k == codec.Float32 || k == codec.Float64 }

// isReal reports whether a kind is an integer or a float. In codec.Kind, the signed integers
// precede Uint, and the unsigned ones follow it.
func isReal(k codec.Kind) bool { return isIntegerKind(k) || isFloatKind(k) }

// integer returns the sign and the magnitude of a real number. It reports false if the number has
// no such form.
func (p part) integer() (negative bool, size uint64, ok bool) {
	var n int64
	switch k := p.kind(); {
	case isFloatKind(k):
		f := p.read().Float(k)
		return f < 0, uint64(math.Abs(f)), f == math.Trunc(f) && math.Abs(f) < 1<<64
	case k == codec.Uint8:
		n = int64(p.read().Byte())
	case k == codec.Int8:
		n = int64(int8(p.read().Byte()))
	case k >= codec.Uint:
		return false, p.read().Uint(), true
	default:
		n = p.read().Varint()
	}
	if n < 0 {
		return true, -uint64(n), true
	}
	return false, uint64(n), true
}

// asInteger returns the bits of a real number as an integer of a kind, and reports whether it fits.
func (p part) asInteger(k codec.Kind) (bits uint64, ok bool) {
	negative, size, ok := p.integer()
	// most is the greatest unsigned number of that width.
	most := uint64(math.MaxUint64) >> (64 - valuejson.IntBits[k])
	switch {
	case k >= codec.Uint:
		return size, ok && !negative && size <= most
	case negative:
		return -size, ok && size <= most/2+1
	}
	return size, ok && size <= most/2
}

// asFloat returns a real number as a float64, and reports whether that is exact.
func (p part) asFloat() (f float64, exact bool) {
	switch p.kind() {
	case codec.Float64:
		return p.read().Float(codec.Float64), true
	case codec.Float32:
		return widened(float32(p.read().Float(codec.Float32))), true
	}
	negative, size, _ := p.integer()
	f = float64(size)
	exact = f < 1<<64 && uint64(f) == size
	if negative {
		f = -f
	}
	return f, exact
}

// widened returns the float64 with the decimal digits of a float32, so that 0.1 stays 0.1.
func widened(f float32) float64 {
	var text [32]byte
	wide, err := strconv.ParseFloat(string(strconv.AppendFloat(text[:0], float64(f), 'g', -1, 32)), 64)
	if err != nil || float32(wide) != f {
		return float64(f)
	}
	return wide
}

// number writes a real number as a value of another kind.
func (c *converter) number(p part, to *codec.Plan) {
	var fits bool
	switch {
	case isIntegerKind(to.Kind):
		var bits uint64
		bits, fits = p.asInteger(to.Kind)
		c.integer(bits, to.Kind)
	case to.Kind == codec.Float64:
		var f float64
		f, fits = p.asFloat()
		c.out = binary.LittleEndian.AppendUint64(c.out, math.Float64bits(f))
	case to.Kind == codec.Float32:
		f, exact := p.asFloat()
		short := float32(f)
		mayRound := c.mode != Exact && !math.IsInf(float64(short), 0)
		fits = exact && (mayRound || math.IsNaN(f) || float64(short) == f || widened(short) == f)
		c.out = binary.LittleEndian.AppendUint32(c.out, math.Float32bits(short))
	case to.Kind != codec.String:
		c.byText(p, to)
		return
	}
	if !fits {
		c.fail("the number %s does not fit %s", p.json(), valuejson.DescribeType(to))
	}
}

// integer writes the bits from asInteger as an integer of a kind.
func (c *converter) integer(bits uint64, k codec.Kind) {
	switch {
	case k == codec.Int8 || k == codec.Uint8:
		c.out = append(c.out, byte(bits))
	case k >= codec.Uint:
		c.out = binary.AppendUvarint(c.out, bits)
	default:
		c.out = binary.AppendVarint(c.out, int64(bits))
	}
}

func isComplexKind(k codec.Kind) bool { return k == codec.Complex64 || k == codec.Complex128 }
func isNumberKind(k codec.Kind) bool  { return isReal(k) || isComplexKind(k) }

// componentKind returns the kind of the real and the imaginary part of a complex kind. The two
// complex kinds have the same order as the two float kinds.
func componentKind(k codec.Kind) codec.Kind { return k - codec.Complex64 + codec.Float32 }

// bitwiseNumber writes a number of an array, for the mode Exact with ReadOptions.Strict. Such a
// number was never written in decimal digits, so only its binary value counts: the float32 0.1 is
// the float64 0.10000000149, and -0 is no integer.
func (c *converter) bitwiseNumber(p part, to *codec.Plan) {
	var re, im float64
	fits := true
	switch k := p.kind(); {
	case isComplexKind(k):
		r := p.read()
		re, im = r.Float(componentKind(k)), r.Float(componentKind(k))
	case isFloatKind(k):
		re = p.read().Float(k)
	case isIntegerKind(to.Kind):
		c.number(p, to)
		return
	default:
		re, fits = p.asFloat()
	}
	hasOnlyRealPart := math.Float64bits(im) == 0
	switch {
	case isComplexKind(to.Kind):
		fits = fits && c.bitwiseFloat(re, componentKind(to.Kind)) && c.bitwiseFloat(im, componentKind(to.Kind))
	case isFloatKind(to.Kind):
		fits = fits && hasOnlyRealPart && c.bitwiseFloat(re, to.Kind)
	// Any float except -0 may become an integer.
	case isIntegerKind(to.Kind) && isFloatKind(p.kind()) && (re != 0 || !math.Signbit(re)):
		c.number(p, to)
	default:
		fits = false
	}
	if !fits {
		c.fail("the number %s does not fit %s", p.json(), valuejson.DescribeType(to))
	}
}

// bitwiseFloat writes a float of a kind, and reports whether it has kept its value.
func (c *converter) bitwiseFloat(f float64, k codec.Kind) bool {
	if k == codec.Float64 {
		c.out = binary.LittleEndian.AppendUint64(c.out, math.Float64bits(f))
		return true
	}
	c.out = binary.LittleEndian.AppendUint32(c.out, math.Float32bits(float32(f)))
	return float64(float32(f)) == f || math.IsNaN(f)
}
