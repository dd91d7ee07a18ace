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
// The package is a step machine like the scheduler. It receives the time, the state, effects and
// messages, and returns instructions and commands. It starts no goroutine, reads no clock and opens
// no connection, so the simulator can run it. It stores nothing on disk: a new leader starts with
// an empty SessionTable, and rebuilds the facts from the state and from the workers that connect.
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

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/command/argv"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Reasons for the end of a session, which Link.End receives. Open also returns ErrNotLeader,
// ErrReplaced and ErrGivenUp.
var (
	ErrNotLeader = errors.New("this node is no longer the leader")
	ErrReplaced  = errors.New("the worker has connected again")
	ErrGivenUp   = errors.New("the worker was silent for too long, and counts as lost")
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
	// Delays reports whether the leader is still handling a message of a worker, and so hears no
	// further one. link is nil for a worker without a session. Delays can be nil.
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
	leadingSince time.Time // start of this leadership
	nodeSilent   func(node string) bool
	sessions     map[string]*Session
}

// New returns the SessionTable of a node that does not lead yet.
func New(t Times) *SessionTable {
	sessions := map[string]*Session{}
	r := &SessionTable{times: t, sessions: sessions, fastPaths: newFastPathTable(sessions, time.Time{})}
	r.DefaultSpace.Store(record.MaxDefaultFileBytes) // until the disks are known
	return r
}

// WatchNodes sets a function that reports whether a node has not answered this one for
// Times.Dead. The workers of such nodes are lost earlier. A busy worker whose node answers
// keeps its whole lease.
func (r *SessionTable) WatchNodes(silent func(node string) bool) { r.nodeSilent = silent }

// AddSuspension records that this machine was suspended for the time d. That time does not count
// as silence of the workers.
func (r *SessionTable) AddSuspension(d time.Duration) {
	r.leadingSince = r.leadingSince.Add(d)
	if d > r.times.Lease {
		// The workers have left this leader meanwhile, and need time to find it again.
		r.patience.awakeAt = r.patience.now + r.pace.firstTime
	}
	for _, x := range r.sessions { // the order does not matter
		x.lastMessage = x.lastMessage.Add(d)
		if !x.brokenSince.IsZero() {
			x.brokenSince = x.brokenSince.Add(d)
		}
	}
}

// Lead starts or ends a leadership. It ends all sessions. Each worker in the state then has the
// time of a lease to connect again.
func (r *SessionTable) Lead(leads bool, now time.Time) {
	for _, id := range slices.Sorted(maps.Keys(r.sessions)) {
		r.sessions[id].link.End(ErrNotLeader)
	}
	r.leading, r.leadingSince, r.sessions = leads, now, map[string]*Session{}
	r.patience, r.pace, r.speculation = patience{}, farmPace{}, speculation{}
	clear(r.fastPaths.byNumber) // the ended sessions can still bring answers
	r.fastPaths = newFastPathTable(r.sessions, now)
}

// SendEffects sends workers the instructions that follow from the effects of a log entry.
func (r *SessionTable) SendEffects(s *scheduler.State, effects []record.Effect) {
	hasNewFastPath := false
	for i := range effects {
		e := &effects[i]
		if e.Kind == record.FastPathDropped {
			r.fastPaths.drop(e.Version) // this effect has the number of the run in Version
			continue
		}
		if e.Kind == record.FastPathBegan {
			hasNewFastPath = true
			continue
		}
		if e.Kind == record.JobEnded { // a later job can have the same ID and another program
			for _, x := range r.sessions {
				delete(x.knownJobs, e.Job.ID)
			}
			continue
		}
		if e.Kind == record.NamespaceRemoved {
			for _, x := range r.sessions {
				x.forgetNamespace(e)
			}
			continue
		}
		x := r.sessions[e.Worker]
		if x == nil || x.incarnation != e.Incarnation {
			continue
		}
		switch e.Kind {
		case record.Assigned, record.Resumed: // the Hello that has resumed an attempt can be older than this session
			if t := e.Task.LiveAttempt(e.Attempt); t != nil { // the same entry may have revoked the attempt
				x.assign(s, t)
				r.recordHomeWorker(x, s.Namespace(t.Home()))
				if t.Cancelling { // the assignment does not say so
					x.stop(t.ID, t.Attempt)
				}
			}
		case record.ReportAccepted:
			x.settle(e)
		case record.Revoked:
			x.followRevocation(e)
		case record.StopTask:
			x.stop(e.Task.ID, e.Attempt)
		case record.WorkerStopped:
			x.link.End(ErrStopped)
			delete(r.sessions, e.Worker)
		case record.WorkerDismissed:
			x.link.End(errDismissed)
			delete(r.sessions, e.Worker)
		}
	}
	if hasNewFastPath {
		r.fastPaths.follow(s)
	}
}

