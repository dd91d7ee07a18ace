package records

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The functions in this file find the records that do not fit their function or variable.

// takesMembers reports whether the type may read an object or a list with a number of members.
func (t *Type) takesMembers(isObject bool, count int) bool {
	switch {
	case t.Tuple:
		return !isObject && count == len(t.Fields)
	case isObject:
		return t.Kind == Struct || t.Kind == Map
	}
	return t.Kind == List || t.Kind == Bytes || t.Kind == Map // a map can be a list of pairs
}

// overflows reports whether the type is an integer that cannot hold a whole JSON number.
func (t *Type) overflows(number []byte) bool {
	const bitsPerDigit = 4 // rounded up
	if t.Kind != Integer || t.Bits == 0 {
		return false
	}
	// A short number fits without parsing.
	if number[0] != '-' && len(number)*bitsPerDigit <= t.Bits {
		return false
	}
	var err error
	if t.Unsigned {
		_, err = strconv.ParseUint(string(number), 10, t.Bits)
	} else {
		_, err = strconv.ParseInt(string(number), 10, t.Bits)
	}
	return err != nil && string(number) != "-0"
}

// readsEncoded reports whether a value can be read by a type whose JSON is wrapped in a string:
// bytes in base64, or a field with the tag option "string".
func (t *Type) readsEncoded(value []byte) bool {
	if t.Kind == Bytes {
		return json.Unmarshal(value, new([]byte)) == nil
	}
	if value[0] == '"' {
		value = []byte(unquote(value))
	}
	return json.Valid(value) && t.readsAsIs(value)
}

// mayReadEncoded is a faster readsEncoded, which leaves the check of base64 to the function.
func (t *Type) mayReadEncoded(value []byte) bool {
	if t.Kind == Bytes {
		return value[0] == '"'
	}
	return t.readsEncoded(value) || isNotFiniteJSON(value)
}

// isImported reports whether the type's name has a package. The user's own types have none.
func (t *Type) isImported() bool { return strings.Contains(t.Name, ".") }

// reportUnreadable reports the current part of the record, which has neither the form of its type
// nor a conversion. why is the error of the conversion, if there was one.
func (f *fitter) reportUnreadable(value []byte, t *Type, why error) {
	// A type of another package may read the value in a way that its Type does not show.
	mayHaveOwnForm := t.isImported() && (t.Kind == Struct || t.Kind == String)
	switch {
	case mayHaveOwnForm:
		return
	case why != nil && !f.partial:
		f.reportFailure(fmt.Sprintf("cannot be read%s: %v", f.where(), why))
	default:
		f.reportFailure(fmt.Sprintf("has %s%s, which does not fit %s", shorten(value), f.where(), t.Name))
	}
}

// reportFailure reports a record that its function cannot read. f.misfit keeps the first cause. An
// argument (f.partial) gets its error from its reader instead.
func (f *fitter) reportFailure(cause string) {
	if !f.partial {
		f.misfit = cmp.Or(f.misfit, cause)
	}
}

// shorten returns the beginning of some JSON for a message.
func shorten(value []byte) string {
	const shown = 60
	text := string(compactLines(value))
	if len(text) > shown {
		text = text[:shown] + "…"
	}
	return strings.ToValidUTF8(text, "")
}

// refuse reports a misfit for a part of a record that the function would accept but misread, such
// as null for an int. It returns replacement JSON that the function cannot read, so that the input
// fails.
func (f *fitter) refuse(t *Type, cause string) []byte {
	f.reportFailure(cause)
	return appendUnfit(nil, t, f.record.Line, cause)
}

// refuseGap is refuse for a missing value of a type that needs one.
func (f *fitter) refuseGap(what string, t *Type) []byte {
	cause := (&noValueError{what + f.where(), t}).Error()
	// The advice names the innermost field around the value.
	for _, s := range slices.Backward(f.path) {
		if s.isField {
			return f.refuse(t, cause+", or "+f.zeroAdvice(unquote(s.key)))
		}
	}
	return f.refuse(t, cause)
}

// withoutGaps removes the entries without a value from a map, as the reader of a table omits empty
// cells.
func (f *fitter) withoutGaps(keys, values [][]byte, elem *Type) (keptKeys, keptValues [][]byte) {
	n := 0
	for i, value := range values {
		isGap := isNull(value) || (len(f.conv.missing) > 0 && f.conv.isMissingCell(CellOf(value), elem))
		if !isGap {
			keys[n], values[n] = keys[i], value
			n++
		}
	}
	return keys[:n], values[:n]
}

