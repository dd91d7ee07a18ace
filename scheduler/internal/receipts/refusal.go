package receipts

import (
	"fmt"
	"slices"

	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A script that starts again must end as it would in an empty farm, or be refused. This file
// decides that for the command of a step or loop, whose receipts a Replay has found (see
// replay.go). Each describe method looks for one cause of a refusal, and returns its text or "".
// The refusal names the first cause, and carries the advice (record.Anew) with which the script can
// begin anew.
//
// The home of a command is the first namespace of its group. Namespaces outside the group know the
// command as an author, which is the key of its receipts together with its home.

// checkReplay refuses a command that would not end as it does in an empty farm. isStuck means that
// its effect is gone from some members, and that it cannot run again.
func (r *Replay) checkReplay(isStuck bool) record.Result {
	cause := ""
	if isStuck {
		cause = r.describeLoss()
	}
	for _, describe := range []func() string{r.describeLostReceiver, r.describeHalfRun, r.describeFinding} {
		if cause == "" {
			cause = describe()
		}
	}
	if cause == "" {
		return record.Result{Code: record.OK}
	}
	refusal := record.Refuse(record.Conflict, "%s", cause)
	refusal.Anew = r.advice()
	refusal.Anew.Missing = r.missingParts()
	return refusal
}

// title names the command for people.
func (r *Replay) title() string {
	if r.isLoop() {
		return "loop " + r.command.ID
	}
	return "step " + r.command.ID
}

// describeLoss explains why a command whose effect is gone cannot run again.
func (r *Replay) describeLoss() string {
	if author := r.skippedTaskWithoutEffect(); author != "" {
		return fmt.Sprintf("%s would run without the effect of %s: a removal, undo or restore has taken that away, but the task has had effects elsewhere, and does not run again",
			r.title(), describeWork(ledger.Single, author))
	}
	lost := r.lostMembers
	if len(lost) == 0 { // the whole group has lost the effect, and nothing is left to tell which members had it
		lost = r.earlierGroup()
	}
	remainsWhere := "outside the namespaces, or in unfinished tasks"
	if withEffect := slices.Concat(r.membersWithEffect(), r.ledgers.Outliving(r.author())); len(withEffect) > 0 {
		remainsWhere = "in " + record.SomeOf(withEffect, " and ")
	}
	return fmt.Sprintf("a removal, undo or restore has taken the effect of %s out of %s, but it remains %s, and would happen twice there",
		r.title(), record.SomeOf(lost, " and "), remainsWhere)
}

// describeLostReceiver names the namespaces outside the group that have lost the effects of the
// command's messages, or returns "". A skipped command would not send these messages again.
func (r *Replay) describeLostReceiver() string {
	if r.receiptCount == 0 {
		return ""
	}
	author := r.author()
	hasReceipt := func(name string) bool { return r.ledgers.Of(name).Find(author) != nil }
	lost := slices.DeleteFunc(r.ledgers.Reach(author), hasReceipt)
	if len(lost) == 0 {
		return ""
	}
	return fmt.Sprintf("a removal, undo or restore has taken the messages of %s out of %s, and they do not come again", r.title(), record.SomeOf(lost, " and "))
}

// describeHalfRun names the members in which the command has stopped at a point from which it
// cannot continue, or returns "".
func (r *Replay) describeHalfRun() string {
	var overtaken []string // members that have got messages, while their own part has not run
	for position, receipt := range r.receipts {
		if receipt == nil {
			continue
		}
		if receipt.Kind == ledger.Loop {
			if receipt.Rounds.IsTorn && !r.hasRecord() { // only the record could complete the round
				return fmt.Sprintf("%s was removed or copied in the middle of round %d, of which its namespaces have a part", r.title(), receipt.Rounds.Done+1)
			}
			continue
		}
		hasLiveParts := r.hasRecord() && r.step.Parts != 0
		if !receipt.HasRun && !hasLiveParts {
			overtaken = append(overtaken, r.command.Group[position])
		}
	}
	if len(overtaken) == 0 {
		return ""
	}
	return fmt.Sprintf("messages of %s have changed %s before its own task there, which would see their changes", r.title(), record.SomeOf(overtaken, " and "))
}

// describeFinding asks the ledgers whether other work has changed a variable or declaration on
// which the command relies. It describes the first such finding, or returns "".
func (r *Replay) describeFinding() string {
	gainsRounds, hadEnded := r.gainsRounds()
	var first *ledger.Finding
	var affected []string // namespaces with the same finding
	r.eachReceipt(func(namespace string, l *ledger.Ledger, receipt *ledger.Receipt) {
		finding := l.Check(receipt)
		if finding == nil && gainsRounds {
			finding = l.CheckFurtherRounds(receipt)
		}
		if finding == nil && gainsRounds && hadEnded { // later commands have seen the loop's old result
			_, finding = l.Successors(receipt)
		}
		if first == nil {
			first = finding
		}
		if finding != nil && finding.Reason == first.Reason && finding.Name == first.Name {
			affected = append(affected, namespace)
		}
	})
	if first == nil {
		return ""
	}
	culprit := describeWork(first.Kind, first.Key)
	where := record.SomeOf(affected, " and ")
	switch first.Reason {
	case ledger.LeftOut:
		return fmt.Sprintf("%s has run after %s had changed %s in %s, but this start of the script has not repeated that", r.title(), culprit, first.Name, where)
	case ledger.BuiltOn:
		return fmt.Sprintf("%s cannot gain rounds, because %s has built on its result in %s", r.title(), culprit, where)
	}
	return fmt.Sprintf("%s has changed %s in %s since %s ran", culprit, first.Name, where, r.title())
}

// advice returns what the user must stop and remove so that the script can begin anew: the group of
// the command, and the namespaces that the commands of this group have reached or will reach.
func (r *Replay) advice() *record.Anew {
	anew := &record.Anew{
		// No removal frees the ID if the step has had an effect outside all namespaces, or if an undo
		// has kept some of its messages.
		KeepsID: r.step != nil && (r.step.Trace.Escaped || r.step.Kept > 0),
		// In a fork or import, the IDs still belong to the work in the original namespaces.
		NeedsNewIDs: r.isInCopies(),
	}
	affected := slices.Concat(r.command.Group, r.earlierGroup(), r.ledgers.Outliving(r.author()), r.ledgers.Outliving(r.skippedTaskWithoutEffect()))
	isMember := map[string]bool{}
	for _, name := range r.command.Group {
		isMember[name] = true
		affected = append(affected, r.ledgers.Receivers(name)...)
		if l := r.ledgers.Of(name); l != nil && l.SharesIDs(l.Find(r.key)) {
			anew.NeedsNewIDs = true
		}
	}
	if earlierHome := r.earlierGroup()[0]; !isMember[earlierHome] { // the record belongs to another group
		anew.NeedsNewIDs = true
	}
	// Timers and messages will still have effects, unless the user can remove their namespaces.
	for _, task := range r.unfinishedWork(isMember) {
		if r.namespaces.GetOrEmpty(task.Namespace).Exists() && r.deployments.Of(task.Namespace) == nil {
			affected = append(affected, task.Namespace)
		} else {
			anew.NeedsNewIDs = true
		}
	}
	anew.Remove, anew.Stop = r.toRemoveAndStop(affected)
	return anew
}

// toRemoveAndStop returns the given namespaces that exist, each once, and the IDs of the loops that
// run in them.
func (b *Book) toRemoveAndStop(namespaces []string) (existing, loopIDs []string) {
	isListed := map[string]bool{}
	for _, name := range namespaces {
		if isListed[name] || !b.namespaces.GetOrEmpty(name).Exists() {
			continue
		}
		isListed[name] = true
		existing = append(existing, name)
		if loop := b.steps.SteeringLoop(name); loop.IsSteerable() && !slices.Contains(loopIDs, loop.ID) {
			loopIDs = append(loopIDs, loop.ID)
		}
	}
	return existing, loopIDs
}

// unfinishedWork returns the timers and other live subtasks of the commands whose home is among the
// given namespaces.
func (b *Book) unfinishedWork(homes map[string]bool) []*record.Task {
	if !b.live.HasAnyAuthor() {
		return nil
	}
	return b.live.Where(func(task *record.Task) bool {
		_, home := ledger.SplitAuthor(task.LedgerFacts().Author)
		return homes[home]
	})
}

// missingParts returns the members in which a plain step has not succeeded yet.
func (r *Replay) missingParts() (missing []string) {
	if r.isLoop() || r.isEffectGone() {
		return nil
	}
	hasRun := map[string]bool{}
	for _, name := range r.lostMembers {
		hasRun[name] = true
	}
	if r.hasRecord() {
		for _, position := range r.step.PositionsWith(loops.PartSucceeded) {
			hasRun[r.step.Group[position]] = true
		}
	}
	for position, receipt := range r.receipts {
		name := r.command.Group[position]
		if !hasRun[name] && (receipt == nil || !receipt.HasRun) {
			missing = append(missing, name)
		}
	}
	return missing
}

// RestartAdvice returns the advice for a command whose ID belongs to other work. It returns nil
// unless that work has a receipt in one of the namespaces, because only then does their removal
// free the ID.
func (b *Book) RestartAdvice(id string, namespaces []string) *record.Anew {
	hasRunIn := func(name string) bool { return b.RanAt(name, id) != 0 }
	if !slices.ContainsFunc(namespaces, hasRunIn) {
		return nil
	}
	// The advice is that for a replay of the earlier work.
	replay := &Replay{Book: b, command: &record.OpenStep{ID: id, Group: namespaces}, step: b.steps.Find(id), key: id}
	if replay.step != nil {
		replay.key = b.stepKey(replay.step)
		replay.receipts = make([]*ledger.Receipt, len(namespaces))
		replay.findReceipts()
		replay.findOriginal()
		replay.command.Group = slices.Concat(replay.earlierGroup(), namespaces)
	}
	anew := replay.advice()
	if task := b.tasks.Find(id); task != nil && task.LedgerFacts().Escaped {
		anew.KeepsID = true
	}
	return anew
}
