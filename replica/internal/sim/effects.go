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
	opEffect  = "effect" // appends its number work.n to gotKey
	opInherit = "estate" // brings the money of a removed member to the next one
)

const (
	sentKey        = "sent"
	gotKey         = "got"
	effectReceiver = "w"             // a namespace outside the loop's group
	callsPerEffect = 60              // on average
	awaitedEvery   = 3               // replaces callsPerEffect in a store interval while an event waits for an effect
	plateProgram   = "plate program" // the content of the loop's executable
	// chosenPrefix begins the IDs that the calls choose.
	chosenPrefix = intervalLoopID + "-"
	// atEffect is the moment at which a call with an effect ends.
	atEffect = "effect"
)

// selfCancelRound is the round in which a member sends a message to itself and then removes itself,
// which cancels the message. A store interval cannot hold that, so the loop repeats the round as an
// ordinary round.
const selfCancelRound = 20

// removalMark follows the tag of a call in the result of tagsIn if that call removes its member.
const removalMark = "gone "

// removingTag returns the tag of the call that removes a member in a round, or "". A tag is an
// operation and a round, as in "pay11". Only the first member removes itself. The rounds are
// arbitrary, and let each kind of call do it. size is the number of members.
func (p *Plan) removingTag(round, position, size int) string {
	isGreeted := round%size == position // in each round, all members greet the same member
	if !p.effects || position != 0 {
		return ""
	}
	switch {
	case round%7 == 0 && !isGreeted:
		return fmt.Sprint(opTurn, round)
	case round%11 == 0 && !isGreeted, round == selfCancelRound && isGreeted:
		return fmt.Sprint(opPay, round)
	case round%8 == 0 && isGreeted: // further greetings follow in that superstep
		return fmt.Sprint(opGreet, round, "by0")
	}
	return ""
}

// afterRemovals returns the tags of the calls after the last removal of a member.
func afterRemovals(tags string) string {
	if i := strings.LastIndex(tags, removalMark); i >= 0 {
		return tags[i+len(removalMark):]
	}
	return tags
}

// addCrashesAroundEffects adds faults between the report of an effect and the end of its store.
func (p *planner) addCrashesAroundEffects() {
	if !p.plan.effects {
		return
	}
	for range p.intN(4) {
		e := Event{At: oneOf(p, 0, time.Millisecond, 5*time.Millisecond), For: 200 * time.Millisecond}
		e.Do, e.Who = oneOf(p, doKill, doCut), p.randomWorker(p.rnd)
		if p.intN(3) == 0 {
			e.Do, e.Who = doCrash, fmt.Sprint("n", 1+p.intN(p.plan.Nodes))
		}
		// MOMENT@ROUND: e.At counts from that moment.
		e.When = fmt.Sprint(oneOf(p, atEffect, atStore), "@", 2+p.intN(20))
		p.add(e)
	}
}

// methodPart returns the task that a loop with effects runs in each member. It calls a method.
func methodPart() *record.Submit {
	call := methodCall("", effectReceiver, "Plate", work{op: opTurn}) // only a call in some namespace is a method
	call.Kind = string(kinds.Program)
	submit, err := apiconv.Submit(call)
	if err != nil {
		panic(err)
	}
	content := chunk.Manifest{Size: uint64(len(plateProgram)), Chunks: []chunk.Hash{chunk.HashOf([]byte(plateProgram))}}
	submit.Options.Attached = &record.Attachments{Program: []record.Executable{{Arch: arch, Content: content}}}
	return submit
}

// sendInLoop adds a message to the report of a call.
func (e *execution) sendInLoop(r *api.Complete, namespace string, w work) *api.Submit {
	m := &api.Submit{Id: fmt.Sprint(e.Task, "/", len(r.Submits)+1), Namespace: namespace, Kind: e.Assign.Kind}
	m.Work = &api.Work{IsMessage: true, Call: "do", Inputs: [][]byte{w.body()}}
	if m.Kind == string(kinds.Program) {
		m.Work.Call = methodOf("Plate")
	}
	r.Submits = append(r.Submits, m)
	return m
}

