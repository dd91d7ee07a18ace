package value

import (
	"reflect"
	"slices"
)

// This file relates two versions of a program's type. Types can have other names, numbers can have other kinds, and structs
// can have other fields. A conversion between the versions fails unless it keeps each value.

// IsVersionOf reports whether the type of a sent unit is another version of the type of a variable. The sample needs only the
// variable's types.
func IsVersionOf(sample, unit []byte) (is bool) {
	err := caught(func() {
		var opt ReadOptions
		p := openRoot(unit, 0, MarshalOptions{})
		stored, err := opt.planOfSample(sample, 0)
		is = err == nil && opt.checkWrittenForm(p, stored) == nil && p.isVersionOf(stored)
	})
	return is && err == nil
}

// isVersionOf reports whether the type of a part is another version of a type.
func (p part) isVersionOf(to *plan) bool {
	pair := typePair{p.typ, to}
	if is, known := p.versions[pair]; known {
		return is
	}
	cached(&p.versions, pair, func() bool { return true }) // a type can mention itself
	p.versions[pair] = p.compareVersions(to)
	return p.versions[pair]
}

func (p part) compareVersions(to *plan) bool {
	d := p.desc()
	switch {
	case p.isMessageVersion(to, to.isMessage):
		return true
	case isReal(d.kind):
		return isReal(to.kind)
	case d.kind == kString && isBypassed(d.pkg) && to.kind == kStruct: // it has begun to store itself
		return d.name == to.name
	case d.kind != to.kind, d.len != to.len:
		return false
	case d.kind == kOpaque, d.pkg == jsonPath, to.pkg == jsonPath:
		return d.pkg == to.pkg && d.name == to.name
	case d.kind == kStruct:
		paired, agree := p.comparePlaces(p.placesIn(to), to)
		hasSameName := d.name != "" && d.name == to.name
		oneIsEmpty := len(d.fields) == 0 || len(to.fields) == 0
		isRelated := paired || hasSameName || oneIsEmpty
		return agree && isRelated
	case d.kind == kMap && !p.part(d.key, 0).isVersionOf(to.key):
		return false
	}
	return to.elem == nil || p.part(d.elem, 0).isVersionOf(to.elem)
}

// comparePlaces reports whether another struct has a place for some field, and whether all such fields are versions of each other.
func (p part) comparePlaces(places []place, to *plan) (paired, agree bool) {
	for i, at := range places {
		x := p.part(p.desc().fields[i].typ, 0)
		innerPaired, agree := x.comparePlaces(at.inner, to)
		if !agree || (at.path != nil && !x.isVersionOf(to.fieldAt(at.path))) {
			return false, false
		}
		hasPlace := at.path != nil || to.discards(p.desc().fields[i].name) // after several edits, only that name may be left
		paired = paired || innerPaired || hasPlace
	}
	return paired, true
}

func (pl *plan) fieldAt(path []int) *plan {
	for _, i := range path {
		pl = pl.fields[i].plan
	}
	return pl
}

// place says where a field is in another version of its struct. The zero place belongs to a field that is gone.
type place struct {
	path      []int   // through embedded structs
	inner     []place // instead of path: the places of the fields of an embedded struct
	discarded bool    // the other version has the field with the tag `farm:"-"`
}

// placesIn returns the places of the fields of a struct. Fields match by their Go names, and can move into or out of embedded structs.
func (p part) placesIn(to *plan) []place {
	return cached(&p.places, typePair{p.typ, to}, func() []place {
		f := placeFinder{to: to, homeless: map[string][]*place{}}
		places := f.keep(p, to, nil)
		free := map[string][][]int{}
		f.findFree(to, nil, free)
		for name, list := range f.homeless {
			if len(list) == 1 && len(free[name]) == 1 { // any other pairing would be a guess
				list[0].path = free[name][0]
			}
		}
		return places
	})
}

