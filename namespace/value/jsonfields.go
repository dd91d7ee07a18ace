package value

import (
	"cmp"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"farm/internal/text/unicode15"
)

// jsonField is a struct field that encoding/json writes and reads. T identifies a type.
type jsonField[T comparable] struct {
	name      string
	path      []int // indexes of fields, outermost first, through embedded structs and pointers to them
	typ       T     // type of the field
	tagged    bool  // the json tag gives the name
	omitEmpty bool
	omitZero  bool
	quoted    bool // the tag option "string" applies
}

// structShape has the properties of a type that jsonFields needs.
type structShape[T comparable] struct {
	kind   kind
	named  bool
	elem   T // target of a pointer type
	fields []structField[T]
}

type structField[T comparable] struct {
	name, tag string
	embedded  bool
	typ       T
}

// isStruct reports whether the reflect kind of the type is Struct.
func (s structShape[T]) isStruct() bool { return s.kind == kStruct || s.kind == kOpaque }

// jsonFields returns the fields that encoding/json writes and reads for a struct type, in order.
// It has the same algorithm as typeFields of that package.
func jsonFields[T comparable](t T, shape func(T) structShape[T]) []jsonField[T] {
	type level struct {
		typ  T
		path []int
	}
	var fields []jsonField[T]
	next, nextCount := []level{{typ: t}}, map[T]int{}
	visited := map[T]bool{}
	for len(next) > 0 {
		current, count := next, nextCount
		next, nextCount = nil, map[T]int{}
		for _, l := range current {
			if visited[l.typ] {
				continue
			}
			visited[l.typ] = true
			for i, sf := range shape(l.typ).fields {
				f, inner, ok := jsonFieldOf(sf, shape)
				if !ok {
					continue
				}
				f.path = append(slices.Clone(l.path), i)
				if f.name == "" {
					nextCount[inner]++
					if nextCount[inner] == 1 {
						next = append(next, level{inner, f.path})
					}
					continue
				}
				fields = append(fields, f)
				if count[l.typ] > 1 { // the type is embedded more than once, so its names hide each other
					fields = append(fields, f)
				}
			}
		}
	}
	return dominant(fields)
}

// jsonFieldOf returns the field that a tag describes. It reports false if JSON omits the field.
// If the returned field has no name, it is an embedded struct of type inner, whose fields belong
// to the outer struct.
func jsonFieldOf[T comparable](sf structField[T], shape func(T) structShape[T]) (f jsonField[T], inner T, ok bool) {
	exported := token.IsExported(sf.name)
	inner = sf.typ
	in := shape(inner)
	if in.kind == kPointer && !in.named {
		inner = in.elem
		in = shape(inner)
	}
	tag := reflect.StructTag(sf.tag).Get("json")
	if tag == "-" || !exported && !(sf.embedded && in.isStruct()) {
		return f, inner, false
	}
	name, rest, _ := strings.Cut(tag, ",")
	if !validTag(name) {
		name = ""
	}
	options := strings.Split(rest, ",")
	f = jsonField[T]{name: name, typ: sf.typ, tagged: name != "", omitEmpty: slices.Contains(options, "omitempty"),
		omitZero: slices.Contains(options, "omitzero"), quoted: slices.Contains(options, "string") && canQuote(in.kind)}
	if name == "" && !(sf.embedded && in.isStruct()) {
		f.name = sf.name
	}
	return f, inner, true
}

// canQuote reports whether the tag option "string" applies to values of kind k.
func canQuote(k kind) bool { return k <= kString && k != kComplex64 && k != kComplex128 }

// validTag reports whether encoding/json accepts a name in a tag.
func validTag(s string) bool {
	for _, c := range s {
		if !strings.ContainsRune("!#$%&()*+-./:;<=>?@[]^_{|}~ ", c) && !unicode.IsLetter(c) && !unicode.IsDigit(c) || !unicode15.Has(c) {
			return false
		}
	}
	return s != ""
}

// dominant chooses among fields with the same name. It applies Go's rules for embedded fields,
// but prefers a name from a tag. If the rules do not decide, it removes all of these fields.
func dominant[T comparable](fields []jsonField[T]) []jsonField[T] {
	slices.SortStableFunc(fields, func(a, b jsonField[T]) int {
		if c := cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(len(a.path), len(b.path))); c != 0 {
			return c
		}
		if a.tagged != b.tagged {
			if a.tagged {
				return -1
			}
			return 1
		}
		return slices.Compare(a.path, b.path)
	})
	var out []jsonField[T]
	for i := 0; i < len(fields); {
		n := 1
		for i+n < len(fields) && fields[i+n].name == fields[i].name {
			n++
		}
		if n == 1 || len(fields[i].path) != len(fields[i+1].path) || fields[i].tagged != fields[i+1].tagged {
			out = append(out, fields[i])
		}
		i += n
	}
	slices.SortFunc(out, func(a, b jsonField[T]) int { return slices.Compare(a.path, b.path) })
	return out
}
