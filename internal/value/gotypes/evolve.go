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

// IsVersionOf reports whether the type of a sent unit is another version of the type of a variable.
// The sample needs only the variable's types.
func IsVersionOf(sample, unit []byte) (is bool) {
	err := codec.Caught(func() {
		var opt valuejson.ReadOptions
		p := openRoot(unit, 0, valuejson.MarshalOptions{})
		stored, err := valuejson.PlanOfSample(opt, sample, 0)
		is = err == nil && checkWrittenForm(opt, p, stored) == nil && p.isVersionOf(stored)
	})
	return is && err == nil
}

// IsZero reports whether a root of a unit has the zero value, so that no data is lost with it. It
// reports false for an incomplete unit.
func IsZero(unit []byte, root int) (is bool) {
	err := codec.Caught(func() { is = openRoot(unit, root, valuejson.MarshalOptions{}).isZero() })
	return is && err == nil
}

// isVersionOf reports whether the type of a part is another version of a type.
func (p part) isVersionOf(to *codec.Plan) bool {
	pair := typePair{p.typ, to}
	if is, known := p.versions[pair]; known {
		return is
	}
	cached(&p.versions, pair, func() bool { return true }) // a type can mention itself
	p.versions[pair] = p.compareVersions(to)
	return p.versions[pair]
}

// compareVersions is isVersionOf without the memo.
func (p part) compareVersions(to *codec.Plan) bool {
	d := p.desc()
	switch {
	case p.isMessageVersion(to, to.IsMessage):
		return true
	case isReal(d.Kind):
		return isReal(to.Kind)
	// The sent struct has begun to store itself, so it arrives as a string.
	case d.Kind == codec.String && isBypassed(d.Pkg) && to.Kind == codec.Struct:
		return d.Name == to.Name
	case d.Kind != to.Kind, d.Len != to.Len:
		return false
	case d.Kind == codec.Opaque, d.Pkg == valuejson.StdPath, to.Pkg == valuejson.StdPath:
		return d.Pkg == to.Pkg && d.Name == to.Name
	case d.Kind == codec.Struct:
		paired, agree := p.comparePlaces(p.placesIn(to), to)
		hasSameName := d.Name != "" && d.Name == to.Name
		oneIsEmpty := len(d.Fields) == 0 || len(to.Fields) == 0
		isRelated := paired || hasSameName || oneIsEmpty
		return agree && isRelated
	case d.Kind == codec.Map && !p.part(d.Key, 0).isVersionOf(to.Key):
		return false
	}
	return to.Elem == nil || p.part(d.Elem, 0).isVersionOf(to.Elem)
}

