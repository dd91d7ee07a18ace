package track

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"slices"
	"sort"

	"farm/internal/base/wire/changes"
	"farm/internal/value/codec"
)

// patcher encodes the parts of an outline that may have changed. After an error the outline is
// useless, and the whole unit must be encoded.
//
// A stale piece is one whose memory has changed. A volatile piece can change without that, as a
// function can, so every update encodes it. An edge is a reference from one object to another.
//
// An update has four stages: findStale compares the hashes, rewriteStale encodes the stale pieces
// and the new objects, dropUnused removes what has become unreachable, and takePatch collects the
// changed bytes.
type patcher struct {
	*outline
	codec codec.Codec
	hash  memoryHash

	added     []codec.Object // the new objects
	lostEdge  bool           // some object may have become unreachable
	wholeMaps int            // bytes of the maps whose changed entries could not be found
}

var (
	errMostlyNew = errors.New("encoding the whole unit is cheaper than a patch")
	errNoPatch   = errors.New("no patch can describe the change")
)

// update returns the changes of the unit since its last store. It adapts the outline to them,
// except for its Data, which the caller sets after it has applied the patch.
func (o *outline) update(c codec.Codec) (revision, error) {
	c.Limits = codec.WithDefaults(c.Limits)
	p := patcher{outline: o, codec: c}
	if !p.findStale() {
		return revision{Unit: o.Unit, outline: o}, nil
	}
	err := p.rewriteStale()
	if err == nil && p.lostEdge {
		err = p.dropUnused()
	}
	if err != nil {
		return revision{}, err
	}
	patch := p.takePatch()
	switch size := len(o.Data) + patch.Growth(); {
	case size < changes.BlockBytes: // the unit has become too small to have an outline
		return revision{}, errMostlyNew
	case size > c.Limits.MaxBytes:
		return revision{}, errNoPatch
	case p.lostEdge && !o.isConnected(): // the unit must be split
		return revision{}, errNoPatch
	case len(patch) > 0 && (o.keysHaveRefs || o.hasUnusedType()):
		return revision{}, errNoPatch
	}
	return revision{Unit: o.Unit, patch: patch, outline: o, added: p.added, wholeMaps: p.wholeMaps}, nil
}

// hasUnusedType reports whether the table has a type that no value needs. Such a type could not be
// removed from its namespace.
func (o *outline) hasUnusedType() bool {
	needed := codec.NewTable(o.Types.Base)
	for _, pl := range o.heldTypes() {
		needed.Add(pl)
	}
	return len(needed.Plans) != len(o.Types.Plans)
}

// findStale marks the sections and pieces whose memory has changed. It reports whether anything
// must be encoded.
func (p *patcher) findStale() (found bool) {
	p.hash.hashInParallel(len(p.sections), func(h *memoryHash, n int) {
		if sec := p.sections[n]; !sec.large { // it has several small objects in one piece
			for i := sec.first; i < sec.end; i++ {
				h.addObject(&p.Objects[i])
			}
			sec.stale = h.takeSum() != sec.pieces[0].sum
		}
	})
	for _, sec := range p.sections {
		switch {
		case sec.watch != nil:
			p.findStaleEntries(sec)
		case sec.large:
			p.hash.hashInParallel(len(sec.pieces), func(h *memoryHash, i int) {
				pc := sec.pieces[i]
				h.addObject(&pc.span)
				pc.stale = h.takeSum() != pc.sum
			})
		}
		found = found || sec.stale || slices.ContainsFunc(sec.pieces, (*piece).needsEncoding)
	}
	return found
}

func (pc *piece) needsEncoding() bool { return pc.stale || pc.volatile }

// minWrittenKeys is the number of moved or written entries that never makes the patcher encode a
// map as a whole. It exceeds the entries that move when the runtime splits a table of the map.
const minWrittenKeys = 4096

// findStaleEntries marks the pieces of a large map to which the written keys belong.
func (p *patcher) findStaleEntries(sec *section) {
	mapObject := &p.Objects[sec.first]
	keys, ok := sec.watch.writtenKeys(&p.hash, p.codec.Limits, max(mapObject.Count/2, minWrittenKeys))
	if !ok || codec.MapValue(mapObject.Plan, mapObject.Addr).Len() == 0 {
		sec.stale = true
		return
	}
	for _, key := range keys {
		// Find the piece before the first one that begins with a greater key. Each piece begins
		// with a key, and no encoded key is a prefix of another key.
		i := sort.Search(len(sec.pieces)-1, func(i int) bool {
			next := p.bytesOf(&sec.pieces[i+1].byteRange)
			return bytes.Compare(key, next[:min(len(next), len(key))]) < 0
		})
		sec.pieces[i].stale = true
		p.copyEntry(mapObject, sec.pieces[i], &codec.Reader{Data: key})
	}
}

