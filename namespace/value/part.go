package value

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

	"farm/internal/base/text/plainjson"
)

// openUnit is an encoded unit whose parts can be read in any order.
type openUnit struct {
	jsonWriter
	roots   int
	mode    Mode // decides which fields named returns
	planner descPlanner
	members map[int][]member // by type number
	matches map[typePair]*fieldMatch
	copies  map[typePair]bool // see copiesTo

	places   map[typePair][]place // see placesIn
	versions map[typePair]bool    // see isVersionOf
}

// typePair is a type of a unit, and the type that receives its values.
type typePair struct {
	from int
	to   *plan
}

// part is a value in a unit. The zero part stands for a value that is absent. Its methods panic with a *CorruptError.
type part struct {
	*openUnit
	typ, at int // type number and offset
}

// openRoot checks a unit, and returns one of its roots.
func openRoot(data []byte, index int, opt MarshalOptions) part {
	u := &openUnit{mode: Loose}
	u.roots = u.load(data, opt)
	if index < 0 || index >= u.roots {
		u.fail("root %d of %d", index, u.roots)
	}
	u.planner = newDescPlanner(&u.reader, u.descs)
	return u.part(u.objs[index].typ, u.objs[index].offset)
}

// jsonPart returns a part that consists of JSON.
func jsonPart(j []byte) part {
	data := append(slices.Clone(jsonPartPlan.singleTable().header), 0, 0)
	return openRoot(appendString(data, string(j)), 0, MarshalOptions{})
}

var jsonPartPlan = &plan{kind: kOpaque, id: marshaledName, pkg: jsonPath, name: marshaledName}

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

func (p part) exists() bool    { return p.openUnit != nil }
func (p part) desc() *typeDesc { return &p.descs[p.typ] }
func (p part) kind() kind      { return p.desc().kind }
func (p part) plan() *plan     { return p.planner.planOf(p.typ) }
func (p part) isNil() bool     { return acceptsNull(p.kind()) && p.read().byte() == tagNil }
func (p part) isZero() bool    { return p.read().readsZero(p.typ, false) }
func (p part) isList() bool    { return p.kind() == kSlice || p.kind() == kArray }
func (p part) isBytes() bool   { return p.kind() == kSlice && p.descs[p.desc().elem].kind == kUint8 }
func (p part) ref() reference  { return p.read().readRef(p.desc()) }

// isRoot reports whether the part is the only root of its unit.
func (p part) isRoot() bool { return p.roots == 1 && p.typ == 0 && p.at == p.objs[0].offset }

// read returns the unit's reader at the beginning of the part.
func (p part) read() *jsonWriter {
	p.off = p.at
	return &p.jsonWriter
}

// end returns the offset after n consecutive values, of which p is the first.
func (p part) end(n int) int {
	p.read().skipElements(p.typ, n, 0)
	return p.off
}

// json returns the JSON of the part, which is valid until the next call for the unit.
func (p part) json() []byte { return p.read().valueJSON(p.typ) }

// jsonFor is json for a reader of a type, which can be nil. An integer without a declaration can be stored as a float,
// whose usual JSON lacks digits. So a big.Int gets all digits, and so do the integers in a struct with UnmarshalJSON.
func (p part) jsonFor(rt reflect.Type) []byte {
	switch {
	case rt == reflect.TypeFor[big.Int]():
		p.allDigitsBelow = math.Inf(1)
	case rt != nil && rt.Kind() == reflect.Struct && p.kind() == kMap:
		p.allDigitsBelow = 1 << 64
	}
	defer func() { p.allDigitsBelow = 0 }()
	return p.json()
}

// parseGoJSON is parseJSON for the JSON of a part.
func parseGoJSON(text []byte) *jsonTree {
	t := parseJSON(text)
	t.fromGo = true
	return t
}

// content returns the value in an interface. It returns a nil interface and all other parts unchanged.
func (p part) content() part {
	if p.kind() == kInterface {
		if t, ok := p.read().interfaceType(); ok {
			return p.part(t, p.off)
		}
	}
	return p
}

// hasPointee reports whether p is a pointer to a value of the unit.
func (p part) hasPointee() bool {
	return p.kind() == kPointer && !p.isNil() && p.read().byte() != tagStd
}

// pointee returns the target of such a pointer.
func (p part) pointee() part {
	r := p.ref()
	switch {
	case r.tag == tagInterior:
		p.seekRef(r)
	case r.tag != tagEmpty:
		p.seekPointee(p.desc(), r)
	}
	return p.part(p.desc().elem, p.off)
}

