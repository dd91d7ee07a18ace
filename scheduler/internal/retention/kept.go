package retention

import (
	"cmp"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A finished task whose time in the list or in a retention class is over (see doc.go) becomes a
// kept task if something still depends on it. Its time is then extended again and again, until no
// reason is left:
//
//	keptForJobUntil  its job is unfinished or has just ended, or a later job of a pipeline reads it
//	isWanted         an object or a loop waits for its repair
//	Needed           a fold, a later job or a dependent task needs its result
//	KeptForReply     a reply has yet to read its outcome
//
// Below the level RetentionByOutcome, the tasks with a retention period of their own are kept tasks
// too.

// keptTasks has the entries of the kept tasks. Each one is in memory, and has a record k/<task>.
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
	wanted    bool          // Store.isWanted has been true for it
	heapIndex heap.Position // position in keptTasks.byExpiry
}

func (k *keptTask) Before(other *keptTask) bool {
	if k.until != other.until {
		return k.until < other.until
	}
	return k.id < other.id
}

func (k *keptTask) Position() *heap.Position { return &k.heapIndex }

// Needed reports whether a finished task must be kept after its retention period: for the fold
// of its job, for a later job, or for a live task that depends on it.
func (r *Store) Needed(taskID string, at record.Moment) bool {
	awaitsFold := r.live.AwaitsFoldTask(taskID) || r.live.HasFoldOf(taskID, at.Level)
	if awaitsFold || r.live.Pipelines.HoldsTask(taskID) {
		return true
	}
	return at.Level >= since.KeptDependencies && r.live.HasDependents(taskID)
}

// HasLiveFold reports whether a live task folds the results of a finished one.
func (r *Store) HasLiveFold(taskID string, level uint64) bool { return r.live.HasFoldOf(taskID, level) }

// NeededExtension is the extension of the retention period for a task that is still needed, in
// nanoseconds.
const NeededExtension = 60 * record.Second

// keptForJobUntil returns the time until which a finished task remains because of its job, or 0. If
// the job has not ended, the caller must ask again at that time.
func (r *Store) keptForJobUntil(taskID string, at record.Moment) int64 {
	if at.Level < since.WholeJobs {
		return 0
	}
	if r.live.Pipelines.HoldsTask(taskID) {
		return at.Now + heldExtension
	}
	task := record.MustDecodeTask(r.rec.Get(taskPrefix + taskID))
	// A task's own retention period, Keep, overrides that of its job.
	if task.Job == "" || task.Timing().Keep != 0 {
		return 0
	}
	job := r.job(task.Job)
	if job == nil || job.Created > task.Submitted { // a later job can have the same ID
		return 0
	}
	return cmp.Or(job.Finished, at.Now) + record.RetentionAfterJob // Finished is 0 in an open job
}

// heldExtension is the time after which the Store asks again whether a later job of a pipeline
// still holds a job or its tasks.
const heldExtension = 10 * 60 * record.Second

// CanKeepForJob reports whether a further task of this size can be kept because of its job. Such
// tasks leave a tenth of each limit to those with their own retention period. Wanted tasks take
// none of the space.
func (r *Store) CanKeepForJob(size uint64) bool {
	total, wanted, limit := r.kept.total(), r.kept.wanted, r.Limits.Kept
	count := total.Count - wanted.Count
	bytes := total.Bytes - wanted.Bytes
	return count < limit.Count/10*9 && bytes+size <= limit.Bytes/10*9
}

// isWanted reports whether an object or a loop waits for the repair of a finished task. Without the
// task, it would wait for ever, and unseen. An object waits for its failed named timers, for its
// failed or cancelled replies, and for the requests of these replies.
func (r *Store) isWanted(task *record.Task, at record.Moment) bool {
	if at.Level < since.WantedFailures {
		return false
	}
	// A kept failure is a failed subtask that stays until somebody retries or removes it (see
	// kept_failures.go). It gets here only if it has ended before such failures had retention
	// classes.
	if task.StallsLoop() || r.IsKeptFailure(task, at.Level) {
		return true
	}
	bound := task
	if r.KeptForReply(task) { // a request is wanted if its reply is
		bound = r.task(task.Binding().Reply)
	}
	// An owed task is a cancelled one for which its object keeps waiting.
	return bound != nil && (bound.State == record.Failed || bound.IsOwed()) && r.Bindings().Holds(bound)
}

// WantedExtension is the extension of the retention period for a wanted task. A repair can take
// months, so it is much longer than NeededExtension.
const WantedExtension = 3600 * record.Second

// WantedTasks returns the number of finished tasks that stay because an object or a loop waits for
// their repair.
func (r *Store) WantedTasks() uint64 { return r.kept.wanted.Count }

