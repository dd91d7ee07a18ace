package dashboard

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"farm/internal/work/names"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// This file has the form that filters tasks. Its values travel in the addresses of pages, become a
// tasks.Filter for the farm, and appear as the flags of the equivalent command line.

var taskStates = []tasks.State{tasks.Queued, tasks.Running, tasks.Retrying, tasks.Succeeded, tasks.Failed, tasks.Unheard, tasks.Unconfirmed, tasks.Cancelled}

// filterField is an input of the filter. Name is also the flag of "farm task list".
type filterField struct{ Name, Label, Example, Value string }

// filterFields lists the inputs. The first commonFields are always visible.
var filterFields = []filterField{
	{Name: "error", Label: "Error text"}, {Name: "queue", Label: "Queue"}, {Name: "handler", Label: "Handler"},
	{Name: "since", Label: "Since", Example: "2h"}, {Name: "until", Label: "Until", Example: "2026-01-31T12:00:00Z"},
	{Name: "ns", Label: "Namespace", Example: "a,b or c* or c{0..3}"}, {Name: "method", Label: "Method", Example: "Account.Pay"},
	{Name: "source", Label: "Source", Example: "timer"}, {Name: "job", Label: "Job"}, {Name: "key", Label: "Key"},
	{Name: "label", Label: "Labels", Example: "gpu=yes,zone=eu"}, {Name: "cause", Label: "Cause", Example: "timeout"},
	{Name: "waiting", Label: "Waits for"}, {Name: "worker", Label: "Worker"}, {Name: "parent", Label: "Parent task"}, {Name: "by", Label: "Token"},
}

const commonFields = 4

// filterForm has the state and the fields of a filter as the user typed them, by name.
type filterForm map[string]string

func newFilterForm(args url.Values) filterForm {
	f := filterForm{"state": args.Get("state")}
	for _, field := range filterFields {
		f[field.Name] = args.Get(field.Name)
	}
	return f
}

// With returns a copy with another value for one field.
func (f filterForm) With(name string, value any) filterForm {
	f = maps.Clone(f)
	f[name] = fmt.Sprint(value)
	return f
}

// At returns the address of a page with this filter.
func (f filterForm) At(page string) string {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		page = address(page, name, f[name])
	}
	return page
}

// Fields returns the inputs of the form. With visible, these are the common ones and those in use,
// and otherwise all the others.
func (f filterForm) Fields(visible bool) (fields []filterField) {
	for i, field := range filterFields {
		field.Value = f[field.Name]
		isVisible := i < commonFields || field.Value != ""
		if isVisible == visible {
			fields = append(fields, field)
		}
	}
	return fields
}

func (f filterForm) flags() (flags []string) {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if f[name] != "" {
			flags = append(flags, "--"+name, f[name])
		}
	}
	return flags
}

// parse converts the form to a filter. Ages, such as 2h, count back from now.
func (f filterForm) parse(now time.Time) (filter tasks.Filter, err error) {
	filter = tasks.Filter{
		State: tasks.State(f["state"]), ErrorText: f["error"], Queue: f["queue"], Handler: f["handler"], Method: f["method"], Namespace: f["ns"], Job: f["job"],
		Key: f["key"], Cause: f["cause"], Waiting: f["waiting"], Worker: f["worker"], Parent: f["parent"], By: f["by"], Source: f["source"],
	}
	// Leave out the tasks that a retry of their job has replaced, as the numbers of the overview
	// do, which link to this list.
	filter.WithoutReplaced = filter.State == tasks.Failed || filter.State == tasks.Cancelled
	if filter.State != "" && !slices.Contains(taskStates, filter.State) {
		return filter, fmt.Errorf("%w: %.40q is not a state of a task", tasks.ErrInvalid, filter.State)
	}
	if err := names.CheckTokenFilter(filter.By); err != nil {
		return filter, fmt.Errorf("%w: %.40q %w", tasks.ErrInvalid, filter.By, err)
	}
	if filter.Labels, err = parseLabels(f["label"]); err != nil {
		return filter, err
	}
	if filter.Since, err = parseMoment(f["since"], now); err != nil {
		return filter, err
	}
	filter.Until, err = parseMoment(f["until"], now)
	return filter, err
}

func parseLabels(text string) (map[string]string, error) {
	labels := map[string]string{}
	for pair := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		key, value, ok := strings.Cut(strings.TrimSpace(pair), "=")
		if !ok {
			return nil, fmt.Errorf("%w: the label %.40q must have the form KEY=VALUE", tasks.ErrInvalid, pair)
		}
		labels[key] = value
	}
	return labels, nil
}

// parseMoment parses a time or an age. An empty text is the zero time.
func parseMoment(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return time.Time{}, nil
	}
	if age, err := taskopts.ParseDuration(text); err == nil && age >= 0 {
		return now.Add(-age), nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return t, fmt.Errorf("%w: %.40q is neither an age such as 2h nor a time such as 2026-01-31T12:00:00Z", tasks.ErrInvalid, text)
	}
	return t, nil
}
