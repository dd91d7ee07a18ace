package sim

import (
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/chunk"
)

// ViolationError describes how a history broke a promise.
type ViolationError struct {
	Check  string // name of the check in the package documentation
	Detail string
}

// Error implements error.
func (v *ViolationError) Error() string { return v.Check + ": " + v.Detail }

// EventCounts counts the events of histories.
type EventCounts struct {
	Events    int // steps of the simulation
	Entries   int // committed log entries
	Tasks     int // tasks that ended
	Faults    int // injected faults
	Refused   int // refused reports: late, repeated or with a wrong attempt
	Losses    int // attempts lost with a worker
	Crashes   int // crashes of nodes
	Leaders   int // elected leaders
	Snapshots int // installed snapshots
	Spawned   int // tasks submitted by tasks
	Resumed   int // attempts that loaded a checkpoint
	Snoozed   int // attempts that postponed their task
	Retried   int // retries of final tasks
	Resized   int // changes of a worker's slots
	Transfers int // transactions that changed namespaces
	Observed  int // transactions that only read
	Followed  int // accepted reports of transactions that were assigned in advance
	Reruns    int // attempts that had a conflict or lacked an import
	Woken     int // wake-ups of blocked tasks
	Awaited   int // attempts of silent workers for which farm waited
	Saved     int // those whose worker returned in time
	Continued int // lost attempts that continued when their worker returned
	Booked    int // attempts with requirements
	Passed    int // steps in which tasks passed a large requirement
	Faulted   int // reports that blamed their worker
	Unseen    int // reports of a folder that the worker did not see
	Rested    int // entries after which a worker cooled down
	SetAside  int // entries after which a worker was quarantined
	Seconds   int // second attempts
	Overtaken int // those that succeeded first
	deployed  int // accepted deployments
	pooled    int // attempts in the slots of a deployment
	replies   int // accepted reports of replies
	unwanted  int // named timers and replies that their object has ended
	guarded   int // retries of calls that farm had to refuse
	advised   int // pieces of advice that the operator has followed

	crowdedOut int // submissions that a full farm has refused
	discarded  int // attempts that had to wait for memory
	divided    int // entries that have left pending changes

	rounds    int // rounds of loops
	repaired  int // failed tasks that a resumption has run again
	restored  int // members in which a step was undone
	stores    int // stores that have committed several rounds
	dropped   int // lost store intervals
	tight     int // rounds that were stored because a worker lacked memory
	fastPaths int // fast-path runs that have returned to the log
	unheard   int // those that have ended without all answers
	broken    int // faults directly after a batch or an answer

	stages  int // stages of pipelines that have succeeded
	skipped int // skipped inputs of stages
	reused  int // inputs of stages that took an earlier result
	split   int // batches of stages that were divided or have yielded
	removed int // removed jobs of pipelines
	expired int // expired jobs of pipelines

	effects     int // timers, requests and other effects of stored rounds
	voidEffects int // effects of rounds that were dropped
}

func (s *EventCounts) add(o EventCounts) {
	s.Events += o.Events
	s.Entries += o.Entries
	s.Tasks += o.Tasks
	s.Faults += o.Faults
	s.Refused += o.Refused
	s.Losses += o.Losses
	s.Crashes += o.Crashes
	s.Leaders += o.Leaders
	s.Spawned += o.Spawned
	s.Resumed += o.Resumed
	s.Snoozed += o.Snoozed
	s.Retried += o.Retried
	s.Resized += o.Resized
	s.Transfers += o.Transfers
	s.Observed += o.Observed
	s.Followed += o.Followed
	s.Reruns += o.Reruns
	s.Woken += o.Woken
	s.Awaited += o.Awaited
	s.Saved += o.Saved
	s.Continued += o.Continued
	s.Booked += o.Booked
	s.Passed += o.Passed
	s.Faulted += o.Faulted
	s.Unseen += o.Unseen
	s.Rested += o.Rested
	s.SetAside += o.SetAside
	s.Seconds += o.Seconds
	s.Overtaken += o.Overtaken
	s.deployed += o.deployed
	s.pooled += o.pooled
	s.replies += o.replies
	s.unwanted += o.unwanted
	s.guarded += o.guarded
	s.advised += o.advised
	s.crowdedOut += o.crowdedOut
	s.discarded += o.discarded
	s.divided += o.divided
	s.rounds += o.rounds
	s.repaired += o.repaired
	s.restored += o.restored
	s.stores += o.stores
	s.dropped += o.dropped
	s.tight += o.tight
	s.fastPaths += o.fastPaths
	s.unheard += o.unheard
	s.broken += o.broken
	s.stages += o.stages
	s.skipped += o.skipped
	s.reused += o.reused
	s.split += o.split
	s.removed += o.removed
	s.expired += o.expired
	s.effects += o.effects
	s.voidEffects += o.voidEffects
	s.Snapshots += o.Snapshots
}

