// Package heap is a binary heap whose items know their positions, so that any item can be removed
// in logarithmic time. It never allocates memory for an item.
package heap

// Position is the place of an item in one heap. The zero value means that the item is not in it.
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

// Heap is a binary heap with the first item at the top. The zero value is empty.
type Heap[T Item[T]] struct{ items []T }

// Len returns the number of items.
func (h *Heap[T]) Len() int { return len(h.items) }

// Min returns the first item. The heap must not be empty.
func (h *Heap[T]) Min() T { return h.items[0] }

// Items returns the items in the order of their positions. The caller must not change the slice.
func (h *Heap[T]) Items() []T { return h.items }

// First returns the first item for which accept returns true. It does not examine all items after that one.
func (h *Heap[T]) First(accept func(T) bool) (first T, found bool) {
	if i := h.firstBelow(0, -1, accept); i >= 0 {
		return h.items[i], true
	}
	return first, false
}

// firstBelow returns the index of the first accepted item among i and its descendants, or best if that is earlier.
func (h *Heap[T]) firstBelow(i, best int, accept func(T) bool) int {
	switch {
	case i >= len(h.items) || best >= 0 && h.items[best].Before(h.items[i]):
		return best
	case accept(h.items[i]):
		return i
	}
	return h.firstBelow(2*i+2, h.firstBelow(2*i+1, best, accept), accept)
}

// Push adds x, which must not be in the heap.
func (h *Heap[T]) Push(x T) {
	h.items = append(h.items, x)
	h.up(len(h.items) - 1)
}

// Remove removes x. It does nothing if x is not in the heap.
func (h *Heap[T]) Remove(x T) {
	at := x.Position()
	if !at.InHeap() {
		return
	}
	i, last := int(*at)-1, len(h.items)-1
	h.items[i] = h.items[last]
	var zero T
	h.items[last] = zero
	h.items = h.items[:last]
	*at = 0
	if i < last {
		h.down(i)
		h.up(i)
	}
}

// Update moves x to its current position, or removes it if in is false.
func (h *Heap[T]) Update(x T, in bool) {
	h.Remove(x)
	if in {
		h.Push(x)
	}
}

func (h *Heap[T]) up(i int) {
	for i > 0 && h.items[i].Before(h.items[(i-1)/2]) {
		h.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	h.notePosition(i)
}

func (h *Heap[T]) down(i int) {
	for {
		c := 2*i + 1
		if c >= len(h.items) {
			break
		}
		if c+1 < len(h.items) && h.items[c+1].Before(h.items[c]) {
			c++
		}
		if !h.items[c].Before(h.items[i]) {
			break
		}
		h.swap(i, c)
		i = c
	}
	h.notePosition(i)
}

func (h *Heap[T]) swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
	h.notePosition(i)
	h.notePosition(j)
}

func (h *Heap[T]) notePosition(i int) { *h.items[i].Position() = Position(i + 1) }
