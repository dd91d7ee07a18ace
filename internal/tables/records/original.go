package records

// A workbook or Parquet file that farm wrote also stores the original JSON record of each row,
// which arrives in row.original. Unlike the cells, it tells whether the record was null, a list or
// an object, and which keys it had. Its values are converted like those of other files.

// spreadObject sets r.values: for each column, the value of its key in the original record.
func (tr *tableReader) spreadObject(r *row) {
	if tr.positions == nil {
		tr.positions = map[string]int{}
		for i, col := range tr.columns {
			tr.positions[col.stored] = i
		}
	}
	r.values = make([][]byte, len(tr.columns))
	for key, value := range members(r.original) {
		if i, ok := tr.positions[unquote(key)]; ok {
			r.values[i] = value
		}
	}
}

// takesWhole reports whether the function takes a record that farm wrote as one value, and not
// column by column.
func (tr *tableReader) takesWhole(record []byte) bool {
	switch k := tr.typ.Kind; {
	case isNull(record):
		return false
	case record[0] == '{': // a command needs an argument for each column
		return (k == Any || k == Map || tr.typ.readsOwnJSON()) && tr.command == nil
	case record[0] == '[':
		return k == Any || k == List || tr.typ.readsOwnJSON()
	default:
		return k == Any || k.isScalar()
	}
}

// isVoid reports whether a row has no values: its cells are empty, and its original record, if it
// has one, is null or an object with only nulls.
func (r *row) isVoid() bool {
	if r.original == nil {
		return r.isEmpty()
	}
	for _, value := range members(r.original) {
		if !isNull(value) {
			return false
		}
	}
	return r.isEmpty() && (isNull(r.original) || r.original[0] == '{')
}
