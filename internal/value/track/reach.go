package track

import (
	"slices"
	"sort"
	"unsafe"

	"farm/internal/value/codec"
)

// This file finds the objects that a unit has gained and lost, so that a patched unit has exactly
// the reachable objects.

// A patch costs more than a complete encoding if most objects are new. So new objects can have a
// quarter of the memory of a unit, or minGrowthBytes. Each object counts with objectBytes more than
// its memory.
const (
	growthShare    = 4
	minGrowthBytes = 64 << 10
	objectBytes    = 64
)

// growth counts the new objects of a unit.
type growth struct {
	known        []codec.Object
	added, limit int // bytes; the limit is 0 until it is needed
}

// admit counts a new object. It returns errMostlyNew unless the new objects are still few.
func (g *growth) admit(object codec.Object) error {
	g.added += weightOf(&object)
	if g.added > minGrowthBytes && g.limit == 0 {
		for i := range g.known {
			g.limit += weightOf(&g.known[i]) / growthShare
		}
	}
	if g.added > max(g.limit, minGrowthBytes) {
		return errMostlyNew
	}
	return nil
}

// weightOf estimates the cost of encoding an object, in bytes of memory.
func weightOf(object *codec.Object) int {
	if object.Form == codec.FormMap {
		return objectBytes + codec.MapValue(object.Plan, object.Addr).Len()*(objectBytes+int(object.Plan.Key.Size+object.Plan.Elem.Size))
	}
	return objectBytes + int(object.Size())
}

// keepsEdges reports whether new pieces certainly refer to all memory that the old pieces referred
// to.
func keepsEdges(old, successors []*piece) bool {
	// Each old edge must occur among the new edges, in the same order. An interiorRef does not tell
	// which part it refers to, so it proves nothing.
	var rest []edge
	for _, pc := range successors {
		rest = append(rest, pc.edges...)
	}
	for _, pc := range old {
		for _, e := range pc.edges {
			i := slices.Index(rest, e)
			if i < 0 || e.skipped == interiorRef {
				return false
			}
			rest = rest[i+1:]
		}
	}
	return true
}

