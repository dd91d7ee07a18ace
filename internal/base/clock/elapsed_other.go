//go:build !linux

package clock

import "time"

var started = time.Now()

// elapsed returns the nanoseconds since the process started. On some systems it stands still
// while the machine sleeps.
func elapsed() int64 { return int64(time.Since(started)) }
