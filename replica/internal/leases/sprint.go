package leases

import (
	"time"

	"farm/internal/work/wave"
	"farm/scheduler"
	"farm/scheduler/record"
)

// In a sprint, the rounds of a loop run outside the log (scheduler/internal/loops/fastpath.go). The leader is then a
// barrier and a switch: for each wave it sends one batch to each worker with calls, awaits one answer from
// each, and sorts their letters into the next batches. It runs no rule of tasks. Whatever is unusual ends
// the sprint, and the log continues from its last wave.
//
// The leader never has the only copy of a letter. The sender's worker keeps each letter until it gets the
// batch of a later wave. If the sprint ends first, that worker submits the letter to the log. So the leader can
// end a sprint at any moment, and drop its own copies. It does that when a call hangs, when a stream breaks,
// or when its memory is full.
//
//	sprint.go          the waves of one sprint
//	sprint_answer.go   answers arrive in pieces
//	sprint_log.go      the commands for the log
//	sprint_memory.go   the bound on the memory of all sprints
//	sprint_table.go    sprints follow the state
//	sprint_stream.go   batches on the stream of a worker

const (
	// longWave is the time after which a wave returns to the log, where people can see and cancel its calls.
	longWave = 5 * time.Second
	// heldWave replaces longWave while the leader wants to hand over.
	heldWave = time.Second
	// maxWaveLetters limits the letters of one wave, including the letters that stay on their workers. A larger
	// wave returns to the log, whose limits stop an exchange that grows without end.
	maxWaveLetters = 500_000
	// lastWave is the last wave that a sprint runs in one round. The log then refuses a longer chain of messages.
	lastWave = record.MaxMessageDepth - 1
)

// sprintStage is the progress of a sprint on this leader.
type sprintStage byte

const (
	awaitingWorkers sprintStage = iota // no wave has begun, because a holder has no session
	inWave                             // answers are missing
	betweenWaves                       // the next wave waits until the log has taken some notes
	ending                             // the end or the loss is on its way to the log
	ended                              // the log has it
)

// sprint is the leader's side of a sprint.
type sprint struct {
	record.SprintInfo // from the last look at the state
	table             *sprintTable
	stage             sprintStage

	holders  []*holder
	holderOf []*holder // by position
	byWorker map[string]*holder

	place                 wave.Place
	roundBegan, waveBegan time.Time
	awaited               int       // answers
	exit                  wave.Exit // the strongest reason to end the sprint so far

	// sprintTable.used includes these bytes.
	sentBytes     int // for the batches of this wave
	receivedBytes int // for its answers

	news    sprintNews
	toldEnd map[*Session]bool
}

// holder is a worker with members of a sprint.
type holder struct {
	worker      string
	incarnation uint64
	members     []string
	hasBegun    bool
	isAwaited   bool
	unheard     *wave.Batch // its last batch, until the leader has the notes of that wave

	votes, local uint64        // from its last answer
	letters      []wave.Letter // for its next batch
}

func (p *sprint) isRunning() bool { return p.stage == inWave || p.stage == betweenWaves }

// begin starts the first wave, unless a holder has no session yet.
func (p *sprint) begin(s *scheduler.State, now time.Time) {
	p.holders, p.holderOf, p.byWorker = nil, make([]*holder, len(p.Group)), map[string]*holder{}
	for position, name := range p.Group {
		n := s.Namespace(name)
		h := p.byWorker[n.Worker]
		if h == nil {
			h = &holder{worker: n.Worker, incarnation: n.Incarnation}
			if p.table.sessionOf(h) == nil {
				return
			}
			p.holders, p.byWorker[n.Worker] = append(p.holders, h), h
		}
		h.members, p.holderOf[position] = append(h.members, name), h
	}
	p.roundBegan = now
	p.sendWave(now)
}

// sendWave starts the present wave on the workers that have calls in it. A worker without a stream
// gets its batch when it connects.
func (p *sprint) sendWave(now time.Time) {
	p.stage, p.waveBegan = inWave, now
	for _, h := range p.holders {
		if p.place.Wave > 0 && h.local == 0 && len(h.letters) == 0 {
			continue
		}
		h.unheard = &wave.Batch{Place: p.place, Room: answerRoom, Letters: h.letters}
		if !h.hasBegun {
			h.unheard.Members = h.members
		}
		h.letters, h.local = nil, 0
		h.hasBegun, h.isAwaited = true, true
		p.awaited++
		if x := p.table.sessionOf(h); x != nil {
			x.sendBatch(h.unheard)
		}
	}
}

// awaits reports whether the sprint lacks the answer of a holder to a wave.
func (p *sprint) awaits(h *holder, place wave.Place) bool {
	return p.stage == inWave && h.isAwaited && place == p.place
}

