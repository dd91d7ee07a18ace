package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"farm/cmd/farm/internal/front/view"
	"farm/tasks"
)

// Like the verbs of "farm task", the routes that show and cancel a task also take the ID of a loop.

// loopInstead returns the loop with an ID, if the request for a task has failed because there is no
// such task. Otherwise it returns the error of that request.
func (c *call) loopInstead(id string, ofTask error) (*tasks.Loop, error) {
	if !errors.Is(ofTask, tasks.ErrNotFound) {
		return nil, ofTask
	}
	l, err := c.farm.Loop(c.ctx, id)
	if errors.Is(err, tasks.ErrNotFound) || errors.Is(err, tasks.ErrDenied) || errors.Is(err, tasks.ErrInvalid) {
		return nil, ofTask
	}
	return l, err
}

// showLoop answers with a loop, after waiting for it if the request asks for that.
func (c *call) showLoop(l *tasks.Loop) error {
	err := c.await(func(ctx context.Context) error {
		now, err := c.farm.WaitLoop(ctx, l.ID, nil)
		if now != nil {
			l = now
		}
		if l.State != tasks.Running {
			return nil // the answer has the error of the loop
		}
		return err
	})
	if err != nil {
		return err
	}
	return writeJSON(c.w, http.StatusOK, view.Loop(l))
}

// stopLoop stops a loop, or ends the round of one that is already stopping. A request can be interrupted
// after its stop, and its repetition must not pass for a second stop. So the repetition acts only if it
// finds the loop as the first request with its Idempotency-Key has found it.
func (c *call) stopLoop(l *tasks.Loop) error {
	found := fmt.Sprint(l.Stopping)
	first, err := c.receiptFor("stop", found)
	if err != nil || first != found {
		return err
	}
	_, err = c.farm.StopLoop(c.ctx, l.ID)
	return err
}
