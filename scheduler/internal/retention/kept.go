package retention

import (
	"math"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/internal/work/source"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// keptTasks contains the finished tasks with an extended retention period, and those that have
// ended with their own period below the level RetentionByOutcome. They are neither in the list of
// finished tasks nor in a retention class. Each one has a record k/<task>.
type keptTasks struct {
	rec      record.Records
	byID     map[string]*keptTask
	byExpiry heap.Heap[*keptTask]
	bytes    uint64

	// The wanted tasks never expire, so no limit of this list can bound them. The memory budget
	// does.
	wanted       Amount
	wantedMemory uint64
}

// Limits of kept tasks. Below the level RetentionByOutcome, the tasks that would expire next are
// removed if one is exceeded.
const (
	MaxKept      = 100_000
	MaxKeptBytes = 1 << 30
)

// Kept is a task of keptTasks.
type keptTask struct {
	id        string
	ended     int64
	until     int64
	size      uint64        // result of Task.RetainedBytes
	wanted    bool          // it stays because of keptForObject
	heapIndex heap.Position // position in keptTasks.ByExpiry
}

func (k *keptTask) Before(o *keptTask) bool {
	if k.until != o.until {
		return k.until < o.until
	}
	return k.id < o.id
}

func (k *keptTask) Position() *heap.Position { return &k.heapIndex }

// wantedVersion is the format of the record of a wanted task. It has the same fields.
const wantedVersion = 101

func (k *keptTask) record() []byte {
	version := byte(record.RecordVersion)
	if k.wanted {
		version = wantedVersion
	}
	b := wire.AppendInt([]byte{version}, k.ended)
	b = wire.AppendInt(b, k.until)
	return append(wire.AppendUint(b, k.size), k.id...)
}

func (a *keptTasks) load(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != wantedVersion {
		return &record.VersionError{What: "record of a kept task", Got: v, Want: record.RecordVersion}
	}
	k := &keptTask{ended: r.Int(), until: r.Int(), size: r.Uint(), wanted: v == wantedVersion}
	k.id = string(r.Rest())
	a.index(k)
	return r.Err()
}

func (a *keptTasks) index(k *keptTask) {
	a.byID[k.id] = k
	heap.Push(&a.byExpiry, k)
	a.bytes += k.size
	a.countWanted(k, 1)
}

// countWanted adds by, which is 1 or -1, to the totals if the task is wanted.
func (a *keptTasks) countWanted(k *keptTask, by int) {
	if k.wanted {
		a.wanted.add(k.size, by)
		a.wantedMemory += uint64(by * (record.KeptMemory + 2*record.TextMemory(k.id))) // package taskindex has the ID too
	}
}

// extendWanted is extend for a task that has become wanted, or still is.
func (a *keptTasks) extendWanted(k *keptTask, until int64) {
	if !k.wanted {
		k.wanted = true
		a.countWanted(k, 1)
	}
	a.extend(k, until)
}

func (a *keptTasks) add(k *keptTask) {
	if earlier := a.byID[k.id]; earlier != nil { // see active/job.go; a replica that has restarted would know only one
		a.remove(earlier)
	}
	a.index(k)
	a.rec.Put("k/"+k.id, k.record())
}

func (a *keptTasks) remove(k *keptTask) {
	heap.Remove(&a.byExpiry, k)
	delete(a.byID, k.id)
	a.bytes -= k.size
	a.countWanted(k, -1)
	a.rec.Delete("k/" + k.id)
}

func (a *keptTasks) total() Amount { return Amount{uint64(len(a.byID)), a.bytes} }

// CanKeepForJob reports whether a further task of this size can be kept because of its job. Such
// tasks leave a tenth of each limit to those with their own retention period. Wanted tasks take
// none of the space.
func (r *Store) CanKeepForJob(size uint64) bool {
	a, limit := &r.kept, r.Limits.Kept
	count, bytes := uint64(len(a.byID))-a.wanted.Count, a.bytes-a.wanted.Bytes
	return count < limit.Count/10*9 && bytes+size <= limit.Bytes/10*9
}

// extend changes the end of a retention period.
func (a *keptTasks) extend(k *keptTask, until int64) {
	heap.Remove(&a.byExpiry, k)
	k.until = until
	heap.Push(&a.byExpiry, k)
	a.rec.Put("k/"+k.id, k.record())
}

// The sender of a message, timer or subtask has committed, and counts on it: Alice has paid, and
// Bob must get the money. So from the level LastingFailures on, such a task does not expire if it
// fails, and no limit displaces it. It is a kept failure until somebody retries or removes it.
//
// Kept failures are on disk, in one retention class for each destination: a method of a deployment,
// a handler, a namespace of cells, or for other subtasks a queue. While a class is full, an attempt
// that submits a further task for its destination is discarded, and waits as for memory
// (scheduler/memory_backlog.go). So a broken Mail.Send stops the orders that send mail, but no
// other method or deployment. Tasks that were already accepted can still fail, so a class can
// exceed its limit by one backlog.
//
// A failure from an earlier level moves to its retention class when it would have expired or been
// displaced.

// Limits of kept failures. Once all destinations together have crowdedFactor times as many, the
// limits of each one sink to 1/crowdedShare. That spares the destinations with a few old failures.
const (
	MaxKeptFailures     = 100_000
	MaxKeptFailureBytes = 512 << 20

	crowdedFactor = 10
	crowdedShare  = 100
)

const (
	// MaxDestinations is the number of retention classes from which further destinations of one
	// kind share a class.
	MaxDestinations = 1000
	// maxDestinationBytes limits a name in the name of a retention class.
	maxDestinationBytes = 200
	// Forever is the expiry of an entry that has none.
	forever = math.MaxInt64
)

func isLastingClass(name string) bool { return strings.HasPrefix(name, lastingClass) }

// Lasts reports whether a finished task is a kept failure. A declined request is an answer even if
// its sender is gone, and nobody can retry a named timer that its object has replaced.
func (r *Store) IsKeptFailure(t *record.Task, level uint64) bool {
	if level < since.LastingFailures || !t.Parked() || t.Parent == "" || t.Job != "" {
		return false
	}
	if t.Source().Bound() {
		return r.Bindings().Holds(t)
	}
	return t.Source() != source.Request || t.Failure().Kind != source.Returned
}

// RetentionClassOfDestination returns the name of the retention class for the failure of a task.
// After its first letter, the name has the conditions that select these tasks, as in
// "method=Mail.Send ns=mail-*".
func (r *Store) classOfDestination(namespace, method string, o *record.TaskOptions) string {
	var handler string
	if o != nil {
		handler = kinds.HandlerIn(o.Needs)
	}
	kind, name, classes := "queue", o.QueueName(), MaxDestinations
	switch {
	case method != "":
		kind, name = "method", method
		if d := r.deployments.Of(namespace); d != nil {
			name += " ns=" + d.Pattern
		}
	case handler != "":
		kind, name = "handler", handler
	case namespace != "":
		kind, name, classes = "ns", namespace, MaxDestinations/2 // a large group must leave retention classes to services
	}
	name = strings.ToValidUTF8(name[:min(len(name), maxDestinationBytes)], "")
	own := lastingClass + kind + "=" + strings.ReplaceAll(name, "/", "_") // a slash ends the name in a key
	if r.classes.byName[own] == nil && r.classes.destinations >= classes {
		return lastingClass + kind + "=*"
	}
	return own
}

// retainLasting keeps a task for which lasts is true. An object can end its timer or reply at any
// time, so such an entry is due at the time review.
func (r *Store) retainLasting(t *record.Task, l listEntry, review int64) {
	if !t.Source().Bound() {
		review = forever
	}
	l.size = lastingBytes(t, l.size)
	r.classes.add(classEntry{l, review, r.classOfDestination(t.Namespace, t.Method(), t.Options)})
}

// keepIfLasting keeps an entry that would leave its retention class if it is a kept failure, and
// reports whether it did.
func (r *Store) keepIfLasting(e classEntry, at record.Moment) bool {
	if at.Level < since.LastingFailures || e.kind != listedParked {
		return false
	}
	t := r.task(e.id)
	if t == nil || !r.IsKeptFailure(t, at.Level) {
		return false
	}
	r.classes.remove(e)
	e.until = max(e.until, at.Now+WantedExtension)
	if isLastingClass(e.class) {
		r.classes.add(e)
	} else {
		r.retainLasting(t, e.listEntry, e.until)
	}
	return true
}

// LastingLimit returns the amount at which the retention class of a destination is full.
func (r *Store) lastingLimit() Amount {
	limit := r.Limits.Lasting
	if r.classes.lasting.reaches(Amount{crowdedFactor * limit.Count, crowdedFactor * limit.Bytes}) {
		return Amount{max(limit.Count/crowdedShare, 1), limit.Bytes / crowdedShare}
	}
	return limit
}

func (r *Store) IsDestinationFull(class string) bool {
	return r.classes.total(class).reaches(r.lastingLimit())
}

// WaitForRepairs returns nil unless a successful report submits a task for a full destination.
//
// A task that has just succeeded can always submit one task for its own destination. That adds
// nothing, and the healthy series of timers continue. A loop stops at its first failure, so it
// never waits.
func (r *Store) WaitForRepairs(t *record.Task, children []*record.Submit) *record.MemoryWait {
	if len(children) == 0 || !r.classes.lasting.reaches(r.Limits.Lasting) {
		return nil
	}
	if k := t.Link(); k != nil && k.InLoop {
		return nil
	}
	var own string
	if t.Parent != "" && t.Job == "" {
		own = r.classOfDestination(t.Namespace, t.Method(), t.Options)
	}
	for _, c := range children {
		var method string
		if c.CallsMethod() {
			method = kinds.CallIn(c.Body)
		}
		switch class := r.classOfDestination(c.Namespace, method, c.Options); {
		case c.Job != "":
		case class == own:
			own = ""
		case r.IsDestinationFull(class):
			return &record.MemoryWait{Backlog: &record.BacklogID{LongLived: record.LastingLongLived, Owner: record.OwnerKey{Work: class}}}
		}
	}
	return nil
}

// LastingUsages returns the usage of the fullest destination.
func (r *Store) LastingUsages() []record.LimitUsage {
	limit := r.lastingLimit()
	count, bytes := record.Usage("kept_failures", 0, limit.Count), record.Usage("kept_failure_bytes", 0, limit.Bytes)
	for _, h := range r.classes.byExpiry {
		if destination, is := strings.CutPrefix(h.name, lastingClass); is {
			count.Add(destination, h.Count)
			bytes.Add(destination, h.Bytes)
		}
	}
	return []record.LimitUsage{count, bytes}
}

// parkedTasks counts the parked tasks of each queue. A parked task is a failed task that is kept,
// so that it can be retried or removed:
//
//	P            marks a farm that counts them, which is each farm that has an ID
//	P/<queue>    the number of parked tasks, if it is not 0
type parkedTasks struct {
	rec     record.Records
	byQueue map[string]uint64
}

func parkedKey(queue string) string { return "P/" + queue }

// add adds by, which is 1 or -1, to the number of parked tasks if the finished task t is parked.
func (p *parkedTasks) add(t *record.Task, by int) {
	if !t.Parked() {
		return
	}
	name := t.Options.QueueName()
	n := p.byQueue[name] + uint64(by)
	if n == 0 {
		delete(p.byQueue, name)
		p.rec.Delete(parkedKey(name))
		return
	}
	p.byQueue[name] = n
	p.rec.Put(parkedKey(name), wire.AppendUint([]byte{record.RecordVersion}, n))
}

func (p *parkedTasks) load() (err error) {
	p.rec.Scan(parkedKey(""), "", func(key string, b []byte) bool {
		r := wire.NewReader(b)
		if v := r.Byte(); v != record.RecordVersion {
			err = &record.VersionError{What: "record of parked tasks", Got: v, Want: record.RecordVersion}
			return false
		}
		p.byQueue[key[len(parkedKey("")):]] = r.Uint()
		err = r.Done()
		return err == nil
	})
	return err
}

// QueuesWithParked returns the names of the queues with parked tasks, sorted.
func (r *Store) QueuesWithParked() []string {
	out := make([]string, 0, len(r.parked.byQueue))
	for name := range r.parked.byQueue { // sorted below
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}

// A Keep also applies to a failed task, because users rely on it to free an ID or to erase an
// input. If it is shorter than Retention, the failure may go before anybody has seen it. So the
// state counts such tasks, and the status reports them for as long as it would have reported the
// newest one.

// ExpiredKey is the key of the record with all ExpiredFailures.
const expiredKey = "FK"

// MaxExpiredScopes is the number of ExpiredFailures in the state. A further one displaces the
// oldest.
const MaxExpiredScopes = 32

// expiredFailures has the ExpiredFailures in the order of their last change.
type expiredFailures struct {
	rec  record.Records
	list []record.ExpiredFailures
}

// record counts a task that has just expired, if it has failed less than Retention ago and has a
// Keep.
func (e *expiredFailures) record(t *record.Task, at record.Moment) {
	if at.Level < since.RecordedExpiries || !t.Parked() || t.Timing().Keep == 0 || t.Finished+record.Retention <= at.Now {
		return
	}
	x := record.ExpiredFailures{By: t.By, Queue: t.Options.QueueName(), Count: 1, Task: t.ID, Ended: t.Finished}
	list := e.current(at.Now)
	if i := slices.IndexFunc(list, func(o record.ExpiredFailures) bool { return o.By == x.By && o.Queue == x.Queue }); i >= 0 {
		x.Count, x.Ended = list[i].Count+1, max(x.Ended, list[i].Ended)
		list = slices.Delete(list, i, i+1)
	}
	list = append(list, x)
	e.list = list[max(len(list)-MaxExpiredScopes, 0):]

	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(e.list)))
	for _, x := range e.list {
		b = wire.AppendUint(wire.AppendString(wire.AppendString(b, x.By), x.Queue), x.Count)
		b = wire.AppendInt(wire.AppendString(b, x.Task), x.Ended)
	}
	e.rec.Put(expiredKey, b)
}

