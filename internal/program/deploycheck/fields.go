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
//
// The place of an old field is the new field that receives its value. In a schema.Field, Removed
// marks a tombstone. Fields can move out of an Open embedded struct, and into an Embedded one.
// schema.Type.Discards names the fields with the tag `farm:"-"`.

// fieldPath leads from a struct through its embedded structs to a field.
type fieldPath []schema.Field

func (r fieldPath) field() schema.Field { return r[len(r)-1] }

func (r fieldPath) with(f schema.Field) fieldPath { return append(slices.Clone(r), f) }

func (r fieldPath) equals(other fieldPath) bool {
	return slices.EqualFunc(r, other, func(a, b schema.Field) bool { return a.Name == b.Name })
}

func (r fieldPath) String() string {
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
func (c *comparison) compareFields(p pathPair) {
	old, now := c.Types[p.old], c.Types[p.now]
	m := fieldMatcher{comparison: c, pathPair: p, formerNames: map[string]bool{}}
	for _, former := range old.Former {
		earlier := fieldMatcher{comparison: c, pathPair: p, isFormer: true}
		earlier.match(c.Types[former])
		m.formerNames[c.formerName(former)] = true
	}
	refusalsBefore := len(c.refusals)
	m.match(old)
	// If all old fields were locks or empty structs, they can vanish without a refusal. But the
	// decoder takes a struct without any field in common for another type, so refuse that here.
	isRelated := m.isRelated || p.isReceiver || (old.ID != "" && old.ID == now.ID)
	hasFields := len(old.Fields) > 0 && len(now.Fields) > 0
	if !isRelated && hasFields && len(c.refusals) == refusalsBefore {
		c.refuseType(p.path, old, now)
	}
}

// fieldMatcher finds the places of the fields of one old struct.
type fieldMatcher struct {
	*comparison
	pathPair
	isFormer    bool            // the old struct is an element of schema.Type.Former
	formerNames map[string]bool // names of the former fields, whose types the description has

	isRelated bool        // some field has a place, or is discarded
	taken     []fieldPath // the new fields that have a value
	displaced []fieldPath // the old fields that are not at their old place
}

// match places the fields of an old struct: first those that have not moved, and then each other
// one in the only free field with its name.
func (m *fieldMatcher) match(old schema.Type) {
	m.placeUnmoved(old, m.Types[m.now], nil)
	free := m.freeFields(m.Types[m.now], nil)
	m.addFormerNamesakes(free)
	for _, route := range m.displaced {
		hasOtherName := func(other fieldPath) bool { return other.field().Name != route.field().Name }
		rivals := slices.DeleteFunc(slices.Clone(m.displaced), hasOtherName)
		places := slices.DeleteFunc(slices.Clone(free), hasOtherName)
		if len(places) == 0 {
			places = m.renamedPointer(route, free)
		}
		switch {
		case len(places) == 0:
			m.handleLost(route)
		case len(places) > 1 || len(rivals) > 1:
			m.refuse(m.path+route.String(), "a field moves only if its name is unique in the struct and its embedded structs: leave it at its place")
		default:
			m.place(route, places[0].field())
			m.addFormer(route)
		}
	}
}

// addFormerNamesakes remembers each old field whose name a new field in another embedded struct
// repeats. If the old field moves later, the decoder finds two free places for its value in an
// object that is older than the new field.
func (m *fieldMatcher) addFormerNamesakes(free []fieldPath) {
	for _, route := range m.taken {
		hasSameName := func(other fieldPath) bool { return other.field().Name == route.field().Name }
		if !route.field().Removed && slices.ContainsFunc(free, hasSameName) {
			m.addFormer(route)
		}
	}
}

// renamedPointer returns the place of an embedded pointer whose type has got another name, if it
// has one.
func (m *fieldMatcher) renamedPointer(route fieldPath, free []fieldPath) []fieldPath {
	places := slices.DeleteFunc(slices.Clone(free), func(now fieldPath) bool { return !m.mayBeRenamed(route.field(), now.field()) })
	if len(places) != 1 {
		return nil
	}
	target := places[0].field()
	for _, other := range m.displaced {
		isRival := other.field().Name == target.Name || m.mayBeRenamed(other.field(), target)
		if isRival && !other.equals(route) {
			return nil
		}
	}
	return places
}

// mayBeRenamed reports whether two fields are embedded pointers, and the new one promotes all
// fields of the old one.
func (m *fieldMatcher) mayBeRenamed(old, now schema.Field) bool {
	from, to := m.Types[m.Types[old.Type].Elem], m.Types[m.Types[now.Type].Elem]
	isGone := func(f schema.Field) bool { return fieldNamed(to, f.Name) == nil }
	return old.EmbedsPointer && now.EmbedsPointer && !slices.ContainsFunc(from.Fields, isGone)
}

// placeUnmoved places the fields that have not moved, and collects the others in m.displaced. old
// and now are the two versions of the struct to which prefix leads. now is the zero type if that
// struct is gone.
func (m *fieldMatcher) placeUnmoved(old, now schema.Type, prefix fieldPath) {
	for _, f := range old.Fields {
		route, target := prefix.with(f), fieldNamed(now, f.Name)
		switch {
		case f.Removed && m.formerNames[f.Name]: // the check of the former field covers it
			m.isRelated = true
		case slices.Contains(now.Discards, f.Name), target == nil && slices.Contains(m.Types[m.now].Discards, f.Name):
			m.discard(route, target)
		case target == nil && f.Open: // an embedded struct is gone, but its fields may have moved
			m.placeUnmoved(m.Types[f.Type], schema.Type{}, route)
		case target == nil:
			m.displaced = append(m.displaced, route)
		case f.Open && target.Embedded: // both versions embed this struct
			m.placeUnmoved(m.Types[f.Type], m.Types[target.Type], route)
		default:
			m.place(route, *target)
			m.taken = append(m.taken, prefix.with(*target))
			if target.Open { // its fields can leave it later, unlike the fields of this old value
				m.addFormer(route)
			}
		}
	}
}

// freeFields returns the new fields that have no value yet.
func (m *fieldMatcher) freeFields(t schema.Type, prefix fieldPath) (list []fieldPath) {
	for _, f := range t.Fields {
		route := prefix.with(f)
		switch {
		case f.Removed, slices.ContainsFunc(m.taken, route.equals): // a tombstone, or has its value
			continue
		case f.Embedded:
			list = append(list, m.freeFields(m.Types[f.Type], route)...)
		default:
			list = append(list, route)
		}
	}
	return list
}

// place gives the value of an old field to target, and queues the comparison of their types.
func (m *fieldMatcher) place(route fieldPath, target schema.Field) {
	m.isRelated = true
	// The descriptions of arguments have no Discards, so their tombstones arrive here.
	staysRemoved := m.forArguments && target.Removed
	f, path := route.field(), m.path+route.String()
	switch {
	case f.Removed && !staysRemoved:
		m.refuse(path, "the field has the name of a removed field, whose data objects can still have: give it another name, and keep the line %s", tombstone(f))
	case f.JSON != target.JSON:
		m.refuse(path, "the field has another name in JSON")
	default:
		m.enqueue(path, f.Type, target.Type, m.inKey)
	}
}

// discard handles a field whose data may go. target is the stored field with its name, or nil.
func (m *fieldMatcher) discard(route fieldPath, target *schema.Field) {
	m.isRelated = true
	if m.inKey && !route.field().Removed {
		m.refuse(m.path+route.String(), "keys of the map could become equal without this field: keep the map, add a map with the new keys, and move the entries")
	}
	// If a field of the receiver became a cache, its variable would stay in the namespace. That
	// variable could share memory with the other fields, or return with old data after a rollback.
	// But a lock has no data, and a Once that builds a cache must be able to get the tag.
	mayStay := isLock(m.Description, route.field()) || isOnce(m.Description, route.field())
	if m.isReceiver && target == nil && !mayStay {
		m.refuse(m.path+route.String(), "a stored field of the receiver cannot become a cache: give the cache another name, and add the line %s", tombstone(route.field()))
	}
	staysTombstone := route.field().Removed && target != nil
	if !staysTombstone {
		m.addFormer(route)
	}
}

// handleLost handles a field that has no place.
func (m *fieldMatcher) handleLost(route fieldPath) {
	f, path := route.field(), m.path+route.String()
	t := m.Types[f.Type]
	isEmpty := t.Kind == schema.KindLock || (t.Kind == schema.KindStruct && len(t.Fields)+len(t.Former) == 0)
	switch {
	case f.Removed || (m.isFormer && !isEmpty):
		m.refuse(path, "objects that no call has used since an earlier version can still have this field: keep the line %s", tombstone(f))
	case isEmpty:
		m.addFormer(route)
	case m.isReceiver:
		m.refuse(path, "the field is gone, so its variable would stay behind, also if it has moved into an embedded struct: to discard its data, add the line %s. %s", tombstone(f), remedyRename)
	default:
		m.lostPaths = append(m.lostPaths, path)
		m.refuse(path, "the field is gone: to discard its data, add the line %s. %s", tombstone(f), remedyRename)
	}
}

// tombstone returns the line of Go that discards the data of a field.
func tombstone(f schema.Field) string { return fmt.Sprintf("%s struct{} `farm:\"-\"`", f.Name) }

// formerKey identifies an element of schema.Type.Former.
type formerKey struct {
	owner, fieldType schema.Ref
	path             string
}

// addFormer adds an old field to the former fields of the new struct.
func (m *fieldMatcher) addFormer(route fieldPath) {
	key := formerKey{owner: m.now, fieldType: route.field().Type, path: route.String()}
	if m.forArguments || m.addedFormer[key] {
		return
	}
	m.addedFormer[key] = true
	// Wrap the field in one struct for each step of its path.
	inner := route.field().Type
	for _, f := range slices.Backward(route) {
		f.Type = inner
		inner = m.Add(schema.Type{Kind: schema.KindStruct, Fields: []schema.Field{f}})
	}
	m.Types[m.now].Former = append(m.Types[m.now].Former, inner)
}

// formerName returns the name of the field in an element of schema.Type.Former. addFormer has
// wrapped that field in one struct for each step of its path, and only these wrappers have no Text.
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
