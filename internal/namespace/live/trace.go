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
func (t tracer) trace(list []string) []string {
	var out []string
	for _, p := range list {
		// A position consists of a folder, the file's name and ":line:col". The folder names the
		// declaration, or has the number of the unit for the statements of a cell.
		name, at, ok := strings.Cut(p, "/"+cell.BaseFile)
		if !ok || strings.HasPrefix(name, cell.GeneratedDir) {
			continue
		}
		n, statements := cell.CellNumber(name)
		switch {
		case statements && n == t.unit && t.generated:
			continue
		case statements && n == t.unit:
			name = "cell"
		case statements:
			name, at = t.earlierCell(name, at)
		case cell.IsLiteral(name):
			name = literalName
		}
		out = append(out, name+at)
	}
	return out
}

// earlierCell describes the position at (":line:col") in the statements of an earlier cell. Only
// function literals of earlier cells can still run. The resulting line and column count from the
// start of the literal.
func (t tracer) earlierCell(folder, at string) (name, rest string) {
	line, col := lineAndColumn(at)
	for lit := range t.literals {
		from, to := t.files.Position(lit.Pos()), t.files.Position(lit.End())
		if from.Filename != folder+"/"+cell.BaseFile || before(line, col, from) || !before(line, col, to) {
			continue
		}
		if line == from.Line {
			col -= from.Column - 1
		}
		return literalName, fmt.Sprintf(":%d:%d", line-from.Line+1, col)
	}
	return "earlier cell", at
}

func before(line, col int, p token.Position) bool {
	return line < p.Line || line == p.Line && col < p.Column
}

// lineAndColumn parses ":line:col". A missing number is 0.
func lineAndColumn(at string) (line, col int) {
	parts := strings.Split(at, ":")
	if len(parts) > 1 {
		line, _ = strconv.Atoi(parts[1])
	}
	if len(parts) > 2 {
		col, _ = strconv.Atoi(parts[2])
	}
	return line, col
}
