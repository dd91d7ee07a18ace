package tablefile

import (
	"regexp"
	"strings"
	"sync"
)

// cellName matches the name of a cell in a formula, and a bracket after it, so that a function such
// as LOG10( is not taken for a cell.
var cellName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$?\b[A-Z]{1,3}\$?\d+\b\(?`) })

// tableTotal matches a function of a whole column of an Excel table, such as
// SUBTOTAL(109,Sales[Amount]).
var tableTotal = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[\w.]+\((\d+,)*[^\[\](),]*\[[^\[\]@#]+\]\)$`)
})

// isTotal reports whether the formula of a cell combines several cells above it, and uses no
// others.
func isTotal(formula string, column, row int) bool {
	if strings.Contains(formula, "[") { // it names a column of an Excel table
		return tableTotal().MatchString(formula)
	}
	// Spare most formulas the regular expression: they name another sheet (with "!"), or no cell
	// of their own column.
	if strings.Contains(formula, "!") || !strings.Contains(formula, columnLetters(column)) {
		return false
	}
	usedRows := map[int]bool{}
	for _, name := range cellName().FindAllString(formula, -1) {
		usedColumn, usedRow, err := positionOf(name)
		if err != nil { // such as a function
			continue
		}
		if usedColumn != column || usedRow >= row {
			return false
		}
		usedRows[usedRow] = true
	}
	return len(usedRows) > 1
}