// History is the result of running a plan.
type History struct {
	Err   error  // a *ViolationError if the history broke a promise, or nil
	Hash  uint64 // hash of all events; the same plan always gives the same hash
	Took  time.Duration
	Stats EventCounts
	Trace []string // events as text, if requested
}

// Run runs a plan in a temporary folder. With trace, it records the events as text.
func Run(p *Plan, trace bool) (h History) {
	dir, err := os.MkdirTemp(scratch(), "farm-sim-")
	if err != nil {
		return History{Err: err}
	}
	defer os.RemoveAll(dir)
	w := newWorld(p, dir)
	w.tracing = trace
	defer func() {
		h = History{Err: w.err, Hash: w.hash.Sum64(), Took: w.now, Stats: w.stats, Trace: w.trace}
		w.close()
	}()
	w.err = w.run()
	return h
}

// scratch returns the folder for state files. It prefers a file system in memory, because the
// simulation decides which data survives a crash.
func scratch() string {
	const memory = "/dev/shm"
	if i, err := os.Stat(memory); err == nil && i.IsDir() {
		return memory
	}
	return os.TempDir()
}

// logEntry is one committed log entry.
type logEntry struct {
	term    uint64
	kind    raft.LogType
	data    []byte
	decided uint64 // digest of the scheduler's decisions
}

// world is one simulated farm. One goroutine executes all its events in the order of their
// simulated times.
type world struct {
	plan   *Plan
	dir    string
	now    time.Duration
	seq    uint64
	events queue

	nodes      []*node
	workers    []*worker
	calls      map[string]*clientCall
	chunks     map[chunk.Hash][]byte // chunks of all large results
	chunksLost map[string]bool       // reports whose chunks were lost once
	openCalls  int                   // calls without an answer
	sent       int                   // calls of send
	checker    *checker
	operator   *operator // nil while nobody follows advice

	log     []logEntry
	term    uint64
	leader  *node // the node that can commit entries, or nil during an election
	rnd     *rand.Rand
	healthy bool // all faults are over

	hash    hash.Hash64
	stats   EventCounts
	tracing bool
	trace   []string
	err     error

	waiting   []*Event      // events that wait for a moment of the interval loop
	faultsEnd time.Duration // time at which all scheduled events are over

	hasHastyEnd    bool // a planned end has run out of time
	finishedRounds finishedRounds
	failure        plannedFailure
	pipelines      pipelineUsers
	lastEffect     int // number of the newest effect of the interval loop
}

// epoch is the wall-clock time at the start, in Unix nanoseconds.
const epoch = int64(1_700_000_000_000_000_000)

func newWorld(p *Plan, dir string) *world {
	w := &world{plan: p, dir: dir, calls: map[string]*clientCall{}, chunks: map[chunk.Hash][]byte{}, chunksLost: map[string]bool{}, hash: fnv.New64a()}
	w.rnd = w.random("world")
	w.finishedRounds.begun = map[string]bool{}
	w.checker = newChecker(w)
	for i := range p.Nodes {
		w.nodes = append(w.nodes, newNode(w, i+1))
	}
	for i, slots := range p.Slots {
		w.workers = append(w.workers, newWorker(w, i+1, slots))
	}
	return w
}

// random returns a separate random generator for each node, worker and other user. If Shrink
// removes an event, the other users still draw the same numbers.
func (w *world) random(name string) *rand.Rand {
	h := fnv.New64a()
	h.Write([]byte(name))
	return rand.New(rand.NewPCG(w.plan.Seed, h.Sum64()))
}

// randomDuration returns a random duration from lo to hi, or lo in a calm plan.
func (w *world) randomDuration(rnd *rand.Rand, lo, hi time.Duration) time.Duration {
	if w.plan.Calm {
		return lo
	}
	return lo + time.Duration(rnd.Int64N(int64(hi-lo)+1))
}

// ---- simulated time ----

type event struct {
	at  time.Duration
	seq uint64
	do  func()
}

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].seq < q[j].seq
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *queue) Pop() any {
	last := len(*q) - 1
	x := (*q)[last]
	(*q)[last] = event{}
	*q = (*q)[:last]
	return x
}

