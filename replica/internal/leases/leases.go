// Package leases remembers facts about workers for the leader: which workers are connected, which
// attempts each one has begun, which version of each namespace it has, and when it last sent a
// message. With these facts it decides which instructions to send, when a worker is lost, which
// attempts may be the cause of that, and for which ones the farm still waits. It also runs the
// supersteps of the fast path. It is not meant for users.
//
// A session is one stream of a worker, and an incarnation is one life of its process. The fast path
// runs rounds of a loop outside the log, in stages called supersteps. The rounds between two
// commits of a loop are a store interval. Their uncommitted changes are working copies, which only
// the home worker of each namespace has. Protobuf says sprint, wave, stretch and draft for
// fast-path run, superstep, store interval and working copy.
//
// The package is a pure state machine like the scheduler. It receives the time, the state, effects
// and messages, and returns instructions and commands. It starts no goroutine, reads no clock and
// opens no connection, so the simulator can run it. It stores nothing on disk: a new leader starts
// with an empty SessionTable, and rebuilds the facts from the state and from the workers that
// connect.
//
// The leader calls SessionTable.Open when a worker connects, and SessionTable.SendEffects after
// each log entry. It passes each message of a worker to Session.RecordMessage and Session.Commands.
// At regular intervals it calls SessionTable.Review, which returns the commands that time has made
// due.
//
//	leases.go    the table and its sessions, from the Hello of a worker to its loss
//	assign.go    the assignment of a task, with the data that the worker lacks
//	report.go    the commands for the messages of a worker
//	patience.go  the review, and the wait for the long attempts of a silent worker
//	pace.go      leases that grow with the number of workers
//	fastpath.go  the fast path
//
// A SessionTable and its sessions are not safe for concurrent use. Nobody may change an Instruction
// after it was passed to Link.Push.
package leases

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Reasons for the end of a session, which Link.End receives. Open also returns ErrNotLeader,
// ErrReplaced and ErrGivenUp.
var (
	ErrNotLeader = errors.New("this node is no longer the leader")
	ErrReplaced  = errors.New("the worker has connected again")
	ErrGivenUp   = errors.New("the worker was silent for too long, and counts as lost")
	ErrStopped   = errors.New("an operator has stopped this worker")
	errDismissed = errors.New("the token of the worker has expired or was revoked")
)

// Times holds the periods that decide when a worker is lost.
type Times struct {
	Lease time.Duration // longest silence of a worker
	Grace time.Duration // longest time without a stream after it broke
	Dead  time.Duration // longest silence of a worker whose node does not answer either
	Beat  time.Duration // time between two messages of a worker
}

// Link sends instructions to a worker. Its methods must not block, and must not call the
// SessionTable.
type Link interface {
	Push(i *api.Instruction) // queues an instruction behind the earlier ones
	End(why error)           // ends the stream
}

// TraceFunc returns the traceparent that a handler gets for the current attempt of a task.
type TraceFunc func(*scheduler.State, *record.Task) string

// SessionTable holds the workers as the leader knows them. Use New.
type SessionTable struct {
	TraceOf TraceFunc  // set it before the first session; can be nil
	Pinned  PinnedFunc // likewise
	// NodeEnded reports whether the process of a node is known to have ended. It must not block,
	// and can be nil.
	NodeEnded func(node string) bool
	// Delays reports whether the leader itself keeps a worker waiting, such as while it handles an
	// earlier message. link is nil for a worker without a session. Delays can be nil.
	Delays func(worker string, link Link) bool
	// DefaultSpace is the disk space in bytes for the files that tasks keep by default: the newest
	// result of blobs.FileSpace.ForDefault. It needs no lock.
	DefaultSpace atomic.Uint64

	patience    patience
	pace        farmPace
	speculation speculation
	fastPaths   *fastPathTable

	times        Times
	leading      bool
	leadingSince time.Time              // start of this leadership
	nodeSilent   func(node string) bool // see WatchNodes
	sessions     map[string]*Session    // by worker ID
}

// New returns the SessionTable of a node that does not lead yet.
func New(times Times) *SessionTable {
	sessions := map[string]*Session{}
	table := &SessionTable{times: times, sessions: sessions, fastPaths: newFastPathTable(sessions, time.Time{})}
	table.DefaultSpace.Store(record.MaxDefaultFileBytes) // until the disks are known
	return table
}

// WatchNodes sets a function that reports whether a node has not answered this one for
// Times.Dead. The workers of such nodes are lost earlier. A busy worker whose node answers
// keeps its whole lease.
func (t *SessionTable) WatchNodes(silent func(node string) bool) { t.nodeSilent = silent }

