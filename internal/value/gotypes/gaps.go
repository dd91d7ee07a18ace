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

// dataIn returns a test for search.find that finds data in a gap. The test skips each field for
// which ignores returns true. ignores can be nil.
func dataIn(gaps valuejson.Gaps, ignores func(part, jsonfields.Field[int]) bool) func(part) *codec.MismatchError {
	type typeGaps struct {
		fields  []jsonfields.Field[int]
		isWhole bool // the whole type is a gap
	}
	var known map[int]typeGaps
	return func(p part) *codec.MismatchError {
		g := cached(&known, p.typ, func() (g typeGaps) {
			g.fields, g.isWhole = p.GapsIn(gaps, p.typ)
			g.fields = slices.DeleteFunc(g.fields, func(f jsonfields.Field[int]) bool { return ignores != nil && ignores(p, f) })
			return g
		})
		if g.isWhole && !p.isZero() {
			return &codec.MismatchError{}
		}
		for _, f := range g.fields {
			if x := p.member(f.Path); x.exists() && !x.isZero() {
				return &codec.MismatchError{Path: "." + f.Name}
			}
		}
		return nil
	}
}

// hasAnyMethod returns a function for search.skips. It reports whether a type of the namespace has
// one of the methods.
func hasAnyMethod(methods func(name, method string) bool, names ...string) func(part) bool {
	return func(p part) bool {
		name, _, _ := strings.Cut(p.desc().Name, "[")
		return p.desc().Pkg == codec.DeclaredPath && slices.ContainsFunc(names, func(method string) bool { return methods(name, method) })
	}
}

// CheckShown examines j, which is the JSON of a root, and was written with the options. Nil Gaps
// stand for the JSON of encoding/json. The warning names data that j lacks. If j has only {} for
// that data, CheckShown returns a *codec.MismatchError instead.
func CheckShown(unit []byte, index int, j []byte, opt valuejson.MarshalOptions) (warning string, err error) {
	if !MayHaveGaps(unit) || (opt.Gaps != nil && opt.Gaps.IsEmpty()) {
		return "", nil
	}
	writesItself := hasAnyMethod(opt.Methods, "MarshalJSON", "MarshalText")
	isTagged := func(_ part, f jsonfields.Field[int]) bool { return f.Fate == jsonfields.Skipped }
	lacking := (&search{skips: writesItself}).findIn(unit, index, dataIn(opt.Gaps, isTagged))
	if lacking == nil {
		return "", nil
	}
	// Missing data is only a warning, unless the JSON shows nothing at all of the struct that has
	// it.
	emptied := lacking
	if hasValues := len(bytes.Trim(j, "[]{},")) > 0; hasValues {
		// This search looks only for a struct that JSON shows as {}. isPartial excludes all other
		// gaps.
		isPartial := func(p part, f jsonfields.Field[int]) bool {
			return opt.Gaps != nil || isTagged(p, f) || codec.IsLibrary(p.desc().Pkg) || len(valuejson.Fields(p.typ, p.Shape)) > 0
		}
		s := search{skips: hasAnyMethod(opt.Methods, "MarshalJSON", "MarshalText", InGoForm)}
		emptied = s.findIn(unit, index, dataIn(nil, isPartial))
	}
	if emptied == nil {
		return "value" + lacking.Path + " has data that this JSON does not show", nil
	}
	emptied.Reason = "JSON would have only {} for this data: let a cell copy it into numbers, texts or exported fields, " +
		"or read the variable in Go with tasks.DeclareVar"
	return "", emptied
}

// CompleteJSON adds the unexported fields to j, which is the JSON of a result with the given
// options. It returns j if a method has written it, or if those fields close a cycle, need a method
// or exceed the limit.
func CompleteJSON(unit, j []byte, opt valuejson.MarshalOptions) []byte {
	if !MayHaveGaps(unit) {
		return j
	}
	if plain, _ := valuejson.Marshal(unit, 0, opt); !bytes.Equal(plain, j) {
		return j
	}
	opt.Unexported = true
	whole, err := valuejson.Marshal(unit, 0, opt)
	if err != nil {
		return j
	}
	return whole
}

// checkCleared returns an error if the stored value has data in a gap of the JSON.
func (r Replacement) checkCleared(stored part) *codec.MismatchError {
	found := &codec.MismatchError{} // without the whole value, each gap may have data
	if stored.exists() {
		s := search{skips: hasAnyMethod(r.Options.Methods, "UnmarshalJSON", "UnmarshalText")}
		found = s.find(stored, dataIn(r.Options.Gaps, nil), 0)
	}
	if found != nil {
		const reason = "the JSON has nothing for this part, so it would clear its data: edit the output of farm get, " +
			"or change the variable in a cell. To give the data up, first run the cell %q"
		found.Reason = fmt.Sprintf(reason, r.Reset)
	}
	return found
}

// invalidText is a test for search.find. It finds a text whose bytes JSON shows as U+FFFD.
func invalidText(p part) *codec.MismatchError {
	if p.kind() != codec.String || utf8.ValidString(p.read().Text()) {
		return nil
	}
	return &codec.MismatchError{Reason: "JSON cannot carry this text, which is not valid UTF-8: change the variable in a cell"}
}
