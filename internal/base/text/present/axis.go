package present

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// This file chooses the ticks of an axis. An extent is the range of the data, a step is a round
// distance between ticks, and an axis maps the numbers to pixels.

// extent is the range of some finite numbers.
type extent struct {
	low, high    float64
	count        int
	hasFractions bool // some number is not an integer
}

func isFinite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }

func (e *extent) add(v float64) {
	if e.count == 0 {
		e.low, e.high = v, v
	}
	e.low, e.high = min(e.low, v), max(e.high, v)
	e.count++
	e.hasFractions = e.hasFractions || v != math.Trunc(v)
}

// widened returns a range that is wide enough for ticks. If all numbers are equal, they lie in its
// middle. Here and below, the ends are halved before a subtraction, so that it cannot overflow.
func (e extent) widened() extent {
	const (
		precision = 1e-13  // relative distance of numbers that count as equal
		tiny      = 1e-290 // numbers below count as zero
	)
	switch size := max(math.Abs(e.low), math.Abs(e.high)); {
	case e.count == 0:
		e.low, e.high = 0, 1
	case size < tiny:
		e.low, e.high = -1, 1
	case e.high/2-e.low/2 < size*precision:
		margin := size / 10
		if !e.hasFractions {
			margin = max(margin, 1)
		}
		e.low, e.high = max(e.low-margin, -math.MaxFloat64), min(e.high+margin, math.MaxFloat64)
	}
	return e
}

// minTicks is the least number of ticks for which an axis asks.
const minTicks = 3

// step is a round distance: digit × 10^exponent.
type step struct{ digit, exponent int }

// stepFor returns the smallest round distance that divides a widened range into at most n parts. n
// must be minTicks or more.
func stepFor(e extent, n int) step {
	least := (e.high/2 - e.low/2) / float64(n) * 2
	if !e.hasFractions {
		least = max(least, 1)
	}
	for exponent := int(math.Floor(math.Log10(least))); ; exponent++ {
		for _, digit := range []int{1, 2, 5} {
			if s := (step{digit, exponent}); s.times(1) >= least || !isFinite(s.times(2)) {
				return s
			}
		}
	}
}

// times returns the float64 that is nearest to a multiple of the step. Multiplication would add
// errors, as in 3 × 0.1.
func (s step) times(k int64) float64 {
	v, _ := strconv.ParseFloat(fmt.Sprintf("%de%d", k*int64(s.digit), s.exponent), 64) // an overflow gives an infinity
	return v
}

// cover returns consecutive multiples of the step, from the last that is at most low to the first
// that is at least high. The greatest finite numbers replace multiples that overflow.
func (s step) cover(low, high float64) (multiples []float64) {
	k := int64(math.Floor(low/s.times(1))) + 1
	for s.times(k) > low {
		k--
	}
	for ; len(multiples) < 2 || multiples[len(multiples)-1] < high; k++ {
		multiples = append(multiples, min(max(s.times(k), -math.MaxFloat64), math.MaxFloat64))
	}
	return multiples
}

// label returns the text of a multiple of the step. size is the greatest magnitude on its axis.
func (s step) label(v, size float64) string {
	const (
		maxDecimals = 6   // finer steps have labels with an exponent
		maxPlain    = 1e9 // so have axes from this size on
		minCommas   = 1e4 // from this size on, commas separate the thousands
	)
	switch {
	case v == 0:
		return "0"
	case s.exponent < -maxDecimals || size >= maxPlain:
		shortExponent := strings.NewReplacer("e+0", "e", "e+", "e", "e-0", "e-")
		return shortExponent.Replace(strconv.FormatFloat(v, 'e', -1, 64))
	case s.exponent >= 0 && size >= minCommas: // years have no comma
		return Count(int64(v))
	}
	return strconv.FormatFloat(v, 'f', max(0, -s.exponent), 64)
}

// axis maps numbers to pixels.
type axis struct {
	low, high           float64
	lowPixel, highPixel float64 // positions of low and high
	ticks               []tick
}

type tick struct {
	value float64
	label string
}

// newAxis returns an axis with about n ticks or fewer. A tight axis covers just the numbers, and
// any other begins and ends at a tick.
func newAxis(e extent, n int, tight bool) *axis {
	e = e.widened()
	s := stepFor(e, max(n, minTicks))
	multiples := s.cover(e.low, e.high)
	a := &axis{low: e.low, high: e.high}
	if !tight {
		a.low, a.high = multiples[0], multiples[len(multiples)-1]
	}
	for _, v := range multiples {
		if a.low <= v && v <= a.high && math.Abs(v) < math.MaxFloat64 {
			a.ticks = append(a.ticks, tick{v, s.label(v, max(-a.low, a.high))})
		}
	}
	return a
}

func (a *axis) pixel(v float64) float64 {
	return a.lowPixel + (a.highPixel-a.lowPixel)*((v/2-a.low/2)/(a.high/2-a.low/2)) // halves cannot overflow
}

// labelWidth returns the pixels of the longest label.
func (a *axis) labelWidth() (width float64) {
	for _, t := range a.ticks {
		width = max(width, textWidth(t.label))
	}
	return width
}
