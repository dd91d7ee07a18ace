package value

import (
	"cmp"
	"fmt"
)

// UnserializableError is returned by Encode for a variable that contains a value which cannot be
// stored. FromGo returns it with an empty Variable.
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

// LimitError is returned for a value that exceeds a limit of this package.
type LimitError struct {
	What  string // name of the field of CodecLimits, or of the constant
	Limit int
	Got   int // measured size; the complete value may be larger
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("the value exceeds the limit %s: %d is more than %d", e.What, e.Got, e.Limit)
}

// JSONError is returned by FromJSON, InferJSON and DecodeJSON for JSON that does not fit a type.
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
