package record

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"farm/internal/base/wire"
)

func TestExtensionOfCommands(t *testing.T) {
	plain := (&Submit{ID: "a", Kind: Run}).AppendTo(nil)
	awaited := []byte{192, 1, 1, 0}
	as := []byte{CmdAs, 1, 't'}
	want := slices.Concat(as, awaited, plain)
	c, err := DecodeCommand(wire.NewReader(want))
	if err != nil || !c.(*As).Command.(*Submit).Awaited || !bytes.Equal(c.AppendTo(nil), want) {
		t.Fatalf("got %+v, %v", c, err)
	}
	for name, b := range map[string][]byte{
		"no field":            slices.Concat([]byte{192, 0}, plain),
		"a repeated tag":      slices.Concat([]byte{192, 2, 1, 0, 1, 0}, plain),
		"a long value":        slices.Concat([]byte{192, 1, 1, 1, 7}, plain),
		"two extensions":      slices.Concat(awaited, awaited, plain),
		"before a token":      slices.Concat(awaited, as, plain),
		"inside a prefix":     slices.Concat([]byte{CmdCounted, 1}, awaited, plain),
		"of another command":  slices.Concat(awaited, []byte{cmdTick}),
		"without its command": awaited,
	} {
		if _, err := DecodeCommand(wire.NewReader(b)); !errors.Is(err, wire.ErrCorrupt) {
			t.Errorf("%s: got %v, want ErrCorrupt", name, err)
		}
	}
	_, err = DecodeCommand(wire.NewReader(slices.Concat([]byte{192, 1, extNewest + 1, 0}, plain)))
	if _, ok := errors.AsType[*VersionError](err); !ok {
		t.Errorf("the field of a later release: got %v, want a VersionError", err)
	}
}
