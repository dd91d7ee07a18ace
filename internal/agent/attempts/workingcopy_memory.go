package attempts

import (
	"container/list"
	"fmt"
	"slices"
)

// A working copy holds rounds that exist nowhere else, so the worker's memory budget (package
// agent) never evicts it. The tracker makes the loop store while the working copies and their
// largest store still fit into that budget, and into two further limits:
//
//   - A process has each variable twice, encoded and decoded. So the variables of all working
//     copies get workingCopyPercent of the memory that the worker offers, less what other tasks
//     really use of their requests. A request that is only booked takes nothing away.
//   - A working copy without a stateful process is in the items, and so in the worker's own
//     process. These pinned bytes get WorkingCopyLimits.Own, and can borrow more
//     (workingcopy_loan.go).
//
// The worker needs no third copy of a stateful process's variables. If the cache is full, it sheds
// the chunks that the farm has too, and fetches them again for a patch. A store passes through it
// in portions. For example, a node with 170 MiB of cache runs eight namespaces of 100 MiB. They
// stay in their processes, and only one at a time is in the node while it is being stored.
//
// Beyond a limit, the loop stores (workingcopy_shortage.go). A working copy is lost only as a last
// resort, see loseIntervalIfOverfull.

const (
	// workingCopyPercent is the share of the offer that variables may take. Their two copies then
	// leave a tenth of the offer for garbage and for the processes themselves.
	workingCopyPercent = 45
	// LargeWorkingCopyBytes is the size from which a namespace takes more memory than its process
	// does. For such working copies, executors allow more processes than usual.
	LargeWorkingCopyBytes = 4 << 20
	// ReserveBytes is the most memory that a worker takes for its namespaces beyond its --memory.
	// The budget uses half of it. The rest is for the worker's own process, its unused children,
	// and the growth of a process between two measurements.
	ReserveBytes = 128 << 20
	// statefulProcessBytes is the garbage that the process of a small namespace has before Go
	// collects it.
	statefulProcessBytes = 2 << 20
)

// WorkingCopyLimits has the memory for working copies, in bytes. A zero means no limit.
type WorkingCopyLimits struct {
	Offered    int64  // the worker's --memory
	IsStated   bool   // the operator has set Offered, so the worker refuses a namespace that exceeds it
	Own        int64  // for pinned bytes
	OwnSetting string // names the source of Own for the user

	// AllowLoan sets these fields.
	isApart     bool  // Own is no part of the offer
	maxLoan     int64 // for pinned bytes beyond Own
	loanSetting string
}

// Plan returns the bytes up to which the worker plans the memory of its namespaces.
func (l *WorkingCopyLimits) Plan() int64 { return l.Offered + ReserveBytes/4 }

// Ceiling returns the bytes beyond which the measured memory of the namespaces must not stay.
func (l *WorkingCopyLimits) Ceiling() int64 { return l.Offered + ReserveBytes/2 }

// BookedUse is the memory that running attempts really use of their requests, in bytes.
type BookedUse struct {
	Foreign int64 // attempts that belong to no loop with store intervals
	Rounds  int64 // attempts in stateful processes, beyond their variables
}

// Add counts a running attempt that has booked some bytes, and whose process has the given resident
// size. It leaves out the tasks of loops that load or store variables, because no round of a store
// interval has that cost.
func (u *BookedUse) Add(a *Attempt, booked, resident int64) {
	switch {
	case !a.loopHasIntervals:
		u.Foreign += min(resident, booked)
	case a.StatefulProcess() != nil && !a.stores:
		u.Rounds += min(max(resident-a.Namespace.memory.held, 0), booked)
	}
}

// workingCopyBytes is the memory of one namespace that store intervals use, or of all of them.
type workingCopyBytes struct {
	all        int64 // variables, also between two store intervals
	open       int64 // the part in open working copies
	pinned     int64 // items of open working copies that only this worker has
	unmeasured int64 // further memory of their stateful processes, see workingcopy_growth.go
	held       int64 // measured memory of their stateful processes
	overhead   int64 // memory that these would have without variables
}

