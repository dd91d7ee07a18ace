package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Plan determines a history completely. The events are a list, so that Shrink can shorten it.
// Everything else, such as the delay of a message, depends on Seed and on the node or worker
// concerned.
type Plan struct {
	Seed   uint64
	Nodes  int
	Slots  []int         // number of slots of each worker
	Has    []string      // comma-separated labels and handlers of each worker; empty if no worker has any
	Offers bool          // workers have resources and lifetimes
	Task   time.Duration // typical duration of an attempt
	Calm   bool          // without random delays, and with one command in each entry
	Events []Event       // sorted by At

	objects bool // the farm is secured, and its workers run methods
	steps   bool // clients run steps and loops
	// pipelines means that all work belongs to the stages of pipelines. The checker then models
	// jobs and their inputs (expectedStage), and no single tasks.
	pipelines bool
	// An undisturbed plan has no random faults: only its events disturb the interval loop. No crash
	// comes before a doFail. Each moment for which an event waits must come.
	undisturbed bool
	unflagged   bool // the interval loop runs as without --store-every
	effects     bool // the interval loop also sets timers and sends requests
}

// Event is one action in a history. Do decides which fields it uses. An event that is
// impossible at its time, such as the end of an unknown job, has no effect or is refused.
type Event struct {
	At  time.Duration // time since the start, or since the moment When
	Do  string        // one of the verbs below
	Who string        // node or worker
	ID  string        // task, job, queue or schedule
	NS  string        // namespace of a task, or fold namespace of a job
	Op  string        // operation of a task or queue
	Job string
	Arg string        // another namespace, or the key of an item
	N   int64         // a number whose meaning depends on the verb
	Try int           // retries of a task
	For time.Duration // duration or difference

	When     string // a moment of the interval loop and its first round, as in store@3
	Priority int    // of a task

	After           string        // comma-separated dependencies; N decides their condition
	Within, Backoff time.Duration // deadline after submission; wait before the first retry

	Queue, Key string // of a task
	Unique     string // unique key with its period: u1/queued, u1/running, u1/2s
	Needs      string // comma-separated labels and handlers that a task needs
	Asks       string // what a task asks for: CPUs/GiB/GPUs/seconds of its duration

	Reads, Writes string // imports of a task, one letter for each namespace
	Omits         string // what the submission does not declare: omitImports or omitWrites
}

// The verbs of events, with the fields that they use.
const (
	doSubmit        = "submit"         // ID NS Op Job Arg N Try For Queue Key Unique; an identical event is a repeated call
	doCancel        = "cancel"         // ID
	doOpenJob       = "open-job"       // ID NS
	doSealJob       = "seal-job"       // ID N
	doCancelJob     = "cancel-job"     // ID
	doLimitJob      = "limit-job"      // ID N
	doLimitFailures = "limit-failures" // ID N
	doRetry         = "retry"          // ID N Arg: retry task Arg of job ID in round N
	doRead          = "read"           // ID
	doQueue         = "queue"          // ID Op N For Try: pause, resume or limit the queue ID
	doKill          = "kill"           // worker Who dies and starts again after For
	doPause         = "pause"          // worker Who stops for For
	doCut           = "cut"            // worker Who has no connections for For
	doEcho          = "echo"           // worker Who repeats its last reports
	doForge         = "forge"          // worker Who reports its attempts with N added to their numbers
	doDrain         = "drain"          // drain worker Who
	doUse           = "use"            // end the drain of worker Who
	doStop          = "stop"           // stop worker Who from afar
	doCrash         = "crash"          // node Who loses unsynced data and restarts after For; with N=1 during a write
	doLag           = "lag"            // node Who applies no entries for For
	doFlush         = "flush"          // node Who writes its state to disk
	doSnapshot      = "snapshot"       // node Who takes a snapshot and keeps only the last N log entries
	doIsolate       = "isolate"        // node Who has no connections to other nodes for For
	doDepose        = "depose"         // another node becomes the leader
	doSchedule      = "schedule"       // ID NS: create a schedule
	doClock         = "clock"          // the wall clock of node Who changes by For
)

// faults contains the verbs that count as faults.
var faults = []string{doKill, doPause, doCut, doEcho, doForge, doDrain, doCrash, doLag, doIsolate, doDepose, doClock}

// Operations of tasks. Those from opPatch on need no worker.
const (
	opAppend    = "append"    // appends its ID to item "log", and writes or removes another item
	opLook      = "look"      // changes nothing
	opFail      = "fail"      // fails N times, then does the same as append
	opPermanent = "permanent" // fails without retries
	opDie       = "die"       // ends the process of its worker
	opSlow      = "slow"      // the same as append, but takes longer
	opSpawn     = "spawn"     // fails N times, then does the same as append and submits tasks
	opRefused   = "refused"   // the same as spawn, but one of its submissions is invalid, so it fails
	opPatch     = "patch"     // writes item Arg; with N=1 only if it does not exist
	opDrop      = "drop"      // removes the namespace
	opRestore   = "restore"   // restores the version N versions ago
	opFork      = "fork"      // copies namespace Arg
)

