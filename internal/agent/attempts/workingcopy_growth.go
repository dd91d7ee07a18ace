package attempts

// A stateful process holds the changes of a working copy, and encodes nothing until the store, so
// only its memory shows that its variables grow. But a process cannot tell growth from garbage
// without a collection, and that takes time. So the tracker assumes the worst: all memory that a
// process has not measured could be new variables. If these would not fit, each process collects
// its garbage after its next task, and measures itself exactly.
//
// For example, a worker with 1,000 MiB permits 450 MiB of variables (workingCopyPercent), and a
// loop has 400 MiB. Its stateful processes collect once they have 50 MiB more than they have
// measured. Garbage then goes back to the system. Real growth shows in Report.Held, and
// addShortageToReport makes the loop store.

// runtimeBytes is about the part of Report.Held that the Go runtime and the engine use for
// themselves.
const runtimeBytes = 2 << 20

// statefulProcessMemory is the memory of the last process of a namespace, in bytes.
type statefulProcessMemory struct {
	held     int64 // measured by the process for the namespace
	resident int64 // growth of the process since its start, including garbage
	fresh    int64 // private memory of the process at its start
	encoded  int64 // the value of held at the last time when the items had all variables
}

// MustCollect reports whether the process of an attempt must collect its garbage after the task.
// The first task of a working copy always does, because growth counts from its measurement.
func (t *Tracker) MustCollect(a *Attempt) bool {
	mem := &t.workingCopies
	mayExceedVariables := mem.open+mem.unmeasured > t.variableLimit()
	mayExceedPlan := t.peakOf(mem.open, mem.mostChanging)+2*mem.unmeasured > t.Limits.Plan() // encoded and decoded
	hasLimit := t.Limits.Offered > 0
	return a.StatefulProcess() == nil || (hasLimit && (mayExceedVariables || mayExceedPlan))
}

// record takes the measurements from the report of a task whose process has kept its changes.
func (m *statefulProcessMemory) record(r *Report, isNewStatefulProcess bool) {
	m.held, m.resident, m.fresh = r.Held, r.Resident, max(r.Fresh, m.fresh)
	if isNewStatefulProcess {
		m.encoded = r.Held
	}
}

// variableBytes estimates the size of the variables from the memory of their stateful process. The
// process holds two copies of the variables that it has already encoded, so half of that memory
// counts. That half can exceed the size of the items, because maps take much more memory than their
// encoding. Memory that was added since the last encoding counts in full, because it has no second
// copy before the store.
func (ns *CachedNamespace) variableBytes() int64 {
	old, added := ns.splitHeld()
	return max(ns.ItemBytes, old/2) + added
}

// splitHeld returns the memory that the stateful process had when it last encoded its variables,
// and what it has gained since.
func (ns *CachedNamespace) splitHeld() (old, added int64) {
	held := max(ns.memory.held-runtimeBytes, 0)
	// The process holds the items twice, encoded and decoded, so at least that much is old.
	old = min(held, max(ns.memory.encoded-runtimeBytes, 2*ns.ItemBytes))
	return old, held - old
}

// changingBytes estimates the variables that the store of an open working copy will encode. New
// variables count one and a half times, because the worker holds them both in a patch and in
// chunks.
func (ns *CachedNamespace) changingBytes() int64 {
	if !ns.hasOpenWorkingCopy() {
		return 0
	}
	_, added := ns.splitHeld()
	return min(ns.changedBytes, ns.ItemBytes) + added + added/2
}

// unmeasuredBytes returns the memory of the stateful process that is either garbage or growth.
// Two copies of the items are neither, even if the process has measured less.
func (ns *CachedNamespace) unmeasuredBytes() int64 {
	return max(ns.memory.resident-max(ns.memory.held, 2*ns.ItemBytes), 0)
}
