package procfs

import "testing"

func TestRestEnds(t *testing.T) {
	var r Rest
	if r.Lasts(0) || r.Lasts(1) || r.Lasts(2) {
		t.Error("a child rests although its time is unknown or has changed")
	}
	for i := range maxSkips + 1 {
		if got := r.Lasts(2); got != (i < maxSkips) {
			t.Errorf("after %d skips the result is %v", i, got)
		}
	}
}
