package records

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
)

// The parts of a row of a ResultTable. Until ResultTable.Table chooses the final names, a column of
// the input or the result has the name of its part as a prefix, as in input_x.
const (
	inputPart  = "input"
	resultPart = "result"
	errorPart  = "error"
)

// ResultTable collects inputs with their results and errors as the rows of one table.
//
// The columns of the inputs come first, then those of the results, and then "error". An object has
// its keys as columns. Another value is in "input" or "result", and a list in "result1", "result2"
// and so on. Declare can keep a list or map in one column. If a name is taken, in upper or lower
// case, the later column gets "input_" or "result_" before it. The name "error" is always taken.
type ResultTable struct {
	rows *Table // the name of each column is its part, "_" and its own name

	input, result rowLayout
	nested        bool // the file has a schema, and its columns can hold lists and maps

	// Renamed has the columns of results to which Table has given another name.
	Renamed []Renaming
}

// Renaming is the old and the new name of a column.
type Renaming struct{ From, To string }

// NewResultTable returns an empty table. The caller must close it.
func NewResultTable() (*ResultTable, error) {
	rows, err := NewTable()
	if err != nil {
		return nil, err
	}
	return &ResultTable{rows: rows}, nil
}

// Close releases the rows.
func (b *ResultTable) Close() error { return b.rows.Close() }

// Declare sets the schemas of the inputs and results, which can be nil, for a file of a format.
// Call it before any Add.
func (b *ResultTable) Declare(input, result *Schema, f Format) error {
	b.nested = f == Parquet
	// An input that is a map comes from a row of a file, so its keys stay columns in any format.
	isRow := input.is(Map)
	b.input = layoutOf(input, b.nested && !isRow, inputPart, inputPart)
	b.result = layoutOf(result, b.nested, resultPart, resultPart)
	for _, c := range b.result.fixed {
		if err := b.rows.addColumn(resultPart+"_"+c.Name, nil); err != nil {
			return err
		}
	}
	return nil
}

// Add adds one row. input and result are JSON values or nil, and failure is "" for a success.
func (b *ResultTable) Add(input, result json.RawMessage, failure string) error {
	row := appendPart([]byte{'{'}, inputPart, &b.input, input)
	row = appendPart(row, resultPart, &b.result, result)
	row = append(row, `"`+errorPart+`":`...)
	if failure == "" {
		row = append(row, "null"...)
	} else {
		row = appendText(row, failure)
	}
	_, err := b.rows.Write(append(row, '}'))
	return err
}

// appendPart appends the columns of a value as members of an object, each followed by a comma.
func appendPart(row []byte, part string, layout *rowLayout, value []byte) []byte {
	add := func(name string, value []byte) {
		row = append(appendText(row, part+"_"+name), ':')
		row = append(append(row, value...), ',')
	}
	value = compactLines(trimBlank(value))
	switch layout.shape(value) {
	case NullShape: // a missing value has no columns
	case ValueShape:
		add(part, value)
	default:
		n := 0
		for key, member := range members(value) {
			n++
			if key == nil {
				add(part+strconv.Itoa(n), member)
			} else {
				add(unquote(key), member)
			}
		}
	}
	return row
}

// Table returns the rows with the final names of their columns. The caller must close the table,
// and no Add may follow.
func (b *ResultTable) Table() (*Table, error) {
	out, err := NewTable()
	if err != nil || (b.rows.IsBlank() && len(b.input.fixed) == 0) {
		return out, err
	}
	if err := b.fill(out); err != nil {
		return nil, errors.Join(err, out.Close())
	}
	return out, nil
}

// fill gives an empty table its columns and rows.
func (b *ResultTable) fill(out *Table) error {
	sources := map[string]string{errorPart: errorPart} // for each column of out, its name in b.rows
	taken := map[string]bool{errorPart: true}
	// addPart adds the columns of the inputs or of the results, and renames those that clash.
	addPart := func(part string, layout *rowLayout, original []string) (renamed []Renaming, err error) {
		names := slices.Clone(original)
		renamed = RenameTaken(names, part+"_", taken)
		for i, name := range names {
			sources[name] = part + "_" + original[i]
			err = cmp.Or(err, out.addColumn(name, layout.schema(original[i])))
			// The column holds whole lists or maps. Record how a reader would name their elements.
			if layout.whole && original[i] == part {
				out.spreads[out.index[name]] = Spreading{numbered: part, Prefix: part + "_"}
			}
		}
		return renamed, err
	}
	_, err := addPart(inputPart, &b.input, b.inputColumns())
	if err == nil {
		b.Renamed, err = addPart(resultPart, &b.result, b.columnsOf(resultPart))
	}
	if err = cmp.Or(err, out.addColumn(errorPart, &Schema{Kind: String})); err != nil {
		return err
	}
	return b.copyRows(out, sources)
}

// copyRows writes the collected rows to out, with the final names as their keys. sources has the
// name in b.rows for each column of out.
func (b *ResultTable) copyRows(out *Table, sources map[string]string) error {
	var keys [][]byte // of the columns that have values
	var order []int   // their positions in b.rows
	for _, name := range out.columns {
		if from, ok := b.rows.index[sources[name]]; ok {
			keys = append(keys, keyWithColon(name))
			order = append(order, from)
		}
	}
	var row []byte
	return b.rows.Each(func(r TableRow) error {
		row = append(row[:0], '{')
		for i, from := range order {
			if r.Values[from] != nil {
				row = append(append(append(row, keys[i]...), r.Values[from]...), ',')
			}
		}
		// Replace the last comma. There is one, because each row has the key "error".
		row[len(row)-1] = '}'
		_, err := out.Write(row)
		return err
	})
}

// columnsOf returns the names of the columns of a part, without the prefix of that part.
func (b *ResultTable) columnsOf(part string) (names []string) {
	for _, prefixed := range b.rows.columns {
		if name, ok := strings.CutPrefix(prefixed, part+"_"); ok {
			names = append(names, name)
		}
	}
	return names
}

// inputColumns returns the names of the columns of the inputs, spelled as in the inputs' keys. A
// file with a schema, and a table without rows, begin with a column for each declared field.
func (b *ResultTable) inputColumns() []string {
	present := b.columnsOf(inputPart)
	if !b.nested && b.rows.Len() > 0 {
		return present
	}
	names := make([]string, len(b.input.fixed))
	var others []string
	for _, name := range present {
		if i := fieldIndex(b.input.fixed, name); i >= 0 && names[i] == "" {
			names[i] = name
		} else {
			others = append(others, name)
		}
	}
	for i, f := range b.input.fixed {
		names[i] = cmp.Or(names[i], f.Name)
	}
	return slices.Concat(names, others)
}

// RenameTaken puts a prefix before the names that are taken, and adds all names to taken. A name
// that is free keeps its spelling. The keys of taken are in lower case.
func RenameTaken(names []string, prefix string, taken map[string]bool) (renamed []Renaming) {
	var clashing []int
	for i, name := range names {
		if taken[strings.ToLower(name)] {
			clashing = append(clashing, i)
		}
	}
	for _, name := range names {
		taken[strings.ToLower(name)] = true
	}
	for _, i := range clashing {
		old := names[i]
		for taken[strings.ToLower(names[i])] {
			names[i] = prefix + names[i]
		}
		taken[strings.ToLower(names[i])] = true
		renamed = append(renamed, Renaming{From: old, To: names[i]})
	}
	return renamed
}