// LostWorkers returns commands that report workers with an expired lease as lost. The caller must
// propose them and pass the outcome of each to HandleOutcome. Until then, LostWorkers does not
// return the command of a connected worker again.
func (r *SessionTable) LostWorkers(s *scheduler.State, now time.Time) []*record.WorkerLost {
	var out []*record.WorkerLost
	r.adjustPace(s, now)
	for _, w := range s.Workers() {
		if w.Silent() { // the farm already waits for this worker, and Review handles it
			continue
		}
		x := r.sessions[w.ID]
		if r.delayed(w.ID, x, now) {
			continue
		}
		times := r.timesOf(w, x)
		nodeDead := r.nodeSilent != nil && w.Node != "" && r.nodeSilent(w.Node)
		if nodeDead {
			times.Lease = times.Dead
		}
		if x == nil || x.incarnation != w.Incarnation {
			if nodeDead || now.Sub(r.leadingSince) > times.Lease {
				cause := fmt.Sprintf("it did not connect within %v", times.Lease)
				if nodeDead {
					cause = "its node does not answer"
				}
				// Guess lets the scheduler guess which attempts had begun.
				out = append(out, &record.WorkerLost{Worker: w.ID, Incarnation: w.Incarnation, Guess: true, Cause: cause})
			}
			continue
		}
		if cause := x.lostReason(times, now); cause != "" && !x.reportedLost {
			x.reportedLost = true
			out = append(out, x.lostCommand(cause))
		}
	}
	return out
}

// HandleOutcome receives the outcome of a command from LostWorkers. If err is nil, it ends the
// worker's session. Otherwise LostWorkers will return the command again.
func (r *SessionTable) HandleOutcome(c *record.WorkerLost, err error) {
	x := r.sessions[c.Worker]
	if x == nil || x.incarnation != c.Incarnation {
		return
	}
	if err != nil {
		x.reportedLost = false
		return
	}
	x.giveUp()
	delete(r.sessions, c.Worker)
}

// EndPreviousSession ends the previous session of a worker that connects. If an older incarnation
// had that session, EndPreviousSession returns the command that reports the incarnation as lost.
// The caller must propose it before the new incarnation. Otherwise EndPreviousSession returns nil.
func (r *SessionTable) EndPreviousSession(h *api.Hello) *record.WorkerLost {
	// A worker that has greeted this leader does not count as lost while it connects.
	r.patience.greet(incarnation{h.Worker, h.Incarnation})
	x := r.sessions[h.Worker]
	if x == nil {
		return nil
	}
	r.patience.greet(incarnation{h.Worker, x.incarnation})
	x.link.End(ErrReplaced)
	delete(r.sessions, h.Worker)
	if x.incarnation >= h.Incarnation {
		return nil
	}
	return x.lostCommand("the worker was started again")
}

