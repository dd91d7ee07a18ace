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

// searchLiveAndEnded searches the first part, and moves the cursor to the second one if the page
// has space.
func (q *searcher) searchLiveAndEnded() {
	e := &q.cursor.ended
	if e.at.id != "" { // the previous page has ended in the middle of the ended tasks
		q.passEnded()
	}
	if !q.open() {
		return
	}
	// The time is at least 1, because 0 stands for the time before the first page.
	q.step(func(s *scheduler.State) { e.until = max(s.Clock, 1) })
	if e.begun == 0 {
		e.begun, e.passed = e.until, e.until
	}
	e.at = place{finished: e.until + 1}
	q.passEnded()
	if !q.open() {
		return
	}
	after, first := q.cursor.order, len(q.list.Tasks)
	q.searchLive()
	q.addMissed(after, first)
	q.cursor.finished.finished = e.begun + 1 // the second part has the tasks that had ended at the first page
}

// eachEnded visits the tasks that have ended after cursor.ended.passed and before a place, the
// newest first.
func (q *searcher) eachEnded(below place, visit func(*scheduler.State, place) (work int, more bool)) {
	f := *q.filter
	f.since = max(f.since, q.cursor.ended.passed+1)
	if below.finished > f.since || below.id != "" {
		sc := scan{filter: &f, selection: q.selectClasses(&f), below: below, visit: visit}
		sc.run(q.reader)
	}
}

// passEnded lists the tasks that have ended since the previous page, unless the cursor had passed
// them before.
func (q *searcher) passEnded() {
	e := &q.cursor.ended
	q.eachEnded(e.at, func(s *scheduler.State, p place) (work int, more bool) {
		if !q.fitsOnPage() {
			return 0, false
		}
		e.at = p
		t := s.Task(p.id)
		if t == nil {
			return 1, true
		}
		// List the task if it existed at the first page, and the cursor had not reached it.
		if t.Order > q.cursor.order && t.Submitted <= e.begun {
			q.add(s, t)
		}
		q.work += recordWork(t)
		return recordWork(t), true
	})
	if q.open() {
		*e = endedTasks{begun: e.begun, passed: e.until}
	}
}

// addMissed adds the tasks that have ended during searchLive before it reached them. after is the
// Order behind which that search began, and first is the position in the page of its first result.
// If the page gets too long, the next one has the rest.
func (q *searcher) addMissed(after uint64, first int) {
	last := q.cursor.order
	if q.open() {
		last = math.MaxUint64
	}
	q.eachEnded(place{finished: math.MaxInt64}, func(s *scheduler.State, p place) (work int, more bool) {
		t := s.Task(p.id)
		if t == nil {
			return 1, true
		}
		if after < t.Order && t.Order <= last && t.Submitted <= q.cursor.ended.begun {
			q.add(s, t)
		}
		return recordWork(t), true
	})
	added := q.list.Tasks[first:]
	slices.SortFunc(added, func(a, b *api.Task) int { return cmp.Compare(a.Order, b.Order) })
	switch {
	case len(q.list.Tasks) > q.limit:
		q.list.Tasks = q.list.Tasks[:q.limit]
		q.cursor.order = after
		if first < q.limit {
			q.cursor.order = q.list.Tasks[q.limit-1].Order
		}
		q.list.Next = q.cursor.String()
	case len(added) > 0 && q.open():
		q.cursor.order = max(q.cursor.order, added[len(added)-1].Order)
	}
}
