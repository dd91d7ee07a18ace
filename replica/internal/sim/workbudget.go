package sim

import (
	"strings"

	"farm/scheduler/record"
)

// This file checks that no log entry changes more than a node can hold. One command can affect any
// number of tasks, so each kind of such change, a background operation, has a work budget of bytes
// in each entry. It leaves the rest pending for later entries.
//
// The check measures the records, so it covers each command, whatever the scheduler charges for it.

// meteredRecords counts the bytes of written records, and of deleted keys and items.
type meteredRecords struct {
	record.MapRecords
	bytes *int
}

func (r meteredRecords) Put(key string, value []byte) {
	*r.bytes += len(key) + len(value)
	r.MapRecords.Put(key, value)
}

func (r meteredRecords) Delete(key string) {
	*r.bytes += len(key)
	if strings.HasPrefix(key, itemPrefix) {
		*r.bytes += len(r.Get(key))
	}
	r.MapRecords.Delete(key)
}

// workBudgetOf returns the bytes of one work budget, as the manual states them.
func workBudgetOf(usage record.LimitUsage) int {
	const maxBytes, fraction = 4 << 20, 64 // a 64th of the memory, and at most 4 MiB
	if usage.Max == 0 {
		return maxBytes
	}
	return min(int(usage.Max/fraction), maxBytes)
}

// checkEntryBytes checks the bytes that an entry has changed. size is the length of the entry. Each
// background operation can exceed its work budget by one task or one change of a namespace.
func (c *checker) checkEntryBytes(size, commands, workBudget int) {
	const (
		backgroundOps             = 16
		backgroundOpsOfNamespaces = 4
		copies                    = 6
		taskBytes                 = 2 << 10
	)
	c.state.Settle()
	// The bound allows several copies of the entry, a task for each command, and for each
	// background operation its work budget and one task more. The operations that change namespaces
	// can each also exceed their budget by modelBytes, the largest value of a namespace.
	bound := copies*size + commands*taskBytes + backgroundOps*(workBudget+taskBytes) + backgroundOpsOfNamespaces*modelBytes
	if c.entryBytes > bound {
		c.world.fail("portion", "an entry of %d bytes changes %d bytes of the state, want at most %d", size, c.entryBytes, bound)
	}
	c.entryBytes = 0
	if c.hasPendingChanges() {
		c.world.stats.pendingEntries++
	}
}

// hasSmallWorkBudgets reports whether the farm has a limit of memory, which is always tiny here.
func (c *checker) hasSmallWorkBudgets() bool { return c.state.Memory().Max > 0 }

// hasPendingChanges reports whether a farm with small work budgets asks for a further entry at
// once. Until then, a task that must end or wake may still wait. It must not start.
func (c *checker) hasPendingChanges() bool {
	if !c.hasSmallWorkBudgets() {
		return false
	}
	next := c.state.NextDeadline()
	return next != 0 && next <= c.clock // the scheduler asks for a Tick that is already due
}