func (e *expiredFailures) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of expired failures", Got: v, Want: record.RecordVersion}
	}
	for range r.Count() {
		e.list = append(e.list, record.ExpiredFailures{By: r.String(), Queue: r.String(), Count: r.Uint(), Task: r.String(), Ended: r.Int()})
	}
	return r.Done()
}

// Current returns a copy of the list, without the failures that are older than Retention.
func (e *expiredFailures) current(now int64) []record.ExpiredFailures {
	return slices.DeleteFunc(slices.Clone(e.list), func(x record.ExpiredFailures) bool { return x.Ended+record.Retention <= now })
}

// ParkedIn returns the number of parked tasks of a queue.
func (r *Store) ParkedIn(queue string) int { return int(r.parked.byQueue[queue]) }

// ExpiredFailures returns the failed tasks that would still exist at a log time without their Keep.
func (r *Store) ExpiredFailures(now int64) []record.ExpiredFailures { return r.expired.current(now) }

// WantedTasks returns the number of finished tasks that stay because an object or a loop waits for
// their repair.
func (r *Store) WantedTasks() uint64 { return r.kept.wanted.Count }

// WantedMemory returns the bytes that the wanted tasks count in the memory budget.
func (r *Store) WantedMemory() uint64 { return r.kept.wantedMemory }

// AddWantedMemoryForTests pretends that there are further wanted tasks.
func (r *Store) AddWantedMemoryForTests(bytes uint64) { r.kept.wantedMemory += bytes }
