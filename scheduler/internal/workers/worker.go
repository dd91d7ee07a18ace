package workers

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func (l *List) setAverage(w *record.Worker, pool string, average int64) {
	i, found := w.FindAverage(pool)
	if !found {
		w.Averages = slices.Insert(w.Averages, i, record.PoolAverage{Pool: pool})
	}
	w.Averages[i].Average = average
	l.Placement.SetAheadIn(&w.Place, pool, record.AheadAt(average))
	l.Touch(w)
}

// measureIn is measure for the slots of a pool.
func (l *List) measureIn(w *record.Worker, o placement.Pool, took int64) {
	if o.IsOrdinary() {
		l.Measure(w, took)
		return
	}
	l.setAverage(w, o.Name, smoothed(w.AverageIn(o), took))
}

// StopAheadIn is StopAhead for the slots of a pool.
func (l *List) StopAheadIn(w *record.Worker, o placement.Pool) {
	if o.IsOrdinary() {
		l.StopAhead(w)
		return
	}
	l.setAverage(w, o.Name, max(w.AverageIn(o), record.Lookahead))
}

func readAverages(r *wire.Reader) (list []record.PoolAverage) {
	for range r.Count() {
		list = append(list, record.PoolAverage{Pool: r.String(), Average: r.Int()})
	}
	return list
}

// JobSurvey describes the workers of a job with stragglers.
type JobSurvey struct {
	Job                *record.Job
	Machines           *Machines
	FailureRecords     map[string]int // by worker
	HostFailureRecords map[uint64]int // the worst failure record of each machine
	TrustedAtWork      bool           // a trusted worker runs a task of the job, so it will soon have a slot or a straggler
	Misses             int            // see MaxMisses
}

// FailureRecordOf returns the strongest reason against a worker. Until it has results, the reasons
// against its machine count too.
func (v *JobSurvey) FailureRecordOf(w *record.Worker) int {
	if v.Job.Tallies.HasResults(w.ID) {
		return v.FailureRecords[w.ID]
	}
	return max(v.FailureRecords[w.ID], v.HostFailureRecords[w.Host])
}

// Suspect records a reason against a worker, which can be nil.
func (v *JobSurvey) Suspect(w *record.Worker, failureRecord int) {
	if w == nil {
		return
	}
	v.FailureRecords[w.ID] = max(v.FailureRecords[w.ID], failureRecord)
	if host := v.Machines.HostOf(w); host != 0 {
		v.HostFailureRecords[host] = max(v.HostFailureRecords[host], failureRecord)
	}
}

// SwapAttempts exchanges the attempts of a task and of its copy. Their bookings are alike, and
// stay.
func (l *List) SwapAttempts(t *record.Task) {
	a := t.SecondAttempt()
	t.Attempt, a.Attempt = a.Attempt, t.Attempt
	t.Worker, a.Worker = a.Worker, t.Worker
	t.Incarnation, a.Incarnation = a.Incarnation, t.Incarnation
	t.Started, a.Started = a.Started, t.Started
	t.Options.Resent, a.Options.Resent = a.Options.Resent, t.Options.Resent
	t.Seq, a.Seq = a.Seq, t.Seq
	t.WorkerIndex, a.WorkerIndex = a.WorkerIndex, t.WorkerIndex
	l.Get(t.Worker).Tasks[t.WorkerIndex] = t
	l.Get(a.Worker).Tasks[a.WorkerIndex] = a
}

// RecordLost records attempts for TakeLost. It drops attempts of earlier entries, in case nobody
// takes them.
func (l *List) RecordLost(begun []*record.Task, now int64) {
	if len(l.Lost) > 0 && l.Lost[0].Ended != now {
		l.Lost = nil
	}
	for _, t := range begun {
		t.Ready = now
		l.Lost = append(l.Lost, record.LostAttempt{Task: t, Number: t.Attempt, Worker: t.Worker, Started: t.Started, Ended: now})
	}
}

// Draining returns an incarnation of a worker if it drains, and otherwise nil.
func (l *List) Draining(id string, incarnation uint64) *record.Worker {
	if w := l.Get(id); w != nil && w.Incarnation == incarnation && w.Drain {
		return w
	}
	return nil
}

