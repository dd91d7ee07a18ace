package receipts

import (
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
)

// Work with a chosen ID leaves a receipt in each namespace that it changes, and the receipts of one
// namespace are its ledger (see doc.go). This file has the Book, through which the scheduler
// reaches all ledgers, and the lookups of receipts that the other files share.

// Book joins the ledgers of all namespaces to the other parts of the state.
type Book struct {
	ledgers     *ledger.Store
	rec         record.Records
	tasks       active.Tasks
	steps       *loops.Store
	retention   *retention.Store
	namespaces  *namespaces.Store
	live        *active.OrderedTasks
	deployments *active.Deployments
	budget      *active.MemoryBudget
	gate        *loops.GroupGate
	counters    *record.Counters
	blobs       *blobs.Store
	access      *access.Control

	ending endingTask // what RecordSuccess must know about the task that is being committed
}

// Parts are the other components of the state that a Book uses.
type Parts struct {
	Tasks       active.Tasks
	Steps       *loops.Store
	Retention   *retention.Store
	Namespaces  *namespaces.Store
	Live        *active.OrderedTasks
	Deployments *active.Deployments
	Budget      *active.MemoryBudget
	Gate        *loops.GroupGate
	Counters    *record.Counters
	Blobs       *blobs.Store
	Access      *access.Control
}

// New returns a book that has loaded none of its records.
func New(rec record.Records, parts Parts) Book {
	return Book{
		ledgers:     ledger.NewStore(rec),
		rec:         rec,
		tasks:       parts.Tasks,
		steps:       parts.Steps,
		retention:   parts.Retention,
		namespaces:  parts.Namespaces,
		live:        parts.Live,
		deployments: parts.Deployments,
		budget:      parts.Budget,
		gate:        parts.Gate,
		counters:    parts.Counters,
		blobs:       parts.Blobs,
		access:      parts.Access,
	}
}

// LoadAdoption reads the progress of [Book.AdoptWork]. It must be called before the steps are
// loaded. eachRecord calls its function for every record with a prefix.
func (b *Book) LoadAdoption(eachRecord func(prefix string, load func([]byte) error)) {
	eachRecord(adoptionKey, b.steps.Adoption.Load)
}

// Load reads the ledgers. An error wraps wire.ErrCorrupt.
func (b *Book) Load() error { return b.ledgers.Load() }

// Settle writes the changed ledgers to the records.
func (b *Book) Settle() { b.ledgers.Settle() }

// Unsettled returns the number of ledgers that the next Settle writes.
func (b *Book) Unsettled() int { return b.ledgers.Unsettled() }

// Memory returns the bytes that the ledgers count in the memory budget.
func (b *Book) Memory() uint64 { return b.ledgers.Memory }

// budgetDivisor gives the ledgers their share of the memory budget. Beyond that share, they give up
// the oldest receipts of single tasks, so that a service with IDs never fills the budget.
const budgetDivisor = 4

// lacksMemory reports whether the ledgers exceed their share of the memory budget.
func (b *Book) lacksMemory() bool {
	limit := b.budget.Limit().Bytes
	return limit > 0 && b.ledgers.Memory > limit/budgetDivisor
}

// Clear removes the receipts of a namespace that is being removed. Sweep deletes their records.
func (b *Book) Clear(namespace string) { b.ledgers.Clear(namespace) }

// NeedsSweep reports whether records of removed ledgers remain.
func (b *Book) NeedsSweep() bool { return b.ledgers.NeedsSweep() }

// Sweep deletes a portion of the records of removed ledgers.
func (b *Book) Sweep() { b.ledgers.Sweep() }

// keepsReceipts reports whether new work leaves receipts. It does from the first AdoptWork on.
func (b *Book) keepsReceipts() bool { return b.steps.Adoption.HasBegun() }

// ledgerFor returns the ledger of a namespace, and creates it if necessary.
func (b *Book) ledgerFor(ns *record.Namespace) *ledger.Ledger {
	if l := b.ledgers.Of(ns.Name); l != nil {
		return l
	}
	return b.ledgers.Create(ns.Name, b.namespaces.NamesOf(ns), b.counters.Order)
}

