package gotypes

import (
	"reflect"
	"slices"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// This file relates two versions of a program's type. Types can have other names, numbers can have
// other kinds, and structs can have other fields. A conversion between the versions fails unless it
// keeps each value.
//
// isVersionOf decides whether two types are versions of each other. placesIn finds the place of
// each old field in the new struct, and appendPlaced hands the fields to the converter.
//
// A receiver is the struct of a program whose fields are the variables of a namespace.

// IsVersionOf reports whether the type of a sent unit is another version of the type of a variable.
// The sample needs only the variable's types.
func IsVersionOf(sample, unit []byte) (result bool) {
	err := codec.Caught(func() {
		var opt valuejson.ReadOptions
		p := openFirstRoot(unit)
		stored, err := valuejson.PlanOfSample(opt, sample, 0)
		result = err == nil && checkWrittenForm(opt, p, stored) == nil && p.isVersionOf(stored)
	})
	return result && err == nil
}

// IsZero reports whether a root of a unit has the zero value, so that no data is lost with it. It
// reports false for an incomplete unit.
func IsZero(unit []byte, root int) (result bool) {
	err := codec.Caught(func() { result = openRoot(unit, root, valuejson.MarshalOptions{}).isZero() })
	return result && err == nil
}

// isVersionOf reports whether the type of a part is another version of a type.
func (p part) isVersionOf(to *codec.Plan) bool {
	pair := typePair{p.typ, to}
	if result, known := p.versions[pair]; known {
		return result
	}
	// A type can mention itself, so assume true during the comparison.
	cached(&p.versions, pair, func() bool { return true })
	p.versions[pair] = p.compareVersions(to)
	return p.versions[pair]
}

// compareVersions is isVersionOf without the memo.
func (p part) compareVersions(to *codec.Plan) bool {
	from := p.desc()
	switch {
	case p.isMessageVersion(to, to.IsMessage):
		return true
	case isRealKind(from.Kind):
		return isRealKind(to.Kind)
	// The new version of the struct encodes itself with its own methods, so it is sent as a string.
	case from.Kind == codec.String && isBypassed(from.Pkg) && to.Kind == codec.Struct:
		return from.Name == to.Name
	case from.Kind != to.Kind, from.Len != to.Len:
		return false
	case from.Kind == codec.Opaque, from.Pkg == valuejson.StdPath, to.Pkg == valuejson.StdPath:
		return from.Pkg == to.Pkg && from.Name == to.Name
	case from.Kind == codec.Struct:
		paired, agree := p.comparePlaces(p.placesIn(to), to)
		hasSameName := from.Name != "" && from.Name == to.Name
		oneIsEmpty := len(from.Fields) == 0 || len(to.Fields) == 0
		isRelated := paired || hasSameName || oneIsEmpty
		return agree && isRelated
	case from.Kind == codec.Map && !p.typeOnly(from.Key).isVersionOf(to.Key):
		return false
	}
	return to.Elem == nil || p.typeOnly(from.Elem).isVersionOf(to.Elem)
}

// comparePlaces examines the places of the fields of a struct. paired reports whether the other
// struct has a place for some field, and agree whether each such field is a version of the field
// that receives it.
func (p part) comparePlaces(places []place, to *codec.Plan) (paired, agree bool) {
	for i, fieldPlace := range places {
		field := p.typeOnly(p.desc().Fields[i].Type)
		innerPaired, innerAgree := field.comparePlaces(fieldPlace.inner, to)
		if !innerAgree {
			return false, false
		}
		if fieldPlace.path != nil && !field.isVersionOf(fieldByPath(to, fieldPlace.path)) {
			return false, false
		}
		// After several edits, the name of a discarded field may be all that the versions share.
		hasPlace := fieldPlace.path != nil || discardsField(to, p.desc().Fields[i].Name)
		paired = paired || innerPaired || hasPlace
	}
	return paired, true
}

func fieldByPath(pl *codec.Plan, path []int) *codec.Plan {
	for _, i := range path {
		pl = pl.Fields[i].Plan
	}
	return pl
}

// place says where a field is in another version of its struct. The zero place belongs to a field
// that is gone.
type place struct {
	path      []int   // indexes of the new field and of the embedded structs that lead to it
	inner     []place // instead of path: the places of the fields of an embedded struct
	discarded bool    // the other version has the field with the tag `farm:"-"`
}

// placesIn returns the places of the fields of a struct. Fields match by their Go names, and can
// move into or out of embedded structs.
func (p part) placesIn(to *codec.Plan) []place {
	return cached(&p.places, typePair{p.typ, to}, func() []place {
		f := placeFinder{to: to, unplaced: map[string][]*place{}, pointers: map[string]*codec.Plan{}}
		places := f.placeUnmoved(p, to, nil)
		// A field that has moved takes the unfilled field with its name.
		free := map[string][][]int{}
		f.findFree(to, nil, free)
		for name, list := range f.unplaced {
			if len(list) == 1 && len(free[name]) == 1 { // any other pairing would be a guess
				list[0].path = free[name][0]
			}
		}
		f.placeRenamedPointers(free)
		return places
	})
}

// placeFinder matches the fields of a stored struct with the fields of another version, to.
type placeFinder struct {
	to       *codec.Plan
	taken    [][]int                // paths of the fields that have not moved
	unplaced map[string][]*place    // the stored fields that have no place yet, by their names
	pointers map[string]*codec.Plan // the structs behind the embedded pointers among them
	visits   int                    // see countVisit
}

// countVisit counts a visited field, and panics with a *codec.LimitError if there are too many.
func (f *placeFinder) countVisit() {
	f.visits++
	if f.visits > codec.MaxTypes {
		panic(&codec.LimitError{What: "maxTypes", Limit: codec.MaxTypes, Got: f.visits})
	}
}

// placeUnmoved returns the places of the fields that have not moved, and adds the other fields to
// f.unplaced. newStruct is the struct's other version, or nil if it has none. path leads from f.to
// to newStruct.
func (f *placeFinder) placeUnmoved(p part, newStruct *codec.Plan, path []int) []place {
	places := make([]place, len(p.desc().Fields))
	for i, from := range p.plan().Fields {
		f.countVisit()
		field := p.typeOnly(p.desc().Fields[i].Type)
		target := noField
		if newStruct != nil {
			target = p.matchFields(newStruct).targets[i]
		}
		targetPath := append(slices.Clone(path), target)
		wasRemoved := isNeverStored(reflect.StructTag(from.Tag)) && from.Plan.ID == emptyStructID
		isGone := target == noField
		switch {
		case wasRemoved, discardsField(newStruct, from.Name), isGone && discardsField(f.to, from.Name):
			places[i].discarded = true
		// The embedded struct is gone, but its fields may have moved.
		case isGone && promotesField(p.plan(), from):
			places[i].inner = f.placeUnmoved(field, nil, nil)
		case isGone:
			f.unplaced[from.Name] = append(f.unplaced[from.Name], &places[i])
			if embedsPointer(p.plan(), from) {
				f.pointers[from.Name] = from.Plan.Elem
			}
		case promotesField(p.plan(), from) && promotesField(newStruct, newStruct.Fields[target]):
			places[i].inner = f.placeUnmoved(field, newStruct.Fields[target].Plan, targetPath)
		default:
			places[i].path = targetPath
			f.taken = append(f.taken, targetPath)
		}
	}
	return places
}

// findFree collects the paths of the fields that have no value yet, by their names.
func (f *placeFinder) findFree(newStruct *codec.Plan, path []int, free map[string][][]int) {
	for i, field := range newStruct.Fields {
		f.countVisit()
		fieldPath := append(slices.Clone(path), i)
		isTaken := slices.ContainsFunc(f.taken, func(taken []int) bool { return slices.Equal(taken, fieldPath) })
		if isTaken || discardsField(newStruct, field.Name) {
			continue
		}
		if promotesField(newStruct, field) {
			f.findFree(field.Plan, fieldPath, free)
		} else {
			free[field.Name] = append(free[field.Name], fieldPath)
		}
	}
}

// placeRenamedPointers pairs the embedded pointers whose names have changed with their types. *Core
// takes the place of *Base if it promotes all fields of Base, so that a selector such as v.ID keeps
// its value, and if neither has a second candidate.
func (f *placeFinder) placeRenamedPointers(free map[string][][]int) {
	// candidates has the possible new names for each old name. claims counts the pairings that each
	// new name could have.
	candidates, claims := map[string][]string{}, map[string]int{}
	for oldName, from := range f.pointers {
		for name, paths := range free {
			f.countVisit()
			last := len(paths[0]) - 1
			owner := fieldByPath(f.to, paths[0][:last])
			newField := owner.Fields[paths[0][last]]
			isGone := func(oldField codec.Field) bool {
				return oldField.Name != "_" && newField.Plan.Elem.FieldIndex(oldField.Name) < 0
			}
			if embedsPointer(owner, newField) && !slices.ContainsFunc(from.Fields, isGone) {
				candidates[oldName] = append(candidates[oldName], name)
				claims[name] += len(paths) * len(f.unplaced[oldName])
			}
		}
	}
	for oldName, names := range candidates {
		isRenamed := free[oldName] == nil && f.unplaced[names[0]] == nil
		if isRenamed && len(names) == 1 && claims[names[0]] == 1 {
			f.unplaced[oldName][0].path = free[names[0]][0]
		}
	}
}

// embedsPointer reports whether a field is an embedded pointer to a program's struct with fields. A
// receiver stores an embedded *geo.Point as the field Point *geo_Point, so there only the name
// shows it.
func embedsPointer(pl *codec.Plan, f codec.Field) bool {
	elem := f.Plan.Elem
	if f.Plan.Kind != codec.Pointer || len(elem.Fields) == 0 || codec.IsLibrary(elem.Pkg) {
		return false
	}
	// A stored plan has no Go type that could tell.
	mayBeEmbedded := pl.Type == nil || goField(pl, f.Name).Anonymous
	return f.Embedded || (mayBeEmbedded && strings.HasSuffix(elem.Name, "_"+f.Name))
}

// promotesField reports whether f, a field of the struct pl, is an embedded struct that has fields
// and belongs to no library.
func promotesField(pl *codec.Plan, f codec.Field) bool {
	if f.Plan.Kind != codec.Struct || len(f.Plan.Fields) == 0 || codec.IsLibrary(f.Plan.Pkg) {
		return false
	}
	// The plan of a receiver does not embed a type that has got another name, but its Go type does.
	return f.Embedded || goField(pl, f.Name).Anonymous
}

// goField returns a field of a struct of this process, or the zero field. The plan can be nil.
func goField(pl *codec.Plan, name string) (f reflect.StructField) {
	if pl != nil && pl.Type != nil && pl.Type.Kind() == reflect.Struct {
		f, _ = pl.Type.FieldByName(name)
	}
	return f
}

// discardsField reports whether a struct of this process has a field with the tag `farm:"-"`. The
// plan can be nil.
func discardsField(pl *codec.Plan, name string) bool { return isNeverStored(goField(pl, name).Tag) }

func isNeverStored(tag reflect.StructTag) bool { return tag.Get("farm") == "-" }

const emptyStructID = "struct{}"

// isRemoved reports whether a field only keeps the name of a removed field. A receiver stores such
// a field, so that the empty value replaces the old one.
func isRemoved(f reflect.StructField) bool {
	return isNeverStored(f.Tag) && f.Type == reflect.TypeFor[struct{}]()
}

// appendPlaced appends the fields of a struct with their places. lost is the name of a filled field
// without a place, or "".
func (p part) appendPlaced(places []place, given []givenMember) (all []givenMember, lost string) {
	for i, field := range p.structFields() {
		switch fieldPlace := places[i]; {
		case fieldPlace.inner != nil:
			given, lost = field.appendPlaced(fieldPlace.inner, given)
		case fieldPlace.discarded, valuejson.IsMarshaled(field.desc()) && field.isZero():
			continue // the field has no data to keep
		case fieldPlace.path != nil:
			given = append(given, givenMember{path: fieldPlace.path, value: field})
		case !field.isZero():
			lost = p.desc().Fields[i].Name
		}
		if lost != "" {
			break
		}
	}
	return given, lost
}
