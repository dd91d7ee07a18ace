package receipts

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/work/group"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A script that starts again repeats its commands, which here are steps and loops with chosen IDs.
// Each has left a receipt in every member of its group. Its record, a loops.Step, expires, and is
// only a cache of these receipts. The repeated command meets one of these cases:
//
//	the receipts                                  the command
//	exist, and the namespaces fit them            skips the step, or returns to the loop; it gets a new record if necessary
//	exist, but the namespaces do not fit          is refused
//	are gone, with all effects                    runs again, in place of the old record
//	are gone, but an effect remains elsewhere     is refused
//
// OpenStep.Resume accepts the present state in place of a refusal. A plain step, which has no
// rounds, counts as a single task if it has only one member, and is then not refused for these
// reasons.
//
// ReplayOf collects the facts, Prepare decides and adjusts the record, and Follow updates the
// receipts when the command is accepted. The end of the file has the questions that all three ask,
// and refusal.go has the reasons for a refusal.

// Replay is the command of a named step or loop, with the receipts that it finds.
type Replay struct {
	*Book
	command      *record.OpenStep
	step         *loops.Step       // the record with the command's ID, or nil
	original     *loops.Step       // equal to step if the receipts are in copies of its namespaces
	key          string            // of the command's receipts
	receipts     []*ledger.Receipt // by position in the command's group; nil for a member without one
	receiptCount int               // number of the members with a receipt
	lostMembers  []string          // members from which the receipt is gone
}

// ---- collecting the facts ----

// ReplayOf finds the receipts and the record for the command of a step or loop. It returns nil if
// that command leaves no receipts. The caller calls [Replay.Prepare], applies the usual rules of
// steps, and calls [Replay.Follow] if these accept the command.
func (b *Book) ReplayOf(command *record.OpenStep) *Replay {
	asked := &loops.Step{ID: command.ID, Group: command.Group, Progress: loops.Progress{Rounds: command.Rounds}}
	replay := &Replay{
		Book:     b,
		command:  command,
		step:     b.steps.Find(command.ID),
		key:      b.stepKey(asked),
		receipts: make([]*ledger.Receipt, len(command.Group)),
	}
	if replay.key == "" {
		return nil
	}
	if replay.step != nil {
		replay.key = cmp.Or(b.stepKey(replay.step), replay.key)
	}
	replay.findReceipts()
	if replay.receiptCount == 0 && replay.step == nil && !replay.isLoop() {
		replay.tryKeyOfSingleTask()
	}
	replay.findOriginal()
	replay.findLosses()
	return replay
}

// findReceipts looks for the key in each member of the command's group.
func (r *Replay) findReceipts() {
	for position, name := range r.command.Group {
		r.receipts[position] = r.findReceipt(name, r.key)
		if r.receipts[position] != nil {
			r.receiptCount++
		}
	}
}

// tryKeyOfSingleTask looks for the receipts of a plain step that has begun in one namespace, and
// therefore has the key of a single task.
func (r *Replay) tryKeyOfSingleTask() {
	r.key = r.command.ID
	r.findReceipts()
	// With only the receipts of single tasks, the command counts as a new step, unless it is a
	// resumption or its client waits for the messages (Watched).
	isOfStep := func(receipt *ledger.Receipt) bool { return receipt != nil && receipt.Kind != ledger.Single }
	if r.receiptCount > 0 && (r.command.Watched || r.command.Resume || slices.ContainsFunc(r.receipts, isOfStep)) {
		return
	}
	r.key = r.command.ID + groupSuffix
	r.receiptCount = 0
	clear(r.receipts)
}

// findOriginal sets Replay.original if no receipt belongs to the record. The user has then forked
// or imported the namespaces, and runs the script on the copies.
func (r *Replay) findOriginal() {
	if r.step == nil || r.receiptCount == 0 {
		return
	}
	isMember := make(map[string]bool, len(r.step.Group))
	for _, name := range r.step.Group {
		isMember[name] = true
	}
	for position, receipt := range r.receipts {
		if isMember[r.command.Group[position]] && belongsTo(receipt, r.step) {
			return
		}
	}
	r.original = r.step
}