// copyEntry reads a key of a large map, and copies its present entry, if it has one, to piece.span.
// That span is a temporary map with the entries that the piece must encode.
func (p *patcher) copyEntry(mapObject *codec.Object, to *piece, r *codec.Reader) {
	if to.span.Addr == nil {
		to.span = codec.Object{Addr: reflect.MakeMap(mapObject.Plan.Type).UnsafePointer(), Plan: mapObject.Plan, Form: codec.FormMap}
	}
	key := reflect.New(mapObject.Plan.Key.Type).Elem()
	r.DecodeFlat(mapObject.Plan.Key, key.Addr().UnsafePointer(), 1, p.codec.Limits)
	codec.MapValue(mapObject.Plan, to.span.Addr).SetMapIndex(key, codec.MapValue(mapObject.Plan, mapObject.Addr).MapIndex(key))
}

// copyEntries calls copyEntry for the keys that a piece has had.
func (p *patcher) copyEntries(mapObject *codec.Object, pc *piece) {
	s := scanner{Reader: codec.Reader{Data: p.bytesOf(&pc.byteRange)}, outline: p.outline}
	for s.Remaining() > 0 {
		p.copyEntry(mapObject, pc, &s.Reader)
		s.scanValue(mapObject.Plan.Elem)
	}
}

// rewriteStale encodes all that is stale or volatile, and appends the new objects that it refers
// to.
func (p *patcher) rewriteStale() error {
	w := codec.NewPartWriter(p.codec, p.Names, p.Placement, p.outline)
	if err := p.walkStale(w); err != nil {
		return err
	}
	added, err := w.EndWalk()
	if err != nil {
		return err
	}
	if err := p.expectObjects(added); err != nil {
		return err
	}
	firstNew := len(p.Objects)
	sections := make([]*section, 0, len(p.sections))
	for _, sec := range p.sections {
		successors := []*section{sec}
		var err error
		if sec.stale {
			successors, err = p.rewriteSection(w, sec)
		} else if slices.ContainsFunc(sec.pieces, (*piece).needsEncoding) {
			err = p.rewritePieces(w, sec)
		}
		if err != nil {
			return err
		}
		sections = append(sections, successors...)
	}
	p.sections = sections
	p.addToIndex(firstNew)
	p.Decls = w.Decls() // all functions are in volatile pieces
	return nil
}

// walkStale walks the memory that must be encoded, and the new objects that it leads to.
func (p *patcher) walkStale(w *codec.PartWriter) error {
	grown := growth{known: p.Objects}
	for _, sec := range p.sections {
		if !sec.large && sec.pieces[0].volatile {
			sec.stale = true
		}
		if sec.stale {
			for i := sec.first; i < sec.end; i++ {
				if err := w.Walk(&p.Objects[i], 0, grown.admit); err != nil {
					return err
				}
			}
			continue
		}
		for _, pc := range sec.pieces {
			if !pc.needsEncoding() {
				continue
			}
			if sec.watch != nil {
				p.copyEntries(&p.Objects[sec.first], pc)
			}
			if err := w.Walk(&pc.span, p.Objects[sec.first].Plan.Depth, grown.admit); err != nil {
				return err
			}
		}
	}
	return nil
}

// expectObjects prepares the last section for the new objects that a walk has found.
func (p *patcher) expectObjects(added []codec.Object) error {
	if len(added) == 0 {
		return nil
	}
	if p.keysHaveRefs || p.overlaps(added) {
		return errNoPatch
	}
	p.added = append(p.added, added...)
	last := p.sections[len(p.sections)-1]
	if last.large {
		last = &section{first: last.end, end: last.end}
		p.sections = append(p.sections, last)
	}
	last.stale = true
	return nil
}

// write encodes an object or a part of it, and appends the new objects that it mentions to the last
// section. So the numbers of these objects do not depend on addresses, and the same steps give the
// same bytes.
func (p *patcher) write(w *codec.PartWriter, object *codec.Object) error {
	if err := w.Write(object); err != nil {
		return err
	}
	p.Objects = w.AppendMentioned(p.Objects)
	p.sections[len(p.sections)-1].end = len(p.Objects)
	return nil
}

// rewriteSection encodes all objects of a section, and returns the sections that replace it.
func (p *patcher) rewriteSection(w *codec.PartWriter, sec *section) ([]*section, error) {
	p.beginOutput(w, sec.pieces)
	for i := sec.first; i < sec.end; i++ {
		object := p.Objects[i]
		start := len(w.Bytes())
		if err := p.write(w, &object); err != nil {
			return nil, err
		}
		p.Objects[i].Count = object.Count
		if object.Form == codec.FormMap && (layoutOfMap(object.Plan) == nil || !isPlainKey(object.Plan.Key)) {
			p.wholeMaps += len(w.Bytes()) - start
		}
	}
	successors := p.newScanner(w, sec).scanSections(sec.first, sec.end)
	var pieces []*piece
	for _, successor := range successors {
		pieces = append(pieces, successor.pieces...)
		successor.head.rewritten = true
	}
	successors[0].head.offset, successors[0].head.length = sec.head.offset, sec.head.length
	p.inheritRanges(sec.pieces, pieces)
	return successors, nil
}

