package live

import (
	"fmt"
	"go/ast"
	"go/token"
	"strconv"
	"strings"

	"farm/internal/engine/cell"
)

// tracer converts positions from the compiler into positions that users understand.
type tracer struct {
	unit      int  // number of the unit that is reported as "cell"
	generated bool // whether the statements of this unit are generated code
	// files and literals locate code in function literals of earlier cells. They are nil if
	// the engine cannot store functions.
	files    *token.FileSet
	literals map[*ast.FuncLit]*cell.Literal
}

const literalName = "function literal"

// trace shortens the file names of positions and omits generated code.
func (t tracer) trace(positions []string) []string {
	var out []string
	for _, position := range positions {
		// A position consists of a folder, the file's name and ":line:col". The folder names the
		// declaration, or has the number of the unit for the statements of a cell.
		name, lineCol, ok := strings.Cut(position, "/"+cell.BaseFile)
		if !ok || strings.HasPrefix(name, cell.GeneratedDir) {
			continue
		}
		number, inStatements := cell.CellNumber(name)
		isCurrentCell := inStatements && number == t.unit
		switch {
		case isCurrentCell && t.generated:
			continue
		case isCurrentCell:
			name = "cell"
		case inStatements:
			name, lineCol = t.earlierCell(name, lineCol)
		case cell.IsLiteral(name):
			name = literalName
		}
		out = append(out, name+lineCol)
	}
	return out
}

// earlierCell describes a position (":line:col") in the statements of an earlier cell. Only
// function literals of earlier cells can still run. The resulting line and column count from the
// start of the literal. If no known literal has the position, the name is "earlier cell", and the
// position stays.
func (t tracer) earlierCell(folder, lineCol string) (name, rest string) {
	line, col := lineAndColumn(lineCol)
	for lit := range t.literals {
		from, to := t.files.Position(lit.Pos()), t.files.Position(lit.End())
		isInside := !isBefore(line, col, from) && isBefore(line, col, to)
		if from.Filename != folder+"/"+cell.BaseFile || !isInside {
			continue
		}
		if line == from.Line {
			col -= from.Column - 1
		}
		return literalName, fmt.Sprintf(":%d:%d", line-from.Line+1, col)
	}
	return "earlier cell", lineCol
}

func isBefore(line, col int, p token.Position) bool {
	return line < p.Line || (line == p.Line && col < p.Column)
}

// lineAndColumn parses ":line:col". A missing number is 0.
func lineAndColumn(lineCol string) (line, col int) {
	parts := strings.Split(lineCol, ":")
	if len(parts) > 1 {
		line, _ = strconv.Atoi(parts[1])
	}
	if len(parts) > 2 {
		col, _ = strconv.Atoi(parts[2])
	}
	return line, col
}
