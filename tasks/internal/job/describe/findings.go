package describe

import (
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// Findings has what the checks of one map have found so far. A map can read and check its inputs in
// several passes, which share the findings. It is safe for concurrent use.
type Findings struct {
	// Code is the answer of the farm about the cell. A map asks once, so that all its passes
	// convert the inputs alike.
	Code atomic.Pointer[api.Findings]

	mu       sync.Mutex
	warnings []*api.Finding
}

// Warn adds a warning about the inputs or the results, unless an earlier pass has added it.
func (f *Findings) Warn(w *api.Finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !slices.ContainsFunc(f.warnings, func(known *api.Finding) bool { return proto.Equal(known, w) }) {
		f.warnings = append(f.warnings, w)
	}
}

// Warnings returns what Warn has added.
func (f *Findings) Warnings() []*api.Finding {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.warnings)
}
