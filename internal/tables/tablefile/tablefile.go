// Package tablefile reads and writes Excel workbooks (.xlsx) and Parquet files. Its readers are
// sources of package records, and its writers take a records.Table. It is a package of its own
// because its libraries are large: programs that use farm/tasks must not link them.
//
// A table alone does not tell null from an omitted key, or 7 from {"value":7}. The writers store
// this where other programs ignore it, so that the readers return the records that were written. A
// Parquet file has it in its metadata, as a plan, and a workbook in the names of its cell styles.
//
// The work is the function or command that gets the records. A records.Need describes which values
// it uses. The text of an error continues a sentence about the file, as in "has no columns".
package tablefile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"
	"strings"

	"farm/internal/tables/records"
)

// Layouts of dates and times without a zone.
const (
	dateLayout     = "2006-01-02"
	clockLayout    = "15:04:05.999999999"
	dateTimeLayout = dateLayout + "T" + clockLayout
)

// The readers return the records that farm wrote.
var _, _ records.RecordSource = (*sheet)(nil), (*parquetFile)(nil)

var _ records.MarkingSource = (*sheet)(nil)

var _ records.RuleSource = (*parquetFile)(nil)

var null = records.Cell{Kind: records.NullCell}

func numberCell(text string) records.Cell { return records.Cell{Kind: records.NumberCell, Text: text} }

func boolCell(v bool) records.Cell {
	return records.Cell{Kind: records.BoolCell, Text: strconv.FormatBool(v)}
}

// timeCell returns a date, with or without a time of day, that has no zone.
func timeCell(text string) records.Cell { return records.Cell{Kind: records.TimeCell, Text: text} }

// floatCell returns the shortest number that identifies a float of the given size, in the
// notation of encoding/json.
func floatCell(f float64, bits int) records.Cell {
	// encoding/json switches to an exponent at these sizes, and writes e-7 for e-07.
	notation := byte('f')
	if size := math.Abs(f); size != 0 && (size < 1e-6 || size >= 1e21) {
		notation = 'e'
	}
	return numberCell(strings.Replace(strconv.FormatFloat(f, notation, -1, bits), "e-0", "e-", 1))
}

// isNotFinite reports whether a text is farm's notation of a float that JSON lacks.
func isNotFinite(text string) bool { return text == "NaN" || text == "+Inf" || text == "-Inf" }

// exactFloat returns a JSON number as a float64, and reports whether floatCell gives its digits
// back.
func exactFloat(number string) (float64, bool) {
	f, err := strconv.ParseFloat(number, 64)
	return f, err == nil && significantDigits(number) == significantDigits(strconv.FormatFloat(f, 'e', -1, 64))
}

// significantDigits returns the digits of a number without its sign, point and exponent, and
// without the zeros at both ends.
func significantDigits(number string) string {
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		number = number[:i]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}

// jsonCell returns a JSON text as a cell. ok is false if the text is not JSON.
func jsonCell(text []byte) (c records.Cell, ok bool) {
	var compact bytes.Buffer
	if json.Compact(&compact, text) != nil {
		return c, false
	}
	return records.CellOf(compact.Bytes()), true
}

// appendJSON appends the JSON of a cell to b.
func appendJSON(b []byte, c records.Cell) []byte {
	switch {
	case c.Kind == records.NullCell:
		return append(b, "null"...)
	case c.Kind == records.BytesCell:
		return appendString(b, base64.StdEncoding.EncodeToString([]byte(c.Text)))
	case c.Kind == records.BoolCell, c.Kind == records.JSONCell, c.Kind == records.NumberCell && !isNotFinite(c.Text):
		return append(b, c.Text...)
	}
	return appendString(b, c.Text)
}

func appendString(b []byte, s string) []byte {
	out := bytes.NewBuffer(b)
	e := json.NewEncoder(out)
	e.SetEscapeHTML(false)
	_ = e.Encode(s)                  // a string always has a JSON form
	return out.Bytes()[:out.Len()-1] // without the encoder's newline
}

// header is the names of the columns of a table that farm wrote.
type header struct {
	names []string
	keys  [][]byte       // the names in JSON, with a colon
	index map[string]int // position in names
}

func newHeader(names []string) *header {
	h := &header{names: names, index: map[string]int{}}
	for i, name := range names {
		h.keys = append(h.keys, append(appendString(nil, name), ':'))
		h.index[name] = i
	}
	return h
}

// record rebuilds the JSON record that a records.Table has spread over a row. absent reports
// whether the record lacks a column. The result is nil if the row has values that do not fit the
// shape.
func (h *header) record(shape records.Shape, cells []records.Cell, absent func(column int) bool) json.RawMessage {
	var used []int // the columns that the record has
	for i := range cells {
		if !absent(i) {
			used = append(used, i)
		}
	}
	switch shape {
	case records.ObjectShape:
		return join('{', '}', len(used), func(b []byte, n int) []byte {
			return appendJSON(append(b, h.keys[used[n]]...), cells[used[n]])
		})
	case records.ListShape:
		// The n elements must be in column1 to columnN, which a user may have moved.
		for n := range used {
			i, ok := h.index[records.ListColumn(n)]
			if !ok || absent(i) {
				return nil
			}
			used[n] = i
		}
		return join('[', ']', len(used), func(b []byte, n int) []byte { return appendJSON(b, cells[used[n]]) })
	case records.ValueShape:
		if len(used) == 1 {
			return appendJSON(nil, cells[used[0]])
		}
	case records.NullShape:
		if len(used) == 0 {
			return json.RawMessage("null")
		}
	}
	return nil
}

// join returns n parts between two brackets, separated by commas.
func join(opening, closing byte, n int, appendPart func(b []byte, i int) []byte) []byte {
	b := []byte{opening}
	for i := range n {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendPart(b, i)
	}
	return append(b, closing)
}
