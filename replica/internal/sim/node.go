package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/replica/internal/leases"
	"farm/replica/internal/logtime"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file has a simulated node in three parts: the follower, which applies the committed log; the
// leader, which proposes commands and ticks; and the disk, with its snapshots and crashes. link.go
// has the node's side of the streams to workers.

const flushNever = time.Hour // as FlushEvery, so that only the simulation writes the state file

var discardLogger = slog.New(slog.DiscardHandler)

// Times and limits of a node, as in package replica.
const (
	leaseTime     = 3 * time.Second
	graceTime     = time.Second
	heartbeatTime = 500 * time.Millisecond
	tickTime      = 50 * time.Millisecond
	maxInFlight   = 4
)

// node is a replica. It runs the real state machine on the part of the committed log that it
// knows.
type node struct {
	world *world
	id    string
	rnd   *rand.Rand
	dir   string

	machine  *fsm.Machine
	fatalErr atomic.Pointer[error] // error that the machine passed to MachineOptions.Fatal
	life     int                   // grows with each start and crash, so that callbacks of an earlier life do nothing
	up       bool
	isolated bool
	lagUntil time.Duration
	skew     time.Duration // error of its wall clock
	clock    logtime.Clock

	committed   uint64 // index up to which it knows the committed log
	deletedUpTo uint64 // entries up to this index are deleted from its log
	applied     uint64
	applying    bool // a call of applyBatch is scheduled

	term            uint64 // term of its last election
	barrier         uint64 // index that it must apply before it leads; 0 if it was not elected
	leading         bool   // it considers itself the leader
	sessionTable    *leases.SessionTable
	links           []*link          // streams to workers, oldest first
	buffer          []proposal       // commands that wait for the next log entry
	entryScheduled  bool             // a call of proposeEntry is scheduled
	proposedEntries []*proposedEntry // entries without an answer, oldest first
	isTickPending   bool             // a Tick command is on its way
	pendingFirings  int              // number of FireSchedule commands on their way
	isShiftPending  bool             // a correction of the calendar time is on its way
	ticks           int              // in this leadership

	leadingSince time.Duration
	lastHeard    map[string]time.Duration // last message of each worker in this leadership
	sawHangUp    map[workerLife]bool      // dead workers whose system has closed the connection
}

// proposal is a command, with the function that receives its result.
type proposal struct {
	cmd  record.Command
	done func(record.Result, error)
}

// proposedEntry is a proposed log entry.
type proposedEntry struct {
	proposals []proposal
	data      []byte
	index     uint64 // 0 until it is committed
	sent      bool   // sent to the other nodes
	acked     bool   // stored by a majority, if one was connected
}

func (e *proposedEntry) isCommitted() bool { return e.index > 0 }

func newNode(w *world, i int) *node {
	id := fmt.Sprint("n", i)
	return &node{world: w, id: id, rnd: w.random(id), dir: filepath.Join(w.dir, id), sawHangUp: map[workerLife]bool{}}
}

// after calls do after the duration d, unless the node has crashed meanwhile.
func (n *node) after(d time.Duration, do func()) {
	life := n.life
	n.world.after(d, func() {
		if n.up && n.life == life {
			do()
		}
	})
}

// open starts the node from the files on its disk.
func (n *node) open() {
	m, err := fsm.Open(fsm.MachineOptions{Dir: n.dir, FlushEvery: flushNever, Logger: discardLogger, OnApply: n.onApply,
		Fatal: func(err error) { n.fatalErr.CompareAndSwap(nil, &err) }})
	if err != nil {
		n.world.fail("disk", "%s cannot start: %v", n.id, err)
	}
	n.machine, n.up = m, true
	n.applying, n.entryScheduled = false, false
	n.clock = logtime.Clock{}
	m.View(func(s *scheduler.State) { n.clock.Saw(s, n.world.elapsed()) })
	n.sessionTable = leases.New(leases.Times{Lease: leaseTime, Grace: graceTime, Beat: heartbeatTime})
	n.applied = n.indexOnDisk()
	if n.applied < n.deletedUpTo {
		n.world.fail("disk", "the state of %s ends at entry %d, but its log begins after entry %d", n.id, n.applied, n.deletedUpTo)
	}
	// After a restart, Raft may deliver entries again that the state already contains.
	redelivered := min(n.applied, uint64(n.rnd.IntN(4)))
	n.applied = max(n.deletedUpTo, n.applied-redelivered)
	n.committed = max(n.committed, n.applied)
}

