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
// one namespace in such a process. A namespace has at most one object on a worker. The copy of the
// namespace on which reads run (read.go) can have another one.

const (
	// maxSharedBytes is the size of the largest namespace that shares its process. Decoding more
	// can take longer than the start of a process.
	maxSharedBytes = kinds.SmallObjectBytes
	// objectBytes is what an object counts beside its items, for its records in the worker and in
	// the process.
	objectBytes = 4 << 10
	// All objects together can have 1/cacheDivisor of Limits.CacheBytes.
	cacheDivisor = 2
	// A process whose objects take more than 1/heldDivisor of the memory of a call must drop some
	// of them. The process measures that memory, because the stored size does not show the objects'
	// caches.
	heldDivisor = 4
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
	process    *process
	bytes      int64
	lruElement *list.Element
}

// sharing is the part of a process that concerns its objects.
type sharing struct {
	knowsObjects     bool   // its runtime can serve many namespaces
	firstNamespace   string // that it has served as a shared process
	servedOthers     bool   // it has served further namespaces
	otherObjectBytes int64  // size of the other objects, at the start of the present call
	heldBytes        int64  // its last measurement
	outgrown         bool   // that measurement has risen, and is too high

	// The agent's lock guards these fields.
	objectCount int // without that of a running call
	objectBytes int64
	forgotten   []uint64 // objects that the process must drop before its next call
}

// objects has the objects that wait for a call. The agent's lock guards it.
type objects struct {
	byNamespace map[*attempts.CachedNamespace]*receiver
	lru         list.List // of *receiver, the most recently used one first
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
	r.process = p
	r.bytes = ns.ItemBytes + objectBytes
	r.lruElement = o.lru.PushFront(r)
	o.bytes += r.bytes
	p.objectBytes += r.bytes
	p.objectCount++
}

// remove is the opposite of add.
func (o *objects) remove(r *receiver) {
	delete(o.byNamespace, r.namespace)
	o.lru.Remove(r.lruElement)
	o.bytes -= r.bytes
	r.process.objectBytes -= r.bytes
	r.process.objectCount--
}

// forget drops the object of a namespace, if there is one. Its process learns that with the next
// request.
func (o *objects) forget(ns *attempts.CachedNamespace) {
	if r := o.byNamespace[ns]; r != nil {
		o.remove(r)
		r.process.forgotten = append(r.process.forgotten, r.number)
	}
}

// evict drops the least recently used objects of a process, until the given number is left.
func (o *objects) evict(p *process, left int) {
	for e := o.lru.Back(); p.objectCount > left; {
		r := e.Value.(*receiver)
		e = e.Prev()
		if r.process == p {
			o.forget(r.namespace)
		}
	}
}

// evictAll drops all objects of a process.
func (o *objects) evictAll(p *process) { o.evict(p, 0) }

// trimTo drops the least recently used objects of all processes, until the others have at most so
// many bytes.
func (o *objects) trimTo(bytes int64) {
	for o.bytes > bytes {
		o.forget(o.lru.Back().Value.(*receiver).namespace)
	}
}

// isShared reports whether a process with this key serves any small namespace of its
// deployment.
func (k processKey) isShared() bool { return k.deployment != "" && k.namespace == "" }

// sharedKey returns the key of the shared processes that can serve the call.
func (x *execution) sharedKey() processKey {
	key := x.key
	key.namespace, key.receiver = "", ""
	return key
}

// takeDeployed is takeIdle for a method of a deployment. The caller must hold the lock.
func (x *execution) takeDeployed() *process {
	ns := x.attempt.Namespace
	x.dropIdle(x.isOutdated)
	x.objects.lastNumber++
	x.method.objectNumber = x.objects.lastNumber
	p := x.takeIdle(x.key)
	if p == nil && ns.ItemBytes <= maxSharedBytes {
		p = x.takeShared()
	}
	x.objects.forget(x.objectKey()) // unless the call has taken it, the object is in another process
	if p != nil {
		x.request.Method.Forget = p.forgotten
		p.forgotten = nil
		p.otherObjectBytes = p.objectBytes
	}
	return p
}

// isOutdated reports whether the call shows that an idle process is obsolete: it has another
// version of the deployment, or has served the namespace before it got this deployment.
func (x *execution) isOutdated(p *process) bool {
	if p.key.deployment == x.key.deployment {
		return p.key.codeKey != x.key.codeKey
	}
	return p.key.namespace == x.key.namespace
}

// takeShared removes a shared process from the pool, and gives it the receiver of the call. It
// prefers the process that has the object, but never waits for it. It returns nil if the call needs
// a new process.
func (x *execution) takeShared() (p *process) {
	key := x.sharedKey()
	r := x.objects.byNamespace[x.objectKey()]
	hasObject := r != nil && r.name == x.key.receiver && r.process.key == key
	x.method.costly = hasObject && r.costly
	switch {
	case hasObject && slices.Contains(x.idle, r.process):
		p = r.process
		x.idle = slices.DeleteFunc(x.idle, func(idle *process) bool { return idle == p })
		x.objects.remove(r)
	// The process with the costly object is busy. The call gets a new process if x.idle has room for
	// one more, so that the object no longer competes with others for a process.
	case x.method.costly && len(x.idle) < x.receiverPlaces:
		return nil
	default:
		p = x.takeIdle(key)
		r = x.newReceiver()
		x.attempt.Namespace.Unload(warning.SlowNewProcess)
	}
	if p != nil {
		p.receiver = r
		p.servedOthers = p.servedOthers || p.firstNamespace != x.key.namespace
	}
	return p
}

// recordCost decides from the processor time of an object's first call whether the object is costly
// to load. It skips the first exchange of a process, which includes the start.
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
	c.outgrown = c.outgrown || held > max(c.heldBytes, c.memory/heldDivisor)
	c.heldBytes = held
}

// decideSharing decides, after the call of a method, whether the process is shared or serves only
// this namespace. A namespace that has become large keeps the process for itself, because it has
// the decoded fields. The caller must hold the lock.
func (x *execution) decideSharing(p *process) {
	r, ns := p.receiver, x.attempt.Namespace
	mayShare := x.key.deployment != "" && p.knowsObjects
	if !mayShare || ns.ItemBytes > maxSharedBytes {
		p.key = x.key
		x.objects.evictAll(p)
		return
	}
	if p.outgrown {
		wanted := x.memory / heldDivisor / 2 // leaves space to grow
		// Keep the share of the objects that fits into wanted.
		x.objects.evict(p, int(int64(p.objectCount)*wanted/max(p.heldBytes, wanted, 1)))
	}
	p.key = x.sharedKey()
	p.receiver = nil
	p.outgrown = false
	p.firstNamespace = cmp.Or(p.firstNamespace, ns.Name)
	x.objects.add(r, p)
	if x.method.removes || r.namespace.Items == nil { // the method or the worker has removed the namespace
		x.objects.forget(r.namespace)
	}
	x.objects.trimTo(x.cfg.Limits.CacheBytes / cacheDivisor)
}