// belongsTo reports whether a receipt in a member of a step, which can be nil, is from that step.
// Only the receipt of a loop can tell that it stems from another run.
func belongsTo(receipt *ledger.Receipt, step *loops.Step) bool {
	return receipt != nil && (!step.IsLoop() || step.Owns(receipt))
}

// findLosses sets Replay.lostMembers: the members that have had a receipt, and have none now.
func (r *Replay) findLosses() {
	// Without a record, only the other receipts tell that a member must have had one. That is sure
	// for a loop, and for a step with messages. The group of a single task can have grown since.
	hadFixedGroup := r.receiptCount > 0 && r.firstReceipt().Kind != ledger.Single
	allHadReceipts := !r.hasRecord() && hadFixedGroup && (r.isLoop() || r.hasMessages())
	for position, name := range r.earlierGroup() {
		if r.hasCurrentReceipt(name) {
			continue
		}
		isInRecord := r.hasRecord() && hasLeftReceipt(r.step, position)
		if allHadReceipts || isInRecord || r.partWithReceipt(position) != nil {
			r.lostMembers = append(r.lostMembers, name)
		}
	}
}

// hasCurrentReceipt reports whether a member has a receipt of the command. The receipt of a loop
// must also show the same rounds as the record, or without a record as the first receipt.
func (r *Replay) hasCurrentReceipt(member string) bool {
	receipt := r.findReceipt(member, r.key)
	switch {
	case receipt == nil:
		return false
	case receipt.Kind != ledger.Loop:
		return true
	case r.hasRecord():
		return r.step.Owns(receipt)
	}
	return receipt.Rounds.Done == r.firstReceipt().Rounds.Done
}

// ---- before the usual rules of steps ----

// Prepare refuses the command, or brings the record into agreement with the receipts. tokenID
// becomes the owner of a restored record. The receiver can be nil.
func (r *Replay) Prepare(tokenID string, at record.Moment) record.Result {
	if r == nil || r.isBeingRemovedOrUndone() {
		return record.Result{Code: record.OK} // the usual rules refuse such a step
	}
	if result := r.checkSameWork(); result.Code != record.OK {
		return result
	}
	resumes := r.command.Resume
	hasLoss := len(r.lostMembers) > 0 || r.isEffectGone()
	runsAgain := hasLoss && r.canRunAgain() && !r.resumesLoop()
	if !resumes && !r.isSingle() {
		isStuck := hasLoss && !runsAgain
		if result := r.checkReplay(isStuck); result.Code != record.OK {
			return result
		}
	}
	switch {
	case r.isInCopies() && !r.canGiveIDToCopies():
		return record.Result{Code: record.OK} // the usual rules name the conflict
	// The record describes other namespaces, or a run of which nothing is left.
	case r.isInCopies(), runsAgain && r.isGoneFromAllMembers():
		if result := r.forgetRecord(at); result.Code != record.OK {
			return result
		}
	case runsAgain: // only in the members that have lost the effect
		r.forgetLostParts(at)
	case hasLoss && r.step != nil && resumes:
		r.acceptLosses(at)
	case hasLoss && r.step != nil && !r.step.Undone: // checkReplay has refused all but a single task
		r.noteSkipWithoutEffect()
	case hasLoss && r.step == nil && resumes:
		r.replaceLostReceipts()
	}
	if r.step == nil && r.receiptCount > 0 {
		return r.restoreRecord(tokenID, at)
	}
	return record.Result{Code: record.OK}
}

// resumesLoop reports whether the command resumes a loop that has a record. Such a command accepts
// the losses, instead of running again.
func (r *Replay) resumesLoop() bool {
	return r.command.Resume && r.isLoop() && r.step != nil && !r.step.Undone
}

