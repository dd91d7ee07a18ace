// Package jsonfields decides which fields of a struct encoding/json writes and reads, and under
// which names. It works with any description of types: from reflect, from go/types, or from a
// stored value.
//
// Stored JSON must keep its meaning, so a tag such as `json:"Amount (€)"` leaves the name of the
// field as its key, as in Go 1.26. Later versions of encoding/json take the tag, which is therefore
// an alias that all readers accept.
//
// It never looks at methods. A type with MarshalJSON has no fields in this sense, and callers must
// check that first.
package jsonfields

import (
	"go/token"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"farm/internal/base/text/unicode15"
)

// Kind is as much of a type's kind as the rules need.
type Kind byte

// The kinds.
const (
	Other   Kind = iota
	Scalar       // a bool, a string, or a number that is not complex
	Pointer      // a pointer type without a name
	Struct
)

// Shape describes a type. T identifies types.
type Shape[T comparable] struct {
	Kind   Kind
	Elem   T // of a Pointer
	Fields []Declared[T]
}

// Declared is a field as its struct declares it.
type Declared[T comparable] struct {
	Name, Tag string
	Embedded  bool
	Type      T
}

// Fate is the way in which JSON treats a field.
type Fate byte

// The fates.
const (
	Shown      Fate = iota
	Skipped         // it has the tag `json:"-"`
	Unexported      // it has no such tag, but its name hides it
	Shadowed        // another field takes its name
	Clashing        // it has the same right to its name as another field, so JSON has neither
)

// Field is a field of a struct, or of a struct that this embeds.
type Field[T comparable] struct {
	Declared[T]
	Key   string // the name in JSON; the name in Go for a field that is Skipped or Unexported
	Alias string // the name that encoding/json writes and expects, if that is not Key
	Path  []int  // indexes of fields, outermost first, through embedded structs and pointers to them
	Fate  Fate
	Rival []int // if it is Shadowed or Clashing: the path of the other field

	Tagged    bool // the tag gives the key
	OmitEmpty bool
	OmitZero  bool
	Quoted    bool // the tag option "string" applies
}

// IsLost reports whether JSON lacks the field although its declaration does not ask for that.
func (f Field[T]) IsLost() bool { return f.Fate != Shown && f.Fate != Skipped && f.Name != "_" }

// Of returns the fields that the JSON of a struct has, in their order.
func Of[T comparable](t T, shape func(T) Shape[T]) []Field[T] {
	return slices.DeleteFunc(All(t, shape), func(f Field[T]) bool { return f.Fate != Shown })
}

// All is like Of, but also returns the fields that JSON lacks. It lists the fields of a struct that
// is embedded in several places only for the first two places, so that the result is never much
// larger than the declarations.
func All[T comparable](t T, shape func(T) Shape[T]) []Field[T] {
	var all []Field[T]
	// first has the first embedding of each struct type, and isRepeated the types that have had a
	// second one.
	first, isRepeated := map[T]*embedding[T]{}, map[T]bool{}
	for queue := []*embedding[T]{{typ: t}}; len(queue) > 0; queue = queue[1:] { // outer structs come first
		e := queue[0]
		original := first[e.typ]
		switch {
		case original == nil:
			first[e.typ] = e
		case isRepeated[e.typ], e.isInside(e.typ):
			continue
		default:
			isRepeated[e.typ] = true
		}
		for i, d := range shape(e.typ).Fields {
			f, inner, promotes := Read(d, shape)
			f.Path = append(slices.Clone(e.path), i)
			switch {
			case !promotes:
				all = append(all, f)
			case original == nil:
				queue = append(queue, &embedding[T]{typ: inner, path: f.Path, outer: e})
			case len(shape(inner).Fields) > 0 && inner != e.typ && !e.isInside(inner):
				// encoding/json follows only the first way to a struct.
				f.Fate, f.Rival = Shadowed, append(slices.Clone(original.path), i)
				all = append(all, f)
			}
		}
	}
	settleKeys(all)
	slices.SortFunc(all, func(a, b Field[T]) int { return slices.Compare(a.Path, b.Path) })
	return all
}

// embedding is a struct whose fields count as fields of the outermost struct.
type embedding[T comparable] struct {
	typ   T
	path  []int
	outer *embedding[T]
}

// isInside reports whether a struct around the embedding has the given type.
func (e *embedding[T]) isInside(t T) bool {
	for at := e.outer; at != nil; at = at.outer {
		if at.typ == t {
			return true
		}
	}
	return false
}

