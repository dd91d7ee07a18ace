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
	batch, err := superstep.DecodeBatch(whole)
	if err != nil {
		return false
	}
	t.handleBatch(batch)
	return true
}

// handleBatch carries out the order of a batch.
func (t *Tracker) handleBatch(batch *superstep.Batch) {
	run := t.fastPaths.byNumber[batch.FastPath]
	isOver := run == nil || run.ended
	switch {
	case isOver && batch.Order == superstep.Run:
		refusal := superstep.Answer{Place: batch.Place, Lost: "the worker lacks the rounds since the last store"}
		t.out.Answer(refusal.Encode())
	case run != nil && batch.Order == superstep.Abandon:
		t.dropFastPath(run, "the leader has given up the sprint")
	case isOver:
		return // the order needs no answer
	case batch.Order == superstep.End:
		t.endFastPath(run, batch)
	default:
		run.stream = t.fastPaths.stream
		t.runSuperstep(run, batch)
	}
}

// runSuperstep begins the superstep of a batch, unless that has happened.
func (t *Tracker) runSuperstep(run *fastPath, batch *superstep.Batch) {
	if batch.Order == superstep.Repeat && run.hasBegun() && batch.Place == run.place {
		return
	}
	switch {
	case !run.isFollowedBy(batch): // a new leader can begin a fast-path run that its predecessor has run
		t.loseFastPath(run, "the leader has sent a wave out of turn")
	case !run.hasBegun() && !t.bindMembers(run, batch):
		t.loseFastPath(run, "the worker lacks a namespace of the sprint")
	case slices.ContainsFunc(batch.DirectMessages, run.isMisdirected):
		t.loseFastPath(run, "the leader has sent a letter to the wrong worker")
	case t.Draining && t.DropsWorkingCopies:
		t.loseFastPath(run, "the worker has stopped")
	default:
		t.beginSuperstep(run, batch)
	}
}

// isFollowedBy reports whether a batch is a valid successor of the last one. A worker gets no batch
// for a superstep in which it has no calls, so the numbers of the supersteps can have gaps.
func (f *fastPath) isFollowedBy(batch *superstep.Batch) bool {
	switch {
	case f.busyMembers > 0, f.exit.EndsSuperstep(): // the last superstep still runs, or has ended the run
		return false
	case batch.Superstep == 0 && len(batch.DirectMessages) > 0: // superstep 0 runs only the parts
		return false
	case !f.hasBegun():
		return batch.Superstep == 0
	case len(batch.Members) > 0: // only the first batch names the members
		return false
	case f.localCount > 0: // local messages wait, so no superstep can be skipped
		return batch.Round == f.place.Round && batch.Superstep == f.place.Superstep+1
	case batch.Superstep == 0: // the next round begins
		return batch.Round == f.place.Round+1 && f.exit == superstep.NoExit
	}
	return batch.Round == f.place.Round && batch.Superstep > f.place.Superstep
}

// isMisdirected reports whether a direct message of a batch does not lead from another worker to
// this one.
func (f *fastPath) isMisdirected(message superstep.DirectMessage) bool {
	size := uint(len(f.byPosition))
	isInGroup := uint(message.From) < size && uint(message.To) < size
	return !isInGroup || f.byPosition[message.From] != nil || f.byPosition[message.To] == nil
}

func (t *Tracker) beginSuperstep(run *fastPath, batch *superstep.Batch) {
	run.place, run.maxAnswerBytes = batch.Place, batch.Room
	run.delivered = run.localCount + uint64(len(batch.DirectMessages))
	run.deliver(batch.DirectMessages)
	run.forgetSuperstep()
	beginsRound := batch.Superstep == 0
	for _, m := range run.members {
		if beginsRound {
			// The old report needs no release, because a report with files ends the run after
			// its round.
			m.report, m.voted = Report{}, false
		}
		if beginsRound || len(m.inbox) > 0 {
			run.busyMembers++
			t.queueCall(m)
		}
	}
	t.answerIfDone(run)
}

