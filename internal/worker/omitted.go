package worker

import (
	"fmt"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// Large variables are loaded lazily. A child first gets only the beginning of each, which has the
// types, and its value is omitted. Before the child runs any code, it asks for the values that the
// code can reach, and the worker repeats the request with them. The worker itself fetches a value
// from the farm only then. The child remembers which values it still lacks.

// listOmitted names the large variables among the items that a request loads.
func (req *request) listOmitted(large map[string]*attempts.LargeItem) {
	for key := range large {
		if req.items[key] != nil || req.delta.Put[key] != nil {
			req.omitted = append(req.omitted, namespace.ItemName{Namespace: req.namespace, Key: key})
		}
	}
}

// supplyValues calls exchange until the child lacks no values. Fetching does not count towards the
// task's timeout.
func (e *cellExecutor) supplyValues(p *process, cr *childRequest, exchange func() result) result {
	req := cr.request
	// No exchange is open during a fetch, so End only returns the interruption.
	interrupted := func() bool { return p.link.End() != subprocess.NotInterrupted }
	var supplied map[string]bool // by key; a child that asks twice could keep this loop going
	for {
		res := exchange()
		if res.response == nil || len(res.response.neededValues) == 0 || res.interruption != subprocess.NotInterrupted {
			return res
		}
		e.Budget.Release(res.response.reservedBytes)
		// The child has loaded the namespace, so the next request brings only the needed values.
		req.mode, req.delta = loadDelta, delta{}
		req.items, req.largeItems, req.omitted = nil, nil, nil
		for _, name := range res.response.neededValues {
			item := cr.largeItems[name.Key]
			if item == nil || supplied[name.Key] {
				return result{response: brokenChild(fmt.Errorf("the cell's process has made an invalid request for %.64q", name.Key))}
			}
			req.largeItems = putItem(req.largeItems, name.Key, item)
			supplied = putItem(supplied, name.Key, true)
		}
		switch err := e.Agent.FetchItems(e.runContext, cr.attempt.Attempt, req.largeItems, interrupted); {
		case headroom.IsRefusal(err):
			return p.failForMemory(err, beforeCode)
		case transfer.IsLost(err):
			res.response = &response{failure: permanentFailure(outcome.Internal, err)}
			return res
		case err != nil: // the attempt was interrupted
			return result{interruption: p.link.End()}
		}
	}
}

// forgetReplaced removes the items of a delta from the omitted variables of the child.
func (e *liveEngine) forgetReplaced(d delta) {
	e.omitted = slices.DeleteFunc(e.omitted, func(name namespace.ItemName) bool {
		return d.Put[name.Key] != nil || slices.Contains(d.Delete, name.Key)
	})
}
