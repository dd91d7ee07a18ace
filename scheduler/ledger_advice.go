package scheduler

import (
	"slices"

	"farm/scheduler/internal/ledger"
)

// missingParts returns the members in which a plain step has not succeeded yet.
func (p *replay) missingParts() (names []string) {
	if p.isLoop() {
		return nil
	}
	hasRun := map[string]bool{}
	for _, name := range p.lost {
		hasRun[name] = true
	}
	if p.x != nil && !p.isInCopies() {
		for _, position := range p.x.positionsWith(partSucceeded) {
			hasRun[p.x.group[position]] = true
		}
	}
	isGone := p.isGone()
	for position, r := range p.receipts {
		name := p.c.Group[position]
		if isDone := isGone || hasRun[name] || (r != nil && r.HasRun); !isDone {
			names = append(names, name)
		}
	}
	return names
}

// AnewAfterEdit returns the advice for a command whose ID belongs to other work. It returns nil unless that
// work has a receipt in one of the namespaces, because only then does their removal free the ID.
func (v Ledgers) AnewAfterEdit(id string, namespaces []string) *Anew {
	if !slices.ContainsFunc(namespaces, func(name string) bool { return v.RanAt(name, id) != 0 }) {
		return nil
	}
	p := &replay{ledgers: v.book, c: &OpenStep{ID: id, Group: namespaces}, x: v.book.steps.find(id), key: id}
	if p.x != nil {
		p.key, p.receipts = v.book.stepKey(p.x), make([]*ledger.Receipt, len(namespaces))
		p.findReceipts()
		p.findOriginal()
		p.c.Group = slices.Concat(p.group(), namespaces)
	}
	a := p.anew()
	if t := v.book.tasks.find(id); t != nil && t.ledgerFacts().escaped {
		a.KeepsID = true
	}
	return a
}

// CancelsTimers reports whether the removal of the namespaces must cancel timers that others have set there.
func (a *Anew) CancelsTimers(timersIn func(namespace string) []*TaskRecord) bool {
	return slices.ContainsFunc(a.Remove, func(name string) bool {
		return slices.ContainsFunc(timersIn(name), func(t *TaskRecord) bool { return !t.isOwnMessage() })
	})
}
