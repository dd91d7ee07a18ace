package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/wire"
)

// DefaultQueue is the queue of tasks that name none.
const DefaultQueue = "default"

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

// queue is a named group of tasks with common limits.
type queue struct {
	name      string
	by        string // token that last changed the settings; empty without settings
	paused    bool
	limits    LimiterSettings
	keyLimits LimiterSettings // limits of each key
	limiter   limiter
	tasks     int // live tasks
	delayed   int // tasks that wait for their time, included in tasks
	awaiting  int // tasks that wait for other tasks, included in tasks
	keyHeld   int // candidates whose key is at a limit
	subqueues []*subqueue
	keys      map[string]*key

	dirty, stored, gone bool
}

// roomInQueue refuses a task with these options if its queue is full. Below the level
// QueueLimits, MaxLive is the limit of all queues together.
func (p *placement) roomInQueue(o *TaskOptions) Result {
	name := DefaultQueue
	if o != nil {
		name = cmp.Or(o.Queue, name)
	}
	if q := p.queue(name); q != nil && q.tasks >= MaxLive {
		return noRoom("%d tasks of queue %s are waiting or running, which is the limit of a queue", q.tasks, name)
	}
	return Result{Code: OK}
}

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
	Parked    int // parked tasks, see parked.go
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

func (r *Rate) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(r.Count))
	b = wire.AppendInt(b, r.Period)
	return wire.AppendUint(b, uint64(r.Burst))
}

func readRate(r *wire.Reader) Rate {
	return Rate{Count: uint32(r.Uint()), Period: r.Int(), Burst: uint32(r.Uint())}
}

func (b *LimiterSettings) append(to []byte) []byte {
	return b.Rate.append(wire.AppendUint(to, uint64(b.Concurrency)))
}

func readLimits(r *wire.Reader) LimiterSettings {
	return LimiterSettings{Concurrency: uint32(r.Uint()), Rate: readRate(r)}
}

// ---- commands ----

func (p *placement) setQueue(c *SetQueue, by string) Result {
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
	if r := p.queueAllowed(c.Name); r.Code != OK {
		return r
	}
	q := p.openQueue(c.Name)
	q.by = by
	if c.Paused != nil {
		q.paused = *c.Paused
	}
	q.limits.set(c.Concurrency, c.Rate)
	q.keyLimits.set(c.KeyConcurrency, c.KeyRate)
	p.applyLimits(&q.limiter)
	if c.KeyConcurrency != nil || c.KeyRate != nil {
		for _, k := range q.keysByName() {
			p.applyLimits(&k.limiter)
			p.removeIdleKey(k)
		}
	}
	p.removeIdleQueue(q)
	return Result{Code: OK}
}

func (b *LimiterSettings) set(concurrency *uint32, rate *Rate) {
	if concurrency != nil {
		b.Concurrency = *concurrency
	}
	if rate != nil {
		b.Rate = *rate
	}
}

// queueAllowed checks that a queue exists or can be created.
func (p *placement) queueAllowed(name string) Result {
	if p.queue(name) == nil && len(p.queues) >= MaxQueues {
		return refuse(Limit, "there are %d queues, which is the limit", len(p.queues))
	}
	return Result{Code: OK}
}

func (p *placement) queueIndex(name string) (int, bool) {
	return slices.BinarySearchFunc(p.queues, name, func(q *queue, name string) int { return strings.Compare(q.name, name) })
}

// queue returns a queue, or nil if it is unknown.
func (p *placement) queue(name string) *queue {
	if i, there := p.queueIndex(name); there {
		return p.queues[i]
	}
	return nil
}

func (p *placement) openQueue(name string) *queue {
	i, there := p.queueIndex(name)
	if there {
		return p.queues[i]
	}
	q := &queue{name: name, keys: map[string]*key{}}
	q.limiter = limiter{queue: q, heapIndex: -1}
	p.queues = slices.Insert(p.queues, i, q)
	return q
}

