package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/scheduler/record"
)

// This file has the interval loop, which stores its variables only now and then, with its program
// and its checks. In each round, each member runs a part, which pays one member and greets one
// member; some greetings are answered. Each call appends its name, a deed such as "pay7", to the
// variable roundsKey of its member.
//
// Deterministic code would hide a mixture of two attempts. So each part pays a random amount to
// another member, and the total must stay 0. The tasks of such a loop can be repeated and can
// vanish, so the checker has no model of them. It compares the namespaces with the content that
// they have in an unbroken loop: one that runs without faults.

const (
	intervalLoopID    = "plate" // no other step shares its namespaces
	intervalLoopGroup = "pqrs"
	newsReceiver      = "z" // gets a message from the first member in each round that newsEvery divides
	newsEvery         = 9
	thankEvery        = 2
	// In the rounds that detourEvery divides, a message has a timeout. That option ends the
	// fast-path run, and the next run opens on the same working copies.
	detourEvery = 6
)

// Operations of the interval loop.
const (
	opTurn  = "turn"  // the part
	opPay   = "pay"   // adds work.n to the variable totalKey
	opGreet = "greet" // goes from position work.n to one member, which changes with the rounds
	opThank = "thank" // is the answer to opGreet, in each round that thankEvery divides
	opNews  = "news"  // is the message to newsReceiver
)

// Keys of its variables.
const (
	roundsKey = "rounds"
	totalKey  = "total"
)

func (k work) isOfIntervalLoop() bool {
	return slices.Contains([]string{opTurn, opPay, opGreet, opThank, opNews, opEstate}, k.op)
}

// addIntervalLoop adds the loop, and a user who interrupts it and works in its namespaces.
func (d *planner) addIntervalLoop() {
	open := Event{At: d.at() / 8, Do: doStep, ID: intervalLoopID, NS: intervalLoopGroup[d.below(3):], N: int64(10 + d.below(30))}
	for i := range 1 + d.below(4) {
		d.add(open)
		open.At += d.at() / 5
		open.Op = oneOf(d, "", opResume)
		switch at := open.At - d.at()/10; d.below(4) {
		case 0:
			d.add(Event{At: max(at, 0), Do: doChange, ID: intervalLoopID, Op: oneOf(d, opStop, opCut)})
		case 1:
			d.add(Event{At: max(at, 0), Do: doMeddle, ID: intervalLoopID, Op: oneOf(d, opCancel, opRetry), N: int64(d.below(100))})
		default:
			d.add(Event{At: max(at, 0), Do: doSubmit, ID: fmt.Sprint("visit", i), NS: "s", Op: opAppend})
		}
	}
}

// storeEvery returns the time between two stores of the loop: a few rounds, or most of them. In a
// plan with only planned ends it is longer than the loop, so that each end meets an open store
// interval. 0 leaves the choice to farm.
func (p *Plan) storeEvery() time.Duration {
	if p.unflagged { // as without --store-every
		return 0
	}
	if p.hasOnlyPlannedEnds() {
		return time.Hour
	}
	return p.Task * time.Duration(10+p.Seed%3*100)
}

// workingCopyLimits returns the memory of each worker. In a quarter of the plans, the variables of
// the loop outgrow it: each round adds about 25 bytes to each member.
func (p *Plan) workingCopyLimits() attempts.WorkingCopyLimits {
	if p.Seed%4 != 3 || p.hasOnlyPlannedEnds() {
		return attempts.WorkingCopyLimits{}
	}
	return attempts.WorkingCopyLimits{Offered: 800 * int64(1+p.Seed/4%4), Own: 600, OwnSetting: "its --own-memory"}
}

// runInIntervalLoop completes the report of a task.
func (k *worker) runInIntervalLoop(x *execution, report *attempts.Report) {
	luck, r := hashOf(fmt.Sprint(x.Task, x.Number)), report.Complete
	switch {
	case x.Place().Round == 0: // the task has already ended, so the leader has found no step for it
		r.Ending = api.Ending_STOPPED
		return
	case x.failAsPlanned(r):
		return
	case k.w.plan.undisturbed: // such a plan has none of the random faults below
	case luck%300 == 0:
		r.Ending = []api.Ending{api.Ending_FAILURE, api.Ending_PERMANENT}[luck/300%2]
		return
	case luck%60 == 1 && !k.w.plan.hasOnlyPlannedEnds(): // the worker runs out of memory, and drops its working copies
		k.after(k.w.plan.Task/4, func() {
			if luck%120 == 1 && k.link != nil { // the leader does not hear which namespaces have left
				k.link.cut()
			}
			k.tracker.Limits.Own = 1 // one byte, so that no working copy fits
			k.tracker.Evict(0)
			k.tracker.Limits = k.w.plan.workingCopyLimits()
		})
	}
	k.w.countFinishedRounds(x)
	x.runCall(report, int(luck>>8%100))
}

