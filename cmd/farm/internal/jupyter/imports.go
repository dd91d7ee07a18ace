package jupyter

import (
	"errors"

	"farm/cmd/farm/internal/assist"
	"farm/internal/namespace"
	"farm/tasks"
)

// keepImports runs the allowed imports of a cell that has failed because of a refused package, so
// that the other cells of the notebook work. It returns the error to show for the cell: the result
// of checking the cell again after the imports, or else the original failure.
func (r *run) keepImports(failure error, code string) error {
	if e, ok := errors.AsType[*tasks.TaskError](failure); !ok || e.Kind != "not-allowed" {
		return failure
	}
	// The failure has only a text. Check the cell again, to learn which imports are allowed.
	items, readErr := r.items(r.currentNamespace)
	checkErr := namespace.CheckForEngine(items, assist.EngineIn(items, ""), code)
	refusal, ok := errors.AsType[*namespace.NotAllowedError](checkErr)
	if readErr != nil || !ok || refusal.OtherImports == "" {
		return failure
	}
	if _, err := r.runTask(r.currentNamespace, refusal.OtherImports, ignoreEvent); err != nil {
		return errors.Join(failure, err)
	}
	r.out.note("The other packages of this cell are imported. Nothing else of it has run.")
	if err := assist.CheckIn(r.workCtx, r.conn, r.currentNamespace, "", code); err != nil {
		return err
	}
	return failure
}
