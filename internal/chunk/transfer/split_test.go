package transfer

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"farm/internal/chunk"
)

func TestSplitOnAllProcessors(t *testing.T) {
	value := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value[:3<<20])
	for _, size := range []int{1, chunk.MinBytes, chunk.MinBytes + 1, len(value)} {
		wantManifest, want := chunk.Split(value[:size])
		if m, got := Split(value[:size]); !reflect.DeepEqual(m, wantManifest) || !reflect.DeepEqual(got, want) {
			t.Errorf("%d bytes: %d chunks differ from the %d of chunk.Split", size, len(got), len(want))
		}
	}
}
