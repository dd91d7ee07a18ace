package present

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

const (
	maxDepth       = 12  // levels of lists and objects in a line
	maxLineMembers = 100 // members of each list or object in a line
)

// Line returns a value on one line. A line of more than limit bytes is cut, and ends with "…". Long
// lists end with the number of omitted elements.
func Line(v Value, limit int) string {
	const endBytes = len(", … 1,000,000 more]") // kept free for the end of a long list
	w := lineWriter{limit: max(limit-endBytes, limit/2), onlyFloats: hasOnlyFloats(v.Type)}
	data, cut := v.forPeople()
	if v.isTuple() && isList(data) {
		w.writeMembers(data, !cut, 0, "()")
	} else {
		w.writeValue(data, !cut, 0)
	}
	return Clip(w.String(), limit)
}

// hasOnlyFloats reports whether the strings in the JSON of a type are numbers, such as "NaN".
func hasOnlyFloats(goType string) bool {
	elem := strings.TrimLeft(goType, "[]*0123456789")
	// "mat." begins the matrices and vectors of gonum.
	return elem == "float64" || elem == "float32" || elem == "complex128" || elem == "complex64" || strings.HasPrefix(elem, "mat.")
}

// lineWriter writes JSON for people. It stops soon after limit bytes.
type lineWriter struct {
	strings.Builder
	limit      int
	onlyFloats bool // strings are numbers such as "NaN", and get no quotes
}

// writeValue writes a value that lies in depth lists and objects. whole is false if data lacks its
// end.
func (w *lineWriter) writeValue(data []byte, whole bool, depth int) {
	remaining := max(w.limit-w.Len(), 1)
	switch {
	case isList(data):
		w.writeMembers(data, whole, depth, "[]")
	case isObject(data):
		w.writeMembers(data, whole, depth, "{}")
	case isString(data) && !w.onlyFloats:
		w.WriteString(strconv.Quote(unquote(data, remaining)))
	default:
		const numberBytes = 64 // Never cut a number to fit, because its exponent is at the end.
		w.WriteString(oneLine(unquote(data, max(remaining, numberBytes))))
	}
}

// writeMembers writes a list or object between two brackets.
func (w *lineWriter) writeMembers(data []byte, whole bool, depth int, brackets string) {
	w.WriteByte(brackets[0])
	written, omitted, separator := 0, 0, ""
	for m := range orderedMembers(data) {
		isFull := omitted > 0 || written == maxLineMembers || depth == maxDepth || w.Len() >= w.limit
		isCutScalar := !m.whole && !isList(m.value) && !isObject(m.value) && !isString(m.value)
		if isFull || isCutScalar { // a part of a number would look like another number
			omitted++
			continue
		}
		w.WriteString(separator)
		if m.key != nil {
			w.WriteString(strconv.Quote(unquote(m.key, MaxCellBytes)) + ": ")
		}
		w.writeValue(m.value, m.whole, depth+1)
		written++
		separator = ", "
	}
	if !whole {
		w.WriteString(separator + cutMark)
	} else if omitted > 0 {
		w.WriteString(separator + cutMark + " " + Count(omitted) + " more")
	}
	w.WriteByte(brackets[1])
}

// JSONText returns at most limit bytes of a value, with indentation if it is long and fits.
func JSONText(value json.RawMessage, limit int) string {
	const maxBrackets = 1000 // indentation grows with the square of the depth
	if len(value) > limit {
		return Clip(string(value[:limit+1]), limit)
	}
	isLong := len(value) > MaxCellBytes/2
	brackets := bytes.Count(value, []byte("[")) + bytes.Count(value, []byte("{"))
	var indented bytes.Buffer
	if isLong && brackets <= maxBrackets && json.Indent(&indented, value, "", "  ") == nil && indented.Len() <= limit {
		return indented.String()
	}
	return string(value)
}
