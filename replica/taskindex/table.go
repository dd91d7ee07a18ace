package taskindex

import (
	"slices"
	"sort"
)

// place is the position of a finished task. Places are ordered by time, then by ID, so all nodes
// have the same order.
type place struct {
	finished int64
	id       string
}

// table has a row for each finished task, in the order of their places. The zero value is empty.
type table struct {
	blocks []*block // none is empty
}

// blockRows is the greatest number of rows in a block.
const blockRows = 512

// block is a run of rows. Its slices contain no pointers, so the garbage collector skips them.
type block struct {
	rows    []row
	ids     []byte
	names   []name
	added   int // number of rows that it ever had; ids and names keep the data of removed ones
	summary summary
	cached  *blockTotals // nil after a change
}

type row struct {
	finished  int64
	class     uint32
	size      rowSize // 0 unless the task belongs to a job, which is then the first of its names
	idStart   uint32  // range in block.ids
	idEnd     uint32
	spacesEnd uint32 // in a pooled class, the names of the namespaces follow the ID up to here
	nameStart uint16 // range in block.names, which neighbours often share
	nameEnd   uint16
}

// rowSize is the size of a task in units of sizeUnit.
type rowSize uint32

// sizeUnit is in bytes. A task stores less than 2^32 of them.
const sizeUnit = 4

func sizeOf(bytes uint64) rowSize { return rowSize((bytes + sizeUnit - 1) / sizeUnit) }
func (s rowSize) bytes() int64    { return int64(s) * sizeUnit }

// summary is a Bloom filter of the classes and names in a block. A search skips most blocks with
// it.
type summary struct {
	classes classBits
	names   [64]uint64
}

// classBits has a bit for each class. Several classes can share a bit.
type classBits [8]uint64

func setBit(bits []uint64, n uint64) { bits[n/64%uint64(len(bits))] |= 1 << (n % 64) }

func hasBit(bits []uint64, n uint64) bool { return bits[n/64%uint64(len(bits))]&(1<<(n%64)) != 0 }

// mayHave reports whether the block can have a row with one of the classes and all of the names.
func (s *summary) mayHave(classes *classBits, names []name) bool {
	for _, n := range names {
		if !hasBit(s.names[:], uint64(n)) {
			return false
		}
	}
	for i, word := range classes {
		if s.classes[i]&word != 0 {
			return true
		}
	}
	return false
}

func (b *block) id(r *row) []byte         { return b.ids[r.idStart:r.idEnd] }
func (b *block) namespaces(r *row) []byte { return b.ids[r.idEnd:r.spacesEnd] }
func (b *block) namesOf(r *row) []name    { return b.names[r.nameStart:r.nameEnd] }
func (b *block) place(r *row) place       { return place{r.finished, string(b.id(r))} }

// before reports whether row i comes before a place.
func (b *block) before(i int, p place) bool {
	r := &b.rows[i]
	return r.finished < p.finished || r.finished == p.finished && string(b.id(r)) < p.id
}

func (b *block) isAt(i int, p place) bool {
	return i < len(b.rows) && b.rows[i].finished == p.finished && string(b.id(&b.rows[i])) == p.id
}

func (b *block) insert(i int, p place, class uint32, size rowSize, names []name, namespaces string) {
	// A row shares the names at the end of b.names if they are the same.
	if !slices.Equal(b.names[max(len(b.names)-len(names), 0):], names) {
		b.names = append(b.names, names...)
		for _, n := range names {
			setBit(b.summary.names[:], uint64(n))
		}
	}
	setBit(b.summary.classes[:], uint64(class))
	idStart := len(b.ids)
	b.ids = append(append(b.ids, p.id...), namespaces...)
	b.rows = slices.Insert(b.rows, i, row{finished: p.finished, class: class, size: size,
		idStart: uint32(idStart), idEnd: uint32(idStart + len(p.id)), spacesEnd: uint32(len(b.ids)),
		nameStart: uint16(len(b.names) - len(names)), nameEnd: uint16(len(b.names))})
	b.added++
	b.cached = nil
}

