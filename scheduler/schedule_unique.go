package scheduler

// A task holds its unique key for a period from its submission, and a schedule submits each task a
// little late. Take an hourly schedule with a key for one hour. If the task for 9:00 was 20 ms late
// and that for 10:00 only 5 ms, the second would find the key held. So a schedule measures the
// period between its own times. For all other submissions, the key stays held for the whole period.

// scheduledPeriod is the period of a unique key for the schedule whose task has begun it.
type scheduledPeriod struct {
	schedule string // empty if no schedule has begun the period
	until    int64  // calendar time
}

// submitForTime is submitScheduled for the task of one calendar time.
func (s *State) submitForTime(x *Schedule, t *Submit, at int64) Result {
	u, keys := t.Options.unique(), &s.uniqueKeys
	if s.Level < uniqueSchedules || u == nil || u.While != WhilePeriod {
		return s.submitScheduled(x, t)
	}
	old, _ := keys.owner(u.Key)
	isOver := old.while == WhilePeriod && old.scheduled.schedule == x.Name && old.scheduled.until <= at
	if isOver {
		keys.remove(u.Key, &old)
	}
	r := s.submitScheduled(x, t)
	switch {
	case r.Code == OK:
		keys.setScheduled(u.Key, scheduledPeriod{schedule: x.Name, until: at + u.Period})
	case isOver:
		keys.put(u.Key, &old)
	}
	return r
}

// setScheduled records that the task of a schedule has just taken a key.
func (k *uniqueKeys) setScheduled(key string, period scheduledPeriod) {
	if h, held := k.owner(key); held {
		k.remove(key, &h)
		h.scheduled = period
		k.put(key, &h)
	}
}
