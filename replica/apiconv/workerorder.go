package apiconv

import (
	"fmt"

	"farm/api"
	"farm/scheduler"
)

// DrainWorker returns the operation that drains a worker or ends its drain. show describes a worker that is in the state.
func DrainWorker(q *api.DrainWorker, show View) *Operation {
	command := func(s *scheduler.State, _ int64) (scheduler.Command, error) {
		switch {
		case s.Level < scheduler.ReturningWorkers:
			return &scheduler.DrainWorker{Worker: q.GetWorker(), Drain: !q.GetUndo()}, nil
		case q.GetUndo():
			return &scheduler.OrderWorker{Worker: q.GetWorker(), Order: scheduler.OrderUse}, nil
		}
		return &scheduler.OrderWorker{Worker: q.GetWorker(), Order: scheduler.OrderDrain}, nil
	}
	reply := func(s *scheduler.State) *api.Reply {
		if s.Level >= scheduler.ReturningWorkers && s.Worker(q.GetWorker()) == nil {
			return &api.Reply{Result: &api.Reply_Worker{Worker: &api.WorkerInfo{Id: q.GetWorker(), State: "away"}}}
		}
		return show(s)
	}
	return &Operation{Command: command, Reply: reply}
}

// stopWorker returns the operation that stops a worker.
func stopWorker(q *api.StopWorker) *Operation {
	command := func(s *scheduler.State, _ int64) (scheduler.Command, error) {
		if s.Level < scheduler.ReturningWorkers {
			return nil, fmt.Errorf("stopping a worker from afar needs feature level %d, and the farm has level %d: upgrade all nodes", scheduler.ReturningWorkers, s.Level)
		}
		return &scheduler.OrderWorker{Worker: q.GetWorker(), Order: scheduler.OrderStop}, nil
	}
	return &Operation{Command: command, Reply: func(*scheduler.State) *api.Reply { return &api.Reply{} }}
}
