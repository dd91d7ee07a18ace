package value

import (
	"hash/maphash"
	"reflect"
	"slices"
	"sort"
	"sync"
	"time"
	"unsafe"

	"farm/internal/wire/changes"
)

// This file records the outline of a unit while a writer encodes it. Package changes explains outlines.

// outline relates the bytes of a unit to the memory from which they were encoded.
type outline struct {
	rewrittenMaps int // bytes of the maps that the last update has encoded as a whole

	Unit
	graph    *graph // has only the regions of this unit, and in byKey only its maps
	types    *typeTable
	bodies   int // offset of the first piece in Data
	sections []section
	weight   int // see maxWeight
}

// section is the body of one map, or the bodies of the objects between two maps.
type section struct {
	pieces  []piece
	watched *watchedMap // nil unless the section is a map
}

// watchedMap is a map in an outline.
type watchedMap struct {
	*region
	log     changes.Log
	countAt int // offset of its number of entries in the table of objects
}

// piece is a part of a unit that can be encoded by itself.
type piece struct {
	length     int
	references uint64 // hash of its references in their order; 0 if it has none
	knownTypes int    // the types with lower numbers are mentioned before this piece
	volatile   bool   // it can change although neither its memory nor its map is written

	spans []span           // its block of memory
	sum   uint64           // hash of that block
	pins  []unsafe.Pointer // immutable values whose addresses are in that block

	entries []uint32 // offsets of its entries, if it belongs to a map with plain keys
}

// span is a number of consecutive values in a region.
type span struct {
	addr   unsafe.Pointer
	plan   *plan
	count  int
	region *region
}

var outlineSeed = maphash.MakeSeed()

// longSpanBytes is the size from which a span is hashed in one go. WriteString starts again after each 128 bytes.
const longSpanBytes = 256

// hashSpans returns the hash of a block of memory.
func hashSpans(spans []span) uint64 {
	var h maphash.Hash
	h.SetSeed(outlineSeed)
	for _, s := range spans {
		memory := unsafe.String((*byte)(s.addr), s.plan.size*uintptr(s.count))
		if len(memory) < longSpanBytes {
			_, _ = h.WriteString(memory) // it never fails
		} else {
			maphash.WriteComparable(&h, memory)
		}
	}
	return h.Sum64()
}

// recorder divides the output of a writer into pieces. The methods that note something accept a nil recorder.
type recorder struct {
	sections   []section
	countsAt   []int  // watchedMap.countAt of each map
	piece      piece  // is being written
	start      int    // offset of that piece in the output
	blockBytes int    // size of its spans
	references uint64 // as in piece, for the whole output
	plainKeys  bool   // the current map can have several pieces
	patching   bool   // the table of types is complete, so it does not show what earlier pieces mention
	unfit      bool   // the unit cannot have an outline
}

// mention is a reference on which the rest of the unit depends: to memory, a type, or the code of a function.
type mention struct {
	before uint64 // hash of the earlier references
	holder int    // number of the object that refers to the memory
	addr   uintptr
	number int
	name   string
}

func (r *recorder) noteReference(x mention) {
	if r == nil {
		return
	}
	x.before = r.piece.references
	r.piece.references = maphash.Comparable(outlineSeed, x)
	if r.patching {
		x.before = r.references
		r.references = maphash.Comparable(outlineSeed, x)
	}
}

// noteTarget notes a reference of the current object to a map, to a value, or to n elements.
func (w *writer) noteTarget(p unsafe.Pointer, pl *plan, n int) {
	if w.rec != nil {
		w.rec.noteReference(mention{holder: w.g.current.id, addr: uintptr(p), number: n, name: pl.id})
	}
}

// noteImmutable keeps a value alive if the current block has its address.
func (r *recorder) noteImmutable(p unsafe.Pointer) {
	if r != nil && p != nil && len(r.piece.spans) > 0 {
		r.piece.pins = append(r.piece.pins, p)
	}
}

func (r *recorder) noteVolatile() {
	if r != nil {
		r.piece.volatile = true
	}
}

func (r *recorder) noteOpaque(pl *plan, p unsafe.Pointer) {
	if r == nil {
		return
	}
	switch pl.rt {
	case reflect.TypeFor[time.Time]():
		r.noteImmutable(unsafe.Pointer((*time.Time)(p).Location()))
	case reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex](), reflect.TypeFor[sync.WaitGroup]():
	default:
		r.noteVolatile()
	}
}

// noteInterface notes the interface at p, which is not nil.
func (r *recorder) noteInterface(p unsafe.Pointer, typeNumber int) {
	if r == nil || r.unfit {
		return
	}
	r.noteImmutable((*[2]unsafe.Pointer)(p)[1])
	if typeNumber >= r.piece.knownTypes {
		r.noteReference(mention{number: typeNumber})
	}
}

func (r *recorder) noteFunc(f Func) {
	r.noteVolatile()
	for _, name := range f.Decls {
		r.noteReference(mention{name: name})
	}
}

