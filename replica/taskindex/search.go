package taskindex

import (
	"cmp"
	"math"
	"slices"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A search returns one page of tasks for each request: first the unfinished tasks, and then the
// finished ones. A page ends at the client's limit, or when it has cost too much work. Its cursor
// tells the next request where to continue.
//
// For example, a client looks for the text "disk full" in the errors of 5,000 failed tasks. The
// index knows which tasks have failed, but only their records have the whole errors. So the first
// request reads at most 2,000 records. If none has the text, the page is empty but has a cursor,
// and the client must ask again. A count of all failed tasks needs no record, so one request
// answers it.
//
// A step here is one short look at the state, during which the state cannot change (reader.step).
// The census is a recent summary of all unfinished tasks, which many queries share.

// MaxExamined is the number of tasks in which one request looks for a text.
const MaxExamined = 2000

// maxPageWork limits the records that one request reads, in the unit of recordWork: rows of the
// table. It ends pages of very large tasks early.
const maxPageWork = 64 * stepWork

// searcher creates one page of a search, or counts its tasks.
type searcher struct {
	*reader
	request *api.SearchTasks
	filter  *filter
	limit   int
	cursor  cursor
	list    *api.TaskList
	listed  map[string]bool // IDs in list; a task that ends between two steps is found twice
	bytes   int             // size of the listed tasks
	work    int             // sum of recordWork
}

func (r *reader) search(request *api.SearchTasks) *api.Reply {
	limit := cmp.Or(request.GetList().GetLimit(), apiconv.DefaultListed)
	if limit > apiconv.MaxListed {
		return apiconv.ErrorReply(api.Code_LIMIT, "the request asks for %d tasks, but a list can have at most %d", limit, apiconv.MaxListed)
	}
	f, filterErr := r.newFilter(request)
	from, cursorErr := parseCursor(request.GetList().GetFrom())
	if err := cmp.Or(filterErr, cursorErr); err != nil {
		return apiconv.ErrorReply(api.Code_INVALID, "%v", err)
	}
	q := &searcher{reader: r, request: request, filter: f, limit: int(limit), cursor: from, list: &api.TaskList{}, listed: map[string]bool{}}
	// Find out which of the two parts, the unfinished and the finished tasks, can have matches.
	isInFirstPart := from.finished.id == ""
	live := isInFirstPart && !f.state.Final() && (f.cause == "" || f.retrying)
	finished := (f.state == anyState || f.state.Final()) && f.waiting == "" && !f.retrying
	switch {
	case live && finished && !request.Count:
		q.searchLiveAndEnded()
	case live:
		q.searchLive()
	}
	if q.pageIsOpen() && finished {
		q.list.Indexing = r.indexing
		q.searchFinished()
	}
	return &api.Reply{Result: &api.Reply_Tasks{Tasks: q.list}}
}

// pageIsOpen reports whether the search goes on. A page has ended once it has the cursor for the
// next one.
func (q *searcher) pageIsOpen() bool { return q.err == nil && q.list.Next == "" }

// needsRecords reports whether the index alone cannot answer the request.
func (q *searcher) needsRecords() bool { return !q.request.Count || q.filter.readsErrors() }

// fitsOnPage reports whether the page has space for a task that the search has found. If not, it
// ends the page.
func (q *searcher) fitsOnPage() bool {
	if len(q.list.Tasks) == q.limit || q.list.Examined == MaxExamined || q.bytes >= apiconv.MaxListBytes || q.work >= maxPageWork {
		q.list.Next = q.cursor.String()
	}
	return q.pageIsOpen()
}

// add lists or counts a task if its error matches. The caller has checked the other conditions.
func (q *searcher) add(s *scheduler.State, t *record.Task) {
	if q.filter.readsErrors() {
		q.list.Examined++
		if !q.filter.matchesError(t) {
			return
		}
	}
	if q.request.Count {
		q.list.Count++
		return
	}
	if q.listed[t.ID] {
		return
	}
	q.listed[t.ID] = true
	listed, size := apiconv.ListedTask(t, q.request.GetList().GetBrief())
	listed.Waiting = s.WaitsFor(t)
	listed.Alone = t.RunsAlone(s.Level)
	listed.Cautions = apiconv.Cautions(s, t, q.now)
	q.list.Tasks = append(q.list.Tasks, listed)
	q.bytes += size
}

// searchFinished lists or counts the finished tasks behind the cursor, the newest first.
func (q *searcher) searchFinished() {
	sc := scan{filter: q.filter, selection: q.selectClasses(q.filter), below: q.cursor.finished}
	f := q.filter
	coversAllTimes := f.since == 0 && min(f.until, sc.below.finished) == math.MaxInt64
	switch {
	case q.needsRecords():
		sc.visit = q.visitFinished
	// All tasks of the selected classes match, so their counts suffice.
	case !sc.selection.byRow && len(f.hashes) == 0 && coversAllTimes:
		q.list.Count += sc.selection.tasks
		return
	}
	sc.run(q.reader)
	q.list.Count += sc.count
}

func (q *searcher) visitFinished(s *scheduler.State, p position) (work int, more bool) {
	if !q.fitsOnPage() {
		return 0, false
	}
	t := s.Task(p.id)
	if t == nil { // a mistake in the index must not end the node
		return missingTaskWork, true
	}
	q.add(s, t)
	q.cursor.finished = p
	q.work += recordWork(t)
	return recordWork(t), true
}

// searchLive searches the unfinished tasks, in their Order (the number of their submission). Most
// pages are full after one step. For the others, the census tells which tasks are worth a look.
func (q *searcher) searchLive() {
	switch {
	case q.filter.state == record.Running || q.request.Worker != "":
		q.visitOrders(q.runningOrders())
		return
	case !q.needsRecords():
		q.countLive()
		return
	}
	after, more := q.visitAfter(q.cursor.order)
	if more {
		after = q.visitCensus(after)
	}
	for more && q.pageIsOpen() { // the tasks that are newer than the census
		after, more = q.visitAfter(after)
	}
}

// countLive counts the unfinished tasks of the census. If the request has an end time (Until),
// countLive also counts the tasks that have arrived since the census. Such a count tells the user
// how many tasks a change of all matching ones will affect.
func (q *searcher) countLive() {
	c := q.recentCensus()
	c.eachMatch(q.filter, q.cursor.order, func(uint64) bool {
		q.list.Count++
		return true
	})
	if q.request.Until == 0 {
		return
	}
	after := max(c.lastOrder, q.cursor.order)
	for more := true; more; {
		after, more = q.visitAfter(after)
	}
}

// visitCensus visits the tasks behind an Order that can match according to the census. It returns
// the Order up to which the census reaches.
func (q *searcher) visitCensus(after uint64) uint64 {
	c := q.recentCensus()
	// Drop the conditions on properties that may have changed since the census.
	f := *q.filter
	f.state, f.retrying = anyState, false
	f.waiting, f.text, f.cause = "", "", ""
	var orders []uint64
	c.eachMatch(&f, after, func(order uint64) bool {
		orders = append(orders, order)
		if len(orders) == stepTasks {
			q.visitOrders(orders)
			orders = orders[:0]
		}
		return q.pageIsOpen()
	})
	q.visitOrders(orders)
	return max(after, c.lastOrder)
}

// visitAfter visits the next unfinished tasks for one step.
func (q *searcher) visitAfter(order uint64) (last uint64, more bool) {
	q.step(func(s *scheduler.State) {
		reasons := s.WaitReasons()
		last, more = s.LiveFrom(order, stepTasks, func(t *record.Task) bool { return q.visitLive(s, t, reasons) })
	})
	return last, more && q.pageIsOpen()
}

// visitOrders visits the tasks with the given ascending Orders that are still unfinished.
func (q *searcher) visitOrders(orders []uint64) {
	for part := range slices.Chunk(orders, stepTasks) {
		q.step(func(s *scheduler.State) {
			reasons := s.WaitReasons()
			for _, order := range part {
				if t := s.LiveAt(order); t != nil && !q.visitLive(s, t, reasons) {
					return
				}
			}
		})
	}
}

// visitLive adds an unfinished task if it matches, and reports whether the search goes on.
func (q *searcher) visitLive(s *scheduler.State, t *record.Task, reasons scheduler.WaitReasons) bool {
	if q.filter.matchesLive(t, reasons) && q.fitsOnPage() {
		q.add(s, t)
		q.cursor.order = t.Order
	}
	return q.pageIsOpen()
}

// runningOrders returns the sorted Orders of the running tasks behind the cursor.
func (q *searcher) runningOrders() (orders []uint64) {
	q.eachWorker(q.request.Worker, func(_ *record.Worker, assigned []*record.Task) {
		for _, t := range assigned {
			if t.Order > q.cursor.order {
				orders = append(orders, t.Order)
			}
		}
	})
	slices.Sort(orders)
	return slices.Compact(orders) // a task can move to another worker between two steps
}

// eachWorker calls fn for one worker, or for all if only is empty, with a step for each.
func (r *reader) eachWorker(only string, fn func(w *record.Worker, assigned []*record.Task)) {
	var ids []string
	r.step(func(s *scheduler.State) {
		for _, w := range s.Workers() {
			if accepts(only, w.ID) && w.Assigned() > 0 {
				ids = append(ids, w.ID)
			}
		}
	})
	for _, id := range ids {
		r.step(func(s *scheduler.State) {
			if w := s.Worker(id); w != nil {
				fn(w, s.Assigned(id))
			}
		})
	}
}
