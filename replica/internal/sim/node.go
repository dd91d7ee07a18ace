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

const never = time.Hour // as FlushEvery, so that only the simulation writes the state file

var silent = slog.New(slog.DiscardHandler)

// Times and limits of a node, as in package replica.
const (
	leaseTime   = 3 * time.Second
	graceTime   = time.Second
	beatTime    = 500 * time.Millisecond
	tickTime    = 50 * time.Millisecond
	maxInFlight = 4
)

// node is a replica. It runs the real state machine on the part of the committed log that it
// knows.
type node struct {
	w   *world
	id  string
	rnd *rand.Rand
	dir string

	machine  *fsm.Machine
	broken   atomic.Pointer[error] // error that the machine passed to Options.Fatal
	life     int                   // grows with each start and crash, so that callbacks of an earlier life do nothing
	up       bool
	isolated bool
	lagUntil time.Duration
	skew     time.Duration // error of its wall clock
	clock    logtime.Clock

	committed  uint64 // index up to which it knows the committed log
	deletedLog uint64 // entries up to this index are deleted from its log
	applied    uint64
	applying   bool

	term            uint64 // term of its last election
	barrier         uint64 // index that it must apply before it leads; 0 if it was not elected
	leading         bool   // it considers itself the leader
	sessionTable    *leases.SessionTable
	links           []*link          // streams to workers, oldest first
	buffer          []proposal       // commands that wait for the next log entry
	entryScheduled  bool             // a call of proposeEntry is scheduled
	proposedEntries []*proposedEntry // entries without an answer, oldest first
	ticking         bool             // a Tick command is on its way
	firing          int              // number of FireSchedule commands on their way
	// correcting is true while a correction of the calendar time is on its way.
	correcting bool
	ticks      int

	leadingSince time.Duration
	heard        map[string]time.Duration // last message of each worker in this leadership
	sawEnd       map[workerLife]bool      // dead workers whose system has closed the connection
}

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

func newNode(w *world, i int) *node {
	id := fmt.Sprint("n", i)
	return &node{w: w, id: id, rnd: w.random(id), dir: filepath.Join(w.dir, id), sawEnd: map[workerLife]bool{}}
}

// after calls do after the duration d, unless the node has crashed meanwhile.
func (n *node) after(d time.Duration, do func()) {
	life := n.life
	n.w.after(d, func() {
		if n.up && n.life == life {
			do()
		}
	})
}

// open starts the node from the files on its disk.
func (n *node) open() {
	m, err := fsm.Open(fsm.MachineOptions{Dir: n.dir, FlushEvery: never, Logger: silent, OnApply: n.onApply,
		Fatal: func(err error) { n.broken.CompareAndSwap(nil, &err) }})
	if err != nil {
		n.w.fail("disk", "%s cannot start: %v", n.id, err)
	}
	n.machine, n.up, n.applying, n.entryScheduled = m, true, false, false
	n.clock = logtime.Clock{}
	m.View(func(s *scheduler.State) { n.clock.Saw(s, n.w.elapsed()) })
	n.sessionTable = leases.New(leases.Times{Lease: leaseTime, Grace: graceTime, Beat: beatTime})
	n.applied = n.onDisk() // the index that its state file has reached
	if n.applied < n.deletedLog {
		n.w.fail("disk", "the state of %s ends at entry %d, but its log begins after entry %d", n.id, n.applied, n.deletedLog)
	}
	// After a restart, Raft may deliver entries again that the state already contains.
	n.applied = max(n.deletedLog, n.applied-min(n.applied, uint64(n.rnd.IntN(4))))
	n.committed = max(n.committed, n.applied)
}

// onDisk returns the index up to which the state file replaces the log.
func (n *node) onDisk() uint64 {
	list, err := n.machine.Snapshots().List()
	if err != nil {
		n.w.fail("disk", "%s: %v", n.id, err)
	}
	if len(list) == 0 {
		return 0
	}
	return list[0].Index
}

