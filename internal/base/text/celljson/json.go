// Package json has the parts of encoding/json that cells get from farm, because they differ between
// Go versions. Its name is json so that a cell prints the names of the types correctly.
//
// The types have the fields and methods of their originals in Go 1.26. Namespaces store these
// fields, so they must never change.
package json

import (
	"encoding/json"
	"io"
)

// Path is the import path under which cells see this package.
const Path = "encoding/json"

// RawMessage replaces json.RawMessage, which has another name and more methods in Go 1.27.
type RawMessage []byte

// MarshalJSON implements json.Marshaler.
func (m RawMessage) MarshalJSON() ([]byte, error) { return json.RawMessage(m).MarshalJSON() }

// UnmarshalJSON implements json.Unmarshaler.
func (m *RawMessage) UnmarshalJSON(data []byte) error {
	return (*json.RawMessage)(m).UnmarshalJSON(data)
}

// Encoder replaces json.Encoder, which has other fields in Go 1.27.
type Encoder struct {
	w            io.Writer
	err          error // first error of w
	escapeHTML   bool
	indentBuf    []byte //nolint:unused // stored values have this field
	indentPrefix string
	indentValue  string
}

// NewEncoder returns an encoder that writes to w.
func NewEncoder(w io.Writer) *Encoder { return &Encoder{w: w, escapeHTML: true} }

// SetIndent sets the indentation of the following values.
func (e *Encoder) SetIndent(prefix, indent string) { e.indentPrefix, e.indentValue = prefix, indent }

// SetEscapeHTML sets whether strings have escapes in place of the characters &, < and >.
func (e *Encoder) SetEscapeHTML(on bool) { e.escapeHTML = on }

// Encode writes the JSON of v and a line break. After an error of the writer, it only returns that
// error.
func (e *Encoder) Encode(v any) error {
	if e.err != nil {
		return e.err
	}
	std := json.NewEncoder(output{e})
	std.SetEscapeHTML(e.escapeHTML)
	std.SetIndent(e.indentPrefix, e.indentValue)
	return std.Encode(v)
}

// output writes to the writer of an encoder and records its error.
type output struct{ encoder *Encoder }

func (o output) Write(b []byte) (n int, err error) {
	n, o.encoder.err = o.encoder.w.Write(b)
	return n, o.encoder.err
}