// isBeingRemovedOrUndone reports whether the record is being removed, or its undo has left an
// effect.
func (r *Replay) isBeingRemovedOrUndone() bool {
	return r.step != nil && (r.step.Ending || (r.step.Undone && !r.isGoneFromAllMembers()))
}

// checkSameWork refuses a command that differs from its receipts. With a record, the usual rules
// compare the command with that record instead. It also checks that new receipts fit into their
// ledgers.
func (r *Replay) checkSameWork() record.Result {
	id := r.command.ID
	for position, receipt := range r.receipts {
		name := r.command.Group[position]
		if receipt == nil && r.ledgers.Of(name).IsFull() && !r.isSingle() {
			return record.Refuse(record.Conflict, `namespace %s has no room for the receipts of further steps and loops: `+
				`run %s without an ID, or go on in a new namespace`, name, id)
		}
		if receipt == nil || r.hasRecord() {
			continue
		}
		wasLoop := receipt.Kind == ledger.Loop
		switch {
		case wasLoop && !r.isLoop():
			return record.Refuse(record.Conflict, "step %s is a loop of %d rounds: add --rounds (Rounds), or use another ID for other work", id, receipt.Rounds.Done)
		case !wasLoop && r.isLoop():
			return record.Refuse(record.Conflict, "step %s exists without rounds: use another ID for the loop", id)
		case !wasLoop:
			continue // AnswerTask compares each part of a plain step with its receipt
		case receipt.Rounds.Place != uint64(position) || receipt.Rounds.Members != uint64(len(r.command.Group)):
			return record.Refuse(record.Conflict, "loop %s exists with other namespaces: name them as the loop did, and use another ID only for new work", id)
		case !r.command.Resume && !receipt.Request.Equal(r.loopRequest()):
			return record.Refuse(record.Conflict, "loop %s exists with other code: only --resume (Resume) changes the code, after a failure or a stop", id)
		}
	}
	return record.Result{Code: record.OK}
}

// canRunAgain reports whether the command can run again where its effect is gone, without a second
// effect anywhere.
func (r *Replay) canRunAgain() bool {
	var step *loops.Step
	if r.hasRecord() {
		step = r.step
	}
	// Only the parts of a plain step without messages can run again in some members alone.
	isSeparable := !r.isLoop() && !r.hasMessages()
	return (r.isGoneFromAllMembers() || isSeparable) && !r.hasOutsideEffect(r.author(), step) && r.skippedTaskWithoutEffect() == ""
}

// canGiveIDToCopies reports whether the record can be removed, so that the copies of its namespaces
// can use its ID.
func (r *Replay) canGiveIDToCopies() bool {
	step := r.step
	hasReceipt := func(member string) bool { return belongsTo(r.findReceipt(member, r.key), step) }
	if !slices.ContainsFunc(step.Group, hasReceipt) { // the original namespaces have lost the effect
		return step.IsLoop() || step.Live == 0 // forgetRecord refuses a loop with live tasks
	}
	// The receipts can bring the record back, unless it is open, or its history has files.
	history := r.steps.Histories.OfStep(step)
	return r.steps.Get(step.ID) == nil && (history == nil || history.FileBytes == 0)
}

// forgetRecord removes the record and the tasks of the command's earlier run.
func (r *Replay) forgetRecord(at record.Moment) record.Result {
	step := r.step
	if step != nil && step.IsLoop() && (step.Live > 0 || step.Failed > 0) {
		refusal := record.Refuse(record.Conflict, `the namespaces of loop %s were removed: remove the loop too, with "farm task remove %[1]s"`, step.ID)
		refusal.Leftover = true
		return refusal
	}
	if !r.isInCopies() {
		r.forgetLostParts(at)
		r.ledgers.SetReach(r.author(), nil) // the new run has sent no messages yet
	}
	r.step = nil
	if step == nil {
		return record.Result{Code: record.OK}
	}
	for _, task := range loops.FailedInStep(r.tasks, step, 0, record.MaxGroup) {
		if !r.retention.Needed(task.ID, at) && !r.retention.KeptForReply(task) {
			r.retention.ForgetFinished(task, at)
		}
	}
	r.steps.Reopen(step, at.Now) // only an open step can be removed
	r.gate.Release(step, at)
	step.ReleaseCode(r.blobs, at.Now)
	r.steps.Remove(step)
	return record.Result{Code: record.OK}
}

