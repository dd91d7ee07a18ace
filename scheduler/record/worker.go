package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// This file has the record of a worker, what the worker offers, and the orders that an operator can
// give it. The files worker_*.go add the tasks that it gets in advance, its health and its loss.

// Worker is a worker in the state.
type Worker struct {
	ID          string
	Incarnation uint64
	Node        string   // node to which it belongs, or empty
	Slots       uint32   // attempts that it runs at the same time
	Drain       bool     // gets no new tasks
	Average     int64    // smoothed duration of an attempt in nanoseconds
	Has         []string // labels and handlers in the form of TaskOptions.Needs, sorted
	By          string   // token of a worker machine; empty for other workers
	// Patience is the longest wait for an attempt while the worker is silent, in nanoseconds. 0
	// means DefaultPatience, or no wait if the worker runs handlers.
	Patience int64
	Offer    Offer  // its resources and its lifetime
	Host     uint64 // equal for the workers of one machine; 0 if it is unknown
	// DrainTimeout is the time that its attempts and stores have after SIGTERM. 0 means
	// DefaultDrainTimeout.
	DrainTimeout int64

	// A worker is silent while its connection is lost, and the farm waits for it. Awaited is then
	// not empty, and can have attempts that have ended.
	Awaited []AwaitedAttempt
	Order   StandingOrder // copy of the operator's orders for its name

	Averages []PoolAverage // sorted by pool

	// FastPathMembers has an element for each namespace whose loop runs here without tasks, on the
	// fast path: the ID of that loop.
	FastPathMembers []string

	Tasks []*Task          // assigned tasks in no particular order
	Bytes int              // sum of their AttemptBytes
	Place placement.Worker // the part that the placement keeps
	Dirty bool             // the record must be written

	canDivideSlots bool // its release divides its slots between loops and other tasks, see WorkingCopy.NonLoopSlots
}

// Busy returns the number of attempts that the worker may be running in its ordinary slots. Each
// member of a fast-path run counts as one.
func (w *Worker) Busy() int { return min(w.Place.Load()+len(w.FastPathMembers), int(w.Slots)) }

// Assigned returns the number of attempts that are assigned to the worker.
func (w *Worker) Assigned() int { return len(w.Tasks) }

// AddTask adds a task to those that are assigned to the worker.
func (w *Worker) AddTask(task *Task) {
	task.WorkerIndex = int32(len(w.Tasks))
	w.Tasks = append(w.Tasks, task)
	w.Bytes += task.AttemptBytes()
}

// RemoveTask is the opposite of AddTask.
func (w *Worker) RemoveTask(task *Task) {
	// The last task fills the gap.
	last := len(w.Tasks) - 1
	moved := w.Tasks[last]
	w.Tasks[task.WorkerIndex] = moved
	moved.WorkerIndex = task.WorkerIndex
	w.Tasks[last] = nil
	w.Tasks = w.Tasks[:last]
	w.Bytes -= task.AttemptBytes()
}

// IsAssigned reports whether a task is assigned to the worker.
func (w *Worker) IsAssigned(task *Task) bool {
	return int(task.WorkerIndex) < len(w.Tasks) && w.Tasks[task.WorkerIndex] == task
}

// Equip sets the labels and handlers of a worker. Placement.AddWorkers applies them.
func (w *Worker) Equip(properties []string) {
	w.Has = slices.Clone(properties)
	w.Place.Owner, w.Place.ID, w.Place.Has = w, w.ID, w.Has
	w.canDivideSlots = w.supportsLevel(since.FirmAnchors)
}

// supportsLevel reports whether the release of a worker has the rules of a feature level that the
// farm has. The worker of a node supports the farm's level. Any other worker states its levels in
// Has.
func (w *Worker) supportsLevel(level uint64) bool {
	return w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(level))
}

// Capacity returns the amount of work that the worker takes. A silent worker takes none.
func (w *Worker) Capacity() placement.Capacity {
	return placement.Capacity{
		Slots:   w.Slots,
		Ahead:   w.Ahead(),
		Drain:   w.Drain || w.Silent(),
		Away:    w.Silent() && !w.Drain,
		Divides: w.canDivideSlots,
	}
}

// Booked returns what the attempts of the worker have asked for together.
func (w *Worker) Booked() resources.Amounts { return w.Place.Booked().Clone() }

