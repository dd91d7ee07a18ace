package taskindex

import (
	"time"

	"farm/scheduler"
	"farm/scheduler/record"
)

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

// census describes the unfinished tasks at about one time. It does not change.
type census struct {
	taken   int64  // log time
	last    uint64 // tasks with a higher Order are missing
	partial bool   // the tasks that wait for their first start time are missing
	rows    []liveRow
	names   []name
	classes classes
	oldest  []submission // by ID of the class
	jobs    map[string]*liveJob
}

type liveRow struct {
	order     uint64
	submitted int64
	key       string
	class     uint32
	nameEnd   uint32 // end of its range in census.names, which begins at the end of the previous row's
}

type submission struct {
	at   int64
	task string
}

// census returns a recent census. If one step can count all tasks, the census is always new.
func (r *reader) census() *census {
	c, lifetime := r.lastCensus()
	switch {
	case c == nil || r.now-c.taken >= censusGrace*lifetime:
		return r.renewCensus()
	// Run would count the timers, which this reader does not need.
	case r.now-c.taken >= lifetime && !r.skipsTimers:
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
		if old := r.data.census.Load(); old != nil && (r.skipsTimers || !old.partial) {
			// A census of fewer tasks is not shared, but taken anew for each query.
			if n := min(liveTasks(s), len(old.rows)); n > stepTasks {
				c, lifetime = old, int64(n)*censusAgePerTask
			}
		}
	})
	return c, lifetime
}

func liveTasks(s *scheduler.State) int { return int(s.Counts().Queued + s.Counts().Running) }

// renewCensus takes a census, unless another reader has just done so.
func (r *reader) renewCensus() *census {
	r.index.counting.Lock()
	defer r.index.counting.Unlock()
	if c, lifetime := r.lastCensus(); c != nil && r.now-c.taken < lifetime {
		return c
	}
	c, live := &census{taken: r.now, jobs: map[string]*liveJob{}}, 0
	r.step(func(s *scheduler.State) { c.last, live = s.Order, liveTasks(s) })
	if !r.skipsTimers {
		c.rows = make([]liveRow, 0, live)
	}
	after := uint64(0)
	for more := true; more && after < c.last && r.err == nil; {
		r.step(func(s *scheduler.State) {
			reasons := s.WaitReasons()
			after, more = s.LiveFrom(after, stepTasks, func(t *record.Task) bool {
				if r.skipsTimers && sleeps(t, s.Clock) {
					c.partial = true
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
	c.last = max(c.last, after)
	if r.err == nil {
		r.data.census.Store(c)
	}
	return c
}

// sleeps reports whether a task waits for the time of its first attempt.
func sleeps(t *record.Task, now int64) bool { return t.NotBefore > now && t.Attempt == 0 }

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
		c.oldest = append(c.oldest, submission{t.Submitted, t.ID})
	case t.Submitted < c.oldest[id].at:
		c.oldest[id] = submission{t.Submitted, t.ID}
	}
	c.names = appendNames(c.names, t, "")
	row := liveRow{order: t.Order, submitted: t.Submitted, class: id, nameEnd: uint32(len(c.names))}
	if t.Options != nil {
		row.key = t.Options.Key
	}
	c.rows = append(c.rows, row)
}

// each calls fn with the Order of each task that matched a filter, until fn returns false.
func (c *census) each(f *filter, after uint64, fn func(order uint64) bool) {
	wanted, some := make([]bool, len(c.classes.byID)), false
	for id, class := range c.classes.byID {
		wanted[id] = f.hasTraits(&class.traits)
		some = some || wanted[id]
	}
	if !some {
		return
	}
	start := uint32(0)
	for _, row := range c.rows {
		if row.order > after && wanted[row.class] && f.hasTime(row.submitted) && containsAll(c.names[start:row.nameEnd], f.names) && !fn(row.order) {
			return
		}
		start = row.nameEnd
	}
}