// AddSuspension records that this machine was suspended for the time d. That time does not count
// as silence of the workers.
func (t *SessionTable) AddSuspension(d time.Duration) {
	t.leadingSince = t.leadingSince.Add(d)
	if d > t.times.Lease {
		// The workers have left this leader meanwhile, and need time to find it again.
		t.patience.reconnectUntil = t.patience.now + t.pace.connectTime
	}
	for _, session := range t.sessions { // the order does not matter
		session.lastMessage = session.lastMessage.Add(d)
		if !session.brokenSince.IsZero() {
			session.brokenSince = session.brokenSince.Add(d)
		}
	}
}

// Lead starts or ends a leadership. It ends all sessions. Each worker in the state then has at
// least the time of a lease to connect again.
func (t *SessionTable) Lead(leads bool, now time.Time) {
	for _, id := range slices.Sorted(maps.Keys(t.sessions)) {
		t.sessions[id].link.End(ErrNotLeader)
	}
	t.leading, t.leadingSince = leads, now
	t.sessions = map[string]*Session{}
	t.patience, t.pace, t.speculation = patience{}, farmPace{}, speculation{}
	clear(t.fastPaths.byNumber) // late answers on the ended sessions must find no run
	t.fastPaths = newFastPathTable(t.sessions, now)
}

// SendEffects sends workers the instructions that follow from the effects of a log entry.
func (t *SessionTable) SendEffects(state *scheduler.State, effects []record.Effect) {
	hasNewFastPath := false
	for i := range effects {
		effect := &effects[i]
		switch effect.Kind {
		case record.FastPathDropped:
			t.fastPaths.drop(effect.Version) // this effect has the number of the run in Version
		case record.FastPathBegan:
			hasNewFastPath = true
		case record.JobEnded: // a later job can have the same ID and another program
			for _, session := range t.sessions {
				delete(session.knownJobs, effect.Job.ID)
			}
		case record.NamespaceRemoved:
			for _, session := range t.sessions {
				session.forgetNamespace(effect)
			}
		default:
			t.sendWorkerEffect(state, effect)
		}
	}
	if hasNewFastPath {
		t.fastPaths.syncWithState(state)
	}
}

// sendWorkerEffect handles an effect that concerns one worker. A worker without a session catches
// up in resync when it connects.
func (t *SessionTable) sendWorkerEffect(state *scheduler.State, effect *record.Effect) {
	session := t.sessions[effect.Worker]
	if session == nil || session.incarnation != effect.Incarnation {
		return
	}
	switch effect.Kind {
	case record.Assigned, record.Resumed:
		// A resumed attempt is sent too. The Hello that has resumed it can belong to an earlier
		// session, and the worker may have dropped the attempt since.
		task := effect.Task.LiveAttempt(effect.Attempt)
		if task == nil { // the same entry has ended the attempt
			return
		}
		session.assign(state, task)
		t.recordHomeWorker(session, state.Namespace(task.Home()))
		if task.Cancelling { // the assignment does not say so
			session.sendStop(task.ID, task.Attempt)
		}
	case record.ReportAccepted:
		session.confirmReport(effect)
	case record.Revoked:
		session.handleRevocation(effect)
	case record.StopTask:
		session.sendStop(effect.Task.ID, effect.Attempt)
	case record.WorkerStopped:
		session.link.End(ErrStopped)
		delete(t.sessions, effect.Worker)
	case record.WorkerDismissed:
		session.link.End(errDismissed)
		delete(t.sessions, effect.Worker)
	}
}

// LostWorkers returns commands that report workers with an expired lease as lost. The caller must
// propose them and pass the outcome of each to HandleOutcome. Until then, LostWorkers does not
// return the command of a connected worker again.
func (t *SessionTable) LostWorkers(state *scheduler.State, now time.Time) []*record.WorkerLost {
	var lost []*record.WorkerLost
	t.adjustPace(state, now)
	for _, worker := range state.Workers() {
		if worker.Silent() { // the farm already waits for this worker, and Review handles it
			continue
		}
		session := t.sessions[worker.ID]
		if t.excuseDelay(worker.ID, session, now) {
			continue
		}
		times := t.timesOf(worker, session)
		nodeDead := t.nodeSilent != nil && worker.Node != "" && t.nodeSilent(worker.Node)
		if nodeDead {
			times.Lease = times.Dead
		}
		if session == nil || session.incarnation != worker.Incarnation {
			if nodeDead || now.Sub(t.leadingSince) > times.Lease {
				cause := fmt.Sprintf("it did not connect within %v", times.Lease)
				if nodeDead {
					cause = "its node does not answer"
				}
				// Guess lets the scheduler guess which attempts had begun.
				lost = append(lost, &record.WorkerLost{Worker: worker.ID, Incarnation: worker.Incarnation, Guess: true, Cause: cause})
			}
			continue
		}
		if cause := session.lostReason(times, now); cause != "" && !session.reportedLost {
			session.reportedLost = true
			lost = append(lost, session.lostCommand(cause))
		}
	}
	return lost
}

