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

// First returns the first item for which accept returns true. It does not examine all items after
// that one.
func First[T Item[T]](h Heap[T], accept func(T) bool) (first T, found bool) {
	if i := firstBelow(h, 0, -1, accept); i >= 0 {
		return h[i], true
	}
	return first, false
}

// firstBelow returns the index of the first accepted item among i and its descendants, or best if
// that is earlier.
func firstBelow[T Item[T]](h Heap[T], i, best int, accept func(T) bool) int {
	switch {
	case i >= len(h), best >= 0 && h[best].Before(h[i]):
		return best
	case accept(h[i]):
		return i
	}
	return firstBelow(h, 2*i+2, firstBelow(h, 2*i+1, best, accept), accept)
}

// Push adds x, which must not be in the heap.
func Push[T Item[T]](h *Heap[T], x T) {
	*h = append(*h, x)
	up(*h, len(*h)-1)
}

// Remove removes x. It does nothing if x is not in the heap.
func Remove[T Item[T]](h *Heap[T], x T) {
	at := x.Position()
	if !at.InHeap() {
		return
	}
	items := *h
	i, last := int(*at)-1, len(items)-1
	items[i] = items[last]
	clear(items[last:])
	*h = items[:last]
	*at = 0
	if i < last {
		down(*h, i)
		up(*h, i)
	}
}

// Update moves x to its current position, or removes it if in is false.
func Update[T Item[T]](h *Heap[T], x T, in bool) {
	Remove(h, x)
	if in {
		Push(h, x)
	}
}

// Walk calls visit for the top of a heap, and then for the items below each one for which it has
// returned true.
func Walk[T Item[T]](h Heap[T], visit func(T) bool) { walk(h, 0, visit) }

func walk[T Item[T]](h Heap[T], i int, visit func(T) bool) {
	if i < len(h) && visit(h[i]) {
		walk(h, 2*i+1, visit)
		walk(h, 2*i+2, visit)
	}
}

func up[T Item[T]](h Heap[T], i int) {
	for i > 0 && h[i].Before(h[(i-1)/2]) {
		swap(h, i, (i-1)/2)
		i = (i - 1) / 2
	}
	storePosition(h, i)
}

func down[T Item[T]](h Heap[T], i int) {
	for {
		c := 2*i + 1
		if c >= len(h) {
			break
		}
		if c+1 < len(h) && h[c+1].Before(h[c]) {
			c++
		}
		if !h[c].Before(h[i]) {
			break
		}
		swap(h, i, c)
		i = c
	}
	storePosition(h, i)
}

func swap[T Item[T]](h Heap[T], i, j int) {
	h[i], h[j] = h[j], h[i]
	storePosition(h, i)
	storePosition(h, j)
}

func storePosition[T Item[T]](h Heap[T], i int) { *h[i].Position() = Position(i + 1) }
