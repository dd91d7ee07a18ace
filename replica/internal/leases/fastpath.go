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
// The leader is then a barrier and a switch: for each superstep it sends one batch to each worker
// with calls, awaits one answer from each, and sorts their direct messages into the next batches.
// It runs no rule of tasks. Whatever is unusual ends the fast-path run, and the log continues from
// its last superstep.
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
	// heldSuperstep replaces longSuperstep while the leader wants to hand over.
	heldSuperstep = time.Second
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
	ended                                  // the log has it
)

// fastPath is the leader's side of a fast-path run.
type fastPath struct {
	record.FastPathInfo // as the state had it at the last call of fastPathTable.follow
	table               *fastPathTable
	stage               fastPathStage

	homeWorkers  []*homeWorker
	homeWorkerOf []*homeWorker // by the member's position in the group
	byWorker     map[string]*homeWorker

	place                      superstep.Place // the present round and superstep
	roundBegan, superstepBegan time.Time
	awaited                    int            // number of missing answers
	exit                       superstep.Exit // the strongest reason to end the fast-path run so far

	// fastPathTable.used includes these bytes.
	sentBytes     int // for the batches of this superstep
	receivedBytes int // for its answers

	news    fastPathNews
	toldEnd map[*Session]bool // sessions that have been told of the end
}

// homeWorker is a worker with members of a fast-path run.
type homeWorker struct {
	worker      string
	incarnation uint64
	members     []string
	hasBegun    bool             // it has got its first batch, which names its members
	isAwaited   bool             // its answer to the present superstep is missing
	unheard     *superstep.Batch // its last batch, until the leader has the call outputs of that superstep

	votes, local   uint64                    // of its last answer: votes to stop, messages that stay on it
	directMessages []superstep.DirectMessage // for its next batch
}

func (p *fastPath) isRunning() bool { return p.stage == inSuperstep || p.stage == betweenSupersteps }

// begin starts the first superstep, unless a home worker has no session yet.
func (p *fastPath) begin(s *scheduler.State, now time.Time) {
	p.homeWorkers, p.homeWorkerOf, p.byWorker = nil, make([]*homeWorker, len(p.Group)), map[string]*homeWorker{}
	for position, name := range p.Group {
		n := s.Namespace(name)
		h := p.byWorker[n.Worker]
		if h == nil {
			h = &homeWorker{worker: n.Worker, incarnation: n.Incarnation}
			if p.table.sessionOf(h) == nil {
				return
			}
			p.homeWorkers, p.byWorker[n.Worker] = append(p.homeWorkers, h), h
		}
		h.members, p.homeWorkerOf[position] = append(h.members, name), h
	}
	p.roundBegan = now
	p.sendSuperstep(now)
}

// sendSuperstep starts the present superstep on the workers that have calls in it. A worker without
// a stream gets its batch when it connects.
func (p *fastPath) sendSuperstep(now time.Time) {
	p.stage, p.superstepBegan = inSuperstep, now
	for _, h := range p.homeWorkers {
		// In superstep 0 every member makes its call. Later, only workers with messages have calls.
		if p.place.Superstep > 0 && h.local == 0 && len(h.directMessages) == 0 {
			continue
		}
		h.unheard = &superstep.Batch{Place: p.place, Room: answerRoom, DirectMessages: h.directMessages}
		if !h.hasBegun {
			h.unheard.Members = h.members
		}
		h.directMessages, h.local = nil, 0
		h.hasBegun, h.isAwaited = true, true
		p.awaited++
		if x := p.table.sessionOf(h); x != nil {
			x.sendBatch(h.unheard)
		}
	}
}

// awaits reports whether the fast-path run lacks the answer of a home worker to a superstep.
func (p *fastPath) awaits(h *homeWorker, place superstep.Place) bool {
	return p.stage == inSuperstep && h.isAwaited && place == p.place
}

// takeAnswer continues the fast-path run with an awaited answer. size is the memory of that answer
// in bytes.
func (p *fastPath) takeAnswer(h *homeWorker, a *superstep.Answer, size int, now time.Time) {
	if !p.isValid(h, a) {
		p.lose("worker " + h.worker + " has sent an invalid answer")
		return
	}
	if !p.table.reserve(&p.receivedBytes, size) {
		p.refuseAnswer(now)
		return
	}
	h.isAwaited, h.votes, h.local = false, a.Votes, a.Local
	p.exit = max(p.exit, a.Exit) // the reasons are ordered by strength
	p.news.directMessages += min(a.Delivered, maxSuperstepDirectMessages)
	// Call outputs are what the calls have printed or returned. If the answer ends the run, the
	// worker keeps them instead, and reports them in tasks.
	if !a.Exit.EndsSuperstep() {
		h.unheard = nil
		p.keepCallOutputs(a.CallOutputs)
	}
	for i := range a.DirectMessages {
		to := p.homeWorkerOf[a.DirectMessages[i].To]
		to.directMessages = append(to.directMessages, a.DirectMessages[i])
	}
	p.awaited--
	if p.awaited == 0 {
		p.endSuperstep(now)
	}
}

