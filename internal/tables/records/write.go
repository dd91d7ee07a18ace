package records

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Table collects JSON values as the rows of a table. The columns are those that Declare names, and
// the further keys of all objects in the order of their first appearance. They are known only at
// the end, so the rows wait in a temporary file.
type Table struct {
	file     *os.File
	buffered *bufio.Writer
	layout   rowLayout
	columns  []string
	schemas  []*Schema         // for each column; nil if only its values tell its type
	index    map[string]int    // position in columns, by name
	filled   []int             // for each column, the number of its values that are not null
	spreads  map[int]Spreading // for the columns that hold a whole result or input that is a list or map
	rows     int
	nulls    int            // number of rows whose record is null
	recent   []cachedColumn // the keys of the last record, as a cache: the next one usually has the same
}

// cachedColumn is an element or a key of a record, and the position of its column.
type cachedColumn struct {
	key    string // as JSON; empty for an element
	column int
}

// BufferBytes is the size of the blocks in which tables are written.
const BufferBytes = 64 << 10

// Shape is the way in which a record is spread over the columns of a table.
type Shape uint8

// The shapes. Their numbers must not change, because farm's Parquet files store them.
const (
	ObjectShape Shape = iota // each key is a column
	ListShape                // the elements are in column1, column2, …
	ValueShape               // the whole record is in the column "value"
	NullShape                // the row has no values
)

const (
	// valueColumn is the name of the column for records of ValueShape.
	valueColumn = "value"
	// listColumns begins the names of the columns for records of ListShape.
	listColumns = "column"
)

// ListColumn returns the name of the column for the element of a list at index i.
func ListColumn(i int) string { return listColumns + strconv.Itoa(i+1) }

// TableRow is a row of a Table.
type TableRow struct {
	Record json.RawMessage
	Shape  Shape
	Values []json.RawMessage // one for each column; nil if the record lacks the column
}

// NewTable returns an empty table. The caller must close it.
func NewTable() (*Table, error) {
	file, err := os.CreateTemp("", "farm-rows-")
	if err != nil {
		return nil, err
	}
	os.Remove(file.Name()) // it stays readable through the open file
	return &Table{file: file, buffered: bufio.NewWriterSize(file, BufferBytes), index: map[string]int{}, spreads: map[int]Spreading{}}, nil
}

// Close releases the rows.
func (t *Table) Close() error { return t.file.Close() }

// Declare sets the schema of the records, which can be nil, for a file of a format. Call it before
// any Write.
func (t *Table) Declare(s *Schema, f Format) error {
	t.layout = layoutOf(s, f == Parquet, valueColumn, listColumns)
	if t.layout.whole {
		t.spreads[0] = Spreading{numbered: listColumns}
	}
	for _, c := range t.layout.fixed {
		if err := t.addColumn(c.Name, c.Schema); err != nil {
			return err
		}
	}
	return nil
}

// addColumn adds a column, unless the table has it.
func (t *Table) addColumn(name string, s *Schema) error {
	if _, known := t.index[name]; known {
		return nil
	}
	if len(t.columns) == MaxColumns {
		return fmt.Errorf("%w: the table has more than %d columns; a .jsonl file has no such limit", ErrLimit, MaxColumns)
	}
	t.index[name] = len(t.columns)
	t.columns = append(t.columns, name)
	t.schemas = append(t.schemas, s)
	t.filled = append(t.filled, 0)
	return nil
}

// Write adds one row: a JSON value and a line end.
func (t *Table) Write(line []byte) (int, error) {
	record := trimBlank(bytes.TrimSuffix(line, []byte("\n")))
	err := t.eachCell(record, t.layout.shape(record), func(column int, value json.RawMessage) {
		if !isNull(value) {
			t.filled[column]++
		}
	})
	if err != nil {
		return 0, err
	}
	t.rows++
	if isNull(record) {
		t.nulls++
	}
	_, _ = t.buffered.Write(record) // after an error, WriteByte below fails too
	return len(line), t.buffered.WriteByte('\n')
}

// eachCell calls f with each value of a record and the position of its column. It adds the columns
// that the table lacks.
func (t *Table) eachCell(record []byte, shape Shape, f func(column int, value json.RawMessage)) error {
	if shape == NullShape {
		return nil
	}
	if shape == ValueShape {
		column, err := t.findOrAddColumn(valueColumn)
		if err == nil {
			f(column, record)
		}
		return err
	}
	i := 0
	for key, value := range members(record) {
		if i == len(t.recent) || t.recent[i].key != string(key) {
			column, err := t.findOrAddColumn(memberColumn(key, i))
			if err != nil {
				return err
			}
			t.recent = append(t.recent[:i], cachedColumn{key: string(key), column: column})
		}
		f(t.recent[i].column, value)
		i++
	}
	return nil
}