// comparePlaces reports whether another struct has a place for some field, and whether all such
// fields are versions of each other.
func (p part) comparePlaces(places []place, to *codec.Plan) (paired, agree bool) {
	for i, at := range places {
		x := p.part(p.desc().Fields[i].Type, 0)
		innerPaired, agree := x.comparePlaces(at.inner, to)
		if !agree || (at.path != nil && !x.isVersionOf(fieldByPath(to, at.path))) {
			return false, false
		}
		// After several edits, the name of a discarded field may be all that the versions share.
		hasPlace := at.path != nil || discardsField(to, p.desc().Fields[i].Name)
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
	path      []int   // through embedded structs
	inner     []place // instead of path: the places of the fields of an embedded struct
	discarded bool    // the other version has the field with the tag `farm:"-"`
}

// placesIn returns the places of the fields of a struct. Fields match by their Go names, and can
// move into or out of embedded structs.
func (p part) placesIn(to *codec.Plan) []place {
	return cached(&p.places, typePair{p.typ, to}, func() []place {
		f := placeFinder{to: to, homeless: map[string][]*place{}, pointers: map[string]*codec.Plan{}}
		places := f.keep(p, to, nil)
		// A field that has moved takes the unfilled field with its name.
		free := map[string][][]int{}
		f.findFree(to, nil, free)
		for name, list := range f.homeless {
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
	homeless map[string][]*place    // the stored fields that have no place yet, by their names
	pointers map[string]*codec.Plan // the structs behind the embedded pointers among them
	visits   int
}

// visit counts a visited field, and panics with a *codec.LimitError if there are too many.
func (f *placeFinder) visit() {
	f.visits++
	if f.visits > codec.MaxTypes {
		panic(&codec.LimitError{What: "maxTypes", Limit: codec.MaxTypes, Got: f.visits})
	}
}

// keep returns the places of the fields that have not moved, and records the others as homeless.
// The plan is the struct's other version, or nil if it has none. path leads from f.to to that plan.
func (f *placeFinder) keep(p part, in *codec.Plan, path []int) []place {
	places := make([]place, len(p.desc().Fields))
	for i, from := range p.plan().Fields {
		f.visit()
		x, target := p.part(p.desc().Fields[i].Type, 0), -1
		if in != nil {
			target = p.match(in).targets[i]
		}
		inner := append(slices.Clone(path), target)
		wasRemoved := isNeverStored(reflect.StructTag(from.Tag)) && from.Plan.ID == emptyStruct
		switch {
		case wasRemoved, discardsField(in, from.Name), target < 0 && discardsField(f.to, from.Name):
			places[i].discarded = true
		// The embedded struct is gone, but its fields may have moved.
		case target < 0 && promotesField(p.plan(), from):
			places[i].inner = f.keep(x, nil, nil)
		case target < 0:
			f.homeless[from.Name] = append(f.homeless[from.Name], &places[i])
			if embedsPointer(p.plan(), from) {
				f.pointers[from.Name] = from.Plan.Elem
			}
		case promotesField(p.plan(), from) && promotesField(in, in.Fields[target]):
			places[i].inner = f.keep(x, in.Fields[target].Plan, inner)
		default:
			places[i].path, f.taken = inner, append(f.taken, inner)
		}
	}
	return places
}

// findFree collects the paths of the fields that have no value yet, by their names.
func (f *placeFinder) findFree(in *codec.Plan, path []int, free map[string][][]int) {
	for i, g := range in.Fields {
		f.visit()
		inner := append(slices.Clone(path), i)
		switch {
		// A discarded field takes no value, and a taken one has its value.
		case discardsField(in, g.Name), slices.ContainsFunc(f.taken, func(taken []int) bool { return slices.Equal(taken, inner) }):
		case promotesField(in, g):
			f.findFree(g.Plan, inner, free)
		default:
			free[g.Name] = append(free[g.Name], inner)
		}
	}
}

// placeRenamedPointers pairs the embedded pointers whose names have changed with their types. *Core
// takes the place of *Base if it promotes all fields of Base, so that a selector such as x.ID keeps
// its value, and if neither has a second candidate.
func (f *placeFinder) placeRenamedPointers(free map[string][][]int) {
	// candidates has the possible new names for each old name. claims counts the pairings that each
	// new name could have.
	candidates, claims := map[string][]string{}, map[string]int{}
	for old, from := range f.pointers {
		for name, paths := range free {
			f.visit()
			last := len(paths[0]) - 1
			owner := fieldByPath(f.to, paths[0][:last])
			g := owner.Fields[paths[0][last]]
			isGone := func(x codec.Field) bool { return x.Name != "_" && g.Plan.Elem.FieldIndex(x.Name) < 0 }
			if embedsPointer(owner, g) && !slices.ContainsFunc(from.Fields, isGone) {
				candidates[old] = append(candidates[old], name)
				claims[name] += len(paths) * len(f.homeless[old])
			}
		}
	}
	for old, names := range candidates {
		isRenamed := free[old] == nil && f.homeless[names[0]] == nil
		if isRenamed && len(names) == 1 && claims[names[0]] == 1 {
			f.homeless[old][0].path = free[names[0]][0]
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
	mayBeEmbedded := pl.Type == nil || goField(pl, f.Name).Anonymous
	return f.Embedded || (mayBeEmbedded && strings.HasSuffix(elem.Name, "_"+f.Name))
}

// promotesField reports whether a field is an embedded struct of a program.
func promotesField(pl *codec.Plan, f codec.Field) bool {
	if f.Plan.Kind != codec.Struct || len(f.Plan.Fields) == 0 || codec.IsLibrary(f.Plan.Pkg) {
		return false
	}
	return f.Embedded || goField(pl, f.Name).Anonymous // a namespace does not embed a type that has got another name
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

const emptyStruct = "struct{}"

// isRemoved reports whether a field only keeps the name of a removed field. A receiver stores such
// a field, so that the empty value replaces the old one.
func isRemoved(f reflect.StructField) bool {
	return isNeverStored(f.Tag) && f.Type == reflect.TypeFor[struct{}]()
}

// placed appends the fields of a struct with their places. lost is the name of a filled field
// without a place, or "".
func (p part) placed(places []place, given []givenMember) (all []givenMember, lost string) {
	for i, x := range p.structFields() {
		switch at := places[i]; {
		case at.inner != nil:
			given, lost = x.placed(at.inner, given)
		case at.discarded, valuejson.IsMarshaled(x.desc()) && x.isZero():
		case at.path != nil:
			given = append(given, givenMember{at.path, x})
		case !x.isZero():
			lost = p.desc().Fields[i].Name
		}
		if lost != "" {
			break
		}
	}
	return given, lost
}
