package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"farm/internal/testutil/till"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/tasks"
)

// sourceCell is one cell of the table of sources, and creates a task for it.
type sourceCell struct {
	shop tillShop
	user sourceUser
	name string // of its first task, job, schedule and object

	source  source.Source
	awaited bool
	failure source.Failure
	delay   time.Duration // for the sources that always start late
}

// sourceCases has a case for each row of the table. Each function returns the ID of its task. sleep
// is nil if no task of the source can have a start time.
var sourceCases = map[source.Source]struct{ fail, sleep func(sourceCell) string }{
	source.Client:     {fail: sourceCell.client},
	source.Call:       {fail: sourceCell.call},
	source.Delayed:    {fail: sourceCell.delayed, sleep: sourceCell.delayed},
	source.Schedule:   {fail: sourceCell.schedule},
	source.Job:        {fail: sourceCell.job, sleep: sourceCell.lateJob},
	source.Subtask:    {fail: sourceCell.subtask},
	source.Message:    {fail: sourceCell.message},
	source.Timer:      {fail: sourceCell.timer, sleep: sourceCell.timer},
	source.NamedTimer: {fail: sourceCell.namedTimer, sleep: sourceCell.namedTimer},
	source.Request:    {fail: sourceCell.request, sleep: sourceCell.lateRequest},
	source.Reply:      {fail: sourceCell.reply},
}

// failingCode is Till.Fail for jobs.
const failingCode = `import "errors"
func f(panics bool) (int, error) { if panics { panic("failed") }; return 0, errors.New("failed") }`

// heldQueue is paused until all cells have their tasks.
const heldQueue = "held"

func (c sourceCell) panics() bool { return c.failure != source.Returned }

func (c sourceCell) task(call string, input any) tasks.Task {
	text, err := json.Marshal(input)
	c.shop.must(err)
	return tasks.Task{ID: c.name, Namespace: c.name, Call: call, Inputs: []json.RawMessage{text}}
}

// watched waits for a task that the user has not submitted, if the cell asks for that.
func (c sourceCell) watched(id string) string {
	if c.awaited {
		c.user.wait(id)
	}
	return id
}

func (c sourceCell) client() string {
	t := tasks.Task{ID: c.name, Handler: "fail", Input: fmt.Append(nil, c.panics())}
	c.user.submit(t, c.awaited)
	return t.ID
}

func (c sourceCell) call() string {
	c.user.submit(c.task("Till.Fail", c.panics()), c.awaited)
	return c.name
}

func (c sourceCell) delayed() string {
	t := c.task("Till.Fail", c.panics())
	t.Delay = c.delay
	c.user.submit(t, c.awaited)
	return t.ID
}

func (c sourceCell) schedule() string {
	t := c.task("Till.Fail", c.panics())
	t.ID = ""
	_, err := c.shop.client.Schedule(c.shop.Context(), tasks.Schedule{Name: c.name, Spec: "0 0 29 2 *", Task: t})
	c.shop.must(err)
	return c.watched(c.user.runSchedule(c.name))
}

func (c sourceCell) job() string {
	c.user.runMap(c.name, c.panics(), c.awaited)
	return c.name + ".0"
}

func (c sourceCell) lateJob() string {
	job, err := c.shop.client.OpenJob(c.shop.Context(), tasks.JobSpec{Source: failingCode, Call: "f"})
	c.shop.must(err)
	t := c.task("", c.panics())
	t.Namespace, t.Job, t.Delay = "", job, c.delay
	_, err = c.shop.client.Submit(c.shop.Context(), t)
	c.shop.must(err)
	_, err = c.shop.client.SealJob(c.shop.Context(), job, 1)
	c.shop.must(err)
	return t.ID
}

// childOf runs a task, and returns the ID of the first task that it submits.
func (c sourceCell) childOf(parent tasks.Task) string {
	_, err := c.shop.client.Run(c.shop.Context(), parent)
	c.shop.must(err)
	return parent.ID + "/1"
}

func (c sourceCell) subtask() string {
	const code = `import "farm"; farm.Submit(farm.Task{Handler: "fail", Input: "%t"})`
	return c.watched(c.childOf(tasks.Task{ID: c.name, Source: fmt.Sprintf(code, c.panics())}))
}

func (c sourceCell) send(e till.Errand) string {
	e.Panics = c.panics()
	return c.childOf(c.task("Till.Dispatch", e))
}

func (c sourceCell) message() string { return c.watched(c.send(till.Errand{})) }

func (c sourceCell) timer() string { return c.watched(c.send(till.Errand{Delay: c.delay})) }

func (c sourceCell) namedTimer() string {
	return c.watched(c.send(till.Errand{Delay: c.delay, Name: "fee"}))
}

// request counts as awaited if its reply gets the outcome. A reply gets no panic, but an expiry. It
// misses a returned error only if it was cancelled before.
func (c sourceCell) request() string {
	e := till.Errand{WantsReply: true, Queue: heldQueue}
	if c.awaited && c.panics() {
		e.Within = time.Millisecond
	}
	id := c.send(e)
	if !c.awaited && !c.panics() {
		before := c.shop.owed()
		c.user.cancel(c.replyID())
		c.shop.equal("a cancelled reply is a problem", c.shop.owed() != before, source.Reply.Owed())
	}
	return id
}

// lateRequest cancels the reply, because the cancellation of the request would otherwise be final.
func (c sourceCell) lateRequest() string {
	id := c.send(till.Errand{WantsReply: true, Delay: c.delay})
	c.user.cancel(c.replyID())
	return id
}

func (c sourceCell) replyID() string { return c.name + "/2" }

