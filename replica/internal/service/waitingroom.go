package service

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/replica/apiconv"
	"farm/replica/internal/background"
	"farm/replica/internal/errs"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// waitingRoom holds submissions that wait because their queue, their namespace or the memory is
// full. Only the leader uses it. Submissions with the same place continue in the order of their
// arrival.
//
// Beyond route.MaxKeptRequestBytes, a submission waits without its work. When its turn comes, the
// waiting room recalls it: the call gets a timeout, which makes the client send the submission
// again, and a placeholder keeps its position meanwhile.
type waitingRoom struct {
	waiting atomic.Int64  // number of waiting submissions
	recheck chan struct{} // signalled when run must check the submissions again

	// releasing is held while submissions are on their way from the waiting room to the log.
	releasing sync.Mutex

	mu            sync.Mutex
	bytes         int64 // size of the submissions that have their work
	queues        map[place][]*route.Call
	cancellations map[string][]*cancellation // by task ID; they are in the log, but not yet applied
}

func newWaitingRoom() *waitingRoom {
	return &waitingRoom{recheck: make(chan struct{}, 1), queues: map[place][]*route.Call{}, cancellations: map[string][]*cancellation{}}
}

// place is equal for submissions that need the same room.
type place struct {
	queue, namespace string

	// Only in a wait for memory, where one backlog must not hold up the other work of its queue:
	delayed         bool
	job, key, needs string // empty in a namespace, whose tasks keep their order
}

func placeOf(c *route.Call) place {
	s := c.GetSubmit()
	p := place{queue: cmp.Or(s.Queue, record.DefaultQueue), namespace: s.Namespace}
	if !c.RoomWait.ForMemory {
		return p
	}
	p.delayed = s.Delay > 0 || s.At > 0
	if s.Namespace != "" {
		return p
	}
	p.job, p.key = s.Job, s.Key
	if o := c.RoomWait.Task.Options; o != nil {
		p.needs = strings.Join(o.Needs, " ")
	}
	return p
}

// newRoomWait returns the wait of a submission that arrives now. RoomWaited is the time that its
// client has already waited.
func newRoomWait(s *api.Submit, task record.Submit) *route.RoomWait {
	now := time.Now()
	task.Body = nil
	return &route.RoomWait{Since: now.Add(-time.Duration(s.RoomWaited)), Until: now.Add(time.Duration(s.RoomWait)), Task: task}
}

// mustWait reports whether other submissions wait for the same place. A new one
// must then wait behind them, and gets their reason.
func (r *waitingRoom) mustWait(c *route.Call) bool {
	if r.waiting.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, forMemory := range []bool{true, false} {
		c.RoomWait.ForMemory = forMemory
		if len(r.queues[placeOf(c)]) > 0 {
			return true
		}
	}
	return false
}

// add lets a submission wait. A submission that has waited before returns to its old position.
func (r *waitingRoom) add(c *route.Call, why string) {
	c.ReleaseCredit() // take the call out of the budget of requests while it waits
	s := c.GetSubmit()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.cancellations[s.Id] {
		if x.withdraw(c) {
			return
		}
	}
	if c.RoomWait.Timer == nil {
		c.RoomWait.Timer = time.AfterFunc(time.Until(c.RoomWait.Until), func() { background.Signal(r.recheck) })
	}
	line := r.queues[placeOf(c)]
	c.RoomWait.Why = cmp.Or(why, c.RoomWait.Why)
	if c.RoomWait.Why == "" && len(line) > 0 {
		c.RoomWait.Why = line[0].RoomWait.Why
	}
	defer background.Signal(r.recheck) // tasks may have ended since the refusal
	c.RoomWait.Bytes = c.DataBytes()
	if i := recalledPosition(line, c); i >= 0 {
		c.RoomWait.Since = line[i].RoomWait.Since
		line[i] = c
		return
	}
	if c.RoomWait.Bytes > 0 && r.bytes+c.RoomWait.Bytes > route.MaxKeptRequestBytes {
		s.Work = nil
		c.RoomWait.Bytes, c.RoomWait.Emptied = 0, true
	}
	r.bytes += c.RoomWait.Bytes
	at, _ := slices.BinarySearchFunc(line, c.RoomWait.Since, func(o *route.Call, since time.Time) int {
		if o.RoomWait.Since.After(since) {
			return 1
		}
		return -1 // behind submissions with the same time
	})
	r.queues[placeOf(c)] = slices.Insert(line, at, c)
	r.waiting.Add(1)
}

// recalledPosition returns the position that a line keeps for a submission, or -1.
func recalledPosition(line []*route.Call, c *route.Call) int {
	if c.RoomWait.Bytes == 0 {
		return -1
	}
	return slices.IndexFunc(line, func(o *route.Call) bool {
		return o.RoomWait.Recalled && o.By == c.By && o.GetSubmit().Id == c.GetSubmit().Id
	})
}

// placeholder returns a call that keeps the position of a recalled submission until its wait would
// have ended.
func placeholder(c *route.Call) *route.Call {
	wait := *c.RoomWait
	wait.Recalled = true
	return &route.Call{Call: c.Call, Stream: c.Stream, RoomWait: &wait, Reply: func(*api.Reply) {}}
}

