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
	queueKeys          = 3 // number of keys in queueKeyed
	uniqueKeys         = 5 // number of unique keys for each way to hold a key
	priorities         = 3
	schedules          = 2
	scheduleInterval   = time.Second
	shortTaskDuration  = 40 * time.Millisecond // maximum duration
	uniqueTaskDuration = time.Second
	afterNamespaces    = 3                      // series of namespaces for opAfter
	firstTryLimit      = 500 * time.Millisecond // an answer within this time belongs to the first try of a call
	copyLimit          = 10 * time.Second       // time in which copies of a retried call can still arrive
)

// requests records the requests of the traffic for the checks.
type requests struct {
	mu         sync.Mutex
	tasks      map[string]tasks.Task // by task ID
	duplicates []duplicateAnswer
	pauses     []queuePause
	firstTimes map[string]time.Time // first time of each schedule
}

// duplicateAnswer is an answer to a submission: another task already owns the unique key.
type duplicateAnswer struct{ key, owner string }

// queuePause is a period, in log time, during which queueHalted was paused.
type queuePause struct{ from, to time.Time }

// wantsQueues reports whether the traffic needs the queues and schedules of createQueues.
func (t *Traffic) wantsQueues() bool {
	return t.Mix[opQueued]+t.Mix[opHandler]+t.Mix[opUnique]+t.Mix[opAfter] > 0
}

