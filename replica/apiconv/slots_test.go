package apiconv

import (
	"slices"
	"testing"

	"farm/api"
	"farm/scheduler"
)

func TestOnlySlotsKeepADeploymentFromWorkersOfLevel7(t *testing.T) {
	for slots, want := range []bool{false, true} {
		d := &api.Deployment{Pattern: "a*", Program: &api.Submit{}, Slots: uint32(slots)}
		c, err := deploy(&api.Deploy{Deployment: d}, scheduler.NewestLevel)
		if err != nil {
			t.Fatal(err)
		}
		if needs := c.(*scheduler.Deploy).Deployment.Needs; slices.Contains(needs, "level:8") != want {
			t.Errorf("a deployment with %d slots needs %v", slots, needs)
		}
	}
}
