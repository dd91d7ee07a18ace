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

// This file has plans and their events. Draw generates a plan from a seed, Plan.String writes it as
// a transcript, and Parse reads a transcript. The interval loop is the one simulated loop that has
// store intervals.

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
	undisturbed       bool
	defaultStoreEvery bool // the interval loop runs as without --store-every
	effects           bool // the interval loop also sets timers and sends requests
	lacksReceipts     bool // work gets no receipts until a doRaise
}

// Event is one action in a history. Do decides which fields it uses. An event that is
// impossible at its time, such as the end of an unknown job, has no effect or is refused.
type Event struct {
	At  time.Duration // time since the start, or since the moment When
	Do  string        // one of the verbs below
	Who string        // node or worker
	ID  string        // task, job, queue or schedule
	NS  string        // namespace of a task, fold namespace of a job, or group of a step (a letter for each member)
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

// faultVerbs contains the verbs that count as faults.
var faultVerbs = []string{doKill, doPause, doCut, doEcho, doForge, doDrain, doCrash, doLag, doIsolate, doDepose, doClock}

// Operations of tasks. Those from opPatch on need no worker.
const (
	opAppend    = "append"    // appends its ID to item "log", and writes or removes another item
	opReadOnly  = "look"      // changes nothing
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

// eventPeriod is the period in which events happen.
const eventPeriod = 12 * time.Second

// Draw generates the plan of a seed, with tasks, jobs and transactions. Each plan has only some
// kinds of faults, because many histories with few kinds find more than one history with all.
func Draw(seed uint64) *Plan {
	p := &planner{rnd: rand.New(rand.NewPCG(seed, 0)), plan: &Plan{Seed: seed}}
	p.plan.Nodes = oneOf(p, 1, 3, 3, 3, 5)
	for range 1 + p.intN(4) {
		p.plan.Slots = append(p.plan.Slots, 1+p.intN(3))
	}
	p.plan.Task = oneOf(p, 200*time.Microsecond, 5*time.Millisecond, 60*time.Millisecond, 400*time.Millisecond)
	for range 10 + p.intN(50) {
		p.addClientCalls()
	}
	var verbs []string
	for _, verb := range append(slices.Clone(faultVerbs), doFlush, doSnapshot, doUse) {
		if p.intN(2) == 0 {
			verbs = append(verbs, verb)
		}
	}
	for range p.intN(25) {
		if len(verbs) > 0 {
			p.addFault(oneOf(p, verbs...))
		}
	}
	p.addQueues()
	p.addNeeds()
	p.addRaise()
	p.addSharing()
	p.addLongTasks()
	p.addLateReturns()
	p.addResources()
	p.addSickness()
	p.addJobLimits()
	p.addFolders()
	p.addStoppedMap()
	p.addSpoiledJob()
	p.addStragglers()
	p.addTimers()
	p.addContention()
	p.addOperator()
	p.addMemory()
	slices.SortStableFunc(p.plan.Events, func(a, b Event) int { return int(a.At - b.At) })
	return p.plan
}

// planner generates the events of a plan.
type planner struct {
	rnd       *rand.Rand
	plan      *Plan
	taskCount int // number of task IDs so far
	jobCount  int // number of jobs so far
}

// separateRand returns a random generator for one feature. The numbers that the feature draws then
// do not change the rest of the plan. Each feature needs its own stream: two with the same one
// would be chosen together.
func (p *planner) separateRand(stream uint64) *rand.Rand {
	return rand.New(rand.NewPCG(p.plan.Seed, stream))
}

func (p *planner) intN(n int) int { return p.rnd.IntN(n) }

// oneOf returns a random choice, from the planner's own generator.
func oneOf[T any](p *planner, choices ...T) T { return pick(p.rnd, choices...) }

func pick[T any](rnd *rand.Rand, choices ...T) T { return choices[rnd.IntN(len(choices))] }

func (p *planner) randomWorker(rnd *rand.Rand) string {
	return fmt.Sprint("w", 1+rnd.IntN(len(p.plan.Slots)))
}

func (p *planner) randomTime() time.Duration { return time.Duration(p.rnd.Int64N(int64(eventPeriod))) }

func (p *planner) add(e Event) { p.plan.Events = append(p.plan.Events, e) }

func (p *planner) randomNamespace() string { return string(rune('a' + p.intN(3))) }

// randomTaskID returns the ID of an earlier task, or of the next one.
func (p *planner) randomTaskID() string { return fmt.Sprint("t", 1+p.intN(p.taskCount+1)) }

// addClientCalls adds calls of a client. It often adds several at once, so that tasks must wait.
func (p *planner) addClientCalls() {
	at := p.randomTime()
	switch roll := p.intN(20); {
	case roll < 13:
		ns := p.randomNamespace()
		for range 1 + p.intN(4)*p.intN(4) {
			p.addSubmit(at, ns)
			at += time.Duration(p.intN(3)) * time.Millisecond
		}
	case roll < 15:
		p.add(Event{At: at, Do: doCancel, ID: p.randomTaskID()})
	case roll < 17:
		p.add(Event{At: at, Do: doRead, ID: p.randomTaskID()})
	case roll < 18:
		p.add(Event{At: at, Do: doSchedule, ID: fmt.Sprint("s", p.intN(2)), NS: p.randomNamespace()})
	default:
		p.addJob(at)
	}
}

// addSubmit adds a task with a random operation, most often opAppend.
func (p *planner) addSubmit(at time.Duration, ns string) {
	p.taskCount++
	e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", p.taskCount), NS: ns, Op: opAppend, Try: p.intN(3)}
	switch p.intN(24) {
	case 0:
		e.Op, e.N = opFail, int64(1+p.intN(3))
	case 1:
		e.Op = opPermanent
	case 2:
		e.Op = opReadOnly
	case 3:
		e.Op = opSlow
	case 4, 5:
		e.Op, e.Arg, e.N = opPatch, fmt.Sprint("p", p.intN(3)), int64(p.intN(2))
	case 6:
		e.Op = opDrop
	case 7:
		e.Op, e.N = opRestore, int64(p.intN(4))
	case 8:
		e.Op, e.Arg = opFork, p.randomNamespace()
	case 9:
		if p.intN(4) == 0 {
			e.Op = opDie
		}
	case 10, 11:
		e.For = time.Duration(p.intN(3000)) * time.Millisecond // a delay
	case 12, 13:
		e.Op, e.N = opSpawn, int64(p.intN(3)/2) // one in three fails once
	case 14:
		e.Op = opRefused
	}
	if needsWorker(e.Op) && p.intN(3) == 0 {
		e.NS = ""
	}
	p.addTiming(&e)
	p.add(e)
	if p.intN(6) == 0 {
		e.At += time.Duration(p.intN(2000)) * time.Millisecond
		p.add(e) // the client repeats its call, even if it was answered
	}
}

// addJob adds a job with a few tasks, seals or cancels it, and retries it up to twice.
func (p *planner) addJob(at time.Duration) {
	p.jobCount++
	id := fmt.Sprint("j", p.jobCount)
	e := Event{At: at, Do: doOpenJob, ID: id}
	if p.intN(3) > 0 {
		e.NS = p.randomNamespace()
	}
	p.add(e)
	size := 1 + p.intN(5)
	var taskIDs []string
	for range size {
		p.taskCount++
		at += time.Duration(p.intN(40)) * time.Millisecond
		e := Event{At: at, Do: doSubmit, ID: fmt.Sprint("t", p.taskCount), Op: opAppend, Job: id, Try: p.intN(2)}
		switch p.intN(6) {
		case 0, 1:
			e.Op, e.N = opFail, 1
		case 2:
			e.Op = opSpawn
		}
		p.add(e)
		taskIDs = append(taskIDs, e.ID)
	}
	at += time.Duration(p.intN(1000)) * time.Millisecond
	if p.intN(5) == 0 {
		p.add(Event{At: at, Do: doCancelJob, ID: id})
	} else {
		p.add(Event{At: at, Do: doSealJob, ID: id, N: int64(size)})
	}
	for round := range int64(p.intN(3)) {
		at += time.Duration(p.intN(2000)) * time.Millisecond
		for _, task := range taskIDs {
			p.add(Event{At: at, Do: doRetry, ID: id, N: round + 1, Arg: task})
			p.add(Event{At: at, Do: doRetry, ID: id, N: round + 1, Arg: task + "/fold"})
		}
	}
}

func (p *planner) addFault(kind string) { p.addFaultAt(p.randomTime(), kind) }

// addFaultAt adds an event with the verb kind, for a random worker or node. It clears the fields
// that the verb does not use.
func (p *planner) addFaultAt(at time.Duration, kind string) {
	e := Event{At: at, Do: kind, For: time.Duration(1+p.intN(400)) * 10 * time.Millisecond}
	switch kind {
	case doKill, doPause, doCut, doEcho, doForge, doDrain, doUse:
		e.Who = p.randomWorker(p.rnd)
	default:
		e.Who = fmt.Sprint("n", 1+p.intN(p.plan.Nodes))
	}
	switch kind {
	case doEcho, doDrain, doUse, doFlush:
		e.For = 0
	case doForge:
		e.For, e.N = 0, []int64{-1, 1000}[p.intN(2)] // so that the number never belongs to an existing attempt
	case doCrash:
		e.N = int64(p.intN(2))
	case doSnapshot:
		e.For, e.N = 0, int64(p.intN(6))
	case doDepose:
		e.For, e.Who = 0, ""
	case doClock:
		e.For = []time.Duration{-24 * time.Hour, -time.Hour, -2 * time.Second, 2 * time.Second, time.Hour, 24 * time.Hour}[p.intN(6)]
	}
	p.add(e)
	if (kind == doCrash || kind == doIsolate) && p.intN(2) == 0 {
		p.addSnapshots(e)
	}
}

// addSnapshots makes the other nodes delete their logs while one node is away, so that it needs a
// snapshot afterwards.
func (p *planner) addSnapshots(absence Event) {
	at := absence.At + absence.For*3/4
	p.addSubmit(absence.At+absence.For/2, p.randomNamespace())
	for i := range p.plan.Nodes {
		if id := fmt.Sprint("n", i+1); id != absence.Who {
			p.add(Event{At: at, Do: doSnapshot, Who: id, N: int64(p.intN(2))})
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
		"undisturbed": &p.undisturbed, "unflagged": &p.defaultStoreEvery, "effects": &p.effects, "unadopted": &p.lacksReceipts}
}

// String returns the event as one line of a transcript.
func (e *Event) String() string {
	words := []string{fmt.Sprintf("%-10v %s", e.At, e.Do)}
	for _, f := range e.fields() {
		if s := f.get(); s != "" {
			words = append(words, f.name+"="+s)
		}
	}
	return strings.Join(words, " ")
}

// planField is one NAME=VALUE pair in the line of an event.
type planField struct {
	name string
	get  func() string // returns an empty string if the field is not set
	set  func(string) error
}

// fields returns the pairs of an event, in the order of a transcript.
func (e *Event) fields() []planField {
	text := func(s string) (string, error) { return s, nil }
	parseInt64 := func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) }
	return []planField{
		newField("who", &e.Who, text),
		newField("id", &e.ID, text),
		newField("ns", &e.NS, text),
		newField("op", &e.Op, text),
		newField("job", &e.Job, text),
		newField("arg", &e.Arg, text),
		newField("after", &e.After, text),
		newField("within", &e.Within, time.ParseDuration),
		newField("backoff", &e.Backoff, time.ParseDuration),
		newField("queue", &e.Queue, text),
		newField("key", &e.Key, text),
		newField("unique", &e.Unique, text),
		newField("needs", &e.Needs, text),
		newField("asks", &e.Asks, text),
		newField("reads", &e.Reads, text),
		newField("writes", &e.Writes, text),
		newField("omits", &e.Omits, text),
		newField("when", &e.When, text),
		newField("priority", &e.Priority, strconv.Atoi),
		newField("n", &e.N, parseInt64),
		newField("try", &e.Try, strconv.Atoi),
		newField("for", &e.For, time.ParseDuration),
	}
}

func newField[T comparable](name string, value *T, parse func(string) (T, error)) planField {
	get := func() string {
		var zero T
		if *value == zero {
			return ""
		}
		return fmt.Sprint(*value)
	}
	set := func(s string) (err error) {
		*value, err = parse(s)
		return err
	}
	return planField{name: name, get: get, set: set}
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
			n, err := strconv.Atoi(s)
			if err != nil || n < 1 {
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
