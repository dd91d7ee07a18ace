package host

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/program/protocol"
)

// The key unit_price in a JSON input does not fill the field UnitPrice. A client renames such keys
// before it sends an input. This file refuses the keys that arrive without that renaming, for
// example in a subtask, because the field would silently stay zero.

// isBatchOfMap reports whether a request comes from a map, whose client warns of such keys itself.
// The IDs of its tasks have the form JOB.POSITION.
func isBatchOfMap(req *protocol.Request) bool {
	position, ok := strings.CutPrefix(req.Task, req.Job+".")
	hasOnlyDigits := strings.Trim(position, "0123456789") == ""
	return ok && req.Job != "" && hasOnlyDigits
}

// checkKeys returns an error if a key of an input has missed its field.
func (c *caller) checkKeys(t reflect.Type, input []byte) error {
	if !c.checksKeys || bytes.IndexByte(input, '{') < 0 || isPredeclaredOnly(t) {
		return nil
	}
	var tree any
	_ = json.Unmarshal(input, &tree) // the input is valid, because it was decoded into the parameter
	if key, field := missedKey(t, tree); key != "" {
		return fmt.Errorf("the key %.100q does not fill the field %s, which would stay zero: give the field the tag `json:%.100[1]q`", key, field)
	}
	return nil
}

// missedKey finds a field that no key of the decoded JSON fills, although a key has the same
// letters and digits, as with unit_price and UnitPrice. It returns that key and that field.
func missedKey(t reflect.Type, tree any) (key, field string) {
	object, _ := tree.(map[string]any)
	elements, _ := tree.([]any)
	if len(object)+len(elements) == 0 || plainjson.ReadsJSON(t) {
		return "", ""
	}
	switch t.Kind() {
	case reflect.Pointer:
		return missedKey(t.Elem(), tree)
	case reflect.Struct:
		return missedKeyOfStruct(t, object)
	case reflect.Map, reflect.Slice, reflect.Array:
		for _, element := range slices.AppendSeq(elements, maps.Values(object)) {
			key, field = missedKey(t.Elem(), element)
			if key != "" {
				break
			}
		}
	}
	return key, field
}

func missedKeyOfStruct(t reflect.Type, object map[string]any) (key, field string) {
	keys := slices.Sorted(maps.Keys(object))
	for _, f := range plainjson.FieldsOf(t) {
		if f.Fate != jsonfields.Shown { // JSON does not fill this field
			continue
		}
		name := f.Key
		fillsField := func(key string) bool { return jsonfields.MatchKey(key, name, f.Alias) != jsonfields.NoMatch }
		// A key such as _id is not meant for the field ID, unless a tag says so.
		isSimilar := func(key string) bool {
			return !strings.HasPrefix(key, "_") && lettersAndDigits(key) == lettersAndDigits(name)
		}
		if i := slices.IndexFunc(keys, fillsField); i >= 0 {
			key, field = missedKey(f.Type, object[keys[i]])
		} else if i := slices.IndexFunc(keys, isSimilar); i >= 0 {
			key, field = keys[i], f.Name
		}
		if key != "" {
			break
		}
	}
	return key, field
}

// lettersAndDigits returns the letters and digits of a name, in lower case.
func lettersAndDigits(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}