// takeFinished removes and returns the submissions whose wait is over: ready ones have room now,
// and late ones have waited as long as their clients allow, or are recalled. The function free
// returns how many tasks like the given one have room.
func (r *waitingRoom) takeFinished(free func(*record.Submit) int, now time.Time) (ready, late []*route.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bytes = 0
	for p, line := range r.queues {
		n := free(&line[0].RoomWait.Task)
		kept := line[:0]
		for _, c := range line {
			switch {
			case c.Stream.IsClosed(): // the client has left: drop the submission
			case !now.Before(c.RoomWait.Until): // the client may have given up
				late = append(late, c)
			case c.RoomWait.Recalled: // a placeholder lets nobody behind it pass
				n = 0
				kept = append(kept, c)
			case n > 0 && c.RoomWait.Emptied: // it has its turn, but lacks its work: recall it
				n = 0
				late = append(late, c)
				kept = append(kept, placeholder(c))
			case n > 0:
				n--
				ready = append(ready, c)
			default:
				r.bytes += c.RoomWait.Bytes
				kept = append(kept, c)
			}
		}
		r.waiting.Add(int64(len(kept) - len(line)))
		clear(line[len(kept):])
		r.queues[p] = kept
		if len(kept) == 0 {
			delete(r.queues, p)
		}
	}
	return ready, late
}

// cancellation is a request to cancel a task, whose submissions may still wait for room.
type cancellation struct {
	id       string
	limited  *record.Token // a limited token can cancel only its own submissions
	withdrew bool
}

// withdraw refuses a submission if the cancellation applies to it. The caller must hold the waiting
// room's mu.
func (x *cancellation) withdraw(c *route.Call) bool {
	foreign := x.limited != nil && x.limited.ID != c.By
	if c.GetSubmit().GetId() != x.id || foreign || c.RoomWait.Recalled {
		return false
	}
	// Fail could start the call again, which would submit the cancelled task.
	c.Reply(&api.Reply{Seq: c.Seq, Error: errs.API(api.Code_CONFLICT, "task %s was cancelled while it waited for room", x.id)})
	x.withdrew = true
	return true
}

// beginCancel withdraws the submissions of a task that wait, and those that enter the waiting room
// before endCancel.
func (r *waitingRoom) beginCancel(x *cancellation) {
	r.releasing.Lock()
	defer r.releasing.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancellations[x.id] = append(r.cancellations[x.id], x)
	for p, line := range r.queues {
		kept := slices.DeleteFunc(line, x.withdraw)
		r.waiting.Add(int64(len(kept) - len(line)))
		r.queues[p] = kept
		if len(kept) == 0 {
			delete(r.queues, p)
		}
	}
}

// endCancel ends a cancellation, and reports whether it has withdrawn a submission.
func (r *waitingRoom) endCancel(x *cancellation) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := slices.DeleteFunc(r.cancellations[x.id], func(other *cancellation) bool { return other == x })
	r.cancellations[x.id] = rest
	if len(rest) == 0 {
		delete(r.cancellations, x.id)
	}
	return x.withdrew
}

// run submits the waiting submissions as soon as they have room. It returns when ctx ends.
func (r *waitingRoom) run(ctx context.Context, n *Service) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.recheck:
		}
		free := func(*record.Submit) int { return record.MaxLive } // a follower forwards all of them to the leader
		if n.store.Leads() {
			free = func(task *record.Submit) (left int) {
				n.store.FSM.View(func(s *scheduler.State) { left = s.RoomFor(task) })
				return left
			}
		}
		r.releasing.Lock()
		ready, late := r.takeFinished(free, time.Now())
		for _, c := range late {
			c.Fail(api.Code_TIMEOUT, "%s", c.RoomWait.Why)
		}
		if len(ready) > 0 {
			n.router.Handle(ready)
		}
		r.releasing.Unlock()
	}
}

// refusedSubmit answers a submission that was refused. If the submission only lacks room and
// its client is willing to wait, it waits instead.
func (n *Service) refusedSubmit(c *route.Call, r record.Result) {
	if r.Full && c.RoomWait != nil {
		n.store.FSM.View(func(s *scheduler.State) {
			memory := s.Memory()
			// The cause is an estimate, because tasks may have ended since the refusal.
			c.RoomWait.ForMemory = memory.Max > 0 && problem.Near(memory.Used, memory.Max)
		})
		n.waitingRoom.add(c, r.Detail)
		return
	}
	if r.Code == record.NotFound {
		n.store.FSM.View(func(s *scheduler.State) { r = apiconv.ExplainJobAsDependency(s, c.GetSubmit(), c.Limited, r) })
	}
	n.refuse(c, r)
}

// cancelTask cancels a task and its earlier submissions. Each of them is either in the waiting
// room, or in the log before the cancellation. There it creates the task, or it is refused and
// returns to the waiting room before the cancellation ends, because results arrive in the order of
// the log.
func (n *Service) cancelTask(c *route.Call, id string) {
	x := &cancellation{id: id, limited: c.Limited}
	n.waitingRoom.beginCancel(x)
	n.store.Propose(c.Request(&record.Cancel{ID: id}), func(r record.Result, err error) {
		if withdrew := n.waitingRoom.endCancel(x); withdrew && err == nil && r.Code == record.NotFound {
			n.answerTask(c, &api.Task{Id: id, State: record.Cancelled.String()})
			return
		}
		n.answerOperation(c, apiconv.OperationOf(c.Call), r, err)
	})
}

// Waiting returns the number of submissions that wait for room.
func (n *Service) Waiting() int64 { return n.waitingRoom.waiting.Load() }
