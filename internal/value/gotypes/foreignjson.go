package gotypes

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// A namespace gets the types of a program without their methods, and marks those that have JSON
// methods with InGoForm. Such a type is called foreign here, because farm's JSON for it differs
// from the program's. For "type Cents int64", whose MarshalJSON writes dollars, farm writes 1200
// where the program writes 12. For a decimal type with only unexported fields, farm writes {}. This
// file has ForeignJSON, which warns the readers of that JSON, and Replacement.Check, which refuses
// JSON that would damage a stored value. Both use partSearch.

// hasOwnJSON reports whether a declared type needs the mark InGoForm: it has JSON methods, or
// stores itself.
func hasOwnJSON(pl *codec.Plan) bool {
	return pl.Encoding != nil || valuejson.ImplementsMarshaler(pl.Type) || valuejson.ImplementsUnmarshaler(pl.Type)
}

// ForeignJSON returns a warning if the JSON of a root differs from what the methods of its types
// would write, and otherwise "". methods reports whether the namespace's type with the given name
// has a method or a mark.
func ForeignJSON(unit []byte, index int, methods func(name, method string) bool) string {
	isForeign := func(d codec.TypeDesc) bool { return writesOwnJSON(d, methods) }
	var descs []codec.TypeDesc
	// Whoever writes the JSON reports a damaged unit.
	_ = codec.Caught(func() { descs, _ = (&codec.Reader{Data: unit}).ReadHeader() })
	if !slices.ContainsFunc(descs, isForeign) {
		return ""
	}
	mismatch := new(partSearch).findIn(unit, index, func(p part) *codec.MismatchError {
		if !isForeign(*p.desc()) {
			return nil
		}
		return &codec.MismatchError{Reason: p.desc().Name} // only carries the name and the path
	})
	if mismatch == nil {
		return ""
	}
	return fmt.Sprintf("value%s has the type %s, whose own methods farm cannot run here, so this JSON shows its stored form", mismatch.Path, mismatch.Reason)
}

// writesOwnJSON reports whether a type of the namespace is foreign, or has a method that writes its
// JSON.
func writesOwnJSON(d codec.TypeDesc, methods func(name, method string) bool) bool {
	name, _, _ := strings.Cut(d.Name, "[")
	hasMethod := func(method string) bool { return methods(name, method) }
	return d.Pkg == codec.DeclaredPath && slices.ContainsFunc([]string{InGoForm, "MarshalJSON", "MarshalText"}, hasMethod)
}

// partSearch visits the parts of one unit, except for the fields with the tag `json:"-"`. It visits
// each part once.
type partSearch struct {
	skips  func(part) bool // excludes a part with its content; can be nil
	seen   map[identity]bool
	fields map[int][]jsonfields.Field[int] // by type number
}

// findIn is find for a root. It finds nothing in a damaged unit; the code that writes the JSON
// reports the damage.
func (s *partSearch) findIn(unit []byte, index int, test func(part) *codec.MismatchError) (mismatch *codec.MismatchError) {
	_ = codec.Caught(func() { mismatch = s.find(openRoot(unit, index, valuejson.MarshalOptions{}), test, 0) })
	return mismatch
}

func (s *partSearch) fieldsOf(p part) []jsonfields.Field[int] {
	return cached(&s.fields, p.typ, func() []jsonfields.Field[int] { return valuejson.AllFields(p.typ, p.Shape) })
}

// find calls test for a part and for all parts inside it. It returns the first result that is not
// nil, with the path to that part.
func (s *partSearch) find(p part, test func(part) *codec.MismatchError, depth int) *codec.MismatchError {
	p = p.content()
	if depth > codec.MaxJSONDepth {
		panic(&codec.CycleError{})
	}
	if p.isNil() || (s.skips != nil && s.skips(p)) {
		return nil
	}
	if mismatch := test(p); mismatch != nil {
		return mismatch
	}
	// The kinds that can be nil are the references, and only these can lead to a part twice.
	if valuejson.AcceptsNull(p.kind()) && !s.markVisited(p) {
		return nil
	}
	inside := func(step pathStep, child part) *codec.MismatchError {
		return prependStep(step, s.find(child, test, depth+1))
	}
	switch {
	case p.hasPointee():
		return s.find(p.pointee(), test, depth+1)
	case p.isSearchableList():
		first, n := p.span()
		for i, child := range first.consecutive(n) {
			if mismatch := inside(pathStep{index: i}, child); mismatch != nil {
				return mismatch
			}
		}
	case p.kind() == codec.Map:
		for key, child := range p.entries() {
			for _, keyOrValue := range []part{key, child} {
				if mismatch := inside(pathStep{key: key}, keyOrValue); mismatch != nil {
					return mismatch
				}
			}
		}
	case p.kind() == codec.Struct:
		for _, f := range s.fieldsOf(p) {
			if child := p.member(f.Path); f.Fate != jsonfields.Skipped && child.exists() {
				if mismatch := inside(pathStep{name: f.Name}, child); mismatch != nil {
					return mismatch
				}
			}
		}
	}
	return nil
}

