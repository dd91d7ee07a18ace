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
	// waitingSetMemoryDivisor limits the values that wait in busy namespaces to a fraction of the
	// node's memory. The fraction is small, because the call and the task each have a copy, and the
	// end of a cell applies all changes behind it at once.
	waitingSetMemoryDivisor = 24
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
	searched time.Time // when bytesWithout last looked for abandoned sets
}

type waitingSet struct {
	bytes  int64
	stream *route.Stream
}

// waitingSetLimit returns the bytes that can wait. Sets beyond it fail, so it follows only from the
// enforced limit of memory, and not from soft limits such as GOMEMLIMIT.
func waitingSetLimit() int64 {
	if memory := offer.Enforced().Memory; memory > 0 {
		return memory / waitingSetMemoryDivisor
	}
	return math.MaxInt64
}

// admitSets reports whether a call that sets variables may proceed, and counts its bytes until its
// answer. It refuses a call that would have to wait while too many values wait already.
func (s *Service) admitSets(call *route.Call, id string, sets ...*api.SetKey) bool {
	size := call.DataBytes()
	if size == 0 {
		return true
	}
	limit := s.waitingSets.limit
	admitted := true
	s.store.FSM.View(func(state *scheduler.State) {
		mustWait := func(req *api.SetKey) bool { return isBusy(state, req.GetNamespace()) }
		if s.waitingSets.bytesWithout(state, id)+size > limit {
			isRepeated := state.Task(id) != nil
			admitted = isRepeated || !slices.ContainsFunc(sets, mustWait)
		}
	})
	if !admitted {
		call.FailWith(errs.NoRoom("the node has no memory for more than %d MiB of values that wait behind the tasks of their namespaces; "+
			"try again when these tasks have ended, or give the nodes more memory", limit>>20))
		return false
	}
	s.waitingSets.put(id, waitingSet{bytes: size, stream: call.Stream})
	reply := call.Reply
	call.Reply = func(r *api.Reply) {
		s.waitingSets.put(id, waitingSet{})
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

// bytesWithout returns the size of the waiting values of all other requests. It also drops
// abandoned sets: a call whose client has left gets no answer, and counts until its task ends.
func (ws *waitingSets) bytesWithout(state *scheduler.State, request string) int64 {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if time.Since(ws.searched) >= abandonedSetsEvery {
		ws.searched = time.Now()
		maps.DeleteFunc(ws.byID, func(id string, w waitingSet) bool {
			if !w.stream.IsClosed() {
				return false
			}
			if task := state.Task(id); task != nil && !task.State.Final() {
				return false
			}
			ws.bytes -= w.bytes
			return true
		})
	}
	return ws.bytes - ws.byID[request].bytes
}
