package leaderstream

import "testing"

func TestFactor(t *testing.T) {
	for workers, want := range map[int]int{0: 1, 256: 1, 257: 2, 1003: 4, 1025: 8, 2049: 16, 1e6: 16} {
		if got := Pace(workers); got != want {
			t.Errorf("%d workers have the factor %d, want %d", workers, got, want)
		}
	}
}

func TestFactorFallsLate(t *testing.T) {
	factor := 0
	for _, step := range [][2]int{{256, 1}, {257, 2}, {256, 2}, {193, 2}, {192, 1}, {256, 1}, {5000, 16}, {3, 1}} {
		factor = NextPace(factor, step[0])
		if factor != step[1] {
			t.Fatalf("%d workers have the factor %d, want %d", step[0], factor, step[1])
		}
	}
}
