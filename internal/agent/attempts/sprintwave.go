package attempts

import (
	"cmp"
	"slices"

	"farm/internal/api"
	"farm/internal/work/wave"
)

// receivePiece handles a piece of a batch. It returns false if the stream has brought nonsense.
func (t *Tracker) receivePiece(p *api.WavePiece) bool {
	whole, err := t.sprints.pieces.Add(p.GetData(), p.GetRest(), wave.MaxBytes)
	if whole == nil {
		return err == nil
	}
	b, err := wave.DecodeBatch(whole)
	if err != nil {
		return false
	}
	t.followBatch(b)
	return true
}

func (t *Tracker) followBatch(b *wave.Batch) {
	s := t.sprints.byNumber[b.Sprint]
	isOver := s == nil || s.ended
	switch {
	case isOver && b.Order == wave.Run:
		refusal := wave.Answer{Place: b.Place, Lost: "the worker lacks the rounds since the last store"}
		t.out.Answer(refusal.Encode())
	case s != nil && b.Order == wave.Abandon:
		t.dropSprint(s, "the leader has given up the sprint")
	case isOver:
	case b.Order == wave.End:
		t.endSprint(s, b)
	default:
		s.stream = t.sprints.stream
		t.runWave(s, b)
	}
}

// runWave begins the wave of a batch, unless that has happened.
func (t *Tracker) runWave(s *sprint, b *wave.Batch) {
	switch {
	case b.Order == wave.Repeat && s.hasBegun() && b.Place == s.at:
	case !s.isFollowedBy(b): // a new leader can begin a sprint that its predecessor has run
		t.loseSprint(s, "the leader has sent a wave out of turn")
	case !s.hasBegun() && !t.gather(s, b):
		t.loseSprint(s, "the worker lacks a namespace of the sprint")
	case slices.ContainsFunc(b.Letters, s.isMisdirected):
		t.loseSprint(s, "the leader has sent a letter to the wrong worker")
	case t.Draining && t.DropsDrafts:
		t.loseSprint(s, "the worker has stopped")
	default:
		t.beginWave(s, b)
	}
}

// isFollowedBy reports whether a batch is a valid successor of the last one. A worker gets no batch for a wave
// in which it has no calls, so the numbers of the waves can have gaps.
func (s *sprint) isFollowedBy(b *wave.Batch) bool {
	switch {
	case s.busy > 0, s.exit.EndsWave():
		return false
	case b.Wave == 0 && len(b.Letters) > 0:
		return false
	case !s.hasBegun():
		return b.Wave == 0
	case len(b.Members) > 0:
		return false
	case s.local > 0:
		return b.Round == s.at.Round && b.Wave == s.at.Wave+1
	case b.Wave == 0:
		return b.Round == s.at.Round+1 && s.exit == wave.NoExit
	}
	return b.Round == s.at.Round && b.Wave > s.at.Wave
}

// isMisdirected reports whether a letter of a batch does not lead from another worker to this one.
func (s *sprint) isMisdirected(l wave.Letter) bool {
	size := uint(len(s.byPosition))
	isInGroup := uint(l.From) < size && uint(l.To) < size
	return !isInGroup || s.byPosition[l.From] != nil || s.byPosition[l.To] == nil
}

func (t *Tracker) beginWave(s *sprint, b *wave.Batch) {
	s.at, s.room = b.Place, b.Room
	s.delivered = s.local + uint64(len(b.Letters))
	s.deliver(b.Letters)
	s.forgetWave()
	for _, m := range s.members {
		if b.Wave == 0 {
			m.report, m.voted = Report{}, false // a report with files would have ended the sprint
		}
		if b.Wave == 0 || len(m.inbox) > 0 {
			s.busy++
			t.queueCall(m)
		}
	}
	t.answerIfDone(s)
}

// deliver fills the inboxes in the order of the senders' positions, and then in the order of sending.
// It sorts whole lists of one sender, because there are far fewer of them than letters.
func (s *sprint) deliver(remote []wave.Letter) {
	senders := s.senders[:0]
	for len(remote) > 0 {
		n := 1
		for n < len(remote) && remote[n].From == remote[0].From {
			n++
		}
		senders, remote = append(senders, remote[:n]), remote[n:]
	}
	for _, m := range s.members {
		if len(m.letters) > 0 && s.local > 0 {
			senders = append(senders, m.letters)
		}
	}
	slices.SortStableFunc(senders, func(a, b []wave.Letter) int { return cmp.Compare(a[0].From, b[0].From) })
	for _, list := range senders {
		for i := range list {
			if m := s.byPosition[list[i].To]; m != nil {
				m.inbox = append(m.inbox, list[i])
			}
		}
	}
	s.senders = emptied(senders)
}

// forgetWave drops what the last wave has sent and printed, because a later wave has begun.
func (s *sprint) forgetWave() {
	s.local, s.localBytes, s.lastLocal = 0, 0, wave.Letter{}
	s.sent.reset()
	for _, m := range s.members {
		m.sent, m.letters, m.notes = emptied(m.sent), emptied(m.letters), notes{}
	}
}

// emptied returns a list without elements that has the same memory, and keeps no other memory alive.
func emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}

// answerIfDone answers the leader if all members have made the calls of the wave.
func (t *Tracker) answerIfDone(s *sprint) {
	if s.busy > 0 || s.ended {
		return
	}
	a := wave.Answer{Place: s.at, Delivered: s.delivered, Local: s.local, Letters: s.outgoing}
	for _, m := range s.members {
		if m.voted {
			a.Votes++
		}
		for i := range m.letters {
			if s.byPosition[m.letters[i].To] == nil {
				a.Letters = append(a.Letters, m.letters[i])
			}
		}
	}
	outgoing := a.Letters
	size := wave.SizeOf(outgoing)
	for _, m := range s.members {
		for _, outcome := range m.notes.all() {
			note := wave.Note{Position: m.position, Outcome: outcome}
			a.Notes, size = append(a.Notes, note), size+note.Size()
		}
	}
	switch {
	case uint64(size) > s.room, max(len(outgoing), len(a.Notes)) > wave.MaxLetters:
		s.exitWith(wave.FullWave)
	case t.Draining, t.shortageOf(t.drafts.open) != "":
		s.exitWith(wave.AfterRound)
	}
	a.Exit = s.exit
	if a.Exit.EndsWave() {
		a.Letters, a.Notes = nil, nil
	}
	t.answer(s, &a)
	s.outgoing = emptied(outgoing)
}

func (s *sprint) exitWith(e wave.Exit) { s.exit = max(s.exit, e) }

// answer sends an answer only on the stream that has brought the batch. A later stream can lead to a new
// leader, which knows nothing of the wave.
func (t *Tracker) answer(s *sprint, a *wave.Answer) {
	if s.stream == t.sprints.stream {
		t.out.Answer(a.Encode())
	}
}

// endSprint follows wave.End. The members keep exactly those letters that no wave has begun to deliver.
func (t *Tracker) endSprint(s *sprint, b *wave.Batch) {
	isInRound := s.hasBegun() && b.Round == s.at.Round
	hasAnswered := s.busy == 0 && !b.Unheard
	isLastWave := b.Wave == s.at.Wave && (hasAnswered || b.Unheard)
	hasNoCalls := b.Wave > s.at.Wave && hasAnswered && s.local == 0 && !s.exit.EndsWave()
	switch {
	case isInRound && isLastWave:
	case isInRound && hasNoCalls: // other workers have delivered its letters
		s.forgetWave()
	default:
		t.dropSprint(s, "the worker has missed a wave of the sprint")
		return
	}
	s.ended, s.unheard = true, b.Unheard
}
