package monitor

import (
	"testing"

	"farm/scheduler/record"
)

func TestMetricsOfLoops(t *testing.T) {
	o := newObserved(t)
	loop := &record.OpenStep{ID: "heat", Group: []string{"a"}, Rounds: 3, Task: &record.Submit{Kind: record.Run}}
	o.apply(0, &record.RaiseLevel{Level: record.NewestLevel}, loop)
	o.expect(`loops{state="running"} 1`, `loops{state="failed"} 0`)
}

func TestTasksOfALostStoreIntervalAreNotCancelled(t *testing.T) {
	o := newObserved(t)
	worker := *workerUp
	worker.Has = []string{"level:10", "level:11", "level:9"}
	loop := &record.OpenStep{ID: "heat", Group: []string{"a"}, Rounds: 3, StoreEvery: 3600e9, Task: &record.Submit{Kind: record.Run}}
	o.apply(0, &worker, loop)
	for _, status := range []record.Status{record.Success, record.WorkingCopyLost} {
		part := o.state.Head("a")
		c := report(part.ID, part.Attempt, status, "")
		c.Epoch = part.Epoch
		o.apply(1, c)
	}
	if x := o.state.StepInfo("heat", nil); x.Losses != 1 {
		t.Fatalf("the loop is %+v", x)
	}
	o.expect(`tasks_finished_total{queue="default",state="succeeded"} 1`, `tasks_finished_total{queue="default",state="cancelled"} 0`)
}

func TestRoundsAndMessagesOfLoopsAreCountedOnBothWays(t *testing.T) {
	o := newObserved(t)
	worker := &record.WorkerUp{Worker: "n", Node: "n", Incarnation: 1, Slots: 1, Has: []string{"level:10", "level:9"}}
	loop := &record.OpenStep{ID: "heat", Group: []string{"a"}, Rounds: 9, StoreEvery: 1e12, Task: &record.Submit{Kind: record.Run}}
	o.apply(0, worker, loop)
	succeed := func(receivers ...string) {
		task := o.state.Head("a")
		d := o.state.WorkingCopyOf(task)
		c := &record.Complete{Task: task.ID, Attempt: task.Attempt, Worker: "n", Incarnation: 1, Status: record.Success,
			Epoch: task.Epoch, BaseVersion: o.state.Namespace("a").Version, StoreInterval: d.StoreInterval, WorkingCopy: d.Count}
		for _, name := range receivers {
			c.Submits = append(c.Submits, &record.Submit{ID: task.ID + "/1", Namespace: name, Kind: record.Run})
		}
		o.apply(0, c)
	}
	succeed("a") // round 1
	succeed()    // its message
	succeed()    // the task that opens the fast-path run
	o.apply(0, &record.AdvanceFastPath{Loop: "heat", FastPath: o.state.FastPaths(0)[0].Number, Serial: 1, Round: 9, DirectMessages: 20, End: &record.FastPathEnd{}})
	succeed()
	o.expect(`loop_rounds_total{via="log"} 1`, `loop_rounds_total{via="memory"} 8`,
		`loop_messages_total{via="log"} 1`, `loop_messages_total{via="memory"} 20`)
}
