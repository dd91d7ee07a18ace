package tasks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"

	"farm/api"
	"farm/internal/work/remark"
	"farm/internal/work/rerun"
	"farm/internal/work/wording"
)

// WithID returns a view for the setup of a program that may start again. Each variable that the view sets, as with
// [Var.Push] and [Var.Scatter], is set only once under that ID, even if it has changed since. The same ID with another value
// is ErrConflict. A call that is skipped says so with log/slog. A step of the view gets the ID, unless its task has one.
//
// The farm remembers the ID for 7 days, and for as long as a later loop in these namespaces.
func (v *View) WithID(id string) *View {
	w := *v
	w.id = id
	return &w
}

// WithID is like [View.WithID] for the variables of one namespace. It does not apply to tasks, or to SetJSONAsync.
func (n *Namespace) WithID(id string) *Namespace {
	w := *n
	w.id = id
	return &w
}

// nameChange gives a set the ID by which the farm finds its earlier call. The ID has two parts: the
// first stands for the request, and the second for the value. The farm refuses a second value.
func (n *Namespace) nameChange(ctx context.Context, q *api.SetKey, value []byte) error {
	if n.id == "" {
		q.Id = NewID()
		return nil
	}
	q.Name = n.id
	q.Request = fmt.Sprintf("set-%.12x-", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", n.id, n.name, q.Key)))
	q.Id = fmt.Sprintf("%s%.12x", q.Request, sha256.Sum256(value))
	return nil
}

// gatherSets returns a context that collects the outcomes of a named set in one or several namespaces.
// The caller must call tell after the last set, to print one notice for all of them. If ctx already
// collects outcomes, tell does nothing, because the creator of ctx tells the user.
func gatherSets(ctx context.Context, id, key string) (_ context.Context, tell func()) {
	if id == "" || rerun.SetsOf(ctx) != nil {
		return ctx, func() {}
	}
	sets := &rerun.Sets{ID: id, Variable: key}
	return sets.Gather(ctx), func() {
		if notice := sets.Notice(); notice != "" && !remark.Tell(ctx, notice) {
			slog.Info("farm: " + notice) // a correct program must get no warning
		}
	}
}

// setOnce makes a set that nameChange has named, and reports a skip or a conflict with the user's ID.
func (n *Namespace) setOnce(ctx context.Context, q *api.SetKey, write func() error) error {
	ctx, tell := gatherSets(ctx, n.id, q.Key)
	defer tell()
	earlier := n.c.findSet(ctx, q.Id)
	err := write()
	switch sets := rerun.SetsOf(ctx); {
	case wording.IsOtherChange(err): // the farm's text has only the derived ID
		return fmt.Errorf("%w: %s", ErrConflict, sets.Refuse(n.name, n.c.namedLoopsIn(ctx, n.name)))
	case err == nil && earlier != nil:
		sets.Skip(n.name, unixTime(earlier.Finished))
	}
	return err
}

// maxSetTries is the number of tasks that the farm creates for one set while other changes come first.
const maxSetTries = 100

// findSet returns the task that has already carried out a set, or nil. The set itself reports errors.
func (c *Client) findSet(ctx context.Context, id string) *api.Task {
	t, _ := c.findTask(ctx, id)
	for try := 1; try < maxSetTries && State(t.GetState()) == Failed; try++ {
		t, _ = c.findTask(ctx, fmt.Sprintf("%s.%d", id, try))
	}
	if State(t.GetState()) != Succeeded {
		return nil
	}
	return t
}

// named returns a task with the ID of the view, unless it has its own.
func (v *View) named(t Task) Task {
	t.ID = cmp.Or(t.ID, v.id)
	return t
}
