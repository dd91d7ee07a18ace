package plainjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"reflect"
	"sync"

	"farm/internal/base/text/jsonfields"
)

// A field with a tag such as `json:"Amount (€)"` has two keys. farm writes the name of the field,
// as Go 1.26 does, while encoding/json of Go 1.27 expects the name in the tag, its alias. This file
// rewrites the keys so that encoding/json can read farm's JSON.

// Unmarshal is json.Unmarshal for JSON that farm may have written.
func Unmarshal(j []byte, v any) error { return json.Unmarshal(WithAliases(j, reflect.TypeOf(v)), v) }

// WithAliases returns JSON in which each field with an alias has the key that encoding/json expects
// for the type. It returns invalid JSON unchanged.
func WithAliases(j []byte, t reflect.Type) []byte {
	if !HasAlias(t) {
		return j
	}
	r := renamer{in: j, parser: jsontext.NewDecoder(bytes.NewReader(j), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))}
	if r.renameInValue(t) != nil {
		return j
	}
	return append(r.out, j[r.copied:]...)
}

// knownAliases has the results of HasAlias by their types.
var knownAliases sync.Map

// HasAlias reports whether encoding/json can reach a field with an alias from a type.
func HasAlias(t reflect.Type) bool {
	if t == nil || !hasParts(t) {
		return false
	}
	found, known := knownAliases.Load(t)
	if !known {
		found = findAlias(t, map[reflect.Type]bool{})
		knownAliases.Store(t, found)
	}
	return found.(bool)
}

func findAlias(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || !hasParts(t) || t.Kind() == reflect.Interface || ReadsItself(t) {
		return false
	}
	seen[t] = true
	if t.Kind() != reflect.Struct {
		return findAlias(t.Elem(), seen)
	}
	for _, f := range FieldsOf(t) {
		if f.Fate == jsonfields.Shown && (f.Alias != "" || findAlias(f.Type, seen)) {
			return true
		}
	}
	return false
}

// renamer copies JSON, and replaces keys by aliases.
type renamer struct {
	in, out []byte
	copied  int // r.out covers r.in[:copied]
	parser  *jsontext.Decoder
}

// renameInValue reads the next value, which is meant for the type t, and renames the keys in it.
func (r *renamer) renameInValue(t reflect.Type) error {
	kind := r.parser.PeekKind()
	switch {
	case !HasAlias(t) || (kind != '{' && kind != '['):
		return r.parser.SkipValue()
	case t.Kind() == reflect.Pointer:
		return r.renameInValue(t.Elem())
	case kind == '[' && t.Kind() == reflect.Struct:
		return r.parser.SkipValue() // encoding/json reports the mismatch later
	}
	_, err := r.parser.ReadToken()
	for err == nil && r.parser.PeekKind() != '}' && r.parser.PeekKind() != ']' {
		if t.Kind() == reflect.Struct {
			err = r.renameInMember(t)
		} else {
			err = r.renameInValue(t.Elem()) // an element, or the key of a map, which is skipped
		}
	}
	if err == nil {
		_, err = r.parser.ReadToken()
	}
	return err
}

// renameInMember reads the next key and value of an object for the struct type t.
func (r *renamer) renameInMember(t reflect.Type) error {
	quoted, err := r.parser.ReadValue()
	if err != nil {
		return err
	}
	key, _ := jsontext.AppendUnquote(nil, quoted) // invalid text matches no field
	f := jsonfields.Find(FieldsOf(t), string(key))
	if f == nil {
		return r.parser.SkipValue()
	}
	if f.Alias != "" {
		expected := f.Alias
		// The run-time tag of a cell's struct hides the alias from encoding/json.
		if isOfCell := string(t.FieldByIndex(f.Path).Tag) != f.Tag; isOfCell {
			expected = f.Key
		}
		keyEnd := int(r.parser.InputOffset())
		r.out = append(r.out, r.in[r.copied:keyEnd-len(quoted)]...)
		r.out = AppendText(r.out, expected)
		r.copied = keyEnd
	}
	return r.renameInValue(f.Type)
}
