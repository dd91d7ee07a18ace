//go:build unix

package openfiles

import (
	"math"
	"syscall"
)

// Current returns the limit of this process.
func Current() Limit {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return math.MaxInt32
	}
	return Limit(min(files.Cur, math.MaxInt32))
}
