package frame

import (
	"bytes"
	"testing"
)

func TestGatherEqualsCopying(t *testing.T) {
	large := bytes.Repeat([]byte("abc"), gatheredBytes)
	var g Gather
	for _, list := range [][][]byte{{large, nil, {1}, large[1:]}, nil, {{1}}, {large}} {
		want, _ := End(AppendBlobs(Start(nil, 7), list))
		const earlier = "a frame that waits"
		b := g.AppendBlobs(Start([]byte(earlier), 7), list)
		parts, err := g.End(b, len(earlier))
		if got := bytes.Join(parts, nil); err != nil || string(got) != earlier+string(want) || len(b) > 100 {
			t.Errorf("%d slices: %d bytes from a buffer of %d, want %d; %v", len(list), len(got), len(b), len(want), err)
		}
		g.Reset()
	}
}