// HandleOutcome receives the outcome of a command from LostWorkers. If err is nil, it ends the
// worker's session. Otherwise LostWorkers will return the command again.
func (t *SessionTable) HandleOutcome(cmd *record.WorkerLost, err error) {
	session := t.sessions[cmd.Worker]
	if session == nil || session.incarnation != cmd.Incarnation {
		return
	}
	if err != nil {
		session.reportedLost = false
		return
	}
	session.giveUp()
	delete(t.sessions, cmd.Worker)
}

// EndPreviousSession ends the previous session of a worker that connects. If an older incarnation
// had that session, EndPreviousSession returns the command that reports the incarnation as lost.
// The caller must propose it before the new incarnation. Otherwise EndPreviousSession returns nil.
func (t *SessionTable) EndPreviousSession(hello *api.Hello) *record.WorkerLost {
	// Neither the new nor the previous incarnation counts as lost while the worker connects.
	t.patience.recordHello(incarnation{hello.Worker, hello.Incarnation})
	session := t.sessions[hello.Worker]
	if session == nil {
		return nil
	}
	t.patience.recordHello(incarnation{hello.Worker, session.incarnation})
	session.link.End(ErrReplaced)
	delete(t.sessions, hello.Worker)
	if session.incarnation >= hello.Incarnation {
		return nil
	}
	return session.lostCommand("the worker was started again")
}

// Open creates the session of a worker that is in the state, and sends the instructions that the
// worker has missed. SendEffects must then receive the effects of every log entry that the given
// state lacks. The error is ErrNotLeader, ErrReplaced or ErrGivenUp.
func (t *SessionTable) Open(state *scheduler.State, hello *api.Hello, link Link, now time.Time) (*Session, error) {
	worker := state.Worker(hello.Worker)
	switch {
	case !t.leading:
		return nil, ErrNotLeader
	case worker == nil || worker.Incarnation != hello.Incarnation:
		return nil, ErrReplaced
	case lostSinceHello(state, hello):
		return nil, ErrGivenUp
	}
	if old := t.sessions[hello.Worker]; old != nil {
		old.link.End(ErrReplaced)
	}
	session := &Session{
		link: link, worker: hello.Worker, incarnation: hello.Incarnation, lastMessage: now,
		hasHandlers: kinds.HasHandlers(hello.Has), host: hello.Host, drainTimeout: drainTimeoutOf(hello),
		traceOf: t.TraceOf, pinned: t.Pinned, fastPaths: t.fastPaths, defaultSpace: &t.DefaultSpace,
		assigned: map[string]uint32{}, began: map[string]uint32{}, knownJobs: map[string]bool{},
		copyVersions: map[string]uint64{}, formerCopies: map[string]time.Time{},
	}
	t.welcome(state, session, hello)
	session.sessionPatience = t.newSessionPatience(state, hello, now)
	session.pendingOffer = newSessionOffer(worker, hello, now)
	session.repeatBatches(now)
	session.resync(state, hello)
	t.sessions[hello.Worker] = session
	return session, nil
}

// Connection holds facts about a worker with a session that are not in the state.
type Connection struct {
	Up        bool   // the worker's stream is open
	Isolation string // how the worker confines its child processes, in its own words
	Link      Link
	// MilliCPUs and Memory are what the worker's attempts use at present, as in api.Use.
	MilliCPUs uint32
	Memory    int64

	use *api.Use // the worker's newest report of its use; can be nil
}

// Connections returns the workers that have a session, by ID.
func (t *SessionTable) Connections() map[string]Connection {
	connections := map[string]Connection{}
	for id, session := range t.sessions {
		connections[id] = Connection{Up: session.brokenSince.IsZero(), Isolation: session.isolation, Link: session.link,
			MilliCPUs: session.usedMilliCPUs, Memory: session.usedMemory, use: session.use}
	}
	return connections
}

