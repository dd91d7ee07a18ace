package retention

import (
	"fmt"

	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// Store has the entries of all finished tasks and jobs.
type Store struct {
	rec      record.Records
	list     finishedList
	classes  classSet
	kept     keptTasks
	parked   parkedTasks
	expired  expiredFailures
	Limits   Limits
	Observer Observer // never nil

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
		rec:         rec,
		list:        finishedList{rec: rec},
		classes:     newClassSet(rec),
		kept:        keptTasks{rec: rec, byID: map[string]*keptTask{}},
		parked:      parkedTasks{rec: rec, byQueue: map[string]uint64{}},
		expired:     expiredFailures{rec: rec},
		Limits:      DefaultLimits(),
		Observer:    NoObserver{},
		live:        live,
		steps:       steps,
		deployments: deployments,
		blobs:       blobs,
		checkpoints: checkpoints,
		unfinished:  active.NewUnfinishedTasks(rec),
	}
}

// ListCounters returns the counters of the list, for the record "m" of the state: the numbers of
// its oldest and its next entry, and its bytes.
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

// Load reads the expired failures, the kept tasks and the totals of the classes. each calls its
// function for every record with a prefix.
func (r *Store) Load(each func(prefix string, load func([]byte) error)) {
	each(expiredKey, r.expired.load)
	each("k/", r.kept.load)
	each(classPrefix, r.classes.load)
}

// Loaded completes Load with the first entries of the classes and the numbers of parked tasks.
func (r *Store) Loaded() error {
	if err := r.classes.loaded(); err != nil {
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

func (r *Store) task(id string) *record.Task { return r.live.Tasks.Find(id) }

func (r *Store) job(id string) *record.Job { return r.live.Jobs.Find(id) }

// Limits has the limits of finished tasks and jobs. Only tests use others than [DefaultLimits].
type Limits struct {
	Class    Amount // of the list, the tasks of jobs, the jobs, and the parked tasks of one queue
	Failures Amount // of the parked tasks of all queues
	Keep     Amount // of the tasks with a retention period of their own
	Lasting  Amount // of the kept failures of one destination
	Kept     Amount // of the kept tasks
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
		Class:    Amount{record.MaxFinished, record.MaxFinishedBytes},
		Failures: Amount{MaxFailed, MaxFailedBytes},
		Keep:     Amount{MaxWithKeep, MaxWithKeepBytes},
		Lasting:  Amount{MaxKeptFailures, MaxKeptFailureBytes},
		Kept:     Amount{MaxKept, MaxKeptBytes},
	}
}

// Amount is a number of finished tasks or jobs, and their size.
type Amount struct{ Count, Bytes uint64 }

// add adds by, which is 1 or -1, entries of a size.
func (a *Amount) add(size uint64, by int) {
	a.Count += uint64(by)
	a.Bytes += uint64(by) * size
}

func (a Amount) plus(b Amount) Amount { return Amount{a.Count + b.Count, a.Bytes + b.Bytes} }

func (a Amount) exceeds(limit Amount) bool { return a.Count > limit.Count || a.Bytes > limit.Bytes }

func (a Amount) reaches(limit Amount) bool { return a.Count >= limit.Count || a.Bytes >= limit.Bytes }

// Observer follows the attempts and the finished tasks of a state, so that a node can keep an index
// of them. The state calls it in the middle of a step. It must change nothing and must not call the
// state, except for DeploymentOf and Owes.
type Observer interface {
	// Reported announces the accepted report of a running task. Unassigned follows for that task.
	Reported(t *record.Task, c *record.Complete)
	// Unassigned announces the end of the current attempt, for any reason.
	Unassigned(t *record.Task)
	// Retained announces a task that has just become final.
	Retained(t *record.Task)
	// Removed announces that a finished task has expired, or was removed or retried.
	Removed(id string, finished int64)
}

// hearingObserver is an Observer that also follows the changes of finished tasks: a client has seen
// the failure, somebody has handled it, or its object has ceased to wait for it.
type hearingObserver interface{ Heard(t *record.Task) }

func (r *Store) announceChange(t *record.Task) {
	if o, ok := r.Observer.(hearingObserver); ok {
		o.Heard(t)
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
