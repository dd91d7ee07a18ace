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
	stream   uint64           // counts the streams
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

	at     superstep.Place // of the last superstep on this worker
	room   uint64          // greatest size of the answer, as the batch of that superstep states it
	stream uint64          // on which that batch has arrived

	busy      int            // members that have a call
	delivered uint64         // direct messages of the superstep
	exit      superstep.Exit // the strongest reason so far to leave the fast path
	ended     bool           // the leader has sent superstep.End
	unheard   bool           // the leader lacks the call outputs of the last superstep

	// These fields describe the direct messages that the superstep has sent to members on this
	// worker.
	local      uint64 // their number
	localBytes int
	lastLocal  superstep.DirectMessage

	sent sentCounts // by the members on this worker, in the last superstep

	// These lists are empty between two uses. They only save allocations.
	outgoing []superstep.DirectMessage   // for answerIfDone
	senders  [][]superstep.DirectMessage // for deliver
}

// hasBegun reports whether a call may have changed a working copy.
func (s *fastPath) hasBegun() bool { return s.byPosition != nil }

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
	begun          int                       // direct messages of the inbox that earlier calls have delivered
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
	if len(ns.queue) > 0 && ns.queue[0].opens != 0 { // it is the number of the run to open
		return openingWait
	}
	return 0
}

// openFastPath ends a task that opens a fast-path run, and makes its namespace a member.
func (t *Tracker) openFastPath(a *Attempt) {
	in, work, ns := a.Assign, a.Work, a.Namespace
	t.endUnrun(a, a.reportWithoutCode())
	s := t.fastPaths.byNumber[a.opens]
	if s == nil {
		s = &fastPath{number: a.opens}
		t.fastPaths.byNumber[s.number] = s
	}
	if s.hasBegun() {
		ns.loseWorkingCopy("the namespace has joined a sprint after its first wave")
		return
	}
	ns.fastPathMember = &member{fastPath: s, ns: ns, position: int(in.Step.Position), templates: templatesOf(in, work)}
	s.members = append(s.members, ns.fastPathMember)
}

// reportWithoutCode returns the success of an attempt that leaves its working copy as it is.
func (a *Attempt) reportWithoutCode() Report {
	r := Report{Complete: &api.Complete{Ending: api.Ending_SUCCESS, Outcome: &api.Outcome{}}}
	a.keepStatefulProcess(&r)
	return r
}

// keepStatefulProcess completes the report of an attempt that has needed no process.
func (a *Attempt) keepStatefulProcess(r *Report) {
	r.Process, r.Kept = a.StatefulProcess(), a.StatefulProcess() != nil
	// The process is unchanged, so its last measurements still hold.
	r.Held, r.Resident = a.Namespace.memory.held, a.Namespace.memory.resident
}

// gather finds the members that the first batch names, and reports whether all are here. A batch is
// the leader's order to run one superstep.
func (t *Tracker) gather(s *fastPath, b *superstep.Batch) bool {
	place := s.members[0].part.Step
	named, byPosition := make([]*member, 0, len(s.members)), make([]*member, len(place.Group))
	for _, name := range b.Members {
		ns := t.namespaces[name]
		if ns == nil || ns.fastPathMember == nil || ns.fastPathMember.fastPath != s {
			return false
		}
		m := ns.fastPathMember
		// The conversion also rejects a negative position.
		isInGroup := uint(m.position) < uint(len(place.Group)) && place.Group[m.position] == name
		hasSamePlace := len(m.part.Step.Group) == len(place.Group) && m.part.Step.Round == b.Round
		if !isInGroup || !hasSamePlace || byPosition[m.position] != nil {
			return false
		}
		named, byPosition[m.position] = append(named, m), m
	}
	if len(named) == 0 {
		return false
	}
	for _, m := range slices.Clone(s.members) {
		if uint(m.position) >= uint(len(byPosition)) || byPosition[m.position] != m {
			t.loseMember(m, "the namespace has moved to another worker")
		}
	}
	slices.SortFunc(named, func(a, b *member) int { return cmp.Compare(a.position, b.position) })
	s.members, s.byPosition, s.positions = named, byPosition, make(map[string]int, len(place.Group))
	for position, name := range place.Group {
		s.positions[name] = position
	}
	return true
}

// meetFastPath takes a member out of its fast-path run, because an ordinary task is about to run in
// its namespace.
func (t *Tracker) meetFastPath(m *member) {
	if m.fastPath.hasBegun() {
		t.loseMember(m, "a task has come before the report of a sprint")
		return
	}
	t.leaveFastPath(m) // no superstep has run, so the working copy stays valid
}

// loseMember gives up the working copy of a member. While supersteps run, the other members depend
// on its direct messages.
func (t *Tracker) loseMember(m *member, cause string) {
	if s := m.fastPath; s.hasBegun() && !s.ended {
		t.loseFastPath(s, cause)
		return
	}
	t.dropMember(m, cause)
}

// loseFastPath gives up all working copies of a fast-path run, and tells the leader.
func (t *Tracker) loseFastPath(s *fastPath, cause string) {
	t.dropFastPath(s, cause)
	t.answer(s, &superstep.Answer{Place: superstep.Place{FastPath: s.number}, Lost: cause})
}

func (t *Tracker) dropFastPath(s *fastPath, cause string) {
	for len(s.members) > 0 {
		t.dropMember(s.members[len(s.members)-1], cause)
	}
}

// dropMember stops the call of a member, and loses its working copy.
func (t *Tracker) dropMember(m *member, cause string) {
	m.ns.loseWorkingCopy(cause)
	t.updateMemory(m.ns)
	t.leaveFastPath(m)
	if a := m.call; a != nil {
		t.fastPaths.takeCall(m)
		t.discard(a)
		t.remove(a)
	}
}

// leaveFastPath makes a member an ordinary working copy again.
func (t *Tracker) leaveFastPath(m *member) {
	s := m.fastPath
	m.ns.fastPathMember = nil
	m.report.release()
	releaseAll(m.files)
	i := slices.Index(s.members, m)
	s.members = slices.Delete(s.members, i, i+1)
	if len(s.members) == 0 {
		delete(t.fastPaths.byNumber, s.number)
	}
}
