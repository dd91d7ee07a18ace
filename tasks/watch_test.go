package tasks

import (
	"strings"
	"testing"
)

// TestWatchOutputWithoutGaps sends pieces of output that repeat, overlap or are missing. The
// yielded output must be the beginning of the whole output.
func TestWatchOutputWithoutGaps(t *testing.T) {
	type piece struct {
		at   uint64 // position; the first byte is 1
		data string
	}
	far := uint64(MaxOutput) + 100
	for name, x := range map[string]struct {
		next   uint64
		pieces []piece
		want   string
	}{
		"in order":         {0, []piece{{1, "ab"}, {3, "c"}}, "abc"},
		"repeated":         {0, []piece{{1, "ab"}, {1, "ab"}, {3, "c"}}, "abc"},
		"overlapping":      {0, []piece{{1, "ab"}, {2, "bcd"}}, "abcd"},
		"lost":             {0, []piece{{1, "ab"}, {4, "d\ne\n"}, {8, "f"}}, "ab"},
		"filled later":     {0, []piece{{1, "ab"}, {4, "d"}, {3, "cd"}}, "abcd"},
		"lost, far behind": {far, []piece{{far, "a\n"}, {far + 10, "b\nc\n"}}, "a\nc\n"},
	} {
		w := watch{nextPosition: map[outputKey]uint64{{}: x.next}}
		var got strings.Builder
		for _, p := range x.pieces {
			got.Write(w.outputAfter(outputKey{}, p.at, []byte(p.data)))
		}
		if got.String() != x.want {
			t.Errorf("%s: %q, want %q", name, got.String(), x.want)
		}
	}
}
