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

// This file lets the rest of the package navigate an encoded unit without decoding it. A part is a
// cursor: a type and an offset. Its methods lead to the parts inside it. The second half of the
// file gives the fields of structs their JSON names, and matches them with the fields of another
// type.

// openUnit is an encoded unit whose parts can be read in any order.
type openUnit struct {
	valuejson.Writer      // reads the unit, and writes the JSON of its parts
	roots            int  // number of the roots
	mode             Mode // decides which fields namedParts returns
	planner          codec.DescPlanner
	members          map[int][]member // by type number
	matches          map[typePair]*fieldMatch
	copies           map[typePair]bool // results of copiesBytewiseTo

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
	typ, start int // type number and offset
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

// openFirstRoot is openRoot for the first root, with the default options.
func openFirstRoot(data []byte) part { return openRoot(data, 0, valuejson.MarshalOptions{}) }

// jsonPart returns a part that consists of JSON.
func jsonPart(j []byte) part {
	// No types in interfaces, and no further objects.
	data := append(slices.Clone(jsonPartPlan.SingleTable().Header), 0, 0)
	return openFirstRoot(codec.AppendString(data, string(j)))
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

func (u *openUnit) part(typ, start int) part { return part{openUnit: u, typ: typ, start: start} }

// typeOnly returns a part without a value, for questions about a type of the unit.
func (u *openUnit) typeOnly(typ int) part { return part{openUnit: u, typ: typ} }

// isBasicKind reports whether a kind is a bool, a number or a string.
func isBasicKind(k codec.Kind) bool { return k <= codec.String }

func (p part) exists() bool          { return p.openUnit != nil }
func (p part) desc() *codec.TypeDesc { return &p.Descs[p.typ] }
func (p part) kind() codec.Kind      { return p.desc().Kind }
func (p part) plan() *codec.Plan     { return p.planner.PlanOf(p.typ) }
func (p part) isNil() bool {
	return valuejson.AcceptsNull(p.kind()) && p.reader().Byte() == codec.TagNil
}
func (p part) isZero() bool { return p.reader().ReadsZero(p.typ, false /* ignoreSign */) }
func (p part) isList() bool { return p.kind() == codec.Slice || p.kind() == codec.Array }
func (p part) isBytes() bool {
	return p.kind() == codec.Slice && p.Descs[p.desc().Elem].Kind == codec.Uint8
}
func (p part) ref() codec.Reference { return p.reader().ReadRef(p.desc()) }

// isOnlyRoot reports whether the part is the only root of its unit.
func (p part) isOnlyRoot() bool { return p.roots == 1 && p.typ == 0 && p.start == p.Objects[0].Offset }

// reader returns the unit's reader at the beginning of the part. All parts of a unit share that
// reader, so each read changes p.Offset.
func (p part) reader() *valuejson.Writer {
	p.Offset = p.start
	return &p.Writer
}

// end returns the offset after n consecutive values, of which p is the first.
func (p part) end(n int) int {
	p.reader().SkipElements(p.typ, n, 0)
	return p.Offset
}

// json returns the JSON of the part, which is valid until the next call for the unit.
func (p part) json() []byte { return p.reader().ValueJSON(p.typ) }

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
		if t, ok := p.reader().InterfaceType(); ok {
			return p.part(t, p.Offset)
		}
	}
	return p
}

// hasPointee reports whether p is a pointer to a value of the unit. A pointer with codec.TagStd has
// only the name of a variable, such as io.EOF.
func (p part) hasPointee() bool {
	return p.kind() == codec.Pointer && !p.isNil() && p.reader().Byte() != codec.TagStd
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
	len int         // of a slice, whose part is the first element
	to  *codec.Plan // type that the value becomes
}

// identityAs returns the identity of a part that becomes a value of the type to, which can be nil.
func (p part) identityAs(to *codec.Plan) identity {
	// A map is identified by its negated object number, because an empty map has the offset of the
	// next object.
	if p.kind() == codec.Map && !p.isNil() {
		p.start = -p.ref().Object
	}
	return identity{part: p, to: to}
}

