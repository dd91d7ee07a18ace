package cluster

import (
	"testing"

	"farm/tasks"
)

func TestStatusOmitsOnlyMachines(t *testing.T) {
	all := append(make([]tasks.WorkerStatus, maxStatusMachines+3), tasks.WorkerStatus{Node: "n1"}, tasks.WorkerStatus{Handlers: []string{"h"}})
	if shown, omitted := statusWorkers(all); omitted != 3 || len(shown) != maxStatusMachines+2 || shown[maxStatusMachines].Node != "n1" {
		t.Errorf("%d workers are omitted, and these are shown: %+v", omitted, shown)
	}
}
