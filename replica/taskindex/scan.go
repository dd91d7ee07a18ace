package taskindex

import "farm/scheduler"

// selection has the classes of finished tasks that can match a filter.
type selection struct {
	byID  []*class // nil for other classes; a later class can have the ID of a selected one
	bits  classBits
	tasks uint64
	byRow bool // only some tasks of its pooled classes match
}

func (sel *selection) add(c *class) {
	// Grow the slice up to the ID.
	sel.byID = append(sel.byID, make([]*class, max(int(c.id)+1-len(sel.byID), 0))...)
	sel.byID[c.id] = c
	setBit(sel.bits[:], uint64(c.id))
	sel.tasks += c.tasks
}

func (sel *selection) has(d *contents, class uint32) bool {
	return int(class) < len(sel.byID) && sel.byID[class] == d.classes.byID[class]
}

func (r *reader) selectClasses(f *filter) *selection {
	sel := &selection{}
	r.eachClass(func(c *class) {
		switch {
		case !f.hasAllButNamespaces(&c.traits): // no task of the class can match
		case c.pooled:
			sel.add(c)
			sel.byRow = sel.byRow || f.namespaces != nil || !f.hasNamespaces(c.scope)
		case f.hasNamespaces(c.scope):
			sel.add(c)
		}
	})
	return sel
}

// scan visits the rows of the selected classes that have the names and times of a filter, the
// newest first.
type scan struct {
	filter    *filter
	selection *selection
	below     place // the scan continues before this place
	// visit returns its work in rows, and whether the scan continues. nil: only count the rows.
	visit func(*scheduler.State, place) (work int, more bool)
	// counted receives the class of each counted row if the selection is checked by row. It can be
	// nil.
	counted func(*class)

	count  uint64
	work   int  // of the current step
	paused bool // the step has ended before the scan
}

func (sc *scan) run(r *reader) {
	if sc.below.finished >= sc.filter.until {
		sc.below = place{finished: sc.filter.until}
	}
	// paused is true as long as the scan needs another step.
	for sc.paused = sc.selection.tasks > 0; sc.paused && r.err == nil; {
		sc.work, sc.paused = 0, false
		r.step(func(*scheduler.State) {
			r.data.table.blocksBefore(sc.below, func(b *block, rows []row) bool { return sc.readBlock(r.data, b, rows) })
		})
	}
}

// readBlock reports whether the step continues with the next block.
func (sc *scan) readBlock(d *contents, b *block, rows []row) bool {
	if !b.summary.mayHave(&sc.selection.bits, sc.filter.names) {
		return true
	}
	names, since := sc.filter.names, sc.filter.since
	countsClasses := sc.visit == nil && !sc.selection.byRow
	// To count a whole block whose rows all have the names and times, its totals suffice.
	if countsClasses && len(rows) == len(b.rows) && rows[0].finished >= since && containsAll(b.totals().common, names) {
		for _, t := range b.totals().classes {
			if sc.selection.has(d, t.class) {
				sc.count += uint64(t.rows)
			}
		}
		return sc.spend(len(rows), b, &rows[0])
	}
	for i := len(rows) - 1; i >= 0; i-- {
		row := &rows[i]
		switch {
		case row.finished < since:
			return false
		case !sc.selection.has(d, row.class) || !containsAll(b.namesOf(row), names): // the row does not match
		case sc.selection.byRow && !sc.hasNamespaces(b, row): // its namespaces do not match
		case sc.visit == nil:
			sc.count++
			if sc.counted != nil {
				sc.counted(sc.selection.byID[row.class])
			}
		default:
			if work, more := sc.visit(d.state, b.place(row)); !more || !sc.spend(work, b, row) {
				return false
			}
		}
	}
	return sc.spend(len(rows), b, &rows[0])
}

// hasNamespaces reports whether a row of a selected class has namespaces that the filter accepts.
func (sc *scan) hasNamespaces(b *block, r *row) bool {
	c := sc.selection.byID[r.class]
	if !c.pooled {
		return true
	}
	sc.work += rowCheckWork
	return sc.filter.hasNamespaces(unpooled(c.scope, b.namespaces(r)))
}

// spend counts the work up to a row, and reports whether the step may continue.
func (sc *scan) spend(work int, b *block, last *row) bool {
	sc.work += work
	if sc.work >= stepWork {
		sc.below, sc.paused = b.place(last), true
	}
	return !sc.paused
}