// plain reports whether the queue is not paused and has no limits.
func (q *queue) plain() bool { return !q.paused && q.limits.none() && q.keyLimits.none() }

// removeIdleQueue removes the record of a queue without settings. It removes the queue itself
// if it has no tasks and keys either.
func (p *placement) removeIdleQueue(q *queue) {
	if !q.plain() {
		return
	}
	q.by = ""
	if q.stored {
		q.stored = false
		p.rec.Delete("Q/" + q.name)
	}
	if i, there := p.queueIndex(q.name); there && q.tasks == 0 && len(q.keys) == 0 && q.name != DefaultQueue {
		q.gone = true
		p.queues = slices.Delete(p.queues, i, i+1)
	}
}

// ---- records ----

func (p *placement) touchLimiter(l *limiter) {
	if k := l.key; k != nil {
		if !k.dirty {
			k.dirty = true
			p.dirtyKeys = append(p.dirtyKeys, k)
		}
		return
	}
	if q := l.queue; !q.dirty {
		q.dirty = true
		p.dirtyQueues = append(p.dirtyQueues, q)
	}
}

// settleQueues writes the changed queues and keys to the records.
func (p *placement) settleQueues() {
	for _, q := range p.dirtyQueues {
		if q.dirty = false; !q.gone && !q.plain() {
			p.rec.Put("Q/"+q.name, q.append(nil))
			q.stored = true
		}
	}
	for _, k := range p.dirtyKeys {
		at := keyKey(k.limiter.queue.name, k.name)
		switch k.dirty = false; {
		case k.gone:
		case k.limiter.next > 0 || k.served > 0:
			p.rec.Put(at, k.append(nil))
			k.stored = true
		case k.stored:
			p.rec.Delete(at)
			k.stored = false
		}
	}
	p.dirtyQueues, p.dirtyKeys = p.dirtyQueues[:0], p.dirtyKeys[:0]
}

func (q *queue) append(b []byte) []byte {
	b = wire.AppendString(append(appendOwner(b, q.by), recordVersion), q.name)
	b = wire.AppendBool(b, q.paused)
	b = q.limits.append(b)
	b = q.keyLimits.append(b)
	return wire.AppendInt(b, q.limiter.next)
}

func (p *placement) loadQueue(b []byte) error {
	r := wire.NewReader(b)
	by, v := readOwner(r)
	if v != recordVersion {
		return &VersionError{"queue record", v, recordVersion}
	}
	q := p.openQueue(r.String())
	q.stored, q.by = true, by
	q.paused, q.limits, q.keyLimits, q.limiter.next = r.Bool(), readLimits(r), readLimits(r), r.Int()
	return r.Done()
}

// servedVersion is the record format of a key that has had attempts since the level FairKeys.
const servedVersion = 2

func (k *key) append(b []byte) []byte {
	if k.served > 0 {
		b = append(b, servedVersion)
	} else {
		b = append(b, recordVersion)
	}
	b = wire.AppendString(b, k.limiter.queue.name)
	b = wire.AppendString(b, k.name)
	b = wire.AppendInt(b, k.limiter.next)
	if k.served > 0 {
		b = wire.AppendUint(b, k.served)
	}
	return b
}

func (p *placement) loadKey(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != recordVersion && v != servedVersion {
		return &VersionError{"key record", v, servedVersion}
	}
	k := p.openKey(p.openQueue(r.String()), r.String())
	k.stored, k.limiter.next = true, r.Int()
	if v == servedVersion {
		k.served = r.Uint()
	}
	return r.Done()
}

// loadLimiters blocks the limiters whose limits are reached. All other objects must be loaded.
func (p *placement) loadLimiters() {
	for _, q := range p.queues {
		p.updateLimiter(&q.limiter)
		for _, k := range q.keysByName() {
			p.updateLimiter(&k.limiter)
			p.removeIdleKey(k)
		}
	}
}

// ---- queries ----
