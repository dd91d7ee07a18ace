package active

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Queues carries out SetQueue, checks the limits of the queues in the placement, and loads them.
type Queues struct {
	rec       record.Records
	placement *placement.Placement
}

// HasRoomFor checks that there is room for a task with these needs, queue and key.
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

// RoomInQueue refuses a task with these options if its queue is full. Below the level
// QueueLimits, MaxLive is the limit of all queues together.
func (l Queues) LengthAllowed(o *record.TaskOptions) record.Result {
	if n := l.placement.Queue(o.QueueName()).Tasks(); n >= record.MaxLive {
		return record.NoRoom("%d tasks of queue %s are waiting or running, which is the limit of a queue", n, o.QueueName())
	}
	return record.Result{Code: record.OK}
}

// ---- commands ----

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

func (l Queues) loadQueue(b []byte) error {
	r := wire.NewReader(b)
	by, v := record.ReadOwner(r)
	if v != record.RecordVersion {
		return &record.VersionError{What: "queue record", Got: v, Want: record.RecordVersion}
	}
	q := placement.QueueRecord{Name: r.String()}
	q.By, q.Paused, q.Limits, q.KeyLimits, q.Next = by, r.Bool(), readLimits(r), readLimits(r), r.Int()
	l.placement.LoadQueue(q)
	return r.Done()
}

// ServedVersion is the record format of a key that has had attempts since the level FairKeys.
const ServedVersion = 2

func (l Queues) loadKey(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != ServedVersion {
		return &record.VersionError{What: "key record", Got: v, Want: ServedVersion}
	}
	k := placement.KeyRecord{Queue: r.String(), Name: r.String(), Next: r.Int()}
	if v == ServedVersion {
		k.Served = r.Uint()
	}
	l.placement.LoadKey(k)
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

// queueRecords implements placement.Store.
type queueRecords struct{ rec record.Records }

func keyKey(queue, key string) string { return "K/" + queue + "/" + key }

func (r queueRecords) DeleteQueue(name string) { r.rec.Delete("Q/" + name) }

func (r queueRecords) DeleteKey(queue, name string) { r.rec.Delete(keyKey(queue, name)) }

func (r queueRecords) PutQueue(q placement.QueueRecord) {
	b := wire.AppendString(append(record.AppendOwner(nil, q.By), record.RecordVersion), q.Name)
	b = wire.AppendBool(b, q.Paused)
	b = appendLimits(appendLimits(b, q.Limits), q.KeyLimits)
	r.rec.Put("Q/"+q.Name, wire.AppendInt(b, q.Next))
}

func (r queueRecords) PutKey(k placement.KeyRecord) {
	version := byte(record.RecordVersion)
	if k.Served > 0 {
		version = ServedVersion
	}
	b := wire.AppendString(append([]byte(nil), version), k.Queue)
	b = wire.AppendInt(wire.AppendString(b, k.Name), k.Next)
	if k.Served > 0 {
		b = wire.AppendUint(b, k.Served)
	}
	r.rec.Put(keyKey(k.Queue, k.Name), b)
}

func appendLimits(b []byte, l placement.Limits) []byte {
	return (*record.Rate)(&l.Rate).Append(wire.AppendUint(b, uint64(l.Concurrency)))
}

const sharePrefix = "Y/"

func needsSideVersion(s placement.Share) bool { return s.Side != 0 || s.Pool != "" }

func appendShare(b []byte, s placement.Share) []byte {
	b = wire.AppendBool(wire.AppendString(wire.AppendString(wire.AppendString(b, s.Owner), s.Queue), s.Needs), s.Counted)
	if needsSideVersion(s) {
		b = wire.AppendString(append(b, byte(s.Side)), s.Pool)
	}
	return b
}

func shareKey(s placement.Share) string {
	hash := chunk.HashOf(appendShare(nil, s))
	return sharePrefix + string(hash[:])
}

func (r queueRecords) PutShare(s placement.ShareRecord) {
	version := byte(record.RecordVersion)
	if needsSideVersion(s.Share) {
		version = SideVersion
	}
	r.rec.Put(shareKey(s.Share), wire.AppendUint(appendShare([]byte{version}, s.Share), s.Served))
}

func (r queueRecords) DeleteShare(s placement.Share) { r.rec.Delete(shareKey(s)) }

// QueueRecords returns the store in which the placement keeps its queues, keys and shares.
func QueueRecords(rec record.Records) placement.Store { return queueRecords{rec} }

// NewQueues returns the queues of a placement that writes to QueueRecords(rec).
func NewQueues(rec record.Records, p *placement.Placement) Queues {
	return Queues{rec: rec, placement: p}
}

// Load gives the placement its queues, keys and shares.
func (l Queues) Load() error {
	if err := record.LoadEach(l.rec, "Q/", l.loadQueue); err != nil {
		return err
	}
	if err := record.LoadEach(l.rec, "K/", l.loadKey); err != nil {
		return err
	}
	return record.LoadEach(l.rec, sharePrefix, l.loadShare)
}
