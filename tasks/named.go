package tasks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"farm/api"
	"farm/internal/work/feature"
)

// WithID returns a view for the setup of a program that may start again. Each variable that the view sets, as with
// [Var.Push] and [Var.Scatter], is set only once under that ID, even if it has changed since. The same ID with another value
// is ErrConflict. A step of the view gets the ID, unless its task has one.
//
// The farm remembers the ID for 7 days, and from feature level 10 for as long as a later loop in these namespaces.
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
	if err := n.c.conn.Require(ctx, feature.Requests); err != nil {
		return err
	}
	q.Request = fmt.Sprintf("set-%.12x-", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", n.id, n.name, q.Key)))
	q.Id = fmt.Sprintf("%s%.12x", q.Request, sha256.Sum256(value))
	return nil
}

// explainConflict adds the user's ID to the conflict of a named set, because its task has a derived ID.
func (n *Namespace) explainConflict(err error) error {
	if n.id == "" || !errors.Is(err, ErrConflict) {
		return err
	}
	return fmt.Errorf("%w (the ID %s is for one value of each variable: use another ID for another value)", err, n.id)
}

// named returns a task with the ID of the view, unless it has its own.
func (v *View) named(t Task) Task {
	t.ID = cmp.Or(t.ID, v.id)
	return t
}
