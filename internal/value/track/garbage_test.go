package track_test

import (
	"bytes"
	"testing"

	"farm/internal/base/wire/changes"
	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/track"
)

// A client can send a unit that loads although no value uses one of its objects or types. The next
// store must drop that garbage, while a sound unit keeps its outline.
func TestDecodedGarbageIsDropped(t *testing.T) {
	setBlockBytes(t, 16)
	type state struct {
		Pointers [2]*[20]byte
		Held     [2]any
		Windows  [2][]byte // the only references to their array lead to parts of it
	}
	flat := make([]byte, 30)
	sound := state{[2]*[20]byte{{}, {}}, [2]any{int8(77), uint8(78)}, [2][]byte{flat[:20:20], flat[10:]}}
	unit := valuetest.MustEncode(t, valuetest.Root("v", &sound))[0].Data

	withoutObject := bytes.Clone(unit)
	body := bytes.LastIndex(unit, []byte{codec.TagWhole, 1, codec.TagWhole, 2})
	withoutObject[body+3] = 1 // both pointers lead to the first array
	withoutType := bytes.Clone(unit)
	withoutType[body+5] = unit[body+8] // both interfaces hold a uint8

	for name, c := range map[string]struct {
		data     []byte
		outlines int
	}{"sound": {unit, 1}, "unused object": {withoutObject, 0}, "unused type": {withoutType, 0}} {
		var tracker track.Tracker
		roots := []codec.Root{valuetest.Root("v", new(state))}
		if err := tracker.Decode(codec.Codec{}, c.data, roots); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := track.CountOutlines(&tracker); got != c.outlines {
			t.Errorf("%s: %d outlines, want %d", name, got, c.outlines)
		}
		var stored []byte
		err := tracker.Encode(codec.Codec{}, roots, func(u codec.Unit, patch changes.Patch) []byte {
			stored = patch.Apply(u.Data)
			return stored
		})
		if want := valuetest.MustEncode(t, roots...)[0].Data; err != nil || !bytes.Equal(stored, want) {
			t.Errorf("%s: stored %x, %v, want %x", name, stored, err, want)
		}
	}
}
