package tablefile

import (
	"encoding/json"
	"regexp"
	"strings"

	"farm/internal/tables/records"
)

// The output of a command has no type. A table stores it as a number if that loses nothing, and
// otherwise as text.

// printedNumber matches the numbers of JSON, except those that can be codes, such as the hash
// 12e345. So an exponent needs a sign, or a fraction before it.
var printedNumber = regexp.MustCompile(`^-?(0|[1-9][0-9]*)(\.[0-9]+([eE][0-9]+)?|(\.[0-9]+)?[eE][+-][0-9]+)?$`)

// wholeFloatEnd is the end of a whole float, as Python and Java print it.
const wholeFloatEnd = ".0"

// isPrintedNumber reports whether the output of a command is a decimal number.
func isPrintedNumber(c records.Cell) bool {
	return c.Kind == records.TextCell && printedNumber.MatchString(c.Text)
}

// needsLastZero reports whether a number ends in a zero that can have a meaning: version 3.10 is
// not version 3.1.
func needsLastZero(number string) bool {
	isPlainFraction := strings.Contains(number, ".") && !strings.ContainsAny(number, "eE")
	return isPlainFraction && strings.HasSuffix(number, "0") && !strings.HasSuffix(number, wholeFloatEnd)
}

// printedColumn is what the writer of a Parquet file knows about a column with the outputs of a
// command.
type printedColumn struct {
	kinds     columnKind // types of numbers that hold all outputs
	hasNumber bool
	firstText string // the first output that no such type holds
}

func newPrintedColumn() *printedColumn {
	return &printedColumn{kinds: intColumn | uintColumn | floatColumn}
}

// observe adds an output.
func (p *printedColumn) observe(c records.Cell) {
	var kinds columnKind
	isNumber := isPrintedNumber(c)
	if isNumber && !needsLastZero(c.Text) {
		kinds = kindsOf(numberCell(c.Text))
	}
	if p.kinds != 0 && p.kinds&kinds == 0 { // this output rules out the last type of numbers
		p.firstText = c.Text
	}
	p.kinds &= kinds
	p.hasNumber = p.hasNumber || isNumber
}

// holdsNumbers reports whether the column gets a type of numbers. p can be nil.
func (p *printedColumn) holdsNumbers() bool { return p != nil && p.hasNumber && p.kinds != 0 }

// report adds the reason for the column's type to changes, unless no output is a number. p can be
// nil.
func (p *printedColumn) report(name string, changes *Changes) {
	if p != nil && p.hasNumber {
		changes.Printed = &PrintedType{Column: name, Numbers: p.holdsNumbers(), Text: p.firstText}
	}
}

// unquoted returns the JSON number for the JSON text of a printed number.
func unquoted(raw json.RawMessage) json.RawMessage {
	if !hasValue(raw) {
		return raw
	}
	return json.RawMessage(records.CellOf(raw).Text)
}
