package store

import (
	"farm/internal/chunk"
	"farm/scheduler"
)

// ReadInputs returns the data that a worker needs for its reads of deployed objects. A read has no
// task and no log entry, so the state knows nothing of it. The function must work while the caller
// holds the lock of the state.
type ReadInputs func(worker string) (namespaces []string, manifests []*chunk.Manifest)

// InputsWithoutTasks returns the data that a worker needs for calls that are no tasks: its reads,
// and the calls that its namespaces make on the fast path of a loop, outside the log. The caller
// must hold the lock of the state.
func (s *Store) InputsWithoutTasks(state *scheduler.State, worker string) (namespaces []string, manifests []*chunk.Manifest) {
	if s.ReadInputs != nil {
		namespaces, manifests = s.ReadInputs(worker)
	}
	for _, fastPath := range state.FastPaths(state.Clock) {
		hasMember := false
		for _, name := range fastPath.Group {
			if ns := state.Namespace(name); ns != nil && ns.Worker == worker {
				namespaces = append(namespaces, name)
				hasMember = true
			}
		}
		if hasMember {
			manifests = append(manifests, fastPath.Attached.Manifests()...)
		}
	}
	return namespaces, manifests
}
