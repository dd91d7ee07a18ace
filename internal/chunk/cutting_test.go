package chunk

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestLongChunksHaveTheirSizes(t *testing.T) {
	random := make([]byte, 12<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // it never fails
	for name, item := range map[string][]byte{"random": random, "zeros": make([]byte, 5<<20)} {
		chunks := slices.Collect(Long.Cut(item))
		if !bytes.Equal(bytes.Join(chunks, nil), item) {
			t.Fatalf("%s: the chunks have other bytes", name)
		}
		for i, b := range chunks {
			least, most := 1<<20, 2<<20
			if i == 0 {
				least, most = 64<<10, 96<<10
			}
			if len(b) > most || (len(b) < least && i < len(chunks)-1) {
				t.Errorf("%s: chunk %d has %d bytes", name, i, len(b))
			}
		}
	}
	plain, moved := slices.Collect(Long.Cut(random)), slices.Collect(Long.Cut(append([]byte("head"), random...)))
	if !slices.EqualFunc(plain[1:], moved[1:], bytes.Equal) {
		t.Error("a head changes more than the first chunk")
	}
}