// Session holds the leader's facts about a worker since it connected.
type Session struct {
	link        Link
	worker      string
	incarnation uint64

	// These fields come from the SessionTable.
	traceOf      TraceFunc  // can be nil
	pinned       PinnedFunc // can be nil
	defaultSpace *atomic.Uint64
	fastPaths    *fastPathTable

	// These fields hold what the worker has said about itself.
	hasHandlers   bool          // the worker runs handlers in its own process
	host          uint64        // identifies the worker's machine, as in api.Hello
	drainTimeout  int64         // the value for record.Worker.DrainTimeout
	pendingOffer  *sessionOffer // nil if the state is known to have the worker's offer
	isolation     string
	use           *api.Use
	usedMilliCPUs uint32
	usedMemory    int64

	// These fields mirror what the worker has.
	assigned          map[string]uint32    // newest attempt of each task that was assigned to the worker
	began             map[string]uint32    // attempts in assigned that the worker has begun
	revokedAtStart    int                  // see RevokedAtStart
	copyVersions      map[string]uint64    // version of each namespace of which the worker has a copy
	formerCopies      map[string]time.Time // for a large namespace in copyVersions: when another worker got it
	knownJobs         map[string]bool      // jobs whose description the worker has
	groups            sentGroups
	idleWorkingCopies []*api.DraftName // the worker asks whether to drop them; Review answers

	// These fields decide when the worker is lost.
	pace         sessionPace
	lastMessage  time.Time // time of the worker's last message
	brokenSince  time.Time // time when the stream ended; zero while it is open
	reportedLost bool      // LostWorkers has returned the command that reports the worker as lost
	givenUp      bool      // the leader has ended the stream because the worker has lost attempts
	sessionPatience

	arrivingAnswer arrivingAnswer // to a superstep of the fast path
}

// Worker returns the worker's ID.
func (s *Session) Worker() string { return s.worker }

// HasHandlers reports whether the worker runs handlers instead of cells.
func (s *Session) HasHandlers() bool { return s.hasHandlers }

// StreamBroke records that the stream has ended. The worker can connect again within Times.Grace.
func (s *Session) StreamBroke(now time.Time) {
	s.brokenSince = now
	s.fastPaths.release(&s.arrivingAnswer.reserved)
}

// maxIsolation limits the worker's description of how it confines its child processes, in
// bytes. Longer descriptions are ignored.
const maxIsolation = 256

// RecordMessage records the facts in a message of the worker. Commands returns the commands for it.
func (s *Session) RecordMessage(msg *api.FromWorker, now time.Time) {
	s.lastMessage = now
	s.recordContact(now)
	if msg.Unanswered { // the leader's messages do not reach the worker
		s.troubledAt = now
	}
	s.recordBegun(msg.Began)
	for _, ns := range msg.Forgot {
		delete(s.copyVersions, ns)
	}
	s.forgetFormerCopies(now)
	if msg.IdleDrafts != nil { // drafts are working copies
		s.idleWorkingCopies = msg.IdleDrafts
	}
	if msg.Isolation != "" && len(msg.Isolation) <= maxIsolation {
		s.isolation = msg.Isolation
	}
	if msg.Use != nil {
		s.recordUse(msg.Use)
	}
}

// recordBegun records that attempts have begun. It ignores late messages about earlier
// attempts: they must not put blame on the current attempt.
func (s *Session) recordBegun(attempts []*api.AttemptRef) {
	for _, attempt := range attempts {
		if s.assigned[attempt.Task] == attempt.Attempt {
			s.began[attempt.Task] = attempt.Attempt
		}
	}
}

// lostReason returns the reason why the worker is lost, or "" if it is not.
func (s *Session) lostReason(times Times, now time.Time) string {
	switch {
	case !s.brokenSince.IsZero() && now.Sub(s.brokenSince) > times.Grace:
		return "its connection broke"
	case now.Sub(s.lastMessage) > times.Lease:
		return fmt.Sprintf("it was silent for %v", times.Lease)
	}
	return ""
}

// lostCommand returns the command that reports this worker as lost and names the attempts that
// had begun. A handler can end the worker's process before the worker reports that the attempt
// has begun. The command therefore lets the scheduler guess these attempts: such a worker
// begins an attempt as soon as it has a free slot.
func (s *Session) lostCommand(cause string) *record.WorkerLost {
	cmd := &record.WorkerLost{Worker: s.worker, Incarnation: s.incarnation, Guess: s.hasHandlers, Cause: cause}
	for _, id := range slices.Sorted(maps.Keys(s.began)) {
		cmd.Began = append(cmd.Began, record.AttemptRef{Task: id, Number: s.began[id]})
	}
	return cmd
}

