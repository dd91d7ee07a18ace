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

// This file has the world, which runs one history. world.run starts the nodes and workers, injects
// the events of the plan, ends all faults, waits until all work is done, and checks the final
// state. The world also owns the simulated time and the one log that stands for Raft.
//
// The interval loop is the simulated loop that has store intervals; see intervals.go.

// ViolationError describes how a history broke a promise.
type ViolationError struct {
	Check  string // name of the check in the package documentation
	Detail string
}

// Error implements error.
func (v *ViolationError) Error() string { return v.Check + ": " + v.Detail }

// EventCounts counts the events of histories.
type EventCounts struct {
	Events         int // steps of the simulation
	Entries        int // committed log entries
	Tasks          int // tasks that ended
	Faults         int // injected faults
	Refused        int // refused reports: late, repeated or with a wrong attempt
	Losses         int // attempts lost with a worker
	Crashes        int // crashes of nodes
	Leaders        int // elected leaders
	Snapshots      int // installed snapshots
	Spawned        int // tasks submitted by tasks
	Resumed        int // attempts that loaded a checkpoint
	Snoozed        int // attempts that postponed their task
	Retried        int // retries of final tasks
	Resized        int // changes of a worker's slots
	Transfers      int // transactions that changed namespaces
	Observed       int // transactions that only read
	Followed       int // accepted reports of transactions that were assigned in advance
	Reruns         int // attempts that had a conflict or lacked an import
	Woken          int // wake-ups of blocked tasks
	Awaited        int // attempts of silent workers for which farm waited
	Saved          int // awaited attempts whose worker returned in time
	Continued      int // lost attempts that continued when their worker returned
	Booked         int // attempts with requirements
	Passed         int // steps in which tasks passed a large requirement
	Faulted        int // reports that blamed their worker
	Unseen         int // reports of a folder that the worker did not see
	Rested         int // entries after which a worker cooled down
	SetAside       int // entries after which a worker was quarantined
	Seconds        int // second attempts
	Overtaken      int // second attempts that succeeded first
	deployed       int // accepted deployments
	pooled         int // attempts in the slots of a deployment
	replies        int // accepted reports of replies
	endedByObject  int // named timers and replies that their object has ended
	refusedRetries int // retries of calls that farm had to refuse
	advised        int // pieces of advice that the operator has followed

	refusedForMemory int // submissions that a full farm has refused
	discarded        int // attempts that had to wait for memory
	pendingEntries   int // entries that have left pending changes

	rounds              int // rounds of loops
	repaired            int // failed tasks that a resumption has run again
	restored            int // members in which a step was undone
	stores              int // stores that have committed several rounds
	lostIntervals       int // lost store intervals
	storesForMemory     int // rounds that were stored because a worker lacked memory
	fastPaths           int // fast-path runs that have returned to the log
	unansweredFastPaths int // fast-path runs that have ended without all answers
	fastPathFaults      int // faults directly after a batch or an answer

	stages  int // stages of pipelines that have succeeded
	skipped int // skipped inputs of stages
	reused  int // inputs of stages that took an earlier result
	split   int // batches of stages that were divided or have yielded
	removed int // removed jobs of pipelines
	expired int // expired jobs of pipelines

	effects     int // timers, requests and other effects of stored rounds
	voidEffects int // effects of rounds that were dropped
}