// Avoided returns the rules with which a live task avoids workers.
func (h *Health) Avoided(t *record.Task) []placement.Avoid {
	return h.rules(t, t.FailedAttempts().Hold)
}

// rules returns the rules of a task for a hold, the most important first.
//
// A transaction without a worker would lose its place in its namespace queues. So it does not wait
// for a silent worker, and with a duration it avoids none, because the others may end too soon.
func (h *Health) rules(t *record.Task, hold record.Hold) (rules []placement.Avoid) {
	nothingToAvoid := hold == record.NotHeld && len(h.QuarantinedWorks) == 0
	if nothingToAvoid || (t.IsTransaction() && t.Requirements().ForPlacement().Duration > 0) {
		return nil
	}
	work := t.Work()
	own := func(unfit bool, grade uint64) {
		first := len(rules)
		for _, f := range slices.Backward(t.FailedAttempts().List) {
			if hold == record.HeldByTask && f.Unfit == unfit {
				rules = append(rules, placement.Avoid{Worker: f.Worker, Mark: work.Mark(grade)})
			}
		}
		// The last failure comes first, so a task that has failed everywhere changes its worker.
		// The others are sorted, so that more tasks share a set.
		slices.SortFunc(rules[min(first+1, len(rules)):], func(a, b placement.Avoid) int { return strings.Compare(a.Worker, b.Worker) })
	}
	own(true, record.UnfitMark)
	if h.hasAside(work) {
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.QuarantineMark)})
	}
	switch hosts := t.FailedAttempts().Hosts(); {
	case hold == record.NotHeld:
	case len(hosts) == 0:
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.SuspectMark)}, placement.Avoid{Mark: work.Mark(record.PendingMark)})
		own(false, record.FailedMark)
	default: // a further worker of a broken machine has no failures yet, so the task's own come first
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.SuspectMark)})
		own(false, record.FailedMark)
		for _, host := range hosts {
			if hold == record.HeldByTask {
				rules = append(rules, placement.Avoid{Mark: work.HostMark(host)})
			}
		}
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.PendingMark)}, placement.Avoid{Mark: work.Mark(record.NearMark)})
	}
	if h.hasAside(work) { // last, because a cooldown has the least evidence
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.CooldownMark)})
	}
	for i := range rules {
		rules[i].Impatient = t.IsTransaction()
	}
	return rules
}

// Hold makes a task that is no candidate wait for a better worker than w. It reports whether there
// is one.
func (h *Health) Hold(t *record.Task, w *placement.Worker) bool {
	x := t.FailedAttempts()
	if len(x.List) == 0 || x.Hold != record.NotHeld || h.Placement.AvoidingSets() >= record.MaxAvoidingSets {
		return false
	}
	hold := record.HeldByTask
	if h.Placement.AvoidingSets() >= record.MaxAvoidingSets/2 {
		hold = record.HeldByWork
	}
	rules := h.rules(t, hold)
	if !h.Placement.WouldAvoid(&t.Placing, rules, w) {
		return false
	}
	x.Hold = hold
	h.Placement.SetAvoided(&t.Placing, rules)
	return true
}

// Release ends the hold of a task that starts.
func (h *Health) Release(t *record.Task) {
	if x := t.FailedAttempts(); x.Hold != record.NotHeld {
		x.Hold = record.NotHeld
		h.Placement.SetAvoided(&t.Placing, h.Avoided(t))
	}
}

// List contains the workers with their tasks, and tells the placement about their changes. Each
// worker has a record w/<worker>.
type List struct {
	Rec       record.Records
	Placement *placement.Placement
	List      []*record.Worker                // by ID
	Orders    map[string]record.StandingOrder // by name, also of absent workers
	Dirty     []*record.Worker
	Running   int                  // tasks of all workers
	Lost      []record.LostAttempt // see TakeLost
	UnseenEnd int64                // log time at which the next worker looks again for a folder; 0: never
	MayBind   bool                 // a worker may have stopped taking new tasks, see WorkingCopyHomes
}

func (l *List) index(id string) (int, bool) {
	return slices.BinarySearchFunc(l.List, id, func(w *record.Worker, id string) int { return strings.Compare(w.ID, id) })
}

// Get returns a worker, or nil.
func (l *List) Get(id string) *record.Worker {
	if i, ok := l.index(id); ok {
		return l.List[i]
	}
	return nil
}

