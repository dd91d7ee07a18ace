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
	opForce     = "force"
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

// objects has the namespaces of two orders and two seats. "s-2" has no deployment until the pattern
// "s-1*" is widened to "s-*".
var objects = []string{"o-1", "o-2", "s-1", "s-2"}

// typeOf returns the type whose methods belong in a namespace.
func typeOf(namespace string) string {
	if strings.HasPrefix(namespace, "o") {
		return "Order"
	}
	return "Seat"
}

// drawObjects is like Draw for a farm that serves objects.
func drawObjects(seed uint64) *Plan {
	d := &planner{rnd: rand.New(rand.NewPCG(seed, 89)), plan: &Plan{Seed: seed, objects: true}}
	d.plan.Nodes, d.plan.Offers = oneOf(d, 1, 3, 3), d.below(4) == 0
	for range 1 + d.below(3) {
		d.plan.Slots = append(d.plan.Slots, 1+d.below(2))
	}
	d.plan.Task = oneOf(d, 200*time.Microsecond, 2*time.Millisecond, 60*time.Millisecond)
	d.addRaise()
	d.add(Event{At: time.Second, Do: doToken})
	d.add(Event{Do: doDeploy, ID: "orders", NS: "o-*"})
	d.add(Event{Do: doDeploy, ID: "seats", NS: "s-1*"})
	for range 12 + d.below(12) {
		d.addCalls(d.at())
	}
	troubles := append(slices.Clone(faults), doCrash, doCrash, doSnapshot)
	for range d.below(10) {
		at := d.at()
		d.addCalls(at)
		at += 2 * d.plan.Task
		for i := range d.plan.Nodes { // a node that crashes must then load the calls from its records
			d.add(Event{At: at, Do: doFlush, Who: fmt.Sprint("n", i+1)})
		}
		d.addFaultAt(at, oneOf(d, troubles...))
	}
	d.addAdvice()
	d.addMistake()
	d.addMemory()
	slices.SortStableFunc(d.plan.Events, func(a, b Event) int { return int(a.At - b.At) })
	return d.plan
}

func oneOf[T any](d *planner, choices ...T) T { return choices[d.below(len(choices))] }

// addCalls adds a burst of calls, most of them to one object, and what the operator does meanwhile.
func (d *planner) addCalls(at time.Duration) {
	busy := oneOf(d, objects...)
	for range 1 + d.below(8) {
		d.addCall(at+time.Duration(d.below(3))*d.plan.Task, oneOf(d, busy, busy, oneOf(d, objects...)))
	}
	for range d.below(4) {
		d.addOperation(at+time.Duration(d.below(8))*(d.plan.Task+2*time.Millisecond), busy)
	}
}

func (d *planner) addCall(at time.Duration, namespace string) {
	d.ids++
	e := Event{At: at, Do: doCall, ID: fmt.Sprint("c", d.ids), NS: namespace, Arg: typeOf(namespace)}
	e.Op = oneOf(d, opAppend, opSlow, opDecline, opPermanent, opAsk, opAsk, opAsk, opArm, opArm, opArm, opDisarm, opRemind, opClose)
	switch d.below(16) {
	case 0, 1, 2, 3:
		e.Who = byFront
	case 4, 5:
		e.Who = byDetached
	case 6, 7:
		e.For = time.Duration(1+d.below(3000)) * time.Millisecond
		e.Who = chosenBy(e.ID, "", byDetached)
	case 8:
		e.Arg = typeOf(oneOf(d, objects...)) // perhaps a method of the wrong type
	case 9:
		e.Op, e.N, e.Try, e.Backoff = opFail, 1, 1, 100*time.Millisecond
	case 10:
		e.Do, e.Op, e.Arg, e.Who = doSubmit, opAppend, "", oneOf(d, "", "", byFront) // a cell
	case 11, 12:
		if d.plan.Offers {
			e.Asks = oneOf(d, asks...)
		}
	case 13:
		e.ID += likeScheduled + "1" // an ID that looks as if a schedule had made it
	}
	d.add(e)
}

