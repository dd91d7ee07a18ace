package taskindex

import (
	"math"
	"slices"
	"sort"
)

// The table has a small row for each finished task, sorted by the time of its end. The rows are
// divided into blocks, so that an insertion moves few of them, and a search can skip whole blocks
// by their summaries. A row refers to the class of its task, and to the hashes of its other
// properties (see class.go).

// position is the place of a finished task in the table. Positions are ordered by time, then by ID,
// so all nodes have the same order.
type position struct {
	finished int64
	id       string
}

// endOfTable is a position behind all tasks.
var endOfTable = position{finished: math.MaxInt64}

// table has a row for each finished task, in the order of their positions. The zero value is empty.
type table struct {
	blocks []*block // none is empty
}

// blockRows is the greatest number of rows in a block.
const blockRows = 512

// block is a run of rows. Its slices contain no pointers, so the garbage collector skips them.
type block struct {
	rows    []row
	ids     []byte // the IDs of the tasks, one after the other
	hashes  []propertyHash
	added   int // number of rows that it ever had; ids and hashes keep the data of removed ones
	summary summary
	cached  *blockTotals // nil after a change
}

type row struct {
	finished      int64
	class         uint32
	size          rowSize // 0 unless the task belongs to a job, whose hash is then its first
	idStart       uint32  // range in block.ids
	idEnd         uint32
	namespacesEnd uint32 // in a pooled class (see pool.go), the names of the namespaces follow the ID up to here
	hashStart     uint16 // range in block.hashes, which neighbours often share
	hashEnd       uint16
}

// rowSize is the size of a task in units of sizeUnit.
type rowSize uint32

// sizeUnit is in bytes. Each task is smaller than 2^32 such units.
const sizeUnit = 4

func sizeOf(bytes uint64) rowSize { return rowSize((bytes + sizeUnit - 1) / sizeUnit) }
func (s rowSize) bytes() int64    { return int64(s) * sizeUnit }

// summary is a Bloom filter of the classes and hashes in a block. A search skips most blocks with
// it.
type summary struct {
	classes classBits
	hashes  [64]uint64
}

// classBits has a bit for each class. Several classes can share a bit.
type classBits [8]uint64

// setBit sets bit n, modulo the number of bits.
func setBit(bits []uint64, n uint64) { bits[n/64%uint64(len(bits))] |= 1 << (n % 64) }

func hasBit(bits []uint64, n uint64) bool { return bits[n/64%uint64(len(bits))]&(1<<(n%64)) != 0 }

