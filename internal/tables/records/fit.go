package records

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/tables/scan"
)

// fitter converts JSON records for the type of the function, by the rules for the cells of a table.
// It has two modes. In the records of a file, a missing key or an unreadable value makes the record
// a misfit: it does not fit. With partial, the JSON is an argument from which the caller may omit
// fields, so these get only a note.
//
// A place is a position within a record without the indexes of lists, such as items[].price. It
// plays the role of a column: it has its own style of numbers and dates, and its own notes.
//
// A record first takes the fast path of fit_check.go, which only recognizes that it fits as it is.
// Otherwise fit_values.go converts it, and fit_failure.go reports what does not fit.
type fitter struct {
	lookahead
	reader    *Reader
	listType  *Type // of a record that is a list or null
	typ       *Type // of other records
	maxRecord int   // largest size of a record
	conv      converter

	strict, partial bool // ReaderOptions.Strict and Partial
	setsPrivate     bool // keys can fill unexported fields
	isValue         bool // the record comes from no file; see Values
	mayLackKeys     bool // as in ValueOptions

	record  Record     // the current record
	path    []pathStep // leads to the current part of the record
	misfit  string     // the cause why the record does not fit, or ""
	fileErr error      // a cause that concerns all records

	known    map[*Field]*knownKeys // the cache of the fast path, by the first field of a struct
	similar  map[similarKey]keyUse // how the objects so far have used each similar key
	assigned map[*Field]assignment // the latest object's keys and fields, by the first field of a struct
	styles   map[string]style      // by place
	searched map[string]bool       // the places for which the fitter has looked ahead
	noted    map[string]bool       // the notes that noteOnce has added
	// checkedFields has the fields that some object has filled. With partial, it has the fields
	// whose missing key has got its note.
	checkedFields map[*Field]bool

	hasConverted     bool // the first record has been converted
	isGuessed        bool // neither a flag nor the name of the file says that it is JSON
	unmatchedRecords int  // number of records with an object of which no key fits
}

func newFitter(values scanner, r *Reader, o *ReaderOptions) *fitter {
	f := &fitter{
		lookahead:     lookahead{scanner: values},
		reader:        r,
		listType:      cmp.Or(o.JSONType, o.Type),
		maxRecord:     o.MaxRecord,
		conv:          newConverter(o),
		strict:        o.Strict,
		partial:       o.Partial,
		setsPrivate:   o.SetsPrivate,
		known:         map[*Field]*knownKeys{},
		similar:       map[similarKey]keyUse{},
		assigned:      map[*Field]assignment{},
		styles:        map[string]style{},
		searched:      map[string]bool{},
		noted:         map[string]bool{},
		checkedFields: map[*Field]bool{},
	}
	f.typ = f.listType
	if o.JSONType != nil && o.JSONType.Kind == List { // the file can have the elements without the list
		f.typ = o.JSONType.Elem
	}
	// In JSON, the point in an ambiguous number such as "1.234" is usually the decimal sign.
	f.conv.numbers.assumesPointIn = allFloats
	return f
}

func (f *fitter) next() (Record, error) {
	for {
		rec, err := f.take()
		if err != nil {
			// noteKeys has reported only the first of these records.
			if f.unmatchedRecords > 1 {
				f.reader.note("%d records have no key that fits a field", f.unmatchedRecords)
				f.unmatchedRecords = 0
			}
			return Record{}, err
		}
		rec.JSON = f.convert(rec)
		keep := true
		if f.misfit != "" {
			keep, _, err = f.reader.applyRowRuleOrFail(unfitRow, rec.Line, f.misfit)
		}
		// Refuse a record that only its conversion has made too long.
		if len(rec.JSON) > max(f.maxRecord, len(f.record.JSON)) {
			err = scan.TooLong(rec.Line, f.maxRecord)
		}
		if err = cmp.Or(f.fileErr, err); err != nil {
			return Record{}, err
		}
		if keep {
			return rec, nil
		}
	}
}

// convert returns a record with its conversions, and makes it the current one.
func (f *fitter) convert(rec Record) []byte {
	f.record, f.misfit = rec, ""
	t := f.typ
	if rec.JSON[0] == '[' || isNull(rec.JSON) {
		t = f.listType
	}
	// The first record always takes the slow path, because it has checks and notes of its own.
	if !f.hasConverted || !f.fitsAsItIs(rec.JSON, t) {
		if converted := f.fit(rec.JSON, t); converted != nil {
			rec.JSON = converted
		}
		if f.partial {
			f.noteKeys(rec, t)
		}
		f.hasConverted = true
	}
	// Some keys can be the Tag of a field, which encoding/json would not find.
	if t.hasTags {
		return t.appendRenamed(nil, rec.JSON)
	}
	return rec.JSON
}

// subject returns the words for the current record.
func (f *fitter) subject() string { return fmt.Sprint("the record on line ", f.record.Line) }

// noteKeys adds a note for the first record of which no key fits, and for a first record with a key
// that is probably meant for a field but does not match it.
func (f *fitter) noteKeys(rec Record, typ *Type) {
	if object, t := typ.findUnmatchedObject(rec.JSON); object != nil && !f.hasPrivateKey(object, t) {
		f.unmatchedRecords++
		if f.unmatchedRecords == 1 {
			keys, listKey := keysOf(object)
			advice := t.keyAdvice(keys)
			if advice == "" && listKey != "" {
				advice = fmt.Sprintf("; if the records are the list under %s, give farm only this list", quote(listKey))
			}
			f.reader.note("no key of %s fits a field of %s, so all fields stay empty; the keys are %s%s", f.subject(), t.Name, quote(strings.Join(keys, ", ")), advice)
		}
	} else if !f.hasConverted {
		f.noteFirstKeys(rec.JSON, typ)
	}
}

