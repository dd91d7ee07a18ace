package attempts

// A worker cannot give a process to each of 1,000 small namespaces, so it keeps their working
// copies in its own process. These bytes are pinned: nothing can evict them before the store.
// --own-memory can be too small for them, while the memory that the worker offers to tasks is
// unused. So the process borrows from that offer. All variables count against the offer anyway,
// wherever they are.
//
// For example, a node with --own-memory 1GiB has 341 MiB for pinned bytes. For 800 MiB of them, it
// borrows about 480 MiB, and half as much again for garbage. It returns that after the store.

// loanStep is the unit of a loan in bytes. Each change stops the process for a moment.
const loanStep = 16 << 20

// AllowLoan lets the worker's own process borrow from the memory that the worker offers to tasks.
// Call it only if the process has a memory limit of its own, apart from that offer. maxPinned is
// the greatest number of pinned bytes that the system permits, and setting names the source of that
// limit for messages.
func (l *WorkingCopyLimits) AllowLoan(maxPinned int64, setting string) {
	l.isApart = true
	if offered := l.Offered * workingCopyPercent / 100; offered <= maxPinned {
		maxPinned, setting = offered, "its --memory"
	}
	if maxPinned > l.Own {
		l.maxLoan, l.loanSetting = maxPinned-l.Own, setting
	}
}

// pinnedLimit returns the limit for pinned bytes, and the setting that decides.
func (l *WorkingCopyLimits) pinnedLimit() (bytes int64, setting string) {
	if l.maxLoan > 0 {
		return l.Own + l.maxLoan, l.loanSetting
	}
	return l.Own, l.OwnSetting
}

// Loan returns the bytes by which the worker's own process may exceed its limit. A third is for
// garbage.
func (t *Tracker) Loan() int64 { return t.workingCopies.borrowed + t.workingCopies.borrowed/2 }

// updateLoan borrows memory for the pinned bytes, and one step more for the other namespaces. It
// also borrows for a further working copy in each slot, because the changes of a task arrive before
// they count as pinned.
//
// A store unpins a working copy long before it leaves the process, so the loan falls only with the
// memory in use.
func (t *Tracker) updateLoan() {
	mem := &t.workingCopies
	if mem.pinned == 0 {
		mem.mostPinned = 0
	}
	// beyondOwn returns the excess over Limits.Own, rounded up to whole steps.
	beyondOwn := func(bytes int64) int64 { return max(bytes-t.Limits.Own+loanStep-1, 0) / loanStep * loanStep }
	needed := beyondOwn(mem.pinned + int64(t.slots)*mem.mostPinned + loanStep)
	inUse := min(mem.borrowed, beyondOwn(t.MemoryBytes))
	mem.borrowed = min(max(needed, inUse), t.Limits.maxLoan)
}
