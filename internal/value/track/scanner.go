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
	outline   *outline
	hash      *memoryHash
	isNewData bool // the data is no part of the outline's Data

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

// scanSections reads the bodies of the objects with the numbers from first up to end. Each large
// object gets its own section, and neighbouring small objects share one.
func (s *scanner) scanSections(first, end int) (sections []*section) {
	s.start = s.Offset
	smallBytes := 0 // memory of the small objects from first on
	// endSmall puts the small objects from first up to next into a section, if there are any.
	endSmall := func(next int) {
		if first < next {
			sections = append(sections, &section{first: first, end: next, pieces: []*piece{s.endPiece(s.outline.Objects[first:next])}})
		}
		first = next
		smallBytes = 0
	}
	for i := first; i < end; i++ {
		object := &s.outline.Objects[i]
		s.current = i
		if !s.scanSmallObject(object) {
			endSmall(i)
			sections = append(sections, s.scanLargeObject(object))
			first = i + 1
			continue
		}
		smallBytes += int(object.Size())
		if max(smallBytes, s.Offset-s.start) >= changes.BlockBytes/objectPiecesPerBlock {
			endSmall(i + 1)
		}
	}
	endSmall(end)
	return sections
}

// scanSmallObject reads the body of an object. It reads nothing and reports false if the object
// needs several pieces.
func (s *scanner) scanSmallObject(object *codec.Object) bool {
	if object.Form != codec.FormMap {
		if int(object.Size()) > changes.BlockBytes {
			return false
		}
		s.scanElements(object.Plan, object.Count)
		return true
	}
	layout := layoutOfMap(object.Plan)
	divisible := layout != nil && object.Count > 1 && isPlainKey(object.Plan.Key)
	// Only reading a map shows its size, so the scanner rewinds if the map turns out to be large.
	from, before := s.Offset, s.piece
	for range object.Count {
		s.scanEntry(object.Plan)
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
		isNotPlain := func(f codec.Field) bool { return f.Name == "_" || !isPlainKey(f.Plan) }
		return len(pl.Fields) == pl.Type.NumField() && !slices.ContainsFunc(pl.Fields, isNotPlain)
	}
	// The kinds up to Uintptr are bool and the integers.
	return pl.Kind <= codec.Uintptr || (pl.Kind == codec.String && pl.Encoding == nil)
}

func (s *scanner) scanLargeObject(object *codec.Object) *section {
	large := &section{first: s.current, end: s.current + 1, large: true}
	if object.Form == codec.FormMap {
		large.pieces = s.scanEntryPieces(object.Plan, object.Count)
		large.watch = watchMap(object, s.hash)
	} else {
		large.pieces = s.appendSpans(nil, object.Plan, object.Addr, object.Count)
	}
	return large
}

// scanEntryPieces reads n entries of a large map.
func (s *scanner) scanEntryPieces(mapPlan *codec.Plan, n int) (pieces []*piece) {
	for i := range n {
		s.scanEntry(mapPlan)
		if i == n-1 || s.Offset-s.start >= changes.BlockBytes/mapPiecesPerBlock {
			pieces = append(pieces, s.endPiece(nil))
		}
	}
	return pieces
}

