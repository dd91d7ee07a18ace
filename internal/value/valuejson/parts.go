package valuejson

import "farm/internal/value/codec"

// This file lets package gotypes ask for the JSON of any value inside a unit, the codec's encoding
// of variables. It calls Load once. For each value it then sets the Writer's Offset, and passes the
// number of the value's type in the unit.

// Load checks a unit, and prepares a zero writer for its values. It returns the number of roots.
func (w *Writer) Load(data []byte, opt MarshalOptions) (roots int) {
	w.Data, w.Options = data, opt.withDefaults()
	roots = len(w.IndexObjects())
	w.types = make([]*jsonTypeInfo, len(w.Descs))
	return roots
}

// ValueJSON returns the JSON of the value of type typ at the present offset. The result is valid
// until the next call.
func (w *Writer) ValueJSON(typ int) []byte {
	w.out, w.ancestors = w.out[:0], nil
	// A value that is not basic can contain itself, so turn on the detection of cycles.
	if w.Descs[typ].Kind > codec.String {
		w.ancestors = map[valueKey]int{}
	}
	w.value(typ, isAddressable)
	return w.out
}

// ErrorJSON is like ValueJSON for a variable of type error, whose JSON is its text.
func (w *Writer) ErrorJSON(typ int) []byte {
	w.out = w.out[:0]
	w.errorText(typ)
	return w.out
}

// IsSpecial reports whether the JSON of type typ does not follow from its kind, as for a type with
// a JSON method.
func (w *Writer) IsSpecial(typ int) bool { return w.typeInfo(typ).special }