func (s *EventCounts) add(other EventCounts) {
	s.Events += other.Events
	s.Entries += other.Entries
	s.Tasks += other.Tasks
	s.Faults += other.Faults
	s.Refused += other.Refused
	s.Losses += other.Losses
	s.Crashes += other.Crashes
	s.Leaders += other.Leaders
	s.Spawned += other.Spawned
	s.Resumed += other.Resumed
	s.Snoozed += other.Snoozed
	s.Retried += other.Retried
	s.Resized += other.Resized
	s.Transfers += other.Transfers
	s.Observed += other.Observed
	s.Followed += other.Followed
	s.Reruns += other.Reruns
	s.Woken += other.Woken
	s.Awaited += other.Awaited
	s.Saved += other.Saved
	s.Continued += other.Continued
	s.Booked += other.Booked
	s.Passed += other.Passed
	s.Faulted += other.Faulted
	s.Unseen += other.Unseen
	s.Rested += other.Rested
	s.SetAside += other.SetAside
	s.Seconds += other.Seconds
	s.Overtaken += other.Overtaken
	s.deployed += other.deployed
	s.pooled += other.pooled
	s.replies += other.replies
	s.endedByObject += other.endedByObject
	s.refusedRetries += other.refusedRetries
	s.advised += other.advised
	s.refusedForMemory += other.refusedForMemory
	s.discarded += other.discarded
	s.pendingEntries += other.pendingEntries
	s.rounds += other.rounds
	s.repaired += other.repaired
	s.restored += other.restored
	s.stores += other.stores
	s.lostIntervals += other.lostIntervals
	s.storesForMemory += other.storesForMemory
	s.fastPaths += other.fastPaths
	s.unansweredFastPaths += other.unansweredFastPaths
	s.fastPathFaults += other.fastPathFaults
	s.stages += other.stages
	s.skipped += other.skipped
	s.reused += other.reused
	s.split += other.split
	s.removed += other.removed
	s.expired += other.expired
	s.effects += other.effects
	s.voidEffects += other.voidEffects
	s.Snapshots += other.Snapshots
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
	dir, err := os.MkdirTemp(scratchDir(), "farm-sim-")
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

// scratchDir returns the folder for state files. It prefers a file system in memory, because the
// simulation decides which data survives a crash.
func scratchDir() string {
	const memory = "/dev/shm"
	if info, err := os.Stat(memory); err == nil && info.IsDir() {
		return memory
	}
	return os.TempDir()
}

// logEntry is one committed log entry.
type logEntry struct {
	term         uint64
	kind         raft.LogType
	data         []byte
	decisionHash uint64 // digest of the scheduler's decisions
}

// world is one simulated farm. One goroutine executes all its events in the order of their
// simulated times.
type world struct {
	plan    *Plan
	dir     string
	now     time.Duration
	seq     uint64 // number of the newest action
	actions actionQueue

	nodes      []*node
	workers    []*worker
	calls      map[string]*clientCall
	chunks     map[chunk.Hash][]byte // chunks of all large results
	chunksLost map[string]bool       // reports whose chunks were lost once
	openCalls  int                   // calls without an answer
	sendCount  int                   // calls of send
	checker    *checker
	operator   *operator // nil while nobody follows advice

	log        []logEntry
	term       uint64
	leader     *node // the node that can commit entries, or nil during an election
	rnd        *rand.Rand
	faultsOver bool // all faults are over

	hash    hash.Hash64
	stats   EventCounts
	tracing bool
	trace   []string
	err     error

	waitingEvents []*Event      // events that wait for a moment of the interval loop
	faultsEnd     time.Duration // time at which all scheduled events are over

	plannedEndTimedOut bool // a planned end has run out of time
	finishedRounds     finishedRounds
	plannedFailure     plannedFailure
	pipelines          pipelineUsers
	lastEffect         int // number of the newest effect of the interval loop
}

// startTime is the wall-clock time at the start, in Unix nanoseconds.
const startTime = int64(1_700_000_000_000_000_000)

func newWorld(p *Plan, dir string) *world {
	w := &world{
		plan:       p,
		dir:        dir,
		calls:      map[string]*clientCall{},
		chunks:     map[chunk.Hash][]byte{},
		chunksLost: map[string]bool{},
		hash:       fnv.New64a(),
	}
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

// action is a function that the world calls at a simulated time.
type action struct {
	at  time.Duration
	seq uint64 // orders the actions with the same time
	do  func()
}

// actionQueue is a heap of actions, the earliest first.
type actionQueue []action

func (q actionQueue) Len() int { return len(q) }
func (q actionQueue) Less(i, j int) bool {
	return q[i].at < q[j].at || (q[i].at == q[j].at && q[i].seq < q[j].seq)
}
func (q actionQueue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *actionQueue) Push(x any)   { *q = append(*q, x.(action)) }
func (q *actionQueue) Pop() any {
	last := len(*q) - 1
	x := (*q)[last]
	(*q)[last] = action{}
	*q = (*q)[:last]
	return x
}

func (w *world) at(t time.Duration, do func()) {
	w.seq++
	heap.Push(&w.actions, action{at: max(t, w.now), seq: w.seq, do: do})
}

func (w *world) after(d time.Duration, do func()) { w.at(w.now+d, do) }

// monotonicNow returns the monotonic clock, which all nodes share. Only differences between its
// times matter.
func (w *world) monotonicNow() time.Time { return time.Unix(0, startTime).Add(w.now) }

// recordEvent adds an event to the trace and to the hash of the history.
func (w *world) recordEvent(format string, args ...any) {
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
	settleTime = 200 * time.Millisecond // time between the last event and the end of all faults
	maxSteps   = 400_000                // maximum number of actions; more mean an endless loop
)

// run runs the history. A failed check panics (see world.fail), and run returns it as the error.
func (w *world) run() (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil: // no panic
		case *ViolationError:
			err = p
		default:
			err = &ViolationError{"panic", fmt.Sprintf("%v\n%s", p, topFrames(debug.Stack()))}
		}
		if err != nil {
			w.recordEvent("%v", err)
		}
	}()
	w.start()
	w.faultsEnd = settleTime
	for i := range w.plan.Events {
		if e := &w.plan.Events[i]; e.waitsForMoment() {
			w.waitingEvents = append(w.waitingEvents, e)
		} else {
			w.schedule(e, e.At)
		}
	}
	w.at(w.faultsEnd, w.healWhenDue)
	w.runUntilFinished()
	if w.operator != nil {
		w.operator.completeMessages()
	}
	w.checkFinalState()
	return nil
}

