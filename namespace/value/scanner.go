package value

import (
	"math"
	"reflect"
	"slices"
	"sync"
	"unsafe"

	"farm/internal/wire/changes"
)

// scanner divides the bodies of objects into pieces. It reads only bytes that a writer has written or a decoder has
// accepted, and the memory of the objects must still have these values.
type scanner struct {
	reader
	outline *outline
	hash    *memoryHash
	fresh   bool // the data is no part of the outline's Data

	holder int   // number of the current object
	start  int   // offset of the current piece
	piece  piece // its edges, types and volatility so far
	pins   pins  // a buffer

	enclosed int // entries of maps and interfaces around the current value; memoryHash.addDigits does not look into them
}

// These numbers divide changes.BlockBytes. Small objects and entries have smaller pieces, because each of them costs a look-up.
const (
	objectPiecesPerBlock = 4
	mapPiecesPerBlock    = 16
)

// objectSections reads the bodies of the objects with the given numbers.
func (s *scanner) objectSections(first, end int) (list []*section) {
	s.start = s.off
	memory := 0 // of the small objects from first on
	endSmall := func(next int) {
		if first < next {
			list = append(list, &section{first: first, end: next, pieces: []*piece{s.endPiece(s.outline.objects[first:next])}})
		}
		first, memory = next, 0
	}
	for i := first; i < end; i++ {
		x := &s.outline.objects[i]
		s.holder = i
		if !s.smallObject(x) {
			endSmall(i)
			list, first = append(list, s.largeObject(x)), i+1
			continue
		}
		memory += int(x.size())
		if max(memory, s.off-s.start) >= changes.BlockBytes/objectPiecesPerBlock {
			endSmall(i + 1)
		}
	}
	endSmall(end)
	return list
}

// smallObject reads the body of an object. It reads nothing and reports false if the object needs several pieces.
func (s *scanner) smallObject(x *object) bool {
	if x.form != formMap {
		if int(x.size()) > changes.BlockBytes {
			return false
		}
		s.elements(x.plan, x.count)
		return true
	}
	layout := x.plan.layoutOfMap()
	divisible := layout != nil && x.count > 1 && isPlainKey(x.plan.key)
	from, before := s.off, s.piece
	for range x.count {
		s.entry(x.plan)
		if divisible && s.off-from > changes.BlockBytes {
			s.off, s.piece = from, before
			return false
		}
	}
	s.piece.volatile = s.piece.volatile || layout == nil
	return true
}

// isPlainKey reports whether two keys of a type are equal exactly if their encodings are equal.
func isPlainKey(pl *plan) bool {
	switch pl.kind {
	case kArray:
		return isPlainKey(pl.elem)
	case kStruct:
		isOdd := func(f field) bool { return f.name == "_" || !isPlainKey(f.plan) }
		return len(pl.fields) == pl.rt.NumField() && !slices.ContainsFunc(pl.fields, isOdd)
	}
	return pl.kind <= kUintptr || (pl.kind == kString && pl.opaque == nil)
}

func (s *scanner) largeObject(x *object) *section {
	large := &section{first: s.holder, end: s.holder + 1, large: true}
	if x.form == formMap {
		large.pieces, large.watch = s.entryPieces(x.plan, x.count), watchMap(x, s.hash)
	} else {
		large.pieces = s.appendSpans(nil, x.plan, x.addr, x.count)
	}
	return large
}

// entryPieces reads n entries of a large map.
func (s *scanner) entryPieces(m *plan, n int) (pieces []*piece) {
	for i := range n {
		s.entry(m)
		if i == n-1 || s.off-s.start >= changes.BlockBytes/mapPiecesPerBlock {
			pieces = append(pieces, s.endPiece(nil))
		}
	}
	return pieces
}

// appendSpans reads n consecutive values of a large object, block by block.
func (s *scanner) appendSpans(pieces []*piece, pl *plan, p unsafe.Pointer, n int) []*piece {
	isPlainStruct := pl.kind == kStruct && !isStdPackage(pl.pkg) && !pl.rt.ConvertibleTo(timeType)
	divisible := pl.kind == kArray || isPlainStruct
	perBlock := max(changes.BlockBytes/max(int(pl.size), 1), 1)
	for i := 0; i < n; i += perBlock {
		span := object{addr: unsafe.Add(p, uintptr(i)*pl.size), plan: pl, form: formArray, count: min(perBlock, n-i)}
		switch {
		case !divisible || int(pl.size) <= changes.BlockBytes:
			s.elements(pl, span.count)
			pieces = append(pieces, s.endSpan(span))
		case pl.kind == kArray:
			pieces = s.appendSpans(pieces, pl.elem, span.addr, pl.len)
		default:
			for _, f := range pl.fields {
				pieces = s.appendSpans(pieces, f.plan, unsafe.Add(span.addr, f.offset), 1)
			}
		}
	}
	return pieces
}

