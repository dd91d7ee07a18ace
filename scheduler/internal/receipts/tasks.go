package receipts

import (
	"bytes"

	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A client can submit a task with a chosen ID again, long after that task has expired. The receipt
// in its namespace then decides. While the receipt exists, the task does not run again. If the
// receipt is gone with the effect, the task runs again, even if its old record still exists.
// replay.go has the same for whole steps and loops.

// AnswerTask lets the receipts decide about a client's submission. holder is the task that has its
// ID, or nil. If isAnswered is true, the result is the answer. Otherwise the usual rules go on with
// newHolder, which is nil if the ID is free.
//
// A receipt revives its expired task, so that all calls which name the task find it as after its
// success. The set of a variable needs no task. The leader asks for its receipt by a submission
// without a body, because the variable may have another type by now. The code is Stale if the
// leader has sent a body although the receipt exists, or none although it is gone.
func (b *Book) AnswerTask(submit *record.Submit, holder *record.Task, token *record.Token, at record.Moment) (answer record.Result, newHolder *record.Task, isAnswered bool) {
	var noAnswer record.Result
	key := b.submissionKey(submit)
	if key == "" {
		return noAnswer, holder, false
	}
	setRequest, _ := splitSetID(submit.ID)
	isSet := setRequest != ""
	receipt := b.findTaskReceipt(submit.Namespace, key, setRequest)
	hasRun := receipt != nil && receipt.HasRun
	leaderExpectsReceipt := len(submit.Body) == 0
	if isSet && hasRun != leaderExpectsReceipt {
		return record.Refuse(record.Stale, "the receipt of the set has changed meanwhile"), nil, true
	}
	if !hasRun {
		return noAnswer, b.holderWithoutReceipt(submit, key, holder, at), false
	}
	// While the task that has left the receipt exists, the usual rules compare the work with it.
	isOriginal := holder != nil && holder.Namespace == submit.Namespace && holder.State == record.Succeeded
	if (!isOriginal || isSet) && !receipt.Request.Equal(requestOf(submit.ID, submit.Body, submit.Options)) {
		const text = "task %s exists and has succeeded, but with different work: use another ID only for new work, because the same work would then run twice"
		return record.Refuse(record.Conflict, text, submit.ID), nil, true
	}
	// Another task has the ID and cannot give it up, so the usual rules decide.
	isTaken := holder != nil && !isOriginal && !isSet && !b.retention.YieldsToReceipt(holder, submit.Namespace, at)
	if isTaken {
		return noAnswer, holder, false
	}
	if submit.Step == "" { // Replay.Follow has recorded the skip for all parts of a step
		b.recordSkip(submit.Namespace, receipt)
	}
	if isSet {
		return record.Result{Code: record.Duplicate}, nil, true
	}
	if isOriginal {
		return noAnswer, holder, false
	}
	if holder != nil {
		b.retention.ForgetFinished(holder, at)
	}
	return noAnswer, b.revive(submit, receipt, token, at), false
}

// holderWithoutReceipt returns the holder of an ID for a submission that no receipt answers. If the
// holder's effect is gone, it removes that task and returns nil, so that the work runs again.
func (b *Book) holderWithoutReceipt(submit *record.Submit, key string, holder *record.Task, at record.Moment) *record.Task {
	if holder == nil || submit.Step != "" || !b.hasLostReceipt(holder) || b.retention.Needed(holder.ID, at) {
		return holder
	}
	author := ledger.Author(key, holder.Namespace)
	step := b.steps.Find(holder.ID)
	// A task that has had effects elsewhere must not run again. The ledger notes that the namespace
	// lacks its effect.
	if holder.LedgerFacts().Escaped || b.hasOutsideEffect(author, step) {
		if l := b.ledgers.Of(holder.Namespace); l != nil {
			l.RecordMissingEffect(author)
		}
		return holder
	}
	b.retention.ForgetFinished(holder, at)
	return nil
}

// hasLostReceipt reports whether a removal, undo or restore has taken away the receipt of a single
// task. A receipt that a limit of the ledger may have displaced does not count as lost.
func (b *Book) hasLostReceipt(task *record.Task) bool {
	// Only the part of a step that has begun in one namespace has the ID of the step itself.
	isNumberedPart := task.Link() != nil && task.Link().ID != task.ID
	if !task.Facts.HasReceipt || isNumberedPart || b.ledgers.Of(task.Namespace).MayHaveDisplaced(task.Order) {
		return false
	}
	setRequest, _ := splitSetID(task.ID)
	key := b.taskKey(task.ID, task.Namespace, task.Kind, task.Options, task.LedgerFacts().Naming)
	return key != "" && b.findTaskReceipt(task.Namespace, key, setRequest) == nil
}

// hasOutsideEffect reports whether the work of an author, which names a client's task, step or
// loop, has had an effect outside its group, or may still have one. Its step can be nil.
func (b *Book) hasOutsideEffect(author string, step *loops.Step) bool {
	if step != nil {
		undoHasKeptMessages := step.Kept > 0
		plainStepRuns := step.Live > 0 && !step.IsLoop()
		if step.Trace.Escaped || undoHasKeptMessages || plainStepRuns {
			return true
		}
	}
	// It has a live timer or message, or other namespaces have the receipts of its messages.
	return b.live.HasAuthor(author) || len(b.ledgers.Outliving(author)) > 0
}

// recordSkip tells the ledgers that a script has asked for a single task again: in the task's own
// namespace, its home, and in the namespaces that its messages have changed.
func (b *Book) recordSkip(home string, receipt *ledger.Receipt) {
	b.ledgers.Of(home).Skip(receipt, b.counters.Order)
	author := ledger.Author(receipt.Key, home)
	for _, name := range b.ledgers.Reach(author) {
		if outside := b.findReceipt(name, author); outside != nil {
			b.ledgers.Of(name).Skip(outside, b.counters.Order)
		}
	}
}

// revive creates and stores the finished task that stands for a receipt. The token of the
// submission can be nil.
func (b *Book) revive(submit *record.Submit, receipt *ledger.Receipt, token *record.Token, at record.Moment) *record.Task {
	b.counters.Order++
	task := &record.Task{
		ID:        submit.ID,
		Namespace: submit.Namespace,
		Kind:      record.Run,
		Body:      bytes.Clone(submit.Body),
		State:     record.Succeeded,
		Order:     b.counters.Order,
		Submitted: at.Now,
		Finished:  at.Now,
		Outcome:   receipt.Result.Outcome,
	}
	task.Facts = record.TaskFacts{Source: source.Client, HasReceipt: true}
	if token != nil {
		task.By = token.ID
	}
	revival := record.Revival{RanAt: ranAt(receipt), LacksResult: receipt.Result.IsLarge, LacksFiles: receipt.Result.HadFiles}
	if mustHideOutcome(receipt, token) && len(task.Outcome) > 0 {
		task.Outcome = nil
		revival.LacksResult = true
	}
	options := task.EnsureOptions()
	if given := submit.Options; given != nil { // for the comparison with a repeated submission
		options.Work = given.Work
		options.Queue = given.Queue
		options.Attached = given.Attached
		options.Released = given.Attached != nil // the task holds none of the attached files
	}
	options.SetLedgerFacts(&record.LedgerFacts{Revival: revival})
	encoded := task.Append(nil)
	b.rec.Put(finishedTaskPrefix+task.ID, encoded)
	b.retention.RetainTask(task, task.RetainedBytes(len(encoded)), at)
	return task
}