// endPiece adds the current piece to the last section, and begins the next piece.
func (w *writer) endPiece() {
	r := w.rec
	r.piece.length = len(w.out) - r.start
	r.piece.sum = hashSpans(r.piece.spans)
	last := &r.sections[len(r.sections)-1]
	last.pieces = append(last.pieces, r.piece)
	r.piece, r.start, r.blockBytes = piece{knownTypes: r.piece.knownTypes}, len(w.out), 0
	if !r.patching {
		r.piece.knownTypes = w.dynamic.first + len(w.dynamic.plans)
	}
}

// recordBody is objectBody for a writer with a recorder.
func (w *writer) recordBody(r *region) error {
	rec := w.rec
	if r.form == formMap {
		w.endPiece()
		rec.sections = append(rec.sections, section{watched: &watchedMap{region: r}})
		rec.plainKeys = isPlainKey(r.plan.key)
		return w.mapEntries(r)
	}
	if rec.sections[len(rec.sections)-1].watched != nil {
		w.endPiece()
		rec.sections = append(rec.sections, section{})
	}
	return w.recordValues(r.plan, r.addr, r.count)
}

// recordValues encodes n consecutive values of the current region, block by block.
func (w *writer) recordValues(pl *plan, p unsafe.Pointer, n int) error {
	divisible := pl.kind == kArray || (pl.kind == kStruct && !isStdPackage(pl.pkg))
	perBlock := max(changes.BlockBytes/max(int(pl.size), 1), 1)
	for i := 0; i < n; i += perBlock {
		s := span{addr: unsafe.Add(p, uintptr(i)*pl.size), plan: pl, count: min(perBlock, n-i), region: w.g.current}
		var err error
		if divisible && int(pl.size) > changes.BlockBytes {
			err = w.recordComponents(pl, s.addr)
		} else {
			err = w.recordSpan(s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recordComponents encodes an array or a struct that is larger than a block.
func (w *writer) recordComponents(pl *plan, p unsafe.Pointer) error {
	if pl.kind == kArray {
		return w.recordValues(pl.elem, p, pl.len)
	}
	for _, f := range pl.fields {
		if err := w.recordValues(f.plan, unsafe.Add(p, f.offset), 1); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) recordSpan(s span) error {
	if len(w.out) > w.lim.MaxBytes {
		return &LimitError{"MaxBytes", w.lim.MaxBytes, len(w.out)}
	}
	size := s.count * int(s.plan.size)
	if w.rec.blockBytes+size > changes.BlockBytes {
		w.endPiece()
	}
	w.rec.blockBytes += size
	w.rec.piece.spans = append(w.rec.piece.spans, s)
	return w.elements(s.plan, s.addr, s.count, 0)
}

// mapPiecesPerBlock makes the pieces of maps smaller than blocks, because each entry costs a look-up.
const mapPiecesPerBlock = 16

// beginEntry must precede each entry of a map.
func (w *writer) beginEntry() {
	r := w.rec
	if r == nil || !r.plainKeys {
		return
	}
	if len(r.piece.entries) > 1 && len(w.out)-r.start >= changes.BlockBytes/mapPiecesPerBlock {
		w.endPiece()
	}
	r.piece.entries = append(r.piece.entries, uint32(len(w.out)-r.start))
}

// isPlainKey reports whether two keys of a type are equal exactly if their encodings are equal.
func isPlainKey(pl *plan) bool {
	switch pl.kind {
	case kArray:
		return isPlainKey(pl.elem)
	case kStruct:
		return !slices.ContainsFunc(pl.fields, func(f field) bool { return f.name == "_" || !isPlainKey(f.plan) })
	}
	return pl.kind <= kUintptr || pl.kind == kString
}

// outline returns the outline of the unit that the writer has recorded, or nil if the unit is small or unfit.
func (w *writer) outline(u Unit) *outline {
	if w.rec == nil || w.rec.unfit || len(u.Data) < changes.BlockBytes {
		return nil
	}
	w.endPiece()
	g := &graph{extended: w.g.extended, roots: slices.Clone(w.objs[:len(u.Names)]), byKey: map[regionKey]*region{}}
	group := w.g.groupOf(g.roots[0].owner)
	for _, r := range w.g.memory {
		if w.g.groupOf(r.owner) == group {
			g.memory = append(g.memory, r)
		}
	}
	for _, r := range g.roots {
		g.nodes += r.nodes
	}
	o := &outline{Unit: u, graph: g, types: w.dynamic, bodies: len(u.Data) - len(w.out), sections: w.rec.sections}
	for _, s := range o.sections {
		if m := s.watched; m != nil {
			m.countAt = w.rec.countsAt[len(g.byKey)]
			g.byKey[regionKey{m.addr, "", formMap}] = m.region
		}
	}
	o.weight = len(g.memory) + mapWeight*len(g.byKey)
	return o
}

// overlaps reports whether another graph contains memory or a map of the outline.
func (o *outline) overlaps(other *graph) bool {
	few, many := other, o.graph
	if len(few.byKey) > len(many.byKey) {
		few, many = many, few
	}
	for key := range few.byKey {
		if many.byKey[key] != nil {
			return true
		}
	}
	own := o.graph.memory
	return slices.ContainsFunc(other.memory, func(r *region) bool {
		i := sort.Search(len(own), func(i int) bool { return own[i].end() > uintptr(r.addr) })
		return i < len(own) && uintptr(own[i].addr) < r.end()
	})
}
