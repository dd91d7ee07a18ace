package active

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Queues applies the limits of queues, keys, needs and requirements. The placement counts these, so
// this table only checks commands against it, and loads its records.
type Queues struct {
	rec       record.Records
	placement *placement.Placement
}

// NewQueues returns the queues of a placement that writes to QueueRecords(rec).
func NewQueues(rec record.Records, p *placement.Placement) Queues {
	return Queues{rec: rec, placement: p}
}

// SetQueue applies the command SetQueue. by is the token of the command.
func (l Queues) SetQueue(c *record.SetQueue, by string) record.Result {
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
	if q := l.placement.Queue(c.Name); q != nil {
		to = q.State().Settings
	}
	to.By = by
	if c.Paused != nil {
		to.Paused = *c.Paused
	}
	setLimits(&to.Limits, c.Concurrency, c.Rate)
	setLimits(&to.KeyLimits, c.KeyConcurrency, c.KeyRate)
	l.placement.SetQueue(c.Name, to, c.KeyConcurrency != nil || c.KeyRate != nil)
	return record.Result{Code: record.OK}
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

// TaskAllowed checks that the queue, the key and the needs of a new task stay within the limits on
// their numbers.
func (l Queues) TaskAllowed(o *record.TaskOptions, level uint64) record.Result {
	p, name := l.placement, o.QueueName()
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
func (l Queues) queueAllowed(name string) record.Result {
	if n := len(l.placement.Queues()); n >= record.MaxQueues && l.placement.Queue(name) == nil {
		return record.Refuse(record.Limit, "there are %d queues, which is the limit", n)
	}
	return record.Result{Code: record.OK}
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

// LengthAllowed refuses a task with these options if its queue is full. Below the level
// QueueLimits, MaxLive is the limit of all queues together.
func (l Queues) LengthAllowed(o *record.TaskOptions) record.Result {
	if n := l.placement.Queue(o.QueueName()).Tasks(); n >= record.MaxLive {
		return record.NoRoom("%d tasks of queue %s are waiting or running, which is the limit of a queue", n, o.QueueName())
	}
	return record.Result{Code: record.OK}
}

// Limits of the different combinations of resources and duration that live tasks can have.
const (
	MaxRequirements      = 5_000
	MaxKeyedRequirements = 500 // of tasks with keys, because each start and end of such a task examines all of them
)

// RequirementsAllowed checks the requirements of a submission, also against the state.
func (l Queues) RequirementsAllowed(o *record.TaskOptions, level uint64) record.Result {
	switch r := o.Requires; {
	case r == nil:
		return record.Result{Code: record.OK}
	case level < since.Resources:
		return record.Refuse(record.Invalid, "tasks can ask for resources and state a duration only from feature level %d on", since.Resources)
	case r.Check() != nil || r.Duration < 0 || r.Duration > record.MaxAhead || (r.Duration == 0 && r.None()):
		return record.Refuse(record.Invalid, "the resources or the duration of the task are out of range")
	}
	return l.AddRequirements(&NewRequirements{}, o)
}

// NewRequirements collects the requirements that the submissions of one command would add. all has
// the requirements that no live task has, and keyed those that no live task with a key has.
type NewRequirements struct{ all, keyed []placement.RequirementKey }

// AddRequirements adds the requirements in o, and checks the limits.
func (l Queues) AddRequirements(to *NewRequirements, o *record.TaskOptions) record.Result {
	if o.Requires == nil {
		return record.Result{Code: record.OK}
	}
	key := new(o.Requires.ForPlacement()).Key()
	// add returns the number of requirements after the addition, or 0 if this one is not new.
	add := func(list *[]placement.RequirementKey, keyed bool) int {
		if l.placement.HasRequirement(key, keyed) || slices.Contains(*list, key) {
			return 0
		}
		*list = append(*list, key)
		return l.placement.Requirements(keyed) + len(*list)
	}
	switch {
	case add(&to.all, false) > MaxRequirements:
		return record.Crowded("waiting and running tasks have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxRequirements)
	case o.Key != "" && add(&to.keyed, true) > MaxKeyedRequirements:
		return record.Crowded("waiting and running tasks with keys have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxKeyedRequirements)
	}
	return record.Result{Code: record.OK}
}