func (l *List) Add(w *record.Worker) {
	i, _ := l.index(w.ID)
	l.List = slices.Insert(l.List, i, w)
}

func (l *List) Remove(w *record.Worker) {
	i, _ := l.index(w.ID)
	l.List = slices.Delete(l.List, i, i+1)
	l.Placement.RemoveWorker(&w.Place)
	l.Rec.Delete("w/" + w.ID)
}

func (l *List) Touch(w *record.Worker) {
	if !w.Dirty {
		w.Dirty = true
		l.Dirty = append(l.Dirty, w)
	}
}

// Changed passes the capacity of a worker to the placement, and marks its record as changed.
func (l *List) Changed(w *record.Worker) {
	l.Placement.SetCapacity(&w.Place, w.Capacity())
	l.Touch(w)
}

// Measure updates the average duration of a worker's attempts. It uses whole nanoseconds, so
// that all replicas compute the same value.
func (l *List) Measure(w *record.Worker, took int64) {
	w.Average = smoothed(w.Average, took)
	l.Changed(w)
}

func smoothed(average, took int64) int64 {
	took = min(max(took, 0), 3600*record.Second)
	return average + (took-average)/8
}

// MeasureReport calls measure for a report, unless the worker was at fault or lacked the folder.
// Such an attempt is short, and must not earn the worker more tasks in advance.
func (l *List) MeasureReport(t *record.Task, status record.Status, took int64) {
	if !status.Faulted() && status != record.Elsewhere {
		l.measureIn(l.Get(t.Worker), t.Placing.Pool(), took)
		l.measureNonLoopTask(t, took)
	}
}

// StopAhead gives a worker no more work in advance, until it has reported short attempts again.
func (l *List) StopAhead(w *record.Worker) {
	w.Average = max(w.Average, record.Lookahead)
	w.Place.StopAhead()
	l.stopNonLoopTasksAhead(w)
	l.Touch(w)
}

func (l *List) Drain(c *record.DrainWorker) record.Result {
	w := l.Get(c.Worker)
	if w == nil {
		return record.Refuse(record.NotFound, "there is no worker %s", c.Worker)
	}
	w.Drain, l.MayBind = c.Drain, true
	l.Changed(w)
	return record.Result{Code: record.OK}
}

func (l *List) SetSlots(c *record.WorkerSlots) record.Result {
	w := l.Get(c.Worker)
	switch {
	case w == nil || w.Incarnation != c.Incarnation:
		return record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	case c.Slots > record.MaxSlots:
		return record.Refuse(record.Invalid, "a worker can have at most %d slots", record.MaxSlots)
	}
	w.Slots = c.Slots
	l.Changed(w)
	return record.Result{Code: record.OK}
}

// HomeWorker returns the worker on which a namespace is placed, or nil. n can be nil.
func (l *List) HomeWorker(n *record.Namespace) *placement.Worker {
	if n == nil || n.Worker == "" {
		return nil
	}
	if w := l.Get(n.Worker); w != nil && w.Incarnation == n.Incarnation {
		return &w.Place
	}
	return nil
}

// Attach adds a running task to its worker, and returns the booking for the placement.
func (l *List) Attach(t *record.Task, w *record.Worker, shared bool, level uint64) placement.Booking {
	w.AddTask(t)
	w.AddBusy(t)
	w.Place.Exclusive = w.Place.Exclusive || t.Suspect(level)
	l.Running++
	return placement.Booking{Task: &t.Placing, Worker: &w.Place, Shared: shared, Loop: t.Tenant(), Line: t.Home()}
}

// Detach is the opposite of attach.
func (l *List) Detach(t *record.Task, shared bool, level uint64) placement.Booking {
	w := l.Get(t.Worker)
	w.RemoveTask(t)
	w.RemoveBusy(t)
	if w.Place.Exclusive {
		w.FindSuspect(level)
	}
	l.Running--
	return placement.Booking{Task: &t.Placing, Worker: &w.Place, Shared: shared, Loop: t.Tenant(), Line: t.Home()}
}

// ---- records ----

// Settle writes the changed workers to the records.
func (l *List) Settle() {
	for _, w := range l.Dirty {
		w.Dirty = false
		if l.Get(w.ID) == w {
			l.Rec.Put("w/"+w.ID, w.Append(nil))
		}
	}
	l.Dirty = l.Dirty[:0]
}