// edges yields all edges in the order of the objects that have them.
func (o *outline) edges(yield func(edge) bool) {
	for _, sec := range o.sections {
		for _, pc := range sec.pieces {
			for _, e := range pc.edges {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// markReferrers marks each piece as stale that has an edge for which isOutdated returns true.
func (o *outline) markReferrers(isOutdated func(edge) bool) {
	for _, sec := range o.sections {
		for _, pc := range sec.pieces {
			pc.stale = pc.stale || slices.ContainsFunc(pc.edges, isOutdated)
			sec.stale = sec.stale || (pc.stale && !sec.large)
		}
	}
}

// dropUnused removes the memory that the unit cannot reach.
func (p *patcher) dropUnused() error {
	if err := p.trimArrays(); err != nil {
		return err
	}
	return p.dropUnreachable()
}

// trimArrays drops the first elements of arrays if all references skip them, as they do in a queue.
// dropUnreachable would also do that, but it would encode the other elements again, with all that
// they lead to.
func (p *patcher) trimArrays() error {
	// Find the arrays whose first elements some slice skips.
	unused := map[int32]int32{} // how many elements, by the numbers of the arrays
	for e := range p.edges {
		if e.skipped > 0 {
			unused[e.to] = e.skipped
		}
	}
	if len(unused) == 0 {
		return nil
	}
	// An array loses only the elements that all references skip, and none if some reference is to
	// the whole array or is an interiorRef.
	isTrimmed := make([]bool, len(p.Objects)) // is quicker than the map
	for number := range unused {
		isTrimmed[number] = true
	}
	for e := range p.edges {
		if isTrimmed[e.to] {
			unused[e.to] = min(unused[e.to], e.skipped)
			isTrimmed[e.to] = e.skipped > 0
		}
	}
	for number, n := range unused {
		if n > 0 {
			p.trimArray(int(number), int(n))
		}
	}
	p.markReferrers(func(e edge) bool { return isTrimmed[e.to] })
	return p.rewriteStale()
}

// trimArray drops the first n elements of an array.
func (o *outline) trimArray(number, n int) {
	object := &o.Objects[number]
	entry := &o.index[countBelow(o.index, uintptr(object.Addr))]
	object.Addr = unsafe.Add(object.Addr, uintptr(n)*object.Plan.Size)
	object.Count -= n
	entry.addr = uintptr(object.Addr)
	sec := o.sections[sort.Search(len(o.sections), func(i int) bool { return o.sections[i].end > number })]
	if !sec.large {
		sec.stale = true
		return
	}
	// Drop the pieces that end before the new beginning, and shorten the piece that contains it.
	sec.head.rewritten = true
	sec.pieces = slices.DeleteFunc(sec.pieces, func(old *piece) bool { return uintptr(old.span.Addr)+old.span.Size() <= entry.addr })
	if len(sec.pieces) > 0 && uintptr(sec.pieces[0].span.Addr) < entry.addr {
		first := sec.pieces[0]
		first.span.Count -= int((entry.addr - uintptr(first.span.Addr)) / object.Plan.Size)
		first.span.Addr = object.Addr
		first.stale = true
	}
}

// reachable reports for each object whether a chain of whole references leads to it from a root. An
// object with only references to its parts does not count, because its other parts may be dropped
// data.
func (o *outline) reachable() (reached []bool, count int) {
	// Build an adjacency list: object i refers to the objects targets[starts[i]:starts[i+1]].
	starts := make([]int32, len(o.Objects)+1)
	targets := make([]int32, 0, len(o.Objects))
	for e := range o.edges {
		if e.skipped == 0 {
			targets = append(targets, e.to)
			starts[e.from+1]++
		}
	}
	for i := range o.Objects {
		starts[i+1] += starts[i]
	}
	// Search breadth first from the roots.
	reached = make([]bool, len(o.Objects))
	queue := make([]int32, 0, len(o.Objects))
	for root := range o.Names {
		reached[root] = true
		queue = append(queue, int32(root))
	}
	for i := 0; i < len(queue); i++ {
		for _, to := range targets[starts[queue[i]]:starts[queue[i]+1]] {
			if !reached[to] {
				reached[to] = true
				queue = append(queue, to)
			}
		}
	}
	return reached, len(queue)
}

// isConnected reports whether all roots still share memory, directly or through other roots.
func (o *outline) isConnected() bool {
	if len(o.Names) == 1 {
		return true
	}
	g := codec.NewGroups(len(o.Objects))
	for e := range o.edges {
		g.Join(e.from, e.to)
	}
	for root := range o.Names {
		if g.First(int32(root)) != 0 { // it is not in the group of the first root
			return false
		}
	}
	return true
}

// minDropped is the number of objects that a patch can always drop. Above it, a patch drops at most
// half of the objects.
const minDropped = 1000

// dropUnreachable removes the objects that are not reachable, and gives their numbers to the last
// objects. It then encodes each piece that refers to a removed or a renumbered object. If a part of
// a removed object is still in use, that encoding finds the part as a new object.
func (p *patcher) dropUnreachable() error {
	reached, count := p.reachable()
	switch dropped := len(p.Objects) - count; {
	case dropped == 0:
		return nil
	case p.keysHaveRefs:
		return errNoPatch
	case dropped > max(count, minDropped):
		return errMostlyNew
	}
	p.compactObjects(reached, count)

	p.sections = slices.DeleteFunc(p.sections, func(sec *section) bool { return sec.first >= count })
	for _, sec := range p.sections {
		sec.stale = sec.end > count || slices.Contains(reached[sec.first:sec.end], false) // it has lost or exchanged objects
		sec.end = min(sec.end, count)
	}
	p.markReferrers(func(e edge) bool { return int(e.to) >= count || !reached[e.to] })
	return p.rewriteStale()
}

// compactObjects keeps only the reached objects, of which there are count. Each reached object from
// the number count on takes the number of an unreached object.
func (o *outline) compactObjects(reached []bool, count int) {
	moved := make([]int32, len(o.Objects)-count) // new numbers of the objects from count on
	free := 0
	for i := count; i < len(o.Objects); i++ {
		if reached[i] {
			free += slices.Index(reached[free:], false)
			o.Objects[free] = o.Objects[i]
			moved[i-count] = int32(free)
			free++
		}
	}
	clear(o.Objects[count:])
	o.Objects = o.Objects[:count]
	index := o.index[:0]
	for _, entry := range o.index {
		if !reached[entry.number] {
			continue
		}
		if int(entry.number) >= count {
			entry.number = moved[int(entry.number)-count]
		}
		index = append(index, entry)
	}
	o.index = index
}
