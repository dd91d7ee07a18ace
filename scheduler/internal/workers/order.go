package workers

import (
	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// An operator can order a worker to drain or to stop. Such a standing order belongs to the name of
// the worker, so it outlasts the worker's record. A drain applies to each later worker of that
// name, except that the restart of a node ends it, because scripts for maintenance rely on that. A
// stop applies to one incarnation, which learns of it when it connects again.

// MaxOrders limits the names with orders. Beyond it, the oldest order of an absent worker is
// removed.
const MaxOrders = 2 * record.MaxWorkers

// orderPrefix begins the key of the record of a standing order.
const orderPrefix = "O/"

// OrderAllowed checks an OrderWorker.
func (l *List) OrderAllowed(c *record.OrderWorker, level uint64) record.Result {
	w, o := l.Get(c.Worker), l.orders[c.Worker]
	// An absent worker accepts only the repetition of its order, and OrderUse, which ends a drain.
	isRepeated := (c.Order == record.OrderDrain && o.Drained) || (c.Order == record.OrderStop && o.Stopped)
	switch {
	case level < since.ReturningWorkers:
		return record.Refuse(record.Invalid, "stopping a worker from afar and lasting drains need feature level %d: upgrade all nodes", since.ReturningWorkers)
	case c.Order < record.OrderDrain || c.Order > record.OrderStop:
		return record.Refuse(record.Invalid, "the order for the worker is unknown")
	case w == nil && isRepeated:
		return record.Result{Code: record.Duplicate}
	case w == nil && (c.Order != record.OrderUse || !o.Drained):
		return record.Refuse(record.NotFound, "there is no worker %s", c.Worker)
	case c.Order == record.OrderStop && w.Node != "":
		return record.Refuse(record.Conflict, `worker %s is part of node %s, and ends only with it: use "farm node drain %[2]s"`, w.ID, w.Node)
	}
	return record.Result{Code: record.OK}
}

// OrderStop records that an operator has stopped a worker, which the caller has removed.
func (l *List) OrderStop(w *record.Worker, now int64) {
	o := l.orders[w.ID]
	// Number is the incarnation to which the order applies.
	o.Given, o.Stopped, o.Number = now, true, w.Incarnation
	l.setOrder(w.ID, o)
}

// OrderDrain begins or ends the drain that an operator orders. To begin one, the worker must exist.
func (l *List) OrderDrain(name string, drain bool, now int64) {
	w, o := l.Get(name), l.orders[name]
	// A drain that is ordered for a silent worker also ends the farm's wait for that worker.
	o.Given, o.Drained, o.EndsWait = now, drain, drain && w.Silent()
	// The drain of a node's worker applies only to its present incarnation.
	if drain && w.Node != "" {
		o.Number = w.Incarnation
	}
	if w != nil {
		l.Drain(&record.DrainWorker{Worker: name, Drain: drain})
	}
	l.setOrder(name, o)
}

// isStopped reports whether an operator has stopped the incarnation that registers.
func (l *List) isStopped(c *record.WorkerUp) bool {
	o := l.orders[c.Worker]
	return o.Stopped && o.Number == c.Incarnation
}

// applyOrder applies the standing order to a worker that has just registered.
func (l *List) applyOrder(w *record.Worker) {
	o := l.orders[w.ID]
	o.Stopped = false
	// A node that has restarted has another incarnation than its order, which ends the drain.
	if w.Node == "" {
		o.Number = 0
	} else if o.Number != w.Incarnation {
		o.Drained = false
	}
	l.setOrder(w.ID, o)
	w.Drain = o.Drained
	l.homesChanged = l.homesChanged || w.Drain // a lost worker can return with its working copies
}

// BeginSilence follows a worker that falls silent. A drain that was ordered during an earlier
// silence has ended that wait, but does not end this one.
func (l *List) BeginSilence(w *record.Worker) {
	o := w.Order
	o.EndsWait = false
	l.setOrder(w.ID, o)
}

// setOrder replaces and stores the standing order for a name.
func (l *List) setOrder(name string, o record.StandingOrder) {
	if !o.Drained && !o.Stopped {
		o = record.StandingOrder{}
	}
	if w := l.Get(name); w != nil {
		w.Order = o
	}
	switch {
	case o == l.orders[name]:
	case o == record.StandingOrder{}:
		delete(l.orders, name)
		l.rec.Delete(orderPrefix + name)
	default:
		if _, known := l.orders[name]; !known && len(l.orders) >= MaxOrders {
			l.setOrder(l.oldestAbsent(), record.StandingOrder{})
		}
		l.orders[name] = o
		b := wire.AppendBool(wire.AppendBool(wire.AppendString([]byte{record.RecordVersion}, name), o.Drained), o.EndsWait)
		l.rec.Put(orderPrefix+name, wire.AppendUint(wire.AppendInt(wire.AppendBool(b, o.Stopped), o.Given), o.Number))
	}
}

// oldestAbsent returns the name with the oldest order among those without a worker. It scans the
// records, because the order of a map differs between replicas.
func (l *List) oldestAbsent() (oldest string) {
	l.rec.Scan(orderPrefix, "", func(key string, _ []byte) bool {
		if name := key[len(orderPrefix):]; (oldest == "" || l.orders[name].Given < l.orders[oldest].Given) && l.Get(name) == nil {
			oldest = name
		}
		return true
	})
	return oldest
}

func (l *List) loadOrder(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of an order", Got: v, Want: record.RecordVersion}
	}
	name := r.String()
	l.orders[name] = record.StandingOrder{Drained: r.Bool(), EndsWait: r.Bool(), Stopped: r.Bool(), Given: r.Int(), Number: r.Uint()}
	if w := l.Get(name); w != nil {
		w.Order = l.orders[name]
	}
	return r.Done()
}
