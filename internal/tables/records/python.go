package records

import (
	"bytes"
	"encoding/json"
)

// pythonWords has farm's notation for the words with which Python writes floats that JSON lacks.
var pythonWords = map[string]string{
	"NaN": `"NaN"`, "Infinity": `"+Inf"`, "-Infinity": `"-Inf"`,
	"nan": `"NaN"`, "inf": `"+Inf"`, "-inf": `"-Inf"`,
}

// withoutPythonWords returns JSON in which farm's notation replaces these words. It returns b if it has none.
func withoutPythonWords(b []byte) []byte {
	var out []byte
	done, inString := 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == '-' || c == 'N' || c == 'n' || c == 'I' || c == 'i'):
			n := bytes.IndexAny(b[i:], blank+`,:]}"`)
			if n < 0 {
				n = len(b) - i
			}
			isKey := i+n < len(b) && b[i+n] == ':'
			if word, ok := pythonWords[string(b[i:i+n])]; ok && !isKey {
				out, done = append(append(out, b[done:i]...), word...), i+n
			}
			i += n - 1
		}
	}
	if out == nil {
		return b
	}
	return append(out, b[done:]...)
}

// isPythonJSON reports whether b is one JSON value, in which Python's words may stand for numbers.
func isPythonJSON(b []byte) bool { return json.Valid(withoutPythonWords(b)) }
