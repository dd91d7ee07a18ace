// Package scan turns the bytes of a data file into lines, rows or JSON values. Libraries do the
// parsing: x/text, encoding/csv and jsontext. This package adds line numbers and a limit for the
// size of a record. It never interprets a cell, and never looks for a header; package records does.
//
// Decompress and Decode turn a file into a Text, whose methods Rows and Values return the parsers.
package scan

import (
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/transform"
)

// ErrLimit is returned for a record that exceeds a limit.
var ErrLimit = errors.New("limit exceeded")

// Codecs provides zstd and the encodings other than Unicode. Their libraries are behind an
// interface so that programs which use farm/tasks do not link them. Package codecs implements it.
type Codecs interface {
	Unzstd(io.Reader) (io.Reader, error)
	// Decoder returns the transformer from an encoding to UTF-8.
	Decoder(encoding string) (transform.Transformer, error)
}

var errNoCodecs = errors.New("cannot be read without codecs")

// LineError is an error in one line. Its text continues a sentence that begins with the line.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d %v", e.Line, e.Err) }
func (e *LineError) Unwrap() error { return e.Err }

// Errorf returns a *LineError.
func Errorf(line int, format string, args ...any) error {
	return &LineError{Line: line, Err: fmt.Errorf(format, args...)}
}

// TooLong returns the error for a record that has more bytes than the limit.
func TooLong(line, limit int) error {
	return Errorf(line, "begins a record of more than %d bytes: %w", limit, ErrLimit)
}
