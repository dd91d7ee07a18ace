package value

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"reflect"
	"slices"

	"farm/internal/wire/changes"
)

// patcher encodes the pieces of an outline that may have changed. Its methods report false if the whole unit
// must be encoded. The outline is then useless.
type patcher struct {
	*outline
	patch  changes.Patch
	offset int // of the next piece in Data
	buffer []byte
}

// update returns the changes of the unit, and adapts the outline to them, except for its Data. With doubt, all
// entries of maps count as written.
func (o *outline) update(c Codec, doubt bool) (_ changes.Patch, ok bool) {
	o.graph.engine, o.graph.host, o.graph.lim = c.Engine, c.Host, c.Limits.withDefaults()
	o.rewrittenMaps = 0
	p := patcher{outline: o, offset: o.bodies}
	for i := range o.sections {
		if s := &o.sections[i]; s.watched == nil {
			ok = p.updateMemory(s)
		} else {
			ok = p.updateMap(s, doubt)
		}
		if !ok {
			return nil, false
		}
	}
	slices.SortStableFunc(p.patch, func(a, b changes.Edit) int { return cmp.Compare(a.From, b.From) })
	return p.patch, len(o.Data)+p.patch.Growth() <= o.graph.lim.MaxBytes
}

func (p *patcher) updateMemory(s *section) bool {
	for i := range s.pieces {
		old := &s.pieces[i]
		if !old.volatile && hashSpans(old.spans) == old.sum {
			p.offset += old.length
			continue
		}
		pieces, ok := p.rewrite(old, func(check *graph, w *writer) error { return rewriteSpans(check, w, old.spans) })
		if !ok {
			return false
		}
		*old = pieces[0]
	}
	return true
}

func rewriteSpans(check *graph, w *writer, spans []span) error {
	for _, s := range spans {
		check.current, w.g.current = s.region, s.region
		values := plan{kind: kArray, elem: s.plan, len: s.count, refs: s.plan.refs}
		if err := check.walkValue(&values, s.addr, s.region.plan.depth); err != nil {
			return err
		}
		if err := w.elements(s.plan, s.addr, s.count, 0); err != nil {
			return err
		}
	}
	return nil
}

// rewrite replaces the next piece by the output of write, and returns the pieces of that output. A writer relies
// on a walk that has refused all values that cannot be stored, so write must walk its values in the given graph.
func (p *patcher) rewrite(old *piece, write func(check *graph, w *writer) error) ([]piece, bool) {
	g := p.graph
	check := &graph{engine: g.engine, host: g.host, lim: g.lim, extended: g.extended, byKey: map[regionKey]*region{}, groups: make([]int, len(g.extended))}
	rec := &recorder{sections: make([]section, 1), piece: piece{knownTypes: old.knownTypes, spans: old.spans}, patching: true}
	w := &writer{g: g, lim: g.lim, dynamic: p.types, out: p.buffer[:0], rec: rec}
	if write(check, w) != nil || rec.unfit || rec.references != old.references {
		return nil, false
	}
	w.endPiece()
	edits := len(p.patch)
	p.patch.Replace(p.offset, p.Data[p.offset:][:old.length], w.out)
	if len(p.patch) > edits {
		g.nodes += check.nodes // too many, which only brings the next complete encoding nearer
	}
	p.offset += old.length
	p.buffer = w.out
	return rec.sections[0].pieces, true
}

func (p *patcher) updateMap(s *section, doubt bool) bool {
	keys, all := s.watched.log.Take()
	all = all || doubt
	volatile := slices.ContainsFunc(s.pieces, func(x piece) bool { return x.volatile })
	if !all && !volatile && len(keys) == 0 {
		p.offset += s.length()
		return true
	}
	if s.watched.plan.key.refs { // the order of such keys depends on the rest of the unit
		return false
	}
	if !p.updateCount(s.watched) {
		return false
	}
	defer s.limitLog()
	if all || len(s.pieces) == 1 {
		return p.rewriteMap(s)
	}
	return p.rewriteKeys(s, keys)
}

func (s *section) length() (n int) {
	for i := range s.pieces {
		n += s.pieces[i].length
	}
	return n
}

// limitLog lets the log of a map give up when so many pieces are written that encoding all entries is as cheap.
func (s *section) limitLog() { s.watched.log.MaxKeys = len(s.pieces) - 1 }

