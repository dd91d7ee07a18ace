package chunk

import (
	"bytes"
	"slices"
	"testing"
)

func TestSaltedChunksJoinAndAreNotShared(t *testing.T) {
	const full = saltedBytes - len(Salt{})
	for _, size := range []int{1, full - 1, full, full + 1, 3 * full} {
		value := bytes.Repeat([]byte("receipts"), size)[:size]
		m, chunks := Salt{1}.Split(value)
		other, _ := Salt{2}.Split(value)
		var joined []byte
		for _, c := range chunks {
			joined = append(joined, c.Bytes...)
			if len(c.Bytes) >= MinBytes || slices.Contains(other.Chunks, c.Hash) {
				t.Errorf("%d bytes: a chunk is too long for the log, or another salt gives it too", size)
			}
		}
		if m.Size != uint64(len(joined)) || !bytes.Equal(Unsalt(joined), value) {
			t.Errorf("%d bytes do not return from their chunks", size)
		}
	}
}
