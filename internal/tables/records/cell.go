package records

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"farm/internal/tables/scan"
)

// converter converts the cells of every format to JSON. Besides the flags, it holds the style of
// the current column: what its cells have shown about the decimal sign and the order of day and
// month. A reader switches columns with setStyle.
//
// A cell goes through appendCell, appendFromText, appendValue and appendParsed, until one of them
// has a rule for it.
type converter struct {
	numbers       decimalTracker
	shownOrders   DateOrder     // the orders of day and month that the current column has shown
	reliedOnOrder bool          // an ambiguous date of the column has been read in that order
	flagOrder     DateOrder     // the order of day and month that the user has set for all columns; 0: none
	missing       []string      // cells that mean "no value", besides empty ones
	unit          time.Duration // the unit of a plain number that becomes a duration; 0: unknown
	anyGetsFloats bool          // the type any will get the row's numbers as float64, which can lose digits
	// addNote, if set, adds a note for the user. It adds at most one note for each format string.
	addNote func(format string, args ...any)
}

func newConverter(o *ReaderOptions) converter {
	return converter{numbers: decimalTracker{flag: byte(o.Decimal)}, flagOrder: o.Dates, missing: o.Missing, unit: o.DurationUnit}
}

func (c *converter) note(format string, args ...any) {
	if c.addNote != nil {
		c.addNote(format, args...)
	}
}

// isMissing reports whether a text means "no value".
func (c *converter) isMissing(s string) bool { return s == "" || slices.Contains(c.missing, s) }

