package apiconv

import (
	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// DrainWorker returns the operation that drains a worker or ends its drain. show describes a worker
// that is in the state.
func DrainWorker(q *api.DrainWorker, show View) *Operation {
	command := &record.OrderWorker{Worker: q.GetWorker(), Order: record.OrderDrain}
	if q.GetUndo() {
		command.Order = record.OrderUse
	}
	reply := func(s *scheduler.State) *api.Reply {
		if s.Worker(q.GetWorker()) == nil {
			return &api.Reply{Result: &api.Reply_Worker{Worker: &api.WorkerInfo{Id: q.GetWorker(), State: "away"}}}
		}
		return show(s)
	}
	return Change(command, reply)
}

// stopWorker returns the operation that stops a worker.
func stopWorker(q *api.StopWorker) *Operation {
	command := &record.OrderWorker{Worker: q.GetWorker(), Order: record.OrderStop}
	return Change(command, func(*scheduler.State) *api.Reply { return &api.Reply{} })
}