// span is the period in which events happen.
const span = 12 * time.Second

// Draw generates the plan of a seed. It first draws a few kinds of faults. Many histories
// with few kinds of faults find more than one history with all of them.
func Draw(seed uint64) *Plan {
	d := &planner{rnd: rand.New(rand.NewPCG(seed, 0)), plan: &Plan{Seed: seed}}
	d.plan.Nodes = []int{1, 3, 3, 3, 5}[d.below(5)]
	for range 1 + d.below(4) {
		d.plan.Slots = append(d.plan.Slots, 1+d.below(3))
	}
	d.plan.Task = []time.Duration{200 * time.Microsecond, 5 * time.Millisecond, 60 * time.Millisecond, 400 * time.Millisecond}[d.below(4)]
	for range 10 + d.below(50) {
		d.addClientCalls()
	}
	var kinds []string
	for _, f := range append(slices.Clone(faults), doFlush, doSnapshot, doUse) {
		if d.below(2) == 0 {
			kinds = append(kinds, f)
		}
	}
	for range d.below(25) {
		if len(kinds) > 0 {
			d.addFault(kinds[d.below(len(kinds))])
		}
	}
	d.addQueues()
	d.addNeeds()
	d.addRaise()
	d.addSharing()
	d.addLongTasks()
	d.addLateReturns()
	d.addResources()
	d.addSickness()
	d.addJobLimits()
	d.addFolders()
	d.addStoppedMap()
	d.addSpoiledJob()
	d.addStragglers()
	d.addTimers()
	d.addContention()
	d.addOperator()
	d.addMemory()
	slices.SortStableFunc(d.plan.Events, func(a, b Event) int { return int(a.At - b.At) })
	return d.plan
}

// planner generates the events of a plan.
type planner struct {
	rnd  *rand.Rand
	plan *Plan
	ids  int // number of task IDs so far
	job  int // number of jobs so far
}

func (d *planner) below(below int) int { return d.rnd.IntN(below) }

func (d *planner) at() time.Duration { return time.Duration(d.rnd.Int64N(int64(span))) }

func (d *planner) add(e Event) { d.plan.Events = append(d.plan.Events, e) }

func (d *planner) namespace() string { return string(rune('a' + d.below(3))) }

// task returns the ID of an earlier task, or of the next one.
func (d *planner) task() string { return fmt.Sprint("t", 1+d.below(d.ids+1)) }

// addClientCalls adds calls of a client. It often adds several at once, so that tasks must wait.
func (d *planner) addClientCalls() {
	at := d.at()
	switch k := d.below(20); {
	case k < 13:
		ns := d.namespace()
		for range 1 + d.below(4)*d.below(4) {
			d.addSubmit(at, ns)
			at += time.Duration(d.below(3)) * time.Millisecond
		}
	case k < 15:
		d.add(Event{At: at, Do: doCancel, ID: d.task()})
	case k < 17:
		d.add(Event{At: at, Do: doRead, ID: d.task()})
	case k < 18:
		d.add(Event{At: at, Do: doSchedule, ID: fmt.Sprint("s", d.below(2)), NS: d.namespace()})
	default:
		d.addJob(at)
	}
}

func (d *planner) addSubmit(at time.Duration, ns string) {
	d.ids++
	e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", d.ids), NS: ns, Op: opAppend, Try: d.below(3)}
	switch d.below(24) {
	case 0:
		e.Op, e.N = opFail, int64(1+d.below(3))
	case 1:
		e.Op = opPermanent
	case 2:
		e.Op = opLook
	case 3:
		e.Op = opSlow
	case 4, 5:
		e.Op, e.Arg, e.N = opPatch, fmt.Sprint("p", d.below(3)), int64(d.below(2))
	case 6:
		e.Op = opDrop
	case 7:
		e.Op, e.N = opRestore, int64(d.below(4))
	case 8:
		e.Op, e.Arg = opFork, d.namespace()
	case 9:
		if d.below(4) == 0 {
			e.Op = opDie
		}
	case 10, 11:
		e.For = time.Duration(d.below(3000)) * time.Millisecond
	case 12, 13:
		e.Op, e.N = opSpawn, int64(d.below(3)/2) // one in three fails once
	case 14:
		e.Op = opRefused
	}
	if needsWorker(e.Op) && d.below(3) == 0 {
		e.NS = ""
	}
	d.addTiming(&e)
	d.add(e)
	if d.below(6) == 0 {
		e.At += time.Duration(d.below(2000)) * time.Millisecond
		d.add(e) // the client repeats its call, even if it was answered
	}
}

