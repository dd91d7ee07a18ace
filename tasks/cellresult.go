package tasks

import (
	"fmt"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
	"farm/internal/work/kinds"
)

// The result of a cell arrives as JSON. If the JSON lacks something, such as unexported fields, the
// farm also sends the exact value as a unit, which is farm's own binary encoding.

// takeExact keeps unit, the value of a cell in farm's own encoding, from which Decode can restore
// all of it. It also adds the unexported fields to the JSON in Value.
func (i *Info) takeExact(unit []byte) {
	i.exact = unit
	i.Value = gotypes.CompleteJSON(unit, i.Value, valuejson.MarshalOptions{Result: true})
	if i.Shown == string(i.Value) { // Shown is set only if it differs from Value
		i.Shown = ""
	}
}

// decodeValue is Decode for a task that has called no method. It reads the exact value of a cell if
// there is one, and otherwise the JSON.
func (i *Info) decodeValue(v any) error {
	if i.exact == nil { // an exact value would be complete, even if the JSON is missing
		switch {
		case i.Missing != "":
			return fmt.Errorf("%w: the result of task %s is missing: %s", ErrLimit, i.ID, i.Missing)
		case i.Value == nil:
			return fmt.Errorf("%w: task %s has no result", ErrNotFound, i.ID)
		case i.Kind != string(kinds.Cell):
			return plainjson.Unmarshal(i.Value, v)
		}
	}
	return decodeCellResult(i.ID, gotypes.CellResult{JSON: i.Value, Unit: i.exact, Shown: []byte(i.Shown)}, v)
}

// Decode stores the result of the input in v, as [Info.Decode] does. So the result of a cell's
// function arrives with the unexported fields that Value lacks. For an input without a result,
// Decode returns the error of Err.
func (r InputResult) Decode(v any) error {
	if err := r.Err(); err != nil && r.exact == nil {
		return err
	}
	return decodeCellResult(r.Task, gotypes.CellResult{JSON: r.Value, Unit: r.exact}, v)
}

func decodeCellResult(task string, r gotypes.CellResult, v any) error {
	if err := r.Decode(v); err != nil {
		return fmt.Errorf("the result of task %s: %w", task, valueError(err))
	}
	return nil
}