// schedule lets an event happen at a time, before the end of all faults.
func (w *world) schedule(e *Event, at time.Duration) {
	w.at(at, func() { w.inject(e) })
	w.faultsEnd = max(w.faultsEnd, at+settleTime)
}

// healWhenDue ends all faults after the last event.
func (w *world) healWhenDue() {
	switch {
	case w.now < w.faultsEnd:
		w.at(w.faultsEnd, w.healWhenDue)
	// In an undisturbed plan, each event must happen and each planned end must complete.
	case w.plan.undisturbed && (len(w.waitingEvents) > 0 || w.isInPlannedEnd()):
		w.after(settleTime, w.healWhenDue)
	default:
		w.waitingEvents = nil
		w.heal()
	}
}

// runUntilFinished handles events until all work is done.
func (w *world) runUntilFinished() {
	for !w.isFinished() {
		if w.now > max(w.faultsEnd, w.checker.lastEnd)+stallLimit {
			w.fail("live", "no task ends any more, although all faults are over: %s", w.checker.describeUnfinished())
		}
		w.stats.Events++
		if w.stats.Events > maxSteps {
			w.fail("live", "the history did not end within %d steps", maxSteps)
		}
		next := heap.Pop(&w.actions).(action)
		w.now = next.at
		next.do()
	}
}

// topFrames returns the first source positions of a stack trace, without those of the runtime.
func topFrames(stack []byte) string {
	var out []string
	for _, l := range strings.Split(string(stack), "\n") {
		if strings.Contains(l, ".go:") && !strings.Contains(l, "/runtime/") {
			out = append(out, strings.TrimSpace(l))
		}
	}
	return strings.Join(out[:min(len(out), 12)], "\n")
}

