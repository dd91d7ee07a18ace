package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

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
	Offer    Offer
	Host     uint64 // equal for the workers of one machine; 0 if it is unknown
	// DrainTimeout is the time that its attempts and stores have after SIGTERM. 0 means
	// DefaultDrainTimeout.
	DrainTimeout int64

	Awaited []AwaitedAttempt // see Silent; can have attempts that have ended
	Order   StandingOrder    // as in List.Orders

	Averages []PoolAverage // sorted by pool

	FastPathMembers []string // for each member that uses the fast path here, the ID of its loop

	Tasks []*Task          // assigned tasks in no particular order
	Bytes int              // sum of their AttemptBytes
	Place placement.Worker // see equip and List.Changed
	Dirty bool

	divides bool // the result of dividesSlots
}

// Busy returns the number of attempts that the worker may be running in its ordinary slots. Each
// member of a fast-path run counts as one.
func (w *Worker) Busy() int { return min(w.Place.Load()+len(w.FastPathMembers), int(w.Slots)) }

// Assigned returns the number of attempts that are assigned to the worker.
func (w *Worker) Assigned() int { return len(w.Tasks) }

func (w *Worker) AddTask(t *Task) {
	t.WorkerIndex = int32(len(w.Tasks))
	w.Tasks = append(w.Tasks, t)
	w.Bytes += t.AttemptBytes()
}

func (w *Worker) RemoveTask(t *Task) {
	last := len(w.Tasks) - 1
	moved := w.Tasks[last]
	w.Tasks[t.WorkerIndex], moved.WorkerIndex = moved, t.WorkerIndex
	w.Tasks[last] = nil
	w.Tasks = w.Tasks[:last]
	w.Bytes -= t.AttemptBytes()
}

// IsAssigned reports whether a task is assigned to the worker.
func (w *Worker) IsAssigned(t *Task) bool {
	return int(t.WorkerIndex) < len(w.Tasks) && w.Tasks[t.WorkerIndex] == t
}

// Equip sets the labels and handlers of a worker. placement.AddWorkers applies them.
func (w *Worker) Equip(has []string) {
	w.Has = slices.Clone(has)
	w.Place.Owner, w.Place.ID, w.Place.Has = w, w.ID, w.Has
	w.divides = w.dividesSlots()
}

func (w *Worker) Capacity() placement.Capacity {
	return placement.Capacity{Slots: w.Slots, Ahead: w.Ahead(), Drain: w.Drain || w.Silent(), Away: w.Silent() && !w.Drain, Divides: w.divides}
}

// Begun returns the tasks of a worker that had started: those in began or, if guess is set, the
// first assigned ones that fill its slots. Only they can be the cause of its loss.
func (w *Worker) Begun(tasks []*Task, began []AttemptRef, guess bool) (begun []*Task) {
	named := make(map[AttemptRef]bool, len(began)) // a map, because both lists can have tens of thousands of entries
	for _, a := range began {
		named[a] = true
	}
	taken := map[placement.Pool]int{}
	for _, t := range tasks {
		o := t.Placing.Pool()
		taken[o]++
		mayHaveSlot := guess && taken[o] <= w.Place.SlotsIn(o)
		if named[AttemptRef{t.ID, t.Attempt}] || mayHaveSlot {
			begun = append(begun, t)
		}
	}
	return begun
}