// addJob adds a job with a few tasks.
func (d *planner) addJob(at time.Duration) {
	d.job++
	id := fmt.Sprint("j", d.job)
	e := Event{At: at, Do: doOpenJob, ID: id}
	if d.below(3) > 0 {
		e.NS = d.namespace()
	}
	d.add(e)
	n := 1 + d.below(5)
	var list []string
	for range n {
		d.ids++
		at += time.Duration(d.below(40)) * time.Millisecond
		e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", d.ids), Op: opAppend, Job: id, Try: d.below(2)}
		switch d.below(6) {
		case 0, 1:
			e.Op, e.N = opFail, 1
		case 2:
			e.Op = opSpawn
		}
		d.add(e)
		list = append(list, e.ID)
	}
	at += time.Duration(d.below(1000)) * time.Millisecond
	if d.below(5) == 0 {
		d.add(Event{At: at, Do: doCancelJob, ID: id})
	} else {
		d.add(Event{At: at, Do: doSealJob, ID: id, N: int64(n)})
	}
	for round := range int64(d.below(3)) {
		at += time.Duration(d.below(2000)) * time.Millisecond
		for _, task := range list {
			d.add(Event{At: at, Do: doRetry, ID: id, N: round + 1, Arg: task})
			d.add(Event{At: at, Do: doRetry, ID: id, N: round + 1, Arg: task + "/fold"})
		}
	}
}

func (d *planner) addFault(kind string) { d.addFaultAt(d.at(), kind) }

func (d *planner) addFaultAt(at time.Duration, kind string) {
	e := Event{At: at, Do: kind, For: time.Duration(1+d.below(400)) * 10 * time.Millisecond}
	switch kind {
	case doKill, doPause, doCut, doEcho, doForge, doDrain, doUse:
		e.Who = fmt.Sprint("w", 1+d.below(len(d.plan.Slots)))
	default:
		e.Who = fmt.Sprint("n", 1+d.below(d.plan.Nodes))
	}
	switch kind {
	case doEcho, doDrain, doUse, doFlush:
		e.For = 0
	case doForge:
		e.For, e.N = 0, []int64{-1, 1000}[d.below(2)] // so that the number never belongs to an existing attempt
	case doCrash:
		e.N = int64(d.below(2))
	case doSnapshot:
		e.For, e.N = 0, int64(d.below(6))
	case doDepose:
		e.For, e.Who = 0, ""
	case doClock:
		e.For = []time.Duration{-24 * time.Hour, -time.Hour, -2 * time.Second, 2 * time.Second, time.Hour, 24 * time.Hour}[d.below(6)]
	}
	d.add(e)
	if (kind == doCrash || kind == doIsolate) && d.below(2) == 0 {
		d.addSnapshots(e)
	}
}

// addSnapshots makes the other nodes delete their logs while one node is away, so that it needs a
// snapshot afterwards.
func (d *planner) addSnapshots(e Event) {
	at := e.At + e.For*3/4
	d.addSubmit(e.At+e.For/2, d.namespace())
	for i := range d.plan.Nodes {
		if id := fmt.Sprint("n", i+1); id != e.Who {
			d.add(Event{At: at, Do: doSnapshot, Who: id, N: int64(d.below(2))})
		}
	}
}

// ---- transcripts ----

// String returns the plan as a transcript for Parse.
func (p *Plan) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d\nnodes %d\nslots", p.Seed, p.Nodes)
	for _, s := range p.Slots {
		fmt.Fprintf(&b, " %d", s)
	}
	fmt.Fprintf(&b, "\ntask %v\n", p.Task)
	if len(p.Has) > 0 {
		b.WriteString("has")
		for _, list := range p.Has {
			fmt.Fprintf(&b, " %s", cmp.Or(list, "nothing"))
		}
		b.WriteString("\n")
	}
	for _, name := range slices.Sorted(maps.Keys(p.properties())) {
		if *p.properties()[name] {
			b.WriteString(name + "\n")
		}
	}
	for i := range p.Events {
		fmt.Fprintf(&b, "%s\n", p.Events[i].String())
	}
	return b.String()
}

// properties returns the fields that a transcript sets with a single word.
func (p *Plan) properties() map[string]*bool {
	return map[string]*bool{"calm": &p.Calm, "offers": &p.Offers, "objects": &p.objects, "steps": &p.steps, "pipelines": &p.pipelines,
		"undisturbed": &p.undisturbed, "unflagged": &p.unflagged, "effects": &p.effects}
}