// takeAnswer continues the sprint with an awaited answer. size is the memory of that answer in bytes.
func (p *sprint) takeAnswer(h *holder, a *wave.Answer, size int, now time.Time) {
	if !p.isValid(h, a) {
		p.lose("worker " + h.worker + " has sent an invalid answer")
		return
	}
	if !p.table.reserve(&p.receivedBytes, size) {
		p.refuseAnswer(now)
		return
	}
	h.isAwaited, h.votes, h.local = false, a.Votes, a.Local
	p.exit = max(p.exit, a.Exit)
	p.news.letters += min(a.Delivered, maxWaveLetters)
	if !a.Exit.EndsWave() { // otherwise the worker keeps its notes for the reporting tasks
		h.unheard = nil
		p.keepNotes(a.Notes)
	}
	for i := range a.Letters {
		to := p.holderOf[a.Letters[i].To]
		to.letters = append(to.letters, a.Letters[i])
	}
	p.awaited--
	if p.awaited == 0 {
		p.endWave(now)
	}
}

// refuseAnswer ends the sprint in its present wave, because the memory has no space for an answer.
func (p *sprint) refuseAnswer(now time.Time) {
	p.exit = max(p.exit, wave.FullWave)
	p.end(now)
}

// isValid reports whether all letters, notes and votes in an answer come from the members on its worker.
func (p *sprint) isValid(h *holder, a *wave.Answer) bool {
	isInGroup := func(position int) bool { return position >= 0 && position < len(p.holderOf) }
	isOwn := func(position int) bool { return isInGroup(position) && p.holderOf[position] == h }
	for i := range a.Letters {
		if l := &a.Letters[i]; !isOwn(l.From) || !isInGroup(l.To) || isOwn(l.To) {
			return false
		}
	}
	for _, n := range a.Notes {
		if !isOwn(n.Position) || len(n.Outcome) > record.MaxOutcome {
			return false
		}
	}
	return a.Votes <= uint64(len(h.members))
}

// endWave follows the last answer of a wave with the next wave, the next round, or the end of the sprint.
func (p *sprint) endWave(now time.Time) {
	p.stage = betweenWaves
	p.table.release(&p.sentBytes)
	var votes, letters uint64
	copies := 0 // each stream encodes its batch
	for _, h := range p.holders {
		votes += h.votes
		letters += min(h.local, maxWaveLetters+1) + uint64(len(h.letters))
		copies += wave.SizeOf(h.letters)
	}
	delaysStop := p.Stops && now.Sub(p.roundBegan) >= longWave // only tasks can be cancelled
	mustEnd := p.exit.EndsWave() || p.EndsWithWave || p.table.isHeld || p.place.Wave == lastWave || delaysStop
	isLastRound := p.exit == wave.AfterRound || votes == uint64(len(p.Group)) || p.isDue(now)
	switch {
	case mustEnd, letters == 0 && isLastRound:
		p.end(now)
		return
	case p.news.isBacklogged():
		return
	case letters > maxWaveLetters, !p.table.reserve(&p.sentBytes, copies):
		p.refuseAnswer(now)
		return
	case letters > 0:
		p.place.Wave++
		p.sentBytes, p.receivedBytes = p.sentBytes+p.receivedBytes, 0 // the letters point into the answers
	default:
		p.table.release(&p.receivedBytes)
		p.news.slowest = max(p.news.slowest, now.Sub(p.roundBegan))
		p.place.Round, p.place.Wave, p.roundBegan = p.place.Round+1, 0, now
	}
	p.sendWave(now)
}

// isDue reports whether the present round must be the last one of the sprint.
func (p *sprint) isDue(now time.Time) bool {
	return p.EndsWithRound || p.place.Round >= p.Last || p.table.logTimeAt(now) >= p.Until
}

// checkWave ends a wave that takes too long, and continues a sprint that waits for the log.
func (p *sprint) checkWave(now time.Time) {
	limit := longWave
	if p.table.isHeld {
		limit = heldWave
	}
	switch {
	case p.stage == inWave && now.Sub(p.waveBegan) >= limit:
		p.end(now)
	case p.stage == betweenWaves:
		p.endWave(now)
	}
}

// end gives the present wave back to the log. The workers learn that from their reporting tasks.
func (p *sprint) end(now time.Time) {
	e := &record.SprintEnd{Wave: p.place.Wave, Elapsed: int64(max(now.Sub(p.roundBegan), 0)), IsFull: p.exit == wave.FullWave}
	for _, h := range p.holders {
		if h.unheard != nil {
			e.Unheard = append(e.Unheard, h.worker)
		}
		if !h.isAwaited { // otherwise a new stream needs the batch
			h.unheard = nil
		}
		h.letters = nil
	}
	p.table.release(&p.receivedBytes)
	p.stage, p.news.end = ending, e
}

// lose asks the log to drop the stretch, unless the sprint has already ended.
func (p *sprint) lose(cause string) {
	if p.stage < ending {
		p.stage, p.news.lost = ending, cause
	}
}