// indexOnDisk returns the index up to which the state file replaces the log.
func (n *node) indexOnDisk() uint64 {
	list, err := n.machine.Snapshots().List()
	if err != nil {
		n.world.fail("disk", "%s: %v", n.id, err)
	}
	if len(list) == 0 {
		return 0
	}
	return list[0].Index
}

// stop forgets everything that the node has only in memory.
func (n *node) stop() {
	n.up = false
	n.life++
	for _, l := range n.links {
		l.cut()
	}
	n.links, n.buffer, n.proposedEntries = nil, nil, nil
	n.leading, n.barrier = false, 0
	n.isTickPending, n.isShiftPending = false, false
	n.pendingFirings = 0
}

// restart starts a node that is down.
func (n *node) restart() {
	if n.up {
		return
	}
	n.open()
	n.world.recordEvent("%s starts again with its state up to entry %d", n.id, n.indexOnDisk())
	n.rejoin()
}

// connect ends the isolation of a node.
func (n *node) connect() {
	if !n.isolated {
		return
	}
	n.isolated = false
	if n.up {
		n.world.recordEvent("%s is connected again", n.id)
		n.rejoin()
	}
}

// rejoin lets a node catch up after a restart or an isolation. Its return can restore a majority,
// so that an election or a commit becomes possible.
func (n *node) rejoin() {
	if n.world.leader != n {
		n.after(n.messageDelay(), n.stepDown)
	}
	n.after(n.messageDelay(), n.learnCommitted)
	n.world.electSoon()
	if leader := n.world.leader; leader != nil {
		leader.commit()
	}
}

func (n *node) messageDelay() time.Duration {
	return n.world.randomDuration(n.rnd, 100*time.Microsecond, 3*time.Millisecond)
}

// ---- follower ----

// learnCommitted learns from the leader how long the committed log is.
func (n *node) learnCommitted() {
	leader := n.world.leader
	switch {
	case leader == nil || leader == n || n.isolated || leader.isolated:
		return
	case n.committed >= uint64(len(n.world.log)): // possibly after a restart
		n.scheduleApply()
		return
	case n.committed < leader.deletedUpTo:
		n.installSnapshot(leader)
		return
	}
	n.committed = uint64(len(n.world.log))
	n.scheduleApply()
}

// installSnapshot installs the leader's snapshot, because the leader's log begins after the entries
// that this node needs.
func (n *node) installSnapshot(from *node) {
	meta, source, err := from.machine.Snapshots().Open("state")
	if err != nil {
		n.world.fail("disk", "snapshot of %s: %v", from.id, err)
	}
	defer source.Close()
	data, err := io.ReadAll(source)
	if err != nil {
		n.world.fail("disk", "snapshot of %s: %v", from.id, err)
	}
	sink, err := n.machine.Snapshots().Create(raft.SnapshotVersionMax, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		n.world.fail("disk", "snapshot to %s: %v", n.id, err)
	}
	if !n.world.plan.Calm && n.rnd.IntN(6) == 0 { // the connection breaks
		_, writeErr := sink.Write(data[:len(data)/2])
		if err := sink.Cancel(); writeErr != nil || err != nil {
			n.world.fail("disk", "cancel a snapshot to %s: %v, %v", n.id, writeErr, err)
		}
		return
	}
	n.stepDown() // the sender has a newer term
	_, err = sink.Write(data)
	if err == nil {
		err = sink.Close()
	}
	var received io.ReadCloser
	if err == nil {
		_, received, err = n.machine.Snapshots().Open(sink.ID())
	}
	if err == nil {
		err = n.machine.Restore(received)
	}
	if err != nil {
		n.world.fail("disk", "snapshot of %s to %s: %v", from.id, n.id, err)
	}
	n.world.stats.Snapshots++
	n.world.recordEvent("%s installs the snapshot of %s at entry %d", n.id, from.id, meta.Index)
	n.committed, n.applied, n.deletedUpTo = meta.Index, meta.Index, meta.Index
}

