package replica

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"farm/api"
	"farm/scheduler"
)

// waitingRoom holds submissions that wait because their queue or namespace is full. Only the
// leader uses it. Submissions with the same queue and namespace continue in the order of their
// arrival.
type waitingRoom struct {
	waiting atomic.Int64  // number of waiting submissions
	recheck chan struct{} // holds a token when run must check the submissions again

	mu     sync.Mutex
	queues map[place][]*call
}

// place is the queue and namespace in which a submission needs room.
type place struct{ queue, namespace string }

func placeOf(s *api.Submit) place {
	return place{cmp.Or(s.Queue, scheduler.DefaultQueue), s.Namespace}
}

// roomWait describes the wait of a submission for room.
type roomWait struct {
	since, until time.Time // message of the scheduler that refused the submission
	why          string
}

// mustWait reports whether other submissions wait for the same queue and namespace. A new one
// must then wait behind them.
func (r *waitingRoom) mustWait(s *api.Submit) bool {
	if r.waiting.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queues[placeOf(s)]) > 0
}

// add lets a submission wait. A submission that has waited before returns to its old position.
func (r *waitingRoom) add(c *call, why string) {
	s := c.GetSubmit()
	if c.roomWait == nil {
		now := time.Now()
		c.roomWait = &roomWait{since: now.Add(-time.Duration(s.RoomWaited)), until: now.Add(time.Duration(s.RoomWait))}
		time.AfterFunc(time.Duration(s.RoomWait), func() { signal(r.recheck) })
	}
	r.mu.Lock()
	if r.queues == nil {
		r.queues = map[place][]*call{}
	}
	line := r.queues[placeOf(s)]
	if c.roomWait.why = cmp.Or(why, c.roomWait.why); c.roomWait.why == "" && len(line) > 0 {
		c.roomWait.why = line[0].roomWait.why
	}
	at, _ := slices.BinarySearchFunc(line, c.roomWait.since, func(o *call, since time.Time) int {
		if o.roomWait.since.After(since) {
			return 1
		}
		return -1 // behind submissions with the same time
	})
	r.queues[placeOf(s)] = slices.Insert(line, at, c)
	r.waiting.Add(1)
	r.mu.Unlock()
	signal(r.recheck) // tasks may have ended since the refusal
}

// takeFinished removes and returns the submissions whose wait is over: ready ones have room
// now, and late ones have waited as long as their clients allow. free returns the room of a
// place.
func (r *waitingRoom) takeFinished(free func(place) int, now time.Time) (ready, late []*call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, line := range r.queues {
		n := free(p)
		kept := line[:0]
		for _, c := range line {
			switch {
			case c.stream.isClosed():
			case !now.Before(c.roomWait.until): // the client may have given up
				late = append(late, c)
			case n > 0:
				n--
				ready = append(ready, c)
			default:
				kept = append(kept, c)
			}
		}
		r.waiting.Add(int64(len(kept) - len(line)))
		clear(line[len(kept):])
		if r.queues[p] = kept; len(kept) == 0 {
			delete(r.queues, p)
		}
	}
	return ready, late
}

// cancel removes the submission of a task, and reports whether it was waiting here.
// A limited token can cancel only its own submissions.
func (r *waitingRoom) cancel(id string, limited *scheduler.Token) bool {
	if r.waiting.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for p, line := range r.queues {
		if i := slices.IndexFunc(line, func(c *call) bool { return c.GetSubmit().GetId() == id && (limited == nil || limited.ID == c.By) }); i >= 0 {
			line[i].fail(api.Code_CONFLICT, "task %s was cancelled while it waited for room", id)
			r.queues[p] = slices.Delete(line, i, i+1)
			r.waiting.Add(-1)
			return true
		}
	}
	return false
}

// run submits the waiting submissions as soon as they have room. It returns when ctx ends.
func (r *waitingRoom) run(ctx context.Context, n *service) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.recheck:
		}
		free := func(place) int { return scheduler.MaxLive } // a follower forwards all of them to the leader
		if n.leads() {
			free = func(p place) (left int) {
				n.fsm.View(func(s *scheduler.State) { left = s.Room(p.queue, p.namespace) })
				return left
			}
		}
		ready, late := r.takeFinished(free, time.Now())
		for _, c := range late {
			c.fail(api.Code_TIMEOUT, "%s", c.roomWait.why)
		}
		if len(ready) > 0 {
			n.handle(ready)
		}
	}
}

// refusedSubmit answers a submission that was refused. If the submission only lacks room and
// its client is willing to wait, it waits instead.
func (n *service) refusedSubmit(c *call, r scheduler.Result) {
	if r.Full && c.GetSubmit().GetRoomWait() > 0 {
		n.waitingRoom.add(c, r.Detail)
		return
	}
	c.refuse(r)
}