func (s *scanner) endSpan(span object) *piece {
	x := s.endPiece([]object{span})
	x.span = span
	return x
}

// endPiece returns the piece that was read since the last call. It hashes the given memory.
func (s *scanner) endPiece(memory []object) *piece {
	x := &piece{edges: slices.Clone(s.piece.edges), types: s.piece.types, volatile: s.piece.volatile}
	if s.fresh {
		x.stretch = stretch{rewritten: true, fresh: s.data[s.start:s.off]}
	} else {
		x.stretch = stretch{at: s.start, length: s.off - s.start}
	}
	for i := range memory {
		s.hash.addObject(&memory[i])
		s.pins.addObject(&memory[i])
	}
	x.sum, x.pins = s.hash.take(), append(pins(nil), s.pins...)
	s.piece, s.pins, s.start = piece{edges: s.piece.edges[:0]}, s.pins[:0], s.off
	return x
}

func (s *scanner) entry(m *plan) {
	s.enclosed++
	edges := len(s.piece.edges)
	s.value(m.key)
	if len(s.piece.edges) > edges {
		s.outline.frozen = true
	}
	s.value(m.elem)
	s.enclosed--
}

// elements reads n consecutive values.
func (s *scanner) elements(pl *plan, n int) {
	switch {
	case pl.minSize == 0:
	case pl.kind == kArray:
		s.elements(pl.elem, n*pl.len)
	case hasFixedSize(pl.kind):
		s.off += n * pl.minSize
	default:
		for range n {
			s.value(pl)
		}
	}
}

func hasFixedSize(k kind) bool {
	switch k {
	case kBool, kInt8, kUint8, kFloat32, kFloat64, kComplex64, kComplex128:
		return true
	}
	return false
}

func (s *scanner) value(pl *plan) {
	switch pl.kind {
	case kBool, kInt8, kUint8, kFloat32, kFloat64, kComplex64, kComplex128, kChan, kUnsafePointer:
		s.off += pl.minSize
	case kString, kOpaque:
		s.bytes(s.int())
		isHashed := pl.digits && s.enclosed == 0
		if pl.opaque != nil && !isHashed && !slices.Contains(transparentTypes, pl.rt) {
			s.piece.volatile = true
		}
	case kArray:
		s.elements(pl.elem, pl.len)
	case kStruct:
		for i := range pl.fields {
			s.value(pl.fields[i].plan)
		}
	case kPointer, kSlice, kMap:
		s.reference(pl)
	case kInterface:
		if s.byte() != tagNil {
			s.heldValue()
		}
	case kFunc:
		s.function()
	default:
		s.uint()
	}
}

// transparentTypes has the opaque types whose encoding follows from their memory and their pins.
var transparentTypes = []reflect.Type{timeType, reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex](), reflect.TypeFor[sync.WaitGroup]()}

// heldValue reads the number of a type, and a value of that type.
func (s *scanner) heldValue() {
	number := s.int()
	if number >= s.outline.types.first && !slices.Contains(s.piece.types, number) {
		s.piece.types = append(s.piece.types, number)
	}
	s.enclosed++
	s.value(s.outline.typeAt(number))
	s.enclosed--
}

func (s *scanner) function() {
	if s.byte() == tagNil {
		return
	}
	s.piece.volatile = true
	s.bytes(s.int())
	for range s.int() {
		s.heldValue()
	}
}

func (s *scanner) reference(pl *plan) {
	tag, capacity := s.byte(), 0
	if tag != tagNil && pl.kind == kSlice {
		s.uint()
		capacity = s.int()
	}
	switch tag {
	case tagStd:
		s.bytes(s.int())
		s.piece.volatile = true
	case tagWhole, tagInterior:
		to, steps, first := s.int(), 0, 0
		if tag == tagInterior {
			steps = s.int()
		}
		for range steps {
			first = s.int()
		}
		e := edge{from: int32(s.holder), to: int32(to), skipped: otherPart}
		isEnd := pl.kind == kSlice && steps <= 1 && s.outline.isArrayOf(to, first+capacity)
		isWhole := pl.kind != kSlice && tag == tagWhole
		if isEnd || isWhole {
			e.skipped = int32(first)
		}
		s.piece.edges = append(s.piece.edges, e)
	}
}

// isArrayOf reports whether an object is an array of n elements. A stale piece can have the number of a removed object.
func (o *outline) isArrayOf(number, n int) bool {
	if number >= len(o.objects) || n > math.MaxInt32 {
		return false
	}
	return o.objects[number].form == formArray && o.objects[number].count == n
}
