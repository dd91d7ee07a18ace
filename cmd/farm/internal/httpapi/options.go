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
func readOptions(j *taskopts.JSON) (*taskopts.Values, error) {
	o, err := j.Values()
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return o, nil
}

// compareWithTask returns a conflict if the farm has the task with other options. The farm itself
// compares only the work.
func (c *call) compareWithTask(t *tasks.Task) error {
	info, err := c.getTask(t.ID)
	defer c.dropResult()
	if err != nil {
		return err
	}
	what := warning.ExistingID("task", t.ID, string(info.State))
	return compareOptions(what, info.Options, taskopts.Of(t), len(t.Command) > 0, func(_, _ *taskopts.Values) {})
}

// compareOptions returns a conflict if an existing task has other options than a request. what
// describes that task. accept removes the differences that are no conflict.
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