// Open creates the session of a worker that is in the state, and sends the instructions that the
// worker has missed. Between the reading of s and the next call of SendEffects, no log entry may be
// applied. The error is ErrNotLeader, ErrReplaced or ErrGivenUp.
func (r *SessionTable) Open(s *scheduler.State, h *api.Hello, link Link, now time.Time) (*Session, error) {
	w := s.Worker(h.Worker)
	switch {
	case !r.leading:
		return nil, ErrNotLeader
	case w == nil || w.Incarnation != h.Incarnation:
		return nil, ErrReplaced
	case lostSinceHello(s, h):
		return nil, ErrGivenUp
	}
	if old := r.sessions[h.Worker]; old != nil {
		old.link.End(ErrReplaced)
	}
	x := &Session{link: link, worker: h.Worker, incarnation: h.Incarnation, lastMessage: now, traceOf: r.TraceOf, pinned: r.Pinned,
		versions: map[string]uint64{}, knownJobs: map[string]bool{}, assigned: map[string]uint32{}, began: map[string]uint32{},
		formerCopies: map[string]time.Time{}, fastPaths: r.fastPaths, defaultSpace: &r.DefaultSpace}
	r.welcome(s, x, h)
	x.hasHandlers = kinds.Hosted(h.Has)
	x.sessionPatience = r.newPatience(s, h, now)
	x.offer, x.host, x.drainTimeout = newSessionOffer(w, h, now), h.Host, drainTimeoutOf(h)
	x.repeatBatches(now)
	x.resync(s, h)
	r.sessions[h.Worker] = x
	return x, nil
}

// Connection holds facts about a worker with a session that are not in the state.
type Connection struct {
	Up        bool   // the worker's stream is open
	Isolation string // how the worker confines its child processes, in its own words
	Link      Link
	// What its attempts use at present, as in api.Use.
	MilliCPUs uint32
	Memory    int64

	use *api.Use // the last one; can be nil
}

// Connections returns the workers that have a session, by ID.
func (r *SessionTable) Connections() map[string]Connection {
	out := map[string]Connection{}
	for id, x := range r.sessions {
		out[id] = Connection{Up: x.brokenSince.IsZero(), Isolation: x.isolation, Link: x.link,
			MilliCPUs: x.usedMilliCPUs, Memory: x.usedMemory, use: x.use}
	}
	return out
}

// Session holds the leader's facts about a worker since it connected.
type Session struct {
	link              Link
	pace              sessionPace
	worker            string
	incarnation       uint64
	traceOf           TraceFunc         // can be nil
	pinned            PinnedFunc        // can be nil
	versions          map[string]uint64 // version of each namespace that the worker has
	knownJobs         map[string]bool   // jobs whose description the worker has
	groups            sentGroups
	idleWorkingCopies []*api.DraftName  // the worker asks whether to drop them; Review answers
	assigned          map[string]uint32 // newest attempt of each task that was assigned to the worker
	began             map[string]uint32 // attempts in assigned that the worker has begun
	lastMessage       time.Time         // time of the worker's last message
	brokenSince       time.Time         // time when the stream ended; zero while it is open
	reportedLost      bool              // LostWorkers has returned the command that reports the worker as lost
	givenUp           bool              // the leader has ended the stream because the worker has lost attempts
	isolation         string
	use               *api.Use
	usedMilliCPUs     uint32
	usedMemory        int64
	hasHandlers       bool // the worker runs handlers in its own process
	revokedAtStart    int  // number of attempts that the worker held without right when it connected

	offer *sessionOffer // nil if the state is known to have it
	host  uint64        // identifies the worker's machine, as in api.Hello

	drainTimeout int64 // the value for record.Worker.DrainTimeout

	defaultSpace *atomic.Uint64 // SessionTable.DefaultSpace

	fastPaths *fastPathTable // shared with the SessionTable
	arriving  arrivingAnswer

	formerCopies map[string]time.Time // for a large namespace in versions: when another worker got it

	sessionPatience
}

// Worker returns the worker's ID.
func (x *Session) Worker() string { return x.worker }

// HasHandlers reports whether the worker runs handlers instead of cells.
func (x *Session) HasHandlers() bool { return x.hasHandlers }

// StreamBroke records that the stream has ended. The worker can connect again within Times.Grace.
func (x *Session) StreamBroke(now time.Time) {
	x.brokenSince = now
	x.fastPaths.release(&x.arriving.reserved)
}

// maxIsolation limits the worker's description of how it confines its child processes, in
// bytes. Longer descriptions are ignored.
const maxIsolation = 256

