package records

import (
	"bytes"
	"slices"
)

// Most JSON records need neither a conversion nor a note. The functions in this file recognize such
// a record in one pass, without allocations, and leave all others to the slow fitter.fit. They take
// valid JSON in b and the offset at which a value begins, and return the offset after the value.

// needsSlowPath is returned in place of an offset for a value that fitter.fit must examine.
const needsSlowPath = -1

// knownKey describes a key that the objects for a struct have had.
type knownKey struct {
	quoted     []byte
	field      *Field // nil if no field has this name
	isDoubtful bool   // it matches a field only by its words, as created_at does CreatedAt, or one that JSON cannot set
	expected   bool   // each object must have a key for the field
	// lastObject points to the number of the last object that had a key for the field. All keys of
	// one field share it, so a second key in one object is noticed. It is nil without a field.
	lastObject *int
}

// knownKeys has the keys for one struct, in the order of their first appearance.
type knownKeys struct {
	list  []knownKey
	index map[string]int

	lastObject map[*Field]*int // knownKey.lastObject for each field
	expected   map[*Field]bool // the fields whose key an object needs to avoid the slow path
	objects    int             // the number of objects so far
}

// fitsAsItIs reports whether a record needs neither a conversion nor a note. It reports false for
// all records if the user has named texts that mean "no value" (f.conv.missing).
func (f *fitter) fitsAsItIs(record []byte, t *Type) bool {
	return len(f.conv.missing) == 0 && f.skipFitting(record, 0, t) != needsSlowPath
}

// skipFitting returns the position after a value that fits a type, or else needsSlowPath.
func (f *fitter) skipFitting(b []byte, pos int, t *Type) int {
	if t == nil {
		return skipValue(b, pos)
	}
	t = t.complete()
	first := b[pos]
	switch {
	case t.Kind == Any, t.Kind == Other, t.readsOwnJSON(): // any value fits
		return skipValue(b, pos)
	case first == 'n': // null
		if !t.takesEmpty() {
			return needsSlowPath
		}
		return skipValue(b, pos)
	case t.Kind == Bytes && first != '[', t.Quoted:
		end := skipValue(b, pos)
		if !t.mayReadEncoded(b[pos:end]) {
			return needsSlowPath
		}
		return end
	case first == '{' && t.Kind == Struct && !t.Tuple:
		return f.skipStruct(b, pos, t)
	case first == '{', first == '[':
		return f.skipMembers(b, pos, t)
	}
	end := skipValue(b, pos)
	scalar := b[pos:end]
	if !t.readsAsIs(scalar) || t.overflows(scalar) || (t.Kind == Integer && f.needsUnit(scalar, t)) {
		return needsSlowPath
	}
	return end
}

// skipMembers is like skipFitting for a list, the arguments of a function, or a map.
func (f *fitter) skipMembers(b []byte, pos int, t *Type) int {
	isObject := b[pos] == '{'
	pos = skipSeparators(b, pos+1)
	i := 0
	for ; b[pos] != ']' && b[pos] != '}'; i++ {
		var key []byte
		if isObject {
			key = b[pos:skipString(b, pos)]
			pos = skipSeparators(b, pos+len(key))
		}
		inner, _ := t.memberType(i, key)
		pos = f.skipFitting(b, pos, inner)
		if pos == needsSlowPath {
			return needsSlowPath
		}
		pos = skipSeparators(b, pos)
	}
	if t.lengthDiffers(i) || !t.takesMembers(isObject, i) {
		return needsSlowPath
	}
	return pos + 1
}

// skipStruct is like skipFitting for the object of a struct. One of its keys must have a field, and
// it must have all expected keys: the keys whose absence may need an error or a note.
func (f *fitter) skipStruct(b []byte, pos int, t *Type) int {
	if len(t.Fields) == 0 {
		return needsSlowPath
	}
	known := f.keysFor(t)
	known.objects++
	object := known.objects // the number of this object
	hasField := false
	lacking := len(known.expected) // the number of expected keys that have not come yet
	pos = skipSeparators(b, pos+1)
	for i := 0; b[pos] != '}'; i++ {
		// Objects usually have their keys in the same order, so try the next known key first.
		if i >= len(known.list) || !bytes.HasPrefix(b[pos:], known.list[i].quoted) {
			i = known.find(b[pos:skipString(b, pos)], t)
		}
		if i == needsSlowPath || known.list[i].isDoubtful {
			return needsSlowPath
		}
		key := &known.list[i]
		if key.lastObject != nil {
			if *key.lastObject == object { // the field has two keys
				return needsSlowPath
			}
			*key.lastObject = object
			lacking -= boolInt(key.expected)
		}
		var inner *Type
		if key.field != nil {
			inner, hasField = key.field.Type, true
		} else if f.strict {
			return needsSlowPath
		}
		pos = f.skipFitting(b, skipSeparators(b, pos+len(key.quoted)), inner)
		if pos == needsSlowPath {
			return needsSlowPath
		}
		pos = skipSeparators(b, pos)
	}
	if !hasField || lacking > 0 {
		return needsSlowPath
	}
	return pos + 1
}

// keysFor returns the known keys for a struct that has fields.
func (f *fitter) keysFor(t *Type) *knownKeys {
	if known := f.known[&t.Fields[0]]; known != nil {
		return known
	}
	known := &knownKeys{index: map[string]int{}, lastObject: map[*Field]*int{}, expected: map[*Field]bool{}}
	for i := range t.Fields {
		known.lastObject[&t.Fields[i]] = new(int)
		if f.expectsKey(&t.Fields[i]) {
			known.expected[&t.Fields[i]] = true
		}
	}
	f.known[&t.Fields[0]] = known
	return known
}

// find returns the position of a key in k.list, and adds the key if it is new. It returns
// needsSlowPath if the list is full.
func (k *knownKeys) find(quoted []byte, t *Type) int {
	if i, ok := k.index[string(quoted)]; ok {
		return i
	}
	if len(k.list) == MaxColumns {
		return needsSlowPath
	}
	name := unquote(quoted)
	key := knownKey{quoted: slices.Clone(quoted), field: t.field(name)}
	key.lastObject, key.expected = k.lastObject[key.field], k.expected[key.field]
	key.isDoubtful = key.field == nil && (t.similarField(name) != nil || t.whyUnsettable(name) != "")
	k.index[string(quoted)] = len(k.list)
	k.list = append(k.list, key)
	return len(k.list) - 1
}
