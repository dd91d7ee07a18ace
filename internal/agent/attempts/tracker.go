package attempts

import (
	"cmp"
	"container/list"
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/internal/work/superstep"
)

// MaxNameBytes is the greatest size of the names of all attempts, in bytes. The first
// message of a stream contains each name up to twice and must fit into api.MaxMessage. The
// worker returns further attempts.
const MaxNameBytes = 3 << 20

// Outbox takes the messages to the leader, like leaderstream.Outbox.
type Outbox interface {
	Started(*api.AttemptRef)
	Report(*api.Complete)
	ReportSoon(*api.Complete) // for reports that can wait for others
	Return(*api.AttemptRef)
	Forgot(namespace string)
	Checkpoint(*api.CheckpointRequest)
	Answer(encoded superstep.Encoding) // a superstep.Answer
}

// Tracker records the attempts of a worker. Create it with New.
type Tracker struct {
	Draining           bool   // return all further attempts, except for those that continue a working copy
	DropsWorkingCopies bool   // with Draining: return those too
	NoChunks           bool   // return attempts in namespaces with large values, because the worker cannot read them
	Returned           uint64 // number of returned attempts
	MemoryBytes        int64  // estimated memory of all namespaces, in bytes
	LoadedBytes        int64  // the same without the large variables that only the farm has
	Awaited            int64  // bytes for which an attempt waits until the working copies are stored
	Limits             WorkingCopyLimits
	Booked             BookedUse // as last measured

	out                Outbox
	slots              int
	now                time.Time // time of the event that the tracker is handling
	attempts           map[Key]*Attempt
	nameBytes          int    // size of the names of all attempts, up to MaxNameBytes
	lastSequence       uint64 // newest value of Attempt.sequence
	lanes              lanes  // for the ordinary slots
	pools              []*Pool
	delayedReports     int  // reports that have waited since the last urgent one
	hasNewWork         bool // an attempt has arrived since that report
	jobSpecs           jobSpecCache
	groups             groupSlots
	uploads            [Lanes][]*Attempt // attempts whose chunks must be uploaded, in order
	namespaces         map[string]*CachedNamespace
	recent             list.List // of *CachedNamespace, the most recently used one first
	pendingFetches     []*CachedNamespace
	lastContent        uint64            // newest value of CachedNamespace.Content
	checkpointCalls    []*CheckpointCall // in the order of their numbers
	lastCheckpointCall uint64            // number of the newest one
	reads              reads
	fastPaths          fastPaths

	workingCopies workingCopyMemory
	roundSizes    map[string]*roundSize // of loops with store intervals, by their first namespaces
	idleAskedAt   time.Time             // when the worker last asked the leader about idle working copies

}

// New returns a tracker for a worker with the given number of slots.
func New(out Outbox, slots int) *Tracker {
	t := &Tracker{out: out, slots: slots, attempts: map[Key]*Attempt{}, namespaces: map[string]*CachedNamespace{}}
	t.fastPaths.byNumber = map[uint64]*fastPath{}
	return t
}

// ---- a new stream ----

// FillHello adds the attempts to the first message of a new stream. It also drops the pieces of a
// fast-path batch that the previous stream has left incomplete.
func (t *Tracker) FillHello(h *api.Hello) {
	t.fastPaths.stream++
	t.fastPaths.pieces = superstep.Joiner{}
	for _, a := range t.Attempts() {
		h.Holds = append(h.Holds, a.Ref())
		if a.State != Waiting || a.standsInForCall {
			h.Began = append(h.Began, a.Ref())
		}
	}
}

// Resume repeats all messages that the previous leader may not have received.
func (t *Tracker) Resume() {
	list := t.Attempts()
	for _, a := range list {
		a.sent = false
	}
	for _, a := range list {
		switch {
		case a.State == Reported:
			t.sendReport(a)
		case a.State == Running, a.standsInForCall:
			t.out.Started(a.Ref())
		}
	}
	for _, c := range t.checkpointCalls {
		t.out.Checkpoint(c.Request)
	}
}

// Attempts returns all attempts that the leader knows. Reported ones are in the order of their
// reports.
func (t *Tracker) Attempts() []*Attempt {
	return slices.SortedFunc(maps.Values(t.attempts), compareSequence)
}

// attemptsAndCalls is like Attempts, and includes the calls of the fast path.
func (t *Tracker) attemptsAndCalls() []*Attempt {
	list := slices.AppendSeq(slices.Collect(maps.Values(t.attempts)), t.fastPaths.all())
	slices.SortFunc(list, compareSequence)
	return list
}

