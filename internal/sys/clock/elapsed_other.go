//go:build !linux

package clock

import "time"

var started = time.Now()

// Elapsed returns the nanoseconds since the process started. No test and no user can shift
// it. On some systems it stands still while the machine sleeps.
func Elapsed() int64 { return int64(time.Since(started)) }
