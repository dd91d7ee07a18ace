package dashboard

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestGroupsOfNamespaces(t *testing.T) {
	tier.Nightly(t)
	f, prefix := sharedFarm(t), tasks.NewID()
	u := f.signIn(t, f.nodes.Token())
	for _, name := range []string{prefix + "0", prefix + "1", prefix + "10"} {
		must(f.Run(t.Context(), tasks.Task{ID: name, Namespace: name, Source: "n := 1"}))(t)
	}
	group := prefix + "{0..1}"
	for _, at := range []string{address("tasks", "ns", group), address("namespaces", "find", group)} {
		_, page := u.get(at)
		for suffix, want := range map[string]bool{"0": true, "1": true, "10": false} {
			if got := strings.Contains(page, prefix+suffix); got != want {
				t.Errorf("%s shows %s: %v, want %v", at, prefix+suffix, got, want)
			}
		}
	}
	if count := must(f.Count(t.Context(), tasks.Filter{Namespace: group}, ""))(t); count.Tasks != 2 {
		t.Errorf("the group has %d tasks, want 2", count.Tasks)
	}
	if _, page := u.get(address("namespace", "name", group)); !strings.Contains(page, "is a group of namespaces") {
		t.Errorf("the page of one namespace accepts a group: %s", page)
	}
}
