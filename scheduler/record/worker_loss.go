package record

import (
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/since"
)

// Begun returns those of the given tasks that had started when the worker was lost. Only they can
// be the cause of the loss. began names the attempts that are known to have started. If guess is
// set, the first tasks that fill the slots count too.
func (w *Worker) Begun(tasks []*Task, began []AttemptRef, guess bool) (begun []*Task) {
	named := make(map[AttemptRef]bool, len(began)) // a map, because both lists can have tens of thousands of entries
	for _, a := range began {
		named[a] = true
	}
	// taken counts the tasks so far in the ordinary slots, and in each deployment's own.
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

// Limits of lost workers.
const (
	DefaultLossLimit = MaxLosses + 1
	MaxLossLimit     = 1_000_000
	NoLossLimit      = -1 // in TaskOptions.FailAfterLosses
)

// LossLimitAllowed checks the option FailAfterLosses of a submission.
func (o *TaskOptions) LossLimitAllowed(level uint64) Result {
	switch n := o.FailAfterLosses; {
	case n != 0 && level < since.LossLimits:
		return Refuse(Invalid, "tasks can have a loss limit only from feature level %d on", since.LossLimits)
	case n < NoLossLimit || n > MaxLossLimit:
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
func (t *Task) MustNotRepeat() bool { return t.LossLimit() == 1 && t.Attempt > 0 }

// ToleratesLosses reports whether the task has a loss limit above the default.
func (t *Task) ToleratesLosses() bool { return t.LossLimit() > DefaultLossLimit }

// LostTooOften reports whether the task has lost so many workers that it fails.
func (t *Task) LostTooOften() bool { return t.Losses >= t.LossLimit() }

// SettleLoss applies the loss limit to a task that has been taken from a lost worker, and reports
// whether the task fails. lost has all tasks that were taken from that worker.
//
// The limit 1 promises that a loss never repeats the task. A worker can begin a task without a
// report, so the loss counts against such a task even if it was not blamed.
func (t *Task) SettleLoss(lost []*Task) (fails bool) {
	switch {
	case t.LossLimit() == 1 && t.Losses == 0:
		t.Losses++
		t.AddCause("worker " + t.Worker + " was lost: it may have begun the task")
	case t.ToleratesLosses():
		// The task runs alone if it may drag another task to its loss limit.
		t.Options.SingledOut = t.Losses >= SuspectLosses && slices.ContainsFunc(lost, (*Task).endangered)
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
//   - If it is lost together with an endangered task, it runs alone until its next loss.
//     It can then finish if that task is the cause.

// Suspect reports whether the task may be the cause of the losses of its workers, and so must run
// alone.
func (t *Task) Suspect(level uint64) bool {
	return level >= since.LoneSuspects && t.Losses > 0 && (t.Losses >= t.aloneFrom() || (t.Options != nil && t.Options.SingledOut))
}

// aloneFrom returns the number of losses from which the task is a suspect. Under a low limit, at
// least its last attempt runs alone.
func (t *Task) aloneFrom() uint32 {
	if t.ToleratesLosses() {
		return t.LossLimit() - SuspectLosses
	}
	return min(t.LossLimit()-1, SuspectLosses)
}

// endangered reports whether the task is a suspect because it is close to its loss limit.
func (t *Task) endangered() bool {
	return t.Losses > 0 && t.Losses >= t.aloneFrom() && !t.LostTooOften()
}

// RunsAlone reports whether the task is unfinished and a suspect at a feature level.
func (t *Task) RunsAlone(level uint64) bool { return !t.State.Final() && t.Suspect(level) }

// LoneTask returns the ID of the suspect because of which the worker gets no other tasks, or "".
func (w *Worker) LoneTask() (id string) {
	if !w.Place.Exclusive { // Exclusive is set while it has a suspect
		return ""
	}
	for _, t := range w.Tasks {
		if t.Suspect(since.LoneSuspects) && (id == "" || t.ID < id) { // the tasks have no particular order
			id = t.ID
		}
	}
	return id
}

// FindSuspect updates whether a worker has a suspect.
func (w *Worker) FindSuspect(level uint64) {
	w.Place.Exclusive = slices.ContainsFunc(w.Tasks, func(t *Task) bool { return t.Suspect(level) })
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
	return appendAwaited(c.append(append(b, cmdWorkerSilent)), c.Awaited)
}

// AppendTo implements Command.
func (c *WorkerHeard) AppendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(append(b, cmdWorkerHeard), c.Worker), c.Incarnation)
	return appendAttempts(wire.AppendInt(b, c.Patience), c.Resent)
}

func appendAwaited(b []byte, list []AwaitedAttempt) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, a := range list {
		b = wire.AppendInt(wire.AppendUint(wire.AppendString(b, a.Task), uint64(a.Number)), a.Left)
	}
	return b
}

func readAwaited(r *wire.Reader) (list []AwaitedAttempt) {
	for range r.Count() {
		list = append(list, AwaitedAttempt{AttemptRef{r.String(), uint32(r.Uint())}, r.Int()})
	}
	return list
}

// appendPatience adds the part of a worker's record that is only present if it or the offer after
// it has content.
func (w *Worker) appendPatience(b []byte) []byte {
	if w.Patience == 0 && !w.Silent() && w.Offer.none() {
		return b
	}
	return appendAwaited(wire.AppendInt(b, w.Patience), w.Awaited)
}

func (w *Worker) readPatience(r *wire.Reader) {
	if len(r.Rest()) > 0 {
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
		if t.Options.None() {
			t.Options = nil // as after decoding
		}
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

func (x *Resumable) append(b []byte) []byte {
	return wire.AppendBool(wire.AppendBool(wire.AppendString(wire.AppendUint(b, x.Seq), x.ContentVersions), x.Blamed), x.InAdvance)
}

func readResumable(r *wire.Reader) *Resumable {
	return &Resumable{Seq: r.Uint(), ContentVersions: r.String(), Blamed: r.Bool(), InAdvance: r.Bool()}
}

// decodeHeld decodes the attempts that a worker holds, and the WorkerUp to which they belong.
func decodeHeld(r *wire.Reader) (Command, error) {
	held, t := readAttempts(r), r.Byte()
	if len(held) == 0 || t != cmdWorkerUp && t != cmdWorkerWith && t != cmdOffering {
		return nil, wire.ErrCorrupt
	}
	c, err := DecodeCommandOfType(r, t)
	if up, ok := c.(*WorkerUp); ok {
		up.Held = held
	}
	return c, err
}

// Resumable reports whether an attempt of the task was lost, and may continue if its worker
// returns. t can be nil.
func (t *Task) Resumable(worker string, incarnation uint64, attempt uint32) bool {
	return t != nil && t.Options != nil && t.Options.Resumable != nil && t.Attempt == attempt && t.Worker == worker && t.Incarnation == incarnation
}

// DropResumable makes the last attempt of the task void for good.
func (t *Task) DropResumable() {
	if t.Options == nil || t.Options.Resumable == nil {
		return
	}
	t.Options.Resumable = nil
	if t.Options.None() {
		t.Options = nil // as after decoding
	}
}

// A task is circling if stopping workers keep cutting its attempts short, so that it may never
// finish. These are the numbers of such attempts from which it counts as circling.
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

// Circling reports whether so many workers have stopped during the attempts of the task that it may
// never finish.
func (t *Task) Circling() bool {
	c := t.Timing().CutShort
	return c.InVain >= CirclingInVain || c.All >= CirclingAtAll
}
