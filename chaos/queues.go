package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/tasks"
)

// This file contains the traffic that uses queues, handlers, unique keys, dependencies and
// schedules, and its checks.

// The kinds of calls that use these features.
const (
	opHandler = "handler" // a task that calls a handler, sometimes with a delay
	opQueued  = "queued"  // a task with a handler or a cell, in a queue with limits
	opUnique  = "unique"  // a task with a handler or a cell, and with a unique key
	opAfter   = "after"   // two tasks, which can fail, and an opNext task after them
	opParent  = "parent"  // one of these two tasks, which succeeds
	opRefuse  = "refuse"  // one of these two tasks, which fails
	opNext    = "next"    // a task with the cell n++ that depends on both
)

// queueKinds contains the kinds whose tasks are kept in requests.tasks for the checks.
var queueKinds = []string{opHandler, opQueued, opUnique, opParent, opRefuse, opNext}

// The queues of the traffic. queueLimits contains their limits.
const (
	queuePair   = "pair"   // two tasks at once
	queueSteady = "steady" // a rate
	queueBurst  = "burst"  // a rate with bursts
	queueKeyed  = "keyed"  // one task at once for each key, and a rate for each key
	queueRanked = "ranked" // one task at once, by priority
	queueHalted = "halted" // paused from time to time
)

var queueLimits = map[string]tasks.QueueChange{
	queuePair:   {Concurrency: new(2)},
	queueSteady: {Rate: &tasks.Rate{Count: 10, Per: time.Second}},
	queueBurst:  {Rate: &tasks.Rate{Count: 5, Per: time.Second, Burst: 4}},
	queueKeyed:  {KeyConcurrency: new(1), KeyRate: &tasks.Rate{Count: 8, Per: time.Second}},
	queueRanked: {Concurrency: new(1)},
}

var queueNames = []string{queuePair, queueSteady, queueBurst, queueKeyed, queueRanked, queueHalted}

const (
	queueKeys       = 3
	uniqueKeys      = 5
	priorities      = 3
	schedules       = 2
	everyTick       = time.Second
	shortTask       = 40 * time.Millisecond // maximum duration
	uniqueTask      = time.Second
	afterNamespaces = 3
	firstTryLimit   = 500 * time.Millisecond // an answer within this time belongs to the first try of a call
	copyLimit       = 10 * time.Second       // time in which copies of a retried call can still arrive
)

// requests records the requests of the traffic for the checks.
type requests struct {
	mu         sync.Mutex
	tasks      map[string]tasks.Task // by task ID
	duplicates []duplicate
	pauses     []pause
	firstTimes map[string]time.Time // first time of each schedule
}

// duplicate is an answer to a submission: another task already owns the unique key.
type duplicate struct{ key, owner string }

// pause is a period, in log time, during which queueHalted was paused.
type pause struct{ from, to time.Time }

// wantsQueues reports whether the traffic needs the queues and schedules of openQueues.
func (t *Traffic) wantsQueues() bool {
	return t.Mix[opQueued]+t.Mix[opHandler]+t.Mix[opUnique]+t.Mix[opAfter] > 0
}

// openQueues sets the limits of the queues and creates the schedules.
func (l *load) openQueues(ctx context.Context) error {
	if !l.wantsQueues() {
		return nil
	}
	c := l.clients[0]
	for _, name := range queueNames {
		if change, ok := queueLimits[name]; ok {
			if _, err := c.SetQueue(ctx, name, change); err != nil {
				return err
			}
		}
	}
	for k := range schedules {
		name := scheduleName(k)
		if err := l.createNamespace(ctx, c, name, map[string]any{"n": 0}); err != nil {
			return err
		}
		s, err := c.Schedule(ctx, tasks.Schedule{Name: name, Spec: fmt.Sprintf("@every %v", everyTick), CatchUp: tasks.CatchUpAll,
			Task: l.withEngine(tasks.Task{Namespace: name, Source: "n++", Retries: payRetries})})
		if err != nil {
			return err
		}
		l.requests.firstTimes[name] = s.Next
	}
	return nil
}

