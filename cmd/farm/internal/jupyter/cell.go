package jupyter

import (
	"context"
	"encoding/base64"
	"fmt"

	"farm/cmd/farm/internal/assist"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/engine/cell"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// runCode runs Go code in the notebook's namespace, and shows its output, its progress and its
// value.
func (r *run) runCode(s step) error {
	printed, bar := console.NewOutput(r.io), r.out.progressBar()
	source := assist.New(r.conn, r.currentNamespace).Rasterize(r.workCtx, s.code) // an image value becomes a picture
	info, err := r.runTask(r.currentNamespace, source, func(event tasks.Event) {
		switch {
		case r.out.batch: // a batch run prints all output at the end
		case event.Output != nil && !r.out.isFull():
			printed.Add(event.Output)
		case event.Progress != nil:
			bar.set(event.Progress.Done, event.Progress.Total, event.Progress.Message)
		}
	})
	if info != nil {
		printed.Finish(info)
	}
	bar.remove()
	if err != nil {
		err = r.keepImports(err, s.code)
		err = r.explainTask(err, r.currentNamespace, s.code)
		return r.explainInferred(err, s.code)
	}
	if data := valueBundle(info); data != nil {
		r.out.result(data)
	}
	r.recordDeclared(s.code)
	return r.recordCaches(s.code)
}

// runTask checks and runs a cell, and passes the events of its task to observe. It returns the
// finished task if there is one, also with an error. If the cell changes a declaration, the older
// code and variables that no longer fit are removed, because later cells of the notebook declare
// them again.
func (r *run) runTask(namespace, source string, observe func(tasks.Event)) (*tasks.Info, error) {
	source = cell.Replacing(source)
	if err := assist.CheckIn(r.workCtx, r.conn, namespace, "", source); err != nil {
		return nil, err
	}
	// An interrupt must not end the submission, because the task could then start after its
	// cancellation.
	id := tasks.NewID()
	if _, err := r.conn.Submit(taskopts.Awaited(r.waitCtx), tasks.Task{ID: id, Namespace: namespace, Source: source, Timeout: r.timeout}); err != nil {
		return nil, err
	}
	// An interrupt cancels the task. Watch reports the outcome.
	stopCancelling := context.AfterFunc(r.workCtx, func() { _, _ = r.conn.Cancel(r.waitCtx, id) })
	defer stopCancelling()
	for event, err := range r.conn.Watch(r.waitCtx, id) {
		switch {
		case err != nil:
			return nil, fmt.Errorf("%w; the cell may still take effect", err)
		case event.Task != nil: // the task has ended
			// Remove a task that has not compiled, so that no later retry runs it.
			assist.RemoveTypo(r.waitCtx, r.io, r.conn, id, event.Task.Err())
			return event.Task, event.Task.Err()
		}
		observe(event)
	}
	return nil, fmt.Errorf("%w: the connection ended before task %s", tasks.ErrUnavailable, id)
}

// runDeclaration runs a cell with which a magic declares a variable, and shows what the cell has
// removed.
func (r *run) runDeclaration(namespace, source string) error {
	info, err := r.runTask(namespace, source, ignoreEvent)
	if err != nil {
		return r.explainTask(err, namespace, source)
	}
	r.showRemoved(namespace, info)
	return nil
}

// showRemoved shows the standard error of a task that has only declared a variable. That text names
// the things that the declaration has removed.
func (r *run) showRemoved(namespace string, info *tasks.Info) {
	label := ""
	if namespace != r.currentNamespace {
		label = r.label(namespace) + " "
	}
	console.Prefixed(r.io.Err, label, info.Stderr)
}

func ignoreEvent(tasks.Event) {}

// valueBundle returns the forms of a task's value by their media types, or nil if it has no value.
func valueBundle(info *tasks.Info) object {
	shown := present.Render(present.Value{JSON: info.Value, Type: info.Type, Shown: info.Shown, Missing: info.Missing})
	if shown.Text == "" {
		return nil
	}
	data := object{"text/plain": shown.Text}
	if shown.HTML != "" {
		data["text/html"] = shown.HTML
	}
	if shown.Image != nil {
		data[shown.ImageType] = base64.StdEncoding.EncodeToString(shown.Image)
	}
	return data
}
