package scheduler

import (
	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// DefaultQueue is the queue of tasks that name none.
const DefaultQueue = placement.DefaultQueue

// queue returns the name of the queue of a task with these options. o can be nil.
func (o *TaskOptions) queue() string {
	if o == nil || o.Queue == "" {
		return DefaultQueue
	}
	return o.Queue
}

// Limits of queues.
const (
	MaxQueues   = 1_000   // queues that have live tasks or limits, or are paused
	MaxKeys     = 100_000 // keys of one queue that have live tasks, or whose rate still counts
	MaxKeyBytes = 256     // bytes of a key or a unique key
	MaxBusiest  = 20      // keys that QueueInfo lists

	// MaxKeysTotal is the number of keys of all queues. Below the level QueueLimits, MaxKeys applies
	// to all queues together.
	MaxKeysTotal = 125_000
)

// QueueInfo describes a queue for people. It only counts tasks that need a worker.
type QueueInfo struct {
	Name      string
	By        string // token that last changed the settings
	Paused    bool
	Limits    LimiterSettings
	KeyLimits LimiterSettings
	Waiting   int // tasks that wait for a worker, their turn or a limit
	Running   int
	Delayed   int // tasks that wait for their time or for other tasks
	Limited   int // waiting tasks that a limit or the pause holds back, included in Waiting
	Parked    int // parked tasks, see retention_parked.go
	Keys      int // known keys
	Busiest   []KeyInfo
}

// KeyInfo is a key of a queue with its numbers of tasks.
type KeyInfo struct {
	Key              string
	Running, Waiting int
}

// SetQueue changes settings of a queue. It does not change those that are nil.
type SetQueue struct {
	Name           string
	Paused         *bool
	Concurrency    *uint32
	Rate           *Rate
	KeyConcurrency *uint32 // of each key, like KeyRate
	KeyRate        *Rate
}

// Bits for the settings that a SetQueue has in the log.
const (
	setsPaused = 1 << iota
	setsConcurrency
	setsRate
	setsKeyConcurrency
	setsKeyRate
)

// AppendTo implements Command.
func (c *SetQueue) AppendTo(b []byte) []byte {
	b = wire.AppendString(append(b, cmdSetQueue), c.Name)
	sets := len(b)
	b = append(b, 0)
	if c.Paused != nil {
		b[sets] |= setsPaused
		b = wire.AppendBool(b, *c.Paused)
	}
	number := func(flag byte, n *uint32) {
		if n != nil {
			b[sets] |= flag
			b = wire.AppendUint(b, uint64(*n))
		}
	}
	rate := func(flag byte, r *Rate) {
		if r != nil {
			b[sets] |= flag
			b = r.append(b)
		}
	}
	number(setsConcurrency, c.Concurrency)
	rate(setsRate, c.Rate)
	number(setsKeyConcurrency, c.KeyConcurrency)
	rate(setsKeyRate, c.KeyRate)
	return b
}

func readSetQueue(r *wire.Reader) Command {
	c := &SetQueue{Name: r.String()}
	sets := r.Byte()
	if sets&setsPaused != 0 {
		c.Paused = new(r.Bool())
	}
	number := func(flag byte, to **uint32) {
		if sets&flag != 0 {
			*to = new(uint32(r.Uint()))
		}
	}
	rate := func(flag byte, to **Rate) {
		if sets&flag != 0 {
			*to = new(readRate(r))
		}
	}
	number(setsConcurrency, &c.Concurrency)
	rate(setsRate, &c.Rate)
	number(setsKeyConcurrency, &c.KeyConcurrency)
	rate(setsKeyRate, &c.KeyRate)
	return c
}

// queueList carries out SetQueue, checks the limits of the queues in the placement, and loads them.
type queueList struct{ placement *placement.Placement }

// hasRoomFor checks that there is room for a task with these needs, queue and key.
func (l queueList) hasRoomFor(o *TaskOptions, level uint64) Result {
	p, name := l.placement, o.queue()
	if r := l.queueAllowed(name); r.Code != OK {
		return r
	}
	switch q := p.Queue(name); {
	case o.Key == "" || q.HasKey(o.Key):
	case p.Keys() >= maxKeys(level):
		return crowded("%d keys are in use, which is the limit", p.Keys())
	case q != nil && q.Keys() >= MaxKeys:
		return crowded("%d keys are in use in queue %s, which is the limit", q.Keys(), name)
	}
	if p.NeedsSets() >= MaxNeedsSets && !p.HasNeeds(o.Needs) {
		return crowded("waiting and running tasks have %d different sets of needs, which is the limit", p.NeedsSets())
	}
	return Result{Code: OK}
}

// queueAllowed checks that a queue exists or can be created.
func (l queueList) queueAllowed(name string) Result {
	if n := len(l.placement.Queues()); n >= MaxQueues && l.placement.Queue(name) == nil {
		return refuse(Limit, "there are %d queues, which is the limit", n)
	}
	return Result{Code: OK}
}

// roomInQueue refuses a task with these options if its queue is full. Below the level
// QueueLimits, MaxLive is the limit of all queues together.
func (l queueList) roomInQueue(o *TaskOptions) Result {
	if n := l.placement.Queue(o.queue()).Tasks(); n >= MaxLive {
		return noRoom("%d tasks of queue %s are waiting or running, which is the limit of a queue", n, o.queue())
	}
	return Result{Code: OK}
}

// ---- commands ----

func (l queueList) setQueue(c *SetQueue, by string) Result {
	if !ValidName(c.Name) {
		return refuse(Invalid, "%q is not a valid name of a queue: use 1 to %d letters, digits, '.', '_' and '-'", c.Name, MaxIDBytes)
	}
	for _, n := range []*uint32{c.Concurrency, c.KeyConcurrency} {
		if n != nil && *n > MaxLive {
			return refuse(Invalid, "the limit of running attempts is too high: use at most %d", MaxLive)
		}
	}
	for _, rate := range []*Rate{c.Rate, c.KeyRate} {
		if rate == nil {
			continue
		}
		if r := rate.allowed(); r.Code != OK {
			return r
		}
	}
	if r := l.queueAllowed(c.Name); r.Code != OK {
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
	return Result{Code: OK}
}

// ---- records ----

// queueRecords implements placement.Store.
type queueRecords struct{ rec Records }

func keyKey(queue, key string) string { return "K/" + queue + "/" + key }

func (r queueRecords) DeleteQueue(name string) { r.rec.Delete("Q/" + name) }

func (r queueRecords) DeleteKey(queue, name string) { r.rec.Delete(keyKey(queue, name)) }

func (r queueRecords) PutQueue(q placement.QueueRecord) {
	b := wire.AppendString(append(appendOwner(nil, q.By), recordVersion), q.Name)
	b = wire.AppendBool(b, q.Paused)
	b = appendLimits(appendLimits(b, q.Limits), q.KeyLimits)
	r.rec.Put("Q/"+q.Name, wire.AppendInt(b, q.Next))
}

func (l queueList) loadQueue(b []byte) error {
	r := wire.NewReader(b)
	by, v := readOwner(r)
	if v != recordVersion {
		return &VersionError{"queue record", v, recordVersion}
	}
	q := placement.QueueRecord{Name: r.String()}
	q.By, q.Paused, q.Limits, q.KeyLimits, q.Next = by, r.Bool(), readLimits(r), readLimits(r), r.Int()
	l.placement.LoadQueue(q)
	return r.Done()
}

// servedVersion is the record format of a key that has had attempts since the level FairKeys.
const servedVersion = 2

func (r queueRecords) PutKey(k placement.KeyRecord) {
	version := byte(recordVersion)
	if k.Served > 0 {
		version = servedVersion
	}
	b := wire.AppendString(append([]byte(nil), version), k.Queue)
	b = wire.AppendInt(wire.AppendString(b, k.Name), k.Next)
	if k.Served > 0 {
		b = wire.AppendUint(b, k.Served)
	}
	r.rec.Put(keyKey(k.Queue, k.Name), b)
}

func (l queueList) loadKey(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != servedVersion {
		return &VersionError{"key record", v, servedVersion}
	}
	k := placement.KeyRecord{Queue: r.String(), Name: r.String(), Next: r.Int()}
	if v == servedVersion {
		k.Served = r.Uint()
	}
	l.placement.LoadKey(k)
	return r.Done()
}