func (b *workingCopyBytes) add(other workingCopyBytes, sign int64) {
	b.all += sign * other.all
	b.open += sign * other.open
	b.pinned += sign * other.pinned
	b.unmeasured += sign * other.unmeasured
	b.held += sign * other.held
	b.overhead += sign * other.overhead
}

// workingCopyMemory is the part of a Tracker that limits its working copies.
type workingCopyMemory struct {
	workingCopyBytes
	// namespaces has the namespaces whose last attempts were in store intervals, the most recent
	// one first, until releaseIdleNamespaces. They have their own list because a full cache visits
	// them after each task, and can have 200,000 other namespaces.
	namespaces list.List

	stores         []*Attempt         // admitted by beginStore, until the leader's answer
	storeBytes     int64              // their variables
	awaitingStores []*CachedNamespace // namespaces that wait for the end of one of these stores
	cacheBytes     int64              // as in the last call of Evict
	borrowed       int64              // for pinned bytes beyond WorkingCopyLimits.Own
	mostPinned     int64              // of one namespace, since the worker last had no pinned bytes
	// mostChanging is the greatest result of changingBytes since the worker last had no open
	// working copy.
	mostChanging int64

	// The last store interval that the worker has given up for lack of memory.
	lostStoreInterval uint64
	lostBecause       string
}

// AwaitsWorkingCopy reports whether a large namespace is between the calls of two store intervals
// of its loop. The tracker then counts the memory of its process and evicts the namespace if
// necessary, so an executor need not. The namespace can be nil.
func (ns *CachedNamespace) AwaitsWorkingCopy() bool {
	if !ns.IsLargeWorkingCopy() || !ns.inStoreIntervals() || ns.Items == nil {
		return false
	}
	return !ns.hasOpenWorkingCopy() || ns.workingCopy.storing || !ns.workingCopy.hasRun
}

// IsLargeWorkingCopy reports whether a namespace, which can be nil, has at least
// LargeWorkingCopyBytes.
func (ns *CachedNamespace) IsLargeWorkingCopy() bool {
	return ns != nil && ns.ItemBytes >= LargeWorkingCopyBytes
}

// updateIntervalList adds the attempt's namespace to workingCopyMemory.namespaces, or removes it,
// depending on whether the attempt is in a store interval.
func (t *Tracker) updateIntervalList(a *Attempt) {
	switch ns := a.Namespace; {
	case ns.inStoreIntervals() && a.InStoreInterval():
		t.workingCopies.namespaces.MoveToFront(ns.intervalElement)
	case a.InStoreInterval():
		ns.intervalElement = t.workingCopies.namespaces.PushFront(ns)
		t.updateMemory(ns)
	case ns.inStoreIntervals():
		t.workingCopies.removeNamespace(ns)
		t.updateMemory(ns)
	}
}

func (ns *CachedNamespace) inStoreIntervals() bool { return ns.intervalElement != nil }

func (m *workingCopyMemory) removeNamespace(ns *CachedNamespace) {
	if ns.inStoreIntervals() {
		m.namespaces.Remove(ns.intervalElement)
		ns.intervalElement, ns.memory = nil, statefulProcessMemory{}
	}
}

// recount updates the sums after a change of a namespace.
func (m *workingCopyMemory) recount(ns *CachedNamespace) {
	measured := ns.measureWorkingCopy()
	m.add(ns.countedWorkingCopy, -1)
	m.add(measured, 1)
	ns.countedWorkingCopy = measured
	m.mostPinned = max(m.mostPinned, measured.pinned)
	m.mostChanging = max(m.mostChanging, ns.changingBytes())
	if m.open == 0 {
		m.mostChanging = 0
	}
}

// measureWorkingCopy returns the memory of a namespace in store intervals.
func (ns *CachedNamespace) measureWorkingCopy() (b workingCopyBytes) {
	if !ns.inStoreIntervals() {
		return b
	}
	b.all = ns.variableBytes()
	if !ns.hasOpenWorkingCopy() {
		return b
	}
	b.open = b.all
	b.unmeasured = ns.unmeasuredBytes()
	if !ns.workingCopy.storing {
		b.pinned = ns.ItemBytes
		for key, large := range ns.Large {
			if !ns.isUncommitted(key) { // the farm has its chunks, so the worker can drop them
				b.pinned -= int64(large.Size() - len(large.beginning))
			}
		}
	}
	if ns.workingCopy.statefulProcess != nil {
		b.held = ns.memory.held
		b.overhead = ns.memory.fresh + statefulProcessBytes
	}
	return b
}

