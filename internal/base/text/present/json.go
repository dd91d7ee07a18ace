package present

import (
	"bytes"
	"encoding/json"
	"iter"
	"math"
	"strconv"
	"strings"
)

// This file walks through JSON without copying it. Package encoding/json does not suit, because a
// value for people can end in the middle, and its complete parts are still worth showing.

// MaxElements is the greatest length of a list that Elements splits. Each element needs far more
// memory than its JSON.
const MaxElements = 1_000_000

// Elements returns the elements of a list, or nil for another value, a list without its end, or one
// with more than MaxElements.
func Elements(value json.RawMessage) (list []json.RawMessage) {
	if n, whole := valueLength(value); !isList(value) || !whole || n < len(value) || memberCount(value) > MaxElements {
		return nil
	}
	for _, element := range members(value) {
		list = append(list, element)
	}
	return list
}

func isList(value []byte) bool   { return len(value) > 0 && value[0] == '[' }
func isObject(value []byte) bool { return len(value) > 0 && value[0] == '{' }
func isString(value []byte) bool { return len(value) > 0 && value[0] == '"' }
func isNull(value []byte) bool   { return string(value) == "null" }

// members returns the complete members of a list or object. Their keys are JSON, and nil in a list.
func members(value []byte) iter.Seq2[[]byte, []byte] { return completeOnly(partialMembers(value)) }

// completeOnly returns the keys and values of the members that have their end.
func completeOnly(all iter.Seq[member]) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, member []byte) bool) {
		for m := range all {
			if !m.whole || !yield(m.key, m.value) {
				return
			}
		}
	}
}

type member struct {
	key, value []byte
	whole      bool // false if the input ends in this member
}

// partialMembers is like members, but includes a last member that lacks its end.
func partialMembers(value []byte) iter.Seq[member] {
	return func(yield func(member) bool) {
		if !isList(value) && !isObject(value) {
			return
		}
		for rest := skipSeparators(value[1:]); len(rest) > 0 && rest[0] != ']' && rest[0] != '}'; {
			var key []byte
			if isObject(value) {
				n, _ := valueLength(rest)
				key, rest = rest[:n], skipSeparators(rest[n:])
			}
			n, whole := valueLength(rest)
			// A value at the very end of the input may be cut, as 12 may be the start of 123.
			whole = whole && n > 0 && n < len(rest)
			if !yield(member{key: key, value: rest[:n], whole: whole}) || n == 0 {
				return
			}
			rest = skipSeparators(rest[n:])
		}
	}
}

// memberCount returns the number of complete members of a list or object.
func memberCount(value []byte) (n int) {
	for range members(value) {
		n++
	}
	return n
}

func isSeparator(c byte) bool { return c == ',' || c == ':' || c <= ' ' }

func skipSeparators(b []byte) []byte {
	for len(b) > 0 && isSeparator(b[0]) {
		b = b[1:]
	}
	return b
}

// valueLength returns the bytes of the value with which b begins. whole is false if a bracket or
// string is not closed.
func valueLength(b []byte) (n int, whole bool) {
	depth, quoted := 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
			if !quoted && depth == 0 {
				return i + 1, true
			}
		case quoted: // brackets in a string are text
		case c == '[' || c == '{':
			depth++
		case c == ']' || c == '}':
			if depth == 0 {
				return i, true
			}
			depth--
			if depth == 0 {
				return i + 1, true
			}
		case depth == 0 && isSeparator(c):
			return i, true
		}
	}
	return len(b), depth == 0 && !quoted
}

// unquote returns a JSON string as text, cut after limit bytes. It leaves other values as they are.
func unquote(value []byte, limit int) string {
	const longestEscape = len(`\ud83d\ude00`)
	if !isString(value) {
		return Clip(string(value[:min(len(value), limit+1)]), limit)
	}
	var text string
	// Decode only as much as the limit can need.
	head := value[:min(len(value), longestEscape*(limit+2))]
	if json.Unmarshal(head, &text) == nil {
		return Clip(text, limit)
	}
	// The string lacks its end. Close it, and step back if the cut is inside an escape.
	for end := len(head); end > max(0, len(head)-longestEscape); end-- {
		if json.Unmarshal(append(bytes.Clone(head[:end]), '"'), &text) == nil {
			return Clip(strings.TrimSuffix(text, cutMark)+cutMark, limit)
		}
	}
	return Clip(string(head), limit)
}

// parseNumber returns the value of a number, or NaN and false. JSON has NaN and the infinities as
// strings.
func parseNumber(value []byte) (float64, bool) {
	switch string(value) {
	case `"NaN"`:
		return math.NaN(), true
	case `"+Inf"`:
		return math.Inf(1), true
	case `"-Inf"`:
		return math.Inf(-1), true
	}
	if len(value) > 0 && (value[0] == '-' || ('0' <= value[0] && value[0] <= '9')) {
		if n, err := strconv.ParseFloat(string(value), 64); err == nil {
			return n, true
		}
	}
	return math.NaN(), false
}
