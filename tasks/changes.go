package tasks

import (
	"context"
	"fmt"

	"farm/internal/api"
)

// VersionChanges lists the variables and declarations that one version of a namespace changed.
type VersionChanges struct {
	Version uint64
	Task    string // ID of the task that created the version
	Items   []ItemChange
	// Partial reports that items may be missing: there are more than 200, or the version is too
	// large to be undone. In the second case, Items has those that have not changed since.
	Partial bool
}

// ItemChange is the change of one variable, declaration or import.
type ItemChange struct {
	Name     string
	Variable bool   // false: a declaration or import
	Change   string // added, changed or removed; changed if farm no longer knows which
}

// Changes returns the changes of each version in History, the newest first. Errors include
// ErrNotFound.
func (n *Namespace) Changes(ctx context.Context) ([]VersionChanges, error) {
	if err := n.checkName(); err != nil {
		return nil, err
	}
	r, err := n.c.do(ctx, &api.Call{Stale: n.stale, Op: &api.Call_ListChanges{ListChanges: &api.ListChanges{Namespace: n.name}}})
	if err != nil {
		return nil, fmt.Errorf("changes of %s: %w", n.name, err)
	}
	var out []VersionChanges
	for _, v := range r.GetChanges().GetVersions() {
		changes := VersionChanges{Version: v.Version, Task: v.Task, Partial: v.Partial}
		for _, it := range v.Items {
			changes.Items = append(changes.Items, ItemChange{it.Name, it.Variable, it.Change})
		}
		out = append(out, changes)
	}
	return out, nil
}
