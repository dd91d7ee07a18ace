package service

import (
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/replica/internal/route"
	"farm/scheduler"
)

// maxSetsTogether is the largest number of set requests that are planned together.
const maxSetsTogether = 256

// maxItemsForLoneSet is the number of items in a namespace above which all its set requests use the
// queue. A plan reads all items, and the requests in a queue share that work.
const maxItemsForLoneSet = 32

// setQueues plans the set requests of a namespace together. A change that creates a variable
// fits only one version of the namespace, because any declaration may take the variable's name.
// If many clients created variables at the same time, all changes but one would have to be
// planned again. In a queue, each request is planned for the version that the previous one
// creates.
type setQueues struct {
	mu     sync.Mutex
	queues map[string][]*change // by namespace; an entry exists while a goroutine works on the queue
}

// join adds a request to the queue of its namespace, and reports whether it did. If the namespace
// has no queue, join starts one only if create is true.
func (qs *setQueues) join(c *change, create bool) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	waiting, exists := qs.queues[c.req.Namespace]
	if !exists && !create {
		return false
	}
	if qs.queues == nil {
		qs.queues = map[string][]*change{}
	}
	qs.queues[c.req.Namespace] = append(waiting, c)
	if !exists {
		s := c.service
		s.life.Go(func() { qs.run(s, c.req.Namespace) })
	}
	return true
}

// run plans and submits the requests in a queue until it is empty.
func (qs *setQueues) run(s *Service, ns string) {
	for {
		qs.mu.Lock()
		waiting := qs.queues[ns]
		if len(waiting) == 0 {
			delete(qs.queues, ns)
			qs.mu.Unlock()
			return
		}
		batch := waiting[:min(len(waiting), maxSetsTogether)]
		qs.queues[ns] = waiting[len(batch):]
		qs.mu.Unlock()
		s.setTogether(ns, batch)
	}
}

// setTogether plans several set requests of a namespace, each for the version that the previous
// one creates, and submits them in this order. It returns when each request is answered or
// starts again.
func (s *Service) setTogether(ns string, batch []*change) {
	base := planBase{items: namespace.Items{}}
	plansAlone := map[string]bool{} // by variable: its set needs chunks or functions, which the base lacks
	s.store.FSM.View(func(state *scheduler.State) {
		base.version = versionOf(state, ns)
		base.busy = isBusy(state, ns)
		base.takesEngine = takesEngine(state, ns)
		needed := declarations(state, ns)
		hasLargeDeclarations := needed.ChunkedBytes() > 0
		for _, c := range batch {
			variable, _ := variableItems(state, ns, c.req.Key)
			plansAlone[c.req.Key] = hasLargeDeclarations || variable.ChunkedBytes() > 0 ||
				(len(variable) > 0 && namespace.HoldsFunctions(variable[0].Value))
			needed = append(needed, variable...)
		}
		for _, item := range needed {
			base.items[item.Key] = item.Value
		}
	})
	left := make(chan struct{}, len(batch)) // gets one signal for each request
	for _, c := range batch {
		if plansAlone[c.req.Key] {
			s.life.Go(func() { c.submit(c.plan()) })
			left <- struct{}{}
			continue
		}
		// The request leaves the queue when it is answered, or starts again for any reason.
		leaveQueue := sync.OnceFunc(func() { left <- struct{}{} })
		c.restart = func() {
			leaveQueue()
			c.start()
		}
		c.call.OnRestart(leaveQueue)
		reply := c.call.Reply
		c.call.Reply = func(r *api.Reply) {
			reply(r)
			leaveQueue()
		}
		c.submit(c.planText(&base, c.req.Json))
	}
	timeout := time.After(route.HoldTime) // some requests may wait for a new leader
	for range batch {
		select {
		case <-left:
		case <-timeout:
			return
		case <-s.life.Ctx.Done():
			return
		}
	}
}
