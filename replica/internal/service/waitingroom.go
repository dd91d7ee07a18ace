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
// full. Only the leader uses it. Submissions that need the same room form a line, and continue in
// the order of their arrival: add puts them into their line, and run submits them again.
//
// Once the waiting submissions have route.MaxKeptRequestBytes, a further one is emptied: it waits
// without its work. When its turn comes, the waiting room recalls it: the call gets a timeout,
// which makes the client send the submission again, and a placeholder keeps its position meanwhile.
type waitingRoom struct {
	waiting atomic.Int64  // number of waiting submissions
	recheck chan struct{} // signalled when run must check the submissions again

	// releasing is held while submissions are on their way from the waiting room to the log.
	releasing sync.Mutex

	mu            sync.Mutex
	bytes         int64 // size of the submissions that have their work
	lines         map[lineKey][]*route.Call
	cancellations map[string][]*cancellation // by task ID; they are in the log, but not yet applied
}

func newWaitingRoom() *waitingRoom {
	return &waitingRoom{recheck: make(chan struct{}, 1), lines: map[lineKey][]*route.Call{}, cancellations: map[string][]*cancellation{}}
}

// lineKey identifies a line. It is equal for submissions that need the same room.
type lineKey struct {
	queue, namespace string

	// Only in a wait for memory, where one backlog must not hold up the other work of its queue:
	delayed         bool
	job, key, needs string // empty in a namespace, whose tasks keep their order
}

func lineKeyOf(call *route.Call) lineKey {
	req := call.GetSubmit()
	line := lineKey{queue: cmp.Or(req.Queue, record.DefaultQueue), namespace: req.Namespace}
	if !call.RoomWait.ForMemory {
		return line
	}
	line.delayed = req.Delay > 0 || req.At > 0
	if req.Namespace != "" {
		return line
	}
	line.job, line.key = req.Job, req.Key
	if options := call.RoomWait.Task.Options; options != nil {
		line.needs = strings.Join(options.Needs, " ")
	}
	return line
}

// newRoomWait returns the wait of a submission that arrives now. RoomWaited is the time that its
// client has already waited.
func newRoomWait(req *api.Submit, task record.Submit) *route.RoomWait {
	now := time.Now()
	task.Body = nil
	return &route.RoomWait{Since: now.Add(-time.Duration(req.RoomWaited)), Until: now.Add(time.Duration(req.RoomWait)), Task: task}
}

// mustWait reports whether other submissions wait for the same room, so that a new one must wait
// behind them. It sets RoomWait.ForMemory to the kind of line in which it has found them.
func (r *waitingRoom) mustWait(call *route.Call) bool {
	if r.waiting.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, forMemory := range []bool{true, false} {
		call.RoomWait.ForMemory = forMemory
		if len(r.lines[lineKeyOf(call)]) > 0 {
			return true
		}
	}
	return false
}

// add lets a submission wait. why is the scheduler's refusal, or "" if the submission only has to
// wait behind others. A submission that has waited before returns to its old position.
func (r *waitingRoom) add(call *route.Call, why string) {
	call.ReleaseCredit() // take the call out of the budget of requests while it waits
	req := call.GetSubmit()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, cancel := range r.cancellations[req.Id] {
		if cancel.withdraw(call) {
			return
		}
	}
	if call.RoomWait.Timer == nil {
		call.RoomWait.Timer = time.AfterFunc(time.Until(call.RoomWait.Until), func() { background.Signal(r.recheck) })
	}
	line := r.lines[lineKeyOf(call)]
	call.RoomWait.Why = cmp.Or(why, call.RoomWait.Why)
	if call.RoomWait.Why == "" && len(line) > 0 {
		call.RoomWait.Why = line[0].RoomWait.Why
	}
	defer background.Signal(r.recheck) // tasks may have ended since the refusal
	call.RoomWait.Bytes = call.DataBytes()
	if i := recalledPosition(line, call); i >= 0 { // the submission replaces its placeholder
		call.RoomWait.Since = line[i].RoomWait.Since
		line[i] = call
		return
	}
	if call.RoomWait.Bytes > 0 && r.bytes+call.RoomWait.Bytes > route.MaxKeptRequestBytes {
		req.Work = nil
		call.RoomWait.Bytes = 0
		call.RoomWait.Emptied = true
	}
	r.bytes += call.RoomWait.Bytes
	// The line is sorted by the time at which each wait began.
	at, _ := slices.BinarySearchFunc(line, call.RoomWait.Since, func(other *route.Call, since time.Time) int {
		if other.RoomWait.Since.After(since) {
			return 1
		}
		return -1 // behind submissions with the same time
	})
	r.lines[lineKeyOf(call)] = slices.Insert(line, at, call)
	r.waiting.Add(1)
}

// recalledPosition returns the position of a submission's placeholder in a line, or -1.
func recalledPosition(line []*route.Call, call *route.Call) int {
	if call.RoomWait.Bytes == 0 { // only submissions with data are emptied and recalled
		return -1
	}
	return slices.IndexFunc(line, func(other *route.Call) bool {
		return other.RoomWait.Recalled && other.By == call.By && other.GetSubmit().Id == call.GetSubmit().Id
	})
}

// placeholder returns a call that keeps the position of a recalled submission until its wait would
// have ended.
func placeholder(call *route.Call) *route.Call {
	wait := *call.RoomWait
	wait.Recalled = true
	return &route.Call{Call: call.Call, Stream: call.Stream, RoomWait: &wait, Reply: func(*api.Reply) {}}
}

