package subprocess

import (
	"os"
	"testing"

	"farm/internal/sandbox/procfs"
)

// An attempt can end before its child has a limit, for example because a value is gone. The child
// may collect garbage meanwhile.
func TestAttemptWithoutALimitExceedsNone(t *testing.T) {
	reader, err := procfs.Open(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	m := NewMeter(reader)
	m.Ready()
	for limit, want := range map[Size]bool{{}: false, {Resident: 1, Mapped: 1}: true} {
		m.Begin()
		m.Measure(nil, -smallCPU, 0, limit)
		if m.Exceeded() != want {
			t.Errorf("the limit %+v is exceeded: %t, want %t", limit, m.Exceeded(), want)
		}
	}
}

// The kernel does not count the shared memory of large messages as private, but the budget of the
// worker must.
func TestLentMemoryIsPrivate(t *testing.T) {
	m := NewMeter(nil) // a child without any other memory
	for _, bytes := range []int64{100, 300, 200} {
		m.RecordShared(bytes)
	}
	if m.Private() != 300 || m.IdlePrivate() != 300 {
		t.Errorf("%d bytes, and %d while the child is idle", m.Private(), m.IdlePrivate())
	}
}
