package retention

import (
	"fmt"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A finished task or job has a record on disk, and an entry that decides when the record goes. The
// entry is in the list (list.go), in a retention class (class.go), or among the kept tasks
// (kept.go). doc.go says which work belongs where. This file has the Store that joins the three
// places, and their limits.

// The beginnings of the keys of records, which the ID follows.
const (
	taskPrefix = "t/" // a finished task
	jobPrefix  = "h/" // a finished job
	keptPrefix = "k/" // the entry of a kept task
)

// Store has the entries of all finished tasks and jobs.
type Store struct {
	rec             record.Records
	list            finishedList
	classes         classSet
	kept            keptTasks
	parked          parkedTasks // only counts them
	expiredFailures expiredFailures
	Limits          Limits
	Observer        Observer // never nil

	// The parts that tell whether a finished task is still needed, and where it belongs.
	live        active.LiveWork
	steps       *loops.Store
	deployments *active.Deployments

	// The parts in which finished tasks and jobs hold data.
	blobs       *blobs.Store
	checkpoints *blobs.Checkpoints
	unfinished  active.UnfinishedTasks
}

// New returns a store that has loaded none of its records. It only reads live and deployments.
func New(rec record.Records, live active.LiveWork, steps *loops.Store, deployments *active.Deployments, blobs *blobs.Store, checkpoints *blobs.Checkpoints) Store {
	return Store{
		rec:             rec,
		list:            finishedList{rec: rec},
		classes:         newClassSet(rec),
		kept:            keptTasks{rec: rec, byID: map[string]*keptTask{}},
		parked:          parkedTasks{rec: rec, byQueue: map[string]uint64{}},
		expiredFailures: expiredFailures{rec: rec},
		Limits:          DefaultLimits(),
		Observer:        NoObserver{},
		live:            live,
		steps:           steps,
		deployments:     deployments,
		blobs:           blobs,
		checkpoints:     checkpoints,
		unfinished:      active.NewUnfinishedTasks(rec),
	}
}

// ListCounters returns the counters of the list: the numbers of its oldest and its next entry, and
// its bytes. The scheduler loads and stores them with its own counters, in the record "m".
func (r *Store) ListCounters() (first, next, bytes *uint64) {
	return &r.list.first, &r.list.next, &r.list.bytes
}

// LoadList reads the end of the list, once the caller has set its counters.
func (r *Store) LoadList() error {
	if err := r.list.load(); err != nil {
		return fmt.Errorf("record %q: %w", outcomesKey, err)
	}
	return nil
}

// Load reads the expired failures, the kept tasks and the totals of the classes. eachRecord calls
// its function for every record with a prefix.
func (r *Store) Load(eachRecord func(prefix string, load func([]byte) error)) {
	eachRecord(expiredKey, r.expiredFailures.load)
	eachRecord(keptPrefix, r.kept.load)
	eachRecord(classPrefix, r.classes.load)
}

// Loaded completes Load with the first entries of the classes and the numbers of parked tasks.
func (r *Store) Loaded() error {
	if err := r.classes.finishLoading(); err != nil {
		return err
	}
	if err := r.parked.load(); err != nil {
		return fmt.Errorf("record \"P\": %w", err)
	}
	return nil
}

// Settle writes the changed totals and the last page of the list.
func (r *Store) Settle() {
	r.list.settle()
	r.classes.settle()
}

// Unsettled returns the number of classes that the next Settle writes.
func (r *Store) Unsettled() int { return len(r.classes.dirty) }

// task returns the live or finished task with an ID, or nil. It decodes a finished task anew.
func (r *Store) task(id string) *record.Task { return r.live.Tasks.Find(id) }

// job returns the open or finished job with an ID, or nil.
func (r *Store) job(id string) *record.Job { return r.live.Jobs.Find(id) }

// putTask replaces the record of a finished task.
func (r *Store) putTask(task *record.Task) { r.rec.Put(taskPrefix+task.ID, task.Append(nil)) }

// encodeID returns the value of a record that has only the ID of a task, behind its format.
func encodeID(id string) []byte { return append([]byte{record.RecordVersion}, id...) }

func decodeID(value []byte) string { return string(value[1:]) }

// releaseAtOnce is the time for FileStore.Release with which unused files go at once, and do not
// stay for a later reuse.
const releaseAtOnce = 0

// Limits has the limits of finished tasks and jobs. Only tests use others than [DefaultLimits].
type Limits struct {
	Class    Amount // of each of these: the list, the tasks of jobs, the jobs, the setups, and the parked tasks of one queue
	Failures Amount // of the parked tasks of all queues
	Keep     Amount // of the tasks with a retention period of their own
	Lasting  Amount // of the kept failures of one destination
	Kept     Amount // of the kept tasks, which something needs after their retention period
}

// Limits of finished tasks from the level RetentionByOutcome on, besides record.MaxFinished and
// record.MaxFinishedBytes.
const (
	// MaxFailed and MaxFailedBytes limit the failed tasks of all queues. Beyond them, the queue
	// with the most loses its oldest.
	MaxFailed      = 2 * record.MaxFinished
	MaxFailedBytes = 2 * record.MaxFinishedBytes
	// MaxWithKeep and MaxWithKeepBytes are the amount of finished tasks with their own retention
	// period from which submissions of such tasks are refused. Tasks that are live at that time are
	// kept too.
	MaxWithKeep      = 2_000_000
	MaxWithKeepBytes = 4 << 30
)

// DefaultLimits returns the limits of a real farm.
func DefaultLimits() Limits {
	return Limits{
		Class:    Amount{Count: record.MaxFinished, Bytes: record.MaxFinishedBytes},
		Failures: Amount{Count: MaxFailed, Bytes: MaxFailedBytes},
		Keep:     Amount{Count: MaxWithKeep, Bytes: MaxWithKeepBytes},
		Lasting:  Amount{Count: MaxKeptFailures, Bytes: MaxKeptFailureBytes},
		Kept:     Amount{Count: MaxKept, Bytes: MaxKeptBytes},
	}
}

// Amount is a number of finished tasks or jobs, and their size.
type Amount struct{ Count, Bytes uint64 }

// add adds an entry of a size if delta is 1, and subtracts it if delta is -1. The unsigned numbers
// wrap around for that.
func (a *Amount) add(size uint64, delta int) {
	a.Count += uint64(delta)
	a.Bytes += uint64(delta) * size
}

func (a Amount) plus(b Amount) Amount { return Amount{a.Count + b.Count, a.Bytes + b.Bytes} }

func (a Amount) exceeds(limit Amount) bool { return a.Count > limit.Count || a.Bytes > limit.Bytes }

func (a Amount) reaches(limit Amount) bool { return a.Count >= limit.Count || a.Bytes >= limit.Bytes }

// Observer follows the attempts and the finished tasks of a state, so that a node can keep an index
// of them. The state calls it in the middle of State.Step. It must change nothing and must not call
// the state, except for DeploymentOf and Owes.
type Observer interface {
	// Reported announces the accepted report of a running task. Unassigned follows for that task.
	Reported(task *record.Task, report *record.Complete)
	// Unassigned announces the end of the current attempt, for any reason.
	Unassigned(task *record.Task)
	// Retained announces a task that has just become final.
	Retained(task *record.Task)
	// Removed announces that a finished task has expired, or was removed or retried.
	Removed(id string, finished int64)
}

// hearingObserver is an Observer that also follows the changes of finished tasks: a client has seen
// the failure, somebody has handled it, or its object has ceased to wait for it.
type hearingObserver interface{ Heard(task *record.Task) }

// announceChange tells the Observer about a change of a finished task, if it is a hearingObserver.
func (r *Store) announceChange(task *record.Task) {
	if o, ok := r.Observer.(hearingObserver); ok {
		o.Heard(task)
	}
}

// NoObserver is an Observer that ignores all events.
type NoObserver struct{}

// Reported implements Observer.
func (NoObserver) Reported(*record.Task, *record.Complete) {}

// Unassigned implements Observer.
func (NoObserver) Unassigned(*record.Task) {}

// Retained implements Observer.
func (NoObserver) Retained(*record.Task) {}

// Removed implements Observer.
func (NoObserver) Removed(string, int64) {}
