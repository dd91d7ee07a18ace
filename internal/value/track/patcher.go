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
// function can, so every update encodes it. An edge is a reference from one object to another. An
// outline is frozen if the keys of some map refer to objects.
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
	case size < changes.BlockBytes:
		return revision{}, errMostlyNew
	case size > c.Limits.MaxBytes, p.lostEdge && !o.isConnected():
		return revision{}, errNoPatch
	case len(patch) > 0 && (o.frozen || o.hasUnusedType()):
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
	p.hash.eachPart(len(p.sections), func(h *memoryHash, n int) {
		if s := p.sections[n]; !s.large { // it has several small objects in one piece
			for i := s.first; i < s.end; i++ {
				h.addObject(&p.Objects[i])
			}
			s.stale = h.take() != s.pieces[0].sum
		}
	})
	for _, s := range p.sections {
		switch {
		case s.watch != nil:
			p.findStaleEntries(s)
		case s.large:
			p.hash.eachPart(len(s.pieces), func(h *memoryHash, i int) {
				x := s.pieces[i]
				h.addObject(&x.span)
				x.stale = h.take() != x.sum
			})
		}
		found = found || s.stale || slices.ContainsFunc(s.pieces, (*piece).needsEncoding)
	}
	return found
}

func (x *piece) needsEncoding() bool { return x.stale || x.volatile }

// minWrittenKeys is the number of moved or written entries that never makes the patcher encode a
// map as a whole. It exceeds the entries that move when the runtime splits a table of the map.
const minWrittenKeys = 4096

// findStaleEntries marks the pieces of a large map to which the written keys belong.
func (p *patcher) findStaleEntries(s *section) {
	m := &p.Objects[s.first]
	keys, ok := s.watch.written(&p.hash, p.codec.Limits, max(m.Count/2, minWrittenKeys))
	if !ok || codec.MapValue(m.Plan, m.Addr).Len() == 0 {
		s.stale = true
		return
	}
	for _, key := range keys {
		// Each piece begins with a key, and no encoded key is a prefix of another key.
		i := sort.Search(len(s.pieces)-1, func(i int) bool {
			next := p.bytesOf(&s.pieces[i+1].stretch)
			return bytes.Compare(key, next[:min(len(next), len(key))]) < 0
		})
		s.pieces[i].stale = true
		p.copyEntry(m, s.pieces[i], &codec.Reader{Data: key})
	}
}

// copyEntry reads a key of a large map, and copies its present entry, if it has one, to piece.span.
// That span is a temporary map with the entries that the piece must encode.
func (p *patcher) copyEntry(m *codec.Object, to *piece, r *codec.Reader) {
	if to.span.Addr == nil {
		to.span = codec.Object{Addr: reflect.MakeMap(m.Plan.Type).UnsafePointer(), Plan: m.Plan, Form: codec.FormMap}
	}
	key := reflect.New(m.Plan.Key.Type).Elem()
	r.DecodeFlat(m.Plan.Key, key.Addr().UnsafePointer(), 1, p.codec.Limits)
	codec.MapValue(m.Plan, to.span.Addr).SetMapIndex(key, codec.MapValue(m.Plan, m.Addr).MapIndex(key))
}

