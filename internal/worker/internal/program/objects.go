package program

import (
	"cmp"
	"container/list"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
)

// This file lets the small namespaces of a deployment share processes. An object is the receiver of
// one namespace in such a process. A namespace has at most one object on a worker, and so has the
// copy for its reads.

const (
	// maxSharedBytes is the size of the largest namespace that shares its process. Decoding more
	// can take longer than the start of a process.
	maxSharedBytes = kinds.SmallObjectBytes
	// objectBytes is what an object counts beside its items, for its records in the worker and in
	// the process.
	objectBytes = 4 << 10
	// All objects together can have 1/cachePart of Limits.CacheBytes.
	cachePart = 2
	// A process whose objects take more than 1/heldPart of the memory of a call must drop some of
	// them. The process measures that memory, because the stored size does not show the objects'
	// caches.
	heldPart = 4
	// An object whose first call takes at least costlyLoad of processor time is costly to load. If
	// its process is busy, it gets a new process instead of moving to another shared one.
	costlyLoad = 5 * time.Millisecond
)

// object is the part of a receiver that matters in a shared process.
type object struct {
	number uint64 // identifies it in its process; 0 without a deployment
	name   string // of the struct
	costly bool   // its first call has taken at least costlyLoad

	lendable bool // it has only stored fields, so reads and calls can share it

	// The agent's lock guards these fields. They are valid between calls.
	home   *process
	bytes  int64
	recent *list.Element
}

// sharing is the part of a process that concerns its objects.
type sharing struct {
	knowsObjects   bool   // its runtime can serve many namespaces
	firstNamespace string // that it has served as a shared process
	servedOthers   bool   // it has served further namespaces
	besideBytes    int64  // size of the other objects, at the start of the present call
	heldBytes      int64  // its last measurement
	outgrown       bool   // that measurement has risen, and is too high

	// The agent's lock guards these fields.
	objectCount int // without that of a running call
	objectBytes int64
	forgotten   []uint64 // objects that the process must drop before its next call
}

// objects has the objects that wait for a call. The agent's lock guards it.
type objects struct {
	byNamespace map[*attempts.CachedNamespace]*receiver
	recent      list.List // of *receiver, the most recently used one first
	bytes       int64
	lastNumber  uint64
}

// add records that a process keeps the object of a namespace.
func (o *objects) add(r *receiver, p *process) {
	if o.byNamespace == nil {
		o.byNamespace = map[*attempts.CachedNamespace]*receiver{}
	}
	ns := r.namespace
	o.forget(ns) // two reads can have run at the same time
	o.byNamespace[ns] = r
	if ns.OnRemove == nil {
		ns.OnRemove = o.forget
	}
	r.home, r.bytes, r.recent = p, ns.ItemBytes+objectBytes, o.recent.PushFront(r)
	o.bytes += r.bytes
	p.objectBytes += r.bytes
	p.objectCount++
}

// take is the opposite of add.
func (o *objects) take(r *receiver) {
	delete(o.byNamespace, r.namespace)
	o.recent.Remove(r.recent)
	o.bytes -= r.bytes
	r.home.objectBytes -= r.bytes
	r.home.objectCount--
}

// forget drops the object of a namespace, if there is one.
func (o *objects) forget(ns *attempts.CachedNamespace) {
	if r := o.byNamespace[ns]; r != nil {
		o.take(r)
		r.home.forgotten = append(r.home.forgotten, r.number)
	}
}

// evict drops the least recently used objects of a process, until so many are left.
func (o *objects) evict(p *process, left int) {
	for e := o.recent.Back(); p.objectCount > left; {
		r := e.Value.(*receiver)
		e = e.Prev()
		if r.home == p {
			o.forget(r.namespace)
		}
	}
}

// limit drops the least recently used objects of all processes, until the others have at most so
// many bytes.
func (o *objects) limit(bytes int64) {
	for o.bytes > bytes {
		o.forget(o.recent.Back().Value.(*receiver).namespace)
	}
}

// isShared reports whether a process with this identity serves any small namespace of its
// deployment.
func (id identity) isShared() bool { return id.deployment != "" && id.namespace == "" }