// createQueues sets the limits of the queues and creates the schedules.
func (l *loadGenerator) createQueues(ctx context.Context) error {
	if !l.wantsQueues() {
		return nil
	}
	client := l.clients[0]
	for _, name := range queueNames {
		if change, ok := queueLimits[name]; ok {
			if _, err := client.SetQueue(ctx, name, change); err != nil {
				return err
			}
		}
	}
	for k := range schedules {
		name := scheduleName(k)
		if err := l.createNamespace(ctx, client, name, map[string]any{"n": 0}); err != nil {
			return err
		}
		s, err := client.Schedule(ctx, tasks.Schedule{Name: name, Spec: fmt.Sprintf("@every %v", scheduleInterval), CatchUp: tasks.CatchUpAll,
			Task: l.withEngine(tasks.Task{Namespace: name, Source: "n++", Retries: ampleRetries})})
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
func (l *loadGenerator) pauseRepeatedly(ctx context.Context, r *rand.Rand) {
	client := l.clients[0]
	// Until this time, a late copy of an earlier call can still arrive.
	var lateCopiesUntil time.Time
	for !l.stopped(ctx) {
		begun := time.Now()
		err := client.PauseQueue(ctx, queueHalted)
		if time.Since(begun) > firstTryLimit {
			lateCopiesUntil = time.Now().Add(copyLimit)
		}
		from, err1 := l.logTime(ctx, client)
		_ = sleep(ctx, time.Duration(200+r.IntN(600))*time.Millisecond)
		to, err2 := l.logTime(ctx, client)
		isReliable := time.Now().After(lateCopiesUntil) // no late copy can have ended this pause
		begun = time.Now()
		l.resume(ctx, client)
		if time.Since(begun) > firstTryLimit {
			lateCopiesUntil = time.Now().Add(copyLimit)
		}
		if errors.Join(err, err1, err2) == nil && isReliable {
			l.requests.mu.Lock()
			l.requests.pauses = append(l.requests.pauses, queuePause{from, to})
			l.requests.mu.Unlock()
		}
		_ = sleep(ctx, time.Duration(r.IntN(600))*time.Millisecond)
	}
}

// resume resumes queueHalted and repeats the call until farm confirms it.
func (l *loadGenerator) resume(ctx context.Context, client *tasks.Client) {
	for ctx.Err() == nil && client.ResumeQueue(ctx, queueHalted) != nil {
		_ = sleep(ctx, shortPause)
	}
}

// logTime returns a time of the log's clock. It is not before the time of any acknowledged
// command, and not after the time of any later command.
func (l *loadGenerator) logTime(ctx context.Context, client *tasks.Client) (time.Time, error) {
	// A task that never runs yields the log time of its submission.
	task, err := client.Submit(ctx, tasks.Task{Source: "1", Delay: time.Hour})
	if err != nil {
		return time.Time{}, err
	}
	info, err := task.Cancel(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return info.Submitted, nil
}

// queueCall makes a call of one of the kinds in this file.
func (l *loadGenerator) queueCall(ctx context.Context, client *tasks.Client, op *Op, r *rand.Rand) {
	switch op.Kind {
	case opHandler:
		l.submitAndWait(ctx, client, op, handlerTask(handlerInput{N: op.Arg, Duration: randomShort(r)}, tasks.Task{Delay: randomDelay(r)}, r))
	case opQueued:
		task := tasks.Task{Queue: queueRanked, Priority: r.IntN(priorities)} // the most frequent queue, so that tasks wait in it
		if r.IntN(3) > 0 {
			task.Queue = queueNames[r.IntN(len(queueNames))]
		}
		if task.Queue == queueKeyed {
			task.Key = fmt.Sprint("key-", r.IntN(queueKeys))
		}
		l.submitAndWait(ctx, client, op, l.cellOrHandler(op, task, r))
	case opUnique:
		l.submitAndWait(ctx, client, op, l.taskWithUniqueKey(op, r))
	case opAfter:
		l.submitDependent(ctx, client, op, r)
	}
}

// taskWithUniqueKey returns a task that holds a unique key in one of three ways: while it is
// queued, for some time, or until its end. Each way has keys of its own.
func (l *loadGenerator) taskWithUniqueKey(op *Op, r *rand.Rand) tasks.Task {
	task := tasks.Task{Unique: tasks.Unique{Key: fmt.Sprintf("only-%d-", r.IntN(uniqueKeys))}}
	switch r.IntN(3) {
	case 0:
		task.Unique.While = tasks.WhileQueued
		task.Unique.Key += string(tasks.WhileQueued)
		task.Queue = queuePair // limited, so that some tasks wait
		return l.cellOrHandler(op, task, r)
	case 1:
		task.Unique.For = time.Duration(1+r.IntN(2000)) * time.Millisecond
		task.Unique.Key += "for"
		return l.cellOrHandler(op, task, r)
	}
	// This task is long. Its worker can die while it owns the key, and other calls ask for the key
	// during its next attempt.
	return handlerTask(handlerInput{N: op.Arg, Duration: uniqueTaskDuration}, task, r)
}

// randomShort returns the random duration of a short task.
func randomShort(r *rand.Rand) time.Duration {
	return time.Duration(r.Int64N(int64(shortTaskDuration)))
}

// randomDelay returns a random delay, which is usually 0.
func randomDelay(r *rand.Rand) time.Duration {
	if r.IntN(3) > 0 {
		return 0
	}
	return time.Duration(r.IntN(1500)) * time.Millisecond
}

// handlerTask returns a task that calls the handler. In one of ten tasks, the first attempt
// postpones the task.
func handlerTask(input handlerInput, task tasks.Task, r *rand.Rand) tasks.Task {
	if r.IntN(10) == 0 {
		input.Snooze = time.Duration(r.IntN(1000)) * time.Millisecond
	}
	task.Handler = handlerName
	task.Input, _ = json.Marshal(input) // a handlerInput can always be encoded
	return task
}

// cellOrHandler returns a task for either a handler worker or a node.
func (l *loadGenerator) cellOrHandler(op *Op, task tasks.Task, r *rand.Rand) tasks.Task {
	if r.IntN(2) == 0 {
		return handlerTask(handlerInput{N: op.Arg, Duration: randomShort(r)}, task, r)
	}
	task.Source = fmt.Sprintf("import \"time\"\ntime.Sleep(%d)\n%d", randomShort(r), op.Arg*op.Arg)
	return l.withEngine(task)
}

// submitAndWait submits a task and waits for its end. If another task holds the unique key,
// the call also counts as answered.
func (l *loadGenerator) submitAndWait(ctx context.Context, client *tasks.Client, op *Op, task tasks.Task) {
	op.Task = tasks.NewID()
	task.ID = op.Task
	l.requests.mu.Lock()
	l.requests.tasks[task.ID] = task
	l.requests.mu.Unlock()
	l.history.recordCall(op)
	submitted, err := client.Submit(ctx, task)
	if err != nil {
		l.recordAnswer(op, err, nil)
		return
	}
	if submitted.Duplicate {
		l.requests.mu.Lock()
		l.requests.duplicates = append(l.requests.duplicates, duplicateAnswer{task.Unique.Key, submitted.ID})
		l.requests.mu.Unlock()
		l.history.recordAnswer(op, func(op *Op) {
			op.Outcome = outcomeAnswered
			op.Task = "" // farm has created no task with this ID
			op.Error = "the unique key is with " + submitted.ID
		})
		return
	}
	l.history.recordAnswer(op, func(op *Op) { op.Outcome = outcomeSubmitted })
	info, err := submitted.Wait(ctx)
	if err != nil && info == nil {
		return // the end is unknown; awaitFinalStates asks for it later
	}
	l.recordAnswer(op, err, info)
	l.mu.Lock()
	l.endedOps = append(l.endedOps, op)
	l.mu.Unlock()
}

// submitDependent submits two tasks and one that depends on both.
func (l *loadGenerator) submitDependent(ctx context.Context, client *tasks.Client, op *Op, r *rand.Rand) {
	when := []tasks.When{tasks.AllSucceeded, tasks.AnySucceeded, tasks.AllFinished}[r.IntN(3)]
	next := tasks.Task{Namespace: op.Namespace, Source: "n++\nn", Retries: ampleRetries, AfterWhen: when}
	var parents sync.WaitGroup
	defer parents.Wait()
	for k := range 2 {
		parent := &Op{Client: op.Client, Kind: opParent, Arg: op.Arg + k}
		input := handlerInput{N: parent.Arg, Duration: 2 * randomShort(r)}
		if r.IntN(4) == 0 {
			parent.Kind = opRefuse
			input.Fail = true
		}
		task := handlerTask(input, tasks.Task{}, r)
		task.ID = tasks.NewID()
		parent.Task = task.ID
		l.requests.mu.Lock()
		l.requests.tasks[task.ID] = task
		l.requests.mu.Unlock()
		l.history.recordCall(parent)
		submitted, err := client.Submit(ctx, task)
		if err != nil {
			l.recordAnswer(parent, err, nil)
			return
		}
		l.history.recordAnswer(parent, func(op *Op) { op.Outcome = outcomeSubmitted })
		next.After = append(next.After, submitted.ID)
		parents.Go(func() {
			if info, err := submitted.Wait(ctx); info != nil {
				l.recordAnswer(parent, err, info)
			}
		})
	}
	op.Kind = opNext
	l.submitAndWait(ctx, client, op, l.withEngine(next))
}

// ---- checks ----

// checkQueueTasks compares the tasks with the requests in h.load.requests. It uses the times that
// farm recorded in the log.
func (h *harness) checkQueueTasks(ctx context.Context, client *tasks.Client, ops []*Op, finalStates map[string]*tasks.Info) error {
	if !h.load.wantsQueues() {
		return nil
	}
	var started []*tasks.Info // the checks need these tasks in the order of their starts
	for _, op := range ops {
		if info := finalStates[op.Task]; info != nil && slices.Contains(queueKinds, op.Kind) {
			h.checkResult(op, info)
			if !info.Started.IsZero() {
				started = append(started, info)
			}
		}
	}
	slices.SortStableFunc(started, func(a, b *tasks.Info) int { return a.Started.Compare(b.Started) })
	h.checkLimits(started)
	h.checkPauses(started)
	h.checkPriorities(started)
	h.checkUnique(finalStates)
	h.checkTimes(started, finalStates)
	return h.checkSchedules(ctx, client)
}

// checkResult checks that the result of a successful handler or cell is the square of its input. An
// opNext task returns a counter instead.
func (h *harness) checkResult(op *Op, info *tasks.Info) {
	if op.Kind == opNext || info.State != tasks.Succeeded {
		return
	}
	if string(info.Value) != fmt.Sprint(op.Arg*op.Arg) {
		h.violate(promiseOnce, "the result of task %s (%s) is %s, want the square of %d", op.Task, op.Kind, info.Value, op.Arg)
	}
}

// checkLimits checks the concurrency limits and the rates of all queues and keys. Farm keeps
// the times of a task's last attempt only, so the check does not see the earlier attempts.
func (h *harness) checkLimits(started []*tasks.Info) {
	count := 0
	for _, name := range queueNames {
		inQueue := filterTasks(started, func(info *tasks.Info) bool { return info.Queue == name })
		count += len(inQueue)
		limits := queueLimits[name]
		h.checkLimit("queue "+name, limits.Concurrency, limits.Rate, inQueue)
		for k := range queueKeys {
			key := fmt.Sprint("key-", k)
			withKey := filterTasks(inQueue, func(info *tasks.Info) bool { return info.Key == key })
			h.checkLimit("key "+key+" of queue "+name, limits.KeyConcurrency, limits.KeyRate, withKey)
		}
	}
	h.recordCheck("%d tasks in %d queues obeyed all limits and rates", count, len(queueNames))
}

func filterTasks(list []*tasks.Info, keep func(*tasks.Info) bool) []*tasks.Info {
	return slices.DeleteFunc(slices.Clone(list), func(info *tasks.Info) bool { return !keep(info) })
}

// checkLimit checks the tasks of one queue or key against a concurrency limit and a rate. Nil means
// no limit.
func (h *harness) checkLimit(what string, concurrency *int, rate *tasks.Rate, started []*tasks.Info) {
	if concurrency != nil {
		for k, task := range started {
			running := 1
			for _, earlier := range started[:k] {
				if earlier.Finished.After(task.Started) {
					running++
				}
			}
			if running > *concurrency {
				h.violate(promiseLimits, "%d tasks of %s ran at once when %s started, the limit is %d", running, what, task.ID, *concurrency)
			}
		}
	}
	if rate == nil {
		return
	}
	// The list is sorted by start time. Any burst+1 starts must span at least one interval.
	interval, burst := rate.Per/time.Duration(rate.Count), max(rate.Burst, 1)
	for k := burst; k < len(started); k++ {
		if d := started[k].Started.Sub(started[k-burst].Started); d < interval {
			h.violate(promiseLimits, "%d tasks of %s started within %v, faster than the rate; the last was %s", burst+1, what, d, started[k].ID)
		}
	}
}

// checkPauses checks that no task of queueHalted started during a pause.
func (h *harness) checkPauses(started []*tasks.Info) {
	pauses := h.load.requests.pauses
	for _, info := range started {
		for _, p := range pauses {
			if info.Queue == queueHalted && info.Started.After(p.from) && info.Started.Before(p.to) {
				h.violate(promiseLimits, "task %s started at %v, but its queue was paused from %v to %v", info.ID, info.Started, p.from, p.to)
			}
		}
	}
	h.recordCheck("no task of a paused queue started, in %d pauses", len(pauses))
}

// checkPriorities checks the order in the queue with priorities. Of two waiting tasks that the
// same workers can run, the one with the higher priority must start first, or the older one
// if the priorities are equal.
//
// Started is the start of the last attempt. So the overtaken task must be in its first attempt, or
// it may have started in time before. The order by age also counts only for a first attempt of the
// overtaking task.
func (h *harness) checkPriorities(started []*tasks.Info) {
	started = filterTasks(started, func(info *tasks.Info) bool { return info.Queue == queueRanked })
	requested := h.load.requests.tasks
	pairs := 0
	for k, first := range started {
		for _, second := range started[k+1:] {
			// Compare only if the second task was waiting when the first one started.
			wasWaiting := second.Attempt == 1 && second.Submitted.Before(first.Started) && first.Started.Before(second.Started)
			if !wasWaiting || first.Handler != second.Handler {
				continue
			}
			pairs++
			firstPriority, secondPriority := requested[first.ID].Priority, requested[second.ID].Priority
			overtookOlder := firstPriority == secondPriority && second.Submitted.Before(first.Submitted) && first.Attempt == 1
			if firstPriority < secondPriority || overtookOlder {
				h.violate(promiseLimits, "task %s with priority %d, submitted at %v, started before the waiting task %s with priority %d, submitted at %v", first.ID, firstPriority, first.Submitted, second.ID, secondPriority, second.Submitted)
			}
		}
	}
	h.recordCheck("%d pairs of waiting tasks started in the order of their priorities", pairs)
}

// checkUnique checks that no two tasks held a unique key at the same time. It also checks
// each answer that named another task as the owner of a key.
func (h *harness) checkUnique(finalStates map[string]*tasks.Info) {
	owners := map[string][]*tasks.Info{}
	for _, info := range finalStates { // the order does not matter, because each list is sorted below
		if info.UniqueKey != "" {
			owners[info.UniqueKey] = append(owners[info.UniqueKey], info)
		}
	}
	count := 0
	for key, list := range owners {
		count += len(list)
		slices.SortFunc(list, func(a, b *tasks.Info) int {
			// One log entry can accept a task, start it, and accept the next one with its key.
			return cmp.Or(a.Submitted.Compare(b.Submitted), h.uniqueKeyReleaseTime(a).Compare(h.uniqueKeyReleaseTime(b)))
		})
		for k, next := range list[1:] {
			previous := list[k]
			if until := h.uniqueKeyReleaseTime(previous); next.Submitted.Before(until) {
				h.violate(promiseUnique, "task %s was accepted at %v with unique key %s, which task %s held until %v", next.ID, next.Submitted, key, previous.ID, until)
			}
		}
	}
	for _, duplicate := range h.load.requests.duplicates {
		if info := finalStates[duplicate.owner]; info == nil || info.UniqueKey != duplicate.key {
			h.violate(promiseUnique, "farm named task %s as the holder of unique key %s, but it does not hold the key", duplicate.owner, duplicate.key)
		}
	}
	h.recordCheck("%d tasks with %d unique keys never held a key together; farm refused %d duplicates", count, len(owners), len(h.load.requests.duplicates))
}

// uniqueKeyReleaseTime returns the time at which a task has released its unique key. It is the zero
// time if the time is unknown, because only the start of the last attempt is known.
func (h *harness) uniqueKeyReleaseTime(info *tasks.Info) time.Time {
	switch u := h.load.requests.tasks[info.ID].Unique; {
	case u.For > 0:
		return info.Submitted.Add(u.For)
	case u.While == tasks.WhileQueued && info.Attempt > 1:
		return time.Time{}
	case u.While == tasks.WhileQueued:
		return info.Started
	}
	return info.Finished
}

// checkTimes checks that no task started before the end of its delay or before its
// dependencies permitted it, and that farm refused only tasks whose dependencies cannot be
// met.
func (h *harness) checkTimes(started []*tasks.Info, finalStates map[string]*tasks.Info) {
	delayed, dependent := 0, 0
	for _, info := range started {
		if d := h.load.requests.tasks[info.ID].Delay; d > 0 {
			delayed++
			if info.Started.Sub(info.Submitted) < d {
				h.violate(promiseTimes, "task %s started %v after its submission, although its delay is %v", info.ID, info.Started.Sub(info.Submitted), d)
			}
		}
	}
	for _, info := range finalStates {
		if len(info.After) == 0 {
			continue
		}
		dependent++
		succeeded := 0
		var firstSuccess, lastEnd time.Time
		for _, id := range info.After {
			dependency := finalStates[id]
			if dependency == nil {
				h.violate(promiseDurable, "task %s, on which task %s depends, does not exist", id, info.ID)
				continue
			}
			if dependency.Finished.After(lastEnd) {
				lastEnd = dependency.Finished
			}
			if dependency.State == tasks.Succeeded {
				succeeded++
				if firstSuccess.IsZero() || dependency.Finished.Before(firstSuccess) {
					firstSuccess = dependency.Finished
				}
			}
		}
		h.checkDependentTask(info, succeeded, firstSuccess, lastEnd)
	}
	h.recordCheck("%d tasks with a delay and %d with dependencies started at the right time", delayed, dependent)
}

// checkDependentTask checks a task with dependencies, of which so many have succeeded. firstSuccess
// is the time at which the first of those finished, and lastEnd the time at which all dependencies
// had finished.
func (h *harness) checkDependentTask(info *tasks.Info, succeeded int, firstSuccess, lastEnd time.Time) {
	earliestStart, canRun := lastEnd, true
	switch info.AfterWhen {
	case tasks.AnySucceeded:
		earliestStart, canRun = firstSuccess, succeeded > 0
	case tasks.AllFinished: // the task can always run
	default:
		canRun = succeeded == len(info.After)
	}
	refused := info.Error != nil && info.Error.Kind == "dependency"
	switch {
	case refused == canRun: // farm must refuse exactly the tasks that cannot run
		h.violate(promiseTimes, "task %s is %s (%v), which contradicts its %d dependencies with condition %q, of which %d succeeded", info.ID, info.State, info.Error, len(info.After), info.AfterWhen, succeeded)
	case !refused && info.Started.Before(earliestStart):
		h.violate(promiseTimes, "task %s started %v before its dependencies permitted it", info.ID, earliestStart.Sub(info.Started))
	}
}

// checkSchedules checks that each schedule submitted exactly one task for each of its times, and
// that these tasks ran.
func (h *harness) checkSchedules(ctx context.Context, client *tasks.Client) error {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	allTimes := 0
	for name, first := range h.load.requests.firstTimes {
		schedule, err := client.PauseSchedule(limited, name)
		if err != nil {
			return err
		}
		succeeded, times := 0, 0
		for at := first; !at.After(schedule.Last); at = at.Add(scheduleInterval) {
			times++
			// The ID that a schedule gives its task.
			id := name + "." + at.UTC().Format("20060102T150405Z")
			info, err := client.Wait(limited, id)
			switch {
			case errors.Is(err, tasks.ErrNotFound) && info == nil:
				h.violate(promiseTicks, "task %s of a schedule does not exist", id)
				continue
			case info == nil:
				h.violate(promiseLive, "task %s did not end: %v", id, err)
				continue
			case info.State == tasks.Succeeded:
				succeeded++
			case !strings.Contains(fmt.Sprint(info.Causes), "lost"): // only lost workers excuse a failure
				h.violate(promiseBlame, "task %s is %s: %v", id, info.State, info.Error)
			}
			if info.Submitted.Before(at) {
				h.violate(promiseTicks, "task %s was submitted %v early", id, at.Sub(info.Submitted))
			}
		}
		counted := 0
		if err := client.Namespace(name).Get(limited, "n", &counted); err != nil {
			return err
		}
		if counted != succeeded || schedule.Submitted != times {
			h.violate(promiseTicks, "schedule %s has %d times from %v to %v; it submitted %d tasks, of which %d succeeded and increased the counter to %d", name, times, first, schedule.Last, schedule.Submitted, succeeded, counted)
		}
		allTimes += times
	}
	h.recordCheck("for %d times of %d schedules, one task was submitted each", allTimes, len(h.load.requests.firstTimes))
	return nil
}
