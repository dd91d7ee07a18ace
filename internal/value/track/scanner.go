package track

import (
	"math"
	"reflect"
	"slices"
	"sync"
	"unsafe"

	"farm/internal/base/wire/changes"
	"farm/internal/value/codec"
)

// scanner divides the bodies of objects into pieces. It reads only bytes that a writer has written
// or a decoder has accepted, and the memory of the objects must still have these values.
type scanner struct {
	codec.Reader
	outline *outline
	hash    *memoryHash
	fresh   bool // the data is no part of the outline's Data

	current int   // number of the current object
	start   int   // offset of the current piece
	piece   piece // its edges, types and volatility so far
	pins    pins  // a buffer

	enclosed int // number of map entries and interfaces around the current value; big numbers in these are not hashed
}

// A piece of a large array has about changes.BlockBytes. Small objects and map entries have pieces
// that are smaller by these factors, because each of them costs a look-up.
const (
	objectPiecesPerBlock = 4
	mapPiecesPerBlock    = 16
)

// objectSections reads the bodies of the objects with the given numbers.
func (s *scanner) objectSections(first, end int) (list []*section) {
	s.start = s.Offset
	memory := 0 // of the small objects from first on
	endSmall := func(next int) {
		if first < next {
			list = append(list, &section{first: first, end: next, pieces: []*piece{s.endPiece(s.outline.Objects[first:next])}})
		}
		first, memory = next, 0
	}
	for i := first; i < end; i++ {
		x := &s.outline.Objects[i]
		s.current = i
		if !s.smallObject(x) {
			endSmall(i)
			list, first = append(list, s.largeObject(x)), i+1
			continue
		}
		memory += int(x.Size())
		if max(memory, s.Offset-s.start) >= changes.BlockBytes/objectPiecesPerBlock {
			endSmall(i + 1)
		}
	}
	endSmall(end)
	return list
}

// smallObject reads the body of an object. It reads nothing and reports false if the object needs
// several pieces.
func (s *scanner) smallObject(x *codec.Object) bool {
	if x.Form != codec.FormMap {
		if int(x.Size()) > changes.BlockBytes {
			return false
		}
		s.elements(x.Plan, x.Count)
		return true
	}
	layout := layoutOfMap(x.Plan)
	divisible := layout != nil && x.Count > 1 && isPlainKey(x.Plan.Key)
	from, before := s.Offset, s.piece
	for range x.Count {
		s.entry(x.Plan)
		if divisible && s.Offset-from > changes.BlockBytes {
			s.Offset, s.piece = from, before
			return false
		}
	}
	s.piece.volatile = s.piece.volatile || layout == nil // the memory of such a map cannot be hashed
	return true
}

// isPlainKey reports whether two keys of a type are equal exactly if their encodings are equal.
func isPlainKey(pl *codec.Plan) bool {
	switch pl.Kind {
	case codec.Array:
		return isPlainKey(pl.Elem)
	case codec.Struct:
		isOdd := func(f codec.Field) bool { return f.Name == "_" || !isPlainKey(f.Plan) }
		return len(pl.Fields) == pl.Type.NumField() && !slices.ContainsFunc(pl.Fields, isOdd)
	}
	// The kinds up to Uintptr are bool and the integers.
	return pl.Kind <= codec.Uintptr || (pl.Kind == codec.String && pl.Encoding == nil)
}

func (s *scanner) largeObject(x *codec.Object) *section {
	large := &section{first: s.current, end: s.current + 1, large: true}
	if x.Form == codec.FormMap {
		large.pieces, large.watch = s.entryPieces(x.Plan, x.Count), watchMap(x, s.hash)
	} else {
		large.pieces = s.appendSpans(nil, x.Plan, x.Addr, x.Count)
	}
	return large
}

// entryPieces reads n entries of a large map.
func (s *scanner) entryPieces(m *codec.Plan, n int) (pieces []*piece) {
	for i := range n {
		s.entry(m)
		if i == n-1 || s.Offset-s.start >= changes.BlockBytes/mapPiecesPerBlock {
			pieces = append(pieces, s.endPiece(nil))
		}
	}
	return pieces
}

// appendSpans reads n consecutive values of a large object, block by block.
func (s *scanner) appendSpans(pieces []*piece, pl *codec.Plan, p unsafe.Pointer, n int) []*piece {
	isPlainStruct := pl.Kind == codec.Struct && !codec.IsStdPackage(pl.Pkg) && !pl.Type.ConvertibleTo(codec.TimeType)
	divisible := pl.Kind == codec.Array || isPlainStruct
	perBlock := max(changes.BlockBytes/max(int(pl.Size), 1), 1)
	for i := 0; i < n; i += perBlock {
		span := codec.Object{Addr: unsafe.Add(p, uintptr(i)*pl.Size), Plan: pl, Form: codec.FormArray, Count: min(perBlock, n-i)}
		switch {
		case !divisible || int(pl.Size) <= changes.BlockBytes:
			s.elements(pl, span.Count)
			pieces = append(pieces, s.endSpan(span))
		case pl.Kind == codec.Array:
			pieces = s.appendSpans(pieces, pl.Elem, span.Addr, pl.Len)
		default:
			for _, f := range pl.Fields {
				pieces = s.appendSpans(pieces, f.Plan, unsafe.Add(span.Addr, f.Offset), 1)
			}
		}
	}
	return pieces
}

