package taskindex

import "farm/scheduler"

// A query over finished tasks first selects the classes that can match its filter, and then scans
// the table for their rows. The scan is divided into steps with limited work, between which log
// entries can be applied.

// selection has the classes of finished tasks that can match a filter.
type selection struct {
	byID  []*class  // nil for other classes
	bits  classBits // to skip the blocks without a selected class
	tasks uint64    // in all selected classes
	byRow bool      // the namespaces of each row of a pooled class must be checked; see pool.go
}

func (sel *selection) add(c *class) {
	if missing := int(c.id) + 1 - len(sel.byID); missing > 0 {
		sel.byID = append(sel.byID, make([]*class, missing)...)
	}
	sel.byID[c.id] = c
	setBit(sel.bits[:], uint64(c.id))
	sel.tasks += c.tasks
}

// has reports whether the class with an ID is selected. It compares the classes themselves, because
// a new class can have got the ID of a selected one.
func (sel *selection) has(d *contents, class uint32) bool {
	return int(class) < len(sel.byID) && sel.byID[class] == d.classes.byID[class]
}

func (r *reader) selectClasses(f *filter) *selection {
	sel := &selection{}
	r.eachClass(func(c *class) {
		if !f.matchesExceptNamespaces(&c.traits) {
			return
		}
		switch {
		case c.pooled:
			sel.add(c)
			sel.byRow = sel.byRow || f.namespaces != nil || !f.matchesNamespaces(c.scope)
		case f.matchesNamespaces(c.scope):
			sel.add(c)
		}
	})
	return sel
}

// scan visits the rows of the selected classes that have the hashes and times of a filter, the
// newest first.
type scan struct {
	filter    *filter
	selection *selection
	below     position // the scan continues before this position
	// visit returns its work in rows, and whether the scan continues. If it is nil, the scan only
	// counts the rows.
	visit func(*scheduler.State, position) (work int, more bool)
	// counted receives the class of each counted row if the selection is checked by row. It can be
	// nil.
	counted func(*class)

	count  uint64
	work   int  // of the current step
	paused bool // the step has used up its work, and the scan needs another one
}

func (sc *scan) run(r *reader) {
	if sc.below.finished >= sc.filter.until {
		sc.below = position{finished: sc.filter.until}
	}
	sc.paused = sc.selection.tasks > 0
	for sc.paused && r.err == nil {
		sc.work, sc.paused = 0, false
		r.step(func(*scheduler.State) {
			r.data.table.blocksBefore(sc.below, func(b *block, rows []row) bool { return sc.readBlock(r.data, b, rows) })
		})
	}
}

// readBlock visits or counts the matching ones of some rows of a block. It reports whether the step
// continues with the next block.
func (sc *scan) readBlock(d *contents, b *block, rows []row) bool {
	if !b.summary.mayHave(&sc.selection.bits, sc.filter.hashes) {
		return true
	}
	hashes, since := sc.filter.hashes, sc.filter.since
	onlyCounts := sc.visit == nil && !sc.selection.byRow
	// To count a whole block whose rows all have the hashes and times, its totals suffice.
	if onlyCounts && len(rows) == len(b.rows) && rows[0].finished >= since && containsAll(b.totals().common, hashes) {
		for _, total := range b.totals().classes {
			if sc.selection.has(d, total.class) {
				sc.count += uint64(total.rows)
			}
		}
		return sc.spend(len(rows), b, &rows[0])
	}
	for i := len(rows) - 1; i >= 0; i-- {
		row := &rows[i]
		if row.finished < since { // all further rows are older still
			return false
		}
		if !sc.selection.has(d, row.class) || !containsAll(b.hashesOf(row), hashes) {
			continue
		}
		if sc.selection.byRow && !sc.matchesNamespaces(b, row) {
			continue
		}
		if sc.visit == nil {
			sc.count++
			if sc.counted != nil {
				sc.counted(sc.selection.byID[row.class])
			}
			continue
		}
		if work, more := sc.visit(d.state, b.positionOf(row)); !more || !sc.spend(work, b, row) {
			return false
		}
	}
	return sc.spend(len(rows), b, &rows[0])
}

// matchesNamespaces reports whether a row of a selected class has namespaces that the filter
// accepts.
func (sc *scan) matchesNamespaces(b *block, r *row) bool {
	c := sc.selection.byID[r.class]
	if !c.pooled {
		return true
	}
	sc.work += rowCheckWork
	return sc.filter.matchesNamespaces(unpooled(c.scope, b.namespaces(r)))
}

// spend counts the work up to a row, and reports whether the step may continue.
func (sc *scan) spend(work int, b *block, last *row) bool {
	sc.work += work
	if sc.work >= stepWork {
		sc.below, sc.paused = b.positionOf(last), true
	}
	return !sc.paused
}