// resolved returns the value behind all interfaces and pointers.
func (p part) resolved() part {
	for range DefaultMaxDepth {
		p = p.content()
		if !p.hasPointee() {
			return p
		}
		p = p.pointee()
	}
	panic(&CycleError{})
}

// identity is equal for two references to the same value.
type identity struct {
	part
	len int
	to  *plan // type that the value becomes
}

func (p part) identityAs(to *plan) identity {
	if p.kind() == kMap && !p.isNil() { // an empty map has the offset of the next object
		p.at = -p.ref().object
	}
	return identity{part: p, to: to}
}

// span returns the first element and the length of an array, or of a slice that is not nil.
func (p part) span() (first part, n int) {
	d := p.desc()
	if d.kind == kArray {
		return p.part(d.elem, p.at), d.len
	}
	r, room := p.ref(), 0
	switch {
	case r.tag == tagInterior:
		_, room = p.seekRef(r)
	case r.tag == tagWhole:
		p.off, room = p.objs[r.object].offset, p.objs[r.object].count
	case p.descs[d.elem].minSize == 0:
		room = maxSentBytes
	}
	if r.len > min(room, maxSentBytes) {
		p.fail("a slice of %d elements where there are %d", r.len, room)
	}
	return p.part(d.elem, p.off), r.len
}

// run yields n consecutive values, of which p is the first. The iterators of part avoid iter.Seq2, for which the compiler
// would repeat the methods of part's embedded field in each package that imports this one.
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
		o := p.objs[p.ref().object]
		for range o.count {
			key := p.part(p.desc().key, o.offset)
			value := p.part(p.desc().elem, key.end(1))
			if !yield(key, value) {
				return
			}
			o.offset = value.end(1)
		}
	}
}

// hasNames reports whether p is a struct, or a map whose keys have a text.
func (p part) hasNames() bool {
	if p.kind() != kMap {
		return p.kind() == kStruct
	}
	_, ok := p.keyReader(p.desc().key)
	return ok
}

// keyText returns the text of a map's key, or "key" if it has none.
func (p part) keyText() string {
	text, ok := p.read().keyReader(p.typ)
	if !ok {
		return "key"
	}
	return text(p.typ)
}

// structFields yields the fields of a struct.
func (p part) structFields() func(func(int, part) bool) {
	return func(yield func(int, part) bool) {
		at := p.at
		for i, f := range p.desc().fields {
			x := p.part(f.typ, at)
			if !yield(i, x) {
				return
			}
			at = x.end(1)
		}
	}
}

// member is a field of a struct or of its embedded structs, with the name that it has in a map.
type member struct {
	jsonField[*plan]
	hidden bool // JSON leaves it out, although no tag says so
}

// membersOf returns the fields of a struct that JSON has, and then the hidden ones.
func membersOf(pl *plan) (list []member) {
	for _, f := range jsonFields(pl, planShape) {
		list = append(list, member{jsonField: f})
	}
	var addHidden func(outer []*plan, path []int, prefix string)
	addHidden = func(outer []*plan, path []int, prefix string) {
		for i, f := range outer[len(outer)-1].fields {
			if len(list) > maxTypes {
				panic(&LimitError{"maxTypes", maxTypes, len(list)})
			}
			m := member{hidden: true}
			m.name, m.typ, m.path = f.name, f.plan, append(slices.Clone(path), i)
			inner := f.plan
			if inner.kind == kPointer {
				inner = inner.elem
			}
			isListed := slices.ContainsFunc(list, func(x member) bool { return slices.Equal(x.path, m.path) })
			switch {
			case isListed, f.name == "_", inner.pkg == "sync", reflect.StructTag(f.tag).Get("json") == "-":
			case f.embedded && len(inner.fields) > 0 && !slices.Contains(outer, inner):
				addHidden(append(outer, inner), m.path, prefix+f.name+".")
			default:
				if slices.ContainsFunc(list, func(x member) bool { return strings.EqualFold(x.name, m.name) }) {
					m.name = prefix + f.name
				}
				list = append(list, m)
			}
		}
	}
	addHidden([]*plan{pl}, nil, ".")
	return list
}