func (s *scanner) endSpan(span codec.Object) *piece {
	x := s.endPiece([]codec.Object{span})
	x.span = span
	return x
}

// endPiece returns the piece that was read since the last call. It hashes the given memory.
func (s *scanner) endPiece(memory []codec.Object) *piece {
	x := &piece{edges: slices.Clone(s.piece.edges), types: s.piece.types, volatile: s.piece.volatile}
	if s.fresh {
		x.stretch = stretch{rewritten: true, fresh: s.Data[s.start:s.Offset]}
	} else {
		x.stretch = stretch{at: s.start, length: s.Offset - s.start}
	}
	for i := range memory {
		s.hash.addObject(&memory[i])
		s.pins.addObject(&memory[i])
	}
	x.sum, x.pins = s.hash.take(), append(pins(nil), s.pins...)
	s.piece, s.pins, s.start = piece{edges: s.piece.edges[:0]}, s.pins[:0], s.Offset
	return x
}

func (s *scanner) entry(m *codec.Plan) {
	s.enclosed++
	edges := len(s.piece.edges)
	s.value(m.Key)
	// The key refers to an object, so the order of the entries depends on the rest of the unit.
	if len(s.piece.edges) > edges {
		s.outline.frozen = true
	}
	s.value(m.Elem)
	s.enclosed--
}

// elements reads n consecutive values.
func (s *scanner) elements(pl *codec.Plan, n int) {
	switch {
	case pl.MinSize == 0: // the values have no bytes
	case pl.Kind == codec.Array:
		s.elements(pl.Elem, n*pl.Len)
	case hasFixedSize(pl.Kind):
		s.Offset += n * pl.MinSize
	default:
		for range n {
			s.value(pl)
		}
	}
}

func hasFixedSize(k codec.Kind) bool {
	switch k {
	case codec.Bool, codec.Int8, codec.Uint8, codec.Float32, codec.Float64, codec.Complex64, codec.Complex128:
		return true
	}
	return false
}

func (s *scanner) value(pl *codec.Plan) {
	switch pl.Kind {
	case codec.Bool, codec.Int8, codec.Uint8, codec.Float32, codec.Float64, codec.Complex64, codec.Complex128, codec.Chan, codec.UnsafePointer:
		s.Offset += pl.MinSize
	case codec.String, codec.Opaque:
		s.Bytes(s.Int())
		isHashed := pl.HasDigits && s.enclosed == 0
		if pl.Encoding != nil && !isHashed && !slices.Contains(transparentTypes, pl.Type) {
			s.piece.volatile = true
		}
	case codec.Array:
		s.elements(pl.Elem, pl.Len)
	case codec.Struct:
		for i := range pl.Fields {
			s.value(pl.Fields[i].Plan)
		}
	case codec.Pointer, codec.Slice, codec.Map:
		s.reference(pl)
	case codec.Interface:
		if s.Byte() != codec.TagNil {
			s.heldValue()
		}
	case codec.Function:
		s.function()
	default:
		s.Uint()
	}
}

// transparentTypes has the opaque types whose encoding follows from their memory and their pins.
var transparentTypes = []reflect.Type{
	codec.TimeType, reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex](), reflect.TypeFor[sync.WaitGroup](),
}

// heldValue reads the number of a type, and a value of that type.
func (s *scanner) heldValue() {
	number := s.Int()
	if number >= s.outline.Types.First && !slices.Contains(s.piece.types, number) {
		s.piece.types = append(s.piece.types, number)
	}
	s.enclosed++
	s.value(s.outline.typeAt(number))
	s.enclosed--
}

func (s *scanner) function() {
	if s.Byte() == codec.TagNil {
		return
	}
	s.piece.volatile = true
	s.Bytes(s.Int())
	for range s.Int() {
		s.heldValue()
	}
}

func (s *scanner) reference(pl *codec.Plan) {
	tag, capacity := s.Byte(), 0
	if tag != codec.TagNil && pl.Kind == codec.Slice {
		s.Uint()
		capacity = s.Int()
	}
	switch tag {
	case codec.TagStd: // the name of a variable or of a time zone
		s.Bytes(s.Int())
		s.piece.volatile = true
	case codec.TagWhole, codec.TagInterior:
		to, steps, first := s.Int(), 0, 0 // first becomes the index of a slice's first element
		if tag == codec.TagInterior {
			steps = s.Int()
		}
		for range steps {
			first = s.Int()
		}
		e := edge{from: int32(s.current), to: int32(to), skipped: otherPart}
		isEnd := pl.Kind == codec.Slice && steps <= 1 && s.outline.isArrayOf(to, first+capacity)
		isWhole := pl.Kind != codec.Slice && tag == codec.TagWhole
		if isEnd || isWhole {
			e.skipped = int32(first)
		}
		s.piece.edges = append(s.piece.edges, e)
	}
}

// isArrayOf reports whether an object is an array of n elements. A stale piece can have the number
// of a removed object.
func (o *outline) isArrayOf(number, n int) bool {
	if number >= len(o.Objects) || n > math.MaxInt32 {
		return false
	}
	return o.Objects[number].Form == codec.FormArray && o.Objects[number].Count == n
}
