package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// The loss of a worker only permits other attempts. A worker that returns names the attempts that it has begun, and
// those that nothing has replaced continue under their old numbers. That happens in the command that registers the worker,
// so either another attempt has started before and the old one stays void, or the old one is current and no other starts.
//
// A resumed attempt is no new start. So it ignores rates, paused queues, full disks, drains and the lifetime of its worker, and its
// loss no longer counts. It stays void in these cases:
//
//   - Its task has ended, even if a Retry has followed.
//   - One of its namespaces has changed, or another task is ahead of it in a line. A cell can follow the attempt that it has
//     followed before, but a transaction must be the first of its series.
//   - Its queue or key has no capacity for one more running attempt.
//   - The worker may no longer have the task, or has got other tasks since the loss, which may use its resources.

// resumable describes the last attempt of a queued task, which has ended only because its worker was lost.
type resumable struct {
	seq       uint64 // counters.Seq at the loss
	stamps    string // hash of the stamps of the task's namespaces at the loss; empty if it has none
	blamed    bool   // the loss has counted against the task
	inAdvance bool   // see TaskRecord.InAdvance
}

func (x *resumable) append(b []byte) []byte {
	return wire.AppendBool(wire.AppendBool(wire.AppendString(wire.AppendUint(b, x.seq), x.stamps), x.blamed), x.inAdvance)
}

func readResumable(r *wire.Reader) *resumable {
	return &resumable{r.Uint(), r.String(), r.Bool(), r.Bool()}
}

// decodeHeld decodes the attempts that a worker holds, and the WorkerUp to which they belong.
func decodeHeld(r *wire.Reader) (Command, error) {
	held, t := readAttempts(r), r.Byte()
	if len(held) == 0 || t != cmdWorkerUp && t != cmdWorkerWith && t != cmdOffering {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeCommand(r, t)
	if up, ok := c.(*WorkerUp); ok {
		up.Held = held
	}
	return c, err
}

// Resumable reports whether an attempt of the task was lost, and may continue if its worker returns. t can be nil.
func (t *TaskRecord) Resumable(worker string, incarnation uint64, attempt uint32) bool {
	return t != nil && t.Options != nil && t.Options.resumable != nil && t.Attempt == attempt && t.Worker == worker && t.Incarnation == incarnation
}

// dropResumable makes the last attempt of the task void for good.
func (t *TaskRecord) dropResumable() {
	if t.Options == nil || t.Options.resumable == nil {
		return
	}
	t.Options.resumable = nil
	if t.Options.None() {
		t.Options = nil // as after decoding
	}
}

// stampsOf returns the value for resumable.stamps.
func (d *namespaceStore) stampsOf(t *TaskRecord) string {
	if t.Namespace == "" && !t.IsTransaction() {
		return ""
	}
	return string(d.completeBasis(t, nil))
}

// loseResumably calls lose, which takes attempts from a worker, and makes these attempts resumable.
func (s *State) loseResumably(worker string, lose func() Result) Result {
	w := s.workers.get(worker)
	if w == nil || s.Level < ReturningWorkers {
		return lose()
	}
	tasks := w.assigned()
	losses, inAdvance := make([]uint32, len(tasks)), make([]bool, len(tasks))
	for i, t := range tasks {
		losses[i], inAdvance[i] = t.Losses, t.InAdvance()
	}
	r := lose()
	for i, t := range tasks {
		if t.State == Queued {
			t.options().resumable = &resumable{s.Seq, s.namespaces.stampsOf(t), t.Losses > losses[i], inAdvance[i]}
			s.touch(t)
		}
	}
	return r
}

// resumeHeld decides on the resumable attempts that a worker has named when it registered, and reports whether there were any.
func (s *State) resumeHeld(c *WorkerUp) bool {
	var tasks []*TaskRecord
	for _, a := range c.Held {
		if t := s.tasks.byID[a.Task]; t.Resumable(c.Worker, c.Incarnation, a.Number) {
			tasks = append(tasks, t)
		}
	}
	if len(tasks) == 0 || s.pause.on {
		return false
	}
	slices.SortFunc(tasks, func(a, b *TaskRecord) int { return cmp.Compare(a.seq, b.seq) })
	w := s.workers.get(c.Worker)
	newest := uint64(0)
	for _, t := range w.tasks {
		newest = max(newest, t.seq)
	}
	drain := w.Drain
	w.Drain, w.awaited = false, nil // so that stranded transactions return to their lines
	s.workers.changed(w)
	s.reviewServed()
	for _, t := range slices.Compact(tasks) {
		lost := t.Options.resumable
		t.dropResumable()
		s.touch(t)
		if lost.inAdvance && t.standing() == aside { // an attempt of a series needs all its places
			continue
		}
		if lost.seq >= newest && lost.stamps == s.namespaces.stampsOf(t) && s.keepsTurn(t) && w.place.CanResume(&t.placing) && s.mayReceiveInputs(w, t) {
			s.resume(t, w, lost)
		}
	}
	w.Drain = drain
	s.workers.mayBind = s.workers.mayBind || drain
	s.workers.changed(w)
	return true
}

// keepsTurn reports whether the last attempt of a queued task could continue as far as its lines go.
func (s *State) keepsTurn(t *TaskRecord) bool {
	n := s.namespaces.get(t.Home())
	switch {
	case s.mustHold(t):
		return false
	case n == nil:
		return t.placing.IsCandidate()
	case n.Epoch != t.Epoch:
		return false
	case n.running == 0:
		return t.placing.IsCandidate()
	}
	return n.running < len(n.tasks) && n.tasks[n.running] == t && n.tasks[n.running-1].seq < t.seq
}

// resume makes a queued task Running with its last attempt.
func (s *State) resume(t *TaskRecord, w *Worker, lost *resumable) {
	s.placement.Dequeue(&t.placing)
	t.State = Running
	if lost.blamed {
		t.Losses--
		t.recallCauses()
		t.Causes = append([]string(nil), t.Causes[:len(t.Causes)-1]...)
	}
	if lost.inAdvance {
		t.Options.Sharing.inAdvance = true
	}
	shared := false
	if n := s.namespaces.get(t.Home()); n != nil {
		shared = n.running > 0
		n.running++
		n.Worker, n.Incarnation = w.ID, w.Incarnation
		s.namespaces.touch(n)
	}
	s.health.release(t)
	s.placement.Resume(s.workers.attach(t, w, shared, s.Level))
	s.emit(Effect{Kind: Resumed, Task: t, Worker: w.ID, Incarnation: w.Incarnation, Attempt: t.Attempt})
}
