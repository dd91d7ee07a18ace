package subprocess

import (
	"runtime"
	"testing"
	"time"

	"farm/internal/base/process/quietpipe"
)

func TestHeldOutputStaysInItsPipe(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	stdout, child, err := OutputPipe()
	must(err)
	defer child.Close()
	stderr, unused, err := OutputPipe()
	must(err)
	defer unused.Close()
	r, err := NewOutput(stdout, stderr, 1<<20)
	must(err)
	defer r.Close()
	write := func(hold time.Duration, size int) {
		r.Begin(func(bool, int64, []byte) {})
		r.Hold(hold)
		_, err := child.Write(make([]byte, size))
		must(err)
	}
	hasReacted := func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.hold.timer != nil || r.streams[0].Total > 0
	}

	write(time.Hour, 3)
	for !hasReacted() {
		runtime.Gosched()
	}
	if quietpipe.IsEmpty(int(child.Fd())) {
		t.Error("the child cannot see its output")
	}
	if got, _ := r.End(false); got.Total != 3 || !quietpipe.IsEmpty(int(child.Fd())) {
		t.Errorf("the attempt has %d bytes", got.Total)
	}

	write(time.Millisecond, 1<<20) // it returns only after the end of the hold
	if got, _ := r.End(false); got.Total != 1<<20 {
		t.Errorf("the second attempt has %d bytes", got.Total)
	}
}