// isUncommitted reports whether the farm lacks the present item of a key, because it belongs to a
// working copy.
func (ns *CachedNamespace) isUncommitted(key string) bool {
	if ns.workingCopy == nil {
		return false
	}
	_, isChanged := ns.workingCopy.changed[key]
	return isChanged
}

// variableLimit returns the size of variables up to which loops should run in store intervals.
func (t *Tracker) variableLimit() int64 {
	free := max(t.Limits.Offered-t.Booked.Foreign, 0)
	besideRounds := max(free-t.Booked.Rounds, 0) // must hold each variable twice
	return min(free*workingCopyPercent/100, besideRounds/2)
}

// peakOf estimates the memory of working copies with so many bytes of variables, while a store
// encodes the given part of them.
func (t *Tracker) peakOf(variables, changing int64) int64 {
	storeCopies := int64(2) // in the stateful process and in the worker's own process
	if t.Limits.isApart {
		storeCopies = 1
	}
	pinned := min(t.workingCopies.pinned, variables)
	inProcesses := 2 * (variables - pinned) // encoded and decoded
	return inProcesses + pinned + t.workingCopies.overhead + storeCopies*changing
}

// HasRoomForStatefulProcess reports whether a further small working copy can have a process of its
// own. The processes leave a third of their memory free, so that the variables can grow.
func (t *Tracker) HasRoomForStatefulProcess() bool {
	mem := &t.workingCopies
	return t.Limits.Offered == 0 || t.peakOf(mem.all, mem.mostChanging)+mem.overhead/2 < t.Limits.Offered
}

// IsCrowdedByWorkingCopies reports whether the open working copies are large, and leave no room for
// an attempt that needs so many bytes.
func (t *Tracker) IsCrowdedByWorkingCopies(bytes int64) bool {
	workingCopies := t.peakOf(t.workingCopies.open, 0)
	return workingCopies >= LargeWorkingCopyBytes && t.workingCopies.open > 0 && bytes+workingCopies > t.Limits.Plan()
}

// exceedsOffer reports whether the processes for so many bytes of variables do not fit at all.
func (t *Tracker) exceedsOffer(bytes int64) bool {
	return t.Limits.Offered > 0 && 2*bytes > t.Limits.Offered-t.Booked.Foreign
}

// describeOfferShortage explains why so many bytes of variables are too many.
func (t *Tracker) describeOfferShortage(bytes int64) string {
	text := fmt.Sprintf("its loops have %d MiB of variables, but its --memory of %d MiB permits stretches up to %d MiB",
		bytes>>20, t.Limits.Offered>>20, t.variableLimit()>>20)
	if used := t.Booked.Foreign + t.Booked.Rounds; used > 0 {
		text += fmt.Sprintf(" while tasks use %d MiB", used>>20)
	}
	return text
}

// describeStoreShortage explains why working copies leave no room for their largest store.
func (t *Tracker) describeStoreShortage(bytes, changing int64) string {
	return fmt.Sprintf("its loops need %d MiB to keep and store %d MiB of variables, but its --memory is %d MiB",
		t.peakOf(bytes, changing)>>20, bytes>>20, t.Limits.Offered>>20)
}

func (t *Tracker) describeOwnShortage() string {
	limit, setting := t.Limits.pinnedLimit()
	return fmt.Sprintf("its own process has %d MiB of unstored variables, but %s permits %d MiB", t.workingCopies.pinned>>20, setting, limit>>20)
}

// refuseIfFull gives up a store interval whose next working copy would not fit. That interval has
// only just begun.
func (t *Tracker) refuseIfFull(a *Attempt) {
	if a.earlierTasks > 0 || a.Namespace.workingCopy != nil { // the working copy already exists
		return
	}
	if bytes := t.workingCopies.open + a.Namespace.variableBytes(); t.exceedsOffer(bytes) {
		t.loseStoreInterval(a.storeInterval, t.describeOfferShortage(bytes))
	}
}

