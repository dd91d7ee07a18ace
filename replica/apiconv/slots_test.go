package apiconv

import (
	"slices"
	"testing"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestDeploymentKeepsItsStoredNeeds(t *testing.T) {
	for slots, want := range [][]string{{"kind:program", "level:6", "level:7"}, {"kind:program", "level:6", "level:7", "level:8"}} {
		d := &api.Deployment{Pattern: "a*", Program: &api.Submit{}, Slots: uint32(slots)}
		c, err := deploy(&api.Deploy{Deployment: d})
		if err != nil {
			t.Fatal(err)
		}
		if needs := c.(*record.Deploy).Deployment.Needs; !slices.Equal(needs, want) {
			t.Errorf("a deployment with %d slots needs %v", slots, needs)
		}
	}
}