// runCall completes the report of a call that succeeds. A part pays the given amount.
func (x *execution) runCall(report *attempts.Report, amount int) {
	place, r, items := x.Place(), report.Complete, x.cachedItems()
	total, _ := strconv.Atoi(items[totalKey])
	size := len(place.Group)
	switch x.work.op {
	case opTurn:
		total -= amount
		payment := x.sendInLoop(r, place.Group[(place.Position+place.Round)%size], work{op: opPay, n: amount})
		x.sendInLoop(r, place.Group[place.Round%size], work{op: opGreet, n: place.Position})
		if place.Position == 0 && place.Round%detourEvery == 0 {
			payment.Timeout = int64(time.Hour)
		}
		if place.Position == 0 && place.Round%newsEvery == 0 {
			x.sendInLoop(r, newsReceiver, work{op: opNews})
		}
	case opPay, opEstate:
		total += x.work.n
	case opGreet:
		if place.Round%thankEvery == 0 && x.work.n != place.Position { // so a worker can have no call in that superstep
			x.sendInLoop(r, place.Group[x.work.n], work{op: opThank})
		}
	}
	// In a plan with effects, the first member sometimes removes itself. opEstate passes its money
	// on, so that the total stays 0.
	if x.deed() == x.worker.w.plan.removingDeed(place.Round, place.Position, size) {
		x.sendInLoop(r, place.Group[1], work{op: opEstate, n: total})
		r.Removes = true
		if place.Round == selfCancelRound && x.InStoreInterval() {
			x.worker.w.finishedRounds.mayRepeat = true
		}
		return
	}
	changes := &record.Delta{Put: []record.Item{{Key: totalKey, Value: fmt.Append(nil, total)}}}
	if x.work.op != opEstate {
		changes.Put = append(changes.Put, record.Item{Key: roundsKey, Value: []byte(items[roundsKey] + x.deed() + " ")})
	}
	if sent := x.addEffect(r); sent != "" {
		changes.Put = append(changes.Put, record.Item{Key: sentKey, Value: []byte(items[sentKey] + sent)})
	}
	changes.Sort()
	addChanges(report, changes)
}

// deed returns the name that a call appends to the variable roundsKey: its operation and round, and
// for a greeting also its sender, as in "greet7by2".
func (x *execution) deed() string {
	deed := fmt.Sprint(x.work.op, x.Place().Round)
	if x.work.op == opGreet {
		deed += fmt.Sprint("by", x.work.n)
	}
	return deed
}

// deedsIn returns the deeds of a member in one round, in order. A removalMark follows the deed of a
// call that removes the member. size is the number of members.
func (p *Plan) deedsIn(round, position, size int) (deeds []string) {
	remover, isRemoved := p.removingDeed(round, position, size), false
	add := func(op, suffix string) {
		deed := op + strconv.Itoa(round) + suffix
		if deed == remover {
			deeds, isRemoved = append(deeds, deed+" "+removalMark), true
			return
		}
		deeds = append(deeds, deed+" ")
	}
	add(opTurn, "")
	for sender := range size {
		if (sender+round)%size == position {
			add(opPay, "")
		}
		// The removal cancels the member's greeting to itself.
		isCancelled := isRemoved && sender == position
		if round%size == position && !isCancelled {
			add(opGreet, "by"+strconv.Itoa(sender))
		}
	}
	if round%thankEvery == 0 && round%size != position {
		add(opThank, "")
	}
	return deeds
}

// unbrokenMember returns the variable roundsKey of a member after some rounds, and then its value
// after each call of the next round.
func (p *Plan) unbrokenMember(rounds, position, size int) []string {
	var deeds strings.Builder
	for round := 1; round <= rounds; round++ {
		deeds.WriteString(strings.Join(p.deedsIn(round, position, size), ""))
	}
	values := []string{afterRemovals(deeds.String())}
	for _, deed := range p.deedsIn(rounds+1, position, size) {
		values = append(values, afterRemovals(values[len(values)-1]+deed))
	}
	return values
}

// unbrokenNews returns the variable roundsKey of newsReceiver after some rounds.
func unbrokenNews(rounds int) (deeds string) {
	for round := newsEvery; round <= rounds; round += newsEvery {
		deeds += fmt.Sprintf("%s%d ", opNews, round)
	}
	return deeds
}