// isSearchableList reports whether the part is a list in which a search can find something. That is
// any list except one of numbers or bools whose type the namespace does not declare.
func (p part) isSearchableList() bool {
	if !p.isList() {
		return false
	}
	element := &p.Descs[p.desc().Elem]
	isNumberOrBool := element.Kind < codec.String
	return !isNumberOrBool || element.Pkg == codec.DeclaredPath
}

// markVisited records a reference, and reports whether the search meets it for the first time.
func (s *partSearch) markVisited(p part) bool {
	id := p.identityAs(nil)
	if s.seen[id] {
		return false
	}
	if s.seen == nil {
		s.seen = map[identity]bool{}
	}
	s.seen[id] = true
	return true
}

// prependStep adds a step to the path of a mismatch, which can be nil.
func prependStep(step pathStep, mismatch *codec.MismatchError) *codec.MismatchError {
	if mismatch != nil {
		mismatch.Path = step.String() + mismatch.Path
	}
	return mismatch
}

// Replacement is a value from JSON that is about to replace a stored value of the same type. Both
// have one root.
type Replacement struct {
	Stored []byte // can be only the beginning of a large unit
	JSON   []byte
	// Given is the unit that was made from JSON with the Options. Options.Methods must not be nil.
	// Options.Gaps has the parts of the type about which the JSON says nothing, such as a field
	// with the tag `json:"-"`. Given and Options.Gaps are nil if an UnmarshalJSON of the namespace
	// has yet to read the JSON.
	Given   []byte
	Options valuejson.ReadOptions
	Reset   string // a cell that gives the variable its zero value
}

// Check returns a *codec.MismatchError if the JSON would clear data about which it says nothing, or
// if it would garble a stored text that is not valid UTF-8.
//
// Check also refuses to misread a value of a foreign type. For "type Cents int64", whose methods
// use dollars, nobody can tell whether the JSON 13 means dollars or cents. So JSON can only repeat
// such a value in its place, or remove it, unless isUnambiguous holds. hasMarks reports whether a
// foreign type can occur at all.
func (r Replacement) Check(hasMarks bool) (err error) {
	defer codec.RecoverError(&err)
	mayClear := !r.Options.Gaps.IsEmpty()
	if r.Given == nil {
		isRemoval := slices.Contains([]string{"null", "[]"}, string(bytes.TrimSpace(r.JSON)))
		mayClear = !isRemoval && MayHaveGaps(r.Stored)
	}
	mayMisread := hasMarks && r.Given != nil
	mayGarble := plainjson.HasReplacement(r.JSON) // it has the replacement character U+FFFD
	if !mayClear && !mayMisread && !mayGarble {
		return nil
	}
	check := replacementCheck{Replacement: r}
	if check.stored, err = openWhole(r.Stored); err != nil {
		return err
	}
	var mismatch *codec.MismatchError
	if mayClear {
		mismatch = r.checkCleared(check.stored)
	}
	if mismatch == nil && mayMisread {
		given := openRoot(r.Given, 0, asVariable)
		check.isComplete = sync.OnceValue(func() bool { return len(r.JSON) <= maxComparedJSON && isSameJSON(r.JSON, given.json()) })
		mismatch = check.compare(given, check.stored)
	}
	if mismatch == nil && mayGarble && check.stored.exists() {
		mismatch = new(partSearch).find(check.stored, invalidText, 0)
	}
	if mismatch != nil {
		return mismatch
	}
	return nil
}

// asVariable selects the JSON that readers of a variable get.
var asVariable = valuejson.MarshalOptions{Unexported: true}

// maxComparedJSON limits the texts for isSameJSON, which needs many times their memory.
const maxComparedJSON = 1 << 20

func isSameJSON(a, b []byte) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

// openWhole returns the root of a unit. It returns an absent part if it gets only the beginning of
// a unit, which looks like a corrupt one.
func openWhole(unit []byte) (p part, err error) {
	func() {
		defer codec.RecoverError(&err)
		p = openRoot(unit, 0, asVariable)
	}()
	if _, isCut := errors.AsType[*codec.CorruptError](err); isCut {
		return part{}, nil
	}
	return p, err
}

