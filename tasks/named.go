package tasks

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"

	"farm/internal/api"
	"farm/internal/work/warning"
)

// A named set assigns a variable under an ID of the user. The namespace remembers that ID, so a
// program that starts again skips the set instead of overwriting later results.

// WithID returns a view for the setup of a program that may start again. Each variable that the
// view sets, as with [Var.Push] and [Var.Scatter], is set only once under that ID, even if it has
// changed since. The same ID with another value is ErrConflict. A call that is skipped says so with
// log/slog. A step of the view gets the ID, unless its task has one.
//
// Each namespace remembers the ID for as long as it has the effect of the set.
func (v *View) WithID(id string) *View {
	copied := *v
	copied.id = id
	return &copied
}

// WithID is like [View.WithID] for the variables of one namespace. It does not apply to tasks, or
// to SetJSONAsync.
func (n *Namespace) WithID(id string) *Namespace {
	copied := *n
	copied.id = id
	return &copied
}

// setRepeatableID gives a set the ID by which the farm finds its earlier call. The ID has two
// parts. The first, q.Request, stands for the user's ID, the namespace and the variable, and the
// second for the value. The farm refuses a second value with the same first part.
func (n *Namespace) setRepeatableID(q *api.SetKey, sent *sentValue) {
	q.Name = n.id
	q.Request = fmt.Sprintf("set-%.12x-", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", n.id, n.name, q.Key)))
	q.Id = fmt.Sprintf("%s%.12x", q.Request, sent.sum())
}

// collectNamedSets returns a context that collects the outcomes of a named set in one or several
// namespaces. The caller must call the returned function after the last set, to print one notice
// for all of them. If ctx already collects outcomes, that function does nothing, because the
// creator of ctx tells the user.
func collectNamedSets(ctx context.Context, id, key string) (_ context.Context, tell func()) {
	if id == "" || warning.NamedSetsOf(ctx) != nil {
		return ctx, func() {}
	}
	sets := &warning.NamedSets{ID: id, Variable: key}
	return sets.Gather(ctx), func() {
		if notice := sets.Notice(); notice != "" && !warning.Tell(ctx, notice) {
			slog.Info("farm: " + notice) // a correct program must get no warning
		}
	}
}

// setOnce makes a set with the ID of the namespace, and reports a skip or a conflict.
func (n *Namespace) setOnce(ctx context.Context, q *api.SetKey) error {
	ctx, tell := collectNamedSets(ctx, n.id, q.Key)
	defer tell()
	t, err := n.change(ctx, "set "+q.Key+" in", &api.Call{Op: &api.Call_Set{Set: q}})
	switch sets := warning.NamedSetsOf(ctx); {
	case warning.IsOtherChange(err):
		return sets.Refuse(n.name, err, ErrConflict)
	case t.GetRanAt() != 0: // the set has already happened at that time
		sets.Skip(n.name, unixTime(t.RanAt))
	}
	return err
}

// withDefaultID returns a task with the ID of the view, unless it has its own.
func (v *View) withDefaultID(t Task) Task {
	t.ID = cmp.Or(t.ID, v.id)
	return t
}