// AddBusy counts a running task for the time at which the worker is expected to be empty. The
// placement reserves the worker with the earliest such time for a large task.
func (w *Worker) AddBusy(task *Task) {
	if !task.Placing.Pool().IsOrdinary() { // no large task waits for the slots of a pool
		return
	}
	busy, end := &w.Place.Busy, task.expectedEnd()
	busy.All = max(busy.All, end)
	if task.needsCountedResources() {
		busy.Counted = max(busy.Counted, end)
	}
}

// needsCountedResources reports whether a task asks for counted resources, such as GPUs.
func (t *Task) needsCountedResources() bool {
	return t.Requirements() != nil && len(t.Requirements().Counted) > 0
}

// RemoveBusy updates the times of AddBusy after the removal of a task. It computes them again only
// if that task was expected to end last, which is rare.
func (w *Worker) RemoveBusy(task *Task) {
	if !task.Placing.Pool().IsOrdinary() {
		return
	}
	before, end := w.Place.Busy, task.expectedEnd()
	endsLast := end >= before.All || (end >= before.Counted && task.needsCountedResources())
	if !endsLast {
		return
	}
	w.Place.Busy = placement.Busy{}
	// Stop at the old times, which no task can exceed.
	for i := len(w.Tasks) - 1; i >= 0 && w.Place.Busy != before; i-- {
		w.AddBusy(w.Tasks[i])
	}
}

// Append appends the record of the worker. The optional fields before the format each have a
// prefix.
func (w *Worker) Append(b []byte) []byte {
	b = w.appendAverages(AppendOwner(b, w.By))
	if w.Host != 0 {
		b = wire.AppendUint(append(b, prefixHost), w.Host)
	}
	if w.DrainTimeout != 0 {
		b = wire.AppendInt(append(b, DrainingVersion), w.DrainTimeout)
	}
	if len(w.Has) > 0 {
		b = append(b, OptionsVersion)
	} else {
		b = append(b, RecordVersion)
	}
	b = wire.AppendString(b, w.ID)
	b = wire.AppendUint(b, w.Incarnation)
	b = wire.AppendString(b, w.Node)
	b = wire.AppendUint(b, uint64(w.Slots))
	b = wire.AppendBool(b, w.Drain)
	b = wire.AppendInt(b, w.Average)
	if len(w.Has) > 0 {
		b = AppendStrings(b, w.Has)
	}
	b = w.appendPatience(b)
	if !w.Offer.none() {
		b = w.Offer.append(b)
	}
	return b
}

// prefixHost is the prefix of Worker.Host in the record of a worker.
const prefixHost = 74

// DrainingVersion is the prefix of Worker.DrainTimeout in the record of a worker.
const DrainingVersion = 120

// DecodeWorker reads the result of Worker.Append.
func DecodeWorker(b []byte) (*Worker, error) {
	r := wire.NewReader(b)
	by, next := ReadOwner(r) // next is a further prefix, or the format
	var averages []PoolAverage
	if next == PooledVersion {
		averages, next = readAverages(r), r.Byte()
	}
	var host uint64
	if next == prefixHost {
		host, next = r.Uint(), r.Byte()
	}
	var drainTimeout int64
	if next == DrainingVersion {
		drainTimeout, next = r.Int(), r.Byte()
	}
	format := next
	if format != RecordVersion && format != OptionsVersion {
		return nil, &VersionError{What: "worker record", Got: format, Want: OptionsVersion}
	}
	worker := &Worker{ID: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint()), Drain: r.Bool(), Average: r.Int()}
	var has []string
	if format == OptionsVersion {
		has = ReadStrings(r)
	}
	worker.By, worker.Host, worker.DrainTimeout, worker.Averages = by, host, drainTimeout, averages
	worker.Equip(has)
	worker.readPatience(r)
	if hasMore(r) {
		worker.Offer = readOffer(r)
	}
	return worker, r.Done()
}

// Offer is what a worker has for tasks with Requirements.
type Offer struct {
	resources.Amounts
	Ends int64 // log time at which the worker ends; 0: never
}

// WorkerOffers replaces the offer of a worker, for example of one that registered at a lower
// feature level. The command needs the level Resources.
type WorkerOffers struct {
	Worker      string
	Incarnation uint64
	Offer       Offer
}

// AppendTo implements Command.
func (c *WorkerOffers) AppendTo(b []byte) []byte {
	b = append(b, cmdWorkerOffers)
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	return c.Offer.append(b)
}

