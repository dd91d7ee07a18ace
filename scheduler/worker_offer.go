package scheduler

import (
	"farm/internal/base/wire"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
)

// Offer is what a worker has for tasks with Requirements.
type Offer struct {
	resources.Amounts
	Ends int64 // log time at which the worker ends; 0: never
}

// WorkerOffers replaces the offer of a worker, for example of one that registered at a lower feature level.
// The command needs the level Resources.
type WorkerOffers struct {
	Worker      string
	Incarnation uint64
	Offer       Offer
}

// AppendTo implements Command.
func (c *WorkerOffers) AppendTo(b []byte) []byte {
	return c.Offer.append(wire.AppendUint(wire.AppendString(append(b, cmdWorkerOffers), c.Worker), c.Incarnation))
}

func (o *Offer) none() bool { return o.Ends == 0 && o.None() }

func (o *Offer) append(b []byte) []byte { return wire.AppendInt(appendAmounts(b, o.Amounts), o.Ends) }

func readOffer(r *wire.Reader) Offer { return Offer{readAmounts(r), r.Int()} }

// decodeOffering decodes an offer and the WorkerUp to which it belongs.
func decodeOffering(r *wire.Reader) (Command, error) {
	offer, t := readOffer(r), r.Byte()
	if offer.none() || t != cmdWorkerUp && t != cmdWorkerWith {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeCommand(r, t)
	if up, ok := c.(*WorkerUp); ok {
		up.Offer = offer
	}
	return c, err
}

func (o *Offer) allowed(level uint64) Result {
	switch {
	case o.none():
	case level < Resources:
		return refuse(Invalid, "workers can offer resources and state a lifetime only from feature level %d on", Resources)
	case o.Check() != nil || o.Ends < 0:
		return refuse(Invalid, "the resources or the lifetime of the worker are out of range")
	}
	return Result{Code: OK}
}

func (l *workerList) replaceOffer(c *WorkerOffers, level uint64) Result {
	w := l.get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation {
		return refuse(Stale, "incarnation %d of worker %s is not the current one", c.Incarnation, c.Worker)
	}
	r := c.Offer.allowed(level)
	if r.Code == OK && level >= Resources {
		l.setOffer(w, c.Offer)
	}
	return r
}

func (l *workerList) setOffer(w *Worker, o Offer) {
	w.Offer = o
	l.placement.SetOffer(&w.place, placement.Offer(o))
	l.touch(w)
}

// Booked returns what the attempts of the worker have asked for together.
func (w *Worker) Booked() resources.Amounts { return w.place.Booked().Clone() }

// maxEndError is the time by which the end of a worker in the state may be too late, because its Hello was delayed.
const maxEndError = 60 * second

// correctEnd follows the attempts that a worker returns. If one of them would only just have ended in time,
// the worker has less time than the state assumes, and must not get the task again.
func (s *State) correctEnd(c *Return) {
	w := s.workers.get(c.Worker)
	if w == nil || w.Incarnation != c.Incarnation || w.Offer.Ends == 0 {
		return
	}
	for _, a := range c.Attempts {
		if t := s.tasks.attemptOn(w, a); t != nil {
			d := t.Requirements().forPlacement().Duration
			if spare := w.Offer.Ends - s.Clock - d; d > 0 && spare > 0 && spare < maxEndError {
				s.workers.setOffer(w, Offer{w.Offer.Amounts, s.Clock + d})
			}
		}
	}
}

// ---- when a worker is expected to be empty ----

// addBusy adds a running task to placement.Worker.Busy.
func (w *Worker) addBusy(t *TaskRecord) {
	if !t.placing.Pool().IsOrdinary() { // no requirement waits for it
		return
	}
	busy, end := &w.place.Busy, t.expectedEnd()
	busy.All = max(busy.All, end)
	if t.hasCounted() {
		busy.Counted = max(busy.Counted, end)
	}
}

func (t *TaskRecord) hasCounted() bool {
	return t.Requirements() != nil && len(t.Requirements().Counted) > 0
}

// removeBusy follows the removal of a task. That is rarely the one which was expected to end last.
func (w *Worker) removeBusy(t *TaskRecord) {
	if !t.placing.Pool().IsOrdinary() {
		return
	}
	before, end := w.place.Busy, t.expectedEnd()
	if end < before.All && (end < before.Counted || !t.hasCounted()) {
		return
	}
	w.place.Busy = placement.Busy{}
	for i := len(w.tasks) - 1; i >= 0 && w.place.Busy != before; i-- {
		w.addBusy(w.tasks[i])
	}
}