func scheduleName(k int) string { return fmt.Sprint("ticks-", k) }

// pauseRepeatedly pauses and resumes a queue again and again. If a node does not answer at
// once, the client sends the call to another node, and the first copy can still arrive and
// end a later pause. Therefore it records a pause only if no such copy can be on its way.
func (l *load) pauseRepeatedly(ctx context.Context, r *rand.Rand) {
	c := l.clients[0]
	// Until this time, a late copy of an earlier call can still arrive.
	var doubtful time.Time
	for !l.stopped(ctx) {
		begun := time.Now()
		err := c.PauseQueue(ctx, queueHalted)
		if time.Since(begun) > firstTryLimit {
			doubtful = time.Now().Add(copyLimit)
		}
		from, err1 := l.logTime(ctx, c)
		_ = sleep(ctx, time.Duration(200+r.IntN(600))*time.Millisecond)
		to, err2 := l.logTime(ctx, c)
		sound := time.Now().After(doubtful) // no late copy can have ended this pause
		begun = time.Now()
		l.resume(ctx, c)
		if time.Since(begun) > firstTryLimit {
			doubtful = time.Now().Add(copyLimit)
		}
		if errors.Join(err, err1, err2) == nil && sound {
			l.requests.mu.Lock()
			l.requests.pauses = append(l.requests.pauses, pause{from, to})
			l.requests.mu.Unlock()
		}
		_ = sleep(ctx, time.Duration(r.IntN(600))*time.Millisecond)
	}
}

// resume resumes queueHalted and repeats the call until farm confirms it.
func (l *load) resume(ctx context.Context, c *tasks.Client) {
	for ctx.Err() == nil && c.ResumeQueue(ctx, queueHalted) != nil {
		_ = sleep(ctx, pauseBetween)
	}
}

