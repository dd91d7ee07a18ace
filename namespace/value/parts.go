package value

// This file lets package gotypes ask for the JSON of any value inside a unit.

// load checks a unit, and prepares a zero writer for its values. It returns the number of roots.
func (w *jsonWriter) load(data []byte, opt MarshalOptions) (roots int) {
	w.data, w.opt = data, opt.withDefaults()
	roots = len(w.indexObjects())
	w.types = make([]*jsonTypeInfo, len(w.descs))
	return roots
}

// valueJSON returns the JSON of the value of type t at the present offset. The result is valid until the next call.
func (w *jsonWriter) valueJSON(t int) []byte {
	w.out, w.open = w.out[:0], nil
	if w.descs[t].kind > kString {
		w.open = map[valueKey]int{}
	}
	w.value(t, true)
	return w.out
}

// errorJSON is like valueJSON for a variable of type error, whose JSON is its text.
func (w *jsonWriter) errorJSON(t int) []byte {
	w.out = w.out[:0]
	w.errorText(t)
	return w.out
}

// isSpecial reports whether the JSON of type t does not follow from its kind, as for a type with a JSON method.
func (w *jsonWriter) isSpecial(t int) bool { return w.typeInfo(t).special }
