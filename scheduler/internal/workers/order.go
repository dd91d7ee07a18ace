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

// OrderAllowed checks that an operator can give a worker an order.
func (l *List) OrderAllowed(cmd *record.OrderWorker, level uint64) record.Result {
	worker, order := l.Get(cmd.Worker), l.orders[cmd.Worker]
	// An absent worker accepts only the repetition of its order, and OrderUse, which ends a drain.
	isRepeated := (cmd.Order == record.OrderDrain && order.Drained) || (cmd.Order == record.OrderStop && order.Stopped)
	endsDrain := cmd.Order == record.OrderUse && order.Drained
	switch {
	case level < since.ReturningWorkers:
		return record.Refuse(record.Invalid, "stopping a worker from afar and lasting drains need feature level %d: upgrade all nodes", since.ReturningWorkers)
	case cmd.Order < record.OrderDrain || cmd.Order > record.OrderStop:
		return record.Refuse(record.Invalid, "the order for the worker is unknown")
	case worker == nil && isRepeated:
		return record.Result{Code: record.Duplicate}
	case worker == nil && !endsDrain:
		return record.Refuse(record.NotFound, "there is no worker %s", cmd.Worker)
	case cmd.Order == record.OrderStop && worker.Node != "":
		return record.Refuse(record.Conflict, `worker %s is part of node %s, and ends only with it: use "farm node drain %[2]s"`, worker.ID, worker.Node)
	}
	return record.Result{Code: record.OK}
}

// OrderStop records that an operator has stopped a worker, which the caller has removed.
func (l *List) OrderStop(worker *record.Worker, now int64) {
	order := l.orders[worker.ID]
	order.Given = now
	order.Stopped = true
	order.Number = worker.Incarnation // the order applies only to this incarnation
	l.setOrder(worker.ID, order)
}

// OrderDrain begins or ends the drain that an operator orders. To begin one, the worker must exist.
func (l *List) OrderDrain(name string, drain bool, now int64) {
	worker, order := l.Get(name), l.orders[name]
	order.Given = now
	order.Drained = drain
	// A silent worker has lost its connection, and the farm waits for its attempts. A drain also
	// ends that wait.
	order.EndsWait = drain && worker.Silent()
	// The drain of a node's worker applies only to its present incarnation.
	if drain && worker.Node != "" {
		order.Number = worker.Incarnation
	}
	if worker != nil {
		l.Drain(&record.DrainWorker{Worker: name, Drain: drain})
	}
	l.setOrder(name, order)
}

// isStopped reports whether an operator has stopped the incarnation that registers.
func (l *List) isStopped(cmd *record.WorkerUp) bool {
	order := l.orders[cmd.Worker]
	return order.Stopped && order.Number == cmd.Incarnation
}

// applyOrder applies the standing order to a worker that has just registered.
func (l *List) applyOrder(worker *record.Worker) {
	order := l.orders[worker.ID]
	order.Stopped = false
	if worker.Node == "" {
		order.Number = 0 // only a drain is left, which applies to all incarnations
	} else if order.Number != worker.Incarnation {
		order.Drained = false // the node has restarted
	}
	l.setOrder(worker.ID, order)
	worker.Drain = order.Drained
	l.homesChanged = l.homesChanged || worker.Drain // a lost worker can return with its working copies
}

// BeginSilence must be called when a worker falls silent. A drain that was ordered during an
// earlier silence has ended that wait, but does not end this one.
func (l *List) BeginSilence(worker *record.Worker) {
	order := worker.Order
	order.EndsWait = false
	l.setOrder(worker.ID, order)
}

// setOrder replaces and stores the standing order for a name. An order that neither drains nor
// stops is removed.
func (l *List) setOrder(name string, order record.StandingOrder) {
	isEmpty := !order.Drained && !order.Stopped
	if isEmpty {
		order = record.StandingOrder{}
	}
	if worker := l.Get(name); worker != nil {
		worker.Order = order
	}
	if order == l.orders[name] {
		return
	}
	if isEmpty {
		delete(l.orders, name)
		l.rec.Delete(orderPrefix + name)
		return
	}
	if _, known := l.orders[name]; !known && len(l.orders) >= MaxOrders {
		l.setOrder(l.oldestAbsent(), record.StandingOrder{})
	}
	l.orders[name] = order
	l.rec.Put(orderPrefix+name, encodeOrder(name, order))
}

// oldestAbsent returns the name with the oldest order among those without a worker. It scans the
// records, because the order of a map differs between replicas.
func (l *List) oldestAbsent() (oldest string) {
	l.rec.Scan(orderPrefix, "", func(key string, _ []byte) bool {
		name := key[len(orderPrefix):]
		isOlder := oldest == "" || l.orders[name].Given < l.orders[oldest].Given
		if isOlder && l.Get(name) == nil {
			oldest = name
		}
		return true
	})
	return oldest
}

func encodeOrder(name string, order record.StandingOrder) []byte {
	b := wire.AppendString([]byte{record.RecordVersion}, name)
	b = wire.AppendBool(b, order.Drained)
	b = wire.AppendBool(b, order.EndsWait)
	b = wire.AppendBool(b, order.Stopped)
	b = wire.AppendInt(b, order.Given)
	return wire.AppendUint(b, order.Number)
}

func (l *List) loadOrder(b []byte) error {
	r := wire.NewReader(b)
	if format := r.Byte(); format != record.RecordVersion {
		return &record.VersionError{What: "record of an order", Got: format, Want: record.RecordVersion}
	}
	name := r.String()
	l.orders[name] = record.StandingOrder{Drained: r.Bool(), EndsWait: r.Bool(), Stopped: r.Bool(), Given: r.Int(), Number: r.Uint()}
	if worker := l.Get(name); worker != nil {
		worker.Order = l.orders[name]
	}
	return r.Done()
}
