package receipts

import (
	"slices"

	"farm/scheduler/internal/ledger"
	"farm/scheduler/record"
)

// RanAt returns the log time at which the single task, step or loop with an ID has last taken
// effect in a namespace, or 0.
func (b *Book) RanAt(namespace, id string) int64 {
	for _, key := range []string{id + groupSuffix, id} {
		if r := b.find(namespace, key); r != nil && (r.HasRun || r.Kind == ledger.Loop) {
			return max(r.At, 1)
		}
	}
	return 0
}

// SetAt returns the log time of the receipt for the request of a set, whatever its value is, or 0.
func (b *Book) SetAt(c *record.Submit) int64 {
	request, _ := splitSetID(c.ID)
	key := b.taskKey(c.ID, c.Namespace, record.Patch, nil, c.Naming)
	if key == "" {
		return 0
	}
	if r := b.findOfTask(c.Namespace, key, request); r != nil {
		return max(r.At, 1)
	}
	return 0
}

// Governs reports whether the receipts alone tell if the set of a finished task still counts.
func (b *Book) Governs(t *record.Task) bool {
	request, _ := splitSetID(t.ID)
	return b.isOn() && request != "" && t.State.Final() && (t.State != record.Succeeded || b.hasLostReceipt(t))
}

// ExportPage returns about size bytes of the result of Export, and the name of the next page unless
// this is the last. page is nil for the first one. ok is false if the namespace was removed since
// then. The token can be nil.
func (b *Book) ExportPage(namespace string, page []byte, size int, token *record.Token) (content, next []byte, ok bool) {
	l := b.ledgers.Of(namespace)
	if l == nil {
		return nil, nil, len(page) == 0
	}
	return l.ExportPage(b.namespaces.GetOrEmpty(namespace).Version, page, size, func(r *ledger.Receipt) {
		b.updateRounds(r)
		if r.Result.Imports && token != nil && !token.Unrestricted() { // it can show a namespace beyond the token's patterns
			r.Result.Outcome, r.Result.IsLarge = nil, true
		}
	})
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

// AreKept reports whether new work leaves receipts, and whether all earlier work has got them.
func (b *Book) AreKept() (forNew, forEarlier bool) {
	return b.isOn(), b.steps.Adoption.Phase == record.Adopted
}

// Has reports whether a namespace has receipts.
func (b *Book) Has(namespace string) bool { return b.ledgers.Of(namespace) != nil }
