package scheduler

import (
	"slices"
	"strconv"

	"farm/internal/base/wire"
)

// A worker that has fallen silent may still compute. The farm therefore waits for its long attempts,
// and takes back all others. The leader decides for which attempts it waits and for how long, see
// package leases. It repeats WorkerSilent while the time passes, so the state has the time that is
// left, and a period without a leader uses none of it.
//
// A silent worker gets no tasks. It keeps the namespace of an awaited attempt, and an awaited
// transaction keeps its places. steps_stretch_patience.go extends the wait to the stretches of loops.

// Limits of the wait for one attempt of a silent worker, in nanoseconds.
const (
	DefaultPatience = 5 * 60 * second // for a worker that runs no handlers and states no limit
	MaxPatience     = 24 * 3600 * second
)

// AwaitedAttempt is an attempt for which the farm waits, although its worker is silent. From the
// level awaitedStretches on, the number 0 stands for the stretch of the loop with that ID.
type AwaitedAttempt struct {
	AttemptRef
	Left int64 // nanoseconds for which leaders will still wait
}

// WorkerSilent is like WorkerLost, but the worker keeps the attempts in Awaited. It cannot keep an
// attempt that is being cancelled, or that is behind another one in its namespace or series. If it keeps none,
// Step removes the worker. The command needs the level Patience.
type WorkerSilent struct {
	WorkerLost
	Awaited []AwaitedAttempt
}

// WorkerHeard records that a worker is connected, which ends its silence. The command needs the level
// Patience.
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

// appendPatience adds the part of a worker's record that is only present if it or the offer after it has content.
func (w *Worker) appendPatience(b []byte) []byte {
	if w.Patience == 0 && !w.Silent() && w.Offer.none() {
		return b
	}
	return appendAwaited(wire.AppendInt(b, w.Patience), w.awaited)
}

func (w *Worker) readPatience(r *wire.Reader) {
	if len(r.Rest()) > 0 {
		w.Patience, w.awaited = r.Int(), readAwaited(r)
	}
}

// Silent reports whether the farm waits for the worker to connect again. All its attempts are then
// awaited ones, or belong to an awaited stretch.
func (w *Worker) Silent() bool { return len(w.awaited) > 0 }

// Awaited returns the attempts of a silent worker that have not ended, and likewise its stretches.
func (s *State) Awaited(w *Worker) []AwaitedAttempt {
	hasEnded := func(a AwaitedAttempt) bool {
		return s.tasks.attemptOn(w, a.AttemptRef) == nil && !s.holders.namesStretchOn(a, w, s.Level)
	}
	return slices.DeleteFunc(slices.Clone(w.awaited), hasEnded)
}

// attemptOn returns the record of an attempt that the worker has, or nil.
func (l taskTable) attemptOn(w *Worker, a AttemptRef) *TaskRecord {
	if t := l.byID[a.Task].LiveAttempt(a.Number); t != nil && w.has(t) {
		return t
	}
	return nil
}

// firstInSlot returns the first of the running tasks that share a slot with a running one.
func (d *namespaceStore) firstInSlot(t *TaskRecord) *TaskRecord {
	switch {
	case t.InAdvance():
		return t.places[0].tasks[0]
	case t.Home() != "":
		return d.head(t.Namespace)
	}
	return t
}

// follows reports whether a running task is behind another one in its namespace or series.
func (d *namespaceStore) follows(t *TaskRecord) bool { return d.firstInSlot(t) != t }

// patient returns the worker to which a command about patience refers.
func (l *workerList) patient(id string, incarnation, level uint64) (*Worker, Result) {
	w := l.get(id)
	switch {
	case level < Patience:
		return nil, refuse(Invalid, "the farm waits for silent workers only from feature level %d on", Patience)
	case w == nil || w.Incarnation != incarnation:
		return nil, refuse(Stale, "incarnation %d of worker %s is not the current one", incarnation, id)
	}
	return w, Result{Code: OK}
}

