package store

import (
	"farm/internal/chunk"
	"farm/scheduler"
)

// ReadInputs returns the data that a worker needs for its reads of objects, of which the state
// knows nothing. The caller can hold the lock of the state.
type ReadInputs func(worker string) (namespaces []string, manifests []*chunk.Manifest)

// InputsWithoutTasks returns the data that a worker needs for calls that are no tasks: its reads,
// and the calls that its namespaces make on the fast path of a loop, outside the log. The caller
// must hold the lock of the state.
func (n *Store) InputsWithoutTasks(s *scheduler.State, worker string) (namespaces []string, manifests []*chunk.Manifest) {
	if n.ReadInputs != nil {
		namespaces, manifests = n.ReadInputs(worker)
	}
	for _, fastPath := range s.FastPaths(s.Clock) {
		hasMember := false
		for _, name := range fastPath.Group {
			if ns := s.Namespace(name); ns != nil && ns.Worker == worker {
				namespaces, hasMember = append(namespaces, name), true
			}
		}
		if hasMember {
			manifests = append(manifests, fastPath.Attached.Manifests()...)
		}
	}
	return namespaces, manifests
}
