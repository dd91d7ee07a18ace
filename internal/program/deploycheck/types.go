package deploycheck

import (
	"fmt"
	"slices"

	"farm/internal/value/schema"
)

// This file walks the old and the new type of a value side by side, and refuses each place where
// the new type cannot hold the old values. fields.go, interfaces.go, protobuf.go and libraries.go
// have the rules for particular kinds of types.

// These remedies in refusals are the procedures that the manual describes.
const (
	remedyReplace = "keep the old field, add a field with the new type, and move the value at the start of each method"
	remedyRename  = "To rename it, keep it beside the new field, and move its value at the start of each method"
	remedyWrap    = "store plain data, or wrap it in a struct that has the methods MarshalBinary and UnmarshalBinary, in a field with the tag `farm:\"binary\"`"
)

// comparison relates the old types of one receiver or method to the new ones.
type comparison struct {
	*schema.Description      // has the types of both versions
	forArguments        bool // the types are of arguments or results, which can be JSON and discard nothing
	// onlyLinkedPrefix is set for a rollback to a program of release 0.7, which links the unused
	// structs of only this package. It is a prefix of Type.Text.
	onlyLinkedPrefix string
	// oldPackagePrefix is the same prefix for the present receiver. oldLinksAll reports whether the
	// present program also links the unused types of other packages.
	oldPackagePrefix string
	oldLinksAll      bool

	queue        []pathPair // so that each change gets its shortest path, and a deep type needs no stack
	seen         map[pair]bool
	addedFormer  map[formerKey]bool
	refusals     []string
	refusedPaths []string // the path of each refusal
	lostPaths    []string // the paths of the old fields with data that have no place
	warnings     []string
	upgraded     []libraryUse // the libraries that have a refusal for new private fields

	withConstants []pathPair // the pairs whose old types have constants
	spare         []pathPair // the pairs of spare types, which wait for compareSpare
	spareChanged  []string   // the texts of the spare types that are gone, or cannot hold their old values
}

// pair has an old type and the type that must hold its values.
type pair struct {
	old, now schema.Ref
	inKey    bool // the types are part of a map key, so values that differ must stay different
}

// Values of pair.inKey.
const (
	insideKey  = true
	outsideKey = false
)

// pathPair is a pair with the path that leads to it.
type pathPair struct {
	pair
	path       string // for people, such as Account.Items[].Price
	isReceiver bool
	library    libraryUse // the type of a library that contains the pair
}

func newComparison(d *schema.Description) *comparison {
	return &comparison{Description: d, seen: map[pair]bool{}, addedFormer: map[formerKey]bool{}}
}

func (c *comparison) refuse(path, format string, args ...any) {
	if text := path + ": " + fmt.Sprintf(format, args...); !slices.Contains(c.refusals, text) {
		c.refusals = append(c.refusals, text)
		c.refusedPaths = append(c.refusedPaths, path)
	}
}

func (c *comparison) warn(path, format string, args ...any) {
	c.warnings = append(c.warnings, path+": "+fmt.Sprintf(format, args...))
}

// compareDeep compares a pair and all its components.
func (c *comparison) compareDeep(first pathPair) {
	for c.queue = []pathPair{first}; len(c.queue) > 0; c.queue = c.queue[1:] {
		if p := c.queue[0]; !c.seen[p.pair] {
			c.seen[p.pair] = true
			c.compareWithLibraries(p)
		}
	}
}

func (c *comparison) enqueue(path string, old, now schema.Ref, inKey bool) {
	c.queue = append(c.queue, pathPair{pair: pair{old: old, now: now, inKey: inKey}, path: path})
}

// comparePair compares the outermost level of two types, and queues their components.
func (c *comparison) comparePair(p pathPair) {
	if c.compareMessages(p) {
		return
	}
	old, now := c.Types[p.old], c.Types[p.now]
	if !canHold(old, now) {
		c.refuseType(p.path, old, now)
		return
	}
	if len(old.Constants) > 0 {
		c.withConstants = append(c.withConstants, p)
	}
	switch old.Kind {
	case schema.KindArray:
		c.enqueue(p.path+"[]", old.Elem, now.Elem, p.inKey)
	case schema.KindSlice:
		c.enqueue(p.path+"[]", old.Elem, now.Elem, outsideKey)
	case schema.KindPointer:
		c.enqueue(p.path, old.Elem, now.Elem, outsideKey)
	case schema.KindMap:
		c.enqueue(p.path+"[key]", old.Key, now.Key, insideKey)
		c.enqueue(p.path+"[]", old.Elem, now.Elem, outsideKey)
	case schema.KindStruct:
		c.compareFields(p)
	case schema.KindInterface:
		c.compareHeld(p)
	case schema.KindBinary, schema.KindProtobuf:
		c.compareSelfStored(p.path, old, now)
	default: // the type has no components
	}
}

// compareSelfStored compares two types that store themselves, with MarshalBinary or as protobuf.
// Only the user's own types can have been renamed, so another name is a refusal for a type of a
// library with MarshalBinary. For all other types, it is a warning.
func (c *comparison) compareSelfStored(path string, old, now schema.Type) {
	const text = "%s stores itself, so farm cannot check that %s reads its bytes"
	isOfLibrary := old.Module != "" || now.Module != ""
	switch {
	case old.Text == now.Text:
		return
	case isOfLibrary && old.Kind == schema.KindBinary:
		c.refuse(path, text+": "+remedyReplace, old.Text, now.Text)
	default:
		c.warn(path, text, old.Text, now.Text)
	}
}

// canHold reports whether a new type can hold the values of an old one, provided that their
// components agree. It does not look at the components.
func canHold(old, now schema.Type) bool {
	from, wasNumber := numberRanges[old.Kind]
	to, isNumber := numberRanges[now.Kind]
	switch {
	case old.OwnJSON != now.OwnJSON: // the type of a parameter has gained or lost its JSON methods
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
		return old.ID == now.ID // only the same type can read such a value
	}
	return true
}

func (c *comparison) refuseType(path string, old, now schema.Type) {
	oldText, newText := old.Text, now.Text
	if oldText == newText { // a named type has another underlying type, or has begun to store itself
		oldText, newText = fmt.Sprintf("%s (%s)", oldText, old.Kind), fmt.Sprintf("%s (%s)", newText, now.Kind)
	}
	c.refuse(path, "%s cannot hold each stored %s: %s", newText, oldText, remedyReplace)
}

// numberRange is the range of a kind.
type numberRange struct {
	bits            int // it can hold every integer of up to so many bits
	signed, isFloat bool
}

// numberRanges has the real numbers. All workers for programs have 64 bits. The manual lets every
// integer become a float64, because a stored number above 2^53 is rare, and then an error.
var numberRanges = map[schema.Kind]numberRange{
	"int8": {bits: 7, signed: true}, "int16": {bits: 15, signed: true}, "int32": {bits: 31, signed: true},
	"int64": {bits: 63, signed: true}, "int": {bits: 63, signed: true},
	"uint8": {bits: 8}, "uint16": {bits: 16}, "uint32": {bits: 32}, "uint64": {bits: 64}, "uint": {bits: 64}, "uintptr": {bits: 64},
	"float32": {bits: 24, signed: true, isFloat: true}, "float64": {bits: 64, signed: true, isFloat: true},
}

func (n numberRange) holds(old numberRange) bool {
	keepsSign, keepsFraction := n.signed || !old.signed, n.isFloat || !old.isFloat
	return n.bits >= old.bits && keepsSign && keepsFraction
}