// refuseAnswer ends the fast-path run in its present superstep, because the memory has no space for
// an answer.
func (p *fastPath) refuseAnswer(now time.Time) {
	p.exit = max(p.exit, superstep.FullSuperstep)
	p.end(now)
}

// isValid reports whether all direct messages, call outputs and votes in an answer come from the
// members on its worker.
func (p *fastPath) isValid(h *homeWorker, a *superstep.Answer) bool {
	isInGroup := func(position int) bool { return position >= 0 && position < len(p.homeWorkerOf) }
	isOwn := func(position int) bool { return isInGroup(position) && p.homeWorkerOf[position] == h }
	for i := range a.DirectMessages {
		if l := &a.DirectMessages[i]; !isOwn(l.From) || !isInGroup(l.To) || isOwn(l.To) {
			return false
		}
	}
	for _, n := range a.CallOutputs {
		if !isOwn(n.Position) || len(n.Outcome) > record.MaxOutcome {
			return false
		}
	}
	return a.Votes <= uint64(len(h.members))
}

// endSuperstep follows the last answer of a superstep with the next superstep, the next round, or
// the end of the fast-path run.
func (p *fastPath) endSuperstep(now time.Time) {
	p.stage = betweenSupersteps
	p.table.release(&p.sentBytes)
	var votes, messages uint64
	copies := 0 // bytes of the direct messages in the next batches, which the streams encode again
	for _, h := range p.homeWorkers {
		votes += h.votes
		messages += min(h.local, maxSuperstepDirectMessages+1) + uint64(len(h.directMessages))
		copies += superstep.SizeOf(h.directMessages)
	}
	// A user has stopped the loop and waits for a long round. Only tasks can be cancelled.
	delaysStop := p.Stops && now.Sub(p.roundBegan) >= longSuperstep
	mustEnd := p.exit.EndsSuperstep() || p.EndsWithSuperstep || p.table.isHeld || p.place.Superstep == lastSuperstep || delaysStop
	// The worker asks for the end, all members have voted to stop, or the run is over anyway.
	isLastRound := p.exit == superstep.AfterRound || votes == uint64(len(p.Group)) || p.isDue(now)
	switch {
	case mustEnd, messages == 0 && isLastRound:
		p.end(now)
		return
	case p.news.isBacklogged(): // checkSuperstep tries again
		return
	case messages > maxSuperstepDirectMessages, !p.table.reserve(&p.sentBytes, copies):
		p.refuseAnswer(now)
		return
	case messages > 0: // the next superstep of this round
		p.place.Superstep++
		p.sentBytes, p.receivedBytes = p.sentBytes+p.receivedBytes, 0 // the direct messages point into the answers
	default: // the next round
		p.table.release(&p.receivedBytes)
		p.news.slowest = max(p.news.slowest, now.Sub(p.roundBegan))
		p.place.Round, p.place.Superstep, p.roundBegan = p.place.Round+1, 0, now
	}
	p.sendSuperstep(now)
}

// isDue reports whether the present round must be the last one of the fast-path run.
func (p *fastPath) isDue(now time.Time) bool {
	// Last is the last round of the run, and Until the log time from which no round begins.
	return p.EndsWithRound || p.place.Round >= p.Last || p.table.logTimeAt(now) >= p.Until
}

// checkSuperstep ends a superstep that takes too long, and continues a fast-path run that waits for
// the log.
func (p *fastPath) checkSuperstep(now time.Time) {
	limit := longSuperstep
	if p.table.isHeld {
		limit = heldSuperstep
	}
	switch {
	case p.stage == inSuperstep && now.Sub(p.superstepBegan) >= limit:
		p.end(now)
	case p.stage == betweenSupersteps:
		p.endSuperstep(now)
	}
}

// end gives the present superstep back to the log. The scheduler then assigns reporting tasks, with
// which the workers report the results of the run to the log.
func (p *fastPath) end(now time.Time) {
	e := &record.FastPathEnd{Superstep: p.place.Superstep, Elapsed: int64(max(now.Sub(p.roundBegan), 0)), IsFull: p.exit == superstep.FullSuperstep}
	for _, h := range p.homeWorkers {
		if h.unheard != nil {
			e.Unheard = append(e.Unheard, h.worker)
		}
		if !h.isAwaited { // otherwise a new stream needs the batch
			h.unheard = nil
		}
		h.directMessages = nil
	}
	p.table.release(&p.receivedBytes)
	p.stage, p.news.end = ending, e
}

// lose asks the log to drop the store interval, unless the fast-path run has already ended.
func (p *fastPath) lose(cause string) {
	if p.stage < ending {
		p.stage, p.news.lost = ending, cause
	}
}