func (s *State) workerSilent(c *WorkerSilent) Result {
	w, r := s.workers.patient(c.Worker, c.Incarnation, s.Level)
	if w == nil {
		return r
	}
	if !w.Silent() {
		s.workers.beginSilence(w)
	}
	kept := map[*TaskRecord]bool{}
	w.awaited = nil
	for _, a := range c.Awaited {
		if t := s.tasks.attemptOn(w, a.AttemptRef); t != nil && !kept[t] && !t.Cancelling && !s.namespaces.follows(t) {
			kept[t] = true
			w.awaited = append(w.awaited, a)
		} else if s.holders.namesStretchOn(a, w, s.Level) {
			w.awaited = append(w.awaited, a)
			s.workers.mayBind = true
		}
	}
	for _, t := range w.tasks {
		if w.waitForStretch(s.steps.stretchOf(t)) != nil && !t.Cancelling {
			kept[t] = true
		}
	}
	if !w.Silent() {
		return s.workerLost(&c.WorkerLost)
	}
	s.workers.changed(w)
	s.loseRivals(w, kept, c.Cause)
	tasks := w.assigned()
	spared := func(t *TaskRecord) bool { return kept[s.namespaces.firstInSlot(t)] }
	s.blame(w, w.begun(tasks, c.Began, c.Guess), spared, c.Cause)
	tasks = slices.DeleteFunc(tasks, func(t *TaskRecord) bool { return kept[t] })
	for _, t := range tasks {
		switch {
		case !w.has(t): // it was revoked together with an earlier task
		case t.Home() != "":
			s.revokeWithSuccessors(t)
		default: // the worker may have a new session already
			s.revokeFollowers(t)
			s.emit(Effect{Kind: Revoked, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
		}
	}
	s.requeueLost(tasks)
	return r
}

func (s *State) workerHeard(c *WorkerHeard) Result {
	w, r := s.workers.patient(c.Worker, c.Incarnation, s.Level)
	if w == nil {
		return r
	}
	if c.Patience < 0 || c.Patience > MaxPatience {
		return refuse(Invalid, "the patience of a worker is at most %d hours", MaxPatience/second/3600)
	}
	w.Patience, w.awaited = c.Patience, nil
	s.workers.mayBind = s.workers.mayBind || w.Drain
	s.workers.changed(w)
	for _, a := range c.Resent {
		// Started stays, because priorities, limits, pauses and unique keys were checked at that time.
		if t := s.tasks.attemptOn(w, a); t != nil && s.Clock-t.Began() > second {
			t.options().resent = s.Clock - t.Started
			s.ageChanged(t)
		}
	}
	return r
}

// Began returns the log time from which the age of the current or last attempt counts. It is later
// than Started if the worker had not received the attempt, and got it after it connected again.
func (t *TaskRecord) Began() int64 { return t.Started + t.timing().resent }

// setStarted sets the start of an attempt, from which its age counts too.
func (t *TaskRecord) setStarted(now int64) {
	t.Started = now
	if t.timing().resent != 0 {
		t.Options.resent = 0
		if t.Options.None() {
			t.Options = nil // as after decoding
		}
	}
}

// restartAge records that a task that was assigned in advance begins only now, if it was assigned
// long ago. Other tasks keep their time, which saves a write.
func (s *State) restartAge(t *TaskRecord) {
	if s.Level >= Patience && s.Clock-t.Began() > second {
		t.setStarted(s.Clock)
		s.ageChanged(t)
	}
}

func (s *State) ageChanged(t *TaskRecord) {
	s.touch(s.tasks.byID[t.ID]) // t can be a second attempt
	if w := s.workers.get(t.Worker); t.State == Running {
		w.addBusy(t)
		s.placement.SetCapacity(&w.place, w.capacity())
	}
}

// describeAwaitedAttempt describes the wait for a task of the worker, or returns "" if it is not silent.
// loop is the loop in whose stretch the task runs, or nil.
func (w *Worker) describeAwaitedAttempt(t *TaskRecord, loop *stepRecord) string {
	describe := func(sequel string, left int64) string {
		return "its worker " + w.ID + ", which is silent; " + sequel + " within " + strconv.FormatInt((left+second-1)/second, 10) + " s"
	}
	if a := w.waitForStretch(loop); a != nil {
		return describe("the loop repeats its rounds", a.Left)
	}
	for _, a := range w.awaited {
		if a.Task == t.ID {
			return describe("another attempt follows", a.Left)
		}
	}
	return ""
}
