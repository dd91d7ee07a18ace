package monitor

import (
	"testing"

	"farm/scheduler"
)

func TestFiguresOfLoops(t *testing.T) {
	o := newObserved(t)
	loop := &scheduler.OpenStep{ID: "heat", Group: []string{"a"}, Rounds: 3, Task: &scheduler.Submit{Kind: scheduler.Run}}
	o.apply(0, &scheduler.RaiseLevel{Level: scheduler.NewestLevel}, loop)
	o.expect(`loops{state="running"} 1`, `loops{state="failed"} 0`)
}

func TestTasksOfALostStretchAreNotCancelled(t *testing.T) {
	o := newObserved(t)
	worker := *workerUp
	worker.Has = []string{"level:10", "level:11", "level:9"}
	loop := &scheduler.OpenStep{ID: "heat", Group: []string{"a"}, Rounds: 3, StoreEvery: 3600e9, Task: &scheduler.Submit{Kind: scheduler.Run}}
	o.apply(0, &worker, loop)
	for _, status := range []scheduler.Status{scheduler.Success, scheduler.DraftLost} {
		cell := o.state.Head("a")
		c := report(cell.ID, cell.Attempt, status, "")
		c.Epoch = cell.Epoch
		o.apply(1, c)
	}
	if x := o.state.StepInfo("heat", nil); x.Losses != 1 {
		t.Fatalf("the loop is %+v", x)
	}
	o.expect(`tasks_finished_total{queue="default",state="succeeded"} 1`, `tasks_finished_total{queue="default",state="cancelled"} 0`)
}