// appendRows appends copies of some rows of another block, and returns b.
func (b *block) appendRows(from *block, rows []row) *block {
	size := 0
	for i := range rows {
		size += int(rows[i].spacesEnd - rows[i].idStart)
	}
	b.rows, b.ids = slices.Grow(b.rows, len(rows)), slices.Grow(b.ids, size)
	for i := range rows {
		r := &rows[i]
		b.insert(len(b.rows), from.place(r), r.class, r.size, from.namesOf(r), string(from.namespaces(r)))
	}
	return b
}

// find returns the block k and the row i at which a place is, or would be inserted. The table must
// not be empty.
func (t *table) find(p place) (k, i int) {
	k = len(t.blocks) - 1
	switch first, last := t.blocks[0], t.blocks[k]; {
	case last.before(len(last.rows)-1, p): // a task has just ended
		return k, len(last.rows)
	case !first.before(0, p): // the oldest task expires
		return 0, 0
	}
	k = sort.Search(k, func(k int) bool { return !t.blocks[k].before(len(t.blocks[k].rows)-1, p) })
	b := t.blocks[k]
	return k, sort.Search(len(b.rows), func(i int) bool { return !b.before(i, p) })
}

// insert adds a row. It returns false if the place has one already.
func (t *table) insert(p place, class uint32, size rowSize, names []name, namespaces string) bool {
	k, i := 0, 0
	if len(t.blocks) == 0 {
		t.blocks = []*block{{}}
	} else {
		k, i = t.find(p)
	}
	b := t.blocks[k]
	switch half := len(b.rows) / 2; {
	case b.isAt(i, p):
		return false
	case b.added < blockRows: // the block has space
	case i == len(b.rows) || k == 0 && i == 0 || half == 0: // the table grows at an end
		b = &block{rows: make([]row, 0, len(b.rows)), ids: make([]byte, 0, len(b.ids))}
		// The new block goes before block k if the row comes first, and otherwise behind it.
		t.blocks = slices.Insert(t.blocks, k+min(i, 1), b)
		i = 0
	default: // split the block
		t.blocks = slices.Replace(t.blocks, k, k+1, new(block).appendRows(b, b.rows[:half]), new(block).appendRows(b, b.rows[half:]))
		return t.insert(p, class, size, names, namespaces)
	}
	b.insert(i, p, class, size, names, namespaces)
	return true
}

// remove removes the row at a place, and returns it. job is the name of its job if the row has a
// size.
func (t *table) remove(p place) (r row, job name, found bool) {
	if len(t.blocks) == 0 {
		return r, 0, false
	}
	k, i := t.find(p)
	b := t.blocks[k]
	if !b.isAt(i, p) {
		return r, 0, false
	}
	r, b.cached = b.rows[i], nil
	if r.size > 0 {
		job = b.names[r.nameStart]
	}
	copy(b.rows[1:], b.rows[:i]) // close the gap from the front, because i is usually 0
	b.rows = b.rows[1:]
	if len(b.rows) == 0 {
		t.blocks = slices.Delete(t.blocks, k, k+1)
	} else {
		t.mergeSmall(k)
	}
	t.mergeSmall(k - 1)
	return r, job, true
}

// mergeSmall merges block k with the next one if both are nearly empty. Otherwise a few tasks with
// long retention periods would keep the memory of all others.
func (t *table) mergeSmall(k int) {
	if k < 0 || k+1 >= len(t.blocks) {
		return
	}
	if a, b := t.blocks[k], t.blocks[k+1]; len(a.rows)+len(b.rows) <= blockRows/2 {
		t.blocks = slices.Replace(t.blocks, k, k+2, new(block).appendRows(a, a.rows).appendRows(b, b.rows))
	}
}

// blocksBefore calls fn for each block with its rows before a place, the newest block first, until
// fn returns false.
func (t *table) blocksBefore(p place, fn func(*block, []row) bool) {
	if len(t.blocks) == 0 {
		return
	}
	k, i := t.find(p)
	if i > 0 && !fn(t.blocks[k], t.blocks[k].rows[:i]) {
		return
	}
	for _, b := range slices.Backward(t.blocks[:k]) {
		if !fn(b, b.rows) {
			return
		}
	}
}