// findOrAddColumn returns the position of a column, which it adds if necessary.
func (t *Table) findOrAddColumn(name string) (int, error) {
	if len(t.columns) > 0 && t.columns[0] == name { // usual for single values
		return 0, nil
	}
	err := t.addColumn(name, t.layout.rest)
	return t.index[name], err
}

// Len returns the number of rows.
func (t *Table) Len() int { return t.rows }

// Columns returns the names of the columns. There is at least one.
func (t *Table) Columns() []string {
	if len(t.columns) == 0 {
		return []string{valueColumn}
	}
	return t.columns
}

// Schema returns the declared schema of a column, or nil.
func (t *Table) Schema(column int) *Schema {
	if len(t.columns) == 0 {
		return nil
	}
	return t.schemas[column]
}

// Spreading reports whether a column holds whole lists or maps that other formats spread over
// columns.
func (t *Table) Spreading(column int) (s Spreading, ok bool) {
	s, ok = t.spreads[column]
	return s, ok
}

// IsBlank reports whether the table has neither rows nor declared columns, so that it needs no
// header.
func (t *Table) IsBlank() bool { return t.rows == 0 && len(t.columns) == 0 }

// Each calls f with each row, which is valid until f returns. No Write may follow.
func (t *Table) Each(f func(TableRow) error) error {
	if err := t.buffered.Flush(); err != nil {
		return err
	}
	if _, err := t.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	lines := bufio.NewScanner(t.file)
	lines.Buffer(make([]byte, BufferBytes), math.MaxInt)
	values := make([]json.RawMessage, len(t.Columns()))
	for range t.rows {
		if !lines.Scan() || lines.Err() != nil { // after an error, the last line can be incomplete
			return cmp.Or(lines.Err(), io.ErrUnexpectedEOF)
		}
		record := lines.Bytes()
		shape := t.layout.shape(record)
		clear(values)
		err := t.eachCell(record, shape, func(column int, value json.RawMessage) { values[column] = value })
		if err != nil {
			return err
		}
		if err := f(TableRow{Record: record, Shape: shape, Values: values}); err != nil {
			return err
		}
	}
	return nil
}

// shapeOf returns the shape that follows from a valid JSON value alone.
func shapeOf(record []byte) Shape {
	switch {
	case isNull(record):
		return NullShape
	case record[0] == '[':
		return ListShape
	case record[0] == '{':
		return ObjectShape
	}
	return ValueShape
}

// eachColumn calls f with the columns of a valid JSON value.
func eachColumn(record []byte, shape Shape, f func(column string, value json.RawMessage) error) error {
	if shape == NullShape {
		return nil
	}
	if shape == ValueShape {
		return f(valueColumn, record)
	}
	i := 0
	for key, value := range members(record) {
		if err := f(memberColumn(key, i), value); err != nil {
			return err
		}
		i++
	}
	return nil
}

// memberColumn returns the name of the column for the part at index i of a record. An element of a
// list has no key.
func memberColumn(key []byte, i int) string {
	if key == nil {
		return ListColumn(i)
	}
	return nameOfKey(key)
}

// nameOfKey returns the text of a JSON string as valid UTF-8.
func nameOfKey(key []byte) string {
	if name := unquote(key); utf8.ValidString(name) {
		return name
	}
	return CellOf(key).Text
}

// Parts yields the keys and values of a valid JSON object, or the elements of an array with empty
// keys.
func Parts(value json.RawMessage) iter.Seq2[string, json.RawMessage] {
	return func(yield func(string, json.RawMessage) bool) {
		for key, part := range members(value) {
			var name string
			if key != nil {
				name = nameOfKey(key)
			}
			if !yield(name, part) {
				return
			}
		}
	}
}

// CellOf returns a valid JSON value as a cell. A missing value is null.
func CellOf(value json.RawMessage) Cell {
	if isNull(value) {
		return Cell{Kind: NullCell}
	}
	switch value[0] {
	case '"':
		if bytes.IndexByte(value, '\\') < 0 && utf8.Valid(value) {
			return Cell{Text: string(value[1 : len(value)-1])}
		}
		var text string
		_ = json.Unmarshal(value, &text) // the value is valid
		return Cell{Text: text}
	case 't', 'f':
		return Cell{Kind: BoolCell, Text: string(value)}
	case '[', '{':
		return Cell{Kind: JSONCell, Text: string(value)}
	}
	return Cell{Kind: NumberCell, Text: string(value)}
}

