package membership

import (
	"slices"
	"testing"

	"farm/fsm"
	"farm/internal/api"
)

// A node detects that its state differs from the state of the two others.
func TestContradiction(t *testing.T) {
	right := []fsm.Mark{{Index: 100}, {Index: 200}}
	wrong := slices.Clone(right)
	for i := range wrong {
		wrong[i].Sum[0]++
	}
	index, against := firstContradiction(wrong, [][]*api.Mark{marksToProto(right), marksToProto(right), nil})
	if against != 2 || index != wrong[0].Index {
		t.Fatalf("%d against at entry %d, want 2 at %d", against, index, wrong[0].Index)
	}
	if _, against := firstContradiction(right, [][]*api.Mark{marksToProto(right), marksToProto(wrong)}); against != 1 {
		t.Fatalf("%d against a node that is right, want the one that is wrong", against)
	}
}
