package records

import (
	"bytes"
	"encoding/json"
	"io"
	"math"

	"farm/internal/base/text/plainjson"
)

// Inputs converts and checks the inputs of a job that come from a program or a request. It converts
// them as a Reader converts a JSON file. But a caller often omits fields on purpose, so what stops
// a file gets only a note here. A key such as created_at stays unread if its value does not fit the
// field CreatedAt, or if a method of that type may refuse it.
type Inputs struct{ fitter *fitter }

// NewInputs returns the converter for the inputs that next returns. Each must be valid JSON, and an
// error follows the last one. With strict, a key without a field is a failure.
func NewInputs(next func() (json.RawMessage, error), t *Type, strict bool) Inputs {
	o := &ReaderOptions{Type: t, Strict: strict, Partial: true, MaxRecord: math.MaxInt} // the job limits the size
	f := newFitter(&inputScanner{read: next}, &Reader{}, o)
	f.hasPositions, f.skipsUnfitKeys = true, !strict
	return Inputs{f}
}

// Next returns the next input with and without its conversions, or the error of the source.
func (in Inputs) Next() (fitted, original json.RawMessage, err error) {
	rec, err := in.fitter.next()
	return rec.JSON, in.fitter.record.JSON, err
}

// Notes returns the remarks about the inputs so far. The list only grows.
func (in Inputs) Notes() []string { return in.fitter.reader.notes }

// Failure returns the note about the first input that its function cannot read, or "".
func (in Inputs) Failure() string { return in.fitter.failure }

// MayNeedFit reports whether FitAll may change an input, which is so only if the input has a key or
// a text.
func MayNeedFit(input json.RawMessage) bool { return bytes.IndexByte(input, '"') >= 0 }

// FitAll converts the inputs of a single task. It returns notes only if a key has filled no field,
// because a caller often omits fields on purpose. It changes nothing if an input is not JSON.
func FitAll(inputs []json.RawMessage, t *Type) (fitted []json.RawMessage, notes []string) {
	if t.Kind == Any {
		return inputs, nil
	}
	rest := inputs
	in := NewInputs(func() (json.RawMessage, error) {
		if len(rest) == 0 || !plainjson.Valid(rest[0]) {
			return nil, io.EOF
		}
		input := rest[0]
		rest = rest[1:]
		return input, nil
	}, t, false /* strict */)
	for range inputs {
		input, _, err := in.Next()
		if err != nil {
			return inputs, nil
		}
		fitted = append(fitted, input)
	}
	if in.fitter.hasUnreadKey {
		notes = in.Notes()
	}
	return fitted, notes
}

// inputScanner is the scanner of Inputs. The Line of each record is its position, from 0.
type inputScanner struct {
	read  func() (json.RawMessage, error)
	count int
}

func (s *inputScanner) next() (Record, error) {
	input, err := s.read()
	s.count++
	return Record{JSON: trimBlank(input), Line: s.count - 1}, err
}
