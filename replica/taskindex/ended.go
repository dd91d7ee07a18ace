package taskindex

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/api"
	"farm/scheduler"
)

// A list of all states has the unfinished tasks first, and then the finished ones. A task that ends
// between two pages moves from one part to the other, but must appear once. So the time of the
// first page decides: the second part has the tasks that had ended by then. Each page of the first
// part begins with the tasks that have ended since the previous page without having had their turn.
//
// The unfinished tasks are listed by their Order, which is the number of their submission.
// endedTasks in cursor.go has the progress among the tasks that have ended meanwhile.

// searchLiveAndEnded searches the first part, and moves the cursor to the second one if the page
// has space.
func (q *searcher) searchLiveAndEnded() {
	ended := &q.cursor.ended
	if ended.at.id != "" { // the previous page has ended in the middle of the ended tasks
		q.listEnded()
	}
	if !q.pageIsOpen() {
		return
	}
	// The time is at least 1, because 0 stands for the time before the first page.
	q.step(func(s *scheduler.State) { ended.until = max(s.Clock, 1) })
	if ended.firstPage == 0 { // this is the first page
		ended.firstPage, ended.passed = ended.until, ended.until
	}
	// Begin above all tasks that have ended by now.
	ended.at = position{finished: ended.until + 1}
	q.listEnded()
	if !q.pageIsOpen() {
		return
	}
	startOrder := q.cursor.order
	firstResult := len(q.list.Tasks)
	q.searchLive()
	q.addMissed(startOrder, firstResult)
	q.cursor.finished.finished = ended.firstPage + 1 // the second part has the tasks that had ended at the first page
}

// eachEnded visits the tasks that have ended after cursor.ended.passed and below a position, the
// newest first.
func (q *searcher) eachEnded(below position, visit func(*scheduler.State, position) (work int, more bool)) {
	f := *q.filter
	f.since = max(f.since, q.cursor.ended.passed+1)
	isEmptyRange := below.finished <= f.since && below.id == ""
	if !isEmptyRange {
		sc := scan{filter: &f, selection: q.selectClasses(&f), below: below, visit: visit}
		sc.run(q.reader)
	}
}

// listEnded lists the tasks that have ended since the previous page, unless the cursor had passed
// them before.
func (q *searcher) listEnded() {
	ended := &q.cursor.ended
	q.eachEnded(ended.at, func(s *scheduler.State, p position) (work int, more bool) {
		if !q.fitsOnPage() {
			return 0, false
		}
		ended.at = p
		t := s.Task(p.id)
		if t == nil {
			return missingTaskWork, true
		}
		// List the task if it existed at the first page, and the cursor had not reached it.
		if t.Order > q.cursor.order && t.Submitted <= ended.firstPage {
			q.add(s, t)
		}
		q.work += recordWork(t)
		return recordWork(t), true
	})
	if q.pageIsOpen() { // all tasks that had ended by ended.until are passed
		*ended = endedTasks{firstPage: ended.firstPage, passed: ended.until}
	}
}

// addMissed adds the tasks that have ended during searchLive before it reached them. That search
// began behind startOrder, and its first result has the index firstResult in the page. If the page
// gets too long, the next one has the rest.
func (q *searcher) addMissed(startOrder uint64, firstResult int) {
	reachedOrder := q.cursor.order
	if q.pageIsOpen() { // searchLive has reached the end
		reachedOrder = math.MaxUint64
	}
	q.eachEnded(endOfTable, func(s *scheduler.State, p position) (work int, more bool) {
		t := s.Task(p.id)
		if t == nil {
			return missingTaskWork, true
		}
		if startOrder < t.Order && t.Order <= reachedOrder && t.Submitted <= q.cursor.ended.firstPage {
			q.add(s, t)
		}
		return recordWork(t), true
	})
	added := q.list.Tasks[firstResult:]
	slices.SortFunc(added, func(a, b *api.Task) int { return cmp.Compare(a.Order, b.Order) })
	switch {
	case len(q.list.Tasks) > q.limit: // cut the page, and move the cursor back to its last unfinished task
		q.list.Tasks = q.list.Tasks[:q.limit]
		q.cursor.order = startOrder
		if firstResult < q.limit {
			q.cursor.order = q.list.Tasks[q.limit-1].Order
		}
		q.list.Next = q.cursor.String()
	case len(added) > 0 && q.pageIsOpen():
		q.cursor.order = max(q.cursor.order, added[len(added)-1].Order)
	}
}
