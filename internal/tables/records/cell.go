package records

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"farm/internal/tables/scan"
)

// converter converts the cells of every format to JSON.
type converter struct {
	numbers notation
	dates   DateOrder     // the orders of day and month that the current column has shown
	relied  bool          // an ambiguous date of the column has been read in the order of dates
	order   DateOrder     // the order of day and month that the user has set for all columns; 0: none
	missing []string      // cells that mean "no value", besides empty ones
	unit    time.Duration // the unit of a plain number that becomes a duration; 0: unknown
	floats  bool          // the type any will get the row's numbers as float64, which can lose digits
	// remark, if set, adds a note for the user. It adds at most one note for each format string.
	remark func(format string, args ...any)
}

func newConverter(o *ReaderOptions) converter {
	return converter{numbers: notation{flag: byte(o.Decimal)}, order: o.Dates, missing: o.Missing, unit: o.DurationUnit}
}

func (c *converter) note(format string, args ...any) {
	if c.remark != nil {
		c.remark(format, args...)
	}
}

// isMissing reports whether a text means "no value".
func (c *converter) isMissing(s string) bool { return s == "" || slices.Contains(c.missing, s) }

// lacks reports whether a cell has no value for a type. A number is missing in any spelling, so
// -999 also stands for -999.0.
func (c *converter) lacks(cell Cell, t *Type) bool {
	if c.isMissing(cell.Text) || cell.Shown != "" && c.isMissing(cell.Shown) {
		return true
	}
	if len(c.missing) == 0 || cell.Kind != NumberCell && t.Kind != Integer && t.Kind != Float {
		return false
	}
	n, ok := parseNumber(cell.Text)
	// A text such as 1,234 has a fraction only if its separator is the column's decimal sign.
	hasOtherSign := n.ambiguous && cell.Kind != NumberCell && n.decimal != c.numbers.sign()
	if !ok || hasOtherSign {
		return false
	}
	return c.isMissingNumber(&n)
}

// isMissingNumber reports whether a number means "no value".
func (c *converter) isMissingNumber(n *number) bool {
	return slices.ContainsFunc(c.missing, func(text string) bool {
		m, ok := parseNumber(text)
		return ok && m.equals(n)
	})
}

// appendCell adds the JSON of a cell to b. A function that takes any value gets the type that the
// file gives to the cell. Other functions get their own type. The cases that do not return convert
// the cell like text.
func (c *converter) appendCell(b []byte, cell Cell, t *Type) ([]byte, error) {
	switch lacks := c.lacks(cell, t); {
	case lacks && (t.Kind == Any || t.Kind == Bytes && !t.array) && (cell.Kind == NullCell || cell.Text != ""):
		return append(b, "null"...), nil
	case lacks:
		return c.append(b, "", t)
	case cell.Shown != "" && t.isText():
		return c.append(b, cell.Shown, t)
	case cell.Kind == TextCell, cell.Kind == TimeCell:
	case cell.Kind == BytesCell && (t.Kind == Any || t.Kind == Bytes):
		return appendText(b, base64.StdEncoding.EncodeToString([]byte(cell.Text))), nil
	case cell.Kind == BytesCell && !utf8.ValidString(cell.Text):
		return nil, fmt.Errorf("the cell holds bytes that are not text, which %s needs: use []byte", t.Name)
	case cell.Kind == BytesCell:
	case cell.Kind == JSONCell && (t.Kind == Any || t.Kind == Bytes && cell.Text[0] == '['):
		return c.appendJSON(b, []byte(cell.Text), t)
	// JSON lacks NaN and Inf
	case cell.Kind == NumberCell && t.Kind == Any && notFinite(cell.Text) != "":
	case cell.Kind == NumberCell && t.Kind == Any && c.floats && isLongDecimal(cell.Text):
		c.note("%s has more digits than a float64 keeps, so any gets such numbers as text; the types json.Number and float64 take them as numbers", quote(cell.Text))
	case t.Kind == Any:
		return append(b, cell.Text...), nil
	case cell.Kind == NumberCell: // the decimal sign of the texts does not apply
		return (&converter{numbers: notation{decimal: '.'}, unit: c.unitOf(cell)}).append(b, cell.Text, t)
	}
	return c.append(b, cell.Text, t)
}

// append adds the JSON of a text to b. For a field with the tag option "string" (t.Quoted), it
// wraps that JSON in a string.
func (c *converter) append(b []byte, s string, t *Type) ([]byte, error) {
	if !t.Quoted {
		return c.appendValue(b, s, t)
	}
	if t.Kind == String && strings.HasPrefix(s, `"`) && json.Valid([]byte(s)) { // the text is a JSON string already
		return appendText(b, s), nil
	}
	j, err := c.appendValue(nil, s, t)
	if err != nil || string(j) == "null" || t.Kind == Float && j[0] == '"' { // "NaN" is a string already
		return append(b, j...), err
	}
	return appendText(b, string(j)), nil
}

