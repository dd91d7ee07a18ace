package transfer

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"farm/internal/chunk"
)

func TestKnownChunksGiveTheSameManifest(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	uploaded := make([]byte, 3*chunk.MaxBytes)
	source.Read(uploaded)
	_, parts := chunk.Split(uploaded)
	known := Known{}
	for _, c := range parts {
		known.Add(c)
	}
	same := func(a, b chunk.Chunk) bool { return a.Hash == b.Hash && slices.Equal(a.Bytes, b.Bytes) }
	for i := range 5 {
		value := slices.Concat(make([]byte, random.IntN(100)), uploaded)
		value[random.IntN(len(value))]++
		want, wantParts := chunk.Split(value)
		got, gotParts := known.Split(value)
		if !reflect.DeepEqual(got, want) || !slices.EqualFunc(gotParts, wantParts, same) {
			t.Errorf("value %d has other chunks than with chunk.Split", i)
		}
	}
	marked := chunk.Chunk{Hash: chunk.Hash{1}, Bytes: parts[1].Bytes}
	known.Add(marked)
	if m, _ := known.Split(uploaded); m.Chunks[1] != marked.Hash {
		t.Error("a known chunk was hashed again")
	}
}
