package records

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
)

// This file has the helpers that walk and build the text of JSON without decoding it. Those that
// walk it rely on valid JSON.

// blank is the white space of JSON.
const blank = " \t\r\n"

// trimBlank removes the white space of JSON around b.
func trimBlank(b []byte) []byte {
	if len(b) > 0 && b[0] > ' ' && b[len(b)-1] > ' ' { // usual, and much faster
		return b
	}
	return bytes.Trim(b, blank)
}

// isNull reports whether a JSON value is null or absent.
func isNull(value []byte) bool { return len(value) == 0 || value[0] == 'n' }

// isNested reports whether a JSON value is an object or a list.
func isNested(value []byte) bool { return value[0] == '{' || value[0] == '[' }

// members yields the keys and values of a valid JSON object, or the elements of an array with
// nil keys. It yields nothing for other values.
func members(b []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		if !isNested(b) {
			return
		}
		rest := b[1 : len(b)-1]
		for {
			var key, value []byte
			if b[0] == '{' {
				key, rest = cutValue(rest)
			}
			value, rest = cutValue(rest)
			if len(value) == 0 || !yield(key, value) {
				return
			}
		}
	}
}

// cutValue splits a part of valid JSON after its first key or value.
func cutValue(b []byte) (value, rest []byte) {
	for len(b) > 0 && (b[0] <= ' ' || b[0] == ',' || b[0] == ':') {
		b = b[1:]
	}
	if len(b) == 0 {
		return nil, nil
	}
	end := skipValue(b, 0)
	return b[:end], b[end:]
}

// unquote returns the text of a valid JSON string.
func unquote(key []byte) string {
	if bytes.IndexByte(key, '\\') < 0 {
		return string(key[1 : len(key)-1])
	}
	var s string
	_ = json.Unmarshal(key, &s) // it is valid
	return s
}

// skipSeparators returns the position after the white space, commas and colons at a position inside
// a list or object.
func skipSeparators(b []byte, pos int) int {
	for b[pos] <= ' ' || b[pos] == ',' || b[pos] == ':' {
		pos++
	}
	return pos
}

// skipString returns the position after a string.
func skipString(b []byte, pos int) int {
	for {
		pos += 1 + bytes.IndexByte(b[pos+1:], '"')
		backslashes := 0
		for b[pos-1-backslashes] == '\\' {
			backslashes++
		}
		// An odd number of backslashes escapes the quotation mark.
		if backslashes%2 == 0 {
			return pos + 1
		}
	}
}

// skipValue returns the position after any value.
func skipValue(b []byte, pos int) int {
	switch b[pos] {
	case '"':
		return skipString(b, pos)
	case '{', '[':
		return skipNested(b, pos)
	}
	for pos < len(b) && b[pos] > ' ' && b[pos] != ',' && b[pos] != ']' && b[pos] != '}' {
		pos++
	}
	return pos
}

// skipNested returns the position after a list or object.
func skipNested(b []byte, pos int) int {
	for depth := 0; ; pos++ {
		switch b[pos] {
		case '"':
			pos = skipString(b, pos) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if depth == 0 {
			return pos + 1
		}
	}
}

// appendText appends s as a JSON string.
func appendText(b []byte, s string) []byte {
	return plainjson.AppendText(b, s)
}

// keyWithColon returns the beginning of an object's member: its name as JSON, and a colon.
func keyWithColon(name string) []byte { return append(appendText(nil, name), ':') }

// appendKey begins a member of the object or list that is open at the end of b. The key is nil in a
// list.
func appendKey(b, key []byte) []byte {
	if last := b[len(b)-1]; last != '{' && last != '[' {
		b = append(b, ',')
	}
	if key == nil {
		return b
	}
	return append(append(b, key...), ':')
}

// quote quotes a text for a message and shortens it.
func quote[T string | []byte](s T) string {
	const maxRunes = 60
	if r := []rune(string(s[:min(len(s), utf8.UTFMax*maxRunes)])); len(r) > maxRunes {
		return fmt.Sprintf("%q…", string(r[:maxRunes]))
	}
	return fmt.Sprintf("%q", string(s))
}
