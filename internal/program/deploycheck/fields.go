package deploycheck

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// This file finds the place of each stored field in the new version of its struct, by the rules
// that the decoder in package gotypes uses. A field keeps its value if it keeps its name, also if
// it moves into or out of an embedded struct. A field that is gone needs a tombstone: a line such
// as Old struct{} with the tag `farm:"-"`, which discards its data. An object converts only at its
// next call, so the description also remembers former fields: fields that earlier versions have
// discarded or moved, and that unused objects can still have.

// route leads from a struct through its embedded structs to a field.
type route []schema.Field

func (r route) field() schema.Field { return r[len(r)-1] }

func (r route) to(f schema.Field) route { return append(slices.Clone(r), f) }

func (r route) equals(other route) bool {
	return slices.EqualFunc(r, other, func(a, b schema.Field) bool { return a.Name == b.Name })
}

func (r route) String() string {
	var b strings.Builder
	for _, f := range r {
		b.WriteString("." + f.Name)
	}
	return b.String()
}

func fieldNamed(t schema.Type, name string) *schema.Field {
	if i := slices.IndexFunc(t.Fields, func(f schema.Field) bool { return f.Name == name }); i >= 0 {
		return &t.Fields[i]
	}
	return nil
}

// compareFields compares a struct and the former fields of its earlier versions with its new
// version.
func (c *comparison) compareFields(s step) {
	old, now := c.Types[s.old], c.Types[s.now]
	m := matching{comparison: c, step: s, known: map[string]bool{}}
	for _, former := range old.Former {
		earlier := matching{comparison: c, step: s, isFormer: true}
		earlier.match(c.Types[former])
		m.known[c.formerName(former)] = true
	}
	refused := len(c.refusals)
	m.match(old)
	// Only locks and empty structs can vanish without a refusal. The decoder takes such a struct
	// for another type.
	isRelated := m.related || s.isReceiver || (old.ID != "" && old.ID == now.ID)
	hasFields := len(old.Fields) > 0 && len(now.Fields) > 0
	if !isRelated && hasFields && len(c.refusals) == refused {
		c.refuseType(s.path, old, now)
	}
}

// matching finds the places of the fields of one old struct.
type matching struct {
	*comparison
	step
	isFormer bool            // the old struct is an element of schema.Type.Former
	known    map[string]bool // names of the former fields, whose types the description has

	related  bool    // some field has a place, or is discarded
	taken    []route // the new fields that have a value
	homeless []route // the old fields that are not at their old place
}

func (m *matching) match(old schema.Type) {
	m.keep(old, m.Types[m.now], nil)
	free := m.free(m.Types[m.now], nil)
	m.rememberNamesakes(free)
	for _, r := range m.homeless {
		hasOtherName := func(other route) bool { return other.field().Name != r.field().Name }
		rivals := slices.DeleteFunc(slices.Clone(m.homeless), hasOtherName)
		places := slices.DeleteFunc(slices.Clone(free), hasOtherName)
		if len(places) == 0 {
			places = m.renamedPointer(r, free)
		}
		switch {
		case len(places) == 0:
			m.lose(r)
		case len(places) > 1 || len(rivals) > 1:
			m.refuse(m.path+r.String(), "a field moves only if its name is unique in the struct and its embedded structs: leave it at its place")
		default:
			m.place(r, places[0].field())
			m.remember(r)
		}
	}
}

// rememberNamesakes remembers each old field whose name a new field in another embedded struct
// repeats. If the old field moves later, the decoder finds two free places for its value in an
// object that is older than the new field.
func (m *matching) rememberNamesakes(free []route) {
	for _, r := range m.taken {
		hasSameName := func(other route) bool { return other.field().Name == r.field().Name }
		if !r.field().Removed && slices.ContainsFunc(free, hasSameName) {
			m.remember(r)
		}
	}
}

// renamedPointer returns the place of an embedded pointer whose type has got another name, if it
// has one.
func (m *matching) renamedPointer(r route, free []route) []route {
	places := slices.DeleteFunc(slices.Clone(free), func(now route) bool { return !m.mayBeRenamed(r.field(), now.field()) })
	if len(places) != 1 {
		return nil
	}
	target := places[0].field()
	for _, other := range m.homeless {
		isRival := other.field().Name == target.Name || m.mayBeRenamed(other.field(), target)
		if isRival && !other.equals(r) {
			return nil
		}
	}
	return places
}

// mayBeRenamed reports whether two fields are embedded pointers, and the new one promotes all
// fields of the old one.
func (m *matching) mayBeRenamed(old, now schema.Field) bool {
	from, to := m.Types[m.Types[old.Type].Elem], m.Types[m.Types[now.Type].Elem]
	isGone := func(f schema.Field) bool { return fieldNamed(to, f.Name) == nil }
	return old.EmbedsPointer && now.EmbedsPointer && !slices.ContainsFunc(from.Fields, isGone)
}