func (n *node) stop() {
	n.up = false
	n.life++
	for _, l := range n.links {
		l.cut()
	}
	n.links, n.buffer, n.proposedEntries = nil, nil, nil
	n.leading, n.barrier, n.ticking, n.firing, n.correcting = false, 0, false, 0, false
}

// restart starts a node that is down.
func (n *node) restart() {
	if n.up {
		return
	}
	n.open()
	n.w.record("%s starts again with its state up to entry %d", n.id, n.onDisk())
	n.rejoin()
}

// connect ends the isolation of a node.
func (n *node) connect() {
	if !n.isolated {
		return
	}
	n.isolated = false
	if n.up {
		n.w.record("%s is connected again", n.id)
		n.rejoin()
	}
}

func (n *node) rejoin() {
	if n.w.leader != n {
		n.after(n.messageDelay(), n.stepDown)
	}
	n.after(n.messageDelay(), n.learnCommitted)
	n.w.electSoon()
	if l := n.w.leader; l != nil {
		l.commit()
	}
}

func (n *node) messageDelay() time.Duration {
	return n.w.randomDuration(n.rnd, 100*time.Microsecond, 3*time.Millisecond)
}

// ---- follower ----

// learnCommitted learns from the leader how long the committed log is.
func (n *node) learnCommitted() {
	l := n.w.leader
	switch {
	case l == nil || l == n || n.isolated || l.isolated:
		return
	case n.committed >= uint64(len(n.w.log)): // possibly after a restart
		n.apply()
		return
	case n.committed < l.deletedLog:
		n.installSnapshot(l)
		return
	}
	n.committed = uint64(len(n.w.log))
	n.apply()
}

// installSnapshot installs the leader's snapshot, because the leader's log begins after the entries
// that this node needs.
func (n *node) installSnapshot(from *node) {
	meta, rc, err := from.machine.Snapshots().Open("state")
	if err != nil {
		n.w.fail("disk", "snapshot of %s: %v", from.id, err)
	}
	defer rc.Close()
	b, err := io.ReadAll(rc)
	if err != nil {
		n.w.fail("disk", "snapshot of %s: %v", from.id, err)
	}
	sink, err := n.machine.Snapshots().Create(raft.SnapshotVersionMax, meta.Index, meta.Term, meta.Configuration, meta.ConfigurationIndex, nil)
	if err != nil {
		n.w.fail("disk", "snapshot to %s: %v", n.id, err)
	}
	if !n.w.plan.Calm && n.rnd.IntN(6) == 0 { // the connection breaks
		_, err1 := sink.Write(b[:len(b)/2])
		if err := sink.Cancel(); err1 != nil || err != nil {
			n.w.fail("disk", "cancel a snapshot to %s: %v, %v", n.id, err1, err)
		}
		return
	}
	n.stepDown() // the sender has a newer term
	_, err = sink.Write(b)
	if err == nil {
		err = sink.Close()
	}
	var in io.ReadCloser
	if err == nil {
		_, in, err = n.machine.Snapshots().Open(sink.ID())
	}
	if err == nil {
		err = n.machine.Restore(in)
	}
	if err != nil {
		n.w.fail("disk", "snapshot of %s to %s: %v", from.id, n.id, err)
	}
	n.w.stats.Snapshots++
	n.w.record("%s installs the snapshot of %s at entry %d", n.id, from.id, meta.Index)
	n.committed, n.applied, n.deletedLog = meta.Index, meta.Index, meta.Index
}

// apply schedules the application of further entries.
func (n *node) apply() {
	if n.applying || n.applied >= n.committed {
		return
	}
	n.applying = true
	n.after(max(n.w.randomDuration(n.rnd, 20*time.Microsecond, 500*time.Microsecond), n.lagUntil-n.w.now), n.applyBatch)
}

