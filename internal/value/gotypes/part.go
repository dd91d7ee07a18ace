package gotypes

import (
	"encoding/json"
	"fmt"
	"go/token"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// openUnit is an encoded unit whose parts can be read in any order.
type openUnit struct {
	valuejson.Writer
	roots   int
	mode    Mode // decides which fields the method named returns
	planner codec.DescPlanner
	members map[int][]member // by type number
	matches map[typePair]*fieldMatch
	copies  map[typePair]bool // results of copiesTo

	places   map[typePair][]place // results of placesIn
	versions map[typePair]bool    // results of isVersionOf
}

// typePair is a type of a unit, and the type that receives its values.
type typePair struct {
	from int
	to   *codec.Plan
}

// part is a value in a unit. The zero part stands for a value that is absent. Its methods panic
// with a *codec.CorruptError.
type part struct {
	*openUnit
	typ, at int // type number and offset
}

// openRoot checks a unit, and returns one of its roots.
func openRoot(data []byte, index int, opt valuejson.MarshalOptions) part {
	u := &openUnit{mode: Loose}
	u.roots = u.Load(data, opt)
	if index < 0 || index >= u.roots {
		u.Fail("root %d of %d", index, u.roots)
	}
	u.planner = codec.NewDescPlanner(&u.Reader, u.Descs)
	return u.part(u.Objects[index].Type, u.Objects[index].Offset)
}

// jsonPart returns a part that consists of JSON.
func jsonPart(j []byte) part {
	// No types in interfaces, and no further objects.
	data := append(slices.Clone(jsonPartPlan.SingleTable().Header), 0, 0)
	return openRoot(codec.AppendString(data, string(j)), 0, valuejson.MarshalOptions{})
}

var jsonPartPlan = &codec.Plan{Kind: codec.Opaque, ID: valuejson.MarshaledName, Pkg: valuejson.StdPath, Name: valuejson.MarshaledName}

// cached returns the value of a key, which it computes only once.
func cached[K comparable, V any](m *map[K]V, key K, compute func() V) V {
	v, known := (*m)[key]
	if !known {
		v = compute()
		if *m == nil {
			*m = map[K]V{}
		}
		(*m)[key] = v
	}
	return v
}

func (u *openUnit) part(typ, at int) part { return part{u, typ, at} }

func (p part) exists() bool          { return p.openUnit != nil }
func (p part) desc() *codec.TypeDesc { return &p.Descs[p.typ] }
func (p part) kind() codec.Kind      { return p.desc().Kind }
func (p part) plan() *codec.Plan     { return p.planner.PlanOf(p.typ) }
func (p part) isNil() bool           { return valuejson.AcceptsNull(p.kind()) && p.read().Byte() == codec.TagNil }
func (p part) isZero() bool          { return p.read().ReadsZero(p.typ, false) }
func (p part) isList() bool          { return p.kind() == codec.Slice || p.kind() == codec.Array }
func (p part) isBytes() bool {
	return p.kind() == codec.Slice && p.Descs[p.desc().Elem].Kind == codec.Uint8
}
func (p part) ref() codec.Reference { return p.read().ReadRef(p.desc()) }

// isRoot reports whether the part is the only root of its unit.
func (p part) isRoot() bool { return p.roots == 1 && p.typ == 0 && p.at == p.Objects[0].Offset }

// read returns the unit's reader at the beginning of the part.
func (p part) read() *valuejson.Writer {
	p.Offset = p.at
	return &p.Writer
}

// end returns the offset after n consecutive values, of which p is the first.
func (p part) end(n int) int {
	p.read().SkipElements(p.typ, n, 0)
	return p.Offset
}

// json returns the JSON of the part, which is valid until the next call for the unit.
func (p part) json() []byte { return p.read().ValueJSON(p.typ) }

// jsonFor is json for a reader of a type, which can be nil. An integer without a declaration can be
// stored as a float, whose usual JSON lacks digits. So a big.Int gets all digits, and so do the
// integers in a struct with UnmarshalJSON.
func (p part) jsonFor(rt reflect.Type) []byte {
	switch {
	case rt == reflect.TypeFor[big.Int]():
		p.AllDigitsBelow = math.Inf(1)
	case rt != nil && rt.Kind() == reflect.Struct && p.kind() == codec.Map:
		p.AllDigitsBelow = 1 << 64
	}
	defer func() { p.AllDigitsBelow = 0 }()
	return p.json()
}

// content returns the value in an interface. It returns a nil interface and all other parts
// unchanged.
func (p part) content() part {
	if p.kind() == codec.Interface {
		if t, ok := p.read().InterfaceType(); ok {
			return p.part(t, p.Offset)
		}
	}
	return p
}

// hasPointee reports whether p is a pointer to a value of the unit. A pointer with codec.TagStd has
// only the name of a variable, such as io.EOF.
func (p part) hasPointee() bool {
	return p.kind() == codec.Pointer && !p.isNil() && p.read().Byte() != codec.TagStd
}

// pointee returns the target of a pointer for which hasPointee is true.
func (p part) pointee() part {
	r := p.ref()
	switch {
	case r.Tag == codec.TagInterior:
		p.SeekRef(r)
	case r.Tag != codec.TagEmpty:
		p.SeekPointee(p.desc(), r)
	}
	return p.part(p.desc().Elem, p.Offset)
}

// resolved returns the value behind all interfaces and pointers.
func (p part) resolved() part {
	for range codec.DefaultMaxDepth {
		p = p.content()
		if !p.hasPointee() {
			return p
		}
		p = p.pointee()
	}
	panic(&codec.CycleError{})
}

// identity is equal for two references to the same value.
type identity struct {
	part
	len int
	to  *codec.Plan // type that the value becomes
}

// identityAs returns the identity of a part that becomes a value of the type to, which can be nil.
func (p part) identityAs(to *codec.Plan) identity {
	// A map is identified by its negated object number, because an empty map has the offset of the
	// next object.
	if p.kind() == codec.Map && !p.isNil() {
		p.at = -p.ref().Object
	}
	return identity{part: p, to: to}
}

// span returns the first element and the length of an array, or of a slice that is not nil.
func (p part) span() (first part, n int) {
	d := p.desc()
	if d.Kind == codec.Array {
		return p.part(d.Elem, p.at), d.Len
	}
	r, capacity := p.ref(), 0
	switch {
	case r.Tag == codec.TagInterior:
		_, capacity = p.SeekRef(r)
	case r.Tag == codec.TagWhole:
		p.Offset, capacity = p.Objects[r.Object].Offset, p.Objects[r.Object].Count
	case p.Descs[d.Elem].MinSize == 0:
		capacity = maxSentBytes // elements without bytes have no array
	}
	if r.Len > min(capacity, maxSentBytes) {
		p.Fail("a slice of %d elements where there are %d", r.Len, capacity)
	}
	return p.part(d.Elem, p.Offset), r.Len
}

// run yields n consecutive values, such as the elements of a slice, of which p is the first. The
// iterators of part avoid iter.Seq2, for which the compiler would repeat the methods of part's
// embedded field in each package that imports this one.
func (p part) run(n int) func(func(int, part) bool) {
	return func(yield func(int, part) bool) {
		for i := 0; i < n && yield(i, p); i++ {
			p.at = p.end(1)
		}
	}
}

// entries yields the keys and values of a map that is not nil.
func (p part) entries() func(func(part, part) bool) {
	return func(yield func(part, part) bool) {
		o := p.Objects[p.ref().Object]
		for range o.Count {
			key := p.part(p.desc().Key, o.Offset)
			value := p.part(p.desc().Elem, key.end(1))
			if !yield(key, value) {
				return
			}
			o.Offset = value.end(1)
		}
	}
}

// hasNames reports whether p is a struct, or a map whose keys have a text.
func (p part) hasNames() bool {
	if p.kind() != codec.Map {
		return p.kind() == codec.Struct
	}
	_, ok := p.KeyReader(p.desc().Key)
	return ok
}

// keyText returns the text of a map's key, or "key" if it has none.
func (p part) keyText() string {
	text, ok := p.read().KeyReader(p.typ)
	if !ok {
		return "key"
	}
	return text(p.typ)
}

// structFields yields the fields of a struct.
func (p part) structFields() func(func(int, part) bool) {
	return func(yield func(int, part) bool) {
		at := p.at
		for i, f := range p.desc().Fields {
			x := p.part(f.Type, at)
			if !yield(i, x) {
				return
			}
			at = x.end(1)
		}
	}
}

// member is a field of a struct or of its embedded structs, with the name that it has in a map.
type member struct {
	valuejson.Field[*codec.Plan]
	hidden bool // JSON leaves it out, although no tag says so
}

// membersOf returns the fields of a struct that JSON has, and then the hidden ones.
func membersOf(pl *codec.Plan) (list []member) {
	for _, f := range valuejson.Fields(pl, valuejson.PlanShape) {
		list = append(list, member{Field: f})
	}
	var addHidden func(outer []*codec.Plan, path []int, prefix string)
	// outer has the struct and the embedded structs that lead to the current one.
	addHidden = func(outer []*codec.Plan, path []int, prefix string) {
		for i, f := range outer[len(outer)-1].Fields {
			if len(list) > codec.MaxTypes {
				panic(&codec.LimitError{What: "maxTypes", Limit: codec.MaxTypes, Got: len(list)})
			}
			m := member{hidden: true}
			m.Name, m.Type, m.Path = f.Name, f.Plan, append(slices.Clone(path), i)
			inner := f.Plan
			if inner.Kind == codec.Pointer {
				inner = inner.Elem
			}
			isListed := slices.ContainsFunc(list, func(x member) bool { return slices.Equal(x.Path, m.Path) })
			switch {
			// These fields are in JSON already, have no data, or are excluded by their tags.
			case isListed, f.Name == "_", inner.Pkg == "sync", reflect.StructTag(f.Tag).Get("json") == "-":
			case f.Embedded && len(inner.Fields) > 0 && !slices.Contains(outer, inner):
				addHidden(append(outer, inner), m.Path, prefix+f.Name+".")
			default:
				if slices.ContainsFunc(list, func(x member) bool { return strings.EqualFold(x.Name, m.Name) }) {
					m.Name = prefix + f.Name // the name is taken, so use a path such as ".Base.id"
				}
				list = append(list, m)
			}
		}
	}
	addHidden([]*codec.Plan{pl}, nil, ".")
	return list
}

// findMember returns the member that receives a value, or nil. The names that JSON has also match
// in another letter case, but hidden names do not.
func findMember(list []member, x namedPart) *member {
	i := slices.IndexFunc(list, func(m member) bool { return m.Name == x.name })
	if i < 0 {
		i = slices.IndexFunc(list, func(m member) bool {
			return !m.hidden && jsonfields.MatchKey(x.name, m.Name, m.Alias) != jsonfields.NoMatch
		})
	}
	if i < 0 {
		return nil
	}
	return &list[i]
}

// namedPart is a member of a struct, or an entry of a map.
type namedPart struct {
	name   string
	value  part
	hidden bool
}

// named returns the content of a part for which hasNames is true. It lacks the fields that their
// tags omit. It also lacks the hidden fields if all of them are zero and the struct has others.
func (p part) named() (list []namedPart) {
	if p.kind() == codec.Map {
		for key, value := range p.entries() {
			list = append(codec.Grow(list, 1), namedPart{name: key.keyText(), value: value})
		}
		return list
	}
	members := cached(&p.members, p.typ, func() []member { return membersOf(p.plan()) })
	list = make([]namedPart, 0, len(members))
	// The hidden members come last, so the first one is hidden only if all are.
	needsHidden := len(members) > 0 && members[0].hidden
	for _, m := range members {
		x := p.member(m.Path)
		if !x.exists() || x.isOmittedBy(m) {
			continue
		}
		// In a type such as "type Day time.Time", UTC is a nil pointer in this field.
		if m.Name == "loc" && x.isUTCZone() {
			continue
		}
		if m.Quoted && !x.isNil() { // the tag has the option ",string"
			x = jsonPart(plainjson.AppendText(nil, x.json()))
		}
		needsHidden = needsHidden || (m.hidden && p.mode != unstated && !x.isZero())
		list = append(list, namedPart{m.Name, x, m.hidden})
	}
	return slices.DeleteFunc(list, func(x namedPart) bool { return x.hidden && !needsHidden })
}

// isOmittedBy reports whether the tag of a member omits its value.
func (p part) isOmittedBy(m member) bool {
	omits := (m.OmitEmpty && p.read().OmitsEmpty(p.typ)) || (m.OmitZero && p.read().OmitsZero(p.typ))
	return omits && (p.mode != Exact || p.isZero())
}

// member returns the field with a path. It is absent behind a nil pointer.
func (p part) member(path []int) part {
	if !p.SeekField(p.typ, p.at, path) {
		return part{}
	}
	for _, i := range path {
		if p.kind() == codec.Pointer {
			p.typ = p.desc().Elem
		}
		p.typ = p.desc().Fields[i].Type
	}
	return p.part(p.typ, p.Offset)
}

// receivedBy returns the part without its quotes if the tag of the member asks for quotes.
func (p part) receivedBy(m *member) part {
	if !m.Quoted {
		return p
	}
	if t := valuejson.Parse(p.json()); t.FirstByte(t.Root) == '"' && json.Valid([]byte(t.Text(t.Root))) {
		return jsonPart([]byte(t.Text(t.Root)))
	}
	return p
}

// fieldMatch says how a struct receives a struct or map.
type fieldMatch struct {
	members  []member // of the receiver
	direct   bool     // the receiver has each field of a struct under the same Go name
	targets  []int    // if direct: for each of these fields, the index of the receiver's field
	sameTags bool     // if direct: the fields also have the same names in JSON
}

// match pairs the fields of a part with the fields of the struct that receives it.
func (p part) match(to *codec.Plan) *fieldMatch {
	return cached(&p.matches, typePair{p.typ, to}, func() *fieldMatch {
		m := &fieldMatch{members: membersOf(to), direct: p.kind() == codec.Struct, sameTags: true}
		for _, f := range p.desc().Fields {
			i := slices.IndexFunc(to.Fields, func(g codec.Field) bool { return g.Name == f.Name })
			if i < 0 && p.desc().Pkg == "" { // the structs of yaegi have no names, and an X before each unexported field
				i = slices.IndexFunc(to.Fields, func(g codec.Field) bool { return !token.IsExported(g.Name) && "X"+g.Name == f.Name })
			}
			m.direct = m.direct && i >= 0
			m.sameTags = m.sameTags && i >= 0 && reflect.StructTag(f.Tag).Get("json") == reflect.StructTag(to.Fields[i].Tag).Get("json")
			m.targets = append(m.targets, i)
		}
		return m
	})
}

// copiesTo reports whether the part has no references, and its bytes mean the same for another
// type. Such bytes have no numbers of types or objects, so they depend only on the kinds and on the
// order of the fields.
func (p part) copiesTo(to *codec.Plan) bool {
	d := p.desc()
	switch {
	case d.Kind != to.Kind:
		return false
	case d.Kind == codec.Opaque, d.Pkg == valuejson.StdPath && d.Kind == codec.String, valuejson.IsNumber(to):
		return d.Pkg == to.Pkg && d.Name == to.Name
	case d.Kind == codec.Array:
		return d.Len == to.Len && p.part(d.Elem, 0).copiesTo(to.Elem)
	case d.Kind == codec.Struct:
		return cached(&p.copies, typePair{p.typ, to}, func() bool {
			return slices.EqualFunc(d.Fields, to.Fields, func(f codec.FieldDesc, g codec.Field) bool {
				return f.Name == g.Name && p.part(f.Type, 0).copiesTo(g.Plan)
			})
		})
	}
	return d.Kind <= codec.String
}

// pathStep is a step of the path to a part: a field, the key of a map, or else an index.
type pathStep struct {
	name  string
	key   part
	index int
}

func (s pathStep) String() string {
	switch {
	case s.name != "":
		return "." + strings.TrimPrefix(s.name, ".")
	case s.key.exists():
		return fmt.Sprintf("[%q]", valuejson.Shorten(s.key.keyText()))
	}
	return "[" + strconv.Itoa(s.index) + "]"
}
