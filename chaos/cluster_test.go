package chaos

import (
	"testing"

	"farm/internal/api"
)

func TestLagIsMeasuredAgainstTheLeader(t *testing.T) {
	nodes := []*api.NodeInfo{
		{Id: "n1", Leader: "n2", Applied: 3999},
		{Id: "n2", Leader: "n2", Applied: 5000},
		{Id: "n3", Leader: "n2", Applied: 4000},
	}
	for i, want := range []bool{true, false, false} {
		if got := isFarBehind(nodes[i], nodes); got != want {
			t.Errorf("%s: got %v, want %v", nodes[i].Id, got, want)
		}
	}
}
