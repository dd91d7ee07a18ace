package records

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file is the slow path of a fitter: it walks a JSON record together with its Type, and
// converts each part. fitter.path leads to the current part. A key is similar to a field if it
// matches only by its words, as created_at does CreatedAt; such a key is renamed to the field.

// maxFitNotes is the number of places in the records of a JSON file about which the user gets a
// note.
const maxFitNotes = 20

// pathStep leads from a list or object to one of its members.
type pathStep struct {
	key     []byte // nil for an element
	index   int    // position of the member
	isField bool   // the object is for a struct
}

// fit returns a part of a JSON record, converted for a type like a cell of a table. It returns nil
// if nothing changes. A value that the function can read keeps its bytes.
func (f *fitter) fit(value []byte, t *Type) []byte {
	if t == nil {
		return nil
	}
	t = t.complete()
	switch {
	// A value of a job may be for a cell. yaegi ignores UnmarshalText of the user's types, and
	// reads the underlying type.
	case f.isValue && t.method == unmarshalTextMethod && !t.isImported():
		return nil
	case t.Kind == Any, t.Kind == Other, t.readsOwnJSON():
		return nil
	case isNull(value):
		return f.fitNull(t)
	case t.Kind == Bytes && (value[0] != '[' || f.partial), t.Quoted: // the JSON is wrapped in a string
		if !f.partial && !t.mayReadEncoded(value) {
			f.reportUnreadable(value, t, nil)
		}
		return nil
	case isNested(value):
		return f.fitMembers(value, t)
	case t.Kind.isScalar():
		converted, err := f.fitScalar(value, t)
		if converted == nil && (err != nil || !t.readsAsIs(value) || t.overflows(value)) {
			f.reportUnreadable(value, t, err)
		}
		return converted
	}
	f.reportUnreadable(value, t, nil)
	return nil
}

// fitNull is like fit for null. A whole record of a file that is null passes here, because
// jsonReader has already decided about it.
func (f *fitter) fitNull(t *Type) []byte {
	switch {
	case t.takesEmpty(): // the type has a value for null
		return nil
	case f.partial:
		f.noteAt("has null%s, which %s gets as the zero value; use *%[2]s, which is nil for missing values", t.Name)
	case len(f.path) > 0:
		return f.refuseGap("has null", t)
	}
	return nil
}

// fitMembers is like fit for a list or an object.
func (f *fitter) fitMembers(value []byte, t *Type) []byte {
	var keys, values [][]byte
	for key, member := range members(value) {
		keys = append(keys, key)
		values = append(values, member)
	}
	isObject := value[0] == '{'
	if !isObject && t.lengthDiffers(len(values)) {
		if f.partial {
			f.noteAt("has a list%s of another length than %s, which "+resizeRemark, t.Name)
		} else if err := t.checkLength(len(values)); err != nil {
			return f.refuse(t, fmt.Sprintf("cannot be read%s: %v", f.where(), err))
		}
	}
	if !t.takesMembers(isObject, len(values)) {
		f.reportUnreadable(value, t, nil)
	}
	var fields []*Field // for each key; nil unless the value is the object of a struct
	changed := false
	if t.Kind == Struct && !t.Tuple && isObject {
		fields = f.fieldsFor(t, keys)
		if cause := f.checkKeys(t, keys, values, fields); cause != "" {
			return f.refuse(t, cause)
		}
	}
	if t.Kind == Map && isObject && !f.partial && t.Elem.isOmittedFromMaps() {
		all := len(keys)
		keys, values = f.withoutGaps(keys, values, t.Elem)
		changed = len(keys) < all
	}
	for i, key := range keys {
		var inner *Type
		switch {
		case fields == nil:
			inner, _ = t.memberType(i, key)
		case fields[i] != nil:
			inner = fields[i].Type
		case f.strict && t.field(unquote(key)) == nil && !f.fillsPrivate(t, unquote(key)):
			f.reportFailure(fmt.Sprintf("has the key %s%s, for which %s has no field", shorten(key), f.where(), t.Name))
		}
		f.path = append(f.path, pathStep{key: key, index: i, isField: fields != nil})
		if converted := f.fit(values[i], inner); converted != nil {
			values[i] = converted
			changed = true
		}
		if isSimilar := inner != nil && fields != nil && !fields[i].hasName(unquote(key)); isSimilar {
			keys[i] = appendText(nil, fields[i].Name)
			changed = true
		}
		f.path = f.path[:len(f.path)-1]
	}
	if !changed {
		return nil
	}
	return joinMembers(value, keys, values)
}

// joinMembers returns a list or object with the brackets of value. The keys of a list are nil.
func joinMembers(value []byte, keys, values [][]byte) []byte {
	out := []byte{value[0]}
	for i, key := range keys {
		if i > 0 {
			out = append(out, ',')
		}
		if key != nil {
			out = append(append(out, key...), ':')
		}
		out = append(out, values[i]...)
	}
	return append(out, value[len(value)-1])
}