// loseIntervalIfOverfull gives up the store interval with the largest working copy if the worker
// cannot wait for a store: another task uses the memory that it was promised, the stateful
// processes have outgrown the budget within one round, or the worker's own process could run out of
// memory.
func (t *Tracker) loseIntervalIfOverfull() {
	maxPinned, _ := t.Limits.pinnedLimit()
	mem := &t.workingCopies
	isCrowdedByTasks := t.Booked.Foreign > 0 && mem.open > 0 && t.exceedsOffer(mem.open)
	exceedsBudget := t.Limits.IsStated && mem.held+t.PinnedShare() > t.Limits.Ceiling()
	switch {
	case isCrowdedByTasks, exceedsBudget:
		largest := t.largestStoreInterval(func(b workingCopyBytes) int64 { return b.open })
		t.loseStoreInterval(largest, t.describeOfferShortage(mem.open))
	case maxPinned > 0 && mem.pinned > maxPinned+maxPinned/3: // up to a third more, the loop only stores
		largest := t.largestStoreInterval(func(b workingCopyBytes) int64 { return b.pinned })
		t.loseStoreInterval(largest, t.describeOwnShortage())
	}
}

// largestStoreInterval returns the store interval whose open working copies have the greatest size.
func (t *Tracker) largestStoreInterval(size func(workingCopyBytes) int64) (largest uint64) {
	sizes := map[uint64]int64{}
	for e := t.recent.Front(); e != nil; e = e.Next() {
		ns := e.Value.(*CachedNamespace)
		if !ns.hasOpenWorkingCopy() {
			continue
		}
		sizes[ns.workingCopy.storeInterval] += size(ns.countedWorkingCopy)
		if sizes[ns.workingCopy.storeInterval] > sizes[largest] {
			largest = ns.workingCopy.storeInterval
		}
	}
	return largest
}

// loseStoreInterval gives up all working copies of a store interval for lack of memory. Its next
// task reports that.
func (t *Tracker) loseStoreInterval(interval uint64, cause string) {
	t.workingCopies.lostStoreInterval, t.workingCopies.lostBecause = interval, cause
	for _, ns := range t.namespaces { // the order does not matter
		if ns.hasOpenWorkingCopy() && ns.workingCopy.storeInterval == interval {
			ns.loseWorkingCopy(cause)
			t.updateMemory(ns)
		}
	}
}

// trimIntervalNamespaces evicts the namespaces between two store intervals whose processes do not
// fit beside the working copies. It then sheds chunks, until all namespaces fit into so many bytes.
func (t *Tracker) trimIntervalNamespaces(limit int64) {
	mem := &t.workingCopies
	hasTooManyProcesses := func() bool { return t.Limits.Offered > 0 && mem.all > mem.open && mem.all > t.variableLimit() }
	for e := mem.namespaces.Back(); e != nil && hasTooManyProcesses(); {
		ns := e.Value.(*CachedNamespace)
		e = e.Prev()
		t.evictIfUnused(ns)
	}
	for e := mem.namespaces.Back(); e != nil && t.MemoryBytes > limit; e = e.Prev() {
		t.dropChunksIfIdle(e.Value.(*CachedNamespace))
	}
}

// dropChunksIfIdle frees the chunks of a namespace that the farm has too, unless an attempt runs in
// it.
func (t *Tracker) dropChunksIfIdle(ns *CachedNamespace) {
	if ns.running == nil {
		t.dropChunks(ns)
	}
}

// dropChunks is dropChunksIfIdle for a namespace whose chunks no executor is using.
func (t *Tracker) dropChunks(ns *CachedNamespace) {
	// The farm may not have the chunks of an unsettled report that has changes.
	hasChanges := func(a *Attempt) bool { return !a.InStoreInterval() || a.stores }
	hasReadCopy := t.reads.copies[ns.Name] != nil // the copy can share the items
	if hasReadCopy || slices.ContainsFunc(ns.unsettled, hasChanges) {
		return
	}
	for key, large := range ns.Large {
		if !ns.isUncommitted(key) {
			large.chunks.Store(nil)
		}
	}
	t.updateMemory(ns)
}
