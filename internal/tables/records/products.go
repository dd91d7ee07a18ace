package records

import (
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"

	"farm/internal/tables/scan"
)

// Products converts the results of an earlier job for a parameter of the next job's function, by
// the rules for the records of a JSON file. It treats each result as a file of its own, so that the
// outcome does not depend on which results share a batch.
type Products struct {
	strict bool
	quick  *fitter // only recognizes the results that fit as they are, so it learns nothing from them
}

// NewProducts returns a Products. With strict, a key without a field is an error.
func NewProducts(strict bool) *Products {
	p := &Products{strict: strict}
	p.quick = p.newFitter(anyType)
	return p
}

func (p *Products) newFitter(t *Type) *fitter {
	f := newFitter(nil, &Reader{}, &ReaderOptions{Type: t, Strict: p.strict, MaxRecord: math.MaxInt})
	// The fitter has no scanner, so io.EOF in heldErr keeps it from looking ahead.
	f.heldErr = io.EOF
	f.isProduct = true
	f.conv.numbers.lacksFlags = true
	return f
}

// Fit returns valid JSON with its conversions for a type. The error continues a sentence about the
// result.
func (p *Products) Fit(result []byte, t *Type) ([]byte, error) {
	result, t = trimBlank(result), t.complete()
	if isNull(result) && !t.mayBeNull() && t.method != rawMessageMethod {
		return nil, &noValueError{"is null", t}
	}
	// A type with tags needs convert, which renames the keys that encoding/json would not find.
	if !t.hasTags && p.quick.fitsAsItIs(result, t) {
		return result, nil
	}
	f := p.newFitter(t)
	result = f.convert(Record{JSON: result})
	if f.misfit != "" {
		return nil, errors.New(f.misfit)
	}
	// A result has no lines, so drop the line from the error.
	if e, ok := errors.AsType[*scan.LineError](f.fileErr); ok {
		return nil, e.Err
	}
	return result, f.fileErr
}

// zeroAdvice returns advice on how to accept zeros for fields. --zero does not apply to the results
// of an earlier job.
func (f *fitter) zeroAdvice(fields ...string) string {
	if f.isProduct {
		return "the tag option omitempty accepts the zero value"
	}
	return zeroAdvice(fields...)
}

// TakesNothing reports whether t, which comes from Parameters, describes a function without
// parameters.
func (t *Type) TakesNothing() bool { return t.Kind == Any && t.Name == "" }

// Arguments returns the types of count arguments, one from each earlier job. t comes from
// Parameters. A single parameter that is a list takes several arguments as its elements. A single
// argument for several parameters is an array with a value for each.
func (t *Type) Arguments(count int) ([]*Type, error) {
	parameters := []*Type{t}
	if t.Tuple && count > 1 {
		parameters = nil
		for _, f := range t.Fields {
			parameters = append(parameters, f.Type)
		}
	} else if element, isList := t.Element(); count > 1 && isList && !t.lengthDiffers(count) {
		parameters = nil
		for range count {
			parameters = append(parameters, element)
		}
	}
	if len(parameters) != count {
		return nil, fmt.Errorf("the function gets one argument from each earlier job, which makes %d, but it takes %d", count, len(parameters))
	}
	return parameters, nil
}

// Element returns the type of the elements, and reports whether the type takes a list. A nil type
// takes any JSON, and so do its elements.
func (t *Type) Element() (element *Type, isList bool) {
	if t == nil {
		return nil, true
	}
	t = t.complete()
	switch {
	case t.Kind == List, t.Kind == Bytes:
		return t.Elem, true
	case t.Kind == Any, t.readsOwnJSON():
		return anyType, true
	}
	return nil, false
}

// CheckLength returns an error if the type, which can be nil, is an array of another length.
func (t *Type) CheckLength(n int) error {
	if t == nil {
		return nil
	}
	return t.checkLength(n)
}

// NewPlain returns a new variable for a type that is a text, a slice of bytes or a number. For all
// other types it returns the zero Value.
func (t *Type) NewPlain() reflect.Value {
	var plain any
	switch {
	case t.Pointer, t.method != noMethod:
		return reflect.Value{}
	case t.Kind == String:
		plain = new(string)
	case t.Kind == Bytes && !t.isArray:
		plain = new([]byte)
	case t.Kind == Integer && t.Unsigned:
		plain = new(uint64)
	case t.Kind == Integer && t.Bits > 0: // 0 bits mean an integer of any size
		plain = new(int64)
	case t.Kind == Float && t.Name != "json.Number":
		plain = new(float64)
	}
	return reflect.Indirect(reflect.ValueOf(plain))
}