func (d *planner) addOperation(at time.Duration, namespace string) {
	d.ids++
	id, pattern := fmt.Sprint("x", d.ids), oneOf(d, "o-*", "s-1*", "s-*")
	switch k := d.below(32); {
	case k < 16:
		d.add(Event{At: at, Do: doOperate, Op: oneOf(d, opCancel, opCancel, opDetach, opRetry, opRetry, opRemove, opRemove, opRetryAll), N: int64(d.below(100))})
	case k < 22:
		d.add(Event{At: at, Do: doSubmit, ID: id, NS: namespace, Op: oneOf(d, opDrop, opDropAll, opRestore), N: 1})
	case k < 23:
		d.add(Event{At: at, Do: doQueue, ID: record.DefaultQueue, Op: opPause})
		d.add(Event{At: at + d.at()/8, Do: doQueue, ID: record.DefaultQueue, Op: opResume})
	case k < 25:
		d.add(Event{At: at, Do: doRollback, NS: pattern})
	case k < 26:
		d.add(Event{At: at, Do: doUndeploy, NS: pattern})
		d.add(Event{At: at + d.at()/8, Do: doDeploy, ID: id, NS: pattern})
	default:
		patterns := oneOf(d, pattern, "o-*=Order,s-1*=Seat", "o-*=Order,s-*=Seat", "o-*,s-*")
		d.add(Event{At: at, Do: doDeploy, ID: id, NS: patterns, N: int64(d.below(3)), Op: oneOf(d, "", opForce), Needs: oneOf(d, "", "", networkNeed)})
	}
}

// ---- commands ----

// front is the grant of the token of a web front, which can only call methods.
var front = record.Grant{Name: byFront, Key: record.Fingerprint{2}, Role: record.RoleCall,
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
	w.append(logEntry{term: 1, kind: raft.LogCommand, data: fsm.EncodeEntry(epoch, commands)})
}

// injectForObjects is inject for the verbs of this file.
func (w *world) injectForObjects(e *Event) {
	var commands []record.Command
	switch e.Do {
	case doDeploy:
		commands = w.deployCommands(e.deployments(), e.Op == opForce)
	case doRollback:
		commands = w.deployCommands(w.checker.deployments.previous(e.NS), false)
	case doUndeploy:
		// An operator uses --force only after farm has advised it.
		commands = append(commands, &record.RemoveDeployment{Pattern: e.NS, Force: w.operator == nil})
	case doToken:
		grant := front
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
		w.callFarm(fmt.Sprintf("%s #%d", strings.Join(strings.Fields(e.String()), " "), i+1), func() record.Command { return c })
	}
}

// withToken returns a submission as the client of an event sends it.
func (e *Event) withToken(c *record.Submit) record.Command {
	if e.Who != byFront {
		return c
	}
	return record.WithToken(record.TokenID(front.Name, front.Key), c)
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
	c, err := apiconv.Submit(message(e.ID, e.NS, e.Arg, e.work()))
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
		d := record.Deployment{Slots: uint32(e.N), Needs: append(splitList(e.Needs), programNeed), Methods: []string{methodOf("Order"), methodOf("Seat")}}
		d.Attached = &record.Attachments{Program: []record.Executable{{Arch: arch, Content: content}}}
		d.Pattern, d.Type, _ = strings.Cut(word, "=")
		if d.Type != "" {
			d.Methods = []string{methodOf(d.Type)}
		}
		list = append(list, d)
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
func (w *world) operatorCommands(e *Event) (list []record.Command) {
	for _, k := range w.checker.calls {
		switch endedBadly := k.endedBadly(); {
		case e.ID != "" && e.ID != k.id: // the event names another call
		case e.Op == opCancel && k.final == 0, e.Op == opCancelAll && k.final == 0, e.Op == opCancel && k.needsRepair():
			list = append(list, &record.Cancel{ID: k.id})
		case e.Op == opDetach && k.final == 0:
			list = append(list, &record.Detach{ID: k.id})
		case e.Op == opRetry && endedBadly, e.Op == opRetryAll && endedBadly:
			list = append(list, &record.Retry{ID: k.id, Request: fmt.Sprint(e.At), Selected: e.Op == opRetryAll})
		case k.call.sender == "":
			// Never remove the call of a client: the client could repeat it, and so create it
			// again.
		case e.Op == opRemove && endedBadly, e.Op == opRemove && k.call.reply.canStillRun():
			list = append(list, &record.PurgeTask{ID: k.id})
		}
	}
	appliesToAll := e.Op == opRetryAll || e.Op == opCancelAll
	if appliesToAll || len(list) == 0 {
		return list
	}
	return []record.Command{list[uint64(e.N)%uint64(len(list))]}
}

// removeParkedRequests gives up the requests whose replies wait for a repair. Otherwise the history
// would never end.
func (c *checker) removeParkedRequests() {
	for _, k := range c.calls {
		if k.needsRepair() {
			c.w.callFarm(fmt.Sprint("remove ", k.id, " ", k.retries), func() record.Command { return &record.PurgeTask{ID: k.id} })
		}
	}
}
