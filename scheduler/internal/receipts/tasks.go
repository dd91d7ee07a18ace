package receipts

import (
	"bytes"

	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// AnswerTask lets the receipts decide about a client's submission. holder is the task that has its
// ID, or nil. If isAnswered is true, r is the answer. Otherwise the usual rules go on with the
// returned task as the holder, which is nil if the ID is free again.
//
// A receipt revives its expired task, so that all calls which name the task find it as after its
// success. The set of a variable needs no task. The leader asks for its receipt by a submission
// without a body, because the variable may have another type by now. The code is Stale if the
// leader has sent a body although the receipt exists, or none although it is gone.
func (b *Book) AnswerTask(c *record.Submit, holder *record.Task, by *record.Token, at record.Moment) (r record.Result, _ *record.Task, isAnswered bool) {
	key := b.submissionKey(c)
	if key == "" {
		return r, holder, false
	}
	request, _ := splitSetID(c.ID)
	receipt := b.findOfTask(c.Namespace, key, request)
	hasRun := receipt != nil && receipt.HasRun
	if request != "" && hasRun != (len(c.Body) == 0) {
		return record.Refuse(record.Stale, "the receipt of the set has changed meanwhile"), nil, true
	}
	if !hasRun {
		return r, b.holderWithoutReceipt(c, key, holder, at), false
	}
	isOriginal := holder != nil && holder.Namespace == c.Namespace && holder.State == record.Succeeded
	if (!isOriginal || request != "") && !receipt.Request.Equal(requestOf(c.ID, c.Body, c.Options)) {
		const text = "task %s exists and has succeeded, but with different work: use another ID only for new work, because the same work would then run twice"
		return record.Refuse(record.Conflict, text, c.ID), nil, true
	}
	// Another task has the ID and cannot give it up, so the usual rules decide.
	isTaken := holder != nil && !isOriginal && request == "" && !b.retention.YieldsToReceipt(holder, c.Namespace, at)
	if isTaken {
		return r, holder, false
	}
	if c.Step == "" { // the command of a step has done that for all its parts
		b.skipTask(c.Namespace, receipt)
	}
	switch {
	case request != "":
		return record.Result{Code: record.Duplicate}, nil, true
	case isOriginal:
		return r, holder, false
	case holder != nil:
		b.retention.ForgetFinished(holder, at)
	}
	return r, b.revive(c, receipt, by, at), false
}

// holderWithoutReceipt removes the task with the ID of a submission if its effect is gone. It
// returns the task otherwise.
func (b *Book) holderWithoutReceipt(c *record.Submit, key string, holder *record.Task, at record.Moment) *record.Task {
	if holder == nil || c.Step != "" || !b.hasLostReceipt(holder) || b.retention.Needed(holder.ID, at) {
		return holder
	}
	author, x := ledger.Author(key, holder.Namespace), b.steps.Find(holder.ID)
	// The task has had effects elsewhere, so it must not run again. The ledger notes that the
	// namespace lacks its effect.
	if holder.LedgerFacts().Escaped || b.outlives(author, x) {
		if l := b.ledgers.Of(holder.Namespace); l != nil {
			l.NoteLack(author)
		}
		return holder
	}
	b.retention.ForgetFinished(holder, at)
	return nil
}

// hasLostReceipt reports whether a removal, undo or restore has taken away the receipt of a single
// task.
func (b *Book) hasLostReceipt(t *record.Task) bool {
	// Only the part of a step that has begun in one namespace has the ID of the step itself.
	isNumberedPart := t.Link() != nil && t.Link().ID != t.ID
	if !t.Facts.HasReceipt || isNumberedPart || b.ledgers.Of(t.Namespace).MayHaveDisplaced(t.Order) {
		return false
	}
	request, _ := splitSetID(t.ID)
	key := b.taskKey(t.ID, t.Namespace, t.Kind, t.Options, t.LedgerFacts().Naming)
	return key != "" && b.findOfTask(t.Namespace, key, request) == nil
}

// outlives reports whether work of a command has had an effect outside its group, or may still have
// one. x is its step, or nil.
func (b *Book) outlives(author string, x *loops.Step) bool {
	if x != nil && (x.Trace.Escaped || x.Kept > 0 || (x.Live > 0 && !x.IsLoop())) {
		return true
	}
	return b.live.HasAuthor(author) || len(b.ledgers.Outliving(author)) > 0
}

// skipTask follows the skip of a single task, also in the namespaces that its messages have
// changed.
func (b *Book) skipTask(home string, r *ledger.Receipt) {
	b.ledgers.Of(home).Skip(r, b.counters.Order)
	author := ledger.Author(r.Key, home)
	for _, name := range b.ledgers.Reach(author) {
		if outside := b.find(name, author); outside != nil {
			b.ledgers.Of(name).Skip(outside, b.counters.Order)
		}
	}
}

// revive creates the finished task that stands for a receipt. by is the token of the submission, or
// nil.
func (b *Book) revive(c *record.Submit, r *ledger.Receipt, by *record.Token, at record.Moment) *record.Task {
	b.counters.Order++
	t := &record.Task{ID: c.ID, Namespace: c.Namespace, Kind: record.Run, Body: bytes.Clone(c.Body), State: record.Succeeded,
		Order: b.counters.Order, Submitted: at.Now, Finished: at.Now, Outcome: r.Result.Outcome}
	t.Facts = record.TaskFacts{Source: source.Client, HasReceipt: true}
	revival := record.Revival{RanAt: max(r.At, 1), LacksResult: r.Result.IsLarge, LacksFiles: r.Result.HadFiles}
	if by != nil {
		t.By = by.ID
		if r.Result.Imports && !by.Unrestricted() && len(t.Outcome) > 0 { // it can show a namespace beyond the token's patterns
			t.Outcome, revival.LacksResult = nil, true
		}
	}
	o := t.EnsureOptions()
	if c.Options != nil { // for the comparison with a repeated submission
		o.Work, o.Queue, o.Attached, o.Released = c.Options.Work, c.Options.Queue, c.Options.Attached, c.Options.Attached != nil
	}
	o.SetLedgerFacts(&record.LedgerFacts{Revival: revival})
	record := t.Append(nil)
	b.rec.Put("t/"+t.ID, record)
	b.retention.RetainTask(t, t.RetainedBytes(len(record)), at)
	return t
}
