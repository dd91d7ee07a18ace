package process

import "testing"

func TestOnlyTheLastIntervalCounts(t *testing.T) {
	var g CPULoad
	for _, c := range []struct {
		stat string
		busy bool
	}{
		{"cpu  0 0 0 0 0 0 0 0 0 0\n", false}, // gVisor
		{"cpu  100 0 50 9000 10 0 0 0 0 0\ncpu0 1", false},
		{"cpu  110 4 54 9002 10 0 0 0 0 0\n", true},
		{"cpu  115 4 59 9002 20 0 0 0 0 0\n", false}, // a wait for the disk is spare time
		{"", false},
	} {
		if got := g.advance(c.stat); got != c.busy {
			t.Errorf("busy after %q: %v, want %v", c.stat, got, c.busy)
		}
	}
}