func (w *world) at(t time.Duration, do func()) {
	w.seq++
	heap.Push(&w.events, event{max(t, w.now), w.seq, do})
}

func (w *world) after(d time.Duration, do func()) { w.at(w.now+d, do) }

// mono returns the monotonic clock, which all nodes share. Only differences between its times
// matter.
func (w *world) mono() time.Time { return time.Unix(0, epoch).Add(w.now) }

// record adds an event to the trace and to the hash of the history.
func (w *world) record(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	w.addToHash(line)
	w.traceLine(line)
}

// traceLine adds a line only to the trace.
func (w *world) traceLine(line string) {
	if w.tracing {
		w.trace = append(w.trace, fmt.Sprintf("%-12v %s", w.now, line))
	}
}

func (w *world) addToHash(s string) {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], uint64(w.now))
	w.hash.Write(b[:])
	w.hash.Write([]byte(s))
}

// fail ends the history with a violation.
func (w *world) fail(check, format string, args ...any) {
	panic(&ViolationError{check, fmt.Sprintf(format, args...)})
}

const (
	// stallLimit is the maximum time without a finished task after all faults are over. The longest
	// wait is for a task that loses so many workers that farm parks it.
	stallLimit = 40 * time.Second
	settling   = 200 * time.Millisecond // time between the last event and the end of all faults
	maxSteps   = 400_000                // maximum number of steps; more mean an endless loop
)

func (w *world) run() (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case *ViolationError:
			err = p
		default:
			err = &ViolationError{"panic", fmt.Sprintf("%v\n%s", p, clip(debug.Stack()))}
		}
		if err != nil {
			w.record("%v", err)
		}
	}()
	w.start()
	w.faultsEnd = settling
	for i := range w.plan.Events {
		if e := &w.plan.Events[i]; e.When != "" { // it waits for a moment of the interval loop
			w.waiting = append(w.waiting, e)
		} else {
			w.schedule(e, e.At)
		}
	}
	w.at(w.faultsEnd, w.healWhenDue)
	w.runUntilFinished()
	if w.operator != nil {
		w.operator.completeMessages()
	}
	w.finish()
	return nil
}

// schedule lets an event happen at a time, before the end of all faults.
func (w *world) schedule(e *Event, at time.Duration) {
	w.at(at, func() { w.inject(e) })
	w.faultsEnd = max(w.faultsEnd, at+settling)
}

// healWhenDue ends all faults after the last event.
func (w *world) healWhenDue() {
	switch {
	case w.now < w.faultsEnd:
		w.at(w.faultsEnd, w.healWhenDue)
	// In an undisturbed plan, each event must happen and each planned end must complete.
	case w.plan.undisturbed && (len(w.waiting) > 0 || w.isInPlannedEnd()):
		w.after(settling, w.healWhenDue)
	default:
		w.waiting = nil
		w.heal()
	}
}

// runUntilFinished handles events until all work is done.
func (w *world) runUntilFinished() {
	for !w.finished() {
		if w.now > max(w.faultsEnd, w.checker.lastEnd)+stallLimit {
			w.fail("live", "no task ends any more, although all faults are over: %s", w.checker.unfinished())
		}
		w.stats.Events++
		if w.stats.Events > maxSteps {
			w.fail("live", "the history did not end within %d steps", maxSteps)
		}
		e := heap.Pop(&w.events).(event)
		w.now = e.at
		e.do()
	}
}

// clip returns the first source positions of a stack trace, without those of the runtime.
func clip(stack []byte) string {
	var out []string
	for _, l := range strings.Split(string(stack), "\n") {
		if strings.Contains(l, ".go:") && !strings.Contains(l, "/runtime/") {
			out = append(out, strings.TrimSpace(l))
		}
	}
	return strings.Join(out[:min(len(out), 12)], "\n")
}

// start elects the first leader. The first log entry contains the members.
func (w *world) start() {
	var c raft.Configuration
	for _, n := range w.nodes {
		n.open()
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(n.id), Address: raft.ServerAddress(n.id)})
	}
	w.append(logEntry{term: 1, kind: raft.LogConfiguration, data: raft.EncodeConfiguration(c)})
	w.raiseToFloor() // the feature level of the last release
	if w.plan.objects || w.plan.undisturbed || w.plan.effects || w.plan.pipelines {
		w.prepareObjects() // secures the farm, and uploads the programs of the plan
	}
	w.elect()
	for _, k := range w.workers {
		k.start()
	}
}