// findReceipt returns the receipt with a key in a namespace, or nil if there is none or it has
// expired.
func (b *Book) findReceipt(namespace, key string) *ledger.Receipt {
	if receipt := b.ledgers.Of(namespace).Find(key); receipt != nil && !b.hasExpired(receipt) {
		return receipt
	}
	return nil
}

// findTaskReceipt is findReceipt for a single task. If the task sets a variable, setRequest is the
// first result of splitSetID, and otherwise empty. The sets of clients of release 0.11 have their
// receipts under setRequest instead of key.
func (b *Book) findTaskReceipt(namespace, key, setRequest string) *ledger.Receipt {
	receipt := b.findReceipt(namespace, key)
	if receipt == nil && setRequest != "" && setRequest != key {
		return b.findReceipt(namespace, setRequest)
	}
	return receipt
}

// findOrDropExpired is findReceipt for work that takes effect. It removes an expired receipt, so
// that a new one can have its key.
func (b *Book) findOrDropExpired(namespace, key string) *ledger.Receipt {
	l := b.ledgers.Of(namespace)
	receipt := l.Find(key)
	if receipt != nil && b.hasExpired(receipt) {
		l.Remove(receipt)
		return nil
	}
	return receipt
}

func (b *Book) hasExpired(receipt *ledger.Receipt) bool {
	return receipt.Until != 0 && receipt.Until <= b.counters.Clock
}

// ranAt returns the log time of a receipt. It is at least 1, because 0 stands for no receipt.
func ranAt(receipt *ledger.Receipt) int64 { return max(receipt.At, 1) }

// hasLeftReceipt reports whether the record of a step says that the step has left a receipt in the
// member at a position. The receipt itself can be gone.
func hasLeftReceipt(step *loops.Step, position int) bool {
	return step.Members[position]&loops.MemberReceipt != 0
}

// finishedTaskPrefix begins the key of the record of a finished task.
const finishedTaskPrefix = "t/"

// putFinished replaces the record of a finished task.
func (b *Book) putFinished(task *record.Task) {
	b.rec.Put(finishedTaskPrefix+task.ID, task.Append(nil))
}

// Has reports whether a namespace has receipts.
func (b *Book) Has(namespace string) bool { return b.ledgers.Of(namespace) != nil }

// AreKept reports whether new work leaves receipts, and whether all earlier work has got them.
func (b *Book) AreKept() (forNew, forEarlier bool) {
	return b.keepsReceipts(), b.steps.Adoption.Phase == record.Adopted
}

// RanAt returns the log time at which the single task, step or loop with an ID has last taken
// effect in a namespace. It returns 0 if there is no such receipt, and otherwise at least 1.
func (b *Book) RanAt(namespace, id string) int64 {
	for _, key := range []string{id + groupSuffix, id} {
		// A loop counts even while it runs, when its HasRun is still false.
		if receipt := b.findReceipt(namespace, key); receipt != nil && (receipt.HasRun || receipt.Kind == ledger.Loop) {
			return ranAt(receipt)
		}
	}
	return 0
}

// SetAt returns the log time at which the set of a variable with this ID has taken effect, whatever
// its value was. It returns 0 if there is no such receipt.
func (b *Book) SetAt(submit *record.Submit) int64 {
	setRequest, _ := splitSetID(submit.ID)
	key := b.taskKey(submit.ID, submit.Namespace, record.Patch, nil, submit.Naming)
	if key == "" {
		return 0
	}
	if receipt := b.findTaskReceipt(submit.Namespace, key, setRequest); receipt != nil {
		return ranAt(receipt)
	}
	return 0
}

// IsDecidedByReceipts reports whether a finished task sets a variable under a chosen ID, and has not succeeded
// or has lost its receipt. Only the receipts then tell whether the set still counts.
func (b *Book) IsDecidedByReceipts(task *record.Task) bool {
	setRequest, _ := splitSetID(task.ID)
	isFinishedSet := setRequest != "" && task.State.Final()
	return b.keepsReceipts() && isFinishedSet && (task.State != record.Succeeded || b.hasLostReceipt(task))
}
