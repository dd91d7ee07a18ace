package leases

import (
	"time"

	"farm/internal/work/superstep"
	"farm/scheduler"
	"farm/scheduler/record"
)

// On the fast path, the rounds of a loop run outside the log. A round is a series of supersteps:
// first each member (a namespace of the loop's group) makes its call, then the direct messages of
// these calls are delivered, then the messages that those cause, and so on.
//
// The leader then only synchronises the workers and routes messages: for each superstep it sends
// one batch to each worker with calls, awaits one answer from each, and sorts their direct messages
// into the next batches. An answer also has call outputs: what the calls have printed or returned.
// The leader runs no rule of tasks. Whatever is unusual ends the fast-path run, and the log
// continues from its last superstep with ordinary tasks.
//
// The leader never has the only copy of a direct message. The sender's worker keeps each direct
// message until it gets the batch of a later superstep. If the fast-path run ends first, that
// worker submits the direct message to the log. So the leader can end a fast-path run at any
// moment, and drop its own copies. It does that when a call hangs, when a stream breaks, or when
// its memory is full.
//
//	fastpath.go         the supersteps of one fast-path run
//	fastpath_answer.go  answers arrive in pieces
//	fastpath_log.go     the commands for the log
//	fastpath_memory.go  the bound on the memory of all fast-path runs
//	fastpath_table.go   fast-path runs follow the state
//	fastpath_stream.go  batches on the stream of a worker

const (
	// longSuperstep is the time after which a superstep returns to the log, where people can see
	// and cancel its calls.
	longSuperstep = 5 * time.Second
	// longSuperstepInHandOver replaces longSuperstep while the leader wants to hand over.
	longSuperstepInHandOver = time.Second
	// maxSuperstepDirectMessages limits the direct messages of one superstep, including the direct
	// messages that stay on their workers. A larger superstep returns to the log, whose limits stop
	// an exchange that grows without end.
	maxSuperstepDirectMessages = 500_000
	// lastSuperstep is the last superstep that the fast path runs in one round. The log then
	// refuses a longer chain of messages.
	lastSuperstep = record.MaxMessageDepth - 1
)

// fastPathStage is the progress of a fast-path run on this leader.
type fastPathStage byte

const (
	awaitingWorkers   fastPathStage = iota // no superstep has begun, because a home worker has no session
	inSuperstep                            // answers are missing
	betweenSupersteps                      // the next superstep waits until the log has taken some call outputs
	ending                                 // the end or the loss is on its way to the log
	ended                                  // the log has the end or the loss
)

// fastPath is the leader's side of a fast-path run.
type fastPath struct {
	record.FastPathInfo // as the state had it at the last call of fastPathTable.syncWithState
	table               *fastPathTable
	stage               fastPathStage

	homeWorkers  []*homeWorker
	homeWorkerOf []*homeWorker // by the member's position in the group
	byWorker     map[string]*homeWorker

	place                      superstep.Place // the present round and superstep
	roundBegan, superstepBegan time.Time
	missingAnswers             int            // number of missing answers
	exit                       superstep.Exit // the strongest reason to end the fast-path run so far

	// These bytes are reserved in the memory budget of the table.
	sentBytes     int // for the batches of this superstep
	receivedBytes int // for its answers

	unlogged  unloggedProgress  // what the log has yet to learn
	endSentTo map[*Session]bool // sessions that have been told of the end
}

// homeWorker is a worker with members of a fast-path run.
type homeWorker struct {
	worker       string
	incarnation  uint64
	members      []string         // names of the namespaces
	hasBegun     bool             // it has got its first batch, which names its members
	isAwaited    bool             // its answer to the present superstep is missing
	pendingBatch *superstep.Batch // its last batch, until the leader has the call outputs of that superstep

	stopVotes      uint64                    // number of its members that have voted to stop, from its last answer
	localMessages  uint64                    // number of messages between its own members, which stay on the worker
	directMessages []superstep.DirectMessage // for its next batch
}

func (f *fastPath) isRunning() bool { return f.stage == inSuperstep || f.stage == betweenSupersteps }