// RecordMessage records the facts in a message of the worker. Commands returns the commands for it.
func (x *Session) RecordMessage(m *api.FromWorker, now time.Time) {
	x.lastMessage = now
	x.recordTrouble(now, m.Unanswered) // Unanswered: the leader's messages do not reach the worker
	x.recordBegun(m.Began)
	for _, ns := range m.Forgot {
		delete(x.versions, ns)
	}
	x.forgetFormerCopies(now)
	if m.IdleDrafts != nil { // drafts are working copies
		x.idleWorkingCopies = m.IdleDrafts
	}
	if m.Isolation != "" && len(m.Isolation) <= maxIsolation {
		x.isolation = m.Isolation
	}
	if m.Use != nil {
		x.recordUse(m.Use)
	}
}

// recordBegun records that attempts have begun. It ignores late messages about earlier
// attempts: they must not put blame on the current attempt.
func (x *Session) recordBegun(attempts []*api.AttemptRef) {
	for _, b := range attempts {
		if x.assigned[b.Task] == b.Attempt {
			x.began[b.Task] = b.Attempt
		}
	}
}

// Commands returns the commands for a message of the worker. They must be proposed in this
// order. If the result of a Complete is Stale, the caller must call RefuseReport, and if it is
// Missing, RequestChunks. Commands is safe for concurrent use.
func (x *Session) Commands(m *api.FromWorker) ([]record.Command, error) {
	out := make([]record.Command, 0, len(m.Completes))
	for _, c := range m.Completes {
		cmd, err := x.completeCommand(c)
		if err != nil { // the worker would repeat the report on each new stream
			cmd, err = x.completeCommand(FailedReport(c, "invalid", err))
		}
		if err != nil {
			return nil, err
		}
		out = append(out, cmd)
	}
	if m.Draining {
		out = append(out, &record.DrainWorker{Worker: x.worker, Drain: true})
	}
	if m.Resize != nil {
		out = append(out, &record.WorkerSlots{Worker: x.worker, Incarnation: x.incarnation, Slots: m.Resize.Slots})
	}
	if len(m.Returns) > 0 {
		r := &record.Return{Worker: x.worker, Incarnation: x.incarnation, LacksNamespace: len(m.Forgot) > 0}
		for _, a := range m.Returns {
			r.Attempts = append(r.Attempts, record.AttemptRef{Task: a.Task, Number: a.Attempt})
		}
		out = append(out, r)
	}
	return out, nil
}

func (x *Session) completeCommand(c *api.Complete) (*record.Complete, error) {
	submits, err := submitCommands(c)
	if err != nil {
		return nil, err
	}
	outcome, err := apiconv.Outcome(c)
	if err != nil {
		return nil, err
	}
	// The task will run again, so this outcome does not count.
	if c.Ending == api.Ending_BLOCKED || c.Ending == api.Ending_INCOMPLETE {
		outcome = nil
	}
	cmd := &record.Complete{Task: c.Task, Attempt: c.Attempt, Worker: x.worker, Incarnation: x.incarnation, Epoch: c.Epoch, BaseVersion: c.Base,
		Status: record.Status(c.Ending), Cause: c.Cause, Outcome: outcome, Duration: c.Took, Wait: c.Wait, Until: c.Until, InputsDone: c.Done,
		Usage: apiconv.ReportedUsage(c.Usage), Discarded: apiconv.Discarded(c), Named: apiconv.NamedFilesLeft(c), Removes: c.Removes,
		VotesToStop: c.VotesToStop, StoreInterval: c.Stretch, WorkingCopy: c.Draft, Shortage: c.Shortage, Notes: c.Notes, Oversized: c.Oversized,
		Undraftable: c.Undraftable}
	if cmd.LargeResult, err = transfer.DecodeManifest(c.LargeResult); err != nil {
		return nil, err
	}
	if cmd.Files, err = transfer.DecodeManifest(c.Files); err != nil {
		return nil, err
	}
	if cmd.Delta, err = apiconv.Delta(c.Put, c.Delete); err != nil {
		return nil, err
	}
	if c.Access != nil {
		if cmd.Access, err = apiconv.Access(c.Access); err != nil {
			return nil, err
		}
	}
	cmd.Submits, cmd.Condition = submits, apiconv.Condition(c.Condition)
	copyBindings(cmd, c)
	if c.Unstarted > 0 { // the batch has stopped early, and gives these inputs back
		cmd.Yield = &record.Yield{Unstarted: c.Unstarted}
	}
	return cmd, nil
}