// rewritePieces encodes the stale and volatile pieces of a large object.
func (p *patcher) rewritePieces(w *codec.PartWriter, sec *section) error {
	pieces := make([]*piece, 0, len(sec.pieces)+1)
	for _, pc := range sec.pieces {
		if !pc.needsEncoding() {
			pieces = append(pieces, pc)
			continue
		}
		old := []*piece{pc}
		p.beginOutput(w, old)
		span := pc.span
		if err := p.write(w, &span); err != nil {
			return err
		}
		// Divide the new bytes into the pieces that replace the old one.
		firstNew := len(pieces)
		scan := p.newScanner(w, sec)
		switch {
		case sec.watch != nil:
			pieces = append(pieces, scan.scanEntryPieces(pc.span.Plan, span.Count)...)
		case pc.span.Plan.HasRefs || pc.volatile:
			pieces = scan.appendSpans(pieces, pc.span.Plan, pc.span.Addr, pc.span.Count)
		default: // the values have no references, so their bytes need no scan
			scan.Offset = len(scan.Data)
			pieces = append(pieces, scan.endSpan(pc.span))
		}
		p.inheritRanges(old, pieces[firstNew:])
	}
	sec.pieces = pieces
	if sec.watch == nil {
		return nil
	}
	// The table of objects has the length of the map, which may have changed.
	mapObject := &p.Objects[sec.first]
	mapObject.Count = codec.MapValue(mapObject.Plan, mapObject.Addr).Len()
	sec.head.rewritten = true
	if mapObject.Count > w.MaxEntries(mapObject.Plan) {
		return errNoPatch
	}
	return nil
}

// beginOutput gives the writer a new buffer, with space for a little more than the bytes of some
// pieces.
func (p *patcher) beginOutput(w *codec.PartWriter, old []*piece) {
	const spare = 64
	size := spare
	for _, pc := range old {
		size += len(p.bytesOf(&pc.byteRange))
	}
	w.Reset(size)
}

// newScanner returns a scanner for the output of a writer, which belongs to a section.
func (p *patcher) newScanner(w *codec.PartWriter, sec *section) *scanner {
	return &scanner{Reader: codec.Reader{Data: w.Bytes()}, outline: p.outline, hash: &p.hash, isNewData: true, current: sec.first}
}

// inheritRanges gives the places of old pieces to their successors, and records whether these have
// lost an edge.
func (p *patcher) inheritRanges(old, successors []*piece) {
	same := len(old) == len(successors)
	for i, pc := range successors[:min(len(old), len(successors))] {
		pc.offset, pc.length = old[i].offset, old[i].length
		same = same && bytes.Equal(p.bytesOf(&old[i].byteRange), pc.newBytes)
	}
	if !same && !p.lostEdge {
		p.lostEdge = !keepsEdges(old, successors)
	}
}

// takePatch returns the difference between Data and the present bytes. It moves all ranges to their
// places after the patch.
func (p *patcher) takePatch() (patch changes.Patch) {
	// The static header never changes, so both offsets begin at the front.
	oldOffset := p.front.offset // in Data
	newOffset := p.front.offset // in the patched unit
	// place must get the ranges in the order of their bytes.
	place := func(r *byteRange) {
		// The bytes between two ranges belong to pieces that are gone.
		if r.offset > oldOffset {
			patch.Replace(oldOffset, p.Data[oldOffset:r.offset], nil)
		}
		start := max(r.offset, oldOffset) // a new range has the offset 0
		newLength := r.length
		if r.rewritten {
			patch.Replace(start, p.Data[start:][:r.length], r.newBytes)
			newLength = len(r.newBytes)
		}
		oldOffset = start + r.length
		*r = byteRange{offset: newOffset, length: newLength}
		newOffset += newLength
	}

	front := binary.AppendUvarint(nil, uint64(len(p.Types.Plans)))
	front = append(front, p.Types.Data...)
	p.front.newBytes = binary.AppendUvarint(front, uint64(len(p.Objects)-len(p.Names)))
	p.front.rewritten = true
	place(&p.front)
	for _, sec := range p.sections {
		if sec.head.rewritten {
			for i := max(sec.first, len(p.Names)); i < sec.end; i++ { // the roots have no entries
				object := &p.Objects[i]
				sec.head.newBytes = codec.AppendObject(sec.head.newBytes, p.Types, object.Plan, object.Form, object.Count)
			}
		}
		place(&sec.head)
	}
	for _, sec := range p.sections {
		for _, pc := range sec.pieces {
			place(&pc.byteRange)
		}
	}
	patch.Replace(oldOffset, p.Data[oldOffset:], nil)
	return patch
}
