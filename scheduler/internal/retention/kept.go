package retention

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// keptTasks has the finished tasks with an extended retention period, and those that have ended
// with their own period below the level RetentionByOutcome. They are neither in the list nor in a
// retention class. Each one is in memory, and has a record k/<task>.
type keptTasks struct {
	rec      record.Records
	byID     map[string]*keptTask
	byExpiry heap.Heap[*keptTask]
	bytes    uint64

	// A task is wanted while an object or a loop waits for its repair. It never expires, so only
	// the memory budget bounds the wanted tasks.
	wanted       Amount
	wantedMemory uint64
}

// Limits of kept tasks. Below the level RetentionByOutcome, the tasks that would expire next are
// removed if one is exceeded.
const (
	MaxKept      = 100_000
	MaxKeptBytes = 1 << 30
)

// keptTask is a task of keptTasks.
type keptTask struct {
	id        string
	ended     int64         // log time of the end of the task
	until     int64         // log time at which it goes, or is examined again
	size      uint64        // result of Task.RetainedBytes
	wanted    bool          // it stays because of keptForObject
	heapIndex heap.Position // position in keptTasks.byExpiry
}

func (k *keptTask) Before(o *keptTask) bool {
	if k.until != o.until {
		return k.until < o.until
	}
	return k.id < o.id
}

func (k *keptTask) Position() *heap.Position { return &k.heapIndex }

// Needed reports whether a finished task must be kept after its retention period: for the fold
// of its job, for a later job, or for a live task that depends on it.
func (r *Store) Needed(task string, at record.Moment) bool {
	awaitsFold := r.live.AwaitsFoldTask(task) || r.live.HasFoldOf(task, at.Level)
	return awaitsFold || r.live.Pipelines.HoldsTask(task) || (at.Level >= since.KeptDependencies && r.live.HasDependents(task))
}

// HasLiveFold reports whether a live task folds the results of a finished one.
func (r *Store) HasLiveFold(task string, level uint64) bool { return r.live.HasFoldOf(task, level) }

// NeededExtension is the extension of the retention period for a task that is still needed, in
// nanoseconds.
const NeededExtension = 60 * record.Second

// keptForJob returns the time until which a finished task remains because of its job, or 0. If the
// job has not ended, the caller must ask again at that time.
func (r *Store) keptForJob(task string, at record.Moment) int64 {
	if at.Level < since.WholeJobs {
		return 0
	}
	if r.live.Pipelines.HoldsTask(task) {
		return at.Now + heldExtension
	}
	t := record.MustTask(r.rec.Get("t/" + task))
	if t.Job == "" || t.Timing().Keep != 0 {
		return 0
	}
	j := r.job(t.Job)
	if j == nil || j.Created > t.Submitted { // a later job can have the same ID
		return 0
	}
	return cmp.Or(j.Finished, at.Now) + record.RetentionAfterJob
}

// heldExtension is the time after which the retention asks again whether a job is held.
const heldExtension = 10 * 60 * record.Second

// CanKeepForJob reports whether a further task of this size can be kept because of its job. Such
// tasks leave a tenth of each limit to those with their own retention period. Wanted tasks take
// none of the space.
func (r *Store) CanKeepForJob(size uint64) bool {
	a, limit := &r.kept, r.Limits.Kept
	count, bytes := uint64(len(a.byID))-a.wanted.Count, a.bytes-a.wanted.Bytes
	return count < limit.Count/10*9 && bytes+size <= limit.Bytes/10*9
}

// keptForObject reports whether a finished task is a failed named timer, or a failed or cancelled
// reply, that its object still wants, or the request of such a reply. Without the task the object
// would wait for ever, and unseen.
func (r *Store) keptForObject(t *record.Task, at record.Moment) bool {
	if at.Level < since.WantedFailures {
		return false
	}
	if t.StallsLoop() || r.IsKeptFailure(t, at.Level) { // the same holds for a loop, and for an old kept failure without a retention class
		return true
	}
	if r.KeptForReply(t) {
		t = r.task(t.Binding().Reply)
	}
	// An owed task is a cancelled one for which its object keeps waiting.
	return t != nil && (t.State == record.Failed || t.IsOwed()) && r.Bindings().Holds(t)
}

