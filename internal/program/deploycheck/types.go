package deploycheck

import (
	"fmt"
	"slices"

	"farm/internal/value/schema"
)

// These remedies in refusals are the procedures that the manual describes.
const (
	remedyReplace = "keep the old field, add a field with the new type, and move the value at the start of each method"
	remedyRename  = "To rename it, keep it beside the new field, and move its value at the start of each method"
	remedyWrap    = "store plain data, or wrap it in a struct that has the methods MarshalBinary and UnmarshalBinary, in a field with the tag `farm:\"binary\"`"
)

// comparison relates the old types of one receiver or method to the new ones.
type comparison struct {
	*schema.Description      // has the types of both versions
	forArguments        bool // the values can be JSON, and nothing may be discarded
	// linkedPackage is set for a rollback to a program of release 0.7, which links the unused
	// structs of only this package. It is a prefix of Type.Text.
	linkedPackage string
	// oldPackage is the same prefix for the present receiver. linkedAll reports whether the present
	// program also links the unused types of other packages.
	oldPackage string
	linkedAll  bool

	queue      []step // so that each change gets its shortest path, and a deep type needs no stack
	seen       map[pair]bool
	remembered map[formerKey]bool
	refusals   []string
	misfits    []string // the path of each refusal
	lost       []string // the paths of the old fields with data that have no place
	warnings   []string
	upgraded   []libraryUse // that have a refusal for new private fields

	withConstants []step   // whose old types have constants
	spare         []step   // that wait for compareSpare
	spareChanged  []string // the texts of the spare types that are gone, or cannot hold their old values
}

// pair has an old type and the type that must hold its values.
type pair struct {
	old, now schema.Ref
	inKey    bool // values that differ must stay different
}

// step is a pair with the path that leads to it.
type step struct {
	pair
	path       string
	isReceiver bool
	library    libraryUse // around the pair
}

func newComparison(d *schema.Description) *comparison {
	return &comparison{Description: d, seen: map[pair]bool{}, remembered: map[formerKey]bool{}}
}

func (c *comparison) refuse(path, format string, args ...any) {
	if text := path + ": " + fmt.Sprintf(format, args...); !slices.Contains(c.refusals, text) {
		c.refusals = append(c.refusals, text)
		c.misfits = append(c.misfits, path)
	}
}

func (c *comparison) warn(path, format string, args ...any) {
	c.warnings = append(c.warnings, path+": "+fmt.Sprintf(format, args...))
}

// run compares a pair and all its components.
func (c *comparison) run(first step) {
	for c.queue = []step{first}; len(c.queue) > 0; c.queue = c.queue[1:] {
		if s := c.queue[0]; !c.seen[s.pair] {
			c.seen[s.pair] = true
			c.compareWithLibraries(s)
		}
	}
}

func (c *comparison) enqueue(path string, old, now schema.Ref, inKey bool) {
	c.queue = append(c.queue, step{pair: pair{old, now, inKey}, path: path})
}

func (c *comparison) compare(s step) {
	if c.compareMessages(s) {
		return
	}
	old, now := c.Types[s.old], c.Types[s.now]
	if !isVersion(old, now) {
		c.refuseType(s.path, old, now)
		return
	}
	if len(old.Constants) > 0 {
		c.withConstants = append(c.withConstants, s)
	}
	switch old.Kind {
	case schema.KindArray:
		c.enqueue(s.path+"[]", old.Elem, now.Elem, s.inKey)
	case schema.KindSlice:
		c.enqueue(s.path+"[]", old.Elem, now.Elem, false)
	case schema.KindPointer:
		c.enqueue(s.path, old.Elem, now.Elem, false)
	case schema.KindMap:
		c.enqueue(s.path+"[key]", old.Key, now.Key, true)
		c.enqueue(s.path+"[]", old.Elem, now.Elem, false)
	case schema.KindStruct:
		c.compareFields(s)
	case schema.KindInterface:
		c.compareHeld(s)
	case schema.KindBinary, schema.KindProtobuf:
		c.compareSelfStored(s.path, old, now)
	default:
	}
}

// compareSelfStored compares two types that store themselves. Only the user's own types can have
// been renamed.
func (c *comparison) compareSelfStored(path string, old, now schema.Type) {
	const text = "%s stores itself, so farm cannot check that %s reads its bytes"
	isOfLibrary := old.Module != "" || now.Module != ""
	switch {
	case old.Text == now.Text:
	case isOfLibrary && old.Kind == schema.KindBinary:
		c.refuse(path, text+": "+remedyReplace, old.Text, now.Text)
	default:
		c.warn(path, text, old.Text, now.Text)
	}
}

// isVersion reports whether a new type can hold the values of an old one, provided that their
// components agree. It does not look at the components.
func isVersion(old, now schema.Type) bool {
	from, wasNumber := numbers[old.Kind]
	to, isNumber := numbers[now.Kind]
	switch {
	case old.OwnJSON != now.OwnJSON:
		return false
	case wasNumber && isNumber:
		return to.holds(from)
	case old.Kind != now.Kind, old.Len != now.Len:
		return false
	// Std marks an interface of the standard library. The description lacks most types that
	// implement it, so the interface must stay the same, or become any.
	case old.Kind == schema.KindInterface:
		return !old.Std || old.ID == now.ID || now.ID == "any"
	case old.Kind == schema.KindOpaque, old.Kind == schema.KindLock, old.Std, now.Std:
		return old.ID == now.ID
	}
	return true
}

func (c *comparison) refuseType(path string, old, now schema.Type) {
	was, is := old.Text, now.Text
	if was == is { // a named type has another underlying type, or has begun to store itself
		was, is = fmt.Sprintf("%s (%s)", was, old.Kind), fmt.Sprintf("%s (%s)", is, now.Kind)
	}
	c.refuse(path, "%s cannot hold each stored %s: %s", is, was, remedyReplace)
}

// number is the range of a kind.
type number struct {
	bits            int // it can hold every integer of up to so many bits
	signed, isFloat bool
}

// numbers has the real numbers. All workers for programs have 64 bits. The manual lets every
// integer become a float64, because a stored number above 2^53 is rare, and then an error.
var numbers = map[schema.Kind]number{
	"int8": {bits: 7, signed: true}, "int16": {bits: 15, signed: true}, "int32": {bits: 31, signed: true},
	"int64": {bits: 63, signed: true}, "int": {bits: 63, signed: true},
	"uint8": {bits: 8}, "uint16": {bits: 16}, "uint32": {bits: 32}, "uint64": {bits: 64}, "uint": {bits: 64}, "uintptr": {bits: 64},
	"float32": {bits: 24, signed: true, isFloat: true}, "float64": {bits: 64, signed: true, isFloat: true},
}

func (n number) holds(old number) bool {
	keepsSign, keepsFraction := n.signed || !old.signed, n.isFloat || !old.isFloat
	return n.bits >= old.bits && keepsSign && keepsFraction
}