func (o *Offer) none() bool { return o.Ends == 0 && o.None() }

func (o *Offer) append(b []byte) []byte { return wire.AppendInt(AppendAmounts(b, o.Amounts), o.Ends) }

func readOffer(r *wire.Reader) Offer { return Offer{Amounts: ReadAmounts(r), Ends: r.Int()} }

// Allowed checks an offer at a feature level.
func (o *Offer) Allowed(level uint64) Result {
	switch {
	case o.none():
		return Result{Code: OK}
	case level < since.Resources:
		return Refuse(Invalid, "workers can offer resources and state a lifetime only from feature level %d on", since.Resources)
	case o.Check() != nil || o.Ends < 0:
		return Refuse(Invalid, "the resources or the lifetime of the worker are out of range")
	}
	return Result{Code: OK}
}

// WorkerOrder is what an operator demands of a worker.
type WorkerOrder uint8

// The orders for workers.
const (
	// OrderDrain gives the worker no new tasks until OrderUse, or until its node restarts. It also
	// ends the wait for a worker that is silent.
	OrderDrain WorkerOrder = iota + 1
	// OrderUse ends a drain, also that of an absent worker.
	OrderUse
	// OrderStop removes the worker, and queues its tasks again without blame. Its WorkerUp gets the
	// code Conflict from then on.
	OrderStop
)

// OrderWorker gives a worker an order. It needs the level ReturningWorkers.
type OrderWorker struct {
	Worker string
	Order  WorkerOrder
}

// AppendTo implements Command.
func (c *OrderWorker) AppendTo(b []byte) []byte {
	b = append(b, cmdOrderWorker)
	b = wire.AppendString(b, c.Worker)
	return append(b, byte(c.Order))
}

// StandingOrder has the orders that apply to a name. The zero value has none.
type StandingOrder struct {
	Drained  bool
	EndsWait bool  // the drain was ordered during the worker's last silence
	Stopped  bool  // an incarnation must end
	Given    int64 // log time of the newest order
	// Number is the incarnation that must stop, or for the worker of a node the incarnation that is
	// drained.
	Number uint64
}

// EndsWait reports whether a drain rules out a wait for the worker while it is silent. That is so
// if the worker drains by itself, because it is about to end, or if an operator has drained it
// during its silence. A worker of --own-allocation drains from the start of its attempt, which can
// take days, so that drain says nothing about its end.
func (w *Worker) EndsWait() bool {
	isAboutToEnd := !w.Order.Drained && !slices.Contains(w.Has, OwnAllocationNeed)
	isDrainedInSilence := w.Silent() && w.Order.EndsWait
	return w.Drain && (isAboutToEnd || isDrainedInSilence)
}

// WorkerHost sets the Host and the DrainTimeout of a worker. It needs the level Speculation.
type WorkerHost struct {
	Worker      string
	Incarnation uint64
	Host        uint64

	DrainTimeout int64 // ignored below the level RequestedStores
}

// AppendTo implements Command.
func (c *WorkerHost) AppendTo(b []byte) []byte {
	w := extensionWriter{out: b}
	if c.DrainTimeout != 0 {
		w.put(extDrainTimeout, wire.AppendInt(nil, c.DrainTimeout))
	}
	b = wire.AppendString(append(w.out, cmdWorkerHost), c.Worker)
	return wire.AppendUint(wire.AppendUint(b, c.Incarnation), c.Host)
}

func (c *WorkerHost) setExtension(tag uint64, value *wire.Reader) bool {
	if tag != extDrainTimeout {
		return false
	}
	c.DrainTimeout = value.Int()
	return c.DrainTimeout != 0
}

// SharesHost reports whether two workers are known to run on the same machine.
func (w *Worker) SharesHost(other *Worker) bool { return w.Host != 0 && w.Host == other.Host }

// Folder returns the need by which a command asks to run in the folder of its client, or "". o can
// be nil.
func (o *TaskOptions) Folder() string {
	if o == nil {
		return ""
	}
	return kinds.FolderIn(o.Needs)
}

// CanSeekFolders reports whether a worker knows the needs for folders. An older one would use a
// private folder instead.
func (w *Worker) CanSeekFolders(level uint64) bool {
	return level >= since.ClientFolders && w.supportsLevel(since.ClientFolders)
}
