package warning

import "testing"

func TestInput(t *testing.T) {
	for position, want := range map[uint64]string{0: "input 0 (the 1st)", 2: "input 2 (the 3rd)", 3: "input 3 (the 4th)", 9: "input 9 (the 10th)",
		21: "input 21 (the 22nd)", 111: "input 111 (the 112th)"} {
		if got := InputName(position); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