// isMissingCell reports whether a cell has no value for a type. A number is missing in any
// spelling, so -999 also stands for -999.0.
func (c *converter) isMissingCell(cell Cell, t *Type) bool {
	if c.isMissing(cell.Text) || (cell.Shown != "" && c.isMissing(cell.Shown)) {
		return true
	}
	isNumber := cell.Kind == NumberCell || t.isNumber()
	if len(c.missing) == 0 || !isNumber {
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
// file gives to the cell. Other functions get their own type.
func (c *converter) appendCell(b []byte, cell Cell, t *Type) ([]byte, error) {
	if c.isMissingCell(cell, t) {
		// These types take an empty text as a value, so an empty TextCell does not give null.
		takesEmptyText := t.Kind == Any || (t.Kind == Bytes && !t.isArray)
		if takesEmptyText && (cell.Kind == NullCell || cell.Text != "") {
			return append(b, "null"...), nil
		}
		return c.appendFromText(b, "", t)
	}
	switch {
	case cell.Shown != "" && t.isText():
		return c.appendFromText(b, cell.Shown, t)
	case cell.Kind == TextCell, cell.Kind == TimeCell:
		return c.appendFromText(b, cell.Text, t)
	case cell.Kind == BytesCell:
		return c.appendBytesCell(b, cell, t)
	case cell.Kind == NumberCell:
		return c.appendNumberCell(b, cell, t)
	case cell.Kind == JSONCell && (t.Kind == Any || (t.Kind == Bytes && cell.Text[0] == '[')):
		return c.appendJSON(b, []byte(cell.Text), t)
	case t.Kind == Any:
		return append(b, cell.Text...), nil
	}
	return c.appendFromText(b, cell.Text, t)
}

// appendBytesCell is appendCell for a BytesCell.
func (c *converter) appendBytesCell(b []byte, cell Cell, t *Type) ([]byte, error) {
	if t.Kind == Any || t.Kind == Bytes {
		return appendText(b, base64.StdEncoding.EncodeToString([]byte(cell.Text))), nil
	}
	if !utf8.ValidString(cell.Text) {
		return nil, fmt.Errorf("the cell holds bytes that are not text, which %s needs: use []byte", t.Name)
	}
	return c.appendFromText(b, cell.Text, t)
}

// appendNumberCell is appendCell for a NumberCell.
func (c *converter) appendNumberCell(b []byte, cell Cell, t *Type) ([]byte, error) {
	switch {
	case t.Kind != Any:
		// A stored number has a decimal point, whatever sign the texts of its column have.
		withPoint := converter{numbers: decimalTracker{decimal: '.'}, unit: c.unitOf(cell)}
		return withPoint.appendFromText(b, cell.Text, t)
	case notFinite(cell.Text) != "": // JSON lacks NaN and Inf
		return c.appendFromText(b, cell.Text, t)
	case c.anyGetsFloats && isLongDecimal(cell.Text):
		c.note("%s has more digits than a float64 keeps, so any gets such numbers as text; the types json.Number and float64 take them as numbers", quote(cell.Text))
		return c.appendFromText(b, cell.Text, t)
	}
	return append(b, cell.Text...), nil
}

// appendFromText adds the JSON of a text to b. For a field with the tag option "string" (t.Quoted),
// it wraps that JSON in a string.
func (c *converter) appendFromText(b []byte, s string, t *Type) ([]byte, error) {
	if !t.Quoted {
		return c.appendValue(b, s, t)
	}
	if t.Kind == String && strings.HasPrefix(s, `"`) && json.Valid([]byte(s)) { // the text is a JSON string already
		return appendText(b, s), nil
	}
	encoded, err := c.appendValue(nil, s, t)
	if err != nil || string(encoded) == "null" || (t.Kind == Float && encoded[0] == '"') { // "NaN" is a string already
		return append(b, encoded...), err
	}
	return appendText(b, string(encoded)), nil
}

// appendValue is like appendFromText, but ignores t.Quoted.
func (c *converter) appendValue(b []byte, s string, t *Type) ([]byte, error) {
	trimmed := strings.TrimSpace(s)
	switch {
	case t.Kind == String && s != "" && trimmed == "": // white space is text
		return appendText(b, s), nil
	case t.Pointer && c.isMissing(trimmed):
		return append(b, "null"...), nil
	case t.Kind == Any && trimmed != "" && c.isMissing(trimmed):
		return append(b, "null"...), nil
	case t.method == rawMessageMethod && c.isMissing(trimmed):
		return append(b, "null"...), nil
	case t.Kind == String && c.isMissing(trimmed):
		return append(b, `""`...), nil
	case t.holdsJSON(trimmed):
		return c.appendJSON(b, compactLines([]byte(trimmed)), t)
	case t.Kind == Any, t.Kind == String:
		return appendText(b, s), nil
	case t.Kind == Bytes && (s != "" || !t.isArray):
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
	takesNested := t.method == unmarshalJSONMethod || (t.Kind == Bytes && t.isArray)
	return (t.method == rawMessageMethod || (nested && takesNested)) && json.Valid([]byte(s))
}

// appendParsed adds the JSON of a text that is not empty, for a type that is not text.
func (c *converter) appendParsed(b []byte, s string, t *Type) ([]byte, error) {
	trimmed := strings.TrimSpace(s)
	if t.isDuration() {
		return c.appendDuration(b, trimmed, t)
	}
	switch t.Kind {
	case Integer:
		n, err := c.numbers.toJSON(trimmed, t)
		return append(b, n...), err
	case Float:
		if word := notFinite(trimmed); word != "" {
			return appendText(b, word), nil
		}
		n, err := c.numbers.toJSON(trimmed, t)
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
	// The remaining kinds are lists, maps, structs and Other, for which the cell must hold JSON.
	value := scan.WithoutPythonWords([]byte(trimmed))
	if !json.Valid(value) {
		return nil, fmt.Errorf("%s is not JSON, which %s needs: write the value as JSON, save the table as Parquet, or use a string", quote(s), t.Name)
	}
	if !isNested(value) && !isNull(value) && t.Kind != Other {
		return nil, fmt.Errorf("%s is not a list or an object, which %s needs", quote(s), t.Name)
	}
	return c.appendJSON(b, compactLines(value), t)
}

// needsOrder reports whether a text is an ambiguous date, such as 2/4/2012, and the user has set no
// order. Only the other dates of its column can then decide.
func (c *converter) needsOrder(text string) bool {
	return c.flagOrder == 0 && ordersOf(text) == bothOrders
}

// appendTime adds the JSON of a time, with its day and month in the order that the user has set or
// the column has shown.
func (c *converter) appendTime(b []byte, s string) ([]byte, error) {
	s, err := c.flagOrder.yearFirst(s)
	if err != nil {
		return nil, err
	}
	orders := ordersOf(s)
	if orders != bothOrders {
		c.shownOrders |= orders
	}
	// The column has now shown both orders, so an earlier ambiguous date may have been misread.
	if c.reliedOnOrder && c.shownOrders == bothOrders {
		return nil, fmt.Errorf("%s has its day and month in another order than the dates before it: write dates as 2024-01-31", quote(s))
	}
	text, err := timeText(s, c.shownOrders)
	if err == nil && orders == bothOrders {
		c.reliedOnOrder = true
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
