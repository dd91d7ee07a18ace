package subprocess

import (
	"os"
	"sync/atomic"
)

// A frame that exceeds its pipe costs two context switches each time the pipe fills. So a pipe
// grows with its first large frame. But all pipes of a user share a limit, usually 64 MiB, beyond
// which Linux gives each new pipe only 8 KiB. So a worker has few large pipes.
const (
	usualPipeBytes = 64 << 10
	largePipeBytes = 256 << 10
	maxLargePipes  = 32
)

// largePipes counts the enlarged pipes of this process.
var largePipes atomic.Int32

// pipeSize is what a link knows about the capacity of one pipe.
type pipeSize struct {
	isLarge   atomic.Bool
	isRefused bool // the system has refused to enlarge it
}

// growFor tries to enlarge a pipe if a frame exceeds it.
func (s *pipeSize) growFor(pipe *os.File, frameBytes int) {
	if frameBytes <= usualPipeBytes || s.isLarge.Load() || s.isRefused {
		return
	}
	if largePipes.Add(1) > maxLargePipes {
		largePipes.Add(-1)
		return
	}
	s.isLarge.Store(true)
	if !resizePipe(pipe, largePipeBytes) {
		s.isRefused = true
		s.release()
	}
}

// release stops counting the pipe among the large ones.
func (s *pipeSize) release() {
	if s.isLarge.Swap(false) {
		largePipes.Add(-1)
	}
}
