package jupyter

import (
	"errors"
	"slices"

	"farm/cmd/farm/internal/assist"
	"farm/internal/namespace"
	"farm/internal/namespace/jobcode"
	"farm/internal/work/purity"
)

// The calls of a %map run on many workers, so their changes of variables never reach the notebook.
// %map therefore refuses such a function, unless the variables are marked with //farm:cache.

// recordCaches remembers the variables that a cell has marked as caches, because a namespace keeps
// no comments.
func (r *run) recordCaches(code string) error {
	marked := purity.Marked(code)
	if len(marked) == 0 {
		return nil
	}
	return r.changeMemos(r.waitCtx, func(memos *memos) {
		memos.Caches = slices.Compact(slices.Sorted(slices.Values(append(memos.Caches, marked...))))
	})
}

// checkVariables refuses a function that changes variables of the notebook other than its caches.
func (r *run) checkVariables(m *mapping) error {
	memos, err := r.memos(r.workCtx)
	if err != nil {
		return err
	}
	unit, err := namespace.Imports{}.Compile(m.scope.items, assist.EngineIn(m.scope.items, ""), "")
	if err != nil {
		return err
	}
	if refusal := jobcode.OfStoredVariables(unit.Env, m.function, memos.Caches); refusal != nil {
		return errors.New(refusal.Message)
	}
	return nil
}
