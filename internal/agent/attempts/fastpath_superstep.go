package attempts

import (
	"cmp"
	"slices"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

// For each superstep, the leader sends a batch: the order to run it, with the direct messages from
// other workers. The worker makes the calls, and sends one answer with its messages for other
// workers. Messages between two members on this worker are called local, and never leave it.

// receivePiece handles a piece of a batch. It returns false if the batch is invalid.
func (t *Tracker) receivePiece(p *api.WavePiece) bool {
	whole, err := t.fastPaths.pieces.Add(p.GetData(), p.GetRest(), superstep.MaxBytes)
	if whole == nil { // more pieces follow, or the piece is invalid
		return err == nil
	}
	b, err := superstep.DecodeBatch(whole)
	if err != nil {
		return false
	}
	t.followBatch(b)
	return true
}

func (t *Tracker) followBatch(b *superstep.Batch) {
	s := t.fastPaths.byNumber[b.FastPath]
	isOver := s == nil || s.ended
	switch {
	case isOver && b.Order == superstep.Run:
		refusal := superstep.Answer{Place: b.Place, Lost: "the worker lacks the rounds since the last store"}
		t.out.Answer(refusal.Encode())
	case s != nil && b.Order == superstep.Abandon:
		t.dropFastPath(s, "the leader has given up the sprint")
	case isOver: // the run has ended, and the order needs no answer
	case b.Order == superstep.End:
		t.endFastPath(s, b)
	default:
		s.stream = t.fastPaths.stream
		t.runSuperstep(s, b)
	}
}

// runSuperstep begins the superstep of a batch, unless that has happened.
func (t *Tracker) runSuperstep(s *fastPath, b *superstep.Batch) {
	switch {
	// The superstep has already begun.
	case b.Order == superstep.Repeat && s.hasBegun() && b.Place == s.at:
	case !s.isFollowedBy(b): // a new leader can begin a fast-path run that its predecessor has run
		t.loseFastPath(s, "the leader has sent a wave out of turn")
	case !s.hasBegun() && !t.gather(s, b):
		t.loseFastPath(s, "the worker lacks a namespace of the sprint")
	case slices.ContainsFunc(b.DirectMessages, s.isMisdirected):
		t.loseFastPath(s, "the leader has sent a letter to the wrong worker")
	case t.Draining && t.DropsWorkingCopies:
		t.loseFastPath(s, "the worker has stopped")
	default:
		t.beginSuperstep(s, b)
	}
}

// isFollowedBy reports whether a batch is a valid successor of the last one. A worker gets no batch
// for a superstep in which it has no calls, so the numbers of the supersteps can have gaps.
func (s *fastPath) isFollowedBy(b *superstep.Batch) bool {
	switch {
	case s.busy > 0, s.exit.EndsSuperstep(): // the last superstep still runs, or has ended the run
		return false
	case b.Superstep == 0 && len(b.DirectMessages) > 0:
		return false
	case !s.hasBegun():
		return b.Superstep == 0
	case len(b.Members) > 0: // only the first batch names the members
		return false
	case s.local > 0: // local messages wait, so no superstep can be skipped
		return b.Round == s.at.Round && b.Superstep == s.at.Superstep+1
	case b.Superstep == 0:
		return b.Round == s.at.Round+1 && s.exit == superstep.NoExit
	}
	return b.Round == s.at.Round && b.Superstep > s.at.Superstep
}

// isMisdirected reports whether a direct message of a batch does not lead from another worker to
// this one.
func (s *fastPath) isMisdirected(l superstep.DirectMessage) bool {
	size := uint(len(s.byPosition))
	isInGroup := uint(l.From) < size && uint(l.To) < size
	return !isInGroup || s.byPosition[l.From] != nil || s.byPosition[l.To] == nil
}

func (t *Tracker) beginSuperstep(s *fastPath, b *superstep.Batch) {
	s.at, s.room = b.Place, b.Room
	s.delivered = s.local + uint64(len(b.DirectMessages))
	s.deliver(b.DirectMessages)
	s.forgetSuperstep()
	for _, m := range s.members {
		if b.Superstep == 0 {
			// The old report needs no release, because files would have ended the run.
			m.report, m.voted = Report{}, false
		}
		if b.Superstep == 0 || len(m.inbox) > 0 {
			s.busy++
			t.queueCall(m)
		}
	}
	t.answerIfDone(s)
}

// deliver fills the inboxes in the order of the senders' positions, and then in the order of
// sending. It sorts whole lists of one sender, because there are far fewer lists than messages.
func (s *fastPath) deliver(remote []superstep.DirectMessage) {
	senders := s.senders[:0]
	for len(remote) > 0 {
		n := 1
		for n < len(remote) && remote[n].From == remote[0].From {
			n++
		}
		senders, remote = append(senders, remote[:n]), remote[n:]
	}
	for _, m := range s.members {
		if len(m.directMessages) > 0 && s.local > 0 {
			senders = append(senders, m.directMessages)
		}
	}
	slices.SortStableFunc(senders, func(a, b []superstep.DirectMessage) int { return cmp.Compare(a[0].From, b[0].From) })
	for _, list := range senders {
		for i := range list {
			if m := s.byPosition[list[i].To]; m != nil {
				m.inbox = append(m.inbox, list[i])
			}
		}
	}
	s.senders = emptied(senders)
}

// forgetSuperstep drops what the last superstep has sent and printed, because a later superstep has
// begun.
func (s *fastPath) forgetSuperstep() {
	s.local, s.localBytes, s.lastLocal = 0, 0, superstep.DirectMessage{}
	s.sent.reset()
	for _, m := range s.members {
		m.sent, m.directMessages, m.callOutputs = emptied(m.sent), emptied(m.directMessages), callOutputs{}
	}
}

// emptied returns a list without elements that has the same memory, and keeps no other memory
// alive.
func emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}