func compareSequence(a, b *Attempt) int { return cmp.Compare(a.sequence, b.sequence) }

// Count returns the number of attempts in a state, including the calls of the fast path.
func (t *Tracker) Count(state Phase) (n int) {
	for _, a := range t.attempts {
		if a.State == state {
			n++
		}
	}
	for a := range t.fastPaths.all() {
		if a.State == state {
			n++
		}
	}
	return n
}

// Len returns the number of attempts in all phases, including the calls of the fast path.
func (t *Tracker) Len() int { return len(t.attempts) + t.fastPaths.calls }

// ---- instructions of the leader ----

// Handle carries out an instruction. It returns false if the program of a job is missing, or if a
// batch is invalid. Then the worker needs a new stream, on which the leader sends the program
// again.
func (t *Tracker) Handle(instruction *api.Instruction, now time.Time) bool {
	t.now = now
	switch do := instruction.Do.(type) {
	case *api.Instruction_Assign:
		if do.Assign.Read == 0 { // no read, but the attempt of a task
			return t.assign(do.Assign)
		}
		t.assignRead(do.Assign)
	case *api.Instruction_Piece: // a piece of a fast-path batch
		return t.receivePiece(do.Piece)
	case *api.Instruction_EndRead:
		t.endRead(t.reads.byNumber[do.EndRead])
	case *api.Instruction_Settled:
		t.settle(t.attempts[keyOf(do.Settled)], do.Settled.GetVersion())
	case *api.Instruction_Voided:
		t.void(t.attempts[keyOf(do.Voided)])
	case *api.Instruction_Stop:
		t.stop(t.attempts[keyOf(do.Stop)])
	case *api.Instruction_Missing: // the farm lacks chunks of the report
		t.repeatReport(t.attempts[keyOf(do.Missing)])
	case *api.Instruction_Checkpoint:
		t.answerCheckpoint(do.Checkpoint)
	case *api.Instruction_DroppedDraft:
		t.dropWorkingCopy(do.DroppedDraft)
	case *api.Instruction_Forget:
		if ns := t.namespaces[do.Forget]; ns != nil {
			t.discardAttempts(ns)
			t.removeNamespace(ns)
		}
	}
	return true
}

// assign records a new attempt, and queues it or gives it back. It returns false if the program of
// its job is missing.
func (t *Tracker) assign(assign *api.Assign) bool {
	t.groups.saveOrFill(assign.Step)
	if assign.Spec != nil {
		t.jobSpecs.put(assign.Job, assign.Spec)
	}
	a := &Attempt{Key: Key{Task: assign.Task, Number: assign.Attempt}, Assign: assign, Work: &api.Work{}, Arrived: t.now, queuedAt: t.now, sequence: t.nextSequence()}
	if t.attempts[a.Key] != nil {
		return true // a new leader repeats assignments
	}
	t.attempts[a.Key] = a
	t.hasNewWork = true
	a.inStep = assign.Step != nil
	a.storeIntervalPlace = storeIntervalPlaceOf(assign)
	a.loopHasIntervals = a.InStoreInterval() || assign.Step.GetMayRepeat()
	t.nameBytes += a.nameBytes()
	if mapjob.DecodeWork(assign.Work, a.Work) != nil {
		a.Work = nil // the attempt will fail when its turn comes
	}
	if assign.Further != nil { // the further results of a fold are read like the products of a stage
		assign.Feeds = []*api.Feed{assign.Further}
	}
	a.Pooled = assign.Slots > 0 && assign.Namespace != ""
	t.lanes.arrive(a)
	if assign.Namespace != "" && !t.placeInNamespace(a) {
		t.Return(a)
		t.out.Forgot(assign.Namespace)
		return true
	}
	if assign.Job != "" && a.Work.GetHandler() == "" {
		a.JobSpec = t.jobSpecs.get(assign.Job)
		if a.JobSpec == nil {
			t.Return(a)
			return false
		}
	}
	a.readsOldVersion = a.Work.GetReadAt() != 0
	if assign.Shared != nil && assign.Shared.Follows == nil {
		a.receiveShared(assign.Shared)
	}
	switch {
	// The worker takes no further work, or the next api.Hello could not list all its attempts.
	case t.Draining && !t.staysInDrain(a), t.nameBytes > MaxNameBytes:
		t.Return(a)
	case assign.Shared.GetFollows() != nil: // a transaction that continues an earlier one (series.go)
		t.awaitPredecessor(a, t.attempts[keyOf(assign.Shared.Follows)])
	case a.Namespace == nil:
		t.pushNew(t.queueFor(a), candidate{attempt: a})
	case a.ReportsFastPath():
		t.awaitCalls(a)
		t.enqueue(a.Namespace)
	default:
		t.enqueue(a.Namespace)
	}
	return true
}

