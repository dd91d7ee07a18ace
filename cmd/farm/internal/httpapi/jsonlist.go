package httpapi

import (
	"bytes"
	"encoding/json"
	"iter"
	"net/http"
	"slices"
	"strings"
)

// This file walks through the JSON of a request without decoding it, which needs little memory.

// MaxElements is the number of elements that the lists and objects of a request can have together,
// apart from its inputs.
const MaxElements = 1_500_000

// jsonSpace has the characters that JSON allows between its tokens.
const jsonSpace = " \t\r\n"

// jsonList is a JSON array that stays one text, because a slice of tiny elements needs many times
// their size. It is nil if the request lacks it.
type jsonList []byte

// UnmarshalJSON implements json.Unmarshaler.
func (l *jsonList) UnmarshalJSON(text []byte) error {
	if text[0] != '[' {
		*l = nil
		return json.Unmarshal(text, new([]json.RawMessage)) // accepts only null
	}
	*l = bytes.Clone(text)
	return nil
}

func (l jsonList) len() (n int) {
	for range jsonElements(l) {
		n++
	}
	return n
}

// slice returns the elements, which share the memory of the list. It is nil for a nil list.
func (l jsonList) slice() []json.RawMessage {
	if l == nil {
		return nil
	}
	return slices.AppendSeq(make([]json.RawMessage, 0, l.len()), jsonElements(l))
}

// compacted yields the elements without space between their tokens, as the inputs of a map.
func (l jsonList) compacted(yield func(json.RawMessage, error) bool) {
	for element := range jsonElements(l) {
		var err error
		if bytes.ContainsAny(element, jsonSpace) {
			var b bytes.Buffer
			err = json.Compact(&b, element)
			element = b.Bytes()
		}
		if !yield(element, err) || err != nil {
			return
		}
	}
}

// jsonElements yields the elements of the array, or the members of the object, with which a text
// begins. It yields nothing for other values. It accepts any text, but the elements of invalid JSON
// have no meaning.
func jsonElements(text []byte) iter.Seq[json.RawMessage] {
	return func(yield func(json.RawMessage) bool) {
		text := bytes.TrimLeft(text, jsonSpace)
		if len(text) == 0 || !strings.Contains("[{", string(text[:1])) {
			return
		}
		start := 1 // of the present element
		depth := 1 // open brackets, including the first byte
		for i := 1; i < len(text) && depth > 0; i++ {
			switch text[i] {
			case '"':
				i = endOfString(text, i)
				continue
			case '[', '{':
				depth++
			case ']', '}':
				depth--
			}
			endsElement := depth == 0 || (depth == 1 && text[i] == ',')
			if !endsElement {
				continue
			}
			if part := bytes.Trim(text[start:i], jsonSpace); len(part) > 0 && !yield(slices.Clip(part)) {
				return
			}
			start = i + 1
		}
	}
}

// endOfString returns the index of the quotation mark that ends the string at start, or of the last
// byte of the text.
func endOfString(text []byte, start int) int {
	for i := start + 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return i
		}
	}
	return len(text) - 1
}

// jsonMembers yields the names, in lower case, and the values of the object with which a text
// begins.
func jsonMembers(object []byte) iter.Seq2[string, json.RawMessage] {
	return func(yield func(string, json.RawMessage) bool) {
		for member := range jsonElements(object) {
			var name string
			end := endOfString(member, 0) + 1
			if json.Unmarshal(member[:end], &name) != nil { // the decoder explains the mistake
				return
			}
			if !yield(strings.ToLower(name), bytes.TrimLeft(member[end:], jsonSpace+":")) {
				return
			}
		}
	}
}

// checkElements refuses a request whose decoded form would be too large.
func checkElements(object []byte) error {
	n := 0
	for name, value := range jsonMembers(object) {
		if name != "inputs" && name != "input" {
			n += jsonList(value).len()
		}
	}
	if n > MaxElements {
		return refuse(http.StatusRequestEntityTooLarge, "the lists and objects of the request have %d elements besides its inputs, the limit is %d", n, MaxElements)
	}
	return nil
}

// checkFieldsOnce refuses a JSON object with two different values for one field, because only the
// last would count.
func checkFieldsOnce(object []byte) error {
	seen := map[string]json.RawMessage{}
	for name, value := range jsonMembers(object) {
		if earlier, twice := seen[name]; twice && !bytes.Equal(earlier, value) {
			return badRequest("the body has two values for the field %s", name)
		}
		seen[name] = value
	}
	return nil
}
