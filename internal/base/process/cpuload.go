package process

import (
	"fmt"
	"io"
	"os"
	"time"
)

// This file reports whether the processors of the machine have time to spare.

const (
	// interval is the shortest time between two readings. The kernel counts in hundredths of a
	// second.
	interval = 100 * time.Millisecond
	// busyPercent is the share of their time from which the processors count as busy.
	busyPercent = 70
)

// CPULoad compares readings of the kernel's counters. Its zero value is ready, for use by one
// goroutine.
type CPULoad struct {
	read          time.Time
	working, idle int64
	busy          bool
}

// Busy reports whether the processors were busy between the last two readings. It returns false if
// the system does not show that.
func (g *CPULoad) Busy() bool {
	if time.Since(g.read) < interval {
		return g.busy
	}
	g.read = time.Now()
	g.busy = false
	f, err := os.Open("/proc/stat")
	if err != nil {
		return false
	}
	defer f.Close()
	start := make([]byte, 256) // the first line has the sums of all processors
	n, _ := io.ReadFull(f, start)
	g.busy = g.advance(string(start[:n]))
	return g.busy
}

// advance stores a reading, and reports whether the processors were busy since the previous one.
func (g *CPULoad) advance(stat string) bool {
	var user, nice, system, idle, waiting, hard, soft int64
	if _, err := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &waiting, &hard, &soft); err != nil {
		return false
	}
	worked := user + nice + system + hard + soft - g.working
	idled := idle + waiting - g.idle
	g.working += worked
	g.idle += idled
	return 100*worked > busyPercent*(worked+idled)
}
