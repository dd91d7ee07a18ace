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

// This file generates and runs the tasks that share namespaces: transactions, waits and messages.
// Each namespace is an account with money, and has a name of one letter. So the string "bd" stands
// for the namespaces b and d.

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

// shares reports whether the work is a transaction on accounts.
func (k work) shares() bool {
	return k.op == opTransfer || k.op == opWait || k.op == opSend || k.op == opCommit || k.op == opOverdraw || k.op == opStall
}

// ---- generated events ----

// addSharing adds bursts of such transactions to most plans. It must be the last user of the plan's
// main random generator, so that the rest of the plan stays the same.
func (d *planner) addSharing() {
	if d.below(4) == 0 {
		return
	}
	for range 2 + d.below(6) {
		at := d.at()
		for range 2 + d.below(12) {
			at += time.Duration(d.below(3)) * min(d.plan.Task, 50*time.Millisecond) / 2
			if d.below(4) == 0 {
				d.addSubmit(at, letters(accounts)[d.below(len(accounts))])
			} else {
				d.addSharer(at)
			}
		}
	}
	// Series need short tasks: workers get no long ones in advance.
	if d.plan.Task < 50*time.Millisecond {
		for range 2 + d.below(5) {
			d.addSeries(d.at())
		}
	}
}

func (d *planner) addSharer(at time.Duration) {
	d.ids++
	e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", d.ids), Op: opTransfer, Try: d.below(3), Omits: []string{"", "", omitImports, omitWrites}[d.below(4)]}
	names := letters(accounts)
	d.rnd.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	// Up to one namespace of its own, two for reading and two for writing, all different.
	e.NS, e.Reads, e.Writes = strings.Join(names[:d.below(2)], ""), strings.Join(names[1:1+d.below(3)], ""), strings.Join(names[3:3+d.below(3)], "")
	d.addTiming(&e)
	switch d.below(12) {
	case 0: // an observer
		e.NS, e.Reads, e.Writes = "", accounts, ""
	case 1: // write skew
		e.NS, e.Reads, e.Writes = "", names[0], names[1]
		d.add(Event{At: at, Do: doSubmit, ID: e.ID + "-skew", Op: opTransfer, Reads: e.Writes, Writes: e.Reads})
	case 2:
		e.Op, e.NS, e.Reads, e.Writes = opWait, names[0], "", ""
	case 3, 4:
		e.Op = opWait
	case 5:
		e.Op = opSend
	case 6: // a client computes the transfer
		e = Event{At: at, Do: doSubmit, ID: e.ID, Op: opCommit, Reads: e.Reads, Writes: names[0] + e.Writes}
	case 7:
		e.N, e.Backoff = int64(1+d.below(2)), time.Duration(d.below(500))*time.Millisecond
	case 8:
		e.Queue, e.Key = "q1", "x"
	case 9:
		if len(d.plan.Has) > 0 {
			e.NS, e.Needs, e.Omits = "", "handler:h", omitImports
		}
	}
	d.add(e)
	if d.below(8) == 0 {
		at += time.Duration(d.below(8)) * d.plan.Task
		d.add(Event{At: at, Do: doCancel, ID: e.ID})
		d.add(Event{At: at + time.Second, Do: doAgain, ID: e.ID})
	}
}

// sharing returns the imports that a submit event declares, or nil.
func (e *Event) sharing() *record.Sharing {
	if e.Reads+e.Writes == "" || e.Omits == omitImports {
		return nil
	}
	x := &record.Sharing{}
	for _, name := range slices.Sorted(slices.Values(letters(e.Reads + e.Writes))) {
		x.Imports = append(x.Imports, record.Import{Name: name, Written: e.Omits != omitWrites && strings.Contains(e.Writes, name)})
	}
	return x
}

// messages returns the three messages of a task with opSend. All go to the same receiver. Some of
// them also write to a second namespace, which they have not declared.
func messages(sender string) (list []child) {
	to := int(hashOf(sender) % uint32(len(accounts)-1))
	for i := range 3 {
		m := child{id: fmt.Sprintf("%s/%d", sender, i+1), namespace: accounts[to : to+1], work: work{op: opTransfer}}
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
func (c contents) fingerprint() string { return fmt.Sprintf("%x", sumOf(fmt.Append(nil, c))) }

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
		d := changeOf(opAppend, task, c[name])
		d.Put = append(d.Put, record.Item{Key: "money", Value: fmt.Append(nil, moneyIn(c[name])+amount)})
		writes = append(writes, record.Write{Namespace: name, Delta: d})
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
func (w *world) readCommitted(k work) view {
	v, s := view{contents: contents{}}, w.checker.state
	for _, name := range letters(k.reads + k.writes) {
		v.contents[name], v.contentVersions = namespaceItems(s, name), append(v.contentVersions, apiconv.ContentVersion(s, name))
	}
	return v
}

// commitCommand returns the command of a client's transaction.
func (w *world) commitCommand(e *Event) *record.Submit {
	v := w.readCommitted(e.work())
	w.checker.bank.commits[e.ID] = clientCommit{e.work(), v.fingerprint()}
	return (&record.Access{Reads: apiconv.ContentVersions(v.contentVersions), Writes: v.transfer(e.ID, e.Writes)}).CommitTask(e.ID)
}

// viewOf returns the namespaces with which an attempt starts.
func (k *worker) viewOf(x *execution) view {
	if slices.Contains(k.has, "handler:h") { // a handler reads through the leader
		return k.w.readCommitted(x.work)
	}
	v := view{contents: contents{}}
	if x.Namespace != nil {
		v.contents[x.Namespace.Name] = x.cachedItems()
	}
	for _, n := range x.Shared.GetNamespaces() {
		items := map[string]string{}
		for _, it := range n.Items {
			items[it.Key] = string(it.Value)
		}
		v.contents[n.Stamp.Namespace], v.contentVersions = items, append(v.contentVersions, n.Stamp)
	}
	return v
}

// reportShared completes the report of a transaction that has not failed. It ends as incomplete if
// the attempt needs a namespace that it has not received, and as blocked if it waits for a
// condition that is false.
func (x *execution) reportShared(r *attempts.Report) {
	v := x.view
	a := &api.Access{Reads: v.contentVersions}
	lacking := slices.DeleteFunc(letters(x.work.reads+x.work.writes), func(name string) bool { return v.contents[name] != nil })
	switch {
	case len(lacking) > 0:
		r.Ending, a.Reads = api.Ending_INCOMPLETE, append(a.Reads, &api.Stamp{Namespace: lacking[0]})
	case x.work.op == opWait && hashOf(x.Task+r.Cause)>>8%2 == 0:
		// r.Cause is the fingerprint of the contents that it has read.
		r.Ending = api.Ending_BLOCKED
	case x.Namespace != nil: // a task without imports, in a cached namespace
		addChanges(r, &v.transfer(x.Task, x.Namespace.Name)[0].Delta)
	default:
		for _, w := range v.transfer(x.Task, x.Shared.GetOwn()+x.work.writes) {
			a.Writes = append(a.Writes, &api.NamespaceDelta{Namespace: w.Namespace, Put: putItems(&w.Delta), Delete: w.Delta.Delete})
		}
	}
	if len(a.Reads) > 0 {
		r.Access = a
	}
}