// mayHave reports whether the block can have a row with one of the classes and all of the hashes.
func (s *summary) mayHave(classes *classBits, hashes []propertyHash) bool {
	for _, n := range hashes {
		if !hasBit(s.hashes[:], uint64(n)) {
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

func (b *block) id(r *row) []byte               { return b.ids[r.idStart:r.idEnd] }
func (b *block) namespaces(r *row) []byte       { return b.ids[r.idEnd:r.namespacesEnd] }
func (b *block) hashesOf(r *row) []propertyHash { return b.hashes[r.hashStart:r.hashEnd] }
func (b *block) positionOf(r *row) position {
	return position{finished: r.finished, id: string(b.id(r))}
}

// before reports whether row i comes before a position.
func (b *block) before(i int, p position) bool {
	r := &b.rows[i]
	return r.finished < p.finished || (r.finished == p.finished && string(b.id(r)) < p.id)
}

func (b *block) isAt(i int, p position) bool {
	return i < len(b.rows) && b.rows[i].finished == p.finished && string(b.id(&b.rows[i])) == p.id
}

func (b *block) insert(i int, p position, class uint32, size rowSize, hashes []propertyHash, namespaces string) {
	// The row shares the hashes at the end of b.hashes if they are the same.
	if !slices.Equal(b.hashes[max(len(b.hashes)-len(hashes), 0):], hashes) {
		b.hashes = append(b.hashes, hashes...)
		for _, n := range hashes {
			setBit(b.summary.hashes[:], uint64(n))
		}
	}
	setBit(b.summary.classes[:], uint64(class))
	idStart := len(b.ids)
	b.ids = append(append(b.ids, p.id...), namespaces...)
	b.rows = slices.Insert(b.rows, i, row{finished: p.finished, class: class, size: size,
		idStart: uint32(idStart), idEnd: uint32(idStart + len(p.id)), namespacesEnd: uint32(len(b.ids)),
		hashStart: uint16(len(b.hashes) - len(hashes)), hashEnd: uint16(len(b.hashes))})
	b.added++
	b.cached = nil
}

// appendRows appends copies of some rows of another block, and returns b.
func (b *block) appendRows(from *block, rows []row) *block {
	size := 0
	for i := range rows {
		size += int(rows[i].namespacesEnd - rows[i].idStart)
	}
	b.rows, b.ids = slices.Grow(b.rows, len(rows)), slices.Grow(b.ids, size)
	for i := range rows {
		r := &rows[i]
		b.insert(len(b.rows), from.positionOf(r), r.class, r.size, from.hashesOf(r), string(from.namespaces(r)))
	}
	return b
}

// find returns the block and the row at which a position is, or would be inserted. The table must
// not be empty.
func (t *table) find(p position) (blockIndex, rowIndex int) {
	lastIndex := len(t.blocks) - 1
	first, last := t.blocks[0], t.blocks[lastIndex]
	switch { // the two usual cases need no search
	case last.before(len(last.rows)-1, p): // a task has just ended
		return lastIndex, len(last.rows)
	case !first.before(0, p): // the oldest task expires
		return 0, 0
	}
	// Find the first block whose last row does not come before the position.
	blockIndex = sort.Search(lastIndex, func(i int) bool { return !t.blocks[i].before(len(t.blocks[i].rows)-1, p) })
	b := t.blocks[blockIndex]
	return blockIndex, sort.Search(len(b.rows), func(i int) bool { return !b.before(i, p) })
}

// insert adds a row. It returns false if the position has one already.
func (t *table) insert(p position, class uint32, size rowSize, hashes []propertyHash, namespaces string) bool {
	blockIndex, rowIndex := 0, 0
	if len(t.blocks) == 0 {
		t.blocks = []*block{{}}
	} else {
		blockIndex, rowIndex = t.find(p)
	}
	b := t.blocks[blockIndex]
	if b.isAt(rowIndex, p) {
		return false
	}
	if b.added >= blockRows {
		half := len(b.rows) / 2
		atEndOfTable := rowIndex == len(b.rows) || (blockIndex == 0 && rowIndex == 0)
		if !atEndOfTable && half > 0 { // split the full block, and try again
			lower := new(block).appendRows(b, b.rows[:half])
			upper := new(block).appendRows(b, b.rows[half:])
			t.blocks = slices.Replace(t.blocks, blockIndex, blockIndex+1, lower, upper)
			return t.insert(p, class, size, hashes, namespaces)
		}
		// Begin a new block: before the full one if the row comes first, and otherwise behind it.
		if rowIndex > 0 {
			blockIndex++
		}
		b = &block{rows: make([]row, 0, len(b.rows)), ids: make([]byte, 0, len(b.ids))}
		t.blocks = slices.Insert(t.blocks, blockIndex, b)
		rowIndex = 0
	}
	b.insert(rowIndex, p, class, size, hashes, namespaces)
	return true
}

// remove removes the row at a position, and returns it. job is the hash of its job if the row has a
// size.
func (t *table) remove(p position) (removed row, job propertyHash, found bool) {
	if len(t.blocks) == 0 {
		return removed, 0, false
	}
	blockIndex, rowIndex := t.find(p)
	b := t.blocks[blockIndex]
	if !b.isAt(rowIndex, p) {
		return removed, 0, false
	}
	removed = b.rows[rowIndex]
	b.cached = nil
	if removed.size > 0 {
		job = b.hashes[removed.hashStart]
	}
	copy(b.rows[1:], b.rows[:rowIndex]) // close the gap from the front, because rowIndex is usually 0
	b.rows = b.rows[1:]
	if len(b.rows) == 0 {
		t.blocks = slices.Delete(t.blocks, blockIndex, blockIndex+1)
	} else {
		t.mergeSmall(blockIndex)
	}
	t.mergeSmall(blockIndex - 1)
	return removed, job, true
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

// blocksBefore calls fn for each block with its rows before a position, the newest block first,
// until fn returns false.
func (t *table) blocksBefore(p position, fn func(*block, []row) bool) {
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
