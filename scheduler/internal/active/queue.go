package active

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// QueueList carries out SetQueue, checks the limits of the queues in the placement, and loads them.
type QueueList struct{ Placement *placement.Placement }

// HasRoomFor checks that there is room for a task with these needs, queue and key.
func (l QueueList) HasRoomFor(o *record.TaskOptions, level uint64) record.Result {
	p, name := l.Placement, o.QueueName()
	if r := l.queueAllowed(name); r.Code != record.OK {
		return r
	}
	switch q := p.Queue(name); {
	case o.Key == "" || q.HasKey(o.Key):
	case p.Keys() >= MaxKeys(level):
		return record.Crowded("%d keys are in use, which is the limit", p.Keys())
	case q != nil && q.Keys() >= record.MaxKeys:
		return record.Crowded("%d keys are in use in queue %s, which is the limit", q.Keys(), name)
	}
	if p.NeedsSets() >= MaxNeedsSets && !p.HasNeeds(o.Needs) {
		return record.Crowded("waiting and running tasks have %d different sets of needs, which is the limit", p.NeedsSets())
	}
	return record.Result{Code: record.OK}
}

// queueAllowed checks that a queue exists or can be created.
func (l QueueList) queueAllowed(name string) record.Result {
	if n := len(l.Placement.Queues()); n >= record.MaxQueues && l.Placement.Queue(name) == nil {
		return record.Refuse(record.Limit, "there are %d queues, which is the limit", n)
	}
	return record.Result{Code: record.OK}
}

// RoomInQueue refuses a task with these options if its queue is full. Below the level
// QueueLimits, MaxLive is the limit of all queues together.
func (l QueueList) RoomInQueue(o *record.TaskOptions) record.Result {
	if n := l.Placement.Queue(o.QueueName()).Tasks(); n >= record.MaxLive {
		return record.NoRoom("%d tasks of queue %s are waiting or running, which is the limit of a queue", n, o.QueueName())
	}
	return record.Result{Code: record.OK}
}

// ---- commands ----

func (l QueueList) SetQueue(c *record.SetQueue, by string) record.Result {
	if !record.ValidName(c.Name) {
		return record.Refuse(record.Invalid, "%q is not a valid name of a queue: use 1 to %d letters, digits, '.', '_' and '-'", c.Name, record.MaxIDBytes)
	}
	for _, n := range []*uint32{c.Concurrency, c.KeyConcurrency} {
		if n != nil && *n > record.MaxLive {
			return record.Refuse(record.Invalid, "the limit of running attempts is too high: use at most %d", record.MaxLive)
		}
	}
	for _, rate := range []*record.Rate{c.Rate, c.KeyRate} {
		if rate == nil {
			continue
		}
		if r := rate.Allowed(); r.Code != record.OK {
			return r
		}
	}
	if r := l.queueAllowed(c.Name); r.Code != record.OK {
		return r
	}
	var to placement.Settings
	if q := l.Placement.Queue(c.Name); q != nil {
		to = q.State().Settings
	}
	to.By = by
	if c.Paused != nil {
		to.Paused = *c.Paused
	}
	setLimits(&to.Limits, c.Concurrency, c.Rate)
	setLimits(&to.KeyLimits, c.KeyConcurrency, c.KeyRate)
	l.Placement.SetQueue(c.Name, to, c.KeyConcurrency != nil || c.KeyRate != nil)
	return record.Result{Code: record.OK}
}

func (l QueueList) LoadQueue(b []byte) error {
	r := wire.NewReader(b)
	by, v := record.ReadOwner(r)
	if v != record.RecordVersion {
		return &record.VersionError{What: "queue record", Got: v, Want: record.RecordVersion}
	}
	q := placement.QueueRecord{Name: r.String()}
	q.By, q.Paused, q.Limits, q.KeyLimits, q.Next = by, r.Bool(), readLimits(r), readLimits(r), r.Int()
	l.Placement.LoadQueue(q)
	return r.Done()
}

// ServedVersion is the record format of a key that has had attempts since the level FairKeys.
const ServedVersion = 2

func (l QueueList) LoadKey(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != ServedVersion {
		return &record.VersionError{What: "key record", Got: v, Want: ServedVersion}
	}
	k := placement.KeyRecord{Queue: r.String(), Name: r.String(), Next: r.Int()}
	if v == ServedVersion {
		k.Served = r.Uint()
	}
	l.Placement.LoadKey(k)
	return r.Done()
}

// setLimits changes the limits that are not nil.
func setLimits(l *placement.Limits, concurrency *uint32, rate *record.Rate) {
	if concurrency != nil {
		l.Concurrency = *concurrency
	}
	if rate != nil {
		l.Rate = placement.Rate(*rate)
	}
}

func readLimits(r *wire.Reader) placement.Limits {
	return placement.Limits{Concurrency: uint32(r.Uint()), Rate: placement.Rate(record.ReadRate(r))}
}

// MaxKeys returns the greatest number of keys of all queues.
func MaxKeys(level uint64) int {
	if level < since.QueueLimits {
		return record.MaxKeys
	}
	return record.MaxKeysTotal
}

// MaxNeedsSets is the number of different sets of needs that live tasks can have.
const MaxNeedsSets = 1_000
