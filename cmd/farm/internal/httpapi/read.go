package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"unicode/utf8"

	"farm/cmd/farm/internal/view"
	"farm/internal/work/group"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/tasks"
)

// readObject runs a deployed method as a read, which changes nothing and creates no task. So a
// failure cannot appear in the JSON of a task, and becomes the status of the answer instead.
func readObject(c *call) error {
	task := tasks.Task{Namespace: c.r.PathValue("namespace"), Call: c.r.PathValue("method"), Timeout: c.wait}
	if err := group.Refuse(task.Namespace, "the answer is one result: send a request for each namespace"); err != nil {
		return badRequest("%v", err)
	}
	switch input := []byte(c.query.Get("input")); {
	case kinds.ReceiverOf(task.Call) == "":
		return badRequest("%s is not the name of a method, such as Account.Total", names.Quote(task.Call))
	case c.wait == 0:
		return badRequest("a read leaves no task for a later look, so wait cannot be 0")
	case !c.query.Has("input"): // a method without parameters
	case !json.Valid(input) || !utf8.Valid(input):
		return badRequest("the parameter input must be one JSON value, or an array for several parameters; a text needs quotation marks")
	default:
		task.Inputs = []json.RawMessage{input}
	}
	info, err := c.readWithinBudget(func() (*tasks.Info, error) { return c.farm.ReadObject(c.ctx, task) })
	failure, failed := errors.AsType[*tasks.TaskError](err)
	switch {
	case failed && failure.Kind == kinds.ReturnedError: // writeError would reword the text
		return writeJSON(c.w, http.StatusUnprocessableEntity, ErrorAnswer{ErrorDetail{Kind: failure.Kind, Message: failure.Message}})
	case failed:
		return writeJSON(c.w, http.StatusInternalServerError, ErrorAnswer{ErrorDetail{Kind: "failed", Message: failure.Error()}})
	case errors.Is(err, tasks.ErrConflict): // the method is not marked as a read
		c.w.Header().Set("Allow", http.MethodPost)
		return refuse(http.StatusMethodNotAllowed, "%v", err)
	case errors.Is(err, tasks.ErrNoMethod): // its own code, so that a program does not mistake it for a missing object
		detail := ErrorDetail{Kind: kindOfStatus[http.StatusNotFound], Code: "no-method", Message: rewordForHTTP(err.Error())}
		return writeJSON(c.w, http.StatusNotFound, ErrorAnswer{detail})
	case err != nil:
		return err
	}
	answer, err := view.Read(info)
	if err != nil {
		return err
	}
	return writeJSON(c.w, http.StatusOK, answer)
}

// readWithinBudget calls read, and reserves the memory for its result until the request ends.
//
// The size is only known when the result has arrived. If requests waited with their results, a
// thousand slow clients could hold 4 GiB. So a request without memory drops its result, waits, and
// reads again.
func (c *call) readWithinBudget(read func() (*tasks.Info, error)) (*tasks.Info, error) {
	info, err := read()
	if err != nil || len(info.Value) <= smallValueBytes {
		return info, err
	}
	c.releaseResult = c.budgets.results.budget.TryTake(c.token, int64(len(info.Value))*memoryPerResultByte)
	if c.releaseResult != nil {
		return info, nil
	}
	if err := c.reserveResult(kinds.MaxReadResult); err != nil { // the next result can be larger
		return nil, err
	}
	return read()
}
