package taskindex

import (
	"slices"
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

// The index does not follow unfinished tasks. A query that needs them uses a census: a snapshot of
// all of them, grouped into classes. Taking a census reads each task, so queries share it for a
// lifetime that grows with the number of tasks.
//
// A step is one call of reader.step, during which the state does not change. It counts at most
// stepTasks tasks, and is unrelated to the steps of loops.

const (
	// censusAgePerTask is the time for which queries share a census, for each task in it. It is
	// far longer than counting a task takes, so counting needs a fixed, small part of a processor,
	// however many tasks and queries there are.
	censusAgePerTask = int64(50 * time.Microsecond)
	// censusGrace is the multiple of that time up to which a query still uses the census, and
	// leaves the new count to Index.Run. A page of the dashboard that repeats its query therefore
	// does not wait for a count.
	censusGrace = 2
	// censusKept is the time after which the memory of a census is released.
	censusKept = int64(time.Minute)
)

// census describes the unfinished tasks at about one time. It does not change once it is complete.
type census struct {
	takenAt     int64  // log time
	lastOrder   uint64 // tasks with a higher Order (the number of their submission) are missing
	lacksTimers bool   // the tasks that wait for their first start time are missing
	rows        []liveRow
	hashes      []propertyHash // of all rows, one row after the other
	classes     classes
	oldest      []submission // the oldest task of each class, by ID of the class
	jobs        map[string]*liveJob
}

// liveRow describes one unfinished task.
type liveRow struct {
	order     uint64
	submitted int64
	key       string
	class     uint32
	hashEnd   uint32 // end of its range in census.hashes, which begins at the end of the previous row's
}

type submission struct {
	at   int64
	task string
}

// recentCensus returns a recent census. If one step can count all tasks, the census is always new.
func (r *reader) recentCensus() *census {
	c, lifetime := r.lastCensus()
	switch {
	case c == nil || r.now-c.takenAt >= censusGrace*lifetime:
		return r.renewCensus()
	// The census is due, but still usable, so leave the new count to Index.Run. A reader that skips
	// the timers does not ask for that count, which would include them.
	case r.now-c.takenAt >= lifetime && !r.skipsTimers:
		select {
		case r.index.recount <- r.now:
		default: // a count is requested already
		}
	}
	return c
}

// lastCensus returns the census that queries can share, or nil, and the age at which the next is
// due.
func (r *reader) lastCensus() (c *census, lifetime int64) {
	r.step(func(s *scheduler.State) {
		last := r.data.census.Load()
		if last == nil || (last.lacksTimers && !r.skipsTimers) {
			return
		}
		// A census that one step can take is not shared, but taken anew for each query.
		if tasks := min(liveTasks(s), len(last.rows)); tasks > stepTasks {
			c, lifetime = last, int64(tasks)*censusAgePerTask
		}
	})
	return c, lifetime
}

func liveTasks(s *scheduler.State) int { return int(s.Counts().Queued + s.Counts().Running) }

// renewCensus takes a census, unless another reader has just done so.
func (r *reader) renewCensus() *census {
	r.index.counting.Lock()
	defer r.index.counting.Unlock()
	if c, lifetime := r.lastCensus(); c != nil && r.now-c.takenAt < lifetime {
		return c
	}
	c := &census{takenAt: r.now, jobs: map[string]*liveJob{}}
	var live int
	r.step(func(s *scheduler.State) { c.lastOrder, live = s.Order, liveTasks(s) })
	if !r.skipsTimers {
		c.rows = make([]liveRow, 0, live)
	}
	after := uint64(0) // Order of the last counted task
	for more := true; more && after < c.lastOrder && r.err == nil; {
		r.step(func(s *scheduler.State) {
			reasons := s.WaitReasons()
			after, more = s.LiveFrom(after, stepTasks, func(t *record.Task) bool {
				if r.skipsTimers && awaitsStartTime(t, s.Clock) {
					c.lacksTimers = true
					return true
				}
				c.add(t, reasons.Of(t))
				if t.Job != "" && t.State == record.Running {
					c.jobs[t.Job].stragglers.add(s, t, r.now)
				}
				return true
			})
		})
	}
	c.lastOrder = max(c.lastOrder, after)
	if r.err == nil {
		r.data.census.Store(c)
	}
	return c
}

// awaitsStartTime reports whether a task waits for the time of its first attempt.
func awaitsStartTime(t *record.Task, now int64) bool { return t.NotBefore > now && t.Attempt == 0 }

func (c *census) add(t *record.Task, wait record.WaitReason) {
	traits := traitsOf(t, wait)
	class := c.classes.add(&traits)
	id := class.id
	if t.Job != "" {
		if c.jobs[t.Job] == nil {
			c.jobs[t.Job] = &liveJob{}
		}
		c.jobs[t.Job].add(t, class)
	}
	switch {
	case int(id) == len(c.oldest): // the first task of a new class
		c.oldest = append(c.oldest, submission{at: t.Submitted, task: t.ID})
	case t.Submitted < c.oldest[id].at:
		c.oldest[id] = submission{at: t.Submitted, task: t.ID}
	}
	c.hashes = appendHashes(c.hashes, t, "")
	row := liveRow{order: t.Order, submitted: t.Submitted, class: id, hashEnd: uint32(len(c.hashes))}
	if t.Options != nil {
		row.key = t.Options.Key
	}
	c.rows = append(c.rows, row)
}

// eachMatch calls fn with the Order of each task behind the given Order that matched a filter at
// the time of the census, until fn returns false.
func (c *census) eachMatch(f *filter, after uint64, fn func(order uint64) bool) {
	wanted := make([]bool, len(c.classes.byID)) // by ID of the class
	for id, class := range c.classes.byID {
		wanted[id] = f.matchesTraits(&class.traits)
	}
	if !slices.Contains(wanted, true) {
		return
	}
	hashStart := uint32(0)
	for _, row := range c.rows {
		matches := row.order > after && wanted[row.class] && f.matchesTime(row.submitted) &&
			containsAll(c.hashes[hashStart:row.hashEnd], f.hashes)
		if matches && !fn(row.order) {
			return
		}
		hashStart = row.hashEnd
	}
}