// scheduleApply schedules the application of further entries.
func (n *node) scheduleApply() {
	if n.applying || n.applied >= n.committed {
		return
	}
	n.applying = true
	n.after(max(n.world.randomDuration(n.rnd, 20*time.Microsecond, 500*time.Microsecond), n.lagUntil-n.world.now), n.applyBatch)
}

// applyBatch applies a random number of committed entries, and answers their proposers.
func (n *node) applyBatch() {
	n.applying = false
	if n.world.now < n.lagUntil {
		n.scheduleApply()
		return
	}
	to := n.committed
	if n.world.plan.Calm {
		to = n.applied + 1
	} else {
		to = min(to, n.applied+1+uint64(n.rnd.IntN(8)))
	}
	logs := n.world.raftLogs(n.applied, to)
	responses := n.machine.ApplyBatch(logs)
	n.applied = to
	n.checkMachine()
	byIndex := map[uint64]*fsm.Response{}
	for i, l := range logs {
		byIndex[l.Index], _ = responses[i].(*fsm.Response)
	}
	n.answerProposals(byIndex)
	if n.isElected() && n.applied >= n.barrier {
		n.becomeLeader()
	}
	n.sendInstructions()
	n.scheduleApply()
}

// checkMachine fails the history if the machine reported a fatal error.
func (n *node) checkMachine() {
	if err := n.fatalErr.Load(); err != nil {
		n.world.fail("disk", "the state machine of %s failed: %v", n.id, *err)
	}
}

// onApply compares the decisions of this replica with those made when the entry was
// committed. The leader also sends the effects to its workers.
func (n *node) onApply(a fsm.Applied) {
	if want, got := n.world.log[a.Index-1].decisionHash, hashDecisions(a.Results, a.Effects); got != want {
		n.world.fail("replicas", "%s made other decisions than the first node at entry %d", n.id, a.Index)
	}
	n.clock.Saw(a.State, n.world.elapsed())
	if n.leading {
		n.sessionTable.SendEffects(a.State, a.Effects)
	}
}

// hashDecisions returns a hash of results and effects.
func hashDecisions(results []record.Result, effects []record.Effect) uint64 {
	var b []byte
	for i := range results {
		b = appendResult(b, &results[i])
	}
	for i := range effects {
		b = appendEffect(b, &effects[i])
	}
	return hashBytes(b)
}

func hashBytes(b []byte) uint64 {
	h := fnv.New64a()
	h.Write(b)
	return h.Sum64()
}

func appendResult(b []byte, result *record.Result) []byte {
	return binary.AppendUvarint(append(b, byte(result.Code)), result.Order)
}

// appendEffect encodes the fields of an effect that the rest of the entry cannot change.
func appendEffect(b []byte, effect *record.Effect) []byte {
	id := effect.Namespace
	if effect.Task != nil {
		id = effect.Task.ID
	} else if effect.Job != nil {
		id = effect.Job.ID
	}
	b = append(append(b, byte(effect.Kind)), id...)
	b = append(append(b, 0), effect.Worker...)
	b = binary.AppendUvarint(append(b, 0), effect.Incarnation)
	b = binary.AppendUvarint(b, uint64(effect.Attempt))
	return binary.AppendUvarint(b, effect.Version)
}

// ---- leader ----

// startLeadership starts the leadership of an elected node. The node leads after it has applied all
// entries.
func (n *node) startLeadership() {
	n.term, n.committed = n.world.term, uint64(len(n.world.log))
	n.barrier = n.committed
	n.scheduleApply()
}

// isElected reports whether the node has won an election, but does not lead yet.
func (n *node) isElected() bool { return n.barrier > 0 }

