package yaegi

import (
	"io"
	"regexp"
	"sync"
)

// maxTraceLines limits the number of positions that are kept for a panic.
const maxTraceLines = 20

// traceWriter is the standard error of an interpreter. When a panic passes a stack frame, the
// interpreter writes one line about the frame. traceWriter keeps the positions in these lines and
// forwards all other output.
type traceWriter struct {
	mu     sync.Mutex
	out    io.Writer
	frames []string // positions, innermost first
}

// frameLine matches such a line. Frames of code without a file have only a line number.
var frameLine = regexp.MustCompile(`^((?:\S+:)?\d+): panic: [^ \n]*\(\.\.\.\)\n$`)

func (t *traceWriter) Write(p []byte) (int, error) {
	if m := frameLine.FindSubmatch(p); m != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		if len(t.frames) < maxTraceLines {
			t.frames = append(t.frames, string(m[1]))
		}
		return len(p), nil
	}
	return t.out.Write(p)
}

func (t *traceWriter) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.frames = t.frames[:0]
}

func (t *traceWriter) positions() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return append([]string(nil), t.frames...)
}
