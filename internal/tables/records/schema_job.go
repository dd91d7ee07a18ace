package records

import (
	"encoding/json"
	"errors"
	"go/types"
	"slices"
)

// Schemas has the schemas from which the table of a job takes its columns. The job keeps them, so
// each reader of its results writes the same table. A schema is nil if it is not known.
type Schemas struct {
	Inputs  *Schema `json:"inputs,omitempty"`
	Results *Schema `json:"results,omitempty"`

	Parameters []string `json:"parameters,omitempty"` // their names, if the function has several
}

// SchemasOf returns the columns for a function. sig can be nil.
func SchemasOf(sig *types.Signature) Schemas {
	if sig == nil {
		return Schemas{}
	}
	c := Schemas{Inputs: InputSchema(sig), Results: ResultSchema(sig)}
	if sig.Params().Len() > 1 {
		c.Parameters = Parameters(sig).Names()
	}
	return c
}

// Encode returns the form in which a job keeps the columns.
func (c Schemas) Encode() []byte {
	b, _ := json.Marshal(c) // a tree of plain values always has JSON
	return b
}

// DecodeSchemas reads a result of Schemas.Encode.
func DecodeSchemas(data []byte) (c Schemas, err error) {
	if err := json.Unmarshal(data, &c); err != nil {
		return Schemas{}, err
	}
	isInvalid := func(s *Schema) bool { return s != nil && !s.isValid() }
	if isInvalid(c.Inputs) || isInvalid(c.Results) {
		return Schemas{}, errors.New("the description of the columns is not valid")
	}
	return c, nil
}

// isValid reports whether a decoded schema has all the parts that the writers of tables rely on.
func (s *Schema) isValid() bool {
	switch {
	case s == nil, s.Kind < Any, s.Kind > Other:
		return false
	case s.Kind == List:
		return s.Elem.isValid()
	case s.Kind == Map:
		return s.Key.isValid() && s.Elem.isValid()
	}
	isOutside := func(position int) bool { return position < 0 || position >= len(s.Fields) }
	return !slices.ContainsFunc(s.Fields, func(f SchemaField) bool {
		if !f.Schema.isValid() {
			return true
		}
		return f.Schema.Omission != nil && slices.ContainsFunc(f.Schema.Omission.Witnesses, isOutside)
	})
}
