package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/chunk"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// This file generates the histories of a farm with objects, and has their clients and their
// operator. The objects are orders and seats, whose deployed methods set timers and send requests
// to each other.

// Verbs of events in plans with objects.
const (
	doDeploy   = "deploy"   // program ID, to the comma-separated patterns NS, each with an optional =TYPE; N slots; Needs; Op can be opForce
	doRollback = "rollback" // deploy the previous version of pattern NS, with the patterns of its service
	doUndeploy = "undeploy" // remove the deployment of pattern NS, and cancel its calls
	doToken    = "token"    // create the token of Who, which is byFront unless it is byOwner
	doCall     = "call"     // like doSubmit, for a method of the type Arg; Who can be byFront or byDetached
	doOperate  = "operate"  // apply Op to call ID, or to call number N of those that Op suits
)

// The callers of methods, besides a client that has all rights and waits.
const (
	byFront    = "front"    // its token has the role call
	byDetached = "detached" // it does not wait for the answer
)

// Operations of the operator.
const (
	opForce     = "force" // of doDeploy: deploy with --force
	opCancel    = "cancel"
	opDetach    = "detach" // as a caller does who stops waiting
	opRetry     = "retry"
	opRetryAll  = "retry-all" // retries each failed or cancelled call, as a selection does
	opCancelAll = "cancel-all"
	opHear      = "hear"   // as a client does who waits for a failed task
	opAdvice    = "advice" // reads the status, and from then on follows all advice
	opRemove    = "remove"
	opDropAll   = "drop-all" // of doSubmit: like opDrop, and cancels the timers
)

// objectNames has the namespaces of two orders and two seats. "s-2" has no deployment until the
// pattern "s-1*" is widened to "s-*".
var objectNames = []string{"o-1", "o-2", "s-1", "s-2"}

// typeOf returns the type whose methods belong in a namespace.
func typeOf(namespace string) string {
	if strings.HasPrefix(namespace, "o") {
		return "Order"
	}
	return "Seat"
}

// drawObjects is like Draw for a farm that serves objects.
func drawObjects(seed uint64) *Plan {
	p := &planner{rnd: rand.New(rand.NewPCG(seed, 89)), plan: &Plan{Seed: seed, objects: true}}
	p.plan.Nodes, p.plan.Offers = oneOf(p, 1, 3, 3), p.intN(4) == 0
	for range 1 + p.intN(3) {
		p.plan.Slots = append(p.plan.Slots, 1+p.intN(2))
	}
	p.plan.Task = oneOf(p, 200*time.Microsecond, 2*time.Millisecond, 60*time.Millisecond)
	p.addRaise()
	p.add(Event{At: time.Second, Do: doToken})
	p.add(Event{Do: doDeploy, ID: "orders", NS: "o-*"})
	p.add(Event{Do: doDeploy, ID: "seats", NS: "s-1*"})
	for range 12 + p.intN(12) {
		p.addCalls(p.randomTime())
	}
	troubles := append(slices.Clone(faultVerbs), doCrash, doCrash, doSnapshot)
	for range p.intN(10) {
		at := p.randomTime()
		p.addCalls(at)
		at += 2 * p.plan.Task
		for i := range p.plan.Nodes { // a node that crashes must then load the calls from its records
			p.add(Event{At: at, Do: doFlush, Who: fmt.Sprint("n", i+1)})
		}
		p.addFaultAt(at, oneOf(p, troubles...))
	}
	p.addAdvice()
	p.addCancelAndRetryAll()
	p.addMemory()
	slices.SortStableFunc(p.plan.Events, func(a, b Event) int { return int(a.At - b.At) })
	return p.plan
}

// addCalls adds a burst of calls, most of them to one object, and what the operator does meanwhile.
func (p *planner) addCalls(at time.Duration) {
	busy := oneOf(p, objectNames...)
	for range 1 + p.intN(8) {
		p.addCall(at+time.Duration(p.intN(3))*p.plan.Task, oneOf(p, busy, busy, oneOf(p, objectNames...)))
	}
	for range p.intN(4) {
		p.addOperation(at+time.Duration(p.intN(8))*(p.plan.Task+2*time.Millisecond), busy)
	}
}

