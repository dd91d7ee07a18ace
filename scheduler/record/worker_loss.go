package record

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// A worker is lost when its lease ends, and its tasks then wait again. This file has what follows
// for them:
//
//   - The loss counts against the tasks that had begun, because one of them may have killed the
//     worker. A task with several losses is a suspect and runs alone, and fails at its loss limit.
//   - The farm can first wait for the attempts of a worker that has only lost its connection. Such
//     a worker is silent.
//   - A lost attempt is [Resumable]: it continues if its worker returns in time.
//   - A worker that stops in order returns its attempts, which are then [CutShort].

// Begun returns those of the given tasks that had started when the worker was lost. Only they can
// be the cause of the loss. began names the attempts that are known to have started. If guess is
// set, the first tasks that fill the slots count too.
func (w *Worker) Begun(tasks []*Task, began []AttemptRef, guess bool) (begun []*Task) {
	isNamed := make(map[AttemptRef]bool, len(began)) // a map, because both lists can have tens of thousands of entries
	for _, a := range began {
		isNamed[a] = true
	}
	// taken counts the tasks so far in the ordinary slots, and in each deployment's own.
	taken := map[placement.Pool]int{}
	for _, task := range tasks {
		pool := task.Placing.Pool()
		taken[pool]++
		mayHaveSlot := guess && taken[pool] <= w.Place.SlotsIn(pool)
		if isNamed[AttemptRef{Task: task.ID, Number: task.Attempt}] || mayHaveSlot {
			begun = append(begun, task)
		}
	}
	return begun
}

// Limits of lost workers.
const (
	DefaultLossLimit = MaxLosses + 1
	MaxLossLimit     = 1_000_000
	NoLossLimit      = -1 // in TaskOptions.FailAfterLosses
)

// LossLimitAllowed checks the option FailAfterLosses of a submission.
func (o *TaskOptions) LossLimitAllowed(level uint64) Result {
	switch limit := o.FailAfterLosses; {
	case limit != 0 && level < since.LossLimits:
		return Refuse(Invalid, "tasks can have a loss limit only from feature level %d on", since.LossLimits)
	case limit < NoLossLimit || limit > MaxLossLimit:
		return Refuse(Invalid, "the loss limit of the task is out of range")
	}
	return Result{Code: OK}
}

// LossLimit returns the number of lost workers that fails the task.
func (t *Task) LossLimit() uint32 {
	switch {
	case t.Options == nil || t.Options.FailAfterLosses == 0:
		return DefaultLossLimit
	case t.Options.FailAfterLosses == NoLossLimit:
		return math.MaxUint32
	}
	return uint32(t.Options.FailAfterLosses)
}

// MustNotRepeat reports whether the task has the loss limit 1, and a worker may have begun it.
func (t *Task) MustNotRepeat() bool { return t.LossLimit() == 1 && t.hasStarted() }

// ToleratesLosses reports whether the task has a loss limit above the default.
func (t *Task) ToleratesLosses() bool { return t.LossLimit() > DefaultLossLimit }

// LostTooOften reports whether the task has lost so many workers that it fails.
func (t *Task) LostTooOften() bool { return t.Losses >= t.LossLimit() }

// ApplyLossLimit applies the loss limit to a task that has been taken from a lost worker, and reports
// whether the task fails. lost has all tasks that were taken from that worker.
//
// The limit 1 promises that a loss never repeats the task. A worker can begin a task without a
// report, so the loss counts against such a task even if it was not blamed.
func (t *Task) ApplyLossLimit(lost []*Task) (fails bool) {
	switch {
	case t.LossLimit() == 1 && t.Losses == 0:
		t.Losses++
		t.AddCause("worker " + t.Worker + " was lost: it may have begun the task")
	case t.ToleratesLosses():
		// The task runs alone if it may drag another task to its loss limit.
		t.Options.SingledOut = t.Losses >= SuspectLosses && slices.ContainsFunc(lost, (*Task).isNearLossLimit)
	}
	return t.LostTooOften()
}

// SuspectLosses is the number of lost workers after which a task is a suspect: it may be the
// cause of the losses. At first, farm cannot know which task ended a worker, so the loss counts
// against every task that was running there. A suspect runs alone. If it loses another worker,
// only the suspect is blamed, and it fails at its loss limit. Its former neighbours succeed.
//
// A suspect gets the worker with the lowest load. Tasks that run there continue, and the worker
// gets no others until the suspect has ended.
const SuspectLosses = 3

