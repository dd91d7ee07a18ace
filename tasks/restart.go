package tasks

import (
	"context"
	"errors"
	"slices"
	"strings"

	"farm/api"
	"farm/internal/work/group"
	"farm/internal/work/rerun"
	"farm/internal/work/wording"
)

// This file finds the facts that a script hears when it starts again. They only add words, so a
// read that fails adds none, and the command itself reports a farm that does not answer.

func (c *Client) historyOf(ctx context.Context, namespace string) (*api.History, error) {
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: namespace}}}, false)
	return r.GetHistory(), err
}

// namedLoopsIn returns the loops with chosen IDs that have run in a namespace. The farm lists those
// of its group. The history also reveals a loop that only sends messages there.
func (c *Client) namedLoopsIn(ctx context.Context, namespace string) []string {
	history, _ := c.historyOf(ctx, namespace)
	var loops, asked []string
	for _, v := range slices.Backward(history.GetVersions()) {
		id, _, hasParent := strings.Cut(v.Task, "/")
		if !hasParent || slices.Contains(asked, id) {
			continue
		}
		asked = append(asked, id)
		if x, _ := c.findStep(ctx, id, false); x.GetRounds() > 0 {
			loops = append(loops, id)
		}
	}
	return slices.DeleteFunc(loops, group.LacksName)
}

// isRefusedID reports whether the farm has refused a submission because its ID is in use.
func isRefusedID(err error) bool {
	_, hasRun := errors.AsType[*TaskError](err)
	return !hasRun && errors.Is(err, ErrConflict) && wording.IsUsedID(err)
}

// withLoops adds the loops in the namespace of a task to the conflict of its ID. It returns other errors
// as they are. The calls of a deployment belong to a service, and not to a script.
func (c *Client) withLoops(ctx context.Context, t *Task, err error) error {
	hasCode := t.Source != "" || t.Program != nil
	if !isRefusedID(err) || t.Namespace == "" || !hasCode {
		return err
	}
	if loops := c.namedLoopsIn(ctx, t.Namespace); len(loops) > 0 {
		return &rerun.ConflictError{Err: err, Loops: loops}
	}
	return err
}

// noticesOfRepetition returns the lines for a step whose ID has been used before. They name the
// namespaces in which the step was skipped. If the farm has refused the ID where a loop has run, they
// tell how to start over instead.
func (s *step) noticesOfRepetition(ctx context.Context) []string {
	if !s.mayExist {
		return nil
	}
	if at := slices.IndexFunc(s.parts, func(p *stepPart) bool { return isRefusedID(p.err) }); at >= 0 {
		if loops := s.c.namedLoopsIn(ctx, s.parts[at].namespace); len(loops) > 0 {
			return []string{rerun.AfterLoops(loops)}
		}
		return nil
	}
	var skipped []string
	var first int64
	for _, p := range s.parts {
		if p.ranAt == 0 {
			continue
		}
		skipped = append(skipped, p.namespace)
		if first == 0 || p.ranAt < first {
			first = p.ranAt
		}
	}
	if len(skipped) == 0 || s.options.Resume != nil {
		return nil
	}
	return []string{rerun.SkippedStep(s.task.ID, skipped, unixTime(first))}
}
