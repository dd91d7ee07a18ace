package placement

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
	Next int64 // the memory of its rate, see limiter.next
}

// KeyRecord is the durable part of a key. A key has none while Next and Served are 0.
type KeyRecord struct {
	Queue, Name string
	Next        int64  // the memory of its rate, see limiter.next
	Served      uint64 // order that Release gave when its last attempt ended
}

func (q *Queue) record() QueueRecord { return QueueRecord{q.name, q.settings, q.limiter.next} }

func (k *key) record() KeyRecord {
	return KeyRecord{k.limiter.queue.name, k.name, k.limiter.next, k.served}
}

func (p *Placement) touchLimiter(l *limiter) {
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

// Settle writes the changed queues, keys and shares to the Store.
func (p *Placement) Settle() {
	for _, q := range p.dirtyQueues {
		q.dirty = false
		if !q.gone && !q.plain() {
			p.store.PutQueue(q.record())
			q.stored = true
		}
	}
	for _, k := range p.dirtyKeys {
		k.dirty = false
		switch {
		case k.gone:
		case k.limiter.next > 0 || k.served > 0:
			p.store.PutKey(k.record())
			k.stored = true
		case k.stored:
			p.store.DeleteKey(k.limiter.queue.name, k.name)
			k.stored = false
		}
	}
	for _, s := range p.dirtyShares {
		s.dirty = false
		// A share without subqueues has been removed since its change.
		if s.subqueues > 0 {
			p.store.PutShare(s.ShareRecord)
			s.stored = true
		}
	}
	p.dirtyQueues, p.dirtyKeys, p.dirtyShares = p.dirtyQueues[:0], p.dirtyKeys[:0], p.dirtyShares[:0]
}

// Unsettled returns the number of queues, keys and shares that have changed since the last Settle.
func (p *Placement) Unsettled() int {
	return len(p.dirtyQueues) + len(p.dirtyKeys) + len(p.dirtyShares)
}

// LoadQueue adds a queue from the Store, before any task joins.
func (p *Placement) LoadQueue(r QueueRecord) {
	q := p.openQueue(r.Name)
	q.stored, q.settings, q.limiter.next = true, r.Settings, r.Next
}

// LoadKey adds a key from the Store, before any task joins.
func (p *Placement) LoadKey(r KeyRecord) {
	k := p.openKey(p.openQueue(r.Queue), r.Name)
	k.stored, k.limiter.next, k.served = true, r.Next, r.Served
}

// LoadShare adds a share from the Store, before any task joins.
func (p *Placement) LoadShare(r ShareRecord) {
	p.shares[r.Share] = &share{ShareRecord: r, stored: true}
}

// Loaded blocks the queues, keys and jobs whose limits are reached. Call it when all records, tasks
// and bookings are loaded.
func (p *Placement) Loaded() {
	for _, q := range p.queues {
		p.updateLimiter(&q.limiter)
		for _, sub := range q.subqueues {
			if sub.job != nil {
				p.updateLimiter(&sub.job.limiter)
			}
		}
		for _, k := range q.keysByName() {
			p.updateLimiter(&k.limiter)
			p.removeIdleKey(k)
		}
	}
}
