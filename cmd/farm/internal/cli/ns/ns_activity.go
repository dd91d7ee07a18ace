package ns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"farm/cmd/farm/internal/cli/connect"
	"farm/cmd/farm/internal/view"
	"farm/internal/base/text/present"
	"farm/tasks"
)

// This file has "farm ns show" for a single namespace, which also shows its activity: timers, calls
// and failed messages. For an object, which is a namespace that a deployed program serves, it adds
// the values of the fields.

// Limits of the description of an object.
const (
	maxShownFields = 32
	maxFieldBytes  = 4 << 10 // of a field whose value is read
	maxDetailBytes = 160     // of a value or an error in a row
)

// showOne shows a single namespace with its activity.
func (a *actions) showOne(ctx context.Context, conn *connect.Connection, name string, asJSON bool) error {
	ns := conn.Namespace(name)
	info, showErr := ns.Show(ctx)
	if showErr != nil && !errors.Is(showErr, tasks.ErrNotFound) {
		return showErr
	}
	activity, err := ns.Activity(ctx)
	if err != nil {
		return err
	}
	out := a.io.Out
	switch {
	case showErr != nil:
		// The namespace does not exist, but its activity can explain that: its first call may have
		// failed, or it has left timers.
		out = a.io.Err
	case asJSON:
		object := view.Namespace(info)
		object.Activity = view.Activity(activity)
		return a.io.PrintJSON(object)
	default:
		var deployment *tasks.DeploymentInfo
		if activity.Deployment != "" {
			deployment = &tasks.DeploymentInfo{Pattern: activity.Deployment, Version: activity.DeploymentVersion}
		}
		a.printNamespace(info, deployment)
		if activity.IsObject() {
			printSection(a.io.Out, "values", valueRows(ctx, ns, info.Variables))
		}
	}
	a.printActivity(out, name, activity)
	return showErr // nil, or ErrNotFound
}

// valueRows returns a row for each field of an object. In place of a large value, and of all values
// after maxShownFields, it names the command that prints the value.
func valueRows(ctx context.Context, ns *tasks.Namespace, fields []tasks.VariableInfo) (rows []string) {
	for i, field := range fields {
		text := fmt.Sprintf(`see "farm get %s %s"`, ns.Name(), field.Name)
		if i < maxShownFields && field.Bytes <= maxFieldBytes {
			if v, err := ns.Variable(ctx, field.Name); err == nil { // otherwise that command explains the error
				text = cmp.Or(v.Shown, string(v.JSON))
			}
		}
		rows = append(rows, field.Name+"\t"+oneLine(text))
	}
	return rows
}

func (a *actions) printActivity(out io.Writer, name string, activity *tasks.NamespaceActivity) {
	timers := taskRows(name, activity.Timers)
	if more := activity.TimerCount - len(timers); more > 0 {
		timers = append(timers, fmt.Sprintf(`and %d more: see "farm task list --ns %s --state queued"`, more, name))
	}
	if len(timers) == 0 && activity.IsObject() {
		timers = []string{"none"}
	}
	printSection(out, "timers", timers)
	if activity.IsObject() {
		printSection(out, "first unfinished calls and messages", taskRows(name, activity.Unfinished))
		printSection(out, "latest calls", taskRows(name, activity.Latest))
	}
	printSection(out, "latest failed messages and calls", taskRows(name, activity.Failed))
	if activity.Indexing && activity.IsObject() {
		a.io.Message("the leader is still reading its finished tasks, so older ones are missing")
	}
}

// printSection aligns rows with tabs below a title. It prints nothing if there are no rows.
func printSection(out io.Writer, title string, rows []string) {
	if len(rows) == 0 {
		return
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintf(w, "\n  %s", strings.TrimRight(row, "\t"))
	}
	_ = w.Flush() // a builder never fails
	fmt.Fprintf(out, "\n%s:%s\n", title, present.Visible(b.String()))
}

// taskRows describes tasks that concern the given namespace.
func taskRows(namespace string, list []*tasks.Info) (rows []string) {
	for _, t := range list {
		work := view.WorkText(t)
		if t.Namespace != namespace && t.Namespace != "" {
			work += " in " + t.Namespace
		}
		at := cmp.Or(t.Finished, t.NotBefore, t.Submitted)
		rows = append(rows, strings.Join([]string{t.ID, work, string(t.State), at.Format(time.RFC3339), oneLine(detailOf(t))}, "\t"))
	}
	return rows
}

// detailOf returns the error of a task, or the reason why it has not ended.
func detailOf(t *tasks.Info) string {
	if t.State == tasks.Failed {
		return t.Err().Error()
	}
	var parts []string
	if t.Waiting != "" {
		parts = append(parts, "waits for "+t.Waiting)
	}
	if len(t.Causes) > 0 && t.State != tasks.Succeeded {
		parts = append(parts, t.Causes[len(t.Causes)-1])
	}
	return strings.Join(parts, "; ")
}

// oneLine shortens a text for the cell of a row.
func oneLine(text string) string {
	return present.Clip(strings.NewReplacer("\n", " ", "\t", " ").Replace(text), maxDetailBytes)
}
