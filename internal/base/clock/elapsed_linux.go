package clock

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// elapsed returns the nanoseconds since the machine started, including the time that it slept.
func elapsed() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		panic(fmt.Sprintf("clock: CLOCK_BOOTTIME: %v", err)) // Linux has it since 2.6.39
	}
	return t.Nano()
}