// A task with a raised loss limit expects losses, so it becomes a suspect only SuspectLosses before
// that limit. Until then it could make a neighbour with a lower limit fail. Two rules prevent that:
//
//   - If it has lost SuspectLosses workers and runs beside a suspect, it is blamed instead.
//   - If it is lost together with a task that is near its own limit, it runs alone until its next
//     loss. It can then finish if that task is the cause.

// Suspect reports whether the task may be the cause of the losses of its workers, and so must run
// alone.
func (t *Task) Suspect(level uint64) bool {
	if level < since.LoneSuspects || t.Losses == 0 {
		return false
	}
	isSingledOut := t.Options != nil && t.Options.SingledOut
	return t.Losses >= t.suspectThreshold() || isSingledOut
}

// suspectThreshold returns the number of losses from which the task is a suspect. Under a low
// limit, at least its last attempt runs alone.
func (t *Task) suspectThreshold() uint32 {
	if t.ToleratesLosses() {
		return t.LossLimit() - SuspectLosses
	}
	return min(t.LossLimit()-1, SuspectLosses)
}

// isNearLossLimit reports whether the task is a suspect because it is close to its loss limit.
func (t *Task) isNearLossLimit() bool {
	return t.Losses > 0 && t.Losses >= t.suspectThreshold() && !t.LostTooOften()
}

// RunsAlone reports whether the task is unfinished and a suspect at a feature level.
func (t *Task) RunsAlone(level uint64) bool { return !t.State.Final() && t.Suspect(level) }

// LoneTask returns the ID of the suspect because of which the worker gets no other tasks, or "".
func (w *Worker) LoneTask() (id string) {
	if !w.Place.Exclusive { // Exclusive is set while it has a suspect
		return ""
	}
	for _, task := range w.Tasks {
		// The tasks have no particular order, so take the suspect with the least ID. The farm has
		// the level LoneSuspects, or the worker would not be exclusive.
		if task.Suspect(since.LoneSuspects) && (id == "" || task.ID < id) {
			id = task.ID
		}
	}
	return id
}

// FindSuspect updates whether a worker has a suspect.
func (w *Worker) FindSuspect(level uint64) {
	w.Place.Exclusive = slices.ContainsFunc(w.Tasks, func(task *Task) bool { return task.Suspect(level) })
}

// Limits of the wait for one attempt of a silent worker, in nanoseconds.
const (
	DefaultPatience = 5 * 60 * Second // for a worker that runs no handlers and states no limit
	MaxPatience     = 24 * 3600 * Second
)

// AwaitedAttempt is an attempt for which the farm waits, although its worker is silent. From the
// level AwaitedStoreIntervals on, Number can be 0. Task is then the ID of a loop, and the farm
// waits for the uncommitted rounds of that loop on the worker.
type AwaitedAttempt struct {
	AttemptRef
	Left int64 // nanoseconds for which leaders will still wait
}

// WorkerSilent is like WorkerLost, but the worker keeps the attempts in Awaited. It cannot keep an
// attempt that is being cancelled, or that is behind another one in its namespace or series. If it
// keeps none, Step removes the worker. The command needs the level Patience.
type WorkerSilent struct {
	WorkerLost
	Awaited []AwaitedAttempt
}

// WorkerHeard records that a worker is connected, which ends its silence. The command needs the
// level Patience.
type WorkerHeard struct {
	Worker      string
	Incarnation uint64
	Patience    int64        // new value of Worker.Patience
	Resent      []AttemptRef // attempts that the worker has only now received; their age begins again
}

// AppendTo implements Command.
func (c *WorkerSilent) AppendTo(b []byte) []byte {
	b = append(b, cmdWorkerSilent)
	b = c.append(b)
	return appendAwaited(b, c.Awaited)
}

// AppendTo implements Command.
func (c *WorkerHeard) AppendTo(b []byte) []byte {
	b = append(b, cmdWorkerHeard)
	b = wire.AppendString(b, c.Worker)
	b = wire.AppendUint(b, c.Incarnation)
	return appendAttempts(wire.AppendInt(b, c.Patience), c.Resent)
}

