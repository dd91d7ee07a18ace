package namespace

import (
	"bytes"
	"fmt"

	"farm/internal/base/memory/headroom"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// exactPrefix begins each unit of one variable: the version of the format, and the number of roots.
// No JSON begins with these bytes. So a client can send the stored form of a variable in place of
// JSON, and a node that is too old to know that form refuses it. The same node would convert a
// Given.Unit through JSON, which can lose data.
const exactPrefix = "\x01\x01"

// isExact reports whether the value is the stored form of a variable.
func (x Given) isExact() bool { return !x.Unit && bytes.HasPrefix(x.Value, []byte(exactPrefix)) }

// checkExact returns an error unless the sent unit is well-formed, and has the same type as the
// variable's stored unit.
func checkExact(stored, unit []byte) error {
	want, err := codec.TypeString(stored, 0)
	if err != nil {
		return err
	}
	got, err := codec.TypeString(unit, 0)
	if err == nil {
		_, err = valuejson.View(unit, 0, valuejson.ViewLimits{MaxDepth: 1})
	}
	switch {
	case headroom.IsRefusal(err):
		return err
	case err != nil: // a *codec.CorruptError would stand for a damaged namespace
		return fmt.Errorf("it is neither JSON nor an encoded value: %s", err.Error())
	case got != want:
		return fmt.Errorf("the encoded value has the type %s, but the variable has the type %s", got, want)
	}
	return nil
}
