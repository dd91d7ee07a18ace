//go:build !unix

package openfiles

import "math"

// Current returns the limit of this process.
func Current() Limit { return math.MaxInt32 }
