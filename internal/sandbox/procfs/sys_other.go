//go:build !linux

package procfs

import (
	"syscall"
	"time"
)

// readStart returns 0, because this system has no status in the format of Linux.
func readStart(int, []byte) int { return 0 }

// processorTime returns 0, because this system does not show the processor time of a running child.
func processorTime(int) time.Duration { return 0 }

// PeakOf returns 0, because the unit and the meaning of the figure differ between systems.
func PeakOf(*syscall.Rusage) int64 { return 0 }
