package gotypes

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"sync"

	"farm/internal/base/text/jsonfields"
	"farm/namespace/value/internal/codec"
	"farm/namespace/value/internal/valuejson"
)

// The JSON methods of a type with the mark InGoForm exist only in its program. The JSON that farm writes and reads for
// such a type is foreign to it: 1200 where the program says 12, or {} for a decimal. This file has the warning for
// readers of that JSON, and the check for writers.

// hasOwnJSON reports whether a declared type needs the mark InGoForm: it has JSON methods, or stores itself.
func hasOwnJSON(pl *codec.Plan) bool {
	return pl.Encoding != nil || valuejson.ImplementsMarshaler(pl.Type) || valuejson.ImplementsUnmarshaler(pl.Type)
}

// ForeignJSON returns a warning if the JSON of a root differs from what the methods of its types would write, and
// otherwise "". methods is like valuejson.MarshalOptions.Methods.
func ForeignJSON(unit []byte, index int, methods func(name, method string) bool) string {
	isForeign := func(d codec.TypeDesc) bool { return writesOwnJSON(d, methods) }
	return warningFor(unit, index, isForeign, func(p part) *codec.MismatchError {
		if !isForeign(*p.desc()) {
			return nil
		}
		const reason = "has the type %s, whose own methods farm cannot run here, so this JSON shows its stored form"
		return &codec.MismatchError{Reason: fmt.Sprintf(reason, p.desc().Name)}
	})
}

func writesOwnJSON(d codec.TypeDesc, methods func(name, method string) bool) bool {
	name, _, _ := strings.Cut(d.Name, "[")
	hasMethod := func(method string) bool { return methods(name, method) }
	return d.Pkg == codec.DeclaredPath && slices.ContainsFunc([]string{InGoForm, "MarshalJSON", "MarshalText"}, hasMethod)
}

// HiddenData is like ForeignJSON for a field that is not zero, and that JSON lacks. It omits the types of ForeignJSON.
func HiddenData(unit []byte, index int, methods func(name, method string) bool) string {
	mayHide := func(d codec.TypeDesc) bool {
		return !codec.IsStdPackage(d.Pkg) && slices.ContainsFunc(d.Fields, func(f codec.FieldDesc) bool {
			return !token.IsExported(f.Name) || f.Embedded || reflect.StructTag(f.Tag).Get("json") == "-"
		})
	}
	var s search
	return warningFor(unit, index, mayHide, func(p part) *codec.MismatchError {
		if found := s.hiddenField(p); found != nil && !writesOwnJSON(*p.desc(), methods) {
			return found
		}
		return nil
	})
}

// warningFor returns the first finding of a test in a root. It reads the value only if a type of the unit is suspect.
func warningFor(unit []byte, index int, isSuspect func(codec.TypeDesc) bool, test func(part) *codec.MismatchError) (warning string) {
	var err error // whoever writes the JSON reports it
	defer codec.RecoverError(&err)
	if descs, _ := (&codec.Reader{Data: unit}).ReadHeader(); !slices.ContainsFunc(descs, isSuspect) {
		return ""
	}
	found := new(search).find(openRoot(unit, index, valuejson.MarshalOptions{}), test, 0)
	if found == nil {
		return ""
	}
	return "value" + found.Path + " " + found.Reason
}

// search visits the parts of one unit that its JSON shows. It visits each part once.
type search struct {
	seen   map[identity]bool
	fields map[int][]jsonfields.Field[int] // by type number
}

func (s *search) fieldsOf(p part) []jsonfields.Field[int] {
	return cached(&s.fields, p.typ, func() []jsonfields.Field[int] { return valuejson.AllFields(p.typ, p.Shape) })
}

// find returns the first finding of a test, with its path.
func (s *search) find(p part, test func(part) *codec.MismatchError, depth int) *codec.MismatchError {
	p = p.content()
	if depth > codec.MaxJSONDepth {
		panic(&codec.CycleError{})
	}
	if p.isNil() {
		return nil
	}
	if found := test(p); found != nil {
		return found
	}
	if valuejson.AcceptsNull(p.kind()) && !s.isNew(p) {
		return nil
	}
	inside := func(step pathStep, x part) *codec.MismatchError { return within(step, s.find(x, test, depth+1)) }
	switch {
	case p.hasPointee():
		return s.find(p.pointee(), test, depth+1)
	case p.mayListTypes():
		first, n := p.span()
		for i, x := range first.run(n) {
			if found := inside(pathStep{index: i}, x); found != nil {
				return found
			}
		}
	case p.kind() == codec.Map:
		for key, x := range p.entries() {
			for _, half := range []part{key, x} {
				if found := inside(pathStep{key: key}, half); found != nil {
					return found
				}
			}
		}
	case p.kind() == codec.Struct:
		for _, f := range s.fieldsOf(p) {
			if x := p.member(f.Path); f.Fate == jsonfields.Shown && x.exists() {
				if found := inside(pathStep{name: f.Name}, x); found != nil {
					return found
				}
			}
		}
	}
	return nil
}

