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

// This file answers ListAttempts. An attempt is described by a span. Ended attempts come from the
// log in attemptlog.go, and running ones from the workers in the state.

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
	cutoff  *span // the last attempt that trimToLimit has kept; nil before the first cut
	matched int   // number of matching attempts, including those beyond the limit
}

func (r *reader) listAttempts(request *api.ListAttempts) *api.Reply {
	switch {
	case request.Limit > MaxAttempts:
		return apiconv.ErrorReply(api.Code_LIMIT, "the request asks for %d attempts, but a list can have at most %d", request.Limit, MaxAttempts)
	case request.Window < 0:
		return apiconv.ErrorReply(api.Code_INVALID, "the window cannot be negative")
	}
	picker := &spanPicker{reader: r, request: request, limit: int(cmp.Or(request.Limit, defaultAttempts))}
	if request.Task != "" {
		picker.addTask(request.Task)
	} else {
		r.eachSpan(picker.add)
		r.eachWorker(request.Worker, picker.addRunning)
	}
	picker.trimToLimit()
	slices.SortFunc(picker.spans, func(a, b *span) int {
		if request.Task != "" { // the attempts from the record of a task can lack their times
			return cmp.Compare(a.number, b.number)
		}
		return cmp.Compare(a.started, b.started)
	})
	out := &api.AttemptSpans{Time: r.now, Omitted: uint64(picker.matched - len(picker.spans))}
	r.step(func(s *scheduler.State) { out.Time, out.Complete = max(r.now, s.Clock), r.data.attempts.completeAfter })
	for _, a := range picker.spans {
		out.Spans = append(out.Spans, a.toAPI())
	}
	return &api.Reply{Result: &api.Reply_Attempts{Attempts: out}}
}

// eachSpan calls fn for each ended attempt in the log.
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
	return cmp.Or(
		trueFirst(a.ended == 0, b.ended == 0),
		trueFirst(a.cause != "", b.cause != ""),
		cmp.Compare(b.ended-b.started, a.ended-a.started))
}

// add copies an attempt if it matches.
func (p *spanPicker) add(attempt *span) {
	request := p.request
	switch {
	case request.Window > 0 && attempt.ended < p.now-request.Window && attempt.outcome != record.Running.String():
		return
	case request.Task == "" && attempt.outcome == returned: // most of these never had a slot
		return
	case !accepts(request.Job, attempt.job) || !accepts(request.Worker, attempt.worker) || !accepts(request.Queue, attempt.scope.Queue) || !p.sees(&attempt.scope):
		return
	}
	p.matched++
	if p.cutoff != nil && p.compare(attempt, p.cutoff) >= 0 {
		return
	}
	p.spans = append(p.spans, new(*attempt))
	if len(p.spans) == 2*p.limit { // sorting after each attempt would be slow
		p.trimToLimit()
	}
}

func (p *spanPicker) trimToLimit() {
	if len(p.spans) > p.limit {
		slices.SortFunc(p.spans, p.compare)
		p.spans, p.cutoff = p.spans[:p.limit], p.spans[p.limit-1]
	}
}

// addRunning adds the assigned attempts that have a slot of their worker. The worker has received
// the others in advance, and has not started them.
func (p *spanPicker) addRunning(w *record.Worker, assigned []*record.Task) {
	// Only the first task of a namespace can run. A deployment with slots of its own has a pool,
	// and the other tasks share the worker's slots.
	busyNamespaces := map[string]bool{}
	usedSlots := map[string]uint32{} // by pool
	for _, t := range assigned {
		pool, slots := t.OwnSlots()
		if slots == 0 { // the task is in no pool
			slots = w.Slots
		}
		if usedSlots[pool] < slots && !busyNamespaces[t.Namespace] {
			usedSlots[pool]++
			busyNamespaces[t.Namespace] = t.Namespace != ""
			attempt := spanOf(t)
			attempt.outcome = record.Running.String()
			p.add(&attempt)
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
	p.eachSpan(func(attempt *span) {
		if attempt.task == id && attempt.assigned >= submitted { // an earlier task can have had the same ID
			byNumber[attempt.number] = *attempt
		}
	})
	for _, attempt := range byNumber {
		p.add(&attempt)
	}
}

// storedSpans returns the attempts that the record of a task mentions, by number: the earlier ones
// with a cause, the last one, and a speculative second attempt.
func storedSpans(t *record.Task) map[uint32]span {
	last := spanOf(t)
	last.ended, last.outcome = t.Finished, t.State.String()
	if t.Blocked() {
		last.outcome = blocked
	} else if t.State == record.Queued {
		last.outcome = returned
	}
	last.setStoredCause(t)
	byNumber := map[uint32]span{}
	for _, stored := range t.ReadCauses() {
		attempt := span{task: t.ID, job: t.Job, scope: last.scope}
		attempt.number, _ = splitCause(stored)
		attempt.outcome = returned // unless the cause is a failure
		attempt.setStoredCause(t)
		byNumber[attempt.number] = attempt
	}
	for _, earlier := range t.ReadEarlier() {
		if attempt, ok := byNumber[earlier.Attempt]; ok {
			attempt.usage = earlier.Usage
			byNumber[earlier.Attempt] = attempt
		}
	}
	byNumber[last.number] = last
	if second := t.SecondAttempt(); second != nil {
		attempt := spanOf(second)
		attempt.outcome = record.Running.String()
		byNumber[attempt.number] = attempt
	}
	delete(byNumber, 0) // number 0 means that the task has had no attempt
	return byNumber
}

func (a *span) toAPI() *api.AttemptSpan {
	v := &api.AttemptSpan{Task: a.task, Number: a.number, Worker: a.worker, Job: a.job, Queue: a.scope.Queue, Namespace: a.scope.Namespace,
		Assigned: a.assigned, Started: a.started, Ended: a.ended, Outcome: a.outcome, Cause: a.cause, Handler: kinds.HandlerIn(a.scope.Needs),
		Usage: apiconv.Usage(a.usage)}
	if a.rerunBy != "" && a.cause == "" {
		v.Cause = "namespace " + a.rerunBy + " had changed, or the attempt lacked it"
	}
	return v
}
