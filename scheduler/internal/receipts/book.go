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

	ending endingTask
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
func New(rec record.Records, p Parts) Book {
	return Book{
		ledgers:     ledger.NewStore(rec),
		rec:         rec,
		tasks:       p.Tasks,
		steps:       p.Steps,
		retention:   p.Retention,
		namespaces:  p.Namespaces,
		live:        p.Live,
		deployments: p.Deployments,
		budget:      p.Budget,
		gate:        p.Gate,
		counters:    p.Counters,
		blobs:       p.Blobs,
		access:      p.Access,
	}
}

// LoadAdoption reads the progress of [Book.AdoptWork]. It precedes the loading of the steps. each
// calls its function for every record with a prefix.
func (b *Book) LoadAdoption(each func(prefix string, load func([]byte) error)) {
	each(adoptionKey, b.steps.Adoption.Load)
}

// Load reads the ledgers. An error wraps wire.ErrCorrupt.
func (b *Book) Load() error { return b.ledgers.Load() }

// Settle writes the changed ledgers to the records.
func (b *Book) Settle() { b.ledgers.Settle() }

// Unsettled returns the number of ledgers that the next Settle writes.
func (b *Book) Unsettled() int { return b.ledgers.Unsettled() }

// Memory returns the bytes that the ledgers count in the memory budget.
func (b *Book) Memory() uint64 { return b.ledgers.Memory }

// passingPart divides the limit of the memory budget. Once the ledgers need more than that share,
// they displace the receipts of single tasks, so that a service with IDs never fills the budget.
const passingPart = 4

func (b *Book) lacksMemory() bool {
	limit := b.budget.Limit().Bytes
	return limit > 0 && b.ledgers.Memory > limit/passingPart
}

// Clear removes the receipts of a namespace that is being removed. Sweep deletes their records.
func (b *Book) Clear(namespace string) { b.ledgers.Clear(namespace) }

// NeedsSweep reports whether records of removed ledgers remain.
func (b *Book) NeedsSweep() bool { return b.ledgers.NeedsSweep() }

// Sweep deletes a portion of the records of removed ledgers.
func (b *Book) Sweep() { b.ledgers.Sweep() }

// isOn reports whether new work leaves receipts. It does from the first AdoptWork on.
func (b *Book) isOn() bool { return b.steps.Adoption.HasBegun() }

// ledgerFor returns the ledger of a namespace, and creates it if necessary.
func (b *Book) ledgerFor(n *record.Namespace) *ledger.Ledger {
	if l := b.ledgers.Of(n.Name); l != nil {
		return l
	}
	return b.ledgers.Create(n.Name, b.namespaces.NamesOf(n), b.counters.Order)
}

// find returns the receipt with a key in a namespace, unless it has expired.
func (b *Book) find(namespace, key string) *ledger.Receipt {
	if r := b.ledgers.Of(namespace).Find(key); r != nil && !b.hasExpired(r) {
		return r
	}
	return nil
}

// findOfTask is find for a single task. request is the first result of splitSetID, or empty.
// Clients of release 0.11 keep the receipt of a set under that key.
func (b *Book) findOfTask(namespace, key, request string) *ledger.Receipt {
	r := b.find(namespace, key)
	if r == nil && request != "" && request != key {
		return b.find(namespace, request)
	}
	return r
}

// findOrFree is find for work that takes effect. It removes an expired receipt, so that a new one
// can have its key.
func (b *Book) findOrFree(namespace, key string) *ledger.Receipt {
	l := b.ledgers.Of(namespace)
	r := l.Find(key)
	if r != nil && b.hasExpired(r) {
		l.Remove(r)
		return nil
	}
	return r
}

func (b *Book) hasExpired(r *ledger.Receipt) bool {
	return r.Until != 0 && r.Until <= b.counters.Clock
}

// Has reports whether a namespace has receipts.
func (b *Book) Has(namespace string) bool { return b.ledgers.Of(namespace) != nil }

// AreKept reports whether new work leaves receipts, and whether all earlier work has got them.
func (b *Book) AreKept() (forNew, forEarlier bool) {
	return b.isOn(), b.steps.Adoption.Phase == record.Adopted
}

// RanAt returns the log time at which the single task, step or loop with an ID has last taken
// effect in a namespace. It returns 0 if there is no such receipt, and otherwise at least 1.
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

// Governs reports whether t is a finished task that sets a variable under a chosen ID, and has not
// succeeded or has lost its receipt. Only the receipts then tell whether the set still counts.
func (b *Book) Governs(t *record.Task) bool {
	request, _ := splitSetID(t.ID)
	return b.isOn() && request != "" && t.State.Final() && (t.State != record.Succeeded || b.hasLostReceipt(t))
}
