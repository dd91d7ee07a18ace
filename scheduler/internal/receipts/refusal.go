package receipts

import (
	"fmt"
	"slices"

	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A repeated script must end as it would in an empty farm, or be refused. The refusal names the
// first cause that it finds, and carries the advice (record.Anew) with which the script can begin
// anew.

// replayAllowed refuses a command that would not end as it does in an empty farm. isStuck means
// that its effect is gone from some members, and that it cannot run again.
func (p *Replay) replayAllowed(isStuck bool) record.Result {
	cause := ""
	if isStuck {
		cause = p.describeLoss()
	}
	for _, describe := range []func() string{p.describeLostReceiver, p.describeHalfRun, p.describeFinding} {
		if cause == "" {
			cause = describe()
		}
	}
	if cause == "" {
		return record.Result{Code: record.OK}
	}
	r := record.Refuse(record.Conflict, "%s", cause)
	r.Anew = p.advice()
	r.Anew.Missing = p.missingParts()
	return r
}

func (p *Replay) title() string {
	if p.isLoop() {
		return "loop " + p.command.ID
	}
	return "step " + p.command.ID
}

func (p *Replay) describeLoss() string {
	if author := p.lackedTask(); author != "" {
		return fmt.Sprintf("%s would run without the effect of %s: a removal, undo or restore has taken that away, but the task has had effects elsewhere, and does not run again",
			p.title(), title(ledger.Single, author))
	}
	lost := p.lost
	if len(lost) == 0 {
		lost = p.earlierGroup()
	}
	remains := "outside the namespaces, or in unfinished tasks"
	if names := slices.Concat(p.staying(), p.ledgers.Outliving(p.author())); len(names) > 0 {
		remains = "in " + record.SomeOf(names, " and ")
	}
	return fmt.Sprintf("a removal, undo or restore has taken the effect of %s out of %s, but it remains %s, and would happen twice there",
		p.title(), record.SomeOf(lost, " and "), remains)
}

// describeLostReceiver names the namespaces outside the group that have lost the effects of the
// command, or returns "".
func (p *Replay) describeLostReceiver() string {
	// found is the number of the command's receipts in its group.
	if p.found == 0 {
		return ""
	}
	author := p.author()
	lost := slices.DeleteFunc(p.ledgers.Reach(author), func(name string) bool { return p.ledgers.Of(name).Find(author) != nil })
	if len(lost) == 0 {
		return ""
	}
	return fmt.Sprintf("a removal, undo or restore has taken the messages of %s out of %s, and they do not come again", p.title(), record.SomeOf(lost, " and "))
}

// describeHalfRun names the members in which the command has stopped at a point from which it
// cannot continue, or returns "".
func (p *Replay) describeHalfRun() string {
	hasRecord := p.step != nil && !p.isInCopies()
	var names []string
	for position, r := range p.receipts {
		switch {
		case r == nil:
		case r.Kind == ledger.Loop && r.Rounds.IsTorn && !hasRecord:
			return fmt.Sprintf("%s was removed or copied in the middle of round %d, of which its namespaces have a part", p.title(), r.Rounds.Done+1)
		case r.Kind != ledger.Loop && !r.HasRun && (!hasRecord || p.step.Parts == 0):
			names = append(names, p.command.Group[position])
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("messages of %s have changed %s before its own task there, which would see their changes", p.title(), record.SomeOf(names, " and "))
}

// describeFinding describes the first name that does not fit a receipt, or returns "".
func (p *Replay) describeFinding() string {
	gains, hadEnded := p.gainsRounds()
	var first *ledger.Finding
	var names []string
	p.each(func(namespace string, l *ledger.Ledger, r *ledger.Receipt) bool {
		f := l.Check(r)
		if f == nil && gains {
			f = l.CheckGain(r)
		}
		if f == nil && gains && hadEnded {
			_, f = l.Successors(r)
		}
		if first == nil {
			first = f
		}
		if f != nil && f.Reason == first.Reason && f.Name == first.Name {
			names = append(names, namespace)
		}
		return true
	})
	if first == nil {
		return ""
	}
	culprit, where := title(first.Kind, first.Key), record.SomeOf(names, " and ")
	switch first.Reason {
	case ledger.LeftOut:
		return fmt.Sprintf("%s has run after %s had changed %s in %s, but this start of the script has not repeated that", p.title(), culprit, first.Name, where)
	case ledger.BuiltOn:
		return fmt.Sprintf("%s cannot gain rounds, because %s has built on its result in %s", p.title(), culprit, where)
	}
	return fmt.Sprintf("%s has changed %s in %s since %s ran", culprit, first.Name, where, p.title())
}

// advice returns what the user must stop and remove so that the script can begin anew: the group of
// the command, and the namespaces that the commands of this group have reached or will reach.
func (p *Replay) advice() *record.Anew {
	// KeepsID means that the removal does not free the ID: the step has had an effect outside all
	// namespaces, or an undo has kept some of its messages.
	a := &record.Anew{KeepsID: p.step != nil && (p.step.Trace.Escaped || p.step.Kept > 0), NeedsNewIDs: p.isInCopies()}
	names := slices.Concat(p.command.Group, p.earlierGroup(), p.ledgers.Outliving(p.author()), p.ledgers.Outliving(p.lackedTask()))
	isHome := map[string]bool{}
	for _, name := range p.command.Group {
		names, isHome[name] = append(names, p.ledgers.Receivers(name)...), true
		if l := p.ledgers.Of(name); l != nil && l.SharesIDs(l.Find(p.key)) {
			a.NeedsNewIDs = true
		}
	}
	a.NeedsNewIDs = a.NeedsNewIDs || !isHome[p.earlierGroup()[0]] // the record belongs to another group
	for _, t := range p.unfinishedWork(isHome) {
		if p.namespaces.GetOrEmpty(t.Namespace).Exists() && p.deployments.Of(t.Namespace) == nil {
			names = append(names, t.Namespace)
		} else {
			a.NeedsNewIDs = true
		}
	}
	isListed := map[string]bool{}
	for _, name := range names {
		if isListed[name] || !p.namespaces.GetOrEmpty(name).Exists() {
			continue
		}
		isListed[name], a.Remove = true, append(a.Remove, name)
		if loop := p.steps.SteeringLoop(name); loop.IsSteerable() && !slices.Contains(a.Stop, loop.ID) {
			a.Stop = append(a.Stop, loop.ID)
		}
	}
	return a
}

// unfinishedWork returns the timers and other live subtasks of the commands whose home, the first
// namespace of their group, is in isHome.
func (b *Book) unfinishedWork(isHome map[string]bool) []*record.Task {
	if !b.live.HasAnyAuthor() {
		return nil
	}
	return b.live.Where(func(t *record.Task) bool {
		_, home := ledger.SplitAuthor(t.LedgerFacts().Author)
		return isHome[home]
	})
}

// missingParts returns the members in which a plain step has not succeeded yet.
func (p *Replay) missingParts() (names []string) {
	if p.isLoop() {
		return nil
	}
	hasRun := map[string]bool{}
	for _, name := range p.lost {
		hasRun[name] = true
	}
	if p.step != nil && !p.isInCopies() {
		for _, position := range p.step.PositionsWith(loops.PartSucceeded) {
			hasRun[p.step.Group[position]] = true
		}
	}
	isGone := p.isGone()
	for position, r := range p.receipts {
		name := p.command.Group[position]
		if isDone := isGone || hasRun[name] || (r != nil && r.HasRun); !isDone {
			names = append(names, name)
		}
	}
	return names
}

// AnewAfterEdit returns the advice for a command whose ID belongs to other work. It returns nil
// unless that work has a receipt in one of the namespaces, because only then does their removal
// free the ID.
func (b *Book) AnewAfterEdit(id string, namespaces []string) *record.Anew {
	if !slices.ContainsFunc(namespaces, func(name string) bool { return b.RanAt(name, id) != 0 }) {
		return nil
	}
	p := &Replay{Book: b, command: &record.OpenStep{ID: id, Group: namespaces}, step: b.steps.Find(id), key: id}
	if p.step != nil {
		p.key, p.receipts = b.stepKey(p.step), make([]*ledger.Receipt, len(namespaces))
		p.findReceipts()
		p.findOriginal()
		p.command.Group = slices.Concat(p.earlierGroup(), namespaces)
	}
	a := p.advice()
	if t := b.tasks.Find(id); t != nil && t.LedgerFacts().Escaped {
		a.KeepsID = true
	}
	return a
}