func (n *node) becomeLeader() {
	n.barrier = 0
	n.leading = true
	n.sessionTable.Lead(true, n.world.monotonicNow())
	n.machine.View(n.sessionTable.Inherit)
	n.leadingSince = n.world.now
	n.lastHeard, n.sawHangUp = map[string]time.Duration{}, map[workerLife]bool{}
	n.world.recordEvent("%s leads", n.id)
	n.ticks = 0
	n.tick()
}

// stepDown ends the leadership of a node when it learns that it no longer leads.
func (n *node) stepDown() {
	actsAsLeader := n.leading || n.isElected() || len(n.proposedEntries)+len(n.buffer) > 0
	if n.world.leader == n || !actsAsLeader {
		return
	}
	n.world.recordEvent("%s learns that it is no longer the leader", n.id)
	n.leading, n.barrier = false, 0
	n.sessionTable.Lead(false, n.world.monotonicNow())
	entries, buffer := n.proposedEntries, n.buffer
	n.proposedEntries, n.buffer = nil, nil
	for _, entry := range entries {
		for _, p := range entry.proposals {
			p.done(record.Result{}, errUnknown)
		}
	}
	for _, p := range buffer {
		p.done(record.Result{}, errUnknown)
	}
	n.links = nil
}

// propose adds a command to the buffer for the next log entry.
func (n *node) propose(cmd record.Command, done func(record.Result, error)) {
	if !n.leading {
		done(record.Result{}, errUnknown)
		return
	}
	n.buffer = append(n.buffer, proposal{cmd: cmd, done: done})
	n.scheduleEntry()
}

func (n *node) scheduleEntry() {
	if n.entryScheduled || len(n.buffer) == 0 || len(n.proposedEntries) >= maxInFlight {
		return
	}
	n.entryScheduled = true
	n.after(n.world.randomDuration(n.rnd, 50*time.Microsecond, time.Millisecond), n.proposeEntry)
}

// proposeEntry makes a log entry from buffered commands and sends it to the other nodes.
func (n *node) proposeEntry() {
	n.entryScheduled = false
	if !n.leading || len(n.buffer) == 0 {
		return
	}
	size := len(n.buffer)
	if n.world.plan.Calm {
		size = 1
	} else if n.rnd.IntN(3) == 0 {
		size = 1 + n.rnd.IntN(size)
	}
	entry := &proposedEntry{proposals: n.buffer[:size:size], sent: !n.isolated}
	n.buffer = n.buffer[size:]
	cmds := make([]record.Command, size)
	for i, p := range entry.proposals {
		cmds[i] = p.cmd
	}
	entry.data = fsm.EncodeEntry(n.logTime(), cmds)
	n.proposedEntries = append(n.proposedEntries, entry)
	n.after(n.world.randomDuration(n.rnd, 300*time.Microsecond, 4*time.Millisecond), func() {
		entry.acked = true
		n.commit()
	})
	n.scheduleEntry()
}

// commit commits the entries that a majority has stored, in order.
func (n *node) commit() {
	for _, entry := range n.proposedEntries {
		if entry.isCommitted() {
			continue
		}
		if !entry.acked || n.world.leader != n || n.isolated || n.world.connectedMajority() == nil {
			return
		}
		entry.index = n.world.commitEntry(logEntry{term: n.term, kind: raft.LogCommand, data: entry.data})
		n.committed = entry.index
		n.scheduleApply()
		for _, peer := range n.world.nodes {
			if peer != n {
				peer.after(peer.messageDelay(), peer.learnCommitted)
			}
		}
	}
}

// answerProposals passes the results of applied commands to their proposers.
func (n *node) answerProposals(responses map[uint64]*fsm.Response) {
	for len(n.proposedEntries) > 0 {
		entry := n.proposedEntries[0]
		if !entry.isCommitted() || entry.index > n.applied {
			break
		}
		n.proposedEntries = n.proposedEntries[1:]
		response := responses[entry.index]
		if response == nil || len(response.Results) != len(entry.proposals) {
			n.world.fail("replicas", "%s has no results for the commands of entry %d", n.id, entry.index)
		}
		for i, p := range entry.proposals {
			p.done(response.Results[i], nil)
		}
	}
	n.scheduleEntry()
}

