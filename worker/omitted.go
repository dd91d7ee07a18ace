package worker

import (
	"fmt"
	"maps"
	"slices"

	"farm/internal/chunk"
	"farm/namespace"
	"farm/worker/internal/subprocess"
)

// Of a very large variable, a child first gets only the beginning, which has the types. Before it runs any code, it
// asks for the values that the code can reach, and the worker repeats the request with them. The child remembers
// which values it still lacks.

// omittedBytes is the size from which a variable is omitted.
const omittedBytes = 1 << 20

// omitValues shortens the very large variables that a request loads.
func (req *request) omitValues() {
	items := req.loadedItems()
	*items = maps.Clone(*items)
	for key, item := range *items {
		if len(item) >= omittedBytes && namespace.IsVariable(key) {
			(*items)[key] = item[:chunk.MinBytes]
			req.omitted = append(req.omitted, namespace.ItemName{Namespace: req.namespace, Key: key})
		}
	}
}

// supplyValues calls exchange until the child lacks no values.
func (cr *childRequest) supplyValues(exchange func() result) result {
	req := cr.request
	var supplied map[string]bool
	for {
		res := exchange()
		if res.response == nil || len(res.response.neededValues) == 0 || res.interruption != subprocess.NotInterrupted {
			return res
		}
		req.mode, req.items, req.delta, req.large, req.omitted = loadDelta, nil, delta{}, nil, nil
		for _, name := range res.response.neededValues {
			if cr.bases[name.Key] == nil || supplied[name.Key] || res.response.reservedBytes > 0 {
				reserved := res.response.reservedBytes
				res.response = brokenChild(fmt.Errorf("the cell's process has made an invalid request for %.64q", name.Key))
				res.response.reservedBytes = reserved
				return res
			}
			req.large = putItem(req.large, name.Key, cr.bases[name.Key])
			supplied = putItem(supplied, name.Key, true)
		}
	}
}

// noteReplaced removes the items of a delta from the omitted variables of the child.
func (e *liveEngine) noteReplaced(d delta) {
	e.omitted = slices.DeleteFunc(e.omitted, func(name namespace.ItemName) bool {
		return d.Put[name.Key] != nil || slices.Contains(d.Delete, name.Key)
	})
}