// submitCommands returns the commands for the tasks that a report submits. The error names the
// first invalid submission.
func submitCommands(c *api.Complete) (out []*record.Submit, err error) {
	for i, s := range c.Submits {
		child, err := apiconv.Submit(s)
		if err != nil {
			return nil, fmt.Errorf("submission %d, task %s: %w", i+1, s.GetId(), err)
		}
		child.Inputs = 0 // the inputs of such tasks are not counted
		out = append(out, child)
	}
	return out, nil
}

// FailedReport converts a report into a failure of the given kind.
// The worker then learns which version of the namespace is valid.
func FailedReport(c *api.Complete, kind string, why error) *api.Complete {
	o := &api.Outcome{Stdout: c.GetOutcome().GetStdout(), Stderr: c.GetOutcome().GetStderr(), StdoutCut: c.GetOutcome().GetStdoutCut(),
		StderrCut: c.GetOutcome().GetStderrCut(), Error: &api.TaskError{Kind: kind, Message: why.Error()}}
	return &api.Complete{Task: c.Task, Attempt: c.Attempt, Epoch: c.Epoch, Base: c.Base, Ending: api.Ending_PERMANENT, Cause: kind + ": " + why.Error(),
		Outcome: o, Took: c.Took, Usage: c.Usage, Notes: c.Notes}
}

// RefuseReport tells the worker that its report belongs to a superseded attempt. A worker that was
// given up repeats the report on its next stream instead, where it may count.
func (x *Session) RefuseReport(c *record.Complete) {
	if !x.givenUp {
		x.revoke(c.Task, c.Attempt, "")
	}
}

// RequestChunks tells the worker that the farm does not have all chunks of its report. The worker
// then sends the chunks and the report again.
func (x *Session) RequestChunks(c *record.Complete) {
	x.link.Push(&api.Instruction{Do: &api.Instruction_Missing{Missing: &api.AttemptRef{Task: c.Task, Attempt: c.Attempt}}})
}

// lostReason returns the reason why the worker is lost, or "" if it is not.
func (x *Session) lostReason(t Times, now time.Time) string {
	switch {
	case !x.brokenSince.IsZero() && now.Sub(x.brokenSince) > t.Grace:
		return "its connection broke"
	case now.Sub(x.lastMessage) > t.Lease:
		return fmt.Sprintf("it was silent for %v", t.Lease)
	}
	return ""
}

// lostCommand returns the command that reports this worker as lost and names the attempts that
// had begun. A handler can end the worker's process before the worker reports that the attempt
// has begun. The command therefore lets the scheduler guess these attempts: such a worker
// begins an attempt as soon as it has a free slot.
func (x *Session) lostCommand(cause string) *record.WorkerLost {
	c := &record.WorkerLost{Worker: x.worker, Incarnation: x.incarnation, Guess: x.hasHandlers, Cause: cause}
	for _, id := range slices.Sorted(maps.Keys(x.began)) {
		c.Began = append(c.Began, record.AttemptRef{Task: id, Number: x.began[id]})
	}
	return c
}

// forgetNamespace tells the worker to drop its copy of a removed namespace. The home worker can
// have a copy from an earlier session, which versions lacks.
func (x *Session) forgetNamespace(e *record.Effect) {
	_, hasCopy := x.versions[e.Namespace]
	isHomeWorker := x.worker == e.Worker && x.incarnation == e.Incarnation
	if hasCopy || isHomeWorker {
		x.forgetCopy(e.Namespace)
	}
}

