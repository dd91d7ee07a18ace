//go:build !nogonum

package gonum

import (
	"maps"
	"math"

	"farm/internal/engine/typeinfo/packages"
	"farm/internal/engine/vm/stdlib"
)

// This file adds the functions that gonum has removed to the generated table. Their types are in
// gonumKept of package internal/engine/typeinfo/gen/blob. Stored code calls them, so they return
// exactly the results of gonum v0.17.0. They are derived from its code, which is copyright The Gonum
// Authors, under gonum's BSD licence.

// Packages returns the packages that cells can import.
func Packages() stdlib.Table {
	all := maps.Clone(table)
	for path, kept := range map[string]map[string]any{
		packages.GonumPath + "floats/scalar":  {"Round": round, "RoundEven": roundEven},
		packages.GonumPath + "cmplxs/cscalar": {"Round": roundComplex, "RoundEven": roundComplexEven},
	} {
		pkg := table[path]
		pkg.Func = func(name string) any {
			if fn, ok := kept[name]; ok {
				return fn
			}
			return table[path].Func(name)
		}
		all[path] = pkg
	}
	return all
}

func round(x float64, prec int) float64     { return roundWith(math.Round, x, prec) }
func roundEven(x float64, prec int) float64 { return roundWith(math.RoundToEven, x, prec) }

func roundComplex(x complex128, prec int) complex128 {
	return complex(round(real(x), prec), round(imag(x), prec))
}

func roundComplexEven(x complex128, prec int) complex128 {
	return complex(roundEven(real(x), prec), roundEven(imag(x), prec))
}

// roundWith rounds a number to prec decimal places. It never returns a negative zero.
func roundWith(toInteger func(float64) float64, x float64, prec int) float64 {
	if x == 0 {
		return 0
	}
	scale := math.Pow10(prec)
	isInteger := x == math.Trunc(x)
	if (prec >= 0 && isInteger) || math.IsInf(x*scale, 0) {
		return x
	}
	scaled := toInteger(x * scale)
	if scaled == 0 {
		return 0
	}
	return scaled / scale
}