// Read interprets the declaration of one field, without regard to other fields. inner is the type
// of the field, or the type to which it points. promotes reports whether the field is an embedded
// struct whose own fields take its place in JSON.
func Read[T comparable](d Declared[T], shape func(T) Shape[T]) (f Field[T], inner T, promotes bool) {
	f, inner = Field[T]{Declared: d, Key: d.Name}, d.Type
	target := shape(inner)
	if target.Kind == Pointer {
		inner = target.Elem
		target = shape(inner)
	}
	embedsStruct := d.Embedded && target.Kind == Struct
	tag := reflect.StructTag(d.Tag)
	switch {
	case IsSkipped(tag):
		f.Fate = Skipped
		return f, inner, false
	case !token.IsExported(d.Name) && !embedsStruct:
		f.Fate = Unexported
		return f, inner, false
	}
	key, rest, _ := strings.Cut(tag.Get("json"), ",")
	if IsValidKey(key) {
		f.Key, f.Tagged = key, true
	} else if alias := aliasIn(key); alias != f.Key {
		f.Alias = alias
	}
	options := strings.Split(rest, ",")
	f.OmitEmpty, f.OmitZero = slices.Contains(options, "omitempty"), slices.Contains(options, "omitzero")
	f.Quoted = slices.Contains(options, "string") && target.Kind == Scalar
	asksToEmbed := slices.Contains(options, "embed") && target.Kind == Struct
	return f, inner, (embedsStruct || asksToEmbed) && !f.Tagged
}

// aliasIn returns what encoding/json takes from the name in a tag. If that has a quote or a
// backslash, it is only the identifier at its beginning.
func aliasIn(name string) string {
	if !strings.ContainsAny(name, "\\'\"`") {
		return name
	}
	for i, c := range name {
		isLaterDigit := i > 0 && unicode.IsNumber(c)
		isPart := c == '_' || unicode.IsLetter(c) || isLaterDigit
		if !isPart {
			return name[:i]
		}
	}
	return name
}

// IsSkipped reports whether a tag keeps its field out of JSON.
func IsSkipped(tag reflect.StructTag) bool { return tag.Get("json") == "-" }

// IsValidKey reports whether the name in a tag becomes the Key of its field.
func IsValidKey(key string) bool {
	return key != "" && !strings.ContainsFunc(key, func(c rune) bool {
		isAlphanumeric := (unicode.IsLetter(c) || unicode.IsDigit(c)) && unicode15.Has(c)
		return !isAlphanumeric && !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", c)
	})
}

// settleKeys decides between fields with the same key. The outermost field wins, and among those
// the one with a tag.
func settleKeys[T comparable](all []Field[T]) {
	// The lowest rank wins.
	rank := func(f *Field[T]) int {
		if f.Tagged {
			return 2 * len(f.Path)
		}
		return 2*len(f.Path) + 1
	}
	var contenders []*Field[T]
	best := map[string]*Field[T]{}
	for i := range all {
		f := &all[i]
		if f.Fate != Shown {
			continue
		}
		contenders = append(contenders, f)
		if other := best[f.Key]; other == nil || rank(f) < rank(other) {
			best[f.Key] = f
		}
	}
	for _, f := range contenders {
		switch winner := best[f.Key]; {
		case f == winner:
		case rank(f) == rank(winner):
			f.Fate, f.Rival = Clashing, winner.Path
			if winner.Fate == Shown {
				winner.Fate, winner.Rival = Clashing, f.Path
			}
		default:
			f.Fate, f.Rival = Shadowed, winner.Path
		}
	}
}

// Find returns the Shown field that a key fills, or nil.
func Find[T comparable](fields []Field[T], key string) *Field[T] {
	var best *Field[T]
	bestMatch := NoMatch
	for i, f := range fields {
		if match := MatchKey(key, f.Key, f.Alias); match > bestMatch && f.Fate == Shown {
			best, bestMatch = &fields[i], match
		}
	}
	return best
}

// Match tells how well a key of an object fits a field. The key fills the first field with the
// greatest Match.
type Match byte

// The matches.
const (
	NoMatch Match = iota
	ByAlias
	IgnoringCase
	Exactly
)

// MatchKey compares a key with the Key and the Alias of a field.
func MatchKey(key, own, alias string) Match {
	switch {
	case key == own:
		return Exactly
	case strings.EqualFold(key, own):
		return IgnoringCase
	case alias != "" && strings.EqualFold(key, alias):
		return ByAlias
	}
	return NoMatch
}
