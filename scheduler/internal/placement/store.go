package placement

// The caller rebuilds most of a Placement from its own records of tasks and workers. Only the
// settings of queues, the state of rates and the last turns of keys and shares need records here. A
// change marks its queue, key or share as dirty, and Settle writes all of these at once. The Load
// methods read the records back, and Loaded completes the loading.

// Store keeps the durable part of queues, keys and shares.
type Store interface {
	PutQueue(QueueRecord)
	DeleteQueue(name string)
	PutKey(KeyRecord)
	DeleteKey(queue, name string)
	PutShare(ShareRecord)
	DeleteShare(Share)
}

// QueueRecord is the durable part of a queue that is paused or has limits.
type QueueRecord struct {
	Name string
	Settings
	Next int64 // log time at which its rate makes the next attempt due; see limiter.nextDue
}

// KeyRecord is the durable part of a key. A key has none while Next and Served are 0.
type KeyRecord struct {
	Queue, Name string
	Next        int64  // log time at which its rate makes the next attempt due; see limiter.nextDue
	Served      uint64 // turn order that Release gave when its last attempt ended
}

func (q *Queue) record() QueueRecord {
	return QueueRecord{Name: q.name, Settings: q.settings, Next: q.limiter.nextDue}
}

func (k *key) record() KeyRecord {
	return KeyRecord{Queue: k.limiter.queue.name, Name: k.name, Next: k.limiter.nextDue, Served: k.lastTurn}
}

// markLimiterDirty notes that Settle must write the key or the queue of a limiter.
func (p *Placement) markLimiterDirty(l *limiter) {
	if k := l.key; k != nil {
		if !k.dirty {
			k.dirty = true
			p.dirtyKeys = append(p.dirtyKeys, k)
		}
		return
	}
	if queue := l.queue; !queue.dirty {
		queue.dirty = true
		p.dirtyQueues = append(p.dirtyQueues, queue)
	}
}

// Settle writes the changed queues, keys and shares to the Store.
func (p *Placement) Settle() {
	for _, queue := range p.dirtyQueues {
		queue.dirty = false
		if !queue.removed && !queue.isUnrestricted() {
			p.store.PutQueue(queue.record())
			queue.stored = true
		}
	}
	for _, k := range p.dirtyKeys {
		k.dirty = false
		if k.removed {
			continue
		}
		if k.limiter.nextDue > 0 || k.lastTurn > 0 {
			p.store.PutKey(k.record())
			k.stored = true
		} else if k.stored {
			p.store.DeleteKey(k.limiter.queue.name, k.name)
			k.stored = false
		}
	}
	for _, s := range p.dirtyShares {
		s.dirty = false
		// A share without subqueues has been removed since its change.
		if s.subqueueCount > 0 {
			p.store.PutShare(s.ShareRecord)
			s.stored = true
		}
	}
	p.dirtyQueues = p.dirtyQueues[:0]
	p.dirtyKeys = p.dirtyKeys[:0]
	p.dirtyShares = p.dirtyShares[:0]
}

// Unsettled returns the number of queues, keys and shares that have changed since the last Settle.
func (p *Placement) Unsettled() int {
	return len(p.dirtyQueues) + len(p.dirtyKeys) + len(p.dirtyShares)
}

// LoadQueue adds a queue from the Store, before any task joins.
func (p *Placement) LoadQueue(record QueueRecord) {
	queue := p.openQueue(record.Name)
	queue.stored = true
	queue.settings = record.Settings
	queue.limiter.nextDue = record.Next
}

// LoadKey adds a key from the Store, before any task joins.
func (p *Placement) LoadKey(record KeyRecord) {
	k := p.openKey(p.openQueue(record.Queue), record.Name)
	k.stored = true
	k.limiter.nextDue = record.Next
	k.lastTurn = record.Served
}

// LoadShare adds a share from the Store, before any task joins.
func (p *Placement) LoadShare(record ShareRecord) {
	p.shares[record.Share] = &share{ShareRecord: record, stored: true}
}

// Loaded blocks the queues, keys and jobs whose limits are reached. Call it when all records, tasks
// and bookings are loaded.
func (p *Placement) Loaded() {
	for _, queue := range p.queues {
		p.updateLimiter(&queue.limiter)
		for _, sub := range queue.subqueues {
			if sub.job != nil {
				p.updateLimiter(&sub.job.limiter)
			}
		}
		for _, k := range queue.keysByName() {
			p.updateLimiter(&k.limiter)
			p.removeIdleKey(k)
		}
	}
}
