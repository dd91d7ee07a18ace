package subprocess

import (
	"os"
	"testing"

	"farm/internal/run/sandbox/procfs"
)

// An attempt can end before its child has a limit, for example because a value is gone. The child may collect garbage meanwhile.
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
