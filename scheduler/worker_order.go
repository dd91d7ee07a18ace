package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// The order of an operator belongs to the name of a worker, so it outlasts the worker's record. A drain applies to each
// later worker of that name, except that the restart of a node ends it, because scripts for maintenance rely on that.
// A stop applies to one incarnation, which learns of it when it connects again.

// maxOrders limits the names with orders. Beyond it, the oldest order of an absent worker is removed.
const maxOrders = 2 * MaxWorkers

// standingPrefix begins the keys of the records of orders.
const standingPrefix = "O/"

// WorkerOrder is what an operator demands of a worker.
type WorkerOrder uint8

// The orders for workers.
const (
	// OrderDrain gives the worker no new tasks until OrderUse, or until its node restarts. It also ends the wait for a worker that is silent.
	OrderDrain WorkerOrder = iota + 1
	// OrderUse ends a drain, also that of an absent worker.
	OrderUse
	// OrderStop removes the worker, and queues its tasks again without blame. Its WorkerUp gets the code Conflict from then on.
	OrderStop
)

// OrderWorker gives a worker an order. It needs the level ReturningWorkers.
type OrderWorker struct {
	Worker string
	Order  WorkerOrder
}

// AppendTo implements Command.
func (c *OrderWorker) AppendTo(b []byte) []byte {
	return append(wire.AppendString(append(b, cmdOrderWorker), c.Worker), byte(c.Order))
}

// standingOrder has the orders that apply to a name. The zero value has none.
type standingOrder struct {
	drained  bool
	endsWait bool   // the drain was ordered during the worker's last silence
	stopped  bool   // an incarnation must end
	given    int64  // log time of the newest order
	number   uint64 // of the stopped incarnation, or of the drained one of a node
}

// EndsWait reports whether a drain rules out a wait for the worker while it is silent. That is so if the worker is about
// to end, or if an operator has drained it during its silence. A worker of --own-allocation drains from the start of its
// attempt, which can take days, so that drain says nothing about its end.
func (w *Worker) EndsWait() bool {
	isAboutToEnd := !w.order.drained && !slices.Contains(w.Has, ownAllocationNeed)
	return w.Drain && (isAboutToEnd || (w.Silent() && w.order.endsWait))
}

// orderWorker applies an OrderWorker.
func (s *State) orderWorker(c *OrderWorker) Result {
	l := &s.workers
	w, o := l.get(c.Worker), l.orders[c.Worker]
	switch {
	case s.Level < ReturningWorkers:
		return refuse(Invalid, "stopping a worker from afar and lasting drains need feature level %d: upgrade all nodes", ReturningWorkers)
	case c.Order < OrderDrain || c.Order > OrderStop:
		return refuse(Invalid, "the order for the worker is unknown")
	case w == nil && (c.Order == OrderDrain && o.drained || c.Order == OrderStop && o.stopped):
		return Result{Code: Duplicate}
	case w == nil && (c.Order != OrderUse || !o.drained):
		return refuse(NotFound, "there is no worker %s", c.Worker)
	case c.Order == OrderStop && w.Node != "":
		return refuse(Conflict, `worker %s is part of node %s, and ends only with it: use "farm node drain %[2]s"`, w.ID, w.Node)
	}
	o.given = s.Clock
	if c.Order == OrderStop {
		o.stopped, o.number = true, w.Incarnation
		s.emit(Effect{Kind: WorkerStopped, Worker: w.ID, Incarnation: w.Incarnation})
		s.returnAll(w)
		s.workerLost(&WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	} else {
		o.drained = c.Order == OrderDrain
		o.endsWait = o.drained && w.Silent()
		if o.drained && w.Node != "" {
			o.number = w.Incarnation
		}
		if w != nil {
			l.drain(&DrainWorker{Worker: w.ID, Drain: o.drained})
		}
	}
	l.setOrder(c.Worker, o)
	return Result{Code: OK}
}

// returnAll returns the attempts of a worker that must end, as the worker itself would. A silent one may go on with
// them, so they are lost instead.
func (s *State) returnAll(w *Worker) {
	if w.Silent() {
		return
	}
	s.workers.drain(&DrainWorker{Worker: w.ID, Drain: true})
	c := &Return{Worker: w.ID, Incarnation: w.Incarnation}
	for _, t := range w.assigned() {
		c.Attempts = append(c.Attempts, AttemptRef{t.ID, t.Attempt})
	}
	s.returnAttempts(c)
}

// isStopped reports whether an operator has stopped the incarnation of a worker.
func (l *workerList) isStopped(c *WorkerUp) bool {
	o := l.orders[c.Worker]
	return o.stopped && o.number == c.Incarnation
}

// applyOrder applies the standing order to a worker that has just registered.
func (l *workerList) applyOrder(w *Worker) {
	o := l.orders[w.ID]
	o.stopped = false
	if w.Node == "" {
		o.number = 0
	} else if o.number != w.Incarnation {
		o.drained = false
	}
	l.setOrder(w.ID, o)
	w.Drain = o.drained
	l.mayBind = l.mayBind || w.Drain // a lost worker can return with its drafts
}

// beginSilence makes a drain during an earlier silence of the worker an ordinary one.
func (l *workerList) beginSilence(w *Worker) {
	o := w.order
	o.endsWait = false
	l.setOrder(w.ID, o)
}

// setOrder replaces the standing order for a name.
func (l *workerList) setOrder(name string, o standingOrder) {
	if !o.drained && !o.stopped {
		o = standingOrder{}
	}
	if w := l.get(name); w != nil {
		w.order = o
	}
	switch {
	case o == l.orders[name]:
	case o == standingOrder{}:
		delete(l.orders, name)
		l.rec.Delete(standingPrefix + name)
	default:
		if _, known := l.orders[name]; !known && len(l.orders) >= maxOrders {
			l.setOrder(l.oldestAbsent(), standingOrder{})
		}
		l.orders[name] = o
		b := wire.AppendBool(wire.AppendBool(wire.AppendString([]byte{recordVersion}, name), o.drained), o.endsWait)
		l.rec.Put(standingPrefix+name, wire.AppendUint(wire.AppendInt(wire.AppendBool(b, o.stopped), o.given), o.number))
	}
}

// oldestAbsent returns the name with the oldest order among those without a worker.
func (l *workerList) oldestAbsent() (oldest string) {
	l.rec.Scan(standingPrefix, "", func(key string, _ []byte) bool {
		if name := key[len(standingPrefix):]; (oldest == "" || l.orders[name].given < l.orders[oldest].given) && l.get(name) == nil {
			oldest = name
		}
		return true
	})
	return oldest
}

// loadOrder loads a standing order, after the workers.
func (l *workerList) loadOrder(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of an order", v, recordVersion}
	}
	name := r.String()
	l.orders[name] = standingOrder{r.Bool(), r.Bool(), r.Bool(), r.Int(), r.Uint()}
	if w := l.get(name); w != nil {
		w.order = l.orders[name]
	}
	return r.Done()
}