// addEffect sometimes adds an effect to the report of a call. It returns the text that the call
// must append to sentKey.
func (e *execution) addEffect(r *api.Complete) (sent string) {
	world, place := e.worker.world, e.Place()
	// roll stands for a random number. Its shifts below give each decision other bits.
	roll := hashOf(fmt.Sprint("effect ", e.Task, e.Number, world.now))
	isAwaited := slices.ContainsFunc(world.waitingEvents, func(e *Event) bool { return e.waitsFor(atEffect, place.Round) })
	isFrequent := isAwaited && e.InStoreInterval()
	isDue := (roll>>4)%callsPerEffect == 0 || (isFrequent && (roll>>4)%awaitedEvery == 0)
	// The member is removed in this round, so its sentKey might never commit.
	isErased := world.plan.removingTag(place.Round, place.Position, len(place.Group)) != ""
	if !world.plan.effects || !e.isInGroup() || !isDue || isErased {
		return ""
	}
	send := func(namespace string) *api.Submit {
		world.lastEffect++
		sent += fmt.Sprint(world.lastEffect, " ")
		return e.sendInLoop(r, namespace, work{op: opEffect, n: world.lastEffect})
	}
	delay := int64(chosenBy(fmt.Sprint(roll), time.Microsecond, world.plan.Task, 20*world.plan.Task))
	// Named timers and replies are bound to their member, and end with it. So the first member,
	// which removes itself, has none.
	mayBind := place.Position > 0
	ownNamespace := place.Group[place.Position]
	const (
		namedTimer = iota
		requestWithReply
		chosenID
		uniqueKey
		kindCount = 5 // the last kind is a timer without a name
	)
	switch kind := (roll >> 16) % kindCount; {
	case kind == namedTimer && mayBind:
		timer := send(ownNamespace)
		timer.Delay = delay
		r.Timers = append(r.Timers, &api.TimerChange{Name: fmt.Sprint("timer", world.lastEffect), Task: timer.Id})
	case kind == requestWithReply && mayBind:
		request, reply := send(effectReceiver), send(ownNamespace)
		reply.After, reply.AfterWhen = []string{request.Id}, "finished"
		r.Replies = append(r.Replies, reply.Id)
	case kind == chosenID:
		m := send(effectReceiver)
		m.Id = fmt.Sprint(chosenPrefix, world.lastEffect)
	case kind == uniqueKey:
		m := send(effectReceiver)
		m.Unique = &api.Unique{Key: fmt.Sprint("key", world.lastEffect), While: "running"}
	default:
		send(effectReceiver).Delay = delay
	}
	world.reachMoment(atEffect, place.Round) // starts the events that wait for this moment
	return sent
}

// runEffect completes the report of a task that an effect has created.
func (e *execution) runEffect(report *attempts.Report) {
	w, number := e.worker.world, fmt.Sprint(e.work.n)
	if !w.checker.storedEffects[number] {
		w.fail("effect", "task %s runs, although no member has stored its effect %s", e.Task, number)
	}
	got := e.cachedItems()[gotKey] + number + " "
	addChanges(report, &record.Delta{Put: []record.Item{{Key: gotKey, Value: []byte(got)}}})
}

// followStoredEffects adds the effects in the committed variables of a member.
func (c *checker) followStoredEffects(items map[string]string) {
	for number := range strings.FieldsSeq(items[sentKey]) {
		c.storedEffects[number] = true
	}
}

// checkEffects checks at the end of a history that each stored effect has happened once. If a
// loop with store intervals was undone or removed, an effect may also not have happened at all.
func (c *checker) checkEffects() {
	happened := map[string]int{}
	for _, name := range letters(intervalLoopGroup + effectReceiver) {
		for number := range strings.FieldsSeq(namespaceItems(c.state, name)[gotKey]) {
			happened[number]++
		}
	}
	isGivenUp := slices.ContainsFunc(c.allSteps, func(step *expectedStep) bool { return step.hasStoreIntervals() && step.isGivenUp() })
	for _, number := range slices.Sorted(maps.Keys(c.storedEffects)) {
		if count := happened[number]; count > 1 || (count == 0 && !isGivenUp) {
			c.world.fail("effect", "the stored effect %s has happened %d times", number, count)
		}
	}
	c.world.stats.effects += len(c.storedEffects)
	c.world.stats.voidEffects += c.world.lastEffect - len(c.storedEffects)
}
