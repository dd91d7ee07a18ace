package procfs

import "testing"

func TestCalmEnds(t *testing.T) {
	var c Calm
	if c.Lasts(0) || c.Lasts(1) {
		t.Error("a child is calm although its time is unknown, or it was never measured")
	}
	if !c.Lasts(calmCPU/2) || !c.Lasts(calmCPU) || c.Lasts(calmCPU+1) {
		t.Error("short runs do not add up to a measurement")
	}
	for i := range maxSkips + 1 {
		if got := c.Lasts(calmCPU + 1); got != (i < maxSkips) {
			t.Errorf("after %d skips the result is %v", i, got)
		}
	}
}