// takeDue removes and returns the submissions whose wait is over. Those in ready have room now.
// Those in late get a timeout: they have waited as long as their clients allow, or are recalled.
// roomFor returns how many tasks like the given one have room.
func (r *waitingRoom) takeDue(roomFor func(*record.Submit) int, now time.Time) (ready, late []*route.Call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bytes = 0 // the loop adds up the submissions that stay
	for key, line := range r.lines {
		room := roomFor(&line[0].RoomWait.Task)
		kept := line[:0]
		for _, call := range line {
			switch {
			case call.Stream.IsClosed(): // the client has left: drop the submission
			case !now.Before(call.RoomWait.Until): // the client may have given up
				late = append(late, call)
			case call.RoomWait.Recalled: // a placeholder lets nobody behind it pass
				room = 0
				kept = append(kept, call)
			case room > 0 && call.RoomWait.Emptied: // it has its turn, but lacks its work: recall it
				room = 0
				late = append(late, call)
				kept = append(kept, placeholder(call))
			case room > 0:
				room--
				ready = append(ready, call)
			default:
				r.bytes += call.RoomWait.Bytes
				kept = append(kept, call)
			}
		}
		r.waiting.Add(int64(len(kept) - len(line)))
		clear(line[len(kept):])
		r.lines[key] = kept
		if len(kept) == 0 {
			delete(r.lines, key)
		}
	}
	return ready, late
}

// cancellation is a request to cancel a task, whose submissions may still wait for room.
type cancellation struct {
	id       string
	limited  *record.Token // a limited token can cancel only its own submissions
	withdrew bool          // it has withdrawn at least one submission
}

// withdraw refuses a submission if the cancellation applies to it, and reports whether it did. The
// caller must hold the waiting room's mu.
func (c *cancellation) withdraw(call *route.Call) bool {
	foreign := c.limited != nil && c.limited.ID != call.By
	if call.GetSubmit().GetId() != c.id || foreign || call.RoomWait.Recalled {
		return false
	}
	// Call.Fail could start the call again, which would submit the cancelled task.
	call.Reply(&api.Reply{Seq: call.Seq, Error: errs.API(api.Code_CONFLICT, "task %s was cancelled while it waited for room", c.id)})
	c.withdrew = true
	return true
}

// beginCancel withdraws the submissions of a task that wait, and those that enter the waiting room
// before endCancel.
func (r *waitingRoom) beginCancel(cancel *cancellation) {
	r.releasing.Lock()
	defer r.releasing.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancellations[cancel.id] = append(r.cancellations[cancel.id], cancel)
	for key, line := range r.lines {
		kept := slices.DeleteFunc(line, cancel.withdraw)
		r.waiting.Add(int64(len(kept) - len(line)))
		r.lines[key] = kept
		if len(kept) == 0 {
			delete(r.lines, key)
		}
	}
}

// endCancel ends a cancellation, and reports whether it has withdrawn a submission.
func (r *waitingRoom) endCancel(cancel *cancellation) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := slices.DeleteFunc(r.cancellations[cancel.id], func(other *cancellation) bool { return other == cancel })
	r.cancellations[cancel.id] = rest
	if len(rest) == 0 {
		delete(r.cancellations, cancel.id)
	}
	return cancel.withdrew
}

// run submits the waiting submissions as soon as they have room. It returns when ctx ends.
func (r *waitingRoom) run(ctx context.Context, service *Service) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.recheck:
		}
		roomFor := func(*record.Submit) int { return record.MaxLive } // a follower forwards all of them to the leader
		if service.store.Leads() {
			roomFor = func(task *record.Submit) (left int) {
				service.store.FSM.View(func(state *scheduler.State) { left = state.RoomFor(task) })
				return left
			}
		}
		r.releasing.Lock()
		ready, late := r.takeDue(roomFor, time.Now())
		for _, call := range late {
			call.Fail(api.Code_TIMEOUT, "%s", call.RoomWait.Why)
		}
		if len(ready) > 0 {
			service.router.Handle(ready)
		}
		r.releasing.Unlock()
	}
}

// waitForRoomOrRefuse answers a submission that was refused. If the submission only lacks room and
// its client is willing to wait, it waits instead.
func (s *Service) waitForRoomOrRefuse(call *route.Call, result record.Result) {
	if result.Full && call.RoomWait != nil {
		s.store.FSM.View(func(state *scheduler.State) {
			memory := state.Memory()
			// The cause is an estimate, because tasks may have ended since the refusal.
			call.RoomWait.ForMemory = memory.Max > 0 && problem.Near(memory.Used, memory.Max)
		})
		s.waitingRoom.add(call, result.Detail)
		return
	}
	if result.Code == record.NotFound {
		s.store.FSM.View(func(state *scheduler.State) {
			result = apiconv.ExplainJobAsDependency(state, call.GetSubmit(), call.Limited, result)
		})
	}
	s.refuse(call, result)
}

// cancelTask cancels a task, and also its submissions that wait for room, which would otherwise
// create the task later.
//
// No earlier submission escapes. It is either in the waiting room, or in the log before the
// cancellation. In the log it creates the task, or it is refused and returns to the waiting room
// before endCancel, because results arrive in the order of the log.
func (s *Service) cancelTask(call *route.Call, id string) {
	cancel := &cancellation{id: id, limited: call.Limited}
	s.waitingRoom.beginCancel(cancel)
	s.store.Propose(call.Request(&record.Cancel{ID: id}), func(result record.Result, err error) {
		withdrew := s.waitingRoom.endCancel(cancel)
		if withdrew && err == nil && result.Code == record.NotFound { // the task existed only as a submission
			s.answerTask(call, &api.Task{Id: id, State: record.Cancelled.String()})
			return
		}
		s.answerOperation(call, apiconv.OperationOf(call.Call), result, err)
	})
}

// Waiting returns the number of submissions that wait for room.
func (s *Service) Waiting() int64 { return s.waitingRoom.waiting.Load() }