// replacementCheck compares the value from JSON with the stored value, to find a change of a
// foreign type.
type replacementCheck struct {
	Replacement
	stored  part                     // absent if Replacement.Stored is only the beginning of a unit
	foreign map[*codec.TypeDesc]bool // results of isForeign
	// isComplete reports whether the JSON has exactly the keys that farm would write.
	isComplete func() bool

	inInterfaces partSearch // looks for foreign types in the stored interfaces
}

func (c *replacementCheck) isForeign(p part) bool {
	d := p.desc()
	return d.Pkg == codec.DeclaredPath && cached(&c.foreign, d, func() bool { return c.Options.Methods(d.Name, InGoForm) })
}

// isUnambiguous reports whether the JSON for a part of a foreign type can only mean the stored
// form. Such JSON may change the value.
func (c *replacementCheck) isUnambiguous(p part) bool {
	d := p.desc()
	onlyEmbeds := len(d.Fields) == 1 && d.Fields[0].Embedded
	if onlyEmbeds && p.typeOnly(d.Fields[0].Type).plan().ID == "time.Time" {
		return true // farm reads only a complete instant
	}
	// A program gives the second mark, with settableSuffix, to a type whose own JSON nobody can
	// mistake for another stored value, such as an enum that writes names. A struct also needs
	// complete JSON, because its UnmarshalJSON could know further keys, and defaults for missing
	// ones.
	return c.Options.Methods(d.Name+settableSuffix, InGoForm) && (d.Kind != codec.Struct || c.isComplete())
}

// refuseForeign returns the error for a part of a foreign type, and nil for others.
func (c *replacementCheck) refuseForeign(p part) *codec.MismatchError {
	if !c.isForeign(p) {
		return nil
	}
	const reason = "JSON would erase or misread this value of the type %s, whose JSON only its own program knows: " +
		"change the variable in that program or in a cell"
	return &codec.MismatchError{Reason: fmt.Sprintf(reason, p.desc().Name)}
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
	case c.isForeign(given) && !c.isUnambiguous(given):
		if !c.isUnchanged(given, stored) {
			return c.refuseForeign(given)
		}
	case given.kind() == codec.Interface && stored.exists():
		// JSON cannot name a type, so it would replace any foreign value in a stored interface.
		return c.inInterfaces.find(stored, c.refuseForeign, 0)
	case given.hasPointee():
		if stored.exists() && stored.hasPointee() {
			return c.compare(given.pointee(), stored.pointee())
		}
		return c.compare(given.pointee(), part{})
	case given.isSearchableList():
		return c.compareElements(given, stored)
	case given.kind() == codec.Map:
		return c.compareEntries(given, stored)
	case given.kind() == codec.Struct && !codec.IsLibrary(given.desc().Pkg):
		return c.compareFields(given, stored)
	}
	return nil
}

// isUnchanged reports whether a given value of a foreign type means the same as before.
func (c *replacementCheck) isUnchanged(given, stored part) bool {
	// A new place may only get the zero value. Without the whole stored value, no place is known to
	// be new.
	if !stored.exists() {
		return given.isZero() && c.stored.exists()
	}
	if given.kind() == codec.String { // JSON shows different invalid bytes as the same character
		return given.reader().Text() == stored.reader().Text()
	}
	return bytes.Equal(given.json(), stored.json())
}

func (c *replacementCheck) compareElements(given, stored part) *codec.MismatchError {
	var old part // the stored element with the index i, or an absent part
	var storedLen int
	if stored.exists() {
		old, storedLen = stored.span()
	}
	first, n := given.span()
	for i, elem := range first.consecutive(n) {
		if i >= storedLen {
			old = part{}
		}
		if mismatch := c.compare(elem, old); mismatch != nil {
			return prependStep(pathStep{index: i}, mismatch)
		}
		if old.exists() {
			old.start = old.end(1) // moves to the next element
		}
	}
	return nil
}

func (c *replacementCheck) compareEntries(given, stored part) *codec.MismatchError {
	type entry struct{ key, value part }
	before := map[string]entry{}
	if stored.exists() {
		for key, value := range stored.entries() {
			before[string(key.json())] = entry{key, value}
		}
	}
	for key, value := range given.entries() {
		old := before[string(key.json())]
		if mismatch := cmp.Or(c.compare(key, old.key), c.compare(value, old.value)); mismatch != nil {
			return prependStep(pathStep{key: key}, mismatch)
		}
	}
	return nil
}

func (c *replacementCheck) compareFields(given, stored part) *codec.MismatchError {
	for i, field := range given.structFields() {
		var old part
		if stored.exists() {
			old = stored.member([]int{i})
		}
		if mismatch := c.compare(field, old); mismatch != nil {
			return prependStep(pathStep{name: given.desc().Fields[i].Name}, mismatch)
		}
	}
	return nil
}
