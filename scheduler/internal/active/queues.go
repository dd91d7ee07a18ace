package active

import (
	"slices"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Queues checks commands against the limits on the numbers of queues, keys, sets of needs and
// requirements. A key groups tasks of a queue under limits of their own. Needs are the capabilities
// that a task demands of its worker, and requirements are its CPUs, memory, further resources and
// duration. The placement has all of these and counts them, so this table has no data of its own.
type Queues struct {
	rec       record.Records
	placement *placement.Placement
}

// NewQueues returns the queues of a placement that writes to QueueRecords(rec).
func NewQueues(rec record.Records, p *placement.Placement) Queues {
	return Queues{rec: rec, placement: p}
}

// SetQueue applies the command SetQueue. by is the token of the command.
func (q Queues) SetQueue(cmd *record.SetQueue, by string) record.Result {
	if !record.ValidName(cmd.Name) {
		return record.Refuse(record.Invalid, "%q is not a valid name of a queue: use 1 to %d letters, digits, '.', '_' and '-'", cmd.Name, record.MaxIDBytes)
	}
	for _, concurrency := range []*uint32{cmd.Concurrency, cmd.KeyConcurrency} {
		if concurrency != nil && *concurrency > record.MaxLive {
			return record.Refuse(record.Invalid, "the limit of running attempts is too high: use at most %d", record.MaxLive)
		}
	}
	for _, rate := range []*record.Rate{cmd.Rate, cmd.KeyRate} {
		if rate == nil {
			continue
		}
		if r := rate.Allowed(); r.Code != record.OK {
			return r
		}
	}
	if r := q.queueAllowed(cmd.Name); r.Code != record.OK {
		return r
	}
	// The fields that are nil in the command keep their values.
	var settings placement.Settings
	if queue := q.placement.Queue(cmd.Name); queue != nil {
		settings = queue.State().Settings
	}
	settings.By = by
	if cmd.Paused != nil {
		settings.Paused = *cmd.Paused
	}
	setLimits(&settings.Limits, cmd.Concurrency, cmd.Rate)
	setLimits(&settings.KeyLimits, cmd.KeyConcurrency, cmd.KeyRate)
	changesKeyLimits := cmd.KeyConcurrency != nil || cmd.KeyRate != nil
	q.placement.SetQueue(cmd.Name, settings, changesKeyLimits)
	return record.Result{Code: record.OK}
}

// setLimits changes the limits that are not nil.
func setLimits(limits *placement.Limits, concurrency *uint32, rate *record.Rate) {
	if concurrency != nil {
		limits.Concurrency = *concurrency
	}
	if rate != nil {
		limits.Rate = placement.Rate(*rate)
	}
}

// TaskAllowed checks that the queue, the key and the needs of a new task stay within the limits on
// their numbers.
func (q Queues) TaskAllowed(options *record.TaskOptions, level uint64) record.Result {
	name := options.QueueName()
	if r := q.queueAllowed(name); r.Code != record.OK {
		return r
	}
	queue := q.placement.Queue(name) // nil if it is new
	if hasNewKey := options.Key != "" && !queue.HasKey(options.Key); hasNewKey {
		if q.placement.Keys() >= MaxKeys(level) {
			return record.RefuseTemporarily("%d keys are in use, which is the limit", q.placement.Keys())
		}
		if queue != nil && queue.Keys() >= record.MaxKeys {
			return record.RefuseTemporarily("%d keys are in use in queue %s, which is the limit", queue.Keys(), name)
		}
	}
	if q.placement.NeedsSets() >= MaxNeedsSets && !q.placement.HasNeeds(options.Needs) {
		return record.RefuseTemporarily("waiting and running tasks have %d different sets of needs, which is the limit", q.placement.NeedsSets())
	}
	return record.Result{Code: record.OK}
}

// queueAllowed checks that a queue exists or can be created.
func (q Queues) queueAllowed(name string) record.Result {
	if n := len(q.placement.Queues()); n >= record.MaxQueues && q.placement.Queue(name) == nil {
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

// LengthAllowed refuses a task with these options if its queue is full. It needs no feature level:
// below the level QueueLimits, State.checkTaskLimits has already limited all queues together to
// MaxLive.
func (q Queues) LengthAllowed(options *record.TaskOptions) record.Result {
	if n := q.placement.Queue(options.QueueName()).Tasks(); n >= record.MaxLive {
		return record.NoRoom("%d tasks of queue %s are waiting or running, which is the limit of a queue", n, options.QueueName())
	}
	return record.Result{Code: record.OK}
}

// Limits of the different combinations of resources and duration that live tasks can have.
const (
	MaxRequirements      = 5_000
	MaxKeyedRequirements = 500 // of tasks with keys, because each start and end of such a task examines all of them
)

// RequirementsAllowed checks that the requirements of a submission are valid, and stay within the
// limits on their number.
func (q Queues) RequirementsAllowed(options *record.TaskOptions, level uint64) record.Result {
	requires := options.Requires
	if requires == nil {
		return record.Result{Code: record.OK}
	}
	if level < since.Resources {
		return record.Refuse(record.Invalid, "tasks can ask for resources and state a duration only from feature level %d on", since.Resources)
	}
	isEmpty := requires.Duration == 0 && requires.None()
	if requires.Check() != nil || requires.Duration < 0 || requires.Duration > record.MaxAhead || isEmpty {
		return record.Refuse(record.Invalid, "the resources or the duration of the task are out of range")
	}
	return q.AddRequirements(&NewRequirements{}, options)
}

// NewRequirements collects the requirements that the submissions of one command would add.
type NewRequirements struct {
	all   []placement.RequirementKey // those that no live task has
	keyed []placement.RequirementKey // those that no live task with a key has
}

// AddRequirements enters the requirements of one submission in added, and checks that all of them
// together stay within the limits.
func (q Queues) AddRequirements(added *NewRequirements, options *record.TaskOptions) record.Result {
	if options.Requires == nil {
		return record.Result{Code: record.OK}
	}
	forPlacement := options.Requires.ForPlacement()
	requirement := forPlacement.Key()
	// addExceeds adds the requirement to a list if it is new, and reports whether that exceeds a
	// limit.
	addExceeds := func(list *[]placement.RequirementKey, onlyKeyed bool, limit int) bool {
		if q.placement.HasRequirement(requirement, onlyKeyed) || slices.Contains(*list, requirement) {
			return false
		}
		*list = append(*list, requirement)
		return q.placement.Requirements(onlyKeyed)+len(*list) > limit
	}
	const ofAllTasks, ofKeyedTasks = false, true
	if addExceeds(&added.all, ofAllTasks, MaxRequirements) {
		return record.RefuseTemporarily("waiting and running tasks have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxRequirements)
	}
	if options.Key != "" && addExceeds(&added.keyed, ofKeyedTasks, MaxKeyedRequirements) {
		return record.RefuseTemporarily("waiting and running tasks with keys have %d different combinations of CPUs, memory, resources and duration, which is the limit: round the amounts up to fewer sizes", MaxKeyedRequirements)
	}
	return record.Result{Code: record.OK}
}