// begin starts the first superstep, unless a home worker has no session yet.
func (f *fastPath) begin(state *scheduler.State, now time.Time) {
	f.homeWorkers = nil
	f.homeWorkerOf = make([]*homeWorker, len(f.Group))
	f.byWorker = map[string]*homeWorker{}
	for position, name := range f.Group {
		ns := state.Namespace(name)
		home := f.byWorker[ns.Worker]
		if home == nil {
			home = &homeWorker{worker: ns.Worker, incarnation: ns.Incarnation}
			if f.table.sessionOf(home) == nil {
				return
			}
			f.homeWorkers = append(f.homeWorkers, home)
			f.byWorker[ns.Worker] = home
		}
		home.members = append(home.members, name)
		f.homeWorkerOf[position] = home
	}
	f.roundBegan = now
	f.sendSuperstep(now)
}

// sendSuperstep starts the present superstep on the workers that have calls in it. A worker without
// a stream gets its batch when it connects.
func (f *fastPath) sendSuperstep(now time.Time) {
	f.stage, f.superstepBegan = inSuperstep, now
	for _, home := range f.homeWorkers {
		// In superstep 0 every member makes its call. Later, only workers with messages have calls.
		if f.place.Superstep > 0 && home.localMessages == 0 && len(home.directMessages) == 0 {
			continue
		}
		home.pendingBatch = &superstep.Batch{Place: f.place, Room: answerRoom, DirectMessages: home.directMessages}
		if !home.hasBegun {
			home.pendingBatch.Members = home.members
		}
		home.directMessages, home.localMessages = nil, 0
		home.hasBegun, home.isAwaited = true, true
		f.missingAnswers++
		if session := f.table.sessionOf(home); session != nil {
			session.sendBatch(home.pendingBatch)
		}
	}
}

// awaits reports whether the fast-path run lacks the answer of a home worker to a superstep.
func (f *fastPath) awaits(home *homeWorker, place superstep.Place) bool {
	return f.stage == inSuperstep && home.isAwaited && place == f.place
}

// takeAnswer continues the fast-path run with an awaited answer. size is the memory of that answer
// in bytes.
func (f *fastPath) takeAnswer(home *homeWorker, answer *superstep.Answer, size int, now time.Time) {
	if !f.isValidAnswer(home, answer) {
		f.loseStoreInterval("worker " + home.worker + " has sent an invalid answer")
		return
	}
	if !f.table.reserve(&f.receivedBytes, size) {
		f.endAsFull(now)
		return
	}
	home.isAwaited = false
	home.stopVotes, home.localMessages = answer.Votes, answer.Local
	f.exit = max(f.exit, answer.Exit) // the reasons are ordered by strength
	f.unlogged.directMessages += min(answer.Delivered, maxSuperstepDirectMessages)
	// If the answer ends the run, the worker keeps the call outputs, and reports them in tasks.
	if !answer.Exit.EndsSuperstep() {
		home.pendingBatch = nil
		f.keepCallOutputs(answer.CallOutputs)
	}
	for i := range answer.DirectMessages {
		to := f.homeWorkerOf[answer.DirectMessages[i].To]
		to.directMessages = append(to.directMessages, answer.DirectMessages[i])
	}
	f.missingAnswers--
	if f.missingAnswers == 0 {
		f.endSuperstep(now)
	}
}

// endAsFull ends the fast-path run in its present superstep, because that superstep exceeds the
// leader's limit of memory or of messages.
func (f *fastPath) endAsFull(now time.Time) {
	f.exit = max(f.exit, superstep.FullSuperstep)
	f.end(now)
}

// isValidAnswer reports whether all direct messages, call outputs and votes in an answer come from
// the members on its worker, and all direct messages go to members on other workers.
func (f *fastPath) isValidAnswer(home *homeWorker, answer *superstep.Answer) bool {
	isInGroup := func(position int) bool { return position >= 0 && position < len(f.homeWorkerOf) }
	isOwn := func(position int) bool { return isInGroup(position) && f.homeWorkerOf[position] == home }
	for i := range answer.DirectMessages {
		msg := &answer.DirectMessages[i]
		if !isOwn(msg.From) || !isInGroup(msg.To) || isOwn(msg.To) {
			return false
		}
	}
	for _, output := range answer.CallOutputs {
		if !isOwn(output.Position) || len(output.Outcome) > record.MaxOutcome {
			return false
		}
	}
	return answer.Votes <= uint64(len(home.members))
}

