package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/api"
	"farm/internal/run/agent/attempts"
	"farm/scheduler"
)

// This file has a loop that stores its variables only now and then, with its program and its checks.
//
// Deterministic code would hide a mixture of two attempts. So each cell pays a random amount to another
// member, and the total must stay 0. The tasks of such a loop can be repeated and can vanish, so the
// checker has no model of them. It compares the namespaces with the content that an unbroken loop has.

const (
	stretchedID    = "plate" // no other step shares its namespaces
	stretchedGroup = "pqrs"
	newsReceiver   = "z" // gets a message from the first member in each round that newsEvery divides
	newsEvery      = 9
)

// Operations of that loop.
const (
	opTurn = "turn" // the cell
	opPay  = "pay"  // adds n to the money
	opNews = "news" // is the message to newsReceiver
)

// Keys of its variables.
const (
	roundsKey = "rounds"
	totalKey  = "total"
)

func (k work) isOfStretchedLoop() bool { return k.op == opTurn || k.op == opPay || k.op == opNews }

// addStretchedLoop adds the loop, and a user who interrupts it and works in its namespaces.
func (d *planner) addStretchedLoop() {
	open := Event{At: d.at() / 8, Do: doStep, ID: stretchedID, NS: stretchedGroup[d.below(3):], N: int64(10 + d.below(30))}
	for i := range 1 + d.below(4) {
		d.add(open)
		open.At += d.at() / 5
		open.Op = oneOf(d, "", opResume)
		switch at := open.At - d.at()/10; d.below(4) {
		case 0:
			d.add(Event{At: max(at, 0), Do: doChange, ID: stretchedID, Op: opStop})
		case 1:
			d.add(Event{At: max(at, 0), Do: doMeddle, ID: stretchedID, Op: oneOf(d, opCancel, opRetry), N: int64(d.below(100))})
		default:
			d.add(Event{At: max(at, 0), Do: doSubmit, ID: fmt.Sprint("visit", i), NS: "s", Op: opAppend})
		}
	}
}

// storeEvery returns the interval of the loop. It is a few rounds, or most of them. Among planned
// ends, it is longer than the loop, so that workers join old stretches.
func (p *Plan) storeEvery() time.Duration {
	if p.hasOnlyPlannedEnds() {
		return time.Hour
	}
	return p.Task * time.Duration(10+p.Seed%3*100)
}

// draftLimits returns the memory of each worker. In a quarter of the plans, the variables of the loop
// outgrow it: each round adds about 12 bytes to each member.
func (p *Plan) draftLimits() attempts.DraftLimits {
	if p.Seed%4 != 3 || p.hasOnlyPlannedEnds() {
		return attempts.DraftLimits{}
	}
	return attempts.DraftLimits{Offered: 400 * int64(1+p.Seed/4%4), Own: 300, OwnSetting: "its --own-memory"}
}

// runInStretchedLoop completes the report of a task.
func (k *worker) runInStretchedLoop(x *execution, report *attempts.Report) {
	place, r, items := x.Place(), report.Complete, x.cachedItems()
	luck := hashOf(fmt.Sprint(x.Task, x.Number))
	switch {
	case place.Round == 0: // as in runInStep
		r.Ending = api.Ending_STOPPED
		return
	case luck%150 == 0:
		r.Ending = []api.Ending{api.Ending_FAILURE, api.Ending_PERMANENT}[luck/150%2]
		return
	case luck%60 == 1 && !k.w.plan.hasOnlyPlannedEnds(): // the worker runs out of memory, and drops its drafts
		k.after(k.w.plan.Task/4, func() {
			k.tracker.Limits.Own = 1
			k.tracker.Evict(0)
			k.tracker.Limits = k.w.plan.draftLimits()
		})
	}
	total, _ := strconv.Atoi(items[totalKey])
	total += x.work.n
	if x.work.op == opTurn {
		amount := int(luck >> 8 % 100)
		total -= amount
		receiver := place.Group[(place.Position+place.Round)%len(place.Group)]
		pay := child{id: x.Task + "/1", namespace: receiver, work: work{op: opPay, n: amount}}
		r.Submits = append(r.Submits, pay.submit())
		if place.Position == 0 && place.Round%newsEvery == 0 {
			news := child{id: x.Task + "/2", namespace: newsReceiver, work: work{op: opNews}}
			r.Submits = append(r.Submits, news.submit())
		}
	}
	addChanges(report, &scheduler.Delta{Put: []scheduler.Item{
		{Key: roundsKey, Value: fmt.Appendf(nil, "%s%s%d ", items[roundsKey], x.work.op, place.Round)},
		{Key: totalKey, Value: fmt.Append(nil, total)},
	}})
}

