package scheduler

// heapItem is an item of a heap. It must define a total order, and it remembers its position,
// so that it can be removed.
type heapItem[T any] interface {
	before(T) bool
	setPosition(int) // stores the position; -1 if it is not in the heap
	position() int
}

// heap is a binary heap with the first item at the top.
type heap[T heapItem[T]] struct{ items []T }

func (h *heap[T]) len() int { return len(h.items) }

func (h *heap[T]) min() T { return h.items[0] }

func (h *heap[T]) push(x T) {
	h.items = append(h.items, x)
	h.up(len(h.items) - 1)
}

// remove removes x. It does nothing if x is not in the heap.
func (h *heap[T]) remove(x T) {
	i := x.position()
	if i < 0 {
		return
	}
	last := len(h.items) - 1
	h.items[i] = h.items[last]
	var zero T
	h.items[last] = zero
	h.items = h.items[:last]
	x.setPosition(-1)
	if i < last {
		h.items[i].setPosition(i)
		h.down(i)
		h.up(i)
	}
}

// update moves x to its current position, or removes it if in is false.
func (h *heap[T]) update(x T, in bool) {
	h.remove(x)
	if in {
		h.push(x)
	}
}

func (h *heap[T]) up(i int) {
	for i > 0 && h.items[i].before(h.items[(i-1)/2]) {
		h.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	h.items[i].setPosition(i)
}

func (h *heap[T]) down(i int) {
	for {
		c := 2*i + 1
		if c >= len(h.items) {
			break
		}
		if c+1 < len(h.items) && h.items[c+1].before(h.items[c]) {
			c++
		}
		if !h.items[c].before(h.items[i]) {
			break
		}
		h.swap(i, c)
		i = c
	}
	h.items[i].setPosition(i)
}

func (h *heap[T]) swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
	h.items[i].setPosition(i)
	h.items[j].setPosition(j)
}

// candidate is something that can be assigned next: a private task, or a namespace with its
// first task.
type candidate struct {
	task      *TaskRecord
	namespace *NamespaceRecord
}

func (c candidate) head() *TaskRecord {
	if c.namespace != nil {
		return c.namespace.tasks[0]
	}
	return c.task
}

// before orders candidates by priority, then by submission.
func (c candidate) before(o candidate) bool {
	a, b := c.head(), o.head()
	if a.Priority != b.Priority {
		return a.Priority > b.Priority
	}
	return a.Order < b.Order
}

func (c candidate) setPosition(i int) {
	if c.namespace != nil {
		c.namespace.heapIndex = i
	} else {
		c.task.heapIndex = i
	}
}

func (c candidate) position() int {
	if c.namespace != nil {
		return c.namespace.heapIndex
	}
	return c.task.heapIndex
}

// before orders delayed tasks by their time, then by submission.
func (t *TaskRecord) before(o *TaskRecord) bool {
	if t.NotBefore != o.NotBefore {
		return t.NotBefore < o.NotBefore
	}
	return t.Order < o.Order
}

func (t *TaskRecord) setPosition(i int) {
	if b := t.bucket; b != nil && i < 0 {
		b.subqueue.queue.delayed--
	} else if b != nil && t.heapIndex < 0 {
		b.subqueue.queue.delayed++
	}
	t.heapIndex = i
}
func (t *TaskRecord) position() int { return t.heapIndex }
