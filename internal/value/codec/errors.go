package codec

import (
	"cmp"
	"fmt"
	"unicode/utf8"

	"farm/internal/base/memory/headroom"
)

// UnserializableError is returned by Encode for a variable that contains a value which cannot be
// stored. EncodeSingle returns it with an empty Variable.
type UnserializableError struct {
	Variable string // name of the root
	// Go-like path from the variable to the value, for example ".Next[3]"; empty for the variable
	// itself.
	Path   string
	Reason string // description of the value: "a channel", "a func value"
	Remedy string // advice for the user; if it is empty, the message has general advice
	Pos    string // position "line:col" in the cell, if it is known before the cell runs
}

const (
	remedyAny = "use it inside a function or a block { … }, or set it to nil before the cell ends"
	// RemedyUnlock is the Remedy for a locked mutex.
	RemedyUnlock = "unlock it before the cell ends"
)

func (e *UnserializableError) Error() string {
	if e.Variable+e.Path == "" {
		return "the value cannot be kept: it is " + e.Reason
	}
	pos := ""
	if e.Pos != "" {
		pos = e.Pos + ": "
	}
	return fmt.Sprintf("%s%s%s cannot be kept: it is %s: %s", pos, e.Variable, e.Path, e.Reason, cmp.Or(e.Remedy, remedyAny))
}

// CorruptError is returned for encoded bytes that are damaged, have an unknown format, or have
// other types than requested. The failed call has changed nothing.
type CorruptError struct {
	Offset int // approximate position of the fault in the data, in bytes
	Reason string
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("encoded value is corrupt at byte %d: %s", e.Offset, e.Reason)
}

// LimitError is returned for a value that exceeds a limit.
type LimitError struct {
	What  string // name of the field of Limits, or of the constant
	Limit int
	Got   int // measured size; the complete value may be larger
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("the value exceeds the limit %s: %d is more than %d", e.What, e.Got, e.Limit)
}

// JSONError is returned for JSON that does not fit a type.
type JSONError struct {
	Path   string // position in the JSON, for example "$.names[2]"
	Reason string
}

func (e *JSONError) Error() string { return fmt.Sprintf("JSON at %s: %s", e.Path, e.Reason) }

// MismatchError is returned if a type cannot hold a value without a loss.
type MismatchError struct {
	Path   string // Go-like path to the part that does not fit, for example ".Rows[2]"; empty for the whole value
	Reason string
}

func (e *MismatchError) Error() string {
	if e.Path == "" {
		return e.Reason
	}
	return "at " + e.Path + ": " + e.Reason
}

// CycleError is returned for a value that contains itself, or that is nested too deeply for
// encoding/json to read.
type CycleError struct {
	Path string // Go-like path to the reference, with JSON names of fields: "$.Next"
	To   string // path of the value that the reference leads back to; empty if the value is nested too deeply
}

func (e *CycleError) Error() string {
	if e.To == "" {
		return fmt.Sprintf("the value cannot be written as JSON: it is nested more than %d levels deep", MaxJSONDepth)
	}
	return fmt.Sprintf("the value cannot be written as JSON: %s leads back to %s", e.Path, e.To)
}

// MethodError is returned if a method of a value's type writes or reads its JSON. Only an engine
// can call it.
type MethodError struct {
	Type   string
	Method string
}

func (e *MethodError) Error() string {
	return fmt.Sprintf("type %s defines its own JSON with the method %s, which only a cell can call", e.Type, e.Method)
}

// InvalidText returns the error for text in a result that is not valid UTF-8.
func InvalidText(text string) error { return &textError{text} }

// textError is the result of InvalidText.
type textError struct{ text string }

func (e *textError) Error() string {
	const context = 20 // bytes before and after the first invalid one
	at := 0            // the offset of the first invalid byte
	for at < len(e.text) {
		r, size := utf8.DecodeRuneInString(e.text[at:])
		if r == utf8.RuneError && size == 1 {
			break
		}
		at += size
	}
	return fmt.Sprintf("the value cannot be written as JSON: the text %q is not valid UTF-8; use []byte, or convert the text",
		e.text[max(at-context, 0):min(at+context, len(e.text))])
}

// RecoverError turns a panic with an error of this package, or with a *headroom.Error, into a
// returned error. Other panics continue. Call it with defer.
func RecoverError(err *error) {
	switch e := recover().(type) {
	case nil: // no panic
	case *CorruptError:
		*err = e
	case *LimitError:
		*err = e
	case *JSONError:
		*err = e
	case *MismatchError:
		*err = e
	case *ChangedError:
		*err = e
	case *CycleError:
		*err = e
	case *MethodError:
		*err = e
	case *headroom.Error:
		*err = e
	case *textError:
		*err = e
	default:
		panic(e)
	}
}

// Caught returns the error of this package with which a function panics.
func Caught(f func()) (err error) {
	defer RecoverError(&err)
	f()
	return nil
}
