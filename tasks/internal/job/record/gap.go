package record

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// A map has a gap where a task has expired or was removed. Readers continue after a gap, and report
// it after the last result.

// BehindGap returns the position of the first task that a map still has after a missing one. It
// returns 0 if there is no such task, or if the token may not search for it.
func (f Farm) BehindGap(ctx context.Context, job string, missing uint64) (uint64, error) {
	for from := missing; ; {
		q := &api.ListMapTasks{Job: job, First: from, SkipGap: true}
		r, err := f.Conn.Do(ctx, &api.Call{Op: &api.Call_ListMapTasks{ListMapTasks: q}}, conn.ShortCall)
		if errors.Is(err, conn.ErrDenied) || errors.Is(err, conn.ErrNotFound) {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}
		list := r.GetTasks()
		if tasks := list.GetTasks(); len(tasks) > 0 && tasks[0].First > missing {
			return tasks[0].First, nil
		}
		// After a long search without a task, the farm names the position at which to continue.
		next, _ := strconv.ParseUint(list.GetNext(), 10, 64) // 0 at the end
		if next <= from {
			return 0, nil
		}
		from = next
	}
}

// Gaps counts the inputs that a reader has skipped. The zero value has none.
type Gaps struct {
	First  uint64 // position of the first one
	Inputs uint64
}

// Add counts the inputs from one position up to, but not including, another one.
func (g *Gaps) Add(from, to uint64) {
	if g.Inputs == 0 {
		g.First = from
	}
	g.Inputs += to - from
}

// Report returns the error with which a reader ends, given the error that it has without gaps. Both
// can be nil.
func (g Gaps) Report(end error) error {
	if g.Inputs == 0 {
		return end
	}
	which := fmt.Sprintf("the result of input %d is missing, because its task has expired or was removed", g.First)
	if g.Inputs > 1 {
		which = fmt.Sprintf("the results of %d inputs from input %d on are missing, because their tasks have expired or were removed", g.Inputs, g.First)
	}
	if end == nil {
		return fmt.Errorf("%w: %s", conn.ErrNotFound, which)
	}
	return fmt.Errorf("%w: %s; %w", conn.ErrNotFound, which, end)
}