// WriteText writes the table in the format CSV or TSV. Unless raw is set, it escapes
// each text that a spreadsheet would evaluate, and returns the number of these.
func (t *Table) WriteText(to io.Writer, format Format, raw bool) (escaped int, err error) {
	if t.IsBlank() {
		return 0, nil
	}
	names := t.Columns()
	w := &textWriter{out: bufio.NewWriterSize(to, BufferBytes), separator: ",", raw: raw}
	if format == TSV {
		w.separator = "\t"
	}
	w.special = w.separator + "\"\r\n"
	if len(names) == 1 { // no separator in the header shows which one applies
		w.special += string(separators)
	}
	if strings.HasPrefix(names[0], "\x00") { // without a byte-order mark, this looks like UTF-16
		_, _ = w.out.WriteString("\ufeff")
	}
	cells := make([]Cell, len(names))
	quoted := !isPlainHeader(names)
	for i, name := range names {
		cells[i] = Cell{Text: name, quoted: quoted}
	}
	w.row(cells)
	hasUnits, err := t.beginsLikeUnits()
	if err != nil {
		return 0, err
	}
	isFirst := true // no row with values has been written
	err = t.Each(func(r TableRow) error {
		for i := range r.Values {
			cells[i] = t.textCell(&r, i)
		}
		// A record that a Reader could take for a blank line, a comment, totals or units gets
		// quotation marks around all its cells, which tell the Reader to keep it.
		isEmpty := !slices.ContainsFunc(cells, hasText)
		hasOnlyTexts := !slices.ContainsFunc(cells, func(cell Cell) bool { return cell.Kind != TextCell })
		isLikeUnits := isFirst && hasUnits && !isEmpty
		isFirst = isFirst && isEmpty
		if (isEmpty && hasOnlyTexts) || looksOdd(cells, names) || isLikeUnits {
			for i := range cells {
				cells[i].quoted = cells[i].Kind != NullCell
			}
		}
		if isEmpty && !slices.ContainsFunc(cells, isQuoted) {
			cells[0].quoted = true // readers skip empty rows
		}
		w.row(cells)
		return nil
	})
	return w.escaped, errors.Join(err, w.out.Flush())
}

// textCell returns value i of a row as a cell of a CSV or TSV file.
func (t *Table) textCell(r *TableRow, i int) Cell {
	schema := t.Schema(i)
	cell, _ := schema.WithUnit(CellOf(r.Values[i]))
	// As texts, the infinities would get an apostrophe, which would make the column text.
	if schema.is(Float) && (cell.Text == "+Inf" || cell.Text == "-Inf") {
		cell.Kind = NumberCell
	}
	// Quotation marks tell an empty text from no value, where a column or a list can have both.
	if cell.Kind == TextCell && cell.Text == "" {
		hasGaps := t.filled[i] < t.rows-t.nulls
		cell.quoted = r.Shape == ListShape || hasGaps || (schema != nil && schema.IsPointer)
	}
	return cell
}

// beginsLikeUnits reports whether a Reader may take the first row with values for a row of units.
// It reports false if the header needs quotation marks: quoting the row would not help then,
// because the file would look like that of a program which quotes all texts.
func (t *Table) beginsLikeUnits() (bool, error) {
	if names := t.Columns(); !isPlainHeader(names) || slices.Equal(names, []string{valueColumn}) {
		return false, nil
	}
	var rows []row
	size := 0
	err := t.Each(func(tableRow TableRow) error {
		var r row
		for _, value := range tableRow.Values {
			r.cells = append(r.cells, Cell{Text: CellOf(value).Text})
		}
		if !r.isEmpty() {
			rows = append(rows, r)
		}
		size += len(tableRow.Record)
		// io.EOF only ends the loop early.
		if len(rows) == unitsRows || size > sampleBytes {
			return io.EOF
		}
		return nil
	})
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	return looksLikeUnits(rows), nil
}

// isPlainHeader reports whether a Reader takes the names for a header even without quotation marks,
// and not for data, JSON, a comment, a line such as sep=; or the signature of bzip2, BZh.
func isPlainHeader(names []string) bool {
	first, _ := utf8.DecodeRuneInString(names[0])
	beginsLikeName := unicode.IsLetter(first) || first == '_'
	if !beginsLikeName || json.Valid([]byte(names[0])) || strings.HasPrefix(names[0], "BZh") {
		return false
	}
	return !slices.ContainsFunc(names, func(name string) bool {
		_, isNumber := parseNumber(name)
		return name == "" || isNumber || strings.ContainsAny(name, "="+string(separators)) || strings.ContainsFunc(name, unicode.IsControl)
	})
}

// textWriter writes the rows of a CSV or TSV file.
type textWriter struct {
	out       *bufio.Writer // keeps errors until Flush
	separator string
	special   string // characters that need quotation marks
	raw       bool   // formulas get no apostrophe
	escaped   int    // number of the cells that have got one
}

func (w *textWriter) row(cells []Cell) {
	for i, c := range cells {
		if i > 0 {
			_, _ = w.out.WriteString(w.separator)
		}
		s := c.Text
		if c.Kind == NumberCell && !c.quoted { // it has no special characters
			_, _ = w.out.WriteString(s)
			continue
		}
		if !w.raw && c.Kind != NumberCell {
			s = escape(s)
		}
		if s != c.Text {
			w.escaped++
		}
		if c.quoted || strings.ContainsAny(s, w.special) || strings.TrimSpace(s) != s || hidesFormula(s) {
			s = `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
		}
		_, _ = w.out.WriteString(s)
	}
	_ = w.out.WriteByte('\n')
}
