package quietpipe

import (
	"errors"
	"os"
	"time"
)

// maxMonitorSleep is the longest time for which the monitor thread of the Go runtime can sleep
// while a child works.
const maxMonitorSleep = 50 * time.Millisecond

// PollingReader is like Reader, but waits in the poller. That is cheaper if many children take
// turns, as the programs of a large group do, because each of them waits long enough for its
// monitor to fall asleep.
//
// The runtime's monitor thread also preempts tight loops, and the poller does not wake it. So while
// requests keep coming, a read deadline wakes the monitor every maxMonitorSleep. After such an
// interval without data, the reader removes the deadline, so that an idle child costs nothing. It
// then wakes the monitor itself when data arrives.
type PollingReader struct {
	pipe        *Pipe
	hasDeadline bool
	hasRead     bool // since the deadline was set
}

// NewPollingReader takes over an inherited descriptor.
func NewPollingReader(fd int) *PollingReader { return &PollingReader{pipe: inherit(fd)} }

// Read implements io.Reader.
func (r *PollingReader) Read(b []byte) (int, error) {
	n, err := r.pipe.Read(b)
	for errors.Is(err, os.ErrDeadlineExceeded) {
		// Renew the deadline if data has come since it was set, and otherwise remove it.
		r.setDeadline(r.hasRead)
		n, err = r.pipe.Read(b)
	}
	if !r.hasDeadline {
		wakeMonitor()
		r.setDeadline(true)
	}
	r.hasRead = true
	return n, err
}

func (r *PollingReader) setDeadline(wanted bool) {
	var deadline time.Time
	if wanted {
		deadline = time.Now().Add(maxMonitorSleep)
	}
	_ = r.pipe.SetReadDeadline(deadline) // a file without deadlines blocks, which wakes the monitor
	r.hasDeadline, r.hasRead = wanted, false
}
