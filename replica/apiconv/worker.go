package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Worker describes a worker for clients. isolation tells how its child processes are confined. Only
// the leader knows that, and whether the worker is connected.
func Worker(w *record.Worker, connected bool, isolation string) *api.WorkerInfo {
	state := "away"
	switch {
	case w.Drain:
		state = "draining"
	case connected:
		state = "ready"
	}
	desc := &api.WorkerInfo{
		Id: w.ID, Node: w.Node, State: state, Isolation: isolation, Has: w.Has,
		Slots: w.Slots, Busy: uint32(w.Busy()), Assigned: uint32(w.Assigned()), LoneTask: w.LoneTask(),
		Offers: describeAmounts(w.Offer.Amounts), Booked: describeAmounts(w.Booked()), Ends: w.Offer.Ends,
	}
	if w.Silent() { // the farm keeps its attempts, and waits for it to connect again
		desc.Awaited = desc.Assigned
	}
	return desc
}

// DrainWorker returns the operation that drains a worker, so that it gets no new tasks, or that
// ends its drain. The given view makes the reply if the state still has the worker.
func DrainWorker(req *api.DrainWorker, show View) *Operation {
	command := &record.OrderWorker{Worker: req.GetWorker(), Order: record.OrderDrain}
	if req.GetUndo() {
		command.Order = record.OrderUse
	}
	reply := func(s *scheduler.State) *api.Reply {
		if s.Worker(req.GetWorker()) == nil {
			return &api.Reply{Result: &api.Reply_Worker{Worker: &api.WorkerInfo{Id: req.GetWorker(), State: "away"}}}
		}
		return show(s)
	}
	return Change(command, reply)
}

// stopWorker returns the operation that stops a worker.
func stopWorker(req *api.StopWorker) *Operation {
	command := &record.OrderWorker{Worker: req.GetWorker(), Order: record.OrderStop}
	return Change(command, emptyReply)
}
