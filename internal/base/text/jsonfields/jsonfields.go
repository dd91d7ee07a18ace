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
//
// Read interprets one field. All walks through the embedded structs, and then decides between
// fields with the same key. Find looks up the field for a key.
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
	firstEmbedding := map[T]*embedding[T]{} // of each struct type
	isRepeated := map[T]bool{}              // the struct types that have had a second embedding
	// The search is breadth-first, so outer structs come first.
	for queue := []*embedding[T]{{typ: t}}; len(queue) > 0; queue = queue[1:] {
		current := queue[0]
		original := firstEmbedding[current.typ]
		isFirst := original == nil
		switch {
		case isFirst:
			firstEmbedding[current.typ] = current
		case isRepeated[current.typ], current.isInside(current.typ): // a third embedding, or a cycle
			continue
		default:
			isRepeated[current.typ] = true
		}
		for i, declared := range shape(current.typ).Fields {
			f, inner, promotes := Read(declared, shape)
			f.Path = append(slices.Clone(current.path), i)
			switch {
			case !promotes:
				all = append(all, f)
			case isFirst:
				queue = append(queue, &embedding[T]{typ: inner, path: f.Path, outer: current})
			case len(shape(inner).Fields) > 0 && inner != current.typ && !current.isInside(inner):
				// encoding/json enters the embedded structs of a repeated struct only in its first
				// embedding. Here their fields are lost, unless they have none or form a cycle.
				f.Fate, f.Rival = Shadowed, append(slices.Clone(original.path), i)
				all = append(all, f)
			}
		}
	}
	resolveKeyConflicts(all)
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
func Read[T comparable](declared Declared[T], shape func(T) Shape[T]) (f Field[T], inner T, promotes bool) {
	f = Field[T]{Declared: declared, Key: declared.Name}
	inner = declared.Type
	target := shape(inner)
	if target.Kind == Pointer {
		inner = target.Elem
		target = shape(inner)
	}
	embedsStruct := declared.Embedded && target.Kind == Struct
	tag := reflect.StructTag(declared.Tag)
	switch {
	case IsSkipped(tag):
		f.Fate = Skipped
		return f, inner, false
	case !token.IsExported(declared.Name) && !embedsStruct:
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

// resolveKeyConflicts decides between fields with the same key. The outermost field wins, and among
// those the one with a tag.
func resolveKeyConflicts[T comparable](all []Field[T]) {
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
		winner := best[f.Key]
		if f == winner {
			continue
		}
		if rank(f) > rank(winner) {
			f.Fate, f.Rival = Shadowed, winner.Path
			continue
		}
		f.Fate, f.Rival = Clashing, winner.Path
		if winner.Fate == Shown {
			winner.Fate, winner.Rival = Clashing, f.Path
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
func MatchKey(key, fieldKey, alias string) Match {
	switch {
	case key == fieldKey:
		return Exactly
	case strings.EqualFold(key, fieldKey):
		return IgnoringCase
	case alias != "" && strings.EqualFold(key, alias):
		return ByAlias
	}
	return NoMatch
}
