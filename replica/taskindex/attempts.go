package taskindex

import (
	"cmp"
	"slices"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Numbers of attempts in one answer.
const (
	MaxAttempts     = 5000
	defaultAttempts = 1000
)

// spanPicker collects the attempts that match a request. If there are too many, it keeps those that
// compare puts first.
type spanPicker struct {
	*reader
	request *api.ListAttempts
	limit   int
	spans   []*span
	least   *span // last attempt within the limit at the latest trim; nil before
	matched int
}

func (r *reader) listAttempts(q *api.ListAttempts) *api.Reply {
	switch {
	case q.Limit > MaxAttempts:
		return apiconv.Failure(api.Code_LIMIT, "the request asks for %d attempts, but a list can have at most %d", q.Limit, MaxAttempts)
	case q.Window < 0:
		return apiconv.Failure(api.Code_INVALID, "the window cannot be negative")
	}
	p := &spanPicker{reader: r, request: q, limit: int(cmp.Or(q.Limit, defaultAttempts))}
	if q.Task != "" {
		p.addTask(q.Task)
	} else {
		r.eachSpan(p.add)
		r.eachWorker(q.Worker, p.addRunning)
	}
	p.trim()
	slices.SortFunc(p.spans, func(a, b *span) int {
		if q.Task != "" { // some can lack their times
			return cmp.Compare(a.number, b.number)
		}
		return cmp.Compare(a.started, b.started)
	})
	out := &api.AttemptSpans{Time: r.now, Omitted: uint64(p.matched - len(p.spans))}
	r.step(func(s *scheduler.State) { out.Time, out.Complete = max(r.now, s.Clock), r.data.attempts.complete })
	for _, a := range p.spans {
		out.Spans = append(out.Spans, a.view())
	}
	return &api.Reply{Result: &api.Reply_Attempts{Attempts: out}}
}

func (r *reader) eachSpan(fn func(*span)) {
	eachInSteps(r, &r.data.attempts.notable.spans, fn)
	eachInSteps(r, &r.data.attempts.quick.spans, fn)
}

// compare puts running attempts first, then those with a cause, then the longest. Of the attempts
// of one task, it puts the newest first.
func (p *spanPicker) compare(a, b *span) int {
	if p.request.Task != "" {
		return cmp.Compare(b.number, a.number)
	}
	return cmp.Or(trueFirst(a.ended == 0, b.ended == 0), trueFirst(a.cause != "", b.cause != ""), cmp.Compare(b.ended-b.started, a.ended-a.started))
}

// add copies an attempt if it matches.
func (p *spanPicker) add(a *span) {
	q := p.request
	switch {
	case q.Window > 0 && a.ended < p.now-q.Window && a.outcome != record.Running.String():
		return
	case q.Task == "" && a.outcome == returned: // most of these never had a slot
		return
	case !accepts(q.Job, a.job) || !accepts(q.Worker, a.worker) || !accepts(q.Queue, a.scope.Queue) || !p.sees(&a.scope):
		return
	}
	p.matched++
	if p.least != nil && p.compare(a, p.least) >= 0 {
		return
	}
	p.spans = append(p.spans, new(*a))
	if len(p.spans) == 2*p.limit {
		p.trim()
	}
}

func (p *spanPicker) trim() {
	if len(p.spans) > p.limit {
		slices.SortFunc(p.spans, p.compare)
		p.spans, p.least = p.spans[:p.limit], p.spans[p.limit-1]
	}
}

// addRunning adds the attempts that have a slot of a worker. The worker has received the others in
// advance.
func (p *spanPicker) addRunning(w *record.Worker, assigned []*record.Task) {
	// Only the first task of a namespace can run. A deployment with slots of its own has a pool,
	// and the other tasks share the worker's slots.
	busy := map[string]bool{}
	taken := map[string]uint32{} // by pool
	for _, t := range assigned {
		pool, slots := t.OwnSlots()
		if slots == 0 {
			slots = w.Slots
		}
		if taken[pool] < slots && !busy[t.Namespace] {
			taken[pool]++
			busy[t.Namespace] = t.Namespace != ""
			a := spanOf(t)
			a.outcome = record.Running.String()
			p.add(&a)
		}
	}
}

// addTask adds the attempts of one task. Its record supplies those that the log does not have.
func (p *spanPicker) addTask(id string) {
	byNumber := map[uint32]span{}
	var submitted int64
	p.step(func(s *scheduler.State) {
		if t := s.Task(id); t != nil {
			byNumber, submitted = storedSpans(t), t.Submitted
		}
	})
	p.eachSpan(func(a *span) {
		if a.task == id && a.assigned >= submitted { // an earlier task can have had the same ID
			byNumber[a.number] = *a
		}
	})
	for _, a := range byNumber {
		p.add(&a)
	}
}

// storedSpans returns the attempts that a record mentions, by number.
func storedSpans(t *record.Task) map[uint32]span {
	last := spanOf(t)
	last.ended, last.outcome = t.Finished, t.State.String()
	if t.Blocked() {
		last.outcome = blocked
	} else if t.State == record.Queued {
		last.outcome = returned
	}
	last.findCause(t)
	out := map[uint32]span{}
	for _, stored := range t.ReadCauses() {
		a := span{task: t.ID, job: t.Job, scope: last.scope}
		a.number, _ = splitCause(stored)
		a.outcome = returned // unless the cause is a failure
		a.findCause(t)
		out[a.number] = a
	}
	for _, e := range t.ReadEarlier() {
		if a, ok := out[e.Attempt]; ok {
			a.usage = e.Usage
			out[e.Attempt] = a
		}
	}
	out[last.number] = last
	if second := t.SecondAttempt(); second != nil {
		a := spanOf(second)
		a.outcome = record.Running.String()
		out[a.number] = a
	}
	delete(out, 0) // the time before the first attempt
	return out
}

func (a *span) view() *api.AttemptSpan {
	v := &api.AttemptSpan{Task: a.task, Number: a.number, Worker: a.worker, Job: a.job, Queue: a.scope.Queue, Namespace: a.scope.Namespace,
		Assigned: a.assigned, Started: a.started, Ended: a.ended, Outcome: a.outcome, Cause: a.cause, Handler: kinds.HandlerIn(a.scope.Needs),
		Usage: apiconv.Usage(a.usage)}
	if a.rerunBy != "" && a.cause == "" {
		v.Cause = "namespace " + a.rerunBy + " had changed, or the attempt lacked it"
	}
	return v
}
