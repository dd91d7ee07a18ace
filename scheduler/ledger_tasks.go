package scheduler

import (
	"bytes"

	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
)

// answerTask lets the receipts decide about a client's submission. holder is the task with its ID, or nil.
// If isAnswered is false, the usual rules go on with the returned holder, which is nil if its ID is free again.
//
// A receipt revives its expired task, so that all calls which name the task find it as after its success.
// A set needs no task. The leader asks for its receipt by a submission without a body, because the variable
// may have another type by now. The code is Stale if it has taken the wrong one of these two ways.
func (b *ledgers) answerTask(c *Submit, holder *TaskRecord, by *Token, at moment) (r Result, _ *TaskRecord, isAnswered bool) {
	key := b.submissionKey(c)
	if key == "" {
		return r, holder, false
	}
	request, _ := splitSetID(c.ID)
	receipt := b.findOfTask(c.Namespace, key, request)
	hasRun := receipt != nil && receipt.HasRun
	if request != "" && hasRun != (len(c.Body) == 0) {
		return refuse(Stale, "the receipt of the set has changed meanwhile"), nil, true
	}
	if !hasRun {
		return r, b.holderWithoutReceipt(c, key, holder, at), false
	}
	isOriginal := holder != nil && holder.Namespace == c.Namespace && holder.State == Succeeded
	if (!isOriginal || request != "") && !receipt.Request.Equal(requestOf(c.ID, c.Body, c.Options)) {
		const text = "task %s exists and has succeeded, but with different work: use another ID only for new work, because the same work would then run twice"
		return refuse(Conflict, text, c.ID), nil, true
	}
	isTaken := holder != nil && !isOriginal && request == "" && !b.retention.yieldsToReceipt(holder, c.Namespace, at)
	if isTaken {
		return r, holder, false
	}
	if c.Step == "" { // the command of a step has done that for all its parts
		b.skipTask(c.Namespace, receipt)
	}
	switch {
	case request != "":
		return Result{Code: Duplicate}, nil, true
	case isOriginal:
		return r, holder, false
	case holder != nil:
		b.retention.forgetFinished(holder, at)
	}
	return r, b.revive(c, receipt, by, at), false
}

// skipTask follows the skip of a single task, also in the namespaces that its messages have changed.
func (b *ledgers) skipTask(home string, r *ledger.Receipt) {
	b.Of(home).Skip(r, b.counters.Order)
	author := ledger.Author(r.Key, home)
	for _, name := range b.Reach(author) {
		if outside := b.find(name, author); outside != nil {
			b.Of(name).Skip(outside, b.counters.Order)
		}
	}
}

// submissionKey returns the key of the receipt that can answer a submission, or "".
func (b *ledgers) submissionKey(c *Submit) string {
	if !b.isOn() || c.Job != "" || c.scheduled {
		return ""
	}
	if c.Step == "" {
		return b.taskKey(c.ID, c.Namespace, c.Kind, c.Options, c.Naming)
	}
	x := b.steps.find(c.Step)
	if x == nil || x.isLoop() || b.steps.partAllowed(c).Code != OK {
		return ""
	}
	return b.stepKey(x)
}

// findOfTask is find for a single task. request is that of a set, under which clients of release 0.11 keep it.
func (b *ledgers) findOfTask(namespace, key, request string) *ledger.Receipt {
	r := b.find(namespace, key)
	if r == nil && request != "" && request != key {
		return b.find(namespace, request)
	}
	return r
}

// yieldsToReceipt reports whether a task can give its ID to the revival of a receipt, as in the fork of its
// namespace. Its own receipt must be able to bring back all of it.
func (r *retentionStore) yieldsToReceipt(t *TaskRecord, namespace string, at moment) bool {
	if !t.State.Final() || t.Job != "" || r.needed(t.ID, at) {
		return false
	}
	result := resultOf(t)
	return t.Namespace == namespace || (t.facts.hasReceipt && !result.IsLarge && !result.HadFiles)
}

// holderWithoutReceipt removes the task with the ID of a submission if its effect is gone. It returns the task otherwise.
func (b *ledgers) holderWithoutReceipt(c *Submit, key string, holder *TaskRecord, at moment) *TaskRecord {
	if holder == nil || c.Step != "" || !b.hasLostReceipt(holder) || b.retention.needed(holder.ID, at) {
		return holder
	}
	author, x := ledger.Author(key, holder.Namespace), b.steps.find(holder.ID)
	if holder.ledgerFacts().escaped || b.outlives(author, x) {
		if l := b.Of(holder.Namespace); l != nil {
			l.NoteLack(author)
		}
		return holder
	}
	b.retention.forgetFinished(holder, at)
	return nil
}

