package records

// A workbook or Parquet file that farm wrote also stores the original JSON record of each row,
// which arrives in row.exact. Unlike the cells, it tells whether the record was null, a list or an
// object, and which keys it had. Its values are converted like those of other files.

// spreadObject sets r.values: for each column, the value of its key in the original record.
func (b *tableReader) spreadObject(r *row) {
	if b.positions == nil {
		b.positions = map[string]int{}
		for i, col := range b.columns {
			b.positions[col.stored] = i
		}
	}
	r.values = make([][]byte, len(b.columns))
	for key, value := range members(r.exact) {
		if i, ok := b.positions[keyText(key)]; ok {
			r.values[i] = value
		}
	}
}

// takesWhole reports whether the function takes a record that farm wrote as one value, and not
// column by column.
func (b *tableReader) takesWhole(record []byte) bool {
	switch k := b.typ.Kind; {
	case isNull(record):
		return false
	case record[0] == '{': // a command needs an argument for each column
		return (k == Any || k == Map || b.typ.takesJSON()) && b.command == nil
	case record[0] == '[':
		return k == Any || k == List || b.typ.takesJSON()
	default:
		return k == Any || k.scalar()
	}
}

// isVoid reports whether a row has no values: its cells are empty, and its original record, if it
// has one, is null or an object with only nulls.
func (r *row) isVoid() bool {
	if r.exact == nil {
		return r.empty()
	}
	for _, value := range members(r.exact) {
		if !isNull(value) {
			return false
		}
	}
	return r.empty() && (isNull(r.exact) || r.exact[0] == '{')
}
