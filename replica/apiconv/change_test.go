package apiconv

import (
	"fmt"
	"testing"

	"farm/scheduler"
)

func TestChangesOfLargeTasksComeInPortions(t *testing.T) {
	const tasks = 30
	for outcome, want := range map[int]int{100: tasks, 250_000: 17} {
		w := newJobWorld(t, 1, scheduler.NewestLevel)
		options := &scheduler.TaskOptions{Needs: []string{"label:a=b"}}
		w.do(&scheduler.WorkerUp{Worker: "loud", Incarnation: 1, Slots: 64, Has: options.Needs})
		var ids []string
		for i := range tasks {
			id := fmt.Sprint("t", i)
			w.do(&scheduler.Submit{ID: id, Kind: scheduler.Run, Options: options})
			w.do(&scheduler.Complete{Task: id, Attempt: 1, Worker: "loud", Incarnation: 1,
				Status: scheduler.Permanent, Outcome: make([]byte, outcome)})
			ids = append(ids, id)
		}
		if got := ChangesAtOnce(w.State, ids); got != want {
			t.Errorf("%d tasks with outcomes of %d bytes change at once, want %d", got, outcome, want)
		}
	}
}
