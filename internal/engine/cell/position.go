package cell

import (
	"fmt"
	"go/token"
	"strconv"
	"strings"
)

// The file name of a position says where its source comes from: "cell#7/u.go" has the statements of
// unit 7, and "KEY/u.go" the declaration with that key.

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
	if start, ok := c.declaredAt[p.Filename]; ok {
		if p.Line == 1 {
			p.Column += start.Column - 1
		}
		p.Line += start.Line - 1
		p.Filename = c.cellFile()
	}
	return formatPosition(p)
}

// formatPosition returns "line:col" for positions in the cell, and adds the declaration's name for
// other positions.
func formatPosition(p token.Position) string {
	name := strings.TrimSuffix(p.Filename, "/"+BaseFile)
	_, inStatements := CellNumber(name)
	// "cell" is the file that splitCell scans. The other two names have no folder.
	if inStatements || name == "cell" || name == "" || name == BaseFile {
		return fmt.Sprintf("%d:%d", p.Line, p.Column)
	}
	if IsLiteral(name) { // the generated declaration that stores a function literal
		name = "a function literal that a variable holds,"
	}
	return fmt.Sprintf("in %s %d:%d", name, p.Line, p.Column)
}
