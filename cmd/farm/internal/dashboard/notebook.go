package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"farm/internal/work/taskopts"
	"farm/tasks"
)

// The page of a namespace has a notebook, which shows the newest cells of that namespace and runs
// new ones. typos.go handles the cells that do not compile.

const (
	notebookTasks = 10                     // most finished tasks that a notebook shows, and most unfinished ones
	blockedPoll   = 250 * time.Millisecond // interval at which execCell asks whether a new cell waits in farm.Wait
	cellWait      = 3 * time.Second        // wait for the end of a cell before the page shows it as unfinished
)

// notebookCell is a cell that ran in a namespace. Except for typos (cells that did not compile),
// the dashboard reads cells from the tasks of the farm, so they survive the browser, the dashboard
// and any node.
type notebookCell struct {
	ID, Source, Type, Waiting string
	State                     tasks.State
	Submitted                 time.Time
	Lines                     []sourceLine
	Outcome                   taskOutcome
	Removed                   bool // the farm does not have the task
}

func bySubmission(a, b *notebookCell) int { return a.Submitted.Compare(b.Submitted) }

// notebook returns the newest cells of a namespace, the oldest first.
func (v *visit) notebook(ctx context.Context, name string) ([]*notebookCell, error) {
	list, err := v.newestTasks(ctx, name)
	if err != nil {
		return nil, ignoreNotFound(err)
	}
	cells := make([]*notebookCell, len(list))
	var loads []func() error
	for i, t := range list {
		loads = append(loads, func() (err error) {
			load := func(ctx context.Context) (*notebookCell, error) { return v.loadCell(ctx, t) }
			if t.State.Final() {
				cells[i], err = cached(ctx, v.account, address("cell", "id", t.ID, "at", t.Finished.UnixNano()), longTTL, load)
			} else {
				cells[i], err = load(ctx)
			}
			return ignoreNotFound(err)
		})
	}
	err = loadInParallel(loads...)
	cells = slices.DeleteFunc(cells, func(c *notebookCell) bool { return c == nil })
	cells = v.withTypos(name, cells)
	slices.SortStableFunc(cells, bySubmission)
	return cells, err
}

// newestTasks returns the newest unfinished and finished tasks of a namespace. A search lists the
// unfinished tasks first. These can wait in farm.Wait while later tasks end, so if they may have
// displaced finished tasks, newestTasks searches for those separately.
func (v *visit) newestTasks(ctx context.Context, name string) ([]*tasks.Info, error) {
	page, err := v.client.Search(ctx, tasks.Filter{Namespace: name, Limit: notebookTasks}, "")
	if err != nil {
		return nil, err
	}
	unfinished := slices.DeleteFunc(slices.Clone(page.Tasks), func(t *tasks.Info) bool { return t.State.Final() })
	if page.Next == "" || len(unfinished) == 0 {
		return page.Tasks, nil
	}
	var finished []*tasks.Info
	for _, state := range []tasks.State{tasks.Succeeded, tasks.Failed, tasks.Cancelled} {
		if page, err = v.client.Search(ctx, tasks.Filter{Namespace: name, State: state, Limit: notebookTasks}, ""); err != nil {
			return nil, err
		}
		finished = append(finished, page.Tasks...)
	}
	slices.SortFunc(finished, func(a, b *tasks.Info) int { return b.Finished.Compare(a.Finished) })
	list := slices.Concat(unfinished, finished[:min(len(finished), notebookTasks)])
	slices.SortFunc(list, func(a, b *tasks.Info) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(list, func(a, b *tasks.Info) bool { return a.ID == b.ID }), nil // a task can end between two searches
}

// loadCell returns the source and the outcome of a task, or nil if the task is not a cell.
func (v *visit) loadCell(ctx context.Context, t *tasks.Info) (*notebookCell, error) {
	input, err := v.inputOf(ctx, t)
	if input == nil || input.Kind != "cell" {
		return nil, err
	}
	if t, err = v.client.Get(ctx, t.ID); err != nil {
		return nil, err
	}
	cell := &notebookCell{
		ID: t.ID, Source: input.Source, Type: t.Type, Waiting: t.Waiting, State: t.State, Submitted: t.Submitted,
		Lines: markSource(input.Source, t.Error), Outcome: v.outcomeOf(t, maxMessage),
	}
	marked := 0
	for _, l := range cell.Lines {
		marked += len(l.Errors)
	}
	errorLines := strings.Count(cell.Outcome.Error, "\n") + 1
	if marked >= errorLines { // the source already shows the whole error
		cell.Outcome.Error = ""
	}
	return cell, nil
}

// execCell submits a cell. It returns when the cell has ended or blocks in farm.Wait, or after
// cellWait, so that the next page usually has the outcome.
func execCell(ctx context.Context, v *visit) (next, message string, err error) {
	next = address("namespace", "name", v.arg("name"))
	t := tasks.Task{ID: cmp.Or(v.arg("id"), cellPrefix+tasks.NewID()), Namespace: v.arg("name"), Source: strings.ReplaceAll(v.arg("source"), "\r\n", "\n")}
	if t.Namespace == "" || strings.TrimSpace(t.Source) == "" {
		return next, "", fmt.Errorf("%w: a cell needs code and a namespace", tasks.ErrInvalid)
	}
	v.removeOldTypos(ctx, t.Namespace)
	// The ID only prevents a duplicate, so the namespace need keep no receipt of it.
	cell, err := v.client.Submit(taskopts.WithoutReceipt(taskopts.Awaited(ctx)), t)
	if err != nil {
		return next, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, cellWait)
	defer cancel()
	go func() {
		defer cancel()                                    // the end of the cell ends awaitBlocked
		ctx, stop := context.WithTimeout(v.ctx, typoWait) // the cell can outlast the request
		defer stop()
		ended, _ := cell.Wait(ctx)   // the page shows the outcome
		_ = v.removeTypo(ctx, ended) // after an error the page shows the task, and the next cell tries again
	}()
	v.awaitBlocked(ctx, cell.ID)
	return next, "", nil
}

// awaitBlocked returns when a task waits in farm.Wait, or ctx ends.
func (v *visit) awaitBlocked(ctx context.Context, id string) {
	for tick := time.Tick(blockedPoll); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			if t, err := v.client.Get(ctx, id); err == nil && t.Blocked {
				return
			}
		}
	}
}
