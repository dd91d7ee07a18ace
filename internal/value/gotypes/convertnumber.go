package gotypes

import (
	"encoding/binary"
	"math"
	"strconv"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file reads the numbers of a unit, and writes them with another kind if they fit that kind.

func isIntegerKind(k codec.Kind) bool { return k >= codec.Int && k <= codec.Uintptr }
func isFloatKind(k codec.Kind) bool   { return k == codec.Float32 || k == codec.Float64 }

// isUnsigned reports whether an integer kind is unsigned.
func isUnsigned(k codec.Kind) bool { return k >= codec.Uint }

// isRealKind reports whether a kind is an integer or a float.
func isRealKind(k codec.Kind) bool { return isIntegerKind(k) || isFloatKind(k) }

// signAndMagnitude returns the sign and the magnitude of a real number. It reports false if the
// number is not whole, or its magnitude exceeds 64 bits.
func (p part) signAndMagnitude() (negative bool, magnitude uint64, ok bool) {
	var n int64
	switch k := p.kind(); {
	case isFloatKind(k):
		f := p.reader().Float(k)
		isWhole := f == math.Trunc(f)
		return f < 0, uint64(math.Abs(f)), isWhole && math.Abs(f) < 1<<64
	case k == codec.Uint8:
		n = int64(p.reader().Byte())
	case k == codec.Int8:
		n = int64(int8(p.reader().Byte()))
	case isUnsigned(k):
		return false, p.reader().Uint(), true
	default:
		n = p.reader().Varint()
	}
	if n < 0 {
		return true, -uint64(n), true
	}
	return false, uint64(n), true
}

// asInteger returns the bits of a real number as an integer of a kind, and reports whether it fits.
func (p part) asInteger(k codec.Kind) (bits uint64, ok bool) {
	negative, magnitude, ok := p.signAndMagnitude()
	maxUnsigned := uint64(math.MaxUint64) >> (64 - valuejson.IntBits[k])
	maxSigned := maxUnsigned / 2
	switch {
	case isUnsigned(k):
		return magnitude, ok && !negative && magnitude <= maxUnsigned
	case negative:
		return -magnitude, ok && magnitude <= maxSigned+1
	}
	return magnitude, ok && magnitude <= maxSigned
}

// asFloat returns a real number as a float64, and reports whether that is exact.
func (p part) asFloat() (f float64, exact bool) {
	switch p.kind() {
	case codec.Float64:
		return p.reader().Float(codec.Float64), true
	case codec.Float32:
		return widened(float32(p.reader().Float(codec.Float32))), true
	}
	negative, magnitude, _ := p.signAndMagnitude()
	f = float64(magnitude)
	exact = f < 1<<64 && uint64(f) == magnitude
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

// writeNumber writes a real number as a value of another kind, and fails if the number does not
// fit. No number fits a string. Any other kind that is no real number gets the value by way of
// JSON.
func (c *converter) writeNumber(p part, to *codec.Plan) {
	var fits bool
	switch {
	case isIntegerKind(to.Kind):
		var bits uint64
		bits, fits = p.asInteger(to.Kind)
		c.writeInteger(bits, to.Kind)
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
	case to.Kind == codec.String:
		fits = false
	default:
		c.writeViaJSON(p, to)
		return
	}
	if !fits {
		c.fail("the number %s does not fit %s", p.json(), valuejson.DescribeType(to))
	}
}

// writeInteger writes the bits from asInteger as an integer of a kind.
func (c *converter) writeInteger(bits uint64, k codec.Kind) {
	switch {
	case k == codec.Int8 || k == codec.Uint8:
		c.out = append(c.out, byte(bits))
	case isUnsigned(k):
		c.out = binary.AppendUvarint(c.out, bits)
	default:
		c.out = binary.AppendVarint(c.out, int64(bits))
	}
}

func isComplexKind(k codec.Kind) bool { return k == codec.Complex64 || k == codec.Complex128 }
func isNumberKind(k codec.Kind) bool  { return isRealKind(k) || isComplexKind(k) }

// componentKind returns the kind of the real and the imaginary part of a complex kind. The two
// complex kinds have the same order as the two float kinds.
func componentKind(k codec.Kind) codec.Kind { return k - codec.Complex64 + codec.Float32 }

// writeBitwiseNumber writes a number for the mode Exact with ReadOptions.Strict. Such a number
// comes from an array of binary data, and was never written in decimal digits, so only its binary
// value counts: the float32 0.1 is the float64 0.10000000149, and -0 is no integer.
func (c *converter) writeBitwiseNumber(p part, to *codec.Plan) {
	var re, im float64
	fits := true
	switch k := p.kind(); {
	case isComplexKind(k):
		r := p.reader()
		re, im = r.Float(componentKind(k)), r.Float(componentKind(k))
	case isFloatKind(k):
		re = p.reader().Float(k)
	case isIntegerKind(to.Kind):
		c.writeNumber(p, to)
		return
	default:
		re, fits = p.asFloat()
	}
	hasOnlyRealPart := math.Float64bits(im) == 0
	isNegativeZero := re == 0 && math.Signbit(re)
	switch {
	case isComplexKind(to.Kind):
		fits = fits && c.writeBitwiseFloat(re, componentKind(to.Kind)) && c.writeBitwiseFloat(im, componentKind(to.Kind))
	case isFloatKind(to.Kind):
		fits = fits && hasOnlyRealPart && c.writeBitwiseFloat(re, to.Kind)
	case isIntegerKind(to.Kind) && isFloatKind(p.kind()) && !isNegativeZero:
		c.writeNumber(p, to)
	default:
		fits = false
	}
	if !fits {
		c.fail("the number %s does not fit %s", p.json(), valuejson.DescribeType(to))
	}
}

// writeBitwiseFloat writes a float of a kind, and reports whether it has kept its value.
func (c *converter) writeBitwiseFloat(f float64, k codec.Kind) bool {
	if k == codec.Float64 {
		c.out = binary.LittleEndian.AppendUint64(c.out, math.Float64bits(f))
		return true
	}
	c.out = binary.LittleEndian.AppendUint32(c.out, math.Float32bits(float32(f)))
	return float64(float32(f)) == f || math.IsNaN(f)
}