func (c sourceCell) reply() string {
	c.send(till.Errand{FailsInReply: true})
	return c.watched(c.replyID())
}

// tableOfSources walks every cell of the table, through the command and through the library. A test
// in package source compares that table with the reference.
func (s tillShop) tableOfSources() {
	for _, from := range source.All() {
		if c := sourceCases[from]; c.fail == nil || (from.KeepsStart() && c.sleep == nil) {
			s.Fatalf("sourceCases lacks a case for the source %v", from)
		}
	}
	mux := tasks.NewMux()
	tasks.Declare[bool, struct{}]("fail", tasks.Task{}).Handle(mux, func(_ context.Context, panics bool) (struct{}, error) { return struct{}{}, new(till.Till).Fail(panics) })
	stopped := make(chan error)
	go func() { stopped <- s.client.Serve(s.Context(), mux, tasks.WorkerOptions{}) }()
	s.Cleanup(func() { <-stopped })
	for prefix, user := range map[string]sourceUser{"till-by-command": commandUser{s}, "till-by-library": libraryUser{s}} {
		w := sourceWalk{tillShop: s, user: user, prefix: prefix, since: s.now(), cells: map[string]sourceCell{}}
		w.failEachCell()
		w.checkHearings()
		w.checkTies()
		w.checkStartTimes()
		for _, err := range s.client.CancelAll(s.Context(), tasks.Filter{Since: w.since, State: tasks.Queued}) {
			s.must(err)
		}
	}
}

// owed returns what the status says about cancelled tasks for which objects wait.
func (s tillShop) owed() string {
	status, err := s.client.Status(s.Context())
	s.must(err)
	for _, p := range status.Problems {
		if p.Subject == "cancelled replies" {
			return p.Message
		}
	}
	return ""
}

// sourceWalk is the walk of one user.
type sourceWalk struct {
	tillShop
	user   sourceUser
	prefix string
	since  time.Time
	cells  map[string]sourceCell // by the ID of the failing task
}

func (w sourceWalk) cell(from source.Source, column string) sourceCell {
	name := fmt.Sprintf("%s-%d-%[2]v-%s", w.prefix, from, column)
	return sourceCell{shop: w.tillShop, user: w.user, name: name, source: from, delay: time.Millisecond}
}

func (w sourceWalk) failEachCell() {
	w.must(w.client.PauseQueue(w.Context(), heldQueue))
	for _, from := range source.All() {
		for who, awaited := range map[string]bool{"awaited": true, "alone": false} {
			for how, failure := range map[string]source.Failure{"returned": source.Returned, "other": source.Other} {
				c := w.cell(from, who+"-"+how)
				c.awaited, c.failure = awaited, failure
				w.cells[sourceCases[from].fail(c)] = c
			}
		}
	}
	w.must(w.client.ResumeQueue(w.Context(), heldQueue))
	w.awaitFailures()
}

// awaitFailures uses Watch, because Wait would hear the failures.
func (w sourceWalk) awaitFailures() {
	for id, c := range w.cells {
		i, err := w.client.Get(w.Context(), id)
		if err == nil && i.State != tasks.Failed {
			for range w.client.Watch(w.Context(), id) {
			}
			i, err = w.client.Get(w.Context(), id)
		}
		w.must(err)
		wantsReturned := !c.panics() && c.source != source.Job // a batch has its own kind for the errors of inputs
		if i.State != tasks.Failed || (i.Error.Kind == kinds.ReturnedError) != wantsReturned {
			w.Fatalf("task %s is %s with the causes %q, which is not the failure of its cell", id, i.State, i.Causes)
		}
	}
}

func (w sourceWalk) checkHearings() {
	unheard := w.user.list(tasks.Filter{Since: w.since, State: tasks.Unheard})
	unconfirmed := w.user.list(tasks.Filter{Since: w.since, State: tasks.Unconfirmed})
	for _, name := range source.Names() {
		failed := w.user.list(tasks.Filter{Since: w.since, State: tasks.Failed, Source: name})
		for id, c := range w.cells {
			w.equal(id+" has the source "+name, slices.Contains(failed, id), c.source.String() == name)
		}
	}
	retried := w.user.retryUnheard(w.since)
	for id, c := range w.cells {
		want := c.source.Hearing(c.failure, c.awaited)
		w.equal(id+" is unheard", slices.Contains(unheard, id), want == source.Unheard)
		w.equal(id+" is unconfirmed", slices.Contains(unconfirmed, id), want == source.Unconfirmed)
		w.equal(id+" is retried", slices.Contains(retried, id), want == source.Unheard)
	}
	w.awaitFailures()
}

// checkTies checks that exactly the parts of an object end with it.
func (w sourceWalk) checkTies() {
	for id, c := range w.cells {
		if c.awaited || !c.panics() {
			continue
		}
		w.must(w.client.Namespace(c.name).Drop(w.Context()))
		w.equal(id+" can be retried without its object", w.user.retry(id), !c.source.Bound())
	}
}

func (w sourceWalk) checkStartTimes() {
	for from, cases := range sourceCases {
		if cases.sleep == nil {
			continue
		}
		c := w.cell(from, "asleep")
		c.delay = 720 * time.Hour
		id := cases.sleep(c)
		before := w.owed()
		w.user.cancel(id)
		w.equal(id+" is a problem after its cancellation", w.owed() != before, from.Owed())
		w.equal(id+" is retried", w.user.retry(id), true)
		i, err := w.client.Get(w.Context(), id)
		w.must(err)
		w.equal("source of "+id, i.Source, from.String())
		w.equal(id+" keeps its start time", i.NotBefore.After(w.since.Add(c.delay-time.Hour)), from.KeepsStart())
	}
}