func (n *node) applyBatch() {
	n.applying = false
	if n.w.now < n.lagUntil {
		n.apply()
		return
	}
	to := n.committed
	if n.w.plan.Calm {
		to = n.applied + 1
	} else {
		to = min(to, n.applied+1+uint64(n.rnd.IntN(8)))
	}
	logs := n.w.logs(n.applied, to)
	responses := n.machine.ApplyBatch(logs)
	n.applied = to
	n.checkMachine()
	byIndex := map[uint64]*fsm.Response{}
	for i, l := range logs {
		byIndex[l.Index], _ = responses[i].(*fsm.Response)
	}
	n.answer(byIndex)
	if n.barrier > 0 && n.applied >= n.barrier {
		n.becomeLeader()
	}
	n.sendInstructions()
	n.apply()
}

// checkMachine fails the history if the machine reported a fatal error.
func (n *node) checkMachine() {
	if err := n.broken.Load(); err != nil {
		n.w.fail("disk", "the state machine of %s failed: %v", n.id, *err)
	}
}

// onApply compares the decisions of this replica with those made when the entry was
// committed. The leader also sends the effects to its workers.
func (n *node) onApply(a fsm.Applied) {
	if want, got := n.w.log[a.Index-1].decided, digest(a.Results, a.Effects); got != want {
		n.w.fail("replicas", "%s made other decisions than the first node at entry %d", n.id, a.Index)
	}
	n.clock.Saw(a.State, n.w.elapsed())
	if n.leading {
		n.sessionTable.SendEffects(a.State, a.Effects)
	}
}

// digest returns a hash of results and effects.
func digest(results []record.Result, effects []record.Effect) uint64 {
	var b []byte
	for i := range results {
		b = appendResult(b, &results[i])
	}
	for i := range effects {
		b = appendEffect(b, &effects[i])
	}
	return sumOf(b)
}

func sumOf(b []byte) uint64 {
	h := fnv.New64a()
	h.Write(b)
	return h.Sum64()
}

func appendResult(b []byte, r *record.Result) []byte {
	return binary.AppendUvarint(append(b, byte(r.Code)), r.Order)
}

// appendEffect encodes the fields of an effect that the rest of the entry cannot change.
func appendEffect(b []byte, e *record.Effect) []byte {
	id := e.Namespace
	if e.Task != nil {
		id = e.Task.ID
	} else if e.Job != nil {
		id = e.Job.ID
	}
	b = append(append(b, byte(e.Kind)), id...)
	b = append(append(b, 0), e.Worker...)
	b = binary.AppendUvarint(append(b, 0), e.Incarnation)
	b = binary.AppendUvarint(b, uint64(e.Attempt))
	return binary.AppendUvarint(b, e.Version)
}

// ---- leader ----

// startLeadership starts the leadership of an elected node. The node leads after it has applied all
// entries.
func (n *node) startLeadership() {
	n.term, n.committed = n.w.term, uint64(len(n.w.log))
	n.barrier = n.committed
	n.apply()
}

func (n *node) becomeLeader() {
	n.barrier = 0
	n.leading = true
	n.sessionTable.Lead(true, n.w.mono())
	n.machine.View(n.sessionTable.Inherit)
	n.leadingSince, n.heard, n.sawEnd = n.w.now, map[string]time.Duration{}, map[workerLife]bool{}
	n.w.record("%s leads", n.id)
	n.ticks = 0
	n.tick()
}