// tick does the regular work of a leader, every tickTime.
func (n *node) tick() {
	if !n.leading {
		return
	}
	n.ticks++
	n.countLeadership()
	var reviewed []record.Command
	deadline := int64(0)
	var due []record.Schedule
	var rewound []*record.FireSchedule
	n.machine.View(func(s *scheduler.State) {
		due = n.dueSchedules(s)
		rewound = n.rewindSchedules(s)
		deadline = s.NextDeadline()
		reviewed = n.sessionTable.Review(s, n.world.monotonicNow(), n.logTime())
	})
	n.syncClocks()
	isDeadlineDue := deadline != 0 && deadline <= n.logTime()
	if isDeadlineDue && !n.isTickPending {
		n.isTickPending = true
		n.propose(&record.Tick{}, func(record.Result, error) { n.isTickPending = false })
	}
	if n.pendingFirings == 0 {
		n.fireSchedules(due)
		for _, c := range rewound {
			n.fireSchedule(c)
		}
	}
	for _, c := range reviewed {
		n.proposeReviewed(c)
	}
	const ticksPerHeartbeat = 4
	if n.ticks%ticksPerHeartbeat == 0 {
		for _, peer := range n.world.nodes {
			if peer != n && n.world.leader == n {
				peer.after(peer.messageDelay(), peer.learnCommitted)
			}
		}
	}
	n.sendInstructions()
	since := n.leadingSince
	n.after(tickTime, func() {
		if n.leadingSince == since { // a later leadership has its own ticks
			n.tick()
		}
	})
}

// proposeReviewed checks and proposes a command that the session table has asked for, such as the
// loss of a worker.
func (n *node) proposeReviewed(command record.Command) {
	switch cmd := command.(type) {
	case *record.WorkerLost:
		n.checkBlame(cmd)
		n.checkWaits(cmd, nil)
	case *record.WorkerSilent:
		n.checkBlame(&cmd.WorkerLost)
		n.checkWaits(&cmd.WorkerLost, cmd.Awaited)
	}
	n.propose(command, func(_ record.Result, err error) {
		n.sessionTable.Reviewed(command, err)
		if _, isOfFastPath := command.(*record.AdvanceFastPath); isOfFastPath && err == nil {
			for _, next := range n.sessionTable.FastPathCommands() {
				n.proposeReviewed(next)
			}
		}
		n.sendInstructions()
	})
}

// checkBlame checks that WorkerLost names every attempt that the worker reported as started and
// that has not ended.
func (n *node) checkBlame(lost *record.WorkerLost) {
	// With Guess, the leader does not know which attempts have started. In a pipeline, a new task
	// can have the ID of a task that has started.
	if lost.Guess || n.world.plan.pipelines {
		return
	}
	began := map[record.AttemptRef]bool{}
	for _, a := range lost.Began {
		began[a] = true
	}
	n.machine.View(func(s *scheduler.State) {
		for _, l := range n.links {
			if l.session == nil || l.worker.id != lost.Worker || l.incarnation != lost.Incarnation {
				continue
			}
			for _, t := range s.Assigned(lost.Worker) {
				hasStarted := l.started[t.ID] == t.Attempt && l == n.newestLink(l.worker)
				if hasStarted && !began[record.AttemptRef{Task: t.ID, Number: t.Attempt}] {
					n.world.fail("blame", "worker %s is lost, but its loss does not count for task %s, which had started", lost.Worker, t.ID)
				}
			}
		}
	})
}

func (n *node) newestLink(worker *worker) (newestLink *link) {
	for _, l := range n.links {
		if l.worker == worker {
			newestLink = l
		}
	}
	return newestLink
}

// ---- disk ----

func (n *node) statePath() string { return filepath.Join(n.dir, "state.db") }

// stateImage returns the used part of the state file. No write is in progress, because only the
// simulation causes writes.
func (n *node) stateImage() []byte {
	b, err := readUsedPages(n.statePath())
	if err != nil {
		n.world.fail("disk", "%s: %v", n.id, err)
	}
	return b
}