// finished reports whether all work is done after the end of all faults.
func (w *world) finished() bool {
	if !w.healthy || w.openCalls > 0 || !w.checker.allEnded() || w.leader == nil || !w.leader.leading || !w.calendarIsRight() {
		return false
	}
	for _, n := range w.nodes {
		if !n.up || n.applied < uint64(len(w.log)) {
			return false
		}
	}
	return true
}

// heal ends all faults: it starts and connects all nodes and workers, and corrects the
// clocks.
func (w *world) heal() {
	w.record("all faults are over")
	w.healthy = true
	for _, n := range w.nodes {
		n.skew, n.lagUntil = 0, 0
		n.restart()
		n.connect()
	}
	for _, k := range w.workers {
		k.cutUntil = 0
		k.resume()
		k.start()
		k.resize(k.initialSlots)
	}
	w.checker.cleanUp()
}

// finish compares all nodes at the end.
func (w *world) finish() {
	for _, n := range w.nodes {
		n.flush()
	}
	w.checker.compareNodes()
	w.replay()
	if w.operator != nil {
		w.operator.checkAftermath()
	}
}

// replay applies the whole log to a new state machine in one batch. The result must equal the
// state of the nodes.
func (w *world) replay() {
	m, err := fsm.Open(fsm.MachineOptions{Dir: filepath.Join(w.dir, "replay"), FlushEvery: never, Logger: silent, Fatal: func(error) {}})
	if err != nil {
		w.fail("disk", "open a new state: %v", err)
	}
	defer m.Close()
	m.ApplyBatch(w.logs(0, uint64(len(w.log))))
	w.compareHash("a replay of the log from nothing", m)
}

// logs returns the committed entries from index after+1 up to and including index "to". It leaves
// out the no-ops, which a state machine does not receive.
func (w *world) logs(after, to uint64) []*raft.Log {
	var out []*raft.Log
	for i := after + 1; i <= to; i++ {
		if r := &w.log[i-1]; r.kind == raft.LogCommand || r.kind == raft.LogConfiguration {
			out = append(out, &raft.Log{Index: i, Term: r.term, Type: r.kind, Data: r.data})
		}
	}
	return out
}

func (w *world) close() {
	for _, n := range w.nodes {
		if n.machine != nil {
			_ = n.machine.Close() // earlier calls have already reported any error
		}
	}
}

// ---- the log ----

// errUnknown is the result of a proposal whose fate the node does not know.
var errUnknown = errors.New("the node is no longer the leader; the command may or may not be in the log")

// append commits an entry, which a majority has stored.
func (w *world) append(r logEntry) uint64 {
	w.log = append(w.log, r)
	index := uint64(len(w.log))
	w.stats.Entries++
	if r.kind == raft.LogCommand {
		w.log[index-1].decided = w.checker.commit(index, r.data)
	}
	return index
}

// connected returns the nodes that reach a majority, or nil if there is no majority.
func (w *world) connected() []*node {
	var out []*node
	for _, n := range w.nodes {
		if n.up && !n.isolated {
			out = append(out, n)
		}
	}
	if 2*len(out) <= len(w.nodes) {
		return nil
	}
	return out
}

// elect elects a leader if there is none. It chooses a connected node with the longest known
// log.
func (w *world) elect() {
	if w.leader != nil {
		return
	}
	var best *node
	for _, n := range w.connected() {
		if best == nil || n.committed > best.committed || n.committed == best.committed && w.rnd.IntN(2) == 0 {
			best = n
		}
	}
	if best == nil {
		return
	}
	w.term++
	w.stats.Leaders++
	w.leader = best
	w.append(logEntry{term: w.term, kind: raft.LogNoop})
	w.record("%s is elected in term %d", best.id, w.term)
	best.startLeadership()
}

// electSoon starts an election after the time in which followers notice the missing leader.
func (w *world) electSoon() {
	w.after(w.randomDuration(w.rnd, time.Second, 2*time.Second), w.elect)
}

// depose ends the leadership of a node. The next leader may commit some prefix of the entries
// that this node has sent, but this node does not learn which.
func (w *world) depose(n *node) {
	w.leader = nil
	sent := 0
	for sent < len(n.proposedEntries) && n.proposedEntries[sent].sent {
		sent++
	}
	if sent == 0 {
		return
	}
	for _, f := range n.proposedEntries[:w.rnd.IntN(sent+1)] {
		if f.index == 0 {
			f.index = w.append(logEntry{term: n.term, kind: raft.LogCommand, data: f.data})
			w.record("entry %d of the former leader %s is committed", f.index, n.id)
		}
	}
}
