package records

import (
	"cmp"
	"fmt"
	"slices"
)

// This file converts JSON that lies inside a table: a list or object in a cell, or the original
// record of a row. The records of a JSON file go through a fitter instead.

// appendJSON adds a valid JSON value to b, converted for a type. The value is a list or object in a
// cell, a part of one, or a value that farm wrote. Each of its texts and numbers follows the rules
// that appendCell has for a cell in quotation marks.
func (c *converter) appendJSON(b, value []byte, t *Type) ([]byte, error) {
	t = t.complete()
	first := value[0]
	switch {
	case t.Kind == Other, t.Kind == Any && !c.anyGetsFloats && len(c.missing) == 0: // nothing can change
		return append(b, value...), nil
	case first == '{' && t.Kind == Struct:
		return c.appendStruct(b, value, t)
	case first == '{' && t.Kind == Map, first == '[' && (t.Kind == List || t.Kind == Bytes):
		if t.isArray {
			if err := t.checkLength(len(elementsOf([][]byte{value}))); err != nil {
				return nil, err
			}
		}
		return c.appendMembers(b, value, t.Elem)
	case isNested(value) && t.Kind == Any:
		return c.appendMembers(b, value, t)
	case isNested(value) && t.readsOwnJSON():
		return append(b, value...), nil
	case isNested(value) && !t.Kind.isScalar():
		// Only two values can still fit, and both stay as they are: a list of pairs for a map, and a
		// list for a tuple without fields. Only a tuple needs a count, so the members are not counted.
		const tupleFields = 0
		if !t.takesMembers(first == '{', tupleFields) {
			return nil, fmt.Errorf("%s does not fit %s", quote(value), t.Name)
		}
		return append(b, value...), nil
	}
	return c.appendJSONCell(b, value, t)
}

// appendJSONCell adds a JSON value that the type takes as one cell.
func (c *converter) appendJSONCell(b, value []byte, t *Type) ([]byte, error) {
	cell := CellOf(value)
	cell.Nanoseconds = true // as encoding/json writes durations
	isMissing := c.isMissingCell(cell, t)
	switch {
	case cell.Kind == NullCell && (t.mayBeNull() || t.readsOwnJSON()):
		return append(b, "null"...), nil
	case cell.Kind == NullCell && t.Kind != String:
		return nil, &noValueError{"the value is null", t}
	case isMissing && cell.Text != "": // --missing names the value, so it counts as an empty cell
		return c.appendCell(b, cell, t)
	case t.readsOwnJSON(),
		cell.Kind == TextCell && t.Kind == Bytes, // it is base64 already
		cell.Kind == TextCell && t.Kind == String && !t.Quoted:
		return append(b, value...), nil
	case cell.Kind == TextCell && t.Quoted && t.isNumber():
		// The tag option "string" puts a JSON number into quotation marks. Read it as a number, so
		// that the decimal sign of the column, which can be a comma, does not apply to it.
		cell.Kind = NumberCell
	}
	return c.appendCell(b, cell, t)
}

// appendMembers adds a list or an object whose members have the type elem.
func (c *converter) appendMembers(b, value []byte, elem *Type) (_ []byte, err error) {
	b = append(b, value[0])
	start, n := len(b), 0
	for key, member := range members(value) {
		n++
		if key != nil && elem.isOmittedFromMaps() && !isNested(member) && c.isMissingCell(CellOf(member), elem) {
			continue
		}
		if len(b) > start {
			b = append(b, ',')
		}
		if key != nil {
			b = append(append(b, key...), ':')
		}
		b, err = c.appendJSON(b, member, elem)
		if err != nil && key != nil {
			return nil, fmt.Errorf("key %s: %w", quote(unquote(key)), err)
		}
		if err != nil {
			return nil, fmt.Errorf("element %d: %w", n, err)
		}
	}
	return append(b, value[len(value)-1]), nil
}

// appendStruct adds an object for a struct. Its keys belong to the fields as the columns of a table
// do.
func (c *converter) appendStruct(b, object []byte, t *Type) (_ []byte, err error) {
	var names []string
	var values [][]byte
	for key, value := range members(object) {
		names = append(names, unquote(key))
		values = append(values, value)
	}
	fields := t.assignFields(names)
	for i := range t.Fields {
		if f := &t.Fields[i]; f.needsKey() && !slices.Contains(fields, f) {
			return nil, fmt.Errorf("%s; %s", t.describeMissing("key", []string{cmp.Or(f.Tag, f.Name)}, names), zeroAdvice(f.Name))
		}
	}
	b = append(b, '{')
	start := len(b)
	for i, f := range fields {
		if f == nil && t.field(names[i]) != nil { // it would replace the value of that field
			continue
		}
		if len(b) > start {
			b = append(b, ',')
		}
		if f == nil { // the function ignores it, or refuses it with --strict
			b = append(append(appendText(b, names[i]), ':'), values[i]...)
			continue
		}
		b = append(appendText(b, f.Name), ':')
		if b, err = c.appendJSON(b, values[i], f.Type); err != nil {
			return nil, fmt.Errorf("key %s: %w", quote(names[i]), err)
		}
	}
	return append(b, '}'), nil
}
