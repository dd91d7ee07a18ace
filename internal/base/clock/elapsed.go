package clock

import (
	"sync/atomic"
	"time"
)

var fakeTime atomic.Bool

// Elapsed returns the nanoseconds since a fixed moment. On Linux it includes the time in which the
// machine slept. A change of the wall clock does not shift it.
func Elapsed() int64 {
	if fakeTime.Load() {
		return time.Now().UnixNano()
	}
	return int64(currentOffsets().elapsed) + elapsed()
}

// FollowFakeTime makes Elapsed follow the clock of testing/synctest in the whole process, until
// restore is called. Only tests call it, through package faketime.
func FollowFakeTime() (restore func()) {
	previous := fakeTime.Swap(true)
	return func() { fakeTime.Store(previous) }
}