// addCall adds the call of a method, with a random operation and caller.
func (p *planner) addCall(at time.Duration, namespace string) {
	p.taskCount++
	e := Event{At: at, Do: doCall, ID: fmt.Sprint("c", p.taskCount), NS: namespace, Arg: typeOf(namespace)}
	e.Op = oneOf(p, opAppend, opSlow, opDecline, opPermanent, opAsk, opAsk, opAsk, opArm, opArm, opArm, opDisarm, opRemind, opClose)
	switch p.intN(16) {
	case 0, 1, 2, 3:
		e.Who = byFront
	case 4, 5:
		e.Who = byDetached
	case 6, 7:
		e.For = time.Duration(1+p.intN(3000)) * time.Millisecond // a delay
		e.Who = chosenBy(e.ID, "", byDetached)
	case 8:
		e.Arg = typeOf(oneOf(p, objectNames...)) // perhaps a method of the wrong type
	case 9:
		e.Op, e.N = opFail, 1 // it fails once, and then succeeds in its retry
		e.Try, e.Backoff = 1, 100*time.Millisecond
	case 10:
		e.Do, e.Op, e.Arg = doSubmit, opAppend, "" // a cell
		e.Who = oneOf(p, "", "", byFront)
	case 11, 12:
		if p.plan.Offers {
			e.Asks = oneOf(p, possibleAsks...)
		}
	case 13:
		e.ID += scheduledIDInfix + "1" // an ID that looks as if a schedule had made it
	}
	p.add(e)
}

// addOperation adds something that the operator does to calls, objects, queues or deployments.
func (p *planner) addOperation(at time.Duration, namespace string) {
	p.taskCount++
	id, pattern := fmt.Sprint("x", p.taskCount), oneOf(p, "o-*", "s-1*", "s-*")
	switch roll := p.intN(32); {
	case roll < 16:
		p.add(Event{At: at, Do: doOperate, Op: oneOf(p, opCancel, opCancel, opDetach, opRetry, opRetry, opRemove, opRemove, opRetryAll), N: int64(p.intN(100))})
	case roll < 22:
		p.add(Event{At: at, Do: doSubmit, ID: id, NS: namespace, Op: oneOf(p, opDrop, opDropAll, opRestore), N: 1})
	case roll < 23:
		p.add(Event{At: at, Do: doQueue, ID: record.DefaultQueue, Op: opPause})
		p.add(Event{At: at + p.randomTime()/8, Do: doQueue, ID: record.DefaultQueue, Op: opResume})
	case roll < 25:
		p.add(Event{At: at, Do: doRollback, NS: pattern})
	case roll < 26:
		p.add(Event{At: at, Do: doUndeploy, NS: pattern})
		p.add(Event{At: at + p.randomTime()/8, Do: doDeploy, ID: id, NS: pattern})
	default:
		patterns := oneOf(p, pattern, "o-*=Order,s-1*=Seat", "o-*=Order,s-*=Seat", "o-*,s-*")
		p.add(Event{At: at, Do: doDeploy, ID: id, NS: patterns, N: int64(p.intN(3)), Op: oneOf(p, "", opForce), Needs: oneOf(p, "", "", networkNeed)})
	}
}

// ---- commands ----

// frontGrant is the grant of the token of a web front, which can only call methods.
var frontGrant = record.Grant{Name: byFront, Key: record.Fingerprint{2}, Role: record.RoleCall,
	Namespaces: []string{"*"}, Queues: []string{"*"}, Handlers: []string{"*"}}

// prepareObjects commits the entry that makes the farm ready for deployments, with all programs of
// the plan.
func (w *world) prepareObjects() {
	secure := &record.Secure{Stage: record.StageSecured, Admin: record.Fingerprint{1}}
	secure.Authority.PrivateKey = []byte("unused")
	for i, n := range w.nodes {
		secure.Members = append(secure.Members, record.Member{Node: n.id, Key: record.Fingerprint{3, byte(i)}})
	}
	commands := []record.Command{secure}
	if w.plan.effects {
		commands = append(commands, &record.Upload{Hash: chunk.HashOf([]byte(plateProgram)), Bytes: []byte(plateProgram)})
	}
	for i := range w.plan.Events {
		if e := &w.plan.Events[i]; e.Do == doDeploy {
			commands = append(commands, &record.Upload{Hash: chunk.HashOf([]byte(e.ID)), Bytes: []byte(e.ID)})
		}
	}
	w.commitEntry(logEntry{term: 1, kind: raft.LogCommand, data: fsm.EncodeEntry(startTime, commands)})
}

// injectForObjects is inject for the verbs of this file.
func (w *world) injectForObjects(e *Event) {
	var commands []record.Command
	switch e.Do {
	case doDeploy:
		commands = w.deployCommands(e.deployments(), e.Op == opForce)
	case doRollback:
		const force = false
		commands = w.deployCommands(w.checker.deployments.previous(e.NS), force)
	case doUndeploy:
		// An operator uses --force only after farm has advised it.
		commands = append(commands, &record.RemoveDeployment{Pattern: e.NS, Force: w.operator == nil})
	case doToken:
		grant := frontGrant
		if e.Who == byOwner {
			grant = ownerGrant
		}
		commands = append(commands, &record.CreateToken{Grant: grant})
	case doCall:
		commands = append(commands, e.withToken(w.callCommand(e)))
	case doOperate:
		switch e.Op {
		case opAdvice:
			w.readStatus()
		case opHear:
			commands = w.checker.hearCommands(e)
		default:
			commands = w.operatorCommands(e)
		}
	}
	for i, c := range commands {
		w.callFarm(fmt.Sprintf("%s #%d", e.asCallName(), i+1), func() record.Command { return c })
	}
}