// The state file is a bbolt database. Each of the first two pages contains the number of used
// pages. The rest of the file is unused.
const (
	pageSize  = 4096
	headPages = 2
	// pageCountOffset is the offset of that number. It follows the page's header, four 32-bit
	// fields, the root bucket and the page of the free list.
	pageCountOffset = 16 + 16 + 16 + 8
)

func readUsedPages(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head := make([]byte, headPages*pageSize)
	if _, err := io.ReadFull(f, head); err != nil {
		return nil, err
	}
	used := uint64(headPages)
	for i := range headPages {
		used = max(used, binary.LittleEndian.Uint64(head[i*pageSize+pageCountOffset:]))
	}
	return io.ReadAll(io.MultiReader(bytes.NewReader(head), io.LimitReader(f, int64(used-headPages)*pageSize)))
}

// writeUsedPages replaces the content of a file with image and keeps the size of the file.
func writeUsedPages(path string, image []byte) error {
	info, err := os.Stat(path)
	if err == nil {
		err = os.WriteFile(path, image, 0o600)
	}
	if err == nil && info.Size() > int64(len(image)) {
		err = os.Truncate(path, info.Size())
	}
	return err
}

// flush writes the state to disk and compares its hash with those of other nodes.
func (n *node) flush() {
	if n.up {
		n.world.compareHash(n.id, n.machine) // computing the hash writes the state file
		n.checkMachine()
	}
}

// compareHash compares a machine's hash with those of others at the same index.
func (w *world) compareHash(who string, m *fsm.Machine) {
	index, sum, err := m.Hash(context.Background())
	if err != nil {
		w.fail("disk", "%s: %v", who, err)
	}
	w.checker.compareHash(who, index, sum)
}

// snapshot makes the state file replace the log up to the applied index, and deletes the log
// except for its last keep entries.
func (n *node) snapshot(keep uint64) {
	if !n.up || n.applied == 0 || n.applied < n.indexOnDisk() {
		return
	}
	s, err := n.machine.Snapshot()
	if err != nil {
		n.world.fail("disk", "%s: %v", n.id, err)
	}
	defer s.Release()
	conf := raft.DecodeConfiguration(n.world.log[0].data) // the first entry has the members
	sink, err := n.machine.Snapshots().Create(raft.SnapshotVersionMax, n.applied, n.world.log[n.applied-1].term, conf, 1, nil)
	if err == nil {
		err = s.Persist(sink)
	}
	if err != nil {
		n.world.fail("disk", "snapshot of %s: %v", n.id, err)
	}
	n.deletedUpTo = max(n.deletedUpTo, n.applied-min(n.applied, keep))
	n.world.recordEvent("%s deletes its log before entry %d", n.id, n.deletedUpTo+1)
}

// crash stops the node at once. Its disk keeps the synced data. With torn, the crash happens
// during a write of the state file, so that each page can be old or new.
func (n *node) crash(torn bool) {
	image := n.stateImage()
	if torn {
		n.flush()
		image = n.tear(image, n.stateImage())
	}
	n.world.stats.Crashes++
	wasLeader := n.world.leader == n
	if wasLeader {
		n.world.depose(n)
		n.world.electSoon()
	}
	n.stop()
	n.world.recordEvent("%s crashes", n.id)
	if err := n.machine.Close(); err != nil {
		n.world.fail("disk", "%s: %v", n.id, err)
	}
	if err := writeUsedPages(n.statePath(), image); err != nil {
		n.world.fail("disk", "%s: %v", n.id, err)
	}
}

// tear mixes the pages of the file before and after a write, as a crash during the write
// does. The first two pages are written last, so they are always old.
func (n *node) tear(before, after []byte) []byte {
	torn := bytes.Clone(after)
	for i := 0; i < len(before)/pageSize; i++ {
		if i < headPages || n.rnd.IntN(2) == 0 {
			copy(torn[i*pageSize:(i+1)*pageSize], before[i*pageSize:])
		}
	}
	return torn
}
