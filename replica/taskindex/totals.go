package taskindex

import "slices"

// blockTotals lets a count skip the rows of a block. Open pages of the dashboard repeat their
// counts, and most blocks never change.
type blockTotals struct {
	classes []classTotal
	common  []propertyHash // hashes that all rows have
}

// classTotal is a number of rows in a class. A block can have several totals for one class.
type classTotal struct{ class, rows uint32 }

// totals returns the totals of the block, and computes them if it has changed.
func (b *block) totals() *blockTotals {
	if b.cached != nil {
		return b.cached
	}
	totals := &blockTotals{common: slices.Clone(b.hashesOf(&b.rows[0]))}
	// recent is a small cache in place of a map: by the low bits of a class, it has the index of
	// its total. After a miss, the class gets a further total.
	var recent [64]int
	for i := range b.rows {
		r := &b.rows[i]
		slot := &recent[int(r.class)%len(recent)]
		if len(totals.classes) == 0 || totals.classes[*slot].class != r.class {
			*slot = len(totals.classes)
			totals.classes = append(totals.classes, classTotal{class: r.class})
		}
		totals.classes[*slot].rows++
		if hashes := b.hashesOf(r); !containsAll(hashes, totals.common) {
			totals.common = slices.DeleteFunc(totals.common, func(n propertyHash) bool { return !slices.Contains(hashes, n) })
		}
	}
	b.cached = totals
	return totals
}
