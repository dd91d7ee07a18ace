package dashboard

import (
	"context"
	"slices"
	"strings"
	"time"

	"farm/tasks"
)

// A cell that does not compile is a typo. Its author corrects it and runs it again, so a later
// retry of the failed task, if it succeeded, would do the work twice. The dashboard therefore
// removes the task, and keeps the cell in its own memory. It cannot compile the cell first, because
// the dashboard can run in the process of a node.

const (
	// cellPrefix begins the IDs of the tasks of notebooks. static/controls.js uses it too.
	cellPrefix = "notebook-"
	// typoWait limits the wait for the end of a cell. After that, removeOldTypos finds it.
	typoWait = time.Hour
)

// typo is a cell whose task was removed.
type typo struct {
	namespace string
	cell      *notebookCell
}

// removeTypo removes the task of a cell that did not compile, or that uses something which cells
// may not use. t can be nil.
func (v *visit) removeTypo(ctx context.Context, t *tasks.Info) error {
	if t == nil || t.State != tasks.Failed || t.Error == nil {
		return nil
	}
	if isTypo := t.Error.Kind == "compile" || t.Error.Kind == "not-allowed"; !isTypo {
		return nil
	}
	if cell, _ := v.loadCell(ctx, t); cell != nil { // the removal matters more than the display
		cell.Removed = true
		v.typos.add(typo{namespace: t.Namespace, cell: cell})
	}
	return v.client.Drop(ctx, t.ID)
}

// removeOldTypos removes the typos of a namespace that ended while no dashboard waited for them.
func (v *visit) removeOldTypos(ctx context.Context, namespace string) {
	page, err := v.client.Search(ctx, tasks.Filter{Namespace: namespace, State: tasks.Failed, By: v.rights.Name}, "")
	if err != nil {
		return // the next cell tries again
	}
	for _, t := range page.Tasks {
		if strings.HasPrefix(t.ID, cellPrefix) {
			_ = v.removeTypo(ctx, t) // the next cell tries again
		}
	}
}

// withTypos adds the typos of a namespace to its cells. If the page omits older cells, it also
// omits older typos.
func (v *visit) withTypos(namespace string, cells []*notebookCell) []*notebookCell {
	var since time.Time
	if len(cells) >= notebookTasks {
		since = slices.MinFunc(cells, bySubmission).Submitted
	}
	remaining := notebookTasks
	for _, t := range v.typos.newestFirst() {
		if t.namespace != namespace || remaining == 0 || t.cell.Submitted.Before(since) {
			continue
		}
		if isListed := slices.ContainsFunc(cells, func(c *notebookCell) bool { return c.ID == t.cell.ID }); !isListed {
			cells = append(cells, t.cell)
			remaining--
		}
	}
	return cells
}