// assignment has the field for each key of an object, or nil.
type assignment struct {
	keys   [][]byte
	fields []*Field
}

// fieldsFor returns the field for each key of an object. Most objects of a type have the keys of
// the previous one.
func (f *fitter) fieldsFor(t *Type, keys [][]byte) []*Field {
	if len(t.Fields) == 0 {
		return make([]*Field, len(keys))
	}
	id := &t.Fields[0] // copies of a Type share their fields
	if last, ok := f.assigned[id]; ok && slices.EqualFunc(last.keys, keys, bytes.Equal) {
		return last.fields
	}
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = unquote(key)
	}
	fields := t.assignFields(names)
	for i, name := range names {
		if fields[i] == nil { // a later key with the name of a field replaces its value
			fields[i] = t.field(name)
		}
	}
	// Take back the matches by words alone that takesSimilar does not allow.
	for i, name := range names {
		if t.field(name) == nil && !f.takesSimilar(t, name, names) {
			fields[i] = nil
		}
	}
	f.assigned[id] = assignment{keys: slices.Clone(keys), fields: fields}
	if f.partial {
		f.noteLacking(t, names, fields)
	}
	return fields
}

// expectsKey reports whether an object that lacks the key for a field may need an error or a note.
func (f *fitter) expectsKey(field *Field) bool {
	if f.partial {
		return !field.Type.mayBeNull() && !field.Type.readsOwnJSON() && !field.behindPointer && !f.checkedFields[field]
	}
	return field.needsKey() || (!field.isOptional() && !f.checkedFields[field])
}

// noteLacking reports the fields that stay zero because the current object has no key for them,
// each only once. filled has the field for each of the keys, or nil.
func (f *fitter) noteLacking(t *Type, keys []string, filled []*Field) {
	fillsNone := len(keys) > 0 && !fillsAny(filled)
	isInObject := slices.ContainsFunc(f.path, func(s pathStep) bool { return s.key != nil })
	if fillsNone && !isInObject { // noteKeys reports it
		return
	}
	var names []string
	for i := range t.Fields {
		if field := &t.Fields[i]; f.expectsKey(field) && !slices.Contains(filled, field) {
			f.checkedFields[field] = true
			names = append(names, quote(cmp.Or(field.Tag, field.Name)))
		}
	}
	if len(names) == 0 {
		return
	}
	delete(f.known, &t.Fields[0]) // the fast path's cache still expects these fields
	remark := "has no key " + listFirst(names) + f.where() + ", and such a field gets the zero value; use a pointer, which is nil for missing values"
	if slices.Contains(filled, nil) {
		remark += "; the keys are " + quote(strings.Join(keys, ", "))
	}
	// A place has no indexes, so all elements of a list share one note.
	f.noteOnce(f.place()+names[0], remark)
}

// similarKey is a key that has only the same words as a field.
type similarKey struct {
	field *Field
	name  string
}

// keyUse records how the objects so far have used a similarKey.
type keyUse int

const (
	keyFills    keyUse = iota + 1 // it may have filled the field
	keyDistinct                   // an object has had the field's own key beside it, so it means something else
)

// similarField returns a field that has the same words as a key, or nil. A key such as _id or _type
// has none, because databases put it beside the user's id or type.
func (t *Type) similarField(key string) *Field {
	for i := range t.Fields {
		if !strings.HasPrefix(key, "_") && hasSameWords(&t.Fields[i], key) {
			return &t.Fields[i]
		}
	}
	return nil
}

// takesSimilar reports whether the key name may fill the field to which it is similar. It may not
// if this object, whose keys are given, or an earlier one also has the field's own key: created_at
// beside CreatedAt means something else.
func (f *fitter) takesSimilar(t *Type, name string, keys []string) bool {
	key := similarKey{field: t.similarField(name), name: name}
	use, isKnown := f.similar[key]
	isFull := !isKnown && len(f.similar) == MaxColumns
	if key.field == nil || use == keyDistinct || isFull {
		return false
	}
	exact := slices.IndexFunc(keys, key.field.hasName)
	if exact < 0 {
		f.similar[key] = keyFills
		return true
	}
	f.similar[key] = keyDistinct
	if use == keyFills {
		cause := fmt.Sprintf("has both %s and %s, but in earlier records farm has read %[2]s as the field %s; if they differ, give %[2]s a field of its own",
			quote(keys[exact]), quote(name), key.field.Name)
		if f.partial {
			f.reader.note("%s %s", f.subject(), cause)
		} else {
			f.fileErr = errorAt(f.record.Line, "%s", cause)
		}
	}
	return false
}

