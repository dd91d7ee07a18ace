package fsm

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"farm/internal/chunk"
	"farm/scheduler/record"
)

// Releases hash whole entries, so a node must do the same until the level excludes them.
func TestChainLeavesOutChunksFromItsLevel(t *testing.T) {
	one, two := bytes.Repeat([]byte("one"), 500), bytes.Repeat([]byte("two"), 500)
	entry := EncodeEntry(2, []record.Command{&record.Upload{Hash: chunk.HashOf(one), Bytes: one}, &record.Tick{},
		&record.Upload{}, &record.Upload{Owner: "w", Hash: chunk.HashOf(two), Bytes: two}})
	short := bytes.Replace(bytes.Replace(entry, one, nil, 1), two, nil, 1)
	for level, hashed := range map[uint64][]byte{shortChainLevel - 1: entry, shortChainLevel: short} {
		m := mustOpen(t, MachineOptions{Dir: t.TempDir()})
		m.Apply(&raft.Log{Index: 1, Term: 1, Data: EncodeEntry(1, []record.Command{&record.RaiseLevel{Level: level}})})
		_, before := m.Chain()
		m.Apply(&raft.Log{Index: 2, Term: 1, Data: entry})
		if _, got := m.Chain(); got != sha256.Sum256(slices.Concat(before[:], []byte{2}, hashed)) {
			t.Errorf("level %d: the hash of the log does not cover the expected %d bytes", level, len(hashed))
		}
		mustClose(t, m)
	}
}

func TestSumOfALargeRecord(t *testing.T) {
	for _, size := range []int{0, 100, sumBuffer - 5, sumBuffer, 100_000} {
		value := bytes.Repeat([]byte{7}, size)
		want := sha256.Sum256(slices.Concat([]byte("\x03key"), value))
		got := recordSum("key", value).bytes()
		for word := range slices.Chunk(got, 8) {
			slices.Reverse(word)
		}
		if !bytes.Equal(got, want[:]) {
			t.Errorf("%d bytes: %x, want %x", size, got, want)
		}
	}
}