// forgetLostParts lets the parts of a plain step run again where their receipts are gone.
func (r *Replay) forgetLostParts(at record.Moment) {
	isAllGone := r.isGoneFromAllMembers()
	for position, name := range r.earlierGroup() {
		if !isAllGone && r.findReceipt(name, r.key) != nil {
			continue
		}
		part := r.partWithReceipt(position)
		if part == nil && isAllGone { // it may have succeeded in a namespace without items, which keeps no receipt
			part = r.succeededPart(position)
		}
		if part != nil && !r.retention.Needed(part.ID, at) {
			r.retention.ForgetFinished(part, at)
		}
		// If all is gone, forgetRecord removes the whole record.
		if !isAllGone && r.step != nil && hasLeftReceipt(r.step, position) {
			r.steps.Reopen(r.step, at.Now)
			r.step.Members[position] = 0 // no flags, as if the part had never run
		}
	}
}

// succeededPart returns the part at a position if the record is that of a plain step, and the part
// has succeeded. Otherwise it returns nil.
func (r *Replay) succeededPart(position int) *record.Task {
	if r.step == nil || r.step.IsLoop() {
		return nil
	}
	part := r.tasks.Find(r.step.PartID(noRound, position))
	// A part of another step can have taken the ID, if the IDs of the two steps extend one another.
	isOwn := part != nil && part.Link() != nil && !part.IsOfOtherStep(r.step.ID)
	if !isOwn || part.State != record.Succeeded {
		return nil
	}
	return part
}

// noteSkipWithoutEffect notes in its ledger that a single task is skipped although its effect is
// gone. Later commands then do not run again there; see skippedTaskWithoutEffect.
func (r *Replay) noteSkipWithoutEffect() {
	if l := r.ledgers.Of(r.step.Group[0]); l != nil {
		l.RecordMissingEffect(r.author())
	}
}

// acceptLosses lets a resumed command count as done where its effect is gone. The record and the
// parts forget that they have left receipts there.
func (r *Replay) acceptLosses(at record.Moment) {
	step := r.step
	r.steps.Reopen(step, at.Now)
	for position, name := range step.Group {
		if !slices.Contains(r.lostMembers, name) {
			continue
		}
		if part := r.partWithReceipt(position); part != nil {
			part.Facts.HasReceipt = false
			r.putFinished(part)
		}
		// The receipt of another run of the loop now counts for this run.
		if receipt := r.findReceipt(name, r.key); receipt != nil && step.IsLoop() {
			receipt.Order = step.Serial
			r.ledgers.Of(name).Put(receipt)
		}
		step.Members[position] &^= loops.MemberReceipt
	}
	// An undone step goes on as if it had stopped after its last complete round.
	if step.Undone {
		step.Undone, step.TookBack = false, false
		if step.IsLoop() && step.Round > step.Done {
			r.discardUndoneRound(at)
		}
		step.Round = step.Done
		step.Created = uint64(len(step.Group)) // that round lacks no parts
		step.Stopping = step.IsLoop()
	}
}

// discardUndoneRound removes the parts of the round that an undo has left incomplete. The loop
// repeats that round with new IDs, so that no late report can pass for one of the repetition.
func (r *Replay) discardUndoneRound(at record.Moment) {
	loop := r.step
	for position := range loop.Group {
		r.retention.ForgetPart(loop, loop.Round, position, at)
	}
	r.counters.Order++
	r.steps.DiscardUndoneRound(loop, r.counters.Order, at.Level)
}

