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
// file has the warning for readers of that JSON, and the check for writers.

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
	found := new(search).findIn(unit, index, func(p part) *codec.MismatchError {
		if !isForeign(*p.desc()) {
			return nil
		}
		return &codec.MismatchError{Reason: p.desc().Name}
	})
	if found == nil {
		return ""
	}
	return fmt.Sprintf("value%s has the type %s, whose own methods farm cannot run here, so this JSON shows its stored form", found.Path, found.Reason)
}

func writesOwnJSON(d codec.TypeDesc, methods func(name, method string) bool) bool {
	name, _, _ := strings.Cut(d.Name, "[")
	hasMethod := func(method string) bool { return methods(name, method) }
	return d.Pkg == codec.DeclaredPath && slices.ContainsFunc([]string{InGoForm, "MarshalJSON", "MarshalText"}, hasMethod)
}

// search visits the parts of one unit, except for the fields with the tag `json:"-"`. It visits
// each part once.
type search struct {
	skips  func(part) bool // excludes a part with its content; can be nil
	seen   map[identity]bool
	fields map[int][]jsonfields.Field[int] // by type number
}

// findIn is find for a root. It finds nothing in a damaged unit; the code that writes the JSON
// reports the damage.
func (s *search) findIn(unit []byte, index int, test func(part) *codec.MismatchError) (found *codec.MismatchError) {
	_ = codec.Caught(func() { found = s.find(openRoot(unit, index, valuejson.MarshalOptions{}), test, 0) })
	return found
}

func (s *search) fieldsOf(p part) []jsonfields.Field[int] {
	return cached(&s.fields, p.typ, func() []jsonfields.Field[int] { return valuejson.AllFields(p.typ, p.Shape) })
}

// find calls test for a part and for all parts inside it. It returns the first result that is not
// nil, with the path to that part.
func (s *search) find(p part, test func(part) *codec.MismatchError, depth int) *codec.MismatchError {
	p = p.content()
	if depth > codec.MaxJSONDepth {
		panic(&codec.CycleError{})
	}
	if p.isNil() || (s.skips != nil && s.skips(p)) {
		return nil
	}
	if found := test(p); found != nil {
		return found
	}
	// The kinds that can be nil are the references, and only these can lead to a part twice.
	if valuejson.AcceptsNull(p.kind()) && !s.isNew(p) {
		return nil
	}
	inside := func(step pathStep, x part) *codec.MismatchError { return within(step, s.find(x, test, depth+1)) }
	switch {
	case p.hasPointee():
		return s.find(p.pointee(), test, depth+1)
	case p.isSearchableList():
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
			if x := p.member(f.Path); f.Fate != jsonfields.Skipped && x.exists() {
				if found := inside(pathStep{name: f.Name}, x); found != nil {
					return found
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

// isNew reports whether the search meets a reference for the first time.
func (s *search) isNew(p part) bool {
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

// within adds a step to the path of a finding, which can be nil.
func within(step pathStep, found *codec.MismatchError) *codec.MismatchError {
	if found != nil {
		found.Path = step.String() + found.Path
	}
	return found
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
	c := replacementCheck{Replacement: r}
	if c.stored, err = openWhole(r.Stored); err != nil {
		return err
	}
	var found *codec.MismatchError
	if mayClear {
		found = r.checkCleared(c.stored)
	}
	if found == nil && mayMisread {
		given := openRoot(r.Given, 0, asVariable)
		c.isComplete = sync.OnceValue(func() bool { return len(r.JSON) <= maxComparedJSON && isSameJSON(r.JSON, given.json()) })
		found = c.compare(given, c.stored)
	}
	if found == nil && mayGarble && c.stored.exists() {
		found = new(search).find(c.stored, invalidText, 0)
	}
	if found != nil {
		return found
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
	stored  part
	foreign map[*codec.TypeDesc]bool
	// isComplete reports whether the JSON has exactly the keys that farm would write.
	isComplete func() bool

	inInterfaces search // looks for foreign types in the stored interfaces
}

func (c *replacementCheck) isForeign(p part) bool {
	d := p.desc()
	return d.Pkg == codec.DeclaredPath && cached(&c.foreign, d, func() bool { return c.Options.Methods(d.Name, InGoForm) })
}

// isUnambiguous reports whether the JSON for a part of a foreign type can only mean the stored
// form. Such JSON may change the value.
func (c *replacementCheck) isUnambiguous(p part) bool {
	d := p.desc()
	if len(d.Fields) == 1 && d.Fields[0].Embedded && p.part(d.Fields[0].Type, 0).plan().ID == "time.Time" {
		return true // farm reads only a complete instant
	}
	// A program gives the second mark, with settableSuffix, to a type whose own JSON nobody can
	// mistake for another stored value, such as an enum that writes names. A struct also needs
	// complete JSON, because its UnmarshalJSON could know further keys, and defaults for missing
	// ones.
	return c.Options.Methods(d.Name+settableSuffix, InGoForm) && (d.Kind != codec.Struct || c.isComplete())
}

// refuse returns the finding for a part of a foreign type, and nil for others.
func (c *replacementCheck) refuse(p part) *codec.MismatchError {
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
	case given.isSearchableList():
		return c.compareElements(given, stored)
	case given.kind() == codec.Map:
		return c.compareEntries(given, stored)
	case given.kind() == codec.Struct && !codec.IsLibrary(given.desc().Pkg):
		return c.compareFields(given, stored)
	}
	return nil
}

// keeps reports whether a given value of a foreign type means the same as before.
func (c *replacementCheck) keeps(given, stored part) bool {
	if !stored.exists() { // the place is new, or lies behind the beginning of a large unit
		return given.isZero() && c.stored.exists()
	}
	if given.kind() == codec.String { // JSON shows different invalid bytes as the same character
		return given.read().Text() == stored.read().Text()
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
	for i, x := range first.run(n) {
		if i >= storedLen {
			old = part{}
		}
		if found := c.compare(x, old); found != nil {
			return within(pathStep{index: i}, found)
		}
		if old.exists() {
			old.at = old.end(1) // moves to the next element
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
