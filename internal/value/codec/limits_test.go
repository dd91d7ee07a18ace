package codec_test

import (
	"testing"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/internal/valuetest"
)

// A client's only limit is the size of a value, so a codec with that limit must accept all its
// references.
func TestReferencesReachTheLimitOfBytesFirst(t *testing.T) {
	type optional struct{ Value *float32 }
	type row struct {
		Discount optional
		Tags     [1][]string
	}
	rows := make([]row, codec.DefaultMaxNodes/2+1)
	sent, err := gotypes.FromGo(rows)
	if err != nil {
		t.Fatal(err)
	}
	const types = 1 << 10 // the names of types can differ
	if _, err := codec.Encode([]codec.Root{valuetest.Root("rows", &rows)}, codec.Limits{MaxBytes: len(sent) + types}); err != nil {
		t.Errorf("a table of %d bytes: %v", len(sent), err)
	}
}