// settle tells the worker that its report was accepted, and records the new version of the worker's
// copy of the namespace.
func (x *Session) settle(e *record.Effect) {
	ref := &api.AttemptRef{Task: e.Task.ID, Attempt: e.Attempt}
	if e.Namespace != "" {
		x.versions[e.Namespace] = e.Version
		ref.Version = e.Version + 1 // plus 1, because 0 means unknown
	}
	x.forgetAttempt(e.Task.ID, e.Attempt)
	x.link.Push(&api.Instruction{Do: &api.Instruction_Settled{Settled: ref}})
}

// revoke tells the worker to abandon an attempt. The worker then also drops its copy of the
// attempt's namespace. space names that namespace, or is empty.
func (x *Session) revoke(task string, attempt uint32, space string) {
	delete(x.versions, space)
	x.forgetAttempt(task, attempt)
	x.link.Push(&api.Instruction{Do: &api.Instruction_Voided{Voided: &api.AttemptRef{Task: task, Attempt: attempt}}})
}

// forgetAttempt forgets an attempt, unless the worker has got a later one of the task.
func (x *Session) forgetAttempt(task string, attempt uint32) {
	if x.assigned[task] == attempt {
		delete(x.assigned, task)
		delete(x.began, task)
	}
}

func (x *Session) stop(task string, attempt uint32) {
	x.link.Push(&api.Instruction{Do: &api.Instruction_Stop{Stop: &api.AttemptRef{Task: task, Attempt: attempt}}})
}

// assign sends a task to the worker, with all data that the worker needs and does not have.
func (x *Session) assign(s *scheduler.State, t *record.Task) {
	// Home is empty unless the task is placed on a worker together with its namespace.
	a := &api.Assign{Task: t.ID, Attempt: t.Attempt, Namespace: t.Home(), Epoch: t.Epoch, Work: t.ReadBody(), Timeout: t.Timeout, Job: t.Job, Order: t.Order}
	a.Last = t.Failures >= t.Retries // no retry is left
	a.RunAt = s.RunAt(t)
	isCommand := t.Options != nil && t.Options.Work == string(kinds.Command)
	if !isCommand { // a command has no subtasks, and the search reads the state file
		a.SubtaskBase = s.SubtaskBase(t)
	}
	if x.hasHandlers {
		// Holds has the namespaces that no other task can change during the attempt.
		a.Now, a.Holds = s.Today(), t.QueuedIn()
	}
	a.HasCheckpoint, a.MayYield = s.HasCheckpoint(t.ID), apiconv.MayYield(t)
	d := s.WorkingCopyOf(t)
	a.GuestSlots, a.StretchSlots = uint32(d.NonLoopSlots), uint32(d.StoreIntervalSlots)
	if round, position, group := s.RoundOf(t); round > 0 {
		a.Step = x.stepPlace(round, position, group)
		a.Step.Stretch, a.Step.Draft, a.Step.Stores = d.StoreInterval, d.Count, d.Stores
		a.Step.OpensSprint, a.Step.ReportsSprint = d.OpensFastPath, d.ReportsFastPath
		if d.ReportsFastPath != 0 {
			x.tellEnd(d, round)
		}
		a.Step.MayRepeat, a.Step.FallsBack, a.Step.HasDefaultInterval = d.Cell != nil, d.FallsBack, d.IsDefault
		a.Step.SurvivesDrain = d.StoreInterval != 0
		// Lent has the fields of Work that a message inherits from its step or loop. Concatenated
		// messages decode as one, in which the task's own fields win.
		if len(d.Lent) > 0 {
			a.Work = slices.Concat(d.Lent, a.Work)
		}
	}
	if t.Options != nil {
		a.Kind, a.Folder = t.Options.Work, kinds.FolderIn(t.Options.Needs)
		a.Attached = apiconv.Attachments(t.Options.Attached)
		if a.Kind != "" { // neither a cell nor a handler
			a.By, a.Grants = t.Requester(), kinds.GrantsIn(t.Needs())
			a.Cluster = s.Cluster()
			x.permitDefaultFiles(s, t, a)
		}
		a.Resources, a.Duration = apiconv.Required(t.Requirements())
	}
	if isProgram(t) && t.Namespace != "" {
		addMethod(s, t, a)
	} else if t.Namespace != "" {
		a.Receivers = receiversOf(s.DeploymentOf(t.Namespace))
	}
	x.permitFeatures(t, a)
	a.MayCutLong = a.MayRenumber && s.Level >= since.LongChunks
	if d := t.Deadline(); d > 0 {
		a.Left = max(d-s.Clock, 1) // time until the deadline; 0 would mean none
	}
	if t.Job != "" && !x.hasHandlers && !x.knownJobs[t.Job] { // handlers need no program
		x.knownJobs[t.Job] = true
		a.Spec = jobDescription(s, t.Job)
		if j := s.Job(t.Job); j != nil {
			a.Spec.Attached = apiconv.Attachments(j.Attached)
		}
	}
	if t.FoldOf != "" { // only a fold task has a FoldOf
		addFoldInputs(s, t, a)
	}
	a.Feeds = feedsOf(s, t) // results of earlier jobs in a pipeline
	if !x.hasHandlers {     // handlers read results and variables through the API
		a.After = dependencies(s, t)
		if t.IsTransaction() {
			a.Shared = x.sharedNamespaces(s, t)
		}
	} else if x.traceOf != nil {
		a.Trace = x.traceOf(s, t)
	}
	if t.Home() != "" && s.Head(t.Namespace) == t { // only the first task of a namespace brings its content
		a.Load = x.namespaceUpdate(s, t.Namespace)
	}
	x.assigned[t.ID] = t.Attempt
	delete(x.began, t.ID)
	x.link.Push(&api.Instruction{Do: &api.Instruction_Assign{Assign: a}})
}

