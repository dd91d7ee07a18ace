package service

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"farm/internal/api"
	"farm/internal/work/resources/offer"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
	"farm/scheduler"
)

const (
	// waitingSetParts limits the values that wait in busy namespaces to a part of the node's
	// memory. The call and the task each have a copy, and the end of a cell applies all changes
	// behind it at once.
	waitingSetParts = 24
	// abandonedSetsEvery is the least time between two searches for the sets of clients that have
	// left.
	abandonedSetsEvery = time.Second
)

// waitingSets counts the values in unfinished sets and commits, which stay in memory until their
// turn in the namespace. A value that the client has sent in chunks waits on disk instead.
type waitingSets struct {
	limit int64 // of bytes; constant

	mu       sync.Mutex
	byID     map[string]waitingSet
	bytes    int64
	searched time.Time
}

type waitingSet struct {
	bytes  int64
	stream *route.Stream
}

// waitingSetLimit returns the bytes that can wait. It ignores soft limits such as GOMEMLIMIT,
// because further sets fail.
func waitingSetLimit() int64 {
	if memory := offer.Enforced().Memory; memory > 0 {
		return memory / waitingSetParts
	}
	return math.MaxInt64
}

// admitSets counts a call that sets variables until its answer. If the call would wait and too many
// values wait already, admitSets refuses the call and returns false.
func (n *Service) admitSets(c *route.Call, id string, sets ...*api.SetKey) bool {
	size := c.DataBytes()
	if size == 0 {
		return true
	}
	limit := n.waitingSets.limit
	admitted := true
	n.store.FSM.View(func(s *scheduler.State) {
		mustWait := func(q *api.SetKey) bool { return isBusy(s, q.GetNamespace()) }
		if n.waitingSets.bytesWithout(s, id)+size > limit {
			admitted = s.Task(id) != nil || !slices.ContainsFunc(sets, mustWait)
		}
	})
	if !admitted {
		c.FailWith(errs.NoRoom("the node has no memory for more than %d MiB of values that wait behind the tasks of their namespaces; "+
			"try again when these tasks have ended, or give the nodes more memory", limit>>20))
		return false
	}
	n.waitingSets.put(id, waitingSet{size, c.Stream})
	reply := c.Reply
	c.Reply = func(r *api.Reply) {
		n.waitingSets.put(id, waitingSet{})
		reply(r)
	}
	return true
}

// put replaces the entry of a request. The zero waitingSet removes it.
func (ws *waitingSets) put(id string, w waitingSet) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.bytes += w.bytes - ws.byID[id].bytes
	if w.bytes == 0 {
		delete(ws.byID, id)
		return
	}
	if ws.byID == nil {
		ws.byID = map[string]waitingSet{}
	}
	ws.byID[id] = w
}

// bytesWithout returns the size of the other waiting values. A call whose client has left gets no
// answer, and counts until its task has ended.
func (ws *waitingSets) bytesWithout(s *scheduler.State, request string) int64 {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if time.Since(ws.searched) >= abandonedSetsEvery {
		ws.searched = time.Now()
		maps.DeleteFunc(ws.byID, func(id string, w waitingSet) bool {
			if !w.stream.IsClosed() {
				return false
			}
			if t := s.Task(id); t != nil && !t.State.Final() {
				return false
			}
			ws.bytes -= w.bytes
			return true
		})
	}
	return ws.bytes - ws.byID[request].bytes
}
