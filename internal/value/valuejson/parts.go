package valuejson

import "farm/internal/value/codec"

// This file lets package gotypes ask for the JSON of any value inside a unit.

// Load checks a unit, and prepares a zero writer for its values. It returns the number of roots.
func (w *Writer) Load(data []byte, opt MarshalOptions) (roots int) {
	w.Data, w.Options = data, opt.withDefaults()
	roots = len(w.IndexObjects())
	w.types = make([]*jsonTypeInfo, len(w.Descs))
	return roots
}

// ValueJSON returns the JSON of the value of type t at the present offset. The result is valid
// until the next call.
func (w *Writer) ValueJSON(t int) []byte {
	w.out, w.open = w.out[:0], nil
	// A value that is not basic can contain itself, so turn on the detection of cycles.
	if w.Descs[t].Kind > codec.String {
		w.open = map[valueKey]int{}
	}
	w.value(t, true)
	return w.out
}

// ErrorJSON is like ValueJSON for a variable of type error, whose JSON is its text.
func (w *Writer) ErrorJSON(t int) []byte {
	w.out = w.out[:0]
	w.errorText(t)
	return w.out
}

// IsSpecial reports whether the JSON of type t does not follow from its kind, as for a type with a
// JSON method.
func (w *Writer) IsSpecial(t int) bool { return w.typeInfo(t).special }
