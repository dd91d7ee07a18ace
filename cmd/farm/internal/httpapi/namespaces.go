package httpapi

import (
	"encoding/json"
	"net/http"

	"farm/cmd/farm/internal/view"
	"farm/internal/base/memory"
	"farm/internal/work/group"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/tasks"
)

// execute submits the body as a cell.
func execute(c *call) error {
	if len(c.body) == 0 {
		return badRequest("the body is empty, but must be the Go source of a cell")
	}
	return c.submitInNamespace(tasks.Task{Namespace: c.r.PathValue("namespace"), Source: string(c.body)})
}

// callMethod calls a deployed method with the body as its input.
func callMethod(c *call) error {
	task := tasks.Task{Namespace: c.r.PathValue("namespace"), Call: c.r.PathValue("method")}
	switch {
	case kinds.ReceiverOf(task.Call) == "":
		return badRequest("%s is not the name of a method, such as Account.Deposit", names.Quote(task.Call))
	case len(c.body) == 0: // a method without parameters
	case !json.Valid(c.body):
		return badRequest("the body must be one JSON value, or an array for several parameters; a text needs quotation marks")
	default:
		task.Inputs = []json.RawMessage{c.body}
	}
	return c.submitInNamespace(task)
}

// submitInNamespace submits a task whose namespace is a part of the path.
func (c *call) submitInNamespace(task tasks.Task) error {
	if err := group.Refuse(task.Namespace, "the answer is one task: send a request for each namespace"); err != nil {
		return badRequest("%v", err)
	}
	return c.submit(task)
}

func setVariable(c *call) error {
	id, err := c.requestID()
	if err != nil {
		return err
	}
	ns, key := c.farm.Namespace(c.r.PathValue("namespace")), c.r.PathValue("key")
	switch {
	case isArray(c.body):
		err = c.setArray(ns, id, key)
	case !json.Valid(c.body):
		return badRequest("the body must be one JSON value; a text needs quotation marks")
	case id == "":
		err = ns.SetJSON(c.ctx, key, c.body)
	default:
		err = ns.SetJSONAs(c.ctx, id, key, c.body)
	}
	if err != nil {
		return err
	}
	renewWriteDeadline(c.w)
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}

func getVariable(c *call) error {
	return c.answerLarge(c.budgets.readers, func() (any, error) {
		ns, key := c.r.PathValue("namespace"), c.r.PathValue("key")
		v, err := c.farm.Namespace(ns).Variable(memory.ForResults(c.ctx, c.reserveValue), key)
		if err != nil {
			return nil, err
		}
		return view.VariableJSON{Namespace: ns, Key: key, Value: v.JSON, Type: v.Type, Version: v.Version, Index: v.Index, Warning: v.Warning}, nil
	})
}
