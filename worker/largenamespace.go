package worker

import (
	"errors"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"time"

	"farm/internal/run/agent/attempts"
	"farm/internal/wire/frame"
)

// A child with a namespace of largeNamespace bytes or more gets further memory, its room. A process cannot give
// mapped memory back, so its room never shrinks. Such a child serves only that namespace, and ends without it.
const (
	largeNamespace = 4 << 20
	baseRoom       = 256 << 20 // for the outlines of variables, see package changes
	roomPerByte    = 3         // for an item, its decoded value, and its next version
)

// roomFor returns the room of a child whose namespace has the given size.
func (e *cellExecutor) roomFor(size int64) int64 {
	if size < largeNamespace {
		return 0
	}
	return min(baseRoom+roomPerByte*size, e.cfg.Memory)
}

// growRoom adapts the room of a child to its namespace. The caller must hold the lock.
func (c *child) growRoom() { c.room = max(c.room, c.executor.roomFor(c.namespace.ItemBytes)) }

// Encoding new variables needs several times their memory. So when the code of a cell has ended with a large heap, the
// child sends frameStoring, and the worker raises its limit for the rest of the attempt.
const (
	storingFactor = 4 // the limit rises by this many times Limits.MemoryBytes
	storingShare  = 8 // a heap is large from an eighth of the limit
)

// hasLargeHeap reports whether the heap of the child, with its garbage, is large.
func (c *connection) hasLargeHeap() bool {
	c.heap = [2]metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(c.heap[:])
	return c.heap[0].Value.Uint64() >= c.heap[1].Value.Uint64()/storingShare
}

// beforeStoring gets the child the memory for encoding its variables.
func (c *connection) beforeStoring() {
	if !c.hasLargeHeap() {
		return
	}
	if c.send(frameStoring, func(b []byte) []byte { return b }) == nil {
		go c.watch()
		<-c.mayStore
	}
}

// errExceeded ends the exchange with a child that has used too much memory.
var errExceeded = errors.New("the code has exceeded its memory")

// allowStoring answers frameStoring. A task that has asked for memory gets no more than that.
func (c *child) allowStoring(cr *childRequest) error {
	e, p, a := c.executor, c.process, cr.request.allotment
	if _, exceeded := p.meter.Sample(cr.limit); exceeded { // the higher limit would hide it
		return errExceeded
	}
	a.room = min(a.room+storingFactor*e.cfg.Limits.MemoryBytes, e.cfg.Memory)
	if p.limit(p.kernelLimit(a, e.cfg.Limits)) == nil { // otherwise the old limit may still suffice
		cr.limit = p.sizeLimit(a, e.cfg.Limits)
		e.Agent.Lock()
		c.limit = cr.limit
		e.Agent.Unlock()
	}
	b, _ := frame.End(frame.Start(nil, frameMayStore)) // it is small
	_, err := p.link.Write(b)
	return err
}

// Small steps allocate too little to start a collection, so the garbage of a large step would stay for minutes.
const (
	largeStepBytes = 16 << 20    // allocated by a large step
	spareBytes     = 64 << 20    // garbage that a step can leave to the next one in a child without room
	tidyDelay      = time.Second // time without a large step after which the child frees its garbage
)

// tidyAfter collects the garbage of a request at once if the next request could lack that memory, because the runtime
// allocates a buffer before it collects. In a large namespace, it also plans to return the memory to the system.
func (c *connection) tidyAfter(req *request, resp *response) {
	isLarge := req.allotment.room > 0 || len(resp.following) > 0
	harmless := int64(spareBytes)
	if isLarge {
		harmless = baseRoom
	}
	if resp.allocated >= harmless && c.hasLargeHeap() {
		runtime.GC()
	}
	switch {
	case !isLarge || resp.allocated < largeStepBytes:
	case c.tidy == nil:
		c.tidy = time.AfterFunc(tidyDelay, debug.FreeOSMemory)
	default:
		c.tidy.Reset(tidyDelay)
	}
}

// loadMode returns the cheapest way to load a namespace, which can be nil, into the child.
func (c *child) loadMode(ns *attempts.CachedNamespace) loadMode {
	switch {
	case ns == nil || c.namespace != ns:
		return loadAll
	case c.contentID == ns.Content:
		return loadNothing
	case ns.LastUpdate != nil && ns.LastUpdate.From == c.contentID:
		return loadDelta
	}
	return loadAll
}

// retireVacated ends the idle children that have lost their large namespaces. The caller must hold the lock.
func (e *cellExecutor) retireVacated() {
	for _, c := range slices.Clone(e.children) {
		vacated := c.namespace == nil || c.namespace.Items == nil
		if c.room > 0 && !c.busy && vacated {
			e.retire(c)
			e.startSpares()
		}
	}
}
