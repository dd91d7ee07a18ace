package taskindex

import "slices"

// blockTotals lets a count skip the rows of a block. Open pages of the dashboard repeat their
// counts, and most blocks never change.
type blockTotals struct {
	classes []classTotal
	common  []name // names that all rows have
}

type classTotal struct{ class, rows uint32 }

// totals returns the totals of the block, and computes them if it has changed.
func (b *block) totals() *blockTotals {
	if b.cached != nil {
		return b.cached
	}
	t := &blockTotals{common: slices.Clone(b.namesOf(&b.rows[0]))}
	var recent [64]int // index in t.classes, by the low bits of a class; a miss only repeats the class
	for i := range b.rows {
		r := &b.rows[i]
		at := &recent[int(r.class)%len(recent)]
		if len(t.classes) == 0 || t.classes[*at].class != r.class {
			*at, t.classes = len(t.classes), append(t.classes, classTotal{class: r.class})
		}
		t.classes[*at].rows++
		if names := b.namesOf(r); !containsAll(names, t.common) {
			t.common = slices.DeleteFunc(t.common, func(n name) bool { return !slices.Contains(names, n) })
		}
	}
	b.cached = t
	return t
}
