package changes

import (
	"time"

	"farm/internal/base/wire"
)

// Limits of what a task records.
const (
	WholeBytes = 1 << 20 // a smaller variable costs too little to be worth a record
	MaxWholes  = 8       // records of one attempt
)

// Cause is the reason why a task has loaded or encoded a whole variable. Stored tasks and released
// programs contain these words, so they never change their meaning. Package internal/work/warning
// explains them to users, and adds the causes that only a worker knows.
type Cause string

// The causes that the process of a task knows.
const (
	Decoded        Cause = "discarded"  // the process lacked the value; its worker may know why
	Fresh          Cause = "new"        // the variable is new, or much of its memory is
	Reshaped       Cause = "references" // no patch can describe its new references
	UntrackedMap   Cause = "map"        // any entry of a map in it could have changed
	HiddenState    Cause = "hidden"     // many of its values can change although their memory stays the same
	Untracked      Cause = "untracked"  // the variable cannot be divided into tracked pieces
	EarlierRelease Cause = "release"    // only in stored results: its references have changed while the farm had workers of 0.6
)

// Whole records that a task has loaded or encoded all of a large variable, and not only its
// changes. farm uses these records to tell the user why a task was slow.
type Whole struct {
	Namespace string // empty for the task's own one
	Variable  string // of several variables that share memory, the first
	Bytes     int
	Cause     Cause
	Took      time.Duration // only for Decoded
}

// Append appends the encoded record.
func (w Whole) Append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(b, w.Namespace), w.Variable)
	b = wire.AppendString(wire.AppendUint(b, uint64(w.Bytes)), string(w.Cause))
	return wire.AppendInt(b, int64(w.Took))
}

// ReadWhole is the opposite of Append.
func ReadWhole(r *wire.Reader) Whole {
	return Whole{Namespace: r.String(), Variable: r.String(), Bytes: int(r.Uint()), Cause: Cause(r.String()), Took: time.Duration(r.Int())}
}

// Notes receives the records of a process. It can be nil.
type Notes func(Whole)

// Encoded records that a whole variable was encoded, unless it is small.
func (n Notes) Encoded(variable string, bytes int, cause Cause) {
	if n != nil && bytes >= WholeBytes {
		n(Whole{Variable: variable, Bytes: bytes, Cause: cause})
	}
}

// Decoded records that a variable was loaded since the given time, unless it is small.
func (n Notes) Decoded(variable string, bytes int, began time.Time) {
	if n != nil && bytes >= WholeBytes {
		n(Whole{Variable: variable, Bytes: bytes, Cause: Decoded, Took: time.Since(began)})
	}
}

// In returns the Notes for the variables of an imported namespace.
func (n Notes) In(namespace string) Notes {
	if n == nil {
		return nil
	}
	return func(w Whole) {
		w.Namespace = namespace
		n(w)
	}
}