func (l *List) Load(b []byte) error {
	r := wire.NewReader(b)
	by, v := record.ReadOwner(r)
	var averages []record.PoolAverage
	if v == record.PooledVersion {
		averages, v = readAverages(r), r.Byte()
	}
	var host uint64
	if v == record.HostedVersion {
		host, v = r.Uint(), r.Byte()
	}
	var drainTimeout int64
	if v == record.DrainingVersion {
		drainTimeout, v = r.Int(), r.Byte()
	}
	if v != record.RecordVersion && v != record.OptionsVersion {
		return &record.VersionError{What: "worker record", Got: v, Want: record.OptionsVersion}
	}
	w := &record.Worker{ID: r.String(), Incarnation: r.Uint(), Node: r.String(), Slots: uint32(r.Uint()), Drain: r.Bool(), Average: r.Int()}
	var has []string
	if v == record.OptionsVersion {
		has = record.ReadStrings(r)
	}
	w.By, w.Host, w.DrainTimeout, w.Averages = by, host, drainTimeout, averages
	w.Equip(has)
	w.ReadPatience(r)
	if len(r.Rest()) > 0 {
		w.Offer = record.ReadOffer(r)
	}
	l.List = append(l.List, w)
	return r.Done()
}

// Loaded passes the loaded workers to the placement.
func (l *List) Loaded(level uint64) {
	l.findUnseenEnd()
	if level >= since.OwnAllocations {
		l.Placement.ShareAllocations()
	}
	all := make([]*placement.Worker, len(l.List))
	for i, w := range l.List {
		l.Placement.SetCapacity(&w.Place, w.Capacity())
		l.Placement.SetOffer(&w.Place, placement.Offer(w.Offer))
		w.Place.SeeksFolders = w.CanSeekFolders(level)
		for _, a := range w.Averages {
			l.Placement.SetAheadIn(&w.Place, a.Pool, record.AheadAt(a.Average))
		}
		all[i] = &w.Place
	}
	l.Placement.AddWorkers(all...)
	l.Placement.UpdateServed()
}