// appendSpans reads n consecutive values of a large object, block by block, and appends their
// pieces. An array or struct that exceeds a block is divided into its elements or fields.
func (s *scanner) appendSpans(pieces []*piece, pl *codec.Plan, p unsafe.Pointer, n int) []*piece {
	isPlainStruct := pl.Kind == codec.Struct && !codec.IsStdPackage(pl.Pkg) && !pl.Type.ConvertibleTo(codec.TimeType)
	divisible := pl.Kind == codec.Array || isPlainStruct
	perBlock := max(changes.BlockBytes/max(int(pl.Size), 1), 1)
	for i := 0; i < n; i += perBlock {
		span := codec.Object{Addr: unsafe.Add(p, uintptr(i)*pl.Size), Plan: pl, Form: codec.FormArray, Count: min(perBlock, n-i)}
		switch {
		case !divisible || int(pl.Size) <= changes.BlockBytes:
			s.scanElements(pl, span.Count)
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
	pc := s.endPiece([]codec.Object{span})
	pc.span = span
	return pc
}

// endPiece returns the piece that was read since the last call. It hashes the given memory.
func (s *scanner) endPiece(memory []codec.Object) *piece {
	pc := &piece{edges: slices.Clone(s.piece.edges), types: s.piece.types, volatile: s.piece.volatile}
	if s.isNewData {
		pc.byteRange = byteRange{rewritten: true, newBytes: s.Data[s.start:s.Offset]}
	} else {
		pc.byteRange = byteRange{offset: s.start, length: s.Offset - s.start}
	}
	for i := range memory {
		s.hash.addObject(&memory[i])
		s.pins.addObject(&memory[i])
	}
	pc.sum, pc.pins = s.hash.takeSum(), append(pins(nil), s.pins...)
	s.piece = piece{edges: s.piece.edges[:0]}
	s.pins = s.pins[:0]
	s.start = s.Offset
	return pc
}

func (s *scanner) scanEntry(mapPlan *codec.Plan) {
	s.enclosed++
	edges := len(s.piece.edges)
	s.scanValue(mapPlan.Key)
	// The key refers to an object, so the order of the entries depends on the rest of the unit.
	if len(s.piece.edges) > edges {
		s.outline.keysHaveRefs = true
	}
	s.scanValue(mapPlan.Elem)
	s.enclosed--
}

// scanElements reads n consecutive values.
func (s *scanner) scanElements(pl *codec.Plan, n int) {
	switch {
	case pl.MinSize == 0:
		return // the values have no bytes
	case pl.Kind == codec.Array:
		s.scanElements(pl.Elem, n*pl.Len)
	case hasFixedSize(pl.Kind):
		s.Offset += n * pl.MinSize
	default:
		for range n {
			s.scanValue(pl)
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

// scanValue reads one value, and adds its edges, its types and its volatility to the current piece.
func (s *scanner) scanValue(pl *codec.Plan) {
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
		s.scanElements(pl.Elem, pl.Len)
	case codec.Struct:
		for i := range pl.Fields {
			s.scanValue(pl.Fields[i].Plan)
		}
	case codec.Pointer, codec.Slice, codec.Map:
		s.scanReference(pl)
	case codec.Interface:
		if s.Byte() != codec.TagNil {
			s.scanHeldValue()
		}
	case codec.Function:
		s.scanFunction()
	default: // an integer
		s.Uint()
	}
}

// transparentTypes has the opaque types whose encoding follows from their memory and their pins.
var transparentTypes = []reflect.Type{
	codec.TimeType, reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex](), reflect.TypeFor[sync.WaitGroup](),
}

// scanHeldValue reads the number of a type, and a value of that type.
func (s *scanner) scanHeldValue() {
	number := s.Int()
	if number >= s.outline.Types.First && !slices.Contains(s.piece.types, number) {
		s.piece.types = append(s.piece.types, number)
	}
	s.enclosed++
	s.scanValue(s.outline.typeAt(number))
	s.enclosed--
}

func (s *scanner) scanFunction() {
	if s.Byte() == codec.TagNil {
		return
	}
	s.piece.volatile = true
	s.Bytes(s.Int())    // the name of the function
	for range s.Int() { // the values that the function has captured
		s.scanHeldValue()
	}
}

func (s *scanner) scanReference(pl *codec.Plan) {
	tag := s.Byte()
	capacity := 0
	if tag != codec.TagNil && pl.Kind == codec.Slice {
		s.Uint() // the length
		capacity = s.Int()
	}
	switch tag {
	case codec.TagStd: // the name of a variable or of a time zone
		s.Bytes(s.Int())
		s.piece.volatile = true
	case codec.TagWhole, codec.TagInterior:
		to := s.Int() // the number of the object
		steps := 0
		first := 0 // the last step, which for a slice is the index of its first element
		if tag == codec.TagInterior {
			steps = s.Int()
		}
		for range steps {
			first = s.Int()
		}
		e := edge{from: int32(s.current), to: int32(to), skipped: interiorRef}
		reachesArrayEnd := pl.Kind == codec.Slice && steps <= 1 && s.outline.isArrayOf(to, first+capacity)
		isWhole := pl.Kind != codec.Slice && tag == codec.TagWhole
		if reachesArrayEnd || isWhole {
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
