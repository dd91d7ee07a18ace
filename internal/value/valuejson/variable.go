package valuejson

import (
	"slices"
	"strings"

	"farm/internal/base/text/jsonfields"
	"farm/internal/value/codec"
)

// People save a variable as JSON, edit the file, and set the variable again. So the JSON of a
// variable has more than encoding/json writes: point{x, y} is {"x":1,"y":2}, and not {}. Some parts
// still have no JSON, such as a random generator or a field with the tag `json:"-"`. The writer and
// the builder record these gaps, and package gotypes looks for data in them.

// fieldsWithUnexported is Fields with the unexported fields of the user's types. It leaves out
// locks, functions and channels, and a field that a reader would take for another one, such as name
// beside Name.
func fieldsWithUnexported[T comparable](t T, shape func(T) Shape[T]) []Field[T] {
	fields := Fields(t, shape)
	for i, f := range AllFields(t, shape) {
		kind := shape(f.Type).kind
		hasJSON := holdsData(f, shape) && kind != codec.Function && kind != codec.Chan && f.Name != codec.UnknownField
		isTaken := slices.ContainsFunc(fields, func(other Field[T]) bool { return strings.EqualFold(other.Name, f.Name) })
		if f.Fate == jsonfields.Unexported && hasJSON && !isTaken && !leadsIntoLibrary(t, f.Path, shape) {
			fields = append(fields, Field[T]{Name: f.Name, Path: f.Path, Type: f.Type, gap: &gap{typ: typeKey(shape(t)), field: i}})
		}
	}
	slices.SortFunc(fields, func(a, b Field[T]) int { return slices.Compare(a.Path, b.Path) })
	return fields
}

// holdsData reports whether a field is more than a lock, or the cache of a protobuf message.
func holdsData[T comparable](f jsonfields.Field[T], shape func(T) Shape[T]) bool {
	return f.Name != "_" && f.Name != codec.SizeField && behindPointer(f.Type, shape).pkg != "sync"
}

func behindPointer[T comparable](t T, shape func(T) Shape[T]) Shape[T] {
	s := shape(t)
	if s.kind == codec.Pointer {
		return shape(s.elem)
	}
	return s
}

// leadsIntoLibrary reports whether a path through embedded structs ends at a field of the standard
// library or of gonum.
func leadsIntoLibrary[T comparable](t T, path []int, shape func(T) Shape[T]) bool {
	for _, i := range path {
		s := behindPointer(t, shape)
		if codec.IsLibrary(s.pkg) {
			return true
		}
		t = s.fields[i].Type
	}
	return false
}

// Gaps records the parts of types about which a JSON text says nothing. An entry is true for a gap,
// and false for a field that some key has filled. A field is no gap if any object of its struct has
// a key for it, because the author of the text then knows the field. A nil Gaps records nothing.
type Gaps map[gap]bool

// gap is a field of a struct, or a whole value of the standard library.
type gap struct {
	typ   string // from typeKey
	field int    // index in the result of AllFields, or wholeValue
}

const wholeValue = -1

// typeKey returns a text for a type that is the same for its plan and for its description in a
// unit.
func typeKey[T comparable](s Shape[T]) string {
	words := []string{s.pkg, s.name}
	for _, f := range s.fields {
		words = append(words, f.Name)
	}
	return strings.Join(words, " ")
}

// record adds a gap, unless a key has already filled that field.
func (g Gaps) record(at gap) {
	if _, isKnown := g[at]; g != nil && !isKnown {
		g[at] = true
	}
}

// recordFieldGaps records a gap for each field of a struct that has data, and for which lacks is
// true.
func recordFieldGaps[T comparable](g Gaps, t T, shape func(T) Shape[T], lacks func(jsonfields.Field[T]) bool) {
	for i, f := range AllFields(t, shape) {
		if lacks(f) && holdsData(f, shape) {
			g.record(gap{typeKey(shape(t)), i})
		}
	}
}

// IsEmpty reports whether the text has no gap.
func (g Gaps) IsEmpty() bool {
	for _, isGap := range g {
		if isGap {
			return false
		}
	}
	return true
}

// recordGaps records the fields that the JSON of a struct lacks, although no tag asks for that.
func (w *Writer) recordGaps(typ int, written []jsonFieldInfo) {
	info := w.typeInfo(typ)
	if w.Options.Gaps == nil || info.hasRecordedGaps {
		return
	}
	info.hasRecordedGaps = true
	recordFieldGaps(w.Options.Gaps, typ, w.Shape, func(f jsonfields.Field[int]) bool {
		isWritten := slices.ContainsFunc(written, func(x jsonFieldInfo) bool { return slices.Equal(x.Path, f.Path) })
		return !isWritten && f.Fate != jsonfields.Skipped
	})
}

// GapsIn returns the fields of type typ that are gaps, and reports whether its values are gaps as a
// whole. If g is nil, the gaps are the fields that encoding/json leaves out.
func (w *Writer) GapsIn(g Gaps, typ int) (fields []jsonfields.Field[int], isWhole bool) {
	key := typeKey(w.Shape(typ))
	for i, f := range AllFields(typ, w.Shape) {
		isHidden := f.Fate != jsonfields.Shown && holdsData(f, w.Shape)
		if g[gap{key, i}] || (g == nil && isHidden) {
			fields = append(fields, f)
		}
	}
	return fields, g[gap{key, wholeValue}]
}
