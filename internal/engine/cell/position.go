package cell

import (
	"fmt"
	"go/token"
	"strconv"
	"strings"
)

// cellFile returns the file name for the statements of the current cell.
func (c *Compiler) cellFile() string {
	return "cell" + cellNumberSeparator + strconv.Itoa(c.units) + "/" + BaseFile
}

// CellNumber returns the number in a folder name that cellFile made.
func CellNumber(folder string) (n int, ok bool) {
	text, ok := strings.CutPrefix(folder, "cell"+cellNumberSeparator)
	n, err := strconv.Atoi(text)
	return n, ok && err == nil
}

// positionText formats a position. It converts positions in the current cell's declarations to
// positions in the cell.
func (c *Compiler) positionText(pos token.Pos) string {
	p := c.fset.Position(pos)
	if d, ok := c.declaredAt[p.Filename]; ok {
		if p.Line == 1 {
			p.Column += d.Column - 1
		}
		p.Line += d.Line - 1
		p.Filename = c.cellFile()
	}
	return formatPosition(p)
}

// formatPosition returns "line:col" for positions in the cell, and adds the declaration's name for
// other positions.
func formatPosition(p token.Position) string {
	name := strings.TrimSuffix(p.Filename, "/"+BaseFile)
	if _, ok := CellNumber(name); ok || name == "cell" || name == "" || name == BaseFile {
		return fmt.Sprintf("%d:%d", p.Line, p.Column)
	}
	if IsLiteral(name) { // the generated declaration that stores a function literal
		name = "a function literal that a variable holds,"
	}
	return fmt.Sprintf("in %s %d:%d", name, p.Line, p.Column)
}
