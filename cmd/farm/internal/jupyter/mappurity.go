package jupyter

import (
	"errors"
	"slices"

	"farm/cmd/farm/internal/assist"
	"farm/internal/namespace"
	"farm/internal/namespace/jobcode"
	"farm/internal/work/purity"
)

// recordCaches remembers the variables that a cell has marked as caches, because a namespace keeps
// no comments.
func (r *run) recordCaches(code string) error {
	marked := purity.Marked(code)
	if len(marked) == 0 {
		return nil
	}
	return r.changeMemos(r.wait, func(n *memos) {
		n.Caches = slices.Compact(slices.Sorted(slices.Values(append(n.Caches, marked...))))
	})
}

// checkVariables refuses a function that changes variables of the notebook other than its caches.
func (r *run) checkVariables(m *mapping) error {
	n, err := r.memos(r.work)
	if err != nil {
		return err
	}
	unit, err := namespace.Imports{}.Compile(m.scope.items, assist.EngineIn(m.scope.items, ""), "")
	if err != nil {
		return err
	}
	if refusal := jobcode.OfStoredVariables(unit.Env, m.function, n.Caches); refusal != nil {
		return errors.New(refusal.Message)
	}
	return nil
}