// mayListTypes reports whether the part is a list whose elements can be or contain types of the namespace.
func (p part) mayListTypes() bool {
	if !p.isList() {
		return false
	}
	element := &p.Descs[p.desc().Elem]
	return element.Kind > codec.String || element.Pkg == codec.DeclaredPath
}

// isNew reports whether the search meets a reference for the first time.
func (s *search) isNew(p part) (isNew bool) {
	cached(&s.seen, p.identityAs(nil), func() bool {
		isNew = true
		return true
	})
	return isNew
}

// within adds a step to the path of a finding, which can be nil.
func within(step pathStep, found *codec.MismatchError) *codec.MismatchError {
	if found != nil {
		found.Path = step.String() + found.Path
	}
	return found
}

// hiddenField finds a field of a struct that has data, and that JSON lacks. Locks have no data.
func (s *search) hiddenField(p part) *codec.MismatchError {
	if p.kind() != codec.Struct || codec.IsStdPackage(p.desc().Pkg) {
		return nil
	}
	for _, f := range s.fieldsOf(p) {
		if f.Fate == jsonfields.Shown || p.Descs[f.Type].Pkg == "sync" {
			continue
		}
		if x := p.member(f.Path); x.exists() && !x.isZero() {
			return &codec.MismatchError{Path: "." + f.Name, Reason: "has data that JSON does not show, so setting the variable from JSON clears that field"}
		}
	}
	return nil
}

// Replacement is a value from JSON that is about to replace a stored value of the same type. Both have one root.
type Replacement struct {
	Stored []byte // can be only the beginning of a large unit
	Given  []byte
	JSON   []byte // from which Given was made
	// IsMarked reports whether a type of the namespace has the mark InGoForm.
	IsMarked func(name string) bool
	// MayLackMarks makes a struct whose JSON is always {} count as marked. Programs of earlier releases mark no types.
	MayLackMarks bool
}

// Check returns a *codec.MismatchError if the JSON would erase or misread a value of a marked type. Nobody can tell whether
// a 13 is in the form of the type's methods or in farm's form. So JSON can only repeat such a value in its place, or
// remove it. See mayChange for the exceptions.
func (r Replacement) Check() (err error) {
	defer codec.RecoverError(&err)
	c := replacementCheck{Replacement: r}
	given := openRoot(r.Given, 0, valuejson.MarshalOptions{})
	c.isComplete = sync.OnceValue(func() bool { return len(r.JSON) <= maxComparedJSON && isSameJSON(r.JSON, given.json()) })
	c.stored, err = openWhole(r.Stored)
	if err != nil {
		return err
	}
	if found := c.compare(given, c.stored); found != nil {
		return found
	}
	return nil
}

// maxComparedJSON limits the texts for isSameJSON, which needs many times their memory.
const maxComparedJSON = 1 << 20

func isSameJSON(a, b []byte) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

// openWhole returns the root of a unit, or an absent part for the beginning of a unit.
func openWhole(unit []byte) (p part, err error) {
	func() {
		defer codec.RecoverError(&err)
		p = openRoot(unit, 0, valuejson.MarshalOptions{})
	}()
	if _, isCut := errors.AsType[*codec.CorruptError](err); isCut {
		return part{}, nil
	}
	return p, err
}

type replacementCheck struct {
	Replacement
	stored  part
	foreign map[*codec.TypeDesc]bool
	hides   map[part]bool
	// isComplete reports whether the JSON has exactly the keys that farm would write.
	isComplete func() bool
	// Each search keeps its own record of the visited values.
	inInterfaces, forHidden search
}

func (c *replacementCheck) isForeign(p part) bool {
	d := p.desc()
	return d.Pkg == codec.DeclaredPath && cached(&c.foreign, d, func() bool {
		isSealed := len(d.Fields) > 0 && len(valuejson.Fields(p.typ, p.Shape)) == 0
		return c.IsMarked(d.Name) || (c.MayLackMarks && isSealed)
	})
}

