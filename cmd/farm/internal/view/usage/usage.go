// Package usage has the error for a mistake in what a user has typed: a command line, or a magic in
// a notebook.
package usage

import "fmt"

// Error is a mistake that the user can correct by typing something else.
type Error struct{ msg string }

func (e *Error) Error() string { return e.msg }

// Errorf returns an *Error.
func Errorf(format string, args ...any) error { return &Error{fmt.Sprintf(format, args...)} }
