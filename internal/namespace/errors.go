package namespace

import (
	"errors"
	"fmt"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// Errors of a failed run. The types below describe further reasons, and other files have more, such
// as SubmitError. A failed run leaves the namespace unchanged.
type (
	// CompileError is returned when a cell does not compile. It has at most ten messages of the
	// Go type checker, with positions line:col in the cell.
	CompileError = cell.SourceError
	// NotAllowedError is returned when a cell uses a package, a member of a package or a
	// construct that farm does not support.
	NotAllowedError = cell.NotAllowedError
	// UnserializableError is returned when a variable holds a value after the cell that cannot be
	// stored, for example a channel.
	UnserializableError = codec.UnserializableError
)

// PanicError is returned when the code panics.
type PanicError struct {
	Value string // argument of panic, as fmt prints it
	// Positions line:col, innermost first, with "cell" for the cell and the declaration's name
	// for others.
	Stack []string
}

func (e *PanicError) Error() string {
	if len(e.Stack) == 0 {
		return "panic: " + e.Value
	}
	return "panic: " + e.Value + " (at " + strings.Join(e.Stack, ", ") + ")"
}

// ExitError is returned when the code ends its process or goroutine: by os.Exit or log.Fatal with
// a code other than 0, by runtime.Goexit (code 0), or by os.Exit with any code in a function that
// has to return a result.
type ExitError struct{ Code int }

func (e *ExitError) Error() string {
	if e.Code == 0 {
		return "the cell ended early: it called os.Exit or runtime.Goexit"
	}
	return fmt.Sprintf("the cell exited (code %d)", e.Code)
}

// LimitError is returned when a cell, a value or a result exceeds a limit.
type LimitError struct {
	// Name of the limited thing: "source", "variables", "declarations", "value of x", "delta",
	// "result", "inputs".
	What       string
	Limit, Got int64    // bytes or a count, depending on What; Got is 0 if the actual size is unknown
	Stack      []string // positions in the code that exceeded the limit, as in PanicError; nil for other limits
}

func (e *LimitError) Error() string {
	if e.Got == 0 {
		return fmt.Sprintf("%s: more than the limit of %d", e.What, e.Limit)
	}
	return fmt.Sprintf("%s: %d is over the limit of %d", e.What, e.Got, e.Limit)
}

// GoroutineError is returned when goroutines of the cell are still running at its end.
type GoroutineError struct{ Count int }

func (e *GoroutineError) Error() string {
	return fmt.Sprintf("%d goroutine(s) of the cell were still running when it returned: wait for them in the cell", e.Count)
}

// CallError is returned when the function in Run.Call cannot be called or fails for an input.
type CallError struct {
	Func  string
	Input int // index of the input; -1 if the function itself is the reason
	Err   error
}

func (e *CallError) Error() string {
	if e.Input < 0 {
		return fmt.Sprintf("call %s: %v", e.Func, e.Err)
	}
	return fmt.Sprintf("call %s, input %d: %v", e.Func, e.Input, e.Err)
}

func (e *CallError) Unwrap() error { return e.Err }

// ReturnedError is the error that a called function returned as its last result.
type ReturnedError struct{ Message string }

func (e *ReturnedError) Error() string { return e.Message }

// Errors of reading and changing a namespace as data.
var (
	// ErrCorrupt is returned when an item does not have the documented form.
	ErrCorrupt = item.ErrCorrupt
	// ErrNoVariable is returned when the namespace has no variable of that name.
	ErrNoVariable = errors.New("namespace: no such variable")
	// ErrBadName is returned when a name cannot be a variable: it is not an identifier, it is
	// blank, a keyword or predeclared, or an import or declaration of the namespace already uses
	// it.
	ErrBadName = errors.New("namespace: not a variable name")
	// ErrBadValue is returned when a JSON value does not fit the variable's type, or when a new
	// variable's type does not follow from it.
	ErrBadValue = errors.New("namespace: value does not fit")
	// ErrNeedsEngine is returned when a variable cannot be changed as data, because it shares
	// memory with others or because JSON cannot describe its type. An assignment in a cell can
	// change it.
	ErrNeedsEngine = errors.New("namespace: only a cell can change it")
	// ErrReadsItself is the ErrNeedsEngine for a variable whose type has a method that reads
	// JSON.
	ErrReadsItself = fmt.Errorf("%w: a method of its type reads the JSON", ErrNeedsEngine)
)

// InUseError is returned when an item cannot be deleted because declarations mention it, or
// because variables hold a value that needs it.
type InUseError struct {
	Name string
	By   []string // sorted
}

func (e *InUseError) Error() string {
	return fmt.Sprintf("%s is in use by %s", e.Name, strings.Join(e.By, ", "))
}