// permitFeatures sets the flags without which a worker of release 0.11 does not use a feature. The
// assignment must have its kind.
func (x *Session) permitFeatures(t *record.Task, a *api.Assign) {
	isMethod := isProgram(t) && t.Namespace != ""
	a.MayCheckpoint, a.MayBlameWorker, a.MayAttachArguments, a.KnowsSteps = true, true, true, true
	a.MayTie, a.MayRemove = isMethod, isMethod
	a.MayWait = x.hasHandlers
	a.MayCheckpointFiles = isProgram(t)
	a.MayKeepLargeFiles = a.Kind != ""
	a.MayRenumber = t.Namespace != "" || t.IsTransaction()
}

// Limits of the results that a cell gets from its dependencies, in bytes. Results beyond a
// limit are left out, and the cell gets the reason instead.
const (
	MaxDependencyBytes      = 8 << 20   // sum of all small results
	MaxLargeDependencyBytes = 128 << 20 // sum of all large results
)

// dependencies returns the results of a task's dependencies.
func dependencies(s *scheduler.State, t *record.Task) (out []*api.Dependency) {
	if t.Options == nil {
		return nil
	}
	size, large := 0, uint64(0)
	for _, id := range t.Options.After {
		d := &api.Dependency{Task: id, Missing: "it has expired"}
		if x := s.InputOf(t, id); x != nil {
			v := apiconv.Task(x)
			d.Value, d.Missing = v.Value, v.ValueMissing
			size += len(v.Value)
			if x.Options != nil && x.Options.Work == string(kinds.Command) {
				d.ResultType = argv.OutputType
			}
			if x.LargeResult != nil {
				large += x.LargeResult.Size
			}
			switch {
			case x.State == record.Cancelled:
				d.Missing = "it was cancelled"
			case v.Error != nil:
				d.Missing = "it failed: " + v.Error.Message
			case !x.State.Final():
				d.Missing = "it is " + v.State
			case size > MaxDependencyBytes:
				d.Missing = fmt.Sprintf("the results of all dependencies together have more than %d bytes", MaxDependencyBytes)
			case x.LargeResult != nil && large > MaxLargeDependencyBytes:
				d.Missing = fmt.Sprintf("the large results of all dependencies together have more than %d bytes", MaxLargeDependencyBytes)
			case x.LargeResult != nil:
				d.LargeResult = v.LargeResult
			case v.Value == nil && d.Missing == "":
				d.Missing = "it has no value"
			}
			if d.Missing != "" {
				d.Value = nil
			}
			if t.Options.Work == string(kinds.Program) && x.State == record.Succeeded {
				d.Encoded = v.Encoded
			}
		}
		out = append(out, d)
	}
	for _, d := range out { // the encoded results get only the space that the JSON has left
		if size+len(d.Encoded) > MaxDependencyBytes {
			d.Encoded = nil
		}
		size += len(d.Encoded)
	}
	return out
}