func (l *List) ReplaceOffer(c *record.WorkerOffers, level uint64) record.Result {
	w := l.Get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation {
		return record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	r := c.Offer.Allowed(level)
	if r.Code == record.OK && level >= since.Resources {
		l.SetOffer(w, c.Offer)
	}
	return r
}

func (l *List) SetOffer(w *record.Worker, o record.Offer) {
	w.Offer = o
	l.Placement.SetOffer(&w.Place, placement.Offer(o))
	l.Touch(w)
}

// measureNonLoopTask follows the report of an attempt.
func (l *List) measureNonLoopTask(t *record.Task, took int64) {
	if w := l.Get(t.Worker); t.IsNonLoopTaskOn(w) {
		l.measureIn(w, record.NonLoopPool, took)
	}
}

// stopNonLoopTasksAhead is the part of StopAhead for that average.
func (l *List) stopNonLoopTasksAhead(w *record.Worker) {
	if w.AverageIn(record.NonLoopPool) < record.Lookahead {
		l.StopAheadIn(w, record.NonLoopPool)
	}
}

// IsLaden reports whether a worker must get no more attempts in advance.
func (l *List) IsLaden(w *record.Worker, level uint64) bool {
	if level < since.BoundedAdvance {
		return false
	}
	hasItsShare := l.Running >= record.ManyAttempts && len(w.Tasks) >= 2*int(w.Slots)
	return hasItsShare || w.Bytes >= record.MaxWorkerBytes
}

// IsExcessAdvance reports whether the placement has chosen a worker without a free slot that must
// get nothing in advance.
func (l *List) IsExcessAdvance(t *record.Task, w *record.Worker, level uint64) bool {
	hasEnough := l.IsLaden(w, level) || w.RunsOneAttempt(level)
	o := t.Placing.Pool()
	return hasEnough && w.Place.LoadIn(o) >= w.Place.SlotsIn(o) && w.AheadFor(t) > 0
}

// MachineAccessAllowed checks that a worker machine reports only on namespaces that it has
// received. It may name others only to ask for them.
func (l *List) MachineAccessAllowed(t *record.Task, c *record.Complete) record.Result {
	if w := l.Get(t.Worker); w.By != "" && (c.Status != record.Incomplete || len(c.Access.Writes) > 0) {
		if names := c.Access.NewNames(t); len(names) > 0 {
			return record.Refuse(record.Denied, "worker %s reported on namespace %s, which the task does not import", w.ID, names[0])
		}
	}
	return record.Result{Code: record.OK}
}

// The order of an operator belongs to the name of a worker, so it outlasts the worker's record. A
// drain applies to each later worker of that name, except that the restart of a node ends it,
// because scripts for maintenance rely on that. A stop applies to one incarnation, which learns of
// it when it connects again.

// MaxOrders limits the names with orders. Beyond it, the oldest order of an absent worker is
// removed.
const MaxOrders = 2 * record.MaxWorkers

// StandingPrefix begins the keys of the records of orders.
const StandingPrefix = "O/"

// IsStopped reports whether an operator has stopped the incarnation of a worker.
func (l *List) IsStopped(c *record.WorkerUp) bool {
	o := l.Orders[c.Worker]
	return o.Stopped && o.Number == c.Incarnation
}

// ApplyOrder applies the standing order to a worker that has just registered.
func (l *List) ApplyOrder(w *record.Worker) {
	o := l.Orders[w.ID]
	o.Stopped = false
	if w.Node == "" {
		o.Number = 0
	} else if o.Number != w.Incarnation {
		o.Drained = false
	}
	l.SetOrder(w.ID, o)
	w.Drain = o.Drained
	l.MayBind = l.MayBind || w.Drain // a lost worker can return with its working copies
}

// BeginSilence makes a drain during an earlier silence of the worker an ordinary one.
func (l *List) BeginSilence(w *record.Worker) {
	o := w.Order
	o.EndsWait = false
	l.SetOrder(w.ID, o)
}

// SetOrder replaces the standing order for a name.
func (l *List) SetOrder(name string, o record.StandingOrder) {
	if !o.Drained && !o.Stopped {
		o = record.StandingOrder{}
	}
	if w := l.Get(name); w != nil {
		w.Order = o
	}
	switch {
	case o == l.Orders[name]:
	case o == record.StandingOrder{}:
		delete(l.Orders, name)
		l.Rec.Delete(StandingPrefix + name)
	default:
		if _, known := l.Orders[name]; !known && len(l.Orders) >= MaxOrders {
			l.SetOrder(l.oldestAbsent(), record.StandingOrder{})
		}
		l.Orders[name] = o
		b := wire.AppendBool(wire.AppendBool(wire.AppendString([]byte{record.RecordVersion}, name), o.Drained), o.EndsWait)
		l.Rec.Put(StandingPrefix+name, wire.AppendUint(wire.AppendInt(wire.AppendBool(b, o.Stopped), o.Given), o.Number))
	}
}

// oldestAbsent returns the name with the oldest order among those without a worker.
func (l *List) oldestAbsent() (oldest string) {
	l.Rec.Scan(StandingPrefix, "", func(key string, _ []byte) bool {
		if name := key[len(StandingPrefix):]; (oldest == "" || l.Orders[name].Given < l.Orders[oldest].Given) && l.Get(name) == nil {
			oldest = name
		}
		return true
	})
	return oldest
}

// LoadOrder loads a standing order, after the workers.
func (l *List) LoadOrder(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of an order", Got: v, Want: record.RecordVersion}
	}
	name := r.String()
	l.Orders[name] = record.StandingOrder{Drained: r.Bool(), EndsWait: r.Bool(), Stopped: r.Bool(), Given: r.Int(), Number: r.Uint()}
	if w := l.Get(name); w != nil {
		w.Order = l.Orders[name]
	}
	return r.Done()
}

// Patient returns the worker to which a command about patience refers.
func (l *List) Patient(id string, incarnation, level uint64) (*record.Worker, record.Result) {
	w := l.Get(id)
	switch {
	case level < since.Patience:
		return nil, record.Refuse(record.Invalid, "the farm waits for silent workers only from feature level %d on", since.Patience)
	case w == nil || w.Incarnation != incarnation:
		return nil, record.Refuse(record.Stale, "incarnation %d of worker %s is not the current one", incarnation, id)
	}
	return w, record.Result{Code: record.OK}
}
