package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// This file generates and runs transfers: the transactions that share namespaces, some of which
// wait for a condition or send messages. Each namespace is an account with money, and has a name of
// one letter. So the string "bd" stands for the namespaces b and d.

// Operations of tasks that share namespaces. Those that run on workers first fail Event.N times.
const (
	opTransfer = "transfer" // moves money between its own namespace and Writes; without these it only observes
	opWait     = "wait"     // a transfer whose condition is true for half of all contents of its namespaces
	opSend     = "send"     // a transfer that also sends messages
	opCommit   = "commit"   // a transfer that a client computes
)

// Values of Event.Omits.
const (
	omitImports = "imports"
	omitWrites  = "writes"
)

// accounts has a letter for each namespace with money. Other tasks use the first three too.
const accounts = "abcde"

func letters(names string) []string { return strings.Split(names, "") }

// isTransfer reports whether the work is a transaction on accounts.
func (w work) isTransfer() bool {
	return w.op == opTransfer || w.op == opWait || w.op == opSend || w.op == opCommit || w.op == opOverdraw || w.op == opStall
}

// ---- generated events ----

// addSharing adds bursts of such transactions to most plans. It must be the last user of the plan's
// main random generator, so that the rest of the plan stays the same. The features that Draw adds
// later use generators of their own (separateRand).
func (p *planner) addSharing() {
	if p.intN(4) == 0 {
		return
	}
	for range 2 + p.intN(6) {
		at := p.randomTime()
		for range 2 + p.intN(12) {
			at += time.Duration(p.intN(3)) * min(p.plan.Task, 50*time.Millisecond) / 2
			if p.intN(4) == 0 {
				p.addSubmit(at, letters(accounts)[p.intN(len(accounts))])
			} else {
				p.addTransfer(at)
			}
		}
	}
	// Series need short tasks: workers get no long ones in advance.
	if p.plan.Task < 50*time.Millisecond {
		for range 2 + p.intN(5) {
			p.addSeries(p.randomTime())
		}
	}
}

// addTransfer adds one transfer between random accounts, and sometimes cancels and retries it.
func (p *planner) addTransfer(at time.Duration) {
	p.taskCount++
	e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", p.taskCount), Op: opTransfer, Try: p.intN(3), Omits: oneOf(p, "", "", omitImports, omitWrites)}
	names := letters(accounts)
	p.rnd.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	// Up to one namespace of its own, two for reading and two for writing, all different.
	e.NS = strings.Join(names[:p.intN(2)], "")
	e.Reads = strings.Join(names[1:1+p.intN(3)], "")
	e.Writes = strings.Join(names[3:3+p.intN(3)], "")
	p.addTiming(&e)
	switch p.intN(12) {
	case 0: // an observer
		e.NS, e.Reads, e.Writes = "", accounts, ""
	case 1: // write skew: each of two transfers writes what the other one reads
		e.NS, e.Reads, e.Writes = "", names[0], names[1]
		p.add(Event{At: at, Do: doSubmit, ID: e.ID + "-skew", Op: opTransfer, Reads: e.Writes, Writes: e.Reads})
	case 2:
		e.Op = opWait // in its own namespace, without imports
		e.NS, e.Reads, e.Writes = names[0], "", ""
	case 3, 4:
		e.Op = opWait
	case 5:
		e.Op = opSend
	case 6: // a client computes the transfer
		e = Event{At: at, Do: doSubmit, ID: e.ID, Op: opCommit, Reads: e.Reads, Writes: names[0] + e.Writes}
	case 7: // the first attempts fail
		e.N, e.Backoff = int64(1+p.intN(2)), time.Duration(p.intN(500))*time.Millisecond
	case 8:
		e.Queue, e.Key = "q1", "x"
	case 9:
		if len(p.plan.Has) > 0 {
			e.NS, e.Needs, e.Omits = "", "handler:h", omitImports
		}
	}
	p.add(e)
	if p.intN(8) == 0 {
		at += time.Duration(p.intN(8)) * p.plan.Task
		p.add(Event{At: at, Do: doCancel, ID: e.ID})
		p.add(Event{At: at + time.Second, Do: doAgain, ID: e.ID})
	}
}

// sharing returns the imports that a submit event declares, or nil.
func (e *Event) sharing() *record.Sharing {
	if e.Reads+e.Writes == "" || e.Omits == omitImports {
		return nil
	}
	sharing := &record.Sharing{}
	for _, name := range slices.Sorted(slices.Values(letters(e.Reads + e.Writes))) {
		sharing.Imports = append(sharing.Imports, record.Import{Name: name, Written: e.Omits != omitWrites && strings.Contains(e.Writes, name)})
	}
	return sharing
}

