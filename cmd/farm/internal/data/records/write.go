package records

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Table collects JSON values as the rows of a table. The columns are the keys of all objects
// in the order of their first appearance. They are known only at the end, so the rows wait in
// a temporary file.
type Table struct {
	file     *os.File
	buffered *bufio.Writer
	columns  []string
	index    map[string]int // position in columns, by name
	filled   []int          // for each column, the number of its values that are not null
	rows     int
	nulls    int // number of rows whose record is null
}

// Shape is the way in which a record is spread over the columns of a table.
type Shape uint8

// The shapes. Parquet files of farm store their numbers.
const (
	ObjectShape Shape = iota // each key is a column
	ListShape                // the elements are in column1, column2, …
	ValueShape               // a text, number or bool is in the column "value"
	NullShape                // the row has no values
)

// valueColumn is the name of the column for records of ValueShape.
const valueColumn = "value"

// ListColumn returns the name of the column for the element of a list at index i.
func ListColumn(i int) string { return "column" + strconv.Itoa(i+1) }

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
	return &Table{file: file, buffered: bufio.NewWriter(file), index: map[string]int{}}, nil
}

// Close releases the rows.
func (t *Table) Close() error { return t.file.Close() }

// Write adds one row: a JSON value and a line end.
func (t *Table) Write(line []byte) (int, error) {
	record := trimBlank(line)
	err := spread(record, func(column string, value json.RawMessage) error {
		i, known := t.index[column]
		if !known {
			i = len(t.columns)
			if i == MaxColumns {
				return fmt.Errorf("%w: the table has more than %d columns; a .jsonl file has no such limit", ErrLimit, MaxColumns)
			}
			t.index[column], t.columns, t.filled = i, append(t.columns, column), append(t.filled, 0)
		}
		if !isNull(value) {
			t.filled[i]++
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	t.rows++
	if isNull(record) {
		t.nulls++
	}
	_, _ = t.buffered.Write(record) // the writer keeps an error for the next call
	return len(line), t.buffered.WriteByte('\n')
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

// Each calls f with each row, which is valid until f returns. No Write may follow.
func (t *Table) Each(f func(TableRow) error) error {
	if err := t.buffered.Flush(); err != nil {
		return err
	}
	if _, err := t.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	lines := bufio.NewReader(t.file)
	values := make([]json.RawMessage, len(t.Columns()))
	for range t.rows {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return err
		}
		record := trimBlank(line)
		clear(values)
		err = spread(record, func(column string, value json.RawMessage) error {
			values[t.index[column]] = value
			return nil
		})
		if err != nil {
			return err
		}
		if err := f(TableRow{record, shapeOf(record), values}); err != nil {
			return err
		}
	}
	return nil
}

func isNull(value []byte) bool { return len(value) == 0 || value[0] == 'n' }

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

// spread calls f with the columns of a valid JSON value.
func spread(record []byte, f func(column string, value json.RawMessage) error) error {
	shape := shapeOf(record)
	if shape == NullShape {
		return nil
	}
	if shape == ValueShape {
		return f(valueColumn, record)
	}
	i := 0
	for key, value := range members(record) {
		var column string
		i++
		if shape == ListShape {
			column = ListColumn(i - 1)
		} else {
			column = keyText(key)
			if !utf8.ValidString(column) {
				column = CellOf(key).Text
			}
		}
		if err := f(column, value); err != nil {
			return err
		}
	}
	return nil
}

// CellOf returns a valid JSON value as a cell. A missing value is null.
func CellOf(value json.RawMessage) Cell {
	if isNull(value) {
		return Cell{Kind: NullCell}
	}
	switch value[0] {
	case '"':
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

// WriteText writes the table in the format CSV or TSV. Unless raw is set, it puts an apostrophe
// before each text that a spreadsheet would evaluate, and returns the number of these.
func (t *Table) WriteText(to io.Writer, f Format, raw bool) (escaped int, err error) {
	if t.rows == 0 {
		return 0, nil
	}
	names := t.Columns()
	w := &textWriter{out: bufio.NewWriter(to), separator: ",", raw: raw}
	if f == TSV {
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
	err = t.Each(func(r TableRow) error {
		for i, value := range r.Values {
			c := CellOf(value)
			// Quotation marks tell an empty text from no value, where a column or a list can have both.
			c.quoted = c.Kind == TextCell && c.Text == "" && (r.Shape == ListShape || t.filled[i] < t.rows-t.nulls)
			cells[i] = c
		}
		if !slices.ContainsFunc(cells, func(c Cell) bool { return c.Text != "" || c.quoted }) {
			cells[0].quoted = true // readers skip empty rows
		}
		w.row(cells)
		return nil
	})
	return w.escaped, errors.Join(err, w.out.Flush())
}

// isPlainHeader reports whether a Reader takes the names for a header even without quotation
// marks, and not for data, JSON, a comment or a line such as sep=;.
func isPlainHeader(names []string) bool {
	first, _ := utf8.DecodeRuneInString(names[0])
	if !unicode.IsLetter(first) && first != '_' || json.Valid([]byte(names[0])) || strings.HasPrefix(names[0], "BZh") {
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
	raw       bool
	escaped   int
}

func (w *textWriter) row(cells []Cell) {
	for i, c := range cells {
		if i > 0 {
			_, _ = w.out.WriteString(w.separator)
		}
		s := c.Text
		if !w.raw && c.Kind == TextCell && isFormula(s) {
			s = "'" + s
			w.escaped++
		}
		if c.quoted || strings.ContainsAny(s, w.special) || strings.TrimSpace(s) != s {
			s = `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
		}
		_, _ = w.out.WriteString(s)
	}
	_ = w.out.WriteByte('\n')
}

// formulaSigns begin a formula. Spreadsheets in East Asia also accept the wide forms.
const formulaSigns = "=+-@＝＋－＠"

// signedNumber matches the texts with a sign that a spreadsheet reads as a number.
var signedNumber = regexp.MustCompile(`^[+-]([0-9]+[.,]?)*[.,]?[0-9]+([eE][+-]?[0-9]+)?$`)

// isFormula reports whether a spreadsheet may evaluate a text. Some ignore white space and
// control characters at its beginning.
func isFormula(s string) bool {
	s = strings.TrimLeftFunc(s, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) || r == '\ufeff' })
	first, _ := utf8.DecodeRuneInString(s)
	return s != "" && strings.ContainsRune(formulaSigns, first) && !signedNumber.MatchString(s)
}
