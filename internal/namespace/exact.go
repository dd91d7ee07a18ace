package namespace

import (
	"bytes"
	"fmt"

	"farm/internal/base/memory/headroom"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// A client can set a variable with a value in its stored form: a unit that already has the
// variable's type, and so needs no conversion. It sends that unit in place of JSON, without
// Given.Unit.

// storedFormPrefix begins each unit of one variable: the version of the format, and the number of
// roots. No JSON begins with these bytes, so a node that is too old to know the stored form refuses
// it. With Given.Unit, the same node would convert the value through JSON, which can lose data.
const storedFormPrefix = "\x01\x01"

// isStoredForm reports whether the value is the stored form of a variable.
func (g Given) isStoredForm() bool {
	return !g.Unit && bytes.HasPrefix(g.Value, []byte(storedFormPrefix))
}

// checkStoredForm returns an error unless the sent unit is well-formed, and has the same type as
// the variable's stored unit.
func checkStoredForm(stored, unit []byte) error {
	want, err := codec.TypeString(stored, 0)
	if err != nil {
		return err
	}
	got, err := codec.TypeString(unit, 0)
	if err == nil { // View serves only to find damage in the unit
		_, err = valuejson.View(unit, 0, valuejson.ViewLimits{MaxDepth: 1})
	}
	switch {
	case headroom.IsRefusal(err): // the process lacks memory
		return err
	case err != nil: // not wrapped, because callers take a *codec.CorruptError for a damaged namespace
		return fmt.Errorf("it is neither JSON nor an encoded value: %s", err.Error())
	case got != want:
		return fmt.Errorf("the encoded value has the type %s, but the variable has the type %s", got, want)
	}
	return nil
}
