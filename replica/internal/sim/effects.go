package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// In a plan with effects, the interval loop calls methods that do things which farm could not take
// back if it dropped their store interval: they set timers, send requests, choose IDs and unique
// keys, and remove their objects.
//
// The effects are random, so a repeated round has other effects. Each effect has a unique number.
// The call that causes the effect appends this number to the variable sentKey, and the task that
// the effect creates appends it to gotKey. So the committed variables show whether an effect
// belongs to a round that counts, and how often it has happened.

// Operations of the tasks that the effects create.
const (
	opEffect = "effect" // appends its number work.n to gotKey
	opEstate = "estate" // brings the money of a removed member to the next one
)

const (
	sentKey        = "sent"
	gotKey         = "got"
	effectReceiver = "w" // a namespace outside the loop's group
	callsPerEffect = 60  // on average
	awaitedEvery   = 3   // replaces callsPerEffect in a store interval while an event waits for an effect
	plateProgram   = "plate program"
	// chosenPrefix begins the IDs that the calls choose.
	chosenPrefix = intervalLoopID + "-"
	// atEffect is the moment at which a call with an effect ends.
	atEffect = "effect"
)

// selfCancelRound is the round in which a member sends a message to itself and then removes itself,
// which cancels the message. A store interval cannot hold that, so the loop repeats the round as an
// ordinary round.
const selfCancelRound = 20

// removalMark follows the name of a call in the result of deedsIn if that call removes its member.
const removalMark = "gone "

// removingDeed returns the name of the call that removes a member in a round, or "". Such a name, a
// deed, is an operation and a round, as in "pay11". Only the first member removes itself. That
// member has no named timers and no requests, because a removal would cancel them.
func (p *Plan) removingDeed(round, position, size int) string {
	isGreeted := round%size == position // in each round, all members greet the same member
	switch {
	case !p.effects || position != 0:
	case round%7 == 0 && !isGreeted:
		return fmt.Sprint(opTurn, round)
	case round%11 == 0 && !isGreeted, round == selfCancelRound && isGreeted:
		return fmt.Sprint(opPay, round)
	case round%8 == 0 && isGreeted: // further greetings follow in that superstep
		return fmt.Sprint(opGreet, round, "by0")
	}
	return ""
}

// afterRemovals returns the names of the calls after the last removal of a member.
func afterRemovals(deeds string) string {
	if i := strings.LastIndex(deeds, removalMark); i >= 0 {
		return deeds[i+len(removalMark):]
	}
	return deeds
}

// addCrashesAroundEffects adds faults between the report of an effect and the end of its store.
func (d *planner) addCrashesAroundEffects() {
	if !d.plan.effects {
		return
	}
	for range d.below(4) {
		e := Event{At: oneOf(d, 0, time.Millisecond, 5*time.Millisecond), For: 200 * time.Millisecond}
		e.Do, e.Who = oneOf(d, doKill, doCut), fmt.Sprint("w", 1+d.below(len(d.plan.Slots)))
		if d.below(3) == 0 {
			e.Do, e.Who = doCrash, fmt.Sprint("n", 1+d.below(d.plan.Nodes))
		}
		// MOMENT@ROUND: e.At counts from that moment.
		e.When = fmt.Sprint(oneOf(d, atEffect, atStore), "@", 2+d.below(20))
		d.add(e)
	}
}

// methodPart returns the task that a loop with effects runs in each member. It calls a method.
func methodPart() *record.Submit {
	call := message("", effectReceiver, "Plate", work{op: opTurn}) // only a call in some namespace is a method
	call.Kind = string(kinds.Program)
	c, err := apiconv.Submit(call)
	if err != nil {
		panic(err)
	}
	content := chunk.Manifest{Size: uint64(len(plateProgram)), Chunks: []chunk.Hash{chunk.HashOf([]byte(plateProgram))}}
	c.Options.Attached = &record.Attachments{Program: []record.Executable{{Arch: arch, Content: content}}}
	return c
}

// sendInLoop adds a message to the report of a call.
func (x *execution) sendInLoop(r *api.Complete, namespace string, k work) *api.Submit {
	m := &api.Submit{Id: fmt.Sprint(x.Task, "/", len(r.Submits)+1), Namespace: namespace, Kind: x.Assign.Kind}
	m.Work = &api.Work{IsMessage: true, Call: "do", Inputs: [][]byte{k.body()}}
	if m.Kind == string(kinds.Program) {
		m.Work.Call = methodOf("Plate")
	}
	r.Submits = append(r.Submits, m)
	return m
}

