package view

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"farm/internal/api"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// A submission can repeat the ID of an existing task. This file helps to tell the user in which
// options the two differ.

// ComparableOptions returns the options of an existing task and of a request that repeats its ID,
// both in the form in which the farm keeps them. The error is about the options of the request.
func ComparableOptions(existing *tasks.Task, asked *taskopts.Values, isCommand bool) (stored, requested *taskopts.Values, err error) {
	var request api.Submit
	if err := asked.FillRequest(&request); err != nil { // fills in the defaults
		return nil, nil, err
	}
	if isCommand { // for a command, --duration implies no timeout
		request.Timeout = int64(asked.Timeout)
	}
	return keptOptions(*taskopts.Of(existing)), keptOptions(taskopts.FromRequest(&request)), nil
}

// keptOptions returns options in a form that can be compared. It clears the start time, which the
// farm forgets once it has passed, and the deadline, which shifts when the farm's clock is
// corrected.
func keptOptions(o taskopts.Values) *taskopts.Values {
	o.Delay, o.At, o.Deadline = 0, time.Time{}, time.Time{}
	o.Queue, o.AfterWhen = cmp.Or(o.Queue, tasks.DefaultQueue), cmp.Or(o.AfterWhen, string(tasks.AllSucceeded))
	if len(o.After) == 0 {
		o.After = nil
	}
	if len(o.Labels) == 0 {
		o.Labels = nil
	}
	return &o
}

// SameGrants reports whether two lists have the same grants in any order.
func SameGrants(a, b []string) bool {
	set := func(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
	return slices.Equal(set(a), set(b))
}

// FlagList returns the flags with these names as a list for a sentence. It needs at least one name.
func FlagList(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return "--" + names[0]
	}
	return "--" + strings.Join(names[:last], ", --") + " and --" + names[last]
}
