package slurm

import (
	"testing"
	"time"

	"farm/tasks"
)

func TestLoopsShareTheSlotsThatFit(t *testing.T) {
	worker := func(state string, slots int, labels map[string]string) tasks.WorkerStatus {
		return tasks.WorkerStatus{State: state, Slots: slots, Labels: labels, Offers: tasks.WorkerResources{CPUs: slots}}
	}
	fast := map[string]string{"fast": "yes"}
	r := newRoom([]tasks.WorkerStatus{
		worker("ready", 4, fast),
		worker("ready", 8, nil),
		worker("draining", 100, fast),
		{State: "ready", Slots: 100, Handlers: []string{"mail"}},
	}, time.Now())
	for i, loop := range []struct {
		part          tasks.Info
		members, rest int
	}{
		{part: tasks.Info{Labels: fast}, members: 10, rest: 6},
		{part: tasks.Info{Options: &tasks.Task{CPUs: 4}}, members: 3, rest: 1},
		{members: 2},
		{members: 7, rest: 3},
	} {
		if rest := r.take(&loop.part, loop.members); rest != loop.rest {
			t.Errorf("loop %d: %d members have no slot, want %d", i, rest, loop.rest)
		}
	}
}