// forgetNamespace tells the worker to drop its copy of a removed namespace. The home worker can
// have a copy from an earlier session, which copyVersions lacks.
func (s *Session) forgetNamespace(effect *record.Effect) {
	_, hasCopy := s.copyVersions[effect.Namespace]
	isHomeWorker := s.worker == effect.Worker && s.incarnation == effect.Incarnation
	if hasCopy || isHomeWorker {
		s.forgetCopy(effect.Namespace)
	}
}

// confirmReport tells the worker that its report was accepted, and records the new version of the
// worker's copy of the namespace.
func (s *Session) confirmReport(effect *record.Effect) {
	ref := &api.AttemptRef{Task: effect.Task.ID, Attempt: effect.Attempt}
	if effect.Namespace != "" {
		s.copyVersions[effect.Namespace] = effect.Version
		ref.Version = effect.Version + 1 // plus 1, because 0 means unknown
	}
	s.forgetAttempt(effect.Task.ID, effect.Attempt)
	s.link.Push(&api.Instruction{Do: &api.Instruction_Settled{Settled: ref}})
}

// revoke tells the worker to abandon an attempt. The worker then also drops its copy of the
// attempt's namespace. ns names that namespace, or is empty.
func (s *Session) revoke(task string, attempt uint32, ns string) {
	delete(s.copyVersions, ns)
	s.forgetAttempt(task, attempt)
	s.link.Push(&api.Instruction{Do: &api.Instruction_Voided{Voided: &api.AttemptRef{Task: task, Attempt: attempt}}})
}

// forgetAttempt forgets an attempt, unless the worker has got a later one of the task.
func (s *Session) forgetAttempt(task string, attempt uint32) {
	if s.assigned[task] == attempt {
		delete(s.assigned, task)
		delete(s.began, task)
	}
}

// sendStop tells the worker to cancel an attempt. Unlike after revoke, the worker still reports.
func (s *Session) sendStop(task string, attempt uint32) {
	s.link.Push(&api.Instruction{Do: &api.Instruction_Stop{Stop: &api.AttemptRef{Task: task, Attempt: attempt}}})
}

// RevokedAtStart returns the number of attempts that the worker held when it connected, although
// they were no longer assigned to it.
func (s *Session) RevokedAtStart() int { return s.revokedAtStart }

// resync compares the attempts of a worker that has just connected with the state. It revokes the
// attempts that are no longer assigned to the worker, and then sends the tasks that it lacks.
//
// The order matters. A worker ignores the content that comes with a task while that namespace is in
// use. If the new task came first, it could run on the changes of a revoked attempt, and report
// before the revocation arrives.
func (s *Session) resync(state *scheduler.State, hello *api.Hello) {
	held := heldAttempts(hello)
	assigned := state.Assigned(s.worker)
	outdated := maps.Clone(held)
	for _, task := range assigned {
		delete(outdated, record.AttemptRef{Task: task.ID, Number: task.Attempt})
	}
	s.revokedAtStart = len(outdated)
	for _, attempt := range slices.SortedFunc(maps.Keys(outdated), compareAttempts) {
		s.revoke(attempt.Task, attempt.Number, "")
	}
	for _, task := range assigned {
		if !held[record.AttemptRef{Task: task.ID, Number: task.Attempt}] {
			s.assign(state, task)
			continue
		}
		s.assigned[task.ID] = task.Attempt
		if isFirstInNamespace(state, task) { // the worker has got the content with this attempt
			s.copyVersions[task.Namespace] = state.Namespace(task.Namespace).Version
		}
	}
	for _, task := range assigned { // includes the tasks that were only just sent
		if task.Cancelling {
			s.sendStop(task.ID, task.Attempt)
		}
	}
	s.recordBegun(hello.Began)
}

// heldAttempts returns the set of attempts that a connecting worker has. It can contain two
// attempts of one task, if the stream broke between the new attempt and the end of the old one.
func heldAttempts(hello *api.Hello) map[record.AttemptRef]bool {
	held := make(map[record.AttemptRef]bool, len(hello.Holds))
	for _, attempt := range hello.Holds {
		held[record.AttemptRef{Task: attempt.Task, Number: attempt.Attempt}] = true
	}
	return held
}

func compareAttempts(a, b record.AttemptRef) int {
	return cmp.Or(cmp.Compare(a.Task, b.Task), cmp.Compare(a.Number, b.Number))
}
