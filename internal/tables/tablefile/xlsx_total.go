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
	if strings.Contains(formula, "[") {
		return tableTotal().MatchString(formula)
	}
	// Most formulas name a cell of their own row or of another sheet, or none of their own column.
	if strings.Contains(formula, "!") || !strings.Contains(formula, columnLetters(column)) {
		return false
	}
	rows := map[int]bool{}
	for _, name := range cellName().FindAllString(formula, -1) {
		c, r, err := positionOf(name)
		if err != nil {
			continue
		}
		if c != column || r >= row {
			return false
		}
		rows[r] = true
	}
	return len(rows) > 1
}