// hasStoreIntervals reports whether a step is the interval loop. x can be nil.
func (x *expectedStep) hasStoreIntervals() bool { return x != nil && x.id == intervalLoopID }

// findIntervalTasks adds the tasks that the loop has created in a command. Some may have ended
// already.
func (c *checker) findIntervalTasks(effects []record.Effect) {
	x := c.steps[intervalLoopID]
	if x == nil {
		return
	}
	var list []*record.Task
	for _, e := range effects {
		if e.Task != nil {
			list = append(list, e.Task)
		}
	}
	for _, t := range append(list, c.state.Live("", "", 1<<30)...) { // all live tasks
		isOwn := strings.HasPrefix(t.ID, intervalLoopID+"/") || strings.HasPrefix(t.ID, chosenPrefix)
		if c.tasks[t.ID] == nil && isOwn {
			c.addToStep(x, t.ID, t.Namespace, readWork(t.ReadBody()))
		}
	}
}

// hasOpenStoreInterval reports whether a task of the loop must run on a working copy, or the loop
// uses the fast path.
func (c *checker) hasOpenStoreInterval(x *expectedStep) bool {
	needsWorkingCopy := func(k *expectedTask) bool { return c.workingCopyOf(k.id).StoreInterval != 0 }
	return len(c.state.FastPaths(0)) > 0 || slices.ContainsFunc(x.unfinished(), needsWorkingCopy)
}

// checkIntervalLoop checks that the committed state is one that an unbroken loop could have.
func (c *checker) checkIntervalLoop(x *expectedStep) {
	for _, name := range append(slices.Clone(x.group), newsReceiver, effectReceiver) {
		c.adoptNamespace(name)
	}
	got := c.state.StepInfo(x.id, nil)
	// No earlier loop has had this ID.
	isFirstRun := slices.IndexFunc(c.allSteps, (*expectedStep).hasStoreIntervals) == slices.Index(c.allSteps, x)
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
	isCommitting := got.Storing && got.Cells == 0 // Cells counts the live parts
	if isFirstRun && !isCommitting {
		c.compareWithUnbroken(x, got.Done, got.RunningRound == got.Done || c.hasOpenStoreInterval(x))
	}
	if c.w.plan.undisturbed {
		c.checkFailedLoop(x, got)
	}
}

// compareWithUnbroken checks the namespaces of the loop after done stored rounds. If isExact is
// false, they may also show some calls of the next round.
func (c *checker) compareWithUnbroken(x *expectedStep, done uint64, isExact bool) {
	compare := func(name string, values []string) {
		if isExact {
			values = values[:1]
		}
		if got := c.namespace(name).items[roundsKey]; !slices.Contains(values, got) {
			c.w.fail("stretch", "after %d stored rounds, %s has %q", done, name, got)
		}
	}
	compare(newsReceiver, []string{unbrokenNews(int(done)), unbrokenNews(int(done) + 1)})
	sum, unbroken := 0, x.loop.unbroken
	for position, name := range x.group {
		if len(unbroken[int(done)]) == position { // fills the cache, one member after the other
			unbroken[int(done)] = append(unbroken[int(done)], c.w.plan.unbrokenMember(int(done), position, len(x.group)))
		}
		compare(name, unbroken[int(done)][position])
		total, _ := strconv.Atoi(c.namespace(name).items[totalKey])
		sum += total
	}
	if isExact && sum != 0 {
		c.w.fail("stretch", "after %d stored rounds, the total is %d", done, sum)
	}
	if !c.hasOpenStoreInterval(x) {
		return
	}
	for _, name := range append(slices.Clone(x.group), newsReceiver) {
		t := c.state.Head(name)
		if t != nil && c.state.WorkingCopyOf(t).StoreInterval == 0 {
			c.w.fail("stretch", "task %s is first in %s during a stretch", t.ID, name)
		}
	}
}

// adoptNamespace copies the version and the variables of a namespace from the state into the model,
// which cannot predict them. It first checks that the loop has not changed the item "log", which
// only other tasks write.
func (c *checker) adoptNamespace(name string) {
	d, n := c.namespace(name), c.state.Namespace(name)
	items, version := namespaceItems(c.state, name), uint64(0)
	if n != nil {
		version = n.Version
	}
	if version == d.version() && maps.Equal(items, d.items) {
		return
	}
	c.followStoredEffects(items)
	if items["log"] != d.items["log"] {
		c.w.fail("stretch", "the loop has changed the log of %s from %q to %q", name, d.items["log"], items["log"])
	}
	d.items, d.versions = items, d.versions[:min(version, d.version())] // a removal lowers the version
	for d.version() < version {
		d.versions = append(d.versions, items)
	}
}
