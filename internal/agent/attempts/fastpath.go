package attempts

import (
	"cmp"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

// On the fast path, the rounds of a store interval run without tasks (see package superstep). The
// tracker then creates the attempts itself, and they are named calls. They take slots, processes
// and working copies like all other attempts, but the leader never hears of them. Their reports
// stay here.
//
// One use of the fast path is a run, and its namespaces are the members. An ordinary task opens the
// run in each member. The leader then sends a batch for each superstep, and finally another task
// reports the member's last round. Messages to users say "sprint" for a run, and "wave" for a
// superstep.
//
// A working copy counts its tasks, so that the leader can detect outdated variables. It does not
// count calls, because the leader does not know them. Instead, the task that reports a run must
// directly follow the task that has opened the run. Any task between them loses the working copy,
// and so does a missing or repeated superstep.
//
//	fastpath.go            joining, leaving and losing a fast-path run
//	fastpath_superstep.go  the leader's batches, and the answers
//	fastpath_call.go       the calls of a member
//	fastpath_message.go    which messages can pass outside the log
//	fastpath_flood.go      the limits on the direct messages of a superstep
//	fastpath_files.go      the files of direct messages
//	fastpath_output.go     output and values for the loop history
//	fastpath_report.go     the task that brings the last round back into the log

// fastPaths is the part of a Tracker that runs the fast path.
type fastPaths struct {
	byNumber map[uint64]*fastPath
	calls    int              // number of waiting and running calls, which are not in Tracker.attempts
	stream   uint64           // number of the present stream to the leader
	pieces   superstep.Joiner // joins the pieces of a batch on the present stream
}

// fastPath is this worker's share of one run on the fast path. It exists for as long as it has a
// member.
type fastPath struct {
	number  uint64
	members []*member // from the first superstep on, in the order of their positions

	// The first superstep sets these fields.
	byPosition []*member // has nil for the members on other workers
	positions  map[string]int

	place          superstep.Place // of the last superstep on this worker
	maxAnswerBytes uint64          // greatest size of the answer, as the batch of that superstep states it
	stream         uint64          // on which that batch has arrived

	busyMembers  int            // members that have a call
	delivered    uint64         // direct messages of the superstep
	exit         superstep.Exit // the strongest reason so far to leave the fast path
	ended        bool           // the leader has sent superstep.End
	answerUnused bool           // the leader lacks the call outputs of the last superstep

	// These fields describe the direct messages that the superstep has sent to members on this
	// worker.
	localCount uint64 // their number
	localBytes int
	lastLocal  superstep.DirectMessage

	sentCounts sentCounts // by the members on this worker, in the last superstep

	// These lists are empty between two uses. They only save allocations.
	outgoing []superstep.DirectMessage   // for answerIfDone
	senders  [][]superstep.DirectMessage // for deliver
}

// hasBegun reports whether a call may have changed a working copy.
func (f *fastPath) hasBegun() bool { return f.byPosition != nil }

// member is a namespace on the fast path.
type member struct {
	fastPath  *fastPath
	ns        *CachedNamespace
	position  int
	templates // the assignment and the work that its calls reuse

	call     *Attempt // nil between two supersteps
	reporter *Attempt // the reporting task, if it has arrived during a call
	usage    api.Usage

	// These fields describe the present round.
	report Report   // of the part, or of the call that has failed
	files  []Report // of the direct messages that have created files
	failed bool
	voted  bool // a call has called farm.VoteToStop

	// These fields describe the last superstep.
	inbox          []superstep.DirectMessage
	inboxDone      int                       // direct messages of the inbox that earlier calls have delivered
	sent           []*api.Submit             // all subtasks
	directMessages []superstep.DirectMessage // the same subtasks, as far as they are direct messages
	callOutputs    callOutputs
}

// openingWait is the extra time for which a task that opens a fast-path run waits for a slot. The
// scheduler has put the member beside its neighbours. If the worker returned the task, the member
// could run elsewhere for the whole store interval.
const openingWait = 5 * time.Second

// openingTime returns openingWait if a task that opens a run is next in the namespace, and
// otherwise 0.
func (ns *CachedNamespace) openingTime() time.Duration {
	if len(ns.queue) > 0 && ns.queue[0].opensRun != noRun {
		return openingWait
	}
	return 0
}

// openFastPath ends a task that opens a fast-path run, and makes its namespace a member.
func (t *Tracker) openFastPath(a *Attempt) {
	assign, work, ns := a.Assign, a.Work, a.Namespace // Finish clears a.Assign and a.Work
	t.finishWithoutExecutor(a, a.reportWithoutCode())
	run := t.fastPaths.byNumber[a.opensRun]
	if run == nil {
		run = &fastPath{number: a.opensRun}
		t.fastPaths.byNumber[run.number] = run
	}
	if run.hasBegun() {
		ns.loseWorkingCopy("the namespace has joined a sprint after its first wave")
		return
	}
	ns.fastPathMember = &member{fastPath: run, ns: ns, position: int(assign.Step.Position), templates: templatesOf(assign, work)}
	run.members = append(run.members, ns.fastPathMember)
}

// reportWithoutCode returns the success of an attempt that leaves its working copy as it is.
func (a *Attempt) reportWithoutCode() Report {
	r := Report{Complete: &api.Complete{Ending: api.Ending_SUCCESS, Outcome: &api.Outcome{}}}
	a.keepStatefulProcess(&r)
	return r
}

// keepStatefulProcess completes the report of an attempt that has needed no process.
func (a *Attempt) keepStatefulProcess(r *Report) {
	r.Process = a.StatefulProcess()
	r.Kept = r.Process != nil
	// The process is unchanged, so its last measurements still hold.
	r.Held, r.Resident = a.Namespace.memory.held, a.Namespace.memory.resident
}

// bindMembers sets the members of a run to those that its first batch names, and reports whether
// all of them are here. Any other member loses its working copy.
func (t *Tracker) bindMembers(run *fastPath, batch *superstep.Batch) bool {
	step := run.members[0].partAssign.Step
	named := make([]*member, 0, len(run.members))
	byPosition := make([]*member, len(step.Group))
	for _, name := range batch.Members {
		ns := t.namespaces[name]
		if ns == nil || ns.fastPathMember == nil || ns.fastPathMember.fastPath != run {
			return false
		}
		m := ns.fastPathMember
		// The conversion also rejects a negative position.
		isInGroup := uint(m.position) < uint(len(step.Group)) && step.Group[m.position] == name
		hasSamePlace := len(m.partAssign.Step.Group) == len(step.Group) && m.partAssign.Step.Round == batch.Round
		if !isInGroup || !hasSamePlace || byPosition[m.position] != nil {
			return false
		}
		named = append(named, m)
		byPosition[m.position] = m
	}
	if len(named) == 0 {
		return false
	}
	for _, m := range slices.Clone(run.members) {
		isNamed := uint(m.position) < uint(len(byPosition)) && byPosition[m.position] == m
		if !isNamed {
			t.loseMember(m, "the namespace has moved to another worker")
		}
	}
	slices.SortFunc(named, func(a, b *member) int { return cmp.Compare(a.position, b.position) })
	run.members, run.byPosition = named, byPosition
	run.positions = make(map[string]int, len(step.Group))
	for position, name := range step.Group {
		run.positions[name] = position
	}
	return true
}

// leaveFastPathForTask takes a member out of its fast-path run, because an ordinary task is about
// to run in its namespace.
func (t *Tracker) leaveFastPathForTask(m *member) {
	if m.fastPath.hasBegun() {
		t.loseMember(m, "a task has come before the report of a sprint")
		return
	}
	t.leaveFastPath(m) // no superstep has run, so the working copy stays valid
}

// loseMember gives up the working copy of a member. While supersteps run, the other members depend
// on its direct messages, so the whole run is lost.
func (t *Tracker) loseMember(m *member, cause string) {
	if run := m.fastPath; run.hasBegun() && !run.ended {
		t.loseFastPath(run, cause)
		return
	}
	t.dropMember(m, cause)
}

// loseFastPath gives up all working copies of a fast-path run, and tells the leader.
func (t *Tracker) loseFastPath(run *fastPath, cause string) {
	t.dropFastPath(run, cause)
	t.sendAnswer(run, &superstep.Answer{Place: superstep.Place{FastPath: run.number}, Lost: cause})
}

// dropFastPath is like loseFastPath, but does not tell the leader.
func (t *Tracker) dropFastPath(run *fastPath, cause string) {
	for len(run.members) > 0 {
		t.dropMember(run.members[len(run.members)-1], cause)
	}
}

// dropMember stops the call of a member, and loses its working copy.
func (t *Tracker) dropMember(m *member, cause string) {
	m.ns.loseWorkingCopy(cause)
	t.updateMemory(m.ns)
	t.leaveFastPath(m)
	if a := m.call; a != nil {
		t.fastPaths.detachCall(m)
		t.discard(a)
		t.remove(a)
	}
}

// leaveFastPath makes a member an ordinary working copy again.
func (t *Tracker) leaveFastPath(m *member) {
	run := m.fastPath
	m.ns.fastPathMember = nil
	m.report.release()
	releaseAll(m.files)
	i := slices.Index(run.members, m)
	run.members = slices.Delete(run.members, i, i+1)
	if len(run.members) == 0 {
		delete(t.fastPaths.byNumber, run.number)
	}
}
