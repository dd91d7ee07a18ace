// Package os has the types that cells see in package os. Its name is os so that a cell prints
// their names correctly.
package os

import (
	"io"
	"io/fs"
)

// File is the standard output or the standard error of a cell. It gives no access to files.
type File struct{ to *io.Writer }

// NewFile returns a File that writes to w.
func NewFile(w io.Writer) *File { return &File{&w} }

// Write writes b to the output.
func (f *File) Write(b []byte) (int, error) {
	if f == nil || f.to == nil {
		return 0, fs.ErrInvalid
	}
	return (*f.to).Write(b)
}

// WriteString writes s to the output.
func (f *File) WriteString(s string) (int, error) { return f.Write([]byte(s)) }
