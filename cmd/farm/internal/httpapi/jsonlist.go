package httpapi

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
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

// UnmarshalJSONFrom reads an array or null. Its error names the field, which encoding/json does not
// add to the error of a method.
func (l *jsonList) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	text, err := decoder.ReadValue()
	if err != nil {
		return err
	}
	if text.Kind() == jsontext.KindBeginArray {
		*l = bytes.Clone(text)
		return nil
	}
	*l = nil
	err = json.Unmarshal(text, new([]json.RawMessage)) // accepts only null
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		typeErr.Field = decoder.StackPointer().LastToken()
	}
	return err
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