// logTime returns a time of the log's clock. It is not before the time of any acknowledged
// command, and not after the time of any later command.
func (l *load) logTime(ctx context.Context, c *tasks.Client) (time.Time, error) {
	// A task that never runs yields the log time of its submission.
	h, err := c.Submit(ctx, tasks.Task{Source: "1", Delay: time.Hour})
	if err != nil {
		return time.Time{}, err
	}
	i, err := h.Cancel(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return i.Submitted, nil
}

// queueCall makes a call of one of the kinds in this file.
func (l *load) queueCall(ctx context.Context, c *tasks.Client, o *Op, r *rand.Rand) {
	switch o.Kind {
	case opHandler:
		l.submitAndWait(ctx, c, o, handlerTask(handlerInput{N: o.Arg, Duration: randomShort(r)}, tasks.Task{Delay: randomDelay(r)}, r))
	case opQueued:
		x := tasks.Task{Queue: queueRanked, Priority: r.IntN(priorities)} // the most frequent queue, so that tasks wait in it
		if r.IntN(3) > 0 {
			x.Queue = queueNames[r.IntN(len(queueNames))]
		}
		if x.Queue == queueKeyed {
			x.Key = fmt.Sprint("key-", r.IntN(queueKeys))
		}
		l.submitAndWait(ctx, c, o, l.cellOrHandler(o, x, r))
	case opUnique:
		x := tasks.Task{Unique: tasks.Unique{Key: fmt.Sprint("only-", r.IntN(uniqueKeys))}}
		long := false
		switch r.IntN(3) {
		case 0:
			x.Unique.While = tasks.WhileQueued
			x.Queue = queuePair // limited, so that some tasks wait
		case 1:
			x.Unique.For = time.Duration(1+r.IntN(2000)) * time.Millisecond
		default:
			long = true
		}
		x.Unique.Key += "-" + string(x.Unique.While) // each way to hold a key has keys of its own
		if x.Unique.For > 0 {
			x.Unique.Key += "for"
		}
		// A long task: its worker can die while it owns the key, and other calls ask for the key
		// during its next attempt.
		if long {
			x = handlerTask(handlerInput{N: o.Arg, Duration: uniqueTask}, x, r)
		} else {
			x = l.cellOrHandler(o, x, r)
		}
		l.submitAndWait(ctx, c, o, x)
	case opAfter:
		l.submitDependent(ctx, c, o, r)
	}
}

func randomShort(r *rand.Rand) time.Duration { return time.Duration(r.Int64N(int64(shortTask))) }

// randomDelay returns a random delay, which is usually 0.
func randomDelay(r *rand.Rand) time.Duration {
	if r.IntN(3) > 0 {
		return 0
	}
	return time.Duration(r.IntN(1500)) * time.Millisecond
}

// handlerTask returns a task that calls the handler. In one of ten tasks, the first attempt
// postpones the task.
func handlerTask(o handlerInput, x tasks.Task, r *rand.Rand) tasks.Task {
	if r.IntN(10) == 0 {
		o.Snooze = time.Duration(r.IntN(1000)) * time.Millisecond
	}
	x.Handler = handlerName
	x.Input, _ = json.Marshal(o) // a handlerInput can always be encoded
	return x
}

// cellOrHandler returns a task for either a handler worker or a node.
func (l *load) cellOrHandler(o *Op, x tasks.Task, r *rand.Rand) tasks.Task {
	if r.IntN(2) == 0 {
		return handlerTask(handlerInput{N: o.Arg, Duration: randomShort(r)}, x, r)
	}
	x.Source = fmt.Sprintf("import \"time\"\ntime.Sleep(%d)\n%d", randomShort(r), o.Arg*o.Arg)
	return l.withEngine(x)
}

// submitAndWait submits a task and waits for its end. If another task holds the unique key,
// the call also counts as answered.
func (l *load) submitAndWait(ctx context.Context, c *tasks.Client, o *Op, x tasks.Task) {
	o.Task = tasks.NewID()
	x.ID = o.Task
	l.requests.mu.Lock()
	l.requests.tasks[x.ID] = x
	l.requests.mu.Unlock()
	l.history.call(o)
	h, err := c.Submit(ctx, x)
	if err != nil {
		l.answer(o, err, nil)
		return
	}
	if h.Duplicate {
		l.requests.mu.Lock()
		l.requests.duplicates = append(l.requests.duplicates, duplicate{x.Unique.Key, h.ID})
		l.requests.mu.Unlock()
		l.history.answer(o, func(o *Op) { o.Outcome, o.Task, o.Error = answered, "", "the unique key is with "+h.ID })
		return
	}
	l.history.answer(o, func(o *Op) { o.Outcome = submitted })
	i, err := h.Wait(ctx)
	if err != nil && i == nil {
		return // the end is unknown; resolve asks for it later
	}
	l.answer(o, err, i)
	l.mu.Lock()
	l.ended = append(l.ended, o)
	l.mu.Unlock()
}

// submitDependent submits two tasks and one that depends on both.
func (l *load) submitDependent(ctx context.Context, c *tasks.Client, o *Op, r *rand.Rand) {
	next := tasks.Task{Namespace: o.Namespace, Source: "n++\nn", Retries: payRetries, AfterWhen: []tasks.When{tasks.AllSucceeded, tasks.AnySucceeded, tasks.AllFinished}[r.IntN(3)]}
	var parents sync.WaitGroup
	defer parents.Wait()
	for k := range 2 {
		p := &Op{Client: o.Client, Kind: opParent, Arg: o.Arg + k}
		work := handlerInput{N: p.Arg, Duration: 2 * randomShort(r)}
		if r.IntN(4) == 0 {
			p.Kind, work.Fail = opRefuse, true
		}
		x := handlerTask(work, tasks.Task{}, r)
		x.ID = tasks.NewID()
		p.Task = x.ID
		l.requests.mu.Lock()
		l.requests.tasks[x.ID] = x
		l.requests.mu.Unlock()
		l.history.call(p)
		h, err := c.Submit(ctx, x)
		if err != nil {
			l.answer(p, err, nil)
			return
		}
		l.history.answer(p, func(o *Op) { o.Outcome = submitted })
		next.After = append(next.After, h.ID)
		parents.Go(func() {
			if i, err := h.Wait(ctx); i != nil {
				l.answer(p, err, i)
			}
		})
	}
	o.Kind = opNext
	l.submitAndWait(ctx, c, o, l.withEngine(next))
}

// ---- checks ----

// checkQueueTasks compares the tasks with the requests in x.load.requests. It uses the times that
// farm recorded in the log.
func (x *run) checkQueueTasks(ctx context.Context, cl *tasks.Client, ops []*Op, ends map[string]*tasks.Info) error {
	if !x.load.wantsQueues() {
		return nil
	}
	var list []*tasks.Info // sorted by start time below
	for _, o := range ops {
		if i := ends[o.Task]; i != nil && slices.Contains(queueKinds, o.Kind) {
			x.checkResult(o, i)
			if !i.Started.IsZero() {
				list = append(list, i)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *tasks.Info) int { return a.Started.Compare(b.Started) })
	x.checkLimits(list)
	x.checkPauses(list)
	x.checkPriorities(list)
	x.checkUnique(ends)
	x.checkTimes(list, ends)
	return x.checkSchedules(ctx, cl)
}

// checkResult checks the result of a handler, which is the square of its input.
func (x *run) checkResult(o *Op, i *tasks.Info) {
	if o.Kind == opNext || i.State != tasks.Succeeded {
		return
	}
	if string(i.Value) != fmt.Sprint(o.Arg*o.Arg) {
		x.violate(promiseOnce, "the result of task %s (%s) is %s, want the square of %d", o.Task, o.Kind, i.Value, o.Arg)
	}
}

// checkLimits checks the concurrency limits and the rates of all queues and keys. Farm keeps
// the times of a task's last attempt only, so the check does not see the earlier attempts.
func (x *run) checkLimits(list []*tasks.Info) {
	n := 0
	for _, name := range queueNames {
		in := filterTasks(list, func(i *tasks.Info) bool { return i.Queue == name })
		n += len(in)
		x.checkLimit("queue "+name, queueLimits[name].Concurrency, queueLimits[name].Rate, in)
		for k := range queueKeys {
			key := fmt.Sprint("key-", k)
			x.checkLimit("key "+key+" of queue "+name, queueLimits[name].KeyConcurrency, queueLimits[name].KeyRate, filterTasks(in, func(i *tasks.Info) bool { return i.Key == key }))
		}
	}
	x.checked("%d tasks in %d queues obeyed all limits and rates", n, len(queueNames))
}

func filterTasks(list []*tasks.Info, is func(*tasks.Info) bool) []*tasks.Info {
	return slices.DeleteFunc(slices.Clone(list), func(i *tasks.Info) bool { return !is(i) })
}

func (x *run) checkLimit(what string, most *int, rate *tasks.Rate, list []*tasks.Info) {
	if most != nil {
		for k, a := range list {
			n := 1
			for _, b := range list[:k] {
				if b.Finished.After(a.Started) {
					n++
				}
			}
			if n > *most {
				x.violate(promiseLimits, "%d tasks of %s ran at once when %s started, the limit is %d", n, what, a.ID, *most)
			}
		}
	}
	if rate == nil {
		return
	}
	// The list is sorted by start time. Any burst+1 starts must span at least one interval.
	interval, burst := rate.Per/time.Duration(rate.Count), max(rate.Burst, 1)
	for k := burst; k < len(list); k++ {
		if d := list[k].Started.Sub(list[k-burst].Started); d < interval {
			x.violate(promiseLimits, "%d tasks of %s started within %v, faster than the rate; the last was %s", burst+1, what, d, list[k].ID)
		}
	}
}

// checkPauses checks that no task of queueHalted started during a pause.
func (x *run) checkPauses(list []*tasks.Info) {
	pauses := x.load.requests.pauses
	for _, i := range list {
		for _, p := range pauses {
			if i.Queue == queueHalted && i.Started.After(p.from) && i.Started.Before(p.to) {
				x.violate(promiseLimits, "task %s started at %v, but its queue was paused from %v to %v", i.ID, i.Started, p.from, p.to)
			}
		}
	}
	x.checked("no task of a paused queue started, in %d pauses", len(pauses))
}

// checkPriorities checks the order in the queue with priorities. Of two waiting tasks that the
// same workers can run, the one with the higher priority must start first, or the older one
// if the priorities are equal.
//
// Started is the start of the last attempt. So the overtaken task must be in its first attempt, or
// it may have started in time before. The order by age also counts only for a first attempt of the
// overtaking task.
func (x *run) checkPriorities(list []*tasks.Info) {
	list = filterTasks(list, func(i *tasks.Info) bool { return i.Queue == queueRanked })
	asked := x.load.requests.tasks
	n := 0
	for k, a := range list {
		for _, b := range list[k+1:] {
			// Compare only if b was waiting when a started.
			wasWaiting := b.Attempt == 1 && b.Submitted.Before(a.Started) && a.Started.Before(b.Started)
			if !wasWaiting || a.Handler != b.Handler {
				continue
			}
			n++
			pa, pb := asked[a.ID].Priority, asked[b.ID].Priority
			overtookOlder := pa == pb && b.Submitted.Before(a.Submitted) && a.Attempt == 1
			if pa < pb || overtookOlder {
				x.violate(promiseLimits, "task %s with priority %d, submitted at %v, started before the waiting task %s with priority %d, submitted at %v", a.ID, pa, a.Submitted, b.ID, pb, b.Submitted)
			}
		}
	}
	x.checked("%d pairs of waiting tasks started in the order of their priorities", n)
}

// checkUnique checks that no two tasks held a unique key at the same time. It also checks
// each answer that named another task as the owner of a key.
func (x *run) checkUnique(ends map[string]*tasks.Info) {
	owners := map[string][]*tasks.Info{}
	for _, i := range ends { // the order does not matter, because each list is sorted below
		if i.UniqueKey != "" {
			owners[i.UniqueKey] = append(owners[i.UniqueKey], i)
		}
	}
	n := 0
	for key, list := range owners {
		n += len(list)
		slices.SortFunc(list, func(a, b *tasks.Info) int {
			// One log entry can accept a task, start it, and accept the next one with its key.
			return cmp.Or(a.Submitted.Compare(b.Submitted), x.uniqueUntil(a).Compare(x.uniqueUntil(b)))
		})
		for k, b := range list[1:] {
			a := list[k]
			if until := x.uniqueUntil(a); b.Submitted.Before(until) {
				x.violate(promiseUnique, "task %s was accepted at %v with unique key %s, which task %s held until %v", b.ID, b.Submitted, key, a.ID, until)
			}
		}
	}
	for _, t := range x.load.requests.duplicates {
		if i := ends[t.owner]; i == nil || i.UniqueKey != t.key {
			x.violate(promiseUnique, "farm named task %s as the holder of unique key %s, but it does not hold the key", t.owner, t.key)
		}
	}
	x.checked("%d tasks with %d unique keys never held a key together; farm refused %d duplicates", n, len(owners), len(x.load.requests.duplicates))
}

// uniqueUntil returns the time at which a task has released its unique key. It is the zero time if
// the time is unknown, because only the start of the last attempt is known.
func (x *run) uniqueUntil(i *tasks.Info) time.Time {
	switch u := x.load.requests.tasks[i.ID].Unique; {
	case u.For > 0:
		return i.Submitted.Add(u.For)
	case u.While == tasks.WhileQueued && i.Attempt > 1:
		return time.Time{}
	case u.While == tasks.WhileQueued:
		return i.Started
	}
	return i.Finished
}

// checkTimes checks that no task started before the end of its delay or before its
// dependencies permitted it, and that farm refused only tasks whose dependencies cannot be
// met.
func (x *run) checkTimes(list []*tasks.Info, ends map[string]*tasks.Info) {
	delayed, after := 0, 0
	for _, i := range list {
		if d := x.load.requests.tasks[i.ID].Delay; d > 0 {
			delayed++
			if i.Started.Sub(i.Submitted) < d {
				x.violate(promiseTimes, "task %s started %v after its submission, although its delay is %v", i.ID, i.Started.Sub(i.Submitted), d)
			}
		}
	}
	for _, i := range ends {
		if len(i.After) == 0 {
			continue
		}
		after++
		good, last, first := 0, time.Time{}, time.Time{}
		for _, id := range i.After {
			p := ends[id]
			if p == nil {
				x.violate(promiseDurable, "task %s, on which task %s depends, does not exist", id, i.ID)
				continue
			}
			if p.Finished.After(last) {
				last = p.Finished
			}
			if p.State == tasks.Succeeded {
				good++
				if first.IsZero() || p.Finished.Before(first) {
					first = p.Finished
				}
			}
		}
		x.checkAfter(i, good, first, last)
	}
	x.checked("%d tasks with a delay and %d with dependencies started at the right time", delayed, after)
}

// checkAfter checks a task with dependencies. good is the number of successful dependencies,
// first the time of the first success, and last the time when all dependencies had finished.
func (x *run) checkAfter(i *tasks.Info, good int, first, last time.Time) {
	from, canRun := last, true
	switch i.AfterWhen {
	case tasks.AnySucceeded:
		from, canRun = first, good > 0
	case tasks.AllFinished: // the task can always run
	default:
		canRun = good == len(i.After)
	}
	refused := i.Error != nil && i.Error.Kind == "dependency"
	switch {
	case refused && canRun, !refused && !canRun:
		x.violate(promiseTimes, "task %s is %s (%v), which contradicts its %d dependencies with condition %q, of which %d succeeded", i.ID, i.State, i.Error, len(i.After), i.AfterWhen, good)
	case !refused && i.Started.Before(from):
		x.violate(promiseTimes, "task %s started %v before its dependencies permitted it", i.ID, from.Sub(i.Started))
	}
}

// checkSchedules checks that each schedule submitted exactly one task for each of its times, and
// that these tasks ran.
func (x *run) checkSchedules(ctx context.Context, cl *tasks.Client) error {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	n := 0
	for name, first := range x.load.requests.firstTimes {
		s, err := cl.PauseSchedule(limited, name)
		if err != nil {
			return err
		}
		done, times := 0, 0
		for at := first; !at.After(s.Last); at = at.Add(everyTick) {
			times++
			// The ID that a schedule gives its task.
			id := name + "." + at.UTC().Format("20060102T150405Z")
			i, err := cl.Wait(limited, id)
			switch {
			case errors.Is(err, tasks.ErrNotFound) && i == nil:
				x.violate(promiseTicks, "task %s of a schedule does not exist", id)
				continue
			case i == nil:
				x.violate(promiseLive, "task %s did not end: %v", id, err)
				continue
			case i.State == tasks.Succeeded:
				done++
			case !strings.Contains(fmt.Sprint(i.Causes), "lost"):
				x.violate(promiseBlame, "task %s is %s: %v", id, i.State, i.Error)
			}
			if i.Submitted.Before(at) {
				x.violate(promiseTicks, "task %s was submitted %v early", id, at.Sub(i.Submitted))
			}
		}
		counted := 0
		if err := cl.Namespace(name).Get(limited, "n", &counted); err != nil {
			return err
		}
		if counted != done || s.Submitted != times {
			x.violate(promiseTicks, "schedule %s has %d times from %v to %v; it submitted %d tasks, of which %d succeeded and increased the counter to %d", name, times, first, s.Last, s.Submitted, done, counted)
		}
		n += times
	}
	x.checked("for %d times of %d schedules, one task was submitted each", n, len(x.load.requests.firstTimes))
	return nil
}
