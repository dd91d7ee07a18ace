package record

// BackgroundOp is a kind of change that one event can cause in any number of tasks. Each kind has
// its own work budget, the bytes that it may change in one log entry. So a million expiring tasks
// do not delay a timer.
type BackgroundOp int

// The background operations. The first ones count the bytes of tasks, and those from Copying on
// count the bytes of namespaces.
const (
	Starting      BackgroundOp = iota // delayed tasks whose time has come
	Hastening                         // due tasks that a new task would overtake
	Expiring                          // tasks past their deadline
	Redating                          // tasks with calendar times, after a correction of the calendar
	Cancelling                        // tasks of cancelled or removed jobs, deployments and namespaces
	Informing                         // tasks that wait for one that has ended
	Waking                            // blocked tasks whose namespace has changed
	Turning                           // tasks that leave a namespace queue at their turn, without a worker
	Avoiding                          // retries that wait for a better worker
	Stepping                          // parts and messages of steps
	Releasing                         // tasks that wait for memory
	Copying                           // bytes of forks and restores
	dropping                          // bytes of removed namespaces
	patching                          // bytes that clients change
	Reporting                         // bytes that attempts change
	backgroundOps                     // their number
)

// BackgroundOp returns the background operation that pays for the bytes of a task without a worker.
// There are three, so that "farm set" does not wait behind hundreds of forks.
func (k Kind) BackgroundOp() BackgroundOp {
	switch k {
	case Fork, Restore:
		return Copying
	case Drop:
		return dropping
	}
	return patching
}

// WorkBudgetUse counts the bytes that the current log entry has changed in each background
// operation.
type WorkBudgetUse struct {
	Spent [backgroundOps]uint64
	Order uint64 // Counters.Order before the entry
}

// Spend counts a task for the work budget of a background operation. For Stepping the outcome
// counts too, because a step that resumes a failed task stores its outcome again.
func (u *WorkBudgetUse) Spend(op BackgroundOp, task *Task) {
	u.Spent[op] += uint64(task.Footprint())
	if op == Stepping {
		u.Spent[op] += uint64(len(task.Outcome))
	}
}

// The costs from which the limits of one log entry follow.
const (
	RecordBytes = 256 // the cost of a changed record in a node, besides its value

	// A report can replace stored values that are much larger than the report itself, and must then
	// wait for the work budget. It is light, and never waits, if it removes no namespace and
	// replaces at most twice its own size plus the work budget divided by LightPart. A log entry
	// has at most LightPart commands.
	LightPart = 2048

	StoredCopies = 3         // of each record in a node, until the record is on disk
	BaseMemory   = 256 << 20 // bytes that a busy node needs with an empty memory budget
)

// IsPostponed reports whether the worker must repeat the report of the task in a later log entry.
func (t *Task) IsPostponed() bool { return t.Options != nil && t.Options.Postponed }
