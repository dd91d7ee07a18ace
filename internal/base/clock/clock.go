// Package clock provides the clocks of a node. Tests can shift them.
//
// The clocks are those of the machine, unless the environment variable FARM_CLOCK is set when the
// process starts. Then it names a file with one or two offsets in Go's notation for durations. The
// first shifts Now, as if somebody had set the wall clock. The second shifts Elapsed, and must
// never decrease. So "-1h" is a wrong wall clock, and "24h 24h" is a machine that has slept for a
// day.
//
// Each reading of a clock reads the file, so all processes with the same file move at the same
// moment. Package time is never shifted: use it to measure how long something takes.
package clock

import (
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// Variable is the name of the environment variable that contains the path of the file.
const Variable = "FARM_CLOCK"

// offsets are the content of the file.
type offsets struct{ wall, elapsed time.Duration }

var (
	path     = os.Getenv(Variable)
	lastRead atomic.Pointer[offsets]
)

// currentOffsets returns the offsets in the file. If the file is unreadable or incomplete, for
// example while it is being written, the offsets stay the same.
func currentOffsets() offsets {
	if path == "" {
		return offsets{}
	}
	if o, ok := readOffsets(); ok {
		lastRead.Store(&o)
		return o
	}
	if last := lastRead.Load(); last != nil {
		return *last
	}
	return offsets{}
}

func readOffsets() (o offsets, ok bool) {
	b, err := os.ReadFile(path)
	if err != nil {
		return o, false
	}
	wall, elapsed, hasBoth := strings.Cut(strings.TrimSpace(string(b)), " ")
	o.wall, err = time.ParseDuration(wall)
	if err == nil && hasBoth {
		o.elapsed, err = time.ParseDuration(elapsed)
	}
	return o, err == nil
}

// Now returns the time in nanoseconds since 1970.
func Now() int64 { return int64(currentOffsets().wall) + time.Now().UnixNano() }