func (t *Tracker) nextSequence() uint64 {
	t.lastSequence++
	return t.lastSequence
}

// settle removes an attempt whose report the leader has accepted.
//
// versionPlusOne is the committed version of the namespace plus 1. The leader can treat a reported
// success as a failure, and then the namespace has stayed at a.Base. If no later attempt has used
// the changes, they are undone here. Otherwise the leader refuses the reports of the later attempts
// and loads the namespace again.
func (t *Tracker) settle(a *Attempt, versionPlusOne uint64) {
	if a == nil || a.State != Reported {
		return
	}
	t.remove(a)
	ns := a.Namespace
	if ns == nil {
		return
	}
	if a.report.Removes && ns.blockedBy == a {
		t.forget(ns)
		return
	}
	if i := slices.Index(ns.unsettled, a); i >= 0 {
		hasUncommittedChanges := a.undo != nil && versionPlusOne == a.Base+1
		isNewest := ns.running == nil && i == len(ns.unsettled)-1
		if hasUncommittedChanges && isNewest {
			t.undoFrom(ns, i)
		} else {
			ns.unsettled = slices.Delete(ns.unsettled, i, i+1)
		}
	}
	if ns.blockedBy == a {
		ns.blockedBy = nil
	}
	// The worker has exactly the committed version.
	if len(ns.unsettled) == 0 && versionPlusOne == ns.Version+1 {
		t.refreshReadCopy(ns)
	}
	t.enqueue(ns)
}

// forget drops a namespace whose content is void: the leader has answered a report that removes it,
// or has dropped its working copy. The waiting attempts build on that content, so they go back.
// That is also right if the leader has treated the removal as a failure.
func (t *Tracker) forget(ns *CachedNamespace) {
	t.returnQueue(ns)
	t.discardAttempts(ns)
	t.removeNamespace(ns)
	t.out.Forgot(ns.Name)
}

// void removes an attempt that is no longer wanted or whose report the leader has refused.
func (t *Tracker) void(a *Attempt) {
	switch {
	case a == nil:
		return
	case a.State == Running:
		t.discard(a)
	case a.State == Reported && a.InStoreInterval():
		t.voidInWorkingCopy(a)
	case a.State == Reported && a.Namespace != nil:
		t.undoReported(a)
	}
	t.remove(a)
}

// discard stops a running attempt. The worker will not report it.
func (t *Tracker) discard(a *Attempt) {
	if a != nil && a.State == Running {
		t.remove(a)
		a.execution.Discard()
	}
}

// DiscardRunning stops all running attempts. The worker will not report them.
func (t *Tracker) DiscardRunning() {
	for _, a := range t.attemptsAndCalls() {
		t.discard(a)
	}
}

// stop stops a running attempt, or returns one that has not started.
func (t *Tracker) stop(a *Attempt) {
	if a == nil {
		return
	}
	a.stopRequested = true
	switch a.State {
	case Waiting:
		// An attempt that stands in for a call of the fast path stays, and that call is stopped.
		if !t.stopCalls(a) {
			t.Return(a)
		}
	case Running:
		a.execution.Cancel()
	default: // it has already ended
	}
}

// Return gives an attempt back to the leader. The leader does not know a call of the fast path, so
// returning such a call loses its run instead.
func (t *Tracker) Return(a *Attempt) {
	t.remove(a)
	if a.OnFastPath {
		return
	}
	t.Returned++
	t.out.Return(a.Ref())
}

// remove removes an attempt about which the worker sends nothing more.
func (t *Tracker) remove(a *Attempt) {
	if ns := a.Namespace; ns != nil && a.State == Waiting {
		if i := slices.Index(ns.queue, a); i >= 0 {
			ns.queue = slices.Delete(ns.queue, i, i+1)
		}
	}
	if a.State == Reported {
		t.releaseFollower(a) // lets the next transaction of a series start
	} else if next := a.takeFollower(); next != nil {
		t.Return(next) // it will never get its namespaces
	}
	a.State = Removed
	t.removeCall(a)
	if a.storeBytes > 0 {
		t.endStore(a)
	}
	t.endCheckpointCalls(a)
	a.report.release()
	a.report.Changes = ItemDelta{}
	if t.attempts[a.Key] == a {
		delete(t.attempts, a.Key)
		t.nameBytes -= a.nameBytes()
		t.lanes.leave(a)
	}
}
