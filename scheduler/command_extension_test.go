package scheduler

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

func TestExtensionOfCommands(t *testing.T) {
	plain := (&record.Submit{ID: "a", Kind: record.Run}).AppendTo(nil)
	awaited := []byte{192, 1, 1, 0}
	as := []byte{record.CmdAs, 1, 't'}
	want := slices.Concat(as, awaited, plain)
	c, err := record.DecodeCommand(wire.NewReader(want))
	if err != nil || !c.(*record.As).Command.(*record.Submit).Awaited || !bytes.Equal(c.AppendTo(nil), want) {
		t.Fatalf("got %+v, %v", c, err)
	}
	for name, b := range map[string][]byte{
		"no field":            slices.Concat([]byte{192, 0}, plain),
		"a repeated tag":      slices.Concat([]byte{192, 2, 1, 0, 1, 0}, plain),
		"a long value":        slices.Concat([]byte{192, 1, 1, 1, 7}, plain),
		"two extensions":      slices.Concat(awaited, awaited, plain),
		"before a token":      slices.Concat(awaited, as, plain),
		"inside a prefix":     slices.Concat([]byte{record.CmdCounted, 1}, awaited, plain),
		"of another command":  slices.Concat(awaited, []byte{record.CmdTick}),
		"without its command": awaited,
	} {
		if _, err := record.DecodeCommand(wire.NewReader(b)); !errors.Is(err, wire.ErrCorrupt) {
			t.Errorf("%s: got %v, want ErrCorrupt", name, err)
		}
	}
	_, err = record.DecodeCommand(wire.NewReader(slices.Concat([]byte{192, 1, record.ExtNewest + 1, 0}, plain)))
	if _, ok := errors.AsType[*record.VersionError](err); !ok {
		t.Errorf("the field of a later release: got %v, want a VersionError", err)
	}
}