// replaceLostReceipts is acceptLosses for a command without a record. It gives the members new
// receipts, which resemble a remaining one but have no result.
func (r *Replay) replaceLostReceipts() {
	nextOrder := r.counters.Order + 1 // restoreRecord gives this serial number to the record
	template := ledger.Receipt{Key: r.key, Kind: ledger.Step, Order: nextOrder, HasRun: true, Sent: true}
	if r.isLoop() {
		template.Kind = ledger.Loop
		template.Rounds.Done = r.command.Rounds
		template.Request = r.loopRequest()
	}
	if remaining := r.firstReceipt(); remaining != nil {
		template.Request = remaining.Request
		template.Rounds = remaining.Rounds
		template.HasRun = remaining.HasRun || !r.isLoop()
	}
	for position, name := range r.command.Group {
		ns := r.namespaces.GetOrEmpty(name)
		if r.receipts[position] != nil || !ns.Exists() {
			continue
		}
		receipt := template
		receipt.Rounds.Place = uint64(position)
		receipt.Rounds.Members = uint64(len(r.command.Group))
		r.receipts[position] = r.beginReceipt(ns, &receipt, ledger.Work{Lasts: true}, ns.Version)
		r.ledgers.Of(name).Put(&receipt)
		r.receiptCount++
	}
}

// restoreRecord creates the record of a step or loop from its receipts.
func (r *Replay) restoreRecord(tokenID string, at record.Moment) record.Result {
	command, first := r.command, r.firstReceipt()
	step := &loops.Step{
		ID:       command.ID,
		Group:    command.Group,
		Members:  make([]loops.MemberFlags, len(command.Group)),
		Progress: loops.Progress{By: tokenID, Began: first.At, Rounds: command.Rounds},
		Trace:    record.StepTrace{IsRestored: true},
	}
	// A step with the key of a single task has begun alone in one member, whose receipt shows that.
	step.Alone = !strings.HasSuffix(r.key, groupSuffix)
	isOfSingleTask := func(receipt *ledger.Receipt) bool { return receipt != nil && receipt.Kind == ledger.Single }
	if position := slices.IndexFunc(r.receipts, isOfSingleTask); step.Alone && position >= 0 {
		step.AloneAt = uint64(position)
	}
	if result := r.steps.CheckCapacity(step); result.Code != record.OK {
		return result
	}
	r.counters.Order++
	step.Serial = r.counters.Order
	if step.IsLoop() { // it has stopped or ended after the last round of the receipts
		step.Done, step.Round = first.Rounds.Done, first.Rounds.Done
		step.Created = uint64(len(step.Group))
		step.Rounds = max(command.Rounds, step.Done)
		step.Agreed = first.Rounds.Agreed
		step.Stopping = !step.HasSucceeded()
		step.StoreInterval.AllowDefault()
		step.Task = command.Task.AsStepTask()
	}
	for position, receipt := range r.receipts {
		if receipt == nil {
			continue
		}
		step.Members[position] = loops.MemberReceipt
		step.Trace.HasSent = step.Trace.HasSent || receipt.Sent
		if step.IsLoop() {
			receipt.Order = step.Serial
			receipt.Rounds = step.RoundsAt(position)
			r.ledgers.Of(step.Group[position]).Put(receipt)
		}
	}
	r.steps.Add(step)
	r.steps.Define(step)
	r.steps.Changed(step, at.Now)
	r.step = step
	return record.Result{Code: record.OK}
}

// HasLeftReceipts reports whether a member of the command's group has a receipt of that command.
// The receiver can be nil.
func (r *Replay) HasLeftReceipts() bool { return r != nil && r.receiptCount > 0 }

// ---- after the usual rules have accepted the command ----