// span returns the first element and the length of an array, or of a slice that is not nil.
func (p part) span() (first part, n int) {
	d := p.desc()
	if d.Kind == codec.Array {
		return p.part(d.Elem, p.start), d.Len
	}
	r := p.ref()
	capacity := 0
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

// consecutive yields n consecutive values, such as the elements of a slice, of which p is the
// first. The iterators of part avoid iter.Seq2, for which the compiler would repeat the methods of
// part's embedded field in each package that imports this one.
func (p part) consecutive(n int) func(func(int, part) bool) {
	return func(yield func(int, part) bool) {
		for i := 0; i < n && yield(i, p); i++ {
			p.start = p.end(1)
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
	text, ok := p.reader().KeyReader(p.typ)
	if !ok {
		return "key"
	}
	return text(p.typ)
}

// structFields yields the fields of a struct.
func (p part) structFields() func(func(int, part) bool) {
	return func(yield func(int, part) bool) {
		offset := p.start
		for i, f := range p.desc().Fields {
			field := p.part(f.Type, offset)
			if !yield(i, field) {
				return
			}
			offset = field.end(1)
		}
	}
}

// member is a field of a struct or of its embedded structs, with the name that it has in a map.
type member struct {
	valuejson.Field[*codec.Plan]
	hidden bool // JSON leaves it out although no tag says so, as with an unexported field
}

// membersOf returns the fields of a struct that JSON has, and then the hidden ones.
func membersOf(pl *codec.Plan) (members []member) {
	for _, f := range valuejson.Fields(pl, valuejson.PlanShape) {
		members = append(members, member{Field: f})
	}
	return appendHidden(members, []*codec.Plan{pl}, nil, ".")
}

// appendHidden appends the hidden fields of the last struct in outer, which has the outermost
// struct and the embedded structs that lead on from there. path has the indexes of these embedded
// fields, and prefix their names, as in ".Base.".
func appendHidden(members []member, outer []*codec.Plan, path []int, prefix string) []member {
	for i, f := range outer[len(outer)-1].Fields {
		if len(members) > codec.MaxTypes {
			panic(&codec.LimitError{What: "maxTypes", Limit: codec.MaxTypes, Got: len(members)})
		}
		m := member{hidden: true}
		m.Name, m.Type = f.Name, f.Plan
		m.Path = append(slices.Clone(path), i)
		inner := behindPointer(f.Plan)
		isInJSON := slices.ContainsFunc(members, func(listed member) bool { return slices.Equal(listed.Path, m.Path) })
		hasNoData := f.Name == "_" || inner.Pkg == "sync"
		if isInJSON || hasNoData || reflect.StructTag(f.Tag).Get("json") == "-" {
			continue
		}
		if f.Embedded && len(inner.Fields) > 0 && !slices.Contains(outer, inner) {
			members = appendHidden(members, append(outer, inner), m.Path, prefix+f.Name+".")
			continue
		}
		if slices.ContainsFunc(members, func(listed member) bool { return strings.EqualFold(listed.Name, m.Name) }) {
			m.Name = prefix + f.Name // the name is taken, so use a path such as ".Base.id"
		}
		members = append(members, m)
	}
	return members
}

// findMember returns the member that receives a value, or nil. The names that JSON has also match
// in another letter case, but hidden names do not.
func findMember(list []member, given namedPart) *member {
	i := slices.IndexFunc(list, func(m member) bool { return m.Name == given.name })
	if i < 0 {
		i = slices.IndexFunc(list, func(m member) bool {
			return !m.hidden && jsonfields.MatchKey(given.name, m.Name, m.Alias) != jsonfields.NoMatch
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

// namedParts returns the content of a part for which hasNames is true. It lacks the fields that
// their tags omit. If the struct has fields that JSON shows, the result also lacks the hidden
// fields, provided that all of them are zero or the mode is onlyExported.
func (p part) namedParts() (list []namedPart) {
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
		field := p.member(m.Path)
		if !field.exists() || field.isOmittedBy(m) {
			continue
		}
		// In a type such as "type Day time.Time", UTC is a nil pointer in this field.
		if m.Name == "loc" && field.isUTCZone() {
			continue
		}
		if m.Quoted && !field.isNil() { // the tag has the option ",string"
			field = jsonPart(plainjson.AppendText(nil, field.json()))
		}
		needsHidden = needsHidden || (m.hidden && p.mode != onlyExported && !field.isZero())
		list = append(list, namedPart{name: m.Name, value: field, hidden: m.hidden})
	}
	return slices.DeleteFunc(list, func(field namedPart) bool { return field.hidden && !needsHidden })
}

// isOmittedBy reports whether the tag of a member omits its value. The mode Exact omits only zero
// values, so an empty slice stays different from nil.
func (p part) isOmittedBy(m member) bool {
	omits := (m.OmitEmpty && p.reader().OmitsEmpty(p.typ)) || (m.OmitZero && p.reader().OmitsZero(p.typ))
	return omits && (p.mode != Exact || p.isZero())
}

// member returns the field with a path. It is absent behind a nil pointer.
func (p part) member(path []int) part {
	if !p.SeekField(p.typ, p.start, path) {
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

// unquotedFor returns the value inside the quotes of a part if the tag of the receiving member has
// the option ",string", and otherwise the part itself.
func (p part) unquotedFor(m *member) part {
	if !m.Quoted {
		return p
	}
	doc := valuejson.Parse(p.json())
	if doc.FirstByte(doc.Root) == '"' && json.Valid([]byte(doc.Text(doc.Root))) {
		return jsonPart([]byte(doc.Text(doc.Root)))
	}
	return p
}

// fieldMatch says how a target struct receives a struct or map.
type fieldMatch struct {
	members     []member // of the target
	sameGoNames bool     // the source is a struct, and the target has each of its fields under the same Go name
	targets     []int    // for each field of the source, the index of the target's field with that name, or noField
	sameTags    bool     // if sameGoNames: the fields also have the same json tags
}

// noField is the index of a field that a struct lacks, as slices.IndexFunc returns it.
const noField = -1

// matchFields pairs the fields of a part with the fields of the struct that receives it.
func (p part) matchFields(to *codec.Plan) *fieldMatch {
	return cached(&p.matches, typePair{p.typ, to}, func() *fieldMatch {
		m := &fieldMatch{members: membersOf(to), sameGoNames: p.kind() == codec.Struct, sameTags: true}
		for _, f := range p.desc().Fields {
			i := slices.IndexFunc(to.Fields, func(g codec.Field) bool { return g.Name == f.Name })
			if i == noField && p.desc().Pkg == "" { // the structs of yaegi have no names, and an X before each unexported field
				i = slices.IndexFunc(to.Fields, func(g codec.Field) bool { return !token.IsExported(g.Name) && "X"+g.Name == f.Name })
			}
			m.sameGoNames = m.sameGoNames && i != noField
			m.sameTags = m.sameTags && i != noField && reflect.StructTag(f.Tag).Get("json") == reflect.StructTag(to.Fields[i].Tag).Get("json")
			m.targets = append(m.targets, i)
		}
		return m
	})
}

// copiesBytewiseTo reports whether the part has no references, and its bytes mean the same for
// another type. Such bytes have no numbers of types or objects, so they depend only on the kinds
// and on the order of the fields.
func (p part) copiesBytewiseTo(to *codec.Plan) bool {
	d := p.desc()
	switch {
	case d.Kind != to.Kind:
		return false
	case d.Kind == codec.Opaque, d.Pkg == valuejson.StdPath && d.Kind == codec.String, valuejson.IsNumber(to):
		return d.Pkg == to.Pkg && d.Name == to.Name
	case d.Kind == codec.Array:
		return d.Len == to.Len && p.typeOnly(d.Elem).copiesBytewiseTo(to.Elem)
	case d.Kind == codec.Struct:
		return cached(&p.copies, typePair{p.typ, to}, func() bool {
			return slices.EqualFunc(d.Fields, to.Fields, func(f codec.FieldDesc, g codec.Field) bool {
				return f.Name == g.Name && p.typeOnly(f.Type).copiesBytewiseTo(g.Plan)
			})
		})
	}
	return isBasicKind(d.Kind)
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
