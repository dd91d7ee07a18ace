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
	r := newFreeSlots([]tasks.WorkerStatus{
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

func TestSpareAllocationPausesOnlyTheDemandOfLoops(t *testing.T) {
	now := time.Unix(1e9, 0)
	ofLoop, ofTasks := Count{ForLoops: 2, Live: 3}, Count{Needed: 1, ForLoops: 2, Live: 3}
	p := &Policy{Max: 4}
	p.Accepted()
	for range maxUselessGenerations + 1 {
		if p.Decide(ofLoop, now) != SubmitOne {
			t.Fatalf("the loop gets no allocation: %v", p.Stopped())
		}
		p.Spare(now)
		if p.Decide(ofLoop, now.Add(sparePause/2)) == SubmitOne {
			t.Error("the loop gets a further allocation, although it has left one idle")
		}
		if p.Decide(ofTasks, now.Add(sparePause/2)) != SubmitOne {
			t.Error("waiting tasks get no allocation during the pause")
		}
		now = now.Add(sparePause)
	}
	p.Spare(now)
	p.Useful()
	if p.Decide(ofLoop, now) != SubmitOne {
		t.Error("the loop gets no replacement for an allocation that has done work")
	}
}