// mayChange reports whether the JSON for a part of a marked type can only be in the stored form.
func (c *replacementCheck) mayChange(p part) bool {
	d := p.desc()
	if len(d.Fields) == 1 && d.Fields[0].Embedded && p.part(d.Fields[0].Type, 0).plan().ID == "time.Time" {
		return true // farm reads only a complete instant
	}
	// The method of a struct could know further keys, and defaults for missing ones.
	return c.IsMarked(d.Name+settableSuffix) && (d.Kind != codec.Struct || c.isComplete())
}

// refuse returns the finding for a part of a marked type, and nil for others.
func (c *replacementCheck) refuse(p part) *codec.MismatchError {
	if !c.isForeign(p) {
		return nil
	}
	const reason = "JSON would erase or misread this value of the type %s, whose JSON only its own program knows: " +
		"change the variable in that program or in a cell"
	return &codec.MismatchError{Reason: fmt.Sprintf(reason, p.desc().Name)}
}

// hidesData reports whether the JSON of a stored part lacks something. That is possible if the part is absent.
func (c *replacementCheck) hidesData(p part) bool {
	if p.exists() && p.kind() <= codec.String { // saves an entry for each number of a large variable
		return false
	}
	return !p.exists() || cached(&c.hides, p, func() bool {
		c.forHidden.seen = nil
		return c.forHidden.find(p, c.forHidden.hiddenField, 0) != nil
	})
}

// compare checks a given part against the stored part in the same place, which can be absent.
func (c *replacementCheck) compare(given, stored part) *codec.MismatchError {
	if given.isNil() {
		return nil
	}
	if stored.exists() && stored.isNil() {
		stored = part{}
	}
	switch {
	case c.isForeign(given) && !c.mayChange(given):
		if !c.keeps(given, stored) {
			return c.refuse(given)
		}
	case given.kind() == codec.Interface && stored.exists(): // JSON cannot name a type
		return c.inInterfaces.find(stored, c.refuse, 0)
	case given.hasPointee():
		if stored.exists() && stored.hasPointee() {
			return c.compare(given.pointee(), stored.pointee())
		}
		return c.compare(given.pointee(), part{})
	case given.mayListTypes():
		return c.compareElements(given, stored)
	case given.kind() == codec.Map:
		return c.compareEntries(given, stored)
	case given.kind() == codec.Struct && !codec.IsLibrary(given.desc().Pkg):
		return c.compareFields(given, stored)
	}
	return nil
}

// keeps reports whether a given value of a marked type means the same as before.
func (c *replacementCheck) keeps(given, stored part) bool {
	if !stored.exists() { // a zero in a new place can be the remainder of a value that has moved
		return given.isZero() && !c.hidesData(c.stored)
	}
	if given.kind() == codec.String { // JSON shows different invalid bytes as the same character
		return given.read().Text() == stored.read().Text()
	}
	return !c.hidesData(stored) && bytes.Equal(given.json(), stored.json())
}

func (c *replacementCheck) compareElements(given, stored part) *codec.MismatchError {
	var left int // elements from stored on
	if stored.exists() {
		stored, left = stored.span()
	}
	first, n := given.span()
	for i, x := range first.run(n) {
		if i >= left {
			stored = part{}
		}
		if found := c.compare(x, stored); found != nil {
			return within(pathStep{index: i}, found)
		}
		if stored.exists() {
			stored.at = stored.end(1)
		}
	}
	return nil
}

func (c *replacementCheck) compareEntries(given, stored part) *codec.MismatchError {
	type entry struct{ key, value part }
	before := map[string]entry{}
	if stored.exists() {
		for key, x := range stored.entries() {
			before[string(key.json())] = entry{key, x}
		}
	}
	for key, x := range given.entries() {
		old := before[string(key.json())]
		if found := cmp.Or(c.compare(key, old.key), c.compare(x, old.value)); found != nil {
			return within(pathStep{key: key}, found)
		}
	}
	return nil
}

func (c *replacementCheck) compareFields(given, stored part) *codec.MismatchError {
	for i, x := range given.structFields() {
		var old part
		if stored.exists() {
			old = stored.member([]int{i})
		}
		if found := c.compare(x, old); found != nil {
			return within(pathStep{name: given.desc().Fields[i].Name}, found)
		}
	}
	return nil
}
