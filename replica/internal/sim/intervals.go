package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/scheduler/record"
)

// A loop with store intervals commits many rounds at once, and repeats them after a fault. The
// simulator must show that the committed variables are right all the same. For that it has the
// interval loop, whose namespaces are its members.
//
// In each round, each member runs a part, which pays one member and greets one member; some
// greetings are answered. Each of these calls appends its tag to the variable roundsKey of its
// member: a payment in round 7 appends "pay7". The tags are predictable, so they show a lost or
// doubled call. They would hide a mixture of two attempts, so the amounts are random, and the total
// of all members must stay 0.
//
// With Plan.effects, the calls also have side effects, such as timers and requests (see
// effects.go). These are unrelated to the scheduler's record.Effect.
//
// This file plans the loop and runs its calls. intervals_check.go checks the result.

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
			// The namespace s is a member of every group.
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
	roll := hashOf(fmt.Sprint(exec.Task, exec.Number)) // stands for a random number
	if !w.world.plan.undisturbed {
		if fails := roll%300 == 0; fails {
			report.Ending = []api.Ending{api.Ending_FAILURE, api.Ending_PERMANENT}[roll/300%2]
			return
		}
		if lacksMemory := roll%60 == 1; lacksMemory && !w.world.plan.hasOnlyPlannedEnds() {
			cutsLink := roll%120 == 1 // in half of these cases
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
	// With Plan.effects, the first member sometimes removes itself. opInherit passes its money on,
	// so that the total stays 0.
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
