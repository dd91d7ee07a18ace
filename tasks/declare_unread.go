package tasks

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
)

// A caller ignores the fields of a result that its type lacks, so that a newer worker can add some.
// But if it ignores all of them, the two sides disagree about the names, and the zeros that it
// would get are no result. The exception is a struct of optional fields, all of which a result can
// omit.

// checkResultRead returns an error if a result has data, but none of it has reached the decoded
// value.
func checkResultRead(task *Info, decoded reflect.Value) error {
	if !mayBeUnread(decoded) {
		return nil
	}
	var tree any
	_ = json.Unmarshal(task.Value, &tree) // the caller has decoded it
	var r readCheck
	// Without an unread key, the result has no data to lose.
	if r.readsAny(decoded.Type(), tree) || r.unreadKey == "" {
		return nil
	}
	return fmt.Errorf("%w: task %s has succeeded, but nothing of its result fits the type %v, which lacks the field %.100q; "+
		"the worker may have another version of that type. If the result can omit your fields, give them the tag option omitempty",
		ErrInvalid, task.ID, decoded.Type(), r.unreadKey)
}

// mayBeUnread reports whether a value consists only of containers and zeros. It saves most results
// a second decoding.
func mayBeUnread(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return v.IsNil() || plainjson.ReadsItself(v.Type().Elem()) || mayBeUnread(v.Elem())
	case reflect.Struct:
		for f, field := range v.Fields() {
			isSettable := f.IsExported() || f.Anonymous
			if isSettable && !plainjson.ReadsItself(f.Type) && !mayBeUnread(field) {
				return false
			}
		}
		return true
	case reflect.Slice, reflect.Array, reflect.Map:
		for _, element := range v.Seq2() {
			if !plainjson.ReadsItself(element.Type()) && !mayBeUnread(element) {
				return false
			}
		}
		return true
	}
	return v.IsZero()
}

// readCheck finds out whether a type gets any part of a tree, which is JSON that was decoded into
// an empty interface.
type readCheck struct {
	unreadKey string                                            // the first key that has data, but no field
	fields    map[reflect.Type][]jsonfields.Field[reflect.Type] // caches the JSON fields of each struct
}

// readsAny reports whether a variable of a type gets any part of decoded JSON.
func (r *readCheck) readsAny(t reflect.Type, tree any) bool {
	object, _ := tree.(map[string]any)
	elements, _ := tree.([]any)
	if len(object)+len(elements) == 0 || t.Kind() == reflect.Interface || plainjson.ReadsItself(t) {
		return true
	}
	switch t.Kind() {
	case reflect.Pointer:
		return r.readsAny(t.Elem(), tree)
	case reflect.Struct:
		return r.readsField(t, object)
	}
	elements = slices.AppendSeq(elements, maps.Values(object))
	isRead := func(element any) bool { return element != nil && r.readsAny(t.Elem(), element) }
	return slices.ContainsFunc(elements, isRead)
}

// readsField is readsAny for a struct and a JSON object.
func (r *readCheck) readsField(t reflect.Type, object map[string]any) bool {
	if t.NumField() == 0 { // struct{} declares that the caller needs nothing
		return true
	}
	if r.fields == nil {
		r.fields = map[reflect.Type][]jsonfields.Field[reflect.Type]{}
	}
	if r.fields[t] == nil {
		r.fields[t] = jsonfields.Of(t, jsonfields.Reflected)
	}
	hasField := false
	for _, key := range slices.Sorted(maps.Keys(object)) {
		switch f := jsonfields.Find(r.fields[t], key); {
		case f != nil && r.readsAny(f.Type, object[key]):
			return true
		case f != nil:
			hasField = true
		case r.unreadKey == "" && !isBlank(object[key]):
			r.unreadKey = key
		}
	}
	// A result without any of the fields is fine if all are optional.
	return !hasField && r.isOptional(t)
}

// isOptional reports whether a result can omit all fields of a struct.
func (r *readCheck) isOptional(t reflect.Type) bool {
	isRequired := func(f jsonfields.Field[reflect.Type]) bool {
		return !f.OmitEmpty && !f.OmitZero && f.Type.Kind() != reflect.Pointer
	}
	return len(r.fields[t]) > 0 && !slices.ContainsFunc(r.fields[t], isRequired)
}

// isBlank reports whether decoded JSON is what a missing key would mean too.
func isBlank(tree any) bool {
	switch container := tree.(type) {
	case []any:
		return len(container) == 0
	case map[string]any:
		return len(container) == 0
	}
	return tree == nil || reflect.ValueOf(tree).IsZero()
}
