package records

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Columns turns named values that are not in a file, such as those of --grid, into the input of a
// function. It converts them like the cells of a table. A file can have unused columns, but here a
// name that fits no field or parameter is an error.
type Columns struct {
	typ   *Type
	conv  converter
	types []*Type  // for each name
	keys  [][]byte // for each name: its key in an object, and a colon; nil in other records
	order []int    // positions of the names, in the order of the record
}

// NewColumns matches names with the fields or parameters of a type. A nil type takes any value.
// missing are the texts that mean "no value".
func NewColumns(names []string, t *Type, missing []string) (*Columns, error) {
	if t == nil || (t.readsOwnJSON() && len(names) > 1) {
		t = &Type{Kind: Any}
	}
	c := &Columns{typ: t, conv: converter{numbers: decimalTracker{decimal: '.'}, missing: missing}}
	if t.Kind == Struct {
		return c, c.matchFields(names)
	}
	if t.Kind == Other || (t.Kind.isScalar() && len(names) > 1) {
		return nil, fmt.Errorf("the function takes %s, which cannot hold %s: give it a parameter for each name, or a struct", t.Name, strings.Join(names, ", "))
	}
	// Each name gives an element of a list or map, or else the whole value.
	valueType := cmp.Or(t.Elem, t)
	if t.Kind == Bytes {
		valueType = t
	}
	for i, name := range names {
		c.types = append(c.types, valueType)
		c.order = append(c.order, i)
		if t.Kind == Any || t.Kind == Map {
			c.keys = append(c.keys, keyWithColon(name))
		}
	}
	return c, nil
}

// matchFields assigns each name to a field of a struct, or to a parameter.
func (c *Columns) matchFields(names []string) error {
	t, noun := c.typ, "field"
	if t.Tuple {
		noun = "parameter"
	}
	var fields []*Field
	for _, name := range names {
		f := t.field(name)
		if why := t.whyUnsettable(name); why != "" {
			return fmt.Errorf("the name is %s, but %s", quote(name), why)
		}
		if f == nil {
			return fmt.Errorf("the function has no %s %s; its %ss are %s", noun, quote(name), noun, quote(strings.Join(t.Names(), ", ")))
		}
		if i := slices.Index(fields, f); i >= 0 {
			return fmt.Errorf("%s and %s both mean the %s %s", quote(names[i]), quote(name), noun, f.Name)
		}
		fields = append(fields, f)
		c.types = append(c.types, f.Type)
		if !t.Tuple {
			c.keys = append(c.keys, keyWithColon(f.Name))
			c.order = append(c.order, len(c.order))
		}
	}
	if !t.Tuple {
		return nil
	}
	// Arguments have no keys, so they must come in the order of the parameters.
	for j := range t.Fields {
		i := slices.Index(fields, &t.Fields[j])
		if i < 0 {
			return fmt.Errorf("the parameter %s has no value: add %[1]s=VALUE", t.Fields[j].Name)
		}
		c.order = append(c.order, i)
	}
	return nil
}

// SetDurationUnit sets the unit of a plain number that becomes a time.Duration.
func (c *Columns) SetDurationUnit(unit time.Duration) { c.conv.unit = unit }

// Type returns the type of the values of the name at position i.
func (c *Columns) Type(i int) *Type { return c.types[i] }

// Convert returns the JSON of a value of the name at position i.
func (c *Columns) Convert(i int, value Cell) (json.RawMessage, error) {
	c.conv.setStyle(style{decimal: '.'}) // forget the order of dates that earlier values have shown
	return c.conv.appendCell(nil, value, c.types[i])
}

// Join returns the record that has one converted value for each name.
func (c *Columns) Join(values []json.RawMessage) json.RawMessage {
	if c.typ.Kind.isScalar() {
		return slices.Clone(values[0])
	}
	out, end := []byte{'['}, byte(']')
	if c.keys != nil {
		out[0], end = '{', '}'
	}
	for n, i := range c.order {
		if n > 0 {
			out = append(out, ',')
		}
		if c.keys != nil {
			out = append(out, c.keys[i]...)
		}
		out = append(out, values[i]...)
	}
	return append(out, end)
}

// Value returns the value of the name at position i in a record of Join.
func (c *Columns) Value(record json.RawMessage, i int) json.RawMessage {
	n := 0
	for _, value := range members(record) {
		if c.order[n] == i {
			return value
		}
		n++
	}
	return record // a scalar has no members
}

// Names returns the names of the fields of a struct, or of the parameters.
func (t *Type) Names() []string {
	names := make([]string, len(t.Fields))
	for i, f := range t.Fields {
		names[i] = cmp.Or(f.Tag, f.Name)
	}
	return names
}

// Unfilled returns the fields or parameters to which none of the names belongs.
func (t *Type) Unfilled(names []string) (fields []Field) {
	for i := range t.Fields {
		if !slices.ContainsFunc(names, func(name string) bool { return t.field(name) == &t.Fields[i] }) {
			fields = append(fields, t.Fields[i])
		}
	}
	return fields
}

// RequireValues returns an error if a required field of the type, which can be nil, is not among
// the names. zero lists the fields that may stay zero, like ReaderOptions.Zero.
func (t *Type) RequireValues(names, zero []string) error {
	if t == nil {
		return nil
	}
	t = t.withZeros(zero)
	lacking := t.missingFields(t.assignFields(names))
	if len(lacking) == 0 {
		return nil
	}
	return fmt.Errorf("nothing gives a value to %s: add --grid %s=VALUE, or %s", strings.Join(lacking, ", "), lacking[0], zeroAdvice(lacking...))
}
