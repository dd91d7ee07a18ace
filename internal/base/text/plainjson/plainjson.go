// Package plainjson writes and measures the JSON of users' values, so that escapes do not count
// against limits. It also finds the data that encoding/json would silently lose or change, such as
// unexported fields and invalid UTF-8.
package plainjson

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// Marshal is like json.Marshal, but it does not escape <, > and &.
func Marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	return b.Bytes()[:b.Len()-1], nil // without the line break
}

// Valid is like json.Valid, but much faster for a number without an exponent.
func Valid(j []byte) bool { return IsDecimal(j) || json.Valid(j) }

// IsDecimal reports whether j is a JSON number without an exponent.
func IsDecimal(j []byte) bool {
	if len(j) > 0 && j[0] == '-' {
		j = j[1:]
	}
	integerDigits := len(j) // number of digits before the point
	for i, c := range j {
		hasPoint := integerDigits < len(j)
		if c == '.' && !hasPoint && i < len(j)-1 {
			integerDigits = i
		} else if c < '0' || c > '9' {
			return false
		}
	}
	return integerDigits == 1 || (integerDigits > 1 && j[0] != '0') // JSON forbids leading zeros
}

// Size returns the length of a JSON text, in which each escape counts like the character for which
// it stands.
func Size(text []byte) int {
	const unicodeEscapeBytes = len(`\u0000`)
	size := len(text)
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 || i+1 == len(text) {
			return size
		}
		escapeBytes, charBytes := len(`\n`), 1
		text = text[i:]
		if text[1] == 'u' && len(text) >= unicodeEscapeBytes {
			r, _ := strconv.ParseUint(string(text[2:unicodeEscapeBytes]), 16, 16) // callers refuse invalid JSON
			escapeBytes, charBytes = unicodeEscapeBytes, utf8.RuneLen(rune(r))
			if utf16.IsSurrogate(rune(r)) {
				// A pair of surrogates stands for four bytes.
				charBytes = utf8.UTFMax / 2
			}
		}
		size += charBytes - escapeBytes
		text = text[escapeBytes:]
	}
}

// OrNull returns j, or null if j is empty.
func OrNull(j []byte) []byte {
	if len(j) == 0 {
		return []byte("null")
	}
	return j
}

// MayDiffer reports whether farm's own JSON for a result may differ from j, the output of Marshal.
// Marshal writes an empty object for unexported data, replaces invalid UTF-8, and uses the alias of
// a field as its key.
func MayDiffer(result any, j []byte) bool {
	return bytes.Contains(j, []byte("{}")) || HasReplacement(j) || HasAlias(reflect.TypeOf(result))
}

// HasReplacement reports whether a JSON text has the replacement for invalid UTF-8.
func HasReplacement(j []byte) bool {
	return bytes.Contains(j, []byte(`\ufffd`)) || bytes.Contains(j, []byte("\ufffd"))
}
