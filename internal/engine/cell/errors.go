package cell

import (
	"fmt"
	"strings"
)

// MaxMessages limits the number of messages in one error.
const MaxMessages = 10

// SourceError reports that a cell is not valid Go in its namespace. Msgs holds the messages of the
// Go parser and type checker, each with its position in the cell ("line:col: ").
type SourceError struct{ Msgs []string }

func (e *SourceError) Error() string { return strings.Join(e.Msgs, "\n") }

// NotAllowedError reports that a cell uses a package, member or construct that farm does not
// support.
type NotAllowedError struct {
	What string // for example `package "os/exec"`, "time.AfterFunc" or "goto into a loop"
	Why  string // the reason, if possible with a remedy
	Pos  string // line:col in the cell
	// Internal reports a bug: the front end or the engine failed on valid source.
	Internal bool
	// OtherImports is set if a package is refused. It is Go source with the cell's other new
	// imports, which are allowed but have not taken effect.
	OtherImports string
}

func (e *NotAllowedError) Error() string {
	return fmt.Sprintf("%s: %s is not allowed: %s", e.Pos, e.What, e.Why)
}