// noteFirstKeys reports an object, or the first one in a list, with a key that misses the field for
// which it is probably meant.
func (f *fitter) noteFirstKeys(value []byte, t *Type) {
	if t.Kind == List && value[0] == '[' {
		if first, _ := cutValue(value[1 : len(value)-1]); len(first) > 0 {
			f.noteFirstKeys(first, t.Elem)
		}
	}
	if t.Kind != Struct || t.Tuple || value[0] != '{' {
		return
	}
	keys, _ := keysOf(value)
	keys = slices.DeleteFunc(keys, func(key string) bool { return f.fillsPrivate(t, key) })
	if advice := t.keyAdvice(keys); advice != "" {
		f.reader.note("%s has a key that fits no field of %s%s", f.subject(), t.Name, advice)
	}
}

// fillsPrivate reports whether a key fills an unexported field of a struct.
func (f *fitter) fillsPrivate(t *Type, key string) bool {
	return f.setsPrivate && slices.ContainsFunc(t.Private, func(name string) bool { return strings.EqualFold(name, key) })
}

// hasPrivateKey is fillsPrivate for any key of an object.
func (f *fitter) hasPrivateKey(object []byte, t *Type) bool {
	if !f.setsPrivate || len(t.Private) == 0 {
		return false
	}
	keys, _ := keysOf(object)
	return slices.ContainsFunc(keys, func(key string) bool { return f.fillsPrivate(t, key) })
}

// keysOf returns the first keys of an object, and the first key whose value is a list.
func keysOf(object []byte) (keys []string, listKey string) {
	for key, value := range members(object) {
		keys = append(keys, unquote(key))
		if listKey == "" && value[0] == '[' {
			listKey = unquote(key)
		}
		if len(keys) == MaxColumns {
			break
		}
	}
	return keys, listKey
}

// keyAdvice returns advice for a key that misses the field for which it is probably meant, or "".
func (t *Type) keyAdvice(keys []string) string {
	filled := map[*Field]bool{}
	var unused, unfilled []string
	for _, key := range keys {
		if why := t.whyUnsettable(key); why != "" {
			return fmt.Sprintf("; the key is %s, but %s", quote(key), why)
		}
		if f := t.field(key); f != nil {
			filled[f] = true
		} else {
			unused = append(unused, key)
		}
	}
	for i := range t.Fields {
		if !filled[&t.Fields[i]] {
			unfilled = append(unfilled, t.Fields[i].Name)
		}
	}
	return suggestTag(unfilled, unused)
}

// memberType returns the type of member i of a value, which has the given key or none. It also
// returns the field of the key. Both are nil if the type has no such member.
func (t *Type) memberType(i int, key []byte) (*Type, *Field) {
	switch {
	case t.Kind == List && key == nil, t.Kind == Map && key != nil:
		return t.Elem, nil
	case t.Tuple && key == nil && i < len(t.Fields):
		return t.Fields[i].Type, nil
	case t.Kind == Struct && !t.Tuple && key != nil:
		if f := t.field(unquote(key)); f != nil {
			return f.Type, f
		}
	}
	return nil, nil
}

// appendRenamed appends a valid JSON value to b. It replaces each key that is the Tag of a field
// by the field's Name.
func (t *Type) appendRenamed(b, value []byte) []byte {
	if t == nil || !t.hasTags || !isNested(value) {
		return append(b, value...)
	}
	b = append(b, value[0])
	i := 0
	var exact []*Field // fields whose Tag was a key; no later key may replace their values
	for key, member := range members(value) {
		inner, f := t.memberType(i, key)
		if slices.Contains(exact, f) {
			continue
		}
		if f != nil && f.Tag != "" {
			if unquote(key) == f.Tag {
				exact = append(exact, f)
			}
			key = appendText(nil, f.Name)
		}
		if i > 0 {
			b = append(b, ',')
		}
		if key != nil {
			b = append(append(b, key...), ':')
		}
		b = inner.appendRenamed(b, member)
		i++
	}
	return append(b, value[len(value)-1])
}

// findUnmatchedObject searches a value for a non-empty object of which no key fits its struct, and
// returns that object and the type of the struct. It looks at the value itself, and inside lists
// and tuples of arguments. It returns nil if there is no such object.
func (t *Type) findUnmatchedObject(value []byte) (object []byte, structType *Type) {
	if t == nil {
		return nil, nil
	}
	mayListStructs := t.Kind == List && (t.Elem.Kind == Struct || t.Elem.Kind == List)
	if t.Kind != Struct && !mayListStructs {
		return nil, nil
	}
	i := 0
	for key, member := range members(value) {
		inner, f := t.memberType(i, key)
		if f != nil { // the value is an object, and this key fits a field
			return nil, nil
		}
		if object, structType := inner.findUnmatchedObject(member); object != nil {
			return object, structType
		}
		i++
	}
	if i > 0 && value[0] == '{' && t.Kind == Struct && !t.Tuple {
		return value, t
	}
	return nil, nil
}
