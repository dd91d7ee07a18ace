// Package grid builds the inputs of a sweep: all combinations of the values of some names. It
// holds one input at a time, and never connects to a farm.
package grid

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"farm/internal/tables/records"
)

// MaxInputs is the largest number of inputs of a grid.
const MaxInputs = 10_000_000

// Options say how values become the inputs of a function.
type Options struct {
	// Type is the type of an input. If it is nil or takes any value, an input is an object. The
	// values of an axis are then numbers or bools if each of them is a JSON number or bool, and
	// otherwise texts.
	Type    *records.Type
	AsText  bool     // without a Type, all values stay texts
	Missing []string // values that mean "no value"
	// DurationUnit is the unit of a plain number that becomes a time.Duration. With 0, such a
	// number is an error.
	DurationUnit time.Duration
}

// Grid is the product of axes.
type Grid struct {
	Columns *records.Columns // one for each axis

	axes   []*Axis
	asText bool
	total  int64
}

// New returns the product of axes, none of which is empty. It checks that the values fit the type.
func New(axes []*Axis, o Options) (*Grid, error) {
	g := &Grid{axes: axes, asText: o.AsText, total: 1}
	var names []string
	for _, a := range axes {
		if slices.Contains(names, a.Name) {
			return nil, fmt.Errorf("the name %s appears twice; separate its values by commas", a.Name)
		}
		names = append(names, a.Name)
		g.total *= a.Len()
		if g.total > MaxInputs {
			return nil, fmt.Errorf("%w: the grid has more than %d inputs; divide it into several jobs, or send the inputs through a pipe", records.ErrLimit, MaxInputs)
		}
	}
	var err error
	if g.Columns, err = records.NewColumns(names, o.Type, o.Missing); err != nil {
		return nil, err
	}
	g.Columns.SetDurationUnit(o.DurationUnit)
	for i, a := range axes {
		// A few values of each axis are enough to show whether all fit.
		for position := range a.samples {
			if _, err := g.value(i, position); err != nil {
				return nil, err
			}
		}
	}
	return g, nil
}

// Len returns the number of inputs.
func (g *Grid) Len() int64 { return g.total }

// value returns the JSON of a value of axis i.
func (g *Grid) value(i int, position int64) (json.RawMessage, error) {
	axis := g.axes[i]
	cell := records.Cell{Text: axis.Value(position)}
	if !g.asText && g.Columns.Type(i).Kind == records.Any {
		cell.Kind = axis.kind
	}
	encoded, err := g.Columns.Convert(i, cell)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", axis.Name, err)
	}
	return encoded, nil
}

// Inputs yields the inputs in the order of nested loops: the values of the last axis change
// fastest.
func (g *Grid) Inputs(yield func(json.RawMessage, error) bool) {
	positions := make([]int64, len(g.axes))
	values := make([]json.RawMessage, len(g.axes))
	// positions counts like an odometer. changed is the first axis that has a new value.
	for changed := 0; changed >= 0; {
		for i := changed; i < len(values); i++ {
			var err error
			if values[i], err = g.value(i, positions[i]); err != nil {
				yield(nil, err)
				return
			}
		}
		if !yield(g.Columns.Join(values), nil) {
			return
		}
		// Advance the last axis, and carry to the left. A carry out of the first one ends the grid.
		for changed = len(positions) - 1; changed >= 0; changed-- {
			positions[changed]++
			if positions[changed] < g.axes[changed].Len() {
				break
			}
			positions[changed] = 0
		}
	}
}
