package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"unicode/utf8"

	"farm/internal/front/view"
	"farm/internal/work/group"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/tasks"
)

// readObject runs a deployed method as a read. No task could show a failure, so the status does.
func readObject(c *call) error {
	t := tasks.Task{Namespace: c.r.PathValue("namespace"), Call: c.r.PathValue("method"), Timeout: c.wait}
	if err := group.Refuse(t.Namespace, "the answer is one result: send a request for each namespace"); err != nil {
		return badRequest("%v", err)
	}
	switch input := []byte(c.query.Get("input")); {
	case kinds.ReceiverOf(t.Call) == "":
		return badRequest("%s is not the name of a method, such as Account.Total", names.Quote(t.Call))
	case c.wait == 0:
		return badRequest("a read leaves no task for a later look, so wait cannot be 0")
	case !c.query.Has("input"):
	case !json.Valid(input) || !utf8.Valid(input):
		return badRequest("the parameter input must be one JSON value, or an array for several parameters; a text needs quotation marks")
	default:
		t.Inputs = []json.RawMessage{input}
	}
	info, err := c.farm.ReadObject(c.ctx, t)
	failure, failed := errors.AsType[*tasks.TaskError](err)
	switch {
	case failed && failure.Kind == kinds.ReturnedError: // writeError would reword the text
		return writeJSON(c.w, http.StatusUnprocessableEntity, ErrorAnswer{ErrorDetail{Kind: failure.Kind, Message: failure.Message}})
	case failed:
		return writeJSON(c.w, http.StatusInternalServerError, ErrorAnswer{ErrorDetail{Kind: "failed", Message: failure.Error()}})
	case errors.Is(err, tasks.ErrConflict):
		c.w.Header().Set("Allow", http.MethodPost)
		return refuse(http.StatusMethodNotAllowed, "%v", err)
	case err != nil:
		return err
	}
	answer, err := view.Read(info)
	if err != nil {
		return err
	}
	return writeJSON(c.w, http.StatusOK, answer)
}
