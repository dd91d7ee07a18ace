package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"farm/scheduler/record"
)

// This file checks the interval loop, which intervals.go describes. Its tasks can be repeated and
// can vanish, so the checker does not predict them, but learns of them from the state. It predicts
// the variables instead: they must equal those of an unbroken loop, which is one that runs without
// faults. If the state says that 7 rounds are stored, each member must have the tags of rounds 1 to
// 7. Only during an ordinary round may it also have the first tags of round 8.

// hasStoreIntervals reports whether a step is the interval loop. s can be nil.
func (s *expectedStep) hasStoreIntervals() bool { return s != nil && s.id == intervalLoopID }

// findIntervalTasks adds the tasks that the loop has created in a command to the checker's tasks
// and to its step. It finds them among the live tasks and in the scheduler's effects of that
// command, which alone show a task that has ended already.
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

// checkIntervalLoop checks that the committed state is one that an unbroken loop could have.
func (c *checker) checkIntervalLoop(step *expectedStep) {
	for _, name := range append(slices.Clone(step.group), newsReceiver, effectReceiver) {
		c.adoptNamespace(name)
	}
	got := c.state.StepInfo(step.id, nil)
	if got == nil || step.isGivenUp() {
		return
	}
	c.followProgress(step, got)
	// A later loop with the same ID begins with the variables that the first has left.
	isFirstRun := slices.IndexFunc(c.allSteps, (*expectedStep).hasStoreIntervals) == slices.Index(c.allSteps, step)
	// A store commits after the last part has ended; Cells counts the live parts. The commit can
	// take several log entries, and some namespaces are then ahead of Done.
	isCommitting := got.Storing && got.Cells == 0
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
	c.followStoredEffects(items) // notes the side effects that have committed
	if items["log"] != ns.items["log"] {
		c.world.fail("stretch", "the loop has changed the log of %s from %q to %q", name, ns.items["log"], items["log"])
	}
	ns.items = items
	ns.versions = ns.versions[:min(version, ns.version())] // a removal lowers the version
	for ns.version() < version {
		ns.versions = append(ns.versions, items)
	}
}

// followProgress compares the loop's stored rounds and losses with those of the last check, adds
// the differences to the statistics, and remembers the new numbers.
func (c *checker) followProgress(step *expectedStep, got *record.StepInfo) {
	storedBefore := step.loop.round // for the interval loop, this field has the stored rounds
	newRounds := int(got.Done) - storedBefore
	newLosses := int(got.Losses) - step.loop.losses
	if newRounds < 0 {
		c.world.fail("stretch", "the stored rounds fall from %d to %d", storedBefore, got.Done)
	}
	if newRounds > 1 { // this counts only the stores of several rounds; an ordinary round adds one
		c.world.stats.stores++
	}
	if newRounds > 0 && strings.Contains(got.StoresBecause, "lacks memory") {
		c.world.stats.storesForMemory++
	}
	if newLosses > 0 {
		c.checkNewLoss(got)
	}
	c.world.stats.lostIntervals += newLosses
	step.loop.round, step.loop.losses = int(got.Done), int(got.Losses)
}

// hasOpenStoreInterval reports whether a task of the loop must run on a working copy, or the loop
// uses the fast path.
func (c *checker) hasOpenStoreInterval(step *expectedStep) bool {
	needsWorkingCopy := func(task *expectedTask) bool { return c.workingCopyOf(task.id).StoreInterval != 0 }
	return len(c.state.FastPaths(0)) > 0 || slices.ContainsFunc(step.unfinished(), needsWorkingCopy)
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

// unbrokenNews returns the variable roundsKey of newsReceiver after some rounds.
func unbrokenNews(rounds int) (tags string) {
	for round := newsEvery; round <= rounds; round += newsEvery {
		tags += fmt.Sprintf("%s%d ", opNews, round)
	}
	return tags
}
