package slow

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyALoopThatStoresMuchGetsAdvice(t *testing.T) {
	const ms = time.Millisecond
	each := func(n int, running, storing time.Duration) []LoopTask {
		return slices.Repeat([]LoopTask{{Running: running, Storing: storing}}, n)
	}
	for name, c := range map[string]struct {
		tasks  []LoopTask // of one round; they begin together, and are in the order of their ends
		wait   time.Duration
		rounds uint64
		want   int
	}{
		"stores":             {tasks: each(8, 100*ms, 900*ms), rounds: 100, want: 1},
		"stores briefly":     {tasks: each(8, 10*ms, 90*ms), rounds: 70},
		"has few rounds":     {tasks: each(8, 100*ms, time.Minute), rounds: 6},
		"computes":           {tasks: each(8, 950*ms, 50*ms), rounds: 100},
		"mostly encodes":     {tasks: each(8, 800*ms, 200*ms), rounds: 100, want: 1},
		"stores nothing":     {tasks: each(8, 600*ms, 0), rounds: 100},
		"waits":              {tasks: each(8, 10*ms, 400*ms), wait: 6000 * ms, rounds: 100},
		"one member is slow": {tasks: append(each(100, 10*ms, 700*ms), each(1, 10_000*ms, 0)...), rounds: 100},
	} {
		var l Loops
		advice, now := 0, time.Unix(1e9, 0)
		for round := range c.rounds {
			began := now.Add(c.wait)
			for _, task := range c.tasks {
				task.Loop, task.Round = "heat", round+1
				now = began.Add(task.Running + task.Storing)
				if l.Add(task, now) {
					advice++
				}
			}
		}
		if advice != c.want {
			t.Errorf("%s: the advice comes %d times, want %d", name, advice, c.want)
		}
	}
}

func TestShortUploadsOnManySlotsAreNoReasonForAdvice(t *testing.T) {
	var l Loops
	now := time.Unix(1e9, 0)
	for i := range uint64(5000) { // 50 slots, whose uploads follow each other without a gap
		task := LoopTask{Loop: "heat", Round: i/100 + 1, Running: 10 * time.Second, Storing: 200 * time.Millisecond}
		now = now.Add(task.Storing)
		if l.Add(task, now) {
			t.Errorf("round %d gets the advice", task.Round)
		}
	}
}

func TestOutageIsNoReasonForAdvice(t *testing.T) {
	var l Loops
	now := time.Unix(1e9, 0)
	for round := range uint64(100) {
		task := LoopTask{Loop: "heat", Round: round + 1, Running: time.Second, Storing: time.Millisecond}
		if round == 50 {
			task.Storing = time.Minute
		}
		now = now.Add(task.Running + task.Storing)
		if l.Add(task, now) {
			t.Errorf("round %d gets the advice", task.Round)
		}
	}
}
