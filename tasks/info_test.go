package tasks

import (
	"slices"
	"testing"

	"farm/internal/api"
)

// TestStatusLevel checks that the level 0 of a node means the first feature level, because such
// nodes do not send it.
func TestStatusLevel(t *testing.T) {
	node := func(id string, level uint64, reachable bool) *api.NodeInfo {
		return &api.NodeInfo{Id: id, Level: level, Reachable: reachable}
	}
	for name, c := range map[string]struct {
		status *api.Status
		level  int
		held   []string
	}{
		"old farm":       {&api.Status{Nodes: []*api.NodeInfo{node("a", 0, true), node("b", 0, false)}}, 1, nil},
		"being upgraded": {&api.Status{Level: 1, Nodes: []*api.NodeInfo{node("a", 2, true), node("b", 0, true), node("c", 2, false)}}, 1, []string{"b", "c"}},
		"upgraded":       {&api.Status{Level: 2, Nodes: []*api.NodeInfo{node("a", 2, true), node("b", 0, false)}}, 2, nil},
	} {
		if s := newStatus(c.status); s.Level != c.level || !slices.Equal(s.HeldBackBy, c.held) {
			t.Errorf("%s: level %d, held back by %v", name, s.Level, s.HeldBackBy)
		}
	}
}