// stepDown ends the leadership of a node when it learns that it no longer leads.
func (n *node) stepDown() {
	if n.w.leader == n || (!n.leading && n.barrier == 0 && len(n.proposedEntries)+len(n.buffer) == 0) {
		return
	}
	n.w.record("%s learns that it is no longer the leader", n.id)
	n.leading, n.barrier = false, 0
	n.sessionTable.Lead(false, n.w.mono())
	flights, buffer := n.proposedEntries, n.buffer
	n.proposedEntries, n.buffer = nil, nil
	for _, f := range flights {
		for _, p := range f.proposals {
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
	n.buffer = append(n.buffer, proposal{cmd, done})
	n.scheduleEntry()
}

func (n *node) scheduleEntry() {
	if n.entryScheduled || len(n.buffer) == 0 || len(n.proposedEntries) >= maxInFlight {
		return
	}
	n.entryScheduled = true
	n.after(n.w.randomDuration(n.rnd, 50*time.Microsecond, time.Millisecond), n.proposeEntry)
}

// proposeEntry makes a log entry from buffered commands and sends it to the other nodes.
func (n *node) proposeEntry() {
	n.entryScheduled = false
	if !n.leading || len(n.buffer) == 0 {
		return
	}
	size := len(n.buffer)
	if n.w.plan.Calm {
		size = 1
	} else if n.rnd.IntN(3) == 0 {
		size = 1 + n.rnd.IntN(size)
	}
	f := &proposedEntry{proposals: n.buffer[:size:size], sent: !n.isolated}
	n.buffer = n.buffer[size:]
	cmds := make([]record.Command, size)
	for i, p := range f.proposals {
		cmds[i] = p.cmd
	}
	f.data = fsm.EncodeEntry(n.logTime(), cmds)
	n.proposedEntries = append(n.proposedEntries, f)
	n.after(n.w.randomDuration(n.rnd, 300*time.Microsecond, 4*time.Millisecond), func() {
		f.acked = true
		n.commit()
	})
	n.scheduleEntry()
}

// commit commits the entries that a majority has stored, in order.
func (n *node) commit() {
	for _, f := range n.proposedEntries {
		if f.index > 0 {
			continue
		}
		if !f.acked || n.w.leader != n || n.isolated || n.w.connected() == nil {
			return
		}
		f.index = n.w.append(logEntry{term: n.term, kind: raft.LogCommand, data: f.data})
		n.committed = f.index
		n.apply()
		for _, o := range n.w.nodes {
			if o != n {
				o.after(o.messageDelay(), o.learnCommitted)
			}
		}
	}
}

// answer passes the results of applied commands to their proposers.
func (n *node) answer(responses map[uint64]*fsm.Response) {
	for len(n.proposedEntries) > 0 {
		f := n.proposedEntries[0]
		if f.index == 0 || f.index > n.applied {
			break
		}
		n.proposedEntries = n.proposedEntries[1:]
		r := responses[f.index]
		if r == nil || len(r.Results) != len(f.proposals) {
			n.w.fail("replicas", "%s has no results for the commands of entry %d", n.id, f.index)
		}
		for i, p := range f.proposals {
			p.done(r.Results[i], nil)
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
	var early []*record.FireSchedule
	n.machine.View(func(s *scheduler.State) {
		due, early = n.dueSchedules(s), n.rewind(s)
		deadline = s.NextDeadline()
		reviewed = n.sessionTable.Review(s, n.w.mono(), n.logTime())
	})
	n.checkCalendar()
	if deadline != 0 && deadline <= n.logTime() && !n.ticking {
		n.ticking = true
		n.propose(&record.Tick{}, func(record.Result, error) { n.ticking = false })
	}
	if n.firing == 0 {
		n.fireSchedules(due)
		for _, c := range early {
			n.fireSchedule(c)
		}
	}
	for _, c := range reviewed {
		n.proposeReviewed(c)
	}
	if n.ticks%4 == 0 { // a heartbeat
		for _, o := range n.w.nodes {
			if o != n && n.w.leader == n {
				o.after(o.messageDelay(), o.learnCommitted)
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
	switch c := command.(type) {
	case *record.WorkerLost:
		n.checkBlame(c)
		n.checkWaits(c, nil)
	case *record.WorkerSilent:
		n.checkBlame(&c.WorkerLost)
		n.checkWaits(&c.WorkerLost, c.Awaited)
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
func (n *node) checkBlame(c *record.WorkerLost) {
	// With Guess, the leader does not know which attempts have started. In a pipeline, a new task
	// can have the ID of a task that has started.
	if c.Guess || n.w.plan.pipelines {
		return
	}
	began := map[record.AttemptRef]bool{}
	for _, a := range c.Began {
		began[a] = true
	}
	n.machine.View(func(s *scheduler.State) {
		for _, l := range n.links {
			if l.session == nil || l.worker.id != c.Worker || l.incarnation != c.Incarnation {
				continue
			}
			for _, t := range s.Assigned(c.Worker) {
				if l.started[t.ID] == t.Attempt && l == n.newestLink(l.worker) && !began[record.AttemptRef{Task: t.ID, Number: t.Attempt}] {
					n.w.fail("blame", "worker %s is lost, but its loss does not count for task %s, which had started", c.Worker, t.ID)
				}
			}
		}
	})
}

func (n *node) newestLink(k *worker) (newestLink *link) {
	for _, l := range n.links {
		if l.worker == k {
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
		n.w.fail("disk", "%s: %v", n.id, err)
	}
	return b
}

// The state file is a bbolt database. Each of the first two pages contains the number of used
// pages. The rest of the file is unused.
const (
	page            = 4096
	headPages       = 2
	pageCountOffset = 16 + 16 + 16 + 8 // offset of the number of used pages
)

func readUsedPages(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head := make([]byte, headPages*page)
	if _, err := io.ReadFull(f, head); err != nil {
		return nil, err
	}
	used := uint64(headPages)
	for i := range headPages {
		used = max(used, binary.LittleEndian.Uint64(head[i*page+pageCountOffset:]))
	}
	return io.ReadAll(io.MultiReader(bytes.NewReader(head), io.LimitReader(f, int64(used-headPages)*page)))
}

// writeUsedPages replaces the content of a file with image and keeps the size of the file.
func writeUsedPages(path string, image []byte) error {
	i, err := os.Stat(path)
	if err == nil {
		err = os.WriteFile(path, image, 0o600)
	}
	if err == nil && i.Size() > int64(len(image)) {
		err = os.Truncate(path, i.Size())
	}
	return err
}

// flush writes the state to disk and compares its hash with those of other nodes.
func (n *node) flush() {
	if n.up {
		n.w.compareHash(n.id, n.machine) // computing the hash writes the state file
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
	if !n.up || n.applied == 0 || n.applied < n.onDisk() {
		return
	}
	s, err := n.machine.Snapshot()
	if err != nil {
		n.w.fail("disk", "%s: %v", n.id, err)
	}
	defer s.Release()
	conf := raft.DecodeConfiguration(n.w.log[0].data) // the first entry has the members
	sink, err := n.machine.Snapshots().Create(raft.SnapshotVersionMax, n.applied, n.w.log[n.applied-1].term, conf, 1, nil)
	if err == nil {
		err = s.Persist(sink)
	}
	if err != nil {
		n.w.fail("disk", "snapshot of %s: %v", n.id, err)
	}
	n.deletedLog = max(n.deletedLog, n.applied-min(n.applied, keep))
	n.w.record("%s deletes its log before entry %d", n.id, n.deletedLog+1)
}

// crash stops the node at once. Its disk keeps the synced data. With torn, the crash happens
// during a write of the state file, so that each page can be old or new.
func (n *node) crash(torn bool) {
	image := n.stateImage()
	if torn {
		n.flush()
		image = n.tear(image, n.stateImage())
	}
	n.w.stats.Crashes++
	was := n.w.leader == n
	if was {
		n.w.depose(n)
		n.w.electSoon()
	}
	n.stop()
	n.w.record("%s crashes", n.id)
	if err := n.machine.Close(); err != nil {
		n.w.fail("disk", "%s: %v", n.id, err)
	}
	if err := writeUsedPages(n.statePath(), image); err != nil {
		n.w.fail("disk", "%s: %v", n.id, err)
	}
}

// tear mixes the pages of the file before and after a write, as a crash during the write
// does. The first two pages are written last, so they are always old.
func (n *node) tear(before, after []byte) []byte {
	torn := bytes.Clone(after)
	for i := 0; i < len(before)/page; i++ {
		if i < headPages || n.rnd.IntN(2) == 0 {
			copy(torn[i*page:(i+1)*page], before[i*page:])
		}
	}
	return torn
}
