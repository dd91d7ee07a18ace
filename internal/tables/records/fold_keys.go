package records

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"farm/internal/base/text/jsonfields"
)

// FoldKeys renames the keys of results to the fields of a fold's parameter, such as num_reads to
// NumReads. A fold is the function that combines the results of a job. Unlike Inputs, FoldKeys
// converts no values, and decides about each result alone, so that the total does not depend on
// which results share a batch.
type FoldKeys struct {
	typ  *Type
	last map[*Type]assignment // most objects of a type have the keys of the previous one
}

// NewFoldKeys returns nil if a type contains no struct.
func NewFoldKeys(t *Type) *FoldKeys {
	if !t.mayHaveStruct() {
		return nil
	}
	return &FoldKeys{typ: t, last: map[*Type]assignment{}}
}

// mayHaveStruct reports whether the type contains a struct, or is a stub that may hide one.
func (t *Type) mayHaveStruct() bool {
	switch {
	case t.Tuple:
		return slices.ContainsFunc(t.Fields, func(f Field) bool { return f.Type.mayHaveStruct() })
	case t.Elem != nil:
		return t.Elem.mayHaveStruct()
	}
	return t.Kind == Struct || t.deeper != nil
}

// Match returns valid JSON with the names of the fields as its keys, or nil if it has them already.
// It returns an error if a field stays unfilled beside a key that fills no field, because the two
// then seem to be different names for one thing.
func (k *FoldKeys) Match(result []byte) ([]byte, error) { return k.match(trimBlank(result), k.typ) }

// match is Match for a part of a result and its type, which can be nil.
func (k *FoldKeys) match(value []byte, declared *Type) (matched []byte, err error) {
	if declared == nil || !isNested(value) || !declared.mayHaveStruct() {
		return nil, nil
	}
	t := declared.complete()
	var keys, values [][]byte
	for key, member := range members(value) {
		keys = append(keys, key)
		values = append(values, member)
	}
	var fields []*Field
	if t.Kind == Struct && !t.Tuple && value[0] == '{' {
		if fields, err = k.fieldsFor(declared, keys); err != nil {
			return nil, err
		}
	}
	changed := false
	for i, key := range keys {
		var inner *Type
		switch {
		case fields == nil:
			inner, _ = t.memberType(i, key)
		case fields[i] != nil:
			inner = fields[i].Type
			// encoding/json ignores case by itself. The key still has its quotation marks.
			if name := fields[i].Name; !bytes.EqualFold(key[1:len(key)-1], []byte(name)) {
				keys[i] = appendText(nil, name)
				changed = true
			}
		}
		member, err := k.match(values[i], inner)
		if err != nil {
			return nil, err
		}
		if member != nil {
			values[i] = member
			changed = true
		}
	}
	if !changed {
		return nil, nil
	}
	return joinMembers(value, keys, values), nil
}

// fieldsFor returns the field for each key of an object, with nil for a key that fills no field.
// Besides the error that Match describes, it refuses a key for a field that cannot be set.
func (k *FoldKeys) fieldsFor(declared *Type, keys [][]byte) ([]*Field, error) {
	if last, ok := k.last[declared]; ok && slices.EqualFunc(last.keys, keys, bytes.Equal) {
		return last.fields, nil
	}
	t := declared.complete()
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = unquote(key)
	}
	fields := t.assignFields(names)
	unread := "" // the first key that fills no field
	for i, name := range names {
		// Only a key that is no name of a field needs checks. assignFields may have matched such
		// a key by its words, as num_reads to NumReads.
		if t.field(name) != nil {
			continue
		}
		if t.similarField(name) == nil { // such as _id beside ID
			fields[i] = nil
		}
		if fields[i] != nil {
			continue
		}
		if why := t.whyUnsettable(t.privateName(name)); why != "" {
			return nil, fmt.Errorf("the result has the key %s for %s, but %s", quote(name), t.Name, why)
		}
		unread = cmp.Or(unread, quote(name))
	}
	if empty := t.firstUnfilled(fields); unread != "" && empty != "" {
		const text = "the key %s fills no field of %s, and no key fills its field %s: give that field the name of its key, " +
			"or make it a pointer or give it the tag option omitempty if it may stay empty, and start a new job"
		return nil, fmt.Errorf(text, unread, t.Name, empty)
	}
	k.last[declared] = assignment{keys: slices.Clone(keys), fields: fields}
	return fields, nil
}

// privateName returns the unexported field that has the words of a key, such as numReads for
// num_reads, or else the key itself.
func (t *Type) privateName(key string) string {
	for _, name := range t.Private {
		if jsonfields.HaveSameWords(name, key) {
			return name
		}
	}
	return key
}

// firstUnfilled returns the name of a field that needs a key and is not filled, or "".
func (t *Type) firstUnfilled(filled []*Field) string {
	if len(t.Fields) == 0 && len(t.Private) > 0 {
		return t.Private[0] + ", which is not exported"
	}
	for i := range t.Fields {
		f := &t.Fields[i]
		isOptional := f.Type.complete().Pointer || f.Type.Optional || f.behindPointer
		if !isOptional && !slices.Contains(filled, f) {
			return f.Name
		}
	}
	return ""
}