// transferMessages returns the three messages of a task with opSend. All go to the same receiver.
// Some of them also write to a second namespace, which they have not declared.
func transferMessages(sender string) (list []subtask) {
	to := int(hashOf(sender) % uint32(len(accounts)-1))
	for i := range 3 {
		m := subtask{id: fmt.Sprintf("%s/%d", sender, i+1), namespace: accounts[to : to+1], work: work{op: opTransfer}}
		if hashOf(m.id)%2 == 0 {
			m.work.writes = accounts[to+1 : to+2]
		}
		list = append(list, m)
	}
	return list
}

// ---- execution ----

// contents has the items of some namespaces, by name.
type contents map[string]map[string]string

// fingerprint returns a short text that differs for different contents.
func (c contents) fingerprint() string { return fmt.Sprintf("%x", hashBytes(fmt.Append(nil, c))) }

func moneyIn(items map[string]string) int {
	n, _ := strconv.Atoi(items["money"]) // a missing item is 0
	return n
}

// transfer returns the writes of a task: the first of the namespaces pays all others.
func (c contents) transfer(task, names string) (writes []record.Write) {
	for i, name := range letters(names) {
		amount := int(1 + hashOf(task)%9)
		if i == 0 { // it pays the amount to each of the others
			amount *= 1 - len(names)
		}
		delta := changeOf(opAppend, task, c[name])
		delta.Put = append(delta.Put, record.Item{Key: "money", Value: fmt.Append(nil, moneyIn(c[name])+amount)})
		writes = append(writes, record.Write{Namespace: name, Delta: delta})
	}
	slices.SortFunc(writes, func(a, b record.Write) int { return strings.Compare(a.Namespace, b.Namespace) })
	return writes
}

// view is what an attempt or a client has read.
type view struct {
	contents
	contentVersions []*api.Stamp
}

// readCommitted reads namespaces as clients and handlers do.
func (w *world) readCommitted(transfer work) view {
	v := view{contents: contents{}}
	s := w.checker.state
	for _, name := range letters(transfer.reads + transfer.writes) {
		v.contents[name] = namespaceItems(s, name)
		v.contentVersions = append(v.contentVersions, apiconv.ContentVersion(s, name))
	}
	return v
}

// commitCommand returns the command of a client's transaction.
func (w *world) commitCommand(e *Event) *record.Submit {
	v := w.readCommitted(e.work())
	w.checker.bank.commits[e.ID] = clientCommit{work: e.work(), readFingerprint: v.fingerprint()}
	access := &record.Access{Reads: apiconv.ContentVersions(v.contentVersions), Writes: v.transfer(e.ID, e.Writes)}
	return access.CommitTask(e.ID)
}

// viewOf returns the namespaces with which an attempt starts.
func (w *worker) viewOf(exec *execution) view {
	if slices.Contains(w.labels, "handler:h") { // a handler reads through the leader
		return w.world.readCommitted(exec.work)
	}
	v := view{contents: contents{}}
	if exec.Namespace != nil {
		v.contents[exec.Namespace.Name] = exec.cachedItems()
	}
	for _, n := range exec.Shared.GetNamespaces() {
		items := map[string]string{}
		for _, it := range n.Items {
			items[it.Key] = string(it.Value)
		}
		v.contents[n.Stamp.Namespace] = items
		v.contentVersions = append(v.contentVersions, n.Stamp)
	}
	return v
}

// reportTransfer completes the report of a transaction that has not failed. It ends as incomplete
// if the attempt needs a namespace that it has not received, and as blocked if it waits for a
// condition that is false.
func (e *execution) reportTransfer(report *attempts.Report) {
	read := e.view
	access := &api.Access{Reads: read.contentVersions}
	lacking := slices.DeleteFunc(letters(e.work.reads+e.work.writes), func(name string) bool { return read.contents[name] != nil })
	// The condition of opWait is a hash of report.Cause, the fingerprint of what the task has read.
	isConditionFalse := (hashOf(e.Task+report.Cause)>>8)%2 == 0
	switch {
	case len(lacking) > 0:
		report.Ending = api.Ending_INCOMPLETE
		access.Reads = append(access.Reads, &api.Stamp{Namespace: lacking[0]})
	case e.work.op == opWait && isConditionFalse:
		report.Ending = api.Ending_BLOCKED
	case e.Namespace != nil: // a task without imports, in a cached namespace
		addChanges(report, &read.transfer(e.Task, e.Namespace.Name)[0].Delta)
	default:
		for _, w := range read.transfer(e.Task, e.Shared.GetOwn()+e.work.writes) {
			access.Writes = append(access.Writes, &api.NamespaceDelta{Namespace: w.Namespace, Put: putItems(&w.Delta), Delete: w.Delta.Delete})
		}
	}
	if len(access.Reads) > 0 {
		report.Access = access
	}
}