// hasLostReceipt reports whether a removal, undo or restore has taken away the receipt of a single task.
func (b *ledgers) hasLostReceipt(t *TaskRecord) bool {
	isNumberedPart := t.link() != nil && t.link().id != t.ID
	if !t.facts.hasReceipt || isNumberedPart || b.Of(t.Namespace).MayHaveDisplaced(t.Order) {
		return false
	}
	request, _ := splitSetID(t.ID)
	key := b.taskKey(t.ID, t.Namespace, t.Kind, t.Options, t.ledgerFacts().Naming)
	return key != "" && b.findOfTask(t.Namespace, key, request) == nil
}

// outlives reports whether work of a command has had an effect outside its group, or may still have one. x is its step, or nil.
func (b *ledgers) outlives(author string, x *stepRecord) bool {
	if x != nil && (x.trace.escaped || x.kept > 0 || (x.live > 0 && !x.isLoop())) {
		return true
	}
	return b.live.byAuthor[author] > 0 || len(b.Outliving(author)) > 0
}

// revive creates the finished task that stands for a receipt. by is the token of the submission, or nil.
func (b *ledgers) revive(c *Submit, r *ledger.Receipt, by *Token, at moment) *TaskRecord {
	b.counters.Order++
	t := &TaskRecord{ID: c.ID, Namespace: c.Namespace, Kind: Run, Body: bytes.Clone(c.Body), State: Succeeded,
		Order: b.counters.Order, Submitted: at.now, Finished: at.now, Outcome: r.Result.Outcome}
	t.facts = taskFacts{source: source.Client, hasReceipt: true}
	revival := Revival{RanAt: max(r.At, 1), LacksResult: r.Result.IsLarge, LacksFiles: r.Result.HadFiles}
	if by != nil {
		t.By = by.ID
		if r.Result.Imports && !by.Unrestricted() && len(t.Outcome) > 0 { // it can show a namespace beyond the token's patterns
			t.Outcome, revival.LacksResult = nil, true
		}
	}
	o := t.options()
	if c.Options != nil { // for the comparison with a repeated submission
		o.Work, o.Queue, o.Attached, o.released = c.Options.Work, c.Options.Queue, c.Options.Attached, c.Options.Attached != nil
	}
	o.setLedgerFacts(&ledgerFacts{Revival: revival})
	record := t.append(nil)
	b.rec.Put("t/"+t.ID, record)
	b.retention.retainTask(t, t.retainedBytes(len(record)), at)
	return t
}

// Ledgers answers questions about receipts.
type Ledgers struct{ book *ledgers }

// Ledgers returns a view of the receipts, which is valid until the next Step.
func (s *State) Ledgers() Ledgers { return Ledgers{&s.ledgers} }

// AreKept reports whether new work leaves receipts, and whether all earlier work has got them.
func (v Ledgers) AreKept() (forNew, forEarlier bool) {
	return v.book.isOn(), v.book.steps.adoption.phase == adopted
}

// Has reports whether a namespace has receipts.
func (v Ledgers) Has(namespace string) bool { return v.book.Of(namespace) != nil }

// RanAt returns the log time at which the single task, step or loop with an ID has last taken effect in a namespace, or 0.
func (v Ledgers) RanAt(namespace, id string) int64 {
	for _, key := range []string{id + groupMark, id} {
		if r := v.book.find(namespace, key); r != nil && (r.HasRun || r.Kind == ledger.Loop) {
			return max(r.At, 1)
		}
	}
	return 0
}

// SetAt returns the log time of the receipt for the request of a set, whatever its value is, or 0.
func (v Ledgers) SetAt(c *Submit) int64 {
	request, _ := splitSetID(c.ID)
	key := v.book.taskKey(c.ID, c.Namespace, Patch, nil, c.Naming)
	if key == "" {
		return 0
	}
	if r := v.book.findOfTask(c.Namespace, key, request); r != nil {
		return max(r.At, 1)
	}
	return 0
}

// Governs reports whether the receipts alone tell if the set of a finished task still counts.
func (v Ledgers) Governs(t *TaskRecord) bool {
	request, _ := splitSetID(t.ID)
	return v.book.isOn() && request != "" && t.State.Final() && (t.State != Succeeded || v.book.hasLostReceipt(t))
}

// Export returns the receipts of a namespace for its copy, or nil if it has none.
func (v Ledgers) Export(namespace string) []byte { return v.book.export(namespace) }
