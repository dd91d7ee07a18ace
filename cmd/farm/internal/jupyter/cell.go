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
	source := assist.New(r.conn, r.name).Rasterize(r.work, s.code) // an image value becomes a picture
	info, err := r.runTask(r.name, source, func(e tasks.Event) {
		switch {
		case r.out.batch: // a batch run prints all output at the end
		case e.Output != nil && !r.out.isFull():
			printed.Add(e.Output)
		case e.Progress != nil:
			bar.set(e.Progress.Done, e.Progress.Total, e.Progress.Message)
		}
	})
	if info != nil {
		printed.Finish(info)
	}
	bar.remove()
	if err != nil {
		return r.explainInferred(r.explain(r.keepImports(err, s.code), r.name, s.code), s.code)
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
	if err := assist.CheckIn(r.work, r.conn, namespace, "", source); err != nil {
		return nil, err
	}
	// An interrupt must not end the submission, because the task could then start after its
	// cancellation.
	id := tasks.NewID()
	if _, err := r.conn.Submit(taskopts.Awaited(r.wait), tasks.Task{ID: id, Namespace: namespace, Source: source, Timeout: r.timeout}); err != nil {
		return nil, err
	}
	defer context.AfterFunc(r.work, func() { _, _ = r.conn.Cancel(r.wait, id) })() // Watch reports the outcome
	for e, err := range r.conn.Watch(r.wait, id) {
		switch {
		case err != nil:
			return nil, fmt.Errorf("%w; the cell may still take effect", err)
		case e.Task != nil:
			// Remove a task that has not compiled, so that no later retry runs it.
			assist.RemoveTypo(r.wait, r.io, r.conn, id, e.Task.Err())
			return e.Task, e.Task.Err()
		}
		observe(e)
	}
	return nil, fmt.Errorf("%w: the connection ended before task %s", tasks.ErrUnavailable, id)
}

// runDeclaration runs a cell with which a magic declares a variable, and shows what the cell has
// removed.
func (r *run) runDeclaration(namespace, source string) error {
	info, err := r.runTask(namespace, source, ignoreEvent)
	if err != nil {
		return r.explain(err, namespace, source)
	}
	r.showRemoved(namespace, info)
	return nil
}

// showRemoved shows the standard error of a task that has only declared a variable. That text names
// the things that the declaration has removed.
func (r *run) showRemoved(namespace string, info *tasks.Info) {
	label := ""
	if namespace != r.name {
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
