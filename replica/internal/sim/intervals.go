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
// member; some greetings are answered. Each call appends its tag, such as "pay7", to the variable
// roundsKey of its member.
//
// Deterministic code would hide a mixture of two attempts. So each part pays a random amount to
// another member, and the total must stay 0. The tasks of such a loop can be repeated and can
// vanish, so the checker does not predict them, but learns of them from the state. It compares the
// namespaces with the content that they have in an unbroken loop: one that runs without faults.

const (
	intervalLoopID    = "plate" // no other step shares its namespaces
	intervalLoopGroup = "pqrs"  // each letter is the name of a namespace
	newsReceiver      = "z"     // gets a message from the first member in each round that newsEvery divides
	newsEvery         = 9
	thankEvery        = 2 // greetings are answered in each round that it divides
	// In the rounds that timeoutEvery divides, a message has a timeout. That option ends the
	// fast-path run, and the next run opens on the same working copies.
	timeoutEvery = 6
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

func (w work) isOfIntervalLoop() bool {
	return slices.Contains([]string{opTurn, opPay, opGreet, opThank, opNews, opInherit}, w.op)
}

// addIntervalLoop adds the loop, and a user who interrupts it and works in its namespaces.
func (p *planner) addIntervalLoop() {
	start := p.randomTime() / 8
	group := intervalLoopGroup[p.intN(3):] // two to four members
	open := Event{At: start, Do: doStep, ID: intervalLoopID, NS: group, N: int64(10 + p.intN(30))}
	for i := range 1 + p.intN(4) {
		p.add(open)
		open.At += p.randomTime() / 5
		open.Op = oneOf(p, "", opResume)
		at := max(open.At-p.randomTime()/10, 0) // shortly before the loop is opened again
		switch p.intN(4) {
		case 0:
			p.add(Event{At: at, Do: doChange, ID: intervalLoopID, Op: oneOf(p, opStop, opCut)})
		case 1:
			p.add(Event{At: at, Do: doMeddle, ID: intervalLoopID, Op: oneOf(p, opCancel, opRetry), N: int64(p.intN(100))})
		default:
			p.add(Event{At: at, Do: doSubmit, ID: fmt.Sprint("visit", i), NS: "s", Op: opAppend})
		}
	}
}

// storeEvery returns the time between two stores of the loop: a few rounds, or most of them. In a
// plan with only planned ends it is longer than the loop, so that each end meets an open store
// interval. 0 leaves the choice to farm.
func (p *Plan) storeEvery() time.Duration {
	if p.defaultStoreEvery {
		return 0
	}
	if p.hasOnlyPlannedEnds() {
		return time.Hour
	}
	return p.Task * time.Duration(10+p.Seed%3*100) // as long as 10, 110 or 210 tasks
}

// workingCopyLimits returns the memory of each worker. In a quarter of the plans, the variables of
// the loop outgrow it: each round adds about 25 bytes to each member.
func (p *Plan) workingCopyLimits() attempts.WorkingCopyLimits {
	if p.Seed%4 != 3 || p.hasOnlyPlannedEnds() {
		return attempts.WorkingCopyLimits{}
	}
	return attempts.WorkingCopyLimits{Offered: 800 * int64(1+p.Seed/4%4), Own: 600, OwnSetting: "its --own-memory"}
}

// runInIntervalLoop completes the report of a task of the loop. Unless the plan is undisturbed, a
// few calls fail, and a few make their worker run out of memory.
func (w *worker) runInIntervalLoop(exec *execution, report *attempts.Report) {
	if !exec.hasStep() { // the task has ended in the log entry that assigned it
		report.Ending = api.Ending_STOPPED
		return
	}
	if exec.failAsPlanned(report.Complete) {
		return
	}
	roll := hashOf(fmt.Sprint(exec.Task, exec.Number))
	if !w.world.plan.undisturbed {
		if roll%300 == 0 {
			report.Ending = []api.Ending{api.Ending_FAILURE, api.Ending_PERMANENT}[roll/300%2]
			return
		}
		if roll%60 == 1 && !w.world.plan.hasOnlyPlannedEnds() {
			cutsLink := roll%120 == 1
			w.after(w.world.plan.Task/4, func() { w.dropWorkingCopies(cutsLink) })
		}
	}
	w.world.countFinishedRounds(exec)
	amount := int((roll >> 8) % 100)
	exec.runCall(report, amount)
}

// dropWorkingCopies lets the worker run out of memory for a moment. With cutsLink, the leader does
// not hear which namespaces have left.
func (w *worker) dropWorkingCopies(cutsLink bool) {
	if cutsLink && w.link != nil {
		w.link.cut()
	}
	w.tracker.Limits.Own = 1 // one byte, so that no working copy fits
	w.tracker.Evict(0)       // to a cache of 0 bytes
	w.tracker.Limits = w.world.plan.workingCopyLimits()
}

// runCall completes the report of a call that succeeds. A part pays the given amount.
func (e *execution) runCall(report *attempts.Report, amount int) {
	place, complete := e.Place(), report.Complete
	items := e.cachedItems()
	total, _ := strconv.Atoi(items[totalKey])
	size := len(place.Group)
	switch e.work.op {
	case opTurn:
		total -= amount
		payment := e.sendInLoop(complete, place.Group[(place.Position+place.Round)%size], work{op: opPay, n: amount})
		e.sendInLoop(complete, place.Group[place.Round%size], work{op: opGreet, n: place.Position})
		if place.Position == 0 && place.Round%timeoutEvery == 0 {
			payment.Timeout = int64(time.Hour)
		}
		if place.Position == 0 && place.Round%newsEvery == 0 {
			e.sendInLoop(complete, newsReceiver, work{op: opNews})
		}
	case opPay, opInherit:
		total += e.work.n
	case opGreet:
		// No member thanks itself, so a worker can have no call in that superstep.
		if place.Round%thankEvery == 0 && e.work.n != place.Position {
			e.sendInLoop(complete, place.Group[e.work.n], work{op: opThank})
		}
	}
	// In a plan with effects, the first member sometimes removes itself. opInherit passes its money
	// on, so that the total stays 0.
	if e.tag() == e.worker.world.plan.removingTag(place.Round, place.Position, size) {
		e.sendInLoop(complete, place.Group[1], work{op: opInherit, n: total})
		complete.Removes = true
		// Here the removal cancels a message of the member to itself. A store interval cannot hold
		// that, so the loop repeats the round.
		if place.Round == selfCancelRound && e.InStoreInterval() {
			e.worker.world.finishedRounds.mayRepeat = true
		}
		return
	}
	changes := &record.Delta{Put: []record.Item{{Key: totalKey, Value: fmt.Append(nil, total)}}}
	if e.work.op != opInherit {
		changes.Put = append(changes.Put, record.Item{Key: roundsKey, Value: []byte(items[roundsKey] + e.tag() + " ")})
	}
	if sent := e.addEffect(complete); sent != "" {
		changes.Put = append(changes.Put, record.Item{Key: sentKey, Value: []byte(items[sentKey] + sent)})
	}
	changes.Sort()
	addChanges(report, changes)
}

// tag returns the name that a call appends to the variable roundsKey: its operation and round, and
// for a greeting also its sender, as in "greet7by2".
func (e *execution) tag() string {
	tag := fmt.Sprint(e.work.op, e.Place().Round)
	if e.work.op == opGreet {
		tag += fmt.Sprint("by", e.work.n)
	}
	return tag
}

// tagsIn returns the tags of a member's calls in one round, in order and each with a space. A
// removalMark follows the tag of a call that removes the member. size is the number of members.
func (p *Plan) tagsIn(round, position, size int) (tags []string) {
	remover := p.removingTag(round, position, size)
	isRemoved := false
	add := func(op, suffix string) {
		tag := op + strconv.Itoa(round) + suffix
		if tag == remover {
			tags = append(tags, tag+" "+removalMark)
			isRemoved = true
			return
		}
		tags = append(tags, tag+" ")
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
	return tags
}

// unbrokenMember returns the variable roundsKey of a member after some rounds, and then its value
// after each call of the next round.
func (p *Plan) unbrokenMember(rounds, position, size int) []string {
	var tags strings.Builder
	for round := 1; round <= rounds; round++ {
		tags.WriteString(strings.Join(p.tagsIn(round, position, size), ""))
	}
	values := []string{afterRemovals(tags.String())}
	for _, tag := range p.tagsIn(rounds+1, position, size) {
		values = append(values, afterRemovals(values[len(values)-1]+tag))
	}
	return values
}

// unbrokenNews returns the variable roundsKey of newsReceiver after some rounds.
func unbrokenNews(rounds int) (tags string) {
	for round := newsEvery; round <= rounds; round += newsEvery {
		tags += fmt.Sprintf("%s%d ", opNews, round)
	}
	return tags
}

// hasStoreIntervals reports whether a step is the interval loop. s can be nil.
func (s *expectedStep) hasStoreIntervals() bool { return s != nil && s.id == intervalLoopID }

// findIntervalTasks adds the tasks that the loop has created in a command to the checker's tasks
// and to its step, because the checker cannot predict them. A task that has ended already shows
// only in the effects.
func (c *checker) findIntervalTasks(effects []record.Effect) {
	step := c.steps[intervalLoopID]
	if step == nil {
		return
	}
	var list []*record.Task
	for _, effect := range effects {
		if effect.Task != nil {
			list = append(list, effect.Task)
		}
	}
	const noLimit = 1 << 30
	for _, actual := range append(list, c.state.Live("", "", noLimit)...) {
		isOfLoop := strings.HasPrefix(actual.ID, intervalLoopID+"/") || strings.HasPrefix(actual.ID, chosenPrefix)
		if c.tasks[actual.ID] == nil && isOfLoop {
			c.addToStep(step, actual.ID, actual.Namespace, readWork(actual.ReadBody()))
		}
	}
}

// hasOpenStoreInterval reports whether a task of the loop must run on a working copy, or the loop
// uses the fast path.
func (c *checker) hasOpenStoreInterval(step *expectedStep) bool {
	needsWorkingCopy := func(task *expectedTask) bool { return c.workingCopyOf(task.id).StoreInterval != 0 }
	return len(c.state.FastPaths(0)) > 0 || slices.ContainsFunc(step.unfinished(), needsWorkingCopy)
}

// checkIntervalLoop checks that the committed state is one that an unbroken loop could have.
func (c *checker) checkIntervalLoop(step *expectedStep) {
	for _, name := range append(slices.Clone(step.group), newsReceiver, effectReceiver) {
		c.adoptNamespace(name)
	}
	got := c.state.StepInfo(step.id, nil)
	if got == nil || step.isGivenUp() {
		return
	}
	if int(got.Done) < step.loop.round {
		c.world.fail("stretch", "the stored rounds fall from %d to %d", step.loop.round, got.Done)
	}
	if int(got.Done) > step.loop.round+1 {
		c.world.stats.stores++
	}
	if strings.Contains(got.StoresBecause, "lacks memory") && int(got.Done) > step.loop.round {
		c.world.stats.storesForMemory++
	}
	if int(got.Losses) > step.loop.losses {
		c.checkNewLoss(got)
	}
	c.world.stats.lostIntervals += int(got.Losses) - step.loop.losses
	step.loop.round, step.loop.losses = int(got.Done), int(got.Losses)
	// A later loop with the same ID begins with the variables that the first has left.
	isFirstRun := slices.IndexFunc(c.allSteps, (*expectedStep).hasStoreIntervals) == slices.Index(c.allSteps, step)
	// A store can take several log entries to commit, and some namespaces are then ahead of Done.
	isCommitting := got.Storing && got.Cells == 0 // Cells counts the live parts
	if isFirstRun && !isCommitting {
		// An ordinary round commits each call, so the namespaces can show a part of that round.
		isInOrdinaryRound := got.RunningRound != got.Done && !c.hasOpenStoreInterval(step)
		c.compareWithUnbroken(step, got.Done, !isInOrdinaryRound)
		c.checkIntervalIsUninterrupted(step)
	}
	if c.world.plan.undisturbed {
		c.checkFailedLoop(step, got)
	}
}

// compareWithUnbroken checks the namespaces of the loop after done stored rounds. If isExact is
// false, they may also show some calls of the next round.
func (c *checker) compareWithUnbroken(step *expectedStep, done uint64, isExact bool) {
	compare := func(name string, values []string) {
		if isExact {
			values = values[:1]
		}
		if got := c.namespace(name).items[roundsKey]; !slices.Contains(values, got) {
			c.world.fail("stretch", "after %d stored rounds, %s has %q", done, name, got)
		}
	}
	compare(newsReceiver, []string{unbrokenNews(int(done)), unbrokenNews(int(done) + 1)})
	sum := 0
	unbroken := step.loop.unbroken
	for position, name := range step.group {
		if len(unbroken[int(done)]) == position { // fills the cache, one member after the other
			unbroken[int(done)] = append(unbroken[int(done)], c.world.plan.unbrokenMember(int(done), position, len(step.group)))
		}
		compare(name, unbroken[int(done)][position])
		total, _ := strconv.Atoi(c.namespace(name).items[totalKey])
		sum += total
	}
	if isExact && sum != 0 {
		c.world.fail("stretch", "after %d stored rounds, the total is %d", done, sum)
	}
}

// checkIntervalIsUninterrupted checks that no other work gets its turn in the loop's namespaces
// during a store interval: the first task of each namespace queue must run on a working copy.
func (c *checker) checkIntervalIsUninterrupted(step *expectedStep) {
	if !c.hasOpenStoreInterval(step) {
		return
	}
	for _, name := range append(slices.Clone(step.group), newsReceiver) {
		actual := c.state.Head(name)
		if actual != nil && c.state.WorkingCopyOf(actual).StoreInterval == 0 {
			c.world.fail("stretch", "task %s is first in %s during a stretch", actual.ID, name)
		}
	}
}

// adoptNamespace copies the version and the variables of a namespace from the state into the model,
// which cannot predict them. It first checks that the loop has not changed the item "log", which
// only other tasks write.
func (c *checker) adoptNamespace(name string) {
	ns, actual := c.namespace(name), c.state.Namespace(name)
	items, version := namespaceItems(c.state, name), uint64(0)
	if actual != nil {
		version = actual.Version
	}
	if version == ns.version() && maps.Equal(items, ns.items) {
		return
	}
	c.followStoredEffects(items)
	if items["log"] != ns.items["log"] {
		c.world.fail("stretch", "the loop has changed the log of %s from %q to %q", name, ns.items["log"], items["log"])
	}
	ns.items = items
	ns.versions = ns.versions[:min(version, ns.version())] // a removal lowers the version
	for ns.version() < version {
		ns.versions = append(ns.versions, items)
	}
}