// WantedMemory returns the bytes that the wanted tasks count in the memory budget.
func (r *Store) WantedMemory() uint64 { return r.kept.wantedMemory }

// AddWantedMemoryForTests pretends that there are further wanted tasks.
func (r *Store) AddWantedMemoryForTests(bytes uint64) { r.kept.wantedMemory += bytes }

// expireKept removes or extends a portion of the kept tasks whose time is over.
func (r *Store) expireKept(at record.Moment) {
	for range maxExpiredTasks {
		if len(r.kept.byExpiry) == 0 || r.kept.byExpiry[0].until > at.Now {
			return
		}
		kept := r.kept.byExpiry[0]
		// A later fold with the same ID can have overwritten the record, and have expired. If the record
		// of that later fold still exists, it expires below, because this can be its only entry.
		if record.IsFoldID(kept.id) && r.rec.Get(taskPrefix+kept.id) == nil {
			r.kept.remove(kept)
			continue
		}
		if until := r.keptForJobUntil(kept.id, at); until > at.Now {
			r.kept.extend(kept, until)
			continue
		}
		r.expireOrExtendKept(at)
	}
}

// expireOrExtendKept removes the kept task whose time ends first. If that task is still wanted or
// needed, it extends the time instead.
func (r *Store) expireOrExtendKept(at record.Moment) (removed bool) {
	kept := r.kept.byExpiry[0]
	if r.isWanted(r.task(kept.id), at) {
		r.kept.extendWanted(kept, max(kept.until, at.Now)+WantedExtension)
		return false
	}
	if r.Needed(kept.id, at) || r.KeptForReply(r.task(kept.id)) {
		r.kept.extend(kept, max(kept.until, at.Now)+NeededExtension)
		return false
	}
	r.kept.remove(kept)
	r.expireTask(kept.id, at)
	return true
}

func (k *keptTasks) add(kept *keptTask) {
	// Two folds can have one ID. Only one record can exist, so memory must not have two entries
	// either.
	if earlier := k.byID[kept.id]; earlier != nil {
		k.remove(earlier)
	}
	k.addInMemory(kept)
	k.rec.Put(keptPrefix+kept.id, kept.encode())
}

func (k *keptTasks) addInMemory(kept *keptTask) {
	k.byID[kept.id] = kept
	heap.Push(&k.byExpiry, kept)
	k.bytes += kept.size
	k.countWanted(kept, 1)
}

func (k *keptTasks) remove(kept *keptTask) {
	heap.Remove(&k.byExpiry, kept)
	delete(k.byID, kept.id)
	k.bytes -= kept.size
	k.countWanted(kept, -1)
	k.rec.Delete(keptPrefix + kept.id)
}

// extend changes the end of a retention period.
func (k *keptTasks) extend(kept *keptTask, until int64) {
	heap.Remove(&k.byExpiry, kept)
	kept.until = until
	heap.Push(&k.byExpiry, kept)
	k.rec.Put(keptPrefix+kept.id, kept.encode())
}

// extendWanted is extend for a task that has become wanted, or still is.
func (k *keptTasks) extendWanted(kept *keptTask, until int64) {
	if !kept.wanted {
		kept.wanted = true
		k.countWanted(kept, 1)
	}
	k.extend(kept, until)
}

// countWanted adds a task to the totals of the wanted tasks if delta is 1, and subtracts it if
// delta is -1. It ignores other tasks.
func (k *keptTasks) countWanted(kept *keptTask, delta int) {
	if kept.wanted {
		k.wanted.add(kept.size, delta)
		memory := record.KeptMemory + 2*record.TextMemory(kept.id) // package taskindex has the ID too
		k.wantedMemory += uint64(delta * memory)
	}
}

func (k *keptTasks) total() Amount { return Amount{Count: uint64(len(k.byID)), Bytes: k.bytes} }

// load adds a kept task from the result of keptTask.encode.
func (k *keptTasks) load(b []byte) error {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != record.RecordVersion && version != wantedVersion {
		return &record.VersionError{What: "record of a kept task", Got: version, Want: record.RecordVersion}
	}
	kept := &keptTask{ended: r.Int(), until: r.Int(), size: r.Uint(), wanted: version == wantedVersion}
	kept.id = string(r.Rest())
	k.addInMemory(kept)
	return r.Err()
}

// wantedVersion is the format of the record of a wanted task. It has the same fields.
const wantedVersion = 101

func (k *keptTask) encode() []byte {
	version := byte(record.RecordVersion)
	if k.wanted {
		version = wantedVersion
	}
	b := wire.AppendInt([]byte{version}, k.ended)
	b = wire.AppendInt(b, k.until)
	return append(wire.AppendUint(b, k.size), k.id...)
}
