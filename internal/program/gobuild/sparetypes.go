package gobuild

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"farm/internal/value/schema"
)

// farm links all types of the user's modules into a program, because stored interfaces may hold any
// of them. A type that the code never puts into an interface is spare, and a deployment may change
// it. The program cannot tell which types are spare. The linker can: it keeps each type that the
// code may put into an interface. So this file links the program once more, without the generated
// lists of types (linktypes.go), and looks which types remain.

// linkedTypes selects the types of the user's modules that an executable contains.
type linkedTypes int

const (
	allTypes  linkedTypes = iota
	usedTypes             // for that second executable, which never runs
)

// MarkSpareTypes sets schema.Type.Use for the types that the interfaces of a description can hold.
// It builds nothing if there are none.
func (p *Package) MarkSpareTypes(ctx context.Context, arch string, d *schema.Description) error {
	held := map[schema.Ref]bool{}
	for _, t := range d.Types {
		for _, ref := range t.Holds {
			held[d.Held(ref)] = true
		}
	}
	if len(held) == 0 {
		return nil
	}
	built, err := p.build(ctx, arch, usedTypes)
	if err != nil {
		return err
	}
	defer built.File.Close()
	executable, err := io.ReadAll(built.File)
	if err != nil {
		return err
	}
	if !containsType(executable, "errors.errorString") { // which every program uses
		return errors.New("this version of Go writes the names of types in an unknown form")
	}
	for ref := range held {
		t := &d.Types[ref]
		t.Use = schema.Spare
		if containsType(executable, t.Text) {
			t.Use = schema.Used
		}
	}
	return nil
}

// containsType reports whether an executable has a type for which reflect prints the given text.
// A named type shares its text with its pointer type, and a length precedes that text.
func containsType(executable []byte, text string) bool {
	text = "*" + text
	return bytes.Contains(executable, append(binary.AppendUvarint(nil, uint64(len(text))), text...))
}
