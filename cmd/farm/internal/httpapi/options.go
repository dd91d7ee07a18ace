package httpapi

import (
	"net/http"
	"strings"

	"farm/cmd/farm/internal/view"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks"
)

// readOptions returns the options in a request.
func readOptions(request *taskopts.JSON) (*taskopts.Values, error) {
	options, err := request.Values()
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return options, nil
}

// compareWithTask returns a conflict if the existing task with the same ID has other options. The
// farm itself compares only the work.
func (c *call) compareWithTask(task *tasks.Task) error {
	info, err := c.getTask(task.ID)
	defer c.dropResult()
	if err != nil {
		return err
	}
	what := warning.ExistingID("task", task.ID, string(info.State))
	isCommand := len(task.Command) > 0
	acceptNothing := func(_, _ *taskopts.Values) {}
	return compareOptions(what, info.Options, taskopts.Of(task), isCommand, acceptNothing)
}

// compareOptions returns a conflict if an existing task or job has other options than a request.
// what describes the task or job. accept removes the differences that are no conflict.
func compareOptions(what string, existing *tasks.Task, asked *taskopts.Values, isCommand bool, accept func(has, wants *taskopts.Values)) error {
	has, wants, err := view.ComparableOptions(existing, asked, isCommand)
	if err != nil {
		return badRequest("%v", err)
	}
	accept(has, wants)
	if different := has.Differences(wants); len(different) > 0 {
		return refuse(http.StatusConflict, "%s, but with different options (%s): %s", what, strings.Join(different, ", "), warning.AnotherID)
	}
	return nil
}