// start commits the first entries, elects the first leader, and starts the workers.
func (w *world) start() {
	var config raft.Configuration
	for _, n := range w.nodes {
		n.open()
		config.Servers = append(config.Servers, raft.Server{ID: raft.ServerID(n.id), Address: raft.ServerAddress(n.id)})
	}
	w.commitEntry(logEntry{term: 1, kind: raft.LogConfiguration, data: raft.EncodeConfiguration(config)})
	w.raiseToFloor() // the feature level of the last release
	if w.plan.objects || w.plan.undisturbed || w.plan.effects || w.plan.pipelines {
		w.prepareObjects() // secures the farm, and uploads the programs of the plan
	}
	w.elect()
	for _, worker := range w.workers {
		worker.start()
	}
}

// isFinished reports whether all work is done after the end of all faults.
func (w *world) isFinished() bool {
	if !w.faultsOver || w.openCalls > 0 || !w.checker.allEnded() {
		return false
	}
	if w.leader == nil || !w.leader.leading || !w.calendarIsRight() {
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
	w.recordEvent("all faults are over")
	w.faultsOver = true
	for _, n := range w.nodes {
		n.skew, n.lagUntil = 0, 0
		n.restart()
		n.connect()
	}
	for _, worker := range w.workers {
		worker.cutUntil = 0
		worker.resume()
		worker.start()
		worker.resize(worker.initialSlots)
	}
	w.checker.cleanUp()
}

// checkFinalState compares all nodes at the end.
func (w *world) checkFinalState() {
	for _, n := range w.nodes {
		n.flush()
	}
	w.checker.compareNodes()
	w.checkReplay()
	if w.operator != nil {
		w.operator.checkFinalStatus()
	}
}

// checkReplay applies the whole log to a new state machine in one batch. The result must equal the
// state of the nodes.
func (w *world) checkReplay() {
	m, err := fsm.Open(fsm.MachineOptions{Dir: filepath.Join(w.dir, "replay"), FlushEvery: flushNever, Logger: discardLogger, Fatal: func(error) {}})
	if err != nil {
		w.fail("disk", "open a new state: %v", err)
	}
	defer m.Close()
	m.ApplyBatch(w.raftLogs(0, uint64(len(w.log))))
	w.compareHash("a replay of the log from nothing", m)
}

// raftLogs returns the committed entries from index after+1 up to and including index "to". It
// leaves out the no-ops, which a state machine does not receive.
func (w *world) raftLogs(after, to uint64) []*raft.Log {
	var out []*raft.Log
	for i := after + 1; i <= to; i++ {
		if entry := &w.log[i-1]; entry.kind == raft.LogCommand || entry.kind == raft.LogConfiguration {
			out = append(out, &raft.Log{Index: i, Term: entry.term, Type: entry.kind, Data: entry.data})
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

// commitEntry commits an entry, which a majority has stored.
func (w *world) commitEntry(entry logEntry) uint64 {
	w.log = append(w.log, entry)
	index := uint64(len(w.log))
	w.stats.Entries++
	if entry.kind == raft.LogCommand {
		w.log[index-1].decisionHash = w.checker.commit(index, entry.data)
	}
	return index
}

// connectedMajority returns the nodes that reach a majority, or nil if there is no majority.
func (w *world) connectedMajority() []*node {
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
	for _, n := range w.connectedMajority() {
		// A coin decides between two logs of the same length.
		if best == nil || n.committed > best.committed || (n.committed == best.committed && w.rnd.IntN(2) == 0) {
			best = n
		}
	}
	if best == nil {
		return
	}
	w.term++
	w.stats.Leaders++
	w.leader = best
	w.commitEntry(logEntry{term: w.term, kind: raft.LogNoop})
	w.recordEvent("%s is elected in term %d", best.id, w.term)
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
	for _, entry := range n.proposedEntries[:w.rnd.IntN(sent+1)] {
		if !entry.isCommitted() {
			entry.index = w.commitEntry(logEntry{term: n.term, kind: raft.LogCommand, data: entry.data})
			w.recordEvent("entry %d of the former leader %s is committed", entry.index, n.id)
		}
	}
}
