// Package heap is a binary heap whose items know their positions, so that any item can be removed
// in logarithmic time. It never allocates memory for an item.
package heap

// Position is 1 + the index of an item in one heap. The zero value means that the item is not in
// it.
type Position int32

// InHeap reports whether the item is in the heap.
func (p Position) InHeap() bool { return p > 0 }

// First reports whether the item is at the top of the heap.
func (p Position) First() bool { return p == 1 }

// Item is an item of a heap.
type Item[T any] interface {
	Before(T) bool       // must be a total order
	Position() *Position // returns the field in which the heap keeps the position of the item
}

// Heap is a binary heap with its first item at index 0. Only the functions of this package may
// change it.
//
// It has no methods, because the compiler repeats the methods of a generic type in each package
// that can reach the type.
type Heap[T Item[T]] []T

// First returns the first item for which accept returns true. It skips the subtrees that cannot
// have an earlier item than the best match so far.
func First[T Item[T]](h Heap[T], accept func(T) bool) (first T, found bool) {
	if i := firstBelow(h, 0, noIndex, accept); i != noIndex {
		return h[i], true
	}
	return first, false
}

// noIndex means that a search has found no item.
const noIndex = -1

// firstBelow returns the index of the first accepted item in the subtree at index i. best is the
// index of the best match so far, or noIndex, and is the result if the subtree has no earlier
// match.
func firstBelow[T Item[T]](h Heap[T], i, best int, accept func(T) bool) int {
	if i >= len(h) || (best != noIndex && h[best].Before(h[i])) {
		return best
	}
	if accept(h[i]) {
		return i
	}
	best = firstBelow(h, 2*i+1, best, accept)
	return firstBelow(h, 2*i+2, best, accept)
}

// Push adds an item, which must not be in the heap.
func Push[T Item[T]](h *Heap[T], item T) {
	*h = append(*h, item)
	up(*h, len(*h)-1)
}

// Remove removes an item. It does nothing if the item is not in the heap.
func Remove[T Item[T]](h *Heap[T], item T) {
	position := item.Position()
	if !position.InHeap() {
		return
	}
	items := *h
	i, last := int(*position)-1, len(items)-1
	items[i] = items[last]
	clear(items[last:])
	*h = items[:last]
	*position = 0
	if i < last { // the last item has filled the gap, and may belong above or below it
		down(*h, i)
		up(*h, i)
	}
}

// Update restores the order after an item has changed. If belongs is true, it adds or moves the
// item, and otherwise removes it.
func Update[T Item[T]](h *Heap[T], item T, belongs bool) {
	Remove(h, item)
	if belongs {
		Push(h, item)
	}
}

// Walk calls visit for the items of a heap, each parent before its children. If visit returns
// false, Walk skips the descendants of that item.
func Walk[T Item[T]](h Heap[T], visit func(T) bool) { walk(h, 0, visit) }

func walk[T Item[T]](h Heap[T], i int, visit func(T) bool) {
	if i < len(h) && visit(h[i]) {
		walk(h, 2*i+1, visit)
		walk(h, 2*i+2, visit)
	}
}

// up moves the item at index i towards the top, until it is not before its parent.
func up[T Item[T]](h Heap[T], i int) {
	for i > 0 && h[i].Before(h[(i-1)/2]) {
		swap(h, i, (i-1)/2)
		i = (i - 1) / 2
	}
	storePosition(h, i)
}

// down moves the item at index i away from the top, until no child is before it.
func down[T Item[T]](h Heap[T], i int) {
	for {
		child := 2*i + 1
		if child >= len(h) {
			break
		}
		if child+1 < len(h) && h[child+1].Before(h[child]) {
			child++
		}
		if !h[child].Before(h[i]) {
			break
		}
		swap(h, i, child)
		i = child
	}
	storePosition(h, i)
}

func swap[T Item[T]](h Heap[T], i, j int) {
	h[i], h[j] = h[j], h[i]
	storePosition(h, i)
	storePosition(h, j)
}

func storePosition[T Item[T]](h Heap[T], i int) { *h[i].Position() = Position(i + 1) }