// addEffect sometimes adds an effect to the report of a call. It returns the text that the call
// must append to sentKey.
func (x *execution) addEffect(r *api.Complete) (sent string) {
	w, place := x.worker.w, x.Place()
	luck := hashOf(fmt.Sprint("effect ", x.Task, x.Number, w.now))
	isAwaited := slices.ContainsFunc(w.waiting, func(e *Event) bool { return e.waitsFor(atEffect, place.Round) })
	isFrequent := isAwaited && x.InStoreInterval()
	isDue := luck>>4%callsPerEffect == 0 || (isFrequent && luck>>4%awaitedEvery == 0)
	// The member is removed in this round, so its sentKey might never commit.
	isErased := w.plan.removingDeed(place.Round, place.Position, len(place.Group)) != ""
	if !w.plan.effects || place.Position < 0 || !isDue || isErased { // position -1: outside the group
		return ""
	}
	send := func(namespace string) *api.Submit {
		w.lastEffect++
		sent += fmt.Sprint(w.lastEffect, " ")
		return x.sendInLoop(r, namespace, work{op: opEffect, n: w.lastEffect})
	}
	delay := int64(chosenBy(fmt.Sprint(luck), time.Microsecond, w.plan.Task, 20*w.plan.Task))
	// Named timers and replies are bound to their member, and end with it. So the first member,
	// which removes itself, has none.
	own, mayBind := place.Group[place.Position], place.Position > 0
	// The five kinds: a named timer, a request with a reply, a chosen ID, a unique key, a timer.
	switch kind := luck >> 16 % 5; {
	case kind == 0 && mayBind:
		timer := send(own)
		timer.Delay = delay
		r.Timers = append(r.Timers, &api.TimerChange{Name: fmt.Sprint("timer", w.lastEffect), Task: timer.Id})
	case kind == 1 && mayBind:
		request, reply := send(effectReceiver), send(own)
		reply.After, reply.AfterWhen = []string{request.Id}, "finished"
		r.Replies = append(r.Replies, reply.Id)
	case kind == 2:
		m := send(effectReceiver)
		m.Id = fmt.Sprint(chosenPrefix, w.lastEffect)
	case kind == 3:
		m := send(effectReceiver)
		m.Unique = &api.Unique{Key: fmt.Sprint("key", w.lastEffect), While: "running"}
	default:
		send(effectReceiver).Delay = delay
	}
	w.reach(atEffect, place.Round) // starts the events that wait for this moment
	return sent
}

// runEffect completes the report of a task that an effect has created.
func (x *execution) runEffect(report *attempts.Report) {
	w, number := x.worker.w, fmt.Sprint(x.work.n)
	if !w.checker.storedEffects[number] {
		w.fail("effect", "task %s runs, although no member has stored its effect %s", x.Task, number)
	}
	addChanges(report, &record.Delta{Put: []record.Item{{Key: gotKey, Value: []byte(x.cachedItems()[gotKey] + number + " ")}}})
}

// followStoredEffects adds the effects in the committed variables of a member.
func (c *checker) followStoredEffects(items map[string]string) {
	for number := range strings.FieldsSeq(items[sentKey]) {
		c.storedEffects[number] = true
	}
}

// checkEffects checks at the end of a history that each stored effect has happened once.
func (c *checker) checkEffects() {
	happened := map[string]int{}
	for _, name := range letters(intervalLoopGroup + effectReceiver) {
		for number := range strings.FieldsSeq(namespaceItems(c.state, name)[gotKey]) {
			happened[number]++
		}
	}
	isGivenUp := slices.ContainsFunc(c.allSteps, func(x *expectedStep) bool { return x.hasStoreIntervals() && x.isGivenUp() })
	for _, number := range slices.Sorted(maps.Keys(c.storedEffects)) {
		if count := happened[number]; count > 1 || (count == 0 && !isGivenUp) {
			c.w.fail("effect", "the stored effect %s has happened %d times", number, count)
		}
	}
	c.w.stats.effects += len(c.storedEffects)
	c.w.stats.voidEffects += c.w.lastEffect - len(c.storedEffects)
}