func (w *Worker) Append(b []byte) []byte {
	b = w.appendAverages(AppendOwner(b, w.By))
	if w.Host != 0 {
		b = wire.AppendUint(append(b, hostedVersion), w.Host)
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
	return c.Offer.append(wire.AppendUint(wire.AppendString(append(b, cmdWorkerOffers), c.Worker), c.Incarnation))
}

func (o *Offer) none() bool { return o.Ends == 0 && o.None() }

func (o *Offer) append(b []byte) []byte { return wire.AppendInt(AppendAmounts(b, o.Amounts), o.Ends) }

func readOffer(r *wire.Reader) Offer { return Offer{ReadAmounts(r), r.Int()} }

// decodeOffering decodes an offer and the WorkerUp to which it belongs.
func decodeOffering(r *wire.Reader) (Command, error) {
	offer, t := readOffer(r), r.Byte()
	if offer.none() || t != cmdWorkerUp && t != cmdWorkerWith {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if up, ok := c.(*WorkerUp); ok {
		up.Offer = offer
	}
	return c, err
}

func (o *Offer) Allowed(level uint64) Result {
	switch {
	case o.none():
	case level < since.Resources:
		return Refuse(Invalid, "workers can offer resources and state a lifetime only from feature level %d on", since.Resources)
	case o.Check() != nil || o.Ends < 0:
		return Refuse(Invalid, "the resources or the lifetime of the worker are out of range")
	}
	return Result{Code: OK}
}

// Booked returns what the attempts of the worker have asked for together.
func (w *Worker) Booked() resources.Amounts { return w.Place.Booked().Clone() }

// ---- when a worker is expected to be empty ----

// AddBusy adds a running task to placement.Worker.Busy.
func (w *Worker) AddBusy(t *Task) {
	if !t.Placing.Pool().IsOrdinary() { // no requirement waits for it
		return
	}
	busy, end := &w.Place.Busy, t.expectedEnd()
	busy.All = max(busy.All, end)
	if t.hasCounted() {
		busy.Counted = max(busy.Counted, end)
	}
}

func (t *Task) hasCounted() bool {
	return t.Requirements() != nil && len(t.Requirements().Counted) > 0
}

// RemoveBusy follows the removal of a task. That is rarely the one which was expected to end last.
func (w *Worker) RemoveBusy(t *Task) {
	if !t.Placing.Pool().IsOrdinary() {
		return
	}
	before, end := w.Place.Busy, t.expectedEnd()
	if end < before.All && (end < before.Counted || !t.hasCounted()) {
		return
	}
	w.Place.Busy = placement.Busy{}
	for i := len(w.Tasks) - 1; i >= 0 && w.Place.Busy != before; i-- {
		w.AddBusy(w.Tasks[i])
	}
}

// The load of a worker is the number of its private tasks and of namespaces with running tasks.
// Each takes a slot. If attempts are short, a worker also gets tasks in advance, so that it
// does not wait for a round trip between them: up to lookahead nanoseconds of work for each
// slot. Long tasks are not assigned in advance, because another worker may be free earlier.
const (
	Lookahead      = int64(50e6) // nanoseconds of work that a worker gets in advance for each slot
	MaxPrefetch    = 512         // attempts that a worker gets in advance for each slot, or for each namespace
	InitialAverage = int64(1e6)  // assumed duration of an attempt on a new worker, in nanoseconds
)

// commandLookahead replaces lookahead for commands. Even the shortest take milliseconds, so that
// lookahead would leave only two or three reports for each log entry.
const commandLookahead = int64(80e6)

// WeightOf returns the duration with which an attempt counts in the average of its worker.
func (t *Task) WeightOf(took int64, level uint64) int64 {
	isCommand := t.Options != nil && t.Options.Work == string(kinds.Command)
	isShort := 0 < took && took < commandLookahead
	if level >= since.EarlierCommands && isCommand && isShort {
		return took * Lookahead / commandLookahead
	}
	return took
}

// Ahead returns the number of attempts that the worker gets in advance for each slot.
func (w *Worker) Ahead() int { return AheadAt(w.Average) }

// AheadAt is Worker.Ahead for an average duration.
func AheadAt(average int64) int {
	return int(min(max(Lookahead/max(average, 1)-1, 0), MaxPrefetch))
}

// Beside the slots that loops keep, the other tasks have an average of their own, which is stored
// like that of a pool. Otherwise each long part of a loop would end their advance, and short parts
// would begin one for tasks that take hours.

// NonLoopPool stands for that average.
var NonLoopPool = placement.Pool{Name: placement.NonLoopPool, Slots: 1}

// IsNonLoopTaskOn reports whether a task runs beside the slots that loops keep on a worker.
func (t *Task) IsNonLoopTaskOn(w *Worker) bool {
	return w.Place.DividesSlots() && t.Tenant() == 0 && t.Placing.Pool().IsOrdinary()
}

// aheadAsNonLoopTask is Worker.Ahead for that average. It returns 0 for other tasks.
func (w *Worker) aheadAsNonLoopTask(t *Task) int {
	if !t.IsNonLoopTaskOn(w) {
		return 0
	}
	return AheadAt(w.AverageIn(NonLoopPool))
}

// AttemptOverhead is the number of bytes that an attempt counts without its body.
const AttemptOverhead = 2 << 10

// AttemptBytes returns the size of an attempt. Only a yield changes it while the task runs.
func (t *Task) AttemptBytes() int { return AttemptOverhead + t.BodyBytes() }

// CanActOutside reports whether an attempt on the worker could reach the network, or change files
// that outlast it.
func (t *Task) CanActOutside(w *Worker) bool {
	if t.Options.WorkKind().Name == kinds.Cell { // cells are isolated on each worker
		return false
	}
	_, lacksSandbox := kinds.NoSandboxIn(w.Has)
	return lacksSandbox || slices.ContainsFunc(t.Needs(), func(need string) bool {
		g, isGrant := kinds.GrantOf(need)
		return isGrant && g.Access != kinds.Read
	})
}

// LimitsWorkers reports whether the workers of the token get only some of the tasks.
func (g *Grant) LimitsWorkers() bool { return g.Role == RoleWorker && !g.Unrestricted() }

// Admits reports whether the workers of a limited token may receive the data of a task. A cell
// without any namespace has only its queue, so the token needs a pattern for that, or must apply to
// all namespaces. Unlike coversNames, it formats no refusal, because it runs for each task and
// token.
func (t *Token) Admits(x *Task) bool {
	if x.Kind == Run && !MatchesAny(t.Queues, x.Options.QueueName()) || x.Namespace != "" && !MatchesAny(t.Namespaces, x.Namespace) {
		return false
	}
	for _, im := range x.Options.Imports() {
		if !MatchesAny(t.Namespaces, im.Name) {
			return false
		}
	}
	if x.Options != nil && kinds.Hosted(x.Options.Needs) {
		return t.CoversHandlers(x.Options.Needs).Code == OK
	}
	return x.Namespace != "" || x.IsTransaction() || MatchesAll(t.Namespaces) || !MatchesAll(t.Queues)
}

func (t *Task) Barred() []string {
	if t.Options == nil || t.Options.Sharing == nil {
		return nil
	}
	return t.Options.Sharing.Barred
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
	return append(wire.AppendString(append(b, cmdOrderWorker), c.Worker), byte(c.Order))
}

// StandingOrder has the orders that apply to a name. The zero value has none.
type StandingOrder struct {
	Drained  bool
	EndsWait bool   // the drain was ordered during the worker's last silence
	Stopped  bool   // an incarnation must end
	Given    int64  // log time of the newest order
	Number   uint64 // of the stopped incarnation, or of the drained one of a node
}

// EndsWait reports whether a drain rules out a wait for the worker while it is silent. That is so
// if the worker is about to end, or if an operator has drained it during its silence. A worker of
// --own-allocation drains from the start of its attempt, which can take days, so that drain says
// nothing about its end.
func (w *Worker) EndsWait() bool {
	isAboutToEnd := !w.Order.Drained && !slices.Contains(w.Has, OwnAllocationNeed)
	return w.Drain && (isAboutToEnd || (w.Silent() && w.Order.EndsWait))
}

// The grades of marks.
const (
	FailedMark = iota + 1
	PendingMark
	SuspectMark
	UnfitMark
	QuarantineMark
	CooldownMark // see workers/cooldown.go
	NearMark     // a worker of the same machine has the mark pending, see workers/cooldown.go
	markGrades   = 8
)

// WorkID is a hash that is equal for tasks that are expected to fail on the same workers, see
// Task.Work.
type WorkID uint64

func (id WorkID) Mark(grade uint64) placement.Mark {
	return placement.Mark(uint64(id)*markGrades + grade)
}

// HostedVersion is the mark before the rest of the record of a worker with a Host.
const hostedVersion = 74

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

// decodeOnHost decodes a host and the WorkerUp to which it belongs.
func decodeOnHost(r *wire.Reader) (Command, error) {
	host, t := r.Uint(), r.Byte()
	if host == 0 || !slices.Contains([]byte{cmdWorkerUp, cmdWorkerWith, cmdOffering, cmdHeld}, t) {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if up, ok := c.(*WorkerUp); ok {
		up.Host = host
	}
	return c, err
}

// SharesHost reports whether two workers are known to run on the same machine.
func (w *Worker) SharesHost(o *Worker) bool { return w.Host != 0 && w.Host == o.Host }

// HostMark returns the mark that all workers of a host have while one of them has the mark failed.
func (id WorkID) HostMark(host uint64) placement.Mark {
	return WorkID((uint64(id) ^ host) * hashPrime).Mark(FailedMark)
}

// Folder returns the need for the folder of a client, or "". o can be nil.
func (o *TaskOptions) Folder() string {
	if o == nil {
		return ""
	}
	return kinds.FolderIn(o.Needs)
}

// CanSeekFolders reports whether a worker knows the needs for folders. An older one would use a
// private folder instead.
func (w *Worker) CanSeekFolders(level uint64) bool {
	return level >= since.ClientFolders && (w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(since.ClientFolders)))
}

// DecodeWorker reads the result of Worker.Append.
func DecodeWorker(b []byte) (*Worker, error) {
	r := wire.NewReader(b)
	by, v := ReadOwner(r)
	var averages []PoolAverage
	if v == PooledVersion {
		averages, v = readAverages(r), r.Byte()
	}
	var host uint64
	if v == hostedVersion {
		host, v = r.Uint(), r.Byte()
	}
	var drainTimeout int64
	if v == DrainingVersion {
		drainTimeout, v = r.Int(), r.Byte()
	}
	if v != RecordVersion && v != OptionsVersion {
		return nil, &VersionError{What: "worker record", Got: v, Want: OptionsVersion}
	}
	w := &Worker{ID: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint()), Drain: r.Bool(), Average: r.Int()}
	var has []string
	if v == OptionsVersion {
		has = ReadStrings(r)
	}
	w.By, w.Host, w.DrainTimeout, w.Averages = by, host, drainTimeout, averages
	w.Equip(has)
	w.readPatience(r)
	if len(r.Rest()) > 0 {
		w.Offer = readOffer(r)
	}
	return w, r.Done()
}

func readAverages(r *wire.Reader) (list []PoolAverage) {
	for range r.Count() {
		list = append(list, PoolAverage{Pool: r.String(), Average: r.Int()})
	}
	return list
}
