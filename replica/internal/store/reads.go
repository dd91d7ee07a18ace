package store

import "farm/internal/chunk"

// ReadInputs returns the data that a worker needs for its reads of objects, of which the state
// knows nothing. The caller can hold the lock of the state.
type ReadInputs func(worker string) (namespaces []string, manifests []*chunk.Manifest)

// Of calls the function unless it is nil.
func (f ReadInputs) Of(worker string) (namespaces []string, manifests []*chunk.Manifest) {
	if f == nil {
		return nil, nil
	}
	return f(worker)
}
