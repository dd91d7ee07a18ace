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
func (g *growth) admit(x codec.Object) error {
	g.added += weightOf(&x)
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
func weightOf(x *codec.Object) int {
	if x.Form == codec.FormMap {
		return objectBytes + codec.MapValue(x.Plan, x.Addr).Len()*(objectBytes+int(x.Plan.Key.Size+x.Plan.Elem.Size))
	}
	return objectBytes + int(x.Size())
}

// keepsEdges reports whether new pieces certainly refer to all memory that the old pieces referred
// to.
func keepsEdges(old, now []*piece) bool {
	var rest []edge
	for _, x := range now {
		rest = append(rest, x.edges...)
	}
	for _, x := range old {
		for _, e := range x.edges {
			i := slices.Index(rest, e)
			if i < 0 || e.skipped == otherPart {
				return false
			}
			rest = rest[i+1:]
		}
	}
	return true
}

// edges yields all edges in the order of the objects that have them.
func (o *outline) edges(yield func(edge) bool) {
	for _, s := range o.sections {
		for _, x := range s.pieces {
			for _, e := range x.edges {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// markReferrers marks each piece as stale that has an edge for which isOutdated returns true.
func (o *outline) markReferrers(isOutdated func(edge) bool) {
	for _, s := range o.sections {
		for _, x := range s.pieces {
			x.stale = x.stale || slices.ContainsFunc(x.edges, isOutdated)
			s.stale = s.stale || (x.stale && !s.large)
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
	unused := map[int32]int32{} // elements, by the numbers of the arrays
	for e := range p.edges {
		// e.skipped is the number of first elements that a slice leaves out, or negative for a
		// reference to another part.
		if e.skipped > 0 {
			unused[e.to] = e.skipped
		}
	}
	if len(unused) == 0 {
		return nil
	}
	isCandidate := make([]bool, len(p.Objects)) // is quicker than the map
	for number := range unused {
		isCandidate[number] = true
	}
	for e := range p.edges {
		if isCandidate[e.to] {
			unused[e.to] = min(unused[e.to], e.skipped)
			isCandidate[e.to] = e.skipped > 0
		}
	}
	for number, n := range unused {
		if n > 0 {
			p.trimArray(int(number), int(n))
		}
	}
	p.markReferrers(func(e edge) bool { return isCandidate[e.to] })
	return p.rewriteStale()
}

// trimArray drops the first n elements of an array.
func (o *outline) trimArray(number, n int) {
	x := &o.Objects[number]
	entry := &o.index[countBelow(o.index, uintptr(x.Addr))]
	x.Addr, x.Count = unsafe.Add(x.Addr, uintptr(n)*x.Plan.Size), x.Count-n
	entry.addr = uintptr(x.Addr)
	s := o.sections[sort.Search(len(o.sections), func(i int) bool { return o.sections[i].end > number })]
	if !s.large {
		s.stale = true
		return
	}
	s.head.rewritten = true
	s.pieces = slices.DeleteFunc(s.pieces, func(old *piece) bool { return uintptr(old.span.Addr)+old.span.Size() <= entry.addr })
	if len(s.pieces) > 0 && uintptr(s.pieces[0].span.Addr) < entry.addr {
		first := s.pieces[0]
		first.span.Count -= int((entry.addr - uintptr(first.span.Addr)) / x.Plan.Size)
		first.span.Addr, first.stale = x.Addr, true
	}
}

// reachable reports for each object whether a chain of whole references leads to it from a root. An
// object with only references to its parts does not count, because its other parts may be dropped
// data.
func (o *outline) reachable() (reached []bool, count int) {
	starts := make([]int32, len(o.Objects)+1) // indexes of targets
	// Object i refers to the objects targets[starts[i]:starts[i+1]].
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
	reached = make([]bool, len(o.Objects))
	queue := make([]int32, 0, len(o.Objects))
	for root := range o.Names {
		reached[root], queue = true, append(queue, int32(root))
	}
	for i := 0; i < len(queue); i++ {
		for _, to := range targets[starts[queue[i]]:starts[queue[i]+1]] {
			if !reached[to] {
				reached[to], queue = true, append(queue, to)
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
		if g.First(int32(root)) != 0 {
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
	case p.frozen:
		return errNoPatch
	case dropped > max(count, minDropped):
		return errMostlyNew
	}
	moved := make([]int32, len(p.Objects)-count) // new numbers of the objects from count on
	free := 0
	for i := count; i < len(p.Objects); i++ {
		if reached[i] {
			free += slices.Index(reached[free:], false)
			p.Objects[free], moved[i-count] = p.Objects[i], int32(free)
			free++
		}
	}
	clear(p.Objects[count:])
	p.Objects = p.Objects[:count]
	index := p.index[:0]
	for _, x := range p.index {
		if !reached[x.number] {
			continue
		}
		if int(x.number) >= count {
			x.number = moved[int(x.number)-count]
		}
		index = append(index, x)
	}
	p.index = index

	p.sections = slices.DeleteFunc(p.sections, func(s *section) bool { return s.first >= count })
	for _, s := range p.sections {
		s.stale = s.end > count || slices.Contains(reached[s.first:s.end], false) // it has other objects
		s.end = min(s.end, count)
	}
	p.markReferrers(func(e edge) bool { return int(e.to) >= count || !reached[e.to] })
	return p.rewriteStale()
}
