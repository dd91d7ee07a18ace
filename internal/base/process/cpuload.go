package process

import (
	"fmt"
	"io"
	"os"
	"time"
)

// This file reports whether the processors of the machine have time to spare.

const (
	// minReadInterval is the shortest time between two readings. The kernel counts in hundredths of
	// a second.
	minReadInterval = 100 * time.Millisecond
	// busyPercent is the share of their time from which the processors count as busy.
	busyPercent = 70
)

// CPULoad compares readings of the kernel's counters. Its zero value is ready, for use by one
// goroutine.
type CPULoad struct {
	lastRead      time.Time
	working, idle int64
	busy          bool
}

// Busy reports whether the processors were busy between the last two readings. It returns false if
// the system does not show that.
func (l *CPULoad) Busy() bool {
	if time.Since(l.lastRead) < minReadInterval {
		return l.busy
	}
	l.lastRead = time.Now()
	l.busy = false
	f, err := os.Open("/proc/stat")
	if err != nil {
		return false
	}
	defer f.Close()
	start := make([]byte, 256) // the first line has the sums of all processors
	n, _ := io.ReadFull(f, start)
	l.busy = l.advance(string(start[:n]))
	return l.busy
}

// advance stores a reading, and reports whether the processors were busy since the previous one.
func (l *CPULoad) advance(stat string) bool {
	var user, nice, system, idle, iowait, irq, softirq int64
	if _, err := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq); err != nil {
		return false
	}
	worked := user + nice + system + irq + softirq - l.working
	idled := idle + iowait - l.idle
	l.working += worked
	l.idle += idled
	return 100*worked > busyPercent*(worked+idled)
}
