package records

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The functions in this file find the records that their function or variable cannot read. They
// report only certain failures.

// takesMembers reports whether the type may read an object or a list with a number of members.
func (t *Type) takesMembers(isObject bool, count int) bool {
	switch {
	case t.Tuple:
		return !isObject && count == len(t.Fields)
	case isObject:
		return t.Kind == Struct || t.Kind == Map
	}
	return t.Kind == List || t.Kind == Map // a map can be a list of pairs
}

// overflows reports whether the type is an integer that cannot hold a whole JSON number.
func (t *Type) overflows(number []byte) bool {
	const bitsPerDigit = 4 // rounded up
	if t.Kind != Integer || t.Bits == 0 {
		return false
	}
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

// readsEncoded reports whether a type of the kind Bytes, or a Quoted one, reads a value.
func (t *Type) readsEncoded(value []byte) bool {
	if t.Kind == Bytes {
		return json.Unmarshal(value, new([]byte)) == nil
	}
	if value[0] == '"' {
		value = []byte(keyText(value))
	}
	return json.Valid(value) && t.reads(value)
}

// The notes about a key that stays unread. They get its place and the name of its field.
const (
	unfitKeyNote     = "has a value%s that does not fit the field %s, which stays zero"
	uncheckedKeyNote = "has a value%s, but the field %s stays zero, because its type reads JSON by itself and may refuse the value; give the field a json tag with this key"
)

// mayRefuse reports whether only a method of the type can tell if a value fits.
func (t *Type) mayRefuse(value []byte) bool {
	if isNull(value) {
		return t.method == ownMethod && !t.Pointer
	}
	return t.method == ownMethod || t.method == textMethod
}

func (t *Type) isImported() bool { return strings.Contains(t.Name, ".") }

// maySkipKey reports whether the current part of the record is below a key that can stay unread.
func (f *fitter) maySkipKey() bool {
	return f.skipsUnfitKeys && slices.ContainsFunc(f.path, func(s step) bool { return s.similar != nil })
}

// noteUnreadable reports the current part of the record, which has neither the form of its type nor a conversion.
func (f *fitter) noteUnreadable(value []byte, t *Type) {
	if f.maySkipKey() {
		f.skipNote = unfitKeyNote
		return
	}
	mayHaveOwnForm := t.isImported() && (t.Kind == Struct || t.Kind == String)
	if !mayHaveOwnForm {
		f.noteFailure("has %s%s, which does not fit %s", value, t)
	}
}

// noteFailure reports the first input that will fail. The format gets the JSON, its place and the name of the type.
func (f *fitter) noteFailure(format string, value []byte, t *Type) {
	const shown = 60
	if !f.namesMisfit || f.failure != "" {
		return
	}
	text := string(compactLines(value))
	if len(text) > shown {
		text = text[:shown] + "…"
	}
	f.failure = f.subject() + " " + fmt.Sprintf(format, strings.ToValidUTF8(text, ""), f.where(), t.Name)
	f.r.note("%s%s", f.failure, f.missingAdvice(value, t))
}

// missingAdvice returns the remedy for a text such as "n/a" in place of a value, or "".
func (f *fitter) missingAdvice(value []byte, t *Type) string {
	text := CellOf(value).Text
	if value[0] != '"' || !isPlaceholder(text) || f.conv.isMissing(text) {
		return ""
	}
	advice := "; if it marks a missing value, add --missing " + quote(text)
	if !t.Pointer {
		advice += " and use *" + t.Name
	}
	return advice
}