// sharedIdentity returns the identity of the shared processes that can serve the call.
func (x *execution) sharedIdentity() identity {
	id := x.identity
	id.namespace, id.receiver = "", ""
	return id
}

// takeDeployed is takeIdle for a method of a deployment. The caller must hold the lock.
func (x *execution) takeDeployed() *process {
	ns := x.attempt.Namespace
	x.dropIdle(x.isOutdated)
	x.objects.lastNumber++
	x.method.object = x.objects.lastNumber
	p := x.takeIdle(x.identity)
	if p == nil && ns.ItemBytes <= maxSharedBytes {
		p = x.takeShared()
	}
	x.objects.forget(x.objectKey()) // unless the call has taken it, the object is in another process
	if p != nil {
		x.request.Method.Forget, p.forgotten, p.besideBytes = p.forgotten, nil, p.objectBytes
	}
	return p
}

// isOutdated reports whether the call shows that a process has code that its namespaces have
// stopped using.
func (x *execution) isOutdated(p *process) bool {
	if p.identity.deployment == x.identity.deployment {
		return p.identity.code != x.identity.code
	}
	return p.identity.namespace == x.identity.namespace
}

// takeShared removes a shared process from the pool, and gives it the receiver of the call. It
// prefers the process that has the object, but never waits for it. It returns nil if the call needs
// a new process.
func (x *execution) takeShared() (p *process) {
	id, r := x.sharedIdentity(), x.objects.byNamespace[x.objectKey()]
	hasObject := r != nil && r.name == x.identity.receiver && r.home.identity == id
	x.method.costly = hasObject && r.costly
	switch {
	case hasObject && slices.Contains(x.idle, r.home):
		p = r.home
		x.idle = slices.DeleteFunc(x.idle, func(idle *process) bool { return idle == p })
		x.objects.take(r)
	// A new process for a costly object ends the competition for the busy one.
	case x.method.costly && len(x.idle) < x.receivers:
		return nil
	default:
		p, r = x.takeIdle(id), x.newReceiver()
		x.attempt.Namespace.Unload(warning.SlowNewProcess)
	}
	if p != nil {
		p.receiver = r
		p.servedOthers = p.servedOthers || p.firstNamespace != x.identity.namespace
	}
	return p
}

// recordCost records the processor time of an exchange. It skips the first one of a process, which
// includes the start.
func (x *execution) recordCost(cpu time.Duration) {
	p := x.process
	// A new receiver gets its namespace after its first call.
	hasLoaded := x.method != nil && p.receiver.namespace == nil
	if hasLoaded && p.requests > 1 {
		p.receiver.costly = cpu >= costlyLoad
	}
}

// recordHeld records the memory that a process has measured between two phases.
func (c *exchange) recordHeld(held int64) {
	c.outgrown = c.outgrown || held > max(c.heldBytes, c.memory/heldPart)
	c.heldBytes = held
}

// share decides, after the call of a method, whether the process is shared or serves only this
// namespace. A namespace that has become large keeps the process for itself, because it has the
// decoded fields. The caller must hold the lock.
func (x *execution) share(p *process) {
	r, ns := p.receiver, x.attempt.Namespace
	mayShare := x.identity.deployment != "" && p.knowsObjects
	if !mayShare || ns.ItemBytes > maxSharedBytes {
		p.identity = x.identity
		x.objects.evict(p, 0)
		return
	}
	if p.outgrown {
		wanted := x.memory / heldPart / 2 // leaves space to grow
		// Keep the share of the objects that fits into wanted.
		x.objects.evict(p, int(int64(p.objectCount)*wanted/max(p.heldBytes, wanted, 1)))
	}
	p.identity, p.receiver, p.outgrown = x.sharedIdentity(), nil, false
	p.firstNamespace = cmp.Or(p.firstNamespace, ns.Name)
	x.objects.add(r, p)
	if x.method.removes || r.namespace.Items == nil {
		x.objects.forget(r.namespace)
	}
	x.objects.limit(x.cfg.Limits.CacheBytes / cachePart)
}