// keep places the fields that have not moved. The argument in is the new version of the struct to
// which the route leads, or the zero type if that struct is gone.
//
// A Removed field is a tombstone. The fields of an Open embedded struct can move out of it, and
// those of earlier versions can move into an Embedded one.
func (m *matching) keep(old, in schema.Type, at route) {
	for _, f := range old.Fields {
		r, target := at.to(f), fieldNamed(in, f.Name)
		switch {
		case f.Removed && m.known[f.Name]: // the check of the former field covers it
			m.related = true
		case slices.Contains(in.Discards, f.Name), target == nil && slices.Contains(m.Types[m.now].Discards, f.Name):
			m.discard(r, target)
		case target == nil && f.Open:
			m.keep(m.Types[f.Type], schema.Type{}, r)
		case target == nil:
			m.homeless = append(m.homeless, r)
		case f.Open && target.Embedded:
			m.keep(m.Types[f.Type], m.Types[target.Type], r)
		default:
			m.place(r, *target)
			m.taken = append(m.taken, at.to(*target))
			if target.Open { // its fields can leave it later, unlike the fields of this old value
				m.remember(r)
			}
		}
	}
}

// free returns the new fields that have no value yet.
func (m *matching) free(in schema.Type, at route) (list []route) {
	for _, f := range in.Fields {
		switch r := at.to(f); {
		// The field is a tombstone, or already has its value.
		case f.Removed, slices.ContainsFunc(m.taken, r.equals):
		case f.Embedded:
			list = append(list, m.free(m.Types[f.Type], r)...)
		default:
			list = append(list, r)
		}
	}
	return list
}

func (m *matching) place(r route, target schema.Field) {
	m.related = true
	// The descriptions of arguments have no Discards.
	staysRemoved := m.forArguments && target.Removed
	switch f, path := r.field(), m.path+r.String(); {
	case f.Removed && !staysRemoved:
		m.refuse(path, "the field has the name of a removed field, whose data objects can still have: give it another name, and keep the line %s", tombstone(f))
	case f.JSON != target.JSON:
		m.refuse(path, "the field has another name in JSON")
	default:
		m.enqueue(path, f.Type, target.Type, m.inKey)
	}
}

// discard handles a field whose data may go. target is the stored field with its name, or nil.
func (m *matching) discard(r route, target *schema.Field) {
	m.related = true
	if m.inKey && !r.field().Removed {
		m.refuse(m.path+r.String(), "keys of the map could become equal without this field: keep the map, add a map with the new keys, and move the entries")
	}
	// If a field of the receiver became a cache, its variable would stay in the namespace. That
	// variable could share memory with the other fields, or return with old data after a rollback.
	// But a lock has no data, and a Once that builds a cache must be able to get the tag.
	mayStay := isLock(m.Description, r.field()) || isOnce(m.Description, r.field())
	if m.isReceiver && target == nil && !mayStay {
		m.refuse(m.path+r.String(), "a stored field of the receiver cannot become a cache: give the cache another name, and add the line %s", tombstone(r.field()))
	}
	if !r.field().Removed || target == nil {
		m.remember(r)
	}
}

// lose handles a field that has no place.
func (m *matching) lose(r route) {
	f, path := r.field(), m.path+r.String()
	t := m.Types[f.Type]
	isEmpty := t.Kind == schema.KindLock || (t.Kind == schema.KindStruct && len(t.Fields)+len(t.Former) == 0)
	switch {
	case f.Removed || (m.isFormer && !isEmpty):
		m.refuse(path, "objects that no call has used since an earlier version can still have this field: keep the line %s", tombstone(f))
	case isEmpty:
		m.remember(r)
	case m.isReceiver:
		m.refuse(path, "the field is gone, so its variable would stay behind, also if it has moved into an embedded struct: to discard its data, add the line %s. %s", tombstone(f), remedyRename)
	default:
		m.lost = append(m.lost, path)
		m.refuse(path, "the field is gone: to discard its data, add the line %s. %s", tombstone(f), remedyRename)
	}
}

func tombstone(f schema.Field) string { return fmt.Sprintf("%s struct{} `farm:\"-\"`", f.Name) }

// formerKey identifies an element of schema.Type.Former.
type formerKey struct {
	owner, fieldType schema.Ref
	route            string
}

// remember adds an old field to the former fields of the new struct.
func (m *matching) remember(r route) {
	key := formerKey{owner: m.now, fieldType: r.field().Type, route: r.String()}
	if m.forArguments || m.remembered[key] {
		return
	}
	m.remembered[key] = true
	// Wrap the field in one struct for each step of its route.
	inner := r.field().Type
	for _, f := range slices.Backward(r) {
		f.Type = inner
		inner = m.Add(schema.Type{Kind: schema.KindStruct, Fields: []schema.Field{f}})
	}
	m.Types[m.now].Former = append(m.Types[m.now].Former, inner)
}

// formerName returns the name of the field in an element of schema.Type.Former. remember has
// wrapped that field in one struct for each step of its route, and only these wrappers have no
// Text.
func (c *comparison) formerName(former schema.Ref) string {
	t := c.Types[former]
	if len(t.Fields) == 0 {
		return ""
	}
	f := t.Fields[0]
	if f.Open && c.Types[f.Type].Text == "" {
		return c.formerName(f.Type)
	}
	return f.Name
}
