package records

import (
	"bytes"
	"errors"
	"io"
	"math"

	"farm/internal/base/text/plainjson"
	"farm/internal/tables/scan"
)

// Values converts JSON that comes from no file: the inputs from Go and HTTP, and the results that a
// fold or a later stage takes. It has the rules for the records of a JSON file. It treats each value
// as a file of its own, so that the outcome does not depend on which values share a batch.
type Values struct {
	quick *fitter // only recognizes the values that fit as they are, so it learns nothing from them
	slow  *fitter // forgets each value
}

// ValueOptions control how Values treats missing and unknown keys.
type ValueOptions struct {
	Strict bool // a key without a field is an error
	// MayLackKeys leaves a field without a key zero, as JSON APIs do. Beside a key without a field,
	// that is still an error, because the two are probably different names for one thing.
	MayLackKeys bool
}

// NewValues returns a converter. It is not safe for concurrent use.
func NewValues(o ValueOptions) *Values {
	newOne := func() *fitter {
		f := newFitter(nil, &Reader{}, &ReaderOptions{Type: anyType, Strict: o.Strict, MaxRecord: math.MaxInt})
		f.heldErr = io.EOF // the fitter has no scanner, so it must not look ahead
		f.isValue, f.mayLackKeys = true, o.MayLackKeys
		f.conv.numbers.lacksFlags = true
		return f
	}
	return &Values{quick: newOne(), slow: newOne()}
}

// Fit returns valid JSON with its conversions for a type. The error continues a sentence about the
// value.
func (v *Values) Fit(value []byte, t *Type) ([]byte, error) {
	value, t = trimBlank(value), t.complete()
	if isNull(value) && !t.mayBeNull() && t.method != rawMessageMethod {
		return nil, &noValueError{"is null", t}
	}
	// A type with tags needs convert, which renames the keys that encoding/json would not find.
	if !t.hasTags && v.quick.fitsAsItIs(value, t) {
		return value, nil
	}
	f := v.slow
	f.startOver(t)
	value = f.convert(Record{JSON: value})
	if f.misfit != "" {
		return nil, errors.New(f.misfit)
	}
	// A value has no lines, so drop the line from the error.
	if e, ok := errors.AsType[*scan.LineError](f.fileErr); ok {
		return nil, e.Err
	}
	return value, f.fileErr
}

// FitInput is Fit for the input of a function. Together with an error, it returns JSON that the
// function cannot read, so that the input fails with that cause.
func (v *Values) FitInput(input []byte, t *Type) ([]byte, error) {
	fitted, err := v.Fit(input, t)
	if err != nil {
		return appendUnreadable(nil, t.complete(), plainjson.UnfitMark+"the input "+err.Error()), err
	}
	return fitted, nil
}

// MayNeedFit reports whether FitInput may find something in an input that the function's own decoder
// would miss. That needs a key, a text, a list or null.
func MayNeedFit[J ~[]byte](input J) bool { return bytes.ContainsAny(input, `"[n`) }

// FitAll returns the inputs of a single task with the conversions of FitInput. An input that is no
// JSON stays as it is.
func FitAll[J ~[]byte](inputs []J, t *Type) (fitted []J) {
	values := NewValues(ValueOptions{MayLackKeys: true})
	for _, input := range inputs {
		if plainjson.Valid(input) {
			input, _ = values.FitInput(input, t) // the input then fails with the cause
		}
		fitted = append(fitted, input)
	}
	return fitted
}

// startOver makes the fitter forget all that it has learnt from earlier records, and sets its type.
func (f *fitter) startOver(t *Type) {
	f.typ, f.listType = t, t
	f.hasConverted, f.fileErr = false, nil
	f.conv.numbers.shown = 0
	clear(f.similar)
	clear(f.styles)
	clear(f.searched)
	clear(f.checkedFields)
}

// zeroAdvice returns advice on how to accept zeros for fields. --zero applies only to files.
func (f *fitter) zeroAdvice(fields ...string) string {
	if f.isValue {
		return "the tag option omitempty accepts the zero value"
	}
	return zeroAdvice(fields...)
}
