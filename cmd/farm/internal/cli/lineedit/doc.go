// Package lineedit provides an interactive prompt for Go code. Its line editor is based on
// golang.org/x/term and adds a history, completion with the Tab key, and support for pasted
// text.
//
// The terminal must support the usual escape sequences. The editor restores the state of
// the terminal when it is closed.
package lineedit