// withToken returns a submission as the client of an event sends it.
func (e *Event) withToken(c *record.Submit) record.Command {
	if e.Who != byFront {
		return c
	}
	return record.WithToken(record.TokenID(frontGrant.Name, frontGrant.Key), c)
}

// withoutToken returns the command inside a wrapper of withToken. isFront is true if there was a
// wrapper.
func withoutToken(c record.Command) (inner record.Command, isFront bool) {
	if as, ok := c.(*record.As); ok {
		return as.Command, true
	}
	return c, false
}

func (w *world) callCommand(e *Event) *record.Submit {
	c, err := apiconv.Submit(methodCall(e.ID, e.NS, e.Arg, e.work()))
	if err != nil {
		panic(err)
	}
	c.Retries, c.Delay = uint32(e.Try), int64(e.For)
	c.Options.Timing, c.Options.Requires = e.timingOf(), e.requirements()
	c.Awaited = e.Who != byDetached
	if e.Who == byDetached {
		w.checker.state.SetDetached(c)
		w.checker.detached[e.ID] = true
	}
	return c
}

// deployments returns the new versions of a deploy event.
func (e *Event) deployments() (list []record.Deployment) {
	// The program's content is its ID.
	content := chunk.Manifest{Size: uint64(len(e.ID)), Chunks: []chunk.Hash{chunk.HashOf([]byte(e.ID))}}
	for _, word := range splitList(e.NS) {
		deployment := record.Deployment{Slots: uint32(e.N), Needs: append(splitList(e.Needs), programNeed), Methods: []string{methodOf("Order"), methodOf("Seat")}}
		deployment.Attached = &record.Attachments{Program: []record.Executable{{Arch: arch, Content: content}}}
		deployment.Pattern, deployment.Type, _ = strings.Cut(word, "=")
		if deployment.Type != "" {
			deployment.Methods = []string{methodOf(deployment.Type)}
		}
		list = append(list, deployment)
	}
	return list
}

// deployCommands returns the one command that deploys all versions, or none for an empty list.
func (w *world) deployCommands(versions []record.Deployment, force bool) []record.Command {
	var parts []record.Deploy
	for i := range versions {
		part := record.Deploy{Deployment: versions[i], Force: force}
		for _, present := range w.checker.state.Deployments() {
			if !covers(part.Deployment.Pattern, present.Pattern) {
				continue
			}
			part.Base = present.Version
			if present.Pattern != part.Deployment.Pattern {
				part.Widens = present.Pattern
			}
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return nil
	}
	parts[0].Others = parts[1:]
	return []record.Command{&parts[0]}
}

// operatorCommands returns the commands of a doOperate event. It finds the calls to which the
// operation applies, and picks one of them unless the operation is for all.
func (w *world) operatorCommands(e *Event) (commands []record.Command) {
	for _, task := range w.checker.calls {
		if e.ID != "" && e.ID != task.id { // the event names another call
			continue
		}
		// The call of a client is never removed: the client could repeat it, and so create it
		// again.
		mayRemove := task.call.sender != ""
		switch endedBadly := task.endedBadly(); {
		case e.Op == opCancel && task.isLive(), e.Op == opCancelAll && task.isLive(), e.Op == opCancel && task.isParkedRequest():
			commands = append(commands, &record.Cancel{ID: task.id})
		case e.Op == opDetach && task.isLive():
			commands = append(commands, &record.Detach{ID: task.id})
		case e.Op == opRetry && endedBadly, e.Op == opRetryAll && endedBadly:
			commands = append(commands, &record.Retry{ID: task.id, Request: fmt.Sprint(e.At), Selected: e.Op == opRetryAll})
		case e.Op == opRemove && mayRemove && (endedBadly || task.call.reply.canStillRun()):
			commands = append(commands, &record.PurgeTask{ID: task.id})
		}
	}
	appliesToAll := e.Op == opRetryAll || e.Op == opCancelAll
	if appliesToAll || len(commands) == 0 {
		return commands
	}
	return []record.Command{commands[uint64(e.N)%uint64(len(commands))]}
}

// removeParkedRequests removes the requests that have failed or were cancelled without an outcome
// for their replies. These replies wait for a repair, so the history would never end otherwise.
func (c *checker) removeParkedRequests() {
	for _, task := range c.calls {
		if task.isParkedRequest() {
			c.world.callFarm(fmt.Sprint("remove ", task.id, " ", task.retries), func() record.Command { return &record.PurgeTask{ID: task.id} })
		}
	}
}