// String returns the event as one line of a transcript.
func (e *Event) String() string {
	b := []string{fmt.Sprintf("%-10v %s", e.At, e.Do)}
	for _, f := range e.fields() {
		if s := f.get(); s != "" {
			b = append(b, f.name+"="+s)
		}
	}
	return strings.Join(b, " ")
}

type planField struct {
	name string
	get  func() string // returns an empty string if the field is not set
	set  func(string) error
}

func (e *Event) fields() []planField {
	text := func(name string, p *string) planField {
		return planField{name, func() string { return *p }, func(s string) error { *p = s; return nil }}
	}
	length := func(name string, p *time.Duration) planField {
		return planField{name, func() string { return nonzero(*p, *p) }, func(s string) (err error) { *p, err = time.ParseDuration(s); return err }}
	}
	return []planField{
		text("who", &e.Who), text("id", &e.ID), text("ns", &e.NS), text("op", &e.Op), text("job", &e.Job), text("arg", &e.Arg), text("after", &e.After), length("within", &e.Within), length("backoff", &e.Backoff),
		text("queue", &e.Queue), text("key", &e.Key), text("unique", &e.Unique), text("needs", &e.Needs), text("asks", &e.Asks),
		text("reads", &e.Reads), text("writes", &e.Writes), text("omits", &e.Omits), text("when", &e.When),
		{"priority", func() string { return nonzero(e.Priority, e.Priority) }, func(s string) (err error) { e.Priority, err = strconv.Atoi(s); return err }},
		{"n", func() string { return nonzero(e.N, e.N) }, func(s string) (err error) { e.N, err = strconv.ParseInt(s, 10, 64); return err }},
		{"try", func() string { return nonzero(e.Try, e.Try) }, func(s string) (err error) { e.Try, err = strconv.Atoi(s); return err }},
		{"for", func() string { return nonzero(e.For, e.For) }, func(s string) (err error) { e.For, err = time.ParseDuration(s); return err }},
	}
}

// nonzero returns text as a string, or "" if v is the zero value.
func nonzero[T comparable](v T, text any) string {
	var zero T
	if v == zero {
		return ""
	}
	return fmt.Sprint(text)
}

// Parse reads a transcript. Its first lines set the seed, the nodes, the slots, the duration
// of tasks and other properties. Each further line is an event. Parse ignores empty lines and
// comments after #.
func Parse(text string) (*Plan, error) {
	p := &Plan{Nodes: 1, Slots: []int{1}, Task: time.Millisecond}
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if err := p.parseLine(words); err != nil {
			return nil, fmt.Errorf("sim: line %d of the transcript: %w", i+1, err)
		}
	}
	if p.Nodes < 1 || p.Nodes > 9 || len(p.Slots) == 0 || len(p.Slots) > 9 || p.Task <= 0 {
		return nil, fmt.Errorf("sim: the transcript needs 1 to 9 nodes, 1 to 9 workers, and a positive duration of tasks")
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return int(a.At - b.At) })
	return p, nil
}

func (p *Plan) parseLine(words []string) (err error) {
	if property := p.properties()[words[0]]; property != nil {
		*property = true
		return nil
	}
	if len(words) < 2 {
		return fmt.Errorf("%q needs a value", words[0])
	}
	switch words[0] {
	case "seed":
		p.Seed, err = strconv.ParseUint(words[1], 10, 64)
	case "nodes":
		p.Nodes, err = strconv.Atoi(words[1])
	case "task":
		p.Task, err = time.ParseDuration(words[1])
	case "slots":
		p.Slots = nil
		for _, s := range words[1:] {
			n, e := strconv.Atoi(s)
			if e != nil || n < 1 {
				return fmt.Errorf("%q is not a number of slots", s)
			}
			p.Slots = append(p.Slots, n)
		}
	case "has":
		for _, list := range words[1:] {
			// "nothing" stands for an empty list.
			p.Has = append(p.Has, strings.TrimPrefix(list, "nothing"))
		}
	default:
		e := Event{Do: words[1]}
		if e.At, err = time.ParseDuration(words[0]); err != nil {
			return err
		}
		if err = e.parse(words[2:]); err == nil {
			p.Events = append(p.Events, e)
		}
	}
	return err
}

func (e *Event) parse(words []string) error {
	fields := e.fields()
	for _, w := range words {
		name, value, _ := strings.Cut(w, "=")
		i := slices.IndexFunc(fields, func(f planField) bool { return f.name == name })
		if i < 0 {
			return fmt.Errorf("unknown field %q", w)
		}
		if err := fields[i].set(value); err != nil {
			return err
		}
	}
	return nil
}