func jobDescription(s *scheduler.State, id string) *api.JobSpec {
	spec := &api.JobSpec{}
	if j := s.Job(id); j != nil {
		if err := proto.Unmarshal(j.Body, spec); err != nil {
			return &api.JobSpec{}
		}
	}
	return spec
}

// valueIsResult reports whether the value of a task is a result of its job. That is so if the tasks
// of the job have one input each, and t has the same kind and handler as the job.
func valueIsResult(s *scheduler.State, t *record.Task) bool {
	if t.Options == nil || t.State != record.Succeeded {
		return false
	}
	handler := kinds.HandlerIn(t.Options.Needs)
	k := kinds.Of(t.Options.Work, handler)
	if k.Has(kinds.Batch) {
		return false
	}
	spec := jobDescription(s, t.Job)
	return spec.Handler == handler && kinds.Of(spec.Kind, spec.Handler) == k
}

// namespaceUpdate returns the items that update the worker's copy of a namespace, or nil if the
// copy is current.
func (x *Session) namespaceUpdate(s *scheduler.State, space string) *api.Load {
	n := s.Namespace(space)
	have, ok := x.versions[space]
	if ok && have == n.Version {
		return nil
	}
	x.versions[space] = n.Version
	l := &api.Load{Version: n.Version}
	// Changes alone cannot express a removal, so they suffice only if the worker's copy is not
	// older than Cleared, the version in which an item was last removed.
	if ok && have < n.Version && have >= n.Cleared && have > 0 {
		l.Since = have
	}
	l.Items = itemsSince(s, space, l.Since)
	return l
}

// RevokedAtStart returns the number of attempts that the worker held when it connected, although
// they were no longer assigned to it.
func (x *Session) RevokedAtStart() int { return x.revokedAtStart }

// resync compares the attempts of a worker that has just connected with the state. It revokes the
// attempts that the worker holds without right, and then sends the tasks that it lacks.
//
// The order matters. A worker ignores the content that comes with a task while that namespace is in
// use. If the new task came first, it could run on the changes of a revoked attempt, and report
// before the revocation arrives.
func (x *Session) resync(s *scheduler.State, hello *api.Hello) {
	held := map[record.AttemptRef]bool{} // a stream can break between a new attempt of a task and the end of the old one
	for _, h := range hello.Holds {
		held[record.AttemptRef{Task: h.Task, Number: h.Attempt}] = true
	}
	assigned, outdated := s.Assigned(x.worker), maps.Clone(held)
	for _, t := range assigned {
		delete(outdated, record.AttemptRef{Task: t.ID, Number: t.Attempt})
	}
	x.revokedAtStart = len(outdated)
	for _, a := range slices.SortedFunc(maps.Keys(outdated), compareAttempts) {
		x.revoke(a.Task, a.Number, "")
	}
	for _, t := range assigned {
		if !held[record.AttemptRef{Task: t.ID, Number: t.Attempt}] {
			x.assign(s, t)
			continue
		}
		x.assigned[t.ID] = t.Attempt
		if t.Home() != "" && s.Head(t.Namespace) == t {
			x.versions[t.Namespace] = s.Namespace(t.Namespace).Version
		}
	}
	for _, t := range assigned { // includes the tasks that were only just sent
		if t.Cancelling {
			x.stop(t.ID, t.Attempt)
		}
	}
	x.recordBegun(hello.Began)
}

func compareAttempts(a, b record.AttemptRef) int {
	return cmp.Or(cmp.Compare(a.Task, b.Task), cmp.Compare(a.Number, b.Number))
}
