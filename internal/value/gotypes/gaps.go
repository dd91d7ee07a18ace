package gotypes

import (
	"bytes"
	"fmt"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"farm/internal/base/text/jsonfields"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// A gap is a part of a type about which a JSON text says nothing, such as a field with the tag
// `json:"-"`. This file looks for data in the gaps. Such data would be missing in a JSON file that
// a user exports, or would be cleared when the user sets the variable from JSON.

// MayHaveGaps reports whether JSON can lack a part of a unit. It needs only the beginning of the
// unit.
func MayHaveGaps(unit []byte) (may bool) {
	_ = codec.Caught(func() { // whoever reads the value reports a damaged unit
		descs, _ := (&codec.Reader{Data: unit}).ReadHeader()
		may = slices.ContainsFunc(descs, mayHaveGaps)
	})
	return may
}

func mayHaveGaps(d codec.TypeDesc) bool {
	if d.Kind == codec.Opaque {
		// JSON shows all of a time, but need not show all of another opaque type.
		return d.Pkg != "time"
	}
	return slices.ContainsFunc(d.Fields, func(f codec.FieldDesc) bool {
		return !token.IsExported(f.Name) || f.Embedded || jsonfields.IsSkipped(reflect.StructTag(f.Tag))
	})
}

// dataInGapsTest returns a test for partSearch.find that finds data in a gap. The test skips each
// field for which the function ignores, which can be nil, returns true.
func dataInGapsTest(gaps valuejson.Gaps, ignores func(part, jsonfields.Field[int]) bool) func(part) *codec.MismatchError {
	type typeGaps struct {
		fields  []jsonfields.Field[int]
		isWhole bool // the whole type is a gap
	}
	var known map[int]typeGaps
	return func(p part) *codec.MismatchError {
		inType := cached(&known, p.typ, func() (inType typeGaps) {
			inType.fields, inType.isWhole = p.GapsIn(gaps, p.typ)
			inType.fields = slices.DeleteFunc(inType.fields, func(f jsonfields.Field[int]) bool { return ignores != nil && ignores(p, f) })
			return inType
		})
		if inType.isWhole && !p.isZero() {
			return &codec.MismatchError{}
		}
		for _, f := range inType.fields {
			if field := p.member(f.Path); field.exists() && !field.isZero() {
				return &codec.MismatchError{Path: "." + f.Name}
			}
		}
		return nil
	}
}

// hasAnyMethod returns a function for partSearch.skips. It reports whether a type of the namespace
// has one of the methods.
func hasAnyMethod(methods func(name, method string) bool, names ...string) func(part) bool {
	return func(p part) bool {
		name, _, _ := strings.Cut(p.desc().Name, "[")
		return p.desc().Pkg == codec.DeclaredPath && slices.ContainsFunc(names, func(method string) bool { return methods(name, method) })
	}
}

// CheckShown checks whether jsonText, which was written for a root with the options opt, shows all
// data of that root. If opt.Gaps is nil, the text is the JSON of encoding/json. The warning names
// data that the text lacks, except in fields with the tag `json:"-"`. That is only the state
// of a library's type, such as a random generator. For the user's own data, and if the text has only
// {} for the data, CheckShown returns a *codec.MismatchError instead.
func CheckShown(unit []byte, index int, jsonText []byte, opt valuejson.MarshalOptions) (warning string, err error) {
	if !MayHaveGaps(unit) || (opt.Gaps != nil && opt.Gaps.IsEmpty()) {
		return "", nil
	}
	writesItself := hasAnyMethod(opt.Methods, "MarshalJSON", "MarshalText")
	isTagged := func(_ part, f jsonfields.Field[int]) bool { return f.Fate == jsonfields.Skipped }
	lacking := (&partSearch{skips: writesItself}).findIn(unit, index, dataInGapsTest(opt.Gaps, isTagged))
	if lacking == nil {
		return "", nil
	}
	emptied := lacking
	if hasValues := len(bytes.Trim(jsonText, "[]{},")) > 0; hasValues {
		// With opt.Gaps, the text has all unexported fields of the user's types.
		isPartial := func(p part, f jsonfields.Field[int]) bool {
			return opt.Gaps != nil || isTagged(p, f) || codec.IsLibrary(p.desc().Pkg)
		}
		s := partSearch{skips: hasAnyMethod(opt.Methods, "MarshalJSON", "MarshalText", InGoForm)}
		emptied = s.findIn(unit, index, dataInGapsTest(nil, isPartial))
	}
	if emptied == nil {
		return "value" + lacking.Path + " has data that this JSON does not show", nil
	}
	emptied.Reason = "JSON cannot show this data: let a cell copy it into numbers, texts or exported fields, tag its field `json:\"-\"`, " +
		"or read the variable in Go with tasks.DeclareVar"
	return "", emptied
}

// CompleteJSON adds the unexported fields to jsonText, which is the JSON of a result with the given
// options. It returns jsonText if a method has written it, or if those fields close a cycle, need a
// method or exceed the limit.
func CompleteJSON(unit, jsonText []byte, opt valuejson.MarshalOptions) []byte {
	if !MayHaveGaps(unit) {
		return jsonText
	}
	if plain, _ := valuejson.Marshal(unit, 0, opt); !bytes.Equal(plain, jsonText) {
		return jsonText
	}
	opt.Unexported = true
	whole, err := valuejson.Marshal(unit, 0, opt)
	if err != nil {
		return jsonText
	}
	return whole
}

// checkCleared returns an error if the stored value has data in a gap of the JSON.
func (r Replacement) checkCleared(stored part) *codec.MismatchError {
	mismatch := &codec.MismatchError{} // without the whole value, each gap may have data
	if stored.exists() {
		s := partSearch{skips: hasAnyMethod(r.Options.Methods, "UnmarshalJSON", "UnmarshalText")}
		mismatch = s.find(stored, dataInGapsTest(r.Options.Gaps, nil), 0)
	}
	if mismatch != nil {
		const reason = "the JSON has nothing for this part, so it would clear its data: edit the output of farm get, " +
			"or change the variable in a cell. To give the data up, first run the cell %q"
		mismatch.Reason = fmt.Sprintf(reason, r.Reset)
	}
	return mismatch
}

// invalidText is a test for partSearch.find. It finds a text whose bytes JSON shows as U+FFFD.
func invalidText(p part) *codec.MismatchError {
	if p.kind() != codec.String || utf8.ValidString(p.reader().Text()) {
		return nil
	}
	return &codec.MismatchError{Reason: "JSON cannot carry this text, which is not valid UTF-8: change the variable in a cell"}
}
