package records

import (
	"slices"
	"strings"
)

// This file has the notes about names and cells that a tableReader passes on, but perhaps not as
// the user expects.

// noteOnce adds a remark, unless the table has one with this format.
func (tr *tableReader) noteOnce(format string, args ...any) {
	if !tr.noted[format] {
		tr.noted[format] = true
		tr.reader.note(format, args...)
	}
}

// noteTrimmedNames reports a name that has lost the spaces around it, if it becomes a key.
func (tr *tableReader) noteTrimmedNames(names []Cell) {
	i := slices.IndexFunc(names, func(c Cell) bool { return c.trimmed })
	hasKeys := tr.typ.Kind == Any || tr.typ.Kind == Map
	if i >= 0 && hasKeys {
		tr.reader.note("farm removes the spaces around the name of the column %s (--keep-spaces keeps them)", quote(names[i].Text))
	}
}

// errorValues are what spreadsheets show in place of a value that they could not calculate.
var errorValues = []string{"#N/A", "#DIV/0!", "#VALUE!", "#REF!", "#NAME?", "#NUM!", "#NULL!", "#SPILL!", "#CALC!", "#ERROR!"}

// isPlaceholder reports whether a text often stands for a missing number.
func isPlaceholder(text string) bool {
	return slices.Contains(errorValues, text) || slices.Contains([]string{"na", "n/a", "nan", "null", "none", "-"}, strings.ToLower(text))
}

// noteCell reports a cell that reaches the work, but perhaps not as the user expects.
func (tr *tableReader) noteCell(line int, c Cell, col *column) {
	if !col.typ.isText() {
		return
	}
	if c.trimmed {
		tr.noteOnce("farm removes the spaces around texts, first in row %d, column %s (--keep-spaces keeps them)", line, quote(col.name))
	}
	isShown := c.Shown != "" && c.Shown != c.Text && !tr.conv.isMissingCell(c, col.typ)
	// A string for a number such as 00123 is expected to get the zeros that the sheet shows.
	isWantedCode := c.Kind == NumberCell && col.typ.Kind != Any
	if isShown && !isWantedCode {
		tr.noteOnce("farm reads the value %s in row %d, column %s, as the text %s that the sheet shows; a field for a number or a time gets the value",
			c.Text, line, quote(col.name), quote(c.Shown))
	}
	if strings.HasPrefix(c.Text, "#") && slices.Contains(errorValues, c.Text) && !tr.conv.isMissing(c.Text) {
		tr.noteOnce("line %d has a spreadsheet's error value in column %s, and farm reads it as text (--missing %s reads it as an empty cell)", line, quote(col.name), quote(c.Text))
	}
}