// endSuperstep follows the last answer of a superstep with the next superstep, the next round, or
// the end of the fast-path run.
func (f *fastPath) endSuperstep(now time.Time) {
	f.stage = betweenSupersteps
	f.table.release(&f.sentBytes)
	var votes, messages uint64
	batchBytes := 0 // bytes of the direct messages in the next batches, which the streams encode again
	for _, home := range f.homeWorkers {
		votes += home.stopVotes
		messages += min(home.localMessages, maxSuperstepDirectMessages+1) + uint64(len(home.directMessages))
		batchBytes += superstep.SizeOf(home.directMessages)
	}
	isRoundOver := messages == 0
	allVotedToStop := votes == uint64(len(f.Group))
	isLastRound := f.exit == superstep.AfterRound || allVotedToStop || f.hasReachedLastRound(now)
	if f.mustEndWithSuperstep(now) || (isRoundOver && isLastRound) {
		f.end(now)
		return
	}
	if f.unlogged.isBacklogged() {
		return // checkSuperstep tries again
	}
	if messages > maxSuperstepDirectMessages || !f.table.reserve(&f.sentBytes, batchBytes) {
		f.endAsFull(now)
		return
	}
	if isRoundOver {
		f.table.release(&f.receivedBytes)
		f.unlogged.slowest = max(f.unlogged.slowest, now.Sub(f.roundBegan))
		f.place.Round++
		f.place.Superstep = 0
		f.roundBegan = now
	} else {
		f.place.Superstep++
		// The direct messages point into the answers, whose memory therefore stays reserved.
		f.sentBytes += f.receivedBytes
		f.receivedBytes = 0
	}
	f.sendSuperstep(now)
}

// mustEndWithSuperstep reports whether the fast-path run must end even in the middle of a round.
func (f *fastPath) mustEndWithSuperstep(now time.Time) bool {
	// A user has stopped the loop and waits for a long round. Only tasks can be cancelled.
	delaysStop := f.Stops && now.Sub(f.roundBegan) >= longSuperstep
	return f.exit.EndsSuperstep() || f.EndsWithSuperstep || f.table.isHandingOver ||
		f.place.Superstep == lastSuperstep || delaysStop
}

// hasReachedLastRound reports whether the present round must be the last one of the fast-path run.
func (f *fastPath) hasReachedLastRound(now time.Time) bool {
	// Last is the last round of the run, and Until the log time from which no round begins.
	return f.EndsWithRound || f.place.Round >= f.Last || f.table.logTimeAt(now) >= f.Until
}

// checkSuperstep ends a superstep that takes too long, and continues a fast-path run that waits for
// the log.
func (f *fastPath) checkSuperstep(now time.Time) {
	limit := longSuperstep
	if f.table.isHandingOver {
		limit = longSuperstepInHandOver
	}
	switch {
	case f.stage == inSuperstep && now.Sub(f.superstepBegan) >= limit:
		f.end(now)
	case f.stage == betweenSupersteps:
		f.endSuperstep(now)
	}
}

// end gives the present superstep back to the log. The scheduler then assigns reporting tasks, with
// which the workers report the results of the run to the log.
func (f *fastPath) end(now time.Time) {
	end := &record.FastPathEnd{
		Superstep: f.place.Superstep,
		Elapsed:   int64(max(now.Sub(f.roundBegan), 0)),
		IsFull:    f.exit == superstep.FullSuperstep,
	}
	for _, home := range f.homeWorkers {
		if home.pendingBatch != nil { // the worker's reports must bring its call outputs
			end.Unheard = append(end.Unheard, home.worker)
		}
		if !home.isAwaited { // otherwise a new stream needs the batch
			home.pendingBatch = nil
		}
		home.directMessages = nil
	}
	f.table.release(&f.receivedBytes)
	f.stage = ending
	f.unlogged.end = end
}

// loseStoreInterval asks the log to drop the store interval, unless the fast-path run has already
// ended.
func (f *fastPath) loseStoreInterval(cause string) {
	if f.stage < ending {
		f.stage = ending
		f.unlogged.lostCause = cause
	}
}