// answerIfDone answers the leader if all members have made the calls of the superstep.
func (t *Tracker) answerIfDone(s *fastPath) {
	if s.busy > 0 || s.ended {
		return
	}
	a := superstep.Answer{Place: s.at, Delivered: s.delivered, Local: s.local, DirectMessages: s.outgoing}
	for _, m := range s.members {
		if m.voted {
			a.Votes++
		}
		for i := range m.directMessages {
			if s.byPosition[m.directMessages[i].To] == nil {
				a.DirectMessages = append(a.DirectMessages, m.directMessages[i])
			}
		}
	}
	outgoing := a.DirectMessages
	size := superstep.SizeOf(outgoing)
	for _, m := range s.members {
		for _, outcome := range m.callOutputs.all() {
			output := superstep.CallOutput{Position: m.position, Outcome: outcome}
			a.CallOutputs, size = append(a.CallOutputs, output), size+output.Size()
		}
	}
	switch {
	case uint64(size) > s.room, max(len(outgoing), len(a.CallOutputs)) > superstep.MaxDirectMessages:
		s.exitWith(superstep.FullSuperstep)
	case t.Draining, t.shortageOf(t.workingCopies.open) != "": // the loop must store
		s.exitWith(superstep.AfterRound)
	}
	a.Exit = s.exit
	if a.Exit.EndsSuperstep() {
		a.DirectMessages, a.CallOutputs = nil, nil
	}
	t.answer(s, &a)
	s.outgoing = emptied(outgoing)
}

func (s *fastPath) exitWith(e superstep.Exit) { s.exit = max(s.exit, e) }

// answer sends an answer only on the stream that has brought the batch. A later stream can lead to
// a new leader, which knows nothing of the superstep.
func (t *Tracker) answer(s *fastPath, a *superstep.Answer) {
	if s.stream == t.fastPaths.stream {
		t.out.Answer(a.Encode())
	}
}

// endFastPath carries out the order superstep.End. The members keep exactly those direct messages
// that no superstep has begun to deliver.
func (t *Tracker) endFastPath(s *fastPath, b *superstep.Batch) {
	isInRound := s.hasBegun() && b.Round == s.at.Round
	// Unheard means that the leader has not used this worker's answer to the superstep.
	hasAnswered := s.busy == 0 && !b.Unheard
	isLastSuperstep := b.Superstep == s.at.Superstep && (hasAnswered || b.Unheard)
	hasNoCalls := b.Superstep > s.at.Superstep && hasAnswered && s.local == 0 && !s.exit.EndsSuperstep()
	switch {
	case isInRound && isLastSuperstep: // all undelivered messages stay
	case isInRound && hasNoCalls: // other workers have delivered its direct messages
		s.forgetSuperstep()
	default:
		t.dropFastPath(s, "the worker has missed a wave of the sprint")
		return
	}
	s.ended, s.unheard = true, b.Unheard
}
