package taskopts

import (
	"testing"
)

func TestParseLossLimit(t *testing.T) {
	for text, want := range map[string]int{"1": 1, "20": 20, "never": NeverFail, "0": 0, "-1": 0, "many": 0} {
		if got, err := ParseLossLimit(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
}
