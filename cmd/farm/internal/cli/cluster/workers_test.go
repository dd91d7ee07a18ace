package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"farm/tasks"
)

func TestStatusOfManyWorkers(t *testing.T) {
	all := make([]tasks.WorkerStatus, 6000)
	for i := range all {
		all[i] = tasks.WorkerStatus{ID: fmt.Sprint(i), State: "ready", Slots: 2, Busy: 1}
	}
	all[300].State, all[400].State, all[500].Node, all[600].Handlers = "away", "draining", "n1", []string{"h"}
	shown, omitted := statusWorkers(all)
	var last []string
	for _, w := range shown[maxStatusWorkers-3:] {
		last = append(last, w.ID)
	}
	if !slices.Equal(last, []string{"17", "300", "400", "500"}) || omitted+len(shown) != len(all) {
		t.Errorf("%d workers are omitted, and the list ends with %v", omitted, last)
	}
	if got := workerSummary(all); got != "6000 workers: 5998 ready, 1 draining, 1 away; 5999 of 11998 slots are busy" {
		t.Error(got)
	}
}

func TestResourcesOfAWorker(t *testing.T) {
	now := time.Unix(1000, 0)
	w := tasks.WorkerStatus{Offers: tasks.WorkerResources{CPUs: 16, Memory: 64 << 30, Counted: map[string]int{"gpu": 4, "fpga": 1}},
		Booked: tasks.WorkerResources{CPUs: 8, Memory: 20 << 30, Counted: map[string]int{"gpu": 2}}, UsedCPUs: 7.86, UsedMemory: 3 << 30, Ends: now.Add(90 * time.Minute), Awaited: 2}
	if got := fmt.Sprintf("%q", resourceCells(w, now)); got != `["8/16" "20GiB/64GiB" "fpga=0/1,gpu=2/4" "7.9 CPUs, 3GiB" "1h30m0s" "2"]` {
		t.Error(got)
	}
	if got := fmt.Sprintf("%q", resourceCells(tasks.WorkerStatus{}, now)); got != `["" "" "" "" "" ""]` {
		t.Errorf("a worker that states nothing: %s", got)
	}
}