// appendValue is like append, but ignores t.Quoted.
func (c *converter) appendValue(b []byte, s string, t *Type) ([]byte, error) {
	trimmed := strings.TrimSpace(s)
	switch {
	case t.Kind == String && s != "" && trimmed == "": // white space is text
		return appendText(b, s), nil
	case t.Pointer && c.isMissing(trimmed):
		return append(b, "null"...), nil
	case t.Kind == Any && trimmed != "" && c.isMissing(trimmed):
		return append(b, "null"...), nil
	// rawMethod marks a json.RawMessage.
	case t.method == rawMethod && c.isMissing(trimmed):
		return append(b, "null"...), nil
	case t.Kind == String && c.isMissing(trimmed):
		return append(b, `""`...), nil
	case t.holdsJSON(trimmed):
		return c.appendJSON(b, compactLines([]byte(trimmed)), t)
	case t.Kind == Any, t.Kind == String:
		return appendText(b, s), nil
	case t.Kind == Bytes && (s != "" || !t.array):
		return appendText(b, base64.StdEncoding.EncodeToString([]byte(s))), nil
	case c.isMissing(trimmed) && t.mayBeNull():
		return append(b, "null"...), nil
	case c.isMissing(trimmed):
		return nil, &noValueError{"the cell is empty", t}
	}
	return c.appendParsed(b, s, t)
}

// holdsJSON reports whether a text is to be read as JSON, although the type usually takes the text
// itself. An example is [1,2] for a [2]byte, or for a type with UnmarshalJSON.
func (t *Type) holdsJSON(s string) bool {
	nested := strings.HasPrefix(s, "[") || strings.HasPrefix(s, "{")
	return (t.method == rawMethod || nested && (t.method == ownMethod || t.Kind == Bytes && t.array)) && json.Valid([]byte(s))
}

// appendParsed adds the JSON of a text that is not empty, for a type that is not text.
func (c *converter) appendParsed(b []byte, s string, t *Type) ([]byte, error) {
	trimmed := strings.TrimSpace(s)
	if t.isDuration() {
		return c.appendDuration(b, trimmed, t)
	}
	switch t.Kind {
	case Integer:
		n, err := c.numbers.json(trimmed, t)
		return append(b, n...), err
	case Float:
		if word := notFinite(trimmed); word != "" {
			return appendText(b, word), nil
		}
		n, err := c.numbers.json(trimmed, t)
		return append(b, n...), err
	case Bool:
		v, ok := boolWords[strings.ToLower(trimmed)]
		if !ok {
			return nil, fmt.Errorf("%s is neither true nor false, which %s needs", quote(s), t.Name)
		}
		return fmt.Append(b, v), nil
	case Time:
		return c.appendTime(b, trimmed)
	}
	value := scan.WithoutPythonWords([]byte(trimmed))
	if !json.Valid(value) {
		return nil, fmt.Errorf("%s is not JSON, which %s needs: write the value as JSON, save the table as Parquet, or use a string", quote(s), t.Name)
	}
	if value[0] != '[' && value[0] != '{' && value[0] != 'n' && t.Kind != Other {
		return nil, fmt.Errorf("%s is not a list or an object, which %s needs", quote(s), t.Name)
	}
	return c.appendJSON(b, compactLines(value), t)
}

// needsOrder reports whether a text is an ambiguous date, such as 2/4/2012, and the user has set no
// order. Only the other dates of its column can then decide.
func (c *converter) needsOrder(text string) bool { return c.order == 0 && ordersOf(text) == bothOrders }

// appendTime adds the JSON of a time, with its day and month in the order that the user has set or
// the column has shown.
func (c *converter) appendTime(b []byte, s string) ([]byte, error) {
	s, err := c.order.yearFirst(s)
	if err != nil {
		return nil, err
	}
	orders := ordersOf(s)
	if orders != bothOrders {
		c.dates |= orders
	}
	if c.relied && c.dates == bothOrders {
		return nil, fmt.Errorf("%s has its day and month in another order than the dates before it: write dates as 2024-01-31", quote(s))
	}
	text, err := timeText(s, c.dates)
	if err == nil && orders == bothOrders {
		c.relied = true
	}
	return appendText(b, text), err
}

// boolWords maps words to the values of a bool.
var boolWords = map[string]bool{"true": true, "false": false, "yes": true, "no": false, "1": true, "0": false, "t": true, "f": false, "y": true, "n": false}

// notFinite returns farm's notation for a number that JSON cannot represent, or "".
func notFinite(s string) string {
	s = strings.TrimPrefix(s, "'") // an apostrophe keeps a spreadsheet from reading -Inf as a formula
	switch strings.ToLower(strings.TrimPrefix(s, "+")) {
	case "nan":
		return "NaN"
	case "inf", "infinity":
		return "+Inf"
	case "-inf", "-infinity":
		return "-Inf"
	}
	return ""
}

// appendText appends s as a JSON string.
func appendText(b []byte, s string) []byte {
	plain := true
	for i := range len(s) {
		if c := s[i]; c < ' ' || c == '"' || c == '\\' || c >= 0x7f {
			plain = false
			break
		}
	}
	if plain {
		b = append(b, '"')
		b = append(b, s...)
		return append(b, '"')
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // a string always has a JSON form
	return append(b, bytes.TrimSuffix(out.Bytes(), newline)...)
}
