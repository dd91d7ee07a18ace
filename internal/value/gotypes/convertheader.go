package gotypes

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// Most conversions only give types other names, as from shop.Cart to main.Cart. This file then
// replaces the static header of a unit, and keeps all its other bytes.
//
// These bytes depend on the header in two ways. Values follow the kinds and fields of their types,
// so both tables must have the same structure. And interfaces name the types of their contents by
// number. If Price float64 becomes Price Euros, the number of float64 comes to mean Euros, also
// for a weight in a map[string]any. So each type that an interface holds must keep its identity.

// keepsBodies reports whether a part is a whole unit that needs only another header. Its types and
// the types of the table may differ only in their names and tags.
func (m Mode) keepsBodies(p part, table *codec.TypeTable) bool {
	if !p.isOnlyRoot() || staticTypeCount(p.Data) != len(table.Plans) {
		return false
	}
	// hasNumber reports whether a component has the same number in both tables. pl is nil if the
	// type has no such component.
	hasNumber := func(number int, pl *codec.Plan) bool {
		return pl == nil || (number < len(table.Plans) && table.Plans[number].ID == pl.ID)
	}
	isSameField := func(f codec.FieldDesc, g codec.Field) bool { return f.Name == g.Name && hasNumber(f.Type, g.Plan) }
	for i, to := range table.Plans {
		from := &p.Descs[i]
		// The name of an opaque type or of a standard type with its own JSON decides how to read
		// it.
		nameCounts := from.Kind == codec.Opaque || from.Pkg == valuejson.StdPath || to.Pkg == valuejson.StdPath
		switch {
		case from.Kind != to.Kind, from.Len != to.Len, !hasNumber(from.Key, to.Key), !hasNumber(from.Elem, to.Elem):
			return false
		case nameCounts && (from.Pkg != to.Pkg || from.Name != to.Name):
			return false
		case from.Kind == codec.Function:
			return false
		case from.Kind == codec.Interface && (m != Exact || from.Text != to.ID): // its content may get another type
			return false
		case !slices.EqualFunc(from.Fields, to.Fields, isSameField):
			return false
		case to.HasMessageFields() && !codec.NamesKeepMeaning(p.planner.PlanOf(i), to):
			return false
		}
	}
	return p.keepsHeldTypes(table)
}

// keepsHeldTypes reports whether the contents of all interfaces keep their types under a static
// table with the structure of the unit's own.
func (u *openUnit) keepsHeldTypes(table *codec.TypeTable) bool {
	seen := map[int]bool{}
	for i := range u.Descs {
		isDynamic := i >= len(table.Plans)
		if (isDynamic || u.Descs[i].IsHeld) && !u.keepsIdentity(i, table, seen) {
			return false
		}
	}
	return true
}

// keepsIdentity reports whether a number means the same type when the given table replaces the
// unit's static one.
func (u *openUnit) keepsIdentity(number int, table *codec.TypeTable, seen map[int]bool) bool {
	if seen[number] {
		return true
	}
	seen[number] = true
	desc, old := &u.Descs[number], u.planner.PlanOf(number)
	switch {
	case number >= len(table.Plans): // the type is described behind the static header
		if _, isRepeated := table.Lookup(old); isRepeated || !isDecodableEverywhere(old) { // a unit describes each type once
			return false
		}
	case old.Name != "" || table.Plans[number].Name != "":
		return hasNameOf(old, table.Plans[number])
	case !slices.EqualFunc(old.Fields, table.Plans[number].Fields, haveSameTagAndEmbedding):
		return false
	}
	changes := func(component *codec.Plan, number int) bool {
		return component != nil && !u.keepsIdentity(number, table, seen)
	}
	for i, f := range desc.Fields {
		if changes(old.Fields[i].Plan, f.Type) {
			return false
		}
	}
	return !changes(old.Key, desc.Key) && !changes(old.Elem, desc.Elem)
}

// haveSameTagAndEmbedding reports whether two fields agree in their tags and in being embedded.
func haveSameTagAndEmbedding(f, g codec.Field) bool {
	return f.Tag == g.Tag && f.Embedded == g.Embedded
}

// hasNameOf reports whether a stored type has the name of another type. The geo.Point of a client
// is Point or geo_Point in a namespace.
func hasNameOf(stored, to *codec.Plan) bool {
	isOfClient := to.Type != nil && to.Name != "" && to.Pkg != codec.DeclaredPath && !codec.IsLibrary(to.Pkg)
	if stored.Pkg == codec.DeclaredPath && isOfClient {
		return strings.TrimPrefix(stored.Name, qualifierOf(to.Type)+"_") == identifierOf(to.Name)
	}
	return stored.Pkg == to.Pkg && stored.Name == to.Name
}

// typeCountOffset is the place of the number of static types in a unit with one root. That number
// follows two bytes: the version and the number of roots.
const typeCountOffset = 2

// staticTypeCount returns the number of types in the static header of a unit with one root.
func staticTypeCount(unit []byte) int {
	r := codec.Reader{Data: unit, Offset: typeCountOffset}
	return r.Int()
}

// withHeader replaces the static header of a unit with one root.
func withHeader(unit, header []byte) []byte {
	if bytes.HasPrefix(unit, header) {
		return unit
	}
	r := codec.Reader{Data: unit, Offset: typeCountOffset}
	r.ReadTypes(nil, r.Int()) // skips the types
	r.Int()                   // skips the type number of the root
	return codec.AppendBytes(slices.Clone(header), unit[r.Offset:])
}
