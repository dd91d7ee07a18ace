package value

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
)

// The JSON methods of a type with the mark InGoForm exist only in its program. The JSON that farm writes and reads for
// such a type is foreign to it: 1200 where the program says 12, or {} for a decimal. This file has the warning for
// readers of that JSON, and the check for writers.

// hasOwnJSON reports whether a declared type needs the mark InGoForm: it has JSON methods, or stores itself.
func hasOwnJSON(pl *plan) bool {
	return pl.opaque != nil || implementsMarshaler(pl.rt) || implementsUnmarshaler(pl.rt)
}

// ForeignJSON returns a warning if the JSON of a root differs from what the methods of its types would write, and
// otherwise "". methods is like MarshalOptions.Methods.
func ForeignJSON(unit []byte, index int, methods func(name, method string) bool) string {
	isForeign := func(d typeDesc) bool { return writesOwnJSON(d, methods) }
	return warningFor(unit, index, isForeign, func(p part) *MismatchError {
		if !isForeign(*p.desc()) {
			return nil
		}
		const reason = "has the type %s, whose own methods farm cannot run here, so this JSON shows its stored form"
		return &MismatchError{Reason: fmt.Sprintf(reason, p.desc().name)}
	})
}

func writesOwnJSON(d typeDesc, methods func(name, method string) bool) bool {
	name, _, _ := strings.Cut(d.name, "[")
	hasMethod := func(method string) bool { return methods(name, method) }
	return d.pkg == declaredPath && slices.ContainsFunc([]string{InGoForm, "MarshalJSON", "MarshalText"}, hasMethod)
}

// HiddenData is like ForeignJSON for a field that is not zero, and that JSON lacks. It omits the types of ForeignJSON.
func HiddenData(unit []byte, index int, methods func(name, method string) bool) string {
	mayHide := func(d typeDesc) bool {
		return !isStdPackage(d.pkg) && slices.ContainsFunc(d.fields, func(f fieldDesc) bool {
			return !token.IsExported(f.name) || f.embedded || reflect.StructTag(f.tag).Get("json") == "-"
		})
	}
	var s search
	return warningFor(unit, index, mayHide, func(p part) *MismatchError {
		if found := s.hiddenField(p); found != nil && !writesOwnJSON(*p.desc(), methods) {
			return found
		}
		return nil
	})
}

// warningFor returns the first finding of a test in a root. It reads the value only if a type of the unit is suspect.
func warningFor(unit []byte, index int, isSuspect func(typeDesc) bool, test func(part) *MismatchError) (warning string) {
	var err error // whoever writes the JSON reports it
	defer recoverError(&err)
	if descs, _ := (&reader{data: unit}).readHeader(); !slices.ContainsFunc(descs, isSuspect) {
		return ""
	}
	found := new(search).find(openRoot(unit, index, MarshalOptions{}), test, 0)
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
	return cached(&s.fields, p.typ, func() []jsonfields.Field[int] { return allFields(p.typ, p.shape) })
}