func appendAwaited(b []byte, list []AwaitedAttempt) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, a := range list {
		b = wire.AppendString(b, a.Task)
		b = wire.AppendUint(b, uint64(a.Number))
		b = wire.AppendInt(b, a.Left)
	}
	return b
}

func readAwaited(r *wire.Reader) (list []AwaitedAttempt) {
	for range r.Count() {
		ref := AttemptRef{Task: r.String(), Number: uint32(r.Uint())}
		list = append(list, AwaitedAttempt{AttemptRef: ref, Left: r.Int()})
	}
	return list
}

// appendPatience appends Patience and Awaited to the record of a worker. They have no prefix, so it
// can leave them out only if they are empty and no offer follows.
func (w *Worker) appendPatience(b []byte) []byte {
	if w.Patience == 0 && !w.Silent() && w.Offer.none() {
		return b
	}
	return appendAwaited(wire.AppendInt(b, w.Patience), w.Awaited)
}

func (w *Worker) readPatience(r *wire.Reader) {
	if hasMore(r) {
		w.Patience, w.Awaited = r.Int(), readAwaited(r)
	}
}

// Silent reports whether the farm waits for the worker to connect again. All its attempts are then
// awaited ones, or belong to an awaited store interval.
func (w *Worker) Silent() bool { return len(w.Awaited) > 0 }

// Began returns the log time from which the age of the current or last attempt counts. It is later
// than Started if the worker had not received the attempt, and got it after it connected again.
func (t *Task) Began() int64 { return t.Started + t.Timing().Resent }

// SetStarted sets the start of an attempt, from which its age counts too.
func (t *Task) SetStarted(now int64) {
	t.Started = now
	if t.Timing().Resent != 0 {
		t.Options.Resent = 0
		t.dropEmptyOptions()
	}
}

// Resumable describes the last attempt of a queued task, which has ended only because its worker
// was lost.
type Resumable struct {
	Seq             uint64 // Task.Seq of the newest assignment in the farm at the loss
	ContentVersions string // hash of the content versions of the task's namespaces at the loss; empty if it has none
	Blamed          bool   // the loss has counted against the task
	InAdvance       bool   // the attempt was a transaction that was assigned in advance
}

func (r *Resumable) append(b []byte) []byte {
	b = wire.AppendUint(b, r.Seq)
	b = wire.AppendString(b, r.ContentVersions)
	b = wire.AppendBool(b, r.Blamed)
	return wire.AppendBool(b, r.InAdvance)
}

func readResumable(r *wire.Reader) *Resumable {
	return &Resumable{Seq: r.Uint(), ContentVersions: r.String(), Blamed: r.Bool(), InAdvance: r.Bool()}
}

// Resumable reports whether an attempt of the task was lost, and may continue if its worker
// returns. t can be nil.
func (t *Task) Resumable(worker string, incarnation uint64, attempt uint32) bool {
	if t == nil || t.Options == nil || t.Options.Resumable == nil {
		return false
	}
	return t.Attempt == attempt && t.RunsOn(worker, incarnation)
}

// DropResumable rules out that the lost attempt of the task continues.
func (t *Task) DropResumable() {
	if t.Options == nil || t.Options.Resumable == nil {
		return
	}
	t.Options.Resumable = nil
	t.dropEmptyOptions()
}

// A task is circling if stopping workers keep cutting its attempts short, so that it may never
// finish. These are the numbers of such attempts from which [Task.IsOftenCutShort] reports that.
const (
	CirclingInVain = 3   // in a row, if none of them has saved a checkpoint
	CirclingAtAll  = 100 // in all, because a checkpoint is no proof of progress
)

// CutShort counts the attempts of a task that stopping workers have returned, or that have ended
// with the status Disturbed, a passing fault of the worker. Neither number exceeds CirclingAtAll.
type CutShort struct {
	All     uint8
	InVain  uint8 // those since the last one that saved a checkpoint
	Insists bool  // the task waits for a worker with the time in Timing.Needed
}

// IsOftenCutShort reports whether so many workers have stopped during the attempts of the task that
// it may never finish.
func (t *Task) IsOftenCutShort() bool {
	c := t.Timing().CutShort
	return c.InVain >= CirclingInVain || c.All >= CirclingAtAll
}
