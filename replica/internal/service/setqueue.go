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

// join adds a request to the queue of its namespace and reports whether it did. It creates a queue
// only if the argument open is true.
func (qs *setQueues) join(x *change, open bool) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	waiting, busy := qs.queues[x.q.Namespace]
	if !busy && !open {
		return false
	}
	if qs.queues == nil {
		qs.queues = map[string][]*change{}
	}
	qs.queues[x.q.Namespace] = append(waiting, x)
	if !busy {
		n := x.n
		n.life.Go(func() { qs.run(n, x.q.Namespace) })
	}
	return true
}

// run plans and submits the requests in a queue until it is empty.
func (qs *setQueues) run(n *Service, ns string) {
	for {
		qs.mu.Lock()
		list := qs.queues[ns]
		if len(list) == 0 {
			delete(qs.queues, ns)
			qs.mu.Unlock()
			return
		}
		now := list[:min(len(list), maxSetsTogether)]
		qs.queues[ns] = list[len(now):]
		qs.mu.Unlock()
		n.setTogether(ns, now)
	}
}

// setTogether plans several set requests of a namespace, each for the version that the previous
// one creates, and submits them in this order. It returns when each request is answered or
// starts again.
func (n *Service) setTogether(ns string, list []*change) {
	now := content{items: namespace.Items{}}
	alone := map[string]bool{} // variables whose change needs large values or functions
	n.store.FSM.View(func(s *scheduler.State) {
		now.version = versionOf(s, ns)
		now.busy = isBusy(s, ns)
		now.takesEngine = takesEngine(s, ns)
		needed := declarations(s, ns)
		large := needed.ChunkedBytes() > 0
		for _, x := range list {
			found, _ := variableItems(s, ns, x.q.Key)
			alone[x.q.Key] = large || found.ChunkedBytes() > 0 || len(found) > 0 && namespace.HoldsFunctions(found[0].Value)
			needed = append(needed, found...)
		}
		for _, it := range needed {
			now.items[it.Key] = it.Value
		}
	})
	ended := make(chan struct{}, len(list))
	for _, x := range list {
		if alone[x.q.Key] {
			n.life.Go(func() { x.submit(x.plan()) })
			ended <- struct{}{}
			continue
		}
		// The request leaves the queue when it is answered, or starts again for any reason.
		end := sync.OnceFunc(func() { ended <- struct{}{} })
		x.again = func() { end(); x.start() }
		x.c.OnRestart(end)
		reply := x.c.Reply
		x.c.Reply = func(r *api.Reply) { reply(r); end() }
		x.submit(x.planWith(&now, x.q.Json))
	}
	timeout := time.After(route.HoldTime) // some requests may wait for a new leader
	for range list {
		select {
		case <-ended:
		case <-timeout:
			return
		case <-n.life.Ctx.Done():
			return
		}
	}
}