// Follow records in the ledgers and the record that the farm has accepted the command. The receiver
// can be nil.
func (r *Replay) Follow(token *record.Token, at record.Moment) {
	if r == nil {
		return
	}
	gainsRounds, hadEnded := r.gainsRounds()
	if r.command.Resume {
		r.acceptPresentState()
	}
	r.eachReceipt(func(_ string, l *ledger.Ledger, receipt *ledger.Receipt) {
		if gainsRounds && hadEnded {
			// The commands after the loop have seen its old result, so they must run again.
			if later, obstacle := l.Successors(receipt); obstacle == nil {
				l.Reopen(receipt, later)
			}
			// The loop runs on, so the receipts in its members no longer count as complete.
			receipt.HasRun = receipt.Kind != ledger.Loop
			l.Put(receipt)
		}
		l.Skip(receipt, r.counters.Order)
	})
	step := r.steps.Find(r.command.ID)
	if step == nil {
		return
	}
	if !step.IsLoop() {
		r.followStep(step)
		return
	}
	step.Trace.Escaped = step.Trace.Escaped || record.ActsOutside(step.Task.Options.Needs)
	r.followLoop(step, token, at)
}

// acceptPresentState applies a resumption to the ledgers. It lets the receipts of the command pass
// with the present values of the variables, and forgets the receivers of its messages that have
// lost their effects.
func (r *Replay) acceptPresentState() {
	if r.receiptCount > 0 {
		r.ledgers.SetReach(r.author(), r.ledgers.Outliving(r.author()))
	}
	r.eachReceipt(func(_ string, l *ledger.Ledger, receipt *ledger.Receipt) { l.Accept(receipt) })
	for _, name := range r.lostMembers {
		if l := r.ledgers.Of(name); l != nil {
			l.Accept(nil) // the command has no receipt there
		}
	}
}

// followStep marks the parts of a plain step that have receipts as succeeded, so that the step does
// not wait for the client to submit them.
func (r *Replay) followStep(step *loops.Step) {
	const isExpected = false
	for i, receipt := range r.receipts {
		position, isMember := step.Positions[r.command.Group[i]] // the record can have another order
		if receipt != nil && receipt.HasRun && isMember {
			step.Members[position] |= loops.PartSucceeded | loops.MemberReceipt
			step.Expect(position, isExpected)
		}
	}
}

// followLoop binds the receipts of a loop to its record. If the loop has succeeded, it also revives
// the expired parts of the last round, from which the client reads the results.
func (r *Replay) followLoop(loop *loops.Step, token *record.Token, at record.Moment) {
	for position, receipt := range r.receipts {
		if receipt == nil {
			continue
		}
		if receipt.Order != loop.Serial {
			receipt.Order = loop.Serial
			r.ledgers.Of(loop.Group[position]).Put(receipt)
		}
		id := loop.PartID(loop.Round, position)
		if loop.HasSucceeded() && r.tasks.Find(id) == nil {
			part := loop.Task.In(id, loop.Group[position])
			r.revive(part, receipt, token, at)
		}
	}
}

// ---- questions about the command and its earlier run ----

// firstReceipt returns the receipt of the first member that has one, or nil.
func (r *Replay) firstReceipt() *ledger.Receipt { return cmp.Or(r.receipts...) }

func (r *Replay) isLoop() bool { return r.command.Rounds > 0 }

// isSingle reports whether the command counts as a single task.
func (r *Replay) isSingle() bool { return len(r.command.Group) == 1 && !r.isLoop() }

// loopRequest returns the identity of the work that the command of a loop asks for.
func (r *Replay) loopRequest() ledger.Request {
	return requestOf(r.command.ID, r.command.Task.Body, r.command.Task.Options)
}

// isInCopies reports whether the receipts stem from forks or imports, so that the record does not
// describe them.
func (r *Replay) isInCopies() bool { return r.step != nil && r.step == r.original }

// hasRecord reports whether a record exists, and describes the run that has left the receipts.
func (r *Replay) hasRecord() bool { return r.step != nil && !r.isInCopies() }

// earlierGroup returns the namespaces in which the command has run before, as far as the farm
// knows.
func (r *Replay) earlierGroup() []string {
	if r.hasRecord() {
		return r.step.Group
	}
	return r.command.Group
}

// author returns the key of the command's receipts in the namespaces outside its group.
func (r *Replay) author() string { return ledger.Author(r.key, r.earlierGroup()[0]) }

