package service

import (
	"strings"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// MaxListedChanges is the number of changed items that an answer names for one version.
const MaxListedChanges = 200

// listChanges returns a view of the items that each kept version of a namespace changed.
func listChanges(ns string) apiconv.View {
	return func(state *scheduler.State) *api.Reply {
		list := &api.ChangeList{}
		for _, v := range state.ChangedItems(ns, MaxListedChanges) {
			list.Versions = append(list.Versions, &api.VersionChanges{Version: v.Number, Task: v.Task, Partial: v.Partial, Items: itemChanges(v.Items)})
		}
		if len(list.Versions) == 0 {
			return apiconv.ErrorReply(api.Code_NOT_FOUND, "there is no namespace %s", ns)
		}
		return &api.Reply{Result: &api.Reply_Changes{Changes: list}}
	}
}

func itemChanges(items []record.ChangedItem) (out []*api.ItemChange) {
	for _, it := range items {
		// A key is "v/NAME" for a variable and "d/NAME" for a declaration.
		kind, name, _ := strings.Cut(it.Key, "/")
		change := "changed"
		switch {
		case kind == "h": // a header, such as the name of the engine
			continue
		case it.Removed:
			change = "removed"
		case it.Added:
			change = "added"
		}
		out = append(out, &api.ItemChange{Name: strings.ToValidUTF8(name, ""), Variable: namespace.IsVariable(it.Key), Change: change})
	}
	return out
}
