package records

import "strconv"

// rowLayout describes the columns that follow from the schema of a table's records. With the zero
// value, the records alone decide.
type rowLayout struct {
	fixed []SchemaField // the columns that exist whatever the records are
	rest  *Schema       // of the columns for the elements of a list or map
	whole bool          // a list or map is not spread over columns
}

// Spreading belongs to a column that holds whole lists or maps, as in Parquet. It has the names
// that their members get if a reader spreads them over columns, as a CSV file has them.
type Spreading struct {
	numbered string // begins the names for elements, as "column" does column1
	// Prefix comes before a name that another column has. It is empty if the table has no other
	// columns.
	Prefix string
}

// ElementColumn returns the name of the column for the element of a list at index i.
func (s Spreading) ElementColumn(i int) string { return s.numbered + strconv.Itoa(i+1) }

// layoutOf returns the columns for the records of a schema, which can be nil. nested means that a
// column can hold a list or map. single is the name of the column for a whole record, and numbered
// begins the names for elements.
func layoutOf(s *Schema, nested bool, single, numbered string) (l rowLayout) {
	switch {
	case s == nil, s.Kind == Any, s.Kind == Other, s.Elem != nil && s.Elem.Kind == Any:
		return rowLayout{} // the schema says nothing about the columns
	case s.Tuple:
		for i, f := range s.Fields {
			l.fixed = append(l.fixed, SchemaField{numbered + strconv.Itoa(i+1), f.Schema})
		}
	case s.Kind == Struct:
		l.fixed = s.Fields
	case s.Elem != nil && !nested: // a list or map gets a column for each member
		l.rest = s.Elem
	default:
		l.fixed = []SchemaField{{Name: single, Schema: s}}
		l.whole = s.Elem != nil
	}
	return l
}

// shape returns the way in which a valid JSON value is spread over columns.
func (l *rowLayout) shape(record []byte) Shape {
	if l.whole && !isNull(record) {
		return ValueShape
	}
	return shapeOf(record)
}

// schema returns the schema of a column, or nil if it is unknown.
func (l *rowLayout) schema(column string) *Schema {
	if i := fieldIndex(l.fixed, column); i >= 0 {
		return l.fixed[i].Schema
	}
	return l.rest
}
