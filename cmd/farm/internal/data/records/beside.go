package records

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
)

// The parts of a row of a Beside. They begin the names of its waiting columns.
const (
	inputPart  = "input"
	resultPart = "result"
	errorPart  = "error"
)

// Beside collects inputs with their results and errors as the rows of one table.
//
// The columns of the inputs come first, then those of the results, and then "error". An object has
// its keys as columns. Another value is in "input" or "result", and a list in "result1", "result2"
// and so on. If a name is taken, in upper or lower case, the later column gets "input_" or "result_"
// before it. The name "error" is always taken.
type Beside struct {
	rows *Table // the name of each column is its part, "_" and its own name

	// Renamed has the columns of results to which Table has given another name.
	Renamed []Renaming
}

// Renaming is the old and the new name of a column.
type Renaming struct{ From, To string }

// NewBeside returns an empty table. The caller must close it.
func NewBeside() (*Beside, error) {
	rows, err := NewTable()
	if err != nil {
		return nil, err
	}
	return &Beside{rows: rows}, nil
}

// Close releases the rows.
func (b *Beside) Close() error { return b.rows.Close() }

// Add adds one row. input and result are JSON values or nil, and failure is "" for a success.
func (b *Beside) Add(input, result json.RawMessage, failure string) error {
	row := appendPart(appendPart([]byte{'{'}, inputPart, input), resultPart, result)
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
func appendPart(row []byte, part string, value []byte) []byte {
	add := func(name string, value []byte) {
		row = append(append(append(appendText(row, part+"_"+name), ':'), value...), ',')
	}
	value = compactLines(trimBlank(value))
	switch shapeOf(value) {
	case NullShape:
	case ValueShape:
		add(part, value)
	default:
		n := 0
		for key, member := range members(value) {
			n++
			if key == nil {
				add(part+strconv.Itoa(n), member)
			} else {
				add(keyText(key), member)
			}
		}
	}
	return row
}

// Table returns the rows with the final names of their columns. The caller must close the table,
// and no Add may follow.
func (b *Beside) Table() (*Table, error) {
	out, err := NewTable()
	if err != nil || b.rows.Len() == 0 {
		return out, err
	}
	var order []int // for each column of out, its position in b.rows
	taken := map[string]bool{errorPart: true}
	for _, part := range []string{inputPart, resultPart} {
		for i, waiting := range b.rows.columns {
			if name, ok := strings.CutPrefix(waiting, part+"_"); ok {
				order, out.columns = append(order, i), append(out.columns, name)
			}
		}
		if renamed := renameTaken(out.columns[len(out.filled):], part+"_", taken); part == resultPart {
			b.Renamed = renamed
		}
		out.filled = make([]int, len(out.columns))
	}
	order, out.columns, out.filled = append(order, b.rows.index[errorPart]), append(out.columns, errorPart), append(out.filled, 0)
	keys := make([][]byte, len(order))
	for i, name := range out.columns {
		out.index[name], keys[i] = i, append(appendText(nil, name), ':')
	}
	var row []byte
	err = b.rows.Each(func(r TableRow) error {
		row = append(row[:0], '{')
		for i, from := range order {
			if r.Values[from] != nil {
				row = append(append(append(row, keys[i]...), r.Values[from]...), ',')
			}
		}
		row[len(row)-1] = '}'
		_, err := out.Write(row)
		return err
	})
	if err != nil {
		return nil, errors.Join(err, out.Close())
	}
	return out, nil
}

// renameTaken puts a prefix before the names that are taken, and adds all names to taken. A name
// that is free keeps its spelling. The keys of taken are in lower case.
func renameTaken(names []string, prefix string, taken map[string]bool) (renamed []Renaming) {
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
		renamed = append(renamed, Renaming{old, names[i]})
	}
	return renamed
}

// NameArguments returns the list of a function's arguments as an object with the names of its
// parameters. It returns any other input unchanged.
func NameArguments(input json.RawMessage, parameters []string) json.RawMessage {
	list := trimBlank(input)
	if len(parameters) < 2 || shapeOf(list) != ListShape {
		return input
	}
	out, n := []byte{'{'}, 0
	for _, value := range members(list) {
		if n == len(parameters) {
			return input
		}
		name := parameters[n]
		n++
		if name == "" || name == "_" {
			name = inputPart + strconv.Itoa(n)
		}
		out = append(append(append(appendText(out, name), ':'), value...), ',')
	}
	if n < len(parameters) {
		return input
	}
	out[len(out)-1] = '}'
	return out
}