// deliver fills the inboxes in the order of the senders' positions, and then in the order of
// sending. It sorts whole lists of one sender, because there are far fewer lists than messages.
func (f *fastPath) deliver(remote []superstep.DirectMessage) {
	senders := f.senders[:0]
	for len(remote) > 0 { // split the messages from other workers by their senders
		n := 1
		for n < len(remote) && remote[n].From == remote[0].From {
			n++
		}
		senders = append(senders, remote[:n])
		remote = remote[n:]
	}
	for _, m := range f.members {
		if len(m.directMessages) > 0 && f.localCount > 0 {
			senders = append(senders, m.directMessages)
		}
	}
	slices.SortStableFunc(senders, func(a, b []superstep.DirectMessage) int { return cmp.Compare(a[0].From, b[0].From) })
	for _, list := range senders {
		for i := range list {
			if m := f.byPosition[list[i].To]; m != nil {
				m.inbox = append(m.inbox, list[i])
			}
		}
	}
	f.senders = emptied(senders)
}

// forgetSuperstep drops what the last superstep has sent and printed, because a later superstep has
// begun.
func (f *fastPath) forgetSuperstep() {
	f.localCount, f.localBytes, f.lastLocal = 0, 0, superstep.DirectMessage{}
	f.sentCounts.reset()
	for _, m := range f.members {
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
func (t *Tracker) answerIfDone(run *fastPath) {
	if run.busyMembers > 0 || run.ended {
		return
	}
	answer := superstep.Answer{Place: run.place, Delivered: run.delivered, Local: run.localCount, DirectMessages: run.outgoing}
	for _, m := range run.members {
		if m.voted {
			answer.Votes++
		}
		for i := range m.directMessages {
			if run.byPosition[m.directMessages[i].To] == nil {
				answer.DirectMessages = append(answer.DirectMessages, m.directMessages[i])
			}
		}
	}
	outgoing := answer.DirectMessages
	size := superstep.SizeOf(outgoing)
	for _, m := range run.members {
		for _, outcome := range m.callOutputs.all() {
			output := superstep.CallOutput{Position: m.position, Outcome: outcome}
			answer.CallOutputs = append(answer.CallOutputs, output)
			size += output.Size()
		}
	}
	switch {
	case uint64(size) > run.maxAnswerBytes, max(len(outgoing), len(answer.CallOutputs)) > superstep.MaxDirectMessages:
		run.exitWith(superstep.FullSuperstep)
	case t.Draining, t.shortageOf(t.workingCopies.open) != "": // the loop must store
		run.exitWith(superstep.AfterRound)
	}
	answer.Exit = run.exit
	if answer.Exit.EndsSuperstep() {
		answer.DirectMessages, answer.CallOutputs = nil, nil
	}
	t.sendAnswer(run, &answer)
	run.outgoing = emptied(outgoing)
}

// exitWith records a reason to leave the fast path, unless the run already has a stronger one.
// A greater Exit is a stronger reason.
func (f *fastPath) exitWith(e superstep.Exit) { f.exit = max(f.exit, e) }

// sendAnswer sends an answer only on the stream that has brought the batch. A later stream can lead
// to a new leader, which knows nothing of the superstep.
func (t *Tracker) sendAnswer(run *fastPath, answer *superstep.Answer) {
	if run.stream == t.fastPaths.stream {
		t.out.Answer(answer.Encode())
	}
}

// endFastPath carries out the order superstep.End. The members keep exactly those direct messages
// that no superstep has begun to deliver.
func (t *Tracker) endFastPath(run *fastPath, batch *superstep.Batch) {
	isInRound := run.hasBegun() && batch.Round == run.place.Round
	// Unheard means that the leader has not used this worker's answer to the last superstep.
	hasAnswered := run.busyMembers == 0 && !batch.Unheard
	// The worker is in step with the leader if it has begun the last superstep, or has no calls in
	// it.
	isAtLast := batch.Superstep == run.place.Superstep && (hasAnswered || batch.Unheard)
	skipsLast := batch.Superstep > run.place.Superstep && hasAnswered && run.localCount == 0 && !run.exit.EndsSuperstep()
	if !isInRound || (!isAtLast && !skipsLast) {
		t.dropFastPath(run, "the worker has missed a wave of the sprint")
		return
	}
	if skipsLast { // other workers have delivered the direct messages of this worker
		run.forgetSuperstep()
	}
	run.ended = true
	run.answerUnused = batch.Unheard
}
