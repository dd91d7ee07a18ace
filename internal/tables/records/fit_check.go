package records

import (
	"bytes"
	"slices"
)

// Most JSON records need neither a conversion nor a note. The functions in this file recognize such
// a record in one pass, without allocations, and leave all others to the slow fitter.fit. They take
// valid JSON in b and the offset at which a value begins, and return the offset after the value.

// unsure is returned in place of an offset for a value that fitter.fit must examine.
const unsure = -1

// knownKey describes a key that the objects for a struct have had.
type knownKey struct {
	quoted  []byte
	field   *Field // nil if no field has this name
	similar bool   // it matches a field only by its words, as created_at does CreatedAt
	awaited bool   // each object must have a key for the field
	seenIn  *int   // nil without a field: the number of the last object that had a key for it
}

// knownKeys has the keys for one struct, in the order of their first appearance.
type knownKeys struct {
	list  []knownKey
	index map[string]int

	seenIn  map[*Field]*int // knownKey.seenIn for each field
	awaited map[*Field]bool // the fields whose key an object needs to avoid the slow path
	objects int             // the number of objects so far
}

// fitsAsItIs reports whether a record needs neither a conversion nor a note.
func (f *fitter) fitsAsItIs(record []byte, t *Type) bool {
	return len(f.conv.missing) == 0 && f.skipFitting(record, 0, t) != unsure
}

// skipFitting returns the position after a value that fits a type, or else unsure.
func (f *fitter) skipFitting(b []byte, at int, t *Type) int {
	if t == nil {
		return skipValue(b, at)
	}
	t = t.complete()
	switch first := b[at]; {
	case t.Kind == Any, t.Kind == Other, t.takesJSON(): // any value fits
	case first == 'n': // null
		if !t.takesEmpty() {
			return unsure
		}
	case t.Kind == Bytes && first != '[', t.Quoted:
		if !t.mayReadEncoded(b[at:skipValue(b, at)]) {
			return unsure
		}
	case first == '{' && t.Kind == Struct && !t.Tuple:
		return f.skipStruct(b, at, t)
	case first == '{', first == '[':
		return f.skipMembers(b, at, t)
	default:
		end := skipValue(b, at)
		if !t.reads(b[at:end]) || t.overflows(b[at:end]) || (t.Kind == Integer && f.needsUnit(b[at:end], t)) {
			return unsure
		}
		return end
	}
	return skipValue(b, at)
}

// skipMembers is like skipFitting for a list, the arguments of a function, or a map.
func (f *fitter) skipMembers(b []byte, at int, t *Type) int {
	isObject := b[at] == '{'
	at = skipSeparators(b, at+1)
	i := 0
	for ; b[at] != ']' && b[at] != '}'; i++ {
		var key []byte
		if isObject {
			key = b[at:skipText(b, at)]
			at = skipSeparators(b, at+len(key))
		}
		inner, _ := t.part(i, key)
		at = f.skipFitting(b, at, inner)
		if at == unsure {
			return unsure
		}
		at = skipSeparators(b, at)
	}
	if t.resizes(i) || !t.takesMembers(isObject, i) {
		return unsure
	}
	return at + 1
}

// skipStruct is like skipFitting for the object of a struct. One of its keys must have a field, and
// it must have all awaited keys: the keys whose absence may need an error or a note.
func (f *fitter) skipStruct(b []byte, at int, t *Type) int {
	if len(t.Fields) == 0 {
		return unsure
	}
	known := f.keysFor(t)
	known.objects++
	object, hasField, lacking := known.objects, false, len(known.awaited)
	at = skipSeparators(b, at+1)
	for i := 0; b[at] != '}'; i++ {
		// Objects usually have their keys in the same order, so try the next known key first.
		if i >= len(known.list) || !bytes.HasPrefix(b[at:], known.list[i].quoted) {
			i = known.find(b[at:skipText(b, at)], t)
		}
		if i == unsure || known.list[i].similar {
			return unsure
		}
		key := &known.list[i]
		if key.seenIn != nil {
			if *key.seenIn == object { // the field has two keys
				return unsure
			}
			*key.seenIn = object
			lacking -= boolInt(key.awaited)
		}
		var inner *Type
		if key.field != nil {
			inner, hasField = key.field.Type, true
		} else if f.strict {
			return unsure
		}
		at = f.skipFitting(b, skipSeparators(b, at+len(key.quoted)), inner)
		if at == unsure {
			return unsure
		}
		at = skipSeparators(b, at)
	}
	if !hasField || lacking > 0 {
		return unsure
	}
	return at + 1
}

// keysFor returns the known keys for a struct that has fields.
func (f *fitter) keysFor(t *Type) *knownKeys {
	if known := f.known[&t.Fields[0]]; known != nil {
		return known
	}
	known := &knownKeys{index: map[string]int{}, seenIn: map[*Field]*int{}, awaited: map[*Field]bool{}}
	for i := range t.Fields {
		known.seenIn[&t.Fields[i]] = new(int)
		if f.awaitsKey(&t.Fields[i]) {
			known.awaited[&t.Fields[i]] = true
		}
	}
	f.known[&t.Fields[0]] = known
	return known
}

// find returns the position of a key in k.list, and adds the key if it is new. It returns unsure if
// the list is full.
func (k *knownKeys) find(quoted []byte, t *Type) int {
	if i, ok := k.index[string(quoted)]; ok {
		return i
	}
	if len(k.list) == MaxColumns {
		return unsure
	}
	name := keyText(quoted)
	key := knownKey{quoted: slices.Clone(quoted), field: t.field(name)}
	key.seenIn, key.awaited = k.seenIn[key.field], k.awaited[key.field]
	key.similar = key.field == nil && t.similarField(name) != nil
	k.index[string(quoted)] = len(k.list)
	k.list = append(k.list, key)
	return len(k.list) - 1
}

// skipSeparators returns the position after the white space, commas and colons at a position inside
// a list or object.
func skipSeparators(b []byte, at int) int {
	for b[at] <= ' ' || b[at] == ',' || b[at] == ':' {
		at++
	}
	return at
}

// skipText returns the position after a string.
func skipText(b []byte, at int) int {
	for {
		at += 1 + bytes.IndexByte(b[at+1:], '"')
		backslashes := 0
		for b[at-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return at + 1
		}
	}
}

// skipValue returns the position after any value.
func skipValue(b []byte, at int) int {
	switch b[at] {
	case '"':
		return skipText(b, at)
	case '{', '[':
		return skipNested(b, at)
	}
	for at < len(b) && b[at] > ' ' && b[at] != ',' && b[at] != ']' && b[at] != '}' {
		at++
	}
	return at
}

// skipNested returns the position after a list or object.
func skipNested(b []byte, at int) int {
	for depth := 0; ; at++ {
		switch b[at] {
		case '"':
			at = skipText(b, at) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if depth == 0 {
			return at + 1
		}
	}
}
