// Package clock provides the wall clock of a node. Tests can shift it.
//
// The clock is the clock of the machine, unless the environment variable FARM_CLOCK is set
// when the process starts. Then it names a file with an offset in Go's notation for
// durations, such as -1h. The process reads the file continuously, so a test can change the
// clock of a running process. Only wall-clock times shift. Use the monotonic clock to
// measure how long something takes.
package clock

import (
	"os"
	"strings"
	"sync/atomic"
	"time"
)

// Variable is the name of the environment variable that contains the path of the file.
const Variable = "FARM_CLOCK"

// pollInterval is the time between two reads of the file.
const pollInterval = 20 * time.Millisecond

var offset atomic.Int64 // nanoseconds

func init() {
	if path := os.Getenv(Variable); path != "" {
		readOffset(path)
		go func() {
			for range time.Tick(pollInterval) {
				readOffset(path)
			}
		}()
	}
}

// readOffset updates the offset from the file. If the file is unreadable or incomplete, for
// example while it is being written, the offset stays the same.
func readOffset(path string) {
	b, err := os.ReadFile(path)
	if err != nil {
		return
	}
	if d, err := time.ParseDuration(strings.TrimSpace(string(b))); err == nil {
		offset.Store(int64(d))
	}
}

// Now returns the time in nanoseconds since 1970.
func Now() int64 { return time.Now().UnixNano() + offset.Load() }