// findMember returns the member that receives a value, or nil. Only the names of JSON match in any case.
func findMember(list []member, x namedPart) *member {
	i := slices.IndexFunc(list, func(m member) bool { return m.name == x.name })
	if i < 0 {
		i = slices.IndexFunc(list, func(m member) bool { return !m.hidden && strings.EqualFold(m.name, x.name) })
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

// named returns the content of a part for which hasNames is true. It lacks the fields that their tags omit. It
// also lacks the hidden fields if all of them are zero and the struct has others.
func (p part) named() (list []namedPart) {
	if p.kind() == kMap {
		for key, value := range p.entries() {
			list = append(grow(list, 1), namedPart{name: key.keyText(), value: value})
		}
		return list
	}
	members := cached(&p.members, p.typ, func() []member { return membersOf(p.plan()) })
	list = make([]namedPart, 0, len(members))
	needsHidden := len(members) > 0 && members[0].hidden
	for _, m := range members {
		x := p.member(m.path)
		if !x.exists() || x.isOmittedBy(m) {
			continue
		}
		if m.name == "loc" && x.isUTCZone() {
			continue
		}
		if m.quoted && !x.isNil() {
			x = jsonPart(plainjson.AppendText(nil, x.json()))
		}
		needsHidden = needsHidden || (m.hidden && p.mode != unstated && !x.isZero())
		list = append(list, namedPart{m.name, x, m.hidden})
	}
	return slices.DeleteFunc(list, func(x namedPart) bool { return x.hidden && !needsHidden })
}

// isOmittedBy reports whether the tag of a member omits its value.
func (p part) isOmittedBy(m member) bool {
	omits := (m.omitEmpty && p.read().omitsEmpty(p.typ)) || (m.omitZero && p.read().omitsZero(p.typ))
	return omits && (p.mode != Exact || p.isZero())
}

// member returns the field with a path. It is absent behind a nil pointer.
func (p part) member(path []int) part {
	if !p.seekField(p.typ, p.at, path) {
		return part{}
	}
	for _, i := range path {
		if p.kind() == kPointer {
			p.typ = p.desc().elem
		}
		p.typ = p.desc().fields[i].typ
	}
	return p.part(p.typ, p.off)
}

// receivedBy returns the part without its quotes if the tag of the member asks for quotes.
func (p part) receivedBy(m *member) part {
	if !m.quoted {
		return p
	}
	if t := parseJSON(p.json()); t.firstByte(0) == '"' && json.Valid([]byte(t.string(0))) {
		return jsonPart([]byte(t.string(0)))
	}
	return p
}

// fieldMatch says how a struct receives a struct or map.
type fieldMatch struct {
	members  []member // of the receiver
	direct   bool     // the receiver has each field of a struct under the same Go name
	targets  []int    // then: for each of these fields, the index of the receiver's field
	sameTags bool     // then: the fields also have the same names in JSON
}

func (p part) match(to *plan) *fieldMatch {
	return cached(&p.matches, typePair{p.typ, to}, func() *fieldMatch {
		m := &fieldMatch{members: membersOf(to), direct: p.kind() == kStruct, sameTags: true}
		for _, f := range p.desc().fields {
			i := slices.IndexFunc(to.fields, func(g field) bool { return g.name == f.name })
			if i < 0 && p.desc().pkg == "" { // the structs of yaegi have no names, and an X before each unexported field
				i = slices.IndexFunc(to.fields, func(g field) bool { return !token.IsExported(g.name) && "X"+g.name == f.name })
			}
			m.direct = m.direct && i >= 0
			m.sameTags = m.sameTags && i >= 0 && reflect.StructTag(f.tag).Get("json") == reflect.StructTag(to.fields[i].tag).Get("json")
			m.targets = append(m.targets, i)
		}
		return m
	})
}

// copiesTo reports whether the part has no references, and its bytes mean the same for another type.
func (p part) copiesTo(to *plan) bool {
	d := p.desc()
	switch {
	case d.kind != to.kind:
		return false
	case d.kind == kOpaque, d.pkg == jsonPath && d.kind == kString, isJSONNumber(to):
		return d.pkg == to.pkg && d.name == to.name
	case d.kind == kArray:
		return d.len == to.len && p.part(d.elem, 0).copiesTo(to.elem)
	case d.kind == kStruct:
		return cached(&p.copies, typePair{p.typ, to}, func() bool {
			return slices.EqualFunc(d.fields, to.fields, func(f fieldDesc, g field) bool {
				return f.name == g.name && p.part(f.typ, 0).copiesTo(g.plan)
			})
		})
	}
	return d.kind <= kString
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
		return fmt.Sprintf("[%q]", shorten(s.key.keyText()))
	}
	return "[" + strconv.Itoa(s.index) + "]"
}