// unbrokenRounds returns the variable roundsKey of a member and of newsReceiver after some rounds.
func unbrokenRounds(rounds uint64) (member, receiver string) {
	for round := uint64(1); round <= rounds; round++ {
		member += fmt.Sprintf("%s%d %s%[2]d ", opTurn, round, opPay)
		if round%newsEvery == 0 {
			receiver += fmt.Sprintf("%s%d ", opNews, round)
		}
	}
	return member, receiver
}

func (x *expectedStep) isStretched() bool { return x != nil && x.id == stretchedID }

// findStretchedTasks adds the tasks that the loop has created in a command. Some may have ended already.
func (c *checker) findStretchedTasks(effects []scheduler.Effect) {
	x := c.steps[stretchedID]
	if x == nil {
		return
	}
	var list []*scheduler.TaskRecord
	for _, e := range effects {
		if e.Task != nil {
			list = append(list, e.Task)
		}
	}
	for _, t := range append(list, c.state.Live("", "", 1<<30)...) {
		if c.tasks[t.ID] == nil && strings.HasPrefix(t.ID, stretchedID+"/") {
			c.addToStep(x, t.ID, t.Namespace, work{op: opTurn})
		}
	}
}

// hasOpenStretch reports whether a task of the loop must run on a draft.
func (c *checker) hasOpenStretch(x *expectedStep) bool {
	return slices.ContainsFunc(x.unfinished(), func(k *expectedTask) bool { return c.state.DraftOf(c.state.Task(k.id)).Stretch != 0 })
}

// checkStretchedLoop checks that the committed state is one that an unbroken loop could have.
func (c *checker) checkStretchedLoop(x *expectedStep) {
	for _, name := range append(slices.Clone(x.group), newsReceiver) {
		c.adoptNamespace(name)
	}
	got := c.state.StepInfo(x.id, nil)
	isFirstRun := slices.IndexFunc(c.allSteps, (*expectedStep).isStretched) == slices.Index(c.allSteps, x)
	if got == nil || x.isGivenUp() {
		return
	}
	if int(got.Done) < x.loop.round {
		c.w.fail("stretch", "the stored rounds fall from %d to %d", x.loop.round, got.Done)
	}
	if int(got.Done) > x.loop.round+1 {
		c.w.stats.stores++
	}
	if strings.Contains(got.StoresBecause, "lacks memory") && int(got.Done) > x.loop.round {
		c.w.stats.tight++
	}
	if int(got.Losses) > x.loop.losses {
		c.checkNewLoss(got)
	}
	c.w.stats.dropped += int(got.Losses) - x.loop.losses
	x.loop.round, x.loop.losses = int(got.Done), int(got.Losses)
	isCommitting := got.Storing && got.Cells == 0
	if isFirstRun && !isCommitting {
		c.compareWithUnbroken(x, got.Done, got.RunningRound == got.Done || c.hasOpenStretch(x))
	}
}

// compareWithUnbroken checks the namespaces of the loop. They show a round exactly, or a part of the next.
func (c *checker) compareWithUnbroken(x *expectedStep, done uint64, isExact bool) {
	least, leastNews := unbrokenRounds(done)
	most, mostNews := least, leastNews
	if !isExact {
		most, mostNews = unbrokenRounds(done + 1)
	}
	compare := func(name, least, most string) {
		if got := c.namespace(name).items[roundsKey]; !strings.HasPrefix(got, least) || !strings.HasPrefix(most, got) {
			c.w.fail("stretch", "after %d stored rounds, %s has %q", done, name, got)
		}
	}
	compare(newsReceiver, leastNews, mostNews)
	sum := 0
	for _, name := range x.group {
		compare(name, least, most)
		total, _ := strconv.Atoi(c.namespace(name).items[totalKey])
		sum += total
	}
	if isExact && sum != 0 {
		c.w.fail("stretch", "after %d stored rounds, the total is %d", done, sum)
	}
	if !c.hasOpenStretch(x) {
		return
	}
	for _, name := range append(slices.Clone(x.group), newsReceiver) {
		t := c.state.Head(name)
		if t != nil && c.state.DraftOf(t).Stretch == 0 {
			c.w.fail("stretch", "task %s is first in %s during a stretch", t.ID, name)
		}
	}
}

// adoptNamespace takes the version and the variables of the loop from the state, after checking that
// the variables of other tasks are unchanged.
func (c *checker) adoptNamespace(name string) {
	d, n := c.namespace(name), c.state.Namespace(name)
	if n == nil || n.Version == d.version() {
		return
	}
	items := namespaceItems(c.state, name)
	if items["log"] != d.items["log"] {
		c.w.fail("stretch", "the loop has changed the log of %s from %q to %q", name, d.items["log"], items["log"])
	}
	d.items = items
	for d.version() < n.Version {
		d.versions = append(d.versions, items)
	}
}
