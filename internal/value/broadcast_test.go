package value

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

func filled[T any](length int, last T) []T {
	list := make([]T, length)
	list[length-1] = last
	return list
}

// Several of these values have the same memory, or compare equal although their bits differ.
func TestShortcutsEqualTheCodec(t *testing.T) {
	type celsius float64
	values := []any{filled(256, 0.0), filled(256, math.Copysign(0, -1)), filled(256, math.NaN()), filled(257, 0.0), filled(512, 0.0)[:256],
		filled[float32](512, 0), filled[float32](512, 1), filled[byte](2048, 0), filled[byte](2048, 1), filled[complex64](256, 0), filled[complex64](256, 1i),
		filled[complex128](128, 0), filled[complex128](128, 1i), filled(256, 1), filled[celsius](256, 0), []float64{1}, []float64(nil), nil}
	for _, mode := range []gotypes.Mode{gotypes.Exact, gotypes.Argument} {
		encode := func(v any) []byte {
			encoded, err := mode.Encode(reflect.ValueOf(v))
			if err != nil {
				t.Fatal(err)
			}
			return encoded
		}
		for i, first := range values {
			for j, second := range values {
				e, want := NumbersEncodingOf(first, encode(first)), encode(second)
				if e.Is(second) != (bytes.Equal(e.Bytes, want) && NumbersMemory(second) != nil) {
					t.Errorf("values %d and %d: Is reports %v", i, j, e.Is(second))
				}
				if e.Overwrite(second) && !bytes.Equal(e.Bytes, want) {
					t.Errorf("values %d and %d: Overwrite gives another encoding", i, j)
				}
			}
			if NumbersMemory(first) == nil {
				continue
			}
			decoded := reflect.New(reflect.TypeOf(first)).Elem()
			err := mode.Decode(codec.Codec{}, encode(first), 0, codec.Root{Value: decoded})
			if err != nil || !bytes.Equal(NumbersMemory(decoded.Interface()), NumbersMemory(first)) {
				t.Errorf("value %d has changed: %v", i, err)
			}
		}
	}
}