// partWithReceipt returns the part of a plain step at a position of earlierGroup, if it has left a
// receipt. Otherwise it returns nil.
func (r *Replay) partWithReceipt(position int) *record.Task {
	isLoop := r.isLoop()
	if r.step != nil {
		isLoop = r.step.IsLoop()
	}
	if isLoop {
		return nil
	}
	id := group.TaskID(r.command.ID, position)
	if r.hasRecord() {
		id = r.step.PartID(noRound, position)
	}
	part := r.tasks.Find(id)
	if part == nil || !part.Facts.HasReceipt || part.Namespace != r.earlierGroup()[position] || part.IsOfOtherStep(r.command.ID) {
		return nil
	}
	// The parts of a step without a record are single tasks, with receipts under their own IDs.
	if r.findReceipt(part.Namespace, part.ID) != nil {
		return nil
	}
	return part
}

// hasMessages reports whether the members may have changed each other, so that none can run again
// alone.
func (r *Replay) hasMessages() bool {
	hasMessage := func(receipt *ledger.Receipt) bool { return receipt != nil && (receipt.Sent || receipt.Received) }
	return (r.step != nil && r.step.Trace.HasSent) || slices.ContainsFunc(r.receipts, hasMessage)
}

// isEffectGone reports whether the command has run before, and no member has its effect any more.
func (r *Replay) isEffectGone() bool {
	switch {
	case !r.isGoneFromAllMembers():
		return false
	case len(r.lostMembers) > 0:
		return true
	case r.step != nil:
		return r.step.Undone
	}
	// Only the receipts of its messages outside the group can still show an earlier run.
	return len(r.ledgers.Outliving(r.author())) > 0
}

// isGoneFromAllMembers reports whether no member has the effect. That is also so before a first
// run.
func (r *Replay) isGoneFromAllMembers() bool { return len(r.membersWithEffect()) == 0 }

// membersWithEffect returns the members that still have the effect of the command.
func (r *Replay) membersWithEffect() (members []string) {
	isLost := map[string]bool{}
	for _, name := range r.lostMembers {
		isLost[name] = true
	}
	for _, name := range r.earlierGroup() {
		if !isLost[name] && r.findReceipt(name, r.key) != nil {
			members = append(members, name)
		}
	}
	return members
}

// skippedTaskWithoutEffect returns the ledger.Author of a single task that the script has skipped
// although its effect in a member is gone, or "".
func (r *Replay) skippedTaskWithoutEffect() string {
	for _, name := range r.lostMembers {
		if l := r.ledgers.Of(name); l != nil && l.Lacks != "" && !r.isSingle() {
			return l.Lacks
		}
	}
	return ""
}

// eachReceipt calls visit for the receipts of the command, also those outside its group. It does
// nothing if no member has a receipt.
func (r *Replay) eachReceipt(visit func(namespace string, l *ledger.Ledger, receipt *ledger.Receipt)) {
	if r.receiptCount == 0 {
		return
	}
	for position, receipt := range r.receipts {
		if name := r.command.Group[position]; receipt != nil {
			visit(name, r.ledgers.Of(name), receipt)
		}
	}
	for _, name := range r.ledgers.Reach(r.author()) {
		if receipt := r.findReceipt(name, r.author()); receipt != nil {
			visit(name, r.ledgers.Of(name), receipt)
		}
	}
}

// gainsRounds reports whether the command asks a loop for rounds that it has not run, and whether
// the loop had ended. A loop whose members have agreed to stop gains no rounds.
func (r *Replay) gainsRounds() (gains, hadEnded bool) {
	receipt := r.firstReceipt()
	if receipt == nil || receipt.Kind != ledger.Loop {
		return false, false
	}
	if r.hasRecord() {
		return !r.step.Agreed && r.command.Rounds > r.step.Done, receipt.HasRun
	}
	return !receipt.Rounds.Agreed && r.command.Rounds > receipt.Rounds.Done, receipt.HasRun
}