type placeFinder struct {
	to       *plan
	taken    [][]int             // paths of the fields that have not moved
	homeless map[string][]*place // the other fields, by their names
	visits   int
}

// visit limits the fields of a struct together with its embedded structs.
func (f *placeFinder) visit() {
	f.visits++
	if f.visits > maxTypes {
		panic(&LimitError{"maxTypes", maxTypes, f.visits})
	}
}

// keep returns the places of the fields that have not moved. in is the struct's other version, which path leads to, or nil.
func (f *placeFinder) keep(p part, in *plan, path []int) []place {
	places := make([]place, len(p.desc().fields))
	for i, from := range p.plan().fields {
		f.visit()
		x, target := p.part(p.desc().fields[i].typ, 0), -1
		if in != nil {
			target = p.match(in).targets[i]
		}
		inner := append(slices.Clone(path), target)
		wasRemoved := isNeverStored(reflect.StructTag(from.tag)) && from.plan.id == emptyStruct
		switch {
		case wasRemoved, in.discards(from.name), target < 0 && f.to.discards(from.name):
			places[i].discarded = true
		case target < 0 && p.plan().promotes(from):
			places[i].inner = f.keep(x, nil, nil)
		case target < 0:
			f.homeless[from.name] = append(f.homeless[from.name], &places[i])
		case p.plan().promotes(from) && in.promotes(in.fields[target]):
			places[i].inner = f.keep(x, in.fields[target].plan, inner)
		default:
			places[i].path, f.taken = inner, append(f.taken, inner)
		}
	}
	return places
}

// findFree collects the paths of the fields that have no value yet, by their names.
func (f *placeFinder) findFree(in *plan, path []int, free map[string][][]int) {
	for i, g := range in.fields {
		f.visit()
		inner := append(slices.Clone(path), i)
		switch {
		case in.discards(g.name), slices.ContainsFunc(f.taken, func(taken []int) bool { return slices.Equal(taken, inner) }):
		case in.promotes(g):
			f.findFree(g.plan, inner, free)
		default:
			free[g.name] = append(free[g.name], inner)
		}
	}
}

// promotes reports whether a field is an embedded struct of a program.
func (pl *plan) promotes(f field) bool {
	if f.plan.kind != kStruct || len(f.plan.fields) == 0 || isLibrary(f.plan.pkg) {
		return false
	}
	return f.embedded || pl.goField(f.name).Anonymous // a namespace does not embed a type that has got another name
}

// goField returns a field of a struct of this process, or the zero field. The plan can be nil.
func (pl *plan) goField(name string) (f reflect.StructField) {
	if pl != nil && pl.rt != nil && pl.rt.Kind() == reflect.Struct {
		f, _ = pl.rt.FieldByName(name)
	}
	return f
}

// discards reports whether a struct of this process has a field with the tag `farm:"-"`. The plan can be nil.
func (pl *plan) discards(name string) bool { return isNeverStored(pl.goField(name).Tag) }

func isNeverStored(tag reflect.StructTag) bool { return tag.Get("farm") == "-" }

const emptyStruct = "struct{}"

// isRemoved reports whether a field only keeps the name of a removed field. A receiver stores such a field, so that the
// empty value replaces the old one.
func isRemoved(f reflect.StructField) bool {
	return isNeverStored(f.Tag) && f.Type == reflect.TypeFor[struct{}]()
}

// placed appends the fields of a struct with their places. lost is the name of a filled field without a place, or "".
func (p part) placed(places []place, given []givenMember) (all []givenMember, lost string) {
	for i, x := range p.structFields() {
		switch at := places[i]; {
		case at.inner != nil:
			given, lost = x.placed(at.inner, given)
		case at.discarded, x.desc().isMarshaled() && x.isZero():
		case at.path != nil:
			given = append(given, givenMember{at.path, x})
		case !x.isZero():
			lost = p.desc().fields[i].name
		}
		if lost != "" {
			break
		}
	}
	return given, lost
}