// fitScalar is like fit for a text, number or bool. The error tells why the value has no
// conversion.
func (f *fitter) fitScalar(value []byte, t *Type) ([]byte, error) {
	isMissing := t.Kind != String && len(f.conv.missing) > 0 && f.conv.isMissingCell(CellOf(value), t)
	needsUnit := f.needsUnit(value, t)
	if !isMissing && !needsUnit && t.readsAsIs(value) {
		return nil, nil
	}
	place, cell := f.place(), CellOf(value)
	s := f.styles[place]
	if t.Kind == Time && s.dates == 0 && f.conv.needsOrder(cell.Text) {
		s = f.findDateOrder(place)
	}
	f.conv.setStyle(s)
	// A plain number in JSON counts nanoseconds, as encoding/json writes a time.Duration.
	cell.Nanoseconds = !needsUnit
	out, err := f.conv.appendCell(nil, cell, t)
	f.styles[place] = f.conv.style()
	switch {
	case err == nil:
		return out, nil
	case isMissing && !f.partial:
		return f.refuseGap("has "+shorten(value), t), nil
	case t.Kind == Time && f.partial:
		f.noteAt("has a value%s that cannot be converted: %v", err)
	}
	return nil, err
}

// readsAsIs reports whether the type takes a text, number or bool without a conversion.
func (t *Type) readsAsIs(value []byte) bool {
	isText := value[0] == '"'
	switch t.Kind {
	case String:
		return isText
	case Bool:
		return value[0] == 't' || value[0] == 'f'
	case Integer:
		return isJSONNumber(value) && !slices.ContainsFunc(value[1:], func(c byte) bool { return !isDigit(c) }) // only digits after the sign
	case Time:
		return new(time.Time).UnmarshalJSON(value) == nil
	case List, Map, Struct:
		return false
	}
	// The remaining kind is Float.
	isDigits := isText && strings.HasSuffix(t.Name, "json.Number")
	return isJSONNumber(value) || isDigits || isNotFiniteJSON(value)
}

// findDateOrder returns the style that the dates at a place have in the current record and the next
// ones. It searches each place only once.
func (f *fitter) findDateOrder(place string) (s style) {
	if f.searched[place] {
		return s
	}
	f.searched[place] = true
	f.searchAhead(func(value []byte) bool {
		s.learnOrder(CellOf(value).Text)
		return s.dates != 0
	})
	return s
}

// searchAhead reports whether matches accepts a value at the current place, in the current record
// or in the next ones.
func (f *fitter) searchAhead(matches func(value []byte) bool) bool {
	isFound := searchAt(f.record.JSON, f.path, matches)
	size := 0
	for n := 0; !isFound && size < maxLookahead; n++ {
		if n == len(f.held) && !f.readAhead() {
			break
		}
		size += len(f.held[n].JSON)
		isFound = searchAt(f.held[n].JSON, f.path, matches)
	}
	return isFound
}

// searchAt calls matches with the values at a path, in all elements of the lists and maps on the
// way. It reports whether any call has returned true.
func searchAt(value []byte, path []pathStep, matches func(value []byte) bool) (isFound bool) {
	if len(path) == 0 {
		return matches(value)
	}
	for key, member := range members(value) {
		if !path[0].isField || bytes.Equal(key, path[0].key) {
			isFound = searchAt(member, path[1:], matches) || isFound
		}
	}
	return isFound
}

// place describes the current part of the record without indexes and keys of maps, as in [].price.
func (f *fitter) place() string { return f.formatPath(false) }

// formatPath describes f.path, as in [3].price if exact is set, and else as in [].price.
func (f *fitter) formatPath(exact bool) string {
	var b strings.Builder
	for _, s := range f.path {
		switch {
		case s.isField:
			b.WriteString("." + unquote(s.key))
		case !exact:
			b.WriteString("[]")
		case s.key != nil:
			b.WriteString("[" + unquote(s.key) + "]")
		default:
			fmt.Fprintf(&b, "[%d]", s.index)
		}
	}
	return strings.TrimPrefix(b.String(), ".")
}

// noteAt adds a remark about the current part of the record, unless its place has one with this
// format. The first verb of the format gets the place.
func (f *fitter) noteAt(format string, about any) {
	if key := format + f.place(); !f.noted[key] {
		f.noteOnce(key, fmt.Sprintf(format, f.where(), about))
	}
}

// noteOnce adds a remark about the current record, unless there is one with this key.
func (f *fitter) noteOnce(key, remark string) {
	if f.noted[key] || len(f.noted) > maxFitNotes {
		return
	}
	f.noted[key] = true
	// The first note beyond the limit only says that there are more.
	if len(f.noted) > maxFitNotes {
		f.reader.note("further fields get null, no value or values that cannot be converted, from line %d on", f.record.Line)
		return
	}
	f.reader.note("%s %s", f.subject(), remark)
}

// where returns the words for the current part of the record, after a space. They are empty for the
// whole record.
func (f *fitter) where() string {
	if len(f.path) == 0 {
		return ""
	}
	return " at " + quote(f.formatPath(true))
}