// find returns the first finding of a test, with its path.
func (s *search) find(p part, test func(part) *MismatchError, depth int) *MismatchError {
	p = p.content()
	if depth > maxMarshalDepth {
		panic(&CycleError{})
	}
	if p.isNil() {
		return nil
	}
	if found := test(p); found != nil {
		return found
	}
	if acceptsNull(p.kind()) && !s.isNew(p) {
		return nil
	}
	inside := func(step pathStep, x part) *MismatchError { return within(step, s.find(x, test, depth+1)) }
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
	case p.kind() == kMap:
		for key, x := range p.entries() {
			for _, half := range []part{key, x} {
				if found := inside(pathStep{key: key}, half); found != nil {
					return found
				}
			}
		}
	case p.kind() == kStruct:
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
	element := &p.descs[p.desc().elem]
	return element.kind > kString || element.pkg == declaredPath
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
func within(step pathStep, found *MismatchError) *MismatchError {
	if found != nil {
		found.Path = step.String() + found.Path
	}
	return found
}

// hiddenField finds a field of a struct that has data, and that JSON lacks. Locks have no data.
func (s *search) hiddenField(p part) *MismatchError {
	if p.kind() != kStruct || isStdPackage(p.desc().pkg) {
		return nil
	}
	for _, f := range s.fieldsOf(p) {
		if f.Fate == jsonfields.Shown || p.descs[f.Type].pkg == "sync" {
			continue
		}
		if x := p.member(f.Path); x.exists() && !x.isZero() {
			return &MismatchError{Path: "." + f.Name, Reason: "has data that JSON does not show, so setting the variable from JSON clears that field"}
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

// Check returns a *MismatchError if the JSON would erase or misread a value of a marked type. Nobody can tell whether
// a 13 is in the form of the type's methods or in farm's form. So JSON can only repeat such a value in its place, or
// remove it. See mayChange for the exceptions.
func (r Replacement) Check() (err error) {
	defer recoverError(&err)
	c := replacementCheck{Replacement: r}
	given := openRoot(r.Given, 0, MarshalOptions{})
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
		defer recoverError(&err)
		p = openRoot(unit, 0, MarshalOptions{})
	}()
	if _, isCut := errors.AsType[*CorruptError](err); isCut {
		return part{}, nil
	}
	return p, err
}

type replacementCheck struct {
	Replacement
	stored  part
	foreign map[*typeDesc]bool
	hides   map[part]bool
	// isComplete reports whether the JSON has exactly the keys that farm would write.
	isComplete func() bool
	// Each search keeps its own record of the visited values.
	inInterfaces, forHidden search
}

func (c *replacementCheck) isForeign(p part) bool {
	d := p.desc()
	return d.pkg == declaredPath && cached(&c.foreign, d, func() bool {
		isSealed := len(d.fields) > 0 && len(jsonFields(p.typ, p.shape)) == 0
		return c.IsMarked(d.name) || (c.MayLackMarks && isSealed)
	})
}

// mayChange reports whether the JSON for a part of a marked type can only be in the stored form.
func (c *replacementCheck) mayChange(p part) bool {
	d := p.desc()
	if len(d.fields) == 1 && d.fields[0].embedded && p.part(d.fields[0].typ, 0).plan().id == "time.Time" {
		return true // farm reads only a complete instant
	}
	// The method of a struct could know further keys, and defaults for missing ones.
	return c.IsMarked(d.name+settableSuffix) && (d.kind != kStruct || c.isComplete())
}

// refuse returns the finding for a part of a marked type, and nil for others.
func (c *replacementCheck) refuse(p part) *MismatchError {
	if !c.isForeign(p) {
		return nil
	}
	const reason = "JSON would erase or misread this value of the type %s, whose JSON only its own program knows: " +
		"change the variable in that program or in a cell"
	return &MismatchError{Reason: fmt.Sprintf(reason, p.desc().name)}
}

// hidesData reports whether the JSON of a stored part lacks something. That is possible if the part is absent.
func (c *replacementCheck) hidesData(p part) bool {
	if p.exists() && p.kind() <= kString { // saves an entry for each number of a large variable
		return false
	}
	return !p.exists() || cached(&c.hides, p, func() bool {
		c.forHidden.seen = nil
		return c.forHidden.find(p, c.forHidden.hiddenField, 0) != nil
	})
}

// compare checks a given part against the stored part in the same place, which can be absent.
func (c *replacementCheck) compare(given, stored part) *MismatchError {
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
	case given.kind() == kInterface && stored.exists(): // JSON cannot name a type
		return c.inInterfaces.find(stored, c.refuse, 0)
	case given.hasPointee():
		if stored.exists() && stored.hasPointee() {
			return c.compare(given.pointee(), stored.pointee())
		}
		return c.compare(given.pointee(), part{})
	case given.mayListTypes():
		return c.compareElements(given, stored)
	case given.kind() == kMap:
		return c.compareEntries(given, stored)
	case given.kind() == kStruct && !isLibrary(given.desc().pkg):
		return c.compareFields(given, stored)
	}
	return nil
}

// keeps reports whether a given value of a marked type means the same as before.
func (c *replacementCheck) keeps(given, stored part) bool {
	if !stored.exists() { // a zero in a new place can be the remainder of a value that has moved
		return given.isZero() && !c.hidesData(c.stored)
	}
	if given.kind() == kString { // JSON shows different invalid bytes as the same character
		return given.read().string() == stored.read().string()
	}
	return !c.hidesData(stored) && bytes.Equal(given.json(), stored.json())
}

func (c *replacementCheck) compareElements(given, stored part) *MismatchError {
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

func (c *replacementCheck) compareEntries(given, stored part) *MismatchError {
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

func (c *replacementCheck) compareFields(given, stored part) *MismatchError {
	for i, x := range given.structFields() {
		var old part
		if stored.exists() {
			old = stored.member([]int{i})
		}
		if found := c.compare(x, old); found != nil {
			return within(pathStep{name: given.desc().fields[i].name}, found)
		}
	}
	return nil
}