// updateCount patches the number of entries in the table of objects. The table must keep its length.
func (p *patcher) updateCount(m *watchedMap) bool {
	old := binary.AppendUvarint(nil, uint64(m.count))
	m.count = mapValue(m.plan, m.addr).Len()
	now := binary.AppendUvarint(nil, uint64(m.count))
	p.patch.Replace(m.countAt, old, now)
	return len(now) == len(old) && m.count <= p.graph.maxEntries(m.plan)
}

// rewriteMap encodes all entries of a map. It can compare references only with those of a single piece.
func (p *patcher) rewriteMap(s *section) (ok bool) {
	if slices.ContainsFunc(s.pieces[1:], func(x piece) bool { return x.references != 0 }) {
		return false
	}
	whole := s.pieces[0]
	whole.length = s.length()
	p.rewrittenMaps += whole.length
	s.pieces, ok = p.rewriteEntries(&whole, s.watched, mapValue(s.watched.plan, s.watched.addr))
	return ok
}

// rewriteEntries replaces a piece of the map m by some of its entries.
func (p *patcher) rewriteEntries(old *piece, m *watchedMap, entries reflect.Value) ([]piece, bool) {
	r := &region{addr: entries.UnsafePointer(), plan: m.plan, form: formMap, owner: m.owner}
	return p.rewrite(old, func(check *graph, w *writer) error {
		check.current, w.g.current = r, m.region
		if err := check.walkMap(r); err != nil {
			return err
		}
		w.rec.plainKeys = isPlainKey(m.plan.key)
		return w.mapEntries(r)
	})
}

// rewriteKeys encodes the pieces of a map that are volatile, or to which one of the written keys belongs.
func (p *patcher) rewriteKeys(s *section, keys []reflect.Value) bool {
	written, ok := p.sortKeys(s.watched.plan.key, keys)
	if !ok {
		return false
	}
	pieces := make([]piece, 0, len(s.pieces)+len(keys))
	for i := range s.pieces {
		old := &s.pieces[i]
		n := len(written)
		if i+1 < len(s.pieces) {
			n = countBefore(written, p.Data[p.offset+old.length:])
		}
		if n == 0 && !old.volatile {
			pieces = append(pieces, *old)
			p.offset += old.length
			continue
		}
		now, ok := p.rewriteEntries(old, s.watched, p.lookUp(s.watched, old, written[:n]))
		if !ok {
			return false
		}
		if now[0].length > 0 { // countBefore needs a first key
			pieces = append(pieces, now...)
		}
		written = written[n:]
	}
	s.pieces = pieces
	return len(pieces) > 0
}

// sortKeys encodes plain keys, and returns them in the order of their map.
func (p *patcher) sortKeys(pl *plan, keys []reflect.Value) ([]entry, bool) {
	sorted := make([]entry, len(keys))
	for i, key := range keys {
		w := writer{lim: p.graph.lim}
		if key.Type() != pl.rt || w.value(pl, key.Addr().UnsafePointer(), 1) != nil {
			return nil, false
		}
		sorted[i] = entry{sort: w.out, key: key}
	}
	slices.SortFunc(sorted, func(a, b entry) int { return bytes.Compare(a.sort, b.sort) })
	return sorted, true
}

// countBefore returns how many of the sorted keys come before the key with which data begins. No encoded key is a
// prefix of another key.
func countBefore(keys []entry, data []byte) (n int) {
	for n < len(keys) && bytes.Compare(keys[n].sort, data[:min(len(data), len(keys[n].sort))]) < 0 {
		n++
	}
	return n
}

// lookUp returns a map with the present entries of m for the keys of the next piece, and for the written keys.
func (p *patcher) lookUp(m *watchedMap, next *piece, written []entry) reflect.Value {
	all := mapValue(m.plan, m.addr)
	found := reflect.MakeMapWithSize(m.plan.rt, len(next.entries))
	d := decoder{reader: reader{data: p.Data}, lim: p.graph.lim}
	key := reflect.New(m.plan.key.rt).Elem()
	for _, at := range next.entries {
		d.off = p.offset + int(at)
		d.value(m.plan.key, key.Addr().UnsafePointer(), 1)
		found.SetMapIndex(key, all.MapIndex(key))
	}
	for _, e := range written {
		found.SetMapIndex(e.key, all.MapIndex(e.key))
	}
	return found
}