// WantedExtension is the extension of the retention period for keptForObject. A repair can take
// months, so it is much longer than NeededExtension.
const WantedExtension = 3600 * record.Second

// WantedTasks returns the number of finished tasks that stay because an object or a loop waits for
// their repair.
func (r *Store) WantedTasks() uint64 { return r.kept.wanted.Count }

// WantedMemory returns the bytes that the wanted tasks count in the memory budget.
func (r *Store) WantedMemory() uint64 { return r.kept.wantedMemory }

// AddWantedMemoryForTests pretends that there are further wanted tasks.
func (r *Store) AddWantedMemoryForTests(bytes uint64) { r.kept.wantedMemory += bytes }

// expireKept removes the kept tasks whose time is over.
func (r *Store) expireKept(at record.Moment) {
	for n := 0; n < maxExpiredTasks && len(r.kept.byExpiry) > 0 && r.kept.byExpiry[0].until <= at.Now; n++ {
		k := r.kept.byExpiry[0]
		// A later fold with the same ID can have overwritten the record, and have expired. Unlike
		// isOverwritten, this ignores a record with another time of its end, because k can be the
		// only entry that is left for it.
		if record.IsFoldID(k.id) && r.rec.Get("t/"+k.id) == nil {
			r.kept.remove(k)
			continue
		}
		if until := r.keptForJob(k.id, at); until > at.Now {
			r.kept.extend(k, until)
			continue
		}
		r.expireSoonest(at)
	}
}

// expireSoonest removes the task whose own retention period ends first, and returns true. If the
// task is still needed, it extends the period and returns false.
func (r *Store) expireSoonest(at record.Moment) bool {
	k := r.kept.byExpiry[0]
	if r.keptForObject(r.task(k.id), at) {
		r.kept.extendWanted(k, max(k.until, at.Now)+WantedExtension)
		return false
	}
	if r.Needed(k.id, at) || r.KeptForReply(r.task(k.id)) {
		r.kept.extend(k, max(k.until, at.Now)+NeededExtension)
		return false
	}
	r.kept.remove(k)
	r.expireTask(k.id, at)
	return true
}

func (a *keptTasks) add(k *keptTask) {
	if earlier := a.byID[k.id]; earlier != nil { // two folds can have one ID, and a restarted replica would know only one
		a.remove(earlier)
	}
	a.index(k)
	a.rec.Put("k/"+k.id, k.record())
}

func (a *keptTasks) index(k *keptTask) {
	a.byID[k.id] = k
	heap.Push(&a.byExpiry, k)
	a.bytes += k.size
	a.countWanted(k, 1)
}

func (a *keptTasks) remove(k *keptTask) {
	heap.Remove(&a.byExpiry, k)
	delete(a.byID, k.id)
	a.bytes -= k.size
	a.countWanted(k, -1)
	a.rec.Delete("k/" + k.id)
}

// extend changes the end of a retention period.
func (a *keptTasks) extend(k *keptTask, until int64) {
	heap.Remove(&a.byExpiry, k)
	k.until = until
	heap.Push(&a.byExpiry, k)
	a.rec.Put("k/"+k.id, k.record())
}

// extendWanted is extend for a task that has become wanted, or still is.
func (a *keptTasks) extendWanted(k *keptTask, until int64) {
	if !k.wanted {
		k.wanted = true
		a.countWanted(k, 1)
	}
	a.extend(k, until)
}

// countWanted adds by, which is 1 or -1, to the totals if the task is wanted.
func (a *keptTasks) countWanted(k *keptTask, by int) {
	if k.wanted {
		a.wanted.add(k.size, by)
		a.wantedMemory += uint64(by * (record.KeptMemory + 2*record.TextMemory(k.id))) // package taskindex has the ID too
	}
}

func (a *keptTasks) total() Amount { return Amount{uint64(len(a.byID)), a.bytes} }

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
