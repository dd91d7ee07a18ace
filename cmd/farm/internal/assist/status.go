package assist

import (
	"errors"
	"strings"

	"farm/internal/engine/cell"
)

// Status is the state of the text that a user has typed.
type Status string

// The values of Status.
const (
	Complete   Status = "complete"   // the cell can run
	Incomplete Status = "incomplete" // a bracket, string or comment is open, or an operand is missing
	Invalid    Status = "invalid"    // the cell has a syntax error, or exceeds a limit
)

// IsComplete returns the status of a cell, and the indentation of the next line of an incomplete
// one.
func IsComplete(code string) (status Status, indent string) {
	if !withinLimits(code) {
		return Invalid, ""
	}
	tokens, _ := scan(code)
	open, _ := unclosedBrackets(tokens)
	switch FindMissing(code) {
	case Text:
		return Incomplete, ""
	case Bracket, Operand:
		return Incomplete, strings.Repeat("\t", max(len(open), 1))
	}
	if _, ok := errors.AsType[*cell.SourceError](cell.NewCompilerFor(cell.VM).CheckSyntax(code)); ok {
		return Invalid, ""
	}
	return Complete, ""
}