// checkKeys returns the cause why the keys of an object in a file do not fit a struct, or "".
// fields has the field of each key, or nil.
func (f *fitter) checkKeys(t *Type, keys, values [][]byte, fields []*Field) (cause string) {
	if f.partial || (t.isImported() && len(t.Fields) == 0) {
		return ""
	}
	for i, field := range fields {
		if field == nil {
			f.checkSettable(t, unquote(keys[i]))
			continue
		}
		f.markPresent(t, field)
		// For a field with a Tag, appendRenamed chooses between several keys.
		first := slices.Index(fields, field)
		if first < i && field.Tag == "" && !bytes.Equal(values[i], values[first]) {
			return fmt.Sprintf("has two values for the field %s%s, under the keys %s and %s", field.Name, f.where(), keys[first], keys[i])
		}
	}
	if f.mayLackKeys {
		return f.checkUnusedKeys(t, keys, fields)
	}
	return f.checkMissingKeys(t, keys, values, fields)
}

// checkUnusedKeys replaces checkMissingKeys for a value that may lack keys. It refuses an unfilled
// field only beside a key that fills no field.
func (f *fitter) checkUnusedKeys(t *Type, keys [][]byte, fields []*Field) (cause string) {
	unused := slices.Index(fields, nil)
	if unused < 0 {
		return ""
	}
	missing := t.missingFields(fields)
	if len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("has the key %s%s, which fills no field of %s, and no key for its field %s: give the field the name of its key, or the tag option omitempty if it may stay zero",
		shorten(keys[unused]), f.where(), t.Name, missing[0])
}

// checkMissingKeys is the part of checkKeys for the fields that have no key. It tells two cases
// apart. A gap is a key that this record lacks, and concerns only the record. An absent key is in
// no record at all, as with a misspelt field, and stops the whole file.
func (f *fitter) checkMissingKeys(t *Type, keys, values [][]byte, fields []*Field) (cause string) {
	var absent, gaps []string
	// A misspelt field must stop the file, and not make every record fail or be skipped.
	mayFail := f.reader.failsUnfit || len(f.reader.rowRules) > 0
	for i := range t.Fields {
		field := &t.Fields[i]
		if !f.expectsKey(field) || slices.Contains(fields, field) {
			continue
		}
		switch name := cmp.Or(field.Tag, field.Name); {
		case (mayFail || !field.needsKey()) && !f.hasKeyAnywhere(t, field):
			absent = append(absent, name)
		case field.needsKey():
			gaps = append(gaps, name)
		}
	}
	isFirstRecord := !f.hasConverted && len(f.path) == 0
	fillsNone := isFirstRecord && len(keys) > 0 && len(t.Fields) > 0 && !fillsAny(fields)
	// Even a struct with only optional fields does not fit a file that fills none of them.
	if fillsNone && len(absent)+len(gaps) == 0 && !f.hasPrivateKey(f.record.JSON, t) && !f.hasKeyAnywhere(t, nil) {
		absent = t.Names()
	}
	if len(absent)+len(gaps) == 0 {
		return ""
	}
	names, listKey := keysOf(joinMembers([]byte("{}"), keys, values))
	missing := slices.Concat(absent, gaps)
	cause = fmt.Sprintf("does not fit%s: %s; %s", f.where(), t.describeMissing("key", missing, names), f.zeroAdvice(missing...))
	mayWrapRecords := fillsNone && listKey != "" // as in {"items": [...]}
	if mayWrapRecords {
		cause = fmt.Sprintf("does not fit: %s; if the records are the list under %s, give farm only this list, as with jq", t.describeMissing("key", missing, names), quote(listKey))
	}
	if len(absent) > 0 || mayWrapRecords {
		f.fileErr = errorAt(f.record.Line, "%s", cause)
	}
	return cause
}

// checkSettable refuses the file if a key means a field that JSON cannot set.
func (f *fitter) checkSettable(t *Type, key string) {
	if len(t.Private)+len(t.Hidden) == 0 || f.fillsPrivate(t, key) {
		return
	}
	if why := t.whyUnsettable(key); why != "" {
		f.fileErr = errorAt(f.record.Line, "has the key %s, but %s", quote(key), why)
	}
}

// markPresent records that some object has a key for a field, so the field is not misspelt.
func (f *fitter) markPresent(t *Type, field *Field) {
	if !f.checkedFields[field] {
		f.checkedFields[field] = true
		delete(f.known, &t.Fields[0]) // the fast path's cache still expects this field
	}
}

// hasKeyAnywhere reports whether some object at the current place, in this record or the next ones,
// has a key for a field. A nil field stands for any field of the struct. The answer is always yes
// for a type that the notebook command %load has inferred, because its fields can come from other
// files.
func (f *fitter) hasKeyAnywhere(t *Type, field *Field) bool {
	isKnown := f.checkedFields[field] || f.reader.survey != nil
	hasKey := isKnown || f.searchAhead(func(object []byte) bool {
		if object[0] != '{' {
			return false
		}
		keys, _ := keysOf(object)
		// Leave out keys such as _id, which assignFields would give to the field ID.
		keys = slices.DeleteFunc(keys, func(key string) bool { return t.field(key) == nil && t.similarField(key) == nil })
		fields := t.assignFields(keys)
		if field == nil {
			return fillsAny(fields)
		}
		return slices.Contains(fields, field)
	})
	if hasKey && field != nil {
		f.markPresent(t, field)
	}
	return hasKey
}
