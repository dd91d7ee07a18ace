package chaos

import "testing"

func TestAFullPoolIsNoLeak(t *testing.T) {
	before := Usage{Nodes: 3, Files: 49, Goroutines: 136}.withoutPool(3)
	for _, c := range []struct {
		name                        string
		files, goroutines, children int
		leaks                       bool
	}{
		{"a full pool", 128, 190, 16, false},
		{"as many files without children", 128, 136, 3, true},
		{"goroutines beside a full pool", 128, 320, 16, true},
		{"children beyond the pool", 224, 254, 32, true},
	} {
		after := Usage{Nodes: 3, Files: c.files, Goroutines: c.goroutines}.withoutPool(c.children)
		if leaks := !after.isNearBaseline(before); leaks != c.leaks {
			t.Errorf("%s: a leak is reported: %v, want %v", c.name, leaks, c.leaks)
		}
	}
}