// copyEntries calls copyEntry for the keys that a piece has had.
func (p *patcher) copyEntries(m *codec.Object, x *piece) {
	s := scanner{Reader: codec.Reader{Data: p.bytesOf(&x.stretch)}, outline: p.outline}
	for s.Remaining() > 0 {
		p.copyEntry(m, x, &s.Reader)
		s.value(m.Plan.Elem)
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
	for _, s := range p.sections {
		now, err := []*section{s}, error(nil)
		if s.stale {
			now, err = p.rewriteSection(w, s)
		} else if slices.ContainsFunc(s.pieces, (*piece).needsEncoding) {
			err = p.rewritePieces(w, s)
		}
		if err != nil {
			return err
		}
		sections = append(sections, now...)
	}
	p.sections = sections
	p.addToIndex(firstNew)
	p.Decls = w.Decls() // all functions are in volatile pieces
	return nil
}

// walkStale walks the memory that must be encoded, and the new objects that it leads to.
func (p *patcher) walkStale(w *codec.PartWriter) error {
	grown := growth{known: p.Objects}
	for _, s := range p.sections {
		s.stale = s.stale || (!s.large && s.pieces[0].volatile)
		for i := s.first; s.stale && i < s.end; i++ {
			if err := w.Walk(&p.Objects[i], 0, grown.admit); err != nil {
				return err
			}
		}
		for _, x := range s.pieces {
			if s.stale || !x.needsEncoding() {
				continue
			}
			if s.watch != nil {
				p.copyEntries(&p.Objects[s.first], x)
			}
			if err := w.Walk(&x.span, p.Objects[s.first].Plan.Depth, grown.admit); err != nil {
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
	if p.frozen || p.overlaps(added) {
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
func (p *patcher) write(w *codec.PartWriter, x *codec.Object) error {
	if err := w.Write(x); err != nil {
		return err
	}
	p.Objects = w.AppendMentioned(p.Objects)
	p.sections[len(p.sections)-1].end = len(p.Objects)
	return nil
}

// rewriteSection encodes all objects of a section, and returns the sections that replace it.
func (p *patcher) rewriteSection(w *codec.PartWriter, s *section) ([]*section, error) {
	p.beginOutput(w, s.pieces)
	for i := s.first; i < s.end; i++ {
		x, from := p.Objects[i], len(w.Bytes())
		if err := p.write(w, &x); err != nil {
			return nil, err
		}
		p.Objects[i].Count = x.Count
		if x.Form == codec.FormMap && (layoutOfMap(x.Plan) == nil || !isPlainKey(x.Plan.Key)) {
			p.wholeMaps += len(w.Bytes()) - from
		}
	}
	now := p.scan(w, s).objectSections(s.first, s.end)
	var pieces []*piece
	for _, x := range now {
		pieces, x.head.rewritten = append(pieces, x.pieces...), true
	}
	now[0].head.at, now[0].head.length = s.head.at, s.head.length
	p.replace(s.pieces, pieces)
	return now, nil
}

// rewritePieces encodes the stale and volatile pieces of a large object.
func (p *patcher) rewritePieces(w *codec.PartWriter, s *section) error {
	pieces := make([]*piece, 0, len(s.pieces)+1)
	for _, x := range s.pieces {
		if !x.needsEncoding() {
			pieces = append(pieces, x)
			continue
		}
		old := []*piece{x}
		p.beginOutput(w, old)
		span := x.span
		if err := p.write(w, &span); err != nil {
			return err
		}
		from, scan := len(pieces), p.scan(w, s)
		switch {
		case s.watch != nil:
			pieces = append(pieces, scan.entryPieces(x.span.Plan, span.Count)...)
		case x.span.Plan.HasRefs || x.volatile:
			pieces = scan.appendSpans(pieces, x.span.Plan, x.span.Addr, x.span.Count)
		default: // a scan would find nothing
			scan.Offset = len(scan.Data)
			pieces = append(pieces, scan.endSpan(x.span))
		}
		p.replace(old, pieces[from:])
	}
	s.pieces = pieces
	if s.watch == nil {
		return nil
	}
	m := &p.Objects[s.first]
	m.Count, s.head.rewritten = codec.MapValue(m.Plan, m.Addr).Len(), true
	if m.Count > w.MaxEntries(m.Plan) {
		return errNoPatch
	}
	return nil
}

// beginOutput gives the writer a new buffer, with space for a little more than the bytes of some
// pieces.
func (p *patcher) beginOutput(w *codec.PartWriter, old []*piece) {
	const spare = 64
	size := spare
	for _, x := range old {
		size += len(p.bytesOf(&x.stretch))
	}
	w.Reset(size)
}

// scan returns a scanner for the output of a writer, which belongs to a section.
func (p *patcher) scan(w *codec.PartWriter, s *section) *scanner {
	return &scanner{Reader: codec.Reader{Data: w.Bytes()}, outline: p.outline, hash: &p.hash, fresh: true, current: s.first}
}

// replace gives the places of old pieces to their successors, and records whether these have lost
// an edge.
func (p *patcher) replace(old, now []*piece) {
	same := len(old) == len(now)
	for i, x := range now[:min(len(old), len(now))] {
		x.at, x.length = old[i].at, old[i].length
		same = same && bytes.Equal(p.bytesOf(&old[i].stretch), x.fresh)
	}
	if !same && !p.lostEdge {
		p.lostEdge = !keepsEdges(old, now)
	}
}

// takePatch returns the difference between Data and the present bytes. It moves all stretches to
// their places after the patch.
func (p *patcher) takePatch() (patch changes.Patch) {
	done, size := p.front.at, p.front.at // offsets in Data, and in the result
	place := func(s *stretch) {
		// The bytes between two stretches belong to pieces that are gone.
		if s.at > done {
			patch.Replace(done, p.Data[done:s.at], nil)
		}
		at, length := max(s.at, done), s.length
		if s.rewritten {
			patch.Replace(at, p.Data[at:][:length], s.fresh)
		}
		done = at + length
		if s.rewritten {
			length = len(s.fresh)
		}
		*s = stretch{at: size, length: length}
		size += length
	}
	front := append(binary.AppendUvarint(nil, uint64(len(p.Types.Plans))), p.Types.Data...)
	p.front.fresh, p.front.rewritten = binary.AppendUvarint(front, uint64(len(p.Objects)-len(p.Names))), true
	place(&p.front)
	for _, s := range p.sections {
		for i := max(s.first, len(p.Names)); s.head.rewritten && i < s.end; i++ {
			x := &p.Objects[i]
			s.head.fresh = codec.AppendObject(s.head.fresh, p.Types, x.Plan, x.Form, x.Count)
		}
		place(&s.head)
	}
	for _, s := range p.sections {
		for _, x := range s.pieces {
			place(&x.stretch)
		}
	}
	patch.Replace(done, p.Data[done:], nil)
	return patch
}
